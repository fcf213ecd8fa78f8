//! The rules for the nodes that announce a vip, their order, and which nodes pass each one.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Choices, Eip, IpFamily, NodeName, NodeSet, Role};

use super::lans::EipLans;
use crate::WithholdCause;
use crate::candidates::{Candidates, Cordon, Links};
use crate::interface::why_no_interface;
use crate::vips::Vip;

/// The rules for a node, in order: the first rule that the node fails gives the reason. BGP has only `Selector` and
/// `Endpoint`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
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
    /// The node's link to the LAN of the vip is not lossy. A node that is not heard counts as lossy. It would never take
    /// an offer, so this rule comes before `Drain`. An owner always passes.
    UsableLink,
    /// The node is not drained.
    Drain,
    /// The node has no label that excludes it from load balancing. Only for `Memory::excluded_vips`.
    Label,
    /// The node's link to the LAN of the vip loses no frames. An owner passes unless its link is lossy.
    GoodLink,
    /// The node is healthy. Only if the kubelet and the kube-proxy of the owner have stopped.
    Proxy,
    /// The node is healthy, and can forward the connections of a cordoned owner.
    Cordon,
    /// The node is not an owner that has long been without the API server. Of the others, healthy ones come first.
    Contact,
}

/// The node that owns a vip in Layer 2, if any does.
#[derive(Debug, Clone, Copy)]
pub(super) struct Owner<'a> {
    pub(super) name: Option<&'a NodeName>,
    /// `None` if the owner is not a candidate.
    pub(super) index: Option<usize>,
}

/// Each rule in order, with the nodes that pass it.
pub(super) type Passing<'r> = Vec<(Rule, Cow<'r, NodeSet>)>;

/// The rules of one Eip, evaluated for all candidates.
#[derive(Debug)]
pub(super) struct EipRules<'a> {
    eip: Arc<Eip>,
    /// False if the rules of BGP apply.
    is_layer2: bool,
    selected: NodeSet,
    pub(super) tiers: Arc<[NodeSet]>,
    pub(super) lans: EipLans<'a>,
    /// The reason for vips for which this node has no interface. Computed once, because a node has hundreds of
    /// interfaces.
    pub(super) no_interface: WithholdCause,
}

impl<'a> EipRules<'a> {
    pub(super) fn new(eip: &Arc<Eip>, is_layer2: bool, candidates: &Candidates<'a>) -> Self {
        let view = &candidates.common.view;
        let selected = NodeSet::of(&candidates.nodes, |candidate| eip.selects(candidate.node));
        let mut lans = EipLans::new(eip, candidates);
        if is_layer2 {
            lans.record_interfaces(&selected, candidates, view);
        }
        let no_interface = why_no_interface(&lans.choice, view);
        Self { eip: Arc::clone(eip), is_layer2, selected, tiers: candidates.tiers_for(eip), lans, no_interface }
    }

    /// The nodes that could announce the vip if they had an endpoint.
    pub(super) fn able_nodes(&self, candidates: &Candidates<'_>, vip: IpAddr) -> NodeSet {
        if self.is_layer2 {
            let on_subnet = self.lans.nodes_on_subnet_of(candidates, vip);
            return if on_subnet.is_empty() { self.lans.with_off_subnet.clone() } else { on_subnet };
        }

        let with_session = NodeSet::of(&candidates.nodes, |one| one.has_routes(&self.eip, IpFamily::of(vip)));
        self.selected.overlap(&with_session).unwrap_or_else(|| self.selected.clone())
    }

    /// The rules up to [`Rule::GoodLink`] for one vip. `with_endpoint` are the nodes that pass [`Rule::Endpoint`].
    pub(super) fn for_vip<'r>(
        &'r self,
        candidates: &'r Candidates<'_>,
        vip: &Vip,
        owner: Owner<'_>,
        with_endpoint: Cow<'r, NodeSet>,
    ) -> Passing<'r> {
        let selector = (Rule::Selector, Cow::Borrowed(&self.selected));
        let endpoint = (Rule::Endpoint, with_endpoint);
        if !self.is_layer2 {
            return vec![selector, endpoint];
        }

        let on_subnet = self.lans.nodes_on_subnet_of(candidates, vip.address);
        let mut with_interface = on_subnet.clone();
        with_interface.unite(&self.lans.with_off_subnet);
        let mut rules = vec![
            selector,
            (Rule::Interface, Cow::Owned(with_interface)),
            endpoint,
            (Rule::Subnet, Cow::Owned(on_subnet)),
        ];
        self.add_preferences(&mut rules, Role::Layer2Owner, candidates, vip, owner);
        rules
    }

    /// The nodes among which the Services of a shared vip choose. They have the same preferences as the election, so
    /// that a later Service cannot hold the vip on a bad node.
    pub(super) fn choices_for_sharing(&self, candidates: &Candidates<'_>, vip: &Vip, owner: Owner<'_>) -> Choices {
        let mut rules = Passing::new();
        self.add_preferences(&mut rules, Role::SharedVip, candidates, vip, owner);
        rules.retain(|(rule, _)| match rule {
            // A node that uses only its own pods needs no other node.
            Rule::Health | Rule::Network => !vip.holders.are_local(),
            // Only the owner knows for which vips this rule holds, and all nodes must choose alike.
            Rule::Label => false,
            _ => true,
        });
        let preferred = rules.into_iter().map(|(_, nodes)| nodes.into_owned()).collect();
        Choices { able: self.able_nodes(candidates, vip.address), preferred }
    }

    /// Adds the rules from [`Rule::Health`] to [`Rule::GoodLink`]. Most are left out while all nodes pass them.
    fn add_preferences<'r>(
        &self,
        rules: &mut Passing<'r>,
        role: Role,
        candidates: &'r Candidates<'_>,
        vip: &Vip,
        owner: Owner<'_>,
    ) {
        if let Some(able) = candidates.health.nodes_able_to_serve(vip, owner.name) {
            rules.push((Rule::Health, Cow::Owned(able)));
        }
        rules.push((Rule::Network, Cow::Borrowed(&candidates.connected)));
        if let Some(nodes) = self.with_data_path(candidates, role, vip.address, owner.index) {
            rules.push((Rule::DataPath, Cow::Borrowed(nodes)));
        }

        let links = self.links_for(candidates, vip.address);
        if let Some(links) = links {
            rules.push((Rule::UsableLink, Cow::Owned(links.with_usable_link(owner.index))));
        }
        rules.push((Rule::Drain, Cow::Borrowed(&candidates.not_drained)));
        if candidates.common.excluded_vips.contains(&vip.address) {
            rules.push((Rule::Label, Cow::Borrowed(&candidates.not_excluded)));
        }
        if let Some(links) = links {
            rules.push((Rule::GoodLink, Cow::Owned(links.with_good_link(vip.address, owner.index))));
        }
    }

    /// The rules from [`Rule::Proxy`] on, which take a vip from an owner that may still serve it. `able` are the nodes that
    /// the earlier rules have left.
    pub(super) fn hand_overs(
        &self,
        candidates: &Candidates<'_>,
        vip: &Vip,
        owner: Owner<'_>,
        able: &NodeSet,
    ) -> Passing<'static> {
        let mut rules = Passing::new();
        if !self.is_layer2 {
            return rules;
        }

        // With `Local`, the owner uses only its own pods. The rule `Endpoint` moves the vip when they are no longer
        // ready.
        if owner.index.is_some_and(|owner| candidates.stopped.contains(owner)) && !vip.holders.are_local() {
            rules.push((Rule::Proxy, Cow::Owned(candidates.healthy_successors(able))));
        }
        if let Some(successors) = self.successors_after_cordon(candidates, vip.address, owner.index, able) {
            rules.push((Rule::Cordon, Cow::Owned(successors)));
        }
        if let Some(successors) = candidates.health.successors(vip, owner.name, &candidates.first_owners) {
            rules.push((Rule::Contact, Cow::Owned(successors)));
            // A cordoned node would offer the vip at once, and the old owner could take it back.
            rules.push((Rule::Contact, Cow::Owned(candidates.healthy_successors(able))));
        }
        rules
    }

    /// The nodes that are preferred because others have a broken data path. `None` if all are equal.
    fn with_data_path<'c>(
        &self,
        candidates: &'c Candidates<'_>,
        role: Role,
        vip: IpAddr,
        owner: Option<usize>,
    ) -> Option<&'c NodeSet> {
        let paths = candidates.data_paths(role, vip)?;
        if self.is_layer2 { paths.preferred_in_layer2(owner) } else { paths.preferred_in_bgp(candidates.own?) }
    }

    /// The links to the LAN on which this node would answer for the vip. `None` if all are good.
    fn links_for<'c>(&self, candidates: &'c Candidates<'_>, vip: IpAddr) -> Option<&'c Links> {
        if candidates.links.is_empty() {
            return None;
        }
        candidates.links.get(self.lans.own_interface(candidates, vip)?)
    }

    /// The nodes that may take the vip of a cordoned owner.
    ///
    /// `None` if the vip stays: its owner is not cordoned, has no healthy neighbor, or forwarding is blocked.
    fn successors_after_cordon(
        &self,
        candidates: &Candidates<'_>,
        vip: IpAddr,
        owner: Option<usize>,
        able: &NodeSet,
    ) -> Option<NodeSet> {
        let Cordon { cordoned, forwarding } = candidates.cordons.get(&IpFamily::of(vip))?;
        let mut healthy = candidates.healthy_successors(able);
        healthy.intersect(forwarding);
        // While a cordoned owner offers the vip to other nodes, they see no owner.
        let Some(owner) = owner else { return Some(healthy) };
        if !cordoned.contains(owner) {
            return None;
        }
        let successors = self.lans.able_to_forward(candidates, &healthy, owner, vip)?;

        // Any of these nodes can take an offered vip, so one that cannot forward keeps the vip in place. A filter at
        // the owner counts too, because the packets of earlier owners pass through it.
        let blocked = candidates.blocked.get(&(&self.eip.name, IpFamily::of(vip)));
        if blocked.is_some_and(|blocked| blocked.contains(owner) || blocked.overlap(&successors).is_some()) {
            return None;
        }
        Some(successors)
    }
}
