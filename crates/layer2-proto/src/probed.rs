//! Which frames a socket for the answers to probes needs on a busy LAN.
//!
//! Nodes that announce thousands of vips fill the receive buffer, although none of them floods. An address whose answers
//! are lost looks unused. So the kernel must then pass the frames about the probed addresses, and a sample of the
//! others. The sample shows that this node still hears hosts, and whether the LAN is still busy.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::Timestamp;

/// A LAN is busy after this many other frames in a [`PERIOD`]. Chosen: a fifth of the receive buffer, and less than one
/// announcing node sends.
const BUSY: u32 = 100;
const PERIOD: Duration = Duration::from_millis(250);

/// Chosen: several periods, because the sample is random.
const BUSY_HOLD_TIME: Duration = Duration::from_secs(1);

/// A jump of classic BPF skips at most 255 instructions. A node probes 100 new vips at once.
const MAX_ADDRESSES: usize = 250;

/// The addresses that were probed last, and the rate of the frames about others.
#[derive(Debug, Clone, Default)]
pub struct Probed {
    /// The oldest probe comes first.
    addresses: VecDeque<IpAddr>,
    others: u32,
    period_ends: Timestamp,
    busy_until: Option<Timestamp>,
    has_changed: bool,
}

impl Probed {
    /// On a busy LAN, the kernel passes one of this number of other frames.
    ///
    /// A power of two. Chosen: a speaker can read the sample of 20 announcing nodes.
    pub const SAMPLE: u32 = 32;

    /// Notes a probe. The filter must have the address before the probe is sent.
    pub fn add(&mut self, address: IpAddr) {
        self.has_changed |= self.busy_until.is_some() && !self.addresses.contains(&address);
        self.addresses.retain(|known| *known != address);
        self.addresses.push_back(address);
        if self.addresses.len() > MAX_ADDRESSES {
            self.addresses.pop_front();
        }
    }

    /// Counts a received frame. `claimed` is the address that its sender says it has.
    pub fn count(&mut self, now: Timestamp, claimed: Option<IpAddr>) {
        if claimed.is_some_and(|address| self.addresses.contains(&address)) {
            return;
        }
        if now >= self.period_ends {
            self.others = 0;
            self.period_ends = now + PERIOD;
        }

        let is_sampled = self.busy_until.is_some();
        self.others = self.others.saturating_add(if is_sampled { Self::SAMPLE } else { 1 });
        if self.others >= BUSY {
            self.has_changed |= !is_sampled;
            self.busy_until = Some(now + BUSY_HOLD_TIME);
        }
    }

    /// True if [`Probed::preferred`] has changed since the last call.
    pub fn poll_change(&mut self, now: Timestamp) -> bool {
        self.has_changed |= self.busy_until.take_if(|until| *until <= now).is_some();
        std::mem::take(&mut self.has_changed)
    }

    /// At most 250 addresses whose frames must all pass. Empty if the LAN is not busy, so that no frame is dropped.
    #[must_use]
    pub fn preferred(&self) -> Vec<IpAddr> {
        if self.busy_until.is_some() { self.addresses.iter().copied().collect() } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(n: u32) -> IpAddr {
        n.to_be_bytes().into()
    }

    #[test]
    fn other_frames_are_sampled_only_while_there_are_many() {
        struct Row {
            name: &'static str,
            millis: u64,
            claimed: u32,
            frames: u32,
            has_changed: bool,
            is_busy: bool,
        }
        let mut probed = Probed::default();
        probed.add(address(1));
        let rows = [
            Row { name: "many answers", millis: 0, claimed: 1, frames: 500, has_changed: false, is_busy: false },
            Row { name: "an ordinary LAN", millis: 100, claimed: 2, frames: 60, has_changed: false, is_busy: false },
            Row { name: "its next period", millis: 400, claimed: 2, frames: 60, has_changed: false, is_busy: false },
            Row { name: "announcements", millis: 500, claimed: 2, frames: 60, has_changed: true, is_busy: true },
            Row { name: "their sample", millis: 1400, claimed: 2, frames: 10, has_changed: false, is_busy: true },
            Row {
                name: "the sample of an ordinary LAN",
                millis: 2300,
                claimed: 2,
                frames: 2,
                has_changed: false,
                is_busy: true,
            },
            Row { name: "silence", millis: 2400, claimed: 2, frames: 0, has_changed: true, is_busy: false },
        ];

        for Row { name, millis, claimed, frames, has_changed, is_busy } in rows {
            let now = Timestamp::from_millis(millis);
            (0..frames).for_each(|_| probed.count(now, Some(address(claimed))));

            assert_eq!(probed.poll_change(now), has_changed, "{name}");
            assert_eq!(!probed.preferred().is_empty(), is_busy, "{name}");
        }
    }

    #[test]
    fn a_repeated_probe_keeps_its_address_and_needs_no_new_filter() {
        let mut probed = Probed::default();
        probed.add(address(0));
        (0..BUSY).for_each(|_| probed.count(Timestamp::ZERO, None));
        for n in 1..1000 {
            probed.add(address(n));
            assert!(probed.poll_change(Timestamp::ZERO));
            probed.add(address(0));
            assert!(!probed.poll_change(Timestamp::ZERO));
        }
        assert_eq!(probed.preferred().len(), MAX_ADDRESSES);
    }
}
