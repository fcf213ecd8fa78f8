//! What the Speaker object shows. Its lists have a limit, its counts are exact.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{
    BgpReport, Interface, InterfaceName, Interfaces, MacAddr, NamespaceName, Reason, SpeakerReport, WithheldVip,
};

use crate::interface::{has_ipvs, other_addresses, report_entry, reportable_interfaces};
use crate::vips::VipMap;
use crate::{BgpPlan, LocalView, Snapshot, WithholdCause};

// How many owned vips, withheld vips and aggregates a report lists. The schema of the Speaker has these limits.
pub const MAX_OWNED: usize = SpeakerReport::MAX_OWNED;
pub(crate) const MAX_WITHHELD: usize = SpeakerReport::MAX_WITHHELD;
pub(crate) const MAX_LOOPING: usize = 100;

pub(crate) fn report(
    snapshot: &Snapshot,
    view: &LocalView,
    bgp: &BgpPlan,
    advertised: &[IpAddr],
    withheld: Vec<(IpAddr, WithholdCause)>,
    vips: &VipMap,
) -> SpeakerReport {
    let mut named = named_interfaces(snapshot);
    named.extend(view.can_reach.values());
    let interfaces = reportable_interfaces(&view.interfaces, |name| named.contains(name));
    SpeakerReport {
        node: view.node.clone(),
        ready: true,
        macs: own_macs(&view.interfaces, &named).into_iter().collect(),
        interfaces: interfaces.map(|interface| report_entry(interface, &view.on_link_prefixes)).collect(),
        other_addresses: other_addresses(&view.interfaces).take(SpeakerReport::MAX_OTHER_ADDRESSES).collect(),
        ipvs: has_ipvs(&view.interfaces),
        faults: view.faults.clone(),
        forwards: view.forwards.clone(),
        blocked_paths: view.blocked_paths.clone(),
        can_reach: view.can_reach.clone(),
        gateways: view.gateways.clone(),
        bgp: bgp_report(bgp, view, advertised),
        withheld_count: u64::try_from(withheld.len()).unwrap_or(u64::MAX),
        withheld: fit_into_report(withheld, vips).into_iter().map(withheld_entry).collect(),
        // Crate `speaker-core` adds what the node does on its LANs.
        ..SpeakerReport::default()
    }
}

fn withheld_entry((vip, cause): (IpAddr, WithholdCause)) -> WithheldVip {
    let service = cause.unserved_service().cloned();
    let answering_node = if let WithholdCause::WrongAnswer { node, .. } = &cause { node.clone() } else { None };
    WithheldVip { vip, service, reason: cause.reason().name().to_owned(), message: cause.to_string(), answering_node }
}

/// The reasons that fit into the report, sorted by vip. The namespaces take turns, so one tenant cannot displace the
/// reasons of others. `NoEndpoints` comes last in a namespace and in a turn, because many Services are scaled to zero
/// on purpose.
fn fit_into_report(mut withheld: Vec<(IpAddr, WithholdCause)>, vips: &VipMap) -> Vec<(IpAddr, WithholdCause)> {
    if withheld.len() > MAX_WITHHELD {
        withheld.sort_by_key(|(vip, cause)| (cause.reason() == Reason::NoEndpoints, *vip));

        let mut turns: BTreeMap<Option<&NamespaceName>, usize> = BTreeMap::new();
        let mut in_turns = Vec::with_capacity(withheld.len());
        for (vip, cause) in withheld {
            let turn = turns.entry(vips.get(&vip).map(|vip| &vip.service.id.namespace)).or_default();
            *turn += 1;
            in_turns.push((*turn, (vip, cause)));
        }

        in_turns.sort_by_key(|(turn, _)| *turn);
        withheld = in_turns.into_iter().take(MAX_WITHHELD).map(|(_, entry)| entry).collect();
    }
    withheld.sort_unstable();
    withheld
}

fn bgp_report(plan: &BgpPlan, view: &LocalView, advertised: &[IpAddr]) -> BgpReport {
    BgpReport {
        established: view.established.iter().map(|(peer, up)| (peer.clone(), up.families.clone())).collect(),
        routers: plan.sessions.iter().filter_map(|(peer, session)| Some((peer.clone(), session.router?))).collect(),
        booting: plan.is_booting,
        kept: BTreeMap::new(),
        identity: None,
        sessions: BTreeMap::new(),
        down: BTreeMap::new(),
        refused: BTreeMap::new(),
        remembered_passwords: BTreeMap::new(),
        advertised_count: u64::try_from(advertised.len()).unwrap_or(u64::MAX),
        advertised: advertised.iter().take(MAX_OWNED).copied().collect(),
        looping: if view.looping.is_empty() {
            BTreeSet::new()
        } else {
            plan.aggregates().into_keys().filter(|of| view.looping.contains(of)).take(MAX_LOOPING).collect()
        },
    }
}

/// The MAC addresses from which this node may send: those of the reported interfaces, and of the ports of bonds.
///
/// A bond in mode `balance-alb` answers ARP with the address of a port. A bridge never does, and its ports change with
/// each pod.
fn own_macs(interfaces: &Interfaces, named: &BTreeSet<&InterfaceName>) -> BTreeSet<MacAddr> {
    let reported: Vec<&Interface> = reportable_interfaces(interfaces, |name| named.contains(name)).collect();
    let bonds: BTreeSet<&InterfaceName> = reported.iter().filter(|one| !one.bridge).map(|one| &one.name).collect();
    let ports = interfaces.by_name.values().filter(|one| one.controller.as_ref().is_some_and(|of| bonds.contains(of)));
    reported.iter().copied().chain(ports).filter_map(|interface| interface.mac).collect()
}

fn named_interfaces(snapshot: &Snapshot) -> BTreeSet<&InterfaceName> {
    snapshot.eips.values().flat_map(|eip| eip.named_interfaces()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::interface;

    #[test]
    fn ports_of_a_bond_have_reported_macs_and_those_of_a_bridge_do_not() {
        let with = |name, last, prefixes: &[&str], controller: Option<&str>| Interface {
            mac: Some(MacAddr([2, 0, 0, 0, 0, last])),
            controller: controller.map(Into::into),
            bridge: name == "cni0",
            ..interface(name, prefixes)
        };
        let all = [
            with("bond0", 1, &["192.0.2.1/24"], None),
            with("eth1", 2, &[], Some("bond0")),
            with("cni0", 3, &["10.244.0.1/24"], None),
            with("veth0", 4, &[], Some("cni0")),
        ];
        let interfaces = Interfaces { by_name: all.into_iter().map(|one| (one.name.clone(), one)).collect() };
        assert_eq!(own_macs(&interfaces, &BTreeSet::new()).iter().map(|mac| mac.0[5]).collect::<Vec<_>>(), [1, 2, 3]);
    }
}
