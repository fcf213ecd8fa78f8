//! Kind `Speaker`: what the speaker of one node sees and does. Named after the node and written by that speaker. The
//! controller only marks a report as expired.

use ironlb_model::MAX_CONFLICTS;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Asn;

/// The highest number of entries in a list of addresses.
pub const MAX_LISTED: usize = ironlb_model::SpeakerReport::MAX_LISTED;

/// A compact field may have this many bytes for each entry of the list before it: nine IPv6 addresses with epochs.
const COMPACT_BYTES: usize = 512;

/// The highest number of entries in `withheld`. The count beside the list is exact. Chosen: each entry has a whole
/// sentence.
pub const MAX_WITHHELD: usize = 100;

// The limits of the other lists. Chosen: more than a large node has.
const MAX_NAMED: usize = ironlb_model::LanReport::MAX_NAMED;
pub(crate) const MAX_INTERFACES: usize = ironlb_model::SpeakerReport::MAX_INTERFACES;
pub(crate) const MAX_MACS: usize = 2 * MAX_INTERFACES;
pub(crate) const MAX_PREFIXES: usize = 256;
pub(crate) const MAX_ON_LINK_PREFIXES: usize = ironlb_model::SpeakerReport::MAX_ON_LINK_PREFIXES;
pub(crate) const MAX_ALTERNATIVE_NAMES: usize = 8;
pub(crate) const MAX_CAN_REACH: usize = 32;
pub(crate) const MAX_GATEWAYS: usize = 32;
const MAX_LISTENERS: usize = 64;
pub(crate) const MAX_SESSIONS: usize = 1000;
pub(crate) const MAX_FAMILIES: usize = 2;
pub(crate) const MAX_PATHS: usize = ironlb_model::SpeakerReport::MAX_PATHS;
const MAX_LOOPING: usize = 100;
const MAX_CONDITIONS: usize = 16;

/// The largest status in JSON, in bytes. etcd takes 1.5 MiB for an object by default.
const MAX_BYTES: usize = 1024 * 1024;

/// An interface keeps this many prefixes in a status that is too large. The most interfaces with the longest names then
/// need 750 KiB.
const KEPT_PREFIXES: usize = ironlb_model::SpeakerReport::KEPT_PREFIXES;

/// A Speaker has only a status.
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
    doc = "The state of the ironlb speaker on one node. The speaker writes this object, which has the node's name."
)]
pub struct SpeakerSpec {}

/// The speaker's report. It is updated after a change, at most every few seconds.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
// Otherwise `managedFields` would name each field, and add a third to each watch event.
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct SpeakerStatus {
    /// The ironlb version that the speaker runs.
    pub version: Option<String>,
    /// An ID that changes each time the speaker restarts.
    pub incarnation: Option<String>,
    /// True if the speaker has started and its report has not expired.
    pub ready: Option<bool>,
    /// When the controller found that the speaker no longer renews its Lease. The speaker has exited, or cannot reach
    /// the API server.
    pub expired_time: Option<Time>,
    /// The node's network interfaces.
    #[schemars(extend("maxItems" = MAX_INTERFACES))]
    pub interfaces: Option<Vec<SpeakerInterface>>,
    /// The MAC addresses of these interfaces, and of the ports of bonds.
    #[schemars(extend("maxItems" = MAX_MACS))]
    pub macs: Option<Vec<String>>,
    /// The node's addresses on interfaces that cannot answer ARP, such as `lo` or a tunnel. The addresses of
    /// `kube-ipvs0` are left out.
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
    /// True if kube-proxy on the node responds to health checks. Otherwise, other nodes are preferred as Layer 2
    /// owners.
    pub kube_proxy_answers: Option<bool>,
    /// The families in which the node has lost kube-proxy's nftables table: `IPv4`, `IPv6`.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub missing_proxy_rules: Option<Vec<String>>,
    /// The families in which the node passes no packets to pods, because IP forwarding is off: `IPv4`, `IPv6`.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub ip_forwarding_disabled: Option<Vec<String>>,
    /// The number of nodes from which this speaker receives hellos, including its own node.
    pub members_count: Option<i64>,
    /// The ID of the newest key with which this speaker authenticates its hellos. The ID is not secret.
    #[schemars(length(max = 16))]
    pub key_id: Option<String>,
    /// The Service addresses that the node answers for in Layer 2.
    pub layer2: Option<SpeakerLayer2>,
    /// The sessions and routes of the node.
    pub bgp: Option<SpeakerBgp>,
    /// Connection draining: nodes forward packets to the node that has their connection.
    pub forwarding: Option<SpeakerForwarding>,
    /// The number of addresses that the node could announce but does not.
    pub withheld_count: Option<i64>,
    /// Up to 100 addresses that the node could announce but does not, with the reason. Each namespace gets an equal
    /// share.
    #[schemars(extend("maxItems" = MAX_WITHHELD))]
    pub withheld: Option<Vec<WithheldVip>>,
    /// The addresses that another host also uses.
    #[schemars(extend("maxItems" = MAX_CONFLICTS))]
    pub conflicts: Option<Vec<VipConflict>>,
    /// Why the node is drained. Absent if it is not drained.
    pub drain: Option<String>,
    /// When the speaker wrote this report.
    pub observed_time: Option<Time>,
    /// `Ready`, and a condition for each problem of the node.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    #[schemars(extend("maxItems" = MAX_CONDITIONS))]
    pub conditions: Option<Vec<Condition>>,
}

impl SpeakerStatus {
    /// Cuts the lists, so that the API server accepts the status: to the limits of the schema, and further if the
    /// object is too large.
    #[must_use]
    pub fn within_limits(mut self) -> Self {
        // Other nodes decide by the interfaces on which vips can be answered, and by their subnets. So these are cut
        // last.
        if let Some(interfaces) = self.interfaces.as_mut().filter(|all| all.len() > MAX_INTERFACES) {
            interfaces.sort_by_key(|interface| interface.hellos.is_none());
        }

        shrink(self, Self::cut_lists)
    }

    /// Cuts each list to its limit, and those that can be large to `longest`.
    fn cut_lists(&mut self, longest: usize) {
        cut(&mut self.interfaces, MAX_INTERFACES);
        for interface in self.interfaces.iter_mut().flatten() {
            cut_prefixes(&mut interface.prefixes, longest);
            cut(&mut interface.on_link_prefixes, MAX_ON_LINK_PREFIXES);
            cut(&mut interface.alternative_names, MAX_ALTERNATIVE_NAMES);
            cut(&mut interface.can_reach, MAX_CAN_REACH);
            if let Some(hellos) = &mut interface.hellos {
                cut(&mut hellos.missing, MAX_NAMED.min(longest));
                cut(&mut hellos.unexpected, MAX_NAMED.min(longest));
            }
        }

        cut(&mut self.macs, MAX_MACS);
        cut(&mut self.other_addresses, ironlb_model::SpeakerReport::MAX_OTHER_ADDRESSES);
        cut(&mut self.gateways, MAX_GATEWAYS);
        cut(&mut self.unusable_gateways, MAX_GATEWAYS);
        cut(&mut self.missing_proxy_rules, MAX_FAMILIES);
        cut(&mut self.ip_forwarding_disabled, MAX_FAMILIES);
        cut(&mut self.withheld, MAX_WITHHELD.min(longest));
        cut(&mut self.conflicts, MAX_CONFLICTS);
        cut(&mut self.conditions, MAX_CONDITIONS);

        if let Some(layer2) = &mut self.layer2 {
            cut(&mut layer2.draining, MAX_LISTED.min(longest));
            cut(&mut layer2.owned, MAX_LISTED.min(longest));
            cut_words(&mut layer2.more_owned, COMPACT_BYTES * longest);
        }
        if let Some(forwarding) = &mut self.forwarding {
            cut(&mut forwarding.families, MAX_FAMILIES);
            cut(&mut forwarding.blocked_paths, MAX_PATHS.min(longest));
        }
        if let Some(bgp) = &mut self.bgp {
            cut(&mut bgp.listeners, MAX_LISTENERS);
            cut(&mut bgp.advertised, MAX_LISTED.min(longest));
            cut_words(&mut bgp.more_advertised, COMPACT_BYTES * longest);
            cut(&mut bgp.looping_aggregates, MAX_LOOPING);
            cut(&mut bgp.sessions, MAX_SESSIONS.min(longest));
            for session in bgp.sessions.iter_mut().flatten() {
                cut(&mut session.families, MAX_FAMILIES);
            }
        }
    }
}

/// Calls `cut_lists` with ever shorter lengths, until the status is small enough.
pub(crate) fn shrink<S: Serialize>(mut status: S, cut_lists: fn(&mut S, usize)) -> S {
    let mut longest = MAX_LISTED;
    loop {
        cut_lists(&mut status, longest);
        if longest == 0 || serde_json::to_vec(&status).is_ok_and(|text| text.len() <= MAX_BYTES) {
            return status;
        }
        longest /= 2;
    }
}

pub(crate) fn cut<T>(list: &mut Option<Vec<T>>, limit: usize) {
    if let Some(list) = list {
        list.truncate(limit);
    }
}

/// Cuts at a space, because the beginning of an address can be another address.
fn cut_words(text: &mut Option<String>, bytes: usize) {
    if let Some(text) = text.as_mut().filter(|text| text.len() > bytes) {
        text.truncate(text.bytes().take(bytes).rposition(|byte| byte == b' ').unwrap_or(0));
    }
}

pub(crate) fn cut_prefixes(prefixes: &mut Option<Vec<String>>, longest: usize) {
    let limit = longest.clamp(KEPT_PREFIXES, MAX_PREFIXES);
    if let Some(prefixes) = prefixes.as_mut().filter(|all| all.len() > limit) {
        // Host prefixes are cut first, because they name no subnet.
        prefixes.sort_by_key(|prefix| prefix.ends_with(if prefix.contains(':') { "/128" } else { "/32" }));
        prefixes.truncate(limit);
    }
}

/// A network interface of the node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerInterface {
    /// The name of the interface.
    pub name: String,
    /// The alternative names of the interface (`ip link property`).
    #[schemars(extend("maxItems" = MAX_ALTERNATIVE_NAMES))]
    pub alternative_names: Option<Vec<String>>,
    /// True if the interface is up and has a carrier.
    pub up: Option<bool>,
    /// The addresses of the interface with their prefix length, such as `192.0.2.1/24`.
    #[schemars(extend("maxItems" = MAX_PREFIXES))]
    pub prefixes: Option<Vec<String>>,
    /// The /32 and /128 addresses whose subnet only an on-link route defines, as with DHCPv6. Each has the prefix
    /// length of that route.
    #[schemars(extend("maxItems" = MAX_ON_LINK_PREFIXES))]
    pub on_link_prefixes: Option<Vec<String>>,
    /// The `can_reach:` targets of Eips that the node reaches through this interface.
    #[schemars(extend("maxItems" = MAX_CAN_REACH))]
    pub can_reach: Option<Vec<String>>,
    /// The other speakers on this LAN. Absent if no address can be announced on this interface.
    pub hellos: Option<SpeakerHellos>,
}

/// Whose hellos arrive on an interface. Only the nodes that differ from their reports are named.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerHellos {
    /// The number of other nodes whose hellos arrive.
    pub heard_count: Option<i64>,
    /// The number of nodes that send hellos in a subnet of this interface, but whose hellos do not arrive. If the
    /// interface has no subnet, the nodes that use an interface of the same name count instead.
    pub missing_count: Option<i64>,
    /// Up to 8 nodes whose hellos do not arrive.
    #[schemars(extend("maxItems" = MAX_NAMED))]
    pub missing: Option<Vec<String>>,
    /// Up to 8 nodes whose hellos arrive, although they are in another subnet or have no current report.
    #[schemars(extend("maxItems" = MAX_NAMED))]
    pub unexpected: Option<Vec<String>>,
}

/// What a speaker answers for in Layer 2.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerLayer2 {
    /// The number of addresses that the node owns.
    pub owned_count: Option<i64>,
    /// The first 1000 addresses that the node owns.
    #[schemars(extend("maxItems" = MAX_LISTED))]
    pub owned: Option<Vec<OwnedVip>>,
    /// Up to 9000 further addresses. Each line has an interface, and its addresses with their epochs, such as
    /// `eth0 192.0.2.7=1 192.0.2.9=3`.
    #[schemars(extend("maxLength" = COMPACT_BYTES * MAX_LISTED))]
    pub more_owned: Option<String>,
    /// The first 1000 other addresses that the node has owned recently. Other nodes forward packets of open connections
    /// to it.
    #[schemars(extend("maxItems" = MAX_LISTED))]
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
    /// True if other nodes have forwarded packets of this node's connections in the last 30 seconds. A reboot ends
    /// these connections.
    pub receiving: Option<bool>,
    /// True if the node has loaded its forwarding rules for the addresses that ironlb waits to take over from another
    /// load balancer, such as MetalLB. False if there are no such addresses.
    pub ready_for_hand_over: Option<bool>,
    /// The nodes whose forwarded packets did not reach this node in the last check. They reset moved connections
    /// instead of forwarding them.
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

/// An address that this node owns.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnedVip {
    /// The address.
    pub vip: String,
    /// The network interface that answers for the address.
    pub interface: Option<String>,
    /// A Service that uses the address, as `namespace/name`.
    pub service: Option<String>,
    /// Increases by one each time the address moves. Of two owners on one LAN, the one with the higher epoch is newer.
    pub epoch: Option<i64>,
    /// When the node became the owner.
    pub since: Option<Time>,
    /// Why the node became the owner, such as the failure of another node.
    pub cause: Option<String>,
}

/// What a speaker does in BGP.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerBgp {
    /// The node's AS number.
    #[serde(rename = "as")]
    pub asn: Option<Asn>,
    /// The node's router ID.
    pub router_id: Option<String>,
    /// Why the node has no sessions.
    pub message: Option<String>,
    /// True if the node has just booted. It then advertises only the addresses that its routers do not have from other
    /// nodes.
    pub booting: Option<bool>,
    /// The addresses on which the speaker accepts connections from routers.
    #[schemars(extend("maxItems" = MAX_LISTENERS))]
    pub listeners: Option<Vec<SpeakerListener>>,
    /// The number of addresses that the node advertises in an established session.
    pub advertised_count: Option<i64>,
    /// The first 1000 addresses that the node advertises.
    #[schemars(extend("maxItems" = MAX_LISTED))]
    pub advertised: Option<Vec<String>>,
    /// Up to 9000 further addresses, such as `192.0.2.1-192.0.2.7 192.0.2.9`.
    #[schemars(extend("maxLength" = COMPACT_BYTES * MAX_LISTED))]
    pub more_advertised: Option<String>,
    /// The first 100 aggregates for which the node lacks a discard route. Packets for their unused addresses loop
    /// between the node and a router.
    #[schemars(extend("maxItems" = MAX_LOOPING))]
    pub looping_aggregates: Option<Vec<String>>,
    /// The number of established sessions and of all sessions, such as `2/2`.
    pub established: Option<String>,
    /// The node's BGP sessions.
    #[schemars(extend("maxItems" = MAX_SESSIONS))]
    pub sessions: Option<Vec<SpeakerSession>>,
}

/// An address that routers can connect to.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerListener {
    /// The local address. `0.0.0.0` and `::` mean all addresses of the family.
    pub address: String,
    /// The TCP port. Absent if the speaker does not listen on this address.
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
    /// The BGP state: `IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`.
    pub state: Option<String>,
    /// A machine-readable reason why no session is possible, although the BgpPeer selects this node.
    pub reason: Option<String>,
    /// Why the Secret in `spec.passwordSecretRef` of the BgpPeer is unusable. A speaker that has read the password
    /// before keeps using it until the speaker restarts.
    pub password_error: Option<String>,
    /// When the session entered this state.
    pub since: Option<Time>,
    /// When the session was established. Absent while it is down.
    pub established_time: Option<Time>,
    /// The router's address or interface, from the BgpPeer or from the node's default route.
    pub neighbor: Option<String>,
    /// The node's AS number in this session.
    pub local_as: Option<Asn>,
    /// The negotiated hold time, while the session is established. 0 means that it never expires.
    pub hold_seconds: Option<i64>,
    /// The time between two KEEPALIVE messages, while the session is established.
    pub keepalive_seconds: Option<i64>,
    /// The local address and port, such as `192.0.2.1:179`.
    pub local_address: Option<String>,
    /// The source address of the node's most recent connection attempt. The router must know it as a neighbor.
    pub source_address: Option<String>,
    /// The router's address and port in the current connection or connection attempt.
    pub remote_address: Option<String>,
    /// The router's AS number in the current or most recent session.
    pub peer_as: Option<Asn>,
    /// The peer's router ID in the current or most recent session.
    pub peer_router_id: Option<String>,
    /// The interface through which the router is reached.
    pub interface: Option<String>,
    /// The number of times that the established session went down.
    pub flaps: Option<i64>,
    /// The negotiated address families, while the session is established.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub families: Option<Vec<SpeakerSessionFamily>>,
    /// True if the router keeps the routes while this speaker restarts.
    pub graceful_restart: Option<bool>,
    /// The BFD session. Absent if BFD is disabled.
    pub bfd: Option<SpeakerBfd>,
    /// Why the session last went down or does not come up, including any NOTIFICATION that was sent or received.
    pub last_error: Option<String>,
    /// The kind of `lastError`: `SpeakerExited`, `ConnectionRefused`, `ConnectionClosed`, `Unreachable`, `Timeout`,
    /// `BadPeerAs`, `BadLocalAs`, `BfdDown`, `BadRouterId`, `HoldTimerExpired`, `PrefixLimit`, `OtherSession`,
    /// `AdministrativeShutdown` or `Other`.
    pub last_error_code: Option<String>,
    /// The time of `lastError`.
    pub last_error_time: Option<Time>,
    /// Why the last established session went down. Later connection attempts do not change this field.
    pub last_end: Option<String>,
    /// The time of `lastEnd`.
    pub last_end_time: Option<Time>,
}

/// One address family of a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerSessionFamily {
    /// The address family: `ipv4-unicast` or `ipv6-unicast`.
    pub family: String,
    /// The number of prefixes that are advertised to the router.
    pub advertised: Option<i64>,
    /// The number of prefixes that the router advertises, capped at 10000. ironlb does not use them.
    pub received: Option<i64>,
}

/// The BFD session with a router.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpeakerBfd {
    /// The local state: `AdminDown`, `Down`, `Init` or `Up`.
    pub state: Option<String>,
    /// The state that the router reports.
    pub remote_state: Option<String>,
    /// Why the local state last changed.
    pub diagnostic: Option<String>,
    /// The reason that the router reports for its last state change.
    pub remote_diagnostic: Option<String>,
    /// The session goes down after this time without a packet from the router.
    pub detection_milliseconds: Option<i64>,
    /// The interval at which packets are sent.
    pub transmit_milliseconds: Option<i64>,
    /// The number of times that the session went down.
    pub downs: Option<i64>,
    /// Why the node cannot send BFD packets. Absent if it can.
    pub message: Option<String>,
}

/// An address that this node could announce but does not.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WithheldVip {
    /// The address.
    pub vip: String,
    /// Set if the address is announced, but not for this one of its Services, as `namespace/name`.
    pub service: Option<String>,
    /// The reason, as in the condition `ironlb.io/Announced` of a Service.
    pub reason: Option<String>,
    /// A human-readable explanation of the reason.
    pub message: Option<String>,
    /// With the reason `WrongResponder`: the node whose MAC address was in the answer, if any.
    pub answering_node: Option<String>,
}

/// An address that another host also uses.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VipConflict {
    /// The address.
    pub vip: String,
    /// The other host's MAC address.
    pub mac: Option<String>,
    /// When the other host was last seen.
    pub last_seen: Option<Time>,
}
