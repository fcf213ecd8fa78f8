//! Which Router Solicitations a node may send, on all its interfaces together.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::Timestamp;

/// The most vips with solicitations in a [`PERIOD`]. Each makes a neighbor entry on all other nodes, because they forward
/// packets. Chosen: Linux allows 1,024 entries by default, and removes an unused one after a minute.
const MAX_VIPS: usize = 50;
const PERIOD: Duration = Duration::from_mins(1);

/// The limits for the Router Solicitations of one node. The default admits none.
#[derive(Debug, Clone, Default)]
pub struct Solicitations {
    allowed: BTreeSet<IpAddr>,
    /// The last solicitation of each vip in the last [`PERIOD`].
    sent_at: BTreeMap<IpAddr, Timestamp>,
}

impl Solicitations {
    /// Sets the vips for which the node drops a Router Advertisement.
    ///
    /// A router may send its answer to the vip. The node would route that answer back, and it would loop until its hop
    /// limit ends.
    pub fn allow(&mut self, vips: BTreeSet<IpAddr>) {
        self.allowed = vips;
    }

    /// True if the vip may send a solicitation now, which is then counted.
    pub fn admit(&mut self, now: Timestamp, vip: IpAddr) -> bool {
        self.sent_at.retain(|_, at| now < *at + PERIOD);
        let has_room = self.sent_at.len() < MAX_VIPS || self.sent_at.contains_key(&vip);
        let is_admitted = has_room && self.allowed.contains(&vip);
        if is_admitted {
            self.sent_at.insert(vip, now);
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vip(n: u16) -> IpAddr {
        [0xfd77, 0, 0, 0, 0, 0, 0, n].into()
    }

    #[test]
    fn only_a_vip_whose_answer_is_dropped_is_admitted() {
        let mut solicitations = Solicitations::default();

        solicitations.allow([vip(1)].into());

        assert!(solicitations.admit(Timestamp::ZERO, vip(1)));
        assert!(!solicitations.admit(Timestamp::ZERO, vip(2)));
    }

    #[test]
    fn fifty_vips_are_admitted_in_any_minute() {
        struct Row {
            name: &'static str,
            millis: u64,
            vips: std::ops::Range<u16>,
            admitted: usize,
        }
        let mut solicitations = Solicitations::default();
        solicitations.allow((0..200).map(vip).collect());
        let rows = [
            Row { name: "a failover", millis: 0, vips: 0..100, admitted: 50 },
            Row { name: "its repeat", millis: 1_100, vips: 0..100, admitted: 50 },
            Row { name: "other vips within the minute", millis: 61_000, vips: 100..200, admitted: 0 },
            Row { name: "other vips after it", millis: 61_100, vips: 100..200, admitted: 50 },
        ];

        for Row { name, millis, vips, admitted } in rows {
            let now = Timestamp::from_millis(millis);

            assert_eq!(vips.filter(|n| solicitations.admit(now, vip(*n))).count(), admitted, "{name}");
        }
    }
}
