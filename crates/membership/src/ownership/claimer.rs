//! When this node claims a free vip: after the candidates before it, and after the probes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Candidacy, MacAddr, NodeName, Timestamp};

use crate::failure_detector::members::Members;
use crate::io::Output;
use crate::notice::{ClaimCause, Notice};
use crate::ownership::conflicts::Conflicts;
use crate::ownership::other_claims;
use crate::ownership::owner_polling::OwnerPolling;
use crate::ownership::owners::Owners;
use crate::prober::{MAX_PARALLEL_SERIES, NEW_VIP_PROBE_TIME, Prober, Purpose};
use crate::timing::{AwakeTime, CANDIDATE_DELAY, LAST_RESORT_DELAY, OFFER_CANDIDATE_DELAY, WITHDRAWN_VIP_DELAY};
use crate::wire::claims::Claim;

/// A vip is *claimable* if this node is a candidate, and no claim stands in its way. Such a vip waits in one place: in
/// `polling` while a node answers for it, in `queued` while the prober has no room for it, and otherwise in `free`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Claimer {
    /// `None` before the first election.
    candidacies: Option<BTreeMap<IpAddr, Candidacy>>,
    /// See [`Election::new`](crate::Election::new).
    new: BTreeSet<IpAddr>,
    /// See [`Election::unrequested`](crate::Election::unrequested).
    unrequested: BTreeSet<IpAddr>,
    /// The owner of each vip with [`Candidacy::Replaces`]. The claim of any other node counts.
    replaced: BTreeMap<IpAddr, NodeName>,
    /// Each vip with the start of its wait.
    free: BTreeMap<IpAddr, AwakeTime>,
    /// The same for new vips, the next one first. They are not in `free`, because each step reads all of that.
    queued: VecDeque<(IpAddr, AwakeTime)>,
    /// The most new vips that were free together, since none was.
    backlog: usize,
    polling: OwnerPolling,
    conflicts: Conflicts,
}

/// A free vip that the candidates before this node have not claimed in time.
struct DueVip {
    vip: IpAddr,
    free_for: Duration,
    needs_probe: bool,
}

impl Claimer {
    /// Takes the result of an election. Call [`Claimer::find_free`] next.
    pub(crate) fn elect(
        &mut self,
        candidacies: BTreeMap<IpAddr, Candidacy>,
        new: BTreeSet<IpAddr>,
        unrequested: BTreeSet<IpAddr>,
        owners: &Owners,
    ) {
        let replaced = candidacies.iter().filter(|(_, candidacy)| matches!(candidacy, Candidacy::Replaces { .. }));
        self.replaced = replaced.filter_map(|(vip, _)| Some((*vip, owners.other_owner(*vip)?.clone()))).collect();
        self.candidacies = Some(candidacies);
        self.new = new;
        self.unrequested = unrequested;
    }

    /// The new vips that a host outside the cluster uses, each with that host.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = (IpAddr, MacAddr)> {
        self.conflicts.hosts()
    }

    /// See [`Conflicts::probe`].
    pub(crate) fn probe_conflicts(&mut self, prober: &mut Prober, outputs: &mut VecDeque<Output>) {
        self.conflicts.probe(&self.unrequested, prober, outputs);
    }

    /// Forgets the conflicts of the vips for which `has_ended` is true, and returns these vips.
    pub(crate) fn end_conflicts(&mut self, prober: &mut Prober, has_ended: impl Fn(&IpAddr) -> bool) -> Vec<IpAddr> {
        self.conflicts.remove_if(prober, has_ended)
    }

    pub(crate) fn has_election(&self) -> bool {
        self.candidacies.is_some()
    }

    /// True if no vip is free or polled.
    pub(crate) fn is_idle(&self) -> bool {
        self.free.is_empty() && self.polling.is_empty()
    }

    /// Gives each claimable vip its place, after a change of the election or of the owners.
    pub(crate) fn find_free(&mut self, owners: &Owners, prober: &mut Prober) {
        let claimable = self.claimable_vips(owners);
        self.polling.retain(prober, |vip| claimable.contains(vip));

        // A vip that waits already keeps the start of its wait.
        let mut waits_since = std::mem::take(&mut self.free);
        waits_since.extend(self.queued.drain(..));
        for vip in claimable.into_iter().filter(|vip| !self.polling.contains(*vip)) {
            self.free.insert(vip, waits_since.get(&vip).copied().unwrap_or(prober.now()));
        }
        self.queue_new_vips(owners);

        // This comes last, because a queued vip must give up its room in the prober.
        prober.retain(Purpose::Claim, |vip| self.free.contains_key(vip));
    }

    /// The vips for which this node is a candidate, and which have no owner, or only one that this node replaces.
    fn claimable_vips(&self, owners: &Owners) -> BTreeSet<IpAddr> {
        let mut claimable = BTreeSet::new();
        for (&vip, candidacy) in self.candidacies.iter().flatten() {
            let stays_with_other = owners.other_owner(vip).is_some_and(|owner| self.replaced.get(&vip) != Some(owner));
            if !owners.is_own(vip) && !stays_with_other && *candidacy != Candidacy::HandsOver {
                claimable.insert(vip);
            }
        }
        claimable
    }

    /// Moves the new vips that the prober has no room for from `free` to `queued`.
    ///
    /// Each node begins with the vips for which it ranks first, so that the nodes probe different ones.
    fn queue_new_vips(&mut self, owners: &Owners) {
        let new = self.free.iter().filter(|(vip, _)| self.never_had_owner(**vip, owners));
        let mut new: Vec<_> = new.map(|(vip, since)| (self.rank(*vip), *since, *vip)).collect();
        self.backlog = if new.is_empty() { 0 } else { self.backlog.max(new.len()) };

        new.sort_unstable();
        for (_, since, vip) in new.into_iter().skip(MAX_PARALLEL_SERIES) {
            self.free.remove(&vip);
            self.queued.push_back((vip, since));
        }
    }

    fn never_had_owner(&self, vip: IpAddr, owners: &Owners) -> bool {
        self.new.contains(&vip) && owners.why_free(vip).is_none()
    }

    /// Leaves a vip to a node whose hellos do not arrive, for as long as that node answers.
    pub(crate) fn start_polling(&mut self, vip: IpAddr, owner: Option<MacAddr>, awake: AwakeTime) {
        self.free.remove(&vip);
        self.polling.add(vip, owner, awake);
    }

    /// Hellos show the owners again. Each polled vip without a claim is free since its last answer.
    pub(crate) fn stop_polling(&mut self, prober: &mut Prober) {
        self.free.extend(self.polling.stop(prober));
    }

    /// Claims each free vip whose wait and probes have ended.
    pub(crate) fn claim(
        &mut self,
        now: Timestamp,
        members: &Members,
        owners: &mut Owners,
        prober: &mut Prober,
        outputs: &mut VecDeque<Output>,
    ) {
        let due = self.due_vips(members, owners);

        // The candidates probe these vips again, in their order.
        for vip in self.polling.find_unanswered(members.hearing(), prober) {
            self.free.insert(vip, members.awake());
        }

        let free_before = self.free.len();
        let mut claims = Vec::new();
        for DueVip { vip, free_for, needs_probe } in due {
            if needs_probe {
                let may_claim = self.probe(vip, members, prober, outputs);
                if !may_claim {
                    continue;
                }
            }

            debug_assert!(self.conflicts.hosts().all(|(used, _)| used != vip), "another host uses {vip}");
            self.free.remove(&vip);
            let (epoch, mut cause) = owners.prepare_claim(vip);
            // This node may have become a candidate only after the offer, as when it gets the only pod of a Service.
            if let (ClaimCause::New, Some((_, owner))) = (&cause, other_claims::offers_of(members, vip).next()) {
                cause = ClaimCause::HandedOver(owner.clone());
            }
            outputs.push_back(Output::Notice(Notice::Gained { vip, epoch, cause, free_since: now - free_for }));
            claims.push((vip, Some(Claim { epoch, is_offered: false })));
        }
        owners.change(claims, outputs);

        // Each vip that has left `free` makes room for the probes of a queued one.
        let room = free_before - self.free.len();
        self.free.extend(self.queued.drain(..room.min(self.queued.len())));
    }

    /// The free vips for which this node has waited its turn.
    fn due_vips(&self, members: &Members, owners: &Owners) -> Vec<DueVip> {
        let lacks_hellos = members.cannot_rely_on_hellos();
        let mut due = Vec::new();
        for (&vip, &since) in &self.free {
            // Without hellos, the answers of other nodes show the owner.
            let needs_probe = lacks_hellos || self.never_had_owner(vip, owners);
            let free_for = members.awake().since(since);
            if self.wait_before_claim(vip, needs_probe, members, owners).is_some_and(|wait| free_for >= wait) {
                due.push(DueVip { vip, free_for, needs_probe });
            }
        }
        due
    }

    /// Continues the probes of a free vip. Returns true if they have ended and this node may claim the vip.
    fn probe(&mut self, vip: IpAddr, members: &Members, prober: &mut Prober, outputs: &mut VecDeque<Output>) -> bool {
        let is_new = self.new.contains(&vip);
        // The kernel of a node can answer for every vip. So its answer counts only if there are no hellos.
        let counts_nodes = members.cannot_rely_on_hellos();
        let Some(answers) = prober.run_claim_series(vip, is_new, counts_nodes) else { return false };

        if counts_nodes && !answers.nodes.is_empty() {
            self.start_polling(vip, answers.nodes.keys().next().copied(), members.awake());
            return false;
        }

        // Only a new vip is left to a host outside the cluster.
        if is_new && let Some(host) = answers.outsider() {
            self.free.remove(&vip);
            self.conflicts.add(vip, host, self.rank(vip), members.awake());
            outputs.push_back(Output::Used(vip, host));
            return false;
        }
        true
    }

    /// The place of this node among the candidates, from 0. The highest number if it is no candidate.
    fn rank(&self, vip: IpAddr) -> u32 {
        match self.candidacies.as_ref().and_then(|candidacies| candidacies.get(&vip)) {
            Some(Candidacy::Candidate { rank } | Candidacy::Replaces { rank } | Candidacy::LastResort { rank }) => {
                *rank
            }
            Some(Candidacy::HandsOver) | None => u32::MAX,
        }
    }

    /// For how long a vip must be free before this node claims it. `None` if this node is no candidate.
    fn wait_before_claim(&self, vip: IpAddr, is_probed: bool, members: &Members, owners: &Owners) -> Option<Duration> {
        let (rank, mut wait) = match *self.candidacies.as_ref()?.get(&vip)? {
            Candidacy::Candidate { rank } | Candidacy::Replaces { rank } => (rank, Duration::ZERO),
            Candidacy::LastResort { rank } if other_claims::offers_of(members, vip).next().is_none() => {
                (rank, LAST_RESORT_DELAY)
            }
            Candidacy::LastResort { .. } | Candidacy::HandsOver => return None,
        };

        // Further candidates wait until the first one has probed a new vip, which may be the last of the backlog. A vip
        // that had an owner needs no such wait: each candidate sends its last probe after the claim of the one before.
        if rank > 0 && is_probed && self.new.contains(&vip) {
            let batches = u32::try_from(self.backlog.div_ceil(MAX_PARALLEL_SERIES).max(1)).unwrap_or(u32::MAX);
            wait += NEW_VIP_PROBE_TIME.saturating_mul(batches);
        }

        // An owner that this node replaces still answers, like one that offers the vip.
        if owners.other_owner(vip).is_some() {
            return Some(wait + OFFER_CANDIDATE_DELAY * rank);
        }
        wait += match owners.why_free(vip) {
            Some(ClaimCause::Withdrawn(_)) => WITHDRAWN_VIP_DELAY + CANDIDATE_DELAY * rank,
            Some(ClaimCause::HandedOver(owner)) if other_claims::is_offered_by(members, owner, vip) => {
                OFFER_CANDIDATE_DELAY * rank
            }
            _ => CANDIDATE_DELAY * rank,
        };
        Some(wait)
    }
}
