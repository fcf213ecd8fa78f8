//! When each vip is announced, and with which packets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ironlb_model::{MacAddr, NO_HOST_V4, Timestamp};

use crate::packet::{Packet, arp};
use crate::rate::{Bucket, Rate};

/// Pauses between the announcements of one vip. The vip is announced at 0, 0.1, 1.1, 2.2 and 4 s.
///
/// Chosen for three reasons. A frame can be lost. Linux can ignore an announcement if the neighbor entry is younger
/// than a second (`locktime`), so three repeats come later than that. Some switches forward frames only seconds after
/// the port is up.
///
/// IPv6 vips have the same times, although RFC 4861 section 7.2.6 allows only three advertisements, a second apart. A
/// client that misses all announcements of a new owner cannot reach the vip for half a minute (measured).
const SPACING: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_millis(1_000),
    Duration::from_millis(1_100),
    Duration::from_millis(1_800),
];

/// The number of announcements in a series.
const SERIES: usize = SPACING.len() + 1;

/// Why a vip is announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The beginning of a series.
    First,
    /// One of the repeats of a series, from 1 to 4.
    Repeat(usize),
    /// Another host uses the vip.
    Defense,
    /// The caller sends only one of the packets.
    Refresh,
}

impl Occasion {
    /// The ARP or NDP packets of this announcement.
    pub(crate) fn packets(self, mac: MacAddr, vip: IpAddr, gateways: &BTreeSet<Ipv4Addr>) -> Vec<Packet> {
        let mut packets = Packet::announcement(mac, vip);
        let IpAddr::V4(vip) = vip else { return packets };
        packets.extend(gateways.iter().map(|gateway| Packet::Arp(arp::Packet::request(mac, vip, *gateway))));

        // A switch with ARP suppression drops gratuitous ARP, and answers for the gateway itself. But it floods a
        // request for an unknown address, and each host then updates its entry for the sender (RFC 826).
        let flooded = Packet::Arp(arp::Packet::request(mac, vip, NO_HOST_V4));
        match self {
            Self::First | Self::Defense => {}
            // The request replaces the two gratuitous forms in turn, because ARP inspection limits the number of frames.
            Self::Repeat(number) => {
                packets.remove(usize::from(number.is_multiple_of(2)));
                packets.push(flooded);
            }
            // The gratuitous forms are apart, so that a host that accepts only these waits at most two rounds.
            Self::Refresh => {
                let reply = packets.remove(1);
                packets.extend([reply, flooded]);
            }
        }
        packets
    }

    /// True if an IPv6 vip also sends a Router Solicitation, which passes ND suppression.
    ///
    /// Chosen: only at 0 and 1.1 s, because each router answers, and one repeat covers a lost frame.
    pub(crate) fn solicits_routers(self) -> bool {
        matches!(self, Self::First | Self::Repeat(2))
    }
}

/// First announcements come before all repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    First,
    Repeat,
}

#[derive(Debug, Clone, Copy)]
struct Pending {
    /// Number of announcements since the vip was added. A defense comes after the whole series.
    announced: usize,
    due: Timestamp,
}

impl Pending {
    fn turn(self) -> Turn {
        match self.announced {
            0 => Turn::First,
            _ => Turn::Repeat,
        }
    }

    fn occasion(self) -> Occasion {
        match self.announced {
            0 => Occasion::First,
            SERIES => Occasion::Defense,
            repeat => Occasion::Repeat(repeat),
        }
    }
}

/// The announcements that one interface still has to send, for both families.
///
/// ```text
///         gain                 take_due            take_due (5th)
///  idle --------> first turn ------------> repeat -----------------> idle
///                    ^                       |
///                    +-------- gain ---------+      lose: from anywhere to idle, at once
/// ```
///
/// A pause begins when the previous announcement is taken. So a vip that waited for the rate limit is not announced
/// twice in a row. The rate limit decides how long a round of many vips takes. Each vip is announced once before any
/// vip is repeated.
#[derive(Debug, Clone)]
pub(crate) struct Schedule {
    pace: Rate,
    bucket: Bucket,
    pending: BTreeMap<IpAddr, Pending>,
    queue: BTreeSet<(Turn, Timestamp, IpAddr)>,
}

impl Schedule {
    /// `pace` limits the announced vips: their rate and their burst.
    pub(crate) fn new(pace: Rate) -> Self {
        Self { pace, bucket: Bucket::default(), pending: BTreeMap::new(), queue: BTreeSet::new() }
    }

    /// Announces `vip` from now on. If its announcements are not finished, they start again.
    pub(crate) fn gain(&mut self, now: Timestamp, vip: IpAddr) {
        self.lose(vip);
        self.enqueue(vip, Pending { announced: 0, due: now });
    }

    /// Announces `vip` once more, unless an announcement is planned.
    pub(crate) fn repeat(&mut self, now: Timestamp, vip: IpAddr) {
        if !self.pending.contains_key(&vip) {
            self.enqueue(vip, Pending { announced: SERIES, due: now });
        }
    }

    pub(crate) fn lose(&mut self, vip: IpAddr) {
        if let Some(pending) = self.pending.remove(&vip) {
            self.queue.remove(&(pending.turn(), pending.due, vip));
        }
    }

    /// The vip to announce now. `None` if no vip is due or the rate limit is reached. Call it until it returns `None`.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> Option<(IpAddr, Occasion)> {
        let &(_, due, vip) = self.queue.first()?;
        if due > now || !self.bucket.has_token(self.pace, 0, now) {
            return None;
        }

        self.bucket.take(self.pace, now);
        let taken = *self.pending.get(&vip)?;
        self.lose(vip);
        if let Some(pause) = SPACING.get(taken.announced).copied() {
            self.enqueue(vip, Pending { announced: taken.announced.saturating_add(1), due: now + pause });
        }
        Some((vip, taken.occasion()))
    }

    /// When to call [`Schedule::take_due`] again.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        let &(_, due, _) = self.queue.first()?;
        Some(due.max(self.bucket.ready_at(self.pace, 0)))
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.pending.len()
    }

    fn enqueue(&mut self, vip: IpAddr, pending: Pending) {
        self.queue.insert((pending.turn(), pending.due, vip));
        self.pending.insert(vip, pending);
    }
}

#[cfg(test)]
mod tests;
