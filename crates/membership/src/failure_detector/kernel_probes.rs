//! The probes for the kernel of a silent node: rule 3 of `docs/design/membership.md`.
//!
//! A missing answer counts only if this node has heard some host meanwhile. Otherwise its own link may be at fault.

use std::time::Duration;

use crate::failure_detector::hearing::Hearing;
use crate::prober::{Also, KERNEL_PROBE_INTERVAL, KernelTarget, Prober, Series};
use crate::timing::AwakeTime;

/// A frame of any host in this time after a series still shows that this node could hear an answer.
const LATE_ANSWER_WINDOW: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// The first probe of a series is due.
    #[default]
    Due,
    /// No host was heard since the series began.
    NothingHeard { series: Series, began: AwakeTime },
    /// Some host was heard, so the result of the series will count.
    HostHeard(Series),
    /// The kernel has answered, or has missed a whole series.
    Finished,
}

#[derive(Debug, Clone, Copy)]
enum Event {
    ProbeSent,
    /// A frame may have arrived, or time has passed.
    Checked,
    /// The wait for an answer to the last probe is over.
    WaitEnded {
        has_answered: bool,
    },
}

impl State {
    /// The next state. Only `HostHeard` leads to `Finished`, so a node that is cut off suspects no other node.
    ///
    /// `heard_at` is when the present silence of the LAN began, so `heard_at >= began` shows a frame since the first probe.
    fn after(self, event: Event, now: AwakeTime, heard_at: AwakeTime) -> Self {
        let with_probe = |series: Series| series.with_probe(now + KERNEL_PROBE_INTERVAL);
        match (self, event) {
            // A frame has arrived in this very step.
            (Self::Due, Event::ProbeSent) if heard_at >= now => Self::HostHeard(with_probe(Series::default())),
            (Self::Due, Event::ProbeSent) => Self::NothingHeard { series: with_probe(Series::default()), began: now },

            (Self::NothingHeard { series, began }, Event::ProbeSent) => {
                Self::NothingHeard { series: with_probe(series), began }
            }
            (Self::NothingHeard { series, began }, Event::Checked) if heard_at >= began => {
                if now <= series.next_at + LATE_ANSWER_WINDOW {
                    Self::HostHeard(series)
                } else if series.is_complete() {
                    // This node may have been cut off during the series, and hears hosts again.
                    Self::Due
                } else {
                    // The limit on the rate has delayed the next probe, which will open a new window.
                    self
                }
            }

            (Self::HostHeard(series), Event::ProbeSent) => Self::HostHeard(with_probe(series)),
            (Self::HostHeard(series), Event::WaitEnded { has_answered }) if has_answered || series.is_complete() => {
                Self::Finished
            }
            _ => self,
        }
    }

    fn series(self) -> Option<Series> {
        match self {
            Self::NothingHeard { series, .. } | Self::HostHeard(series) => Some(series),
            Self::Due | Self::Finished => None,
        }
    }
}

/// The probes since the last hello of one node. Both flags outlast a series.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct KernelProbes {
    state: State,
    /// True if a series has needed a second probe.
    pub(crate) was_repeated: bool,
    /// True if the first two probes of a series got no answer.
    pub(crate) has_lost_two: bool,
}

impl KernelProbes {
    /// Continues the probes. `has_answered` is true if the kernel has answered one of them.
    ///
    /// Returns true if the result can be trusted: the probes have finished, and this node is not cut off now.
    pub(crate) fn run(
        &mut self,
        target: KernelTarget<'_>,
        has_answered: bool,
        hearing: Hearing,
        prober: &mut Prober,
    ) -> bool {
        let now = prober.now();
        // This comes first, because a frame also counts during the wait, and only `HostHeard` can finish.
        let before = self.state;
        self.state = self.state.after(Event::Checked, now, hearing.heard_at());
        // A frame that makes a new series due counts for it, although the clock has moved on since it was read. Without a
        // gateway, a client's request may be the only frame for a second.
        let heard_at = if before != State::Due && self.state == State::Due { now } else { hearing.heard_at() };
        if let Some(series) = self.state.series() {
            if now < series.next_at {
                return false;
            }
            self.has_lost_two |= series.sent >= 2 && !has_answered;
            self.state = self.state.after(Event::WaitEnded { has_answered }, now, hearing.heard_at());
        }

        let needs_repeat = self.state.series().is_some_and(|series| !series.is_complete());
        // The answer of another host would show that this node is not cut off. The next hello of a living node comes too
        // late for that, because the speakers send their hellos together.
        let also = match self.state {
            State::NothingHeard { series, .. } if series.sent == 1 => Also::LivingNode,
            State::NothingHeard { .. } => Also::Gateways,
            State::Due | State::HostHeard(_) | State::Finished => Also::Nobody,
        };
        if (self.state == State::Due || needs_repeat) && prober.probe_node_within_limit(target, also) {
            self.was_repeated |= needs_repeat;
            self.state = self.state.after(Event::ProbeSent, now, heard_at);
        }

        self.state == State::Finished && !hearing.may_be_cut_off(now)
    }

    /// When the wait for an answer to the last probe ends.
    pub(crate) fn deadline(self) -> Option<AwakeTime> {
        self.state.series().map(|series| series.next_at)
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use ironlb_model::MacAddr;

    use super::*;
    use crate::prober::OtherHosts;

    #[test]
    fn watcher_that_hears_nothing_also_probes_a_living_node_and_then_the_gateway() {
        let [silent, living, gateway] = [1, 2, 3].map(|last| IpAddr::from([192, 0, 2, last]));
        for (has_node, has_gateway, second, third) in
            [(true, true, living, gateway), (true, false, living, living), (false, true, gateway, gateway)]
        {
            let gateways = has_gateway.then_some(gateway).into_iter().collect();
            let others = OtherHosts { gateways: &gateways, living_node: has_node.then_some((living, MacAddr([4; 6]))) };
            let target = KernelTarget { mac: MacAddr([2; 6]), addresses: &[silent], others };
            let (mut probes, mut prober) = (KernelProbes::default(), Prober::default());

            let probed = [200, 220, 240].map(|millis| {
                prober.set_time(AwakeTime::from_millis(millis));
                probes.run(target, false, Hearing::default(), &mut prober);
                prober.take_probes().into_keys().collect::<Vec<_>>()
            });

            assert_eq!(probed, [vec![silent], vec![silent, second], vec![silent, third]]);
        }
    }

    #[test]
    fn one_frame_of_a_client_lets_a_series_count_however_late_the_next_step_is() {
        let others = OtherHosts { gateways: &[].into(), living_node: None };
        let target = KernelTarget { mac: MacAddr([2; 6]), addresses: &[IpAddr::from([192, 0, 2, 1])], others };
        for delay in [0, 1, 30] {
            let (mut probes, mut prober, mut hearing) =
                (KernelProbes::default(), Prober::default(), Hearing::default());
            let mut step = |millis, hearing| {
                prober.set_time(AwakeTime::from_millis(millis));
                probes.run(target, false, hearing, &mut prober)
            };
            assert!((200..2000).all(|millis| !step(millis, hearing)), "no host was heard");

            hearing.hear(AwakeTime::from_millis(2000));

            assert_eq!((2000 + delay..3000).find(|millis| step(*millis, hearing)), Some(2060 + delay), "{delay} ms");
        }
    }

    #[test]
    fn only_an_answer_finishes_an_incomplete_series() {
        let at = AwakeTime::from_millis;
        let heard = State::Due.after(Event::ProbeSent, at(200), at(200));

        for (has_answered, wanted) in [(false, heard), (true, State::Finished)] {
            assert_eq!(heard.after(Event::WaitEnded { has_answered }, at(220), at(200)), wanted);
        }
    }

    #[test]
    fn a_late_frame_does_not_restart_an_incomplete_series() {
        let at = AwakeTime::from_millis;
        let waiting = State::Due.after(Event::ProbeSent, at(200), at(0));

        assert_eq!(waiting.after(Event::Checked, at(500), at(500)), waiting);
    }

    #[test]
    fn a_series_counts_only_if_a_host_was_heard_in_time() {
        let at = AwakeTime::from_millis;
        let series = Series { sent: 3, next_at: at(260) };
        let waiting = State::NothingHeard { series, began: at(200) };
        let rows = [
            ("before the series", at(199), waiting),
            ("during the series", at(250), State::Finished),
            ("at the end of the window", at(310), State::Finished),
            ("after the window", at(311), State::Due),
        ];

        for (name, heard_at, wanted) in rows {
            let now = heard_at.max(series.next_at);
            let checked = waiting.after(Event::Checked, now, heard_at);

            assert_eq!(checked.after(Event::WaitEnded { has_answered: false }, now, heard_at), wanted, "{name}");
        }
    }
}
