//! The answer check: a node probes the vips of one other node, and checks that exactly one host answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{MacAddr, SplitMix64, fnv};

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
    /// True if the last vip had a fault, and the next one was waiting. Then one probe is enough to show a fault.
    is_failing: bool,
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

    /// The vips for which not exactly one host answers, and the hosts that answer.
    pub(crate) fn faults(&self) -> &BTreeMap<IpAddr, BTreeSet<MacAddr>> {
        &self.faults
    }

    /// Drops the answers so far. The test of the current vip begins again at the next [`AnswerCheck::run`].
    pub(crate) fn cancel_probes(prober: &mut Prober) {
        prober.retain(Purpose::AnswerCheck, |_| false);
    }

    /// Continues the test. Returns true if the faults have changed.
    pub(crate) fn run(&mut self, prober: &mut Prober) -> bool {
        let now = prober.now();
        let mut has_changed = false;
        while let Some(&(due_at, vip)) = self.queue.first()
            && due_at <= now
        {
            let is_enough = |answers: &Answers| self.is_failing || answers.hosts.len() == 1;
            let Some(Answers { hosts, .. }) = prober.run_periodic_series(Purpose::AnswerCheck, vip, is_enough) else {
                return has_changed;
            };

            self.is_failing = hosts.len() != 1;
            let before = if self.is_failing { self.faults.insert(vip, hosts) } else { self.faults.remove(&vip) };
            has_changed |= before.as_ref() != self.faults.get(&vip);

            let period = if self.is_failing { SHORT_CHECK_PERIOD } else { CHECK_PERIOD };
            self.queue.pop_first();
            self.queue.insert((next_turn(vip, period, now), vip));
            if !self.is_failing {
                self.put_due_fault_first(now);
            }
        }
        self.is_failing = false;
        has_changed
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

/// Each vip has a fixed place in the period, so that the probes of all nodes do not come together.
fn next_turn(vip: IpAddr, period: Duration, now: AwakeTime) -> AwakeTime {
    let earliest = now + SHORTEST_CHECK_DELAY;
    let offset = SplitMix64::new(fnv(vip.to_string().bytes())).next_u64();
    let since_last_turn = (earliest.since_start().as_millis() + u128::from(offset)) % period.as_millis();
    earliest + period.saturating_sub(Duration::from_millis(u64::try_from(since_last_turn).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prober::NO_HOST;

    fn vip(n: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, n])
    }

    const OWNER: MacAddr = MacAddr([2; 6]);
    const OTHER: MacAddr = MacAddr([4; 6]);

    struct Outcome {
        /// When each fault was found, in milliseconds.
        found: BTreeMap<IpAddr, u64>,
        /// The number of probes in the last minute.
        probes: usize,
    }

    /// Runs the test for three minutes.
    fn run(vips: u8, answers: impl Fn(IpAddr) -> Vec<MacAddr>) -> Outcome {
        let mut test = AnswerCheck::default();
        let mut prober = Prober::default();
        test.set_vips((0..vips).map(vip).collect(), &mut prober);

        let mut found = BTreeMap::new();
        let mut probes = 0;
        for millis in (0..180_000).step_by(25) {
            prober.set_time(AwakeTime::from_millis(millis));
            test.run(&mut prober);
            for address in prober.take_probes().addresses.into_keys() {
                probes += usize::from(millis >= 120_000);
                answers(address).into_iter().for_each(|host| prober.hear(address, host, host == OWNER));
            }
            test.faults.keys().for_each(|vip| _ = found.entry(*vip).or_insert(millis));
        }
        Outcome { found, probes }
    }

    #[test]
    fn a_new_vip_without_an_answer_or_with_two_is_found_within_30_seconds() {
        let Outcome { found, probes } = run(100, |address| match address {
            _ if NO_HOST.contains(&address) || address == vip(99) => Vec::new(),
            _ if address == vip(98) => vec![OWNER, OTHER],
            _ => vec![OWNER],
        });
        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [vip(98), vip(99)]);
        assert!(found.values().all(|at| *at < 30_000), "{found:?}");
        assert!(probes <= 5 * 60, "{probes} probes in a minute");
    }

    #[test]
    fn a_node_that_answers_for_none_of_its_vips_is_found_within_30_seconds() {
        let Outcome { found, .. } = run(100, |_| Vec::new());
        assert_eq!(found.len(), 100);
        assert!(found.values().all(|at| *at < 30_000), "{found:?}");
    }

    #[test]
    fn thousands_of_vips_show_no_fault_long_after_its_end() {
        let (mut test, mut prober) = (AnswerCheck::default(), Prober::default());
        test.set_vips((0..2000_u32).map(|n| IpAddr::from(n.to_be_bytes())).collect(), &mut prober);

        let mut seconds_with_faults = BTreeSet::new();
        for millis in (0..120_000).step_by(100) {
            prober.set_time(AwakeTime::from_millis(millis));
            test.run(&mut prober);
            let is_lost = (60_000..62_000).contains(&millis);
            for address in prober.take_probes().addresses.into_keys().filter(|_| !is_lost) {
                prober.hear(address, OWNER, true);
            }
            seconds_with_faults.extend((!test.faults.is_empty()).then_some(millis / 1000));
        }

        assert_eq!(seconds_with_faults.first(), Some(&60));
        assert!(seconds_with_faults.last() < Some(&75), "{seconds_with_faults:?}");
    }

    #[test]
    fn proxy_arp_is_no_second_owner() {
        let Outcome { found, .. } =
            run(2, |address| if NO_HOST.contains(&address) { vec![OTHER] } else { vec![OWNER, OTHER] });
        assert!(found.is_empty(), "{found:?}");
        let Outcome { found, .. } = run(2, |_| vec![OTHER]);
        assert_eq!(found.len(), 2, "only the proxy answers");
    }

    #[test]
    fn a_healthy_vip_needs_one_probe_a_minute() {
        let Outcome { probes, .. } = run(10, |_| vec![OWNER]);
        assert_eq!(probes, 10);
    }
}
