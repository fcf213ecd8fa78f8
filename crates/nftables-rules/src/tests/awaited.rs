//! Addresses that another load balancer still announces.

use ironlb_model::OptIn;
use ironlb_testkit::site::make_foreign;

use super::*;

fn add_foreign(node: &mut Node0, address: IpAddr) {
    put_service(&mut node.site, service("foreign", &[address]));
    make_foreign(&mut node.site, "foreign");
}

#[test]
fn an_awaited_address_gets_only_a_ring_and_changes_no_other_rule() {
    for mut node in [Node0::layer2(3), Node0::bgp(3)] {
        let (before, decided) = (node.rules(), node.step().announcements);
        add_foreign(&mut node, vip(1));
        node.report(2).recently_owned.insert(vip(1));

        let mut rules = node.rules();
        assert_eq!(std::mem::take(&mut rules.awaited), [vip(1)]);
        assert_eq!(rules.hops.as_mut().unwrap().pop().unwrap().0, vip(1));
        assert_eq!(Rules { awaited_interfaces: BTreeSet::new(), ..rules }, before);
        let now = node.step().announcements;
        assert_eq!(now.candidacies, decided.candidacies);
        assert_eq!(now.bgp, decided.bgp);
    }
}

#[test]
fn only_a_selected_service_with_an_address_of_an_eip_is_awaited() {
    let rows: [(&str, Change); 5] = [
        ("outside all Eips", |node| add_foreign(node, ip("203.0.113.1"))),
        ("the vip of another Service", |node| add_foreign(node, vip(0))),
        ("a tenant's record", |node| {
            edit_service(&mut node.site, "s0", |one| one.past.record.inherited = vec![vip(0)])
        }),
        ("a pilot", |node| {
            add_foreign(node, vip(1));
            node.site.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
            edit_service(&mut node.site, "foreign", |one| one.opt_in = OptIn::Absent);
        }),
        ("the address of a node", |node| {
            add_foreign(node, vip(1));
            edit_node(&mut node.site, 1, |other| other.external_addresses.push(vip(1)));
        }),
    ];

    for (name, change) in rows {
        let mut node = Node0::layer2(2);
        change(&mut node);

        let Rules { vips, awaited, .. } = node.rules();
        assert_eq!(vips, [vip(0)], "{name}");
        assert!(awaited.is_empty(), "{name}: {awaited:?}");
    }
}

#[test]
fn an_aggregate_rejects_nothing_for_an_awaited_address() {
    let mut node = Node0::bgp(2);
    let mut routed = eip("routed", "198.51.100.0/24");
    (routed.announcement, routed.routes.advertisements[0].aggregation_v4) = (Announcement::Bgp, Some(24));
    node.site.eips.insert("routed".into(), Arc::new(routed));
    put_service(&mut node.site, service("s0", &[ip("198.51.100.1")]));
    add_foreign(&mut node, ip("198.51.100.2"));

    let aggregates = node.rules().rejected.unwrap().aggregates;

    assert!(!aggregates.contains(ip("198.51.100.2")));
    assert!(aggregates.contains(ip("198.51.100.3")));
}

#[test]
fn packets_are_forwarded_on_the_interface_to_a_waiting_peer() {
    let mut node = Node0::bgp(2);
    make_foreign(&mut node.site, "s0");
    let uplink = ironlb_model::Interface { index: 77, ..interface("uplink", &["203.0.113.1/24"]) };
    node.view.interfaces.by_name.insert(uplink.name.clone(), uplink);
    node.report(1).interfaces[0].prefixes = vec!["203.0.113.2/24".parse().unwrap()];
    let peer = Arc::make_mut(node.site.bgp_peers.get_mut("leaf").unwrap());
    peer.peering.as_mut().unwrap().neighbor = Neighbor::Address(ip("203.0.113.254"));

    let rules = node.rules();
    assert!(node.step().announcements.bgp.sessions.is_empty());
    assert!(rules.awaited_interfaces.contains(&77));
    assert!(!rules.interfaces.contains(&77));
    assert!(rules.hops.unwrap().iter().any(|(_, hop)| hop.next == Some(ip("203.0.113.2"))));
}
