//! Runs scenarios of `make test-all` and compares their durations with the project's limits.
//!
//! `make bench` runs this as root, without another site on the machine.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_bench::{figure, row};
use ironlb_e2e::cluster::TestCluster;
use ironlb_e2e::scenarios::api_server::leader_faults;
use ironlb_e2e::{runner, scenarios};
use ironlb_lab::{Lifetime, Sandbox, sandbox};

/// The scenarios that record durations, and one that must not change the leader.
const SCENARIOS: [&str; 12] = [
    SLOW,
    "power-cut",
    "power-cut-without-api-server",
    "leader-stopped",
    "controller-leader-killed",
    "leader-frozen",
    "leader-cut-off",
    "leader-refused",
    "helm-upgrade",
    "bgp-routes",
    "bgp-pod-failover",
    "bgp-disruptions",
];

const SLOW: &str = "slow-api-server";

/// No timer sets this duration, and the docs promise nothing about it. So it has no limit.
const ONLY_WORK: &str = "two Services with one address";

/// The limit for a duration, in milliseconds.
fn limit(scenario: &str, what: &str) -> Option<u64> {
    Some(match (scenario, what) {
        // Three hellos are missing after 300 ms. The rest is for the probes to the kernel, the decision and the client.
        (_, "failover" | "outage") => 500,
        // The promise for nodes without hellos. Three pings are missing after at most 550 ms.
        ("bgp-pod-failover", _) => 1_500,
        // No timer delays the withdrawal of a route after its last endpoint. Chosen: enough for a much slower machine.
        ("bgp-routes", _) => 2_000,
        // The same as a failover, and 200 ms for the rules that avoid the dead pod.
        (_, "last late TCP connection" | "last lost UDP query") => 700,
        // The old leader releases its Lease.
        ("leader-stopped", _) => 3_000,
        // The policy takes effect up to 5 s after its creation.
        ("leader-refused", _) => 25_000,
        // A candidate sees the last renewal up to 2 s late, and the Lease lasts 15 s from then. The new leader waits 4 s,
        // because the API server may still process a request of the old one. 1 s is for its lists and writes.
        (_, "until the next address") => 22_000,
        // A hand-over takes milliseconds. If it fails, the next speaker or another node waits for at least a second.
        ("helm-upgrade", _) => 500,
        // The hold time is 9 s. 1 s is for the router's own timers.
        (_, "power cut, Frr without BFD" | "power cut, Bird without BFD") => 10_000,
        // BFD detects a silent peer after 3 x 50 ms. The rest is for the router.
        (_, what) if what.contains("Frr") => 250,
        (_, what) if what.contains("Bird") => 200,
        _ => return None,
    })
}

/// Prints a line of the table. False if the duration exceeds its limit.
fn show(scenario: &str, what: &str, time: Duration) -> Result<bool> {
    let (label, measured) = (format!("{scenario}: {what}"), format!("{time:.1?}"));
    if what == ONLY_WORK {
        figure(&label, &measured);
        return Ok(true);
    }
    let limit = Duration::from_millis(limit(scenario, what).with_context(|| format!("no limit for {what}"))?);
    Ok(row(&label, &measured, &format!("{limit:?}"), time <= limit))
}

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let is_fulfilled = runtime.block_on(measure(&sandbox));
    // Tasks of a failed scenario must not delay the end.
    runtime.shutdown_background();
    Ok(if is_fulfilled? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn measure(sandbox: &Sandbox) -> Result<bool> {
    let records = Path::new(env!("CARGO_TARGET_TMPDIR")).join("failover");
    let mut is_fulfilled = true;
    for plan in [scenarios::main_paths(), scenarios::leaders(), scenarios::routers()] {
        let mut cluster = TestCluster::with_ironlb(sandbox, plan.spec.clone(), plan.values, &records).await?;
        cluster.bfd_ms = 50;
        for scenario in plan.all().filter(|scenario| SCENARIOS.contains(&scenario.name)) {
            let changes = leader_faults::changes(&cluster).await?;
            for (what, time) in runner::run_scenario(&cluster, scenario).await.context(scenario.name)? {
                is_fulfilled &= show(scenario.name, &what, time)?;
            }
            let is_leader_fault = leader_faults::SCENARIOS.iter().any(|fault| fault.name == scenario.name);
            if is_leader_fault || scenario.name == SLOW {
                let (new, expected) = (leader_faults::changes(&cluster).await? - changes, i32::from(is_leader_fault));
                let what = format!("{}: changes of the leader", scenario.name);
                is_fulfilled &= row(&what, &new.to_string(), &expected.to_string(), new == expected);
            }
        }
        cluster.site.down().await?;
    }
    Ok(is_fulfilled)
}
