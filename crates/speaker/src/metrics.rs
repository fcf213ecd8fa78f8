//! The metrics of the speaker, except those of BGP.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ironlb_announce::Announcements;
use ironlb_layer2::{InterfaceMetrics, Layer2, VipMetrics};
use ironlb_membership::Notice;
use ironlb_model::{InterfaceName, NodeName};
use ironlb_telemetry::{Description, Metric, Metrics, Series, TelemetryArgs, describe};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::bgp::{BGP_METRICS, BgpSessions, OPENELB_BGP_METRICS};
use crate::rules::{NodeRules, Packets};
use crate::status::SpeakerFacts;

/// The metrics that only speakers have.
#[must_use]
pub fn metrics() -> Vec<Description> {
    [
        describe(MACHINE),
        describe(WORKER),
        describe(RULES),
        describe(INTERFACES),
        describe(VIPS),
        describe(BGP_METRICS),
        describe(OPENELB_BGP_METRICS),
    ]
    .concat()
}

/// What the loop of the machine counts. The worker never locks it, because the worker has a lower priority.
#[derive(Debug)]
struct OfMachine {
    notices: Mutex<BTreeMap<&'static str, u64>>,
    decisions: AtomicU64,
    is_stale: AtomicBool,
    failovers: Histogram,
}

static MACHINE: &[Metric<OfMachine>] = &[
    Metric::histogram(
        "ironlb_speaker_failover_seconds",
        "Duration of Layer 2 failovers to this node, from the loss of the owner to the first announcement. Moves in \
         which the owner hands over its address, as in a drain, do not count.",
        |own, series| series.add_histogram(&own.failovers),
    ),
    Metric::counter(
        "ironlb_speaker_decisions_total",
        &[],
        "Number of times that the speaker has computed what it announces.",
        |own, series| series.add(&[], own.decisions.load(Ordering::Relaxed)),
    ),
    Metric::counter(
        "ironlb_speaker_membership_notices_total",
        &["notice"],
        "Number of changes in node liveness and address ownership.",
        |own, series| {
            let notices = locked(&own.notices).clone();
            notices.into_iter().for_each(|(notice, count)| series.add(&[&notice], count));
        },
    ),
    Metric::gauge(
        "ironlb_speaker_snapshot_stale",
        &[],
        "1 if the speaker is using the snapshot saved on its node because the API server has not responded since \
         startup.",
        |own, series| series.add(&[], own.is_stale.load(Ordering::Relaxed)),
    ),
];

/// The last report. Empty while this speaker does not announce.
#[derive(Debug, Clone, Default)]
struct OfWorker {
    owned: u64,
    members: usize,
    kube_proxy: Option<bool>,
    withheld: BTreeMap<&'static str, usize>,
    /// The type and the reason of each condition that is `True`.
    conditions: Vec<(String, String)>,
    /// The BgpPeers with which this node should have a session.
    peers: BTreeSet<String>,
    /// The BgpPeers whose Secret is unusable.
    unusable_passwords: Vec<String>,
}

static WORKER: &[Metric<OfWorker>] = &[
    Metric::gauge(
        "ironlb_speaker_condition",
        &["condition", "reason"],
        "1 for each condition of the Speaker that reports a problem.",
        |own, series| own.conditions.iter().for_each(|(kind, reason)| series.add(&[kind, reason], 1)),
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_password_unusable",
        &["peer"],
        "1 for each BgpPeer whose Secret is missing or forbidden, or has no valid password under the key.",
        |own, series| own.unusable_passwords.iter().for_each(|peer| series.add(&[peer], 1)),
    ),
    Metric::gauge(
        "ironlb_speaker_kube_proxy_up",
        &[],
        "1 if kube-proxy on this node passes its health check. Always 0 in a cluster without kube-proxy.",
        |own, series| {
            if let Some(is_up) = own.kube_proxy {
                series.add(&[], is_up);
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_membership_members",
        &[],
        "Number of live speakers that this node sees on its LANs, including its own.",
        |own, series| series.add(&[], own.members),
    ),
    Metric::gauge(
        "ironlb_speaker_addresses_answered",
        &[],
        "Number of addresses that this node owns in Layer 2.",
        |own, series| {
            series.add(&[], own.owned);
        },
    ),
    Metric::gauge(
        "ironlb_speaker_addresses_withheld",
        &["reason"],
        "Number of addresses that this node does not announce. Most reasons are normal, such as `OtherNodePreferred`. \
         With `bgp.enabled`, only Layer 2 is counted.",
        |own, series| own.withheld.iter().for_each(|(reason, count)| series.add(&[reason], *count)),
    ),
];

static RULES: &[Metric<(u64, Packets)>] = &[
    Metric::counter(
        "ironlb_speaker_rule_plans_total",
        &[],
        "Number of times that the speaker has computed all its nftables rules.",
        |(plans, _), series| series.add(&[], *plans),
    ),
    Metric::counter(
        "ironlb_speaker_forwarded_packets_total",
        &["direction"],
        "Number of packets forwarded for connection draining: `sent` to another node for unknown connections, or \
     `received` from other nodes for this node's connections.",
        |(_, packets), series| {
            series.add(&[&"sent"], packets.sent);
            series.add(&[&"received"], packets.received);
        },
    ),
    Metric::counter(
        "ironlb_speaker_untranslated_packets_total",
        &[],
        "Number of packets that the node has dropped because kube-proxy did not translate them, and they would have \
         returned to the network. Any client can raise this counter.",
        |(_, packets), series| series.add(&[], packets.dropped),
    ),
];

type Interfaces = BTreeMap<InterfaceName, InterfaceMetrics>;

fn of_interfaces(all: &Interfaces, series: &mut Series<'_>, value: fn(&InterfaceMetrics) -> u64) {
    all.iter().for_each(|(name, counts)| series.add(&[name], value(counts)));
}

static INTERFACES: &[Metric<Interfaces>] = &[
    Metric::gauge(
        "ironlb_speaker_layer2_socket_open",
        &["interface"],
        "1 if the packet socket is open.",
        |all, series| {
            of_interfaces(all, series, |one| one.socket_open.into());
        },
    ),
    Metric::counter(
        "ironlb_speaker_layer2_frames_received_total",
        &["interface"],
        "Number of ARP and NDP frames that passed the kernel's socket filter.",
        |all, series| of_interfaces(all, series, |one| one.frames_received),
    ),
    Metric::counter(
        "ironlb_speaker_layer2_answered_total",
        &["interface"],
        "Number of ARP requests and Neighbor Solicitations answered.",
        |all, series| of_interfaces(all, series, |one| one.answered),
    ),
    Metric::counter(
        "ironlb_speaker_layer2_ignored_total",
        &["interface", "reason"],
        "Number of ARP and NDP frames ignored.",
        |all, series| {
            for (name, counts) in all {
                counts.ignored.iter().for_each(|(reason, count)| series.add(&[name, &reason.category()], *count));
            }
        },
    ),
    Metric::counter(
        "ironlb_speaker_layer2_announcement_frames_total",
        &["interface"],
        "Number of frames sent to announce addresses, such as gratuitous ARP.",
        |all, series| of_interfaces(all, series, |one| one.announcement_frames),
    ),
    Metric::counter(
        "ironlb_speaker_layer2_foreign_claims_total",
        &["interface"],
        "Number of frames in which another host or node claimed an address that this node owns. Repeated claims are \
         counted at most once per second.",
        |all, series| of_interfaces(all, series, |one| one.foreign_claims),
    ),
    Metric::counter(
        "ironlb_speaker_layer2_observations_dropped_total",
        &["interface"],
        "Number of internal notifications, such as address claims by other hosts, dropped while the speaker was busy.",
        |all, series| of_interfaces(all, series, |one| one.observations_dropped),
    ),
    Metric::counter(
        "ironlb_speaker_layer2_send_failed_total",
        &["interface"],
        "Number of frames that the kernel failed to send.",
        |all, series| of_interfaces(all, series, |one| one.send_failed),
    ),
];

fn of_vips(all: &[VipMetrics], series: &mut Series<'_>, value: fn(&VipMetrics) -> u64) {
    let mut sums: BTreeMap<IpAddr, u64> = BTreeMap::new();
    for one in all {
        *sums.entry(one.vip).or_default() += value(one);
    }
    for (vip, sum) in sums {
        series.add(&[&vip], sum);
    }
}

/// OpenELB's metrics with a series for each address. They are gauges, because OpenMetrics has no counter without
/// `_total` in its name.
static VIPS: &[Metric<Vec<VipMetrics>>] = &[
    Metric::gauge(
        "requests_received",
        &["ip"],
        "For each address of this node, the number of ARP requests and Neighbor Solicitations received within the rate \
         limits.",
        |all, series| of_vips(all, series, |one| one.requests),
    ),
    Metric::gauge(
        "responses_sent",
        &["ip"],
        "For each address of this node, the number of replies sent.",
        |all, series| {
            of_vips(all, series, |one| one.answered);
        },
    ),
    Metric::gauge(
        "gratuitous_sent",
        &["ip"],
        "For each address of this node, the number of announcement frames sent.",
        |all, series| of_vips(all, series, |one| one.announcement_frames),
    ),
];

/// Clones share the same metrics.
#[derive(Debug, Clone)]
pub(crate) struct SpeakerMetrics {
    machine: Arc<OfMachine>,
    worker: Arc<Mutex<OfWorker>>,
}

impl SpeakerMetrics {
    pub(crate) fn add_to(
        metrics: &mut Metrics,
        node: &NodeName,
        layer2: &Arc<Layer2>,
        bgp: &BgpSessions,
        rules: &NodeRules,
        args: &TelemetryArgs,
    ) -> Self {
        // From 5 ms to 10 s.
        let failovers = Histogram::new(exponential_buckets(0.005, 2.0, 12));
        let machine = Arc::new(OfMachine {
            notices: Mutex::default(),
            decisions: AtomicU64::default(),
            is_stale: AtomicBool::default(),
            failovers,
        });
        let this = Self { machine: Arc::clone(&machine), worker: Arc::default() };
        metrics.add(MACHINE, move || Arc::clone(&machine));

        let worker = Arc::clone(&this.worker);
        metrics.add(WORKER, move || locked(&worker).clone());

        let worker = Arc::clone(&this.worker);
        let sessions = bgp.metrics(node.clone());
        metrics.add(BGP_METRICS, move || sessions(locked(&worker).peers.clone()));

        let (plans, packets) = (rules.plans.clone(), rules.packets.clone());
        metrics.add(RULES, move || (*plans.borrow(), *packets.borrow()));

        let for_interfaces = Arc::clone(layer2);
        metrics.add(INTERFACES, move || for_interfaces.metrics());

        if args.openelb_metrics {
            let worker = Arc::clone(&this.worker);
            let sessions = bgp.metrics(node.clone());
            metrics.add(OPENELB_BGP_METRICS, move || sessions(locked(&worker).peers.clone()));
        }
        if args.openelb_metrics && args.address_metrics {
            let for_vips = Arc::clone(layer2);
            metrics.add(VIPS, move || for_vips.vip_metrics());
        }
        this
    }

    pub(crate) fn count_notice(&self, notice: &Notice) {
        *locked(&self.machine.notices).entry(notice.category()).or_default() += 1;
    }

    pub(crate) fn count_decision(&self) {
        self.machine.decisions.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn record_failover(&self, after: Duration) {
        self.machine.failovers.observe(after.as_secs_f64());
    }

    pub(crate) fn set_stale(&self, is_stale: bool) {
        self.machine.is_stale.store(is_stale, Ordering::Relaxed);
    }

    /// `None` while this speaker does not announce.
    pub(crate) fn report(&self, report: Option<(&Announcements, &SpeakerFacts)>) {
        let Some((announcements, facts)) = report else {
            *locked(&self.worker) = OfWorker::default();
            return;
        };

        let mut withheld = BTreeMap::new();
        for cause in announcements.withheld.values() {
            *withheld.entry(cause.reason().name()).or_default() += 1;
        }
        let conditions = facts.conditions().into_iter().filter(|condition| condition.status == "True");

        *locked(&self.worker) = OfWorker {
            owned: facts.report.shared.owned_count,
            members: facts.report.members.len(),
            kube_proxy: facts.report.shared.faults.kube_proxy_answers(),
            withheld,
            conditions: conditions.map(|condition| (condition.type_, condition.reason)).collect(),
            peers: facts.bgp.wanted_peers(),
            unusable_passwords: facts.bgp.password_errors.keys().cloned().collect(),
        };
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
