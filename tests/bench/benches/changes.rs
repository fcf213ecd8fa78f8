//! The CPU time, the decisions and the plans that one change costs a speaker, with three speakers and 1,000 announced
//! Services. The benchmark `decisions` limits the instructions of a move.
//!
//! `cargo bench -p ironlb-bench --bench changes -- layer2`, as root; or with `bgp`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_bench::{Change, Incident, ManyNodes, Process, figure, row};
use ironlb_lab::{Lifetime, Sandbox, sandbox};

const SERVICES: usize = 1000;

/// The number of changes of each kind, and the time between two. Chosen: the kernel counts CPU time in steps of 10 ms,
/// and a speaker handles each of these changes alone.
const CHANGES: u8 = 60;
const INTERVAL: Duration = Duration::from_millis(500);

/// The changes that move no address, and so need no decision about all Services.
const SMALL_CHANGES: [(Change, &str); 2] =
    [(Change::InternalPod, "a pod of a ClusterIP Service"), (Change::RolloutStep, "a step of a rollout")];

/// The decisions and the plans, each with its limit for one moved address. Measured in Layer 2: 2.7 and 2.5.
const PASSES: [(&str, &str, f64); 2] = [
    ("decisions", "ironlb_speaker_decisions_total", 3.5),
    ("plans of the rules", "ironlb_speaker_rule_plans_total", 3.0),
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
    let what = |name: &str| format!("a speaker's CPU time for {name}, 1,000 Services, {protocol}");
    let passes_before = passes(&cluster).await?;
    let moved = cost_of_one(&cluster, Change::MovedAddress, &at_rest).await?;
    figure(&what("a moved address"), &format!("{moved:.1?}"));

    let mut passed = true;
    for (((name, _, limit), now), before) in PASSES.into_iter().zip(passes(&cluster).await?).zip(passes_before) {
        let count = (now - before) as f64 / f64::from(CHANGES);
        let what = format!("a speaker's {name} for a moved address, {protocol}");
        passed &= row(&what, &format!("{count:.1}"), &format!("1 to {limit}"), (1.0..=limit).contains(&count));
    }
    for (change, name) in SMALL_CHANGES {
        let time = cost_of_one(&cluster, change, &at_rest).await?;
        figure(&what(name), &format!("{time:.1?}"));
    }
    Ok(passed)
}

/// The counts of [`PASSES`] on n1, which gains or loses the address in each move.
async fn passes(cluster: &ManyNodes) -> Result<[u64; 2]> {
    let metrics = cluster.site.speakers().next().context("the speaker of n1")?.metrics().await?;
    Ok(PASSES.map(|(_, metric, _)| metrics.sum(metric, &[])))
}

/// The CPU time that one change adds for the busiest speaker.
async fn cost_of_one(cluster: &ManyNodes, change: Change, at_rest: &[Duration]) -> Result<Duration> {
    let used = cost(cluster, Some(change)).await?;
    let most = used.iter().zip(at_rest).map(|(used, at_rest)| used.saturating_sub(*at_rest)).max();
    Ok(most.unwrap_or_default() / u32::from(CHANGES))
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
