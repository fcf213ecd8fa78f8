//! The cluster at one moment.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    BgpConf, BgpPeer, Eip, EipName, Endpoints, Issue, Namespace, NamespaceName, Node, NodeName, OtherLoadBalancer,
    Policy, ReducedMap, Reported, Service, ServiceId, Settings, SharedMap, SpeakerReport,
};

/// A value for each of some Services.
pub type ServiceMap<V> = SharedMap<ServiceId, V>;

/// The endpoints of each Service that has an EndpointSlice.
pub type EndpointsMap = ServiceMap<Endpoints>;

/// The cluster as the watches show it at one moment.
///
/// A snapshot exists only after every watch has finished its first list. So an object that is missing in the snapshot
/// does not exist. A copy is cheap, because entries are shared.
///
/// `R` is what the reader knows of each speaker. Speakers have only the [`SpeakerSummary`](crate::SpeakerSummary).
/// They keep a serialized snapshot on their node, without the parts that they do not need there.
///
/// `E` is what the reader knows of the endpoints. A speaker's decision has only a [`ReducedMap`].
///
/// Crate `k8s` builds it, and the decisions of the controller, the speakers and the commands read it. Each kind has its
/// own watch, so one kind can be older than another, and a process may not see its own last write yet.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Snapshot<R = SpeakerReport, E = EndpointsMap> {
    /// The settings of the command line.
    #[serde(skip)]
    pub settings: Settings,
    /// Every Service. Addresses of other load balancers also count as taken.
    pub services: ServiceMap<Service>,
    /// Every Eip.
    pub eips: BTreeMap<EipName, Arc<Eip>>,
    /// Every namespace (controller only).
    #[serde(skip)]
    pub namespaces: BTreeMap<NamespaceName, Arc<Namespace>>,
    /// Every node.
    pub nodes: BTreeMap<NodeName, Arc<Node>>,
    /// The endpoints of Services. A speaker has those of the Services with an address, and the controller has none.
    pub endpoints: E,
    /// The report of each speaker.
    pub speakers: BTreeMap<NodeName, Arc<R>>,
    /// Every BgpConf.
    pub bgp_confs: BTreeMap<String, Arc<BgpConf>>,
    /// Every BgpPeer.
    pub bgp_peers: BTreeMap<String, Arc<BgpPeer>>,
    /// The valid policy files, by the name of the ConfigMap.
    pub policies: BTreeMap<String, Arc<Policy>>,
    /// Mistakes in the objects, sorted. Speakers leave out those of watched objects.
    #[serde(skip)]
    pub issues: Vec<Issue>,
    /// Parts of OpenELB that ironlb waits for, such as "Deployment openelb-system/openelb-controller". While there are
    /// any, ironlb allocates and announces nothing. Always empty after ironlb has taken over.
    pub openelb: Vec<String>,
    /// Parts of OpenELB that were found after ironlb had taken over (controller only). They withdraw no address.
    #[serde(skip)]
    pub late_openelb: Vec<String>,
    /// Other load balancers in the cluster. Only the controller looks for all of them.
    #[serde(skip)]
    pub other_load_balancers: Vec<OtherLoadBalancer>,
}

impl Snapshot {
    /// True if a report lists this vip among those that its node answers for in Layer 2.
    #[must_use]
    pub fn has_owner(&self, vip: IpAddr) -> bool {
        self.speakers.values().any(|report| report.owned.contains_key(&vip))
    }
}

impl<R> Snapshot<R> {
    /// The same objects, with each report converted.
    #[must_use]
    pub fn map_reports<T>(self, convert: impl Fn(&R) -> T) -> Snapshot<T> {
        Snapshot {
            speakers: self.speakers.into_iter().map(|(node, report)| (node, Arc::new(convert(&report)))).collect(),
            settings: self.settings,
            services: self.services,
            eips: self.eips,
            namespaces: self.namespaces,
            nodes: self.nodes,
            endpoints: self.endpoints,
            bgp_confs: self.bgp_confs,
            bgp_peers: self.bgp_peers,
            policies: self.policies,
            issues: self.issues,
            openelb: self.openelb,
            late_openelb: self.late_openelb,
            other_load_balancers: self.other_load_balancers,
        }
    }

    /// The same objects with [`EndpointsMap::unreduced`].
    #[must_use]
    pub fn unreduced(&self) -> Snapshot<R, ReducedMap> {
        self.with_endpoints(self.endpoints.unreduced())
    }
}

impl<R, E> Snapshot<R, E> {
    /// The same objects with other endpoints.
    #[must_use]
    pub fn with_endpoints<T>(&self, endpoints: T) -> Snapshot<R, T> {
        Snapshot {
            endpoints,
            settings: self.settings.clone(),
            services: self.services.clone(),
            eips: self.eips.clone(),
            namespaces: self.namespaces.clone(),
            nodes: self.nodes.clone(),
            speakers: self.speakers.clone(),
            bgp_confs: self.bgp_confs.clone(),
            bgp_peers: self.bgp_peers.clone(),
            policies: self.policies.clone(),
            issues: self.issues.clone(),
            openelb: self.openelb.clone(),
            late_openelb: self.late_openelb.clone(),
            other_load_balancers: self.other_load_balancers.clone(),
        }
    }
}

impl<R: Reported, E> Snapshot<R, E> {
    /// The node that has this address, if the Eip allows that. ironlb then does not announce the address. A node that
    /// is alive comes first.
    ///
    /// `was_on_node` is the [fact](crate::Trusted) of a holder. So ironlb does not take the address from the node when the Eip
    /// changes or is deleted.
    #[must_use]
    pub fn node_with(&self, address: IpAddr, eip: Option<&Eip>, was_on_node: bool) -> Option<&Node> {
        let is_allowed = was_on_node || eip.is_some_and(|eip| eip.node_addresses.contains(&address));
        if !is_allowed {
            return None;
        }

        let nodes = self.nodes.values().map(Arc::as_ref);
        nodes.filter(|node| self.node_has_address(node, address)).min_by_key(|node| !self.is_alive(node))
    }

    /// True if the Node object or the report of its speaker lists the address.
    fn node_has_address(&self, node: &Node, address: IpAddr) -> bool {
        node.all_addresses().any(|own| own == address)
            || self.speakers.get(&node.name).is_some_and(|report| report.has_address(address))
    }

    /// The addresses in the statuses of selected Services that ironlb has not assigned, each with its Service.
    ///
    /// The condition decides, and not the record, because a tenant can edit annotations but not the status.
    pub fn foreign_addresses(&self) -> impl Iterator<Item = (IpAddr, &Arc<Service>)> {
        let waiting = self
            .services
            .values()
            .filter(|one| !one.past.trusted.was_assigned && !one.deleting && self.settings.serves(one));
        waiting.flat_map(|service| service.addresses().map(move |address| (address, service)))
    }

    /// The routers in `spec.gateways` of the Eips that use Layer 2.
    pub fn layer2_gateways(&self) -> impl Iterator<Item = IpAddr> {
        self.eips.values().filter(|eip| eip.in_layer2()).flat_map(|eip| eip.gateways.iter().copied())
    }

    /// The other load balancer that also serves this Service: it has no `spec.loadBalancerClass`, or a class that
    /// ironlb takes over.
    #[must_use]
    pub fn also_served_by(&self, service: &Service) -> Option<&OtherLoadBalancer> {
        if !service.is_load_balancer {
            return None;
        }
        self.other_load_balancers.iter().find(|other| match service.load_balancer_class.as_deref() {
            None => other.serves_classless,
            Some(class) => self.settings.serves(service) && other.has_class(class, self.settings.first_class()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{node, service, snapshot_of};
    use crate::{ReportedInterface, SpeakerSummary};

    /// A finalizer can keep such a Service for a long time, and BGP sessions wait for foreign addresses.
    #[test]
    fn service_that_is_being_deleted_has_no_foreign_address() {
        for deleting in [false, true] {
            let service = Service { deleting, ..service(&[[192, 0, 2, 1].into()]) };
            let mut snapshot: Snapshot = Snapshot::default();
            snapshot.services.insert(service.id.clone(), service.into());

            assert_eq!(snapshot.foreign_addresses().next().is_none(), deleting);
        }
    }

    #[test]
    fn second_address_of_an_interface_belongs_to_its_node() {
        let vip = IpAddr::from([192, 0, 2, 9]);
        let eip = Eip { node_addresses: [vip].into(), ..Eip::default() };
        let prefixes = ["192.0.2.1/24", "192.0.2.9/24"].map(|text| text.parse().unwrap()).into();
        let eth0 = ReportedInterface {
            name: "eth0".into(),
            alternative_names: Vec::new(),
            up: true,
            prefixes,
            on_link_prefixes: Vec::new(),
        };
        let was_on_node = false;

        for (name, report) in [
            ("listed interface", SpeakerReport { interfaces: vec![eth0], ..SpeakerReport::default() }),
            ("other interface", SpeakerReport { other_addresses: vec![vip], ..SpeakerReport::default() }),
        ] {
            let of_controller = snapshot_of(node(), report);
            let of_speaker = of_controller.clone().map_reports(|report| SpeakerSummary::from(report));

            assert_eq!(of_controller.node_with(vip, Some(&eip), was_on_node), Some(&node()), "{name}");
            assert_eq!(of_speaker.node_with(vip, Some(&eip), was_on_node), Some(&node()), "{name}");
        }
    }
}
