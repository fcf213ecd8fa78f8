//! Whether a node may announce a vip and, if not, why.
//!
//! Layer 2 and BGP use these rules. [`Judge::judge`] first checks the conditions that are the same on all nodes. Then
//! it applies each [`Rule`] to all nodes at once, because a speaker has only some milliseconds for 10,000 vips on 100
//! nodes. The rules that need only objects are in `crates/model/src/election/eligibility.rs`.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use ironlb_model::{
    Choices, Eip, InterfaceName, IpFamily, Node, NodeName, NodeSet, Prefix, Role, SpeakerSummary, is_subnet,
};

use crate::candidates::{Candidate, Candidates, Cordon, Links};
use crate::interface::{Choice, Nic, chosen_by_node, wired_nics};
use crate::reporter::reports_for;
use crate::serving::unserved;
use crate::vips::Vip;
use crate::{LocalView, Snapshot, WithholdCause};

/// The rules for a node, in order: the first rule that the node fails gives the reason. BGP has only `Selector` and
/// `Endpoint`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The `nodeSelector` of the Eip matches the node.
    Selector,
    /// The node has an interface on which the Eip lets it answer.
    Interface,
    /// A connection that arrives at the node finds an endpoint.
    Endpoint,
    /// One of these interfaces has a subnet with the vip. If no node passes, the nodes on the LAN of that subnet pass,
    /// or all nodes if no node has the subnet.
    Subnet,
    /// The node can pass the traffic on (`health.rs`). This rule and the next ones are ignored if no node passes them.
    Health,
    /// The network of the node works. If not, connections do not reach pods on other nodes.
    Network,
    /// No [`NodeFault`](ironlb_model::NodeFault) makes the node give way (`data_path.rs`).
    DataPath,
    /// The node is not drained.
    Drain,
    /// The node has no label that excludes it from load balancing. Only for `Memory::excluded_vips`.
    Label,
    /// The node's link to the LAN of the vip loses no frames. A weaker form, that it is not lossy, comes before `Drain`.
    Link,
    /// The node is healthy. Only if the kubelet and the kube-proxy of the owner have stopped.
    Proxy,
    /// The node is healthy, and can forward the connections of a cordoned owner.
    Cordon,
    /// The node is not an owner that has long been without the API server. Of the others, healthy ones come first.
    Contact,
}

/// Which nodes may announce one vip.
#[derive(Debug)]
pub(crate) struct Judgment<'j> {
    pub(crate) nodes: NodeSet,
    /// The node that owns the vip in Layer 2, while that node may announce the vip.
    pub(crate) owner: Option<usize>,
    /// The rank of this node after all of `nodes`, if only a rule excludes it that can be ignored.
    pub(crate) last_rank: Option<usize>,
    /// True if no node that may announce the vip has a subnet with it.
    pub(crate) is_off_subnet: bool,
    /// True if only drained nodes can announce the vip.
    pub(crate) is_kept_despite_drain: bool,
    pub(crate) eip: &'j Arc<Eip>,
    /// The nodes that pass each rule.
    rules: Vec<(Rule, Cow<'j, NodeSet>)>,
    vip: &'j Vip<'j>,
    eip_rules: &'j EipRules<'j>,
    candidates: &'j Candidates<'j>,
}

impl<'j> Judgment<'j> {
    /// Narrows `nodes` by each rule in turn, and drops an owner that may no longer announce the vip.
    fn apply(&mut self, rules: Vec<(Rule, Cow<'j, NodeSet>)>, snapshot: &Snapshot, view: &LocalView) {
        for (rule, passing) in &rules {
            match rule {
                Rule::Selector | Rule::Endpoint => self.require(passing),
                Rule::Interface => self.nodes.intersect(passing),
                Rule::Subnet => self.narrow_to_subnet(passing, snapshot, view),
                Rule::Health
                | Rule::Network
                | Rule::DataPath
                | Rule::Drain
                | Rule::Label
                | Rule::Link
                | Rule::Proxy
                | Rule::Cordon
                | Rule::Contact => {
                    self.prefer(*rule, passing);
                }
            }
        }
        self.rules = rules;
        self.owner = self.owner.filter(|owner| self.nodes.contains(*owner));
    }

    /// Applies a rule that holds even if no node passes it.
    fn require(&mut self, passing: &NodeSet) {
        self.nodes.intersect(passing);
        self.owner = self.owner.filter(|owner| passing.contains(*owner));
    }

    /// Keeps the nodes on the subnet of the vip, or else those on the LAN where clients look for it.
    fn narrow_to_subnet(&mut self, on_subnet: &NodeSet, snapshot: &Snapshot, view: &LocalView) {
        if let Some(nodes) = self.nodes.overlap(on_subnet) {
            self.nodes = nodes;
            return;
        }

        self.is_off_subnet = true;
        if self.nodes.is_empty() {
            return;
        }
        if let Some(subnets) = self.eip_rules.lan_of(self.vip.address, snapshot, view) {
            // Only nodes that cannot announce have the subnet. They still show which LAN it is on.
            self.nodes.intersect(&self.eip_rules.on_subnets(self.candidates, subnets));
        } else if let Some(own) = self.candidates.own
            && self.nodes.contains(own)
        {
            // No LAN is that of the vip, so each LAN has its own owner.
            self.nodes.intersect(&self.on_lan_of(own));
        }
    }

    /// Applies a rule only if a node passes it, because a poor owner is better than none.
    fn prefer(&mut self, rule: Rule, passing: &NodeSet) {
        let preferred = self.preferred_nodes(passing);
        if preferred.is_empty() {
            self.is_kept_despite_drain |= rule == Rule::Drain;
            return;
        }

        self.rank_own_node_after(&preferred);
        self.nodes = preferred;
        self.owner = self.owner.filter(|owner| passing.contains(*owner));
    }

    /// The nodes that would remain after a rule that only `passing` pass.
    fn preferred_nodes(&self, passing: &NodeSet) -> NodeSet {
        let mut preferred = self.nodes.clone();
        preferred.intersect(passing);
        // Routers and hosts look for the vip on the LAN of its owner. So only nodes on the same LAN can replace an
        // owner.
        if let Some(owner) = self.owner
            && self.nodes.contains(owner)
            && !passing.contains(owner)
        {
            preferred.intersect(&self.on_lan_of(owner));
        }
        preferred
    }

    /// If this node is about to be excluded, it ranks after all preferred nodes, in the order of the names.
    fn rank_own_node_after(&mut self, preferred: &NodeSet) {
        if let Some(own) = self.candidates.own
            && self.nodes.contains(own)
            && !preferred.contains(own)
        {
            let earlier_names = self.nodes.iter().take_while(|n| *n < own).count();
            self.last_rank = Some(preferred.len() + earlier_names);
        }
    }

    /// Ranks this node after all others, if it could own the vip by the `wider` judgment.
    fn add_last_resort(&mut self, wider: &Self) {
        let Some(own) = self.candidates.own else { return };
        if self.nodes.contains(own) || self.last_rank.is_some() {
            return;
        }
        let rank = wider.nodes.iter().position(|n| n == own).or(wider.last_rank);
        self.last_rank = rank.map(|rank| self.nodes.len() + rank);
    }

    /// The nodes on the LAN on which `node` would answer for the vip.
    pub(crate) fn on_lan_of(&self, node: usize) -> NodeSet {
        self.eip_rules.on_same_lan(self.candidates, node, self.vip.address)
    }

    /// `None` if no candidate has a usable endpoint.
    fn nodes_with_endpoint(&self) -> Option<&NodeSet> {
        let (_, nodes) = self.rules.iter().find(|(rule, nodes)| *rule == Rule::Endpoint && !nodes.is_empty())?;
        Some(nodes)
    }

    /// The Services that the routes of this vip do not serve, if this node is the one that reports them.
    pub(crate) fn unserved_in_bgp(&self, view: &LocalView) -> Vec<WithholdCause> {
        if !self.vip.holders.may_need_different_nodes() {
            return Vec::new();
        }
        let mut advertising = self.eip_rules.able_nodes(self.candidates, self.vip.address);
        advertising.intersect(&self.nodes);
        let is_reporter = reports_for(&advertising, self.vip.address, self.candidates, view);
        if is_reporter { unserved(self.candidates, self.vip, &advertising) } else { Vec::new() }
    }

    /// The order of all candidates in the election for this vip.
    pub(crate) fn tiers(&self) -> Rc<[NodeSet]> {
        Rc::clone(&self.eip_rules.tiers)
    }

    /// The nodes that pass the most rules. If no node may announce the vip, their reason is the one to correct.
    ///
    /// Nodes with an endpoint come first, because the others can only say that they have none.
    pub(crate) fn nodes_passing_most_rules(&self) -> NodeSet {
        let mut nodes = self.nodes_with_endpoint().unwrap_or(&self.candidates.index.all).clone();
        for (_, passing) in &self.rules {
            let Some(remaining) = nodes.overlap(passing) else { break };
            nodes = remaining;
        }
        nodes
    }

    /// Why this node may not announce the vip. `None` if it may, or if the only reason is that it is not on the owner's
    /// LAN.
    pub(crate) fn why_withheld(&self) -> Option<WithholdCause> {
        match self.candidates.own {
            Some(own) => self.why_excluded(own),
            None => Some(self.candidates.why_not_candidate.clone()),
        }
    }

    /// Why a candidate may not announce the vip. If its interface is missing, the reason is the one that this node
    /// would have.
    pub(crate) fn why_excluded(&self, node: usize) -> Option<WithholdCause> {
        if self.nodes.contains(node) {
            return None;
        }

        let (rule, _) = self.rules.iter().find(|(_, passing)| !passing.contains(node))?;
        Some(match rule {
            Rule::Selector => WithholdCause::NodeNotSelected { eip: self.eip.name.clone() },
            Rule::Interface => self.eip_rules.no_interface.clone(),
            Rule::Endpoint => WithholdCause::NoLocalEndpoint { service: self.vip.service.id.clone() },
            Rule::Subnet => WithholdCause::NotOnSubnet,
            Rule::Health => WithholdCause::NoCarrier,
            Rule::Network => WithholdCause::NetworkUnavailable,
            Rule::Drain => WithholdCause::Draining { cause: self.candidates.nodes.get(node)?.node.drain? },
            // The node is only preferred less. The election gives the reason.
            Rule::DataPath | Rule::Label | Rule::Link | Rule::Proxy | Rule::Cordon | Rule::Contact => return None,
        })
    }
}

/// Judges the vips of a snapshot for one speaker and one protocol.
#[derive(Debug)]
pub(crate) struct Judge<'a> {
    snapshot: &'a Snapshot,
    view: &'a LocalView,
    candidates: &'a Candidates<'a>,
    /// False if the rules of BGP apply.
    is_layer2: bool,
    /// By the address of the Eip in memory, because a deleted Eip may have the name of a new one. Never iterated.
    eips: BTreeMap<*const Eip, EipRules<'a>>,
}

impl<'a> Judge<'a> {
    pub(crate) fn layer2(snapshot: &'a Snapshot, view: &'a LocalView, candidates: &'a Candidates<'a>) -> Self {
        Self { snapshot, view, candidates, is_layer2: true, eips: BTreeMap::new() }
    }

    pub(crate) fn bgp(snapshot: &'a Snapshot, view: &'a LocalView, candidates: &'a Candidates<'a>) -> Self {
        Self { is_layer2: false, ..Self::layer2(snapshot, view, candidates) }
    }

    /// The nodes that may announce this vip. The error is a reason that all nodes have.
    pub(crate) fn judge(&mut self, vip: &'a Vip<'a>) -> Result<Judgment<'_>, WithholdCause> {
        let Self { snapshot, view, candidates, .. } = *self;
        let eip = self.check_announceable(vip)?;

        let owner = view.owners.get(&vip.address).and_then(|node| candidates.index.get(node));
        let eip_rules = self.get_or_build_rules(eip);
        let choices = || eip_rules.choices_for_sharing(candidates, vip, owner);
        let Some(with_endpoint) = vip.holders.nodes_with_endpoint(&candidates.index, choices) else {
            return Err(WithholdCause::NoEndpoints {
                service: vip.service.id.clone(),
                family: IpFamily::of(vip.address),
            });
        };
        let judge_with = |with_endpoint| {
            let mut judgment = Judgment {
                nodes: candidates.index.all.clone(),
                owner,
                last_rank: None,
                is_off_subnet: false,
                is_kept_despite_drain: false,
                eip,
                rules: Vec::new(),
                vip,
                eip_rules,
                candidates,
            };
            judgment.apply(eip_rules.for_vip(candidates, vip, owner, with_endpoint), snapshot, view);
            judgment
        };
        let mut judgment = judge_with(with_endpoint);

        // A common node may count as alive and still not claim, for example if it is cut off from this LAN alone.
        if eip_rules.is_layer2
            && vip.holders.may_need_different_nodes()
            && let Some((_, of_oldest)) = vip.holders.nodes_by_service(&candidates.index).next()
        {
            judgment.add_last_resort(&judge_with(of_oldest));
        }
        Ok(judgment)
    }

    fn get_or_build_rules(&mut self, eip: &'a Arc<Eip>) -> &EipRules<'a> {
        let entry = self.eips.entry(Arc::as_ptr(eip));
        entry.or_insert_with(|| EipRules::new(eip, self.is_layer2, self.candidates, self.view))
    }

    /// Returns the Eip of the vip. The error is a reason that all nodes have.
    fn check_announceable(&self, vip: &'a Vip<'a>) -> Result<&'a Arc<Eip>, WithholdCause> {
        if let Some(workload) = self.snapshot.openelb.first() {
            return Err(WithholdCause::OpenElbRunning { workload: workload.clone() });
        }
        let eip = vip.eip.as_ref().ok_or(WithholdCause::NoPool)?;
        if vip.is_new
            && let Some(host) = self.view.used.get(&vip.address)
        {
            return Err(WithholdCause::InConflict { host: *host });
        }
        // A node that announced this address would take the traffic of the node that has the address.
        if let Some(node) = vip.node {
            return Err(WithholdCause::NodeAddress { node: node.clone() });
        }
        Ok(eip)
    }

    /// The interfaces of this node on which it could answer for an address of an Eip, each with such an address.
    pub(crate) fn find_own_interfaces(&mut self) -> Vec<(IpAddr, InterfaceName)> {
        let Self { snapshot, view, candidates, .. } = *self;
        let Some(node) = candidates.own_node() else { return Vec::new() };
        let wired = snapshot.speakers.get(&view.node).map(|report| wired_nics(report, view)).unwrap_or_default();

        let mut interfaces = Vec::new();
        for eip in snapshot.eips.values().filter(|eip| eip.in_layer2()) {
            let rules = self.get_or_build_rules(eip);
            let allowed_and_wired = rules.allowed_nics(&wired, node, &view.can_reach);
            // The first and the last address stand for their range. `layer2.rs` adds the interface of each vip.
            for address in eip.span.ranges().iter().flat_map(|range| [range.first(), range.last()]) {
                if let Some(nic) = rules.choice.interface_for(&rules.own_nics, node, address) {
                    interfaces.push((address, nic.name.clone()));
                }

                // An interface that is down stays in the list, so the report still shows which LAN has the subnet of
                // the Eip. A bridge does not stay, because it may be on no LAN at all.
                if let Some(nic) = rules.choice.interface_for(&allowed_and_wired, node, address)
                    && view.interfaces.by_name.get(nic.name).is_some_and(|own| !own.up && !own.bridge)
                {
                    interfaces.push((address, nic.name.clone()));
                }
            }
        }
        interfaces
    }

    /// True if the subnet of the vip is on another LAN than this interface of this node.
    pub(crate) fn is_on_other_lan(&self, vip: &Vip<'_>, interface: &InterfaceName) -> bool {
        let Some(rules) = vip.eip.as_ref().and_then(|eip| self.eips.get(&Arc::as_ptr(eip))) else { return false };
        let Some(lan) = rules.lan_of(vip.address, self.snapshot, self.view) else { return false };
        let Some(own) = self.view.interfaces.by_name.get(interface) else { return false };
        !Nic::from(own).subnets().any(|subnet| lan.contains(&subnet))
    }

    /// The interface on which this node would answer for a vip, also if the vip is refused.
    pub(crate) fn interface(&mut self, vip: &'a Vip<'a>) -> Option<&'a InterfaceName> {
        let node = self.candidates.own_node()?;
        // The rules of a deleted Eip do not exist yet if `check_announceable` has refused all its vips.
        let rules = self.get_or_build_rules(vip.eip.as_ref()?);
        let nic = rules.choice.interface_for(&rules.own_nics, node, vip.address)?;
        Some(nic.name)
    }
}

/// The nodes with a good link, and those that are not lossy. An owner gives way only if it is lossy, and only to
/// a good link. So nothing moves if all nodes lose frames, although they find that at different times.
fn link_preferences(links: &Links, vip: IpAddr, owner: Option<usize>) -> (NodeSet, NodeSet) {
    let (mut best, mut better) = (links.good.clone(), links.not_lossy.clone());
    if let Some(owner) = owner {
        better.insert(owner);
        if links.not_lossy.contains(owner) && !links.crowded_out.contains(&vip) {
            best.insert(owner);
        }
    }
    (best, better)
}

/// The rules of one Eip, evaluated for all candidates. Those about interfaces are empty for BGP.
#[derive(Debug)]
struct EipRules<'a> {
    eip: &'a Eip,
    is_layer2: bool,
    selected: NodeSet,
    tiers: Rc<[NodeSet]>,
    choice: Choice<'a>,
    /// The nodes with an interface for a vip that is on no subnet.
    with_off_subnet: NodeSet,
    /// For each subnet of those interfaces: the nodes that have it.
    lans: BTreeMap<Prefix, NodeSet>,
    /// For each subnet that only an on-link route defines: the nodes that have it. These subnets matter only when a
    /// cordoned node hands over its vips.
    on_link: BTreeMap<Prefix, NodeSet>,
    /// For each subnet of an interface that the Eip allows: the nodes that have it.
    subnets: BTreeMap<Prefix, NodeSet>,
    /// The prefix lengths in `subnets`. A vip is looked up once for each.
    lengths: BTreeSet<u8>,
    /// See [`EipRules::lan_of`]. Few clusters need this, so it is computed on demand.
    lans_of_subnets: OnceCell<BTreeMap<Prefix, BTreeSet<Prefix>>>,
    /// The interfaces of this node that the Eip allows.
    own_nics: Vec<Nic<'a>>,
    /// The reason for vips for which this node has no interface. Computed once, because a node has hundreds of
    /// interfaces.
    no_interface: WithholdCause,
}

impl<'a> EipRules<'a> {
    fn new(eip: &'a Eip, is_layer2: bool, candidates: &Candidates<'a>, view: &LocalView) -> Self {
        let choice = Choice::of(eip);
        let mut rules = Self {
            eip,
            is_layer2,
            selected: NodeSet::of(&candidates.nodes, |candidate| eip.selects(candidate.node)),
            tiers: candidates.tiers_for(eip),
            with_off_subnet: candidates.index.none(),
            lans: BTreeMap::new(),
            on_link: BTreeMap::new(),
            subnets: BTreeMap::new(),
            lengths: BTreeSet::new(),
            lans_of_subnets: OnceCell::new(),
            own_nics: Vec::new(),
            no_interface: choice.reason(view),
            choice,
        };

        if is_layer2 {
            rules.record_interfaces(candidates, view);
        }
        rules
    }

    /// Records the subnets on which each selected node can answer, and the allowed interfaces of this node.
    fn record_interfaces(&mut self, candidates: &Candidates<'a>, view: &LocalView) {
        for (n, candidate) in candidates.nodes.iter().enumerate().filter(|(n, _)| self.selected.contains(*n)) {
            let routes = routes_of(candidate.name, candidate.report, view);
            let allowed = self.allowed_nics(&candidate.nics, candidate.node, routes);
            if let Some(nic) = self.choice.off_subnet(&allowed, candidate.node, None) {
                self.with_off_subnet.insert(n);
                for subnet in nic.subnets() {
                    self.lans.entry(subnet.trunc()).or_insert_with(|| candidates.index.none()).insert(n);
                }
                for subnet in on_link_prefixes(candidate, nic.name, view).into_iter().flatten() {
                    self.on_link.entry(subnet.trunc()).or_insert_with(|| candidates.index.none()).insert(n);
                }
            }
            for subnet in allowed.iter().flat_map(|nic| nic.prefixes).filter(|prefix| is_subnet(prefix)) {
                self.subnets.entry(subnet.trunc()).or_insert_with(|| candidates.index.none()).insert(n);
            }
            if Some(n) == candidates.own {
                self.own_nics = allowed;
            }
        }

        self.lengths = self.subnets.keys().map(Prefix::prefix_len).collect();
    }

    /// The nodes that could announce the vip if they had an endpoint.
    fn able_nodes(&self, candidates: &Candidates<'_>, vip: IpAddr) -> NodeSet {
        if self.is_layer2 {
            let on_subnet = candidates.union(self.subnets_with(vip));
            return if on_subnet.is_empty() { self.with_off_subnet.clone() } else { on_subnet };
        }

        let with_session = NodeSet::of(&candidates.nodes, |one| one.has_routes(self.eip, IpFamily::of(vip)));
        self.selected.overlap(&with_session).unwrap_or_else(|| self.selected.clone())
    }

    /// The nodes among which the Services of a shared vip choose.
    fn choices_for_sharing(&self, candidates: &Candidates<'_>, vip: &Vip<'_>, owner: Option<usize>) -> Choices {
        let mut preferred = Vec::new();
        // A node that uses only its own pods needs no other node.
        if !vip.holders.are_local() {
            preferred.extend(candidates.health.nodes_able_to_serve(vip));
            preferred.push(candidates.connected.clone());
        }
        preferred.extend(self.with_data_path(candidates, Role::SharedVip, vip.address, owner).cloned());
        let (good, not_lossy) =
            self.links_for(candidates, vip.address).map(|links| link_preferences(links, vip.address, owner)).unzip();
        preferred.extend(not_lossy);
        preferred.push(candidates.not_drained.clone());
        preferred.extend(good);
        Choices { able: self.able_nodes(candidates, vip.address), preferred }
    }

    /// Each rule in order, with the nodes that pass.
    fn for_vip<'r>(
        &'r self,
        candidates: &'r Candidates<'_>,
        vip: &Vip<'_>,
        owner: Option<usize>,
        with_endpoint: Cow<'r, NodeSet>,
    ) -> Vec<(Rule, Cow<'r, NodeSet>)> {
        let selector = (Rule::Selector, Cow::Borrowed(&self.selected));
        let endpoint = (Rule::Endpoint, with_endpoint);
        if !self.is_layer2 {
            return vec![selector, endpoint];
        }

        let on_subnet = candidates.union(self.subnets_with(vip.address));
        let mut with_interface = on_subnet.clone();
        with_interface.unite(&self.with_off_subnet);
        let mut rules = vec![
            selector,
            (Rule::Interface, Cow::Owned(with_interface)),
            endpoint,
            (Rule::Subnet, Cow::Owned(on_subnet)),
        ];
        self.add_preferences(&mut rules, candidates, vip, owner);
        rules
    }

    /// Adds the rules that are ignored if no node passes them.
    fn add_preferences<'r>(
        &self,
        rules: &mut Vec<(Rule, Cow<'r, NodeSet>)>,
        candidates: &'r Candidates<'_>,
        vip: &Vip<'_>,
        owner: Option<usize>,
    ) {
        if let Some(able) = candidates.health.nodes_able_to_serve(vip) {
            rules.push((Rule::Health, Cow::Owned(able)));
        }
        rules.push((Rule::Network, Cow::Borrowed(&candidates.connected)));
        if let Some(nodes) = self.with_data_path(candidates, Role::Layer2Owner, vip.address, owner) {
            rules.push((Rule::DataPath, Cow::Borrowed(nodes)));
        }
        // A node that is not heard counts as lossy. It would never take an offer, so it ranks below a drained node.
        let links = self.links_for(candidates, vip.address).map(|links| link_preferences(links, vip.address, owner));
        let (good, not_lossy) = links.unzip();
        rules.extend(not_lossy.map(|nodes| (Rule::Link, Cow::Owned(nodes))));
        rules.push((Rule::Drain, Cow::Borrowed(&candidates.not_drained)));
        if candidates.excluded_vips.contains(&vip.address) {
            rules.push((Rule::Label, Cow::Borrowed(&candidates.not_excluded)));
        }
        rules.extend(good.map(|nodes| (Rule::Link, Cow::Owned(nodes))));

        // With `Local`, the owner uses only its own pods. The rule `Endpoint` moves the vip when they are no longer
        // ready.
        if owner.is_some_and(|owner| candidates.stopped.contains(owner)) && !vip.holders.are_local() {
            rules.push((Rule::Proxy, Cow::Borrowed(&candidates.healthy)));
        }
        if let Some(successors) = self.successors_after_cordon(candidates, vip.address, owner) {
            rules.push((Rule::Cordon, Cow::Owned(successors)));
        }
        if let Some(successors) = candidates.health.successors(vip, &candidates.first_owners) {
            rules.push((Rule::Contact, Cow::Owned(successors)));
            // A cordoned node would offer the vip at once, and the old owner could take it back.
            rules.push((Rule::Contact, Cow::Borrowed(&candidates.healthy)));
        }
    }

    /// The nodes that are preferred because others have a broken data path. `None` if all are equal.
    fn with_data_path<'c>(
        &self,
        candidates: &'c Candidates<'_>,
        role: Role,
        vip: IpAddr,
        owner: Option<usize>,
    ) -> Option<&'c NodeSet> {
        let rules = candidates.data_paths(role, vip)?;
        if self.is_layer2 { rules.preferred_in_layer2(owner) } else { rules.preferred_in_bgp(candidates.own?) }
    }

    /// The links to the LAN on which this node would answer for the vip. `None` if all are good.
    fn links_for<'c>(&self, candidates: &'c Candidates<'_>, vip: IpAddr) -> Option<&'c Links> {
        if candidates.links.is_empty() {
            return None;
        }
        let nic = self.choice.interface_for(&self.own_nics, candidates.own_node()?, vip)?;
        candidates.links.get(nic.name)
    }

    /// The nodes that may take the vip of a cordoned owner.
    ///
    /// `None` if the vip stays: its owner is not cordoned, has no healthy neighbor, or forwarding is blocked.
    fn successors_after_cordon(
        &self,
        candidates: &Candidates<'_>,
        vip: IpAddr,
        owner: Option<usize>,
    ) -> Option<NodeSet> {
        let Cordon { cordoned, healthy } = candidates.cordons.get(&IpFamily::of(vip))?;
        // While a cordoned owner offers the vip to other nodes, they see no owner.
        let Some(owner) = owner else { return Some(healthy.clone()) };
        if !cordoned.contains(owner) {
            return None;
        }

        let in_subnet = self.nodes_sharing_subnet(owner, vip).and_then(|nodes| nodes.overlap(healthy));
        let successors = in_subnet.or_else(|| self.successors_on_link(candidates, owner, vip, healthy))?;

        // Any of these nodes can take an offered vip, so one that cannot forward keeps the vip in place. A filter at
        // the owner counts too, because the packets of earlier owners pass through it.
        let blocked = candidates.blocked.get(&(&self.eip.name, IpFamily::of(vip)));
        if blocked.is_some_and(|blocked| blocked.contains(owner) || blocked.overlap(&successors).is_some()) {
            return None;
        }
        Some(successors)
    }

    /// The nodes that share a subnet of the vip's family with `owner`. Only they can forward packets to it.
    fn nodes_sharing_subnet(&self, owner: usize, vip: IpAddr) -> Option<&NodeSet> {
        if let Some(nodes) = self.subnets_with(vip).find(|nodes| nodes.contains(owner)) {
            return Some(nodes);
        }

        // The owner is not on the vip's subnet, so another subnet of its interface must do. `lans` lists all interfaces
        // without a subnet under the prefix of length 0. That entry is skipped, because they may be on different LANs.
        let of_family =
            self.lans.iter().filter(|(lan, _)| lan.prefix_len() > 0 && lan.addr().is_ipv4() == vip.is_ipv4());
        of_family.map(|(_, nodes)| nodes).find(|nodes| nodes.contains(owner))
    }

    /// The `healthy` nodes on the owner's LAN, if an on-link route puts all of them into one subnet with the owner. The
    /// election ignores these routes, so a node without the route could take the vip, and would reset its connections.
    fn successors_on_link(
        &self,
        candidates: &Candidates<'_>,
        owner: usize,
        vip: IpAddr,
        healthy: &NodeSet,
    ) -> Option<NodeSet> {
        let successors = self.on_same_lan(candidates, owner, vip).overlap(healthy)?;
        let mut of_family = self.on_link.iter().filter(|(subnet, _)| subnet.addr().is_ipv4() == vip.is_ipv4());
        let has_common_subnet = of_family.any(|(subnet, by_route)| {
            let nodes = candidates.union(self.lans.get(subnet).into_iter().chain([by_route]));
            nodes.contains(owner) && successors.iter().all(|node| nodes.contains(node))
        });
        has_common_subnet.then_some(successors)
    }

    /// The nodes on the LAN on which `node` would answer for this vip.
    fn on_same_lan(&self, candidates: &Candidates<'_>, node: usize, vip: IpAddr) -> NodeSet {
        let on_subnet = candidates.union(self.subnets_with(vip).filter(|nodes| nodes.contains(node)));
        if !on_subnet.is_empty() {
            return on_subnet;
        }
        candidates.union(self.lans.values().filter(|nodes| nodes.contains(node)))
    }

    /// The interfaces on which a node may answer.
    fn allowed_nics<'n>(
        &self,
        nics: &[Nic<'n>],
        node: &Node,
        routes: &BTreeMap<IpAddr, InterfaceName>,
    ) -> Vec<Nic<'n>> {
        if !self.eip.selects(node) {
            return Vec::new();
        }
        chosen_by_node(nics, node).unwrap_or_else(|| self.choice.allows(nics, routes))
    }

    /// All subnets on the LAN that has the subnet of this vip. `None` if no node has that subnet. Dead nodes and
    /// interfaces without a carrier count, because clients still look for the vip there.
    fn lan_of(&self, vip: IpAddr, snapshot: &Snapshot, view: &LocalView) -> Option<&BTreeSet<Prefix>> {
        let lans = self.lans_of_subnets.get_or_init(|| self.find_lans_of_subnets(snapshot, view));
        // Of nested subnets, the smallest is the last.
        let (_, lan) = lans.iter().rfind(|(subnet, _)| subnet.contains(&vip))?;
        Some(lan)
    }

    /// For each subnet with addresses of the Eip: all subnets on its LAN.
    fn find_lans_of_subnets(&self, snapshot: &Snapshot, view: &LocalView) -> BTreeMap<Prefix, BTreeSet<Prefix>> {
        let mut lans: BTreeMap<Prefix, BTreeSet<Prefix>> = BTreeMap::new();
        for report in snapshot.speakers.values() {
            let Some(node) = snapshot.nodes.get(&report.node) else { continue };
            if view.exclude_label.bars(node) {
                continue;
            }

            for nic in self.allowed_nics(&wired_nics(report, view), node, routes_of(&node.name, Some(report), view)) {
                for subnet in nic.prefixes.iter().filter(|prefix| self.is_subnet_with_vips(prefix)) {
                    // An interface without a subnet may be on any LAN.
                    let lan = lans.entry(subnet.trunc()).or_insert_with(|| [Prefix::default()].into());
                    // The subnets of one interface are on one LAN.
                    lan.extend(nic.subnets());
                    // Hellos show the subnets that only other nodes have there.
                    lan.extend(self.lans.keys().filter(|other| is_heard_beside(&nic, other, view)));
                }
            }
        }
        lans
    }

    fn is_subnet_with_vips(&self, prefix: &Prefix) -> bool {
        if !is_subnet(prefix) {
            return false;
        }
        // A range may cover the whole subnet.
        if self.eip.span.contains(prefix.addr()) {
            return true;
        }
        // Any other range that overlaps the subnet starts or ends there.
        self.eip.span.ranges().iter().any(|range| prefix.contains(&range.first()) || prefix.contains(&range.last()))
    }

    /// The nodes that would answer for a vip without a subnet on one of these subnets.
    fn on_subnets(&self, candidates: &Candidates<'_>, subnets: &BTreeSet<Prefix>) -> NodeSet {
        candidates.union(subnets.iter().filter_map(|subnet| self.lans.get(subnet)))
    }

    /// For each subnet with this vip: the nodes that have it.
    fn subnets_with(&self, vip: IpAddr) -> impl Iterator<Item = &NodeSet> {
        let prefixes = self.lengths.iter().filter_map(move |length| Prefix::new(vip, *length).ok());
        prefixes.filter_map(|prefix| self.subnets.get(&prefix.trunc()))
    }
}

/// The routes of a node to the `can_reach` targets. Those of this node may be newer than its report. Another node
/// without a report has no known interfaces, so its routes do not matter.
fn routes_of<'r>(
    node: &NodeName,
    report: Option<&'r SpeakerSummary>,
    view: &'r LocalView,
) -> &'r BTreeMap<IpAddr, InterfaceName> {
    report.filter(|_| *node != view.node).map_or(&view.can_reach, |report| &report.can_reach)
}

/// The view of this node is newer than its report.
fn on_link_prefixes<'r>(of: &Candidate<'r>, interface: &InterfaceName, view: &'r LocalView) -> Option<&'r Vec<Prefix>> {
    if *of.name == view.node {
        return view.on_link_prefixes.get(interface);
    }
    of.report?.interfaces.iter().find(|nic| nic.name == *interface).map(|nic| &nic.on_link_prefixes)
}

/// True if hellos show an address of this interface and an address of this subnet on one LAN.
fn is_heard_beside(nic: &Nic<'_>, subnet: &Prefix, view: &LocalView) -> bool {
    for lan in view.lans.values() {
        let has_nic = nic.prefixes.iter().any(|own| lan.contains(&own.addr()));
        if has_nic && lan.iter().any(|address| subnet.contains(address)) {
            return true;
        }
    }
    false
}
