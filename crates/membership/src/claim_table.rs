//! The claims of one node on one LAN: what this node sends, and what it receives from another.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use crate::wire::claims::{Claim, Epoch};
use crate::wire::hello::{Part, claim_length};

/// More parts than this are ignored. Chosen: 16,000 IPv6 vips of one node.
const MAX_PARTS: u16 = 500;

/// No further claims of other nodes are stored. Chosen: five times the number of vips that ironlb is built for.
pub(crate) const MAX_CLAIMS: usize = 50_000;

/// The claims of this node.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnTable {
    /// Each claim, and the generation of its last change.
    claims: BTreeMap<IpAddr, (Claim, u32)>,
    generation: u32,
    /// The claims in hellos, the latest changes first.
    parts: Vec<Vec<(IpAddr, Claim)>>,
    /// The parts to send before all others.
    urgent: VecDeque<usize>,
    /// The part after the last one that was sent.
    next: usize,
}

impl OwnTable {
    pub(crate) fn claims(&self) -> impl Iterator<Item = (IpAddr, Claim)> + '_ {
        self.claims.iter().map(|(vip, (claim, _))| (*vip, *claim))
    }

    pub(crate) fn get(&self, vip: IpAddr) -> Option<Claim> {
        self.claims.get(&vip).map(|(claim, _)| *claim)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.claims.is_empty()
    }

    /// True if there never was a claim.
    pub(crate) fn is_new(&self) -> bool {
        self.generation == 0
    }

    /// Changes claims. `None` removes one. All parts are sent again, those with these vips first.
    pub(crate) fn change(&mut self, changes: impl IntoIterator<Item = (IpAddr, Option<Claim>)>, room: usize) {
        self.generation = self.generation.wrapping_add(1);
        for (vip, claim) in changes {
            match claim {
                Some(claim) => self.claims.insert(vip, (claim, self.generation)),
                None => self.claims.remove(&vip),
            };
        }

        self.parts = self.split_into_parts(room);
        self.urgent = (0..self.parts.len()).collect();
        self.next = 0;
    }

    /// Each part has at most `room` bytes. An empty table has one empty part.
    fn split_into_parts(&self, room: usize) -> Vec<Vec<(IpAddr, Claim)>> {
        let mut latest_first: Vec<_> = self.claims.iter().collect();
        latest_first.sort_by_key(|(_, (_, changed))| Reverse(*changed));

        let mut parts = Vec::new();
        let mut part = Vec::new();
        let mut bytes_left = room;
        for (vip, (claim, _)) in latest_first {
            if bytes_left < claim_length(*vip) {
                parts.push(std::mem::take(&mut part));
                bytes_left = room;
            }
            bytes_left = bytes_left.saturating_sub(claim_length(*vip));
            part.push((*vip, *claim));
        }
        parts.push(part);
        parts
    }

    /// True if a part waits that the other speakers do not know yet.
    pub(crate) fn is_urgent(&self) -> bool {
        !self.urgent.is_empty()
    }

    pub(crate) fn generation(&self) -> u32 {
        self.generation
    }

    pub(crate) fn part_count(&self) -> usize {
        self.parts.len().max(1)
    }

    /// The part for the next regular hello.
    pub(crate) fn next_part(&mut self) -> Part {
        let index = self.urgent.pop_front().unwrap_or(self.next);
        self.next = (index + 1) % self.part_count();
        self.part(index)
    }

    /// The part with this index. The first part follows the last one.
    pub(crate) fn part(&self, index: usize) -> Part {
        let count = self.part_count();
        let index = index % count;
        Part {
            generation: self.generation,
            index: u16::try_from(index).unwrap_or(u16::MAX),
            count: u16::try_from(count).unwrap_or(u16::MAX),
            claims: self.parts.get(index).cloned().unwrap_or_default(),
        }
    }
}

/// The claims of another node.
///
/// While parts of a new table are missing, the claims of the old and of the new table count. So a vip is never free by
/// mistake.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReceivedTable {
    claims: BTreeMap<IpAddr, Claim>,
    was_complete: bool,
    /// The generation and the number of parts in the last hello.
    latest: (u32, u16),
    /// The parts of that generation. Each repeated part is compared with them, so a false part lasts only until the
    /// true one arrives.
    parts: BTreeMap<u16, Vec<(IpAddr, Claim)>>,
}

impl ReceivedTable {
    /// Adds a part. Returns true if claims have changed. A change of a large table has many parts, and most of them are
    /// known.
    pub(crate) fn receive(&mut self, part: &Part) -> bool {
        if part.count > MAX_PARTS {
            return false;
        }

        if self.latest != (part.generation, part.count) {
            self.latest = (part.generation, part.count);
            self.parts.clear();
        }
        if self.parts.get(&part.index) == Some(&part.claims) {
            return false;
        }
        self.parts.insert(part.index, part.claims.clone());

        if self.parts.len() < usize::from(part.count) {
            let is_known = part.claims.iter().all(|(vip, claim)| self.claims.get(vip) == Some(claim));
            if is_known || self.claims.len() >= MAX_CLAIMS {
                return false;
            }
            self.claims.extend(part.claims.iter().copied());
            return true;
        }

        self.was_complete = true;
        let claims = self.parts.values().flatten().copied().collect();
        let before = std::mem::replace(&mut self.claims, claims);
        before != self.claims
    }

    pub(crate) fn claims(&self) -> &BTreeMap<IpAddr, Claim> {
        &self.claims
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.was_complete && self.parts.len() == usize::from(self.latest.1)
    }

    /// True if all parts of some generation have arrived.
    pub(crate) fn was_complete(&self) -> bool {
        self.was_complete
    }

    /// The number of stored claims.
    pub(crate) fn len(&self) -> usize {
        self.claims.len().max(self.parts.values().map(Vec::len).sum())
    }
}

/// The highest epoch of each vip. A vip that no speaker has claimed has no entry.
#[derive(Debug, Clone, Default)]
pub(crate) struct Epochs(BTreeMap<IpAddr, Epoch>);

/// The highest number of vips with a remembered epoch. Chosen: twice the number that ironlb is built for. If an epoch
/// is forgotten, a claim can lose to an older one.
const MAX_EPOCHS: usize = 20_000;

impl Epochs {
    pub(crate) fn record(&mut self, vip: IpAddr, epoch: Epoch) {
        if self.0.len() < MAX_EPOCHS || self.0.contains_key(&vip) {
            let highest = self.0.entry(vip).or_insert(epoch);
            if epoch.is_after(*highest) {
                *highest = epoch;
            }
        }
    }

    pub(crate) fn next(&self, vip: IpAddr) -> Epoch {
        self.0.get(&vip).copied().unwrap_or_default().next()
    }

    /// Forgets all vips but these.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(IpAddr) -> bool) {
        self.0.retain(|vip, _| is_kept(*vip));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn vip(n: u32) -> IpAddr {
        IpAddr::from(n.to_be_bytes())
    }

    fn claim(epoch: u32) -> Option<Claim> {
        Some(Claim { epoch: Epoch(epoch), is_offered: false })
    }

    fn vips(table: &ReceivedTable) -> BTreeSet<IpAddr> {
        table.claims.keys().copied().collect()
    }

    #[test]
    fn a_false_part_lasts_only_until_the_true_one_arrives() {
        let part =
            |generation, count, n| Part { generation, index: 0, count, claims: vec![(vip(n), Claim::default())] };
        for false_part in [part(1, 1, 9), part(2, 1, 9), part(1, 2, 9), part(2, 2, 9)] {
            let mut received = ReceivedTable::default();
            for part in [&part(1, 1, 1), &false_part, &part(1, 1, 1)] {
                assert!(received.receive(part), "{false_part:?}");
            }
            assert!(received.is_complete(), "{false_part:?}");
            assert_eq!(vips(&received), [vip(1)].into(), "{false_part:?}");
        }
    }

    #[test]
    fn a_failover_wins_over_any_last_claim() {
        let mut epochs = Epochs::default();
        for last in [u32::MAX - 1, u32::MAX, 0, 1 << 30].map(Epoch) {
            epochs.record(vip(1), last);
            assert!(epochs.next(vip(1)).is_after(last), "{last:?}");
            assert!(!last.is_after(epochs.next(vip(1))), "{last:?}");
        }
    }

    #[test]
    fn a_long_table_arrives_in_parts_and_the_latest_change_first() {
        let (mut own, mut received) = (OwnTable::default(), ReceivedTable::default());
        // Three claims fit into a hello.
        let room = 3 * claim_length(vip(0));

        own.change((0..7).map(|n| (vip(n), claim(1))), room);
        for n in 0..3 {
            assert!(own.is_urgent());
            assert!(!received.is_complete());
            assert!(received.receive(&own.next_part()), "part {n}");
        }
        assert!(!own.is_urgent());
        assert!(received.is_complete());
        assert_eq!(vips(&received), (0..7).map(vip).collect());

        own.change([(vip(0), None), (vip(6), claim(2))], room);
        let first = own.next_part();
        assert_eq!(first.claims.first().map(|(vip, _)| *vip), Some(vip(6)));
        assert!(received.receive(&first));
        assert_eq!(received.claims.get(&vip(6)).copied(), claim(2));
        assert!(received.claims.contains_key(&vip(0)), "the old table still counts");

        // The second part is lost. Later hellos repeat it.
        let _lost = own.next_part();
        assert!(!received.is_complete());
        assert!(!own.is_urgent());
        assert!(!received.receive(&own.next_part()), "the first part again");
        assert!(received.receive(&own.next_part()));
        assert!(received.is_complete());
        assert_eq!(vips(&received), (1..7).map(vip).collect());

        own.change([(vip(6), claim(3))], room);
        let parts = std::iter::from_fn(|| own.is_urgent().then(|| own.next_part()));
        let are_changes: Vec<bool> = parts.map(|part| received.receive(&part)).collect();
        assert_eq!(are_changes, [true, false], "only the first part has a new claim");
    }

    #[test]
    fn a_failover_of_a_known_vip_wins_while_the_table_of_epochs_is_full() {
        let mut epochs = Epochs::default();
        (0..).take(MAX_EPOCHS).for_each(|n| epochs.record(vip(n), Epoch(1)));

        epochs.record(vip(1), Epoch(7));

        assert_eq!(epochs.next(vip(1)), Epoch(8));
    }
}
