//! Plans for tests. The values that go into them are in `ironlb-testkit`.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{ConditionStatus, IngressAddress, ServiceId, Snapshot};
pub(crate) use ironlb_testkit::*;

use crate::{Overlay, Plan, RefusalCause, Verdict, plan};

/// The plan with an empty [`Overlay`].
pub(crate) fn planned(snapshot: &Snapshot) -> Plan {
    plan(snapshot, &Overlay::default())
}

pub(crate) fn vips(plan: &Plan, id: &str) -> Vec<IpAddr> {
    let id = ServiceId::parse(id).expect("namespace/name");
    plan.verdict(&id).unwrap_or_else(|| panic!("no verdict on {id}")).addresses().collect()
}

/// The categories of the Service's reasons, unmet ones first.
pub(crate) fn reasons(plan: &Plan, id: &str) -> Vec<&'static str> {
    let id = ServiceId::parse(id).expect("namespace/name");
    let verdict = plan.verdict(&id).unwrap_or_else(|| panic!("no verdict on {id}"));
    verdict.unmet.iter().chain(&verdict.notes).map(variant).collect()
}

/// The snapshot after every verdict is applied.
pub(crate) fn after_plan(snapshot: &Snapshot, plan: &Plan) -> Snapshot {
    let mut after = snapshot.clone();
    for entry in &plan.services {
        let (mut service, verdict) = ((*entry.service).clone(), &entry.verdict);
        service.ingress.retain(|i| !matches!(i, IngressAddress::Ip(a) if verdict.releases(*a)));
        for vip in &verdict.vips {
            if !service.addresses().any(|held| held == vip.address) {
                service.ingress.push(IngressAddress::Ip(vip.address));
            }
        }
        if verdict.no_longer_ours {
            (service.past, service.has_openelb_finalizer) = Default::default();
        } else if verdict.ours.is_ok() {
            service = with_reason(service, verdict.reason().name(), 1);
            if !verdict.is_assigned(&entry.service) {
                service.edit_conditions(|all| all[0].status = ConditionStatus::False);
            }
            service.past.record.addresses = verdict.record(&entry.service).addresses;
            service.has_openelb_finalizer = false;
        }
        after.services.insert(service.id.clone(), Arc::new(service));
    }
    after
}

pub(crate) fn released(verdict: &Verdict) -> Vec<IpAddr> {
    verdict.released.iter().map(|release| release.address).collect()
}

/// The message of this cause for a plain Service.
pub(crate) fn message_of(cause: &RefusalCause) -> String {
    cause.message(&service("n/s"))
}
