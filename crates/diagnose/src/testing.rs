//! Plans for tests. The values that go into them are in `ironlb-sim`.

use ironlb_ipam::{Overlay, Plan, plan};
use ironlb_model::Snapshot;
pub(crate) use ironlb_sim::*;

/// The plan with an empty [`Overlay`].
pub(crate) fn planned(snapshot: &Snapshot) -> Plan {
    plan(snapshot, &Overlay::default())
}
