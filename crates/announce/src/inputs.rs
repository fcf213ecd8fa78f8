//! What a decision gets of the pods and their interfaces. Both come and go all day, and a speaker decides only if these
//! inputs differ from the last ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ironlb_model::{
    Eip, EipName, Endpoint, Endpoints, EndpointsMap, Interface, InterfaceName, Interfaces, IpFamily, Memo, Neighbor,
    NodeName, PodKey, Pools, ReducedEndpoints, Service, ServiceId, SharedMap, TrafficPolicy, is_link_local,
};

use crate::forwarding::OTHER_PROXIES;
use crate::vips::VipsMemo;
use crate::{FullSnapshot, Snapshot, Vips};

/// A snapshot as the state machine of a speaker receives it. The pods are separate, so that most of their changes leave
/// `reduced` equal and cause no decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objects {
    /// All that a decision reads while [`LocalView::unhealthy`](crate::LocalView::unhealthy) is empty.
    pub reduced: Arc<Snapshot>,
    /// The vips of `reduced`.
    pub vips: Vips,
    /// The complete endpoints.
    pub pods: EndpointsMap,
}

/// What [`Objects::new`] has computed for the last snapshot.
#[derive(Debug, Clone, Default)]
pub struct ObjectsMemo {
    endpoints: Memo<NodeName, ServiceId, Service, Endpoints, ReducedEndpoints>,
    /// The Eips of that snapshot, with their statuses.
    eips: BTreeMap<EipName, Arc<Eip>>,
    vips: VipsMemo,
    last: Option<Objects>,
}

/// What [`Objects::vips_with_pods`] has computed for the last objects.
#[derive(Debug, Clone, Default)]
pub struct PodsMemo {
    endpoints: Memo<(), ServiceId, Endpoints, (), ReducedEndpoints>,
    vips: VipsMemo,
}

impl Objects {
    /// Splits a snapshot for the speaker of this node. A tenant decides how long that takes, so do not call it in the
    /// thread that sends hellos.
    #[must_use]
    pub fn new(snapshot: &FullSnapshot, node: &NodeName, memo: &mut ObjectsMemo) -> Self {
        let FullSnapshot { services, endpoints: pods, .. } = snapshot;
        let endpoints = memo.endpoints.update(node, services, pods, |_, one, all| Some(reduce(one, all?, node)));
        let reduced = Snapshot { eips: memo.trimmed_eips(snapshot), ..snapshot.with_endpoints(endpoints) };

        let (reduced, vips) = match memo.last.take() {
            Some(last) if *last.reduced == reduced => (last.reduced, last.vips),
            _ => {
                let vips = memo.vips.update(&reduced);
                (Arc::new(reduced), vips)
            }
        };
        memo.last.insert(Self { reduced, vips, pods: pods.clone() }).clone()
    }

    /// The vips with their complete endpoints.
    #[must_use]
    pub fn vips_with_pods(&self, memo: &mut PodsMemo) -> Vips {
        let unreduced = |_: &_, all: &Arc<Endpoints>, _: Option<&_>| Some(ReducedEndpoints::Nodes(Arc::clone(all)));
        let endpoints = memo.endpoints.update(&(), &self.pods, &SharedMap::default(), unreduced);
        memo.vips.update(&self.reduced.with_endpoints(endpoints))
    }
}

impl ObjectsMemo {
    /// The result of the last call of [`Objects::new`].
    #[must_use]
    pub fn last(&self) -> Option<&Objects> {
        self.last.as_ref()
    }

    /// Each new Service changes the status of its Eip, and that must not change all vips of the Eip.
    fn trimmed_eips(&mut self, snapshot: &FullSnapshot) -> BTreeMap<EipName, Arc<Eip>> {
        let mut eips = self.last.as_ref().map_or_default(|last| last.reduced.eips.clone());
        if self.eips != snapshot.eips {
            self.eips.clone_from(&snapshot.eips);
            let last = std::mem::take(&mut eips);
            for eip in Pools::new(snapshot).trimmed_eips() {
                // A judge caches its rules by the pointer to the Eip, so an equal Eip must keep that pointer.
                let equal = last.get(&eip.name).filter(|last| ***last == eip).cloned();
                eips.insert(eip.name.clone(), equal.unwrap_or_else(|| Arc::new(eip)));
            }
        }
        eips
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
    use ironlb_model::{Asn, BgpPeer, InterfaceChoice, Peering, ResourceVersion};

    use super::*;
    use crate::site::{edit_eip, eip, interface, ip, node_name, site, vip};

    #[test]
    fn write_of_a_status_changes_no_vip_unless_the_list_of_addresses_is_needed() {
        for (name, used, overlaps, is_needed) in [
            ("usual", vip(0), false, false),
            ("outside the Eip", ip("192.0.2.1"), false, true),
            ("overlap", vip(0), true, true),
        ] {
            let (mut site, mut memo) = (ironlb_testkit::site::site(1, 1), ObjectsMemo::default());
            if overlaps {
                site.eips.insert("second".into(), Arc::new(eip("second", "10.0.0.0/24")));
            }
            let [before, after] = [1, 2].map(|version| {
                let eip = Arc::make_mut(site.eips.get_mut(&EipName::from("pool")).unwrap());
                eip.version = ResourceVersion(version);
                eip.status.used.insert(used, [ServiceId::new("default", &format!("s{version}"))].into());
                Objects::new(&site, &node_name(0), &mut memo).vips.all
            });

            assert_eq!(before.differences(&after).count(), usize::from(is_needed), "{name}");
            // Otherwise the comparison of each vip would read the whole list.
            let [old, new] = [before, after].map(|vips| vips[&vip(0)].eip.as_ref().unwrap().version);
            assert_eq!(old != new, is_needed, "{name}");
        }
    }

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
