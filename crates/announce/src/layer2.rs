//! What this node does for each vip in Layer 2. It judges the nodes, elects the owners, and then takes its own part.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

use ironlb_model::{Candidacy, EipName, InterfaceName, MacAddr, NodeName, NodeSet, ServiceId};

use crate::candidates::Candidates;
use crate::elect::{VipCandidates, elect, rank};
use crate::eligibility::Judge;
use crate::reporter::reports_for;
use crate::serving::{unserved, without_pod_on};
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
    elections: Vec<VipCandidates>,
}

impl Layer2Decision {
    /// True if the vip uses Layer 2.
    pub(crate) fn covers(&self, vip: IpAddr) -> bool {
        self.election_of(vip).is_some()
    }

    /// `None` if the vip does not use Layer 2.
    pub(crate) fn election_of(&self, vip: IpAddr) -> Option<&VipCandidates> {
        let position = self.elections.binary_search_by_key(&vip, |election| election.vip).ok()?;
        self.elections.get(position)
    }
}

pub(crate) fn decide(
    vips: &[Vip<'_>],
    snapshot: &Snapshot,
    view: &LocalView,
    memory: &Memory,
    candidates: &Candidates<'_>,
) -> Layer2Decision {
    let mut round = Round::new(snapshot, view, memory, candidates);
    // Reserving the capacity avoids reallocations, which cause page faults with thousands of vips.
    let mut found = (Vec::with_capacity(vips.len()), Vec::with_capacity(vips.len()));
    found.extend(vips.iter().filter(|vip| vip.in_layer2()).map(|vip| round.find_eligible_nodes(vip)));
    let (elections, standings) = found;
    round.decision.withheld.reserve(elections.len());

    // One election covers all vips, because it balances their number on the nodes.
    let all_elected = elect(&elections, candidates);
    for ((election, standing), elected) in elections.iter().zip(standings).zip(all_elected) {
        let interface = round.judge.interface(standing.vip);
        if let Some(interface) = interface {
            round.record_interface(&standing, interface);
        }
        round.add_candidacy(&standing, election, elected, interface);
        round.own_or_withhold(standing, elected, interface);
    }
    Layer2Decision { elections, ..round.decision }
}

/// What the rules say about this node and one vip.
struct Standing<'a> {
    vip: &'a Vip<'a>,
    /// Why this node may not announce the vip.
    why_withheld: Option<WithholdCause>,
    is_kept_despite_drain: bool,
    /// If no node passes all rules: the nodes that pass the most. One of them reports its cause.
    passing_most_rules: Option<NodeSet>,
    /// Set if this node claims the vip when no better node does.
    last_resort: Option<Candidacy>,
    /// True if this node owns the vip, and no node has a route to the `can_reach` target any more. Clients on the LAN
    /// need no route, so this node offers the vip, and answers until some node can take it.
    is_kept_without_route: bool,
}

/// The inputs of one decision, and its result so far.
struct Round<'a> {
    snapshot: &'a Snapshot,
    view: &'a LocalView,
    memory: &'a Memory,
    candidates: &'a Candidates<'a>,
    judge: Judge<'a>,
    /// The vips that `ironlb rebalance` moves, each with its next owner.
    takers: BTreeMap<IpAddr, usize>,
    with_api_server: NodeSet,
    decision: Layer2Decision,
}

impl<'a> Round<'a> {
    fn new(snapshot: &'a Snapshot, view: &'a LocalView, memory: &'a Memory, candidates: &'a Candidates<'a>) -> Self {
        let mut judge = Judge::layer2(snapshot, view, candidates);
        let mut takers = BTreeMap::new();
        for (n, candidate) in candidates.nodes.iter().enumerate() {
            takers.extend(candidate.node.takes.iter().map(|vip| (*vip, n)));
        }
        let with_api_server = NodeSet::of(&candidates.nodes, |candidate| !health::may_replace(view, candidate.name));

        let eip_interfaces = judge.find_own_interfaces();
        let interfaces = eip_interfaces.iter().map(|(_, name)| name.clone()).collect();
        let decision = Layer2Decision { eip_interfaces, interfaces, ..Layer2Decision::default() };
        Self { snapshot, view, memory, candidates, judge, takers, with_api_server, decision }
    }

    /// Returns the input for the election of this vip: the nodes that may own it, and the node that should keep it. The
    /// second value says whether this node may announce the vip, and why not.
    ///
    /// Also records the vip in the decision if this node may own it only as a last resort.
    fn find_eligible_nodes(&mut self, vip: &'a Vip<'a>) -> (VipCandidates, Standing<'a>) {
        let mut standing = Standing {
            vip,
            why_withheld: None,
            is_kept_despite_drain: false,
            passing_most_rules: None,
            last_resort: None,
            is_kept_without_route: false,
        };
        let judgment = match self.judge.judge(vip) {
            Ok(judgment) => judgment,
            // All nodes have this cause.
            Err(cause) => {
                standing.why_withheld = Some(cause);
                let nodes = self.candidates.index.none();
                let tiers = Rc::clone(&self.candidates.tiers);
                return (VipCandidates { vip: vip.address, nodes, tiers, fixed_owner: None }, standing);
            }
        };

        standing.why_withheld = judgment.why_withheld();
        if judgment.nodes.is_empty() {
            standing.passing_most_rules = Some(judgment.nodes_passing_most_rules());
            standing.is_kept_without_route = self.view.owners.get(&vip.address) == Some(&self.view.node)
                && matches!(standing.why_withheld, Some(WithholdCause::CannotReach { .. }));
        }
        standing.last_resort = last_resort_candidacy(vip, judgment.last_resort_rank, self.view);
        if judgment.last_resort_rank.is_some() {
            self.decision.last_resort.insert(vip.address);
        }

        // The node that `ironlb rebalance` has chosen takes precedence over the present owner.
        let taker = self.takers.get(&vip.address).copied().filter(|taker| judgment.nodes.contains(*taker));
        let fixed_owner = taker.or(judgment.owner);
        let tiers = judgment.tiers();
        standing.is_kept_despite_drain = judgment.is_kept_despite_drain;
        (VipCandidates { vip: vip.address, nodes: judgment.nodes, tiers, fixed_owner }, standing)
    }

    /// Records the interface on which this node would answer for the vip, and an address conflict there.
    fn record_interface(&mut self, standing: &Standing<'_>, interface: &InterfaceName) {
        // A vip may be outside every Eip: its Eip was deleted or has other addresses now.
        if !self.decision.interfaces.contains(interface) {
            self.decision.interfaces.insert(interface.clone());
        }
        if standing.vip.address.is_ipv4() && !self.decision.ipv4_interfaces.contains(interface) {
            self.decision.ipv4_interfaces.insert(interface.clone());
        }
        if matches!(standing.why_withheld, Some(WithholdCause::InConflict { .. })) {
            self.decision.in_conflict.entry(interface.clone()).or_default().insert(standing.vip.address);
        }
    }

    /// Records how this node claims or offers the vip. `interface` is the one that the Eip chooses now.
    fn add_candidacy(
        &mut self,
        standing: &Standing<'_>,
        election: &VipCandidates,
        elected: Option<usize>,
        mut interface: Option<&'a InterfaceName>,
    ) {
        let vip = standing.vip;
        let of_election = elected.and_then(|elected| self.candidacy(election, elected));
        let offer = standing.is_kept_without_route.then_some(Candidacy::HandsOver);
        let Some(candidacy) = of_election.or(offer).or(standing.last_resort) else { return };
        let may_elected_be_late = self.memory.takeover.ends_at().is_some() && elected != self.candidates.own;
        if may_elected_be_late && candidacy != Candidacy::HandsOver {
            return;
        }
        if vip.is_new {
            self.decision.new.insert(vip.address);
        }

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
    fn candidacy(&self, election: &VipCandidates, elected: usize) -> Option<Candidacy> {
        let Self { view, candidates, .. } = *self;
        let owner = view.owners.get(&election.vip);
        let rank = if candidates.own == Some(elected) {
            0
        } else if owner == Some(&view.node) {
            return Some(Candidacy::HandsOver);
        } else if election.fixed_owner.is_some() {
            return None;
        } else {
            // An owner that may no longer announce the vip must hand it over, so the other nodes stay candidates.
            let own = candidates.own.filter(|own| election.nodes.contains(*own))?;
            rank(election, own, elected, candidates)
        };

        let replaces = owner.is_some_and(|owner| health::may_replace(view, owner));
        Some(if replaces { Candidacy::Replaces { rank } } else { Candidacy::Candidate { rank } })
    }

    /// Records the vip as owned or withheld, and the cause if this node must report it.
    fn own_or_withhold(&mut self, standing: Standing<'_>, elected: Option<usize>, interface: Option<&InterfaceName>) {
        let Standing { vip, why_withheld, is_kept_despite_drain, passing_most_rules, is_kept_without_route, .. } =
            standing;
        let is_elected = elected.is_some() && elected == self.candidates.own;

        // One node reports on each vip: the elected node, or else one of the nodes that pass the most rules.
        let is_reporter = if elected.is_some() {
            is_elected
        } else {
            let nodes = passing_most_rules.as_ref().unwrap_or(&self.candidates.index.all);
            reports_for(nodes, vip.address, self.candidates, self.view)
        };
        if is_reporter {
            for &(service, older, port) in &vip.holders.clashes {
                let clash = WithholdCause::PortClash { service: service.id.clone(), older: older.id.clone(), port };
                self.decision.clashes.push((vip.address, clash));
            }
        }

        // An owner answers until the elected node has claimed the vip.
        let still_answers = elected.is_some() && self.memory.answering.contains_key(&vip.address);
        if is_elected || is_kept_without_route || still_answers {
            let causes = without_pod_on(&self.view.node, vip, is_elected);
            self.decision.to_report.extend(causes.into_iter().map(|cause| (vip.address, cause)));
        }

        if is_elected && let (Some(interface), Some(eip)) = (interface, &vip.eip) {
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

        let owner = self.view.owners.get(&vip.address);
        let owner_problem = self.problem_of_owner(vip.address, owner);
        // Other nodes also report a problem that the owner cannot report itself. An owner without a route reports that
        // no failover is left.
        let must_report = is_reporter || is_kept_without_route || owner_problem.is_some();
        let cause =
            owner_problem.or(why_withheld).unwrap_or_else(|| cause_of_other_owner(self.candidates, elected, owner));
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
        if health::may_replace(self.view, owner) && reports_for(&self.with_api_server, vip, self.candidates, self.view)
        {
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

/// How this node claims a vip that no better node claims. `rank` is its place after these nodes.
fn last_resort_candidacy(vip: &Vip<'_>, rank: Option<usize>, view: &LocalView) -> Option<Candidacy> {
    let rank = u32::try_from(rank?).unwrap_or(u32::MAX);
    // Better nodes may need many seconds to probe a new vip. But a stale node does not know the vip at all.
    let is_being_probed = vip.is_new && view.unhealthy.is_empty();
    if is_being_probed || view.owners.contains_key(&vip.address) {
        return None;
    }
    Some(Candidacy::LastResort { rank })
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
