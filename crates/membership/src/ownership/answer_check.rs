//! The answer check: a node probes the vips of one other node, and checks that only this node answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{MacAddr, SplitMix64, fnv};

use crate::failure_detector::member::Member;
use crate::prober::{Answers, Prober, Purpose};
use crate::timing::AwakeTime;

/// The time between two tests of a vip. Chosen: each test is a broadcast, and the faults are rare and lasting.
const CHECK_PERIOD: Duration = Duration::from_mins(1);

/// The same for a vip that is new or has a fault. Chosen: a user waits for the result.
const SHORT_CHECK_PERIOD: Duration = Duration::from_secs(8);

/// The shortest wait for a test. Chosen: the other probes of a failover or a pause have ended by then.
pub(crate) const SHORTEST_CHECK_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub(crate) struct AnswerCheck {
    /// Each vip with the time of its next test. A vip stays at the front until its test ends.
    queue: BTreeSet<(AwakeTime, IpAddr)>,
    /// The hosts that answered for the last vip, if it had a fault and the next one was waiting. The same answers then
    /// need no repeat.
    last_fault: Option<BTreeSet<MacAddr>>,
    faults: BTreeMap<IpAddr, BTreeSet<MacAddr>>,
}

impl AnswerCheck {
    /// Tests exactly these vips from now on.
    pub(crate) fn set_vips(&mut self, vips: BTreeSet<IpAddr>, prober: &mut Prober) {
        self.faults.retain(|vip, _| vips.contains(vip));
        prober.retain(Purpose::AnswerCheck, |vip| vips.contains(vip));
        self.queue.retain(|(_, vip)| vips.contains(vip));

        let known: BTreeSet<IpAddr> = self.queue.iter().map(|(_, vip)| *vip).collect();
        for new in vips.difference(&known) {
            self.queue.insert((next_turn(*new, SHORT_CHECK_PERIOD, prober.now()), *new));
        }
    }

    /// The vips for which the owner is not the only host that answers, and the hosts that answer.
    pub(crate) fn faults(&self) -> &BTreeMap<IpAddr, BTreeSet<MacAddr>> {
        &self.faults
    }

    /// Drops the answers so far. The test of the current vip begins again at the next [`AnswerCheck::run`].
    pub(crate) fn cancel_probes(prober: &mut Prober) {
        prober.retain(Purpose::AnswerCheck, |_| false);
    }

    /// Continues the test of the vips of `owner`. Returns true if the faults have changed.
    pub(crate) fn run(&mut self, owner: &Member, prober: &mut Prober) -> bool {
        let now = prober.now();
        let mut has_changed = false;
        while let Some(&(due_at, vip)) = self.queue.first()
            && due_at <= now
        {
            let Some(answers) = self.probe(vip, owner, prober) else { return has_changed };

            self.last_fault = if is_right(&answers, owner) { None } else { Some(answers.hosts) };
            let before = match &self.last_fault {
                Some(hosts) => self.faults.insert(vip, hosts.clone()),
                None => self.faults.remove(&vip),
            };
            has_changed |= before != self.last_fault;

            let period = if self.last_fault.is_some() { SHORT_CHECK_PERIOD } else { CHECK_PERIOD };
            self.queue.pop_first();
            self.queue.insert((next_turn(vip, period, now), vip));
            if self.last_fault.is_none() {
                self.put_due_fault_first(now);
            }
        }
        self.last_fault = None;
        has_changed
    }

    /// Continues the probes of one vip, and returns the answers at their end.
    fn probe(&self, vip: IpAddr, owner: &Member, prober: &mut Prober) -> Option<Answers> {
        let mut repeats_single_answer = false;
        let answers = prober.run_periodic_series(Purpose::AnswerCheck, vip, |answers| {
            // A filter may have dropped a probe without a source.
            let may_be_filtered = answers.hosts.is_empty() && !answers.had_source;
            let is_known_fault = !may_be_filtered && self.last_fault.as_ref() == Some(&answers.hosts);
            let is_enough = is_right(answers, owner) || is_known_fault;
            repeats_single_answer = !is_enough && answers.hosts.len() == 1;
            is_enough
        });
        if repeats_single_answer && let Some(address) = owner.addresses().first() {
            // The host may be a wireless bridge, which also answers for the owner's own address.
            prober.search_node(*address, MacAddr::BROADCAST);
        }
        answers
    }

    /// A round of thousands of vips takes minutes, and a fault that has ended must not be reported for so long.
    fn put_due_fault_first(&mut self, now: AwakeTime) {
        let mut due = self.queue.iter().take_while(|(due_at, _)| *due_at <= now);
        if let Some(&(due_at, vip)) = due.find(|(_, vip)| self.faults.contains_key(vip)) {
            self.queue.remove(&(due_at, vip));
            self.queue.insert((AwakeTime::ZERO, vip));
        }
    }
}

/// True if only one host has answered, and its MAC address is one of the owner's.
fn is_right(answers: &Answers, owner: &Member) -> bool {
    let is_owner = |host: &MacAddr| owner.has_mac(*host) || answers.nodes.get(host) == Some(owner.node());
    answers.hosts.len() == 1 && answers.hosts.iter().all(is_owner)
}

/// Each vip has a fixed place in the period, so that the probes of all nodes do not come together.
fn next_turn(vip: IpAddr, period: Duration, now: AwakeTime) -> AwakeTime {
    let earliest = now + SHORTEST_CHECK_DELAY;
    let offset = SplitMix64::new(fnv(vip.to_string().bytes())).next_u64();
    let since_last_turn = (earliest.since_start().as_millis() + u128::from(offset)) % period.as_millis();
    earliest + period.saturating_sub(Duration::from_millis(u64::try_from(since_last_turn).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use ironlb_model::{NodeName, ProbeKind};

    use super::*;
    use crate::prober::NO_HOST;
    use crate::wire::hello::Hello;

    fn vip(n: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, n])
    }

    const OWNER: MacAddr = MacAddr([2; 6]);
    const OTHER: MacAddr = MacAddr([4; 6]);

    fn owner() -> Member {
        Member::new(&Hello { mac: OWNER, ..Hello::example() }, 0)
    }

    struct Outcome {
        /// When each fault was found, in milliseconds.
        found: BTreeMap<IpAddr, u64>,
        /// The probes in the last minute.
        probes: Vec<ProbeKind>,
    }

    /// Runs the test for three minutes. No host is in a report.
    fn run(vips: u8, answers: impl Fn(IpAddr, ProbeKind) -> Vec<MacAddr>) -> Outcome {
        let (mut test, mut prober, owner) = (AnswerCheck::default(), Prober::default(), owner());
        test.set_vips((0..vips).map(vip).collect(), &mut prober);

        let mut found = BTreeMap::new();
        let mut probes = Vec::new();
        for millis in (0..180_000).step_by(25) {
            prober.set_time(AwakeTime::from_millis(millis));
            test.run(&owner, &mut prober);
            for (address, probe) in prober.take_probes() {
                probes.extend((millis >= 120_000 && !NO_HOST.contains(&address)).then_some(probe.kind));
                answers(address, probe.kind).into_iter().for_each(|host| prober.hear(address, host, None));
            }
            test.faults.keys().for_each(|vip| _ = found.entry(*vip).or_insert(millis));
        }
        Outcome { found, probes }
    }

    #[test]
    fn a_new_vip_without_an_answer_with_two_or_with_a_wrong_one_is_found_within_30_seconds() {
        let Outcome { found, probes } = run(100, |address, _| match address {
            _ if NO_HOST.contains(&address) || address == vip(99) => Vec::new(),
            _ if address == vip(98) => vec![OWNER, OTHER],
            _ if address == vip(97) => vec![OTHER],
            _ => vec![OWNER],
        });
        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [vip(97), vip(98), vip(99)]);
        assert!(found.values().all(|at| *at < 30_000), "{found:?}");
        assert!(probes.len() <= 5 * 60, "{} probes in a minute", probes.len());
    }

    /// Each vip needs two probes, because a filter may have dropped the first one.
    #[test]
    fn a_node_that_answers_for_none_of_its_vips_is_found_within_50_seconds() {
        let Outcome { found, .. } = run(100, |_, _| Vec::new());
        assert_eq!(found.len(), 100);
        assert!(found.values().all(|at| *at < 50_000), "{found:?}");
    }

    #[test]
    fn behind_a_filter_only_the_vips_without_any_answer_have_a_fault() {
        let is_silent = |address| [vip(3), vip(50)].contains(&address);

        let Outcome { found, .. } =
            run(
                100,
                |address, kind| {
                    if kind == ProbeKind::UnansweredVip && !is_silent(address) { vec![OWNER] } else { Vec::new() }
                },
            );

        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [vip(3), vip(50)]);
    }

    #[test]
    fn probes_have_a_source_only_after_one_without_an_answer() {
        use ProbeKind::{UnansweredVip, Vip};
        struct Row {
            name: &'static str,
            without_source: &'static [MacAddr],
            with_source: &'static [MacAddr],
            check: [ProbeKind; 3],
        }
        let rows = [
            Row {
                name: "no answer",
                without_source: &[],
                with_source: &[],
                check: [Vip, UnansweredVip, UnansweredVip],
            },
            Row {
                name: "a filter",
                without_source: &[],
                with_source: &[OTHER],
                check: [Vip, UnansweredVip, UnansweredVip],
            },
            Row { name: "two answers", without_source: &[OWNER, OTHER], with_source: &[], check: [Vip; 3] },
        ];

        for Row { name, without_source, with_source, check } in rows {
            let Outcome { probes, .. } = run(1, |address, kind| match kind {
                _ if NO_HOST.contains(&address) => Vec::new(),
                Vip => without_source.to_vec(),
                _ => with_source.to_vec(),
            });

            assert_eq!(probes[..3], check, "{name}");
        }
    }

    #[test]
    fn thousands_of_vips_show_no_fault_long_after_its_end() {
        let (mut test, mut prober, owner) = (AnswerCheck::default(), Prober::default(), owner());
        test.set_vips((0..2000_u32).map(|n| IpAddr::from(n.to_be_bytes())).collect(), &mut prober);

        let mut seconds_with_faults = BTreeSet::new();
        for millis in (0..120_000).step_by(100) {
            prober.set_time(AwakeTime::from_millis(millis));
            test.run(&owner, &mut prober);
            let is_lost = (60_000..62_000).contains(&millis);
            for address in prober.take_probes().into_keys().filter(|_| !is_lost) {
                prober.hear(address, OWNER, Some(owner.node()));
            }
            seconds_with_faults.extend((!test.faults.is_empty()).then_some(millis / 1000));
        }

        assert_eq!(seconds_with_faults.first(), Some(&60));
        assert!(seconds_with_faults.last() < Some(&75), "{seconds_with_faults:?}");
    }

    #[test]
    fn each_mac_address_in_the_report_of_the_owner_is_right() {
        let answers =
            |node: NodeName| Answers { hosts: [OTHER].into(), nodes: [(OTHER, node)].into(), ..Answers::default() };

        assert!(is_right(&answers(owner().node().clone()), &owner()));
        assert!(!is_right(&answers("another".into()), &owner()));
    }

    #[test]
    fn proxy_arp_is_no_second_owner() {
        let Outcome { found, .. } =
            run(2, |address, _| if NO_HOST.contains(&address) { vec![OTHER] } else { vec![OWNER, OTHER] });
        assert!(found.is_empty(), "{found:?}");
        let Outcome { found, .. } = run(2, |_, _| vec![OTHER]);
        assert_eq!(found.len(), 2, "only the proxy answers");
    }

    #[test]
    fn a_healthy_vip_needs_one_probe_a_minute() {
        let Outcome { probes, .. } =
            run(10, |address, _| if NO_HOST.contains(&address) { Vec::new() } else { vec![OWNER] });
        assert_eq!(probes, [ProbeKind::Vip; 10]);
    }
}
