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
use k8s_openapi::jiff::Timestamp;
use kube::api::{PostParams, WatchEvent, WatchParams};
use kube::{Api, Client};
use serde_json::json;

/// The number for which ironlb is designed.
const SERVICES: usize = 10_000;
/// Number of Services that are deleted and created again.
const CHURN: usize = 1_000;

/// The stream: this number of Services, one after each pause. It takes 100 s.
const STREAM: (usize, Duration) = (2_000, Duration::from_millis(50));

/// The limit of the ratio to the simple loop. Chosen: the controller also decides, and writes Events and the Eip's
/// status. And the speed of a virtual machine can change between the three measurements.
const RATIO_LIMIT: f64 = 2.0;
/// MiB.
const MEMORY_LIMIT: f64 = 60.0;
/// Percent of a core, over a hundred times what an idle controller needs. It catches a loop that never waits and
/// makes no decisions, which takes a whole core on any machine.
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
    // The simple loop has an API server of its own, so that no Services are created between the measurements.
    let (reference_server, client) = server_with_eip(&binary).await?;
    let reference = ServiceGroup::settle(client, "stream", EIP).await?;
    stream(&binary, &reference_server, &reference).await?;
    if std::env::args().any(|argument| argument == "stream") {
        return Ok(true);
    }
    println!("{SERVICES} Services, names of 63 characters, one Eip, a real API server on this machine");
    let (server, client) = server_with_eip(&binary).await?;
    let eips: Api<Eip> = Api::all(client.clone());
    let group = ServiceGroup::settle(client.clone(), "team", EIP).await?;
    group.create(0..SERVICES).await?;
    let eip_writes = EipWrites::follow(eips.clone()).await?;

    let before = simple_loop(&reference).await?;
    let controller = start(&binary, &server, "first")?;
    let took = fill(&controller, &group).await?;
    let mut passed = used(&eips, &eip_writes).await?;
    passed &= idle(&controller, "with 10,000 Services").await?;
    passed &= compare(took, before, simple_loop(&reference).await?);
    drop(reference_server);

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
async fn stream(binary: &Path, server: &ApiServer, group: &ServiceGroup) -> Result<()> {
    let (count, pause) = STREAM;
    let controller = start(binary, server, "stream")?;
    let begun = until(&controller, |m| decisions(m) > 0).await?;
    let before = controller.processor_time()?;
    let mut ticks = tokio::time::interval(pause);
    for number in 0..count {
        ticks.tick().await;
        group.create([number]).await?;
    }
    let written = until(&controller, |m| services_written(m) >= count as u64).await?;
    let used = controller.processor_time()? - before;
    let decisions = decisions(&controller.metrics().await?);
    println!("  a stream of {count} Services: last status after {:.1?}, {decisions} decisions", written - begun);
    controller.stop()?;
    figure("2,000 Services created over 100 s: CPU time of the controller", &format!("{used:.1?}"));
    Ok(())
}

fn start(binary: &Path, server: &ApiServer, name: &str) -> Result<Process> {
    Process::controller(binary, &server.admin(), server.directory(), name)
}

/// The time of a simple loop for as many writes as the controller makes. It writes several times to each Service of the
/// stream, because the API server needs seven times as long to create one.
async fn simple_loop(reference: &ServiceGroup) -> Result<Duration> {
    let mut took = Duration::ZERO;
    for round in (1..).take(SERVICES / STREAM.0) {
        took += reference.repeat_writes(STREAM.0, round).await?;
    }
    println!("  the simple loop: {took:.1?} for {SERVICES} writes");
    Ok(took)
}

/// Waits until each Service has its own address. Returns the time from the first write to the last.
///
/// The times are those in the conditions, because frequent scrapes would slow the controller down.
async fn fill(controller: &Process, group: &ServiceGroup) -> Result<Duration> {
    until(controller, |m| services_written(m) >= SERVICES as u64).await?;
    let shown = group.shown().await?;
    let addresses: BTreeSet<&String> = shown.values().flat_map(|shown| &shown.addresses).collect();
    ensure!(
        shown.len() == SERVICES && addresses.len() == SERVICES,
        "{} addresses for {}",
        addresses.len(),
        shown.len()
    );

    let times: BTreeSet<Timestamp> = shown.values().filter_map(|shown| shown.assigned_at).collect();
    let (first, last) = times.first().zip(times.last()).context("no Service has the time of its address")?;
    let took = last.duration_since(*first).unsigned_abs();
    println!("  the controller: {took:?} for {SERVICES} writes, {:.1?} of CPU time", controller.processor_time()?);
    Ok(took)
}

/// Compares the controller's time with the mean of the simple loop before and after it.
fn compare(took: Duration, before: Duration, after: Duration) -> bool {
    let reference = (before + after) / 2;
    let ratio = took.div_duration_f64(reference);
    row(
        "10,000 Services, first to last write, compared with a simple loop",
        &format!("{ratio:.2} x ({took:?} against {reference:.0?})"),
        &format!("{RATIO_LIMIT} x"),
        ratio <= RATIO_LIMIT,
    )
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

    let decided = decisions(&controller.metrics().await?);
    let (window, cost) = (Duration::from_secs(10), controller.processor_time()?);
    tokio::time::sleep(window).await;
    let share = (controller.processor_time()? - cost).as_secs_f64() / window.as_secs_f64() * 100.0;
    let Memory { now, peak: most } = controller.memory()?;
    let decided = decisions(&controller.metrics().await?) - decided;

    let mut passed = row(&format!("decisions while idle, {when}"), &decided.to_string(), "0", decided == 0);
    let measured = format!("{share:.1} % of a core");
    passed &= row(&format!("CPU while idle, {when}"), &measured, &format!("{IDLE_LIMIT} %"), share <= IDLE_LIMIT);
    let memory = format!("{now:.0} MiB, at most {most:.0}");
    passed &= row(&format!("memory {when}"), &memory, &format!("{MEMORY_LIMIT} MiB"), now <= MEMORY_LIMIT);
    Ok(passed)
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
    let decided = until(&controller, |m| decisions(m) > 0).await?;
    let quiet = idle(&controller, "after a restart").await?;
    let written = writes(&controller.metrics().await?);
    controller.stop()?;
    let measured = format!("{written} (decides after {:.1?})", decided - begun);
    Ok(row("restart with 10,000 Services: writes", &measured, "0", written == 0) && quiet)
}

fn decisions(metrics: &Metrics) -> u64 {
    metrics.sum("ironlb_controller_decision_seconds_count", &[])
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
        // With addresses, the page has megabytes. Frequent scrapes would take CPU time from the writes.
        let is_large = metrics.is_some_and(|metrics| services_written(&metrics) > 0);
        let pause = Duration::from_millis(if is_large { 3000 } else { 50 });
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
