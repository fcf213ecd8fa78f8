//! Questions about a vip, before this node claims it: for new vips (RFC 5227 section 2.1), and for all vips on a LAN without hellos.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use ironlb_model::MacAddr;

/// The number of questions, and the time after each. Chosen: a lost frame or a slow host does not matter, and a new Service is reachable
/// after a second. RFC 5227 has 4 to 7 seconds.
const PROBES: u8 = 3;
const BETWEEN_PROBES: Duration = Duration::from_millis(300);

/// The same for a vip that may have an owner. Chosen: clients wait for the new owner, and speakers answer at once.
const BETWEEN_OWNER_PROBES: Duration = Duration::from_millis(80);

/// The time for all questions about a new vip.
pub(crate) const LENGTH: Duration = BETWEEN_PROBES.saturating_mul(PROBES as u32);

/// Further vips wait for the end of other probes. Chosen: for new vips, a node sends at most 350 of these frames in a second.
const AT_ONCE: usize = 100;

fn pause(is_new: bool) -> Duration {
    if is_new { BETWEEN_PROBES } else { BETWEEN_OWNER_PROBES }
}

/// No host has these addresses (RFC 7600 section 4.8, RFC 6666). A host that answers for one answers for any address: it does proxy ARP.
pub(crate) const NO_HOST: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 0, 8)), IpAddr::V6(Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1))];

/// The vips that are probed now.
#[derive(Debug, Clone, Default)]
pub(crate) struct Probes {
    probes: BTreeMap<IpAddr, Probe>,
    /// Hosts that do proxy ARP.
    proxies: BTreeSet<MacAddr>,
}

#[derive(Debug, Clone, Default)]
struct Probe {
    asked: u8,
    next_at: Duration,
    answers: BTreeSet<MacAddr>,
    is_answered_by_node: bool,
}

/// What to do with a vip now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Next {
    /// Ask for these addresses.
    Ask([IpAddr; 2]),
    Wait,
    /// No host uses the vip.
    Free,
    /// This host uses the vip.
    UsedBy(MacAddr),
    /// Another node answers for the vip.
    Owned,
}

impl Probes {
    /// Continues the probe of this vip, or begins one. `is_new`: no node has answered for the vip yet.
    pub(crate) fn next(&mut self, vip: IpAddr, is_new: bool, now: Duration) -> Next {
        if self.probes.len() >= AT_ONCE && !self.probes.contains_key(&vip) {
            return Next::Wait;
        }
        let probe = self.probes.entry(vip).or_default();
        if now < probe.next_at {
            return Next::Wait;
        }
        if probe.asked < PROBES {
            (probe.asked, probe.next_at) = (probe.asked + 1, now + pause(is_new));
            let [ipv4, ipv6] = NO_HOST;
            return Next::Ask([vip, if vip.is_ipv4() { ipv4 } else { ipv6 }]);
        }
        let host = probe.answers.difference(&self.proxies).next().copied();
        let is_owned = probe.is_answered_by_node;
        self.retain(|other| other != vip);
        if is_owned { Next::Owned } else { host.map_or(Next::Free, Next::UsedBy) }
    }

    /// True if the probe of this vip has sent its last question.
    pub(crate) fn has_asked(&self, vip: IpAddr) -> bool {
        self.probes.get(&vip).is_some_and(|probe| probe.asked >= PROBES)
    }

    /// Another node has answered for this address.
    pub(crate) fn hear_node(&mut self, address: IpAddr) {
        if let Some(probe) = self.probes.get_mut(&address) {
            probe.is_answered_by_node = true;
        }
    }

    /// A host outside the cluster has answered for this address.
    pub(crate) fn hear(&mut self, address: IpAddr, host: MacAddr) {
        if let Some(probe) = self.probes.get_mut(&address) {
            probe.answers.insert(host);
        } else if NO_HOST.contains(&address) && !self.probes.is_empty() {
            self.proxies.insert(host);
        }
    }

    /// Ends the probes of the vips for which `is_kept` is false.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(IpAddr) -> bool) {
        self.probes.retain(|vip, _| is_kept(*vip));
        if self.probes.is_empty() {
            self.proxies.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));

    /// The result of a probe, and when it is known. Each host answers for these addresses.
    fn probe(hosts: &[(MacAddr, &[IpAddr])]) -> (Duration, Next) {
        let mut probes = Probes::default();
        for millis in (0..).step_by(25) {
            let now = Duration::from_millis(millis);
            match probes.next(VIP, true, now) {
                Next::Ask(asked) => {
                    for (host, addresses) in hosts {
                        asked.iter().filter(|asked| addresses.contains(asked)).for_each(|a| probes.hear(*a, *host));
                    }
                }
                Next::Wait => {}
                end => return (now, end),
            }
        }
        unreachable!()
    }

    #[test]
    fn a_thousand_new_vips_are_probed_one_after_another() {
        let (mut probes, mut frames) = (Probes::default(), 0);
        let mut left: BTreeSet<IpAddr> = (0..1000_u32).map(|n| IpAddr::from(n.to_be_bytes())).collect();
        for millis in (0..12_000).step_by(25) {
            left.retain(|vip| match probes.next(*vip, true, Duration::from_millis(millis)) {
                Next::Ask(_) => {
                    frames += 1;
                    true
                }
                next => next == Next::Wait,
            });
            assert!(frames <= 100 * (1 + millis / 300), "{frames} frames after {millis} ms");
        }
        assert!(left.is_empty(), "{} vips are left", left.len());
    }

    #[test]
    fn a_host_that_answers_for_the_vip_uses_it() {
        let (host, proxy) = (MacAddr([2; 6]), MacAddr([4; 6]));
        assert_eq!(probe(&[]), (LENGTH, Next::Free));
        assert_eq!(probe(&[(host, &[VIP])]), (LENGTH, Next::UsedBy(host)));
        let every = [VIP, NO_HOST[0]];
        assert_eq!(probe(&[(proxy, &every)]), (LENGTH, Next::Free), "proxy ARP");
        assert_eq!(probe(&[(proxy, &every), (host, &[VIP])]), (LENGTH, Next::UsedBy(host)));
    }
}
