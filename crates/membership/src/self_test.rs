//! The self-test: a node probes the vips of other nodes and checks that exactly one host answers.
//!
//! Only one node probes each vip, so a large LAN gets few probes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::prober::{Answers, NO_HOST, Prober, Purpose};

/// The shortest time between two probes for the same vip. Chosen: a fault is found within 30 s, also with 100 vips.
const CYCLE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default)]
pub(crate) struct SelfTest {
    /// The address that is probed now. Each cycle begins with [`NO_HOST`], to find the hosts that do proxy ARP.
    current: Option<IpAddr>,
    next_cycle: Duration,
    /// True if the last vip had a fault. Then one probe is enough to show a fault of the next vip.
    is_failing: bool,
    /// The vips for which not exactly one host answers, and the hosts that answer.
    pub(crate) faults: BTreeMap<IpAddr, BTreeSet<MacAddr>>,
}

impl SelfTest {
    /// Continues the test. `vip_after` returns the next vip to test, or the first for `None`.
    pub(crate) fn run(&mut self, prober: &mut Prober, vip_after: impl Fn(Option<IpAddr>) -> Option<IpAddr>) {
        let [ipv4, ipv6] = NO_HOST;
        if self.current.is_none() && prober.now() >= self.next_cycle {
            (self.current, self.next_cycle) = (vip_after(None).map(|_| ipv4), prober.now() + CYCLE);
        }
        while let Some(address) = self.current {
            let is_vip = !NO_HOST.contains(&address);
            let is_enough = |answers: &Answers| !is_vip || self.is_failing || answers.hosts.len() == 1;
            let Some(Answers { hosts, .. }) = prober.probe(Purpose::Test, address, is_enough) else { return };
            if is_vip {
                self.is_failing = hosts.len() != 1;
                self.faults.remove(&address);
                self.faults.extend(self.is_failing.then_some((address, hosts)));
            }
            self.current = if address == ipv4 { Some(ipv6) } else { vip_after(is_vip.then_some(address)) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vip(n: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, n])
    }

    const OWNER: MacAddr = MacAddr([2; 6]);
    const OTHER: MacAddr = MacAddr([4; 6]);

    /// Runs the test for a minute. Returns when each fault was found, and the number of probes. `answers` says who answers for an address.
    fn run(vips: u8, answers: impl Fn(IpAddr) -> Vec<MacAddr>) -> (BTreeMap<IpAddr, u64>, usize) {
        let (mut test, mut prober) = (SelfTest::default(), Prober::new(Duration::ZERO));
        let (mut found, mut probes) = (BTreeMap::new(), 0);
        let all: BTreeSet<IpAddr> = (0..vips).map(vip).collect();
        for millis in (0..60_000).step_by(25) {
            let after = |vip: Option<IpAddr>| all.iter().find(|other| vip.is_none_or(|vip| **other > vip)).copied();
            prober.set_time(Duration::from_millis(millis));
            test.run(&mut prober, after);
            for address in prober.take_probes() {
                probes += 1;
                answers(address).into_iter().for_each(|host| prober.hear(address, host, false));
            }
            test.faults.keys().for_each(|vip| _ = found.entry(*vip).or_insert(millis));
        }
        (found, probes)
    }

    #[test]
    fn a_vip_without_an_answer_or_with_two_is_found_within_30_seconds() {
        let (found, probes) = run(100, |address| match address {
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
    fn few_vips_need_few_probes() {
        let (_, probes) = run(1, |address| if address == vip(0) { vec![OWNER] } else { Vec::new() });
        assert_eq!(probes, 6 * 3);
    }
}
