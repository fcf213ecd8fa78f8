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
    doc = "The cluster's own BGP settings; only the object named default is used."
)]
#[serde(rename_all = "camelCase")]
pub struct BgpConfSpec {
    /// The cluster's AS number, up to 4294967295. If absent or 0, BGP is off.
    #[serde(rename = "as")]
    pub asn: Option<Asn>,
    /// An AS number for each value of the node label `openelb.kubesphere.io/rack`. Other nodes use `as`.
    pub as_per_rack: Option<BTreeMap<String, Asn>>,
    /// The BGP identifier, an IPv4 address. Set it only in a cluster with one node: two nodes must not have the same. Default: each node's
    /// first IPv4 InternalIP.
    pub router_id: Option<String>,
    /// The spelling of `routerId` in v1alpha1.
    #[serde(rename = "routerID")]
    pub router_id_v1alpha1: Option<String>,
    /// The TCP port that routers connect to. With a negative number, speakers do not listen. Default: 179.
    pub listen_port: Option<i64>,
    /// The spelling of `listenPort` in v1alpha1.
    #[serde(rename = "port")]
    pub port_v1alpha1: Option<i64>,
    /// The addresses that routers connect to. Default: all.
    pub listen_addresses: Option<Vec<String>>,
    /// The address families: 0 is IPv4 unicast, 1 is IPv6 unicast. Default: both.
    pub families: Option<Vec<i64>>,
    /// Accepted and without effect: ironlb uses no routes of the router.
    pub use_multiple_paths: Option<bool>,
    /// Graceful restart (RFC 4724) for all sessions: routers keep the routes while a speaker restarts.
    pub graceful_restart: Option<GracefulRestart>,
    /// The name of a ConfigMap in ironlb's namespace whose key `gobgp.conf` holds an export policy.
    pub policy: Option<String>,
}

/// Graceful restart (RFC 4724); times in seconds.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GracefulRestart {
    /// True: offer graceful restart to the router.
    pub enabled: Option<bool>,
    /// How long the router keeps the routes after the session is lost, in seconds. Default: 30.
    pub restart_time: Option<i64>,
    /// Accepted and without effect: ironlb uses no routes of the router.
    pub deferral_time: Option<i64>,
    /// Accepted and without effect: ironlb uses no routes of the router.
    pub stale_routes_time: Option<i64>,
    /// Accepted and without effect: the peer's restart time is what the peer says.
    pub peer_restart_time: Option<i64>,
    /// True: do not ask the router to keep the routes.
    pub helper_only: Option<bool>,
    /// True: the router also keeps the routes after a NOTIFICATION (RFC 8538).
    pub notification_enabled: Option<bool>,
    /// Accepted and without effect: long-lived graceful restart (RFC 9494) is not served.
    pub longlived_enabled: Option<bool>,
    /// Accepted and without effect: a state, not a setting.
    pub peer_restarting: Option<bool>,
    /// Accepted and without effect: a state, not a setting.
    pub local_restarting: Option<bool>,
    /// Accepted and without effect.
    pub mode: Option<String>,
}

/// What each node runs BGP with.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BgpConfStatus {
    /// The number of nodes that run BGP.
    pub nodes_count: Option<i64>,
    /// Up to 16 of these nodes, by name. The Speakers show all nodes.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub nodes_conf_status: Option<BTreeMap<String, NodeConfStatus>>,
    /// Conditions; OpenELB writes none.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Option<Vec<Condition>>,
}

/// What one node runs BGP with.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeConfStatus {
    /// The node's BGP identifier.
    pub router_id: Option<String>,
    /// The node's AS number.
    #[serde(rename = "as")]
    pub asn: Option<Asn>,
}
