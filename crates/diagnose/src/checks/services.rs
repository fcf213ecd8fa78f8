//! Checks of the Services.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_ipam::{NotOurs, check_ours, how_to_opt_in};
use ironlb_model::well_known::CLOUD_PROVIDER_FINALIZER;
use ironlb_model::well_known::annotation::{OPT_IN, OPT_IN_IRONLB};
use ironlb_model::{ConditionStatus, ObjectRef, Part, Pools, Reason, Service, Severity, SliceTargets, Snapshot};

use crate::failed_nodes::pods_on_failed_nodes;
use crate::finding::{Findings, Installation};
use crate::service::{ServiceState, incomplete_source_ranges, open_node_ports, private_class_advice, service_states};
use crate::text::named;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    // This includes the Services of other load balancers, because a migration changes which clients can reach them.
    for service in snapshot.services.values().filter(|service| service.is_load_balancer) {
        let is_served = service.past.trusted.was_served && snapshot.also_served_by(service).is_none();
        if let Some(message) = incomplete_source_ranges(service, is_served) {
            found.add(Reason::SourceRangesIncomplete, ObjectRef::Service(service.id.clone()), message);
        }
    }

    // The conditions then show only effects of the missing CRD, and their advice would mislead.
    if ironlb.missing.iter().any(|missing| missing.absent_crd().is_some()) {
        return;
    }

    let pools = Pools::new(snapshot);
    for state in service_states(snapshot, &ironlb.missing) {
        add_conditions(&state, ironlb, found);

        let service = &state.service;
        if open_node_ports(service).is_some() {
            found.add(Reason::NodePortsBypassAllowlist, ObjectRef::Service(service.id.clone()), "");
        }
        check_ports(service, snapshot, found);
        check_nodes_of_pods(&state, snapshot, found);
        let mut eips = service.addresses().filter_map(|address| pools.eip_of(address, &service.id));
        if service.has_affinity && snapshot.nodes.len() > 1 && eips.any(|eip| pools.eip(eip).in_bgp()) {
            found.add(Reason::AffinityBehindEcmp, ObjectRef::Service(service.id.clone()), "");
        }
    }

    // Without the controller's settings, it is not known which Services are ours.
    if ironlb.has(&[Part::Controller]) {
        check_unserved(snapshot, ironlb, &pools, found);
    }
}

/// The condition `Announced` counts the endpoints of the whole Service, so it does not show a single dead port.
fn check_ports(service: &Service, snapshot: &Snapshot, found: &mut Findings) {
    let Some(endpoints) = snapshot.endpoints.get(&service.id) else { return };
    // With topology hints, the list is empty, and the ports of the slices are unknown.
    let slices = endpoints.targets();
    if !slices.iter().flat_map(|slice| &slice.pods).any(|pod| pod.ready) {
        return;
    }

    let mut unlisted = Vec::new();
    // A tenant chooses the number of ports.
    for port in service.ports.iter().take(SliceTargets::MAX_PORTS) {
        let name = service.port_name(*port);
        if slices.iter().all(|slice| slice.target_port(name, port.transport).is_none()) {
            unlisted.push(port);
        }
    }
    if !unlisted.is_empty() {
        let message = format!("no endpoint has port {}", named(unlisted.iter()));
        found.add(Reason::PortWithoutEndpoints, ObjectRef::Service(service.id.clone()), message);
    }
}

fn check_nodes_of_pods(state: &ServiceState, snapshot: &Snapshot, found: &mut Findings) {
    let Some(announced) = &state.announced else { return };
    let Some(message) = pods_on_failed_nodes(snapshot, &state.service.id) else { return };
    // While the address is announced, only a connection can show whether the pods still work.
    let is_down = announced.status == ConditionStatus::False && announced.reason != Reason::AddressHidden;
    let severity = if is_down { Severity::Error } else { Severity::Warning };
    found.add_as(severity, Reason::PodsOnFailedNodes, ObjectRef::Service(state.service.id.clone()), message);
}

fn add_conditions(state: &ServiceState, ironlb: &Installation, found: &mut Findings) {
    let object = ObjectRef::Service(state.service.id.clone());
    // After a refused write, the Service can still show an old `NoFreeAddress`.
    let awaits_write = state.assigned.reason == Reason::StatusNotWritten
        || (state.assigned.reason == Reason::NoFreeAddress && state.has_unwritten);
    if awaits_write && let Some(refusal) = ironlb.refusals.get(&object) {
        found.add(Reason::StatusNotWritten, &object, refusal);
    } else if state.assigned.reason == Reason::SourceRangesIncomplete && state.assigned.status != ConditionStatus::True
    {
        // The reason is only a warning for a Service that has its addresses.
        found.add_as(Severity::Error, Reason::SourceRangesIncomplete, &object, &state.assigned.message);
    } else {
        found.add_condition(&object, &state.assigned);
    }

    let Some(announced) = &state.announced else { return };
    if announced.reason == Reason::AddressOutsideSubnet {
        // `doctor` prints only a few messages for each reason. One message for all owners leaves room for that of the
        // Eip, which names the subnets.
        found.add(Reason::AddressOutsideSubnet, &object, "the address is outside the subnets of the owner's interface");
    } else {
        found.add_condition(&object, announced);
    }
}

/// Lists the stuck Services that ironlb does not serve. Most are warnings, because ironlb cannot detect every other
/// load balancer.
fn check_unserved(snapshot: &Snapshot, ironlb: &Installation, pools: &Pools<'_>, found: &mut Findings) {
    // Packets for these addresses reach a node anyway, and kube-proxy does the rest.
    let ours = snapshot.services.values().filter(|service| snapshot.settings.serves(service));
    let mut reachable: BTreeSet<IpAddr> = ours.flat_map(|service| service.addresses()).collect();
    reachable.extend(snapshot.nodes.values().flat_map(|node| node.all_addresses()));

    for service in snapshot.services.values().filter(|service| service.is_load_balancer) {
        let Err(why) = check_ours(service, &snapshot.settings) else { continue };
        let object = ObjectRef::Service(service.id.clone());
        if why == NotOurs::Deleting {
            if let Some(message) = blocked_deletion(service, ironlb) {
                found.add(Reason::DeletionBlocked, object, message);
            }
        } else if let Some(message) = how_to_opt_in(service, why, snapshot) {
            found.add(Reason::NotServed, object, message);
        } else if let Some(other) = snapshot.also_served_by(service) {
            // The other load balancer announces the addresses that it has written.
            if service.ingress.is_empty() {
                found.add(Reason::ServiceIgnored, object, format!("pending, although {other} should serve it"));
            }
        } else if let Some(symptom) = symptom(service, pools, &reachable) {
            found.add(Reason::ServiceIgnored, object, format!("{symptom}; {}", how_to_select(service, why)));
        }
    }
}

/// What shows that no load balancer serves the Service. `None` if it has an address from elsewhere.
fn symptom(service: &Service, pools: &Pools<'_>, reachable: &BTreeSet<IpAddr>) -> Option<String> {
    if service.ingress.is_empty() {
        return Some("pending".to_owned());
    }
    for address in service.addresses().filter(|address| !reachable.contains(address)) {
        if let Some(eip) = pools.spanning(address) {
            return Some(format!(
                "its status lists {address} of Eip {}, which ironlb does not announce",
                pools.eip(eip).name
            ));
        }
    }
    None
}

fn how_to_select(service: &Service, why: NotOurs) -> String {
    if let Some(advice) = private_class_advice(service) {
        return advice.to_owned();
    }
    if let Some(class) = &service.load_balancer_class {
        // The class is immutable, and often a controller sets it.
        return format!("add {class} to the chart value loadBalancerClass");
    }
    let annotate = format!("set annotation {OPT_IN} to {OPT_IN_IRONLB}");
    if why == NotOurs::NotAnnotated {
        format!("{annotate}, or the chart value serviceSelection to all")
    } else {
        annotate
    }
}

/// The finalizers of a Service that is being deleted, and the command that removes one. `None` if it has none.
fn blocked_deletion(service: &Service, ironlb: &Installation) -> Option<String> {
    let finalizers = &ironlb.services.get(&service.id)?.finalizers;
    // The finalizer of a former load balancer is the likeliest to stay.
    let suspect = finalizers.iter().find(|name| *name == CLOUD_PROVIDER_FINALIZER).or(finalizers.first())?;
    // The API server accepts only qualified names as finalizers, so the name has no quotes.
    let patch = format!(r#"{{"metadata":{{"$deleteFromPrimitiveList/finalizers":["{suspect}"]}}}}"#);
    let namespace = &service.id.namespace;
    let name = &service.id.name;
    Some(format!(
        "deletion is blocked by {}; `kubectl -n {namespace} patch service {name} --patch '{patch}'`",
        named(finalizers.iter())
    ))
}
