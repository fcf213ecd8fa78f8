//! The CPU time that one change costs a speaker, with three speakers and 1,000 announced Services.
//!
//! `cargo bench -p ironlb-bench --bench changes -- layer2`, as root; or with `bgp`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_bench::{Change, Incident, ManyNodes, Process, row};
use ironlb_lab::{Lifetime, Sandbox, sandbox};

const SERVICES: usize = 1000;

/// The number of changes of each kind, and the time between two. Chosen: the kernel counts CPU time in steps of 10 ms,
/// and a speaker handles each of these changes alone.
const CHANGES: u8 = 60;
const INTERVAL: Duration = Duration::from_millis(500);

/// Each with its limit in milliseconds. The first two limits are 1 ms above our aims of 1 and 2 ms, because
/// the hellos make each row vary by that much. A moved address needs a decision about all Services, and its limit only
/// catches a regression.
const ROWS: [(Change, &str, f64); 3] = [
    (Change::InternalPod, "a pod of a ClusterIP Service", 2.0),
    (Change::RolloutStep, "a step of a rollout", 3.0),
    (Change::MovedAddress, "a moved address", 80.0),
];

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    let protocol = std::env::args().skip(1).find(|argument| !argument.starts_with('-')).context("layer2 or bgp")?;
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(measure(&sandbox, protocol));
    runtime.shutdown_background();
    Ok(if outcome? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn measure(sandbox: &Sandbox, protocol: String) -> Result<bool> {
    let mut cluster = ManyNodes::prepare(sandbox, 3, vec![protocol.clone()]).await?;
    cluster.measure(Incident::CommonStart).await?;
    let before = cpu_times(&cluster)?;
    cluster.add_changing_services(SERVICES).await?;
    println!("  {SERVICES} new Services: {:.1?}", since(&before, &cluster)?);

    let at_rest = cost(&cluster, None).await?;
    let mut passed = true;
    for (change, name, limit) in ROWS {
        let used = cost(&cluster, Some(change)).await?;
        let most =
            used.iter().zip(&at_rest).map(|(used, at_rest)| used.saturating_sub(*at_rest)).max().unwrap_or_default();
        let each = most.as_secs_f64() * 1000.0 / f64::from(CHANGES);
        let what = format!("a speaker's CPU time for {name}, 1,000 Services, {protocol}");
        passed &= row(&what, &format!("{each:.1} ms"), &format!("{limit} ms"), each <= limit);
    }
    Ok(passed)
}

/// The CPU time of each speaker for all changes of one kind, or for the same time at rest.
async fn cost(cluster: &ManyNodes, change: Option<Change>) -> Result<Vec<Duration>> {
    let client = cluster.site.server.client().await?;
    let before = cpu_times(cluster)?;
    let mut ticks = tokio::time::interval(INTERVAL);
    for number in 1..=CHANGES {
        ticks.tick().await;
        if let Some(change) = change {
            change.make(&client, number).await?;
        }
    }
    // The kept snapshot is written up to 5 s later.
    tokio::time::sleep(Duration::from_secs(6)).await;
    since(&before, cluster)
}

fn cpu_times(cluster: &ManyNodes) -> Result<Vec<Duration>> {
    cluster.site.speakers().map(Process::processor_time).collect()
}

fn since(before: &[Duration], cluster: &ManyNodes) -> Result<Vec<Duration>> {
    Ok(cpu_times(cluster)?.into_iter().zip(before).map(|(now, before)| now.saturating_sub(*before)).collect())
}
