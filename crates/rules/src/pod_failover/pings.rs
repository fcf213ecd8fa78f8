//! Which nodes get pings, and how many missing replies count (`docs/design/pod-failover.md`).
//!
//! Pings stand in for the hellos of a node that sends none to this one. They are weaker, because a firewall can drop
//! them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::WithholdCause;
use ironlb_model::{IpFamily, Node, NodeName, Timestamp, Transport};

use super::ports;
use crate::RuleInputs;

/// The shortest time between two pings of a node that answers. Chosen: five nodes fit into [`AT_REST`].
const PERIOD: Duration = Duration::from_millis(250);

/// The time for a reply before the ping is repeated. A later reply counts too. Chosen: far more than between racks.
pub(super) const REPLY_WITHIN: Duration = Duration::from_millis(100);

/// The shortest time between two pings of this speaker that are no repetitions: 20 a second.
pub(super) const AT_REST: Duration = Duration::from_millis(50);

/// The shortest time between any two pings of this speaker: 100 a second. At rest, a node gets no more than that from
/// all speakers together.
pub(super) const EVER: Duration = Duration::from_millis(10);

/// A Service with pods on more nodes causes no pings. Chosen: one node then has under 2 % of its connections.
const MAX_NODES: usize = 50;

/// Lost pings double the period at most this many times. Chosen: a ping every 4 s, and a verdict after 48 pings, in 5 s.
const MAX_DOUBLINGS: u32 = 4;

/// A doubled period is halved after this time without a lost ping. Chosen: the pings then seldom reach a rate limit.
const HALVED_AFTER: Duration = Duration::from_mins(2);

/// A verdict ends after this time in which Kubernetes has contradicted it. Chosen: twice the time in which a dead node
/// becomes NotReady.
const GIVEN_UP_AFTER: Duration = Duration::from_mins(2);

/// What this speaker knows about the pings of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pings {
    /// The node's InternalIP.
    pub(super) address: IpAddr,
    /// The time between two pings without losses.
    pub(super) period: Duration,
    /// True once the node has answered a ping at the first attempt. Only then can silence mean its death. `None` until
    /// the first pings have a result.
    pub(super) is_covered: Option<bool>,
    /// The doublings at the last loss, and its time.
    last_loss: (u32, Timestamp),
    /// Set while there is a verdict, and current watches show the Node as Ready.
    pub(super) given_up_at: Option<Timestamp>,
}

impl Pings {
    pub(super) fn new(address: IpAddr, period: Duration) -> Self {
        Self { address, period, is_covered: None, last_loss: (0, Timestamp::ZERO), given_up_at: None }
    }

    /// How often the period and the missing replies of a verdict are doubled. So a rate limit or a lossy link causes
    /// few verdicts, and the rate limit has room for the pings of others.
    pub(super) fn doublings(&self, now: Timestamp) -> u32 {
        let (count, at) = self.last_loss;
        count.saturating_sub(u32::try_from(now.since(at).as_secs() / HALVED_AFTER.as_secs()).unwrap_or(u32::MAX))
    }

    /// Records that the node has answered again after a few missing replies.
    pub(super) fn add_loss(&mut self, now: Timestamp) {
        self.last_loss = (MAX_DOUBLINGS.min(self.doublings(now) + 1), now);
    }

    /// Returns true if the verdict must end. The node is then not covered.
    pub(super) fn give_up(&mut self, is_contradicted: bool, now: Timestamp) -> bool {
        self.given_up_at = is_contradicted.then(|| self.given_up_at.unwrap_or(now + GIVEN_UP_AFTER));
        let must_end = self.given_up_at.take_if(|at| *at <= now).is_some();
        if must_end {
            self.is_covered = Some(false);
        }
        must_end
    }
}

impl RuleInputs<'_> {
    /// The nodes with a usable pod of a Service for which this node could choose another pod.
    pub(super) fn nodes_worth_pings(&self) -> BTreeSet<&NodeName> {
        let mut vips = self.vips_with_rules();
        vips.retain(|vip| self.may_announce(vip.address));

        let mut all = BTreeSet::new();
        for one in ports::candidates(&vips) {
            let has_ports = one.service.ports.iter().any(|port| port.transport != Transport::Sctp);
            if has_ports && (2..=MAX_NODES).contains(&one.usable_nodes().count()) {
                all.extend(one.usable_nodes());
            }
        }
        all
    }

    /// Includes the vips that this node may get by a failover, because it needs earlier replies then.
    fn may_announce(&self, vip: IpAddr) -> bool {
        use WithholdCause::{ElectedElsewhere, OwnedElsewhere, OwnerCutOff};
        let decided = &self.step.announcements;
        let cause = decided.withheld.get(&vip);
        decided.bgp.vips.contains_key(&vip)
            || matches!(cause, None | Some(OwnedElsewhere { .. } | OwnerCutOff { .. } | ElectedElsewhere { .. }))
    }

    /// An InternalIP in a family that both nodes have. Tenants write EndpointSlices, so no address comes from these.
    pub(super) fn ping_address(&self, node: &Node) -> Option<IpAddr> {
        let own = self.snapshot.nodes.get(&self.report.node)?;
        IpFamily::ALL.into_iter().find_map(|family| own.next_hop(family).and(node.next_hop(family)))
    }

    /// The speakers that may send pings. Those on the workers behind edge nodes send none.
    pub(super) fn pinging_speakers(&self) -> impl Iterator<Item = &NodeName> {
        let reports = self.snapshot.speakers.values();
        reports.filter(|one| !one.lans.is_empty() || !one.bgp.established.is_empty()).map(|one| &one.node)
    }

    pub(super) fn ping_period(&self) -> Duration {
        PERIOD.max(EVER.saturating_mul(u32::try_from(self.pinging_speakers().count()).unwrap_or(u32::MAX)))
    }
}
