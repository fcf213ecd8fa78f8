//! When this node claims a free vip: after the candidates before it, and after the probes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Candidacy, MacAddr, NodeName, Timestamp};

use crate::claims::Claim;
use crate::conflicts::Conflicts;
use crate::io::Output;
use crate::members::Members;
use crate::notice::{ClaimCause, Notice};
use crate::owners::Owners;
use crate::polled::Polled;
use crate::prober::{NEW_VIP_PROBED_AFTER, Prober, Purpose};
use crate::timing::{BETWEEN_CANDIDATES, BETWEEN_CANDIDATES_OF_OFFERED, CHANGE_ARRIVES, LAST_RESORT_AFTER};

#[derive(Debug, Clone, Default)]
pub(crate) struct Claimer {
    /// `None` before the first election.
    candidacies: Option<BTreeMap<IpAddr, Candidacy>>,
    /// See [`Election::new`](crate::Election::new).
    new: BTreeSet<IpAddr>,
    /// The owner of each vip with [`Candidacy::Replaces`]. The claim of any other node counts.
    replaced: BTreeMap<IpAddr, NodeName>,
    /// For each vip that this node may claim and no node owns: since when.
    free: BTreeMap<IpAddr, Duration>,
    /// The vips that would be free, but a node answers the probes for them.
    polled: Polled,
    pub(crate) conflicts: Conflicts,
}

impl Claimer {
    pub(crate) fn elect(&mut self, candidacies: BTreeMap<IpAddr, Candidacy>, new: BTreeSet<IpAddr>, owners: &Owners) {
        let replaced = candidacies.iter().filter(|(_, candidacy)| matches!(candidacy, Candidacy::Replaces { .. }));
        self.replaced = replaced.filter_map(|(vip, _)| Some((*vip, owners.others.get(vip)?.1.clone()))).collect();
        (self.candidacies, self.new) = (Some(candidacies), new);
    }

    pub(crate) fn has_election(&self) -> bool {
        self.candidacies.is_some()
    }

    /// True if no vip is free or polled.
    pub(crate) fn is_idle(&self) -> bool {
        self.free.is_empty() && self.polled.vips.is_empty()
    }

    /// Finds the free vips after a change of the election or of the owners.
    pub(crate) fn find_free(&mut self, owners: &Owners, prober: &mut Prober) {
        let mut free = BTreeMap::new();
        for (vip, candidacy) in self.candidacies.iter().flatten() {
            let other = owners.others.get(vip).filter(|(_, owner)| self.replaced.get(vip) != Some(owner));
            if !owners.is_own(*vip) && other.is_none() && *candidacy != Candidacy::HandsOver {
                free.insert(*vip, self.free.get(vip).copied().unwrap_or(prober.now()));
            }
        }
        self.polled.vips.retain(|vip, _| free.remove(vip).is_some());
        prober.retain(Purpose::Claim, |vip| free.contains_key(vip));
        prober.retain(Purpose::Poll, |vip| self.polled.vips.contains_key(vip));
        self.free = free;
    }

    /// Leaves a vip to a node whose hellos do not arrive, for as long as that node answers.
    pub(crate) fn poll(&mut self, vip: IpAddr, owner: Option<MacAddr>, awake: Duration) {
        self.free.remove(&vip);
        self.polled.vips.insert(vip, (awake, owner));
    }

    /// Hellos show the owners again. Each polled vip without a claim is free since its last answer.
    pub(crate) fn stop_polling(&mut self, prober: &mut Prober) {
        prober.retain(Purpose::Poll, |_| false);
        self.free.extend(std::mem::take(&mut self.polled).vips.into_iter().map(|(vip, (at, _))| (vip, at)));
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
        let (awake, lacks_hellos) = (members.awake(), members.lack_hellos());
        // Without hellos, the answers of other nodes show the owner.
        let is_probed = |vip| lacks_hellos || self.new.contains(&vip) && !owners.causes.contains_key(&vip);
        let is_due = |(&vip, &since): (&IpAddr, &Duration)| {
            let wait = self.wait_before_claim(vip, is_probed(vip), members, owners)?;
            (awake.saturating_sub(since) >= wait).then(|| (vip, since, is_probed(vip)))
        };
        let due: Vec<_> = self.free.iter().filter_map(is_due).collect();
        // The candidates probe these vips again, in their order.
        self.free.extend(self.polled.find_free(prober).into_iter().map(|vip| (vip, awake)));
        let mut claims = Vec::new();
        for (vip, since, is_probed) in due {
            if is_probed {
                let is_new = self.new.contains(&vip);
                let Some(answers) = prober.probe_before_claim(vip, is_new) else { continue };
                // The kernel of a node can answer for every vip. So its answer counts only if there are no hellos.
                if lacks_hellos && !answers.nodes.is_empty() {
                    self.poll(vip, answers.nodes.first().copied(), awake);
                    continue;
                }
                // Only a new vip is left to a host outside the cluster.
                if let Some(host) = answers.hosts.difference(&answers.nodes).next().filter(|_| is_new) {
                    self.free.remove(&vip);
                    self.conflicts.add(vip, *host, self.rank(vip), awake);
                    outputs.push_back(Output::Used(vip, *host));
                    continue;
                }
            }
            self.free.remove(&vip);
            let (epoch, free_since) = (owners.epochs.next(vip), now - awake.saturating_sub(since));
            owners.epochs.record(vip, epoch);
            let replaced = owners.others.get(&vip).map(|(_, owner)| ClaimCause::Replaced(owner.clone()));
            let cause = replaced.or(owners.causes.remove(&vip)).unwrap_or(ClaimCause::New);
            outputs.push_back(Output::Notice(Notice::Gained { vip, epoch, cause, free_since }));
            claims.push((vip, Some(Claim { epoch, is_offered: false })));
        }
        owners.change(claims, outputs);
    }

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
        let (rank, last) = match *self.candidacies.as_ref()?.get(&vip)? {
            Candidacy::Candidate { rank } | Candidacy::Replaces { rank } => (rank, Duration::ZERO),
            Candidacy::LastResort { rank } if members.offers_of(vip).next().is_none() => (rank, LAST_RESORT_AFTER),
            Candidacy::LastResort { .. } | Candidacy::HandsOver => return None,
        };
        // Further candidates wait until the first one has probed a new vip. A vip that had an owner needs no such wait: each candidate
        // sends its last probe after the claim of the candidate before.
        let probing =
            if rank > 0 && is_probed && self.new.contains(&vip) { NEW_VIP_PROBED_AFTER } else { Duration::ZERO };
        let (between, change) = match owners.causes.get(&vip) {
            _ if owners.others.contains_key(&vip) => (BETWEEN_CANDIDATES_OF_OFFERED, Duration::ZERO),
            Some(ClaimCause::Withdrawn(_)) => (BETWEEN_CANDIDATES, CHANGE_ARRIVES),
            Some(ClaimCause::HandedOver(owner)) if members.offers(owner, vip) => {
                (BETWEEN_CANDIDATES_OF_OFFERED, Duration::ZERO)
            }
            _ => (BETWEEN_CANDIDATES, Duration::ZERO),
        };
        Some(between * rank + probing + change + last)
    }
}
