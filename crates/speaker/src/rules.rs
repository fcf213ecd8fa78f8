//! The loop that keeps the nftables and routing rules of this node current. It has a thread of its own, because a transaction waits while
//! kube-proxy loads its rules.

mod paths;
mod routing;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{ConnectionDraining, GatewayProblem, NodeProbes, ProxyMode, RuleInputs, RulePlan};
use ironlb_host::clock;
use ironlb_layer2::{Heard, Lans};
use ironlb_machine::Decision;
use ironlb_model::{BlockedPath, Interfaces, IpFamily, RoutingNumbers, Timestamp, WallTime};
use ironlb_nftables::Feature;
use ironlb_telemetry::fields;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tracing::{debug, warn};

use self::paths::PathProber;
use self::routing::Routing;
pub(crate) use self::tables::Packets;
use self::tables::Tables;
use crate::kube_proxy;
use crate::state_directory::StateDirectory;

/// How often counters, sysctls and the mode of kube-proxy are read. Chosen: after a boot, kube-proxy may start later than the speaker, and
/// a check takes less than a millisecond.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A node counts as receiving for this long after a forwarded packet. Chosen: twice the TCP keepalive interval of Go programs.
const RECEIVING_FOR: Duration = Duration::from_secs(30);

/// A speaker keeps its rules for this long after a hand-over. Chosen: the new speaker is ready after 10 s at the latest.
const KEPT_FOR: Duration = Duration::from_secs(15);

/// The longest wait at the exit. Chosen: the loop needs milliseconds unless a transaction blocks it, and routes without marks are harmless.
const REMOVED_WITHIN: Duration = Duration::from_secs(2);

/// The speaker's flags for the rules.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RuleSettings {
    pub(crate) is_enabled: bool,
    pub(crate) numbers: RoutingNumbers,
    pub(crate) draining: ConnectionDraining,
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
    pub(crate) blocked_paths: BTreeSet<BlockedPath>,
    pub(crate) passed_request: Option<Timestamp>,
    pub(crate) missing: Option<(MissingRules, WallTime)>,
    is_enabled: bool,
    gateway_table_error: Option<String>,
    refused_gateways: BTreeMap<IpAddr, String>,
    silent_gateways: BTreeSet<IpAddr>,
}

/// Why some rules are missing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MissingRules {
    #[error(
        "the kernel refuses these nftables tables: {0}; the speaker needs NET_ADMIN, Linux 5.13 and the kernel options in docs/connections.md"
    )]
    KernelRefused(String),
    #[error(
        "kube-proxy does not report the mode iptables, nftables or ipvs on 127.0.0.1:10249, so this node has no connection draining and no \
         SYN retry; if the node runs kube-proxy, let its metricsBindAddress include 127.0.0.1:10249"
    )]
    UnsupportedProxy,
    #[error("this node has no connection draining, because net.netfilter.nf_conntrack_tcp_loose is 0; set it to 1")]
    StrictConntrack,
    #[error(
        "this node has no connection draining, because its firewall drops forwarded packets; accept the conntrack state untracked in its \
         output chain"
    )]
    BlockedByFirewall,
    #[error(
        "packets that node {} forwards for Eip {} did not reach this node, so a cordon moves no Layer 2 address of this Eip, and other moves \
         reset connections; let the hypervisor, switch or firewall pass any source address between the nodes (the check uses 192.0.0.8 and \
         100::1), then cordon or uncordon a node to check again; if a firewall drops only the check, set the chart value \
         speaker.connectionDraining to always; to do without connection draining, set it to never; status.forwarding.blockedPaths lists all such paths",
        .0.node, .0.eip
    )]
    BlockedByNetwork(BlockedPath),
    #[error(
        "{0} can handle Services before kube-proxy, so connection draining may not work, and a cordon moves no Layer 2 address; the \
         annotation ironlb.io/drain=true on the Node moves them anyway"
    )]
    OtherProxy(&'static str),
    #[error(
        "{0} has no connection draining, because more than 16 nodes of this subnet serve it; select fewer with spec.nodeSelector of its Eip"
    )]
    TooManyNodes(IpAddr),
}

/// The channels to the loop.
#[derive(Debug)]
pub(crate) struct NodeRules {
    /// `None` while this speaker does not announce.
    pub(crate) decision: watch::Sender<Option<Arc<Decision>>>,
    pub(crate) status: watch::Receiver<RulesStatus>,
    pub(crate) packets: watch::Receiver<Packets>,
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
        let (report, status) =
            watch::channel(RulesStatus { is_pending: is_enabled, is_enabled, ..RulesStatus::default() });
        let (count, packets) = watch::channel(Packets::default());
        if is_enabled {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let (running, ended) = oneshot::channel::<()>();
            std::thread::Builder::new().name("nftables".to_owned()).spawn(move || {
                let routing = Routing::new(state.as_ref());
                runtime.block_on(run(Tables::new(id), routing, settings, decisions, interfaces, report, count));
                drop(running);
            })?;
            tasks.spawn(async move {
                let _ = ended.await;
                "nftables rules"
            });
        }
        Ok(Self { decision, status, packets })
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

async fn run(
    mut tables: Tables,
    mut routing: Routing,
    RuleSettings { numbers, draining, .. }: RuleSettings,
    mut decisions: watch::Receiver<Option<Arc<Decision>>>,
    interfaces: watch::Receiver<Arc<Interfaces>>,
    report: watch::Sender<RulesStatus>,
    count: watch::Sender<Packets>,
) {
    let mut modes = kube_proxy::follow_mode(CHECK_INTERVAL).await;
    let (mut lans, mut probes, mut probed) = (Lans::new(interfaces.clone()), NodeProbes::default(), BTreeSet::new());
    let (mut check_at, mut probe_at, mut receives_until) = (Timestamp::ZERO, Timestamp::ZERO, Timestamp::ZERO);
    let mut paths = PathProber::default();
    let mut remove_at = None;
    let mut status = report.borrow().clone();
    loop {
        let must_load = tokio::select! {
            changed = decisions.changed() => {
                let Ok(()) = changed else { return routing.exit().await };
                remove_at = decisions.borrow().is_none().then(|| clock::now() + KEPT_FOR);
                if remove_at.is_some() {
                    routing.stand_by();
                }
                true
            }
            Ok(()) = modes.changed() => true,
            () = clock::sleep_until(remove_at) => {
                tables.clear();
                paths = PathProber::default();
                (remove_at, probed, status.is_pending) = (None, BTreeSet::new(), true);
                false
            }
            () = clock::sleep_until(Some(check_at)) => {
                check_at = clock::now() + CHECK_INTERVAL;
                let packets = tables.packets();
                if count.send_replace(packets).received < packets.received {
                    receives_until = clock::now() + RECEIVING_FOR;
                }
                status.is_receiving = clock::now() < receives_until;
                routing.check().await;
                tables.check()
            }
            () = clock::sleep_until(Some(probe_at)), if !probed.is_empty() => {
                probe_at = clock::now() + NodeProbes::INTERVAL;
                let has_died = probes.next_round(&probed);
                for (interface, address, to) in probes.due() {
                    if let Err(error) = lans.resolve(interface, address, to) {
                        debug!({ fields::IFACE } = %interface, { fields::ERROR } = %error, "cannot probe a node");
                    }
                }
                has_died
            }
            () = clock::sleep_until(paths.checks.poll_timeout()) => {
                paths.run_round();
                paths.checks.blocked() != status.blocked_paths
            }
            heard = lans.heard() => match heard {
                Heard::Host { interface, address, source } => probes.hear(interface, address, source),
                Heard::Hello { .. } => false,
            },
        };
        let decision = decisions.borrow().clone();
        if let Some(decision) = decision.filter(|_| must_load) {
            let Decision { snapshot, is_current, step, report, heard, move_requests, .. } = &*decision;
            let (interfaces, proxy) = (&*Arc::clone(&interfaces.borrow()), *modes.borrow());
            let (is_current, report, probes) = (*is_current, &report.shared, &probes);
            let inputs =
                RuleInputs { snapshot, is_current, step, report, heard, interfaces, proxy, probes, numbers, draining };
            paths.checks.update(&inputs, move_requests);
            status.blocked_paths = paths.checks.blocked();
            let mut plan = inputs.plan();
            routing.load(&plan).await;
            tables.load(&mut plan.rules);
            status.note(&tables, &plan, proxy, draining != ConnectionDraining::Never);
            probed = plan.probed;
        }
        status.passed_request = paths.checks.passed_request();
        status.gateway_table_error = tables.error_of(Feature::Gateway).map(ToString::to_string);
        status.refused_gateways.clone_from(&routing.refused);
        status.silent_gateways = routing.silent_gateways();
        if probed.is_empty() {
            // This closes the sockets.
            (lans, probes) = (Lans::new(interfaces.clone()), NodeProbes::default());
        }
        report.send_if_modified(|known| std::mem::replace(known, status.clone()) != status);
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
                "the speaker loads no nftables rules; set the chart value speaker.nftables.enabled to true".to_owned(),
            );
        }
        let error = self.gateway_table_error.as_ref().or(self.refused_gateways.get(&gateway))?;
        Some(format!(
            "the kernel refuses its rules ({error}); check the address, and the kernel options in docs/connections.md"
        ))
    }

    fn note(&mut self, tables: &Tables, plan: &RulePlan, proxy: ProxyMode, drains: bool) {
        let unsupported = (proxy == ProxyMode::Unknown).then_some(MissingRules::UnsupportedProxy);
        let unsupported = unsupported.or((drains && tables.is_strict()).then_some(MissingRules::StrictConntrack));
        let unsupported = unsupported.or(tables.is_blocked().then_some(MissingRules::BlockedByFirewall));
        // A family without vips counts, so that its first vip changes no report.
        let families = |feature| {
            IpFamily::ALL
                .into_iter()
                .filter(move |family| tables.has(*family, feature) || !plan.rules.contains_key(family))
        };
        self.is_pending = false;
        self.forwards =
            if drains && unsupported.is_none() { families(Feature::Forward).collect() } else { BTreeSet::new() };
        self.rejects = families(Feature::Reject).collect();
        // These causes come first, because a node can lack an unrelated table for ever.
        let cordon_obstacle = self.blocked_paths.first().cloned().map(MissingRules::BlockedByNetwork);
        let cordon_obstacle = cordon_obstacle.or(plan.other_proxy.map(MissingRules::OtherProxy));
        let missing = cordon_obstacle.or(tables.errors().map(MissingRules::KernelRefused)).or(unsupported);
        let missing =
            missing.or(plan.too_many_nodes.map(MissingRules::TooManyNodes)).filter(|_| !plan.rules.is_empty());
        if missing.as_ref() != self.missing.as_ref().map(|(known, _)| known) {
            if let Some(missing) = &missing {
                warn!(detail = %missing, "some nftables rules are missing; announcing as before");
            }
            self.missing = missing.map(|missing| (missing, clock::wall_time()));
        }
    }
}
