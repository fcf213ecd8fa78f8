//! Checks of the Services.

use ironlb_ipam::{check_ours, how_to_opt_in};
use ironlb_model::{ObjectRef, Part, Pools, Reason, Snapshot};

use crate::finding::{Findings, Installation};
use crate::service::{ServiceState, service_states};

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let pools = Pools::new(snapshot);
    for ServiceState { service, assigned, announced } in service_states(snapshot, &ironlb.missing) {
        let object = ObjectRef::Service(service.id.clone());
        match ironlb.refusals.get(&service.id).filter(|_| assigned.reason == Reason::StatusNotWritten) {
            Some(refusal) => found.add(Reason::StatusNotWritten, &object, refusal),
            None => found.add_condition(&object, &assigned),
        }
        announced.iter().for_each(|announced| found.add_condition(&object, announced));
        let mut eips = service.addresses().filter_map(|address| pools.eip_of(address, &service.id));
        let has_affinity = ironlb.services.get(&service.id).is_some_and(|details| details.has_affinity);
        if has_affinity && snapshot.nodes.len() > 1 && eips.any(|eip| pools.eip(eip).in_bgp()) {
            found.add(Reason::AffinityBehindEcmp, object, "");
        }
    }
    // Without the controller's settings, it is not known which Services are ours.
    for service in snapshot.services.values().filter(|_| ironlb.has(&[Part::Controller])) {
        let why = check_ours(service, &snapshot.settings).err();
        if let Some(message) = why.and_then(|why| how_to_opt_in(service, why, snapshot)) {
            found.add(Reason::NotServed, ObjectRef::Service(service.id.clone()), message);
        }
    }
}
