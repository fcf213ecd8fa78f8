//! On which interface a node answers.

use super::*;

#[test]
fn can_reach_with_the_address_of_a_node_gives_each_vip_one_owner() {
    let target = node_address(0);
    for nodes in [1, 3] {
        let mut site = site(nodes, 30);
        edit_eip(&mut site, |e| e.interface = InterfaceChoice::CanReach(target));
        let mut views = views(nodes);
        for (view, route) in views.iter_mut().zip(["lo", "eth0", "eth0"]) {
            view.can_reach.insert(target, route.into());
        }
        let owners: BTreeSet<Vec<NodeName>> = (0..30).map(|n| owners(&site, vip(n), &views)).collect();
        assert_eq!(owners, (0..nodes).map(|n| vec![node_name(n)]).collect());
    }
}

#[test]
fn nodes_agree_on_an_interface_that_some_know_by_an_alternative_name() {
    let mut site = site(3, 30);
    edit_eip(&mut site, |e| e.interface = InterfaceChoice::Named("enp1s0".into()));
    let mut views = views(3);
    for view in &mut views[..2] {
        let eth0 = view.interfaces.by_name.get_mut(&"eth0".into()).unwrap();
        eth0.alternative_names.push("enp1s0".into());
        let report = Arc::make_mut(site.speakers.get_mut(&view.node).unwrap());
        let reported = report.interfaces.iter_mut().find(|i| i.name == "eth0".into()).unwrap();
        reported.alternative_names.push("enp1s0".into());
    }
    let owners: BTreeSet<Vec<NodeName>> = (0..30).map(|n| owners(&site, vip(n), &views)).collect();
    assert_eq!(owners, (0..2).map(|n| vec![node_name(n)]).collect());
}

#[test]
fn the_annotation_of_a_node_chooses_the_interface() {
    let mut site = site(1, 1);
    let mut view = view(0, 1);
    // The vip is on no subnet.
    for (name, address) in [("eth0", format!("{}/24", node_address(0))), ("eth9", "198.51.100.7/24".to_owned())] {
        view.interfaces.by_name.insert(name.into(), interface(name, &[&address]));
    }

    for (wanted, interface) in [
        (None, "eth0"),
        (Some("198.51.100.7/32"), "eth9"),
        (Some("198.51.100.0/24"), "eth9"),
        (Some("203.0.113.0/24"), "eth0"),
    ] {
        edit_node(&mut site, 0, |n| n.layer2_interface = wanted.map(|text| text.parse().unwrap()));

        let found = decide(&site, &view, &Memory::default(), NOW);
        assert_eq!(found.layer2.get(&vip(0)).unwrap().interface.as_str(), interface, "{wanted:?}");
    }
}

#[test]
fn an_address_bound_to_an_interface_is_no_subnet() {
    // kube-proxy in IPVS mode binds every vip on every node.
    let mut site = site(2, 1);
    let bound = format!("{}/32", vip(0));
    site.speakers.insert(node_name(0), reports(0, &[("kube-ipvs0", true, &[&bound])]).into());
    let mut views = views(2);
    views[0].interfaces.by_name = [("kube-ipvs0".into(), interface("kube-ipvs0", &[&bound]))].into();
    assert_eq!(owners(&site, vip(0), &views), [node_name(1)]);
}

#[test]
fn nodes_elect_only_those_that_report_a_route_to_the_can_reach_target() {
    let mut site = site(3, 30);
    let target = ip("203.0.113.1");
    edit_eip(&mut site, |e| e.interface = InterfaceChoice::CanReach(target));
    let mut views = views(3);
    for view in &mut views[..2] {
        view.can_reach.insert(target, "eth0".into());
        Arc::make_mut(site.speakers.get_mut(&view.node).unwrap()).can_reach = view.can_reach.clone();
    }

    let owners: BTreeSet<Vec<NodeName>> = (0..30).map(|n| owners(&site, vip(n), &views)).collect();

    assert_eq!(owners, [vec![node_name(0)], vec![node_name(1)]].into());
    assert_eq!(
        crate::site::variant(&decide(&site, &views[2], &Memory::default(), NOW).withheld[&vip(0)]),
        "CannotReach"
    );
}
