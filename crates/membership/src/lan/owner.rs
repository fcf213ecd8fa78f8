//! Which node owns each vip: this node yields to better claims, and claims free vips.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::Candidacy;

use super::{Lan, Output};
use crate::probe::{self, Next};
use crate::timing::{
    BETWEEN_CANDIDATES, BETWEEN_CANDIDATES_OF_OFFERED, CHANGE_ARRIVES, LAST_RESORT_AFTER, START, TICK,
};
use crate::watched::{self, Watched};
use crate::{Cause, Claim, Notice, wins};

impl Lan {
    /// Finds the owner of each vip, and yields to better claims.
    pub(super) fn compare_claims(&mut self) {
        let before = std::mem::take(&mut self.others);
        for (node, vip, claim) in self.members.valid_claims() {
            let best = self.others.entry(vip).or_insert_with(|| (claim.epoch, node.clone()));
            if wins(vip, (claim.epoch, node), (best.0, &best.1)) {
                *best = (claim.epoch, node.clone());
            }
        }
        let awake = self.members.awake();
        self.yielded.retain(|_, at| awake.saturating_sub(*at) < START);
        for (vip, (_, node)) in before.into_iter().filter(|(vip, _)| !self.others.contains_key(vip)) {
            // Two nodes can yield to each other in the same moment. Then no node has withdrawn the vip.
            let is_offered = self.yielded.contains_key(&vip);
            self.causes.insert(vip, self.members.cause(node, vip, is_offered));
        }
        let mut lost = Vec::new();
        let mut again = BTreeSet::new();
        for (vip, claim) in self.own.claims() {
            match self.others.get(&vip) {
                Some((epoch, node)) if wins(vip, (*epoch, node), (claim.epoch, &self.config.node)) => lost.push(vip),
                Some(_) => {
                    self.contested.entry(vip).or_insert_with(|| {
                        again.insert(vip);
                        awake
                    });
                }
                // The other node has stopped. Hosts may still have its Ethernet address.
                None => again.extend(self.contested.remove(&vip).map(|_| vip)),
            }
        }
        self.give_up(lost);
        self.end_offers();
        if !again.is_empty() {
            // The other speakers must hear these claims first.
            let claims = again.iter().filter_map(|vip| Some((*vip, Some(self.own.get(*vip)?)))).collect();
            self.change(claims);
            self.outputs.push_back(Output::Announce(again));
        }
        self.find_free();
    }

    /// Gives up a vip if another node keeps a worse claim for too long. That node does not hear this one, and one of the two must yield.
    /// While parts of the other node's table are missing or its hellos have ended, its old claims count. Then this node does not yield.
    pub(super) fn yield_after_wait(&mut self) {
        if self.contested.is_empty() {
            return;
        }
        let limit = self.timing().silence();
        let incomplete = self.members.incomplete();
        let is_late = |(vip, since): &(&IpAddr, &Duration)| {
            let is_known =
                self.others.get(*vip).is_none_or(|(_, node)| self.members.is_heard(node) && !incomplete.contains(node));
            is_known && self.members.awake().saturating_sub(**since) >= limit
        };
        let lost: Vec<IpAddr> = self.contested.iter().filter(is_late).map(|(vip, _)| *vip).collect();
        self.give_up(lost);
    }

    pub(super) fn give_up(&mut self, lost: Vec<IpAddr>) {
        for vip in &lost {
            self.contested.remove(vip);
            self.yielded.insert(*vip, self.members.awake());
            if let Some((epoch, node)) = self.others.get(vip) {
                let (vip, to, epoch) = (*vip, node.clone(), *epoch);
                self.outputs.push_back(Output::Notice(Notice::Yielded { vip, to, epoch }));
            }
        }
        self.change(lost.into_iter().map(|vip| (vip, None)).collect());
    }

    /// Ends each offer that another node has taken, whatever its epoch. Of two nodes that both offer a vip, one stops too, because a
    /// third node may never take it.
    pub(super) fn end_offers(&mut self) {
        let has_ended = |(vip, claim): &(IpAddr, Claim)| {
            let is_better = |other| wins(*vip, other, (claim.epoch, &self.config.node));
            let is_taken = self.others.get(vip).map(|(_, node)| self.members.is_heard(node));
            claim.is_offered && is_taken.unwrap_or_else(|| self.members.offers_of(*vip).any(is_better))
        };
        self.give_up(self.own.claims().filter(has_ended).map(|(vip, _)| vip).collect());
    }

    pub(super) fn find_free(&mut self) {
        let mut free = BTreeMap::new();
        for (vip, candidacy) in self.candidacies.iter().flatten() {
            let other = self.others.get(vip).filter(|(_, owner)| self.replaced.get(vip) != Some(owner));
            if self.own.get(*vip).is_none() && other.is_none() && *candidacy != Candidacy::HandsOver {
                free.insert(*vip, self.free.get(vip).copied().unwrap_or(self.members.awake()));
            }
        }
        self.free = free;
        self.probes.retain(|vip| self.free.contains_key(&vip));
        self.watched.retain(|vip| self.free.contains_key(&vip));
    }

    /// Claims each free vip whose wait and probe have ended.
    pub(super) fn claim(&mut self) {
        let lacks_hellos = self.lacks_hellos();
        if lacks_hellos {
            self.hears_all_at = self.now + self.timing().listen();
        } else {
            self.watched = Watched::default();
        }
        if self.free.is_empty() || !self.may_claim(lacks_hellos) {
            return;
        }
        let awake = self.members.awake();
        let is_due = |(vip, since): (&IpAddr, &Duration)| {
            let has_waited = awake.saturating_sub(*since) >= self.wait_before_claim(*vip, lacks_hellos)?;
            (has_waited && !self.watched.contains(*vip)).then_some(*vip)
        };
        let due: Vec<IpAddr> = self.free.iter().filter_map(is_due).collect();
        let (mut claims, mut probed) = (Vec::new(), BTreeSet::new());
        match self.watched.next(awake, self.between_questions) {
            Some(watched::Next::Ask(vip)) => _ = probed.insert(vip),
            // The candidates probe again in their order.
            Some(watched::Next::Free(vip)) => _ = self.free.insert(vip, awake),
            None => {}
        }
        // A node answers as soon as it claims, but the other nodes learn the claim only from a hello. On a large LAN, hellos are rare.
        let waits_for_hello = !lacks_hellos && self.earliest_hello() > self.now + TICK;
        for vip in due {
            // Without hellos, the answers of other nodes show the owner.
            let is_probed = lacks_hellos || self.is_first_use(vip);
            let waits = waits_for_hello && (!is_probed || self.probes.has_asked(vip));
            if !waits && (!is_probed || self.probe(vip, &mut probed)) {
                claims.push((vip, Some(self.gain(vip))));
            }
        }
        if !probed.is_empty() {
            self.outputs.push_back(Output::Ask(probed));
        }
        self.change(claims);
    }

    /// True if this node knows the claims of all other speakers, as far as it can.
    fn may_claim(&self, lacks_hellos: bool) -> bool {
        self.leaves_at.is_none()
            && !self.is_starting()
            && self.now >= self.listens_until
            && (lacks_hellos || self.now >= self.hears_all_at)
            && !self.members.is_deaf()
            && self.members.incomplete().is_empty()
    }

    /// For how long a vip must be free before this node claims it. `None` if this node is no candidate.
    fn wait_before_claim(&self, vip: IpAddr, lacks_hellos: bool) -> Option<Duration> {
        let (rank, last) = match *self.candidacies.as_ref()?.get(&vip)? {
            Candidacy::Candidate { rank } | Candidacy::Replaces { rank } => (rank, Duration::ZERO),
            Candidacy::LastResort { rank } if self.members.offers_of(vip).next().is_none() => (rank, LAST_RESORT_AFTER),
            Candidacy::LastResort { .. } | Candidacy::HandsOver => return None,
        };
        // Further candidates wait until the first one has probed a new vip. A vip that had an owner needs no such wait: each candidate
        // sends its last probe after the claim of the candidate before.
        let is_probed_long = rank > 0 && self.new.contains(&vip) && (lacks_hellos || self.is_first_use(vip));
        let probing = if is_probed_long { probe::LENGTH } else { Duration::ZERO };
        let (between, change) = match self.causes.get(&vip) {
            _ if self.others.contains_key(&vip) => (BETWEEN_CANDIDATES_OF_OFFERED, Duration::ZERO),
            Some(Cause::Withdrawn(_)) => (BETWEEN_CANDIDATES, CHANGE_ARRIVES),
            Some(Cause::HandedOver(owner)) if self.members.offers(owner, vip) => {
                (BETWEEN_CANDIDATES_OF_OFFERED, Duration::ZERO)
            }
            _ => (BETWEEN_CANDIDATES, Duration::ZERO),
        };
        // On a large LAN, the candidate before this one waits for its next hello.
        Some(between.max(self.pause() * 2) * rank + probing + change + last)
    }

    /// Continues the probe of a vip, and adds the addresses to ask for to `probed`. Returns true if this node may claim the vip.
    fn probe(&mut self, vip: IpAddr, probed: &mut BTreeSet<IpAddr>) -> bool {
        let is_new = self.new.contains(&vip);
        match self.probes.next(vip, is_new, self.members.awake()) {
            // Only a new vip is left to the other host. This node claims any other vip, even if that host answers for it.
            Next::UsedBy(host) if is_new => {
                self.free.remove(&vip);
                self.outputs.push_back(Output::Used(vip, host));
            }
            Next::Free | Next::UsedBy(_) => return true,
            Next::Wait => {}
            Next::Ask(addresses) => probed.extend(addresses),
            Next::Owned => self.watched.add(vip),
        }
        false
    }

    /// The claim that wins over all known claims on a free vip.
    fn gain(&mut self, vip: IpAddr) -> Claim {
        let epoch = self.epochs.next(vip);
        self.epochs.note(vip, epoch);
        let since = self.free.remove(&vip);
        let free_since = self.now - since.map_or(Duration::ZERO, |since| self.members.awake().saturating_sub(since));
        let replaced = self.others.get(&vip).map(|(_, owner)| Cause::Replaced(owner.clone()));
        let cause = replaced.or(self.causes.remove(&vip)).unwrap_or(Cause::New);
        self.outputs.push_back(Output::Notice(Notice::Gained { vip, epoch, cause, free_since }));
        Claim { epoch, is_offered: false }
    }

    /// True if the snapshot knows no owner of the vip, and this node has heard of none since.
    fn is_first_use(&self, vip: IpAddr) -> bool {
        self.new.contains(&vip) && !self.causes.contains_key(&vip)
    }
}
