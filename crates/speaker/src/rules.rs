//! The loop that keeps the nftables and routing rules of this node current. It has a thread of its own, because a
//! transaction waits while kube-proxy loads its rules.

mod missing;
mod paths;
mod pings;
mod routing;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::GatewayProblem;
use ironlb_host::clock;
use ironlb_layer2::{Heard, Lans};
use ironlb_machine::Decision;
use ironlb_model::{
    BlockedPath, EndpointsMap, InterfaceName, Interfaces, IpFamily, MacAddr, NodeName, Outage, Reducer, RoutingNumbers,
    ServiceMap, Timestamp, WallTime,
};
use ironlb_nftables::Feature;
use ironlb_rules::{
    ChosenPods, ConnectionDraining, DeadNodes, NodeProbes, ObservedPods, Placement, PodRules, ProxyMode, RuleInputs,
    RulePlan,
};
use ironlb_telemetry::fields;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{debug, error, info, warn};

pub(crate) use self::missing::MissingRules;
use self::missing::Obstacles;
use self::paths::PathProber;
use self::pings::Pinger;
use self::routing::Routing;
pub(crate) use self::tables::Packets;
use self::tables::Tables;
use crate::kube_proxy::{self, ProxySettings};
use crate::state_directory::StateDirectory;

/// How often counters, sysctls and the mode of kube-proxy are read. Chosen: after a boot, kube-proxy may start later
/// than the speaker, and a check takes less than a millisecond.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A node counts as receiving for this long after a forwarded packet. Chosen: twice the TCP keepalive interval of Go
/// programs.
const RECEIVING_FOR: Duration = Duration::from_secs(30);

/// A speaker keeps its rules for this long after a hand-over. Chosen: the new speaker is ready after 10 s at the
/// latest.
const KEPT_FOR: Duration = Duration::from_secs(15);

/// The longest wait at the exit. Chosen: the loop needs milliseconds unless a transaction blocks it, and routes without
/// marks are harmless.
const REMOVED_WITHIN: Duration = Duration::from_secs(2);

/// The loop is reported as stuck after this long without a check. Chosen: a transaction can wait for kube-proxy, whose
/// full sync takes up to a minute in a very large cluster.
const STUCK_AFTER: Duration = Duration::from_mins(2);

/// The speaker's flags for the rules.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RuleSettings {
    pub(crate) is_enabled: bool,
    pub(crate) numbers: RoutingNumbers,
    pub(crate) draining: ConnectionDraining,
    pub(crate) pod_failover: bool,
}

/// What the rules of this node do now. The default is a node without rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RulesStatus {
    /// True until the kernel has accepted or refused the first rules.
    pub(crate) is_pending: bool,
    pub(crate) forwards: BTreeSet<IpFamily>,
    /// The families in which no packet for an aggregate goes back to a router.
    pub(crate) rejects: BTreeSet<IpFamily>,
    pub(crate) is_receiving: bool,
    /// True if there are awaited addresses, and the loaded rules forward the packets of all.
    pub(crate) forwards_awaited: bool,
    pub(crate) blocked_paths: BTreeSet<BlockedPath>,
    pub(crate) passed_request: Option<Timestamp>,
    pub(crate) missing: Option<(MissingRules, WallTime)>,
    /// Set while new connections avoid the pods of other nodes: these nodes, and since when.
    pub(crate) avoided: Option<(BTreeMap<NodeName, Outage>, WallTime)>,
    /// Set while nodes with pods do not answer pings: these nodes, and since when.
    pub(crate) uncovered: Option<(BTreeSet<NodeName>, WallTime)>,
    /// Set while the loop makes no progress, with the time of the discovery. The other fields are then out of date.
    pub(crate) stuck: Option<WallTime>,
    is_enabled: bool,
    gateway_table_error: Option<String>,
    refused_gateways: BTreeMap<IpAddr, String>,
    silent_gateways: BTreeSet<IpAddr>,
}

/// The channels to the loop.
#[derive(Debug)]
pub(crate) struct NodeRules {
    /// `None` while this speaker does not announce.
    pub(crate) decision: watch::Sender<Option<Arc<Decision>>>,
    /// The newest pods. Most of their changes cause no decision.
    pub(crate) pods: watch::Sender<EndpointsMap>,
    pub(crate) status: watch::Receiver<RulesStatus>,
    pub(crate) packets: watch::Receiver<Packets>,
    /// How often all rules were computed.
    pub(crate) plans: watch::Receiver<u64>,
}

impl NodeRules {
    /// Starts the loop if the rules are enabled. `id` tells the tables from those of another speaker of this node.
    pub(crate) fn start(
        settings: RuleSettings,
        id: u64,
        state: Option<StateDirectory>,
        interfaces: watch::Receiver<Arc<Interfaces>>,
        tasks: &mut JoinSet<&'static str>,
    ) -> std::io::Result<Self> {
        let is_enabled = settings.is_enabled;
        let (decision, decisions) = watch::channel(None);
        let (pods, pods_receiver) = watch::channel(EndpointsMap::default());
        let (plans_sender, plans) = watch::channel(0);
        let (status_sender, status) =
            watch::channel(RulesStatus { is_pending: is_enabled, is_enabled, ..RulesStatus::default() });
        let (packets_sender, packets) = watch::channel(Packets::default());

        if is_enabled {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let monitor = report_if_stuck(packets.clone(), status_sender.clone());
            std::thread::Builder::new().name("nftables".to_owned()).spawn(move || {
                let routing = Routing::new(state.as_ref());
                let channels = Channels {
                    decisions,
                    pods: pods_receiver,
                    interfaces,
                    status: status_sender,
                    packets: packets_sender,
                    plans: plans_sender,
                };
                runtime.block_on(async { RulesLoop::new(settings, id, channels, routing).await.run().await });
            })?;
            tasks.spawn(async move {
                monitor.await;
                "nftables rules"
            });
        }
        Ok(Self { decision, pods, status, packets, plans })
    }

    /// Completes when the loop has removed its routes. It does so after this value was dropped.
    pub(crate) fn removed(&self) -> impl Future<Output = ()> + use<> {
        let mut status = self.status.clone();
        async move {
            // The loop closes the channel at its end.
            let _ = tokio::time::timeout(REMOVED_WITHIN, status.wait_for(|_| false)).await;
        }
    }
}

/// Runs outside the loop's thread, until the loop has ended. Each check sends the packet counters, which shows progress.
///
/// A stuck loop must not fail a health check or the Lease. All nodes get the same input, so all addresses could stop
/// together.
async fn report_if_stuck(mut checks: watch::Receiver<Packets>, status: watch::Sender<RulesStatus>) {
    loop {
        match tokio::time::timeout(STUCK_AFTER, checks.changed()).await {
            Ok(Ok(())) => (),
            Ok(Err(_closed)) => return,
            Err(_elapsed) => {
                error!("the thread that updates the nftables rules is stuck; still announcing, with the old rules");
                // The loop replaces the whole status when it continues.
                status.send_modify(|status| _ = status.stuck.get_or_insert_with(clock::wall_time));
            }
        }
    }
}

/// The loop's ends of the channels.
struct Channels {
    decisions: watch::Receiver<Option<Arc<Decision>>>,
    pods: watch::Receiver<EndpointsMap>,
    interfaces: watch::Receiver<Arc<Interfaces>>,
    status: watch::Sender<RulesStatus>,
    packets: watch::Sender<Packets>,
    plans: watch::Sender<u64>,
}

/// What the loaded rules follow from. Each other input, and each timer, loads the rules by itself.
struct Loaded {
    decision: Arc<Decision>,
    placements: ServiceMap<Placement>,
    pod_rules: PodRules,
}

struct RulesLoop {
    settings: RuleSettings,
    channels: Channels,
    loaded: Option<Loaded>,
    placements: Reducer<Placement>,
    proxy: watch::Receiver<ProxySettings>,
    /// See [`kube_proxy::follow_last_change`].
    proxy_change: watch::Receiver<Option<Duration>>,
    tables: Tables,
    routing: Routing,
    paths: PathProber,
    status: RulesStatus,
    /// The sockets for `dead_nodes` and `node_probes`.
    lans: Lans,
    pinger: Pinger,
    dead_nodes: DeadNodes,
    observed_pods: ObservedPods,
    chosen_pods: ChosenPods,
    node_probes: NodeProbes,
    nodes_to_probe: BTreeSet<(InterfaceName, IpAddr)>,
    check_at: Timestamp,
    probe_at: Timestamp,
    receives_until: Timestamp,
    /// Set while this speaker keeps its tables after a hand-over.
    remove_at: Option<Timestamp>,
}

impl RulesLoop {
    async fn new(settings: RuleSettings, id: u64, channels: Channels, routing: Routing) -> Self {
        let proxy = kube_proxy::follow_settings(CHECK_INTERVAL).await;
        let decisions = channels.decisions.clone();
        let is_stale = move || decisions.borrow().as_ref().is_some_and(|decision| decision.last_contact.is_some());
        let proxy_change = kube_proxy::follow_last_change(CHECK_INTERVAL, move || settings.pod_failover && is_stale());
        let status = channels.status.borrow().clone();
        let lans = Lans::new(channels.interfaces.clone());
        Self {
            settings,
            channels,
            loaded: None,
            placements: Reducer::default(),
            proxy,
            proxy_change,
            tables: Tables::new(id),
            routing,
            paths: PathProber::default(),
            status,
            lans,
            pinger: Pinger::new(id),
            dead_nodes: DeadNodes::default(),
            observed_pods: ObservedPods::default(),
            chosen_pods: ChosenPods::default(),
            node_probes: NodeProbes::default(),
            nodes_to_probe: BTreeSet::new(),
            check_at: Timestamp::ZERO,
            probe_at: Timestamp::ZERO,
            receives_until: Timestamp::ZERO,
            remove_at: None,
        }
    }

    /// Runs until [`NodeRules`] is dropped.
    async fn run(mut self) {
        loop {
            let is_probing = !self.nodes_to_probe.is_empty();
            tokio::select! {
                changed = self.channels.decisions.changed() => match changed {
                    Ok(()) => self.on_decision().await,
                    Err(_) => return self.routing.exit().await,
                },
                Ok(()) = self.channels.pods.changed() => self.load_if_changed().await,
                Ok(()) = self.proxy.changed() => self.load_rules().await,
                Ok(()) = self.proxy_change.changed() => self.load_rules().await,
                () = clock::sleep_until(self.remove_at) => self.on_removal_due(),
                () = clock::sleep_until(Some(self.check_at)) => self.on_check_due().await,
                () = clock::sleep_until(Some(self.probe_at)), if is_probing => self.on_node_probes_due().await,
                () = clock::sleep_until(self.dead_nodes.probe_at()) => self.on_dead_node_probes_due().await,
                () = clock::sleep_until(self.dead_nodes.ping_at()) => self.on_ping_due().await,
                () = clock::sleep_until(self.dead_nodes.update_at()) => self.load_rules().await,
                () = clock::sleep_until(self.observed_pods.update_at()) => self.load_rules().await,
                () = clock::sleep_until(self.paths.checks.poll_timeout()) => self.on_path_probes_due().await,
                heard = self.lans.heard() => self.on_frames(vec![heard]).await,
            }

            self.stop_unused_probes();
            self.publish_status();
            // With many changes, some branch is always ready. The task that asks kube-proxy runs in this thread too.
            tokio::task::yield_now().await;
        }
    }

    async fn on_decision(&mut self) {
        if self.channels.decisions.borrow().is_some() {
            self.remove_at = None;
            self.load_if_changed().await;
        } else {
            self.loaded = None;
            self.remove_at = Some(clock::now() + KEPT_FOR);
            self.routing.stand_by();
            self.dead_nodes = DeadNodes::default();
            self.observed_pods = ObservedPods::default();
            self.tables.end_pod_failover();
            self.status.set_avoided(BTreeMap::new());
        }
    }

    fn on_removal_due(&mut self) {
        self.tables.clear();
        self.paths = PathProber::default();
        self.remove_at = None;
        self.nodes_to_probe.clear();
        self.status.is_pending = true;
    }

    async fn on_check_due(&mut self) {
        self.check_at = clock::now() + CHECK_INTERVAL;

        let packets = self.tables.packets();
        let before = self.channels.packets.send_replace(packets);
        if packets.received > before.received {
            self.receives_until = clock::now() + RECEIVING_FOR;
        }
        self.status.is_receiving = clock::now() < self.receives_until;

        self.routing.check().await;
        let must_load = self.tables.check();
        if must_load {
            self.load_rules().await;
        }
    }

    async fn on_node_probes_due(&mut self) {
        self.read_waiting_frames().await;
        self.probe_at = clock::now() + NodeProbes::INTERVAL;

        let has_node_died = self.node_probes.next_round(&self.nodes_to_probe);
        for (interface, address, to) in self.node_probes.due() {
            probe(&mut self.lans, interface, address, to);
        }
        if has_node_died {
            self.tables.forget_slow_pods();
            self.load_rules().await;
        }
    }

    async fn on_dead_node_probes_due(&mut self) {
        self.read_waiting_frames().await;
        let before = self.dead_nodes.outages();
        for (interface, address, to) in self.dead_nodes.next_probes(clock::now()) {
            probe(&mut self.lans, &interface, address, to);
        }
        if self.dead_nodes.outages() != before {
            self.load_rules().await;
        }
    }

    async fn on_ping_due(&mut self) {
        let before = self.dead_nodes.outages();
        for sender in self.pinger.replies() {
            self.dead_nodes.hear_reply(sender, clock::now());
        }
        if let Some(to) = self.dead_nodes.next_ping(clock::now())
            && let Err(error) = self.pinger.send(to)
        {
            debug!(%to, { fields::ERROR } = %error, "cannot ping a node");
        }
        if self.dead_nodes.outages() != before {
            self.load_rules().await;
        }
    }

    async fn on_path_probes_due(&mut self) {
        self.paths.run_round();
        if self.paths.checks.blocked() != self.status.blocked_paths {
            self.load_rules().await;
        }
    }

    /// Call it before a probe counts as unanswered, because a load of the rules can take seconds.
    async fn read_waiting_frames(&mut self) {
        let frames = self.lans.waiting().await;
        self.on_frames(frames).await;
    }

    async fn on_frames(&mut self, frames: Vec<Heard>) {
        let mut has_changed = false;
        for heard in frames {
            has_changed |= self.hear(heard);
        }
        if has_changed {
            self.load_rules().await;
        }
    }

    /// Returns true if the rules must change.
    fn hear(&mut self, heard: Heard) -> bool {
        match heard {
            Heard::Hello { interface, .. } => self.dead_nodes.hear(&interface, None, clock::now()),
            Heard::Host { interface, address, source } => {
                let has_returned = self.dead_nodes.hear(&interface, Some((address, source)), clock::now());
                self.node_probes.hear(interface, address, source) || has_returned
            }
        }
    }

    async fn load_rules(&mut self) {
        self.loaded = None;
        self.load_if_changed().await;
    }

    /// Does nothing while this speaker does not announce.
    async fn load_if_changed(&mut self) {
        let Some(decision) = self.channels.decisions.borrow().clone() else { return };
        let pods = self.channels.pods.borrow_and_update().clone();
        let placements = self.placements.update(&decision.snapshot.services, &pods, Placement::of);
        let proxy = *self.proxy.borrow();
        let proxy_change = *self.proxy_change.borrow();
        let inputs = RuleInputs {
            snapshot: &decision.snapshot,
            placements: &placements,
            is_current: decision.is_current,
            last_contact: decision.last_contact,
            proxy_changed_at: proxy_change.map(|at| Timestamp::ZERO + at.saturating_sub(clock::boot_time())),
            step: &decision.step,
            report: &decision.report.shared,
            heard: &decision.heard,
            lost: &decision.lost,
            interfaces: &decision.interfaces,
            proxy: proxy.mode,
            masquerade_mark: proxy.masquerade_mark.filter(|_| self.settings.pod_failover),
            probes: &self.node_probes,
            numbers: self.settings.numbers,
            draining: self.settings.draining,
        };

        let loaded = self.loaded.take().filter(|loaded| loaded.decision == decision && loaded.placements == placements);
        if loaded.is_some() {
            self.dead_nodes.update_pods(&inputs, &pods, clock::now());
        } else {
            self.dead_nodes.update(&inputs, &pods, clock::now());
        }
        let mut pod_rules = PodRules::new(&inputs, &pods, &self.dead_nodes);
        self.chosen_pods.add_removed(&inputs, &pods, &mut pod_rules, clock::now());

        if loaded.is_none_or(|loaded| loaded.pod_rules != pod_rules) {
            self.paths.checks.update(&inputs, &decision.move_requests);
            self.status.blocked_paths = self.paths.checks.blocked();
            self.load_plan(inputs.plan(), &pod_rules, proxy).await;
        }
        self.loaded = Some(Loaded { decision, placements, pod_rules });
    }

    async fn load_plan(&mut self, mut plan: RulePlan, pod_rules: &PodRules, proxy: ProxySettings) {
        self.channels.plans.send_modify(|count| *count += 1);
        pod_rules.add_to(&mut plan.rules);
        self.observed_pods.spare_others(&mut plan.rules, clock::now());
        self.routing.load(&plan).await;
        self.tables.load(&mut plan.rules);
        let loaded = plan.rules.iter().filter(|(family, _)| self.tables.has(**family, Feature::Pods));
        self.observed_pods.set_loaded(loaded.map(|(_, rules)| rules), clock::now());
        if self.dead_nodes.take_new_death() {
            self.tables.forget_slow_pods();
        }

        self.record_loaded_rules(&plan, proxy);
        self.nodes_to_probe = plan.probed;

        let in_effect = pod_rules.avoided.iter().filter(|(family, _)| self.tables.has(**family, Feature::Pods));
        self.status.set_avoided(in_effect.flat_map(|(_, nodes)| nodes.clone()).collect());
    }

    fn record_loaded_rules(&mut self, plan: &RulePlan, proxy: ProxySettings) {
        let drains = self.settings.draining != ConnectionDraining::Never;
        let needs_mark = self.settings.pod_failover && proxy.mode == ProxyMode::Netfilter;
        let obstacles = Obstacles {
            blocked_path: self.status.blocked_paths.first().cloned(),
            other_proxy: plan.other_proxy,
            refused_tables: self.tables.errors(),
            is_proxy_unsupported: proxy.mode == ProxyMode::Unknown,
            is_conntrack_too_strict: drains && self.tables.is_conntrack_strict(),
            is_blocked_by_firewall: self.tables.is_blocked(),
            vip_with_too_many_nodes: plan.too_many_nodes,
            lacks_masquerade_bit: needs_mark && proxy.masquerade_mark.is_none(),
        };
        let forwards = drains && !obstacles.prevent_forwarding();
        let missing = if plan.rules.is_empty() { None } else { obstacles.cause_to_report() };

        self.status.is_pending = false;
        self.status.forwards = if forwards { self.families_with(Feature::Forward, plan) } else { BTreeSet::new() };
        let awaited = plan.rules.iter().filter(|(_, rules)| !rules.awaited.is_empty());
        let awaited: BTreeSet<IpFamily> = awaited.map(|(family, _)| *family).collect();
        self.status.forwards_awaited = !awaited.is_empty() && awaited.is_subset(&self.status.forwards);
        self.status.rejects = self.families_with(Feature::Reject, plan);
        self.status.set_missing(missing);
    }

    /// Includes a family without vips, so that its first vip changes no report.
    fn families_with(&self, feature: Feature, plan: &RulePlan) -> BTreeSet<IpFamily> {
        IpFamily::ALL
            .into_iter()
            .filter(|family| self.tables.has(*family, feature) || !plan.rules.contains_key(family))
            .collect()
    }

    fn stop_unused_probes(&mut self) {
        if self.dead_nodes.ping_at().is_none() {
            self.pinger.close();
        }
        if !self.nodes_to_probe.is_empty() {
            return;
        }
        self.node_probes = NodeProbes::default();
        if self.dead_nodes.probe_at().is_none() {
            // This closes the sockets.
            self.lans = Lans::new(self.channels.interfaces.clone());
        }
    }

    fn publish_status(&mut self) {
        self.status.passed_request = self.paths.checks.passed_request();
        self.status.gateway_table_error = self.tables.error_of(Feature::Gateway).map(ToString::to_string);
        self.status.refused_gateways.clone_from(&self.routing.refused);
        self.status.silent_gateways = self.routing.silent_gateways();
        self.status.set_uncovered(self.dead_nodes.uncovered());

        if *self.channels.status.borrow() != self.status {
            self.channels.status.send_replace(self.status.clone());
        }
    }
}

fn probe(lans: &mut Lans, interface: &InterfaceName, address: IpAddr, to: MacAddr) {
    if let Err(error) = lans.resolve(interface, address, to) {
        debug!({ fields::IFACE } = %interface, { fields::ERROR } = %error, "cannot probe a node");
    }
}

impl RulesStatus {
    pub(crate) fn problem_with(&self, gateway: IpAddr) -> Option<GatewayProblem> {
        if let Some(why) = self.why_no_rules_for(gateway) {
            return Some(GatewayProblem::NoRules(why));
        }
        self.silent_gateways.contains(&gateway).then_some(GatewayProblem::NoAnswer)
    }

    /// Why this node lacks the marks or the route for a gateway, and the fix.
    fn why_no_rules_for(&self, gateway: IpAddr) -> Option<String> {
        if !self.is_enabled {
            return Some(
                "the speaker's nftables rules are disabled; set the chart value speaker.nftables.enabled to true"
                    .to_owned(),
            );
        }
        let error = self.gateway_table_error.as_ref().or(self.refused_gateways.get(&gateway))?;
        Some(format!(
            "the kernel rejected its rules ({error}); check the address and the kernel options in docs/connections.md"
        ))
    }

    /// Logs each change.
    fn set_avoided(&mut self, nodes: BTreeMap<NodeName, Outage>) {
        let (before, since) = self.avoided.take().unwrap_or_else(|| (BTreeMap::new(), clock::wall_time()));
        for node in before.keys().filter(|node| !nodes.contains_key(*node)) {
            info!({ fields::NODE } = %node, "new connections no longer avoid the pods of this node");
        }
        for (node, outage) in nodes.iter().filter(|(node, outage)| before.get(*node) != Some(outage)) {
            match outage {
                Outage::Over => {
                    info!({ fields::NODE } = %node, "a node is back and may have rebooted; avoiding its pods for up to a minute");
                }
                Outage::Unconfirmed => {
                    warn!({ fields::NODE } = %node, "a node has stopped answering pings; new connections avoid its pods");
                }
                Outage::Short => warn!({ fields::NODE } = %node, "a node is dead; new connections avoid its pods"),
                Outage::Long => {
                    warn!({ fields::NODE } = %node, "a node has been dead for 10 s; ending the connections to its pods");
                }
            }
        }
        self.avoided = (!nodes.is_empty()).then_some((nodes, since));
    }

    fn set_uncovered(&mut self, nodes: BTreeSet<NodeName>) {
        let since = self.uncovered.take().map(|(_, since)| since);
        self.uncovered = (!nodes.is_empty()).then(|| (nodes, since.unwrap_or_else(clock::wall_time)));
    }

    /// An unchanged cause keeps its time, and is not logged again.
    fn set_missing(&mut self, missing: Option<MissingRules>) {
        if missing.as_ref() == self.missing.as_ref().map(|(known, _)| known) {
            return;
        }
        if let Some(missing) = &missing {
            warn!(detail = %missing, "some nftables rules are missing; still announcing");
        }
        self.missing = missing.map(|missing| (missing, clock::wall_time()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn loop_without_progress_is_reported_and_nothing_else_changes() {
        let working = RulesStatus { forwards: IpFamily::ALL.into(), ..RulesStatus::default() };
        let (checks, status) = (watch::Sender::new(Packets::default()), watch::Sender::new(working.clone()));
        let monitor = tokio::spawn(report_if_stuck(checks.subscribe(), status.clone()));
        for _ in 0..5 {
            tokio::time::sleep(STUCK_AFTER / 2).await;
            checks.send_replace(Packets::default());
        }
        assert_eq!(*status.borrow(), working);

        tokio::time::sleep(STUCK_AFTER * 100).await;
        assert!(status.borrow().stuck.is_some());
        assert_eq!(RulesStatus { stuck: None, ..status.borrow().clone() }, working);
        assert!(!monitor.is_finished(), "the end of this task ends the process");
        drop(checks);
        monitor.await.unwrap();
    }
}
