//! The time of the controller's decision for 10,000 Services.

use std::process::ExitCode;
use std::time::Duration;

use ironlb_bench::{Cluster, compare, newcomer, report};
use ironlb_controller_core::{Limits, Memory, step};
use ironlb_ipam::{Overlay, plan};
use ironlb_model::{Prefix, Snapshot, Timestamp};

const LIMIT: Duration = Duration::from_millis(45);
/// The whole step also writes and compares the texts of all conditions. Chosen: still much less than the writes
/// themselves.
const STEP_LIMIT: Duration = Duration::from_millis(83);
/// The same time, plus the usual difference between two measurements on a busy machine.
const ROOM_LIMIT: f64 = 1.1;
const RUNS: usize = 21;
/// The speed of a virtual machine changes within seconds. Chosen: both best times come from a fast phase.
const COMPARED_RUNS: usize = 201;

fn main() -> ExitCode {
    println!("the controller's decision for 10,000 Services, 100 nodes");
    let base = Cluster { services: 10_000, nodes: 100, eips: 1, prefix_length: 16, name_length: 12 };
    let mut passed = true;
    for (what, cluster) in [
        ("one Eip /16", base),
        ("one Eip /8", Cluster { prefix_length: 8, ..base }),
        ("1,000 Eips /24", Cluster { eips: 1000, prefix_length: 24, ..base }),
        ("one full Eip: 4,096 of 10,000 get an address", Cluster { prefix_length: 20, ..base }),
        ("one Eip /16, names of 63 characters", Cluster { name_length: 63, ..base }),
    ] {
        let (fresh, settled) = (cluster.fresh(), cluster.settled());
        passed &= report(&format!("{what}: plan, no addresses yet"), RUNS, LIMIT, || decide(&fresh));
        passed &= report(&format!("{what}: plan, all have addresses"), RUNS, LIMIT, || decide(&settled));
        passed &= report(&format!("{what}: whole step, nothing to change"), RUNS, STEP_LIMIT, || whole_step(&settled));
    }
    let prefix = |text: &str| -> Prefix { text.parse().expect("a prefix") };
    // Both of one family, because IPv6 addresses take longer to compare.
    for (room, small) in [("10.0.0.0/8", "192.0.2.0/24"), ("fd00::/64", "2001:db8::/120")] {
        let (full, empty) = (newcomer(prefix(room), true), newcomer(prefix(small), false));
        let given = plan(&full, &Overlay::default());
        assert!(given.services.iter().all(|entry| entry.verdict.addresses().count() == 1), "{room} has room for all");
        let what = format!("the last address of a full {room}, compared with an empty {small}");
        passed &= compare(&what, COMPARED_RUNS, ROOM_LIMIT, || decide(&full), || decide(&empty));
    }
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn decide(snapshot: &Snapshot) -> usize {
    plan(snapshot, &Overlay::default()).services.len()
}

fn whole_step(snapshot: &Snapshot) -> usize {
    let mut memory =
        Memory::new(Limits { request_timeout: Duration::from_secs(4), conflict_counts: Duration::from_mins(5) });
    step(snapshot, &mut memory, Timestamp::from_millis(1_000_000)).actions.len()
}
