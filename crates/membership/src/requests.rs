//! Hellos to a single speaker: requests for its claims, and replies to its requests.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use crate::timing::{AwakeTime, OVERDUE_AFTER};
use crate::wire::observation::{MemberId, Observation, ObservationKind};

/// The wait before the first request, and between the first ones. Chosen: a hello on its way has arrived by then.
const SHORTEST_REQUEST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_REQUEST_PAUSE: Duration = Duration::from_secs(1);

/// The longest wait for a reply. Chosen: a speaker that pauses has either replied or been suspected by then.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The average time between two hellos. Chosen: below the rate that a receiver takes for a flood.
const UNICAST_INTERVAL: Duration = Duration::from_millis(2);

/// Hellos can be sent this much ahead of the average, so that the rate needs no timer of its own.
const UNICAST_BURST_TIME: Duration = Duration::from_millis(30);

/// Observations about further speakers cause no request, so that a host with the key cannot fill the memory.
const MAX_AWAITED: usize = 2_000;

/// Why this node wants a hello of a speaker. Of two needs, the first one here takes precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// The speaker may have claims that this node does not know. So this node claims nothing meanwhile.
    UnknownClaims,
    /// Its last hello has left a part missing, or a vip with two claims.
    NextHello,
}

#[derive(Debug, Clone, Copy)]
struct Awaited {
    speaker: Observation,
    need: Need,
    since: AwakeTime,
    /// The requests end at this time, unless another observation asks for them.
    until: AwakeTime,
    next_at: AwakeTime,
}

/// The next hello to a single speaker.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unicast {
    /// The receiver, and the sequence number to quote.
    pub(crate) to: Observation,
    pub(crate) is_request: bool,
    /// The index of the part of the own table.
    pub(crate) part: usize,
    /// The number of hellos after this one.
    further: usize,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Requests {
    awaited: BTreeMap<MemberId, Awaited>,
    outgoing: BTreeMap<MemberId, Unicast>,
    last_receiver: MemberId,
    /// When the hellos so far would have been sent at the average rate.
    busy_until: AwakeTime,
}

impl Requests {
    /// Sends requests to the speaker of this observation until a hello of it arrives.
    pub(crate) fn await_hello(&mut self, speaker: Observation, need: Need, now: AwakeTime) {
        let until = now + REPLY_TIMEOUT;
        if let Some(awaited) = self.awaited.get_mut(&speaker.member) {
            *awaited = Awaited { speaker, need: need.min(awaited.need), until, ..*awaited };
        } else if self.awaited.len() < MAX_AWAITED {
            let awaited = Awaited { speaker, need, since: now, until, next_at: now + SHORTEST_REQUEST_PAUSE };
            self.awaited.insert(speaker.member, awaited);
        }
    }

    pub(crate) fn stop_awaiting(&mut self, speaker: MemberId) {
        self.awaited.remove(&speaker);
    }

    /// Sends a single request.
    pub(crate) fn request(&mut self, to: Observation) {
        self.enqueue(to).is_request = true;
    }

    /// Sends all `parts` of the own table.
    pub(crate) fn reply(&mut self, to: Observation, parts: usize) {
        self.enqueue(to).further = parts.saturating_sub(1);
    }

    fn enqueue(&mut self, to: Observation) -> &mut Unicast {
        let to = Observation { kind: ObservationKind::Addressed, ..to };
        let unicast = self.outgoing.entry(to.member).or_insert(Unicast { to, is_request: false, part: 0, further: 0 });
        unicast.to = to;
        unicast
    }

    /// Repeats the requests that are due.
    pub(crate) fn repeat(&mut self, now: AwakeTime) {
        // An entry outlasts the next broadcasts, so that a speaker that never replies delays the claims only once.
        self.awaited.retain(|_, awaited| now < awaited.until + OVERDUE_AFTER);

        let mut due = Vec::new();
        for awaited in self.awaited.values_mut().filter(|awaited| (awaited.next_at..awaited.until).contains(&now)) {
            let waited = now.since(awaited.since);
            awaited.next_at = now + (waited / 10).clamp(SHORTEST_REQUEST_PAUSE, LONGEST_REQUEST_PAUSE);
            due.push(awaited.speaker);
        }
        for speaker in due {
            self.request(speaker);
        }
    }

    /// The hello to send now. The receivers take turns, so that a long table delays no other reply.
    pub(crate) fn take_unicast(&mut self, now: AwakeTime) -> Option<Unicast> {
        if self.busy_until > now + UNICAST_BURST_TIME {
            return None;
        }
        let after_last = self.outgoing.range((Bound::Excluded(self.last_receiver), Bound::Unbounded));
        let (&receiver, &unicast) = after_last.chain(&self.outgoing).next()?;
        self.last_receiver = receiver;
        self.busy_until = self.busy_until.max(now) + UNICAST_INTERVAL;

        if let Some(further) = unicast.further.checked_sub(1) {
            self.outgoing.insert(receiver, Unicast { is_request: false, part: unicast.part + 1, further, ..unicast });
        } else {
            self.outgoing.remove(&receiver);
        }
        Some(unicast)
    }

    /// True if this node must claim nothing, because a reply may show an owner.
    pub(crate) fn delays_claims(&self, now: AwakeTime) -> bool {
        self.awaited.values().any(|awaited| awaited.need == Need::UnknownClaims && now < awaited.since + REPLY_TIMEOUT)
    }

    pub(crate) fn is_idle(&self, now: AwakeTime) -> bool {
        self.outgoing.is_empty() && self.awaited.values().all(|awaited| now >= awaited.until)
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::MacAddr;

    use super::*;

    fn speaker(node: u64) -> Observation {
        Observation {
            kind: ObservationKind::Heard,
            member: MemberId { node, interface: 2 },
            mac: MacAddr([2; 6]),
            sequence: 1,
        }
    }

    #[test]
    fn a_flood_of_requests_gets_500_replies_a_second_and_each_sender_its_turn() {
        let mut requests = Requests::default();
        let mut replies: BTreeMap<u64, usize> = BTreeMap::new();
        for now in (0..1000).step_by(20).map(AwakeTime::from_millis) {
            (0..100).for_each(|node| requests.reply(speaker(node), 300));
            while let Some(unicast) = requests.take_unicast(now) {
                *replies.entry(unicast.to.member.node).or_default() += 1;
            }
        }
        assert_eq!(replies.len(), 100);
        assert!(replies.values().all(|count| (5..=6).contains(count)), "{replies:?}");
    }

    #[test]
    fn a_speaker_that_never_replies_delays_the_claims_once() {
        let mut requests = Requests::default();
        for second in 0..60 {
            let now = AwakeTime::from_secs(second);
            if second % 5 == 0 {
                requests.await_hello(speaker(1), Need::UnknownClaims, now);
            }
            requests.repeat(now);
            assert_eq!(requests.delays_claims(now), second < 3, "after {second} s");
        }
    }
}
