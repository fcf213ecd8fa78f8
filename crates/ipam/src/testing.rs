//! Plans for tests. The values that go into them are in `ironlb-testkit`.

use std::net::IpAddr;

use ironlb_model::{ServiceId, Snapshot};
pub(crate) use ironlb_testkit::*;

use crate::{Overlay, Plan, plan};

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
