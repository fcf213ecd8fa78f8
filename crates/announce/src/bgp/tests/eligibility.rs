//! Which nodes advertise a vip, and why the others do not.

use super::*;

#[test]
fn every_eligible_node_advertises() {
    let snapshot = bgp_site(3, 1);
    assert_eq!(advertisers(&snapshot, 3), [0, 1, 2].into());
}

#[test]
fn selector_endpoints_and_peers_decide_which_nodes_advertise() {
    let nodes = 5;
    let all: BTreeSet<u32> = (0..nodes).collect();
    type Change = fn(&mut Snapshot);
    let cases: [(&str, Change, BTreeSet<u32>); 10] = [
        ("nothing", |_| (), all.clone()),
        ("the vip is a node's own address", |s| edit_node(s, 3, |node| node.addresses.push(vip(0))), [].into()),
        (
            "policy Local",
            |s| edit_service(s, "s0", |service| service.traffic_policy = TrafficPolicy::Local),
            [0, 1, 2].into(),
        ),
        ("no endpoint", |s| put_endpoints(s, "s0", &[]), [].into()),
        (
            "nodeSelector of the Eip",
            |s| {
                edit_node(s, 3, |node| node.labels = [("edge", "yes")].into());
                let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
                edit_eip(s, |eip| eip.node_selector = Some(edge));
            },
            [3].into(),
        ),
        (
            "nodeSelector of the BgpPeer",
            |s| {
                edit_node(s, 4, |node| node.labels = [("edge", "yes")].into());
                let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
                put_peer(s, "leaf1", Peering { node_selector: Some(edge), ..peering("192.0.2.254", 65001) });
            },
            [4].into(),
        ),
        (
            "another peer chosen",
            |s| edit_eip(s, |eip| eip.routes.advertisements[0].peers = Some(["spine".to_owned()].into())),
            [].into(),
        ),
        (
            "no AS number",
            |s| _ = s.bgp_confs.insert("default".into(), conf(LocalBgpConfig { asn: None, ..local_config() })),
            [].into(),
        ),
        ("OpenELB", |s| s.openelb = vec!["Deployment a/b".to_owned()], [].into()),
        ("a node unknown to the API server", |s| _ = s.nodes.remove(&node_name(1)), [0, 2, 3, 4].into()),
    ];

    for (name, change, want) in cases {
        let mut snapshot = bgp_site(nodes, 1);
        change(&mut snapshot);

        assert_eq!(advertisers(&snapshot, nodes), want, "{name}");
    }
}

#[test]
fn each_withheld_vip_has_a_reason() {
    type Change = fn(&mut Snapshot);
    let cases: [(&str, Change); 7] = [
        ("NoSession", |s| {
            put_peer(s, "leaf1", Peering { source_interface: Some("eth9".into()), ..peering("192.0.2.1", 65001) });
        }),
        ("NoEndpoints", |s| put_endpoints(s, "s0", &[])),
        ("BgpNotConfigured", |s| s.bgp_confs.clear()),
        ("NoBgpPeer", |s| s.bgp_peers.clear()),
        ("NoBgpPeer", |s| edit_eip(s, |eip| eip.routes.advertisements[0].peers = Some(BTreeSet::new()))),
        ("NodeNotSelected", |s| edit_eip(s, |eip| eip.node_selector = Some(Selector::never()))),
        ("NoLocalEndpoint", |s| {
            edit_service(s, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
            put_endpoints(s, "s0", &[1]);
        }),
    ];

    for (want, change) in cases {
        let mut snapshot = bgp_site(3, 1);
        change(&mut snapshot);

        assert_eq!(reason(&snapshot, 3), Some(want));
    }
}
