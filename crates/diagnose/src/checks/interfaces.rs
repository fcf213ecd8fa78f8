//! Finds the addresses of Services on the interfaces of nodes, where a former load balancer can leave them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{ObjectRef, Part, Pools, Prefix, Reason, ReportedInterface, Snapshot, is_subnet};

use crate::finding::{Findings, Installation};

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if !ironlb.has(&[Part::Nodes, Part::Eips]) {
        return;
    }
    let of_services = addresses_of_services(snapshot);
    for report in snapshot.speakers.values().filter(|report| report.ready) {
        // A report lists only interfaces with ARP, so neither `lo` nor the dummy interfaces of IPVS and kube-router.
        for interface in &report.interfaces {
            for prefix in interface.prefixes.iter().filter(|prefix| of_services.contains(&prefix.addr())) {
                // A tenant can request a node's own address, but ironlb does not assign it.
                let is_leftover =
                    is_assigned(snapshot, prefix.addr()) && is_additional(interface, prefix, &of_services);
                let message = format!("{} has {prefix}; {}", interface.name, advice(interface, prefix, is_leftover));
                found.add(Reason::AddressOnInterface, ObjectRef::Node(report.node.clone()), message);
            }
        }
    }
}

/// The addresses that Services have or request, and that no interface should have.
fn addresses_of_services(snapshot: &Snapshot) -> BTreeSet<IpAddr> {
    let pools = Pools::new(snapshot);
    let mut addresses = BTreeSet::new();
    // Another load balancer, such as kube-vip, may need the address on an interface.
    let ours = snapshot
        .services
        .values()
        .filter(|one| snapshot.settings.serves(one) && snapshot.also_served_by(one).is_none());
    for service in ours.filter(|service| !service.past.trusted.was_on_node) {
        for address in service.vips(&snapshot.settings).chain(service.requested.iter().copied()) {
            // A tenant can request any address, so only those that an Eip gives out count.
            if let Some(eip) = pools.spanning(address).map(|index| pools.eip(index))
                && eip.pool.contains(address)
                && !eip.is_external()
                && !eip.node_addresses.contains(&address)
            {
                addresses.insert(address);
            }
        }
    }

    // The Service's own condition reports these.
    for own in snapshot.nodes.values().flat_map(|node| node.all_addresses()) {
        addresses.remove(&own);
    }
    addresses
}

fn is_assigned(snapshot: &Snapshot, address: IpAddr) -> bool {
    snapshot.services.values().any(|service| service.addresses().any(|own| own == address))
}

/// Load balancers add a single address beside the node's own. Any other address may be one that the node needs.
fn is_additional(interface: &ReportedInterface, prefix: &Prefix, of_services: &BTreeSet<IpAddr>) -> bool {
    let mut of_family = interface.prefixes.iter().filter(|other| other.addr().is_ipv4() == prefix.addr().is_ipv4());
    !is_subnet(prefix) && of_family.any(|other| !of_services.contains(&other.addr()))
}

fn advice(interface: &ReportedInterface, prefix: &Prefix, is_leftover: bool) -> String {
    const MOVE_SERVICE: &str = "add it to spec.exclude of the Eip, and give the Service another address";
    if !is_leftover {
        return format!("this may be the node's own address; if so, {MOVE_SERVICE}; if not, find what has added it");
    }
    format!(
        "if the node or the API server uses it, {MOVE_SERVICE}; if a former load balancer has left it there, run `ip \
         address delete {prefix} dev {}` on the node",
        interface.name
    )
}
