//! The other speakers on one LAN: which of them is alive.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Health, NodeName};

use crate::claims::{Claim, Epoch};
use crate::hello::{Hello, State};
use crate::io::Expected;
use crate::member::{Heard, Member};
use crate::notice::{ClaimCause, Notice};
use crate::prober::Prober;
use crate::table::{MAX_CLAIMS, ReceivedTable};
use crate::timing::{DEAF, LONGEST_TICK, START, Timing, pause};

/// More speakers than this on a LAN are ignored. Chosen: twice the number of nodes that ironlb is built for.
const MAX_MEMBERS: usize = 2_000;

/// More interfaces of a node on one LAN are ignored, so that a host with the key cannot fill the memory.
const MAX_INTERFACES: usize = 4;

/// Gaps in the hellos of this number of nodes in a row show a fault of this node. Chosen: lost frames do not cause so many gaps, and a large
/// LAN has ten hellos in 10 ms.
const GAPS: usize = 10;

/// A node that hears no speaker probes this many other nodes. Chosen: they are seldom all dead, and the LAN gets few frames.
const NEIGHBOURS: usize = 3;

/// The other speakers on a LAN, by their hellos and by their Speaker objects.
#[derive(Debug, Clone, Default)]
pub struct Members {
    /// The setting of this speaker.
    timing: Timing,
    /// By node and interface.
    all: BTreeMap<(NodeName, u32), Member>,
    /// The number of stored claims.
    claims: usize,
    /// The number of other speakers that may send hellos. A dead node counts until its Node object is deleted: all nodes behind a partition
    /// come back in the same moment.
    count: usize,
    /// The number of other speakers whose Speaker objects show this LAN. This node may never have heard those behind a partition.
    reported: usize,
    /// The number of other speakers with an address on the LAN. It counts during the start.
    at_start: usize,
    /// The length of the start.
    start: Duration,
    /// No living speaker is silent before this time. So a hello does not cause a search through all speakers.
    next_search: Duration,
    /// The time that this process ran since the start. A process that was suspended does not find other nodes dead.
    awake: Duration,
    /// The senders of the last hellos, if each of these hellos came after a gap.
    after_gap: BTreeSet<NodeName>,
    /// Until this time, a short pause of this process explains the gaps.
    gaps_expected_until: Duration,
    /// The other nodes whose speakers should be on this LAN.
    expected: BTreeSet<NodeName>,
    /// The addresses of some of these nodes.
    neighbours: Vec<IpAddr>,
    /// True if a speaker on this LAN has no key in common with this one.
    lack_key: bool,
}

impl Members {
    /// No speakers. `at_start`: the number of other speakers on the LAN, by their Speaker objects.
    pub(crate) fn new(timing: Timing, at_start: usize) -> Self {
        Self { timing, at_start, start: START.max(timing.for_speakers(at_start + 1).listen()), ..Self::default() }
    }

    /// Notes which other speakers should be on this LAN.
    pub(crate) fn expect(&mut self, others: Vec<Expected>) {
        self.reported = others.iter().filter(|other| other.sends_hellos).count();
        let alive = || others.iter().filter(|other| other.is_alive);
        self.neighbours = alive().filter_map(|other| other.address).take(NEIGHBOURS).collect();
        self.lack_key = alive().any(|other| !other.has_key && !self.is_alive(&other.node));
        self.expected = others.into_iter().filter(|other| other.is_alive).map(|other| other.node).collect();
    }

    /// The number of speakers on the LAN, this one included.
    fn speakers(&self) -> usize {
        self.count.max(self.reported).max(if self.is_starting() { self.at_start } else { 0 }) + 1
    }

    /// The timing of this speaker on a LAN of this size.
    pub(crate) fn timing(&self) -> Timing {
        self.timing.for_speakers(self.speakers())
    }

    /// The shortest time between two hellos of this speaker.
    pub(crate) fn pause(&self) -> Duration {
        pause(self.speakers())
    }

    /// During the start, the time between two probes for any host. So a node that hears no host knows it when the start ends.
    pub(crate) fn between_first_probes(&self) -> Duration {
        self.start / 5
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

    /// True in the first second, or longer on a large LAN. Until then, some speakers may not have been heard.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.awake < self.start
    }

    /// Takes a hello. Returns what changed, and a notice if the speaker came or left.
    pub(crate) fn hear(&mut self, hello: &Hello) -> (Heard, Option<Notice>) {
        let own = self.timing();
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
        if member.is_after_gap(hello) && self.awake >= self.gaps_expected_until {
            self.after_gap.insert(hello.node.clone());
        } else {
            self.after_gap.clear();
        }
        let was_gone = member.is_gone();
        let others = self.claims.saturating_sub(member.table.len());
        let heard = member.hear(hello, own, self.awake, others < MAX_CLAIMS);
        self.claims = others + member.table.len();
        self.next_search = self.next_search.min(member.probes_begin());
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
        self.after_gap.clear();
    }

    /// Ignores the next gap of each speaker. On a large LAN, the socket overflows even in a short pause.
    pub(crate) fn expect_gaps(&mut self) {
        self.gaps_expected_until = self.awake + self.timing().silence();
    }

    /// True if this node has missed hellos of many nodes. A virtual machine that was paused together with its clocks sees no other sign.
    pub(crate) fn has_missed_hellos(&self) -> bool {
        self.after_gap.len() >= GAPS
    }

    /// True if this node hears no host, although other speakers should be there.
    pub(crate) fn is_deaf(&self, prober: &Prober) -> bool {
        self.has_lost_all_hosts(prober) || prober.finds_no_host() && self.misses_all()
    }

    /// True if no host was heard for [`DEAF`], and at least one other speaker still counts as alive.
    pub(crate) fn has_lost_all_hosts(&self, prober: &Prober) -> bool {
        let silent = self.awake.saturating_sub(prober.host_heard_at());
        let longest = || self.all.values().filter(|member| !member.is_gone()).map(Member::silence).max();
        silent > DEAF && longest().is_some_and(|silence| silent > silence)
    }

    /// True if no other speaker has sent a hello for some time.
    fn are_silent(&self) -> bool {
        self.all.values().all(|member| member.is_silent(self.awake))
    }

    /// True if a speaker on this LAN cannot be heard, because [the LAN drops hellos](Members::are_hellos_dropped) or a key is missing.
    ///
    /// Then the answers to probes show which vips have an owner.
    #[must_use]
    pub fn lack_hellos(&self) -> bool {
        // Of each node only the interface that was heard last counts. Another one may not exist any more.
        let members = || self.expected.iter().filter_map(|node| self.of(node).min_by_key(|one| one.silent(self.awake)));
        let has_kernel = || members().next().is_none() || members().any(|member| member.has_kernel);
        !self.is_starting() && (self.lack_key || !self.expected.is_empty() && self.are_silent() && has_kernel())
    }

    /// True if the LAN seems to drop hellos.
    ///
    /// Speaker objects show other speakers on it, and no hello arrives. The kernel of a silent node answers, or this node has heard no
    /// speaker yet.
    #[must_use]
    pub fn are_hellos_dropped(&self) -> bool {
        self.lack_hellos() && !self.lack_key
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
    pub fn heard(&self) -> impl Iterator<Item = &NodeName> {
        self.all.iter().filter(|(_, member)| !member.is_gone()).map(|((node, _), _)| node)
    }

    /// The nodes that can own vips.
    pub fn ready(&self) -> impl Iterator<Item = (&NodeName, Health)> {
        self.all.iter().filter(|(_, member)| member.is_ready()).map(|((node, _), member)| (node, member.health))
    }

    /// The addresses of all nodes that were heard, also of dead ones.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.all.values().flat_map(|member| member.addresses.iter().copied())
    }

    /// True if the speaker of `node` was heard, and is not dead.
    fn is_alive(&self, node: &NodeName) -> bool {
        self.of(node).any(|member| !member.is_gone())
    }

    /// True if hellos of `node` arrive now.
    pub(crate) fn is_heard(&self, node: &NodeName) -> bool {
        self.of(node).any(|member| !member.is_silent(self.awake))
    }

    /// True if hellos of `node` have arrived without a pause for this long.
    pub(crate) fn is_heard_for(&self, node: &NodeName, time: Duration) -> bool {
        self.of(node).any(|member| member.is_heard_since(self.awake.saturating_sub(time), self.awake))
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

    /// Probes silent nodes. Returns a notice for each node that is dead from now on.
    pub(crate) fn find_gone(&mut self, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) -> Vec<Notice> {
        let mut gone = Vec::new();
        if self.awake >= self.next_search {
            self.next_search = Duration::MAX;
            for ((node, _), member) in self.all.iter_mut().filter(|(_, member)| !member.is_gone()) {
                self.next_search = self.next_search.min(member.probes_begin());
                if member.find_gone(self.awake, gateways, prober) {
                    gone.push(Notice::Gone { node: node.clone(), silent: member.silent(self.awake) });
                }
            }
        }
        if !gone.is_empty() {
            self.count_again();
        }
        // Without living speakers, no other probe shows whether this node hears any host.
        if self.misses_all() {
            let pause = self.is_starting().then(|| self.between_first_probes());
            prober.probe_hosts(gateways.iter().chain(&self.neighbours), pause);
        }
        gone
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
    pub(crate) fn cause(&self, node: NodeName, vip: IpAddr, is_offered: bool) -> ClaimCause {
        if self.is_alive(&node) {
            let offers = |member: &Member| !member.is_ready() || member.table.claims.contains_key(&vip);
            if is_offered || self.of(&node).any(offers) {
                ClaimCause::HandedOver(node)
            } else {
                ClaimCause::Withdrawn(node)
            }
        } else if self.of(&node).any(Member::has_left) {
            ClaimCause::Ended(node)
        } else {
            ClaimCause::Dead(node)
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
        let hear = |members: &mut Members, hello| _ = members.hear(&hello);
        for interface in 0..10 {
            hear(&mut members, hello("n0", interface, Part { count: 1, ..Part::default() }));
        }
        assert_eq!(members.count, MAX_INTERFACES);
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
        let mut prober = Prober::new(Duration::ZERO);
        for _ in 0..20 {
            members.pass(LONGEST_TICK);
            prober.set_time(members.awake());
            prober.hear_any();
            members.find_gone(&BTreeSet::new(), &mut prober);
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
