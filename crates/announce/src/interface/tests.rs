use std::slice::from_ref;

use ironlb_model::{InterfaceChoice, Node};

use super::*;
use crate::site::{eip, interface, ip, node};

fn of(all: &[Interface]) -> Interfaces {
    Interfaces { by_name: all.iter().map(|i| (i.name.clone(), i.clone())).collect() }
}

fn down(name: &str, prefixes: &[&str]) -> Interface {
    Interface { up: false, ..interface(name, prefixes) }
}

fn port(name: &str, of: &str) -> Interface {
    Interface { controller: Some(of.into()), ..interface(name, &[]) }
}

fn loopback(prefixes: &[&str]) -> Interface {
    Interface { loopback: true, ..interface("lo", prefixes) }
}

/// The interface of kube-proxy in IPVS mode: every vip is bound to it.
fn kube_ipvs0(vips: &[&str]) -> Interface {
    Interface { no_arp: true, ..interface("kube-ipvs0", vips) }
}

/// The interface for `vip`, or the reason why there is none.
fn taken(choice: InterfaceChoice, list: &[&str], all: &[Interface], route: Option<&str>, vip: &str) -> String {
    let mut eip = eip("pool", "192.0.2.0/24");
    eip.interface = choice;
    eip.interfaces = list.iter().map(|name| (*name).into()).collect();
    let mut view = LocalView::new("n".into());
    view.interfaces = of(all);
    let target = if let InterfaceChoice::CanReach(target) = eip.interface { Some(target) } else { None };
    view.can_reach.extend(target.zip(route.map(InterfaceName::from)));
    let node = Node { addresses: vec![ip("198.51.100.9"), ip("2001:db8::9")], ..node(1) };
    let choice = NicChoice::of(&eip);
    let nics = own_nics(&view.interfaces);
    let allowed = choice.allows(&nics, &node, &view.can_reach);
    match choice.interface_for(&allowed, &node, ip(vip)) {
        Some(nic) => nic.name.to_string(),
        None => crate::site::variant(&why_no_interface(&choice, &view)).to_owned(),
    }
}

#[test]
fn the_interface_is_chosen_as_the_eip_says() {
    let lan = interface("eth0", &["192.0.2.9/24"]);
    let wide = interface("eth1", &["192.0.0.9/16"]);
    let other = interface("eth2", &["198.51.100.9/24", "2001:db8::9/64"]);
    let named = |name: &str| InterfaceChoice::Named(name.into());
    let all = [lan.clone(), wide.clone(), other.clone()];

    /// `interface` and `layer2.interfaces` of the Eip, the node's interfaces and its route, the vip, and the result.
    type Row<'a> = (InterfaceChoice, &'a [&'a str], &'a [Interface], Option<&'a str>, &'a str, &'a str);
    let rows: &[Row<'_>] = &[
        (InterfaceChoice::BySubnet, &[], &all, None, "192.0.2.1", "eth0"),
        (InterfaceChoice::BySubnet, &[], &all, None, "192.0.3.1", "eth1"),
        (InterfaceChoice::BySubnet, &[], &all, None, "203.0.113.1", "eth2"),
        (InterfaceChoice::BySubnet, &[], &all, None, "2001:db8:1::1", "eth2"),
        (InterfaceChoice::BySubnet, &[], from_ref(&wide), None, "203.0.113.1", "NoSubnet"),
        (InterfaceChoice::BySubnet, &[], &[down("eth0", &["192.0.2.9/24"]), wide.clone()], None, "192.0.2.1", "eth1"),
        (named("eth1"), &[], &all, None, "192.0.2.1", "eth1"),
        (named("eth9"), &[], &all, None, "192.0.2.1", "InterfaceMissing"),
        (named("eth0"), &[], &[down("eth0", &[])], None, "192.0.2.1", "InterfaceDown"),
        (named("eth0"), &[], &[port("eth0", "br0"), interface("br0", &[])], None, "192.0.2.1", "InterfaceUnsuitable"),
        (named("eth0"), &["eth1", "eth2"], &all, None, "192.0.2.1", "eth1"),
        (named("eth0"), &["eth2", "eth1", "eth0"], &all, None, "192.0.2.1", "eth1"),
        (named("eth0"), &["eth9", "eth2"], &all, None, "203.0.113.1", "eth2"),
        (InterfaceChoice::CanReach(ip("203.0.113.1")), &[], &all, Some("eth1"), "192.0.2.1", "eth1"),
        (InterfaceChoice::CanReach(ip("203.0.113.1")), &[], &all, None, "192.0.2.1", "CannotReach"),
        (
            InterfaceChoice::CanReach(ip("203.0.113.1")),
            &[],
            &[down("eth1", &[])],
            Some("eth1"),
            "192.0.2.1",
            "InterfaceDown",
        ),
        (InterfaceChoice::BySubnet, &[], &[lan, interface("eth3", &["192.0.2.1/32"])], None, "192.0.2.1", "eth0"),
    ];

    for (choice, list, interfaces, route, vip, want) in rows {
        assert_eq!(taken(choice.clone(), list, interfaces, *route, vip), *want, "{choice:?} {list:?} {vip}");
    }
}

#[test]
fn can_reach_with_an_address_of_the_node_takes_the_interface_that_has_it() {
    let lan = interface("eth0", &["192.0.2.9/24"]);
    let other = interface("eth1", &["198.51.100.9/24"]);
    let alone = interface("eth2", &["203.0.113.9/32"]);
    let ipvs = kube_ipvs0(&["192.0.2.1/32", "203.0.113.1/32"]);
    let own = [lan.clone(), other.clone(), alone.clone(), ipvs.clone(), loopback(&["127.0.0.1/8", "10.9.9.9/32"])];
    let is_down = [down("eth0", &["192.0.2.9/24"]), other, alone, ipvs, loopback(&[])];

    for (interfaces, target, want) in [
        (&own, "192.0.2.9", "eth0"),
        (&own, "198.51.100.9", "eth1"),
        (&own, "203.0.113.9", "eth2"),
        // A vip. kube-proxy binds it to a separate interface.
        (&own, "192.0.2.1", "eth0"),
        (&own, "203.0.113.1", "CannotReach"),
        (&own, "10.9.9.9", "CannotReach"),
        (&is_down, "192.0.2.9", "InterfaceDown"),
    ] {
        // The kernel's route to an address of the node names the loopback.
        let found = taken(InterfaceChoice::CanReach(ip(target)), &[], interfaces, Some("lo"), "192.0.2.200");
        assert_eq!(found, want, "{target}");
    }
}

#[test]
fn alternative_names_count_as_names() {
    let called = |name: &str, alternative: &str, prefixes: &[&str]| Interface {
        alternative_names: vec!["enx020000000001".into(), alternative.into()],
        ..interface(name, prefixes)
    };
    let all = [called("eth0", "enp1s0", &["192.0.2.9/24"]), called("eth1", "enp2s0", &[])];
    let named = |name: &str| taken(InterfaceChoice::Named(name.into()), &[], &all, None, "192.0.2.1");

    assert_eq!(named("enp1s0"), "eth0");
    assert_eq!(named("enp2s0"), "eth1");
    assert_eq!(named("enp3s0"), "InterfaceMissing");
    assert_eq!(taken(InterfaceChoice::BySubnet, &["enp3s0", "enp2s0"], &all, None, "192.0.2.1"), "eth1");

    // An interface without an address is reported only if an Eip uses one of its names.
    let all = of(&all);
    let reported_for = |named: &str| reportable_interfaces(&all, |name| name.as_str() == named).count();
    assert_eq!(reported_for("enp2s0"), 2);
    assert_eq!(reported_for("enp3s0"), 1);
    assert_eq!(
        report_entry(&all.by_name[&"eth0".into()], &OnLinkPrefixes::new()).alternative_names,
        ["enx020000000001".into(), "enp1s0".into()]
    );
}

#[test]
fn another_nodes_route_is_known_only_to_its_own_subnets() {
    let interfaces = [
        interface("eth0", &["192.0.2.9/24"]),
        interface("eth1", &["198.51.100.9/24"]),
        interface("eth2", &["203.0.113.9/32"]),
    ];
    let nics = interfaces.each_ref().map(Nic::from);
    let names = |target: &str| -> Vec<&str> {
        NicChoice::CanReach(ip(target))
            .allows(&nics, &node(1), &[].into())
            .iter()
            .map(|nic| nic.name.as_str())
            .collect()
    };
    assert_eq!(names("198.51.100.1"), ["eth1"]);
    assert_eq!(names("203.0.113.9"), ["eth2"], "its own address");
    assert_eq!(names("203.0.113.1"), [""; 0]);
}

#[test]
fn pods_interfaces_are_not_reported_unless_an_eip_names_them() {
    let all = of(&[
        interface("eth0", &["192.0.2.9/24", "fe80::1/64"]),
        interface("veth1", &["fe80::2/64"]),
        interface("eth1", &[]),
        port("eth2", "eth1"),
        loopback(&["127.0.0.1/8"]),
        kube_ipvs0(&["192.0.2.1/32"]),
    ]);
    let names: Vec<String> =
        reportable_interfaces(&all, |name| name.as_str() == "eth1").map(|i| i.name.to_string()).collect();
    assert_eq!(names, ["eth0", "eth1"]);
    assert_eq!(
        report_entry(&all.by_name[&"eth0".into()], &OnLinkPrefixes::new()).prefixes,
        ["192.0.2.9/24".parse().unwrap()]
    );
}

#[test]
fn vips_that_ipvs_binds_are_not_reported_as_addresses_of_the_node() {
    let all = of(&[kube_ipvs0(&["192.0.2.1/32"]), loopback(&["127.0.0.1/8", "203.0.113.9/32"])]);

    assert_eq!(other_addresses(&all).collect::<Vec<_>>(), [ip("203.0.113.9")]);
}

#[test]
fn only_single_addresses_of_the_node_outside_its_subnets_need_an_on_link_route() {
    let mut site = ironlb_testkit::site::site(1, 0);
    crate::site::put_service(&mut site, crate::site::service("s0", &[ip("fd00::9"), ip("10.255.0.1")]));
    let all = of(&[
        interface("eth0", &["10.255.0.1/32", "fd00::1/128", "fd00::9/128", "fe80::1/128"]),
        interface("eth1", &["192.0.2.1/24", "192.0.2.2/32", "fd01::1/64", "fd01::2/128"]),
        kube_ipvs0(&["10.96.0.1/32"]),
        loopback(&["203.0.113.1/32"]),
    ]);

    let found = addresses_without_subnet(&all, &site, &node(0).name);

    assert_eq!(Vec::from_iter(found.iter().map(|(_, address)| *address)), [ip("10.255.0.1"), ip("fd00::1")]);
}
