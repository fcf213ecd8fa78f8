//! A `BGPPeer` and its `BFDProfile` become one BgpPeer.

use std::collections::BTreeMap;

use ironlb_model::Labels;
use jiff::SignedDuration;
use serde_json::{Value, json};

use crate::field::{Field, OLD_CONFIG};
use crate::installation::{Installation, Mode};
use crate::selectors;

/// FRR's hold time in seconds. MetalLB leaves the default to FRR since 0.14.9. Before, and in native mode, it is 90 as in ironlb.
const FRR_HOLD_TIME: i64 = 180;

/// FRR's time for a graceful restart, in seconds.
const FRR_RESTART_TIME: i64 = 120;

#[derive(Debug)]
pub(crate) struct Peer<'a> {
    pub(crate) name: String,
    pub(crate) spec: Field<'a>,
}

/// Where MetalLB has a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Password {
    /// In the Secret with this name.
    Secret(String),
    /// In the `BGPPeer` with this name.
    Peer(String),
    /// In the text of the ConfigMap, for the router with this address.
    ConfigMap(String),
}

impl Peer<'_> {
    pub(crate) fn my_asn(&self) -> Option<u32> {
        self.spec.get("myASN").required().number()
    }

    pub(crate) fn is_internal(&self) -> bool {
        self.spec.get("peerASN").number() == self.my_asn() || *self.spec.get("dynamicASN").value == "internal"
    }

    /// `None` for a peer without an address, which has both families.
    pub(crate) fn is_ipv6(&self) -> Option<bool> {
        self.spec.get("peerAddress").text().map(|address| address.contains(':'))
    }

    /// True if the peer has a field that the native mode refuses.
    pub(crate) fn needs_frr(&self) -> bool {
        let fields = ["bfdProfile", "connectTime", "vrf", "interface", "dynamicASN"];
        fields.iter().any(|name| self.spec.get(name).text().is_some())
            || self.spec.get("enableGracefulRestart").is_true()
    }

    /// The name of the Secret for ironlb, and the source of its password.
    pub(crate) fn password(&self) -> Option<(String, Password)> {
        let reference = self.spec.get("passwordSecret");
        // MetalLB looks only in its own namespace.
        reference.get("namespace").is_set();
        let own = format!("ironlb-bgp-{}", self.name);
        let is_name = |name: &String| name.chars().all(|one| one.is_ascii_alphanumeric() || ".-".contains(one));
        let name = reference.get("name").text();
        if name.as_ref().is_some_and(|name| !is_name(name)) {
            reference.get("name").error("must be the name of a Secret");
        }
        match (name, self.spec.get("password").is_set()) {
            (Some(name), _) => Some((name.clone(), Password::Secret(name))),
            (None, true) if self.spec.object.kind == OLD_CONFIG => {
                Some((own, Password::ConfigMap(self.spec.get("peerAddress").text().unwrap_or_default())))
            }
            (None, true) => Some((own, Password::Peer(self.name.clone()))),
            (None, false) => None,
        }
    }
}

/// What a BgpPeer depends on besides its `BGPPeer`.
#[derive(Debug)]
pub(crate) struct Surroundings<'a> {
    pub(crate) installation: &'a Installation,
    pub(crate) peers: &'a [Peer<'a>],
    pub(crate) profiles: &'a BTreeMap<String, Value>,
    pub(crate) nodes: &'a BTreeMap<String, Labels>,
    /// The AS number of the BgpConf.
    pub(crate) asn: Option<u32>,
    /// For each range that BGP advertises: true if it is of IPv6.
    pub(crate) ranges: Vec<bool>,
}

/// The field `bfd` for a `BFDProfile`.
pub(crate) fn bfd(spec: &Field<'_>) -> Value {
    spec.get("echoInterval").is_set();
    for (name, loss) in [
        (
            "echoMode",
            "ironlb sends no echo packets: only receiveInterval and transmitInterval decide how soon a failure is found",
        ),
        ("passiveMode", "ironlb does not wait for the router: it sends the first BFD packet itself"),
    ] {
        if spec.get(name).is_true() {
            spec.get(name).lose(loss);
        }
    }
    let mut bfd = json!({"enabled": true});
    for name in ["receiveInterval", "transmitInterval"] {
        bfd[format!("{name}Milliseconds")] = json!(spec.get(name).number());
    }
    for name in ["detectMultiplier", "minimumTtl"] {
        bfd[name] = json!(spec.get(name).number());
    }
    bfd
}

/// The address or the interface of the router in the spec of a BgpPeer.
pub(crate) fn neighbour(spec: &Value) -> Option<&Value> {
    spec["conf"].get("neighborAddress").or(spec["conf"].get("neighborInterface"))
}

/// True if the specs of two BgpPeers have one neighbour on the same nodes. Different selectors count as different nodes.
pub(crate) fn need_one_session(first: &Value, second: &Value) -> bool {
    let nodes = [&first["nodeSelector"], &second["nodeSelector"]];
    neighbour(first).is_some_and(|one| neighbour(second) == Some(one))
        && (nodes[0] == nodes[1] || nodes.contains(&&Value::Null))
}

/// The spec of the BgpPeer.
pub(crate) fn bgp_peer(peer: &Peer<'_>, around: &Surroundings<'_>) -> Value {
    let (spec, mode) = (&peer.spec, around.installation.mode);
    let nodes = spec.get("nodeSelectors");
    let port = spec.get("peerPort").number().filter(|port| *port != u32::from(ironlb_model::BGP_PORT));
    let mut converted = json!({
        "conf": conf(peer, around),
        "sourceAddress": unless_frr_k8s(spec.get("sourceAddress"), mode).and_then(|field| field.text()),
        "transport": {"remotePort": port},
        "timers": {"config": timers(spec, around.installation)},
        "nodeSelector": selectors::for_nodes(&selectors::read(&nodes), around.nodes, &nodes),
        "passwordSecretRef": {"name": peer.password().map(|(name, _)| name)},
        "bfd": bfd_of(peer, around),
    });
    // The native mode reaches a distant router without the flag.
    let may_be_distant = !peer.is_internal() && mode.is_none_or(|mode| mode == Mode::Native);
    if spec.get("ebgpMultiHop").is_true() || may_be_distant {
        converted["ebgpMultihop"] = json!({"enabled": true});
    }
    if spec.get("enableGracefulRestart").is_true() {
        converted["gracefulRestart"] = json!({"enabled": true, "restartTime": FRR_RESTART_TIME});
    }
    if has_both_families(peer, around) {
        let families =
            ["AFI_IP", "AFI_IP6"].map(|afi| json!({"config": {"family": {"afi": afi, "safi": "SAFI_UNICAST"}}}));
        converted["afiSafis"] = json!(families);
    }
    converted
}

/// `None` for a field that is set, and that MetalLB ignores in this mode.
fn unless_frr_k8s(field: Field<'_>, mode: Option<Mode>) -> Option<Field<'_>> {
    if mode == Some(Mode::FrrK8s) && field.is_set() {
        field.remark("left out, because it has no effect in MetalLB's mode frr-k8s");
        return None;
    }
    Some(field)
}

/// The field `conf`: the router and both AS numbers.
fn conf(peer: &Peer<'_>, around: &Surroundings<'_>) -> Value {
    let spec = &peer.spec;
    let (address, interface) = (spec.get("peerAddress"), spec.get("interface").text());
    let address = if interface.is_none() { address.required() } else { address };
    let mut conf = json!({"neighborAddress": address.text(), "neighborInterface": interface});
    let dynamic = spec.get("dynamicASN");
    match dynamic.text().as_deref() {
        None => conf["peerAs"] = json!(spec.get("peerASN").required().number()),
        Some("internal") => conf["peerAs"] = json!(peer.my_asn()),
        Some("external") => conf["dynamicAs"] = "External".into(),
        Some(_) => dynamic.error("must be internal or external"),
    }
    let (vrf, router_id) = (spec.get("vrf"), spec.get("routerID"));
    if vrf.is_set() {
        vrf.lose("ironlb has no VRFs: the BgpPeer has conf.adminDown, so this router gets no routes");
        conf["adminDown"] = true.into();
    }
    if router_id.is_set() {
        router_id.lose("each node uses its own IPv4 address as its BGP identifier");
    }
    let local_as = unless_frr_k8s(spec.get("localASN"), around.installation.mode)
        .and_then(|field| field.number())
        .or(peer.my_asn());
    if local_as != around.asn {
        conf["localAs"] = json!(local_as);
    }
    conf
}

/// The field `bfd`. Null for a peer without a profile.
fn bfd_of(peer: &Peer<'_>, around: &Surroundings<'_>) -> Value {
    let profile = peer.spec.get("bfdProfile");
    let Some(name) = profile.text() else { return Value::Null };
    let mut bfd = around.profiles.get(&name).cloned().unwrap_or_else(|| {
        profile.lose("there is no such BFDProfile, so BFD has ironlb's default intervals");
        json!({"enabled": true})
    });
    if peer.spec.get("ebgpMultiHop").is_true() {
        bfd["multihop"] = true.into();
    } else if peer.is_internal() && peer.spec.get("interface").text().is_none() {
        // FRR decides by the node's subnets, which the input does not show.
        profile.lose("ironlb does not choose multihop BFD for an iBGP peer by itself: set bfd.multihop if the router is outside the nodes' subnets");
    }
    bfd
}

/// True if the session has both families. Before 0.15, FRR had both in each session.
fn has_both_families(peer: &Peer<'_>, around: &Surroundings<'_>) -> bool {
    let is_dual = |peer: &Peer<'_>| peer.spec.get("dualStackAddressFamily").is_true();
    let (is_asked, is_refused) = (is_dual(peer), peer.spec.get("disableMP").is_true());
    let Some(other) = peer.is_ipv6().map(|is_ipv6| !is_ipv6) else { return false };
    // `dualStackAddressFamily` is new in 0.15, so one peer with it proves the version.
    if is_refused || !around.ranges.contains(&other) || around.peers.iter().any(is_dual) {
        return is_asked;
    }
    if around.installation.version.is_none() {
        peer.spec.lose("this peer gets only routes of its own address family: if MetalLB is older than 0.15, list both families in afiSafis");
    }
    around.installation.version.is_some_and(|version| version < (15, 0))
}

fn timers(spec: &Field<'_>, installation: &Installation) -> Value {
    let seconds = |name: &str| {
        let field = spec.get(name);
        let duration = field.text().filter(|text| text != "0")?.parse::<SignedDuration>().ok();
        if duration.is_none() {
            field.expected("a duration such as 90s");
        } else if duration.is_some_and(|duration| duration.subsec_nanos() != 0) {
            field.lose(
                "ironlb counts whole seconds: the time is rounded down, and less than a second gives the default",
            );
        }
        duration.map(|duration| duration.as_secs()).filter(|seconds| *seconds != 0)
    };
    let is_left_to_frr = installation.mode.is_some_and(|mode| mode != Mode::Native)
        && installation.version.is_none_or(|version| version >= (14, 9));
    let keepalive = seconds("keepaliveTime");
    let hold = seconds("holdTime").or(keepalive.map(|seconds| seconds.saturating_mul(3)));
    let text = |seconds: Option<i64>| seconds.map(|seconds| seconds.to_string());
    json!({
        "holdTime": text(hold.or(is_left_to_frr.then_some(FRR_HOLD_TIME))),
        "keepaliveInterval": text(keepalive),
        "connectRetry": text(seconds("connectTime")),
    })
}
