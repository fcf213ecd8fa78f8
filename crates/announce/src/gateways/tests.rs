use ironlb_model::Timestamp;

use super::*;
use crate::site::{edit_eip, eip, interface, interfaces, ip, node_name, put_service, service, site, variant, vip};
use crate::{LocalView, Memory, Snapshot, full_step};

/// Node 0 of two owns the first vip on eth0, and also has a VLAN.
fn view() -> LocalView {
    let mut view = LocalView {
        interfaces: interfaces(0),
        candidates: [0, 1].map(node_name).into(),
        owners: [(vip(0), node_name(0))].into(),
        ..LocalView::new(node_name(0))
    };
    let vlan = Interface { index: 77, ..interface("vlan", &["172.16.0.200/24", "fd00:77::200/64", "fe80::2/64"]) };
    view.interfaces.by_name.insert(vlan.name.clone(), vlan);
    view
}

fn with_gateway(gateway: &str) -> Snapshot {
    let mut site = site(2, 1);
    edit_eip(&mut site, |eip| eip.gateways = vec![ip(gateway)]);
    site
}

fn add_pool(site: &mut Snapshot, name: &str, prefix: &str, gateways: &[&str]) {
    let eip = Eip { gateways: gateways.iter().map(|gateway| ip(gateway)).collect(), ..eip(name, prefix) };
    put_service(site, service(name, &[eip.span.first().unwrap()]));
    site.eips.insert(name.into(), eip.into());
}

fn plan(site: &Snapshot, view: &LocalView) -> Gateways {
    full_step(site, view, &mut Memory::default(), Timestamp::ZERO).announcements.gateways
}

#[test]
fn path_stays_when_the_vip_moves_and_when_its_eip_is_deleted() {
    let (mut site, mut view, mut memory) = (with_gateway("10.255.255.254"), view(), Memory::default());
    let paths = full_step(&site, &view, &mut memory, Timestamp::ZERO).announcements.gateways.paths;
    assert_eq!(paths[0].vips, [vip(0)]);
    view.owners.insert(vip(0), node_name(1));
    site.eips.clear();
    assert_eq!(full_step(&site, &view, &mut memory, Timestamp::ZERO).announcements.gateways.paths, paths);
}

#[test]
fn each_gateway_has_its_own_number_until_none_is_left() {
    let mut site = site(2, 0);
    let mut before = Vec::new();
    for n in 10..50 {
        let gateway = format!("172.16.0.{n}");
        add_pool(&mut site, &format!("p{n}a"), &format!("172.17.0.{n}/32"), &[&gateway]);
        add_pool(&mut site, &format!("p{n}b"), &format!("172.18.0.{n}/32"), &[&gateway]);
        let paths = plan(&site, &view()).paths;
        assert!(paths.starts_with(&before), "{paths:?}");
        assert!(paths.iter().all(|path| path.vips.len() == 2), "{paths:?}");
        before = paths;
    }
    before.sort_by_key(|path| path.number);
    assert!(before.iter().map(|path| path.number).eq(1..=ReturnPath::MAX));
}

#[test]
fn link_local_gateway_is_on_the_interface_of_the_vip_or_of_the_other_gateway() {
    struct Row {
        prefix: &'static str,
        gateways: &'static [&'static str],
        interface: Option<u32>,
    }
    let rows = [
        Row { prefix: "fd00:77::9/128", gateways: &["fe80::1"], interface: Some(77) },
        Row { prefix: "fd00:99::9/128", gateways: &["fe80::1", "172.16.0.1"], interface: Some(77) },
        Row { prefix: "fd00:99::9/128", gateways: &["fe80::1"], interface: None },
    ];

    for Row { prefix, gateways, interface } in rows {
        let mut site = site(2, 0);
        add_pool(&mut site, "six", prefix, gateways);
        assert_eq!(plan(&site, &view()).paths.first().map(|path| path.interface), interface, "{prefix} {gateways:?}");
    }
}

#[test]
fn named_interface_needs_no_address_in_the_subnet_of_the_gateway() {
    for (name, prefix, interface) in [("no subnet", "203.0.113.9/32", Some(77)), ("a typo", "172.16.0.9/32", None)] {
        let mut site = site(2, 0);
        add_pool(&mut site, "public", prefix, &["203.0.113.1"]);
        site.eips.values_mut().for_each(|eip| Arc::make_mut(eip).interfaces = vec!["vlan".into()]);
        assert_eq!(plan(&site, &view()).paths.first().map(|path| path.interface), interface, "{name}");
    }
}

#[test]
fn node_that_cannot_use_the_gateway_says_why_and_still_announces() {
    let good = "10.255.255.254";
    struct Row {
        name: &'static str,
        gateway: &'static str,
        rp_filter: u8,
        no_rules: Option<&'static str>,
        has_src_valid_mark: bool,
        wanted: Option<&'static str>,
    }
    let rows = [
        Row {
            name: "loose filter",
            gateway: good,
            rp_filter: 2,
            no_rules: None,
            has_src_valid_mark: false,
            wanted: None,
        },
        Row {
            name: "gateway in no subnet",
            gateway: "192.0.2.1",
            rp_filter: 0,
            no_rules: None,
            has_src_valid_mark: false,
            wanted: Some("NotOnLink"),
        },
        Row {
            name: "gateway on another interface",
            gateway: "172.16.0.1",
            rp_filter: 0,
            no_rules: None,
            has_src_valid_mark: false,
            wanted: Some("OtherInterface"),
        },
        Row {
            name: "strict filter",
            gateway: good,
            rp_filter: 1,
            no_rules: None,
            has_src_valid_mark: false,
            wanted: Some("Filter"),
        },
        Row {
            name: "no rules",
            gateway: good,
            rp_filter: 0,
            no_rules: Some("off"),
            has_src_valid_mark: false,
            wanted: Some("NoRules"),
        },
        Row {
            name: "src_valid_mark without filter",
            gateway: good,
            rp_filter: 0,
            no_rules: None,
            has_src_valid_mark: true,
            wanted: None,
        },
        Row {
            name: "src_valid_mark with filter",
            gateway: good,
            rp_filter: 2,
            no_rules: None,
            has_src_valid_mark: true,
            wanted: Some("SourceValidMark"),
        },
    ];

    for Row { name, gateway, rp_filter, no_rules, has_src_valid_mark, wanted } in rows {
        let view = view();
        // Only an interface without an address is strict in the loose mode.
        let src_valid_mark = [if has_src_valid_mark { "cali1" } else { "vlan" }.into()].into();
        let routes = [(ip("198.51.100.1"), ["vlan".into()].into())].into();
        let kernel = KernelPaths { rp_filter: [("all".into(), rp_filter)].into(), routes, src_valid_mark };

        let decided = full_step(&with_gateway(gateway), &view, &mut Memory::default(), Timestamp::ZERO).announcements;
        let problems = decided
            .gateways
            .problems(&view.interfaces, &kernel, |_| no_rules.map(str::to_owned).map(GatewayProblem::NoRules));

        assert_eq!(problems.values().next().map(|(_, problem)| variant(problem)), wanted, "{name}");
        assert!(decided.layer2.contains_key(&vip(0)));
    }

    let bystander = LocalView { owners: [(vip(0), node_name(1))].into(), ..view() };
    assert_eq!(plan(&with_gateway("192.0.2.1"), &bystander), Gateways::default());
}

#[test]
fn problem_of_one_gateway_is_not_reported_for_another() {
    let (mut site, view) = (with_gateway("10.255.255.254"), view());
    add_pool(&mut site, "six", "fd00:77::9/128", &["fd00:77::1"]);
    let found = |kernel: &KernelPaths, refused: &str| -> Vec<String> {
        let problems = plan(&site, &view)
            .problems(&view.interfaces, kernel, |gateway| (gateway == ip(refused)).then_some(GatewayProblem::NoAnswer));
        problems.iter().map(|(eip, (_, problem))| format!("{eip} {}", variant(problem))).collect()
    };
    assert_eq!(found(&KernelPaths::default(), "10.255.255.254"), ["pool NoAnswer"]);
    let routes = [(KernelPaths::FAR_CLIENTS[1], [].into())].into();
    assert_eq!(found(&KernelPaths { routes, ..KernelPaths::default() }, "192.0.2.1"), ["six NoDefaultRoute"]);
}

#[test]
fn node_that_is_the_gateway_has_no_path() {
    let site = with_gateway(&crate::site::node_address(0).to_string());

    assert_eq!(plan(&site, &view()).paths, []);
}

#[test]
fn interface_that_is_down_has_no_path() {
    let (mut site, mut view) = (site(2, 0), view());
    add_pool(&mut site, "on-vlan", "172.16.0.9/32", &["172.16.0.1"]);

    view.interfaces.by_name.get_mut(&"vlan".into()).unwrap().up = false;

    assert_eq!(plan(&site, &view).paths, []);
}

#[test]
fn same_link_local_gateway_on_two_vlans_has_two_paths() {
    let (mut site, mut view) = (site(2, 0), view());
    let second = Interface { index: 88, ..interface("vlan88", &["fd00:88::200/64"]) };
    view.interfaces.by_name.insert(second.name.clone(), second);
    add_pool(&mut site, "first", "fd00:77::9/128", &["fe80::1"]);
    add_pool(&mut site, "second", "fd00:88::9/128", &["fe80::1"]);

    let paths = plan(&site, &view).paths;

    assert_eq!(paths.iter().map(|path| path.interface).collect::<Vec<_>>(), [77, 88]);
}
