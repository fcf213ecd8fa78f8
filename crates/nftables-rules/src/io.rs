//! What the [`RulesMachine`](crate::RulesMachine) sees, and what it does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Snapshot, Vips};
use ironlb_model::{
    BlockedPath, EndpointsMap, HostFrame, InterfaceName, Interfaces, IpFamily, MacAddr, NodeName, Outage, PathProbe,
    ProbeTag, RoutingNumbers, Timestamp,
};

use crate::{ConnectionDraining, Incarnations, LostNodes, MissingRules, OwnReport, OwnStep, ProxyMode, RulePlan};

/// The speaker's flags for the rules.
#[derive(Debug, Clone, Copy)]
pub struct RuleSettings {
    pub numbers: RoutingNumbers,
    pub draining: ConnectionDraining,
    pub pod_failover: bool,
}

/// What the rules need to know of kube-proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProxySettings {
    pub mode: ProxyMode,
    /// The packet mark for which it masquerades. `None` if that is unknown.
    pub masquerade_mark: Option<u32>,
}

/// What the rules read of a speaker's decision.
///
/// Crate `speaker-core` copies all fields from one decision. The rules get the value in [`Facts::decision`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleDecision {
    /// See [`Objects::reduced`](ironlb_announce::Objects::reduced).
    pub snapshot: Arc<Snapshot>,
    /// Those of `snapshot`.
    pub vips: Vips,
    pub interfaces: Arc<Interfaces>,
    /// False if the snapshot may be out of date.
    pub is_current: bool,
    /// Set while it is out of date: when it was last current.
    pub last_contact: Option<Timestamp>,
    pub step: OwnStep,
    pub report: OwnReport,
    /// For each LAN: the other nodes whose hellos arrive.
    pub heard: BTreeMap<InterfaceName, BTreeSet<NodeName>>,
    pub lost: LostNodes,
    pub incarnations: Incarnations,
    /// When each node last got a request for a planned move, such as a cordon.
    pub move_requests: BTreeMap<NodeName, Timestamp>,
}

/// The newest values of all that the rules follow from. They come together, so that no load mixes old and new ones.
///
/// The loop in `speaker/src/rules.rs` collects them, and passes them in [`Input::Facts`].
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// `None` while this speaker does not announce.
    pub decision: Option<Arc<RuleDecision>>,
    /// The complete endpoints. Most of their changes cause no decision.
    pub pods: EndpointsMap,
    pub proxy: ProxySettings,
    /// When kube-proxy last got a change, as the time since 1970. Only needed with [`RuleDecision::last_contact`].
    pub proxy_change: Option<Duration>,
    /// The time since 1970 at [`Timestamp::ZERO`]. Each reading differs slightly, so a new value causes no load.
    pub boot_time: Duration,
}

/// What the speaker passes to the [`RulesMachine`](crate::RulesMachine): new facts, received packets, and the answer to
/// an [`Output`].
#[derive(Debug, Clone)]
pub enum Input {
    Facts(Facts),
    /// Pass frames when they arrive, and as the answer to [`Output::Read`].
    Frames(Vec<Frame>),
    /// The senders of echo replies. Only as the answer to [`Output::Read`].
    PingReplies(Vec<IpAddr>),
    /// Only as the answer to [`Output::Read`].
    PathProbes(Vec<ProbeTag>),
    /// The answer to [`Output::Load`], with its plan. Pass the time after the load, or a slow load shortens the time in
    /// which a pod can reply.
    Loaded(RulePlan, Accepted),
    /// The answer to [`Output::Check`].
    Checked {
        /// The sum of the counters of forwarded packets whose connection this node has.
        received: u64,
        /// True if the tables need another load, for example to retry a refused one.
        must_load: bool,
    },
}

/// A frame from any host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub interface: InterfaceName,
    /// Set for ARP and NDP, and `None` for a hello.
    pub sender: Option<HostFrame>,
}

/// What the kernel has accepted of a plan. Each set has the families in which that table is loaded.
#[derive(Debug, Clone, Default)]
pub struct Accepted {
    pub pods: BTreeSet<IpFamily>,
    pub forward: BTreeSet<IpFamily>,
    pub reject: BTreeSet<IpFamily>,
    /// The refused tables, each with the error of the kernel.
    pub errors: Option<String>,
    pub is_conntrack_strict: bool,
    pub is_blocked_by_firewall: bool,
}

impl Accepted {
    /// The answer of a kernel that accepts all tables of this plan.
    #[must_use]
    pub fn all_of(plan: &RulePlan) -> Self {
        Self {
            pods: plan.families_with(|rules| rules.pod_failover.is_some()),
            forward: plan.families_with(|rules| rules.hops.is_some()),
            reject: plan.families_with(|rules| rules.rejected.is_some()),
            ..Self::default()
        }
    }
}

/// A kind of socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sockets {
    /// ARP, NDP and hellos.
    Frames,
    Pings,
    PathProbes,
}

/// The IO that the [`RulesMachine`](crate::RulesMachine) requests from the speaker.
///
/// The caller must answer `Load`, `Check` and `Read` before it passes any other input or a timeout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Load the routes and the tables, and answer with [`Input::Loaded`].
    Load(RulePlan),
    /// Check the routes and the tables, and answer with [`Input::Checked`].
    Check,
    /// Read all that waits in these sockets, and answer even if that is nothing.
    Read(Sockets),
    /// Send an ARP request or a Neighbor Solicitation for the address of a node, in a frame to `to`.
    Probe {
        interface: InterfaceName,
        address: IpAddr,
        to: MacAddr,
    },
    Ping(IpAddr),
    PathProbe(PathProbe),
    /// End the exceptions from SYN retry.
    ForgetSlowPods,
    /// Delete the conntrack entries of the closed TCP connections to these vips. Do not wait for that.
    DeleteClosedConnections(BTreeSet<IpAddr>),
    /// Remove the tables of pod failover, and leave the routes to the next speaker.
    StandBy,
    RemoveTables,
}

/// What the rules of this node do now. The default is a node without rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// True until the kernel has accepted or refused the first rules.
    pub is_pending: bool,
    pub forwards: BTreeSet<IpFamily>,
    /// True if there are awaited addresses, and the loaded rules forward the packets of all.
    pub forwards_awaited: bool,
    /// The families in which the node rejects packets to unused addresses of an aggregate.
    pub rejects: BTreeSet<IpFamily>,
    /// True if other nodes have recently forwarded packets of this node's connections.
    pub is_receiving: bool,
    pub blocked_paths: BTreeSet<BlockedPath>,
    /// See [`PathChecks::passed_request`](crate::PathChecks::passed_request).
    pub passed_request: Option<Timestamp>,
    pub missing: Option<MissingRules>,
    /// The nodes whose pods get no new connections.
    pub avoided: BTreeMap<NodeName, Outage>,
    /// The nodes with pods that do not answer pings.
    pub uncovered: BTreeSet<NodeName>,
}
