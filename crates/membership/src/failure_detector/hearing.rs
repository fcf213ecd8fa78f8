//! Whether this node hears any host: rule 8 of `docs/design/membership.md`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{MacAddr, ProbeKind};

use crate::prober::{
    Also, FAST_HOST_PROBE_INTERVAL, HOST_PROBE_INTERVAL, IDLE_HOST_PROBE_INTERVAL, KernelTarget, PROBES_IN_A_SERIES,
    Prober,
};
use crate::timing::{AwakeTime, DEAF_AFTER, STARTUP_TIME};

/// While hellos are missing, a node probes for any host after this time without a frame. Chosen: three attempts before
/// it counts as deaf.
const QUIET_AFTER: Duration = Duration::from_millis(400);

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Hearing {
    /// The last frame of any host, or the last [`Hearing::restart_silence`].
    heard_at: AwakeTime,
    /// The last probe that this type has sent.
    probed_at: AwakeTime,
    /// The number of probes of [`Hearing::search_hosts`] since the last frame.
    unanswered: u8,
    /// The same together with those of [`Hearing::probe_while_alone`].
    all_unanswered: u8,
}

impl Hearing {
    /// Notes that a host has sent any frame.
    pub(crate) fn hear(&mut self, now: AwakeTime) {
        self.heard_at = now;
        (self.unanswered, self.all_unanswered) = (0, 0);
    }

    /// Counts the silence of the LAN from now on. Unlike a frame, this answers no probe.
    pub(crate) fn restart_silence(&mut self, now: AwakeTime) {
        self.heard_at = now;
    }

    pub(crate) fn heard_at(self) -> AwakeTime {
        self.heard_at
    }

    /// Probes the gateways and these nodes if nothing was heard for a while. A node without living speakers has no other sign.
    ///
    /// `is_urgent` shortens that while from 10 s to 1 s.
    pub(crate) fn search_hosts(
        &mut self,
        gateways: &BTreeSet<IpAddr>,
        nodes: Vec<(IpAddr, Option<MacAddr>)>,
        is_urgent: bool,
        prober: &mut Prober,
    ) {
        let now = prober.now();
        if now < self.probed_at.max(self.heard_at) + self.search_interval(now, is_urgent) {
            return;
        }

        for (address, known_mac) in nodes {
            // A switch replies to a broadcast for a node that hangs, and pod failover would take that reply for the
            // answer to its own probe. So a known node gets a broadcast only while no host answers.
            let to = known_mac.filter(|_| address.is_ipv4() && self.unanswered == 0);
            prober.search_node(address, to.unwrap_or(MacAddr::BROADCAST));
        }
        self.unanswered = self.unanswered.saturating_add(1);
        self.probe_gateways(gateways, prober);
        // A client may be the only other host.
        prober.listen_for_clients();
    }

    /// Probes the gateways for a speaker that expects no other one in its subnet. It may not know of one that has started.
    pub(crate) fn probe_while_alone(&mut self, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) {
        // A node that is expected later may answer, although the gateways do not.
        self.unanswered = 0;
        // A gateway may be silent for good, so only the first series is fast.
        let is_in_series = (1..=PROBES_IN_A_SERIES).contains(&self.all_unanswered);
        let interval = if is_in_series { HOST_PROBE_INTERVAL } else { IDLE_HOST_PROBE_INTERVAL };
        if !gateways.is_empty() && prober.now() >= self.probed_at.max(self.heard_at) + interval {
            self.probe_gateways(gateways, prober);
        }
    }

    fn probe_gateways(&mut self, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) {
        self.probed_at = prober.now();
        self.all_unanswered = self.all_unanswered.saturating_add(1);
        prober.broadcast(gateways.iter().copied(), ProbeKind::Link);
    }

    fn search_interval(self, now: AwakeTime, is_urgent: bool) -> Duration {
        let first_probe_at = AwakeTime::ZERO + FAST_HOST_PROBE_INTERVAL;
        let has_answer = self.heard_at >= first_probe_at;
        if now.since_start() < STARTUP_TIME && !has_answer {
            // The first claims come when the start ends, and a node that hears no host must know that by then.
            FAST_HOST_PROBE_INTERVAL
        } else if is_urgent || self.unanswered > 0 {
            HOST_PROBE_INTERVAL
        } else {
            IDLE_HOST_PROBE_INTERVAL
        }
    }

    /// True if a whole series of [`Hearing::search_hosts`] got no answer. The newest probe may still get one.
    pub(crate) fn finds_no_host(self) -> bool {
        self.unanswered > PROBES_IN_A_SERIES
    }

    /// Like [`Hearing::finds_no_host`], but the probes of a speaker that is alone count too.
    pub(crate) fn gets_no_answer(self) -> bool {
        self.all_unanswered > PROBES_IN_A_SERIES
    }

    /// Probes the gateways and a silent node if no frame arrives. Without their answers, this node would count as deaf.
    pub(crate) fn probe_if_quiet(&mut self, target: KernelTarget<'_>, prober: &mut Prober) {
        let now = prober.now();
        let quiet = now.since(self.heard_at);
        let pause = if quiet < DEAF_AFTER { FAST_HOST_PROBE_INTERVAL } else { HOST_PROBE_INTERVAL };
        if quiet < QUIET_AFTER || now < self.probed_at + pause {
            return;
        }

        // The first attempt needs no broadcast to the gateways, because the kernel of a paused speaker answers it.
        prober.probe_node(target, if self.probed_at > self.heard_at { Also::Gateways } else { Also::Nobody });
        self.probed_at = now;
    }

    /// True if no frame has arrived for so long that [`Hearing::probe_if_quiet`] should have got an answer.
    pub(crate) fn may_be_cut_off(self, now: AwakeTime) -> bool {
        now >= self.heard_at + QUIET_AFTER + FAST_HOST_PROBE_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    /// Calls `step` each millisecond until `end`. Returns the last state, and the times of the probes of the gateway.
    fn run(end: u64, is_answered: bool, step: impl Fn(&mut Hearing, &mut Prober)) -> (Hearing, Vec<u64>) {
        let (mut hearing, mut prober, mut times) = (Hearing::default(), Prober::default(), Vec::new());
        for millis in 0..end {
            prober.set_time(AwakeTime::from_millis(millis));
            step(&mut hearing, &mut prober);
            if prober.take_probes().contains_key(&GATEWAY) {
                times.push(millis);
                if is_answered {
                    hearing.hear(prober.now());
                }
            }
        }
        (hearing, times)
    }

    fn search(is_urgent: bool) -> impl Fn(&mut Hearing, &mut Prober) {
        move |hearing, prober| hearing.search_hosts(&[GATEWAY].into(), Vec::new(), is_urgent, prober)
    }

    #[test]
    fn the_search_slows_down_after_the_start_and_after_an_answer() {
        assert_eq!(run(3000, false, search(false)).1, [200, 400, 600, 800, 1800, 2800], "no answer");
        assert_eq!(run(3000, true, search(true)).1, [200, 1200, 2200], "urgent");
        assert_eq!(run(15_000, true, search(false)).1, [200, 10_200], "at rest");
    }

    #[test]
    fn a_failed_search_is_known_in_the_first_second_and_only_a_frame_ends_it() {
        let (mut hearing, _) = run(STARTUP_TIME.as_millis().try_into().unwrap(), false, search(false));

        hearing.restart_silence(AwakeTime::from_secs(1));
        assert!(hearing.finds_no_host());

        hearing.hear(AwakeTime::from_secs(1));
        assert!(!hearing.finds_no_host());
    }

    #[test]
    fn a_known_node_gets_a_broadcast_only_while_no_host_answers() {
        let (node, mac) = (IpAddr::from([192, 0, 2, 2]), MacAddr([2; 6]));
        let (mut hearing, mut prober) = (Hearing::default(), Prober::default());

        for (second, wanted) in [(2, mac), (4, MacAddr::BROADCAST)] {
            prober.set_time(AwakeTime::from_secs(second));
            hearing.search_hosts(&BTreeSet::new(), vec![(node, Some(mac))], true, &mut prober);

            assert_eq!(prober.take_probes()[&node].to, wanted, "after {second} s");
        }
    }

    #[test]
    fn on_a_quiet_lan_the_gateway_is_probed_twice_before_the_node_is_deaf() {
        let others = crate::prober::OtherHosts { gateways: &[GATEWAY].into(), living_node: None };
        let target = KernelTarget { mac: MacAddr([2; 6]), addresses: &[], others };

        let (_, times) = run(2000, false, |hearing, prober| hearing.probe_if_quiet(target, prober));

        assert_eq!(times, [600, 800, 1800]);
    }
}
