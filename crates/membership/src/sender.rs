//! The hellos of this speaker: when the next one is due, who gets it, and until when this node may answer.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use ironlb_model::{Health, LinkQuality, MacAddr, SplitMix64, Timestamp};

use crate::io::{Config, Link};
use crate::wire::hello::{HealthLevel, Hello, Part, State, health_level};
use crate::wire::observation::Observation;

/// The shortest time between two urgent hellos. Chosen: below the rate that a receiver takes for a flood.
const URGENT_HELLO_PAUSE: Duration = Duration::from_millis(3);

/// A triggered update is broadcast again after this time. Chosen: a refutation that was lost once still arrives in
/// time.
const UPDATE_REPEAT_DELAY: Duration = Duration::from_millis(25);

/// The replies to a request also serve the hellos in this time after it, in nanoseconds. A speaker that starts is
/// ready only in its second hello.
const REQUEST_WINDOW_NANOS: u64 = 50_000_000;

/// After a sign of lost hellos, a speaker keeps out of step for this long. In step, three intervals always exceed the
/// 260 ms before a suspicion, so two lost hellos would cause more false suspicions. Chosen: a link that loses a tenth
/// of its frames shows several such signs in this time.
const OUT_OF_STEP_FOR: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy)]
struct Sent {
    at: Timestamp,
    /// The end of the answers that this hello allows.
    valid_until: Timestamp,
    state: State,
}

/// Why a hello does not wait for its interval. Each value includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Urgency {
    #[default]
    None,
    /// A speaker has become a receiver of fast hellos.
    NewReceiver,
    /// A single broadcast is enough for a suspicion, because there are several witnesses.
    Suspicion,
    TriggeredUpdate,
    /// All speakers must reply.
    Request,
}

/// The values whose change triggers an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Published {
    state: State,
    generation: u32,
    health: HealthLevel,
    quality: LinkQuality,
    interface: u32,
    mac: Option<MacAddr>,
    ipv4: Option<Ipv4Addr>,
    ipv6: Option<Ipv6Addr>,
}

/// How to send the hello that is due.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivery {
    pub(crate) to_all: bool,
    /// True if the watchers and the watched speakers get the hello by unicast.
    pub(crate) is_fast: bool,
    pub(crate) is_request: bool,
}

/// What the caller adds to a hello.
#[derive(Debug)]
pub(crate) struct Content {
    pub(crate) state: State,
    pub(crate) is_request: bool,
    pub(crate) is_broadcast: bool,
    pub(crate) quality: LinkQuality,
    pub(crate) part: Part,
    pub(crate) observations: Vec<Observation>,
}

#[derive(Debug, Clone)]
pub(crate) struct Sender {
    config: Config,
    /// The sequence number of the last hello.
    sequence: u64,
    /// The sequence number of the last triggered update.
    state_version: u64,
    /// The sequence number of the last request to all speakers.
    request_sequence: u64,
    published: Option<Published>,
    urgency: Urgency,
    /// The last fast hello, and the one before it.
    last_fast: Option<Sent>,
    previous_fast: Option<Sent>,
    next_fast_at: Timestamp,
    repeat_at: Option<Timestamp>,
    paused_until: Timestamp,
    broadcast_at: Timestamp,
    out_of_step_until: Timestamp,
}

impl Sender {
    pub(crate) fn new(config: Config, now: Timestamp) -> Self {
        Self {
            sequence: (now + config.boot_time).as_nanos(),
            config,
            state_version: 0,
            request_sequence: 0,
            published: None,
            urgency: Urgency::None,
            last_fast: None,
            previous_fast: None,
            next_fast_at: now,
            repeat_at: None,
            paused_until: now,
            broadcast_at: now,
            out_of_step_until: now,
        }
    }

    /// The sequence number of the last hello.
    pub(crate) fn sequence(&self) -> u64 {
        self.sequence
    }

    /// True if a triggered update has followed the hello with this number. That refutes a suspicion which quotes it.
    pub(crate) fn has_updated_since(&self, sequence: u64) -> bool {
        sequence < self.state_version
    }

    /// The end of the answers that the last fast hello allows.
    pub(crate) fn valid_until(&self) -> Option<Timestamp> {
        self.last_fast.map(|sent| sent.valid_until)
    }

    /// True if the last fast hello said that this speaker leaves.
    pub(crate) fn has_said_leaving(&self) -> bool {
        self.last_fast.is_some_and(|sent| sent.state == State::Leaving)
    }

    /// Makes the next hello due at once, unless the urgency is `None`.
    pub(crate) fn hurry(&mut self, urgency: Urgency) {
        self.urgency = self.urgency.max(urgency);
    }

    /// Makes the next hello a triggered update if these values have changed. `generation` is that of the own table.
    pub(crate) fn trigger_update_if_changed(
        &mut self,
        now: Timestamp,
        state: State,
        generation: u32,
        link: &Link,
        quality: LinkQuality,
    ) {
        let Link { index, mac, ipv4, ipv6, .. } = *link;
        let health = health_level(health(now, link));
        let current = Published { state, generation, health, quality, interface: index, mac, ipv4, ipv6 };
        if self.published.replace(current) != Some(current) {
            self.hurry(Urgency::TriggeredUpdate);
        }
    }

    /// The state in the latest triggered update.
    pub(crate) fn published_state(&self) -> Option<State> {
        self.published.map(|published| published.state)
    }

    /// True if this speaker has asked all others for their claims since its hello with this number.
    pub(crate) fn has_requested_since(&self, sequence: u64) -> bool {
        sequence <= self.request_sequence.saturating_add(REQUEST_WINDOW_NANOS)
    }

    /// When the next hello is due. `has_new_part`: a part of the own table has not been broadcast yet.
    pub(crate) fn due(&self, has_new_part: bool) -> Timestamp {
        if has_new_part || self.urgency != Urgency::None {
            return self.paused_until;
        }
        self.repeat_at.map_or(self.next_fast_at, |at| at.min(self.next_fast_at))
    }

    /// Makes the next fast hello due if at least 7/8 of the interval have passed. A speaker that hears a hello is awake
    /// anyway, so the speakers of a LAN fall into step, and each one wakes once in an interval.
    pub(crate) fn hurry_if_nearly_due(&mut self, now: Timestamp) {
        let is_nearly_due = self.last_fast.is_some_and(|sent| now >= sent.at + self.config.timing.interval * 7 / 8);
        if is_nearly_due && now >= self.out_of_step_until {
            self.next_fast_at = self.next_fast_at.min(now);
        }
    }

    /// Hellos from or to this node were late. See [`OUT_OF_STEP_FOR`].
    pub(crate) fn note_late_hellos(&mut self, now: Timestamp) {
        self.out_of_step_until = now + OUT_OF_STEP_FOR;
    }

    /// Forgets the last hello if it no longer allows answers, and returns its age.
    pub(crate) fn take_expired(&mut self, now: Timestamp) -> Option<Duration> {
        let expired = self.last_fast.take_if(|sent| now >= sent.valid_until)?;
        Some(now.since(expired.at))
    }

    /// The last hello did not leave, so only the one before it allows answers.
    pub(crate) fn on_send_failure(&mut self) {
        self.last_fast = self.previous_fast;
    }

    /// Chooses the receivers of the hello that is due, and plans the next one. Call [`Sender::hello`] afterward.
    ///
    /// `period` is the time between two broadcasts without a triggered update.
    pub(crate) fn take_due(&mut self, now: Timestamp, state: State, has_new_part: bool, period: Duration) -> Delivery {
        let urgency = std::mem::take(&mut self.urgency);
        let is_repeat = self.repeat_at.take_if(|at| *at <= now).is_some();
        let is_periodic = self.period_number(now, period) != self.period_number(self.broadcast_at, period);
        let delivery = Delivery {
            to_all: urgency >= Urgency::Suspicion || has_new_part || is_repeat || is_periodic,
            is_fast: urgency != Urgency::None || now >= self.next_fast_at,
            is_request: urgency == Urgency::Request,
        };

        self.paused_until = now + URGENT_HELLO_PAUSE;
        if urgency >= Urgency::TriggeredUpdate {
            self.state_version = self.next_sequence(now);
            self.repeat_at = Some(now + UPDATE_REPEAT_DELAY);
        }
        if delivery.is_request {
            // A request is also a triggered update, so its sequence number was set above.
            self.request_sequence = self.state_version;
        }
        if delivery.to_all {
            self.broadcast_at = now;
        }
        if delivery.is_fast {
            self.previous_fast = self.last_fast;
            self.last_fast = Some(Sent { at: now, valid_until: now + self.config.timing.answer_lifetime(), state });
            self.next_fast_at = now + self.random_interval(now);
        }
        delivery
    }

    /// Makes a hello with the next sequence number.
    pub(crate) fn hello(&mut self, now: Timestamp, link: &Link, content: Content) -> Hello {
        self.sequence = self.next_sequence(now);
        Hello {
            node: self.config.node.clone(),
            interface: link.index,
            incarnation: self.config.incarnation,
            sequence: self.sequence,
            state_version: self.state_version,
            state: content.state,
            is_request: content.is_request,
            is_broadcast: content.is_broadcast,
            link: content.quality,
            health: health(now, link),
            interval: self.config.timing.interval,
            multiplier: self.config.timing.multiplier,
            mac: link.mac.unwrap_or(MacAddr::ZERO),
            ipv4: link.ipv4,
            ipv6: link.ipv6,
            part: content.part,
            observations: content.observations,
        }
    }

    fn next_sequence(&self, now: Timestamp) -> u64 {
        (now + self.config.boot_time).as_nanos().max(self.sequence.saturating_add(1))
    }

    /// The periods of each speaker begin at another time, so that a common start causes no regular bursts.
    fn period_number(&self, at: Timestamp, period: Duration) -> u128 {
        let offset = SplitMix64::new(self.config.incarnation).next_u64();
        (u128::from(at.as_nanos()) + u128::from(offset)) / period.as_nanos()
    }

    /// Between 9/10 of the interval and all of it, so that two speakers drift until one follows the other. The least
    /// value is above 7/8, because a follower sends a little later. Out of step, it is 3/4.
    fn random_interval(&self, now: Timestamp) -> Duration {
        let random = SplitMix64::new(self.config.incarnation ^ self.sequence).next_u64();
        let spread = if now < self.out_of_step_until { 250 } else { 100 };
        self.config.timing.interval * u32::try_from(1000 - spread + random % spread).unwrap_or_default() / 1000
    }
}

/// The health as receivers read it, in whole seconds.
fn health(now: Timestamp, link: &Link) -> Health {
    let stale_seconds = link.stale_since.map_or(0, |since| now.since(since).as_secs());
    Health { carrier: link.cluster_carrier, stale_for: Duration::from_secs(stale_seconds) }
}
