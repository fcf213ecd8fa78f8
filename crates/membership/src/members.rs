//! The other speakers on one LAN: which of them is alive.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Health, NodeName};

use crate::hello::{Hello, State};
use crate::member::{Heard, Member};
use crate::table::{MAX_CLAIMS, ReceivedTable};
use crate::timing::{BETWEEN_ROUNDS, DEAF, LONGEST_TICK, QUESTIONS, Timing};
use crate::{Cause, Claim, Epoch, Notice};

/// More speakers than this on a LAN are ignored. Chosen: twice the number of nodes that ironlb is built for.
const MAX_MEMBERS: usize = 2_000;

/// More interfaces of a node on one LAN are ignored, so that a host with the key cannot fill the memory.
const MAX_INTERFACES: usize = 4;

/// Gaps in the hellos of this number of nodes in a row show a fault of this node. Chosen: lost frames do not cause so many gaps, and a large
/// LAN has ten hellos in 10 ms.
const GAPS: usize = 10;

#[derive(Debug, Clone, Default)]
pub(crate) struct Members {
    /// By node and interface.
    all: BTreeMap<(NodeName, u32), Member>,
    /// The number of stored claims.
    claims: usize,
    /// See [`Members::count`]. Each hello needs this number several times.
    count: usize,
    /// The length of the start.
    start: Duration,
    /// No living speaker is silent before this time. So a hello does not cause a search through all speakers.
    next_search: Duration,
    /// The time that this process ran since the start. A process that was suspended does not find other nodes dead.
    awake: Duration,
    /// When another host was heard.
    host_heard_at: Duration,
    /// The probes for any host since one was heard, and the time of the next probe.
    unanswered: u8,
    next_probe: Duration,
    /// The senders of the last hellos, if each of these hellos came after a gap.
    after_gap: BTreeSet<NodeName>,
    /// The other nodes whose speakers should be on this LAN.
    pub(crate) expected: BTreeSet<NodeName>,
    /// True if a speaker on this LAN has no key in common with this one.
    pub(crate) lack_key: bool,
}

impl Members {
    /// No speakers. `start`: the time in which this node hears all other speakers.
    pub(crate) fn new(start: Duration) -> Self {
        Self { start, next_probe: start / 5, ..Self::default() }
    }

    /// The time that this process ran since the start.
    pub(crate) fn awake(&self) -> Duration {
        self.awake
    }

    /// Time has passed since the last call. Returns true if the start ends now.
    pub(crate) fn pass(&mut self, time: Duration) -> bool {
        let was_starting = self.is_starting();
        self.awake += time.min(LONGEST_TICK);
        was_starting && !self.is_starting()
    }

    /// True during the start. Until its end, some speakers may not have been heard.
    pub(crate) fn is_starting(&self) -> bool {
        self.awake < self.start
    }

    /// Takes a hello. `own`: the timing of this speaker. Returns what changed, and a notice if the speaker came or left.
    pub(crate) fn hear(&mut self, hello: &Hello, own: Timing) -> (Heard, Option<Notice>) {
        let key = (hello.node.clone(), hello.interface);
        let is_new = !self.all.contains_key(&key);
        let is_full =
            |members: &Self| members.all.len() >= MAX_MEMBERS || members.of(&hello.node).count() >= MAX_INTERFACES;
        // Dead speakers make room for living ones. An interface that is created again has another index.
        if is_new && is_full(self) {
            let is_lan_full = self.all.len() >= MAX_MEMBERS;
            self.all.retain(|(node, _), member| !member.is_gone() || !is_lan_full && *node != hello.node);
            self.count_again();
            if is_full(self) {
                return (Heard::Nothing, None);
            }
        }
        if self.claims >= MAX_CLAIMS {
            self.all.values_mut().filter(|dead| dead.is_gone()).for_each(|dead| dead.table = ReceivedTable::default());
            self.count_again();
        }
        let member = self.all.entry(key).or_insert_with(|| Member::new(hello.incarnation));
        if member.is_after_gap(hello) {
            self.after_gap.insert(hello.node.clone());
        } else {
            self.after_gap.clear();
        }
        let was_gone = member.is_gone();
        let others = self.claims.saturating_sub(member.table.len());
        let heard = member.hear(hello, own, self.awake, others < MAX_CLAIMS);
        self.claims = others + member.table.len();
        self.next_search = self.next_search.min(member.questions_begin());
        let node = || hello.node.clone();
        let notice = match (was_gone, member.is_gone()) {
            (true, false) => Some(Notice::Joined { node: node() }),
            (false, true) => Some(Notice::Left { node: node() }),
            _ => None,
        };
        if is_new || notice.is_some() || hello.state == State::Leaving {
            self.count_again();
        }
        (heard, notice.filter(|_| heard == Heard::Change))
    }

    /// A host has sent a frame.
    pub(crate) fn hear_any(&mut self) {
        (self.host_heard_at, self.unanswered, self.next_probe) = (self.awake, 0, self.awake + BETWEEN_ROUNDS);
    }

    /// True if this node must probe now whether it hears any host. Without living speakers, no other probe shows that.
    pub(crate) fn must_probe_hosts(&mut self) -> bool {
        let is_due = self.awake >= self.next_probe && self.misses_all();
        if is_due {
            self.unanswered = self.unanswered.saturating_add(1);
            self.next_probe = self.awake + if self.is_starting() { self.start / 5 } else { BETWEEN_ROUNDS };
        }
        is_due
    }

    /// True if other speakers should be on this LAN, and none is alive.
    fn misses_all(&self) -> bool {
        !self.expected.is_empty() && self.heard().next().is_none()
    }

    /// A host has answered for this address.
    pub(crate) fn hear_host(&mut self, address: IpAddr) {
        self.all.values_mut().for_each(|member| member.hear_host(address));
    }

    /// Counts the silence of all living speakers from now on.
    pub(crate) fn restart_silence(&mut self) {
        let awake = self.awake;
        self.all.values_mut().filter(|member| !member.is_gone()).for_each(|member| member.restart_silence(awake));
        self.host_heard_at = awake;
        self.after_gap.clear();
    }

    /// True if this node has missed hellos of many nodes. A virtual machine that was paused together with its clocks sees no other sign.
    pub(crate) fn has_missed_hellos(&self) -> bool {
        self.after_gap.len() >= GAPS
    }

    /// True if this node hears no host, although other speakers should be there.
    pub(crate) fn is_deaf(&self) -> bool {
        self.has_lost_all_hosts() || self.unanswered > QUESTIONS && self.misses_all()
    }

    /// True if no host was heard for [`DEAF`], and at least one other speaker still counts as alive.
    pub(crate) fn has_lost_all_hosts(&self) -> bool {
        let silent = self.awake.saturating_sub(self.host_heard_at);
        let longest = || self.all.values().filter(|member| !member.is_gone()).map(Member::silence).max();
        silent > DEAF && longest().is_some_and(|silence| silent > silence)
    }

    /// True if no other speaker has sent a hello for some time.
    fn are_silent(&self) -> bool {
        self.all.values().all(|member| member.is_silent(self.awake))
    }

    /// See [`Lan::lacks_hellos`](crate::Lan::lacks_hellos).
    pub(crate) fn lack_hellos(&self) -> bool {
        // Of each node only the interface that was heard last counts. Another one may not exist any more.
        let members = || self.expected.iter().filter_map(|node| self.of(node).min_by_key(|one| one.silent(self.awake)));
        let has_kernel = || members().next().is_none() || members().any(Member::has_kernel);
        !self.is_starting() && (self.lack_key || !self.expected.is_empty() && self.are_silent() && has_kernel())
    }

    /// The number of other speakers that may send hellos. A dead node counts until its Node object is deleted: all nodes behind a partition
    /// come back in the same moment.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Counts the claims and the speakers. Each living interface of a node counts. A node without a living interface counts once, unless its
    /// speaker has left.
    fn count_again(&mut self) {
        self.claims = self.all.values().map(|member| member.table.len()).sum();
        let members: Vec<_> = self.all.iter().filter(|(_, member)| !member.has_left()).collect();
        let nodes = members.chunk_by(|((one, _), _), ((other, _), _)| one == other);
        self.count = nodes.map(|node| node.iter().filter(|(_, member)| !member.is_gone()).count().max(1)).sum();
    }

    /// The nodes whose speakers are alive.
    pub(crate) fn heard(&self) -> impl Iterator<Item = &NodeName> {
        self.all.iter().filter(|(_, member)| !member.is_gone()).map(|((node, _), _)| node)
    }

    /// The nodes that can own vips.
    pub(crate) fn ready(&self) -> impl Iterator<Item = (&NodeName, Health)> {
        self.all.iter().filter(|(_, member)| member.is_ready()).map(|((node, _), member)| (node, member.health))
    }

    /// The addresses of all nodes that were heard, also of dead ones.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.all.values().flat_map(|member| member.addresses.iter().copied())
    }

    /// True if the speaker of `node` was heard, and is not dead.
    pub(crate) fn is_alive(&self, node: &NodeName) -> bool {
        self.of(node).any(|member| !member.is_gone())
    }

    /// True if hellos of `node` arrive now.
    pub(crate) fn is_heard(&self, node: &NodeName) -> bool {
        self.of(node).any(|member| !member.is_silent(self.awake))
    }

    /// The nodes of which some claims are not known.
    pub(crate) fn incomplete(&self) -> BTreeSet<&NodeName> {
        self.all.iter().filter(|(_, member)| member.is_incomplete(self.awake)).map(|((node, _), _)| node).collect()
    }

    /// Forgets the speakers for which `is_kept` is false. Returns true if there were any.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&NodeName) -> bool) -> bool {
        let before = self.all.len();
        self.all.retain(|(node, _), _| is_kept(node));
        self.count_again();
        self.all.len() != before
    }

    /// The addresses to ask for now, and the nodes that are dead from now on, with the time since their last hello.
    ///
    /// The addresses are those of nodes with silent speakers, and the gateways.
    pub(crate) fn find_gone(&mut self, gateways: &BTreeSet<IpAddr>) -> (BTreeSet<IpAddr>, Vec<(NodeName, Duration)>) {
        let (awake, host_heard_at) = (self.awake, self.host_heard_at);
        let (mut questions, mut gone) = (BTreeSet::new(), Vec::new());
        if awake < self.next_search {
            return (questions, gone);
        }
        self.next_search = Duration::MAX;
        for ((node, _), member) in self.all.iter_mut().filter(|(_, member)| !member.is_gone()) {
            self.next_search = self.next_search.min(member.questions_begin());
            if let Some(addresses) = member.ask(awake, host_heard_at) {
                questions.extend(addresses.iter().chain(gateways));
            } else if member.is_found_gone(awake) {
                gone.push((node.clone(), member.silent(awake)));
            }
        }
        if !gone.is_empty() {
            self.count_again();
        }
        (questions, gone)
    }

    /// The claims by which nodes own vips.
    pub(crate) fn valid_claims(&self) -> impl Iterator<Item = (&NodeName, IpAddr, Claim)> {
        let ready = self.all.iter().filter(|(_, member)| member.is_ready());
        let claims = ready.flat_map(|((node, _), member)| member.table.claims.iter().map(move |claim| (node, claim)));
        claims.filter(|(_, (_, claim))| !claim.is_offered).map(|(node, (vip, claim))| (node, *vip, *claim))
    }

    /// True if `node` offers this vip and still answers for it. No node may own the vip.
    pub(crate) fn offers(&self, node: &NodeName, vip: IpAddr) -> bool {
        let answers = |member: &Member| member.is_ready() && !member.is_silent(self.awake);
        self.of(node).any(|member| answers(member) && member.table.claims.contains_key(&vip))
    }

    /// The offered claims on this vip of all nodes whose hellos arrive. Call it only for vips without an owner.
    pub(crate) fn offers_of(&self, vip: IpAddr) -> impl Iterator<Item = (Epoch, &NodeName)> {
        let heard = self.all.iter().filter(|(_, member)| member.is_ready() && !member.is_silent(self.awake));
        heard.filter_map(move |((node, _), member)| Some((member.table.claims.get(&vip)?.epoch, node)))
    }

    /// True if the hellos of `node` say that it hears no host.
    pub(crate) fn is_deaf_node(&self, node: &NodeName) -> bool {
        self.is_heard(node) && !self.of(node).any(Member::is_ready)
    }

    /// Why `node` does not own this vip any more. `is_offered`: the node did not withdraw the vip.
    pub(crate) fn cause(&self, node: NodeName, vip: IpAddr, is_offered: bool) -> Cause {
        if self.is_alive(&node) {
            let offers = |member: &Member| !member.is_ready() || member.table.claims.contains_key(&vip);
            if is_offered || self.of(&node).any(offers) { Cause::HandedOver(node) } else { Cause::Withdrawn(node) }
        } else if self.of(&node).any(Member::has_left) {
            Cause::Ended(node)
        } else {
            Cause::Dead(node)
        }
    }

    fn of<'m>(&'m self, node: &NodeName) -> impl Iterator<Item = &'m Member> {
        let first = (node.clone(), 0);
        let last = (node.clone(), u32::MAX);
        self.all.range(first..=last).map(|(_, member)| member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hello::Part;

    fn hello(node: &str, interface: u32, part: Part) -> Hello {
        Hello {
            node: node.into(),
            interface,
            incarnation: 1,
            sequence: 1 + u64::from(part.index),
            state: State::Ready,
            health: Health::default(),
            interval: Duration::from_millis(100),
            multiplier: 3,
            ipv4: None,
            ipv6: None,
            part,
        }
    }

    #[test]
    fn a_host_with_the_key_cannot_fill_the_memory() {
        let mut members = Members::default();
        let hear = |members: &mut Members, hello| _ = members.hear(&hello, Timing::default());
        for interface in 0..10 {
            hear(&mut members, hello("n0", interface, Part { count: 1, ..Part::default() }));
        }
        assert_eq!(members.count(), MAX_INTERFACES);
        let part = |index: u16, count: u16| {
            let vips = (0..100).map(|n| IpAddr::from((u32::from(index) * 100 + n).to_be_bytes()));
            let claim = Claim { epoch: Epoch(1), is_offered: false };
            Part { generation: 1, index, count, claims: vips.map(|vip| (vip, claim)).collect() }
        };
        hear(&mut members, hello("n5", 1, part(0, 301)));
        assert_eq!(members.claims, 0, "a table with too many parts");
        for node in ["n1", "n2", "n3", "n4"] {
            (0..300).for_each(|index| hear(&mut members, hello(node, 1, part(index, 300))));
        }
        assert_eq!(members.claims, 60_000, "the tables of two nodes");
        // The limit must not last longer than these speakers.
        for _ in 0..20 {
            members.pass(LONGEST_TICK);
            members.hear_any();
            members.find_gone(&BTreeSet::new());
        }
        hear(&mut members, hello("n6", 1, part(0, 1)));
        assert_eq!(members.valid_claims().count(), 100);
        for generation in 2..1000 {
            let part = Part { generation, index: 0, count: 2, ..part(u16::try_from(generation).unwrap(), 0) };
            hear(&mut members, Hello { sequence: generation.into(), ..hello("n6", 1, part) });
        }
        assert_eq!(members.claims, MAX_CLAIMS, "a table that is never complete");
    }
}
