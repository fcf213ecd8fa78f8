//! Which node owns each vip. This node yields to better claims.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

use ironlb_model::NodeName;

use crate::claim_table::{Epochs, OwnTable};
use crate::failure_detector::members::Members;
use crate::io::Output;
use crate::notice::{ClaimCause, Notice};
use crate::timing::{AwakeTime, STARTUP_TIME};
use crate::wire::claims::{Claim, Epoch, wins};
use crate::wire::hello::room_for_claims;

/// The claims of all nodes on a LAN.
#[derive(Debug, Clone, Default)]
pub struct Owners {
    /// This node.
    pub(crate) node: NodeName,
    pub(crate) own: OwnTable,
    /// The best claim of the other speakers on each vip.
    pub(crate) others: BTreeMap<IpAddr, (Epoch, NodeName)>,
    pub(crate) epochs: Epochs,
    /// Why a vip has no owner.
    pub(crate) causes: BTreeMap<IpAddr, ClaimCause>,
    /// When this node yielded a vip in the last second.
    yielded: BTreeMap<IpAddr, AwakeTime>,
    /// Since when another speaker has a claim that loses to this node's.
    contested: BTreeMap<IpAddr, AwakeTime>,
}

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

    /// True if another node has a worse claim on some vip of this node.
    pub(crate) fn is_contested(&self) -> bool {
        !self.contested.is_empty()
    }

    pub(crate) fn is_contested_by(&self, node: &NodeName) -> bool {
        self.contested.keys().any(|vip| self.others.get(vip).is_some_and(|(_, other)| other == node))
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
    }

    /// Finds the best claim of the other speakers on each vip, and why a vip has lost its owner.
    fn find_other_owners(&mut self, members: &Members) {
        let before = std::mem::take(&mut self.others);
        for (node, vip, claim) in members.valid_claims() {
            let best = self.others.entry(vip).or_insert_with(|| (claim.epoch, node.clone()));
            if wins(vip, (claim.epoch, node), (best.0, &best.1)) {
                *best = (claim.epoch, node.clone());
            }
        }

        let awake = members.awake();
        self.yielded.retain(|_, at| awake.since(*at) < STARTUP_TIME);
        for (vip, (_, node)) in before.into_iter().filter(|(vip, _)| !self.others.contains_key(vip)) {
            // Two nodes can yield to each other in the same moment. Then no node has withdrawn the vip.
            self.causes.insert(vip, members.cause(node, vip, self.yielded.contains_key(&vip)));
        }
    }

    /// Gives up each vip on which another node has a better claim, and defends those with a worse one.
    fn resolve_contested_claims(&mut self, members: &Members, outputs: &mut VecDeque<Output>) {
        let mut lost = Vec::new();
        let mut defended = BTreeSet::new();
        for (vip, claim) in self.own.claims() {
            let was_contested = self.contested.contains_key(&vip);
            match self.others.get(&vip) {
                Some((epoch, node)) if wins(vip, (*epoch, node), (claim.epoch, &self.node)) => lost.push(vip),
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
            if members.awake() >= *since + timing.silence()
                && rival.is_none_or(|node| members.has_confirmed_claims(node, *since + timing.late_after()))
            {
                lost.push(*vip);
            }
        }
        self.give_up(lost, members, outputs);
    }

    /// Yields a vip to a node whose hellos do not arrive.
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
                None => members.offers_of(vip).any(|offer| wins(vip, offer, (claim.epoch, &self.node))),
            };
            if has_ended {
                ended.push(vip);
            }
        }
        self.give_up(ended, members, outputs);
    }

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
