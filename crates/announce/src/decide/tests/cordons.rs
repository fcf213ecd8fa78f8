//! In which subnets a cordon moves a vip.

use super::*;

/// Without a common IPv6 subnet, the next owner could not forward the open connections.
#[test]
fn a_cordoned_owner_keeps_an_ipv6_vip_if_the_nodes_share_only_an_ipv4_subnet() {
    let (mut site, address) = (site(2, 0), ip("2001:db8::1"));
    site.eips.insert("pool".into(), Arc::new(eip("pool", "2001:db8::/64")));
    put_service(&mut site, Service { is_always_announced: true, ..service("s0", &[address]) });
    let other = Arc::make_mut(site.speakers.get_mut(&node_name(1)).unwrap());
    other.forwards = IpFamily::ALL.into();
    other.faults = NodeFaults::with_kube_proxy(Some(true));
    let view = LocalView {
        owners: [(address, node_name(0))].into(),
        forwards: IpFamily::ALL.into(),
        faults: NodeFaults::with_kube_proxy(Some(true)),
        ..view(0, 2)
    };

    edit_node(&mut site, 0, |node| node.cordoned = true);

    assert_eq!(owners(&site, address, &[view]), [node_name(0)]);
}

/// Three nodes that can forward open connections. `eth0` of each has an on-link route, if `routes` names one.
fn with_on_link_routes(address: IpAddr, routes: [Option<&str>; 3]) -> (Snapshot, Vec<LocalView>) {
    let (mut site, mut views) = (site(3, 0), views(3));
    site.eips.insert("pool".into(), Arc::new(eip("pool", "2001:db8::/64")));
    put_service(&mut site, Service { is_always_announced: true, ..service("s0", &[address]) });
    for (view, route) in views.iter_mut().zip(routes) {
        if let Some(route) = route.map(|route| route.parse::<ironlb_model::Prefix>().unwrap()) {
            view.interfaces.by_name.get_mut(&"eth0".into()).unwrap().prefixes.push(route.addr().into());
            view.on_link_prefixes.insert("eth0".into(), vec![route]);
        }
        view.forwards = IpFamily::ALL.into();
        view.faults = NodeFaults::with_kube_proxy(Some(true));
        let report = decide(&site, view, &Memory::default(), NOW).report;
        site.speakers.insert(view.node.clone(), Arc::new((&report).into()));
    }
    (site, views)
}

#[test]
fn a_cordon_moves_a_vip_only_if_on_link_routes_put_all_nodes_of_the_lan_into_one_subnet() {
    struct Row {
        routes: [Option<&'static str>; 3],
        moves: bool,
    }
    let [first, second, third] = ["2001:db8::a/64", "2001:db8::b/64", "2001:db8::c/64"].map(Some);
    let rows = [
        Row { routes: [first, second, third], moves: true },
        Row { routes: [None, second, third], moves: false },
        Row { routes: [first, second, None], moves: false },
        Row { routes: [first, second, Some("2001:db8:1::c/64")], moves: false },
        Row { routes: ["192.0.2.1/24", "192.0.2.2/24", "192.0.2.3/24"].map(Some), moves: false },
    ];

    for Row { routes, moves } in rows {
        let address = ip("2001:db8::1");
        let (mut site, mut views) = with_on_link_routes(address, routes);
        views[0].owners.insert(address, node_name(0));

        edit_node(&mut site, 0, |node| node.cordoned = true);

        assert_eq!(owners(&site, address, &views[..1]).is_empty(), moves, "{routes:?}");
    }
}

#[test]
fn on_link_routes_change_no_owner_and_no_interface() {
    for address in (1..10).map(|last| ip(&format!("2001:db8::{last}"))) {
        let candidacies = |routes| {
            let (site, views) = with_on_link_routes(address, routes);
            Vec::from_iter(views.iter().map(|view| decide(&site, view, &Memory::default(), NOW).candidacies))
        };

        assert_eq!(candidacies([None, Some("2001:db8::b/64"), None]), candidacies([None; 3]), "{address}");
    }
}
