//! The slow work of the speaker, outside the thread of the hellos: it makes snapshots, looks up routes, exports the
//! routes of each BGP session, and builds and writes statuses and files.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{
    BadReturnPath, FullSnapshot, IpForwarding, KernelPaths, Objects, OnLinkPrefixes, addresses_without_subnet,
    served_families,
};
use ironlb_bgp::Leave;
use ironlb_host::clock;
use ironlb_k8s::poll::hello_key;
use ironlb_k8s::{SpeakerLease, Stores, send_if_changed};
use ironlb_layer2::Layer2;
use ironlb_model::{IpFamily, NodeFault, NodeName, ReducedEndpoints, Reducer, Settings, Timestamp, WallTime};
use ironlb_speaker_core::{Decision, Input, LocalFacts, pause_after};
use ironlb_telemetry::Pings;
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, warn};

use crate::bgp::BgpSessions;
use crate::kept_snapshot::KeptSnapshot;
use crate::kernel_answers::{self, KernelAnswers};
use crate::kernel_routes::{Aggregates, Routes, on_link_prefixes};
use crate::kube_proxy::KubeProxy;
use crate::losses::{Instability, Losses};
use crate::metrics::SpeakerMetrics;
use crate::return_path;
use crate::rules::NodeRules;
use crate::status::{SpeakerFacts, Warnings, summary};
use crate::writes::{Content, Target, Writes};

/// The outputs of the machine that are slow.
#[derive(Debug)]
pub(crate) enum Job {
    Apply(Box<Decision>),
    CloseBgp { keeps_routes: bool },
}

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) node: NodeName,
    pub(crate) incarnation: String,
    pub(crate) settings: Settings,
    pub(crate) stores: Arc<Stores>,
    /// The snapshot of the last speaker, until all lists are complete.
    pub(crate) kept: Option<KeptSnapshot>,
    /// Why the state directory could not be opened.
    pub(crate) state_error: Option<String>,
    pub(crate) hello_keys: watch::Receiver<hello_key::Reading>,
    pub(crate) layer2: Arc<Layer2>,
    pub(crate) bgp: BgpSessions,
    pub(crate) kube_proxy: KubeProxy,
    pub(crate) rules: NodeRules,
    pub(crate) writes: Writes,
    pub(crate) lease: SpeakerLease,
    pub(crate) jobs: mpsc::UnboundedReceiver<Job>,
    /// The nodes whose hellos have stopped. They are no jobs, because each job replaces the decision before it.
    pub(crate) lost: mpsc::UnboundedReceiver<NodeName>,
    pub(crate) to_machine: mpsc::Sender<Input<'static>>,
    pub(crate) metrics: SpeakerMetrics,
    pub(crate) pings: Pings,
}

struct Worker {
    context: Context,
    started: WallTime,
    routes: Routes,
    on_link_prefixes: OnLinkPrefixes,
    aggregates: Aggregates,
    /// The newest snapshot, with all pods.
    snapshot: Option<Arc<FullSnapshot>>,
    reducer: Reducer<ReducedEndpoints>,
    /// `None` while this speaker does not announce.
    decision: Option<Arc<Decision>>,
    losses: Losses,
    /// `None` before the first check.
    ip_forwarding_disabled: Option<BTreeSet<IpFamily>>,
    warnings: Warnings,
}

/// Runs until the loop of the machine has ended.
pub(crate) async fn run(context: Context) {
    let mut interfaces = context.layer2.interfaces();
    let mut this = Worker {
        context,
        started: clock::wall_time(),
        routes: Routes::default(),
        on_link_prefixes: OnLinkPrefixes::new(),
        aggregates: Aggregates::default(),
        snapshot: None,
        reducer: Reducer::default(),
        decision: None,
        losses: Losses::default(),
        ip_forwarding_disabled: None,
        warnings: Warnings::default(),
    };

    let mut kernel_paths = pin!(this.read_kernel_paths());
    let mut has_changed = true;
    let mut paused_until = Timestamp::ZERO;
    loop {
        this.context.lease.hold(this.decision.is_some());
        // A change is passed on at once, but never before the pause after the last refresh has ended.
        let refresh_at = if has_changed { Some(Timestamp::ZERO) } else { this.aggregates.due() };
        let context = &mut this.context;
        tokio::select! {
            job = context.jobs.recv() => match job {
                // Only the last decision matters.
                Some(Job::Apply(_)) if !context.jobs.is_empty() => (),
                Some(Job::Apply(decision)) => this.apply(decision.into()),
                Some(Job::CloseBgp { keeps_routes }) => this.close_bgp(keeps_routes),
                None => return this.write_last_report().await,
            },
            () = clock::sleep_until(refresh_at.map(|at| at.max(paused_until))) => {
                paused_until = this.refresh_inputs().await;
                has_changed = false;
            }
            () = context.stores.signal.raised(), if !has_changed => has_changed = true,
            Ok(()) = interfaces.changed() => {
                this.routes.expire();
                has_changed = true;
            }
            Some(node) = context.lost.recv() => this.losses.add(node, clock::now()),
            () = context.bgp.changed() => has_changed = true,
            () = context.kube_proxy.changed() => has_changed = true,
            Ok(()) = context.rules.status.changed() => {
                has_changed = true;
                this.choose_aggregates();
                // The conditions of the rules can change without a new decision.
                this.write();
            }
            kernel = &mut kernel_paths => {
                let disabled_before = this.ip_forwarding_disabled.clone();
                this.update_warnings(&kernel);
                has_changed |= this.ip_forwarding_disabled != disabled_before;
                has_changed |= this.routes.renew(clock::now()).await;
                has_changed |= this.look_up_on_link_prefixes().await;
                kernel_paths.set(this.read_kernel_paths());
            }
            Ok(()) = context.hello_keys.changed() => this.write(),
            () = context.writes.changed() => this.write(),
            () = context.pings.answer() => (),
        }
    }
}

impl Worker {
    /// Gives the machine the snapshot and the facts about this node, and then applies the last decision again. Returns
    /// the earliest time for the next call.
    ///
    /// The order matters: the snapshot says which routes to look up in the kernel, and the facts contain the results.
    async fn refresh_inputs(&mut self) -> Timestamp {
        let now = clock::now();

        // Before the snapshot, so that old objects never count as current.
        let stale_since = self.context.stores.out_of_date_since();
        let last_contact = self.context.stores.last_contact();
        let listed = self.context.stores.snapshot_with_summaries(&self.context.settings);

        // The snapshot of the last speaker is used only until the watches have listed their objects.
        let is_listed = listed.is_some();
        if is_listed {
            self.context.kept = None;
        }
        let kept = self.context.kept.as_ref().map(|kept| kept.snapshot(&self.context.settings));
        let snapshot = listed.or(kept).map(Arc::new);
        let last_contact = self.context.kept.as_ref().map_or(last_contact, |kept| kept.last_contact);

        let last_step = self.decision.as_ref().map(|decision| &*decision.step);
        let targets = snapshot.as_deref().map(|snapshot| ironlb_announce::can_reach_targets(snapshot, last_step));
        self.routes.refresh(targets.unwrap_or_default(), now).await;
        self.aggregates.refresh(now).await;
        // Without the on-link routes, the first report and rules of a new speaker would leave this node out of connection
        // draining.
        if std::mem::replace(&mut self.snapshot, snapshot.clone()).is_none() {
            self.look_up_on_link_prefixes().await;
        }
        let facts = self.local_facts(stale_since, last_contact);
        let mut pause = Duration::ZERO;

        // A send fails if the loop has ended, and `run` learns that from the jobs.
        if let Some(snapshot) = snapshot {
            // The rules get the pods first, so that no decision finds older ones there.
            send_if_changed(&self.context.rules.pods, snapshot.endpoints.clone());
            let objects = Objects::new(&snapshot, &self.context.node, &mut self.reducer);
            pause = pause_after(&objects.reduced);
            let input = if is_listed { Input::Snapshot(objects) } else { Input::KeptSnapshot(objects) };
            let _ = self.context.to_machine.send(input).await;
        }
        let _ = self.context.to_machine.send(Input::Facts(facts)).await;

        // Most changes cause no decision: the address of a pod, a password, the state of a session, an edited Speaker.
        if let Some(decision) = self.decision.clone() {
            self.apply(decision);
        }
        now + pause
    }

    /// True if the result has changed. If the kernel does not answer, the old result stays.
    async fn look_up_on_link_prefixes(&mut self) -> bool {
        let Some(snapshot) = &self.snapshot else { return false };
        let interfaces = Arc::clone(&self.context.layer2.interfaces().borrow());
        match on_link_prefixes(addresses_without_subnet(&interfaces, snapshot, &self.context.node)).await {
            Ok(found) => std::mem::replace(&mut self.on_link_prefixes, found) != self.on_link_prefixes,
            Err(error) => {
                debug!(%error, "cannot look up the on-link routes; keeping the last result");
                false
            }
        }
    }

    fn local_facts(&mut self, stale_since: Option<Timestamp>, last_contact: Option<Timestamp>) -> LocalFacts {
        let context = &mut self.context;
        let rules = context.rules.status.borrow().decided.clone();
        let mut faults = context.kube_proxy.faults();
        faults.extend(self.ip_forwarding_disabled.iter().flatten().copied().map(NodeFault::IpForwardingDisabled));
        LocalFacts {
            forwards: rules.forwards,
            receives_forwarded: rules.is_receiving,
            blocked_paths: rules.blocked_paths,
            passed_request: rules.passed_request,
            rules_pending: rules.is_pending,
            can_reach: self.routes.can_reach_interfaces().clone(),
            gateways: self.routes.gateways().clone(),
            on_link_prefixes: self.on_link_prefixes.clone(),
            default_next_hops: self.routes.default_next_hops().clone(),
            established: context.bgp.established(),
            reconnecting: context.bgp.reconnecting(),
            looping: self.aggregates.looping().clone(),
            proxy_answers: context.kube_proxy.answers(),
            faults,
            is_node_checked: self.ip_forwarding_disabled.is_some(),
            stale_since,
            last_contact,
            booted: WallTime(clock::boot_time().as_secs().cast_signed()),
        }
    }

    /// Applies a decision, except for its answers in Layer 2. Each slow step is skipped if its inputs are the same.
    fn apply(&mut self, decision: Arc<Decision>) {
        let Context { node, stores, kept, bgp, kube_proxy, rules, .. } = &mut self.context;
        if self.decision.as_ref().is_none_or(|last| !Arc::ptr_eq(last, &decision)) {
            rules.decision.send_replace(Some(Arc::new(decision.for_rules())));
        }
        let Decision { snapshot, step, runs_bgp, .. } = &*decision;

        let was_booting = self.decision.as_ref().is_some_and(|last| last.report.shared.bgp.booting);
        match (was_booting, step.announcements.bgp.is_booting) {
            (false, true) => {
                info!("this node has just booted; it advertises only addresses that no other node advertises")
            }
            (true, false) => info!("the boot delay has ended"),
            _ => {}
        }

        if *runs_bgp {
            // Until the API server answers, the passwords come from the snapshot of the last speaker.
            let passwords = |name: &str, key: &str| match (stores.password(name, key), kept.as_ref()) {
                (Err(error), Some(kept)) => kept.password(name, key).ok_or(error),
                (result, _) => result,
            };
            bgp.apply(step, snapshot, node, &passwords);
        }
        kube_proxy.ask(step.probes.clone());

        let step = Arc::clone(step);
        if self.decision.replace(decision).is_none_or(|last| !Arc::ptr_eq(&last.step, &step)) {
            self.choose_aggregates();
        }
        self.check_kernel_answers();
        self.check_losses();
        self.write();
    }

    fn choose_aggregates(&mut self) {
        let rules = &self.context.rules.status.borrow().decided;
        if let Some(decision) = &self.decision
            && !rules.is_pending
        {
            self.aggregates.set_wanted(&decision.step.announcements.bgp, &rules.rejects);
        }
    }

    fn update_warnings(&mut self, kernel: &KernelPaths) {
        if let Some(decision) = &self.decision {
            self.context
                .kube_proxy
                .expect_tables(served_families(&decision.step.announcements, &decision.report.shared));
        }

        // A change of `arp_ignore` causes no decision, so this periodic check reads it too.
        let mut has_changed = self.check_kernel_answers();
        has_changed |= self.check_losses();
        has_changed |= self.check_ip_forwarding();
        has_changed |= self.check_return_path(kernel);
        if has_changed {
            self.write();
        }
    }

    /// True if the warning has changed.
    fn check_kernel_answers(&mut self) -> bool {
        let Some(decision) = &self.decision else { return false };
        let found = kernel_answers::of(&self.context.layer2.interfaces().borrow(), &decision.step.announcements);
        let has_changed = self.warnings.kernel_answers.set(found);
        if has_changed && let Some(KernelAnswers { bound_to, on }) = self.warnings.kernel_answers.cause() {
            warn!(
                iface = %on, bound_to = %bound_to,
                "this node's kernel answers ARP requests for Service addresses; set ipvs.strictARP in the kube-proxy \
                 configuration"
            );
        }
        has_changed
    }

    /// True if the warning has changed.
    fn check_ip_forwarding(&mut self) -> bool {
        let Some(decision) = &self.decision else { return false };
        let IpForwarding { sysctls, disabled } = IpForwarding::check(
            &decision.step.announcements,
            &decision.report.shared,
            &decision.interfaces,
            return_path::read_sysctl,
        );
        self.ip_forwarding_disabled = Some(disabled);
        let has_changed = self.warnings.disabled_forwarding.set((!sysctls.is_empty()).then(|| sysctls.join(", ")));
        if has_changed && let Some(sysctls) = self.warnings.disabled_forwarding.cause() {
            let families = self.ip_forwarding_disabled.as_ref();
            let action =
                if families.is_some_and(BTreeSet::is_empty) { "still announcing" } else { "preferring other nodes" };
            warn!(sysctls, "IP forwarding is off, so clients reach no pod through this node; {action}");
        }
        has_changed
    }

    /// True if the warning has changed.
    fn check_losses(&mut self) -> bool {
        let nodes = self.losses.refresh_unstable(clock::now());
        let own_links = self.decision.as_ref().map(|decision| decision.report.lossy_links.clone()).unwrap_or_default();
        let has_changed = self.warnings.unstable.set(Instability::of(own_links, nodes));
        if has_changed && let Some(Instability::OwnLinks(interfaces)) = self.warnings.unstable.cause() {
            for interface in interfaces {
                warn!(iface = %interface, "this node's link loses frames; preferring nodes with a good link");
            }
        }
        has_changed
    }

    fn read_kernel_paths(&self) -> impl Future<Output = KernelPaths> + use<> {
        let arrivals = self.decision.as_ref().map(|decision| decision.step.announcements.arrivals.clone());
        return_path::next_check(arrivals.unwrap_or_default())
    }

    /// True if a warning has changed.
    fn check_return_path(&mut self, kernel: &KernelPaths) -> bool {
        let Some(decided) = self.decision.as_ref().map(|decision| &decision.step.announcements) else { return false };
        let interfaces = Arc::clone(&self.context.layer2.interfaces().borrow());
        let rules = self.context.rules.status.borrow().clone();

        let has_changed = self.warnings.return_path.set(BadReturnPath::find(&decided.arrivals, &interfaces, kernel));
        if has_changed && let Some(cause) = self.warnings.return_path.cause() {
            warn!(detail = %cause, "connections through this node may fail; still announcing");
        }

        let problems = decided.gateways.problems(&interfaces, kernel, |gateway| rules.problem_with(gateway));
        let mut messages = BTreeMap::new();
        for (eip, (gateway, problem)) in problems {
            messages.insert(eip, format!("gateway {gateway}: {problem}"));
        }
        let have_gateways_changed = self.warnings.unusable_gateways.set((!messages.is_empty()).then_some(messages));
        has_changed || have_gateways_changed
    }

    fn close_bgp(&mut self, keeps_routes: bool) {
        self.decision = None;
        self.context.rules.decision.send_replace(None);
        self.write();

        let closing = self.context.bgp.leave(if keeps_routes { Leave::ForRestart } else { Leave::ForGood });
        let to_machine = self.context.to_machine.clone();
        tokio::spawn(async move {
            closing.await;
            let _ = to_machine.send(Input::BgpClosed).await;
        });
    }

    /// Writes what differs from the last writes.
    fn write(&mut self) {
        let Some(decision) = &self.decision else {
            self.context.metrics.report(None);
            self.context.writes.set_wanted(Vec::new(), false);
            return;
        };

        let facts = self.speaker_facts(decision);
        self.context.metrics.report(Some((&decision.step.announcements, &facts)));

        let summary = summary(&decision.report.shared, self.warnings.unusable_gateways.cause());
        let mut wanted = vec![(Target::Summary, Content::Summary(Box::new(summary)))];
        if !decision.keeps_last_report {
            wanted.push((Target::Speaker, Content::Speaker(Box::new(facts))));
        }
        wanted.extend(self.state_files(decision));

        let corrects_drift = decision.kept.is_some();
        self.context.writes.set_wanted(wanted, corrects_drift);
    }

    /// Cordoned nodes advertise no route while the report of this one shows a session. After a hand-over, there is no
    /// decision, and the next speaker reports.
    async fn write_last_report(self) {
        let Some(decision) = &self.decision else { return };
        let summary = summary(&decision.report.shared, self.warnings.unusable_gateways.cause());
        let last = [Content::Summary(Box::new(summary)), Content::Speaker(Box::new(self.speaker_facts(decision)))];
        self.context.writes.finish(last).await;
    }

    fn speaker_facts(&self, decision: &Decision) -> SpeakerFacts {
        let Context { incarnation, hello_keys, bgp, rules, .. } = &self.context;
        let Decision { step, report, .. } = decision;
        let bgp = bgp.facts(&step.announcements.bgp);
        let no_key = if report.shared.key_id.is_none() { hello_keys.borrow().clone().err() } else { None };
        let rules = rules.status.borrow().clone();
        let unopened_state = self.context.state_error.clone().map(|error| (error, self.started));

        SpeakerFacts {
            missing_rules: rules.missing,
            stuck_rules: rules.stuck,
            lost_proxy_rules: self.context.kube_proxy.lost_rules(),
            avoided: rules.avoided,
            uncovered: rules.uncovered,
            unwritten_summary: self.context.writes.problem_of(&[Target::Summary]),
            unusable_state: unopened_state.or_else(|| self.context.writes.problem_of(&Target::FILES)),
            receives_forwarded: rules.decided.is_receiving,
            forwards_awaited: rules.decided.forwards_awaited,
            report: report.clone(),
            warnings: self.warnings.clone(),
            missing_key: no_key.map(|cause| (cause, self.started)),
            bgp,
            incarnation: incarnation.clone(),
            started: self.started,
        }
    }

    /// The files for the next speaker of this node.
    fn state_files(&self, decision: &Decision) -> Vec<(Target, Content)> {
        let Some((claims, keys)) = &decision.kept else { return Vec::new() };
        let mut files =
            vec![(Target::Claims, Content::Claims(claims.clone())), (Target::Keys, Content::Keys(keys.clone()))];

        // Until the watches have a snapshot, the file is better than anything that this speaker knows.
        let uses_kept_snapshot = decision.report.staleness.is_some_and(|staleness| staleness.until.is_none());
        if !uses_kept_snapshot && let Some(snapshot) = &self.snapshot {
            let stores = &self.context.stores;
            let snapshot =
                KeptSnapshot::of(snapshot, decision.last_contact, |name, key| stores.password(name, key).ok());
            files.push((Target::Snapshot, Content::Snapshot(Arc::new(snapshot))));
        }
        files
    }
}
