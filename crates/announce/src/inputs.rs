//! What a decision gets of the pods and their interfaces. Both come and go all day, and a speaker decides only if these
//! inputs differ from the last ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_model::{
    Endpoint, Endpoints, EndpointsMap, Interface, InterfaceName, Interfaces, IpFamily, Neighbor, NodeName, PodKey,
    ReducedEndpoints, Reducer, Service, TrafficPolicy, is_link_local,
};

use crate::forwarding::OTHER_PROXIES;
use crate::{FullSnapshot, Snapshot};

/// A snapshot as the state machine of a speaker receives it. The pods are separate, so that most of their changes leave
/// `reduced` equal and cause no decision.
#[derive(Debug, Clone)]
pub struct Objects {
    /// All that a decision reads while [`LocalView::unhealthy`](crate::LocalView::unhealthy) is empty.
    pub reduced: Arc<Snapshot>,
    /// The complete endpoints.
    pub pods: EndpointsMap,
}

impl Objects {
    /// Splits a snapshot for the speaker of this node. A tenant decides how long that takes, so do not call it in the
    /// thread that sends hellos.
    #[must_use]
    pub fn new(snapshot: &FullSnapshot, node: &NodeName, reducer: &mut Reducer<ReducedEndpoints>) -> Self {
        let reduced =
            reducer.update(&snapshot.services, &snapshot.endpoints, |service, all| reduce(service, all, node));
        Self { reduced: Arc::new(snapshot.with_endpoints(reduced)), pods: snapshot.endpoints.clone() }
    }
}

fn reduce(service: &Service, all: &Endpoints, own: &NodeName) -> ReducedEndpoints {
    if service.traffic_policy == TrafficPolicy::Cluster {
        let families = IpFamily::ALL.into_iter().filter(|family| all.any_usable(*family));
        return ReducedEndpoints::Families(families.collect());
    }

    // All pods on other nodes get the same key, so that replacing one of them leaves the result equal.
    let pod = PodKey::of("");
    let mut kept = Vec::new();
    for one in all.one_on_each_node() {
        if one.node.as_ref() == Some(own) {
            // The weight of a route counts the pods on this node, and a pod of two Services once.
            let before = kept.len();
            kept.extend(all.usable_pods(own, one.family).map(|pod| Endpoint { pod, ..one.clone() }));
            if kept.len() > before {
                continue;
            }
        }
        kept.push(Endpoint { pod, ..one.clone() });
    }
    Endpoints::new(kept).into()
}

/// The interfaces without the veths of pods. `in_use` has the names that only the caller knows.
///
/// A node's own interface can be a veth too. So a veth stays if it has an address, is the port of a bond, or is named
/// anywhere.
#[must_use]
pub fn without_pod_interfaces<'a>(
    all: &Interfaces,
    snapshot: &'a Snapshot,
    mut in_use: BTreeSet<&'a InterfaceName>,
) -> Interfaces {
    in_use.extend(snapshot.eips.values().flat_map(|eip| eip.named_interfaces()));
    for peering in snapshot.bgp_peers.values().filter_map(|peer| peer.peering.as_ref()) {
        in_use.extend(&peering.source_interface);
        in_use.extend(match &peering.neighbor {
            Neighbor::Address(_) => None,
            Neighbor::LinkLocal { interface, .. } | Neighbor::Interface(interface) => Some(interface),
            Neighbor::DefaultGateway { interface, .. } => interface.as_ref(),
        });
    }

    let is_needed = |nic: &Interface| has_address(nic) || in_use.iter().any(|name| nic.is_called(name));
    let mut kept = Interfaces::default();
    for nic in all.by_name.values() {
        // Open vSwitch has the pods as ports of an interface that is no bridge, and has no address.
        let controller = nic.controller.as_ref().and_then(|name| all.by_name.get(name));
        let is_port_of_bond = controller.is_some_and(|controller| !controller.bridge && is_needed(controller));
        let shows_proxy = OTHER_PROXIES.iter().any(|(_, name)| nic.name.as_str() == *name);
        if !nic.veth || is_needed(nic) || is_port_of_bond || shows_proxy {
            kept.by_name.insert(nic.name.clone(), nic.clone());
        }
    }
    kept
}

/// True if the interface has another address than the link-local one that the kernel gives to each.
fn has_address(nic: &Interface) -> bool {
    nic.prefixes.iter().any(|own| own.addr().is_ipv4() || !is_link_local(own))
}

#[cfg(test)]
mod tests {
    use ironlb_model::{Asn, BgpPeer, InterfaceChoice, Peering};

    use super::*;
    use crate::site::{edit_eip, interface, site};

    #[test]
    fn only_a_veth_that_nothing_reads_is_left_out() {
        let veth = |name: &str, address: &str| Interface { veth: true, ..interface(name, &[address]) };
        let port = |name: &str, of: &str| Interface { controller: Some(of.into()), ..veth(name, "fe80::1/64") };
        let mut kept = vec![
            veth("eth0", "192.0.2.1/24"),
            veth("eth1", "2001:db8::1/64"),
            veth("eth3", "169.254.0.1/16"),
            interface("bond0", &["192.0.2.2/24"]),
            port("eth2", "bond0"),
            Interface { bridge: true, ..interface("cni0", &["10.244.1.1/24"]) },
            interface("ovs-system", &[]),
        ];
        kept.extend(["cilium_host", "of-eip", "unnumbered", "in-use"].map(|name| veth(name, "fe80::1/64")));
        let of_pods = [veth("cali1", "fe80::1/64"), port("veth1", "cni0"), port("veth2", "ovs-system")];
        let by_name =
            |all: &[Interface]| Interfaces { by_name: all.iter().map(|nic| (nic.name.clone(), nic.clone())).collect() };

        let mut site = site(1, 1);
        edit_eip(&mut site, |eip| eip.interface = InterfaceChoice::Named("of-eip".into()));
        let peering = Some(Peering::new(Neighbor::Interface("unnumbered".into()), Asn::new(1).unwrap()));
        site.bgp_peers.insert("leaf".into(), Arc::new(BgpPeer { peering, ..BgpPeer::default() }));
        let all = by_name(&[&kept[..], &of_pods].concat());
        assert_eq!(without_pod_interfaces(&all, &site, [&"in-use".into()].into()), by_name(&kept));
    }
}
