//! `make chaos` injects random faults into a site while clients use TCP and UDP, and checks three promises.
//!
//! Clients are served again within the limits in [`plan`]. While a controller can write, `Announced` follows what
//! clients see within a minute. Open connections survive planned moves and upgrades, and hang only if their pod is
//! gone.
//!
//! A run has rounds of one to three faults. After each round, every node must announce again.
//!
//! The environment has the options: `MINUTES`, `SEED`, `ROUND` and `ONLY` (`tests/lab/README.md`). The seed decides the
//! faults and their times. It does not decide what the site does.

mod judge;
mod plan;
mod site;

use std::cell::RefCell;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use futures::future::{join_all, try_join_all};
use ironlb_e2e::fabric::Protection;
use ironlb_e2e::long_connection::{Broken, BusyConnections};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release::{self, NAMESPACE};
use ironlb_lab::probe::{Failure, Probe};
use ironlb_lab::{Lifetime, Node, PATIENCE, Sandbox, sandbox, wait_for};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use tokio::time::{sleep, sleep_until, timeout};

use crate::judge::{Seen, Shown};
use crate::plan::{Fault, Kind, SERVICES, Scope};
use crate::site::Client;

fn main() -> Result<ExitCode> {
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let seed = number("SEED")?.unwrap_or_else(|| fastrand::u64(..1_000_000));
    let runtime = tokio::runtime::Runtime::new()?;
    let broken = runtime.block_on(run(&sandbox, seed));
    // Commands that still wait must not delay the end.
    runtime.shutdown_background();
    let broken = broken.with_context(|| format!("SEED={seed}"))?;
    if broken.is_empty() {
        println!("\nSEED={seed}: all promises held");
        return Ok(ExitCode::SUCCESS);
    }
    println!("\nSEED={seed}: a promise was broken in the rounds {broken:?}; ROUND=number repeats one");
    Ok(ExitCode::FAILURE)
}

fn option(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn number(name: &str) -> Result<Option<u64>> {
    option(name).map(|value| value.parse()).transpose().with_context(|| format!("{name} must be a whole number"))
}

/// Returns the numbers of the rounds that broke a promise.
async fn run(sandbox: &Sandbox, seed: u64) -> Result<Vec<u64>> {
    let (minutes, only_round, only) = (number("MINUTES")?.unwrap_or(10), number("ROUND")?, option("ONLY"));
    let is_wanted = |kind: &&Kind| only.as_ref().is_none_or(|only| only.split(',').any(|name| name == kind.name));
    let kinds: Vec<&Kind> = plan::KINDS.iter().filter(is_wanted).collect();
    ensure!(!kinds.is_empty(), "ONLY names none of {:?}", plan::KINDS.map(|kind| kind.name));
    let protection = [Protection::PLAIN, Protection::GRACEFUL, Protection::BFD][usize::try_from(seed % 3)?];
    let records = std::env::temp_dir().join(format!("ironlb-chaos-{seed}"));
    println!("SEED={seed}, BGP: {}, logs: {}", protection.name, records.display());

    let cluster = site::up(sandbox, &records).await?;
    let ns = TestNamespace::create(&cluster, "chaos", 0).await?;
    site::serve(&ns, protection).await?;
    let clients = site::clients(&cluster)?;
    recover(&ns, &clients, PATIENCE).await?;

    let (begun, mut random, mut broken) = (Instant::now(), Rng::with_seed(seed), Vec::new());
    let mut open = <[BusyConnections; 4]>::default();
    for number in 1.. {
        let faults = plan::round(&mut random, &kinds);
        match only_round {
            Some(only) if number < only => continue,
            Some(only) if number > only => break,
            None if begun.elapsed().as_secs() / 60 >= minutes => break,
            _ => println!("\nround {number}, {} s after the start", begun.elapsed().as_secs()),
        }
        if !round(&ns, &clients, &mut open, number, &faults, protection).await? {
            broken.push(number);
            if site::is_whole(&ns).await.is_err() {
                // New speakers, so that the next rounds do not show the same fault again.
                site::set(&ns, plan::Action::Upgrade, &[], &format!("repair{number}"), true).await?;
                recover(&ns, &clients, plan::RECOVERY).await.context("the site stays broken")?;
            }
        }
    }
    Ok(broken)
}

/// Waits until the site is whole and no connection fails.
async fn recover(ns: &TestNamespace<'_>, clients: &[Client], within: Duration) -> Result<()> {
    wait_for(within, "the site to be whole", || async {
        let since = SystemTime::now();
        sleep(site::TIMEOUT).await;
        site::is_whole(ns).await?;
        for (name, client) in SERVICES.iter().zip(clients) {
            for (what, report) in [("connections", client.tcp.so_far()), ("UDP queries", client.udp.so_far())] {
                let mut recent = report.attempts.iter().filter(|attempt| report.started + attempt.ended > since);
                ensure!(recent.all(|attempt| attempt.outcome.is_ok()), "{what} to {name} fail");
            }
        }
        Ok(Some(()))
    })
    .await
}

/// Runs a round and prints its result. True if all promises held.
async fn round(
    ns: &TestNamespace<'_>,
    clients: &[Client],
    open: &mut [BusyConnections; 4],
    number: u64,
    plan: &[Fault],
    bgp: Protection,
) -> Result<bool> {
    site::open_connections(ns.cluster(), open)?;
    let targets = try_join_all(plan.iter().map(|fault| nodes_of(ns, fault))).await?;
    let (begun, wall) = (Instant::now(), SystemTime::now());
    let inject = plan.iter().zip(&targets).enumerate().map(|(index, (fault, nodes))| async move {
        let id = format!("fault{number}x{index}");
        // A command for the API server must wait while another fault stops that server.
        let set = async |is_on| {
            let call = || async { site::set(ns, fault.kind.action, nodes, &id, is_on).await.map(Some) };
            wait_for(PATIENCE, fault.kind.name, call).await.map(|()| begun.elapsed())
        };
        sleep_until((begun + fault.from).into()).await;
        let from = set(true).await?;
        sleep(fault.to - fault.from).await;
        anyhow::Ok(Fault { from, to: set(false).await?, ..*fault })
    });
    let seen = RefCell::new(<[Seen; 4]>::default());
    let (faults, recovered) = tokio::select! {
        never = watch(ns, begun, &seen) => never?,
        done = ns.cluster().site.watch(async { Ok((try_join_all(inject).await?, recover(ns, clients, plan::RECOVERY).await)) }) => done?,
    };

    let mut seen = seen.into_inner();
    let mut broken: Vec<String> = recovered.err().iter().map(|error| format!("{error:#}")).collect();
    let (mut outages, mut retries, mut unprotected) = (vec![String::new(); faults.len()], 0, 0);
    for (service, (seen, client)) in seen.iter_mut().zip(clients).enumerate() {
        let is_retry = |failure, at| failure == Failure::SynLost && judge::may_get_dead_pod(&faults, service, at);
        retries += add_attempts(&client.tcp, wall, seen, is_retry);
        let mut queries = Seen::default();
        unprotected +=
            add_attempts(&client.udp, wall, &mut queries, |_, at| judge::may_get_dead_pod(&faults, service, at));

        for (name, seen) in [(SERVICES[service].to_owned(), &*seen), (format!("{}, UDP", SERVICES[service]), &queries)]
        {
            let verdict = judge::judge(&faults, service, bgp.graceful, seen);
            for (fault, outage) in verdict.outages {
                outages[fault] += &format!("\n      {name}: {outage}");
            }
            broken.extend(verdict.broken.iter().map(|text| format!("{name}: {text}")));
        }
    }
    for ((fault, nodes), outages) in faults.iter().zip(&targets).zip(&outages) {
        let on = if fault.kind.scope == Scope::All { String::new() } else { format!(" on {}", nodes[0].name()) };
        let (from, to) = (fault.from.as_secs_f32(), fault.to.as_secs_f32());
        let outages = if outages.is_empty() { " no outage" } else { outages };
        println!("  {}{on}, from {from:.0} s to {to:.0} s:{outages}", fault.kind.name);
    }
    if unprotected > 0 {
        println!("  {unprotected} UDP queries were lost while pod failover could not help");
    }
    if retries > 0 {
        println!("  {retries} new connections worked after a repeated SYN");
    }
    broken.extend(check_connections(ns, open, &faults).await?);
    for text in &broken {
        println!("  BROKEN: {text}");
    }
    if !broken.is_empty() {
        keep_evidence(ns, number, wall, &mut seen).await?;
    }
    Ok(broken.is_empty())
}

/// Adds the attempts since `begun` to `seen`. A failure counts as served if `is_excused` is true for it and its time.
/// Returns the number of such failures.
fn add_attempts(
    client: &Probe,
    begun: SystemTime,
    seen: &mut Seen,
    is_excused: impl Fn(Failure, Duration) -> bool,
) -> usize {
    let mut report = client.so_far();
    report.attempts.sort_by_key(|attempt| attempt.started);
    let mut excused = 0;
    for attempt in &report.attempts {
        let Ok(at) = (report.started + attempt.started).duration_since(begun) else { continue };
        match attempt.outcome {
            Ok(_) => seen.served.push(at),
            Err(failure) if is_excused(failure, at) => {
                excused += 1;
                seen.served.push(at);
            }
            Err(_) => seen.failed.push(at),
        }
    }
    excused
}

/// Prints how many long connections have failed, and returns the broken promises. A Service with a failure gets new
/// connections.
async fn check_connections(
    ns: &TestNamespace<'_>,
    all: &mut [BusyConnections; 4],
    faults: &[Fault],
) -> Result<Vec<String>> {
    let must_survive = faults.iter().all(|fault| fault.kind.action.keeps_connections());
    let failed = join_all(all.iter().map(|open| open.broken(plan::HANG))).await;
    let (mut counts, mut broken, mut without_pod) = (Vec::new(), Vec::new(), Vec::new());
    for (((name, vip), open), failed) in SERVICES.into_iter().zip(site::vips()).zip(all).zip(failed) {
        counts.push(format!("{name} {} of {}", failed.len(), open.count()));
        if !failed.is_empty() {
            *open = BusyConnections::default();
        }
        for connection in failed {
            let Broken::Hangs { client, pod } = &connection else {
                broken.extend(must_survive.then(|| format!("{name}: {connection:?}")));
                continue;
            };
            let targets = site::conntrack_targets(ns.cluster(), *client, vip).await?;
            let is_pod_gone = judge::is_pod_gone(&targets, vip.into(), &site::pod_addresses(ns.cluster()).await?);
            let hang = format!("{name}: {client} to {pod} hangs; conntrack translates it to {targets:?}");
            // Such a connection also hangs through a node port, without ironlb. But no planned move removes a pod.
            if is_pod_gone && !must_survive {
                without_pod.push(hang);
            } else {
                broken.push(hang);
            }
        }
    }
    println!("  open connections that failed: {}", counts.join(", "));
    if !without_pod.is_empty() {
        println!("  open connections that hang because their pod is gone: {}", without_pod.len());
        without_pod.iter().for_each(|hang| println!("      {hang}"));
    }
    Ok(broken)
}

async fn nodes_of<'a>(ns: &TestNamespace<'a>, fault: &Fault) -> Result<Vec<&'a Node>> {
    let (cluster, all) = (ns.cluster(), site::nodes(ns.cluster()));
    Ok(match fault.kind.scope {
        Scope::All => all.iter().collect(),
        Scope::One => {
            let shown = site::announced(ns, SERVICES[0]).await?;
            let owner = all.iter().position(|node| shown.contains(node.name())).unwrap_or(0);
            vec![&all[(owner + fault.node) % all.len()]]
        }
        Scope::Worker => cluster.site.nodes().iter().skip(all.len()).collect(),
        Scope::Leader => {
            let leader = release::leader(cluster).await?.context("no controller leads")?;
            vec![release::container(cluster, &leader).await?.0]
        }
    })
}

/// Records the conditions once a second.
async fn watch(ns: &TestNamespace<'_>, begun: Instant, seen: &RefCell<[Seen; 4]>) -> Result<!> {
    /// A leader renews its Lease every 2 s. If it has done so in this time, it can write.
    const RENEWED_WITHIN: Duration = Duration::from_secs(8);
    let leases = Api::<Lease>::namespaced(ns.cluster().site.client(), NAMESPACE);
    let (mut version, mut renewed, mut forgotten) = (None, begun, begun);
    loop {
        sleep(Duration::from_secs(1)).await;
        if forgotten.elapsed() > Duration::from_secs(5) {
            site::forget_neighbors(ns.cluster()).await?;
            forgotten = Instant::now();
        }
        let read = async {
            (leases.get(release::LEADER).await, join_all(SERVICES.map(|name| site::announced(ns, name))).await)
        };
        let mut conditions = Vec::new();
        if let Ok((Ok(lease), found)) = timeout(RENEWED_WITHIN, read).await {
            if version != lease.metadata.resource_version {
                (version, renewed) = (lease.metadata.resource_version, Instant::now());
            }
            conditions = found;
        }
        let mut conditions = conditions.into_iter();
        for seen in &mut *seen.borrow_mut() {
            let condition = conditions.next().and_then(Result::ok).filter(|_| renewed.elapsed() < RENEWED_WITHIN);
            seen.shown.push(Shown { at: begun.elapsed(), condition });
        }
    }
}

/// Writes the changes of the conditions, the objects, and the logs of ironlb and the router to a file.
async fn keep_evidence(ns: &TestNamespace<'_>, number: u64, begun: SystemTime, seen: &mut [Seen]) -> Result<()> {
    let cluster = ns.cluster();
    let mut text = format!("the round began at {}\n", k8s_openapi::jiff::Timestamp::try_from(begun)?);
    for (name, seen) in SERVICES.iter().zip(seen) {
        seen.shown.dedup_by(|next, one| next.condition == one.condition);
        for Shown { at, condition } in &seen.shown {
            text +=
                &format!("{name} at {at:.0?}: {}\n", condition.as_deref().unwrap_or("no controller, or no Service"));
        }
    }
    let logs =
        ["logs", "-n", NAMESPACE, "-l", "app.kubernetes.io/name=ironlb", "--prefix", "--tail=-1", "--ignore-errors"];
    for command in [&["get", "pods", "-A", "-o", "wide"][..], &logs, &["get", "speakers", "-o", "yaml"]] {
        text += &cluster.site.kubectl(command).await.unwrap_or_else(|error| format!("{error:#}\n"));
    }
    let file = cluster.record(&format!("round-{number}.txt"));
    std::fs::write(&file, text + &cluster.site.router(1).log("bird")?)?;
    println!("  conditions and logs: {}", file.display());
    Ok(())
}
