//! What the Speaker object shows. Its lists have a limit, its counts are exact.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{BgpReport, InterfaceName, Interfaces, MacAddr, Snapshot, SpeakerReport, WithheldVip};

use crate::interface::{reported, to_report};
use crate::{BgpPlan, LocalView, Reason};

// How many owned vips, withheld vips and aggregates a report lists. The schema of the Speaker has these limits.
pub const MAX_OWNED: usize = 1000;
pub(crate) const MAX_WITHHELD: usize = SpeakerReport::MAX_WITHHELD;
pub(crate) const MAX_LOOPING: usize = 100;

pub(crate) fn report(
    snapshot: &Snapshot,
    view: &LocalView,
    bgp: &BgpPlan,
    advertised: &[IpAddr],
    mut withheld: Vec<(IpAddr, Reason)>,
) -> SpeakerReport {
    let named = named_interfaces(snapshot);
    withheld.sort_unstable();
    SpeakerReport {
        node: view.node.clone(),
        ready: true,
        macs: own_macs(&view.interfaces, &named).into_iter().collect(),
        interfaces: to_report(&view.interfaces, |name| named.contains(name)).map(reported).collect(),
        kube_proxy: view.kube_proxy,
        forwards: view.forwards.clone(),
        gateways: view.gateways.clone(),
        bgp: bgp_report(bgp, view, advertised),
        withheld: withheld
            .into_iter()
            .take(MAX_WITHHELD)
            .map(|(vip, reason)| WithheldVip { vip, reason: reason.category().to_owned(), message: reason.to_string() })
            .collect(),
        // Crate `machine` adds what the node does on its LANs.
        ..SpeakerReport::default()
    }
}

fn bgp_report(plan: &BgpPlan, view: &LocalView, advertised: &[IpAddr]) -> BgpReport {
    BgpReport {
        established: view.established.iter().map(|(peer, up)| (peer.clone(), up.families.clone())).collect(),
        down: BTreeMap::new(),
        refused: BTreeMap::new(),
        advertised_count: u64::try_from(advertised.len()).unwrap_or(u64::MAX),
        advertised: advertised.iter().take(MAX_OWNED).copied().collect(),
        looping: if view.looping.is_empty() {
            BTreeSet::new()
        } else {
            plan.aggregates().into_keys().filter(|of| view.looping.contains(of)).take(MAX_LOOPING).collect()
        },
    }
}

/// The Ethernet addresses from which this node may send: those of the reported interfaces and of their ports.
fn own_macs(interfaces: &Interfaces, named: &BTreeSet<&InterfaceName>) -> BTreeSet<MacAddr> {
    let reported: BTreeSet<&InterfaceName> =
        to_report(interfaces, |name| named.contains(name)).map(|interface| &interface.name).collect();
    let is_port = |controller: &Option<InterfaceName>| controller.as_ref().is_some_and(|name| reported.contains(name));
    let all = interfaces.by_name.values();
    all.filter(|i| reported.contains(&i.name) || is_port(&i.controller)).filter_map(|i| i.mac).collect()
}

fn named_interfaces(snapshot: &Snapshot) -> BTreeSet<&InterfaceName> {
    snapshot.eips.values().flat_map(|eip| eip.named_interfaces()).collect()
}
