//! Whether a node may announce a vip and, if not, why.
//!
//! Layer 2 and BGP use these rules. [`Judge::judge`] first checks the conditions that are the same on all nodes. Then
//! it applies each rule of `rules.rs` to all nodes at once, because a speaker has only some milliseconds for 10,000 vips
//! on 100 nodes. The rules that need only objects are in `crates/model/src/election`.

mod judgment;
mod lans;
mod rules;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, InterfaceName, IpFamily, Nic, NodeName};

pub(crate) use self::judgment::Judgment;
use self::rules::{EipRules, Owner};
use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::common_inputs::Common;
use crate::interface::wired_nics;
use crate::vips::Vip;

/// Judges vips for one speaker and one protocol. It reads only [`Common`] and its arguments, so a memo can keep its
/// results.
#[derive(Debug)]
pub(crate) struct Judge<'a> {
    candidates: &'a Candidates<'a>,
    /// False if the rules of BGP apply.
    is_layer2: bool,
    /// By the address of the Eip in memory, because a deleted Eip may have the name of a new one. Never iterated.
    eips: BTreeMap<*const Eip, EipRules<'a>>,
}

impl<'a> Judge<'a> {
    pub(crate) fn layer2(candidates: &'a Candidates<'a>) -> Self {
        Self { candidates, is_layer2: true, eips: BTreeMap::new() }
    }

    pub(crate) fn bgp(candidates: &'a Candidates<'a>) -> Self {
        Self { is_layer2: false, ..Self::layer2(candidates) }
    }

    /// The nodes that may announce this vip, which has this `owner` in Layer 2. The error is a reason that all nodes have.
    pub(crate) fn judge<'j>(
        &'j mut self,
        vip: &'j Vip,
        owner: Option<&NodeName>,
    ) -> Result<Judgment<'j>, WithholdCause> {
        let Self { candidates, is_layer2, .. } = *self;
        let eip = self.check_announceable(vip)?;

        let owner = Owner { name: owner, index: owner.and_then(|node| candidates.index.get(node)) };
        let eip_rules = self.get_or_build_rules(eip);
        let choices = || eip_rules.choices_for_sharing(candidates, vip, owner);
        let Some(with_endpoint) = vip.holders.nodes_with_endpoint(&candidates.index, choices) else {
            return Err(WithholdCause::NoEndpoints {
                service: vip.service.id.clone(),
                family: IpFamily::of(vip.address),
            });
        };
        let judge_with = |nodes| Judgment::new(vip, eip, owner.index, eip_rules, candidates).narrowed(nodes, owner);
        let mut judgment = judge_with(with_endpoint);

        // The nodes that serve all Services of a shared vip may count as alive and still not claim it, for example if
        // they are cut off from this LAN alone. Then a node that serves only the oldest Service is better than none.
        if is_layer2
            && vip.holders.may_need_different_nodes()
            && let Some((_, of_oldest)) = vip.holders.nodes_by_service(&candidates.index).next()
        {
            judgment.add_last_resort(&judge_with(of_oldest));
        }
        Ok(judgment)
    }

    fn get_or_build_rules(&mut self, eip: &Arc<Eip>) -> &EipRules<'a> {
        let entry = self.eips.entry(Arc::as_ptr(eip));
        entry.or_insert_with(|| EipRules::new(eip, self.is_layer2, self.candidates))
    }

    /// Returns the Eip of the vip. The error is a reason that all nodes have.
    fn check_announceable<'v>(&self, vip: &'v Vip) -> Result<&'v Arc<Eip>, WithholdCause> {
        let Common { snapshot, view, .. } = self.candidates.common;
        if let Some(workload) = snapshot.openelb.first() {
            return Err(WithholdCause::OpenElbRunning { workload: workload.clone() });
        }
        let eip = vip.eip.as_ref().ok_or(WithholdCause::NoPool)?;
        if vip.is_new
            && let Some(host) = view.used.get(&vip.address)
        {
            return Err(WithholdCause::InConflict { host: *host });
        }
        // A node that announced this address would take the traffic of the node that has the address.
        if let Some(node) = &vip.node {
            return Err(WithholdCause::NodeAddress { node: node.clone() });
        }
        Ok(eip)
    }

    /// The interfaces of this node on which it could answer for an address of an Eip, each with such an address.
    pub(crate) fn find_own_interfaces(&mut self) -> Vec<(IpAddr, InterfaceName)> {
        let candidates = self.candidates;
        let Common { snapshot, view, .. } = candidates.common;
        let Some(node) = candidates.own_node() else { return Vec::new() };
        let wired = snapshot.speakers.get(&view.node).map_or_default(|report| wired_nics(report, view));

        let mut interfaces = Vec::new();
        for eip in snapshot.eips.values().filter(|eip| eip.in_layer2()) {
            let lans = &self.get_or_build_rules(eip).lans;
            let allowed_and_wired = lans.allowed_nics(&wired, node, &view.can_reach);
            // The first and the last address stand for their range. `layer2.rs` adds the interface of each vip.
            for address in eip.span.ranges().iter().flat_map(|range| [range.first(), range.last()]) {
                if let Some(name) = lans.own_interface(candidates, address) {
                    interfaces.push((address, name.clone()));
                }

                // An interface that is down stays in the list, so the report still shows which LAN has the subnet of
                // the Eip. A bridge does not stay, because it may be on no LAN at all.
                if let Some(nic) = lans.choice.interface_for(&allowed_and_wired, node, address)
                    && view.interfaces.by_name.get(nic.name).is_some_and(|own| !own.up && !own.bridge)
                {
                    interfaces.push((address, nic.name.clone()));
                }
            }
        }
        interfaces
    }

    /// True if the subnet of the vip is on another LAN than this interface of this node.
    pub(crate) fn is_on_other_lan(&mut self, vip: &Vip, interface: &InterfaceName) -> bool {
        let Common { snapshot, view, .. } = self.candidates.common;
        let Some(eip) = &vip.eip else { return false };
        let Some(lan) = self.get_or_build_rules(eip).lans.client_lan(vip.address, snapshot, view) else { return false };
        let Some(own) = view.interfaces.by_name.get(interface) else { return false };
        !Nic::from(own).subnets().any(|subnet| lan.contains(&subnet))
    }

    /// The interface on which this node would answer for a vip, also if the vip is refused.
    pub(crate) fn interface(&mut self, vip: &Vip) -> Option<&'a InterfaceName> {
        let candidates = self.candidates;
        // The rules of a deleted Eip do not exist yet if `check_announceable` has refused all its vips.
        self.get_or_build_rules(vip.eip.as_ref()?).lans.own_interface(candidates, vip.address)
    }
}
