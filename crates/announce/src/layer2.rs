//! What this node does for each vip in Layer 2. It judges the nodes, elects the owners, and then takes its own part.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{Candidacy, EipName, InterfaceName, MacAddr, NodeName, NodeSet, ServiceId, SharedMap};

use crate::candidates::Candidates;
use crate::decision_inputs::Inputs;
use crate::elect::{VipCandidates, elect, rank};
use crate::eligibility::Judge;
use crate::reporter::reports_for;
use crate::serving::{unserved, without_pod_on};
use crate::standing::{Standing, StandingMemo, Standings};
use crate::vips::Vip;
use crate::{LocalView, Memory, Snapshot, WithholdCause, health};

/// A vip for which this node has won the election: where it would answer, and for which objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layer2Spec {
    pub interface: InterfaceName,
    pub service: ServiceId,
    pub eip: EipName,
    /// True if the node is drained, and no other node can announce the vip.
    pub is_kept_despite_drain: bool,
}

/// The part of [`Announcements`](crate::Announcements) that follows from Layer 2. The lists of vips are sorted.
#[derive(Debug, Default)]
pub(crate) struct Layer2Decision {
    pub(crate) owned: BTreeMap<IpAddr, Layer2Spec>,
    pub(crate) candidacies: Vec<(IpAddr, (InterfaceName, Candidacy))>,
    pub(crate) new: BTreeSet<IpAddr>,
    pub(crate) last_resort: BTreeSet<IpAddr>,
    pub(crate) in_conflict: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
    pub(crate) interfaces: BTreeSet<InterfaceName>,
    pub(crate) ipv4_interfaces: BTreeSet<InterfaceName>,
    /// The ends of the Eips' ranges, each with the interface on which this node would answer.
    pub(crate) eip_interfaces: Vec<(IpAddr, InterfaceName)>,
    pub(crate) withheld: Vec<(IpAddr, WithholdCause)>,
    /// What the Speaker of this node shows: some entries of `withheld`, and the Services that its vips do not serve.
    pub(crate) to_report: Vec<(IpAddr, WithholdCause)>,
    pub(crate) clashes: Vec<(IpAddr, WithholdCause)>,
    standings: SharedMap<IpAddr, Standing>,
}

impl Layer2Decision {
    /// True if the vip uses Layer 2.
    pub(crate) fn covers(&self, vip: IpAddr) -> bool {
        self.election_of(vip).is_some()
    }

    /// `None` if the vip does not use Layer 2.
    pub(crate) fn election_of(&self, vip: IpAddr) -> Option<&VipCandidates> {
        Some(&self.standings.get(&vip)?.election)
    }
}

pub(crate) fn decide(inputs: &Inputs<'_>, candidates: &Candidates<'_>, memo: &mut StandingMemo) -> Layer2Decision {
    let Inputs { vips, view, common, .. } = *inputs;
    let mut rules = Standings::new(candidates);
    let owners = view.owners.iter().map(|(vip, node)| (*vip, node.clone()));
    let standings = memo.update_with_listed(common, vips, owners, |_, vip, owner| {
        vip.in_layer2().then(|| rules.of(vip, owner.map(AsRef::as_ref)))
    });

    let mut round = Round::new(inputs, candidates, rules.judge);
    // Reserving the capacity avoids reallocations, which cause page faults with thousands of vips.
    round.decision.withheld.reserve(standings.len());

    // One election covers all vips, because it balances their number on the nodes.
    let all_elected = elect(standings.iter().map(|(vip, standing)| (*vip, &standing.election)), candidates);
    for ((standing, vip), elected) in vips.beside(&standings).zip(all_elected) {
        let Some(vip) = vip else { continue };
        round.record_standing(vip, standing);
        round.add_candidacy(vip, standing, elected);
        round.own_or_withhold(vip, standing, elected);
    }
    Layer2Decision { standings, ..round.decision }
}

/// The inputs of one decision, and its result so far.
struct Round<'a> {
    snapshot: &'a Snapshot,
    view: &'a LocalView,
    memory: &'a Memory,
    candidates: &'a Candidates<'a>,
    judge: Judge<'a>,
    with_api_server: NodeSet,
    decision: Layer2Decision,
}

impl<'a> Round<'a> {
    fn new(inputs: &Inputs<'a>, candidates: &'a Candidates<'a>, mut judge: Judge<'a>) -> Self {
        let Inputs { snapshot, view, memory, .. } = *inputs;
        let with_api_server = NodeSet::of(&candidates.nodes, |candidate| !health::may_replace(view, candidate.name));

        let eip_interfaces = judge.find_own_interfaces();
        let interfaces = eip_interfaces.iter().map(|(_, name)| name.clone()).collect();
        let decision = Layer2Decision { eip_interfaces, interfaces, ..Layer2Decision::default() };
        Self { snapshot, view, memory, candidates, judge, with_api_server, decision }
    }

    /// Records whether this node is a last resort for the vip, the interface on which it would answer, and an address
    /// conflict there.
    fn record_standing(&mut self, vip: &Vip, standing: &Standing) {
        if standing.is_last_resort {
            self.decision.last_resort.insert(vip.address);
        }
        let Some(interface) = &standing.interface else { return };
        // A vip may be outside every Eip: its Eip was deleted or has other addresses now.
        if !self.decision.interfaces.contains(interface) {
            self.decision.interfaces.insert(interface.clone());
        }
        if vip.address.is_ipv4() && !self.decision.ipv4_interfaces.contains(interface) {
            self.decision.ipv4_interfaces.insert(interface.clone());
        }
        if matches!(standing.why_withheld.as_deref(), Some(WithholdCause::InConflict { .. })) {
            self.decision.in_conflict.entry(interface.clone()).or_default().insert(vip.address);
        }
    }

    /// Records how this node claims or offers the vip.
    fn add_candidacy(&mut self, vip: &Vip, standing: &Standing, elected: Option<usize>) {
        let of_election = elected.and_then(|elected| self.candidacy(vip.address, standing, elected));
        let offer = standing.is_kept_without_route.then_some(Candidacy::HandsOver);
        let Some(candidacy) = of_election.or(offer).or(standing.last_resort) else { return };
        let may_elected_be_late = self.memory.takeover.ends_at().is_some() && elected != self.candidates.own;
        if may_elected_be_late && candidacy != Candidacy::HandsOver {
            return;
        }
        if vip.is_new {
            self.decision.new.insert(vip.address);
        }

        let mut interface = standing.interface.as_ref();
        if candidacy == Candidacy::HandsOver {
            // This node may no longer have a suitable interface, so it stays on the present one.
            interface = self.memory.answering.get(&vip.address).or(interface);
            if interface.is_some_and(|interface| self.judge.is_on_other_lan(vip, interface)) {
                // No node on that LAN would take the offer.
                return;
            }
        }
        if let Some(interface) = interface {
            self.decision.candidacies.push((vip.address, (interface.clone(), candidacy)));
        }
    }

    /// How this node takes part in the election. `None` if another node owns the vip, or if this node may not announce
    /// the vip.
    fn candidacy(&self, vip: IpAddr, standing: &Standing, elected: usize) -> Option<Candidacy> {
        let Self { view, candidates, .. } = *self;
        let (election, owner) = (&standing.election, standing.owner.as_ref());
        let rank = if candidates.own == Some(elected) {
            0
        } else if owner == Some(&view.node) {
            return Some(Candidacy::HandsOver);
        } else if election.fixed_owner.is_some() {
            return None;
        } else {
            // An owner that may no longer announce the vip must hand it over, so the other nodes stay candidates.
            let own = candidates.own.filter(|own| election.nodes.contains(*own))?;
            rank(vip, election, own, elected, candidates)
        };

        let replaces = owner.is_some_and(|owner| health::may_replace(view, owner));
        Some(if replaces { Candidacy::Replaces { rank } } else { Candidacy::Candidate { rank } })
    }

    /// Records the vip as owned or withheld, and the cause if this node must report it.
    fn own_or_withhold(&mut self, vip: &Vip, standing: &Standing, elected: Option<usize>) {
        let Standing { is_kept_despite_drain, is_kept_without_route, .. } = *standing;
        let is_elected = elected.is_some() && elected == self.candidates.own;

        // One node reports on each vip: the elected node, or else one of the nodes that pass the most rules.
        let is_reporter = if elected.is_some() {
            is_elected
        } else {
            let nodes = standing.passing_most_rules.as_ref().unwrap_or(&self.candidates.index.all);
            reports_for(nodes, vip.address, self.candidates)
        };
        if is_reporter {
            for (service, older, port) in &vip.holders.clashes {
                let clash =
                    WithholdCause::PortClash { service: service.id.clone(), older: older.id.clone(), port: *port };
                self.decision.clashes.push((vip.address, clash));
            }
        }

        // An owner answers until the elected node has claimed the vip.
        let still_answers = || elected.is_some() && self.memory.answering.contains_key(&vip.address);
        if vip.has_local_service && (is_elected || is_kept_without_route || still_answers()) {
            let causes = without_pod_on(&self.view.node, vip, is_elected);
            self.decision.to_report.extend(causes.into_iter().map(|cause| (vip.address, cause)));
        }

        if is_elected && let (Some(interface), Some(eip)) = (&standing.interface, &vip.eip) {
            let spec = Layer2Spec {
                interface: interface.clone(),
                service: vip.service.id.clone(),
                eip: eip.name.clone(),
                is_kept_despite_drain,
            };
            self.decision.owned.insert(vip.address, spec);
            if vip.holders.may_need_different_nodes() {
                let own = NodeSet::filtered(self.candidates.nodes.len(), |node| Some(node) == elected);
                let causes = unserved(self.candidates, vip, &own);
                self.decision.to_report.extend(causes.into_iter().map(|cause| (vip.address, cause)));
            }
            return;
        }

        let owner = standing.owner.as_ref();
        let owner_problem = self.problem_of_owner(vip.address, owner);
        // Other nodes also report a problem that the owner cannot report itself. An owner without a route reports that
        // no failover is left.
        let must_report = is_reporter || is_kept_without_route || owner_problem.is_some();
        let cause = owner_problem
            .or_else(|| standing.why_withheld.as_deref().cloned())
            .unwrap_or_else(|| cause_of_other_owner(self.candidates, elected, owner));
        if must_report {
            self.decision.to_report.push((vip.address, cause.clone()));
        }
        self.decision.withheld.push((vip.address, cause));
    }

    /// A problem that this node must report, because the owner cannot.
    fn problem_of_owner(&self, vip: IpAddr, owner: Option<&NodeName>) -> Option<WithholdCause> {
        if let Some(cause) = self.failed_answer_check(vip, owner) {
            return Some(cause);
        }
        // The owner has lost the API server.
        let owner = owner?;
        if health::may_replace(self.view, owner) && reports_for(&self.with_api_server, vip, self.candidates) {
            return Some(WithholdCause::OwnerCutOff { node: owner.clone() });
        }
        None
    }

    fn failed_answer_check(&self, vip: IpAddr, owner: Option<&NodeName>) -> Option<WithholdCause> {
        let hosts: Vec<MacAddr> = self.view.wrong_answers.get(&vip)?.iter().copied().collect();
        match hosts[..] {
            [] => Some(WithholdCause::NotAnswered),
            [host] => {
                // Only the owner's report shows all its MAC addresses. The check may be older than the report or the owner.
                let node = self.snapshot.node_with_mac(host);
                let is_wrong = node != owner && self.snapshot.has_speaker(owner?);
                is_wrong.then(|| WithholdCause::WrongAnswer { host, node: node.cloned() })
            }
            _ => Some(WithholdCause::SeveralAnswer { hosts }),
        }
    }
}

/// The cause if another node owns the vip or is elected to own it.
fn cause_of_other_owner(
    candidates: &Candidates<'_>,
    elected: Option<usize>,
    owner: Option<&NodeName>,
) -> WithholdCause {
    match elected.and_then(|n| candidates.nodes.get(n)).map(|c| c.name) {
        Some(node) if Some(node) == owner => WithholdCause::OwnedElsewhere { node: node.clone() },
        Some(node) => WithholdCause::ElectedElsewhere { node: node.clone() },
        None => WithholdCause::SpeakerNotReady,
    }
}
