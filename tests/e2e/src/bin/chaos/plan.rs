//! The kinds of faults, the outage that each may cause, and the random choice of a round.

use std::time::Duration;

use fastrand::Rng;

/// What is done to the site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Power,
    Unplug(Nic),
    /// The switch drops the frames from the interface.
    Mute(Nic),
    /// The switch drops the frames to the interface.
    Deafen(Nic),
    /// The switch drops 40 % of the frames from and to the interface for the clients.
    LoseFrames,
    BlockApiServer,
    KillApiServer,
    /// SIGSTOP to this subcommand of ironlb.
    Stall(&'static str),
    Kill(&'static str),
    Upgrade,
    Rollback,
    StuckUpgrade,
    Cordon,
    Drain,
    RemoveLocalPod,
    ReplaceClusterPod,
    SwapPolicies,
    DeleteServices,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Nic {
    /// The interface with the node's InternalIP.
    Cluster,
    Clients,
}

/// The nodes that have a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    One,
    /// The node of the leading controller.
    Leader,
    /// The node without a speaker. Only pings show its death.
    Worker,
    All,
}

/// How long clients of a Service may fail after a fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit {
    Seconds(u64),
    /// No node can serve while the fault lasts. `Announced` must say so.
    NoNode,
    /// No speaker can see the fault, or none can know better. `Announced` may be wrong while the fault lasts.
    Unseen,
}

/// Clients notice nothing, or single connections fail.
pub(crate) const NOTHING: Limit = Limit::Seconds(3);
/// A few seconds, on a busy machine.
const SOON: Limit = Limit::Seconds(15);
/// A node hands over 30 s after its link has begun to lose frames.
const HANDOVER: Limit = Limit::Seconds(40);
/// The router must notice the fault: the hold time is 9 s, and BFD needs 7 s.
const HOLD_TIME: Limit = Limit::Seconds(25);
/// An owner gives up its addresses after 45 s without the API server. It must first notice that the connection is dead.
pub(crate) const NO_API: Limit = Limit::Seconds(80);
/// The limits while a node without the API server misses a change of pods or Services.
pub(crate) const OLD_OBJECTS: [Limit; 4] = [NO_API, NO_API, Limit::Unseen, Limit::Unseen];
/// The longest limit after the end of a fault, in seconds: pods and sessions start.
pub(crate) const AFTER_END: u64 = 30;
/// After a power cut of this length, speakers avoid the pods of the node: 10 s, and the time to boot and to notice.
pub(crate) const LONG_CUT: Duration = Duration::from_secs(15);
/// They do so for up to this many seconds.
pub(crate) const AVOIDED: u64 = 60;
/// kube-proxy asks a returned API server again after up to 1 min, and has old rules or none until then. In seconds.
pub(crate) const KUBE_PROXY: u64 = 75;
/// With graceful restart, a router keeps the routes of a speaker that has ended, also if its node fails next. In
/// seconds.
pub(crate) const RESTART_TIME: u64 = 30;
/// An upgrade can reach a node at any later time. If no other node can serve, the router may have no route until the
/// new session is up.
pub(crate) const NEW_SESSION: Duration = Duration::from_secs(5);
/// How long `Announced` may contradict the clients: the promised minute. The measurement begins up to 3 s late.
pub(crate) const CONDITION: Duration = Duration::from_mins(1);
/// The time after the last fault of a round until every node announces again. Most of it is for the retry delays of
/// Kubernetes.
pub(crate) const RECOVERY: Duration = Duration::from_secs(150);
/// The time after a round until each open connection works or is reset. Linux repeats a segment after at most 120 s
/// (`TCP_RTO_MAX`).
pub(crate) const HANG: Duration = Duration::from_secs(150);

/// The Services, in the order of all arrays with four values.
pub(crate) const SERVICES: [&str; 4] = ["layer2-cluster", "layer2-local", "bgp-cluster", "bgp-local"];

/// A row of the table.
#[derive(Debug)]
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    pub(crate) action: Action,
    pub(crate) scope: Scope,
    pub(crate) limits: [Limit; 4],
}

/// The faults and their limits. `docs/high-availability.md` has the times without the margin for a busy machine.
#[rustfmt::skip]
pub(crate) const KINDS: [Kind; 30] = {
    use {Action::*, Nic::*, Limit::*, Scope::*};
    const fn row(name: &'static str, action: Action, scope: Scope, limits: [Limit; 4]) -> Kind {
        Kind { name, action, scope, limits }
    }
    [
        //                                                         Layer 2           BGP
        //                                                         Cluster  Local    Cluster    Local
        row("power-cut",          Power,               One,    [SOON,    SOON,    HOLD_TIME, HOLD_TIME]),
        row("worker-power-cut",   Power,               Worker, [NOTHING; 4]),
        row("client-cable",       Unplug(Clients),     One,    [SOON,    SOON,    HOLD_TIME, HOLD_TIME]),
        row("client-nic-mute",   Mute(Clients),       One,    [SOON,    SOON,    HOLD_TIME, HOLD_TIME]),
        row("client-nic-deaf",   Deafen(Clients),     One,    [SOON,    SOON,    HOLD_TIME, HOLD_TIME]),
        row("client-nic-lossy",   LoseFrames,          One,    [HANDOVER, HANDOVER, Unseen,  Unseen]),
        row("cluster-cable",      Unplug(Cluster),     One,    [SOON,    NOTHING, SOON,      NOTHING]),
        row("cluster-nic-mute",  Mute(Cluster),       One,    [NO_API,  NOTHING, Unseen,    NOTHING]),
        row("cluster-nic-deaf",  Deafen(Cluster),     One,    [NO_API,  NOTHING, Unseen,    NOTHING]),
        row("all-client-cables",  Unplug(Clients),     All,    [NoNode; 4]),
        row("all-cluster-cables", Unplug(Cluster),     All,    [NoNode,  NOTHING, NoNode,    NOTHING]),
        row("api-blocked",        BlockApiServer,      One,    [NOTHING; 4]),
        row("api-blocked-all",    BlockApiServer,      All,    [NOTHING; 4]),
        row("api-down",           KillApiServer,       All,    [NOTHING; 4]),
        row("speaker-stall",      Stall("speaker"),    One,    [SOON,    SOON,    HOLD_TIME, HOLD_TIME]),
        row("speaker-kill",       Kill("speaker"),     One,    [SOON; 4]),
        row("all-speakers-stall", Stall("speaker"),    All,    [NoNode; 4]),
        row("leader-stall",       Stall("controller"), Leader, [NOTHING; 4]),
        row("controllers-kill",   Kill("controller"),  All,    [NOTHING; 4]),
        row("upgrade",            Upgrade,             All,    [SOON; 4]),
        row("rollback",           Rollback,            All,    [SOON; 4]),
        row("stuck-upgrade",      StuckUpgrade,        All,    [SOON; 4]),
        row("cordon",             Cordon,              One,    [NOTHING; 4]),
        row("cordon-all",         Cordon,              All,    [NOTHING; 4]),
        row("drain",              Drain,               One,    [NOTHING; 4]),
        row("local-pod-leaves",   RemoveLocalPod,      One,    [NOTHING, SOON,    NOTHING,   SOON]),
        row("no-local-pods",      RemoveLocalPod,      All,    [NOTHING, NoNode,  NOTHING,   NoNode]),
        row("cluster-pod-new",    ReplaceClusterPod,   All,    [SOON,    NOTHING, SOON,      NOTHING]),
        row("policies-swapped",   SwapPolicies,        All,    [SOON; 4]),
        row("services-deleted",   DeleteServices,      All,    [NoNode; 4]),
    ]
};

impl Action {
    /// True if the node loses the API server and goes on running.
    pub(crate) fn cuts_api(self) -> bool {
        use Nic::Cluster;
        let is_cut = matches!(self, Self::Unplug(Cluster) | Self::Mute(Cluster) | Self::Deafen(Cluster));
        is_cut || matches!(self, Self::BlockApiServer | Self::KillApiServer)
    }

    /// True if other nodes cannot reach the pods of the node, and kube-proxy still chooses these pods.
    pub(crate) fn cuts_pods(self) -> bool {
        use Nic::Cluster;
        matches!(self, Self::Power | Self::Unplug(Cluster) | Self::Mute(Cluster) | Self::Deafen(Cluster))
    }

    /// True if a speaker may not avoid the pods of a dead node: it does not run, or hears no other speaker.
    pub(crate) fn disturbs_pod_failover(self) -> bool {
        let is_link = matches!(self, Self::Unplug(_) | Self::Mute(_) | Self::Deafen(_) | Self::LoseFrames);
        is_link || self == Self::Stall("speaker")
    }

    /// True if each speaker keeps its earlier replies to pings. Without them, it cannot know that a worker is dead.
    pub(crate) fn keeps_pings(self) -> bool {
        let is_api = matches!(self, Self::BlockApiServer | Self::KillApiServer);
        is_api || matches!(self, Self::Stall("controller") | Self::Kill("controller") | Self::RemoveLocalPod)
    }

    /// True if other speakers no longer get the hellos of the node.
    pub(crate) fn stops_hellos(self) -> bool {
        use Nic::Clients;
        let is_cut = matches!(self, Self::Unplug(Clients) | Self::Mute(Clients) | Self::Deafen(Clients));
        is_cut || matches!(self, Self::Power | Self::Stall("speaker"))
    }

    /// True if open connections must survive.
    pub(crate) fn keeps_connections(self) -> bool {
        let is_planned =
            matches!(self, Self::Cordon | Self::Drain | Self::Upgrade | Self::Rollback | Self::StuckUpgrade);
        is_planned || matches!(self, Self::Stall("controller") | Self::Kill("controller"))
    }

    /// True if kube-proxy must change its rules.
    pub(crate) fn changes_objects(self) -> bool {
        matches!(self, Self::RemoveLocalPod | Self::ReplaceClusterPod | Self::SwapPolicies | Self::DeleteServices)
    }

    /// True if a speaker ends and another one starts on its node.
    pub(crate) fn restarts_speaker(self) -> bool {
        matches!(self, Self::Kill("speaker") | Self::Upgrade | Self::Rollback | Self::StuckUpgrade)
    }
}

/// A fault of a round. Times count from the start of the round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fault {
    pub(crate) kind: &'static Kind,
    /// For [`Scope::One`]: 0 is the owner of the first Service when the round begins, 1 and 2 are the next nodes.
    pub(crate) node: usize,
    pub(crate) from: Duration,
    pub(crate) to: Duration,
}

/// Chooses one to three faults with different actions. Of the faults of one node, node 2 gets only a cordon. So one
/// node can always serve.
pub(crate) fn round(random: &mut Rng, kinds: &[&'static Kind]) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    let mut from = 0;
    for _ in 0..[1, 2, 2, 3, 3, 3][random.usize(..6)] {
        let free = kinds.iter().filter(|kind| faults.iter().all(|fault| fault.kind.action != kind.action));
        // Faults of one node count twice, because they need a failover.
        let weighted: Vec<_> = free.flat_map(|kind| vec![*kind; 1 + usize::from(kind.scope == Scope::One)]).collect();
        let Some(kind) = random.choice(weighted) else { break };
        let mut node = if kind.action == Action::Cordon { random.usize(..3) } else { usize::from(random.u8(..3) == 0) };
        // A node boots with its cables plugged in, which would end the other fault early.
        let clashes = |other: &&Fault| {
            matches!(
                (kind.action, other.kind.action),
                (Action::Power, Action::Unplug(_)) | (Action::Unplug(_), Action::Power)
            )
        };
        if let Some(other) = faults.iter().find(clashes) {
            node = 1 - other.node;
        }
        // A long fault outlasts every limit of the table. Short ones leave time for more rounds.
        let is_slow = kind.action.cuts_api() || kind.limits.contains(&Limit::NoNode) || kind.limits.contains(&HANDOVER);
        let is_long = random.u8(..10) < if is_slow { 4 } else { 1 };
        let length = match kind.action {
            Action::Kill(_) | Action::Upgrade | Action::ReplaceClusterPod => 0,
            _ if is_long => random.u64(90_000..100_000),
            Action::Rollback => random.u64(500..15_000),
            _ => random.u64(2_000..40_000),
        };
        faults.push(Fault { kind, node, from: Duration::from_millis(from), to: Duration::from_millis(from + length) });
        from += random.u64(..12_000);
    }
    faults
}
