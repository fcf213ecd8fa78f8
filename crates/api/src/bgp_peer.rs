//! Kind `BgpPeer`: a router that speakers have BGP sessions with.

mod status;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use status::{BgpPeerStatus, MessageCounts, Messages, NodePeerStatus, PeerState, Queues, TimersState};

use crate::{Asn, GracefulRestart};

/// A BGP peer and which nodes have a session with it.
#[derive(CustomResource, Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "network.kubesphere.io",
    version = "v1alpha2",
    kind = "BgpPeer",
    plural = "bgppeers",
    singular = "bgppeer",
    status = "BgpPeerStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "A router that speakers have BGP sessions with."
)]
#[serde(rename_all = "camelCase")]
pub struct BgpPeerSpec {
    /// The router.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conf: Option<PeerConf>,
    /// The spelling of `conf` in v1alpha1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<PeerConfigV1alpha1>,
    /// ADD-PATH as v1alpha1 spells it; in v1alpha2 it stands under `afiSafis`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_paths: Option<AddPathsV1alpha1>,
    /// Accepted and without effect, as in OpenELB since 0.4 (a field of v1alpha1).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub using_port_forward: Option<bool>,
    /// For a router that is several hops away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ebgp_multihop: Option<EbgpMultihop>,
    /// The timers of the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timers: Option<Timers>,
    /// The TCP connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transport: Option<Transport>,
    /// Graceful restart (RFC 4724) for this session. Default: that of the BgpConf.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub graceful_restart: Option<GracefulRestart>,
    /// The address families. Default: the family of the router's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub afi_safis: Option<Vec<AfiSafi>>,
    /// The nodes that have this session. Only they get traffic from the router, unless `sendMax` is above 1. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub node_selector: Option<LabelSelector>,

    /// Bidirectional forwarding detection (RFC 5880) beside the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bfd: Option<Bfd>,
    /// A Secret in ironlb's namespace with the password (TCP MD5). With it, `conf.authPassword` has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<PasswordSecretRef>,
    /// TTL security (GTSM, RFC 5082): refuse packets from hosts that are further away than the router.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_security: Option<TtlSecurity>,
    /// The node's address for the connection. Default: the kernel chooses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_address: Option<String>,
    /// Each node connects from its address on this interface. An alternative to `sourceAddress`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_interface: Option<String>,
}

/// The peer itself.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerConf {
    /// The router's address, IPv4 or IPv6. Default: the router at the other end of `neighborInterface`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbor_address: Option<String>,
    /// The router's AS number. Required, unless `dynamicAs` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_as: Option<Asn>,
    /// ironlb's AS number towards this peer. Default: that of the BgpConf.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_as: Option<Asn>,
    /// TCP MD5 password (RFC 2385) in clear text; `passwordSecretRef` is the better place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_password: Option<String>,
    /// A note. It appears in the status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Accepted and without effect: there are no peer groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_group: Option<String>,
    /// Accepted and without effect: equal AS numbers make an internal peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_type: Option<i64>,
    /// Private AS numbers (RFC 6996) that a policy has added to paths to an external peer: `NONE` keeps them, `ALL` removes them, `REPLACE`
    /// puts ironlb's AS number in their place. ironlb's own AS number always stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove_private_as: Option<String>,
    /// Accepted and without effect: no routes of the peer's are used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route_flap_damping: Option<bool>,
    /// Accepted and without effect: communities are always sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_community: Option<i64>,
    /// The node's interface to the router, for a link-local address or without an address (unnumbered). With `neighborDiscovery`, it
    /// selects one of several default gateways.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbor_interface: Option<String>,
    /// Accepted and without effect: there are no VRFs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vrf: Option<String>,
    /// Accepted and without effect: no routes of the peer's are used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_own_as: Option<i64>,
    /// For an external peer: replace the peer's AS number in paths by ironlb's AS number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_peer_as: Option<bool>,
    /// True: no session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_down: Option<bool>,
    /// Instead of `neighborAddress`: each node peers with its default gateway, of IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbor_discovery: Option<String>,
    /// Instead of `peerAs`: `External` accepts any AS number except the node's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dynamic_as: Option<String>,
}

/// The peer itself, as v1alpha1 spells it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerConfigV1alpha1 {
    /// The spelling of `conf.neighborAddress` in v1alpha1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbor_address: Option<String>,
    /// The spelling of `conf.peerAs` in v1alpha1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_as: Option<Asn>,
}

/// ADD-PATH (RFC 7911), as v1alpha1 spells it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPathsV1alpha1 {
    /// The number of paths for one prefix in v1alpha1. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_max: Option<i64>,
}

/// A peer that is not directly connected.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EbgpMultihop {
    /// True: allow several hops. Otherwise packets to an external peer have the TTL 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The TTL. Default: 255.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub multihop_ttl: Option<i64>,
}

/// The Generalized TTL Security Mechanism (RFC 5082).
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TtlSecurity {
    /// The distance to the router. 1 is a directly connected router.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hops: Option<i64>,
}

/// Timers, one level up from the values.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Timers {
    /// Whole seconds as strings, such as `"9"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<TimersConfig>,
}

/// Timers, each a text that holds whole seconds.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimersConfig {
    /// The time between two attempts to connect. Default: `"5"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect_retry: Option<String>,
    /// The session ends after this time without a message of the router. Default: `"90"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_time: Option<String>,
    /// The time between two KEEPALIVEs. Default: a third of `holdTime`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keepalive_interval: Option<String>,
    /// Accepted and without effect: the peer hears of a change at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minimum_advertisement_interval: Option<String>,
}

/// The TCP connection of a session.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Transport {
    /// True: the speaker waits until the router connects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passive_mode: Option<bool>,
    /// The peer's port. Default: 179.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_port: Option<i64>,
    /// Accepted and without effect, as in OpenELB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu_discovery: Option<bool>,
    /// Accepted and without effect, as in OpenELB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_address: Option<String>,
    /// Accepted and without effect, as in OpenELB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp_mss: Option<i64>,
}

/// One address family of a session.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AfiSafi {
    /// The family of this entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<AfiSafiConfig>,
    /// ADD-PATH (RFC 7911) in this family.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_paths: Option<AddPaths>,
    /// Graceful restart in this family, where the session has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mp_graceful_restart: Option<MpGracefulRestart>,
}

/// Which address family.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AfiSafiConfig {
    /// The family. Default: unicast of the neighbour address' own family.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub family: Option<Family>,
    /// Accepted and without effect: a family that is listed is enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
}

/// An address family by GoBGP's names.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Family {
    /// `AFI_IP` or `AFI_IP6`; others are accepted and reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub afi: Option<String>,
    /// `SAFI_UNICAST`; others are accepted and reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub safi: Option<String>,
}

/// ADD-PATH, one level up from the values.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPaths {
    /// The settings of ADD-PATH.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<AddPathsConfig>,
}

/// ADD-PATH (RFC 7911).
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPathsConfig {
    /// How many paths to send for one prefix. Above 1, a node also advertises nodes outside `nodeSelector` as next hops. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_max: Option<i64>,
    /// Accepted and without effect: no routes of the peer's are used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receive: Option<bool>,
}

/// Graceful restart in one family, one level up from the values.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MpGracefulRestart {
    /// The settings of graceful restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<MpGracefulRestartConfig>,
}

/// Graceful restart in one family.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MpGracefulRestartConfig {
    /// Ask the peer to keep this family's routes over a restart. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
}

/// Bidirectional forwarding detection (RFC 5880).
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bfd {
    /// True: use BFD.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The shortest interval between packets of the router (`RequiredMinRxInterval`). Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receive_interval_milliseconds: Option<i64>,
    /// The shortest interval between packets of the node (`DesiredMinTxInterval`). Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transmit_interval_milliseconds: Option<i64>,
    /// The number of missing packets that ends the session (`DetectMult`). Default: 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detect_multiplier: Option<i64>,
    /// The peer is not directly connected (RFC 5883).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub multihop: Option<bool>,
    /// The smallest TTL a packet of a multihop session may arrive with. Default: 254.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minimum_ttl: Option<i64>,
    /// True: no BGP session before BFD is up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict: Option<bool>,
}

/// A key of a Secret in ironlb's namespace.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PasswordSecretRef {
    /// The Secret's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The key. Default: `password`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}
