//! Which nodes are on the LAN of a vip.

use super::*;

#[test]
fn only_nodes_on_the_subnet_are_taken_if_there_are_any() {
    let mut site = site(3, 1);
    site.speakers.insert(node_name(1), reports(1, &[("eth0", true, &["192.0.2.1/24"])]).into());
    let mut views = views(3);
    views[1].interfaces.by_name = [("eth0".into(), interface("eth0", &["192.0.2.1/24"]))].into();
    edit_node(&mut site, 1, |n| n.addresses = vec![ip("192.0.2.1")]);

    for n in [0, 2] {
        for view in &mut views {
            view.owners.insert(vip(0), node_name(1));
            view.candidates = [node_name(1), node_name(n)].into();
        }
        assert_eq!(owners(&site, vip(0), &views), [node_name(n)], "even the owner loses the vip");
        let found = decide(&site, &views[1], &Memory::default(), NOW);
        assert_eq!(found.withheld.get(&vip(0)), Some(&WithholdCause::NotOnSubnet));
    }

    // Without other nodes, a node off the subnet announces the vip.
    site.nodes.retain(|name, _| *name == node_name(1));
    for view in &mut views {
        view.candidates = [node_name(1)].into();
    }
    let found = decide(&site, &views[1], &Memory::default(), NOW);
    let spec = found.layer2.get(&vip(0)).unwrap();
    assert_eq!(spec.interface.as_str(), "eth0");
}

#[test]
fn a_vip_on_no_subnet_has_an_owner_on_each_lan() {
    let mut site = site(4, 1);
    let mut views = views(4);
    for (n, view) in views.iter_mut().enumerate() {
        let prefix = format!("192.0.{}.{}/24", n / 2, n + 1).parse().unwrap();
        view.interfaces.by_name.get_mut(&"eth0".into()).unwrap().prefixes = vec![prefix];
        let report = Arc::make_mut(site.speakers.get_mut(&view.node).unwrap());
        report.interfaces.iter_mut().filter(|i| i.name == "eth0".into()).for_each(|i| i.prefixes = vec![prefix]);
        edit_node(&mut site, u32::try_from(n).unwrap(), |node| node.addresses = vec![prefix.addr()]);
    }
    let owners = owners(&site, vip(0), &views);
    let lans: Vec<bool> = owners.iter().map(|node| [node_name(0), node_name(1)].contains(node)).collect();
    assert_eq!(lans, [true, false], "{owners:?}");
}

/// `n0` is dead, and was the only node with the subnet of the vip.
#[test]
fn only_a_node_on_the_lan_of_a_subnet_answers_without_it() {
    const SHARED: &str = "10.255.0.1/8";
    const OWN: &str = "192.0.2.1/24";
    const UP: bool = true;
    const DOWN: bool = false;
    struct Row {
        what: &'static str,
        nics: &'static [(&'static str, bool, &'static [&'static str])],
        has_hellos: bool,
        heard: Option<IpAddr>,
        answers: bool,
    }
    let rows = [
        Row {
            what: "another LAN",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", UP, &[OWN])],
            has_hellos: false,
            heard: None,
            answers: false,
        },
        Row {
            what: "no carrier",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", DOWN, &[OWN])],
            has_hellos: true,
            heard: None,
            answers: false,
        },
        Row {
            what: "an unused bridge",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", DOWN, &[OWN])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
        Row {
            what: "a second address",
            nics: &[("eth0", UP, &[SHARED, OWN])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
        Row {
            what: "two subnets on one LAN",
            nics: &[("eth1", UP, &[OWN])],
            has_hellos: true,
            heard: Some(ip("192.0.2.1")),
            answers: true,
        },
        Row {
            what: "the vip as a single address",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", UP, &["192.0.2.200/32"])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
        Row {
            what: "an unused interface with the name of this node's LAN",
            nics: &[("eth0", DOWN, &[OWN]), ("eth1", UP, &[SHARED])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
    ];

    for Row { what, nics, has_hellos, heard, answers } in rows {
        let (mut site, address) = (site(2, 1), ip("192.0.2.200"));
        site.eips.insert("pool".into(), Arc::new(eip("pool", "192.0.2.192/26")));
        put_service(&mut site, service("s0", &[address]));
        let lans = has_hellos.then(|| "eth1".into()).into_iter().collect();
        site.speakers.insert(node_name(0), Arc::new(ironlb_model::SpeakerSummary { lans, ..reports(0, nics) }));
        let mut view = LocalView { candidates: [node_name(1)].into(), ..view(1, 2) };
        view.lans.insert("eth0".into(), heard.into_iter().chain([node_address(1)]).collect());
        // An owner on another LAN stops, because no node there takes an offer.
        view.owners.insert(address, node_name(1));

        let found = decide(&site, &view, &Memory::default(), NOW);

        assert_eq!(found.candidacies.contains_key(&address), answers, "{what}");
    }
}

#[test]
fn an_interface_without_a_carrier_stays_the_lan_of_its_subnet_unless_it_is_a_bridge() {
    for (bridge, is_reported) in [(false, true), (false, false), (true, true), (true, false)] {
        let (mut site, mut view) = (site(1, 0), view(0, 1));
        site.eips.insert("pool".into(), Arc::new(eip("pool", "192.0.2.192/26")));
        let eth1 = ironlb_model::Interface { up: false, bridge, ..interface("eth1", &["192.0.2.1/24"]) };
        if is_reported {
            Arc::make_mut(site.speakers.get_mut(&node_name(0)).unwrap()).lans.insert(eth1.name.clone());
        } else {
            view.lans.insert(eth1.name.clone(), [].into());
        }
        view.interfaces.by_name.insert(eth1.name.clone(), eth1);

        assert_eq!(decide(&site, &view, &Memory::default(), NOW).interfaces.contains(&"eth1".into()), !bridge);
    }
}

/// Two nodes, an Eip with these addresses, and a Service with 192.0.2.200. Only `n0` is on that subnet.
fn site_with_second_lan(addresses: &str) -> Snapshot {
    let mut site = site(2, 1);
    site.eips.insert("pool".into(), Arc::new(ironlb_testkit::eip("pool", addresses)));
    put_service(&mut site, service("s0", &[ip("192.0.2.200")]));
    let report = reports(0, &[("eth0", true, &["10.255.0.1/8"]), ("eth1", true, &["192.0.2.250/24"])]);
    site.speakers.insert(node_name(0), Arc::new(report));
    site
}

#[test]
fn a_vip_stays_on_the_lan_of_a_dead_node_however_the_eip_overlaps_its_subnet() {
    for addresses in ["192.0.1.1-192.0.3.1", "192.0.1.1-192.0.2.200"] {
        let site = site_with_second_lan(addresses);
        let view = LocalView { candidates: [node_name(1)].into(), ..view(1, 2) };

        let found = decide(&site, &view, &Memory::default(), NOW);

        assert_eq!(found.withheld.get(&ip("192.0.2.200")), Some(&WithholdCause::NotOnSubnet), "{addresses}");
    }
}

#[test]
fn a_strictly_excluded_node_does_not_tie_a_vip_to_its_subnet() {
    let mut site = site_with_second_lan("192.0.2.192/26");
    edit_node(&mut site, 0, |node| node.excluded = true);
    let view = LocalView { exclude_label: ExcludeLabel::Strict, ..view(1, 2) };

    assert_eq!(owners(&site, ip("192.0.2.200"), &[view]), [node_name(1)]);
}

#[test]
fn an_owner_on_the_wrong_lan_stops_when_a_node_on_the_right_one_appears() {
    let (site, address) = (site_with_second_lan("192.0.2.192/26"), ip("192.0.2.200"));
    let view = LocalView { owners: [(address, node_name(1))].into(), ..view(1, 2) };
    let memory = Memory { answering: [(address, "eth0".into())].into(), ..Memory::default() };

    let found = decide(&site, &view, &memory, NOW);

    assert_eq!(found.candidacies.get(&address), None);
}

#[test]
fn an_unused_interface_that_is_down_does_not_tie_a_vip_to_its_subnet() {
    let (site, mut view) = (site_with_second_lan("192.0.2.192/26"), view(0, 1));
    let unused = ironlb_model::Interface { up: false, ..interface("eth1", &["192.0.2.250/24"]) };
    view.interfaces.by_name.insert(unused.name.clone(), unused);

    let found = decide(&site, &view, &Memory::default(), NOW);

    assert_eq!(found.layer2[&ip("192.0.2.200")].interface.as_str(), "eth0");
}
