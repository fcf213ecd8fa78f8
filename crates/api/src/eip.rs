//! Kind `Eip`: a pool of addresses and how they are announced.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::limits;
use crate::rules::MAX_ADDRESS_CHARACTERS;

/// This many communities of both kinds fill half of an UPDATE of 4,096 bytes.
const MAX_COMMUNITIES: usize = 128;

/// Chosen: one entry for each Service of the largest tested cluster.
const MAX_ENTRIES: usize = 10_000;

/// How the addresses of an Eip are announced. The default is `bgp`. ironlb serves `vip` as `layer2`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// By BGP; also what an absent field means.
    Bgp,
    /// By ARP and NDP: one node answers for an address.
    Layer2,
    /// OpenELB's keepalived mode; ironlb serves it as `layer2`.
    Vip,
}

/// What the user wants of a pool of addresses.
#[skip_serializing_none]
#[derive(CustomResource, Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "network.kubesphere.io",
    version = "v1alpha2",
    kind = "Eip",
    plural = "eips",
    singular = "eip",
    category = "networking",
    status = "EipStatus",
    derive = "PartialEq",
    doc = "A pool of addresses for Services of type LoadBalancer, and how they are announced."
)]
#[serde(rename_all = "camelCase")]
pub struct EipSpec {
    /// An address, a CIDR, a range `first-last`, or a comma-separated list of these, IPv4 or IPv6. You may change it: Services keep their
    /// addresses.
    #[schemars(length(max = MAX_ADDRESS_CHARACTERS))]
    pub address: String,
    /// How the addresses are announced: `bgp` (when absent), `layer2` or `vip`.
    #[schemars(extend("default" = "bgp"))]
    pub protocol: Option<Protocol>,
    /// The network interface that answers for the addresses. When absent: the one whose subnet contains the address.
    /// A name or alternative name, or `can_reach:<address>` for the interface of each node's route to that address. For
    /// `layer2` and `vip` only.
    pub interface: Option<String>,
    /// True: no Service gets a new address. Services keep the addresses that they have.
    pub disable: Option<bool>,
    /// Accepted and without effect, as in OpenELB.
    #[serde(rename = "usingKnownIPs")]
    pub using_known_ips: Option<bool>,
    /// If several Eips fit a Service, the smaller number comes first. Default: 0.
    pub priority: Option<i64>,
    /// Services of these namespaces get an address of this Eip if they name no Eip.
    pub namespaces: Option<Vec<String>>,
    /// As `namespaces`, for namespaces that have all these labels.
    pub namespace_selector: Option<BTreeMap<String, String>>,

    /// Addresses that no Service gets, in the format of `address`.
    #[schemars(length(max = MAX_ENTRIES), inner(length(max = MAX_ADDRESS_CHARACTERS), pattern(limits::address_list())))]
    pub exclude: Option<Vec<String>>,
    /// False: only for Services that name this Eip, request one of its addresses, or have a reservation. Default: true.
    pub auto_assign: Option<bool>,
    /// True: no Service gets an IPv4 address that ends in .0 or .255.
    #[serde(rename = "avoidBuggyIPs")]
    pub avoid_buggy_ips: Option<bool>,
    /// True: a Service can get an address that is on a node, if `address` lists it singly and not only in a range. ironlb does not announce
    /// such an address, so there is no failover. The Service can take a port of the node, such as SSH. Default: false.
    pub allow_node_addresses: Option<bool>,
    /// Services with these labels get an address of this Eip if they name no Eip.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub service_selector: Option<LabelSelector>,
    /// The nodes that may announce the addresses. Default: all.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub node_selector: Option<LabelSelector>,
    /// True: a Service outside `namespaces` and the selectors gets no address, even if it names this Eip or requests one of its addresses.
    pub enforce_selectors: Option<bool>,
    /// Which Services may share an address: those of one namespace (`Namespace`, also when absent), of all namespaces (`Cluster`), or none
    /// (`Never`). They request the address or have the same sharing key, and no two use the same port.
    #[schemars(extend("enum" = ["Namespace", "Cluster", "Never"]))]
    pub sharing: Option<String>,
    /// Addresses for certain Services, also while these Services do not exist.
    #[schemars(length(max = MAX_ENTRIES))]
    pub reservations: Option<Vec<Reservation>>,
    /// How many addresses a namespace may hold.
    pub quota: Option<Quota>,
    /// The router through which replies return, at most one for each IP family. It applies to connections that arrive on the node's interface
    /// to this router, except from the subnet of the Service's address. Default: replies follow the routes of the node.
    #[schemars(length(max = 2), inner(pattern(limits::address())), extend("anyOf" = limits::one_of_each_family()))]
    pub gateways: Option<Vec<String>>,
    /// Settings for `layer2` and `vip`.
    pub layer2: Option<EipLayer2>,
    /// Settings for BGP.
    pub bgp: Option<EipBgp>,
}

/// An address, or several, kept for a Service by name, or for Services by label.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["address"]))]
#[schemars(extend("oneOf" = [{"required": ["name", "namespace"]}, {"required": ["serviceSelector"]}]))]
pub struct Reservation {
    /// The reserved addresses, in the format of the Eip's `address`.
    #[schemars(length(max = MAX_ADDRESS_CHARACTERS), pattern(limits::address_list()))]
    pub address: Option<String>,
    /// The namespace of the Service. With `serviceSelector`, the default is any namespace.
    #[schemars(pattern(limits::DNS_LABEL))]
    pub namespace: Option<String>,
    /// The name of the Service.
    #[schemars(pattern(limits::DNS_LABEL))]
    pub name: Option<String>,
    /// The labels of the Services, instead of a name.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub service_selector: Option<LabelSelector>,
}

/// How many addresses a namespace may hold.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    /// The limit for each namespace. An address that Services of one namespace share counts once. Default: no limit.
    #[schemars(range(min = 0, max = u32::MAX))]
    pub addresses_per_namespace: Option<i64>,
}

/// Settings for `layer2` and `vip`.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EipLayer2 {
    /// Names or alternative names of network interfaces, for nodes with different names. With this list, `interface` has no effect.
    #[schemars(length(max = 256), inner(pattern(limits::INTERFACE)))]
    pub interfaces: Option<Vec<String>>,
    /// The preferred owners of the addresses, best first. A healthy node comes before any preference. An address returns to a preferred node
    /// only with `ironlb rebalance`. Default: all nodes are equal.
    #[schemars(length(max = 64))]
    pub preferred_node_selectors: Option<Vec<LabelSelector>>,
    /// What happens if another host uses an address. `Enforce` (default): no further Service gets the address. `Warn`: ironlb only reports
    /// the conflict. `Disabled`: ironlb does not report it.
    #[schemars(extend("enum" = ["Enforce", "Warn", "Disabled"]))]
    pub conflict_detection: Option<String>,
}

/// Settings for `bgp`: how the routes to the addresses are advertised.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EipBgp {
    /// True: the nodes advertise the addresses by BGP, also with protocol `layer2` or `vip`. False with protocol `bgp`: ironlb only allocates,
    /// and other software announces. Default: true only with protocol `bgp`.
    pub enabled: Option<bool>,
    /// Prefix length of the IPv4 routes. Default: 32.
    #[schemars(range(min = 1, max = 32))]
    pub aggregation_length: Option<i64>,
    /// Prefix length of the IPv6 routes. Default: 128.
    #[schemars(range(min = 1, max = 128))]
    pub aggregation_length_v6: Option<i64>,
    /// `LOCAL_PREF` towards internal peers.
    #[schemars(range(min = 0, max = u32::MAX))]
    pub local_pref: Option<i64>,
    /// `MULTI_EXIT_DISC`.
    #[schemars(range(min = 0, max = u32::MAX))]
    pub med: Option<i64>,
    /// Communities, `65000:1` or a well-known name such as `no-export`.
    #[schemars(length(max = MAX_COMMUNITIES), inner(pattern(limits::community())))]
    pub communities: Option<Vec<String>>,
    /// Large communities, `64496:1:2`.
    #[schemars(length(max = MAX_COMMUNITIES), inner(pattern(limits::large_community())))]
    pub large_communities: Option<Vec<String>>,
    /// How many more times the cluster's AS number is put before the path.
    #[schemars(range(min = 0, max = 32))]
    pub as_path_prepend: Option<i64>,
    /// The names of the BgpPeers that get the routes. Default: all.
    #[schemars(length(max = MAX_ENTRIES), inner(pattern(limits::DNS_SUBDOMAIN)))]
    pub peers: Option<Vec<String>>,
    /// True: routes of Services with `externalTrafficPolicy: Local` carry how many endpoints the node has, as a
    /// link-bandwidth community.
    pub weighted: Option<bool>,
}

/// What is in use of a pool, in OpenELB's form, and conditions.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EipStatus {
    /// Every address is in use.
    pub occupied: Option<bool>,
    /// How many addresses are in use.
    pub usage: Option<i64>,
    /// How many addresses the pool has; a larger pool shows 9223372036854775807.
    pub pool_size: Option<i64>,
    /// Which Service holds an address: `namespace/name`, several joined by `;`.
    // Atomic: the controller alone writes it, and `managedFields` would name each of up to 20,000 addresses once more.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub used: Option<BTreeMap<String, String>>,
    /// The first address.
    #[serde(rename = "firstIP")]
    pub first_ip: Option<String>,
    /// The last address.
    #[serde(rename = "lastIP")]
    pub last_ip: Option<String>,
    /// OpenELB 0.5 set it; newer versions do not.
    pub ready: Option<bool>,
    /// The pool is of IPv4 addresses.
    pub v4: Option<bool>,
    /// Conditions; OpenELB writes none.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Option<Vec<Condition>>,
}
