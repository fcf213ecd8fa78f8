//! Sends and counts all ARP and NDP probes of one LAN, and has the limits on their rates.
//!
//! A *series* has up to three probes for one address. Its caller repeats a `run_*_series` call at each step: the call
//! queues the next probe when that is due, and returns the result at the end. [`Prober::take_probes`] has the queue.
//!
//! A request for the address of another host has a source, so that the host sees no conflict. Only the series before
//! the claim of an IPv6 vip has none. A proxy or a switch may reply to such a request. So a reply counts only after a
//! *confirmation*: a probe without a source to its sender.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{HostFrame, MacAddr, NO_HOST_V4, NO_HOST_V6, NodeName, Probe, ProbeKind};

use crate::io::Probes;
use crate::timing::AwakeTime;

/// The most probes in a series. If a LAN loses one frame in a hundred, all three are lost once in a million cases.
pub(crate) const PROBES_IN_A_SERIES: u8 = 3;

/// The time after each probe of the kernel of a silent node.
pub(crate) const KERNEL_PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// The same for a new vip. Chosen: a slow host does not matter, and a new Service is reachable after a second. RFC 5227
/// needs 4 to 7 s.
const NEW_VIP_PROBE_INTERVAL: Duration = Duration::from_millis(300);

/// The same for a confirmation. Chosen: all three take as long as one probe of a new vip.
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(100);

/// The same for a vip that may have an owner. Chosen: clients wait for the new owner, and speakers answer at once.
const OWNER_PROBE_INTERVAL: Duration = Duration::from_millis(80);

/// The same for periodic probes: a node sends at most 5 a second, however many vips and LANs there are.
const PERIODIC_PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// The same for the test of this node's link. It takes the place of the answer check, which pauses meanwhile.
pub(crate) const LINK_PROBE_INTERVAL: Duration = PERIODIC_PROBE_INTERVAL;

/// The same for a vip that another host uses. Chosen: a host that misses requests for less than 3 s keeps its address.
pub(crate) const CONFLICT_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Further probes for silent nodes wait. Chosen: ARP inspection allows 15 frames a second, which includes the replies
/// to four watchers. One death needs at most five. No limit covers the sum with answer checks, refreshes and the probes
/// of the rules: the simulation (`arp_limit.rs`) measures 16 at a death among 600 vips.
const KERNEL_PROBES_PER_SECOND: usize = 9;

/// The time between two probes for any host, in a speaker's first second or just before it would count as deaf. Chosen:
/// a whole series fits into either time.
pub(crate) const FAST_HOST_PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// If no host answers, a probe is repeated after this pause. Chosen: ARP inspection allows 15 frames a second.
pub(crate) const HOST_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two probes for any host while their result is not urgent.
pub(crate) const IDLE_HOST_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The time for all probes of a new vip.
pub(crate) const NEW_VIP_PROBE_TIME: Duration = NEW_VIP_PROBE_INTERVAL.saturating_mul(PROBES_IN_A_SERIES as u32);

/// Further vips wait for the end of another series. Chosen: for new vips, a node sends at most 350 probes in a second.
pub(crate) const MAX_PARALLEL_SERIES: usize = 100;

/// The most hosts that get a confirmation for one address. One host can reply with many MAC addresses. Chosen: more
/// than the routers of a LAN.
const MAX_CONFIRMED_HOSTS: usize = 16;

const WITHOUT_SOURCE: Probe = Probe { to: MacAddr::BROADCAST, kind: ProbeKind::Vip };
const WITH_SOURCE: Probe = Probe { to: MacAddr::BROADCAST, kind: ProbeKind::NewVip };

/// A host that answers for one of these addresses answers for any address: it does proxy ARP.
pub(crate) const NO_HOST: [IpAddr; 2] = [IpAddr::V4(NO_HOST_V4), IpAddr::V6(NO_HOST_V6)];

/// The address of [`NO_HOST`] in the family of this vip.
fn no_host(vip: IpAddr) -> IpAddr {
    let [ipv4, ipv6] = NO_HOST;
    if vip.is_ipv4() { ipv4 } else { ipv6 }
}

/// Why a vip is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// To find a host that uses the vip, before this node claims it (RFC 5227 section 2.1).
    Claim,
    /// To see that a host outside the cluster still uses it.
    Conflict,
    /// To see that its owner still answers, on a LAN without hellos.
    Poll,
    /// To count the hosts that answer one probe.
    AnswerCheck,
}

/// The hosts that have answered for a vip.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Answers {
    /// All hosts, except those that do proxy ARP.
    pub(crate) hosts: BTreeSet<MacAddr>,
    /// The nodes of the cluster, by their reports.
    pub(crate) nodes: BTreeMap<MacAddr, NodeName>,
    /// True if the last probe of an answer check had a source.
    pub(crate) had_source: bool,
    /// True if the series has sent a confirmation.
    pub(crate) had_confirmation: bool,
}

impl Answers {
    /// The first host outside the cluster.
    pub(crate) fn outsider(&self) -> Option<MacAddr> {
        self.hosts.iter().copied().find(|host| !self.nodes.contains_key(host))
    }
}

/// Repeated probes of the same addresses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Series {
    pub(crate) sent: u8,
    /// When the wait for an answer to the last probe ends.
    pub(crate) next_at: AwakeTime,
}

impl Series {
    pub(crate) fn is_complete(self) -> bool {
        self.sent >= PROBES_IN_A_SERIES
    }

    pub(crate) fn with_probe(self, next_at: AwakeTime) -> Self {
        Self { sent: self.sent.saturating_add(1), next_at }
    }
}

/// The confirmations of the replies that name one MAC address.
#[derive(Debug, Clone, Copy)]
struct Confirmation {
    series: Series,
    /// The receivers in turn: the sender of the reply, and the host that the reply names. A switch that replies for a
    /// real host may do so from its own MAC address.
    receivers: [MacAddr; 2],
}

/// The series for one vip, and its results so far.
#[derive(Debug, Clone, Default)]
struct VipSeries {
    series: Series,
    answers: Answers,
    last_probe: Option<Probe>,
    /// True after a probe with a source. From then on, replies go to the next two fields and not to `answers`.
    doubts_replies: bool,
    confirmations: BTreeMap<MacAddr, Confirmation>,
    replying_nodes: BTreeMap<MacAddr, NodeName>,
}

impl VipSeries {
    /// When the next probe is due, or the series ends. Open confirmations delay the end, but not without a limit.
    fn next_step_at(&self) -> AwakeTime {
        let Series { next_at, .. } = self.series;
        if !self.series.is_complete() {
            return next_at;
        }
        let is_open = |host, series: Series| !series.is_complete() && !self.answers.hosts.contains(host);
        let latest = next_at + NEW_VIP_PROBE_INTERVAL;
        let all = self.confirmations.iter();
        let ends = all.map(|(host, one)| if is_open(host, one.series) { latest } else { one.series.next_at });
        ends.fold(next_at, AwakeTime::max).min(latest)
    }
}

/// A silent node, and the hosts whose answers show that this node is not cut off.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KernelTarget<'a> {
    pub(crate) mac: MacAddr,
    pub(crate) addresses: &'a [IpAddr],
    pub(crate) others: OtherHosts<'a>,
}

/// The hosts besides a silent node that this node can probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OtherHosts<'a> {
    pub(crate) gateways: &'a BTreeSet<IpAddr>,
    /// A watched node whose hellos are on time.
    pub(crate) living_node: Option<(IpAddr, MacAddr)>,
}

/// Which of the [`OtherHosts`] get a probe too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Also {
    Nobody,
    /// Or the gateways, if no node is on time.
    LivingNode,
    /// Or a living node, if there is no gateway.
    Gateways,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Prober {
    now: AwakeTime,
    /// The number of LANs of this node.
    lans: u32,
    vips: BTreeMap<Purpose, BTreeMap<IpAddr, VipSeries>>,
    /// For each address of [`Prober::search_node`]: until when a reply is expected, and the hosts that have replied.
    searches: BTreeMap<IpAddr, (AwakeTime, BTreeSet<MacAddr>)>,
    /// The hosts that do proxy ARP.
    proxies: BTreeSet<MacAddr>,
    /// The times of the probes that count for [`KERNEL_PROBES_PER_SECOND`].
    recent_kernel_probes: Vec<AwakeTime>,
    /// No series for a conflict sends a request before this time.
    next_conflict_probe_at: AwakeTime,
    outgoing: Probes,
    /// These wait until `outgoing` has no other probe for their address.
    due_confirmations: BTreeMap<(IpAddr, MacAddr), ProbeKind>,
}

impl Prober {
    pub(crate) fn now(&self) -> AwakeTime {
        self.now
    }

    pub(crate) fn set_time(&mut self, now: AwakeTime) {
        self.now = now;
        self.recent_kernel_probes.retain(|at| now < *at + Duration::from_secs(1));
        self.searches.retain(|_, (until, _)| now < *until);
    }

    /// Divides the periodic probes of the node among this number of LANs.
    pub(crate) fn set_lan_count(&mut self, lans: usize) {
        self.lans = u32::try_from(lans).unwrap_or(u32::MAX);
    }

    fn periodic_interval(&self) -> Duration {
        PERIODIC_PROBE_INTERVAL * self.lans.max(1)
    }

    /// The next step of a series for a vip.
    pub(crate) fn deadline(&self) -> Option<AwakeTime> {
        let all = self.vips.values().flat_map(BTreeMap::values);
        let confirmations = all.clone().flat_map(|one| one.confirmations.values().map(|to| to.series.next_at));
        let steps = all.map(VipSeries::next_step_at).chain(confirmations).chain([self.next_conflict_probe_at]);
        steps.filter(|at| *at > self.now).min()
    }

    /// Queues a probe to all hosts for each of these addresses.
    pub(crate) fn broadcast(&mut self, addresses: impl IntoIterator<Item = IpAddr>, kind: ProbeKind) {
        self.outgoing.extend(addresses.into_iter().map(|address| (address, Probe { to: MacAddr::BROADCAST, kind })));
    }

    /// Sends a request with a source for the address of a node. In IPv4, each host that replies gets a confirmation.
    pub(crate) fn search_node(&mut self, address: IpAddr, to: MacAddr) {
        self.outgoing.insert(address, Probe { to, kind: ProbeKind::NodeSearch });
        if address.is_ipv4() {
            self.searches.insert(address, (self.now + HOST_PROBE_INTERVAL, BTreeSet::new()));
        }
    }

    /// Takes a reply to a request with a source. Returns true if the reply must not go to [`Prober::hear`].
    pub(crate) fn hear_reply(&mut self, frame: HostFrame, node: Option<&NodeName>) -> bool {
        let HostFrame { address, mac: host, source, .. } = frame;
        if host == MacAddr::BROADCAST || source == MacAddr::BROADCAST {
            return true;
        }
        if let Some((_, hosts)) = self.searches.get_mut(&address)
            && hosts.len() < MAX_CONFIRMED_HOSTS
            && hosts.insert(host)
        {
            self.due_confirmations.insert((address, host), ProbeKind::Node);
        }

        let mut all = self.vips.iter_mut().filter_map(|(purpose, vips)| Some((*purpose, vips.get_mut(&address)?)));
        let Some((purpose, one)) = all.find(|(_, one)| one.doubts_replies) else { return false };
        if let Some(node) = node {
            one.replying_nodes.insert(host, node.clone());
        } else if !self.proxies.contains(&host) && one.confirmations.len() < MAX_CONFIRMED_HOSTS {
            // A further reply gets only one more, because a proxy replies to each probe, and switches limit ARP. So does
            // the known host of a conflict: if it has stopped answering, it may be testing its address by now.
            let one_more = PROBES_IN_A_SERIES - 1;
            let series = Series { sent: if purpose == Purpose::Conflict { one_more } else { 0 }, ..Series::default() };
            let confirmation =
                one.confirmations.entry(host).or_insert(Confirmation { series, receivers: [source, host] });
            confirmation.series.sent = confirmation.series.sent.min(one_more);
        }
        true
    }

    /// Notes that a host has answered for this address. `node` is set if the host is a node of the cluster.
    pub(crate) fn hear(&mut self, address: IpAddr, host: MacAddr, node: Option<&NodeName>) {
        if NO_HOST.contains(&address) {
            self.proxies.insert(host);
        }

        // Only a host outside the cluster can be a proxy, so the answer check looks for one only after such an answer.
        let test = self.vips.get(&Purpose::AnswerCheck).and_then(|vips| vips.get(&address));
        let is_first_foreign_answer = node.is_none() && test.is_some_and(|test| test.answers.outsider().is_none());
        if is_first_foreign_answer && !self.proxies.contains(&host) {
            self.broadcast([no_host(address)], ProbeKind::Vip);
        }

        for (purpose, vips) in &mut self.vips {
            let Some(one) = vips.get_mut(&address) else { continue };
            // A switch with ARP suppression may keep the broadcast for this address from a proxy. The host of a conflict
            // has passed this test already.
            if one.answers.hosts.insert(host) && one.confirmations.contains_key(&host) && *purpose != Purpose::Conflict
            {
                self.due_confirmations.insert((no_host(address), host), ProbeKind::Vip);
            }
            one.answers.nodes.extend(node.map(|node| (host, node.clone())));
        }
    }

    /// Makes sure that this node hears the ARP requests of clients.
    ///
    /// Crate `layer2` opens its socket only for a vip or a probe. So if no probe is queued, this queues a harmless one.
    pub(crate) fn listen_for_clients(&mut self) {
        if self.outgoing.is_empty() {
            self.broadcast(NO_HOST.first().copied(), ProbeKind::Vip);
        }
    }

    /// Probes a silent node by unicast.
    pub(crate) fn probe_node(&mut self, target: KernelTarget<'_>, also: Also) {
        let OtherHosts { gateways, living_node } = target.others;
        match (also, living_node) {
            (Also::Nobody, _) => {}
            (_, Some((address, to))) if also == Also::LivingNode || gateways.is_empty() => self.probe_link(address, to),
            _ => self.broadcast(gateways.iter().copied(), ProbeKind::Link),
        }
        let probe = Probe { to: target.mac, kind: ProbeKind::Node };
        self.outgoing.extend(target.addresses.iter().map(|address| (*address, probe)));
    }

    /// Like [`Prober::probe_node`], but sends nothing and returns false at the limit of [`KERNEL_PROBES_PER_SECOND`].
    pub(crate) fn probe_node_within_limit(&mut self, target: KernelTarget<'_>, also: Also) -> bool {
        if self.recent_kernel_probes.len() >= KERNEL_PROBES_PER_SECOND {
            return false;
        }
        let probes = if also == Also::Nobody { 1 } else { 2 };
        self.recent_kernel_probes.extend(std::iter::repeat_n(self.now, probes));
        self.probe_node(target, also);
        true
    }

    /// Sends one probe of the link test. The caller counts the answer.
    pub(crate) fn probe_link(&mut self, address: IpAddr, to: MacAddr) {
        self.outgoing.entry(address).or_insert(Probe { to, kind: ProbeKind::Link });
    }

    /// True if a silent node was probed in the last second.
    pub(crate) fn has_probed_kernels(&self) -> bool {
        !self.recent_kernel_probes.is_empty()
    }

    /// Begins or continues the series before a claim. Returns the answers at its end. `is_new`: no node has answered
    /// for the vip yet. `counts_nodes`: the answer of a node would prevent the claim.
    pub(crate) fn run_claim_series(&mut self, vip: IpAddr, is_new: bool, counts_nodes: bool) -> Option<Answers> {
        let pause = if is_new { NEW_VIP_PROBE_INTERVAL } else { OWNER_PROBE_INTERVAL };
        let choose = |so_far: &VipSeries| match so_far.answers.outsider() {
            _ if !is_new || vip.is_ipv6() => WITHOUT_SOURCE,
            Some(to) => Probe { to, ..WITH_SOURCE },
            // A switch may reply from an old entry. Only a real owner also answers the probes that would poll it.
            None if counts_nodes && !so_far.replying_nodes.is_empty() => WITHOUT_SOURCE,
            None => WITH_SOURCE,
        };
        self.advance(Purpose::Claim, vip, pause, |_| false, choose)
    }

    /// Begins or continues the series for a vip that `host` uses. Returns the answers at its end.
    pub(crate) fn run_conflict_series(&mut self, vip: IpAddr, host: MacAddr) -> Option<Answers> {
        let has_answered = |answers: &Answers| answers.hosts.contains(&host);
        let so_far = self.vips.get(&Purpose::Conflict).and_then(|vips| vips.get(&vip));
        let needs_probe = so_far.is_none_or(|one| !one.series.is_complete() && !has_answered(&one.answers));
        if needs_probe && self.now < self.next_conflict_probe_at {
            return None;
        }

        let mut has_probed = false;
        let choose = |so_far: &VipSeries| {
            has_probed = true;
            match so_far.series.sent + 1 {
                // The host has fallen silent, or another one answers for it.
                PROBES_IN_A_SERIES => WITH_SOURCE,
                _ => Probe { to: host, ..WITH_SOURCE },
            }
        };
        let answers = self.advance(Purpose::Conflict, vip, CONFLICT_PROBE_INTERVAL, has_answered, choose);
        if has_probed {
            self.next_conflict_probe_at = self.now + self.periodic_interval();
        }
        answers
    }

    /// True if this host has answered in a series for a conflict that has not ended yet.
    pub(crate) fn has_conflict_answer_of(&self, host: MacAddr) -> bool {
        self.vips.get(&Purpose::Conflict).is_some_and(|vips| vips.values().any(|one| one.answers.hosts.contains(&host)))
    }

    /// The number of series of [`Prober::run_conflict_series`] that together have the rate of periodic probes.
    pub(crate) fn conflicts_at_once(&self) -> usize {
        usize::try_from(CONFLICT_PROBE_INTERVAL.as_millis() / self.periodic_interval().as_millis()).unwrap_or(1).max(1)
    }

    /// Begins or continues a periodic series. Returns the answers at its end, which comes early if `is_enough` is true
    /// for them.
    pub(crate) fn run_periodic_series(
        &mut self,
        purpose: Purpose,
        vip: IpAddr,
        is_enough: impl FnOnce(&Answers) -> bool,
    ) -> Option<Answers> {
        let choose = |VipSeries { series, answers, .. }: &VipSeries| {
            // A filter may drop probes without a source.
            let is_unanswered = series.sent > 0 && answers.hosts.is_empty();
            let has_source = purpose == Purpose::AnswerCheck && (is_unanswered || answers.had_source);
            Probe { to: MacAddr::BROADCAST, kind: if has_source { ProbeKind::UnansweredVip } else { ProbeKind::Vip } }
        };
        self.advance(purpose, vip, self.periodic_interval(), is_enough, choose)
    }

    /// Begins the series for this vip if there is room, and queues its next probe when that is due. `pause` is the time
    /// for the answers to each probe, and `choose` returns the next probe.
    ///
    /// Returns the answers once, after the last pause, and then forgets the series. The next call begins a new one.
    fn advance(
        &mut self,
        purpose: Purpose,
        vip: IpAddr,
        pause: Duration,
        is_enough: impl FnOnce(&Answers) -> bool,
        choose: impl FnOnce(&VipSeries) -> Probe,
    ) -> Option<Answers> {
        let vips = self.vips.entry(purpose).or_default();
        if vips.len() >= MAX_PARALLEL_SERIES && !vips.contains_key(&vip) {
            return None;
        }
        let one = vips.entry(vip).or_default();
        one.confirmations.retain(|host, _| !self.proxies.contains(host));
        if self.now < one.next_step_at() {
            return None;
        }

        one.answers.hosts.retain(|host| !self.proxies.contains(host));
        if one.series.is_complete() || (one.series.sent > 0 && is_enough(&one.answers)) {
            if one.last_probe != Some(WITHOUT_SOURCE) {
                one.answers.nodes.append(&mut one.replying_nodes);
            }
            return vips.remove(&vip).map(|one| one.answers);
        }

        let probe = choose(one);
        one.series = one.series.with_probe(self.now + pause);
        one.last_probe = Some(probe);
        one.doubts_replies |= probe.kind == WITH_SOURCE.kind;
        match purpose {
            // A claim looks for proxy ARP with each probe. It cannot wait for a further one, because some proxies answer
            // late on purpose.
            Purpose::Claim => self.broadcast([no_host(vip)], ProbeKind::Vip),
            // Only the answers to the last probe count.
            Purpose::Conflict | Purpose::Poll | Purpose::AnswerCheck => {
                one.answers = Answers { had_source: probe.kind == ProbeKind::UnansweredVip, ..Answers::default() }
            }
        }
        self.outgoing.insert(vip, probe);
        None
    }

    /// Queues the confirmations that are due, as far as their addresses have no other probe.
    fn confirm_replies(&mut self) {
        // With its request, a confirmation takes so long that no second has a sixth frame.
        let conflict_pause = self.periodic_interval() * 3 / 2;
        for (purpose, vips) in &mut self.vips {
            for (vip, one) in vips {
                for (host, Confirmation { series, receivers }) in &mut one.confirmations {
                    if self.now < series.next_at || series.is_complete() || one.answers.hosts.contains(host) {
                        continue;
                    }
                    *series = series.with_probe(self.now + CONFIRMATION_INTERVAL);
                    self.due_confirmations.insert((*vip, receivers[0]), ProbeKind::Vip);
                    receivers.reverse();
                    one.answers.had_confirmation = true;
                    if *purpose == Purpose::Conflict {
                        self.next_conflict_probe_at = self.next_conflict_probe_at + conflict_pause;
                    }
                }
            }
        }
        self.due_confirmations.retain(|&(address, to), &mut kind| {
            let probe = Probe { to, kind };
            *self.outgoing.entry(address).or_insert(probe) != probe
        });
    }

    /// Ends the series of the vips for which `is_kept` is false.
    pub(crate) fn retain(&mut self, purpose: Purpose, is_kept: impl Fn(&IpAddr) -> bool) {
        self.vips.entry(purpose).or_default().retain(|vip, _| is_kept(vip));
    }

    /// The addresses to probe now. Call it until it returns none, because an address can have several probes.
    pub(crate) fn take_probes(&mut self) -> Probes {
        self.confirm_replies();
        // A host can stop doing proxy ARP. The next claim or answer check finds the proxies again.
        let is_running = |purpose| self.vips.get(&purpose).is_some_and(|vips| !vips.is_empty());
        if !is_running(Purpose::Claim) && !is_running(Purpose::AnswerCheck) {
            self.proxies.clear();
        }
        std::mem::take(&mut self.outgoing)
    }
}

#[cfg(test)]
mod tests;
