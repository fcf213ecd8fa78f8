//! Kind `BgpConf`: the cluster's side of BGP. Only the object named `default` is used.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Asn;

/// The cluster's own BGP settings.
#[skip_serializing_none]
#[derive(CustomResource, Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "network.kubesphere.io",
    version = "v1alpha2",
    kind = "BgpConf",
    plural = "bgpconfs",
    singular = "bgpconf",
    status = "BgpConfStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "The cluster's BGP settings. Only the object named default is used."
)]
#[serde(rename_all = "camelCase")]
pub struct BgpConfSpec {
    /// The cluster's AS number, up to 4294967295. Default: 0, which disables BGP on all nodes that `asPerRack` does not
    /// cover.
    #[serde(rename = "as")]
    pub asn: Option<Asn>,
    /// An AS number for each value of the node label `openelb.kubesphere.io/rack`. Other nodes use `as`. Default: none.
    pub as_per_rack: Option<BTreeMap<String, Asn>>,
    /// The BGP router ID, as an IPv4 address. Set it only in a cluster with one node, because each node needs a unique
    /// ID. Default: each node's first IPv4 InternalIP. A node without one uses a hash of its name, which begins with 1
    /// to 126.
    pub router_id: Option<String>,
    /// The v1alpha1 name of `routerId`. Used only if `routerId` is not set.
    #[serde(rename = "routerID")]
    pub router_id_v1alpha1: Option<String>,
    /// The TCP port on which speakers accept connections from routers. A negative number disables listening. Default:
    /// 179.
    pub listen_port: Option<i64>,
    /// The v1alpha1 name of `listenPort`. Used only if `listenPort` is not set.
    #[serde(rename = "port")]
    pub port_v1alpha1: Option<i64>,
    /// The local addresses on which speakers accept connections from routers. Default: all.
    pub listen_addresses: Option<Vec<String>>,
    /// The address families that sessions may use: 0 is IPv4 unicast, 1 is IPv6 unicast. Default: both.
    pub families: Option<Vec<i64>>,
    /// Has no effect: ironlb does not use received routes.
    pub use_multiple_paths: Option<bool>,
    /// Graceful restart (RFC 4724) for all sessions: routers keep the routes while a speaker restarts. Default:
    /// disabled.
    pub graceful_restart: Option<GracefulRestart>,
    /// The name of a ConfigMap in ironlb's namespace whose key `gobgp.conf` holds an export policy. Default: no policy.
    pub policy: Option<String>,
}

/// Graceful restart (RFC 4724); times in seconds.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GracefulRestart {
    /// If true, speakers offer graceful restart to the router, unless `helperOnly` is true. If false, the other fields
    /// are ignored, and a BgpPeer uses the settings of the BgpConf. Default: false.
    pub enabled: Option<bool>,
    /// How long the router keeps the routes after the session is lost, in seconds. Default: 30.
    pub restart_time: Option<i64>,
    /// Has no effect: ironlb does not use received routes.
    pub deferral_time: Option<i64>,
    /// Has no effect: ironlb does not use received routes.
    pub stale_routes_time: Option<i64>,
    /// Has no effect: the router sends its own restart time.
    pub peer_restart_time: Option<i64>,
    /// If true, speakers do not offer graceful restart, so the router does not keep their routes. Default: false.
    pub helper_only: Option<bool>,
    /// If true, the router also keeps the routes after a NOTIFICATION (RFC 8538). Default: false.
    pub notification_enabled: Option<bool>,
    /// Has no effect: long-lived graceful restart (RFC 9494) is not supported.
    pub longlived_enabled: Option<bool>,
    /// Has no effect: this is a status field.
    pub peer_restarting: Option<bool>,
    /// Has no effect: this is a status field.
    pub local_restarting: Option<bool>,
    /// Has no effect: use `helperOnly` and `notificationEnabled` instead.
    pub mode: Option<String>,
}

/// The BGP settings that are in effect on the nodes.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BgpConfStatus {
    /// The `metadata.generation` that this status describes, or -1 before the first status is written.
    pub observed_generation: Option<i64>,
    /// The number of nodes that run BGP.
    pub nodes_count: Option<i64>,
    /// The settings of up to 16 nodes, by node name. The Speakers show all nodes.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub nodes_conf_status: Option<BTreeMap<String, NodeConfStatus>>,
    /// The current state of the BgpConf, with the reason for each problem.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Option<Vec<Condition>>,
}

/// The BGP settings that are in effect on one node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeConfStatus {
    /// The node's router ID.
    pub router_id: Option<String>,
    /// The node's AS number.
    #[serde(rename = "as")]
    pub asn: Option<Asn>,
}
