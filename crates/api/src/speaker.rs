//! Kind `Speaker`: what the speaker of one node sees and does. Named after the node and written by that speaker. The controller only
//! marks a report as expired.
//!
//! Kind `SpeakerSummary` has the part that other speakers need (`docs/design/watches-and-writes.md`).

use ironlb_model::MAX_CONFLICTS;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Asn;

/// The highest number of entries in `layer2.owned`. The count beside the list is exact. Chosen: an entry has about 150 bytes, so the list
/// needs a tenth of the largest object in etcd.
pub const MAX_OWNED: usize = 1000;

/// The highest number of entries in `withheld`. The count beside the list is exact. Chosen: each entry has a whole sentence.
pub const MAX_WITHHELD: usize = 100;

// The limits of the other lists. Chosen: more than a large node has.
const MAX_NAMED: usize = ironlb_model::LanReport::MAX_NAMED;
const MAX_INTERFACES: usize = ironlb_model::SpeakerReport::MAX_INTERFACES;
const MAX_PREFIXES: usize = 256;
const MAX_ALTERNATIVE_NAMES: usize = 8;
const MAX_GATEWAYS: usize = 32;
const MAX_LISTENERS: usize = 64;
const MAX_SESSIONS: usize = 1000;
const MAX_FAMILIES: usize = 2;
const MAX_PATHS: usize = ironlb_model::SpeakerReport::MAX_PATHS;
const MAX_LOOPING: usize = 100;
const MAX_CONDITIONS: usize = 16;

/// The largest status in JSON, in bytes. etcd takes 1.5 MiB for an object by default.
const MAX_BYTES: usize = 1024 * 1024;

/// An interface keeps this many prefixes in a status that is too large. The most interfaces with the longest names then need 700 KiB.
const KEPT_PREFIXES: usize = ironlb_model::SpeakerReport::KEPT_PREFIXES;

/// Nothing: a Speaker has a status only, there is nothing to want of it.
#[derive(CustomResource, Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "ironlb.io",
    version = "v1alpha1",
    kind = "Speaker",
    plural = "speakers",
    singular = "speaker",
    no_spec,
    status = "SpeakerStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "What the ironlb speaker of one node sees and does; written by that speaker, named after the node."
)]
pub struct SpeakerSpec {}

/// A SpeakerSummary has only a status.
#[derive(CustomResource, Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "ironlb.io",
    version = "v1alpha1",
    kind = "SpeakerSummary",
    plural = "speakersummaries",
    singular = "speakersummary",
    no_spec,
    status = "SpeakerStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "The fields of a Speaker that other speakers watch. It is internal to ironlb; read the Speaker instead."
)]
pub struct SpeakerSummarySpec {}

/// What a speaker reports, on change and at most every few seconds.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
// Otherwise `managedFields` would name each field, and add a third to each watch event.
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct SpeakerStatus {
    /// The speaker's version of ironlb.
    pub version: Option<String>,
    /// An ID of this run of the process. A restarted speaker has another.
    pub incarnation: Option<String>,
    /// True while this report counts: the speaker has started, and its report has not expired.
    pub ready: Option<bool>,
    /// When the controller found that the speaker no longer renews its Lease. The speaker has exited, or cannot reach the API server.
    pub expired_time: Option<Time>,
    /// The node's network interfaces.
    #[schemars(extend("maxItems" = MAX_INTERFACES))]
    pub interfaces: Option<Vec<SpeakerInterface>>,
    /// The node's addresses on interfaces that cannot answer ARP, such as `lo` or a tunnel. The addresses of `kube-ipvs0` are left out.
    #[schemars(extend("maxItems" = ironlb_model::SpeakerReport::MAX_OTHER_ADDRESSES))]
    pub other_addresses: Option<Vec<String>>,
    /// True if kube-proxy has bound addresses to `kube-ipvs0`, as it does in IPVS mode.
    pub ipvs: Option<bool>,
    /// The node's default gateways. No Service gets one of their addresses.
    #[schemars(extend("maxItems" = MAX_GATEWAYS))]
    pub gateways: Option<Vec<String>>,
    /// The Eips whose `spec.gateways` the node cannot use.
    #[schemars(extend("maxItems" = MAX_GATEWAYS))]
    pub unusable_gateways: Option<Vec<UnusableGateway>>,
    /// True if kube-proxy on the node answers. Other nodes are preferred as owners of vips in Layer 2 if it does not.
    pub kube_proxy_answers: Option<bool>,
    /// The number of nodes whose speakers this one hears, including itself.
    pub members_count: Option<i64>,
    /// The ID of the newest key with which this speaker authenticates its hellos. The ID is not secret.
    #[schemars(length(max = 16))]
    pub key_id: Option<String>,
    /// The vips for which the node answers in Layer 2.
    pub layer2: Option<SpeakerLayer2>,
    /// The sessions and routes of the node.
    pub bgp: Option<SpeakerBgp>,
    /// Connection draining: nodes forward packets to the node that has their connection.
    pub forwarding: Option<SpeakerForwarding>,
    /// The number of vips that the node could announce and does not.
    pub withheld_count: Option<i64>,
    /// Up to 100 vips that the node could announce and does not, with the reason. Each namespace gets an equal share.
    #[schemars(extend("maxItems" = MAX_WITHHELD))]
    pub withheld: Option<Vec<WithheldVip>>,
    /// Vips that another host was seen to use.
    #[schemars(extend("maxItems" = MAX_CONFLICTS))]
    pub conflicts: Option<Vec<VipConflict>>,
    /// Why the node is drained, while it is.
    pub drain: Option<String>,
    /// When this was written.
    pub observed_time: Option<Time>,
    /// `Ready`, and a condition for each problem of the node.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    #[schemars(extend("maxItems" = MAX_CONDITIONS))]
    pub conditions: Option<Vec<Condition>>,
}

impl SpeakerStatus {
    /// Cuts the lists, so that the API server accepts the status: to the limits of the schema, and further if the object is too large.
    #[must_use]
    pub fn within_limits(mut self) -> Self {
        // Other nodes decide by the interfaces on which vips can be answered, and by their subnets. So these are cut last.
        if let Some(interfaces) = self.interfaces.as_mut().filter(|all| all.len() > MAX_INTERFACES) {
            interfaces.sort_by_key(|interface| interface.hellos.is_none());
        }
        let mut longest = MAX_OWNED;
        loop {
            self.cut_lists(longest);
            if longest == 0 || serde_json::to_vec(&self).is_ok_and(|text| text.len() <= MAX_BYTES) {
                return self;
            }
            longest /= 2;
        }
    }

    /// Cuts each list to its limit, and those that can be large to `longest`.
    fn cut_lists(&mut self, longest: usize) {
        fn cut<T>(list: &mut Option<Vec<T>>, limit: usize) {
            list.iter_mut().for_each(|list| list.truncate(limit));
        }
        cut(&mut self.interfaces, MAX_INTERFACES);
        for interface in self.interfaces.iter_mut().flatten() {
            let limit = longest.clamp(KEPT_PREFIXES, MAX_PREFIXES);
            if let Some(prefixes) = interface.prefixes.as_mut().filter(|all| all.len() > limit) {
                prefixes.sort_by_key(|prefix| prefix.ends_with(if prefix.contains(':') { "/128" } else { "/32" }));
                prefixes.truncate(limit);
            }
            cut(&mut interface.alternative_names, MAX_ALTERNATIVE_NAMES);
            if let Some(hellos) = &mut interface.hellos {
                cut(&mut hellos.missing, MAX_NAMED.min(longest));
                cut(&mut hellos.unexpected, MAX_NAMED.min(longest));
            }
        }
        cut(&mut self.other_addresses, ironlb_model::SpeakerReport::MAX_OTHER_ADDRESSES);
        cut(&mut self.gateways, MAX_GATEWAYS);
        cut(&mut self.unusable_gateways, MAX_GATEWAYS);
        cut(&mut self.withheld, MAX_WITHHELD.min(longest));
        cut(&mut self.conflicts, MAX_CONFLICTS);
        cut(&mut self.conditions, MAX_CONDITIONS);
        if let Some(layer2) = &mut self.layer2 {
            cut(&mut layer2.draining, MAX_OWNED.min(longest));
            cut(&mut layer2.owned, MAX_OWNED.min(longest));
        }
        if let Some(forwarding) = &mut self.forwarding {
            cut(&mut forwarding.families, MAX_FAMILIES);
            cut(&mut forwarding.blocked_paths, MAX_PATHS.min(longest));
        }
        if let Some(bgp) = &mut self.bgp {
            cut(&mut bgp.listeners, MAX_LISTENERS);
            cut(&mut bgp.advertised, MAX_OWNED.min(longest));
            cut(&mut bgp.looping_aggregates, MAX_LOOPING);
            cut(&mut bgp.sessions, MAX_SESSIONS.min(longest));
            bgp.sessions.iter_mut().flatten().for_each(|session| cut(&mut session.families, MAX_FAMILIES));
        }
    }
}

/// A network interface of the node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerInterface {
    /// Its name.
    pub name: String,
    /// Its alternative names (`ip link property`).
    #[schemars(extend("maxItems" = MAX_ALTERNATIVE_NAMES))]
    pub alternative_names: Option<Vec<String>>,
    /// Its MAC address, `02:00:00:00:00:01`.
    pub mac: Option<String>,
    /// It is up and has carrier.
    pub up: Option<bool>,
    /// Its addresses with prefix length, `192.0.2.1/24`.
    #[schemars(extend("maxItems" = MAX_PREFIXES))]
    pub prefixes: Option<Vec<String>>,
    /// The other speakers on this LAN. Absent if no vip can be answered here.
    pub hellos: Option<SpeakerHellos>,
}

/// Whose hellos arrive on an interface. Only the nodes that differ from their reports are named.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerHellos {
    /// The number of other nodes whose hellos arrive.
    pub heard_count: Option<i64>,
    /// The number of nodes that report hellos in a subnet of this interface, and are not heard.
    pub missing_count: Option<i64>,
    /// Up to 8 of the nodes that are not heard.
    #[schemars(extend("maxItems" = MAX_NAMED))]
    pub missing: Option<Vec<String>>,
    /// Up to 8 nodes that are heard, although they have another subnet or no current report.
    #[schemars(extend("maxItems" = MAX_NAMED))]
    pub unexpected: Option<Vec<String>>,
}

/// What a speaker answers for in Layer 2.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerLayer2 {
    /// The number of vips that the node owns.
    pub owned_count: Option<i64>,
    /// The first 1000 vips that the node owns.
    #[schemars(extend("maxItems" = MAX_OWNED))]
    pub owned: Option<Vec<OwnedVip>>,
    /// The first 1000 other vips that the node has owned recently. Other nodes forward packets of open connections to it.
    #[schemars(extend("maxItems" = MAX_OWNED))]
    pub draining: Option<Vec<String>>,
}

/// How a node takes part in connection draining.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerForwarding {
    /// The families in which the node forwards packets of connections that it does not know: `IPv4`, `IPv6`.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub families: Option<Vec<String>>,
    /// True if other nodes have forwarded packets of this node's connections in the last 30 seconds. A reboot ends these connections.
    pub receiving: Option<bool>,
    /// The nodes whose forwarded packets did not reach this node in the last check. They reset moved connections instead of forwarding them.
    #[schemars(extend("maxItems" = MAX_PATHS))]
    pub blocked_paths: Option<Vec<BlockedPath>>,
}

/// A node that cannot forward the packets of an Eip.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockedPath {
    /// The name of the Eip.
    pub eip: String,
    /// The node that sent the probes.
    pub node: String,
    /// The address of that node on the subnet of the probes.
    pub address: String,
}

/// An Eip whose replies do not return through its gateway.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnusableGateway {
    /// The name of the Eip.
    pub eip: String,
    /// The cause and the fix.
    pub message: String,
}

/// A vip this node owns.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnedVip {
    /// The address.
    pub vip: String,
    /// The network interface it is answered on.
    pub interface: Option<String>,
    /// A Service that holds it, `namespace/name`.
    pub service: Option<String>,
    /// Grows by one with each move of the vip. Of two owners on one LAN, the one with the higher epoch is the newer.
    pub epoch: Option<i64>,
    /// Since when the node owns the vip.
    pub since: Option<Time>,
    /// Why the node took the vip, such as `node n1 did not answer any more`.
    pub cause: Option<String>,
}

/// What a speaker does in BGP.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerBgp {
    /// Its AS number.
    #[serde(rename = "as")]
    pub asn: Option<Asn>,
    /// Its BGP identifier.
    pub router_id: Option<String>,
    /// Why it has no sessions at all.
    pub message: Option<String>,
    /// True if the node has just booted. It then advertises only the vips that its routers do not have from other nodes.
    pub booting: Option<bool>,
    /// Where routers can connect to.
    #[schemars(extend("maxItems" = MAX_LISTENERS))]
    pub listeners: Option<Vec<SpeakerListener>>,
    /// The number of vips that the node advertises in an established session.
    pub advertised_count: Option<i64>,
    /// The first 1000 vips that the node advertises.
    #[schemars(extend("maxItems" = MAX_OWNED))]
    pub advertised: Option<Vec<String>>,
    /// The first 100 aggregates for which the node lacks a discard route. Packets for their unused addresses loop between the node and a
    /// router.
    #[schemars(extend("maxItems" = MAX_LOOPING))]
    pub looping_aggregates: Option<Vec<String>>,
    /// How many of its sessions are established, of how many: `2/2`.
    pub established: Option<String>,
    /// Its sessions.
    #[schemars(extend("maxItems" = MAX_SESSIONS))]
    pub sessions: Option<Vec<SpeakerSession>>,
}

/// An address that routers can connect to.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerListener {
    /// The address; `0.0.0.0` and `::` are all of a family.
    pub address: String,
    /// The TCP port; absent where it does not listen.
    pub port: Option<i64>,
    /// Why the speaker does not listen on this address.
    pub message: Option<String>,
}

/// A BGP session of this node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerSession {
    /// The name of the BgpPeer.
    pub peer: String,
    /// `IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`.
    pub state: Option<String>,
    /// Why there can be no session although the BgpPeer selects this node; a reason from a closed list.
    pub reason: Option<String>,
    /// Since when it is in this state.
    pub since: Option<Time>,
    /// Since when it is established, if it is.
    pub established_time: Option<Time>,
    /// The router's address or interface, from the BgpPeer or from the node's default route.
    pub neighbor: Option<String>,
    /// The node's AS number in this session.
    pub local_as: Option<Asn>,
    /// The negotiated hold time, while the session is established. 0 means that it never expires.
    pub hold_seconds: Option<i64>,
    /// The time between two KEEPALIVE messages, while the session is established.
    pub keepalive_seconds: Option<i64>,
    /// This end of the connection, `192.0.2.1:179`.
    pub local_address: Option<String>,
    /// The router's end of the connection, or the address that is tried.
    pub remote_address: Option<String>,
    /// The router's AS number in this session, or else in the last one.
    pub peer_as: Option<Asn>,
    /// The router's BGP identifier in this session, or else in the last one.
    pub peer_router_id: Option<String>,
    /// The interface through which the router is reached.
    pub interface: Option<String>,
    /// How many times it went down after it had been established.
    pub flaps: Option<i64>,
    /// The families spoken, while it is established.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub families: Option<Vec<SpeakerSessionFamily>>,
    /// The router keeps the routes while this speaker restarts.
    pub graceful_restart: Option<bool>,
    /// BFD beside it, where there is any.
    pub bfd: Option<SpeakerBfd>,
    /// Why it last went down, or does not come up: what the router said, and what was said to it.
    pub last_error: Option<String>,
    /// The kind of `lastError`: `SpeakerExited`, `ConnectionRefused`, `BadPeerAs`, `BadRouterId`, `HoldTimerExpired` or `Other`.
    pub last_error_code: Option<String>,
    /// The time of `lastError`.
    pub last_error_time: Option<Time>,
    /// Why the last session that was established ended: what the router said, and what was said to it. Attempts since then leave it as
    /// it is.
    pub last_end: Option<String>,
    /// The time of `lastEnd`.
    pub last_end_time: Option<Time>,
}

/// One family of addresses in a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerSessionFamily {
    /// `ipv4-unicast` or `ipv6-unicast`.
    pub family: String,
    /// How many prefixes the router was told.
    pub advertised: Option<i64>,
    /// How many prefixes the router has announced and not withdrawn; they are counted, up to 10000, and not used.
    pub received: Option<i64>,
}

/// BFD beside a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerBfd {
    /// `AdminDown`, `Down`, `Init` or `Up`.
    pub state: Option<String>,
    /// The router's state, as it tells.
    pub remote_state: Option<String>,
    /// Why the own state last changed.
    pub diagnostic: Option<String>,
    /// Why the router's state last changed, as it tells.
    pub remote_diagnostic: Option<String>,
    /// The session ends after this time without a packet of the router.
    pub detection_milliseconds: Option<i64>,
    /// The interval at which packets are sent.
    pub transmit_milliseconds: Option<i64>,
    /// How many times it went down after it had been up.
    pub downs: Option<i64>,
    /// Why no packet goes out, if none does.
    pub message: Option<String>,
}

/// A vip this node could announce and does not.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WithheldVip {
    /// The address.
    pub vip: String,
    /// The reason, as in the condition `ironlb.io/Announced` of a Service.
    pub reason: Option<String>,
    /// The reason as a sentence.
    pub message: Option<String>,
}

/// A vip that another host was seen to use.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VipConflict {
    /// The address.
    pub vip: String,
    /// The other host's MAC address.
    pub mac: Option<String>,
    /// When it was last seen.
    pub last_seen: Option<Time>,
}
