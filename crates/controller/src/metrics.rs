//! The metrics about the controller itself, and the last decision for the metrics about the cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ironlb_diagnose::{Overview, overview};
use ironlb_ipam::{Overlay, Plan};
use ironlb_k8s::{Events, Stores};
use ironlb_model::Snapshot;
use ironlb_telemetry::{Description, Metric, Metrics, TelemetryArgs, describe};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::cluster_metrics::{ADDRESSES, CLUSTER, OPENELB};

/// The metrics that only the controller has: first those of the leader about the cluster, then those of each replica.
#[must_use]
pub fn metrics() -> [Vec<Description>; 2] {
    [
        [describe(CLUSTER), describe(ADDRESSES), describe(OPENELB)].concat(),
        [describe(CONTROLLER), describe(EVENTS)].concat(),
    ]
}

/// Computed at the first scrape after a decision, because there are far more decisions than scrapes.
type LazyOverview = LazyLock<Arc<Overview>, Box<dyn FnOnce() -> Arc<Overview> + Send>>;

#[derive(Debug, Clone)]
struct Counts {
    /// By action and outcome.
    writes: BTreeMap<(&'static str, &'static str), u64>,
    retrying: usize,
    is_leading: bool,
    terms: u64,
    terms_lost: u64,
    decision: Histogram,
    /// `None` on a replica that does not lead, so that sums over all replicas are right.
    overview: Option<Arc<LazyOverview>>,
}

static CONTROLLER: &[Metric<Counts>] = &[
    Metric::gauge("ironlb_controller_leading", &[], "1 on the leader, 0 on the other replicas.", |counts, series| {
        series.add(&[], counts.is_leading);
    }),
    Metric::counter(
        "ironlb_controller_terms_total",
        &[],
        "Number of times this replica became the leader.",
        |counts, series| {
            series.add(&[], counts.terms);
        },
    ),
    Metric::counter(
        "ironlb_controller_terms_lost_total",
        &[],
        "Number of times this replica lost leadership unexpectedly, because it did not renew its Lease in time or \
         another replica acquired it.",
        |counts, series| series.add(&[], counts.terms_lost),
    ),
    Metric::counter(
        "ironlb_controller_writes_total",
        &["action", "outcome"],
        "Number of object writes. `Written` is the normal outcome.",
        |counts, series| counts.writes.iter().for_each(|((action, outcome), n)| series.add(&[action, outcome], *n)),
    ),
    Metric::gauge(
        "ironlb_controller_writes_retrying",
        &[],
        "Number of objects whose last write failed and will be retried.",
        |counts, series| series.add(&[], counts.retrying),
    ),
    Metric::histogram(
        "ironlb_controller_decision_seconds",
        "Time taken to compute the desired state of the whole cluster.",
        |counts, series| series.add_histogram(&counts.decision),
    ),
];

static EVENTS: &[Metric<Events>] = &[Metric::counter(
    "ironlb_controller_events_total",
    &["outcome"],
    "Number of Kubernetes Events, by outcome: `Written`, `Failed`, or `Dropped` because the queue was full.",
    |events, series| {
        let all = events.counters();
        for (outcome, counter) in [("Written", &all.written), ("Failed", &all.failed), ("Dropped", &all.dropped)] {
            series.add(&[&outcome], counter.get());
        }
    },
)];

/// Clones share the same metrics.
#[derive(Debug, Clone)]
pub(crate) struct ControllerMetrics(Arc<Mutex<Counts>>);

impl ControllerMetrics {
    pub(crate) fn add_to(metrics: &mut Metrics, events: Events, args: &TelemetryArgs) -> Self {
        let this = Self(Arc::new(Mutex::new(Counts {
            writes: BTreeMap::new(),
            retrying: 0,
            is_leading: false,
            terms: 0,
            terms_lost: 0,
            // 0.1 ms to 1.6 s. A decision about 10,000 Services takes some tens of milliseconds.
            decision: Histogram::new(exponential_buckets(0.0001, 4.0, 8)),
            overview: None,
        })));

        let shared = this.clone();
        metrics.add(CONTROLLER, move || shared.counts().clone());
        metrics.add(EVENTS, move || events.clone());
        for (table, is_on) in [(CLUSTER, true), (ADDRESSES, args.address_metrics), (OPENELB, args.openelb_metrics)] {
            if is_on {
                let shared = this.clone();
                metrics.add(table, move || shared.overview());
            }
        }
        this
    }

    pub(crate) fn count_write(&self, action: &'static str, outcome: &'static str) {
        *self.counts().writes.entry((action, outcome)).or_default() += 1;
    }

    pub(crate) fn record_term_start(&self) {
        let mut counts = self.counts();
        counts.terms += 1;
        counts.is_leading = true;
    }

    pub(crate) fn count_lost_term(&self) {
        self.counts().terms_lost += 1;
    }

    pub(crate) fn record_term_end(&self) {
        let mut counts = self.counts();
        counts.is_leading = false;
        counts.retrying = 0;
        counts.overview = None;
    }

    pub(crate) fn record_decision(&self, took: Duration, retrying: usize) {
        let mut counts = self.counts();
        counts.decision.observe(took.as_secs_f64());
        counts.retrying = retrying;
    }

    /// Sets the decision that the metrics about the cluster show from now on.
    pub(crate) fn set_overview_inputs(&self, stores: Arc<Stores>, snapshot: Snapshot, plan: Plan, overlay: Overlay) {
        let compute = move || {
            let unreadable: Vec<_> = stores.unreadable().into_iter().map(|(issue, _)| issue).collect();
            Arc::new(overview(&snapshot, &plan, &overlay, &unreadable))
        };
        self.counts().overview = Some(Arc::new(LazyLock::new(Box::new(compute))));
    }

    fn overview(&self) -> Arc<Overview> {
        // The leader must not wait for the lock while the overview is computed.
        let lazy = self.counts().overview.clone();
        lazy.map_or_default(|lazy| Arc::clone(LazyLock::force(&lazy)))
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
