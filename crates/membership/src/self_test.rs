//! The self-test: a node asks for the vips of other nodes and checks that exactly one host answers.
//!
//! Only one node asks for each vip, so a large LAN gets few questions.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::probe::NO_HOST;

/// The shortest time between two questions for the same vip. Chosen: a fault is found within 30 s, also with 100 vips.
const CYCLE: Duration = Duration::from_secs(10);

/// A fault counts if this number of questions in a row shows one. So further vips with a fault need one question each. Chosen: frames are lost,
/// and vips move.
const REPEATED: u8 = 3;

#[derive(Debug, Clone, Default)]
pub(crate) struct SelfTest {
    /// The address of the last question.
    asked: Option<IpAddr>,
    answers: BTreeSet<MacAddr>,
    /// The number of questions in a row that showed a fault.
    repeated: u8,
    next_at: Duration,
    cycle_began: Duration,
    /// Hosts that do proxy ARP. They answer for every address.
    proxies: BTreeSet<MacAddr>,
    /// The vips with a fault, and the hosts that answer for each.
    faults: BTreeMap<IpAddr, BTreeSet<MacAddr>>,
}

impl SelfTest {
    /// The vips for which not exactly one host answers, and the hosts that answer.
    pub(crate) fn faults(&self) -> &BTreeMap<IpAddr, BTreeSet<MacAddr>> {
        &self.faults
    }

    /// Ends the test of other vips.
    pub(crate) fn retain(&mut self, is_tested: impl Fn(IpAddr) -> bool) {
        self.faults.retain(|vip, _| is_tested(*vip));
    }

    /// A host has answered for this address.
    pub(crate) fn hear(&mut self, address: IpAddr, host: MacAddr) {
        if self.asked == Some(address) {
            self.answers.insert(host);
        }
    }

    /// The address to ask for now. `pause` is the time between two questions. `vip_after` returns the next vip to test, or the first for `None`.
    pub(crate) fn next(
        &mut self,
        now: Duration,
        pause: Duration,
        vip_after: impl Fn(Option<IpAddr>) -> Option<IpAddr>,
    ) -> Option<IpAddr> {
        if now < self.next_at {
            return None;
        }
        let answers = std::mem::take(&mut self.answers);
        let [ipv4, ipv6] = NO_HOST;
        let next = match self.asked {
            None => {
                self.cycle_began = now;
                vip_after(None).map(|_| ipv4)
            }
            Some(address) if NO_HOST.contains(&address) => {
                self.proxies.extend(answers);
                if address == ipv4 { Some(ipv6) } else { vip_after(None) }
            }
            Some(vip) => self.evaluate(vip, &answers).or_else(|| vip_after(Some(vip))),
        };
        self.asked = next;
        self.next_at = if next.is_some() { now + pause } else { (self.cycle_began + CYCLE).max(now) };
        if next.is_none() {
            self.proxies.clear();
        }
        next
    }

    /// Returns the vip if it must be asked for again.
    fn evaluate(&mut self, vip: IpAddr, answers: &BTreeSet<MacAddr>) -> Option<IpAddr> {
        let hosts: BTreeSet<MacAddr> = answers.difference(&self.proxies).copied().collect();
        self.repeated = if hosts.len() == 1 { 0 } else { self.repeated.saturating_add(1) };
        if self.repeated == 0 {
            self.faults.remove(&vip);
        } else if self.repeated < REPEATED {
            return Some(vip);
        } else {
            self.faults.insert(vip, hosts);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watched::BETWEEN_PERIODIC_PROBES;

    fn vip(n: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, n])
    }

    const OWNER: MacAddr = MacAddr([2; 6]);
    const OTHER: MacAddr = MacAddr([4; 6]);

    /// Runs the test for a minute. Returns when each fault was found, and the number of questions. `answers` says who answers for an address.
    fn run(vips: u8, answers: impl Fn(IpAddr) -> Vec<MacAddr>) -> (BTreeMap<IpAddr, u64>, usize) {
        let mut test = SelfTest::default();
        let (mut found, mut questions) = (BTreeMap::new(), 0);
        let all: BTreeSet<IpAddr> = (0..vips).map(vip).collect();
        for millis in (0..60_000).step_by(25) {
            let after = |vip: Option<IpAddr>| all.iter().find(|other| vip.is_none_or(|vip| **other > vip)).copied();
            if let Some(address) = test.next(Duration::from_millis(millis), BETWEEN_PERIODIC_PROBES, after) {
                questions += 1;
                answers(address).into_iter().for_each(|host| test.hear(address, host));
            }
            test.faults().keys().for_each(|vip| _ = found.entry(*vip).or_insert(millis));
        }
        (found, questions)
    }

    #[test]
    fn a_vip_without_an_answer_or_with_two_is_found_within_30_seconds() {
        let (found, questions) = run(100, |address| match address {
            _ if NO_HOST.contains(&address) || address == vip(99) => Vec::new(),
            _ if address == vip(98) => vec![OWNER, OTHER],
            _ => vec![OWNER],
        });
        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [vip(98), vip(99)]);
        assert!(found.values().all(|at| *at < 30_000), "{found:?}");
        assert!(questions <= 5 * 60, "{questions} questions in a minute");
    }

    #[test]
    fn a_node_that_answers_for_none_of_its_vips_is_found_within_30_seconds() {
        let (found, _) = run(100, |_| Vec::new());
        assert_eq!(found.len(), 100);
        assert!(found.values().all(|at| *at < 30_000), "{found:?}");
    }

    #[test]
    fn proxy_arp_is_no_second_owner() {
        let (found, _) = run(2, |address| if NO_HOST.contains(&address) { vec![OTHER] } else { vec![OWNER, OTHER] });
        assert!(found.is_empty(), "{found:?}");
        let (found, _) = run(2, |_| vec![OTHER]);
        assert_eq!(found.len(), 2, "only the proxy answers");
    }

    #[test]
    fn few_vips_need_few_questions() {
        let (_, questions) = run(1, |address| if address == vip(0) { vec![OWNER] } else { Vec::new() });
        assert_eq!(questions, 6 * 3);
    }
}
