use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use ironlb_announce::Boot;
use ironlb_host::route::RouteSocket;
use ironlb_host::{Timer, clock, incarnation};
use ironlb_k8s::poll::hello_key;
use ironlb_k8s::{API_METRICS, ApiUse, Clients, Holder, Scope, SpeakerLease, Stores, Writer};
use ironlb_layer2::{Config, Layer2, Observation, Rate};
use ironlb_membership::Timing;
use ironlb_model::{NodeName, RoutingNumbers, SENT_ROUTES_PATH};
use ironlb_nftables_rules::RuleSettings;
use ironlb_speaker_core::Speaker;
use ironlb_telemetry::{Liveness, Metrics, Readiness, json_page};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::args::Args;
use crate::bgp::BgpSessions;
use crate::kept_snapshot::KeptSnapshot;
use crate::kube_proxy::KubeProxy;
use crate::metrics::SpeakerMetrics;
use crate::rules::NodeRules;
use crate::state_directory::StateDirectory;
use crate::writes::{Places, Writes};
use crate::{machine_loop, worker};

/// Runs the speaker until `shutdown`, and then until its shutdown is complete. `commit` is the commit of this build.
///
/// # Errors
/// Faults that the administrator must correct: no credentials, a socket that cannot be opened, a missing capability.
/// The speaker retries after all other errors.
pub async fn run(args: Args, commit: &'static str, shutdown: CancellationToken) -> anyhow::Result<()> {
    let Args {
        cluster,
        node_name,
        pod_name,
        pod_uid,
        hello_interval,
        hello_multiplier,
        announce_rate,
        announce_refresh,
        exclude_label,
        boot_delay,
        nftables,
        connection_draining,
        pod_failover,
        gateway_mark_mask: mark_mask,
        gateway_first_table: first_table,
        gateway_rule_priority: rule_priority,
        state_directory,
        telemetry,
    } = args;

    let log = telemetry.start_logging()?;
    let incarnation = incarnation()?;
    let version = env!("CARGO_PKG_VERSION");
    // Before all steps that can log a warning, so that it is the first line.
    info!(version, commit, node = node_name, incarnation, namespace = cluster.namespace, "starting speaker");

    let state = StateDirectory::open(&state_directory);
    let state_error = state.as_ref().err().map(ToString::to_string);
    let state = state.ok();
    let restarted = state.as_ref().is_some_and(StateDirectory::was_here_before);
    if restarted {
        info!("a speaker has already run on this node since it booted");
    }

    let mut tasks = JoinSet::new();
    let log_limit = log.limit.clone();
    tasks.spawn(async { log_limit.run().await });
    let readiness = Readiness::new("speaking");
    let gate = readiness.gate();
    let mut metrics = Metrics::new(version, commit, Some(&node_name));
    log.add_metrics_to(&mut metrics);

    let (layer2, observations) = start_layer2(layer2_config(announce_rate)).await?;
    let node = NodeName::from(node_name);
    let seed = seed(&incarnation);
    let bgp = BgpSessions::start(seed, restarted);
    let numbers = RoutingNumbers { mark_mask, first_table, rule_priority };
    let settings = nftables.then_some(RuleSettings { numbers, draining: connection_draining.into(), pod_failover });
    let rules = NodeRules::start(settings, seed, state.clone(), Arc::clone(&layer2), &mut tasks)?;
    let speaker_metrics = SpeakerMetrics::add_to(&mut metrics, &node, &layer2, &bgp, &rules, &telemetry);

    let clients = Clients::connect(&cluster.source()).await?;
    let stores = Arc::new(Stores::start_on(
        Some(&node),
        &clients,
        &cluster.namespace,
        cluster.scope(Scope::speaker()),
        &mut tasks,
    ));
    tasks.spawn(Arc::clone(&stores).log_long_waits());

    let api = ApiUse::new(&clients, &stores);
    metrics.add(API_METRICS, move || api.clone());
    let liveness = Liveness::default();
    let sent = bgp.sent_routes(node.clone());
    let routes_page = json_page(SENT_ROUTES_PATH, move || sent.clone().page());
    telemetry.serve(&readiness, &liveness, metrics, Some(routes_page), &mut tasks, &shutdown)?;

    let holder = Holder {
        namespace: cluster.namespace.clone(),
        node: node.clone(),
        incarnation: incarnation.clone(),
        pod: pod_name.zip(pod_uid),
    };
    let loops = liveness.clone();
    let lease =
        SpeakerLease::start(clients.ordinary.clone(), holder, move || loops.stuck_loops().is_empty(), &mut tasks);

    let timing = Timing { interval: hello_interval, multiplier: hello_multiplier };
    let config =
        ironlb_membership::Config { node: node.clone(), incarnation: seed, boot_time: clock::boot_time(), timing };
    let hello_keys = hello_key::follow(clients.ordinary.clone(), &cluster.namespace, &mut tasks);

    let (jobs, job_queue) = mpsc::unbounded_channel();
    let (lost, losses) = mpsc::unbounded_channel();
    // One observation of the worker is two inputs.
    let (to_machine, from_worker) = mpsc::channel(2);

    let writer = Writer::new(clients.ordinary.clone());
    let worker = worker::Context {
        writes: Writes::new(Places {
            node: node.clone(),
            writer,
            stores: Arc::clone(&stores),
            state: state.clone(),
            commit,
        }),
        lease,
        node: node.clone(),
        incarnation,
        settings: cluster.settings(),
        stores: Arc::clone(&stores),
        kept: state.as_ref().and_then(|state| KeptSnapshot::load(state, commit)),
        state_error,
        hello_keys: hello_keys.clone(),
        layer2: Arc::clone(&layer2),
        route_socket: RouteSocket::open().context("cannot open a netlink socket")?,
        bgp,
        kube_proxy: KubeProxy::start(layer2.interfaces(), &mut tasks),
        rules,
        jobs: job_queue,
        lost: losses,
        to_machine,
        metrics: speaker_metrics.clone(),
        pings: liveness.register("worker"),
    };

    let boot = (!restarted).then(|| Boot::new(boot_delay));
    let context = machine_loop::Context {
        machine: Speaker::new(config, exclude_label.into(), announce_refresh, boot, clock::now()),
        hello_keys,
        layer2,
        observations,
        jobs,
        lost,
        from_worker,
        metrics: speaker_metrics,
        state,
        gate,
        pings: liveness.register("speaker"),
    };
    run_loops(context, worker, &mut tasks, &shutdown).await
}

async fn start_layer2(config: Config) -> anyhow::Result<(Arc<Layer2>, mpsc::Receiver<Observation>)> {
    let (layer2, observations) = Layer2::start(config).await.context("cannot start the Layer 2 responder")?;
    // The speaker answers nothing before membership allows it.
    layer2.set_valid_until(Some(BTreeMap::new()));
    Ok((Arc::new(layer2), observations))
}

/// Runs the machine and the worker until the shutdown is complete. Fails if one of `tasks` ends before `shutdown`.
async fn run_loops(
    machine: machine_loop::Context,
    worker: worker::Context,
    tasks: &mut JoinSet<&'static str>,
    shutdown: &CancellationToken,
) -> anyhow::Result<()> {
    let routes_removed = worker.rules.removed();
    let speaking = spawn_machine_thread(machine, shutdown.clone())?;

    tokio::select! {
        // The worker runs in the caller's thread, so it delays no BGP session.
        (ended, ()) = async { tokio::join!(speaking, worker::run(worker)) } => {
            ended.context("the speaker's main loop panicked")?;
            routes_removed.await;
            info!("shutdown complete");
        }
        // Watches and servers end with the process. If one ends earlier, it has a fault that needs a restart.
        ended = ended_early(tasks, shutdown) => anyhow::bail!("task exited unexpectedly: {ended}"),
    }
    Ok(())
}

/// Runs the loop in its own thread, which runs before the threads of other programs. Hellos must be on time on a busy
/// node, or other nodes take the vips.
fn spawn_machine_thread(
    context: machine_loop::Context,
    shutdown: CancellationToken,
) -> anyhow::Result<oneshot::Receiver<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let timer = {
        let _in_runtime = runtime.enter();
        Timer::new()?
    };
    let (ended, end) = oneshot::channel();
    std::thread::Builder::new().name("speaker".to_owned()).spawn(move || {
        if let Err(error) = ironlb_host::thread::request_precedence() {
            warn!(
                %error,
                "no real-time priority; on a busy node, replies and BFD packets may be delayed \
                 (docs/performance.md#busy-nodes)"
            );
        }
        runtime.block_on(machine_loop::run(context, timer, shutdown));
        // The receiver is gone if the process ends.
        let _ = ended.send(());
    })?;
    Ok(end)
}

/// Returns the name of the first task that ended too early. Servers end after `shutdown`, while this function waits.
/// That is not too early.
async fn ended_early(tasks: &mut JoinSet<&'static str>, shutdown: &CancellationToken) -> &'static str {
    while let Some(ended) = tasks.join_next().await {
        if !shutdown.is_cancelled() {
            return ended.unwrap_or("unknown task (panicked)");
        }
    }
    std::future::pending().await
}

/// The settings for Layer 2. A tenth of the vips of a second may follow each other without a pause, because small
/// limiters hold few frames.
fn layer2_config(announce_rate: u32) -> Config {
    let mut config = Config::default();
    config.limits.announcements = Rate::new(announce_rate, announce_rate / 10);
    config
}

/// The first 64 bits of the random name.
fn seed(incarnation: &str) -> u64 {
    let digits = incarnation.chars().filter_map(|digit| digit.to_digit(16));
    digits.take(16).fold(0, |seed, digit| (seed << 4) | u64::from(digit))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[tokio::test]
    async fn task_that_ends_with_the_shutdown_does_not_end_the_process() {
        let (mut tasks, shutdown) = (JoinSet::new(), CancellationToken::new());
        tasks.spawn(async { "one" });
        assert_eq!(ended_early(&mut tasks, &shutdown).await, "one");

        let until = shutdown.clone();
        tasks.spawn(async move {
            until.cancelled().await;
            "two"
        });

        {
            let mut waiting = pin!(ended_early(&mut tasks, &shutdown));
            // Once before the shutdown, and once after it.
            for _ in 0..2 {
                tokio::select! {
                    biased;
                    ended = &mut waiting => panic!("{ended} has ended during the shutdown"),
                    () = tokio::task::yield_now() => shutdown.cancel(),
                }
                tokio::task::yield_now().await;
            }
        }

        assert!(tasks.is_empty(), "the task has ended");
    }
}
