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
    /// The router's address and AS number, and the basic settings of the session.
    pub conf: Option<PeerConf>,
    /// The v1alpha1 name of `conf`. Fields in `conf` take precedence.
    pub config: Option<PeerConfigV1alpha1>,
    /// The ADD-PATH settings of v1alpha1. They apply only if `afiSafis` is empty. Default: disabled.
    pub add_paths: Option<AddPathsV1alpha1>,
    /// Has no effect, as in OpenELB since 0.4 (a field of v1alpha1).
    pub using_port_forward: Option<bool>,
    /// Allows a session with an external router that is not directly connected. Default: disabled.
    pub ebgp_multihop: Option<EbgpMultihop>,
    /// The timers of the session.
    pub timers: Option<Timers>,
    /// Settings for the TCP connection.
    pub transport: Option<Transport>,
    /// Graceful restart (RFC 4724) for this session. If `enabled` is true, these settings replace those of the BgpConf.
    /// Otherwise the BgpConf applies, even if `enabled` is false. To turn off graceful restart for this session only,
    /// set both `enabled` and `helperOnly` to true. Default: the settings of the BgpConf.
    pub graceful_restart: Option<GracefulRestart>,
    /// The address families of the session. Default: the family of the router's address, or both families for an
    /// unnumbered session.
    pub afi_safis: Option<Vec<AfiSafi>>,
    /// The nodes that peer with the router. Only these nodes get traffic from it, unless `sendMax` is greater than 1.
    /// Default: all.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub node_selector: Option<LabelSelector>,

    /// Bidirectional Forwarding Detection (BFD, RFC 5880), which detects a failure faster than the hold timer. Default:
    /// disabled.
    pub bfd: Option<Bfd>,
    /// A Secret in ironlb's namespace that contains the TCP MD5 password. Overrides `conf.authPassword`. Default: none.
    pub password_secret_ref: Option<PasswordSecretRef>,
    /// TTL security (GTSM, RFC 5082), which drops packets from hosts that are farther away than the router. Overrides
    /// `ebgpMultihop`. Default: disabled.
    pub ttl_security: Option<TtlSecurity>,
    /// The local address from which the node connects. Overrides `sourceInterface`. Default: chosen by the kernel.
    #[schemars(pattern(limits::address()))]
    pub source_address: Option<String>,
    /// Each node connects from its address on this interface. Default: the kernel chooses the address.
    #[schemars(pattern(limits::INTERFACE))]
    pub source_interface: Option<String>,
}

/// The peer itself.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerConf {
    /// The router's IPv4 or IPv6 address. Required, unless `neighborDiscovery` or `neighborInterface` is set. For a
    /// link-local address, also set `neighborInterface`; a zone ID such as `%eth0` is not supported.
    pub neighbor_address: Option<String>,
    /// The router's AS number. Required, unless `dynamicAs` is set.
    pub peer_as: Option<Asn>,
    /// The local AS number for this session. Default: the AS number from the BgpConf.
    pub local_as: Option<Asn>,
    /// The TCP MD5 password (RFC 2385) in plain text. Prefer `passwordSecretRef`. Default: none.
    pub auth_password: Option<String>,
    /// A free-form note, which ironlb does not use. Default: none.
    pub description: Option<String>,
    /// Has no effect: peer groups are not supported.
    pub peer_group: Option<String>,
    /// Has no effect: a peer is internal if it has the local AS number.
    pub peer_type: Option<i64>,
    /// What happens to private AS numbers (RFC 6996) that a policy adds to the AS path for an external peer. `NONE`
    /// keeps them, `ALL` removes them, and `REPLACE` replaces them with the local AS number. The local AS number is
    /// never removed. Default: `NONE`.
    pub remove_private_as: Option<String>,
    /// Has no effect: ironlb does not use received routes.
    pub route_flap_damping: Option<bool>,
    /// Has no effect: communities are always sent.
    pub send_community: Option<i64>,
    /// The node's interface to the router, for a link-local address or without an address (unnumbered). With
    /// `neighborDiscovery`, it selects one of several default gateways. Default: none.
    pub neighbor_interface: Option<String>,
    /// Has no effect: VRFs are not supported.
    pub vrf: Option<String>,
    /// Has no effect: ironlb does not use received routes.
    pub allow_own_as: Option<i64>,
    /// If true, the local AS number replaces the AS number of an external peer in the AS paths that this peer gets.
    /// Default: false.
    pub replace_peer_as: Option<bool>,
    /// If true, the session is shut down. Default: false.
    pub admin_down: Option<bool>,
    /// Makes each node peer with its IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`) default gateway.
    /// `neighborAddress` overrides this field. Default: no discovery.
    #[schemars(extend("enum" = ["DefaultGateway", "DefaultGatewayV6"]))]
    pub neighbor_discovery: Option<String>,
    /// With `External`, the router may have any AS number except the local one. `peerAs` overrides this field. Default:
    /// `peerAs` is required.
    #[schemars(extend("enum" = ["External"]))]
    pub dynamic_as: Option<String>,
}

/// The peer itself, as v1alpha1 spells it.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerConfigV1alpha1 {
    /// The v1alpha1 name of `conf.neighborAddress`. Used only if that field is not set.
    pub neighbor_address: Option<String>,
    /// The v1alpha1 name of `conf.peerAs`. Used only if that field is not set.
    pub peer_as: Option<Asn>,
}

/// ADD-PATH (RFC 7911), as v1alpha1 spells it.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPathsV1alpha1 {
    /// The maximum number of paths to send for one prefix, in v1alpha1. Default: 1.
    pub send_max: Option<i64>,
}

/// A peer that is not directly connected.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EbgpMultihop {
    /// If true, the router may be several hops away. Otherwise, packets to an external peer have a TTL of 1. Default:
    /// false.
    pub enabled: Option<bool>,
    /// The TTL of packets to the router, if `enabled` is true. Default: 255.
    pub multihop_ttl: Option<i64>,
}

/// The Generalized TTL Security Mechanism (RFC 5082).
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["hops"]))]
pub struct TtlSecurity {
    /// The maximum number of hops to the router. Use 1 for a directly connected router.
    #[schemars(range(min = 1, max = 254))]
    pub hops: Option<i64>,
}

/// GoBGP's wrapper around [`TimersConfig`].
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Timers {
    /// The timer values. Each is a string with a whole number of seconds, such as `"9"`, `"9s"` or `"1m30s"`.
    pub config: Option<TimersConfig>,
}

/// Each timer is a string with a whole number of seconds.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimersConfig {
    /// The time between connection attempts, in seconds. Default: `"5"`.
    pub connect_retry: Option<String>,
    /// The session goes down after this many seconds without a message from the other side. The lower value of both
    /// sides applies. Must be at least 3, or 0 for no timeout. Without this field, ironlb offers 90 seconds if
    /// `keepaliveInterval` is set, or if the router rejects the default. Default: `"30"`.
    pub hold_time: Option<String>,
    /// The time between KEEPALIVE messages, in seconds. Default and maximum: a third of the negotiated hold time.
    pub keepalive_interval: Option<String>,
    /// Has no effect: ironlb sends each change immediately.
    pub minimum_advertisement_interval: Option<String>,
}

/// The TCP connection of a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Transport {
    /// If true, the speaker does not connect, and waits for the router to connect. A passive speaker sends no Router
    /// Advertisement, so an unnumbered router must already know the node's address. An unnumbered peer with a password
    /// cannot be passive. Default: false.
    pub passive_mode: Option<bool>,
    /// The TCP port of the router. Default: 179.
    pub remote_port: Option<i64>,
    /// Has no effect, as in OpenELB.
    pub mtu_discovery: Option<bool>,
    /// Has no effect, as in OpenELB.
    pub remote_address: Option<String>,
    /// Has no effect, as in OpenELB.
    pub tcp_mss: Option<i64>,
}

/// One address family of a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AfiSafi {
    /// Selects the address family of this entry.
    pub config: Option<AfiSafiConfig>,
    /// ADD-PATH (RFC 7911) for this family, which sends several next hops for one prefix. Default: disabled.
    pub add_paths: Option<AddPaths>,
    /// Graceful restart for this family. Default: enabled if the session uses graceful restart.
    pub mp_graceful_restart: Option<MpGracefulRestart>,
}

/// Which address family.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AfiSafiConfig {
    /// The address family. Default: the family of the router's address, or both families for an unnumbered session.
    pub family: Option<Family>,
    /// Has no effect: a family that is listed is enabled.
    pub enabled: Option<bool>,
}

/// An address family by GoBGP's names.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Family {
    /// `AFI_IP` for IPv4, or `AFI_IP6` for IPv6. An entry with another value is ignored and reported. Default: the same
    /// as without `family`.
    pub afi: Option<String>,
    /// The subsequent address family. Only unicast is supported; other entries are ignored and reported. Default:
    /// `SAFI_UNICAST`.
    pub safi: Option<String>,
}

/// GoBGP's wrapper around [`AddPathsConfig`].
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPaths {
    /// The ADD-PATH settings for this family.
    pub config: Option<AddPathsConfig>,
}

/// ADD-PATH (RFC 7911).
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddPathsConfig {
    /// The maximum number of paths to send for one prefix. If greater than 1, a node also advertises nodes outside
    /// `nodeSelector` as next hops. Default: 1.
    pub send_max: Option<i64>,
    /// Has no effect: ironlb does not use received routes.
    pub receive: Option<bool>,
}

/// GoBGP's wrapper around [`MpGracefulRestartConfig`].
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MpGracefulRestart {
    /// The graceful restart settings for this family.
    pub config: Option<MpGracefulRestartConfig>,
}

/// Graceful restart in one family.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MpGracefulRestartConfig {
    /// If false, the router does not keep the routes of this family during a graceful restart. Default: true.
    pub enabled: Option<bool>,
}

/// Bidirectional forwarding detection (RFC 5880).
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bfd {
    /// If true, each node runs a BFD session with the router. If false, the other fields are ignored. Default: false.
    pub enabled: Option<bool>,
    /// The minimum interval between packets from the router (`RequiredMinRxInterval`). Default: 300.
    #[schemars(range(min = 1, max = 60_000))]
    pub receive_interval_milliseconds: Option<i64>,
    /// The minimum interval between packets to the router (`DesiredMinTxInterval`). Default: 300.
    #[schemars(range(min = 1, max = 60_000))]
    pub transmit_interval_milliseconds: Option<i64>,
    /// The number of missed packets after which the router declares the session down (`DetectMult`). Default: 3.
    #[schemars(range(min = 1, max = 255))]
    pub detect_multiplier: Option<i64>,
    /// If true, the node uses multihop BFD (RFC 5883), for a router that is not directly connected. Default: false.
    pub multihop: Option<bool>,
    /// With `multihop`, packets that arrive with a lower TTL are dropped. Default: 254.
    #[schemars(range(min = 1, max = 255))]
    pub minimum_ttl: Option<i64>,
    /// If true, the BGP session starts only after BFD is up. The router must run BFD without a BGP session, or each
    /// side waits for the other and no new session starts. Default: false.
    pub strict: Option<bool>,
}

/// A key of a Secret in ironlb's namespace.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["name"]))]
pub struct PasswordSecretRef {
    /// The name of the Secret. It must be listed in the chart value `speaker.passwordSecrets`.
    #[schemars(pattern(limits::DNS_SUBDOMAIN))]
    pub name: Option<String>,
    /// The key in the Secret that contains the password. Default: `password`.
    #[schemars(pattern("^[-._a-zA-Z0-9]{1,253}$"))]
    pub key: Option<String>,
}
