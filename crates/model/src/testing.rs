//! Values for tests. `ironlb-testkit` depends on this crate, so its values do not fit the unit tests here.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::*;

/// A Service that ironlb serves, with these addresses and without conditions.
pub(crate) fn service(vips: &[IpAddr]) -> Service {
    Service {
        past: Past { record: Record::of(vips.iter().copied()), ..Past::default() },
        ingress: vips.iter().map(|vip| IngressAddress::Ip(*vip)).collect(),
        ..Service::example(ServiceId::new("default", "web"))
    }
}

/// The Ready node `n1`.
pub(crate) fn node() -> Node {
    Node {
        name: "n1".into(),
        labels: Labels::default(),
        addresses: Vec::new(),
        external_addresses: Vec::new(),
        ready: true,
        cordoned: false,
        excluded: false,
        network_unavailable: false,
        drain: None,
        runs_service_lb: false,
        layer2_interface: None,
        takes: BTreeSet::new(),
    }
}

pub(crate) fn snapshot_of(node: Node, report: SpeakerReport) -> Snapshot {
    let mut snapshot = Snapshot::default();
    snapshot.speakers.insert(node.name.clone(), report.into());
    snapshot.nodes.insert(node.name.clone(), node.into());
    snapshot
}
