//! Connects the parts of the controller.

use std::sync::Arc;
use std::time::Duration;

use ironlb_host::incarnation;
use ironlb_k8s::{
    API_METRICS, ApiUse, Candidacy, Clients, Events, Leadership, Reporter, Scope, Stores, Timing, Writer,
    expire_reports,
};
use ironlb_model::Settings;
use ironlb_telemetry::{Gate, Liveness, Metrics, Readiness};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::args::Args;
use crate::metrics::ControllerMetrics;
use crate::reconcile::{Context, lead};

/// The longest wait for the queue of Events at the exit. Chosen: the API server takes hundreds of them in this time.
const LAST_EVENTS_WITHIN: Duration = Duration::from_secs(2);

/// The Lease of the leader.
const LEASE: &str = "ironlb-controller";

/// How often the readiness gate checks whether every watch has listed its objects.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the controller until `shutdown`, and stops it in order. `commit` is the commit of this build.
///
/// # Errors
/// Problems that the operator has to solve: missing credentials, or a socket that cannot be opened. For other problems
/// the controller waits.
pub async fn run(args: Args, commit: &'static str, shutdown: CancellationToken) -> anyhow::Result<()> {
    let Args { cluster, pod_name, conflict_quarantine, telemetry } = args;
    let log = telemetry.start_logging()?;
    let version = env!("CARGO_PKG_VERSION");
    info!(version, commit, pod = pod_name, namespace = cluster.namespace, "starting controller");

    let mut tasks = JoinSet::new();
    let readiness = Readiness::new("watches");
    let gate = readiness.gate();
    let mut metrics = Metrics::new(version, commit, None);
    log.add_metrics_to(&mut metrics);

    let clients = Clients::connect(&cluster.source()).await?;
    let stores = Arc::new(Stores::start(&clients, &cluster.namespace, cluster.scope(Scope::controller()), &mut tasks));
    tasks.spawn(Arc::clone(&stores).log_long_waits());
    ironlb_k8s::poll::hello_key::provide(clients.ordinary.clone(), &cluster.namespace, &mut tasks);
    let reporter = Reporter { controller: "ironlb-controller".to_owned(), instance: pod_name.clone() };
    let events = Events::start(&clients, reporter, &mut tasks);

    let controller_metrics = ControllerMetrics::add_to(&mut metrics, events.clone(), &telemetry);
    let api = ApiUse::new(&clients, &stores);
    metrics.add(API_METRICS, move || api.clone());
    let liveness = Liveness::default();
    telemetry.serve(&readiness, &liveness, metrics, None, &mut tasks, &shutdown)?;
    tasks.spawn(open_when_listed(Arc::clone(&stores), cluster.settings(), gate));

    // This task is not in `tasks`, because it ends after all others.
    let resign = CancellationToken::new();
    let mut election = JoinSet::new();
    let candidacy = Candidacy {
        namespace: cluster.namespace.clone(),
        lease: LEASE.to_owned(),
        identity: identity(&pod_name)?,
        timing: Timing::default().check()?,
    };
    let watched = Arc::clone(&stores);
    let is_current = move || watched.out_of_date_since().is_none();
    let leadership = Leadership::start(clients.lease.clone(), candidacy, is_current, resign.clone(), &mut election);
    let expiring =
        expire_reports(clients.ordinary.clone(), cluster.namespace.clone(), Arc::clone(&stores), leadership.clone());
    tasks.spawn(async { match expiring.await {} });

    let context = Context {
        stores,
        settings: cluster.settings(),
        conflict_quarantine,
        writer: Writer::new(clients.ordinary.clone()),
        events: events.clone(),
        throttle: clients.throttle.clone(),
        metrics: controller_metrics,
    };
    let stop = shutdown.child_token();
    // The loop awaits nothing while it decides. So it is stuck only if it blocks this thread.
    let pings = liveness.register("controller");
    let leading = pings.answer_during(lead_whenever_elected(context, leadership, &stop));
    tokio::pin!(leading);

    // `None` if the loop has ended, and the result of the process if another task has ended first.
    let interruption = tokio::select! {
        () = &mut leading => None,
        result = wait_for_task_exit(&mut tasks, &mut election, &shutdown) => Some(result),
    };
    if interruption.is_some() {
        // A released Lease means that no write is in flight. This must also hold after an error.
        stop.cancel();
        leading.await;
    }

    resign.cancel();
    while election.join_next().await.is_some() {}
    // The next leader would not repeat these Events, and it does not wait for them.
    if tokio::time::timeout(LAST_EVENTS_WITHIN, events.flushed()).await.is_err() {
        warn!("exiting before all Events are written");
    }
    info!("shutdown complete");
    interruption.unwrap_or(Ok(()))
}

/// Waits until a background task exits. That is an error, unless the shutdown has ended the task.
async fn wait_for_task_exit(
    tasks: &mut JoinSet<&'static str>,
    election: &mut JoinSet<&'static str>,
    shutdown: &CancellationToken,
) -> anyhow::Result<()> {
    tokio::select! {
        // Some tasks end with the shutdown, which may begin while this waits.
        ended = tasks.join_next(), if !shutdown.is_cancelled() => {
            if shutdown.is_cancelled() { Ok(()) } else { Err(unexpected_end(ended)) }
        }
        ended = election.join_next() => Err(unexpected_end(ended)),
    }
}

/// Returns after `shutdown`, as soon as no write is in flight.
async fn lead_whenever_elected(context: Context, mut leadership: Leadership, shutdown: &CancellationToken) {
    loop {
        // `run` also detects that the election task has ended.
        let Some(term) = next_term(leadership.gained(), shutdown).await else { return };
        info!(was_free = term.was_free, "became the leader");
        context.metrics.record_term_start();

        let ended = shutdown.child_token();
        let mut watched = term.clone();
        let work = lead(context.clone(), term, ended.clone());
        tokio::pin!(work);
        tokio::select! {
            () = &mut work => (),
            () = watched.ended() => {
                warn!("lost leadership: the Lease was not renewed in time, or another replica acquired it");
                context.metrics.count_lost_term();
                ended.cancel();
                work.await;
            }
        }
        context.metrics.record_term_end();
    }
}

/// `None` after `shutdown`, or if the election task has ended.
async fn next_term<T>(gained: impl Future<Output = Option<T>>, shutdown: &CancellationToken) -> Option<T> {
    tokio::select! {
        // A leader that stops still holds the Lease, so both branches are ready.
        biased;
        () = shutdown.cancelled() => None,
        term = gained => term,
    }
}

/// Opens the gate once a snapshot can be made.
async fn open_when_listed(stores: Arc<Stores>, settings: Settings, gate: Gate) -> &'static str {
    while stores.snapshot(&settings).is_none() {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }

    gate.open();
    // The gate closes when it is dropped.
    std::future::pending().await
}

/// A name that is unique for each start of the process. A restarted container has the same pod name.
fn identity(pod_name: &str) -> anyhow::Result<String> {
    Ok(format!("{pod_name}_{}", incarnation()?))
}

/// The error for a task that must not end before the process.
fn unexpected_end(ended: Option<Result<&'static str, tokio::task::JoinError>>) -> anyhow::Error {
    match ended {
        Some(Ok(task)) => anyhow::anyhow!("task exited unexpectedly: {task}"),
        Some(Err(error)) => anyhow::Error::new(error).context("a task failed"),
        None => anyhow::anyhow!("all tasks exited unexpectedly"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn leader_that_stops_begins_no_new_term() {
        let shutdown = CancellationToken::new();
        shutdown.cancel();

        // One attempt could pass by chance.
        for _ in 0..100 {
            assert_eq!(next_term(async { Some("term") }, &shutdown).await, None);
        }
    }
}
