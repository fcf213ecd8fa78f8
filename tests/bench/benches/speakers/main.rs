//! How long clients wait when a node fails, and what a speaker costs.
//!
//! `cargo bench -p ironlb-bench --bench speakers`, as root. With names after `--`, only these parts run: `flood`,
//! `idle`, `power`, `killed`, `new`, `memory`, `busy`.

mod flood;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ironlb_bench::failover::{SETTLING_TIME, answered, power_cut, vips};
use ironlb_bench::{Process, Site, row, service};
use ironlb_lab::arp;
use ironlb_lab::netns::NIC;
use ironlb_lab::probe::Failure;
use ironlb_lab::{Lifetime, PATIENCE, Sandbox, sandbox, wait_for};
use serde_json::json;

/// The most nodes of a measurement. The two hosts after them are clients.
const NODES: u8 = 10;

/// How often each fault is repeated. The table has the worst result.
const REPEATS: usize = 20;

/// The limits. Timers set these times: three hellos, the wait for a restart, and the probes for a new vip.
const OUTAGE: Duration = Duration::from_millis(500);
const NEW_ASKERS: Duration = Duration::from_millis(2500);
const FIRST_ANSWER_AFTER_PROBE: Duration = Duration::from_millis(1300);
/// The limit for the median with `conflictDetection: Warn`. Chosen: half of the probe, for which a vip must not wait.
const FIRST_ANSWER_WITH_WARN: Duration = Duration::from_millis(500);
/// The number of Services, and the limit in MiB. Each limit is a tenth above the measured value, because runs differ by
/// a few MiB.
const MEMORY: [(usize, f64); 2] = [(1_000, 30.0), (10_000, 81.0)];

/// The wake-ups of an idle speaker in a second, with three nodes. Chosen: a tenth above the measured value.
const WAKE_UPS: u64 = 26;

/// A speaker announces at most this number of vips in a second (`--announce-rate`).
const PACE: u32 = 500;

/// When a kubelet starts a killed speaker again. Chosen: a kubelet looks at its containers once a second.
const RESTART: Duration = Duration::from_secs(1);

/// How long all cores are busy.
const BUSY_TIME: Duration = Duration::from_mins(10);

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(measure(&sandbox));
    // Tasks of a part that failed must not delay the end.
    runtime.shutdown_background();
    Ok(if outcome? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// True if the user named this part, or no part.
fn is_wanted(part: &str) -> bool {
    let mut named = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).peekable();
    named.peek().is_none() || named.any(|name| name == part)
}

async fn measure(sandbox: &Sandbox) -> Result<bool> {
    println!("Layer 2: hosts with a speaker and a web server, and a real API server. Run this on an idle machine.");
    let mut site = Site::start(sandbox, NODES, &[]).await?;
    let eip = |name: &str, address: &str, detection: &str| {
        json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "Eip", "metadata": {"name": name},
               "spec": {"address": address, "protocol": "layer2", "layer2": {"conflictDetection": detection}}})
    };
    site.apply(&[
        eip("ipv4", "192.168.0.100-192.168.0.149", "Enforce"),
        eip("ipv6", "fd00::1:0/120", "Enforce"),
        eip("warning", "192.168.0.150-192.168.0.199", "Warn"),
        eip("many", "172.20.64.0/18", "Disabled"),
    ])?;
    let ten = (0..5).flat_map(|n| {
        [service(&format!("four-{n}"), "ipv4", &["IPv4"], None), service(&format!("six-{n}"), "ipv6", &["IPv6"], None)]
            .concat()
    });
    site.apply(&ten.collect::<Vec<_>>())?;
    let mut passed = true;
    for nodes in [2, 3, NODES] {
        for number in 1..=nodes {
            if site.speakers().count() < number.into() {
                site.add_node(number)?;
            }
        }
        site.all_hear_each_other().await?;
        tokio::time::sleep(SETTLING_TIME).await;
        let vips = vips(&site).await?;
        if nodes == 2 && is_wanted("flood") {
            passed &= flood::floods(&mut site, &vips).await?;
        }
        if nodes == 3 && is_wanted("idle") {
            passed &= idle_minute(&site).await?;
        }
        for has_api_server in [true, false].into_iter().filter(|_| is_wanted("power")) {
            let mut outages = Vec::new();
            for _ in 0..REPEATS {
                outages.push(power_cut(&mut site, &vips, has_api_server).await?);
            }
            let api_server = if has_api_server { "" } else { ", API server down" };
            passed &= worst(&format!("power cut, {nodes} nodes{api_server}: outage"), outages, OUTAGE);
        }
    }
    if is_wanted("killed") {
        passed &= killed_speakers(&mut site, true).await?;
        passed &= killed_speakers(&mut site, false).await?;
    }
    if is_wanted("new") {
        let what = "Service created to first ARP answer";
        let times = new_services(&site, "warning", 150).await?;
        passed &= median(&format!("{what}, with Warn"), times, FIRST_ANSWER_WITH_WARN);
        let times = new_services(&site, "ipv4", 110).await?;
        passed &= worst(&format!("{what}, with Enforce"), times, FIRST_ANSWER_AFTER_PROBE);
    }
    if is_wanted("busy") {
        passed &= busy_cores(&site).await?;
    }
    if is_wanted("memory") {
        passed &= memory_and_many_vips(&mut site).await?;
    }
    Ok(passed)
}

/// Prints all results, and a row whose limit is for the worst.
fn worst(what: &str, results: Vec<Duration>, limit: Duration) -> bool {
    let summary = summarize(what, results);
    row(what, &summary.text, &format!("{limit:?}"), summary.worst <= limit)
}

/// Prints all results, and a row whose limit is for the median.
fn median(what: &str, results: Vec<Duration>, limit: Duration) -> bool {
    let summary = summarize(what, results);
    row(what, &summary.text, &format!("median {limit:?}"), summary.median <= limit)
}

struct Summary {
    median: Duration,
    worst: Duration,
    /// Both, for the table.
    text: String,
}

/// Prints all results.
fn summarize(what: &str, mut results: Vec<Duration>) -> Summary {
    results.sort_unstable();
    println!("  {what}: {results:.0?}");
    let (median, worst) = (results[results.len() / 2], results[results.len() - 1]);
    Summary { median, worst, text: format!("{}ms (median {}ms)", worst.as_millis(), median.as_millis()) }
}

/// Counts the wake-ups of each speaker, because most of its CPU time at rest goes into waking up.
async fn idle_minute(site: &Site) -> Result<bool> {
    // A hello that was late during the start keeps its speaker out of step for a minute.
    tokio::time::sleep(Duration::from_secs(70)).await;
    let counts = || site.speakers().map(Process::wake_ups).collect::<Result<Vec<u64>>>();
    let before = counts()?;
    tokio::time::sleep(Duration::from_mins(1)).await;
    let most = counts()?.iter().zip(before).map(|(now, before)| now.saturating_sub(before) / 60).max().unwrap_or(0);
    Ok(row("wake-ups of an idle speaker, 3 nodes", &format!("{most}/s"), &format!("{WAKE_UPS}/s"), most <= WAKE_UPS))
}

/// Asks the LAN for a vip until a node answers.
fn first_answer(site: &Site, vip: Ipv4Addr) -> Result<Duration> {
    let begun = Instant::now();
    // The replies do not reach the kernel of the client whose connections are measured.
    Ok(arp::first_reply(&site.host(NODES + 2), NIC, vip, PATIENCE)? - begun)
}

/// Kills speakers. Their nodes go on, so clients that know the node notice nothing. A kubelet starts the speaker again
/// after a second. If it does not, another node takes the vip over.
async fn killed_speakers(site: &mut Site, is_restarted: bool) -> Result<bool> {
    let vips = vips(site).await?;
    let vip =
        vips.iter().find_map(|vip| if let IpAddr::V4(vip) = vip { Some(*vip) } else { None }).context("an IPv4 vip")?;
    let (mut answers, mut failures) = (Vec::new(), BTreeMap::new());
    for _ in 0..REPEATS {
        let probes = [site.probe(vip.into())?];
        let owner = answered(&probes, 0).await?.into_values().next().context("an owner")?;
        site.kill_speaker(owner);
        let killed = Instant::now();
        if is_restarted {
            tokio::time::sleep(RESTART).await;
            site.start_speaker(owner)?;
        }
        first_answer(site, vip)?;
        answers.push(killed.elapsed());
        if !is_restarted {
            answered(&probes, owner).await?;
            site.start_speaker(owner)?;
        }
        site.all_hear_each_other().await?;
        let [probe] = probes;
        for (failure, count) in probe.stop()?.by_failure() {
            // The new owner does not know the connection that is open at the failover.
            let allowed = usize::from(!is_restarted && failure == Failure::Broken);
            *failures.entry(failure).or_insert(0) += count.saturating_sub(allowed);
        }
    }
    let what = if is_restarted { "speaker killed and restarted" } else { "speaker killed for good" };
    println!("  {what}: failed connections: {failures:?}");
    let failed: usize = failures.into_values().sum();
    let is_quick = worst(&format!("{what}: answer to new askers"), answers, NEW_ASKERS);
    Ok(row(&format!("{what}: failed connections of known clients"), &failed.to_string(), "0", failed == 0) && is_quick)
}

/// Creates Services and measures the time until their vips are answered.
async fn new_services(site: &Site, eip: &str, first: u8) -> Result<Vec<Duration>> {
    let mut times = Vec::new();
    for number in (first..).take(REPEATS) {
        let vip = Ipv4Addr::new(192, 168, 0, number);
        let objects = service(&format!("new-{number}"), eip, &["IPv4"], Some(&vip.to_string()));
        let (new, endpoints) = objects.split_first().context("a Service")?;
        site.apply(endpoints)?;
        let client = site.server.client().await?;
        let services = kube::Api::<k8s_openapi::api::core::v1::Service>::namespaced(client, "default");
        services.create(&kube::api::PostParams::default(), &serde_json::from_value(new.clone())?).await?;
        times.push(first_answer(site, vip)?);
    }
    Ok(times)
}

/// Creates 1,000 and 10,000 Services for one node. With the first 1,000, the power of this node is cut.
async fn memory_and_many_vips(site: &mut Site) -> Result<bool> {
    let mut passed = true;
    let mut created = 0;
    for (count, limit) in MEMORY {
        // The API server needs the cores to create Services. So there are no speakers meanwhile.
        let running: Vec<u8> = site.running().collect();
        for number in running {
            site.cut_power(number)?;
        }
        let new = (created..count).flat_map(|number| service(&format!("many-{number:05}"), "many", &["IPv4"], None));
        site.create(new.collect()).await?;
        created = count;
        site.power_on(1).await?;
        let all = count as u64;
        wait_for(PATIENCE, "an answer for all vips", || async {
            Ok((site.sum("ironlb_speaker_addresses_answered", &[]).await? >= all).then_some(()))
        })
        .await?;
        wait_for_last_write(site).await?;
        let mut memory: f64 = 0.0;
        for speaker in site.speakers() {
            memory = memory.max(speaker.memory()?.now);
        }
        passed &= row(
            &format!("memory of a speaker with {count} Services"),
            &format!("{memory:.0} MiB"),
            &format!("{limit} MiB"),
            memory <= limit,
        );
        if created == MEMORY[0].0 {
            passed &= many_vips(site).await?;
        }
    }
    Ok(passed)
}

/// While the controller writes statuses, a speaker holds several versions of the Services.
async fn wait_for_last_write(site: &Site) -> Result<()> {
    let writes = async || anyhow::Ok(site.controller.metrics().await?.sum("ironlb_controller_writes_total", &[]));
    wait_for(PATIENCE, "the end of the controller's writes", || async {
        let before = writes().await?;
        tokio::time::sleep(Duration::from_secs(10)).await;
        Ok((writes().await? == before).then_some(()))
    })
    .await
}

/// Cuts the power of a node with 1,000 vips. One other node is there.
async fn many_vips(site: &mut Site) -> Result<bool> {
    site.power_on(2).await?;
    let many =
        site.server.kubectl(&["get", "services", "-o=jsonpath={.items[*].status.loadBalancer.ingress[*].ip}"])?;
    let many: Vec<IpAddr> =
        many.split_whitespace().filter(|vip| vip.starts_with("172.")).map(str::parse).collect::<Result<_, _>>()?;
    let some: Vec<IpAddr> = many.iter().step_by(many.len() / 10).copied().collect();
    let outage = power_cut(site, &some, true).await?;
    let limit = OUTAGE + Duration::from_secs(1) * u32::try_from(many.len())? / PACE;
    Ok(worst("power cut, 1,000 vips on the node, one survivor: outage", vec![outage], limit))
}

/// Keeps all cores busy. No vip may move.
async fn busy_cores(site: &Site) -> Result<bool> {
    let gained = ["notice=\"Gained\""];
    let before = site.sum("ironlb_speaker_membership_notices_total", &gained).await?;
    let cores = std::thread::available_parallelism()?.get();
    let mut loops = (0..cores)
        .map(|_| Command::new("sh").args(["-c", "while :; do :; done"]).spawn())
        .collect::<Result<Vec<_>, _>>()?;
    tokio::time::sleep(BUSY_TIME).await;
    for endless in &mut loops {
        endless.kill()?;
        endless.wait()?;
    }
    let moved = site.sum("ironlb_speaker_membership_notices_total", &gained).await? - before;
    Ok(row("vips moved in 10 min with every core busy", &moved.to_string(), "0", moved == 0))
}
