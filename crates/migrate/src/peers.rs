//! A `BGPPeer` and its `BFDProfile` become one BgpPeer.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_model::{IpFamily, Labels};
use jiff::SignedDuration;
use serde_json::{Value, json};

use crate::field::{Field, OLD_CONFIG};
use crate::installation::{Installation, Mode};
use crate::selectors;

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
    fn family(&self) -> Option<IpFamily> {
        self.spec.get("peerAddress").text().map(|address| family_of(&address))
    }

    fn is_dual_stack(&self) -> bool {
        self.spec.get("dualStackAddressFamily").is_true()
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
        reference.get("namespace").mark_as_read();
        let has_inline_password = self.spec.get("password").is_set();

        if let Some(name) = reference.get("name").text() {
            if !name.chars().all(|one| one.is_ascii_alphanumeric() || ".-".contains(one)) {
                reference.get("name").error("must be the name of a Secret");
            }
            return Some((name.clone(), Password::Secret(name)));
        }
        if !has_inline_password {
            return None;
        }

        let source = if self.spec.object.kind == OLD_CONFIG {
            Password::ConfigMap(self.spec.get("peerAddress").text().unwrap_or_default())
        } else {
            Password::Peer(self.name.clone())
        };
        Some((format!("ironlb-bgp-{}", self.name), source))
    }
}

/// The family of an address or a range.
pub(crate) fn family_of(text: &str) -> IpFamily {
    if text.contains(':') { IpFamily::V6 } else { IpFamily::V4 }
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
    /// The families of the ranges that BGP advertises.
    pub(crate) families: BTreeSet<IpFamily>,
}

/// The field `bfd` for a `BFDProfile`.
pub(crate) fn bfd(spec: &Field<'_>) -> Value {
    spec.get("echoInterval").mark_as_read();
    let echo = spec.get("echoMode");
    if echo.is_true() {
        echo.report_loss(
            "ironlb does not send echo packets: only receiveInterval and transmitInterval determine how quickly a \
             failure is detected",
        );
    }
    let passive = spec.get("passiveMode");
    if passive.is_true() {
        passive.report_loss("ironlb does not wait for the router: it sends the first BFD packet itself");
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
pub(crate) fn neighbor(spec: &Value) -> Option<&Value> {
    spec["conf"].get("neighborAddress").or(spec["conf"].get("neighborInterface"))
}

/// True if the specs of two BgpPeers have one neighbor on the same nodes. Different selectors count as different nodes.
pub(crate) fn need_one_session(first: &Value, second: &Value) -> bool {
    let has_same_neighbor = neighbor(first).is_some() && neighbor(first) == neighbor(second);
    let first_nodes = &first["nodeSelector"];
    let second_nodes = &second["nodeSelector"];
    has_same_neighbor && (first_nodes == second_nodes || first_nodes.is_null() || second_nodes.is_null())
}

/// The spec of the BgpPeer.
pub(crate) fn bgp_peer(peer: &Peer<'_>, around: &Surroundings<'_>) -> Value {
    let spec = &peer.spec;
    let mode = around.installation.mode;
    let nodes = spec.get("nodeSelectors");
    let port = spec.get("peerPort").number().filter(|port| *port != u32::from(ironlb_model::BGP_PORT));
    let mut converted = json!({
        "conf": conf(peer, around),
        "sourceAddress": unless_frr_k8s(spec.get("sourceAddress"), mode).and_then(|field| field.text()),
        "transport": {"remotePort": port},
        "timers": {"config": timers(spec)},
        "nodeSelector": selectors::for_nodes(&selectors::read(&nodes), around.nodes, &nodes),
        "passwordSecretRef": {"name": peer.password().map(|(name, _)| name)},
        "bfd": bfd_of(peer, around),
    });

    // The native mode reaches a distant router without the flag.
    let may_be_distant = !peer.is_internal() && mode.is_none_or(|mode| mode == Mode::Native);
    // An internal peer needs no flag either. With `localASN` its session becomes external, and would get a TTL of 1.
    let has_other_as =
        mode != Some(Mode::FrrK8s) && spec.get("localASN").number().is_some_and(|asn| Some(asn) != peer.my_asn());
    let becomes_external = peer.is_internal() && has_other_as && spec.get("interface").text().is_none();
    if spec.get("ebgpMultiHop").is_true() || may_be_distant || becomes_external {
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
        field.report_info("omitted, because it has no effect in MetalLB's frr-k8s mode");
        return None;
    }
    Some(field)
}

/// The field `conf`: the router and both AS numbers.
fn conf(peer: &Peer<'_>, around: &Surroundings<'_>) -> Value {
    let spec = &peer.spec;
    let interface = spec.get("interface").text();
    let address = spec.get("peerAddress");
    // An unnumbered peer has an interface instead of an address.
    let address = if interface.is_none() { address.required() } else { address };
    let mut conf = json!({"neighborAddress": address.text(), "neighborInterface": interface});

    let dynamic = spec.get("dynamicASN");
    match dynamic.text().as_deref() {
        None => conf["peerAs"] = json!(spec.get("peerASN").required().number()),
        Some("internal") => conf["peerAs"] = json!(peer.my_asn()),
        Some("external") => conf["dynamicAs"] = "External".into(),
        Some(_) => dynamic.error("must be internal or external"),
    }

    let vrf = spec.get("vrf");
    if vrf.is_set() {
        vrf.report_loss("ironlb does not support VRFs: the BgpPeer sets conf.adminDown, so this router gets no routes");
        conf["adminDown"] = true.into();
    }
    let router_id = spec.get("routerID");
    if router_id.is_set() {
        router_id.report_loss("each node uses its own IPv4 address as its BGP identifier");
    }

    let local_as_field = unless_frr_k8s(spec.get("localASN"), around.installation.mode);
    let local_as = local_as_field.and_then(|field| field.number()).or(peer.my_asn());
    // The BgpConf already has the AS number of the first peer.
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
        profile.report_loss("there is no such BFDProfile, so BFD uses ironlb's default intervals");
        json!({"enabled": true})
    });

    if peer.spec.get("ebgpMultiHop").is_true() {
        bfd["multihop"] = true.into();
    } else if peer.is_internal() && peer.spec.get("interface").text().is_none() {
        // FRR decides by the node's subnets, which the input does not show.
        profile.report_loss(
            "ironlb does not enable multihop BFD for an iBGP peer automatically: set bfd.multihop if the router is \
             outside the nodes' subnets",
        );
    }
    bfd
}

/// True if the session has both families. Before 0.15, FRR had both in each session.
fn has_both_families(peer: &Peer<'_>, around: &Surroundings<'_>) -> bool {
    let is_requested = peer.is_dual_stack();
    let is_disabled = peer.spec.get("disableMP").is_true();
    let Some(own_family) = peer.family() else { return false };
    let has_other_family = around.families.iter().any(|family| *family != own_family);
    // `dualStackAddressFamily` is new in 0.15, so one peer with it proves the version.
    if is_disabled || !has_other_family || around.peers.iter().any(Peer::is_dual_stack) {
        return is_requested;
    }

    if around.installation.version.is_none() {
        peer.spec.report_loss(
            "this peer gets only routes of its own address family: if MetalLB is older than 0.15, list both families \
             in afiSafis",
        );
    }
    around.installation.version.is_some_and(|version| version < (15, 0))
}

fn timers(spec: &Field<'_>) -> Value {
    let keepalive = read_seconds(&spec.get("keepaliveTime"));
    let connect = read_seconds(&spec.get("connectTime"));
    let hold = read_seconds(&spec.get("holdTime")).or(keepalive.map(|seconds| seconds.saturating_mul(3)));

    json!({
        "holdTime": hold.map(|seconds| seconds.to_string()),
        "keepaliveInterval": keepalive.map(|seconds| seconds.to_string()),
        "connectRetry": connect.map(|seconds| seconds.to_string()),
    })
}

/// `None` if the duration is absent, invalid, or less than a second.
fn read_seconds(field: &Field<'_>) -> Option<i64> {
    let text = field.text().filter(|text| text != "0")?;
    let Ok(duration) = text.parse::<SignedDuration>() else {
        field.expected("a duration such as 90s");
        return None;
    };
    if duration.subsec_nanos() != 0 {
        field.report_loss(
            "ironlb supports only whole seconds: the duration is rounded down, and a value below one second falls back \
             to the default",
        );
    }
    let seconds = duration.as_secs();
    (seconds != 0).then_some(seconds)
}
