//! The loop around the [`RulesMachine`]. It has a thread of its own, because a transaction waits while kube-proxy loads
//! its rules.

mod closed_connections;
mod conntrack_settings;
mod paths;
mod pings;
mod routing;
mod status;
mod tables;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ironlb_host::clock;
use ironlb_host::path_probe::send_probe;
use ironlb_layer2::{Heard, Lans, Layer2};
use ironlb_model::EndpointsMap;
use ironlb_nftables::Feature;
use ironlb_nftables_rules::{
    CHECK_INTERVAL, Facts, Frame, Input, Output, ProxySettings, RuleDecision, RulePlan, RuleSettings, RulesMachine,
    Sockets,
};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::debug;

use self::closed_connections::ClosedConnections;
use self::paths::PathListener;
use self::pings::Pinger;
use self::routing::Routing;
pub(crate) use self::status::RulesStatus;
use self::status::report_if_stuck;
pub(crate) use self::tables::Packets;
use self::tables::Tables;
use crate::kube_proxy;
use crate::state_directory::StateDirectory;

/// The longest wait at the exit. Chosen: the loop needs milliseconds unless a transaction blocks it, and routes without
/// marks are harmless.
const REMOVED_WITHIN: Duration = Duration::from_secs(2);

/// New facts wait for at most this many timers. Chosen: the number of timers in the machine.
const TIMERS_PER_TURN: usize = 11;

/// The channels to the thread that runs the [`RulesMachine`].
#[derive(Debug)]
pub(crate) struct NodeRules {
    /// `None` while this speaker does not announce.
    pub(crate) decision: watch::Sender<Option<Arc<RuleDecision>>>,
    /// The newest pods. Most of their changes cause no decision. A change that causes one may not wake the receiver.
    pub(crate) pods: watch::Sender<EndpointsMap>,
    pub(crate) status: watch::Receiver<RulesStatus>,
    pub(crate) packets: watch::Receiver<Packets>,
    /// How often all rules were computed.
    pub(crate) plans: watch::Receiver<u64>,
}

impl NodeRules {
    /// Starts the loop. `settings` is `None` if the rules are turned off. `id` tells the tables from those of another
    /// speaker of this node.
    pub(crate) fn start(
        settings: Option<RuleSettings>,
        id: u64,
        state: Option<StateDirectory>,
        layer2: Arc<Layer2>,
        tasks: &mut JoinSet<&'static str>,
    ) -> std::io::Result<Self> {
        let (decision, decisions) = watch::channel(None);
        let (pods, pods_receiver) = watch::channel(EndpointsMap::default());
        let (plans_sender, plans) = watch::channel(0);
        let (status_sender, status) = watch::channel(RulesStatus::new(settings.is_some()));
        let (packets_sender, packets) = watch::channel(Packets::default());

        if let Some(settings) = settings {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let monitor = report_if_stuck(packets.clone(), status_sender.clone());
            std::thread::Builder::new().name("nftables".to_owned()).spawn(move || {
                let routing = Routing::new(state.as_ref());
                let channels = Channels {
                    decisions,
                    pods: pods_receiver,
                    layer2,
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

/// The loop's ends of the channels.
struct Channels {
    decisions: watch::Receiver<Option<Arc<RuleDecision>>>,
    pods: watch::Receiver<EndpointsMap>,
    layer2: Arc<Layer2>,
    status: watch::Sender<RulesStatus>,
    packets: watch::Sender<Packets>,
    plans: watch::Sender<u64>,
}

/// Why the loop has stopped waiting.
enum Wake {
    Facts,
    Frame(Frame),
    Timer,
}

struct RulesLoop {
    machine: RulesMachine,
    channels: Channels,
    /// The pods in the last facts.
    pods: EndpointsMap,
    proxy: watch::Receiver<ProxySettings>,
    /// See [`kube_proxy::follow_last_change`].
    proxy_change: watch::Receiver<Option<Duration>>,
    tables: Tables,
    closed_connections: ClosedConnections,
    routing: Routing,
    lans: Lans,
    pinger: Pinger,
    paths: PathListener,
    status: RulesStatus,
}

impl RulesLoop {
    async fn new(settings: RuleSettings, id: u64, channels: Channels, routing: Routing) -> Self {
        let proxy = kube_proxy::follow_settings(CHECK_INTERVAL).await;
        let decisions = channels.decisions.clone();
        let is_stale = move || decisions.borrow().as_ref().is_some_and(|decision| decision.last_contact.is_some());
        let proxy_change = kube_proxy::follow_last_change(CHECK_INTERVAL, move || settings.pod_failover && is_stale());
        Self {
            machine: RulesMachine::new(settings, clock::started()),
            pods: EndpointsMap::default(),
            proxy,
            proxy_change,
            tables: Tables::new(id),
            closed_connections: ClosedConnections::default(),
            routing,
            lans: Lans::new(channels.layer2.interfaces()),
            pinger: Pinger::new(id),
            paths: PathListener::default(),
            status: RulesStatus::new(true),
            channels,
        }
    }

    /// Runs until [`NodeRules`] is dropped.
    async fn run(mut self) {
        loop {
            let wake = tokio::select! {
                changed = self.channels.decisions.changed() => match changed {
                    Ok(()) => Wake::Facts,
                    Err(_) => return self.routing.exit().await,
                },
                Ok(()) = self.channels.pods.changed() => Wake::Facts,
                Ok(()) = self.proxy.changed() => Wake::Facts,
                Ok(()) = self.proxy_change.changed() => Wake::Facts,
                () = clock::sleep_until(self.machine.poll_timeout()) => Wake::Timer,
                heard = self.lans.heard() => Wake::Frame(frame_of(heard)),
            };

            // The facts come first, because a frame or a timer can cause a load.
            if matches!(wake, Wake::Facts) || self.has_unread_facts() {
                let facts = self.read_facts();
                self.machine.handle_input(clock::now(), Input::Facts(facts));
                self.run_outputs().await;
            }
            if let Wake::Frame(frame) = wake {
                self.machine.handle_input(clock::now(), Input::Frames(vec![frame]));
                self.run_outputs().await;
            }
            self.run_due_timers().await;

            // With many changes, some branch is always ready. The task that asks kube-proxy runs in this thread too.
            tokio::task::yield_now().await;
        }
    }

    /// Runs them in one turn. While pods change all the time, each timer would otherwise wait for another load.
    async fn run_due_timers(&mut self) {
        let begun = clock::now();
        for _ in 0..TIMERS_PER_TURN {
            if self.machine.poll_timeout().is_none_or(|due| due > begun) {
                break;
            }
            self.machine.handle_timeout(clock::now());
            self.run_outputs().await;
        }
    }

    fn has_unread_facts(&self) -> bool {
        let Channels { decisions, pods, .. } = &self.channels;
        let changes = [decisions.has_changed(), self.proxy.has_changed(), self.proxy_change.has_changed()];
        changes.iter().any(|has_changed| matches!(has_changed, Ok(true))) || *pods.borrow() != self.pods
    }

    fn read_facts(&mut self) -> Facts {
        // The decision is read first, so that the pods are never older.
        let decision = self.channels.decisions.borrow_and_update().clone();
        self.pods = self.channels.pods.borrow_and_update().clone();
        Facts {
            decision,
            pods: self.pods.clone(),
            proxy: *self.proxy.borrow_and_update(),
            proxy_change: *self.proxy_change.borrow_and_update(),
            boot_time: clock::boot_time(),
        }
    }

    async fn run_outputs(&mut self) {
        while let Some(output) = self.machine.poll_output() {
            if let Some(answer) = self.run_output(output).await {
                self.machine.handle_input(clock::now(), answer);
            }
        }
        self.close_unused_sockets();
        self.publish_status();
    }

    /// Returns the answer, if the machine expects one.
    async fn run_output(&mut self, output: Output) -> Option<Input> {
        match output {
            Output::Load(plan) => return Some(self.load(plan).await),
            Output::Check => return Some(self.check().await),
            Output::Read(sockets) => return Some(self.read(sockets).await),
            Output::Probe { interface, address, to } => {
                if let Err(error) = self.lans.resolve(&interface, address, to) {
                    debug!(iface = %interface, %error, "cannot probe a node");
                }
            }
            Output::Ping(to) => {
                if let Err(error) = self.pinger.send(to) {
                    debug!(%to, %error, "cannot ping a node");
                }
            }
            Output::PathProbe(probe) => {
                if let Err(error) = send_probe(&probe) {
                    debug!(to = %probe.to, %error, "cannot probe the path to a node");
                }
            }
            Output::ForgetSlowPods => self.tables.forget_slow_pods(),
            Output::DeleteClosedConnections(vips) => self.closed_connections.delete(vips),
            Output::StandBy => {
                self.routing.stand_by();
                self.tables.end_pod_failover();
            }
            Output::RemoveTables => {
                self.channels.layer2.allow_solicitations(BTreeSet::new());
                self.tables.clear();
            }
        }
        None
    }

    async fn load(&mut self, mut plan: RulePlan) -> Input {
        self.channels.plans.send_modify(|count| *count += 1);
        self.routing.load(&plan).await;
        self.tables.load(&mut plan.rules);
        let accepted = self.tables.accepted();
        self.channels.layer2.allow_solicitations(plan.vips_dropping_advertisements(&accepted.reject));
        Input::Loaded(plan, accepted)
    }

    async fn check(&mut self) -> Input {
        let packets = self.tables.packets();
        // Also without a change, because `report_if_stuck` waits for it.
        self.channels.packets.send_replace(packets);
        self.routing.check().await;
        self.closed_connections.start_waiting();
        Input::Checked { received: packets.received, must_load: self.tables.check() }
    }

    async fn read(&mut self, sockets: Sockets) -> Input {
        match sockets {
            Sockets::Frames => Input::Frames(self.lans.waiting().await.into_iter().map(frame_of).collect()),
            Sockets::Pings => Input::PingReplies(self.pinger.replies().collect()),
            Sockets::PathProbes => Input::PathProbes(self.paths.receive()),
        }
    }

    fn close_unused_sockets(&mut self) {
        if !self.machine.needs(Sockets::Frames) {
            self.lans = Lans::new(self.channels.layer2.interfaces());
        }
        if !self.machine.needs(Sockets::Pings) {
            self.pinger.close();
        }
        if !self.machine.needs(Sockets::PathProbes) {
            self.paths.close();
        }
    }

    fn publish_status(&mut self) {
        self.status.set_decided(self.machine.status());
        self.status.gateway_table_error = self.tables.error_of(Feature::Gateway).map(ToString::to_string);
        self.status.refused_gateways.clone_from(&self.routing.refused);
        self.status.silent_gateways = self.routing.silent_gateways();

        if *self.channels.status.borrow() != self.status {
            self.channels.status.send_replace(self.status.clone());
        }
    }
}

fn frame_of(heard: Heard) -> Frame {
    match heard {
        Heard::Hello { interface, .. } => Frame { interface, sender: None },
        Heard::Host { interface, frame } => Frame { interface, sender: Some(frame) },
    }
}
