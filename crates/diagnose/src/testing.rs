//! Plans for tests. The values that go into them are in `ironlb-testkit`.

use ironlb_ipam::{Overlay, Plan, plan};
use ironlb_model::Snapshot;
pub(crate) use ironlb_testkit::*;

/// The plan with an empty [`Overlay`].
pub(crate) fn planned(snapshot: &Snapshot) -> Plan {
    plan(snapshot, &Overlay::default())
}
