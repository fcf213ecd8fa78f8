//! The views of the nodes of a cluster, and their decisions.

use ironlb_model::{NodeName, Timestamp};

use crate::decide::*;
use crate::site::{interfaces, node_name, vip};
use crate::{LocalView, Memory, Snapshot};

pub(super) const NOW: Timestamp = Timestamp::from_millis(1_000_000);

/// The view of the `n`th of `nodes` speakers. All nodes are alive, and no vip has an owner.
pub(super) fn view(n: u32, nodes: u32) -> LocalView {
    LocalView {
        interfaces: interfaces(n),
        candidates: (0..nodes).map(node_name).collect(),
        ..LocalView::new(node_name(n))
    }
}

pub(super) fn decide_at(n: u32, nodes: u32, site: &Snapshot) -> Announcements {
    decide(site, &view(n, nodes), &Memory::default(), NOW)
}

/// The nodes that would own `vip` if each decided alone.
pub(super) fn owners(site: &Snapshot, vip: IpAddr, views: &[LocalView]) -> Vec<NodeName> {
    let owns = |view: &&LocalView| decide(site, view, &Memory::default(), NOW).layer2.contains_key(&vip);
    views.iter().filter(owns).map(|view| view.node.clone()).collect()
}

pub(super) fn views(nodes: u32) -> Vec<LocalView> {
    (0..nodes).map(|n| view(n, nodes)).collect()
}

pub(super) fn reason_at(n: u32, nodes: u32, site: &Snapshot) -> &'static str {
    decide_at(n, nodes, site).withheld.get(&vip(0)).map_or("announced", crate::site::variant)
}
