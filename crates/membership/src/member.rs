//! Another speaker on the LAN: whether it is alive.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::Health;

use crate::hello::{Hello, State};
use crate::prober::{KernelProbes, Prober};
use crate::table::ReceivedTable;
use crate::timing::{FIRST_PARTS_WITHIN, PARTS_WITHIN, Timing};

/// Another speaker on the LAN. Times are the time that this process ran since its start.
#[derive(Debug, Clone, Default)]
pub(crate) struct Member {
    incarnation: u64,
    sequence: u64,
    /// Hellos with a lower sequence number are ignored until this time.
    sequence_until: Duration,
    timing: Timing,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) health: Health,
    hears: bool,
    pub(crate) table: ReceivedTable,
    /// The last hello of a ready speaker.
    heard_at: Duration,
    /// The last hello that ended a silence.
    resumed_at: Duration,
    /// Since when parts of a changed table are missing.
    incomplete_since: Option<Duration>,
    /// True if hellos may have been missed, so that the claims may be old.
    is_stale: bool,
    is_gone: bool,
    has_left: bool,
    /// True if its kernel has answered since its last hello.
    pub(crate) has_kernel: bool,
    probes: KernelProbes,
}

/// What a hello changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Heard {
    /// The hello is older than the last one.
    Nothing,
    /// The speaker is alive. Its claims are the same.
    Alive,
    /// Its claims are the same, and its [`Health`] is not.
    Health,
    /// Its claims changed, or it came back, or it left.
    Change,
}

impl Member {
    /// A speaker that was never heard. It has no claims.
    pub(crate) fn new(incarnation: u64) -> Self {
        Self { incarnation, hears: true, is_gone: true, ..Self::default() }
    }

    /// Takes a hello. `own`: the timing of this speaker. `has_room`: new claims are stored.
    pub(crate) fn hear(&mut self, hello: &Hello, own: Timing, awake: Duration, has_room: bool) -> Heard {
        if hello.sequence == self.sequence || hello.sequence < self.sequence && awake < self.sequence_until {
            return Heard::Nothing;
        }
        let is_new = std::mem::replace(&mut self.incarnation, hello.incarnation) != hello.incarnation;
        (self.sequence, self.sequence_until) = (hello.sequence, awake + own.sequence_lifetime());
        self.timing = Timing { interval: hello.interval, multiplier: hello.multiplier }.within_limits(own);
        self.addresses = hello.ipv4.map(IpAddr::from).into_iter().chain(hello.ipv6.map(IpAddr::from)).collect();
        let before = (self.is_gone, self.hears);
        match hello.state {
            State::Starting => {
                // The node is alive, and the speaker before this one may have had claims. They count for `SPEAKER_RESTARTS`.
                self.has_kernel = true;
                return Heard::Alive;
            }
            State::Leaving => {
                (self.is_gone, self.has_left, self.table) = (true, true, ReceivedTable::default());
                return Heard::Change;
            }
            State::Ready | State::Deaf => {}
        }
        if self.is_silent(awake) {
            self.resumed_at = awake;
        }
        if is_new {
            self.table = ReceivedTable::default();
        }
        (self.is_gone, self.has_left, self.hears) = (false, false, hello.state == State::Ready);
        self.restart_silence(awake);
        self.is_stale = false;
        let is_received = has_room && self.table.receive(&hello.part);
        let is_changed = is_received || is_new || before != (self.is_gone, self.hears);
        self.incomplete_since = (!self.table.is_complete()).then(|| self.incomplete_since.unwrap_or(awake));
        let steps = |health: Health| (health.carrier, health.is_stale(), health.is_cut_off());
        let has_other_health = steps(std::mem::replace(&mut self.health, hello.health)) != steps(hello.health);
        match (is_changed, has_other_health) {
            (true, _) => Heard::Change,
            (false, true) => Heard::Health,
            (false, false) => Heard::Alive,
        }
    }

    /// True if so many hellos are missing before this one that other nodes may have found this node dead meanwhile.
    pub(crate) fn is_after_gap(&self, hello: &Hello) -> bool {
        let is_next = !self.is_gone && !self.is_stale && self.incarnation == hello.incarnation;
        is_next && hello.sequence.saturating_sub(self.sequence) >= u64::from(self.timing.multiplier)
    }

    /// The silence begins now. The next hello shows whether the claims are the same.
    pub(crate) fn restart_silence(&mut self, awake: Duration) {
        (self.heard_at, self.is_stale) = (awake, true);
        (self.has_kernel, self.probes) = (false, KernelProbes::default());
    }

    /// After this time without a hello, it is silent.
    pub(crate) fn silence(&self) -> Duration {
        self.timing.silence()
    }

    /// When the probes to its kernel begin, if no hello comes.
    pub(crate) fn probes_begin(&self) -> Duration {
        self.heard_at + self.timing.suspicion()
    }

    /// The time since its last hello.
    pub(crate) fn silent(&self, awake: Duration) -> Duration {
        awake.saturating_sub(self.heard_at)
    }

    /// A host has answered for this address.
    pub(crate) fn hear_host(&mut self, address: IpAddr) {
        self.has_kernel |= self.addresses.contains(&address);
    }

    /// Probes the kernel of a silent node. Returns true if the node is dead from now on: it sends no hellos, its kernel does not answer,
    /// and another host does.
    pub(crate) fn find_gone(&mut self, awake: Duration, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) -> bool {
        let limit = if self.has_kernel { self.timing.tolerated_silence() } else { self.silence() };
        let addresses = self.addresses.iter().chain(gateways);
        let is_probed = awake >= self.probes_begin() && prober.probe_kernel(&mut self.probes, addresses);
        self.is_gone |= is_probed && self.silent(awake) >= limit;
        self.is_gone
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.is_gone
    }

    /// True if no hello has come for some time.
    pub(crate) fn is_silent(&self, awake: Duration) -> bool {
        self.is_gone || self.silent(awake) >= self.timing.suspicion()
    }

    /// True if its hellos have arrived without a pause since this time.
    pub(crate) fn is_heard_since(&self, since: Duration, awake: Duration) -> bool {
        !self.is_silent(awake) && self.resumed_at <= since
    }

    /// True if its speaker has said that it ends.
    pub(crate) fn has_left(&self) -> bool {
        self.has_left
    }

    /// True if the node can own vips.
    pub(crate) fn is_ready(&self) -> bool {
        !self.is_gone && self.hears
    }

    /// True if its last claims are not known completely. If a table changes all the time, its parts are never complete. Then the known claims
    /// count after some time, the old and the new ones.
    pub(crate) fn is_incomplete(&self, awake: Duration) -> bool {
        let limit = if self.table.was_complete() { PARTS_WITHIN } else { FIRST_PARTS_WITHIN };
        let is_late = |since: Duration| awake.saturating_sub(since) >= limit;
        self.is_ready() && (self.is_stale || self.incomplete_since.is_some_and(|since| !is_late(since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hello::Part;

    const ADDRESS: [u8; 4] = [192, 0, 2, 1];

    fn hello(incarnation: u64, sequence: u64, state: State) -> Hello {
        Hello {
            node: "n1".into(),
            interface: 2,
            incarnation,
            sequence,
            state,
            health: Health::default(),
            interval: Duration::from_millis(100),
            multiplier: 3,
            ipv4: Some(ADDRESS.into()),
            ipv6: None,
            part: Part { count: 1, ..Part::default() },
        }
    }

    fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn an_old_hello_counts_only_after_a_second_without_a_newer_one() {
        let mut member = Member::new(1);
        for (millis, incarnation, sequence, state, want) in [
            (0, 1, 5, State::Ready, Heard::Change),
            (0, 1, 6, State::Ready, Heard::Alive),
            (0, 1, 5, State::Leaving, Heard::Nothing),
            (0, 1, 7, State::Deaf, Heard::Change),
            // The next speaker of the node. Its first hello says nothing about its claims.
            (0, 2, 101, State::Starting, Heard::Alive),
            (900, 1, 8, State::Ready, Heard::Nothing),
            (900, 2, 102, State::Ready, Heard::Change),
            (1800, 2, 103, State::Leaving, Heard::Change),
            (1800, 1, 9, State::Ready, Heard::Nothing),
            // The clock of the node was set back.
            (2799, 3, 1, State::Ready, Heard::Nothing),
            (2800, 3, 2, State::Ready, Heard::Change),
        ] {
            let heard = member.hear(&hello(incarnation, sequence, state), Timing::default(), at(millis), true);
            assert_eq!(heard, want, "{incarnation} {sequence}");
        }
    }

    #[test]
    fn parts_that_never_come_prevent_failovers_for_a_limited_time() {
        let mut member = Member::new(1);
        let incomplete = |sequence| Hello {
            part: Part { count: 2, generation: sequence, ..Part::default() },
            ..hello(1, sequence.into(), State::Ready)
        };
        let ends = (1..100).find(|second| {
            member.hear(&incomplete(*second), Timing::default(), at(u64::from(*second) * 1000), true);
            !member.is_incomplete(at(u64::from(*second) * 1000))
        });
        assert_eq!(ends, Some(61), "a minute after the first hello");
    }

    /// When a silent node is found dead. `host` is when another host is heard, `kernel` when the node's kernel answers.
    fn gone_at(host: Option<u64>, kernel: Option<u64>) -> Option<u64> {
        let mut member = Member::new(1);
        member.hear(&hello(1, 1, State::Ready), Timing::default(), at(0), true);
        let mut prober = Prober::new(at(0));
        (0..5000).find(|now| {
            prober.set_time(at(*now));
            if host.is_some_and(|host| *now >= host) || Some(*now) == kernel {
                prober.hear_any();
            }
            if Some(*now) == kernel {
                member.hear_host(ADDRESS.into());
            }
            member.find_gone(at(*now), &BTreeSet::new(), &mut prober)
        })
    }

    #[test]
    fn a_node_is_dead_only_if_another_host_is_heard_and_its_kernel_is_not() {
        assert_eq!(gone_at(Some(0), None), Some(300));
        assert_eq!(gone_at(None, None), None, "the fault is at this node");
        assert_eq!(gone_at(Some(900), None), Some(960), "after three more probes");
        assert_eq!(gone_at(Some(0), Some(230)), Some(2100));
    }

    #[test]
    fn a_lan_without_other_hosts_gets_few_probes() {
        let mut member = Member::new(1);
        member.hear(&hello(1, 1, State::Ready), Timing::default(), at(0), true);
        let mut prober = Prober::new(at(0));
        let is_probed = |now: &u64| {
            prober.set_time(at(*now));
            member.find_gone(at(*now), &BTreeSet::new(), &mut prober);
            !prober.take_probes().is_empty()
        };
        let probes = (0..10_000).filter(is_probed).count();
        assert!((30..=42).contains(&probes), "{probes} in ten seconds");
    }
}
