//! Addresses that no Service gets, and addresses that only seem to be in use.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Asn, BgpPeer, ConditionStatus, Eip, InterfaceChoice, IpFamily, Neighbor, OptIn, Peering, Service, ServiceId,
    Snapshot,
};
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::Plan;
use crate::testing::*;

/// Two nodes on the LAN 192.168.0.0/24, with a bridge for pods on each.
fn two_nodes(eips: &[Eip], services: &[Service]) -> Snapshot {
    let mut snapshot = snapshot(eips, services);
    let bridges = [["10.244.1.1/24"], ["10.244.2.1/24"]];
    add_node(&mut snapshot, "n1", "192.168.0.2", &[("eth0", &["192.168.0.2/24"]), ("cni0", &bridges[0])]);
    add_node(&mut snapshot, "n2", "192.168.0.3", &[("eth0", &["192.168.0.3/24"]), ("cni0", &bridges[1])]);
    snapshot
}

fn peer(address: &str) -> BgpPeer {
    let peering = Peering::new(Neighbor::Address(ip(address)), Asn::new(65_000).unwrap());
    BgpPeer { name: "tor".to_owned(), peering: Some(peering), ..BgpPeer::default() }
}

/// A change of the cluster after which the cluster uses an address.
type Change = fn(&mut Snapshot);

#[test]
fn no_service_gets_an_address_in_use() {
    let nothing: Change = |_| {};
    let external: Change =
        |s| Arc::make_mut(s.nodes.get_mut(&"n2".into()).unwrap()).external_addresses = ips(&["203.0.113.3"]);
    let second_lan: Change = |s| {
        add_node(s, "n3", "192.168.0.4", &[("eth1", &["10.1.0.4/24", "10.1.0.40/32"])]);
        add_node(s, "n4", "192.168.0.5", &[("eth1", &["10.1.0.5/24"])]);
    };
    let router: Change = |s| _ = s.bgp_peers.insert("tor".to_owned(), Arc::new(peer("192.168.0.1")));
    let gateway: Change =
        |s| Arc::make_mut(s.speakers.get_mut(&"n1".into()).unwrap()).gateways = [ip("192.168.0.254")].into();
    let can_reach: Change = |s| {
        let eip = Arc::make_mut(s.eips.get_mut(&"a".into()).unwrap());
        eip.interface = InterfaceChoice::CanReach(ip("192.168.0.1"));
    };
    let external_ip: Change = |s| {
        let other = service("m/other").with(|s| s.external_ips = ips(&["192.168.0.77"]));
        s.services.insert(other.id.clone(), Arc::new(other.with(|s| s.is_load_balancer = false)));
    };
    let cluster_ip: Change = |s| {
        let other = service("m/other").with(|s| s.cluster_addresses = ips(&["10.96.0.1"]).into());
        s.services.insert(other.id.clone(), Arc::new(other.with(|s| s.is_load_balancer = false)));
    };
    let six: Change = |s| add_node(s, "n6", "fd00::6", &[("eth0", &["fd00::6/64"])]);

    for (change, used, free, user) in [
        (nothing, "192.168.0.3", "192.168.0.50", "address of node n2"),
        (external, "203.0.113.3", "203.0.113.4", "address of node n2"),
        (second_lan, "10.1.0.4", "10.1.0.50", "interface eth1 on node n3"),
        (second_lan, "10.1.0.40", "10.1.0.50", "interface eth1 on node n3"),
        (router, "192.168.0.1", "192.168.0.50", "BgpPeer tor"),
        (gateway, "192.168.0.254", "192.168.0.50", "gateway of node n1"),
        (can_reach, "192.168.0.1", "192.168.0.50", "can_reach"),
        (external_ip, "192.168.0.77", "192.168.0.80", "spec.externalIPs of a Service"),
        (cluster_ip, "10.96.0.1", "192.168.0.80", "spec.clusterIPs"),
        (nothing, "192.168.0.0", "192.168.0.50", "subnet 192.168.0.0/24"),
        (nothing, "192.168.0.255", "192.168.1.50", "subnet 192.168.0.0/24"),
        (second_lan, "10.1.0.255", "10.1.1.0", "subnet 10.1.0.0/24"),
        (six, "fd00::", "fd00::50", "subnet fd00::/64"),
        (nothing, "0.0.0.0", "192.168.0.50", "not a routable"),
        (nothing, "127.0.0.1", "192.168.0.50", "not a routable"),
        (nothing, "169.254.1.1", "192.168.0.50", "not a routable"),
        (nothing, "224.0.0.1", "239.255.255.255,240.0.0.1", "not a routable"),
        (nothing, "fe80::1", "febf::1,fec0::1", "not a routable"),
        (nothing, "::1", "::2", "not a routable"),
        (nothing, "ff02::1", "fd00::50", "not a routable"),
    ] {
        let pool = eip("a", &format!("{used},{free}")).default_eip();
        let free = free.split(',').next_back().unwrap();
        let family = |s: &mut Service| s.families = [IpFamily::of(ip(used))].into();
        let requested = service("n/requests").requested(&[used]).created(-1).with(family);
        let mut snapshot = two_nodes(&[pool], &[requested, service("n/s").with(family), service("n/t").with(family)]);
        change(&mut snapshot);

        let plan = planned(&snapshot);

        assert_eq!(vips(&plan, "n/requests"), ips(&[]), "{used}");
        assert_eq!(reasons(&plan, "n/requests"), ["InfrastructureAddress"], "{used}");
        let verdict = plan.verdict(&ServiceId::new("n", "requests")).unwrap();
        assert!(message_of(&verdict.unmet[0]).contains(user), "{used}: {:?}", verdict.unmet[0]);
        assert_eq!(vips(&plan, "n/s"), ips(&[free]), "{used}");
        assert_eq!(reasons(&plan, "n/t"), ["EipFull"], "{used}");
        assert!(message_of(&plan.verdict(&ServiceId::new("n", "t")).unwrap().unmet[0]).contains("1 of 1"), "{used}");
    }
}

#[test]
fn refusal_that_rests_on_a_report_names_the_node() {
    let holder = service("n/holder").holds(&["192.168.0.9"]);
    for (addresses, waiting, reason) in [
        ("192.168.0.5-192.168.0.9", service("n/s"), "EipFull"),
        ("192.168.0.2,192.168.0.5-192.168.0.8", service("n/s"), "InfrastructureAddress"),
        ("192.168.0.5-192.168.0.9", service("n/s").requested(&["192.168.0.7"]), "InfrastructureAddress"),
        ("10.9.0.255-10.9.1.9", service("n/s").requested(&["10.9.0.255"]), "InfrastructureAddress"),
    ] {
        let mut snapshot = two_nodes(&[eip("a", addresses).default_eip()], &[holder.clone(), waiting]);
        add_node(&mut snapshot, "n3", "10.9.0.1", &[("eth0", &["10.9.0.1/24"])]);
        for (node, gateways) in [("n1", &["192.168.0.5"][..]), ("n3", &["192.168.0.6", "192.168.0.7", "192.168.0.8"])] {
            Arc::make_mut(snapshot.speakers.get_mut(&node.into()).unwrap()).gateways =
                ips(gateways).into_iter().collect();
        }

        let plan = planned(&snapshot);

        let refusal = &plan.verdict(&ServiceId::new("n", "s")).unwrap().unmet[0];
        assert_eq!(variant(&refusal), reason, "{addresses}: {refusal:?}");
        assert!(message_of(refusal).contains("node n3"), "{addresses}: {refusal:?}");
    }
}

#[test]
fn message_names_the_user_of_the_last_address() {
    let snapshot = two_nodes(&[eip("a", "192.168.0.3").default_eip()], &[service("n/s")]);
    let plan = planned(&snapshot);
    assert_eq!(reasons(&plan, "n/s"), ["InfrastructureAddress"]);
    assert!(message_of(&plan.services[0].verdict.unmet[0]).contains("node n2"));
}

/// These addresses only seem to be in use, so a Service must get them.
#[test]
fn address_that_only_seems_to_be_in_use_is_allocated() {
    let pool = |addresses: &str| eip("a", addresses).default_eip();
    let given = |snapshot: &Snapshot| vips(&planned(snapshot), "n/s");

    // kube-proxy in IPVS mode binds the vip of each Service on each node, and removes it with a delay.
    let mut ipvs = snapshot(&[pool("10.0.0.7")], &[service("n/s")]);
    add_node(&mut ipvs, "n1", "192.168.0.2", &[("kube-ipvs0", &["10.0.0.7/32", "10.96.0.1/32"])]);
    assert_eq!(given(&ipvs), ips(&["10.0.0.7"]));

    // The subnet of the pods' bridge is no LAN. A router may send packets for its network address here, so that address
    // may be a vip.
    assert_eq!(given(&two_nodes(&[pool("10.244.1.0")], &[service("n/s")])), ips(&["10.244.1.0"]));

    // RFC 3021: a /31 has no broadcast address.
    let mut link = snapshot(&[pool("10.0.0.7")], &[service("n/s")]);
    add_node(&mut link, "n1", "10.0.0.6", &[("eth0", &["10.0.0.6/31"])]);
    assert_eq!(given(&link), ips(&["10.0.0.7"]));

    // Some users write an address of the pool itself into `can_reach`.
    let own = pool("10.0.0.7").with(|e| e.interface = InterfaceChoice::CanReach(ip("10.0.0.7")));
    assert_eq!(given(&snapshot(&[own], &[service("n/s")])), ips(&["10.0.0.7"]));

    // A Service may list its own address in spec.externalIPs.
    let both = service("n/s").requested(&["10.0.0.7"]).with(|s| s.external_ips = ips(&["10.0.0.7"]));
    assert_eq!(given(&snapshot(&[pool("10.0.0.7")], &[both])), ips(&["10.0.0.7"]));

    // A report of a deleted node does not count.
    let mut gone = two_nodes(&[pool("192.168.0.3")], &[service("n/s")]);
    gone.nodes.clear();
    assert_eq!(given(&gone), ips(&["192.168.0.3"]));
}

/// Some load balancers bind the address of a Service on an interface. That does not count as another use of the
/// address.
#[test]
fn address_of_a_service_on_an_interface_is_not_in_use() {
    let holder = service("n/holder").holds(&["192.168.0.9"]).requested(&["192.168.0.9"]).ports(&[443]);
    let joins = service("n/joins").requested(&["192.168.0.9"]);
    let mut snapshot = snapshot(&[eip("a", "192.168.0.9").default_eip()], &[holder, joins]);
    add_node(&mut snapshot, "n1", "192.168.0.2", &[("eth0", &["192.168.0.2/24", "192.168.0.9/24"])]);
    let plan = planned(&snapshot);
    for id in ["n/holder", "n/joins"] {
        assert_eq!(vips(&plan, id), ips(&["192.168.0.9"]), "{id}");
        assert_eq!(reasons(&plan, id), Vec::<&str>::new(), "{id}");
    }
}

#[test]
fn held_address_in_use_is_kept_and_reported() {
    let pool = eip("a", "192.168.0.0/29").default_eip();
    for (given, by) in [
        ("ironlb", (|s| s.past.record = record(&["192.168.0.3"])) as fn(&mut Service)),
        ("OpenELB", |s| s.has_openelb_finalizer = true),
    ] {
        let held = service("n/s").holds(&["192.168.0.3"]).with(by);
        let snapshot = two_nodes(std::slice::from_ref(&pool), &[held]);
        let plan = planned(&snapshot);
        assert_eq!(vips(&plan, "n/s"), ips(&["192.168.0.3"]), "{given}");
        assert_eq!(reasons(&plan, "n/s"), ["HeldInUse"], "{given}");
    }
}

#[test]
fn status_from_another_load_balancer_is_not_adopted() {
    let nodes = ["192.168.0.2", "192.168.0.3"];
    let spans = eip("a", "192.168.0.2-192.168.0.9").default_eip();
    let excludes = eip("a", "192.168.0.2-192.168.0.9").default_eip().exclude("192.168.0.2-192.168.0.5");
    for (pool, written) in [(spans, &nodes[..]), (excludes.clone(), &nodes), (excludes, &["192.168.0.5"])] {
        let ours = two_nodes(std::slice::from_ref(&pool), &[service("n/s").holds(written)]);
        let plan = planned(&ours);
        assert_eq!(vips(&plan, "n/s"), ips(&[]), "{written:?}");
        let causes = if written.len() == 1 { &["HeldByOther"][..] } else { &["HeldByOther", "UnservedWithoutEip"] };
        assert_eq!(reasons(&plan, "n/s"), causes, "{written:?}");
        assert!(message_of(&plan.services[0].verdict.unmet[0]).contains(written[0]));

        // When the Service is no longer ours, the addresses of the other load balancer stay.
        let leaving = with_reason(service("n/s").holds(written), "OtherLoadBalancer", 1).with(|s| {
            s.edit_conditions(|all| all[0].status = ConditionStatus::False);
            s.opt_in = OptIn::Other;
        });
        let plan = planned(&two_nodes(&[pool], &[leaving]));
        assert!(plan.services[0].verdict.no_longer_ours, "{written:?}");
        assert!(plan.services[0].verdict.released.is_empty(), "{written:?}");
    }
}

/// The Services that get this address and did not hold it before.
fn new_holders(snapshot: &Snapshot, planned: &Plan, address: IpAddr) -> Vec<ServiceId> {
    let held = |id: &ServiceId| snapshot.services[id].addresses().any(|held| held == address);
    let gets = planned.services.iter().filter(|entry| entry.verdict.addresses().any(|given| given == address));
    gets.map(|entry| entry.service.id.clone()).filter(|id| !held(id)).collect()
}

proptest! {
    #![proptest_config(Config { cases: 512, failure_persistence: None, ..Config::default() })]

    #[test]
    fn no_new_service_gets_the_address_of_a_node(snapshot in any_snapshot(), last in 1_u8..8) {
        let address = IpAddr::from([10, 0, 0, last]);
        let mut with_node = snapshot.clone();
        add_node(&mut with_node, "n1", &address.to_string(), &[]);
        prop_assert_eq!(new_holders(&with_node, &planned(&with_node), address), vec![]);
    }
}

#[test]
fn without_the_node_a_service_gets_its_address() {
    assert!(finds(100, any_snapshot(), |snapshot| {
        !new_holders(&snapshot, &planned(&snapshot), IpAddr::from([10, 0, 0, 1])).is_empty()
    }));
}

#[test]
fn eip_can_allow_an_address_of_a_node_but_not_that_of_a_router() {
    struct Row {
        address: &'static str,
        allowed: bool,
    }

    for Row { address, allowed } in [
        Row { address: "192.168.0.1", allowed: true },
        Row { address: "203.0.113.1", allowed: true },
        Row { address: "203.0.113.2", allowed: true },
        Row { address: "192.168.0.254", allowed: false },
    ] {
        for has_setting in [false, true] {
            let pool = eip("a", address).with(|e| e.node_addresses.extend(has_setting.then_some(ip(address))));
            let mut site = snapshot(&[pool], &[service("n/s").requested(&[address])]);
            add_node(&mut site, "n1", "192.168.0.1", &[("eth0", &["192.168.0.1/24", "203.0.113.1/32"])]);
            let report = Arc::make_mut(site.speakers.values_mut().next().unwrap());
            (report.other_addresses, report.gateways) = (ips(&["203.0.113.2"]), [ip("192.168.0.254")].into());

            let verdict = planned(&site).services.remove(0).verdict;

            assert_eq!(
                verdict.reason().name(),
                if allowed && has_setting { "Assigned" } else { "InfrastructureAddress" },
                "{address}"
            );
            assert!(
                verdict.unmet.iter().all(|why| message_of(why).contains("allowNodeAddresses") == allowed),
                "{address}"
            );
        }
    }
}
