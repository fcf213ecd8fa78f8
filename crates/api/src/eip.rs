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
pub const MAX_COMMUNITIES: usize = 128;

/// Chosen: an aggregate and host routes for each of eight groups of routers.
pub const MAX_ADVERTISEMENTS: usize = 16;

/// Chosen: one entry for each Service of the largest tested cluster.
const MAX_ENTRIES: usize = 10_000;

/// How the addresses are announced: by BGP (`bgp`), or by ARP and NDP (`layer2`). `vip` is treated as `layer2`.
/// Default: `bgp`.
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

/// The addresses of the pool, the Services that may use them, and how they are announced.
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
    /// The IPv4 and IPv6 addresses of the pool: an address, a CIDR, a range `first-last`, or a list of these,
    /// separated by commas or line breaks. You can change this field: Services keep their addresses.
    #[schemars(length(max = MAX_ADDRESS_CHARACTERS))]
    pub address: String,
    /// How the addresses are announced: by BGP (`bgp`), or by ARP and NDP (`layer2`). `vip` is treated as `layer2`.
    /// Default: `bgp`.
    #[schemars(extend("default" = "bgp"))]
    pub protocol: Option<Protocol>,
    /// The network interface that answers for the addresses, with `layer2` and `vip`. Use a name, an alternative name,
    /// or `can_reach:<address>` for the interface of each node's route to that address. Default: the interface whose
    /// subnet contains the address.
    pub interface: Option<String>,
    /// If true, no Service gets a new address. Services keep the addresses that they have. Default: false.
    pub disable: Option<bool>,
    /// Has no effect, as in OpenELB.
    #[serde(rename = "usingKnownIPs")]
    pub using_known_ips: Option<bool>,
    /// If several Eips match a Service, the Eip with the lowest number is used first. Default: 0.
    pub priority: Option<i64>,
    /// Services in these namespaces get an address from this Eip, unless they request another Eip. Default: all
    /// namespaces, unless `namespaceSelector` is set.
    pub namespaces: Option<Vec<String>>,
    /// Like `namespaces`, for the namespaces that have all of these labels. Default: no selector.
    pub namespace_selector: Option<BTreeMap<String, String>>,

    /// Addresses that are not allocated, in the format of `address`. Default: none.
    #[schemars(length(max = MAX_ENTRIES), inner(length(max = MAX_ADDRESS_CHARACTERS), pattern(limits::address_list())))]
    pub exclude: Option<Vec<String>>,
    /// If false, a Service gets an address only if it requests this Eip or one of its addresses, or has a reservation.
    /// Default: true.
    pub auto_assign: Option<bool>,
    /// If true, no Service gets an IPv4 address that ends in .0 or .255. Default: false.
    #[serde(rename = "avoidBuggyIPs")]
    pub avoid_buggy_ips: Option<bool>,
    /// If true, a Service can get the address of a node, provided that `address` lists it individually and not only in
    /// a range. ironlb does not announce such an address, so there is no failover. The Service can take over a port of
    /// the node, such as SSH. Default: false.
    pub allow_node_addresses: Option<bool>,
    /// Services with these labels get an address from this Eip, unless they request another Eip. Default: all Services.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub service_selector: Option<LabelSelector>,
    /// The nodes that may announce the addresses. Default: all.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub node_selector: Option<LabelSelector>,
    /// If true, a Service that does not match `namespaces` and the selectors gets no address, even if it requests this
    /// Eip or one of its addresses. If false, any Service can request them. If unset, the Eip refuses new requests from
    /// other namespaces, unless it is the default Eip or the Service has an annotation of OpenELB.
    pub enforce_selectors: Option<bool>,
    /// An address is announced only while one of these selectors matches the labels of a Service that has the address.
    /// Other Services get and keep their addresses as usual. This is not a security boundary. Default: all Services.
    #[schemars(length(max = 64))]
    pub announced_service_selectors: Option<Vec<LabelSelector>>,
    /// Which Services may share an address: those in the same namespace (`Namespace`), those in any namespace
    /// (`Cluster`), or none (`Never`). The Services must request the address or have the same sharing key, and must use
    /// different ports. Default: `Namespace`.
    #[schemars(extend("enum" = ["Namespace", "Cluster", "Never"]))]
    pub sharing: Option<String>,
    /// Addresses that are reserved for specific Services, even if those Services do not exist yet. Default: none.
    #[schemars(length(max = MAX_ENTRIES))]
    pub reservations: Option<Vec<Reservation>>,
    /// Limits the number of addresses per namespace. Default: no limit.
    pub quota: Option<Quota>,
    /// The router through which replies return, at most one for each IP family. It applies to connections that arrive
    /// on the node's interface to this router, except from the subnet of the Service's address. Default: replies use
    /// the node's routing table.
    #[schemars(length(max = 2), inner(pattern(limits::address())), extend("anyOf" = limits::one_of_each_family()))]
    pub gateways: Option<Vec<String>>,
    /// Settings for the protocols `layer2` and `vip`.
    pub layer2: Option<EipLayer2>,
    /// Settings for the BGP routes to the addresses.
    pub bgp: Option<EipBgp>,
}

/// Addresses that are reserved for one Service by name, or for Services by label.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["address"]))]
#[schemars(extend("oneOf" = [{"required": ["name", "namespace"]}, {"required": ["serviceSelector"]}]))]
pub struct Reservation {
    /// The reserved addresses, in the format of the Eip's `address`.
    #[schemars(length(max = MAX_ADDRESS_CHARACTERS), pattern(limits::address_list()))]
    pub address: Option<String>,
    /// The namespace of the Service. Required with `name`. Default with `serviceSelector`: all namespaces.
    #[schemars(pattern(limits::DNS_LABEL))]
    pub namespace: Option<String>,
    /// The name of the Service. Set either `name` or `serviceSelector`.
    #[schemars(pattern(limits::DNS_LABEL))]
    pub name: Option<String>,
    /// Selects the Services by label. Set either `name` or `serviceSelector`.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub service_selector: Option<LabelSelector>,
}

/// How many addresses a namespace may hold.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    /// The maximum number of addresses that each namespace gets from this Eip. A shared address counts once. Default:
    /// no limit.
    #[schemars(range(min = 0, max = u32::MAX))]
    pub addresses_per_namespace: Option<i64>,
}

/// Settings for `layer2` and `vip`.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EipLayer2 {
    /// Names or alternative names of the interfaces that answer for the addresses, for nodes whose interface names
    /// differ. Overrides `spec.interface`. Default: `spec.interface` applies.
    #[schemars(length(max = 256), inner(pattern(limits::INTERFACE)))]
    pub interfaces: Option<Vec<String>>,
    /// The nodes that should own the addresses, most preferred first. A healthy node takes precedence over any
    /// preference. An address returns to a preferred node only with `ironlb rebalance`. Default: all nodes are equal.
    #[schemars(length(max = 64))]
    pub preferred_node_selectors: Option<Vec<LabelSelector>>,
    /// What happens if another host uses an address. With `Enforce`, no new Service gets the address, and a node
    /// probes each new address first. If that probe finds a conflict, the Service gets another address; a requested
    /// address stays assigned but is not announced. With `Warn`, ironlb only reports the conflict. With `Disabled`,
    /// ironlb ignores it. Default: `Enforce`.
    #[schemars(extend("enum" = ["Enforce", "Warn", "Disabled"]))]
    pub conflict_detection: Option<String>,
}

/// Settings for `bgp`: how the routes to the addresses are advertised.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("not" = limits::both_forms_of_advertisements()))]
pub struct EipBgp {
    /// If true, the nodes advertise the addresses by BGP, even with protocol `layer2` or `vip`. If false with protocol
    /// `bgp`, ironlb only allocates the addresses, and other software must announce them. Default: true with protocol
    /// `bgp`, otherwise false.
    pub enabled: Option<bool>,
    /// The short form of `advertisements` with one entry.
    #[serde(flatten)]
    pub short_form: EipAdvertisement,
    /// Up to 16 kinds of routes, each with its own peers, prefix lengths and attributes. Every entry applies. If
    /// several entries give a peer the same prefix, the route has the communities of all, and each other attribute from
    /// the first entry that sets it. With this list, the only other fields allowed in `bgp` are `enabled` and
    /// `weighted`. Default: one entry, made of the fields of the same names in `bgp`.
    #[schemars(length(min = 1, max = MAX_ADVERTISEMENTS))]
    pub advertisements: Option<Vec<EipAdvertisement>>,
    /// If true, the routes of Services with `externalTrafficPolicy: Local` carry the node's number of endpoints in a
    /// link bandwidth community, so that routers can weight the nodes. Default: false.
    pub weighted: Option<bool>,
}

/// One kind of route to the addresses, and the peers that get it.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EipAdvertisement {
    /// The prefix length of the IPv4 routes. With a shorter prefix, one route covers several addresses. Default: 32.
    #[schemars(range(min = 1, max = 32))]
    pub aggregation_length: Option<i64>,
    /// The prefix length of the IPv6 routes. With a shorter prefix, one route covers several addresses. Default: 128.
    #[schemars(range(min = 1, max = 128))]
    pub aggregation_length_v6: Option<i64>,
    /// The local preference of the routes. Routers prefer the higher value. It is sent only to internal (iBGP) peers.
    /// Use 2 or more, because a drain lowers the value to 1 or 0 to move traffic away from a node. Default: 100.
    #[schemars(range(min = 0, max = u32::MAX))]
    pub local_pref: Option<i64>,
    /// The multi-exit discriminator (MED) of the routes. Routers prefer the lower value. Default: not sent.
    #[schemars(range(min = 0, max = u32::MAX))]
    pub med: Option<i64>,
    /// The communities (RFC 1997) of the routes, such as `65000:1` or a well-known name like `no-export`. Default:
    /// none.
    #[schemars(length(max = MAX_COMMUNITIES), inner(pattern(limits::community())))]
    pub communities: Option<Vec<String>>,
    /// The large communities (RFC 8092) of the routes, such as `64496:1:2`. Default: none.
    #[schemars(length(max = MAX_COMMUNITIES), inner(pattern(limits::large_community())))]
    pub large_communities: Option<Vec<String>>,
    /// How many extra times the local AS number is prepended to the AS path for external (eBGP) peers. Routers prefer
    /// the shorter path. Default: 0.
    #[schemars(range(min = 0, max = 32))]
    pub as_path_prepend: Option<i64>,
    /// The names of the BgpPeers that get the routes. An empty list means none. Default: all.
    #[schemars(length(max = MAX_ENTRIES), inner(pattern(limits::DNS_SUBDOMAIN)))]
    pub peers: Option<Vec<String>>,
}

/// The usage of the pool, in OpenELB's format, and its conditions.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EipStatus {
    /// The `metadata.generation` that this status describes, or -1 before the first status is written.
    pub observed_generation: Option<i64>,
    /// True if all addresses are in use.
    pub occupied: Option<bool>,
    /// The number of addresses in use.
    pub usage: Option<i64>,
    /// The number of addresses in the pool, capped at 9223372036854775807.
    pub pool_size: Option<i64>,
    /// The Services that use each address, as `namespace/name`, separated by `;`.
    // Atomic: the controller alone writes it, and `managedFields` would name each of up to 20,000 addresses once more.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub used: Option<BTreeMap<String, String>>,
    /// The first address of the pool.
    #[serde(rename = "firstIP")]
    pub first_ip: Option<String>,
    /// The last address of the pool.
    #[serde(rename = "lastIP")]
    pub last_ip: Option<String>,
    /// True if ironlb has accepted the Eip. The field exists for compatibility with OpenELB 0.5; use `conditions`
    /// instead.
    pub ready: Option<bool>,
    /// True if the first address of the pool is an IPv4 address.
    pub v4: Option<bool>,
    /// The current state of the Eip, with the reason for each problem.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Option<Vec<Condition>>,
}
