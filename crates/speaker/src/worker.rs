//! The loop for the slow work of the speaker, outside the thread of the hellos. It applies each decision to the BGP
//! sessions and the nftables rules. `inputs.rs` prepares the next decision, and `reports.rs` writes the results.

mod inputs;
mod reports;

use std::sync::Arc;

use ironlb_announce::{FullSnapshot, ObjectsMemo, OnLinkPrefixes, served_families};
use ironlb_bgp::Leave;
use ironlb_host::clock;
use ironlb_host::route::RouteSocket;
use ironlb_k8s::poll::hello_key;
use ironlb_k8s::{SpeakerLease, Stores};
use ironlb_layer2::Layer2;
use ironlb_model::{Interfaces, NodeName, Settings, Timestamp, WallTime};
use ironlb_speaker_core::{Decision, Input};
use ironlb_telemetry::Pings;
use tokio::sync::{mpsc, watch};
use tracing::info;

use crate::bgp::BgpSessions;
use crate::kept_snapshot::KeptSnapshot;
use crate::kernel_routes::{Aggregates, Routes};
use crate::kube_proxy::KubeProxy;
use crate::metrics::SpeakerMetrics;
use crate::node_checks::NodeChecks;
use crate::return_path;
use crate::rules::NodeRules;
use crate::writes::Writes;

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
    pub(crate) route_socket: RouteSocket,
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
    memo: ObjectsMemo,
    /// `None` while this speaker does not announce.
    decision: Option<Arc<Decision>>,
    checks: NodeChecks,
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
        memo: ObjectsMemo::default(),
        decision: None,
        checks: NodeChecks::default(),
    };

    let mut node_checks = clock::ticks(return_path::INTERVAL);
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
            Some(node) = context.lost.recv() => this.checks.losses.add(node, clock::now()),
            () = context.bgp.changed() => has_changed = true,
            () = context.kube_proxy.changed() => has_changed = true,
            Ok(()) = context.rules.status.changed() => {
                has_changed = true;
                this.choose_aggregates();
                // The conditions of the rules can change without a new decision.
                this.write();
            }
            _ = node_checks.tick() => has_changed |= this.check_node(),
            Ok(()) = context.hello_keys.changed() => this.write(),
            () = context.writes.changed() => this.write(),
            () = context.pings.answer() => (),
        }
    }
}

impl Worker {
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
        self.checks.check_decision(self.decision.as_deref(), &self.interfaces());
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

    /// Runs the periodic checks, and writes the warnings that have changed. Returns true if the machine needs new facts.
    fn check_node(&mut self) -> bool {
        let interfaces = self.interfaces();
        let faults_before = self.checks.faults.clone();
        // A change of `arp_ignore` causes no decision, so the periodic check reads it too.
        let mut has_changed = self.checks.check_decision(self.decision.as_deref(), &interfaces);
        if let Some(decision) = &self.decision {
            let Context { kube_proxy, rules, route_socket, .. } = &self.context;
            kube_proxy.expect_tables(served_families(&decision.step.announcements, &decision.report.shared));
            let rules = rules.status.borrow().clone();
            has_changed |= self.checks.check_kernel(decision, &interfaces, route_socket, &rules);
        }
        if has_changed {
            self.write();
        }

        let have_routes_changed = self.routes.renew(&self.context.route_socket, &interfaces, clock::now());
        let have_prefixes_changed = self.look_up_on_link_prefixes();
        have_routes_changed || have_prefixes_changed || self.checks.faults != faults_before
    }

    fn interfaces(&self) -> Arc<Interfaces> {
        Arc::clone(&self.context.layer2.interfaces().borrow())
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
}
