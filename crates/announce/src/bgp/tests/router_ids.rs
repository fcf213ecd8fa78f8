//! The router ID and the AS number of a node.

use super::*;

#[test]
fn rack_has_its_as_number_and_nodes_have_their_router_ids() {
    let mut snapshot = bgp_site(3, 1);
    let own = |snapshot: &Snapshot| decide_for(snapshot, &view(0, 3), &mut Memory::default(), at(1)).bgp.own.unwrap();
    let racks = LocalBgpConfig {
        as_per_rack: Some([("a".to_owned(), Asn::new(65100).unwrap())].into()),
        router_id: Some("192.0.2.9".parse().unwrap()),
        ..local_config()
    };
    snapshot.bgp_confs.insert("default".to_owned(), conf(racks));

    assert_eq!(own(&snapshot).asn.get(), 65000);
    assert_eq!(own(&snapshot).router_id.to_string(), "192.0.2.9");

    edit_node(&mut snapshot, 0, |node| node.labels = [("openelb.kubesphere.io/rack", "a")].into());
    assert_eq!(own(&snapshot).asn.get(), 65100);
    assert_eq!(own(&snapshot).router_id.to_string(), "10.255.0.1");
}

fn node_without_ipv4(name: &str) -> ironlb_model::Node {
    ironlb_model::Node { name: NodeName::from(name), addresses: vec![ip("2001:db8::1")], ..crate::site::node(0) }
}

#[test]
fn node_without_ipv4_has_a_unique_router_id() {
    // In the reference tables of FNV-1a, "a" is 0xe40c292c and "b" is 0xe70c2de5. Only the first byte differs here.
    assert_eq!(u32::from(router_id(&node_without_ipv4("a"))), 0x670c_292c);
    assert_eq!(u32::from(router_id(&node_without_ipv4("b"))), 0x6a0c_2de5);
}

#[test]
fn hashed_router_id_begins_with_1_to_126() {
    let ids = (0..10_000).map(|n| router_id(&node_without_ipv4(&format!("node{n:02}"))));

    let first_bytes: BTreeSet<u8> = ids.map(|id| id.octets()[0]).collect();

    assert_eq!(first_bytes, (1..=126).collect());
}

#[test]
fn internal_ip_is_the_router_id_whatever_its_first_byte() {
    let node = ironlb_model::Node { addresses: vec![ip("192.0.2.7")], ..crate::site::node(0) };

    assert_eq!(router_id(&node).to_string(), "192.0.2.7");
}
