//! Whether the link of this node loses frames: rule 13 of `docs/design/membership.md`.
//!
//! Late hellos only start a test, because a busy speaker is late too. The test probes other hosts, whose kernels
//! answer.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{FrameKind, HostFrame, LinkQuality, MacAddr};

use crate::failure_detector::members::Members;
use crate::prober::{LINK_PROBE_INTERVAL, Prober};
use crate::timing::AwakeTime;
use crate::wire::observation::MemberId;

/// A test starts if hellos to or from two nodes were late within this time. One bad link of another node starts none.
const LATE_HELLO_WINDOW: Duration = Duration::from_secs(20);

/// A test ends this long after its last cause. Chosen: about seven probes for each host.
const TEST_DURATION: Duration = Duration::from_secs(4);

/// The length of the test after a watched node has found its link bad. If the whole LAN loses a few frames, that node
/// may only have been unlucky, and this one must not look better. Chosen: with 2 % loss, nine of ten such tests find
/// it.
const COMPARISON_DURATION: Duration = Duration::from_secs(15);

/// This many results count for each host: those of the last 29 s. Older ones are forgotten.
const COUNTED_PROBES: u32 = 48;
const RESULT_LIFETIME: Duration = Duration::from_secs(30);

/// The link is lossy if each host has missed this many probes. Chosen: with 30 % loss, that takes about 12 s, or 22 s
/// if only one direction loses frames. If all links lose frames, all other nodes have missed one by then.
const MISSES_FOR_LOSSY: u32 = 8;

/// A lossy link is reported for this long after the losses, and hands over for the shorter time. So after a fault of
/// the whole LAN, no node hands over by the time that another one is good again.
const LOSSY_FOR: Duration = Duration::from_secs(30);
const HAND_OVER_WINDOW: Duration = Duration::from_secs(5);

/// Doubt ends when one host has answered this many probes in a row, which takes 26 to 38 s. Chosen: a LAN that loses 3
/// % of its frames practically never passes. If no host is left to probe, doubt ends after the time.
const ANSWERS_TO_CLEAR: u32 = 64;
const DOUBTFUL_FOR: Duration = Duration::from_mins(2);

/// Losses that begin this soon after the node took the vips of a bad link may come from a flood that follows these
/// vips.
const FLOOD_WINDOW: Duration = Duration::from_secs(15);

/// The node keeps these vips for this long then. Chosen: a real flood causes only a few moves, and a link that is really
/// bad loses its vips within the promise of `docs/high-availability.md`.
const FLOOD_SUSPECTED_FOR: Duration = Duration::from_mins(3);

/// After a second such event within this time, the node keeps these vips for this long, unless its link becomes good.
/// Chosen: each move of a flood disturbs the vips of the next owner, and failing links seldom look like it twice.
const FLOOD_CONFIRMED_FOR: Duration = Duration::from_hours(1);

/// A new speaker has tested its link after this time. Chosen: 50 probes, of which a gateway that limits ARP answers one.
const NEW_SPEAKER_WAIT: Duration = Duration::from_secs(20);

/// The gateway proves the link of a single witness by this many answers in a row, and this long without a loss. Chosen:
/// the answers fit into a second, and a link with 30 % loss practically never passes 15 probes.
const ANSWERS_TO_PROVE: u32 = 4;
const PROOF_DELAY_AFTER_LOSS: Duration = Duration::from_secs(3);

/// The results of the probes for one host.
#[derive(Debug, Clone, Copy, Default)]
struct Host {
    /// The source of its last answer.
    mac: Option<MacAddr>,
    probed_at: AwakeTime,
    /// A bit for each of the last probes, the newest lowest. It is set for a probe without an answer.
    missed: u64,
    answers_in_a_row: u32,
}

impl Host {
    fn record(&mut self, is_missed: bool) {
        self.missed = (self.missed << 1 | u64::from(is_missed)) & ((1 << COUNTED_PROBES) - 1);
        self.answers_in_a_row = if is_missed { 0 } else { self.answers_in_a_row.saturating_add(1) };
    }
}

/// Losses that began just after this node took the vips of a bad link.
#[derive(Debug, Clone)]
struct Flood {
    /// The node keeps these vips, because the next owner may have the same losses.
    vips: BTreeSet<IpAddr>,
    since: AwakeTime,
    is_confirmed: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct OwnLink {
    /// The last node with late hellos, and when. Then the time for the last other node.
    late: Option<(u64, AwakeTime)>,
    other_late_at: Option<AwakeTime>,
    tests_until: AwakeTime,
    next_probe_at: AwakeTime,
    /// The host whose answer is missing.
    awaited: Option<IpAddr>,
    hosts: BTreeMap<IpAddr, Host>,
    /// The answers in a row in this test, and the last probe without one.
    answers: u32,
    missed_at: Option<AwakeTime>,

    lossy_until: Option<AwakeTime>,
    hands_over_until: Option<AwakeTime>,
    doubtful_until: Option<AwakeTime>,
    /// Until then a lossy link counts as only doubtful, because the link of a new speaker may cause the losses.
    keeps_vips_until: Option<AwakeTime>,
    /// When this node took its last vips from a bad link.
    inherited: BTreeMap<IpAddr, AwakeTime>,
    flood: Option<Flood>,
    last_flood_at: Option<AwakeTime>,
}

impl OwnLink {
    /// The hellos of this speaker were late, or it says that those of this node are.
    ///
    /// A test starts only if two different nodes were late, because one late node may have a bad link itself. The only
    /// other node is enough, because then just one further node tests its link.
    pub(crate) fn note_late_hellos(&mut self, speaker: MemberId, is_only_other: bool, now: AwakeTime) {
        if let Some((node, at)) = self.late.replace((speaker.node, now))
            && node != speaker.node
        {
            self.other_late_at = Some(at);
        }
        if is_only_other || self.other_late_at.is_some_and(|at| now < at + LATE_HELLO_WINDOW) {
            self.test_until(now + TEST_DURATION);
        }
    }

    /// The link of a watched node was good until now.
    pub(crate) fn note_bad_link(&mut self, now: AwakeTime) {
        self.test_until(now + COMPARISON_DURATION);
    }

    /// The only other speaker is new, and calls its link good until it has tested it. If a gateway limits ARP, that link
    /// may have caused the misses of this node.
    pub(crate) fn note_new_speaker(&mut self, now: AwakeTime) {
        self.keeps_vips_until = Some(now + NEW_SPEAKER_WAIT);
    }

    fn test_until(&mut self, end: AwakeTime) {
        self.tests_until = self.tests_until.max(end);
    }

    /// This node has claimed vips while another node has a bad link.
    pub(crate) fn note_inherited_vips(&mut self, vips: impl Iterator<Item = IpAddr>, now: AwakeTime) {
        self.inherited.retain(|_, at| now < *at + FLOOD_WINDOW);
        self.inherited.extend(vips.map(|vip| (vip, now)));
    }

    /// A host has sent ARP or NDP. Only a reply counts, because a request also arrives if the probe was lost.
    pub(crate) fn hear(&mut self, HostFrame { address, mac, kind, .. }: HostFrame) {
        if kind != FrameKind::Request && self.awaited.take_if(|awaited| *awaited == address).is_some() {
            let host = self.hosts.entry(address).or_default();
            host.mac = Some(mac);
            host.record(false);
            self.answers = self.answers.saturating_add(1);
        }
    }

    /// Counts the last probe, and sends the next one. Returns true if the verdict has changed.
    pub(crate) fn run(&mut self, members: &Members, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) -> bool {
        let now = prober.now();
        let before = (self.quality(members), self.is_lossy(), self.hands_over(members));
        for verdict in
            [&mut self.lossy_until, &mut self.hands_over_until, &mut self.doubtful_until, &mut self.keeps_vips_until]
        {
            verdict.take_if(|until| *until <= now);
        }
        self.flood.take_if(|flood| {
            let goes_on = flood.is_confirmed && self.doubtful_until.is_some();
            now >= flood.since + if goes_on { FLOOD_CONFIRMED_FOR } else { FLOOD_SUSPECTED_FOR }
        });

        // A single witness must know whether a loss was its own.
        if !gateways.is_empty() && members.is_single_witness_in_doubt() {
            self.test_until(now + LINK_PROBE_INTERVAL);
        }
        if now >= self.next_probe_at {
            self.count_missing_answer(members, gateways, now);
            if self.is_testing(now) {
                self.step(members, gateways, prober);
            } else {
                self.answers = 0;
            }
        }
        before != (self.quality(members), self.is_lossy(), self.hands_over(members))
    }

    fn count_missing_answer(&mut self, members: &Members, gateways: &BTreeSet<IpAddr>, now: AwakeTime) {
        let Some(address) = self.awaited.take() else { return };
        // The only other node may be dying. That must not delay the proof which this node needs to replace it.
        if gateways.contains(&address) || members.nodes_to_probe().len() == 2 {
            self.answers = 0;
            self.missed_at = Some(now);
        }
        // Without any frame, the link or the switch is down. Other rules handle that.
        if let Some(host) = self.hosts.get_mut(&address).filter(|host| members.hearing().heard_at() > host.probed_at) {
            host.record(true);
        }
    }

    /// True if the hosts that this node can probe show whose link loses frames.
    fn can_judge(&self, members: &Members, gateway: Option<IpAddr>, now: AwakeTime) -> bool {
        // If a gateway limits ARP, the other node may get all its answers, and blame its own link for the losses of this one.
        let has_gateway = gateway.is_some_and(|address| self.host(address).mac.is_some() || members.has_bad_link());
        match members.nodes_to_probe().len() {
            // A gateway may limit its answers, so it never decides alone. Late hellos stand for the missed probes of
            // nodes that have no address.
            0 => has_gateway && !members.is_alone() && self.late.is_some_and(|(_, at)| now < at + LATE_HELLO_WINDOW),
            1 => has_gateway,
            _ => true,
        }
    }

    /// Judges the link, and probes the host that has waited longest.
    fn step(&mut self, members: &Members, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) {
        let now = prober.now();
        self.hosts.retain(|_, host| now < host.probed_at + RESULT_LIFETIME);
        // One gateway is enough. They take turns until one has answered.
        let gateway = gateways.iter().copied().min_by_key(|address| {
            let host = self.host(*address);
            (host.mac.is_none(), host.probed_at)
        });
        let mut targets = members.nodes_to_probe();
        targets.extend(gateway.map(|address| (address, self.host(address).mac.unwrap_or(MacAddr::BROADCAST))));
        if self.can_judge(members, gateway, now) {
            self.judge(&targets.iter().map(|(address, _)| self.host(*address)).collect::<Vec<_>>(), now);
        }

        self.next_probe_at = now + LINK_PROBE_INTERVAL;
        if let Some(&(address, mac)) = targets.iter().min_by_key(|(address, _)| self.host(*address).probed_at) {
            self.hosts.entry(address).or_default().probed_at = now;
            self.awaited = Some(address);
            prober.probe_link(address, mac);
        }
    }

    fn host(&self, address: IpAddr) -> Host {
        self.hosts.get(&address).copied().unwrap_or_default()
    }

    /// Finds the link doubtful if each host has missed a probe, and lossy if each has missed [`MISSES_FOR_LOSSY`].
    ///
    /// The host with the fewest missed probes decides, because the others may have bad links of their own.
    fn judge(&mut self, hosts: &[Host], now: AwakeTime) {
        // A filter may drop all probes. That says nothing about the link, and must not keep the test running.
        if hosts.iter().all(|host| host.mac.is_none()) {
            return;
        }
        if hosts.iter().any(|host| host.answers_in_a_row >= ANSWERS_TO_CLEAR) {
            self.doubtful_until = None;
        }
        // The test goes on while the link is doubtful, or may become so.
        if self.doubtful_until.is_some() || hosts.iter().filter(|host| host.missed != 0).count() >= 2 {
            self.test_until(now + TEST_DURATION);
        }

        let fewest = hosts.iter().map(|host| host.missed.count_ones()).min().unwrap_or_default();
        if fewest > 0 {
            if self.doubtful_until.is_none() {
                self.suspect_flood(now);
            }
            self.doubtful_until = Some(now + DOUBTFUL_FOR);
        }
        if fewest >= MISSES_FOR_LOSSY {
            self.lossy_until = Some(now + LOSSY_FOR);
            // Old misses still count, but the node hands over only while the losses go on.
            self.hands_over_until = self.missed_at.map(|at| at + HAND_OVER_WINDOW).filter(|until| *until > now);
        }
    }

    /// Losses that begin just after this node took vips may come from a flood to one of them.
    fn suspect_flood(&mut self, now: AwakeTime) {
        let inherited = std::mem::take(&mut self.inherited).into_iter();
        let vips: BTreeSet<IpAddr> = inherited.filter(|(_, at)| now < *at + FLOOD_WINDOW).map(|(vip, _)| vip).collect();
        if !vips.is_empty() {
            let is_confirmed = self.last_flood_at.replace(now).is_some_and(|at| now < at + FLOOD_CONFIRMED_FOR);
            self.flood = Some(Flood { vips, since: now, is_confirmed });
        }
    }

    /// True if the vips should leave this link, except those of a flood.
    fn hands_over(&self, members: &Members) -> bool {
        self.hands_over_until.is_some() && self.keeps_vips_until.is_none() && !members.are_most_links_bad()
    }

    /// The only vips that this node keeps although its link is lossy. `None` if [`OwnLink::quality`] applies to all vips.
    pub(crate) fn flooded_vips(&self, members: &Members) -> Option<&BTreeSet<IpAddr>> {
        self.flood.as_ref().filter(|_| self.hands_over(members)).map(|flood| &flood.vips)
    }

    pub(crate) fn quality(&self, members: &Members) -> LinkQuality {
        if self.hands_over(members) && self.flood.is_none() {
            LinkQuality::Lossy
        } else if self.doubtful_until.is_some() {
            LinkQuality::Doubtful
        } else {
            LinkQuality::Good
        }
    }

    pub(crate) fn is_lossy(&self) -> bool {
        self.lossy_until.is_some()
    }

    /// True if the running test shows that this link loses no frames.
    pub(crate) fn is_proven(&self, now: AwakeTime) -> bool {
        self.answers >= ANSWERS_TO_PROVE && self.missed_at.is_none_or(|at| now >= at + PROOF_DELAY_AFTER_LOSS)
    }

    pub(crate) fn is_testing(&self, now: AwakeTime) -> bool {
        now < self.tests_until
    }

    /// The next probe. The end of a verdict needs no deadline, because each own hello causes a call.
    pub(crate) fn deadline(&self, now: AwakeTime) -> Option<AwakeTime> {
        (self.is_testing(now) && self.next_probe_at > now).then_some(self.next_probe_at)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::wire::hello::Hello;

    fn ten_other_nodes(bad_links: u8) -> Members {
        let mut members = Members::default();
        for n in 1..=10 {
            let link = if n <= bad_links { LinkQuality::Doubtful } else { LinkQuality::Good };
            let hello =
                Hello { node: format!("n{n}").into(), ipv4: Some([192, 0, 2, n].into()), link, ..Hello::example() };
            members.hear(hello.sender(), &hello, 0);
        }
        members.review(&BTreeSet::new(), false, &mut Prober::default());
        members
    }

    /// Tests the link with 100 probes, which takes 20 s.
    fn run_test(link: &mut OwnLink, members: &Members, is_lost: impl Fn(u32) -> bool) {
        let mut prober = Prober::default();
        let mut members = members.clone();
        link.note_bad_link(AwakeTime::ZERO);
        for probe in 1..=100 {
            members.advance_time(LINK_PROBE_INTERVAL);
            members.hear_any();
            prober.set_time(members.awake());
            link.run(&members, &BTreeSet::new(), &mut prober);
            for (address, sent) in prober.take_probes() {
                // The host sends requests of its own, whether it gets the probe or not.
                link.hear(HostFrame { address, mac: sent.to, source: sent.to, kind: FrameKind::Request });
                if !is_lost(probe) {
                    link.hear(HostFrame { address, mac: sent.to, source: sent.to, kind: FrameKind::Reply });
                }
            }
        }
    }

    #[test]
    fn a_link_that_loses_a_few_probes_is_doubtful() {
        let members = ten_other_nodes(0);
        let mut link = OwnLink::default();

        run_test(&mut link, &members, |probe| probe.is_multiple_of(25));

        assert_eq!(link.quality(&members), LinkQuality::Doubtful);
    }

    #[test]
    fn a_test_ends_without_a_verdict_if_no_host_ever_answers() {
        let members = ten_other_nodes(0);
        let mut link = OwnLink::default();

        run_test(&mut link, &members, |_| true);

        assert!(!link.is_testing(AwakeTime::from_secs(20)));
        assert_eq!(link.quality(&members), LinkQuality::Good);
    }

    #[test]
    fn a_lossy_link_is_only_doubtful_if_most_other_links_are_bad() {
        struct Case {
            bad_links: u8,
            quality: LinkQuality,
        }
        let cases = [
            Case { bad_links: 0, quality: LinkQuality::Lossy },
            Case { bad_links: 5, quality: LinkQuality::Lossy },
            Case { bad_links: 6, quality: LinkQuality::Doubtful },
        ];

        for Case { bad_links, quality } in cases {
            let members = ten_other_nodes(bad_links);
            let mut link = OwnLink::default();

            run_test(&mut link, &members, |probe| probe.is_multiple_of(3));

            assert_eq!(link.quality(&members), quality, "{bad_links} of ten other links are bad");
        }
    }

    #[test]
    fn a_lossy_link_is_only_doubtful_if_the_losses_came_with_the_vips_of_a_bad_link() {
        let members = ten_other_nodes(1);
        let mut link = OwnLink::default();

        let vip = IpAddr::from([192, 0, 2, 100]);
        link.note_inherited_vips([vip].into_iter(), AwakeTime::ZERO);
        run_test(&mut link, &members, |probe| probe.is_multiple_of(3));

        assert!(link.is_lossy());
        assert_eq!(link.flooded_vips(&members), Some(&[vip].into()));
        assert_eq!(link.quality(&members), LinkQuality::Doubtful);
    }
}
