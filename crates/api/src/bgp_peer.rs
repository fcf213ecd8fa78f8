//! Kind `BgpPeer`: a router that speakers have BGP sessions with.

mod status;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use status::{BgpPeerStatus, MessageCounts, Messages, NodePeerStatus, PeerState, Queues, TimersState};

use crate::{Asn, GracefulRestart, limits};

/// A BGP peer and which nodes have a session with it.
#[skip_serializing_none]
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
    pub conf: Option<PeerConf>,
    /// The spelling of `conf` in v1alpha1.
    pub config: Option<PeerConfigV1alpha1>,
    /// ADD-PATH as v1alpha1 spells it; in v1alpha2 it stands under `afiSafis`.
    pub add_paths: Option<AddPathsV1alpha1>,
    /// Accepted and without effect, as in OpenELB since 0.4 (a field of v1alpha1).
    pub using_port_forward: Option<bool>,
    /// For a router that is several hops away.
    pub ebgp_multihop: Option<EbgpMultihop>,
    /// The timers of the session.
    pub timers: Option<Timers>,
    /// The TCP connection.
    pub transport: Option<Transport>,
    /// Graceful restart (RFC 4724) for this session. Default: that of the BgpConf.
    pub graceful_restart: Option<GracefulRestart>,
    /// The address families. Default: the family of the router's address.
    pub afi_safis: Option<Vec<AfiSafi>>,
    /// The nodes that have this session. Only they get traffic from the router, unless `sendMax` is above 1. Default: all.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub node_selector: Option<LabelSelector>,

    /// Bidirectional forwarding detection (RFC 5880) beside the session.
    pub bfd: Option<Bfd>,
    /// A Secret in ironlb's namespace with the password (TCP MD5). With it, `conf.authPassword` has no effect.
    pub password_secret_ref: Option<PasswordSecretRef>,
    /// TTL security (GTSM, RFC 5082): refuse packets from hosts that are further away than the router.
    pub ttl_security: Option<TtlSecurity>,
    /// The node's address for the connection. Default: the kernel chooses.
    #[schemars(pattern(limits::address()))]
    pub source_address: Option<String>,
    /// Each node connects from its address on this interface. An alternative to `sourceAddress`.
    #[schemars(pattern(limits::INTERFACE))]
    pub source_interface: Option<String>,
}

/// The peer itself.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerConf {
    /// The router's address, IPv4 or IPv6. Default: the router at the other end of `neighborInterface`.
    pub neighbor_address: Option<String>,
    /// The router's AS number. Required, unless `dynamicAs` is set.
    pub peer_as: Option<Asn>,
    /// ironlb's AS number towards this peer. Default: that of the BgpConf.
    pub local_as: Option<Asn>,
    /// TCP MD5 password (RFC 2385) in clear text; `passwordSecretRef` is the better place.
    pub auth_password: Option<String>,
    /// A note. It appears in the status.
    pub description: Option<String>,
    /// Accepted and without effect: there are no peer groups.
    pub peer_group: Option<String>,
    /// Accepted and without effect: equal AS numbers make an internal peer.
    pub peer_type: Option<i64>,
    /// Private AS numbers (RFC 6996) that a policy has added to paths to an external peer: `NONE` keeps them, `ALL` removes them, `REPLACE`
    /// puts ironlb's AS number in their place. ironlb's own AS number always stays.
    pub remove_private_as: Option<String>,
    /// Accepted and without effect: no routes of the peer's are used.
    pub route_flap_damping: Option<bool>,
    /// Accepted and without effect: communities are always sent.
    pub send_community: Option<i64>,
    /// The node's interface to the router, for a link-local address or without an address (unnumbered). With `neighborDiscovery`, it
    /// selects one of several default gateways.
    pub neighbor_interface: Option<String>,
    /// Accepted and without effect: there are no VRFs.
    pub vrf: Option<String>,
    /// Accepted and without effect: no routes of the peer's are used.
    pub allow_own_as: Option<i64>,
    /// For an external peer: replace the peer's AS number in paths by ironlb's AS number.
    pub replace_peer_as: Option<bool>,
    /// True: no session.
    pub admin_down: Option<bool>,
    /// Instead of `neighborAddress`: each node peers with its default gateway, of IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`).
    #[schemars(extend("enum" = ["DefaultGateway", "DefaultGatewayV6"]))]
    pub neighbor_discovery: Option<String>,
    /// Instead of `peerAs`: `External` accepts any AS number except the node's own.
    #[schemars(extend("enum" = ["External"]))]
    pub dynamic_as: Option<String>,
}

/// The peer itself, as v1alpha1 spells it.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerConfigV1alpha1 {
    /// The spelling of `conf.neighborAddress` in v1alpha1.
    pub neighbor_address: Option<String>,
    /// The spelling of `conf.peerAs` in v1alpha1.
    pub peer_as: Option<Asn>,
}

/// ADD-PATH (RFC 7911), as v1alpha1 spells it.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPathsV1alpha1 {
    /// The number of paths for one prefix in v1alpha1. Default: 1.
    pub send_max: Option<i64>,
}

/// A peer that is not directly connected.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EbgpMultihop {
    /// True: allow several hops. Otherwise packets to an external peer have the TTL 1.
    pub enabled: Option<bool>,
    /// The TTL. Default: 255.
    pub multihop_ttl: Option<i64>,
}

/// The Generalized TTL Security Mechanism (RFC 5082).
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["hops"]))]
pub struct TtlSecurity {
    /// The distance to the router. 1 is a directly connected router.
    #[schemars(range(min = 1, max = 254))]
    pub hops: Option<i64>,
}

/// Timers, one level up from the values.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Timers {
    /// Whole seconds as strings, such as `"9"`.
    pub config: Option<TimersConfig>,
}

/// Timers, each a text that holds whole seconds.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimersConfig {
    /// The time between two attempts to connect. Default: `"5"`.
    pub connect_retry: Option<String>,
    /// The session ends after this time without a message of the router. Default: `"90"`.
    pub hold_time: Option<String>,
    /// The time between two KEEPALIVEs. Default: a third of `holdTime`.
    pub keepalive_interval: Option<String>,
    /// Accepted and without effect: the peer hears of a change at once.
    pub minimum_advertisement_interval: Option<String>,
}

/// The TCP connection of a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Transport {
    /// True: the speaker waits until the router connects.
    pub passive_mode: Option<bool>,
    /// The peer's port. Default: 179.
    pub remote_port: Option<i64>,
    /// Accepted and without effect, as in OpenELB.
    pub mtu_discovery: Option<bool>,
    /// Accepted and without effect, as in OpenELB.
    pub remote_address: Option<String>,
    /// Accepted and without effect, as in OpenELB.
    pub tcp_mss: Option<i64>,
}

/// One address family of a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AfiSafi {
    /// The family of this entry.
    pub config: Option<AfiSafiConfig>,
    /// ADD-PATH (RFC 7911) in this family.
    pub add_paths: Option<AddPaths>,
    /// Graceful restart in this family, where the session has it.
    pub mp_graceful_restart: Option<MpGracefulRestart>,
}

/// Which address family.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AfiSafiConfig {
    /// The family. Default: unicast of the neighbour address' own family.
    pub family: Option<Family>,
    /// Accepted and without effect: a family that is listed is enabled.
    pub enabled: Option<bool>,
}

/// An address family by GoBGP's names.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Family {
    /// `AFI_IP` or `AFI_IP6`; others are accepted and reported.
    pub afi: Option<String>,
    /// `SAFI_UNICAST`; others are accepted and reported.
    pub safi: Option<String>,
}

/// ADD-PATH, one level up from the values.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPaths {
    /// The settings of ADD-PATH.
    pub config: Option<AddPathsConfig>,
}

/// ADD-PATH (RFC 7911).
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPathsConfig {
    /// How many paths to send for one prefix. Above 1, a node also advertises nodes outside `nodeSelector` as next hops. Default: 1.
    pub send_max: Option<i64>,
    /// Accepted and without effect: no routes of the peer's are used.
    pub receive: Option<bool>,
}

/// Graceful restart in one family, one level up from the values.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MpGracefulRestart {
    /// The settings of graceful restart.
    pub config: Option<MpGracefulRestartConfig>,
}

/// Graceful restart in one family.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MpGracefulRestartConfig {
    /// Ask the peer to keep this family's routes over a restart. Default: true.
    pub enabled: Option<bool>,
}

/// Bidirectional forwarding detection (RFC 5880).
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bfd {
    /// True: use BFD.
    pub enabled: Option<bool>,
    /// The shortest interval between packets of the router (`RequiredMinRxInterval`). Default: 300.
    #[schemars(range(min = 1, max = 60_000))]
    pub receive_interval_milliseconds: Option<i64>,
    /// The shortest interval between packets of the node (`DesiredMinTxInterval`). Default: 300.
    #[schemars(range(min = 1, max = 60_000))]
    pub transmit_interval_milliseconds: Option<i64>,
    /// The number of missing packets that ends the session (`DetectMult`). Default: 3.
    #[schemars(range(min = 1, max = 255))]
    pub detect_multiplier: Option<i64>,
    /// The peer is not directly connected (RFC 5883).
    pub multihop: Option<bool>,
    /// The smallest TTL a packet of a multihop session may arrive with. Default: 254.
    #[schemars(range(min = 1, max = 255))]
    pub minimum_ttl: Option<i64>,
    /// True: no BGP session before BFD is up.
    pub strict: Option<bool>,
}

/// A key of a Secret in ironlb's namespace.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["name"]))]
pub struct PasswordSecretRef {
    /// The Secret's name.
    #[schemars(pattern(limits::DNS_SUBDOMAIN))]
    pub name: Option<String>,
    /// The key. Default: `password`.
    #[schemars(pattern("^[-._a-zA-Z0-9]{1,253}$"))]
    pub key: Option<String>,
}
