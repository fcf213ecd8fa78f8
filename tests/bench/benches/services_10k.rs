//! 10,000 Services with a real etcd and API server. Measures the time until each Service has its address, compared with
//! a simple loop that writes as many statuses. Also measures the cost of an idle controller, and whether new and
//! deleted Services change others.
//!
//! Before that, it measures the CPU time for a steady stream of new Services. With the argument `stream`, it measures
//! only this.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use ironlb_api::Eip;
use ironlb_apiserver::ApiServer;
use ironlb_bench::{Metrics, Process, ServiceGroup, figure, row};
use ironlb_lab::usage::Memory;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{PostParams, WatchEvent, WatchParams};
use kube::{Api, Client};
use serde_json::json;

/// The number for which ironlb is designed.
const SERVICES: usize = 10_000;
/// Number of Services that are deleted and created again.
const CHURN: usize = 1_000;
/// Number of Services to which the simple loop writes, several times.
const REFERENCE: usize = 2_000;
/// Numbers of parallel requests. The simple loop uses the fastest.
const TRIED: [usize; 4] = [8, 16, 32, 64];

/// The stream: this number of Services, one after each pause. It takes 100 s.
const STREAM: (usize, Duration) = (2_000, Duration::from_millis(50));

/// The limit of the ratio to the simple loop. Chosen: the two run a minute apart, and the speed of a virtual machine
/// can change by a factor of two.
const RATIO_LIMIT: f64 = 2.5;
/// MiB.
const MEMORY_LIMIT: f64 = 60.0;
/// Percent of a core, over a hundred times what an idle controller needs. It only catches a loop that never waits,
/// which takes a whole core on any machine.
const IDLE_LIMIT: f64 = 50.0;

/// The limits of `status.used`.
const USED_ENTRIES: usize = 20_000;
const USED_BYTES: usize = 768 * 1024;
/// At most one write a second for this number of bytes.
const EIP_BYTES_PER_SECOND: usize = 64 * 1024;

/// Time limit for each step. Chosen: longer than any step takes on a busy machine.
const PATIENCE: Duration = Duration::from_mins(5);

const EIP: &str = "pool";

#[tokio::main]
async fn main() -> ExitCode {
    match run().await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error:?}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<bool> {
    let binary =
        PathBuf::from(std::env::var_os("IRONLB_BINARY").context("IRONLB_BINARY, the program that is measured")?);
    stream(&binary).await?;
    if std::env::args().any(|argument| argument == "stream") {
        return Ok(true);
    }
    println!("{SERVICES} Services, names of 63 characters, one Eip, a real API server on this machine");
    let (server, client) = server_with_eip(&binary).await?;
    let reference = reference(&client).await?;

    let eips: Api<Eip> = Api::all(client.clone());
    let group = ServiceGroup::settle(client.clone(), "team", EIP).await?;
    group.create(0..SERVICES).await?;
    let eip_writes = EipWrites::follow(eips.clone()).await?;

    let controller = start(&binary, &server, "first")?;
    let mut passed = fill(&controller, &group, reference).await?;
    passed &= used(&eips, &eip_writes).await?;
    passed &= idle(&controller, "with 10,000 Services").await?;
    passed &= replace_services(&controller, &group).await?;
    // The Eip's status must be complete now, or the next controller would write it.
    passed &= idle(&controller, "after that").await?;
    controller.stop()?;
    passed &= eip_writes.row();
    passed &= start_again(&binary, &server).await?;
    Ok(passed)
}

async fn server_with_eip(binary: &Path) -> Result<(ApiServer, Client)> {
    let server = ApiServer::start(&[]).await?;
    let client = server.client().await?;
    let applied = Command::new(binary).args(["crds", "apply", "--kubeconfig"]).arg(server.admin()).output()?;
    ensure!(applied.status.success(), "crds apply: {}", String::from_utf8_lossy(&applied.stderr));
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let namespace = serde_json::from_value(json!({"metadata": {"name": "ironlb-system"}}))?;
    namespaces.create(&PostParams::default(), &namespace).await?;
    let eip = json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "Eip", "metadata": {"name": EIP},
                     "spec": {"address": "10.0.0.0/16", "protocol": "layer2", "interface": "eth0"}});
    Api::<Eip>::all(client.clone()).create(&PostParams::default(), &serde_json::from_value(eip)?).await?;
    Ok((server, client))
}

/// Measures the controller's CPU time while Services are created one by one.
async fn stream(binary: &Path) -> Result<()> {
    let (count, pause) = STREAM;
    let (server, client) = server_with_eip(binary).await?;
    let group = ServiceGroup::settle(client, "stream", EIP).await?;
    let controller = start(binary, &server, "stream")?;
    let begun = until(&controller, |m| m.sum("ironlb_controller_decision_seconds_count", &[]) > 0).await?;
    let before = controller.processor_time()?;
    let mut ticks = tokio::time::interval(pause);
    for number in 0..count {
        ticks.tick().await;
        group.create([number]).await?;
    }
    let written = until(&controller, |m| services_written(m) >= count as u64).await?;
    let used = controller.processor_time()? - before;
    let decisions = controller.metrics().await?.sum("ironlb_controller_decision_seconds_count", &[]);
    println!("  a stream of {count} Services: last status after {:.1?}, {decisions} decisions", written - begun);
    controller.stop()?;
    figure("2,000 Services created over 100 s: CPU time of the controller", &format!("{used:.1?}"));
    Ok(())
}

fn start(binary: &Path, server: &ApiServer, name: &str) -> Result<Process> {
    Process::controller(binary, &server.admin(), server.directory(), name)
}

/// The time of a simple loop for the same number of status writes, with the best number of parallel requests. It writes
/// several times to fewer Services, because the API server needs seven times as long to create one.
async fn reference(client: &Client) -> Result<Duration> {
    let group = ServiceGroup::settle(client.clone(), "reference", EIP).await?;
    let mut services = group.create(0..REFERENCE).await?;
    let mut best = (Duration::MAX, 0);
    for (trial, at_once) in services.chunks_mut(REFERENCE / TRIED.len()).zip(TRIED) {
        let took = group.write_statuses(trial, at_once, 0).await?;
        println!("  the simple loop, {at_once:>2} at once: {:>6.0} writes a second", rate(trial.len(), took));
        best = best.min((took, at_once));
    }
    let mut all = Duration::ZERO;
    for round in 1..=SERVICES / REFERENCE {
        all += group.write_statuses(&mut services, best.1, round).await?;
    }
    println!(
        "  the simple loop, {} at once: {:>6.0} writes a second, {all:.1?} for {SERVICES}",
        best.1,
        rate(SERVICES, all)
    );
    println!("  one of its Services has {} bytes now", group.size_of(0).await?);
    group.delete(0..REFERENCE).await?;
    Ok(all)
}

/// Measures the time from the start until the last status is written.
async fn fill(controller: &Process, group: &ServiceGroup, reference: Duration) -> Result<bool> {
    let started = Instant::now();
    let leading = until(controller, |m| m.sum("ironlb_controller_leading", &[]) == 1).await?;
    let written = until(controller, |m| services_written(m) >= SERVICES as u64).await?;
    let shown = group.shown().await?;
    let addresses: BTreeSet<&String> = shown.values().flat_map(|shown| &shown.addresses).collect();
    ensure!(
        shown.len() == SERVICES && addresses.len() == SERVICES,
        "{} addresses for {}",
        addresses.len(),
        shown.len()
    );
    println!(
        "  controller: leads after {:.1?}, last status after {:.1?}, {:.1?} of CPU time; one of its Services has {} bytes now",
        leading - started,
        written - started,
        controller.processor_time()?,
        group.size_of(0).await?
    );
    let took = written - leading;
    let times = took.as_secs_f64() / reference.as_secs_f64();
    let measured = format!("{times:.2} x ({took:.1?})");
    Ok(row(
        "10,000 Services, leadership to last status, compared with a simple loop",
        &measured,
        &format!("{RATIO_LIMIT} x"),
        times <= RATIO_LIMIT,
    ))
}

/// Checks the size of the Eip's status when it is complete.
async fn used(eips: &Api<Eip>, writes: &EipWrites) -> Result<bool> {
    let begun = Instant::now();
    let full = i64::try_from(SERVICES)?;
    let status = loop {
        let status = eips.get(EIP).await?.status.unwrap_or_default();
        if status.usage == Some(full) {
            break status;
        }
        ensure!(begun.elapsed() < PATIENCE, "the Eip shows {:?} of {SERVICES}", status.usage);
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    let used = status.used.unwrap_or_default();
    let bytes = used_bytes(&used);
    println!("  the Eip shows all after {:.1?}, in {} writes", begun.elapsed(), writes.count());
    let passed = used.len() <= USED_ENTRIES && bytes <= USED_BYTES;
    Ok(row("Eip status.used", &format!("{} entries, {} KiB", used.len(), bytes / 1024), "20,000, 768 KiB", passed))
}

/// Measures an idle controller.
async fn idle(controller: &Process, when: &str) -> Result<bool> {
    // The controller may still send Events. The last write of the Eip's status may wait, up to 12 s for the largest.
    let mut before = writes(&controller.metrics().await?);
    let begun = Instant::now();
    while begun.elapsed() < PATIENCE {
        let cost = controller.processor_time()?;
        tokio::time::sleep(Duration::from_secs(13)).await;
        let now = writes(&controller.metrics().await?);
        if now == before && controller.processor_time()? - cost < Duration::from_millis(300) {
            break;
        }
        ensure!(now == before || begun.elapsed() < PATIENCE, "the controller still writes after {PATIENCE:?}");
        before = now;
    }
    let (window, cost) = (Duration::from_secs(10), controller.processor_time()?);
    tokio::time::sleep(window).await;
    let share = (controller.processor_time()? - cost).as_secs_f64() / window.as_secs_f64() * 100.0;
    let Memory { now, peak: most } = controller.memory()?;
    let measured = format!("{share:.1} % of a core");
    let waits = row(&format!("CPU while idle, {when}"), &measured, &format!("{IDLE_LIMIT} %"), share <= IDLE_LIMIT);
    let memory = format!("{now:.0} MiB, at most {most:.0}");
    Ok(row(&format!("memory {when}"), &memory, &format!("{MEMORY_LIMIT} MiB"), now <= MEMORY_LIMIT) && waits)
}

/// Deletes a tenth of the Services and creates them again with the same names.
async fn replace_services(controller: &Process, group: &ServiceGroup) -> Result<bool> {
    let numbers = || (0..SERVICES).step_by(SERVICES / CHURN);
    let mut before = group.shown().await?;
    let written = services_written(&controller.metrics().await?);
    let begun = Instant::now();
    group.delete(numbers()).await?;
    group.create(numbers()).await?;
    let made = begun.elapsed();
    until(controller, |m| services_written(m) >= written + CHURN as u64).await?;
    let took = begun.elapsed();
    let mut after = group.shown().await?;
    for number in numbers() {
        before.remove(&ServiceGroup::name(number));
        let shown = after.remove(&ServiceGroup::name(number)).context("a Service that was created again")?;
        ensure!(shown.addresses.len() == 1, "{} has {:?}", ServiceGroup::name(number), shown.addresses);
    }
    let changed = before.iter().filter(|(name, shown)| after.get(*name) != Some(shown)).count();
    let measured = format!("{changed} ({took:.1?}, {made:.1?} to create)");
    Ok(row("1,000 of them deleted and created again: others changed", &measured, "0", changed == 0))
}

/// After a restart the controller has nothing to write.
async fn start_again(binary: &Path, server: &ApiServer) -> Result<bool> {
    let controller = start(binary, server, "second")?;
    let begun = Instant::now();
    let decided = until(&controller, |m| m.sum("ironlb_controller_decision_seconds_count", &[]) > 0).await?;
    let quiet = idle(&controller, "after a restart").await?;
    let written = writes(&controller.metrics().await?);
    controller.stop()?;
    let measured = format!("{written} (decides after {:.1?})", decided - begun);
    Ok(row("restart with 10,000 Services: writes", &measured, "0", written == 0) && quiet)
}

fn services_written(metrics: &Metrics) -> u64 {
    metrics.sum("ironlb_controller_writes_total", &["action=\"PatchService\"", "outcome=\"Written\""])
}

fn writes(metrics: &Metrics) -> u64 {
    metrics.sum("ironlb_controller_writes_total", &[])
}

/// Waits until the controller's metrics pass `check`, and returns the time.
async fn until(controller: &Process, check: impl Fn(&Metrics) -> bool) -> Result<Instant> {
    let begun = Instant::now();
    loop {
        let metrics = controller.metrics().await.ok();
        if metrics.as_ref().is_some_and(&check) {
            return Ok(Instant::now());
        }
        // With addresses, the page has megabytes. Frequent scrapes would take CPU time that the simple loop could use.
        let is_large = metrics.is_some_and(|metrics| services_written(&metrics) > 0);
        let pause = Duration::from_millis(if is_large { 500 } else { 50 });
        ensure!(
            begun.elapsed() < PATIENCE,
            "no result after {PATIENCE:?}; end of the controller's log: {}",
            controller.log_end()
        );
        tokio::time::sleep(pause).await;
    }
}

fn used_bytes(used: &std::collections::BTreeMap<String, String>) -> usize {
    // Quotes, colon and comma.
    used.iter().map(|(address, holders)| address.len() + holders.len() + 6).sum()
}

#[expect(clippy::cast_precision_loss, reason = "some thousands")]
fn rate(count: usize, took: Duration) -> f64 {
    count as f64 / took.as_secs_f64()
}

/// The writes of the Eip's status, from a watch: their times and the size of `used`.
#[derive(Debug, Clone, Default)]
struct EipWrites(Arc<Mutex<Vec<(Instant, usize)>>>);

impl EipWrites {
    async fn follow(eips: Api<Eip>) -> Result<Self> {
        let writes = Self::default();
        let seen = writes.clone();
        let mut version = eips.get(EIP).await?.metadata.resource_version.unwrap_or_default();
        tokio::spawn(async move {
            loop {
                let Ok(stream) = eips.watch(&WatchParams::default(), &version).await else { continue };
                let mut stream = std::pin::pin!(stream);
                while let Some(Ok(event)) = stream.next().await {
                    if let WatchEvent::Modified(eip) = event {
                        version = eip.metadata.resource_version.clone().unwrap_or_default();
                        let used = eip.status.and_then(|status| status.used).unwrap_or_default();
                        seen.writes().push((Instant::now(), used_bytes(&used)));
                    }
                }
            }
        });
        Ok(writes)
    }

    fn writes(&self) -> std::sync::MutexGuard<'_, Vec<(Instant, usize)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self) -> usize {
        self.writes().len()
    }

    /// True if all writes together took as long as their sizes require. Single ones do not count, because a busy watch
    /// may deliver them late.
    fn row(&self) -> bool {
        let writes = self.writes().clone();
        let (Some(first), Some(last)) = (writes.first(), writes.last()) else { return false };
        let but_last = &writes[..writes.len() - 1];
        let wanted: usize = but_last.iter().map(|(_, bytes)| bytes.div_ceil(EIP_BYTES_PER_SECOND).max(1)).sum();
        let (took, wanted) = ((last.0 - first.0).as_secs_f64(), Duration::from_secs(wanted as u64).as_secs_f64());
        let measured = format!("{} in {took:.1} s", writes.len());
        row(
            "writes of the Eip's status, at most one a second for each 64 KiB",
            &measured,
            &format!("{wanted:.0} s"),
            took >= wanted * 0.9,
        )
    }
}
