//! Applies the rules to one vip, and says why a node has failed them.

use std::borrow::Cow;

use std::sync::Arc;

use ironlb_model::{Eip, NodeSet};

use super::rules::{EipRules, Owner, Passing, Rule};
use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::common_inputs::Common;
use crate::reporter::reports_for;
use crate::serving::unserved;
use crate::vips::Vip;

/// Which nodes may announce one vip.
#[derive(Debug)]
pub(crate) struct Judgment<'j> {
    pub(crate) nodes: NodeSet,
    /// The node that owns the vip in Layer 2, while that node may announce the vip.
    pub(crate) owner: Option<usize>,
    /// The rank of this node after all of `nodes`, if only a rule excludes it that can be ignored.
    pub(crate) last_resort_rank: Option<usize>,
    /// True if no node that may announce the vip has a subnet with it.
    pub(crate) is_off_subnet: bool,
    /// True if only drained nodes can announce the vip.
    pub(crate) is_kept_despite_drain: bool,
    pub(crate) eip: &'j Arc<Eip>,
    /// The nodes that pass each rule.
    rules: Passing<'j>,
    vip: &'j Vip,
    eip_rules: &'j EipRules<'j>,
    candidates: &'j Candidates<'j>,
}

impl<'j> Judgment<'j> {
    /// All candidates, before any rule.
    pub(super) fn new(
        vip: &'j Vip,
        eip: &'j Arc<Eip>,
        owner: Option<usize>,
        eip_rules: &'j EipRules<'j>,
        candidates: &'j Candidates<'j>,
    ) -> Self {
        Self {
            nodes: candidates.index.all.clone(),
            owner,
            last_resort_rank: None,
            is_off_subnet: false,
            is_kept_despite_drain: false,
            eip,
            rules: Passing::new(),
            vip,
            eip_rules,
            candidates,
        }
    }

    /// Narrows `nodes` by each rule in turn, and drops an owner that may no longer announce the vip. `with_endpoint` are
    /// the nodes that pass [`Rule::Endpoint`].
    pub(super) fn narrowed(mut self, with_endpoint: Cow<'j, NodeSet>, owner: Owner<'_>) -> Self {
        let Self { eip_rules, candidates, vip, .. } = self;
        let mut rules = eip_rules.for_vip(candidates, vip, owner, with_endpoint);
        self.apply(&rules);
        let hand_overs = eip_rules.hand_overs(candidates, vip, owner, &self.nodes);
        self.apply(&hand_overs);

        rules.extend(hand_overs);
        self.rules = rules;
        self.owner = self.owner.filter(|owner| self.nodes.contains(*owner));
        self
    }

    fn apply(&mut self, rules: &Passing<'_>) {
        for (rule, passing) in rules {
            match rule {
                Rule::Selector | Rule::Endpoint => self.require(passing),
                Rule::Interface => self.nodes.intersect(passing),
                Rule::Subnet => self.narrow_to_subnet(passing),
                Rule::Health
                | Rule::Network
                | Rule::DataPath
                | Rule::Drain
                | Rule::Label
                | Rule::UsableLink
                | Rule::GoodLink
                | Rule::Proxy
                | Rule::Cordon
                | Rule::Contact => {
                    self.prefer(*rule, passing);
                }
            }
        }
    }

    /// Applies a rule that holds even if no node passes it.
    fn require(&mut self, passing: &NodeSet) {
        self.nodes.intersect(passing);
        self.owner = self.owner.filter(|owner| passing.contains(*owner));
    }

    /// Keeps the nodes that have the subnet of the vip. If none has it, keeps the nodes of one LAN.
    fn narrow_to_subnet(&mut self, with_subnet: &NodeSet) {
        if let Some(nodes) = self.nodes.overlap(with_subnet) {
            self.nodes = nodes;
            return;
        }

        self.is_off_subnet = true;
        if !self.nodes.is_empty()
            && let Some(on_lan) = self.nodes_on_chosen_lan()
        {
            self.nodes.intersect(&on_lan);
        }
    }

    /// The nodes of the LAN that gets a vip whose subnet none of `nodes` has. `None` if nothing shows a LAN.
    fn nodes_on_chosen_lan(&self) -> Option<NodeSet> {
        // A node that cannot announce may have the subnet, and so show where clients look for the vip.
        let (lans, Common { snapshot, view, .. }) = (&self.eip_rules.lans, self.candidates.common);
        if let Some(subnets) = lans.client_lan(self.vip.address, snapshot, view) {
            return Some(lans.nodes_on_any_of(self.candidates, subnets));
        }

        // Clients may be on any LAN, so each LAN elects its own owner.
        let own = self.candidates.own.filter(|own| self.nodes.contains(*own))?;
        Some(self.nodes_on_lan_of(own))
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
            preferred.intersect(&self.nodes_on_lan_of(owner));
        }
        preferred
    }

    /// If `preferred` excludes this node, it ranks after all preferred nodes, in the order of the names. With that rank
    /// it claims the vip as a last resort, if no node answers. Call this before `nodes` is narrowed to `preferred`.
    fn rank_own_node_after(&mut self, preferred: &NodeSet) {
        if let Some(own) = self.candidates.own
            && self.nodes.contains(own)
            && !preferred.contains(own)
        {
            let earlier_names = self.nodes.iter().take_while(|n| *n < own).count();
            self.last_resort_rank = Some(preferred.len() + earlier_names);
        }
    }

    /// Ranks this node after all others, if it could own the vip by the `wider` judgment.
    pub(super) fn add_last_resort(&mut self, wider: &Self) {
        let Some(own) = self.candidates.own else { return };
        if self.nodes.contains(own) || self.last_resort_rank.is_some() {
            return;
        }
        let rank = wider.nodes.iter().position(|n| n == own).or(wider.last_resort_rank);
        self.last_resort_rank = rank.map(|rank| self.nodes.len() + rank);
    }

    /// The nodes on the LAN on which `node` would answer for the vip.
    pub(crate) fn nodes_on_lan_of(&self, node: usize) -> NodeSet {
        self.eip_rules.lans.nodes_on_lan_of(self.candidates, node, self.vip.address)
    }

    /// `None` if no candidate has a usable endpoint.
    fn nodes_with_endpoint(&self) -> Option<&NodeSet> {
        let (_, nodes) = self.rules.iter().find(|(rule, nodes)| *rule == Rule::Endpoint && !nodes.is_empty())?;
        Some(nodes)
    }

    /// The Services that the routes of this vip do not serve, if this node is the one that reports them.
    pub(crate) fn unserved_in_bgp(&self) -> Vec<WithholdCause> {
        if !self.vip.holders.may_need_different_nodes() {
            return Vec::new();
        }
        let mut advertising = self.eip_rules.able_nodes(self.candidates, self.vip.address);
        advertising.intersect(&self.nodes);
        let is_reporter = reports_for(&advertising, self.vip.address, self.candidates);
        if is_reporter { unserved(self.candidates, self.vip, &advertising) } else { Vec::new() }
    }

    /// The order of all candidates in the election for this vip.
    pub(crate) fn tiers(&self) -> Arc<[NodeSet]> {
        Arc::clone(&self.eip_rules.tiers)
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
            Rule::DataPath
            | Rule::Label
            | Rule::UsableLink
            | Rule::GoodLink
            | Rule::Proxy
            | Rule::Cordon
            | Rule::Contact => return None,
        })
    }
}
