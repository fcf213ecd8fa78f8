//! Sends and counts all ARP and NDP probes of one LAN. Times are the time that this process ran since its start.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::timing::{DEAF, LONGEST_TICK};

/// The most probes in a series. If a LAN loses one frame in a hundred, all three are lost once in a million cases.
const PROBES: u8 = 3;

/// The time after each probe of the kernel of a silent node.
const BETWEEN_KERNEL_PROBES: Duration = Duration::from_millis(20);

/// The same for a new vip. Chosen: a slow host does not matter, and a new Service is reachable after a second. RFC 5227 needs 4 to 7 s.
const BETWEEN_NEW_VIP_PROBES: Duration = Duration::from_millis(300);

/// The same for a vip that may have an owner. Chosen: clients wait for the new owner, and speakers answer at once.
const BETWEEN_OWNER_PROBES: Duration = Duration::from_millis(80);

/// The same for periodic probes: a node sends at most 5 a second, however many vips and LANs there are.
const BETWEEN_PERIODIC_PROBES: Duration = Duration::from_millis(200);

/// The same for a vip that another host uses. Chosen: a host that misses requests for less than 3 s keeps its address.
const BETWEEN_CONFLICT_PROBES: Duration = Duration::from_secs(1);

/// If no host answers, the series for a silent node is repeated: at once for these rounds, later after this pause. Chosen: a LAN without
/// other hosts gets few frames, and ARP policers close no port.
const FAST_ROUNDS: u8 = 3;
pub(crate) const BETWEEN_ROUNDS: Duration = Duration::from_secs(1);

/// The time for all probes of a new vip.
pub(crate) const NEW_VIP_PROBED_AFTER: Duration = BETWEEN_NEW_VIP_PROBES.saturating_mul(PROBES as u32);

/// Further vips wait for the end of another series. Chosen: for new vips, a node sends at most 350 probes in a second.
const AT_ONCE: usize = 100;

/// No host has these addresses (RFC 7600 section 4.8, RFC 6666). A host that answers for one answers for any address: it does proxy ARP.
pub(crate) const NO_HOST: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 0, 8)), IpAddr::V6(Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1))];

/// Why a vip is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// To find a host that uses the vip, before this node claims it (RFC 5227 section 2.1).
    Claim,
    /// To see that a host outside the cluster still uses it.
    Conflict,
    /// To see that its owner still answers, on a LAN without hellos.
    Watch,
    /// To count the hosts that answer one probe.
    Test,
}

/// The hosts that have answered for a vip.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Answers {
    /// All hosts, except those that do proxy ARP.
    pub(crate) hosts: BTreeSet<MacAddr>,
    /// The nodes of the cluster.
    pub(crate) nodes: BTreeSet<MacAddr>,
}

/// Repeated probes of the same addresses.
#[derive(Debug, Clone, Copy, Default)]
struct Series {
    sent: u8,
    next_at: Duration,
}

impl Series {
    fn count(&mut self, next_at: Duration) {
        *self = Self { sent: self.sent.saturating_add(1), next_at };
    }
}

/// The state of [`Prober::probe_kernel`] for one silent node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct KernelProbes {
    series: Series,
    began: Duration,
    /// The number of series before this one.
    rounds: u8,
    /// True if another host was heard during this series, so this node is not cut off.
    is_host_heard: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Prober {
    now: Duration,
    between_periodic: Duration,
    vips: BTreeMap<Purpose, BTreeMap<IpAddr, (Series, Answers)>>,
    /// The hosts that do proxy ARP.
    proxies: BTreeSet<MacAddr>,
    host_heard_at: Duration,
    /// The probes for any host since one was heard.
    any_host: Series,
    /// The addresses to probe now.
    outgoing: BTreeSet<IpAddr>,
}

impl Prober {
    /// `first_at`: the earliest time for [`Prober::probe_hosts`].
    pub(crate) fn new(first_at: Duration) -> Self {
        let any_host = Series { sent: 0, next_at: first_at };
        Self { between_periodic: BETWEEN_PERIODIC_PROBES, any_host, ..Self::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        self.now
    }

    pub(crate) fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    /// Divides the periodic probes of the node among this number of LANs.
    pub(crate) fn share(&mut self, lans: usize) {
        self.between_periodic = BETWEEN_PERIODIC_PROBES * u32::try_from(lans.max(1)).unwrap_or(u32::MAX);
    }

    /// The time for a whole periodic series.
    pub(crate) fn periodic_series_time(&self) -> Duration {
        (self.between_periodic + LONGEST_TICK) * u32::from(PROBES)
    }

    /// Notes that a host has sent any frame.
    pub(crate) fn hear_any(&mut self) {
        (self.host_heard_at, self.any_host) = (self.now, Series { sent: 0, next_at: self.now + BETWEEN_ROUNDS });
    }

    /// Notes that a host has answered for this address.
    pub(crate) fn hear(&mut self, address: IpAddr, host: MacAddr, is_node: bool) {
        self.proxies.extend(NO_HOST.contains(&address).then_some(host));
        for (_, answers) in self.vips.values_mut().filter_map(|vips| vips.get_mut(&address)) {
            answers.hosts.insert(host);
            answers.nodes.extend(is_node.then_some(host));
        }
    }

    /// Counts the silence of the LAN from now on.
    pub(crate) fn restart_silence(&mut self) {
        self.host_heard_at = self.now;
    }

    pub(crate) fn host_heard_at(&self) -> Duration {
        self.host_heard_at
    }

    /// Probes whether this node hears any host. The pause after a probe is [`BETWEEN_ROUNDS`] by default.
    pub(crate) fn probe_hosts<'a>(&mut self, addresses: impl Iterator<Item = &'a IpAddr>, pause: Option<Duration>) {
        if self.now >= self.any_host.next_at {
            self.any_host.count(self.now + pause.unwrap_or(BETWEEN_ROUNDS));
            // Any probe also opens the socket on which the ARP request of a client is heard.
            self.outgoing.extend(addresses.chain(NO_HOST.first()));
        }
    }

    /// True if a whole series of [`Prober::probe_hosts`] got no answer.
    pub(crate) fn finds_no_host(&self) -> bool {
        self.any_host.sent > PROBES
    }

    /// Continues the probes of a silent node. Returns true after a whole series during which any host was heard.
    pub(crate) fn probe_kernel<'a>(
        &mut self,
        probes: &mut KernelProbes,
        addresses: impl Iterator<Item = &'a IpAddr>,
    ) -> bool {
        let Series { sent, next_at } = probes.series;
        let has_heard = sent > 0 && self.host_heard_at >= probes.began;
        probes.is_host_heard |= has_heard && self.now <= next_at + LONGEST_TICK;
        if self.now < next_at {
            return false;
        }
        if sent >= PROBES {
            let is_resting = probes.rounds >= FAST_ROUNDS && self.now < next_at + BETWEEN_ROUNDS;
            // That kernel may be the only other host. Without its answers, this node would soon count as deaf.
            let is_lan_quiet = self.now >= self.host_heard_at + DEAF / 2;
            if probes.is_host_heard && is_lan_quiet {
                probes.rounds = 0;
            } else if probes.is_host_heard || is_resting && !has_heard {
                return probes.is_host_heard;
            }
            // No host was heard, so the fault may be at this node. The series begins again, at once if a host is heard now.
            (probes.series.sent, probes.rounds) = (0, probes.rounds.saturating_add(1));
        }
        if probes.series.sent == 0 {
            (probes.began, probes.is_host_heard) = (self.now, self.host_heard_at >= self.now);
        }
        probes.series.count(self.now + BETWEEN_KERNEL_PROBES);
        self.outgoing.extend(addresses);
        false
    }

    /// Begins or continues the series before a claim. Returns the answers at its end. `is_new`: no node has answered for the vip yet.
    pub(crate) fn probe_before_claim(&mut self, vip: IpAddr, is_new: bool) -> Option<Answers> {
        let pause = if is_new { BETWEEN_NEW_VIP_PROBES } else { BETWEEN_OWNER_PROBES };
        self.advance(Purpose::Claim, vip, pause, |_| false)
    }

    /// True if the series before the claim has sent its last probe.
    pub(crate) fn has_probed(&self, vip: IpAddr) -> bool {
        self.vips.get(&Purpose::Claim).and_then(|vips| vips.get(&vip)).is_some_and(|(series, _)| series.sent >= PROBES)
    }

    /// Begins or continues the series for a vip that `host` uses. At its end, returns true if the host has answered.
    pub(crate) fn probe_conflict(&mut self, vip: IpAddr, host: MacAddr) -> Option<bool> {
        let answers =
            self.advance(Purpose::Conflict, vip, BETWEEN_CONFLICT_PROBES, |answers| answers.hosts.contains(&host))?;
        Some(answers.hosts.contains(&host))
    }

    /// The number of series of [`Prober::probe_conflict`] that together have the rate of periodic probes.
    pub(crate) fn conflicts_at_once(&self) -> usize {
        usize::try_from(BETWEEN_CONFLICT_PROBES.as_millis() / self.between_periodic.as_millis()).unwrap_or(1).max(1)
    }

    /// Begins or continues a periodic series. Returns the answers at its end, which comes early if `is_enough` is true for them.
    pub(crate) fn probe(
        &mut self,
        purpose: Purpose,
        vip: IpAddr,
        is_enough: impl Fn(&Answers) -> bool,
    ) -> Option<Answers> {
        self.advance(purpose, vip, self.between_periodic, is_enough)
    }

    fn advance(
        &mut self,
        purpose: Purpose,
        vip: IpAddr,
        pause: Duration,
        is_enough: impl Fn(&Answers) -> bool,
    ) -> Option<Answers> {
        let vips = self.vips.entry(purpose).or_default();
        if vips.len() >= AT_ONCE && !vips.contains_key(&vip) {
            return None;
        }
        let (series, answers) = vips.entry(vip).or_default();
        if self.now < series.next_at {
            return None;
        }
        answers.hosts.retain(|host| !self.proxies.contains(host));
        if series.sent >= PROBES || series.sent > 0 && is_enough(answers) {
            return vips.remove(&vip).map(|(_, answers)| answers);
        }
        match purpose {
            Purpose::Claim => self.outgoing.extend(NO_HOST.iter().filter(|other| other.is_ipv4() == vip.is_ipv4())),
            Purpose::Conflict | Purpose::Watch | Purpose::Test => *answers = Answers::default(),
        }
        series.count(self.now + pause);
        self.outgoing.insert(vip);
        None
    }

    /// Ends the series of the vips for which `is_kept` is false.
    pub(crate) fn retain(&mut self, purpose: Purpose, is_kept: impl Fn(&IpAddr) -> bool) {
        self.vips.entry(purpose).or_default().retain(|vip, _| is_kept(vip));
    }

    /// The addresses to probe now.
    pub(crate) fn take_probes(&mut self) -> BTreeSet<IpAddr> {
        // A host can stop doing proxy ARP. The next claim or self-test finds the proxies again.
        if self
            .vips
            .iter()
            .all(|(purpose, vips)| matches!(purpose, Purpose::Conflict | Purpose::Watch) || vips.is_empty())
        {
            self.proxies.clear();
        }
        std::mem::take(&mut self.outgoing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timing::{SPEAKER_RESTARTS, Timing};

    const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));

    /// Probes a new vip. Each host answers for its addresses. Returns the time that the series needs, and the hosts that use the vip.
    fn probe(prober: &mut Prober, hosts: &[(MacAddr, &[IpAddr])]) -> (Duration, Vec<MacAddr>) {
        let began = prober.now();
        loop {
            let answers = prober.probe_before_claim(VIP, true);
            for address in prober.take_probes() {
                let answering = hosts.iter().filter(|(_, addresses)| addresses.contains(&address));
                answering.for_each(|(host, _)| prober.hear(address, *host, false));
            }
            if let Some(answers) = answers {
                return (prober.now().saturating_sub(began), answers.hosts.into_iter().collect());
            }
            prober.set_time(prober.now() + Duration::from_millis(25));
        }
    }

    #[test]
    fn a_thousand_new_vips_are_probed_one_after_another() {
        let (mut prober, mut frames) = (Prober::new(Duration::ZERO), 0);
        let mut left: BTreeSet<IpAddr> = (0..1000_u32).map(|n| IpAddr::from(n.to_be_bytes())).collect();
        for millis in (0..12_000_u16).step_by(25) {
            prober.set_time(Duration::from_millis(millis.into()));
            left.retain(|vip| prober.probe_before_claim(*vip, true).is_none());
            frames += prober.take_probes().iter().filter(|address| !NO_HOST.contains(address)).count();
            assert!(frames <= usize::from(100 * (1 + millis / 300)), "{frames} frames after {millis} ms");
        }
        assert!(left.is_empty(), "{} vips are left", left.len());
    }

    #[test]
    fn a_host_that_answers_for_the_vip_uses_it() {
        let (host, proxy) = (MacAddr([2; 6]), MacAddr([4; 6]));
        let (prober, every) = (&mut Prober::new(Duration::ZERO), [VIP, NO_HOST[0]]);
        assert_eq!(probe(prober, &[]), (NEW_VIP_PROBED_AFTER, vec![]));
        assert_eq!(probe(prober, &[(host, &[VIP])]), (NEW_VIP_PROBED_AFTER, vec![host]));
        assert_eq!(probe(prober, &[(proxy, &every)]), (NEW_VIP_PROBED_AFTER, vec![]), "proxy ARP");
        assert_eq!(probe(prober, &[(proxy, &every), (host, &[VIP])]), (NEW_VIP_PROBED_AFTER, vec![host]));
        assert_eq!(probe(prober, &[(proxy, &[VIP])]), (NEW_VIP_PROBED_AFTER, vec![proxy]), "proxy ARP is off now");
    }

    #[test]
    fn the_kernel_is_probed_before_a_speaker_has_restarted() {
        assert!(Timing::default().silence() + u32::from(PROBES) * BETWEEN_KERNEL_PROBES < SPEAKER_RESTARTS);
    }
}
