//! What a speaker sees, and what it does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{Drain, Established, Objects, OnLinkPrefixes, ProxyAnswer, ProxyProbe, Snapshot, Step, Vips};
use ironlb_membership::{Notice, Probes};
use ironlb_model::{
    BlockedPath, Carrier, DefaultGateway, HelloKey, HostFrame, InterfaceName, Interfaces, IpFamily, MacAddr,
    NodeFaults, NodeName, Prefix, ServiceId, SpeakerReport, Timestamp, WallTime,
};
use ironlb_nftables_rules::{Incarnations, LostNodes, RuleDecision};

use crate::{HandOver, MissingInput, StartFacts};

/// Facts that the kernel, the watches, the BGP sessions and kube-proxy know.
///
/// The speaker's worker collects them, because the state machine does no IO. Each [`Input::Facts`] has all of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(missing_docs, reason = "`LocalView` describes the other fields")]
pub struct LocalFacts {
    pub can_reach: BTreeMap<IpAddr, InterfaceName>,
    pub gateways: BTreeSet<IpAddr>,
    pub on_link_prefixes: OnLinkPrefixes,
    pub default_next_hops: BTreeSet<DefaultGateway>,
    pub established: BTreeMap<String, Established>,
    pub reconnecting: BTreeSet<String>,
    /// True if a router has rejected the default hold time, and the session with a longer one is not up yet.
    pub retries_hold_time: bool,
    pub looping: BTreeSet<Prefix>,
    pub proxy_answers: BTreeMap<ProxyProbe, ProxyAnswer>,
    pub faults: NodeFaults,
    /// False until the first periodic check of the node. Until then, some faults of the last report count too.
    pub is_node_checked: bool,
    pub forwards: BTreeSet<IpFamily>,
    pub receives_forwarded: bool,
    pub blocked_paths: BTreeSet<BlockedPath>,
    /// See [`PathChecks::passed_request`](ironlb_nftables_rules::PathChecks::passed_request).
    pub passed_request: Option<Timestamp>,
    /// True until the kernel has accepted or refused the first nftables rules.
    pub rules_pending: bool,
    /// When the watches were last known to be current. `None` while they are.
    pub stale_since: Option<Timestamp>,
    /// See [`Decision::last_contact`].
    pub last_contact: Option<Timestamp>,
    /// The time of day at [`Timestamp::ZERO`]. It changes when the clock is set.
    pub booted: WallTime,
}

/// What a speaker sees.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "only a few inputs wait at a time")]
pub enum Input<'a> {
    /// All objects of the cluster that matter, from the watches.
    Snapshot(Objects),
    /// The snapshot that the last speaker of this node kept. It counts if the watches have none after 5 s.
    KeptSnapshot(Objects),
    /// The interfaces of this node.
    Interfaces(Arc<Interfaces>),
    /// Other facts about this node.
    Facts(LocalFacts),
    /// The keys of the cluster, the newest first: those that the last speaker of this node used, then those of the
    /// Secret. An empty list changes nothing.
    Keys(&'a [HelloKey]),
    /// A hello arrived.
    Hello {
        /// The interface.
        interface: &'a InterfaceName,
        /// The message.
        payload: &'a [u8],
    },
    /// The last hello on this interface could not be sent.
    Unsent(&'a InterfaceName),
    /// The last [`Output::Answer`] failed on some interface.
    AnswerFailed,
    /// A host on the LAN sent a frame from its address, for example an answer to [`Output::Probe`].
    Host {
        /// The interface.
        interface: &'a InterfaceName,
        /// The frame.
        frame: HostFrame,
    },
    /// Another host announces a vip of this node.
    Claimed {
        /// The interface.
        interface: &'a InterfaceName,
        /// The vip.
        vip: IpAddr,
        /// The MAC address of the host.
        source: MacAddr,
    },
    /// The answer to [`Output::TakeLock`] or [`Output::SkipLock`]: announce, and go on with the claims of the last
    /// speaker.
    Adopt {
        /// The claims.
        claims: &'a HandOver,
        /// True if that speaker has stopped in this moment. Otherwise the claims are from the state directory.
        is_handed_over: bool,
    },
    /// Until this speaker announces, pass these facts before each [`Input::Snapshot`] and [`Input::KeptSnapshot`].
    StartFacts(StartFacts),
    /// Another speaker of this node asks for the lock.
    LockAsked,
    /// The answer to [`Output::CloseBgp`].
    BgpClosed,
    /// The pod is being deleted. [`Output::Exit`] follows.
    Terminate,
}

/// What a speaker does.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// Answer for these vips on these interfaces, and for no others.
    Answer(BTreeMap<InterfaceName, BTreeSet<IpAddr>>),
    /// Send an ARP request to each of these gateways with each announcement on this interface, from now on.
    Gateways(InterfaceName, BTreeSet<IpAddr>),
    /// Announce these vips again.
    Announce(InterfaceName, BTreeSet<IpAddr>),
    /// Announce this vip once, because a host outside the cluster uses it (RFC 5227 section 2.4).
    Defend(InterfaceName, IpAddr),
    /// Send one frame of the announcement of a vip, to correct hosts that have a wrong MAC address.
    Refresh {
        /// The interface.
        interface: InterfaceName,
        /// The vip.
        vip: IpAddr,
        /// Grows by one for each round over all vips. It selects the frame.
        round: usize,
    },
    /// Send this hello to each of these MAC addresses. One of them can be [`MacAddr::BROADCAST`].
    Hello(InterfaceName, Vec<u8>, Vec<MacAddr>),
    /// Send an ARP probe or a Neighbor Solicitation for each of these addresses.
    Probe(InterfaceName, Probes),
    /// Apply this decision instead of the last one.
    Decided(Box<Decision>),
    /// End the BGP sessions, and forget the last decision.
    CloseBgp {
        /// True if routers should keep the routes for a restart (RFC 4724).
        keeps_routes: bool,
    },
    /// Take the lock of this node when it is free. This replaces an earlier attempt.
    TakeLock {
        /// True if the speaker that has the lock must be asked for it.
        asks: bool,
    },
    /// Read the claims from the state directory without the lock. The last [`Output::TakeLock`] goes on.
    SkipLock,
    /// Give the lock and these claims to the speaker that asked.
    GiveLock(HandOver),
    /// The pod is ready: an older pod of this node can end.
    Ready,
    /// End the process.
    Exit,
    /// A change for the log and the metrics.
    Event(Event),
}

/// A change for the log and the metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A change on a LAN.
    Lan(InterfaceName, Notice),
    /// A host outside the cluster uses this vip.
    Conflict(InterfaceName, IpAddr, MacAddr),
    /// The carrier of the interface with the node's InternalIP has changed.
    Carrier(InterfaceName, Carrier),
    /// The speaker begins to use the kept snapshot (true), or ends that (false).
    KeptSnapshot(bool),
    /// The speaker leaves the node to an older one, until it has this input.
    WaitsFor(MissingInput),
}

/// One decision, with all that must be written because of it.
///
/// The state machine returns it in [`Output::Decided`], and the speaker's worker applies it to the BGP sessions, the
/// nftables rules and the Speaker object. Each decision is complete, so a busy worker skips all but the last. Answers
/// in Layer 2 do not wait for the worker: they follow [`Output::Answer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// See [`Objects::reduced`].
    pub snapshot: Arc<Snapshot>,
    /// See [`Objects::vips`].
    pub vips: Vips,
    /// The interfaces of this node, without those of pods.
    pub interfaces: Arc<Interfaces>,
    /// False if the objects may be out of date.
    pub is_current: bool,
    /// Set while the objects are out of date: when they were last current, also if that was in an earlier speaker.
    pub last_contact: Option<Timestamp>,
    /// The BGP plan, the health checks for kube-proxy, and the vips and owners for the nftables rules.
    pub step: Arc<Step>,
    /// For each LAN: the other nodes whose hellos arrive.
    pub heard: BTreeMap<InterfaceName, BTreeSet<NodeName>>,
    /// The other nodes whose hellos have stopped on some LAN.
    pub lost: LostNodes,
    /// They show which other speakers have restarted.
    pub incarnations: Incarnations,
    /// When each node last got a request for a planned move, such as a cordon.
    pub move_requests: BTreeMap<NodeName, Timestamp>,
    /// False while a new speaker waits for its rules, and after [`Output::CloseBgp`] in a speaker that ends. Then the
    /// plan must not be applied.
    pub runs_bgp: bool,
    /// True while a new speaker opens sessions whose routes the routers still have. The Speaker object must not be
    /// written then, because the report of the last speaker names these routes.
    pub keeps_last_report: bool,
    /// The content of the Speaker object.
    pub report: Arc<Report>,
    /// The claims and the keys for the next speaker of this node. `None` if this speaker ends. Then it writes no file
    /// and corrects no write of another process, because that may be the next speaker.
    pub kept: Option<(Arc<HandOver>, Vec<HelloKey>)>,
}

impl Decision {
    /// The input for the state machine of the nftables rules.
    #[must_use]
    pub fn for_rules(&self) -> RuleDecision {
        RuleDecision {
            snapshot: Arc::clone(&self.snapshot),
            vips: self.vips.clone(),
            interfaces: Arc::clone(&self.interfaces),
            is_current: self.is_current,
            last_contact: self.last_contact,
            step: self.step.as_ref().into(),
            report: (&self.report.shared).into(),
            heard: self.heard.clone(),
            lost: self.lost.clone(),
            incarnations: self.incarnations.clone(),
            move_requests: self.move_requests.clone(),
        }
    }
}

/// What the Speaker object shows of the decisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// What the controller and other speakers read.
    pub shared: SpeakerReport,
    /// The nodes whose speakers are ready on a LAN of this node, this one included.
    pub members: BTreeSet<NodeName>,
    /// The Service of each listed vip of this node.
    pub services: BTreeMap<IpAddr, ServiceId>,
    /// The interfaces on which hellos of the other speakers do not arrive, and since when.
    pub missing_hellos: BTreeMap<InterfaceName, (MissingHellos, WallTime)>,
    /// The interfaces whose links keep losing frames.
    pub lossy_links: BTreeSet<InterfaceName>,
    /// The interface with the node's InternalIP, while the node counts as without it: its state, and since when.
    pub cluster_link: Option<(InterfaceName, Carrier, WallTime)>,
    /// Set if the node is drained.
    pub drain: Option<Drain>,
    /// Set if the speaker uses or used the kept snapshot.
    pub staleness: Option<Staleness>,
}

/// Which hellos a LAN drops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingHellos {
    /// All of them.
    All,
    /// Only those by unicast.
    Unicast,
}

/// When a speaker used the kept snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Staleness {
    /// The start.
    pub since: WallTime,
    /// The end. `None` if the speaker still uses it.
    pub until: Option<WallTime>,
}
