//! Which node owns each vip. This node yields to better claims.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Candidacy, NodeName};

use crate::claim_table::{Epochs, OwnTable};
use crate::failure_detector::members::Members;
use crate::io::Output;
use crate::notice::{ClaimCause, Notice};
use crate::ownership::other_claims;
use crate::timing::AwakeTime;
use crate::wire::claims::{Claim, Epoch, wins};
use crate::wire::hello::{Part, room_for_claims};

/// How long this node remembers that it has yielded a vip. Chosen: the hello of a rival that yielded in the same moment
/// has arrived by then.
const YIELD_LIFETIME: Duration = Duration::from_secs(1);

/// The claims of all nodes on a LAN.
#[derive(Debug, Clone, Default)]
pub struct Owners {
    /// This node.
    node: NodeName,
    own: OwnTable,
    /// The best claim of the other speakers on each vip.
    others: BTreeMap<IpAddr, (Epoch, NodeName)>,
    epochs: Epochs,
    /// Why a vip has no owner.
    causes: BTreeMap<IpAddr, ClaimCause>,
    /// When this node yielded a vip in the last second. If the rival then drops its claim too, both have yielded, and
    /// the vip must not wait like a withdrawn one.
    yielded: BTreeMap<IpAddr, AwakeTime>,
    /// Since when another speaker has a claim that loses to this node's.
    contested: BTreeMap<IpAddr, AwakeTime>,
}

/// State.
impl Owners {
    pub(crate) fn new(node: NodeName) -> Self {
        Self { node, ..Self::default() }
    }

    /// The owner of each claimed vip.
    ///
    /// A vip that another node offers has no owner. This node owns its vips also while it offers them.
    pub fn all(&self) -> impl Iterator<Item = (IpAddr, &NodeName)> {
        self.others.iter().map(|(vip, (_, node))| (*vip, node)).chain(self.own().map(|vip| (vip, &self.node)))
    }

    /// The vips that this node answers for, until [`Lan::valid_until`](crate::Lan::valid_until).
    pub fn own(&self) -> impl Iterator<Item = IpAddr> {
        self.own.claims().map(|(vip, _)| vip)
    }

    /// True if this node claims the vip.
    #[must_use]
    pub fn is_own(&self, vip: IpAddr) -> bool {
        self.own.get(vip).is_some()
    }

    /// The name of this node.
    pub(crate) fn node(&self) -> &NodeName {
        &self.node
    }

    /// The epoch of each claim of this node.
    pub(crate) fn own_epochs(&self) -> BTreeMap<IpAddr, Epoch> {
        self.own.claims().map(|(vip, claim)| (vip, claim.epoch)).collect()
    }

    pub(crate) fn has_claims(&self) -> bool {
        !self.own.is_empty()
    }

    pub(crate) fn has_ever_claimed(&self) -> bool {
        !self.own.is_new()
    }

    /// A counter of the changes of this node's claims.
    pub(crate) fn generation(&self) -> u32 {
        self.own.generation()
    }

    /// The number of hellos that all claims of this node need.
    pub(crate) fn part_count(&self) -> usize {
        self.own.part_count()
    }

    /// See [`OwnTable::part`].
    pub(crate) fn part(&self, index: usize) -> Part {
        self.own.part(index)
    }

    /// True if a part has not been broadcast since the last change.
    pub(crate) fn has_new_part(&self) -> bool {
        self.own.is_urgent()
    }

    /// The other node with the best valid claim on this vip.
    pub(crate) fn other_owner(&self, vip: IpAddr) -> Option<&NodeName> {
        self.others.get(&vip).map(|(_, node)| node)
    }

    /// The vips on which this other node has the best claim.
    pub(crate) fn owned_by(&self, node: &NodeName) -> BTreeSet<IpAddr> {
        self.others.iter().filter(|(_, (_, owner))| owner == node).map(|(vip, _)| *vip).collect()
    }

    /// Why the last owner of this vip no longer has it. Call it only for a vip without an owner.
    ///
    /// `None` if this node has seen no owner lose the vip while it was a candidate.
    pub(crate) fn why_free(&self, vip: IpAddr) -> Option<&ClaimCause> {
        self.causes.get(&vip)
    }

    /// True if another node has a worse claim on some vip of this node.
    pub(crate) fn is_contested(&self) -> bool {
        !self.contested.is_empty()
    }

    /// The nodes with these claims.
    pub(crate) fn rivals(&self) -> BTreeSet<&NodeName> {
        self.contested.keys().filter_map(|vip| self.other_owner(*vip)).collect()
    }
}

/// Changes.
impl Owners {
    /// Goes on with the claims of the speaker that ran before on this node.
    pub(crate) fn adopt(&mut self, claims: &BTreeMap<IpAddr, Epoch>, outputs: &mut VecDeque<Output>) {
        for (vip, epoch) in claims {
            self.epochs.record(*vip, *epoch);
        }
        let claims = claims.iter().map(|(vip, epoch)| (*vip, Some(Claim { epoch: *epoch, is_offered: false })));
        self.change(claims.collect(), outputs);
    }

    /// Withdraws the claims without a candidacy, and begins or ends offers. A speaker that leaves offers all its vips.
    pub(crate) fn follow_election(
        &mut self,
        candidacies: &BTreeMap<IpAddr, Candidacy>,
        is_leaving: bool,
        outputs: &mut VecDeque<Output>,
    ) {
        let mut changes = Vec::new();
        for (vip, claim) in self.own.claims() {
            let Some(candidacy) = candidacies.get(&vip) else {
                changes.push((vip, None));
                continue;
            };
            let is_offered = is_leaving || *candidacy == Candidacy::HandsOver;
            if is_offered != claim.is_offered {
                changes.push((vip, Some(Claim { is_offered, ..claim })));
            }
        }
        self.change(changes, outputs);

        // Without a candidacy, this node has seen the change that made the last owner withdraw the vip.
        self.causes.retain(|vip, _| candidacies.contains_key(vip));
    }

    /// Forgets the epochs of the vips that no longer exist, and that no other node claims.
    pub(crate) fn forget_epochs(&mut self, exists: impl Fn(IpAddr) -> bool) {
        self.epochs.retain(|vip| exists(vip) || self.others.contains_key(&vip));
    }

    /// Notes the epochs in a hello, also those of invalid claims. The next claim of this node must win over all of
    /// them.
    pub(crate) fn record_epochs(&mut self, part: &Part) {
        for (vip, claim) in &part.claims {
            self.epochs.record(*vip, claim.epoch);
        }
    }

    /// The epoch for a new claim of this node, and why the node can make that claim. Call [`Owners::change`] next.
    pub(crate) fn prepare_claim(&mut self, vip: IpAddr) -> (Epoch, ClaimCause) {
        let epoch = self.epochs.next(vip);
        self.epochs.record(vip, epoch);
        let why_free = self.causes.remove(&vip).unwrap_or(ClaimCause::New);
        (epoch, self.other_owner(vip).cloned().map_or(why_free, ClaimCause::Replaced))
    }

    pub(crate) fn offer_all(&mut self, outputs: &mut VecDeque<Output>) {
        let offered = self.own.claims().map(|(vip, claim)| (vip, Some(Claim { is_offered: true, ..claim })));
        self.change(offered.collect(), outputs);
    }

    pub(crate) fn withdraw_all(&mut self, outputs: &mut VecDeque<Output>) {
        self.change(self.own().map(|vip| (vip, None)).collect(), outputs);
    }

    /// See [`OwnTable::next_part`].
    pub(crate) fn next_part(&mut self) -> Part {
        self.own.next_part()
    }

    /// Changes claims of this node. `None` removes one.
    pub(crate) fn change(&mut self, changes: Vec<(IpAddr, Option<Claim>)>, outputs: &mut VecDeque<Output>) {
        if !changes.is_empty() {
            self.own.change(changes, room_for_claims(&self.node));
            outputs.push_back(Output::Changed);
        }
    }

    /// Finds the owner of each vip, and yields to better claims.
    pub(crate) fn compare(&mut self, members: &Members, outputs: &mut VecDeque<Output>) {
        self.find_other_owners(members);
        self.resolve_contested_claims(members, outputs);
        debug_assert!(self.own.claims().all(|(vip, claim)| !self.is_beaten(vip, claim)), "a better claim is ignored");
    }

    /// True if another node has a better claim on the vip than this one.
    fn is_beaten(&self, vip: IpAddr, own: Claim) -> bool {
        self.others.get(&vip).is_some_and(|(epoch, node)| wins(vip, (*epoch, node), (own.epoch, &self.node)))
    }

    /// Finds the best claim of the other speakers on each vip, and why a vip has lost its owner.
    fn find_other_owners(&mut self, members: &Members) {
        let before = std::mem::take(&mut self.others);
        for (node, vip, claim) in other_claims::valid(members) {
            let best = self.others.entry(vip).or_insert_with(|| (claim.epoch, node.clone()));
            if wins(vip, (claim.epoch, node), (best.0, &best.1)) {
                *best = (claim.epoch, node.clone());
            }
        }

        let awake = members.awake();
        self.yielded.retain(|_, at| awake.since(*at) < YIELD_LIFETIME);
        for (vip, (_, node)) in before.into_iter().filter(|(vip, _)| !self.others.contains_key(vip)) {
            // Two nodes can yield to each other in the same moment. Then no node has withdrawn the vip.
            self.causes.insert(vip, other_claims::why_ended(members, node, vip, self.yielded.contains_key(&vip)));
        }
    }

    /// Gives up each vip on which another node has a better claim, and defends those with a worse one.
    fn resolve_contested_claims(&mut self, members: &Members, outputs: &mut VecDeque<Output>) {
        let mut lost = Vec::new();
        let mut defended = BTreeSet::new();
        for (vip, claim) in self.own.claims() {
            let was_contested = self.contested.contains_key(&vip);
            match self.others.get(&vip) {
                Some(_) if self.is_beaten(vip, claim) => lost.push(vip),
                Some(_) if !was_contested => {
                    self.contested.insert(vip, members.awake());
                    defended.insert(vip);
                }
                // The other node has stopped. Hosts may still have its MAC address.
                None if was_contested => {
                    self.contested.remove(&vip);
                    defended.insert(vip);
                }
                _ => {}
            }
        }

        self.give_up(lost, members, outputs);
        self.end_offers(members, outputs);
        if !defended.is_empty() {
            // The other speakers must hear these claims first. A change moves them to the front of the table.
            let same_claims = defended.iter().filter_map(|vip| Some((*vip, Some(self.own.get(*vip)?))));
            self.change(same_claims.collect(), outputs);
            outputs.push_back(Output::Announce(defended));
        }
    }

    /// Gives up a vip if another node keeps a worse claim for too long. That node does not hear this one, and one of
    /// the two must yield. While parts of the other node's table are missing or its hellos have ended, its old claims
    /// count. Then this node does not yield.
    pub(crate) fn yield_after_wait(&mut self, members: &Members, outputs: &mut VecDeque<Output>) {
        let timing = members.timing();
        let mut lost = Vec::new();
        for (vip, since) in &self.contested {
            let rival = self.others.get(vip).map(|(_, node)| node);
            if members.awake() >= *since + timing.silence_timeout()
                && rival.is_none_or(|node| other_claims::are_confirmed(members, node, *since + timing.late_after()))
            {
                lost.push(*vip);
            }
        }
        self.give_up(lost, members, outputs);
    }

    /// Yields a vip to a node whose hellos do not arrive, so its epoch is unknown.
    ///
    /// The vip then looks free. The caller must poll it, or this node claims it again.
    pub(crate) fn yield_to(&mut self, to: NodeName, vip: IpAddr, awake: AwakeTime, outputs: &mut VecDeque<Output>) {
        outputs.push_back(Output::Notice(Notice::Yielded { vip, to, epoch: Epoch::default() }));
        self.yielded.insert(vip, awake);
        self.change(vec![(vip, None)], outputs);
    }

    /// Ends each offer that another node has taken, whatever its epoch. Of two nodes that both offer a vip, one stops
    /// too, because a third node may never take it.
    pub(crate) fn end_offers(&mut self, members: &Members, outputs: &mut VecDeque<Output>) {
        let mut ended = Vec::new();
        for (vip, claim) in self.own.claims().filter(|(_, claim)| claim.is_offered) {
            let has_ended = match self.others.get(&vip) {
                Some((_, new_owner)) => members.is_on_time(new_owner),
                None => other_claims::offers_of(members, vip).any(|offer| wins(vip, offer, (claim.epoch, &self.node))),
            };
            if has_ended {
                ended.push(vip);
            }
        }
        self.give_up(ended, members, outputs);
    }

    /// Drops the claims on these vips in favor of other nodes.
    fn give_up(&mut self, lost: Vec<IpAddr>, members: &Members, outputs: &mut VecDeque<Output>) {
        for vip in &lost {
            self.contested.remove(vip);
            self.yielded.insert(*vip, members.awake());
            if let Some((epoch, node)) = self.others.get(vip) {
                outputs.push_back(Output::Notice(Notice::Yielded { vip: *vip, to: node.clone(), epoch: *epoch }));
            }
        }
        self.change(lost.into_iter().map(|vip| (vip, None)).collect(), outputs);
    }
}
