//! The hellos of this speaker: when the next one is due, and until when the last one allows this node to answer.

use std::time::Duration;

use ironlb_model::{Health, SplitMix64, Timestamp};

use crate::hello::{Hello, Part, State};
use crate::io::{Config, Link};
use crate::members::Members;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Sent {
    pub(crate) at: Timestamp,
    /// The end of the answers that this hello allows. It depends on the interval in the hello, and the interval can change afterwards.
    pub(crate) valid_until: Timestamp,
    pub(crate) state: State,
}

#[derive(Debug, Clone)]
pub(crate) struct Sender {
    config: Config,
    sequence: u64,
    /// The last hello, and the one before it.
    pub(crate) last: Option<Sent>,
    before: Option<Sent>,
    next_at: Timestamp,
}

impl Sender {
    pub(crate) fn new(config: Config, now: Timestamp) -> Self {
        // An earlier `Sender` may have sent hellos from this interface, and these must have lower numbers. None sends a hello each
        // nanosecond, so the current time is high enough.
        let sequence = (now + config.boot_time).as_nanos();
        Self { config, sequence, last: None, before: None, next_at: now }
    }

    /// When the next hello is due. An urgent hello waits only for the minimum interval between hellos.
    pub(crate) fn due(&self, is_urgent: bool, members: &Members) -> Timestamp {
        self.last.filter(|_| is_urgent).map_or(self.next_at, |last| self.next_at.min(last.at + members.pause()))
    }

    /// Makes the next hello urgent.
    pub(crate) fn hurry(&mut self, members: &Members) {
        self.next_at = self.due(true, members);
    }

    /// Forgets the last hello if it no longer allows answers, and returns its age.
    pub(crate) fn take_expired(&mut self, now: Timestamp) -> Option<Duration> {
        let expired = self.last.take_if(|sent| now >= sent.valid_until)?;
        Some(now.since(expired.at))
    }

    pub(crate) fn note_unsent(&mut self) {
        self.last = self.before;
    }

    /// The hello to send now.
    pub(crate) fn send(&mut self, now: Timestamp, state: State, part: Part, link: &Link, members: &Members) -> Hello {
        let timing = members.timing();
        self.sequence = self.sequence.wrapping_add(1);
        self.before = self.last.replace(Sent { at: now, valid_until: now + timing.fence(), state });
        // Between 3/4 of the interval and all of it, so that the hellos of the speakers do not come together.
        let random = SplitMix64::new(self.config.incarnation ^ self.sequence).next_u64();
        let spread = u32::try_from(random % 250).unwrap_or_default();
        self.next_at = now + members.pause().max(timing.interval * (750 + spread) / 1000);
        let stale_for = link.stale_since.map_or(Duration::ZERO, |since| now.since(since));
        Hello {
            node: self.config.node.clone(),
            interface: link.index,
            incarnation: self.config.incarnation,
            sequence: self.sequence,
            state,
            health: Health { carrier: link.cluster_carrier, stale_for },
            interval: timing.interval,
            multiplier: timing.multiplier,
            ipv4: link.ipv4,
            ipv6: link.ipv6,
            part,
        }
    }
}
