//! An Eip: a pool of addresses, and how the addresses are announced.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{
    Advertisement, Condition, EipName, InterfaceName, IpFamily, NamespaceName, Node, Pool, Prefix, ResourceVersion,
    RouteSettings, Selector, Service, ServiceId, WallTime,
};

/// `spec.protocol`: how the addresses of an Eip are announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum Announcement {
    /// `bgp`, also when the field is empty.
    #[default]
    Bgp,
    /// `layer2`.
    Layer2,
    /// `vip`: OpenELB's keepalived mode, served as Layer 2.
    Vip,
}

impl fmt::Display for Announcement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bgp => "bgp",
            Self::Layer2 => "layer2",
            Self::Vip => "vip",
        })
    }
}

/// `spec.interface`: the network interface on which a node answers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum InterfaceChoice {
    /// The field is empty: the interface whose subnet contains the vip.
    #[default]
    BySubnet,
    /// The interface with this name.
    Named(InterfaceName),
    /// `can_reach:IP`: the interface of the node's route to this address.
    CanReach(IpAddr),
}

/// `spec.sharing`: which Services may share an address. All of them must request the address, and no port may be used
/// twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum Sharing {
    /// Services of all namespaces. OpenELB always allows this.
    Cluster,
    /// Services of one namespace.
    #[default]
    Namespace,
    /// No Services: each address has one Service.
    Never,
}

/// `layer2.conflictDetection`: the reaction if another host uses an address of the Eip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum ConflictDetection {
    /// ironlb reports the conflict and allocates the address to no other Service until the conflict ends.
    #[default]
    Enforce,
    /// ironlb reports the conflict.
    Warn,
    /// ironlb ignores the conflict.
    Disabled,
}

/// `spec.announcedServiceSelectors`: the Services whose addresses are announced.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum AnnouncedServices {
    /// The list is absent or empty.
    #[default]
    All,
    /// The Services that match one of these selectors.
    Matching(Vec<Selector>),
    /// A selector is not valid. Each address stays announced or hidden as it is, and a new one is hidden.
    Unreadable,
}

/// The Services for which addresses are reserved.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Reservee {
    /// `namespace` and `name`: this Service. It need not exist yet.
    Service(ServiceId),
    /// `serviceSelector`: the Services with these labels.
    Selected {
        /// `namespace`. `None` means all namespaces.
        namespace: Option<NamespaceName>,
        /// `serviceSelector`.
        selector: Selector,
    },
    /// The entry is not valid. No Service gets the addresses until the user corrects the entry.
    Unreadable,
}

impl Reservee {
    /// True if the addresses are reserved for this Service.
    #[must_use]
    pub fn includes(&self, service: &Service) -> bool {
        match self {
            Self::Service(id) => *id == service.id,
            Self::Selected { namespace, selector } => {
                namespace.as_ref().is_none_or(|namespace| *namespace == service.id.namespace)
                    && selector.matches(&service.labels)
            }
            Self::Unreadable => false,
        }
    }
}

/// One entry of `reservations`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// Index in the list, for messages.
    pub index: usize,
    /// The addresses. If two entries list an address, only the first entry has it here.
    pub addresses: Pool,
    /// The Services that may have the addresses.
    pub reservee: Reservee,
}

/// The current `status` of an Eip.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EipStatus {
    /// `occupied`.
    pub occupied: bool,
    /// `usage`.
    pub usage: u64,
    /// `poolSize`. For a larger pool, the largest number that the field can hold.
    pub pool_size: i64,
    /// `firstIP`.
    pub first_ip: Option<String>,
    /// `lastIP`.
    pub last_ip: Option<String>,
    /// `v4`.
    pub v4: bool,
    /// `ready`.
    pub ready: bool,
    /// `used`: the Services of each address, sorted, without duplicates. In the object they are one text: `a/b;c/d`. A
    /// slice, because a full Eip has 10,000 addresses with one Service each, and the smallest set needs as much memory
    /// as eleven Services.
    pub used: BTreeMap<IpAddr, Box<[ServiceId]>>,
    /// True if an entry of `used` cannot be read. The next write removes such entries.
    pub has_unreadable_used: bool,
    /// The conditions. OpenELB writes none, so ironlb has never written an Eip without conditions.
    pub conditions: Vec<Condition>,
    /// When each condition last changed its status, by type. A write replaces the whole list and must repeat these
    /// times.
    pub condition_times: BTreeMap<String, WallTime>,
    /// True if the conditions are those of an earlier generation. `kubectl wait` ignores such conditions.
    pub has_outdated_conditions: bool,
}

/// The fields of an Eip that ironlb uses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Eip {
    /// The name.
    pub name: EipName,
    /// The object's uid.
    pub uid: String,
    /// The `resourceVersion` that was read.
    pub version: ResourceVersion,
    /// The creation time.
    pub created: WallTime,
    /// `metadata.generation`, for `observedGeneration`.
    pub generation: i64,
    /// True if the object has a deletion timestamp.
    pub deleting: bool,
    /// The entries of `spec.address` as the user wrote them, with commas between them.
    pub address_text: String,
    /// The addresses of `address` without `exclude`. Empty if `address` cannot be read.
    pub pool: Pool,
    /// Every address of `address`, also the excluded ones. It decides to which Eip an address belongs.
    pub span: Pool,
    /// `protocol`.
    pub announcement: Announcement,
    /// `bgp.enabled`. Ask [`Eip::in_layer2`] and [`Eip::in_bgp`] how the addresses are announced.
    pub bgp_enabled: Option<bool>,
    /// `interface`.
    pub interface: InterfaceChoice,
    /// `gateways`: at most one for each family.
    pub gateways: Vec<IpAddr>,
    /// `layer2.interfaces`.
    pub interfaces: Vec<InterfaceName>,
    /// `layer2.preferredNodeSelectors`. Empty without Layer 2.
    pub preferred_nodes: Vec<Selector>,
    /// `layer2.conflictDetection`.
    pub conflict_detection: ConflictDetection,
    /// `disable`.
    pub disabled: bool,
    /// `priority`. The Eip with the smaller number is tried first.
    pub priority: i64,
    /// `namespaces`.
    pub namespaces: BTreeSet<NamespaceName>,
    /// `namespaceSelector`: labels that a namespace must have.
    pub namespace_selector: BTreeMap<String, String>,
    /// True if annotation `eip.openelb.kubesphere.io/is-default-eip` is `true`.
    pub is_default: bool,
    /// `autoAssign`.
    pub auto_assign: bool,
    /// `avoidBuggyIPs`.
    pub avoid_buggy_ips: bool,
    /// With `allowNodeAddresses`: the addresses that `address` lists singly. A Service can have them although they are
    /// on a node.
    pub node_addresses: BTreeSet<IpAddr>,
    /// `serviceSelector`; `None` when the field is absent.
    pub service_selector: Option<Selector>,
    /// `nodeSelector`; `None` when the field is absent.
    pub node_selector: Option<Selector>,
    /// `enforceSelectors`; `None` when the field is absent, which refuses only some new requests.
    pub enforce_selectors: Option<bool>,
    /// `announcedServiceSelectors`. Speakers get no labels, so they ask [`Past::marks`](crate::Past::marks) instead.
    pub announced_services: AnnouncedServices,
    /// `sharing`.
    pub sharing: Sharing,
    /// `bgp`: attributes and aggregation of the routes.
    pub routes: RouteSettings,
    /// `reservations`, in their order.
    pub reservations: Vec<Reservation>,
    /// `quota.addressesPerNamespace`. `None` means no limit.
    pub addresses_per_namespace: Option<u64>,
    /// True if an exclusion or a reservation cannot be read. The Eip then allocates no address until the user corrects
    /// the field.
    pub withholds: bool,
    /// True if the object has OpenELB's finalizer.
    pub has_openelb_finalizer: bool,
    /// The current `status`.
    pub status: EipStatus,
}

impl Eip {
    /// True if `spec.nodeSelector` lets the node announce the addresses.
    #[must_use]
    pub fn selects(&self, node: &Node) -> bool {
        self.node_selector.as_ref().is_none_or(|selector| selector.matches(&node.labels))
    }

    /// The interfaces for Layer 2 that the Eip names. The first is best.
    #[must_use]
    pub fn named_interfaces(&self) -> &[InterfaceName] {
        match &self.interface {
            InterfaceChoice::Named(name) if self.interfaces.is_empty() => std::slice::from_ref(name),
            _ => &self.interfaces,
        }
    }

    /// The router for the replies of this address.
    #[must_use]
    pub fn gateway_for(&self, vip: IpAddr) -> Option<IpAddr> {
        self.gateways.iter().copied().find(|gateway| gateway.is_ipv4() == vip.is_ipv4())
    }

    /// True if the Eip names the interface and the router for this address, so the nodes need no address in its subnet.
    #[must_use]
    pub fn names_network_of(&self, vip: IpAddr) -> bool {
        let names_interface = self.interface != InterfaceChoice::BySubnet || !self.interfaces.is_empty();
        names_interface && self.gateway_for(vip).is_some()
    }

    /// The position of the first selector in `layer2.preferredNodeSelectors` that matches the node.
    #[must_use]
    pub fn preference_for(&self, node: &Node) -> Option<usize> {
        self.preferred_nodes.iter().position(|selector| selector.matches(&node.labels))
    }

    /// True if one node answers for each address by ARP or NDP.
    #[must_use]
    pub fn in_layer2(&self) -> bool {
        self.announcement != Announcement::Bgp
    }

    /// True if the nodes advertise the addresses to routers.
    #[must_use]
    pub fn in_bgp(&self) -> bool {
        self.bgp_enabled.unwrap_or(self.announcement == Announcement::Bgp)
    }

    /// True if ironlb only allocates the addresses.
    #[must_use]
    pub fn is_external(&self) -> bool {
        !self.in_layer2() && !self.in_bgp()
    }

    /// True if the addresses are announced in Layer 2 and by BGP.
    #[must_use]
    pub fn in_both(&self) -> bool {
        self.in_layer2() && self.in_bgp()
    }

    /// True if a Service that requests this protocol may get an address.
    #[must_use]
    pub fn has_protocol(&self, protocol: Announcement) -> bool {
        self.announcement == protocol || (protocol == Announcement::Bgp && self.in_bgp())
    }

    /// The protocols as users see them: `layer2`, or `layer2+bgp` with `bgp.enabled`.
    #[must_use]
    pub fn protocols(&self) -> String {
        if self.is_external() {
            return "external".to_owned();
        }
        format!("{}{}", self.announcement, if self.in_both() { "+bgp" } else { "" })
    }

    /// True if `spec.address` has this address. `exclude` does not matter here.
    #[must_use]
    pub fn spans(&self, address: IpAddr) -> bool {
        self.span.contains(address)
    }

    /// The aggregate of an advertisement that covers this vip. `None` if the advertisement gives the vip a host route.
    ///
    /// An aggregate that also covers addresses outside the Eip is never advertised: it would attract traffic for other
    /// hosts.
    #[must_use]
    pub fn aggregate(&self, advertisement: &Advertisement, vip: IpAddr) -> Option<Prefix> {
        configured_aggregate(advertisement, vip).filter(|aggregate| self.span.covers(*aggregate))
    }

    /// The aggregates of all advertisements that cover this vip.
    pub fn aggregates(&self, vip: IpAddr) -> impl Iterator<Item = Prefix> {
        self.routes.advertisements.iter().filter_map(move |advertisement| self.aggregate(advertisement, vip))
    }

    /// The first aggregate of an advertisement in this family that also covers addresses outside the Eip.
    #[must_use]
    pub fn aggregate_beyond(&self, advertisement: &Advertisement, family: IpFamily) -> Option<Prefix> {
        let ranges = self.span.ranges().iter().filter(|range| range.family() == family);
        // Only the aggregates at the two ends of a range can cover other addresses.
        let ends = ranges.flat_map(|range| [range.first(), range.last()]);
        ends.filter_map(|end| configured_aggregate(advertisement, end)).find(|aggregate| !self.span.covers(*aggregate))
    }
}

fn configured_aggregate(advertisement: &Advertisement, vip: IpAddr) -> Option<Prefix> {
    let length = advertisement.aggregation(IpFamily::of(vip))?;
    Prefix::new(vip, length).ok().map(|prefix| prefix.trunc())
}
