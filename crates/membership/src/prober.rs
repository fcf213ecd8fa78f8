//! Sends and counts all ARP and NDP probes of one LAN, and has the limits on their rates.
//!
//! A *series* has up to three probes for one address. Its caller repeats a `run_*_series` call at each step: the call
//! queues the next probe when that is due, and returns the result at the end. [`Prober::take_probes`] has the queue.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{MacAddr, NO_HOST_V4, NO_HOST_V6, NodeName, Probe, ProbeKind};

use crate::io::Probes;
use crate::timing::AwakeTime;

/// The most probes in a series. If a LAN loses one frame in a hundred, all three are lost once in a million cases.
pub(crate) const PROBES_IN_A_SERIES: u8 = 3;

/// The time after each probe of the kernel of a silent node.
pub(crate) const KERNEL_PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// The same for a new vip. Chosen: a slow host does not matter, and a new Service is reachable after a second. RFC 5227
/// needs 4 to 7 s.
const NEW_VIP_PROBE_INTERVAL: Duration = Duration::from_millis(300);

/// The same for a vip that may have an owner. Chosen: clients wait for the new owner, and speakers answer at once.
const OWNER_PROBE_INTERVAL: Duration = Duration::from_millis(80);

/// The same for periodic probes: a node sends at most 5 a second, however many vips and LANs there are.
const PERIODIC_PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// The same for the test of this node's link. It takes the place of the answer check, which pauses meanwhile.
pub(crate) const LINK_PROBE_INTERVAL: Duration = PERIODIC_PROBE_INTERVAL;

/// The same for a vip that another host uses. Chosen: a host that misses requests for less than 3 s keeps its address.
const CONFLICT_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Further probes for silent nodes wait. Chosen: ARP inspection allows 15 frames a second, which includes the replies
/// to four watchers. One death needs at most five.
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

/// A silent node, and the hosts whose answers show that this node is not cut off.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KernelTarget<'a> {
    pub(crate) mac: MacAddr,
    pub(crate) addresses: &'a [IpAddr],
    pub(crate) gateways: &'a BTreeSet<IpAddr>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Prober {
    now: AwakeTime,
    /// The number of LANs of this node.
    lans: u32,
    vips: BTreeMap<Purpose, BTreeMap<IpAddr, (Series, Answers)>>,
    /// The hosts that do proxy ARP.
    proxies: BTreeSet<MacAddr>,
    /// The times of the probes that count for [`KERNEL_PROBES_PER_SECOND`].
    recent_kernel_probes: Vec<AwakeTime>,
    outgoing: Probes,
}

impl Prober {
    pub(crate) fn now(&self) -> AwakeTime {
        self.now
    }

    pub(crate) fn set_time(&mut self, now: AwakeTime) {
        self.now = now;
        self.recent_kernel_probes.retain(|at| now < *at + Duration::from_secs(1));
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
        let steps = self.vips.values().flat_map(BTreeMap::values).map(|(series, _)| series.next_at);
        steps.filter(|at| *at > self.now).min()
    }

    /// Queues a probe to all hosts for each of these addresses.
    pub(crate) fn broadcast(&mut self, addresses: impl IntoIterator<Item = IpAddr>, kind: ProbeKind) {
        self.outgoing.extend(addresses.into_iter().map(|address| (address, Probe { to: MacAddr::BROADCAST, kind })));
    }

    /// Notes that a host has answered for this address. `node` is set if the host is a node of the cluster.
    pub(crate) fn hear(&mut self, address: IpAddr, host: MacAddr, node: Option<&NodeName>) {
        if NO_HOST.contains(&address) {
            self.proxies.insert(host);
        }

        // Only a host outside the cluster can be a proxy, so the answer check looks for one only after such an answer.
        let test = self.vips.get(&Purpose::AnswerCheck).and_then(|vips| vips.get(&address));
        let is_first_foreign_answer = node.is_none() && test.is_some_and(|(_, answers)| answers.outsider().is_none());
        if is_first_foreign_answer && !self.proxies.contains(&host) {
            self.broadcast([no_host(address)], ProbeKind::Vip);
        }

        for (_, answers) in self.vips.values_mut().filter_map(|vips| vips.get_mut(&address)) {
            answers.hosts.insert(host);
            answers.nodes.extend(node.map(|node| (host, node.clone())));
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

    /// Probes a silent node by unicast, and with `asks_gateways` also the gateways.
    pub(crate) fn probe_node(&mut self, target: KernelTarget<'_>, asks_gateways: bool) {
        if asks_gateways {
            self.broadcast(target.gateways.iter().copied(), ProbeKind::Link);
        }
        let probe = Probe { to: target.mac, kind: ProbeKind::Node };
        self.outgoing.extend(target.addresses.iter().map(|address| (*address, probe)));
    }

    /// Like [`Prober::probe_node`], but sends nothing and returns false at the limit of [`KERNEL_PROBES_PER_SECOND`].
    pub(crate) fn probe_node_within_limit(&mut self, target: KernelTarget<'_>, asks_gateways: bool) -> bool {
        if self.recent_kernel_probes.len() >= KERNEL_PROBES_PER_SECOND {
            return false;
        }
        let probes = if asks_gateways { 2 } else { 1 };
        self.recent_kernel_probes.extend(std::iter::repeat_n(self.now, probes));
        self.probe_node(target, asks_gateways);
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
    /// for the vip yet.
    pub(crate) fn run_claim_series(&mut self, vip: IpAddr, is_new: bool) -> Option<Answers> {
        let pause = if is_new { NEW_VIP_PROBE_INTERVAL } else { OWNER_PROBE_INTERVAL };
        self.advance(Purpose::Claim, vip, pause, |_| false)
    }

    /// Begins or continues the series for a vip that `host` uses. At its end, returns true if the host has answered.
    pub(crate) fn run_conflict_series(&mut self, vip: IpAddr, host: MacAddr) -> Option<bool> {
        let answers =
            self.advance(Purpose::Conflict, vip, CONFLICT_PROBE_INTERVAL, |answers| answers.hosts.contains(&host))?;
        Some(answers.hosts.contains(&host))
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
        self.advance(purpose, vip, self.periodic_interval(), is_enough)
    }

    /// Begins the series for this vip if there is room, and queues its next probe when that is due. `pause` is the time
    /// for the answers to each probe.
    ///
    /// Returns the answers once, after the last pause, and then forgets the series. The next call begins a new one.
    fn advance(
        &mut self,
        purpose: Purpose,
        vip: IpAddr,
        pause: Duration,
        is_enough: impl FnOnce(&Answers) -> bool,
    ) -> Option<Answers> {
        let vips = self.vips.entry(purpose).or_default();
        if vips.len() >= MAX_PARALLEL_SERIES && !vips.contains_key(&vip) {
            return None;
        }
        let (series, answers) = vips.entry(vip).or_default();
        if self.now < series.next_at {
            return None;
        }

        answers.hosts.retain(|host| !self.proxies.contains(host));
        if series.is_complete() || (series.sent > 0 && is_enough(answers)) {
            return vips.remove(&vip).map(|(_, answers)| answers);
        }

        // A filter may drop probes without a source.
        let is_unanswered = series.sent > 0 && answers.hosts.is_empty();
        let has_source = purpose == Purpose::AnswerCheck && (is_unanswered || answers.had_source);
        *series = series.with_probe(self.now + pause);
        match purpose {
            // A claim looks for proxy ARP with each probe. It cannot wait for a further one, because some proxies answer
            // late on purpose.
            Purpose::Claim => self.broadcast([no_host(vip)], ProbeKind::Vip),
            // Only the answers to the last probe count.
            Purpose::Conflict | Purpose::Poll | Purpose::AnswerCheck => {
                *answers = Answers { had_source: has_source, ..Answers::default() }
            }
        }
        self.broadcast([vip], if has_source { ProbeKind::UnansweredVip } else { ProbeKind::Vip });
        None
    }

    /// Ends the series of the vips for which `is_kept` is false.
    pub(crate) fn retain(&mut self, purpose: Purpose, is_kept: impl Fn(&IpAddr) -> bool) {
        self.vips.entry(purpose).or_default().retain(|vip, _| is_kept(vip));
    }

    /// The addresses to probe now.
    pub(crate) fn take_probes(&mut self) -> Probes {
        // A host can stop doing proxy ARP. The next claim or answer check finds the proxies again.
        let is_running = |purpose| self.vips.get(&purpose).is_some_and(|vips| !vips.is_empty());
        if !is_running(Purpose::Claim) && !is_running(Purpose::AnswerCheck) {
            self.proxies.clear();
        }
        std::mem::take(&mut self.outgoing)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::timing::{RESTART_GRACE_PERIOD, Timing};

    const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));

    /// Probes a new vip. Each host answers for its addresses. Checks the time that the series needs, and returns the
    /// hosts that use the vip.
    fn probe(prober: &mut Prober, hosts: &[(MacAddr, &[IpAddr])]) -> Vec<MacAddr> {
        let began = prober.now();
        loop {
            let answers = prober.run_claim_series(VIP, true);
            for address in prober.take_probes().into_keys() {
                let answering = hosts.iter().filter(|(_, addresses)| addresses.contains(&address));
                answering.for_each(|(host, _)| prober.hear(address, *host, None));
            }
            if let Some(answers) = answers {
                assert_eq!(prober.now().since(began), NEW_VIP_PROBE_TIME, "{hosts:?}");
                return answers.hosts.into_iter().collect();
            }
            prober.set_time(prober.now() + Duration::from_millis(25));
        }
    }

    #[test]
    fn a_thousand_new_vips_are_probed_one_after_another() {
        let (mut prober, mut frames) = (Prober::default(), 0);
        let mut left: BTreeSet<IpAddr> = (0..1000_u32).map(|n| IpAddr::from(n.to_be_bytes())).collect();
        for millis in (0..12_000_u16).step_by(25) {
            prober.set_time(AwakeTime::from_millis(millis.into()));
            left.retain(|vip| prober.run_claim_series(*vip, true).is_none());
            frames += prober.take_probes().keys().filter(|address| !NO_HOST.contains(address)).count();
            assert!(frames <= usize::from(100 * (1 + millis / 300)), "{frames} frames after {millis} ms");
        }
        assert!(left.is_empty(), "{} vips are left", left.len());
    }

    #[test]
    fn a_host_that_answers_for_the_vip_uses_it() {
        let (host, proxy) = (MacAddr([2; 6]), MacAddr([4; 6]));
        let (prober, every) = (&mut Prober::default(), [VIP, NO_HOST[0]]);

        assert_eq!(probe(prober, &[]), []);
        assert_eq!(probe(prober, &[(host, &[VIP])]), [host]);
        assert_eq!(probe(prober, &[(proxy, &every)]), [], "proxy ARP");
        assert_eq!(probe(prober, &[(proxy, &every), (host, &[VIP])]), [host]);
        assert_eq!(probe(prober, &[(proxy, &[VIP])]), [proxy], "proxy ARP is off now");
    }

    #[test]
    fn gateways_and_the_link_test_get_probes_with_a_source() {
        let [gateway, silent, watched] = [1, 2, 3].map(|last| IpAddr::from([192, 0, 2, last]));
        let target = KernelTarget { mac: MacAddr([2; 6]), addresses: &[silent], gateways: &[gateway].into() };
        let mut prober = Prober::default();

        prober.probe_link(silent, target.mac);
        prober.probe_link(watched, MacAddr([4; 6]));
        prober.probe_node(target, true);
        prober.run_claim_series(VIP, true);

        let probes = prober.take_probes();
        assert_eq!(probes[&gateway].kind, ProbeKind::Link);
        assert_eq!(probes[&watched].kind, ProbeKind::Link);
        assert_eq!(probes[&silent].kind, ProbeKind::Node, "a switch could answer a probe with a source");
        assert_eq!(probes[&VIP].kind, ProbeKind::Vip);
    }

    #[test]
    fn the_kernel_is_probed_before_a_speaker_has_restarted() {
        assert!(
            Timing::default().silence_timeout() + u32::from(PROBES_IN_A_SERIES) * KERNEL_PROBE_INTERVAL
                < RESTART_GRACE_PERIOD
        );
    }
}
