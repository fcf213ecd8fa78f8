//! The findings of `doctor`: the problems among the conditions, and mistakes that only the whole installation shows.
//!
//! A check stays silent if its objects could not be read, because the missing part is a finding of its own.

mod bgp;
mod eips;
mod installation;
mod interfaces;
mod migration;
mod nodes;
mod services;

use ironlb_model::Snapshot;

use crate::finding::{Findings, Installation, ObjectFinding};

/// Runs all checks that need no connection to an address.
#[must_use]
pub fn findings(snapshot: &Snapshot, installation: &Installation) -> Vec<ObjectFinding> {
    let mut found = Findings::default();
    for check in [installation::check, nodes::check, interfaces::check, bgp::check, eips::check, services::check] {
        check(snapshot, installation, &mut found);
    }
    migration::adapt(snapshot, installation, &mut found);
    found.0
}
