//! A Service and its conditions.

pub(crate) mod endpoints;
mod example;
pub(crate) mod past;
pub(crate) mod record;
pub(crate) mod reduced;
pub(crate) mod request;
pub(crate) mod route_restrictions;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::well_known::annotation;
use crate::{
    EipName, IpFamily, Labels, Past, Prefix, RequestDetails, RequestSource, ResourceVersion, ServiceId, Settings,
    WallTime,
};

/// A list that mostly has one element, and then needs no memory on the heap.
///
/// A decision on 10,000 Services spends most of its time waiting for memory.
pub type ShortVec<T> = smallvec::SmallVec<T, 1>;

/// Speakers read this many ports of a Service. They compare ports in the thread that sends hellos, and a Service may
/// have 20,000. If two Services have only a later port in common, their vip is announced for both, and the controller
/// reports the port. Chosen: 10,000 such Services cost a decision less time than a hello interval.
pub(crate) const SPEAKER_PORTS: usize = 64;

/// The annotation `lb.kubesphere.io/v1alpha1`, which selects the load balancer of a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum OptIn {
    /// The annotation is absent.
    #[default]
    Absent,
    /// The value is exactly `ironlb`.
    Ours,
    /// The value is exactly `openelb`. It selects ironlb, too.
    OpenElb,
    /// The value can only mean ironlb, such as OpenELB's former name or another spelling. It neither opts in nor out.
    Mistaken,
    /// The annotation has another value.
    Other,
}

impl OptIn {
    /// The status of condition `ironlb.io/OptedIn`. A Service without the annotation does not have the condition.
    #[must_use]
    pub fn status(self) -> Option<ConditionStatus> {
        match self {
            Self::Absent => None,
            Self::Ours | Self::OpenElb => Some(ConditionStatus::True),
            // Not `False`, because a later change to `Other` must show.
            Self::Mistaken => Some(ConditionStatus::Unknown),
            Self::Other => Some(ConditionStatus::False),
        }
    }
}

/// `spec.externalTrafficPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum TrafficPolicy {
    /// Every node forwards connections to every endpoint.
    #[default]
    Cluster,
    /// A node forwards connections only to its own endpoints.
    Local,
}

/// `spec.ipFamilyPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum FamilyPolicy {
    /// One family.
    #[default]
    SingleStack,
    /// Two families if the cluster and the Eips have both.
    PreferDualStack,
    /// Two families.
    RequireDualStack,
}

/// A transport protocol of a Service port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Transport {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
}

/// A port of a Service. Two Services can share an address only if they have no port in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Port {
    /// The transport.
    pub transport: Transport,
    /// 1 to 65535.
    pub number: u16,
}

/// As in kubectl: `80/TCP`.
impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let transport = match self.transport {
            Transport::Tcp => "TCP",
            Transport::Udp => "UDP",
            Transport::Sctp => "SCTP",
        };
        write!(f, "{}/{transport}", self.number)
    }
}

/// The name by which an EndpointSlice refers to a port of its Service. It is empty for a port without a name.
pub type PortName = SmolStr;

/// One entry of `status.loadBalancer.ingress`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IngressAddress {
    /// An address.
    Ip(IpAddr),
    /// A host name or another text. Another controller wrote it, and ironlb keeps it.
    Foreign(String),
}

/// A condition's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConditionStatus {
    /// `True`.
    True,
    /// `False`.
    False,
    /// `Unknown`.
    Unknown,
}

impl ConditionStatus {
    /// The text in the API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// A condition without its times. The condition is written again only if one of these fields changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Condition {
    /// The type, such as `ironlb.io/AddressAssigned`.
    pub kind: SmolStr,
    /// The status.
    pub status: ConditionStatus,
    /// A reason from a closed list.
    pub reason: SmolStr,
    /// The message.
    pub message: String,
}

/// The fields of a Service that ironlb uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Namespace and name.
    pub id: ServiceId,
    /// The object's uid. A Service that was deleted and created again has a new uid.
    pub uid: String,
    /// The `resourceVersion` that was read.
    pub version: ResourceVersion,
    /// The creation time.
    pub created: WallTime,
    /// True if the object has a deletion timestamp.
    pub deleting: bool,
    /// True if `spec.type` is `LoadBalancer`.
    pub is_load_balancer: bool,
    /// `spec.loadBalancerClass`.
    pub load_balancer_class: Option<String>,
    /// Annotation `lb.kubesphere.io/v1alpha1`.
    pub opt_in: OptIn,
    /// True if the Service has OpenELB's annotation for an address, an Eip or a protocol, even an overridden one.
    pub has_openelb_request: bool,
    /// The requested Eip, from [an annotation](crate::Request).
    pub wanted_eip: Option<EipName>,
    /// The annotation that `wanted_eip` comes from.
    pub eip_source: Option<RequestSource>,
    /// Annotation `protocol.openelb.kubesphere.io/v1alpha1`: the requested protocol, as in OpenELB 0.5 and before.
    pub wanted_protocol: Option<crate::Announcement>,
    /// The requested addresses: one of each family at most, or several that the Service has or had.
    /// [An annotation](crate::Request) takes precedence over `spec.loadBalancerIP`.
    pub requested: Vec<IpAddr>,
    /// The field with the request, even if the text cannot be read. `None` if the Service requests no address.
    pub request_source: Option<RequestSource>,
    /// The address in `spec.loadBalancerIP` if an annotation requests another address. OpenELB 0.5 and before used this
    /// one.
    pub overruled_request: Option<IpAddr>,
    /// The text of a request that cannot be read. Such a Service gets no address, instead of any address.
    pub requested_unreadable: Option<String>,
    /// `None` on most Services, which saves memory.
    pub details: Option<Box<RequestDetails>>,
    /// What ironlb has stored on the Service.
    pub past: Past,
    /// `spec.clusterIPs`. kube-proxy handles them on every node.
    pub cluster_addresses: Box<[IpAddr]>,
    /// `spec.externalIPs`. kube-proxy handles them on every node, and the owner of the Service can write any address
    /// here.
    pub external_ips: Vec<IpAddr>,
    /// `spec.ipFamilies`, in order.
    pub families: ShortVec<IpFamily>,
    /// `spec.ipFamilyPolicy`.
    pub family_policy: FamilyPolicy,
    /// `spec.externalTrafficPolicy`.
    pub traffic_policy: TrafficPolicy,
    /// `spec.healthCheckNodePort`. On this port kube-proxy reports whether the node has local endpoints.
    pub health_check_node_port: Option<u16>,
    /// True if annotation `ironlb.io/announce` is `Always`.
    pub is_always_announced: bool,
    /// True with `sessionAffinity: ClientIP`.
    pub has_affinity: bool,
    /// The first valid entries of `loadBalancerSourceRanges`, without host bits. `None` if the list is empty.
    pub source_ranges: Option<Box<[Prefix]>>,
    /// The families that the whole list does not restrict. Use [`Service::admits_all_clients`].
    pub unrestricted_families: Box<[IpFamily]>,
    /// True if only the annotation of the cloud providers restricts the clients. kube-proxy ignores it.
    #[serde(skip)]
    pub has_ranges_only_in_annotation: bool,
    /// True if a port has a `nodePort`. kube-proxy applies no source ranges to it.
    #[serde(skip)]
    pub has_node_ports: bool,
    /// The ports.
    pub ports: BTreeSet<Port>,
    /// The ports that have a name.
    pub port_names: Box<[(Port, PortName)]>,
    /// `spec.selector`.
    pub selector: Labels,
    /// The labels, for the selectors of Eips.
    pub labels: Labels,
    /// Label `eip.openelb.kubesphere.io/v1alpha2`: the Eip of the address, for users. ironlb does not decide by it.
    pub eip_label: Option<EipName>,
    /// True if the object has a finalizer of OpenELB.
    pub has_openelb_finalizer: bool,
    /// `status.loadBalancer.ingress`. It alone decides which addresses the Service holds.
    pub ingress: ShortVec<IngressAddress>,
    /// The addresses in `ingress` with `ipMode: Proxy`, for which kube-proxy has no rule. `None` if no entry has an
    /// `ipMode`, as before Kubernetes 1.30.
    #[serde(skip)]
    pub proxied: Option<Box<[IpAddr]>>,
    /// The last other controller that wrote the status, from `managedFields`. A controller that wrote the addresses
    /// comes first. The API server does not record a controller that only removes fields.
    pub status_writer: Option<String>,
}

impl Service {
    /// The addresses in the status, in their order.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.ingress.iter().filter_map(|entry| match entry {
            IngressAddress::Ip(address) => Some(*address),
            IngressAddress::Foreign(_) => None,
        })
    }

    /// True if the status has an address. External IPs do not count.
    #[must_use]
    pub fn has_address(&self) -> bool {
        self.addresses().next().is_some()
    }

    /// True if the status has this address.
    #[must_use]
    pub fn has_in_status(&self, address: IpAddr) -> bool {
        self.addresses().any(|held| held == address)
    }

    /// The addresses that speakers announce: those from ironlb or OpenELB. Another load balancer announces its own.
    pub fn vips(&self, settings: &Settings) -> impl Iterator<Item = IpAddr> + '_ {
        let is_served = !self.deleting && settings.serves(self);
        // Without a record, a user or a GitOps tool may have changed the annotation. An announced address stays
        // announced until the controller has corrected the annotation.
        let has_record = self.addresses().any(|address| self.was_allocated(address));
        let is_ours = move |vip: IpAddr| {
            if has_record {
                self.was_allocated(vip)
            } else {
                self.past.trusted.was_served && !self.past.marks(vip).is_unserved
            }
        };
        self.addresses().filter(move |vip| is_served && (is_ours(*vip) || self.past.marks(*vip).is_without_eip))
    }

    /// True if it is certain that kube-proxy admits every client of this family.
    #[must_use]
    pub fn admits_all_clients(&self, family: IpFamily) -> bool {
        self.source_ranges.is_none() || self.unrestricted_families.contains(&family)
    }

    /// True if `loadBalancerSourceRanges` restricts the other family, and has no range of this one. kube-proxy would
    /// admit every client of this family, so ironlb admits none.
    ///
    /// A list with a `/0` closes no family, because many charts have the default `0.0.0.0/0`.
    #[must_use]
    pub fn is_closed(&self, family: IpFamily) -> bool {
        let ranges = self.source_ranges.as_deref().unwrap_or_default();
        let restricts_other = |range: &Prefix| IpFamily::of(range.addr()) != family && range.prefix_len() > 0;
        // `ranges` may lack a `/0` at the end of a long list.
        !ranges.is_empty()
            && ranges.iter().all(restricts_other)
            && !self.admits_all_clients(family.choose(IpFamily::V6, IpFamily::V4))
    }

    /// The key by which the Service shares an address without naming it.
    #[must_use]
    pub fn sharing_key(&self) -> Option<&str> {
        self.details.as_ref()?.sharing_key.as_ref().map(|(_, key)| key.as_str())
    }

    /// True if the sharing key is in the annotation of another project. As in that project, it permits sharing, but
    /// requests no address.
    #[must_use]
    pub fn has_foreign_key(&self) -> bool {
        self.details.as_ref().and_then(|all| all.sharing_key.as_ref()).is_some_and(|(source, _)| !source.is_own())
    }

    /// True if the Service shares its address without a sharing key.
    ///
    /// OpenELB lets all Services that request an address share it. The annotations of ironlb, MetalLB and Cilium need a
    /// key for that.
    #[must_use]
    pub fn offers_without_key(&self) -> bool {
        let source = self.request_source.and_then(RequestSource::annotation);
        if self.sharing_key().is_some() || source == Some(annotation::ADDRESSES) {
            return false;
        }
        self.opt_in == OptIn::OpenElb || source == Some(annotation::WANTED_ADDRESS)
    }

    /// True if both Services have a sharing key, and it is the same.
    #[must_use]
    pub fn has_same_key(&self, other: &Self) -> bool {
        self.sharing_key().is_some() && self.sharing_key() == other.sharing_key()
    }

    /// True if each Service lets the pods of the other one decide which nodes announce their address.
    ///
    /// One namespace is not enough, because Envoy Gateway puts the Services of all tenants into one.
    #[must_use]
    pub fn shares_nodes_with(&self, other: &Self) -> bool {
        let both_consent = self.has_same_key(other) || (self.offers_without_key() && other.offers_without_key());
        self.id.namespace == other.id.namespace && both_consent
    }

    /// The annotation that names the Eip. ironlb's own if the Service has none.
    #[must_use]
    pub fn eip_annotation(&self) -> &'static str {
        self.eip_source.and_then(RequestSource::annotation).unwrap_or(annotation::EIP)
    }

    /// ironlb's conditions, to show them or to compare them. Decisions read [`Self::past`] instead, and `make check`
    /// keeps it so.
    #[must_use]
    pub fn shown_conditions(&self) -> &[Condition] {
        self.past.trusted.conditions()
    }

    /// The one of [`Self::shown_conditions`] that has this type.
    #[must_use]
    pub fn shown_condition(&self, kind: &str) -> Option<&Condition> {
        self.shown_conditions().iter().find(|c| c.kind == kind)
    }

    /// True if ironlb or OpenELB allocated this address to the Service. Other controllers can write the status, too.
    ///
    /// This trusts the record, which a tenant can edit. To grant a permission, use [`Self::has_address_from_ironlb`].
    #[must_use]
    pub fn was_allocated(&self, address: IpAddr) -> bool {
        match self.past.record.addresses.as_slice() {
            // `kubectl replace` removes the annotation, but not the conditions.
            [] => (self.has_openelb_finalizer || self.past.trusted.was_served) && !self.past.marks(address).is_unserved,
            given => given.iter().any(|allocated| allocated.ip == address),
        }
    }

    /// True if the status shows an address, and that ironlb served it. A tenant can write annotations, but not the
    /// status.
    #[must_use]
    pub fn has_address_from_ironlb(&self) -> bool {
        self.is_load_balancer && self.past.trusted.was_served && self.has_address()
    }

    /// True if the opt-in annotation has changed since ironlb last wrote the conditions, and does not mean ironlb now.
    #[must_use]
    pub fn has_opted_out(&self) -> bool {
        matches!(self.opt_in, OptIn::Absent | OptIn::Other)
            && self.past.trusted.has_conditions
            && self.past.trusted.opted_in != self.opt_in.status()
    }

    /// The order of the Services that hold one address: the Service that got the address first, then the older Service,
    /// then the name.
    #[must_use]
    pub fn compare_allocation_time(&self, other: &Self) -> Ordering {
        (self.past.trusted.assigned_at, self.created, &self.id).cmp(&(
            other.past.trusted.assigned_at,
            other.created,
            &other.id,
        ))
    }

    /// True if the Service is no LoadBalancer, has only its cluster IPs, and has nothing that the controller must
    /// remove.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        let has_traces = !self.past.record.is_empty()
            || self.past.trusted.has_conditions
            || self.eip_label.is_some()
            || self.has_openelb_finalizer;
        !self.is_load_balancer && self.ingress.is_empty() && self.external_ips.is_empty() && !has_traces
    }

    /// True if the Service asks for this address, also through `spec.externalIPs` or a restored record. Only then may
    /// it take the address over from another host.
    #[must_use]
    pub fn asks_for(&self, address: IpAddr) -> bool {
        self.requested.contains(&address)
            || self.external_ips.contains(&address)
            || self.past.marks(address).is_restored
    }

    /// Keeps only the fields that speakers read, so that changes of the others cause no decision on the nodes. `None`
    /// if the Service has no address and no external IP.
    #[must_use]
    pub fn trimmed(mut self) -> Option<Self> {
        if !self.has_address() && self.external_ips.is_empty() {
            return None;
        }

        if let Some(first_unread) = self.ports.iter().nth(SPEAKER_PORTS).copied() {
            self.ports.split_off(&first_unread);
            self.port_names = self.port_names.into_iter().filter(|(port, _)| *port < first_unread).collect();
        }
        self.past = self.past.trimmed(self.addresses());
        self.ingress.shrink_to_fit();

        // A request matters to speakers only while its address is new.
        let requested =
            self.requested.iter().copied().filter(|address| self.past.marks(*address).is_unannounced).collect();

        let sharing_key = self.details.and_then(|details| details.sharing_key);
        let details = sharing_key.is_some().then(|| Box::new(RequestDetails { sharing_key, ..Default::default() }));

        Some(Self {
            details,
            has_openelb_request: false,
            uid: String::new(),
            version: ResourceVersion(0),
            status_writer: None,
            proxied: None,
            has_ranges_only_in_annotation: false,
            has_node_ports: false,
            wanted_eip: None,
            eip_source: None,
            requested,
            requested_unreadable: None,
            cluster_addresses: Box::default(),
            families: ShortVec::new(),
            selector: Labels::default(),
            labels: Labels::default(),
            ..self
        })
    }

    /// The name of one of its ports.
    #[must_use]
    pub fn port_name(&self, port: Port) -> &str {
        self.port_names.iter().find(|(named, _)| *named == port).map_or("", |(_, name)| name)
    }

    /// True if [`Service::trimmed`] may have removed ports.
    #[must_use]
    pub fn may_have_unread_ports(&self) -> bool {
        self.ports.len() >= SPEAKER_PORTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::service;
    use crate::{ADDRESS_ASSIGNED, Record, Trusted};

    /// The controller ignores the changes of an internal Service.
    #[test]
    fn former_load_balancer_is_not_internal_until_the_controller_has_cleaned_it_up() {
        let clean = || Service { is_load_balancer: false, ..service(&[]) };
        let assigned = Condition {
            kind: ADDRESS_ASSIGNED.into(),
            status: ConditionStatus::True,
            reason: "Assigned".into(),
            message: String::new(),
        };

        assert!(clean().is_internal());
        for (left, service) in [
            (
                "record",
                Service { past: Past { record: Record::of([[192, 0, 2, 1].into()]), ..Past::default() }, ..clean() },
            ),
            (
                "condition",
                Service { past: Past { trusted: Trusted::read(vec![assigned], None), ..Past::default() }, ..clean() },
            ),
            ("label", Service { eip_label: Some("a".into()), ..clean() }),
            ("finalizer", Service { has_openelb_finalizer: true, ..clean() }),
        ] {
            assert!(!service.is_internal(), "{left}");
        }
    }
}
