//! Values for tests. `ironlb-testkit` depends on this crate, so its values do not fit the unit tests here.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::*;

/// A Service that ironlb serves, with these addresses and without conditions.
pub(crate) fn service(vips: &[IpAddr]) -> Service {
    Service {
        id: ServiceId::new("default", "web"),
        uid: String::new(),
        version: ResourceVersion(1),
        created: WallTime(1_700_000_000),
        deleting: false,
        is_load_balancer: true,
        load_balancer_class: None,
        opt_in: OptIn::Ours,
        wanted_eip: None,
        wanted_protocol: None,
        requested: Vec::new(),
        request_source: None,
        eip_source: None,
        overruled_request: None,
        requested_unreadable: None,
        cluster_addresses: Box::default(),
        external_ips: Vec::new(),
        details: None,
        past: Past { record: Record::of(vips.iter().copied()), ..Default::default() },
        families: [IpFamily::V4].into(),
        family_policy: FamilyPolicy::default(),
        traffic_policy: TrafficPolicy::Cluster,
        health_check_node_port: None,
        is_always_announced: false,
        has_affinity: false,
        has_openelb_request: false,
        port_names: Box::default(),
        source_ranges: None,
        unrestricted_families: Box::default(),
        has_ranges_only_in_annotation: false,
        has_node_ports: false,
        proxied: None,
        ports: BTreeSet::from([Port { transport: Transport::Tcp, number: 80 }]),
        selector: Labels::default(),
        labels: Labels::default(),
        eip_label: None,
        has_openelb_finalizer: false,
        ingress: vips.iter().map(|vip| IngressAddress::Ip(*vip)).collect(),
        status_writer: None,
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
