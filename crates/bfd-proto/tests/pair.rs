//! Two sessions with a virtual clock, and a line between them that loses and delays packets.

use std::assert_matches;
use std::collections::BTreeMap;
use std::num::NonZeroU8;
use std::time::Duration;

use ironlb_bfd_proto::packet::Packet;
use ironlb_bfd_proto::{Config, Discriminator, DropReason, Input, Interval, Output, Session, State, StateChangeCause};
use ironlb_model::Timestamp;
use proptest::prelude::*;

const MILLISECOND: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, Copy, PartialEq)]
struct Change {
    at: Timestamp,
    end: usize,
    to: State,
    cause: StateChangeCause,
}

struct Pair {
    ends: [Session; 2],
    now: Timestamp,
    /// Packets on the line: arrival time and sequence number, then the receiving end and the payload.
    line: BTreeMap<(Timestamp, u64), (usize, Vec<u8>)>,
    count: u64,
    delay: Duration,
    /// True if the packet with this number to this end is lost.
    loses: Box<dyn FnMut(u64, usize) -> bool>,
    changes: Vec<Change>,
    sent: Vec<(Timestamp, usize, Packet)>,
}

impl Pair {
    fn new(configs: [Config; 2], seed: u64, loses: impl FnMut(u64, usize) -> bool + 'static) -> Self {
        let now = Timestamp::from_millis(1000);
        let [first, second] = configs;
        let number = |of| Discriminator::new(of).unwrap();
        let ends = [Session::new(now, number(10), first, seed), Session::new(now, number(20), second, seed ^ 0xabcd)];
        let mut pair = Self {
            ends,
            now,
            line: BTreeMap::new(),
            count: 0,
            delay: MILLISECOND,
            loses: Box::new(loses),
            changes: Vec::new(),
            sent: Vec::new(),
        };
        pair.drain();
        pair
    }

    fn drain(&mut self) {
        for end in 0..2 {
            while let Some(output) = self.ends[end].poll_output() {
                match output {
                    Output::Send(bytes) => {
                        self.count += 1;
                        self.sent.push((self.now, end, Packet::decode(&bytes).unwrap()));
                        if !(self.loses)(self.count, 1 - end) {
                            let arrival = (self.now + self.delay, self.count);
                            self.line.insert(arrival, (1 - end, bytes.to_vec()));
                        }
                    }
                    Output::Changed { to, cause, .. } => {
                        self.changes.push(Change { at: self.now, end, to, cause });
                    }
                    Output::PollEnded => {}
                    // An end in AdminDown drops all packets. A restarted end drops packets that still have its old
                    // discriminator.
                    Output::Dropped(reason) => {
                        assert_matches!(reason, DropReason::AdminDown | DropReason::UnknownDiscriminator, "{reason:?}");
                    }
                }
            }
        }
    }

    fn input(&mut self, end: usize, input: Input<'_>) {
        self.ends[end].handle_input(self.now, input);
        self.drain();
    }

    fn run(&mut self, length: Duration) {
        let until = self.now + length;
        loop {
            let arrival = self.line.first_key_value().map(|((at, _), _)| *at);
            let due = self.ends.iter().filter_map(Session::poll_timeout).min();
            let Some(next) = arrival.into_iter().chain(due).min().filter(|at| *at <= until) else { break };
            self.now = self.now.max(next);
            // Arrived packets are passed before the Detection Time is checked.
            while let Some(entry) = self.line.first_entry().filter(|entry| entry.key().0 <= self.now) {
                let (end, payload) = entry.remove();
                self.ends[end].handle_input(self.now, Input::Datagram { payload: &payload, ttl: 255 });
                self.drain();
            }
            for end in 0..2 {
                if self.ends[end].poll_timeout().is_some_and(|at| at <= self.now) {
                    self.ends[end].handle_timeout(self.now);
                }
            }
            self.drain();
        }
        self.now = until;
    }

    fn states(&self) -> [State; 2] {
        [self.ends[0].state(), self.ends[1].state()]
    }

    fn bring_up(&mut self) {
        let begin = self.now;
        while self.states() != [State::Up; 2] {
            self.run(10 * MILLISECOND);
            assert!(self.now.since(begin) < Duration::from_secs(20), "not up: {:?} {:?}", self.states(), self.changes);
        }
    }

    fn downs(&self) -> Vec<Change> {
        self.changes.iter().copied().filter(|change| matches!(change.to, State::Down | State::AdminDown)).collect()
    }
}

struct Timers {
    tx_ms: u32,
    rx_ms: u32,
    detect_mult: u8,
}

const FAST: Timers = Timers { tx_ms: 50, rx_ms: 50, detect_mult: 3 };

fn config(Timers { tx_ms, rx_ms, detect_mult }: Timers) -> Config {
    let interval = |millis| Interval::from_millis(millis).unwrap();
    let config = Config::single_hop(interval(tx_ms), NonZeroU8::new(detect_mult).unwrap());
    Config { required_min_rx: interval(rx_ms), ..config }
}

fn any_config() -> impl Strategy<Value = Config> {
    let millis = || prop_oneof![Just(10_u32), Just(50), Just(100), Just(300), Just(1000), 10..2000_u32];
    (millis(), millis(), 1..6_u8).prop_map(|(tx_ms, rx_ms, detect_mult)| config(Timers { tx_ms, rx_ms, detect_mult }))
}

/// How long a test waits for the session to go down.
#[derive(Clone, Copy, PartialEq)]
enum Limit {
    DetectionTime,
    /// Wrong on purpose.
    HalfOfDetectionTime,
}

/// All packets to end 0 are lost. End 0 must detect this within the Detection Time, and not much earlier.
fn check_silence(configs: [Config; 2], seed: u64, limit: Limit) -> Result<(), TestCaseError> {
    let cut = std::rc::Rc::new(std::cell::Cell::new(false));
    let line = cut.clone();
    let mut pair = Pair::new(configs, seed, move |_, to| line.get() && to == 0);
    pair.bring_up();
    pair.run(Duration::from_secs(20));
    prop_assert!(pair.downs().is_empty(), "flapped without loss: {:?}", pair.changes);
    let promised = pair.ends[0].detection_time().unwrap_or_default();
    let before = pair.changes.len();
    cut.set(true);
    let silent_from = pair.now;
    pair.run(if limit == Limit::HalfOfDetectionTime { promised / 2 } else { promised } + 2 * MILLISECOND);
    let down = pair.changes.get(before..).unwrap_or_default().iter().find(|change| change.end == 0);
    let took = down.map(|change| change.at.since(silent_from));
    prop_assert!(took.is_some_and(|took| took <= promised + MILLISECOND), "{took:?} of {promised:?}");
    prop_assert_eq!(down.map(|change| change.cause), Some(StateChangeCause::DetectionTimeExpired));
    // The session must not go down before `detect_mult - 1` packets are missing.
    let mult = pair.ends[1].config().detect_mult.get();
    let least = promised * 3 / 4 * u32::from(mult - 1) / u32::from(mult);
    prop_assert!(
        took.is_some_and(|took| took + 2 * MILLISECOND >= least.saturating_sub(promised / 4)),
        "{took:?} {promised:?}"
    );
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn lossless_session_stays_up_and_detects_silence_in_time(
        first in any_config(), second in any_config(), seed in any::<u64>()
    ) {
        check_silence([first, second], seed, Limit::DetectionTime)?;
    }

    #[test]
    fn both_ends_agree_on_the_intervals(first in any_config(), second in any_config(), seed in any::<u64>()) {
        let mut pair = Pair::new([first.clone(), second.clone()], seed, |_, _| false);
        pair.bring_up();
        pair.run(Duration::from_secs(20));
        let negotiated = |from: &Config, to: &Config| from.desired_min_tx.max(to.required_min_rx).as_duration();
        for (end, from, to) in [(0, &first, &second), (1, &second, &first)] {
            prop_assert_eq!(pair.ends[end].transmit_interval(), Some(negotiated(from, to)));
            prop_assert_eq!(pair.ends[1 - end].detection_time(), Some(negotiated(from, to) * from.detect_mult.get().into()));
            prop_assert!(!pair.ends[end].is_polling());
        }
    }

    #[test]
    fn intervals_change_without_a_flap(
        configs in proptest::collection::vec((any_config(), 0..2_usize, 0..3000_u64), 1..8), seed in any::<u64>()
    ) {
        let mut pair = Pair::new([config(FAST), config(FAST)], seed, |_, _| false);
        pair.bring_up();

        for (changed, end, wait) in &configs {
            pair.input(*end, Input::Configure(changed.clone()));
            pair.run(Duration::from_millis(*wait));
        }
        pair.run(Duration::from_secs(30));

        prop_assert!(pair.downs().is_empty(), "{:?}", pair.changes);
        for end in 0..2 {
            let wanted = pair.ends[end].config().desired_min_tx.max(pair.ends[1 - end].config().required_min_rx);
            prop_assert_eq!(pair.ends[end].transmit_interval(), Some(wanted.as_duration()));
            prop_assert!(!pair.ends[end].is_polling());
        }
    }

    #[test]
    fn lossy_session_goes_down_only_for_silence_or_neighbor_down(
        percent in 0..60_u64, seed in any::<u64>()
    ) {
        let mut state = seed | 1;
        let loses = move |_: u64, _: usize| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % 100 < percent
        };
        let mut pair = Pair::new([config(FAST), config(Timers { tx_ms: 100, rx_ms: 20, detect_mult: 4 })], seed, loses);

        pair.run(Duration::from_secs(60));

        let was_up = |end| pair.changes.iter().any(|change| change.end == end && change.to == State::Up);
        prop_assert!(percent > 40 || (was_up(0) && was_up(1)), "{:?}", pair.states());
        for down in pair.downs() {
            prop_assert!(matches!(down.cause, StateChangeCause::DetectionTimeExpired | StateChangeCause::NeighborDown));
        }
    }
}

#[test]
fn silence_check_detects_a_wrong_limit() {
    let seed = 5;

    assert!(check_silence([config(FAST), config(FAST)], seed, Limit::HalfOfDetectionTime).is_err());
}

#[test]
fn session_survives_fewer_lost_packets_than_the_multiplier() {
    // Two of three packets are lost. Packets follow each other after 75 to 100 % of 50 ms, so three gaps fit into
    // 150 ms.
    let mut pair = Pair::new([config(FAST), config(FAST)], 9, |_, _| false);
    pair.bring_up();
    pair.run(Duration::from_secs(1));

    let mut towards = [0_u64; 2];
    pair.loses = Box::new(move |_, to| {
        towards[to] += 1;
        towards[to] % 3 != 0
    });
    pair.run(Duration::from_secs(60));

    assert!(pair.downs().is_empty(), "{:?}", pair.changes);
}

#[test]
fn session_comes_up_at_once_and_then_sends_fast() {
    for seed in 0..50 {
        let mut pair = Pair::new([config(FAST), config(FAST)], seed, |_, _| false);
        pair.bring_up();
        assert!(pair.now.since(Timestamp::from_millis(1000)) <= 20 * MILLISECOND, "both ends send at once");
        let second = pair.now + Duration::from_secs(1);
        pair.run(Duration::from_secs(1));
        let recent =
            pair.sent.iter().filter(|(at, end, packet)| *end == 0 && *at <= second && !packet.is_final).count();
        assert!(recent >= 19, "{recent}");
    }
}

#[test]
fn admin_down_reaches_the_peer_as_admin_down() {
    let mut pair = Pair::new([config(FAST), config(FAST)], 1, |_, _| false);
    pair.bring_up();
    pair.run(Duration::from_secs(1));

    pair.input(0, Input::Disable);
    pair.run(Duration::from_secs(10));

    assert_eq!(pair.states(), [State::AdminDown, State::Down]);
    let causes: Vec<StateChangeCause> = pair.downs().iter().map(|change| change.cause).collect();
    assert_eq!(causes, [StateChangeCause::Disabled, StateChangeCause::NeighborAdminDown]);
}

#[test]
fn restarted_end_is_up_again_within_two_seconds() {
    for seed in 0..50 {
        let mut pair = Pair::new([config(FAST), config(FAST)], seed, |_, _| false);
        pair.bring_up();
        pair.run(Duration::from_secs(5));

        let now = pair.now;
        pair.ends[1] = Session::new(now, Discriminator::new(77).unwrap(), config(FAST), seed);
        pair.drain();
        pair.run(Duration::from_secs(2));

        assert_eq!(pair.states(), [State::Up; 2], "seed {seed}: {:?}", pair.changes);
        assert_eq!(pair.ends[0].remote().discriminator, Discriminator::new(77));
    }
}
