//! When another speaker is late, when this node suspects it, and when it is dead.
//!
//! This is rule 3 of `docs/design/membership.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::failure_detector::hearing::Hearing;
use crate::failure_detector::kernel_probes::KernelProbes;
use crate::prober::{KernelTarget, Prober};
use crate::timing::{AwakeTime, OVERDUE_AFTER, Timing};
use crate::wire::observation::{MemberId, ObservationKind};

/// The time in which a speaker can refute a suspicion. Chosen: the rest of the third interval after the probes.
const REFUTATION_TIME: Duration = Duration::from_millis(40);

/// The wait for a second witness. Chosen: time for three further watchers to suspect it, one after another.
const SECOND_WITNESS_TIMEOUT: Duration = Duration::from_secs(1);

/// The wait of a single witness after another node has heard the speaker. Chosen: that node may pause for 2 s.
const CONTRADICTION_LIFETIME: Duration = Duration::from_millis(2500);

/// Chosen: longer than a starved witness needs to repeat its suspicion.
const SUSPICION_LIFETIME: Duration = Duration::from_secs(3);

/// The limits of the back-off after a false suspicion. It grows only while no unicast hello arrives. Chosen: the
/// longest one outlasts the period of the broadcasts, so the suspicions end.
const SHORTEST_BACKOFF: Duration = Duration::from_secs(1);
const LONGEST_BACKOFF: Duration = Duration::from_secs(6);

/// The back-off ends when the hellos have been on time for this long. Chosen: a bad link loses some in this time.
const BACKOFF_ENDS_AFTER: Duration = Duration::from_secs(10);

/// After this silence, a single witness with a proven link no longer doubts itself. Chosen: a path that loses half of
/// its frames seldom loses eleven hellos in a row.
const PROVEN_WITNESS_DELAY: Duration = Duration::from_secs(1);

/// What this node knows about its own reliability as a single witness.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Confidence {
    /// True if a third speaker is alive, and could confirm a suspicion.
    pub(crate) expects_witness: bool,
    /// True if this node has recently lost frames of a living node.
    pub(crate) loses_frames: bool,
    /// True if probes show that its own link has not caused that.
    pub(crate) is_link_proven: bool,
    /// True if the last observations about this node say that its hellos arrive.
    pub(crate) is_heard: bool,
}

/// This node expects fast hellos of the speaker.
#[derive(Debug, Clone, Copy, Default)]
struct Watch {
    since: AwakeTime,
    probes: KernelProbes,
    suspected_at: Option<AwakeTime>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Liveness {
    /// The setting in the speaker's hellos.
    timing: Timing,
    own_timing: Timing,
    hello_at: AwakeTime,
    /// The last hello that came late.
    resumed_at: AwakeTime,
    /// The last hello, or the last observation that another node hears the speaker.
    sign_of_life_at: AwakeTime,
    /// From this time on, this node watches the speaker wherever it is in the hash ring.
    overdue_at: AwakeTime,
    /// True if the kernel of the node has answered since the last hello.
    has_kernel: bool,
    watch: Option<Watch>,
    /// The shortest silence before a suspicion. Each suspicion and each refutation is a broadcast.
    backoff: Duration,
    /// The last suspicion of each other node, by the hash of its name.
    suspicions: BTreeMap<u64, AwakeTime>,
    /// Since when there are two witnesses.
    confirmed_at: Option<AwakeTime>,
}

/// Inputs.
impl Liveness {
    /// Ends all suspicions and probes. `timing` is the setting in the hello, and `own_timing` that of this speaker.
    ///
    /// If this node had suspected the speaker, the suspicion was false, so the next one needs a longer silence.
    pub(crate) fn hear_hello(&mut self, now: AwakeTime, timing: Timing, own_timing: Timing) {
        let watch = self.watch.map(|watch| Watch { since: watch.since, ..Watch::default() });
        let resumed_at = if self.is_late(now) { now } else { self.resumed_at };
        let backoff = if self.is_suspected_locally() {
            (self.backoff * 2).clamp(SHORTEST_BACKOFF, LONGEST_BACKOFF)
        } else if now < resumed_at + BACKOFF_ENDS_AFTER {
            self.backoff
        } else {
            Duration::ZERO
        };

        *self = Self { timing, own_timing, hello_at: now, resumed_at, backoff, watch, ..Self::default() };
        self.hear_sign_of_life(now);
    }

    /// The last hello came by unicast, so fast hellos can arrive, and the back-off need not outlast the broadcasts.
    pub(crate) fn hear_unicast(&mut self) {
        self.backoff = self.backoff.min(SHORTEST_BACKOFF);
    }

    pub(crate) fn hear_sign_of_life(&mut self, now: AwakeTime) {
        self.sign_of_life_at = now;
        self.overdue_at = now + OVERDUE_AFTER;
    }

    /// Makes this node watch the speaker from this time on, unless a sign of life comes first.
    pub(crate) fn expect_hello_by(&mut self, at: AwakeTime) {
        self.overdue_at = at;
    }

    /// The node is running, although its speaker may not be.
    pub(crate) fn note_running_node(&mut self) {
        self.has_kernel = true;
    }

    pub(crate) fn hear_suspicion(&mut self, now: AwakeTime, witness: MemberId) {
        self.suspicions.insert(witness.node, now);
    }

    pub(crate) fn withdraw_suspicion(&mut self, witness: MemberId) {
        self.suspicions.remove(&witness.node);
    }

    /// Counts the silence from now on.
    pub(crate) fn start_watching(&mut self, now: AwakeTime) {
        self.watch = Some(Watch { since: now, ..Watch::default() });
        self.has_kernel = false;
    }

    pub(crate) fn stop_watching(&mut self) {
        self.watch = None;
    }

    /// Probes the kernel of a late node. Returns true if this node suspects the speaker from now on.
    pub(crate) fn probe(
        &mut self,
        now: AwakeTime,
        target: KernelTarget<'_>,
        hearing: Hearing,
        prober: &mut Prober,
    ) -> bool {
        if !self.is_late(now) {
            return false;
        }
        let suspect_at = self.suspect_at();
        let Some(watch) = &mut self.watch else { return false };
        let is_probed = watch.probes.run(target, self.has_kernel, hearing, prober);
        if !is_probed || now < suspect_at || watch.suspected_at.is_some() {
            return false;
        }
        watch.suspected_at = Some(now);
        true
    }

    /// Forgets old suspicions, and counts the witnesses that remain.
    pub(crate) fn count_witnesses(&mut self, now: AwakeTime) {
        self.suspicions.retain(|_, at| now < *at + SUSPICION_LIFETIME);
        if self.witnesses() >= 2 {
            self.confirmed_at.get_or_insert(now);
        } else {
            self.confirmed_at = None;
        }
    }
}

/// State.
impl Liveness {
    /// True if two witnesses suspect the speaker and it has not refuted that in time, or if this node has waited long
    /// enough as the only witness.
    pub(crate) fn is_dead(&self, now: AwakeTime, confidence: Confidence) -> bool {
        if self.has_recent_hello(now) {
            return false;
        }
        let is_confirmed = self.confirmed_at.is_some_and(|at| now >= at + REFUTATION_TIME);
        is_confirmed || self.is_dead_for_single_witness(now, confidence)
    }

    /// A single witness cannot know whether the speaker is dead or its own link is bad. So it waits while it has a reason
    /// to doubt itself (`docs/design/membership.md`, "A single witness").
    fn is_dead_for_single_witness(&self, now: AwakeTime, confidence: Confidence) -> bool {
        let Some(suspected_at) = self.suspected_at() else { return false };

        // Another node has heard the speaker since the suspicion.
        if self.sign_of_life_at > suspected_at && now < self.sign_of_life_at + CONTRADICTION_LIFETIME {
            return false;
        }
        // Other nodes send no fast hellos to a node that they do not hear. Only their broadcasts show that they live.
        if !confidence.is_heard && now < self.sign_of_life_at + OVERDUE_AFTER {
            return false;
        }
        // The hellos may be among the lost frames, unless the own link works and the silence is too long for chance.
        let is_loss_ruled_out = confidence.is_link_proven && now >= self.hello_at + PROVEN_WITNESS_DELAY;
        if confidence.loses_frames && !is_loss_ruled_out {
            return false;
        }

        // A third speaker gets time to become the second witness. Without one, only a refutation can still come.
        let wait = if confidence.expects_witness { SECOND_WITNESS_TIMEOUT } else { REFUTATION_TIME };
        now >= suspected_at + wait
    }

    /// The next step of a failover. Longer waits need no deadline, because each own hello causes a call.
    pub(crate) fn deadline(&self, now: AwakeTime) -> Option<AwakeTime> {
        let of_watch = self.watch.into_iter().flat_map(|_| [self.late_at(), self.suspect_at()]);
        let next_probe = self.watch.and_then(|watch| watch.probes.deadline());
        let refutations = self.suspected_at().into_iter().chain(self.confirmed_at).map(|at| at + REFUTATION_TIME);
        of_watch.chain(next_probe).chain(refutations).filter(|at| *at > now).min()
    }

    /// What this node says about the speaker while it watches it.
    pub(crate) fn observation_kind(&self, now: AwakeTime) -> ObservationKind {
        if self.is_suspected_locally() {
            ObservationKind::Missing
        } else if now < self.hello_at + self.timing.late_after().min(self.own_timing.late_after()) {
            // The own setting is a limit, so that a false timeout does not become a long series of signs of life.
            ObservationKind::Heard
        } else {
            ObservationKind::Late
        }
    }

    /// True if this node watches the speaker, and misses its hellos.
    pub(crate) fn is_late(&self, now: AwakeTime) -> bool {
        self.watch.is_some() && now >= self.late_at()
    }

    /// True if no hello was late for this long. It does not look at the hello that is due now.
    pub(crate) fn was_on_time_for(&self, length: Duration, now: AwakeTime) -> bool {
        now >= self.resumed_at + length
    }

    /// True if there was no sign of life for so long that this node must watch the speaker itself.
    pub(crate) fn is_overdue(&self, now: AwakeTime) -> bool {
        now >= self.overdue_at
    }

    /// True if the kernel of the node has answered since the last hello.
    pub(crate) fn has_kernel_answered(&self) -> bool {
        self.has_kernel
    }

    pub(crate) fn last_hello_at(&self) -> AwakeTime {
        self.hello_at
    }

    /// True if this node suspects the speaker.
    pub(crate) fn is_suspected_locally(&self) -> bool {
        self.suspected_at().is_some()
    }

    /// True if some node suspects the speaker, and this node does not know better.
    pub(crate) fn is_suspected(&self, now: AwakeTime) -> bool {
        self.witnesses() > 0 && !self.has_recent_hello(now)
    }

    /// True if the suspicion of this node has found no second witness in time.
    pub(crate) fn is_missed_only_here(&self, now: AwakeTime) -> bool {
        self.suspected_at().is_some_and(|at| now >= at + SECOND_WITNESS_TIMEOUT)
    }

    /// True if hellos and a probe got lost, provided that the node is alive.
    pub(crate) fn has_lost_frames(&self) -> bool {
        self.watch.is_some_and(|watch| watch.probes.was_repeated)
    }

    /// True if the hellos are late, and two probes in a row got no answer. Chosen: a good link can lose one, and
    /// even a link with 30 % loss seldom loses three.
    pub(crate) fn has_missed_two_probes(&self) -> bool {
        self.watch.is_some_and(|watch| watch.probes.has_lost_two)
    }

    pub(crate) fn witnesses(&self) -> usize {
        self.suspicions.len() + usize::from(self.is_suspected_locally())
    }

    /// After this time without a hello, the speaker is silent.
    pub(crate) fn silence_timeout(&self) -> Duration {
        self.timing.silence_timeout()
    }

    pub(crate) fn has_recent_hello(&self, now: AwakeTime) -> bool {
        now < self.hello_at + self.timing.late_after()
    }

    fn suspected_at(&self) -> Option<AwakeTime> {
        self.watch?.suspected_at
    }

    fn late_at(&self) -> AwakeTime {
        self.end_of(Timing::late_after)
    }

    /// When this node suspects the speaker if no hello arrives. A speaker whose kernel answers has time to restart.
    fn suspect_at(&self) -> AwakeTime {
        let usual = if self.has_kernel {
            self.end_of(Timing::tolerated_silence)
        } else {
            self.end_of(Timing::silence_timeout) - REFUTATION_TIME
        };
        usual.max(self.hello_at + self.backoff)
    }

    /// When a wait ends that began with the last hello, or with the watch.
    fn end_of(&self, wait: fn(Timing) -> Duration) -> AwakeTime {
        let watched_since = self.watch.map_or(AwakeTime::ZERO, |watch| watch.since);
        // The own setting applies to a new watch, so that a false timeout in a hello cannot count twice.
        (self.hello_at + wait(self.timing)).max(watched_since + wait(self.own_timing))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ironlb_model::MacAddr;

    use super::*;

    /// What follows the last hello of a watched node. Times are in milliseconds.
    #[derive(Clone, Copy)]
    struct Case {
        host_heard_from: Option<u64>,
        kernel_answers_at: Option<u64>,
        second_suspicion_at: Option<u64>,
        heard_by_other_at: Option<u64>,
        confidence: Confidence,
    }

    const SURE: Confidence =
        Confidence { expects_witness: false, loses_frames: false, is_link_proven: false, is_heard: true };
    const TWO_NODES: Case = Case {
        host_heard_from: Some(0),
        kernel_answers_at: None,
        second_suspicion_at: None,
        heard_by_other_at: None,
        confidence: SURE,
    };
    const THREE_NODES: Case = Case { confidence: Confidence { expects_witness: true, ..SURE }, ..TWO_NODES };

    struct Outcome {
        /// `None` if the node is not found dead within 20 s.
        dead_at: Option<u64>,
        probes: usize,
    }

    fn run(case: Case) -> Outcome {
        let target = KernelTarget {
            mac: MacAddr([2; 6]),
            addresses: &[[192, 0, 2, 1].into()],
            others: crate::prober::OtherHosts { gateways: &BTreeSet::new(), living_node: None },
        };
        let mut prober = Prober::default();
        let mut hearing = Hearing::default();
        let mut liveness = Liveness::default();
        liveness.start_watching(AwakeTime::ZERO);

        let mut probes = 0;
        for millis in 0..20_000 {
            let now = AwakeTime::from_millis(millis);
            prober.set_time(now);
            if case.host_heard_from.is_some_and(|from| millis >= from) {
                hearing.hear(now);
            }
            liveness.has_kernel |= case.kernel_answers_at == Some(millis);
            if case.second_suspicion_at == Some(millis) {
                liveness.hear_suspicion(now, MemberId::default());
            }
            if case.heard_by_other_at == Some(millis) {
                liveness.hear_sign_of_life(now);
            }

            liveness.probe(now, target, hearing, &mut prober);
            probes += prober.take_probes().len();
            liveness.count_witnesses(now);
            if liveness.is_dead(now, case.confidence) {
                return Outcome { dead_at: Some(millis), probes };
            }
        }
        Outcome { dead_at: None, probes }
    }

    #[test]
    fn a_silent_node_is_dead_after_the_documented_time() {
        struct Row {
            name: &'static str,
            case: Case,
            dead_at: Option<u64>,
            probes: usize,
        }
        let lossy = Case { confidence: Confidence { loses_frames: true, ..SURE }, ..TWO_NODES };
        let unheard = Case { confidence: Confidence { is_heard: false, ..SURE }, ..TWO_NODES };
        let rows = [
            Row { name: "two nodes", case: TWO_NODES, dead_at: Some(300), probes: 3 },
            Row {
                name: "no host is heard",
                case: Case { host_heard_from: None, ..TWO_NODES },
                dead_at: None,
                probes: 3,
            },
            Row {
                name: "a host is heard later",
                case: Case { host_heard_from: Some(500), ..TWO_NODES },
                dead_at: Some(600),
                probes: 6,
            },
            Row {
                name: "the kernel answers",
                case: Case { kernel_answers_at: Some(201), ..TWO_NODES },
                dead_at: Some(2140),
                probes: 1,
            },
            Row {
                name: "two witnesses",
                case: Case { second_suspicion_at: Some(262), ..THREE_NODES },
                dead_at: Some(302),
                probes: 3,
            },
            Row { name: "the third node says nothing", case: THREE_NODES, dead_at: Some(1260), probes: 3 },
            Row {
                name: "the third node hears it",
                case: Case { heard_by_other_at: Some(1000), ..THREE_NODES },
                dead_at: Some(3500),
                probes: 3,
            },
            Row { name: "this node loses frames", case: lossy, dead_at: None, probes: 3 },
            Row {
                name: "its link is proven",
                case: Case { confidence: Confidence { is_link_proven: true, ..lossy.confidence }, ..lossy },
                dead_at: Some(1000),
                probes: 3,
            },
            Row {
                name: "a lossy node and two witnesses",
                case: Case { second_suspicion_at: Some(260), ..lossy },
                dead_at: Some(300),
                probes: 3,
            },
            Row { name: "no node hears this one", case: unheard, dead_at: Some(11_000), probes: 3 },
        ];

        for Row { name, case, dead_at, probes } in rows {
            let outcome = run(case);

            assert_eq!(outcome.dead_at, dead_at, "{name}");
            assert_eq!(outcome.probes, probes, "{name}");
        }
    }
}
