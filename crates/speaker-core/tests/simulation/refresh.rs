//! The refresh, as a router sees it whose ARP entries never expire.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_model::{InterfaceChoice, Selector};

use crate::cluster::{Bug, CLUSTER, Cluster, FRONT, Fault, Lan, gateway};
use crate::traffic::Kind;
use crate::{has_one_owner_each, site, started_with};

const MINUTE: u64 = 60_000;

/// A wrong entry ends within this many milliseconds after its cause (`docs/layer2.md`).
pub(crate) const CORRECTED: u64 = 2 * MINUTE;

/// No frame passes between these nodes and the others. All still reach the router and the API server.
fn separate(cluster: &mut Cluster, lan: Lan, part: &[u32]) {
    for one in part {
        for other in cluster.all().filter(|other| !part.contains(other)) {
            cluster.fault(Fault::Path(lan, *one, other, false));
            cluster.fault(Fault::Path(lan, other, *one, false));
        }
    }
}

/// The nodes that send a refresh in this time.
pub(crate) fn refreshing_nodes(cluster: &mut Cluster, millis: u64) -> BTreeSet<u32> {
    cluster.traffic.0.clear();
    cluster.run(millis);
    cluster.traffic.0.iter().filter(|frame| frame.kind == Kind::Refresh).map(|frame| frame.from).collect()
}

/// Six vips on the second LAN, which the Eip names. The speakers have not started yet.
pub(crate) fn on_second_lan(nodes: u32) -> Cluster {
    let mut objects = site::site(nodes, 0);
    site::edit_eip(&mut objects, |eip| {
        *eip = site::eip("pool", "192.168.9.0/24");
        eip.interface = InterfaceChoice::Named("eth1".into());
        // An isolated node that hears no host at all would claim nothing.
        eip.gateways = [gateway(FRONT)].into();
    });
    for n in 1..=6 {
        site::put_service(&mut objects, site::service(&format!("s{n}"), &[[192, 168, 9, n].into()]));
        site::put_endpoints(&mut objects, &format!("s{n}"), &[0]);
    }
    let mut cluster = Cluster::of(objects, 1, Bug::None);
    cluster.nodes.iter_mut().for_each(|node| node.has_front = true);
    cluster
}

fn after_the_death_of_a_second_owner(bug: Bug) -> Cluster {
    let mut cluster = started_with(3, 6, 1, bug);
    separate(&mut cluster, CLUSTER, &[2]);
    cluster.run(20_000);
    cluster.fault(Fault::Power(2, false));
    cluster.run(CORRECTED);
    cluster
}

#[test]
fn router_learns_the_remaining_owner_after_one_of_two_dies() {
    let cluster = after_the_death_of_a_second_owner(Bug::None);

    assert_eq!(cluster.wrong_arp_entries(), []);
}

#[test]
fn without_the_refresh_the_router_keeps_the_dead_owner() {
    let cluster = after_the_death_of_a_second_owner(Bug::NeverRefreshes);

    assert_ne!(cluster.wrong_arp_entries(), []);
}

#[test]
fn no_entry_changes_while_each_part_of_a_lan_has_an_owner() {
    let split: &[&[u32]] = &[&[0, 1]];
    let isolated_ports: &[&[u32]] = &[&[0], &[1], &[2]];
    for parts in [split, isolated_ports] {
        for has_front_subnet in [true, false] {
            let case = format!("parts {parts:?}, subnet: {has_front_subnet}");
            let mut cluster = on_second_lan(4);
            cluster.has_front_subnet = has_front_subnet;
            assert_ne!(refreshing_nodes(&mut cluster, CORRECTED), [].into(), "{case}: before the fault");
            parts.iter().for_each(|part| separate(&mut cluster, FRONT, part));
            cluster.run(MINUTE);
            let before = cluster.arp_entries.clone();

            let refreshing = refreshing_nodes(&mut cluster, 5 * MINUTE);

            assert!(!has_one_owner_each(&cluster), "{case}: the fault has no effect");
            assert_eq!(refreshing, [].into(), "{case}");
            assert_eq!(cluster.arp_entries, before, "{case}");
        }
    }
}

#[test]
fn single_node_refreshes_only_if_its_interface_has_a_subnet() {
    for has_front_subnet in [true, false] {
        let mut cluster = on_second_lan(1);
        cluster.has_front_subnet = has_front_subnet;

        let refreshing = refreshing_nodes(&mut cluster, MINUTE);

        assert!(has_one_owner_each(&cluster));
        assert_eq!(refreshing.contains(&0), has_front_subnet);
    }
}

#[test]
fn living_node_without_a_carrier_does_not_stop_the_refresh() {
    for has_front_subnet in [true, false] {
        let mut cluster = on_second_lan(3);
        cluster.has_front_subnet = has_front_subnet;
        cluster.run(10_000);

        cluster.fault(Fault::Cable(2, FRONT, false));
        cluster.run(10_000);

        assert_ne!(refreshing_nodes(&mut cluster, CORRECTED), [].into(), "subnet: {has_front_subnet}");
    }
}

/// Node 1 is in the subnet, but sends no hellos there.
fn with_one_of_two_nodes_selected() -> Cluster {
    let mut cluster = on_second_lan(2);
    let labels = [("role".to_owned(), "edge".to_owned())];
    let objects = Arc::make_mut(&mut cluster.site);
    site::edit_node(objects, 0, |node| node.labels = labels.clone().into());
    site::edit_eip(objects, |eip| eip.node_selector = Some(Selector::labels(labels.into())));
    cluster.run(10_000);
    cluster
}

#[test]
fn node_that_no_eip_selects_does_not_stop_the_refresh() {
    let mut cluster = with_one_of_two_nodes_selected();

    assert_eq!(refreshing_nodes(&mut cluster, MINUTE), [0].into());
}

#[test]
fn deaf_node_does_not_refresh() {
    let mut cluster = with_one_of_two_nodes_selected();

    cluster.fault(Fault::Port { node: 0, lan: FRONT, sends: true, receives: false });
    cluster.run(15_000);

    assert_eq!(refreshing_nodes(&mut cluster, MINUTE), [].into());
}

#[test]
fn node_with_old_objects_does_not_refresh() {
    let mut cluster = started_with(3, 6, 1, Bug::None);

    cluster.fault(Fault::ControlPlane(false));
    cluster.run(15_000);

    assert_eq!(refreshing_nodes(&mut cluster, CORRECTED), [].into());
}

#[test]
fn node_whose_own_report_has_expired_does_not_refresh() {
    let mut cluster = started_with(1, 1, 1, Bug::None);
    cluster.run(MINUTE);

    cluster.edit(0, |objects| objects.speakers.values_mut().for_each(|report| Arc::make_mut(report).ready = false));
    cluster.run(1000);

    assert_eq!(refreshing_nodes(&mut cluster, CORRECTED), [].into());
    assert!(has_one_owner_each(&cluster));
}

#[test]
fn vip_is_not_refreshed_until_its_conflict_expires() {
    let mut cluster = started_with(1, 1, 1, Bug::None);

    cluster.host_announces(site::vip(0));

    assert_eq!(refreshing_nodes(&mut cluster, 5 * MINUTE), [].into());
    assert_eq!(refreshing_nodes(&mut cluster, MINUTE), [0].into());
}

#[test]
fn failed_answer_check_stops_the_refresh_until_the_report_expires() {
    let mut cluster = started_with(2, 1, 1, Bug::None);
    let owner = crate::owner(&mut cluster);

    cluster.used.insert(site::vip(0));
    cluster.run(15_000);
    assert_eq!(refreshing_nodes(&mut cluster, CORRECTED), [].into());

    cluster.edit(0, |objects| site::put_endpoints(objects, "s0", &[owner]));
    cluster.fault(Fault::Power(1 - owner, false));
    cluster.used.clear();
    assert_eq!(refreshing_nodes(&mut cluster, CORRECTED), [owner].into());
}

#[test]
fn expired_report_of_a_tester_does_not_hide_a_later_fault_from_the_owner() {
    let mut cluster = started_with(3, 1, 1, Bug::None);
    let owner = crate::owner(&mut cluster);
    cluster.edit(0, |objects| site::put_endpoints(objects, "s0", &[owner]));
    cluster.used.insert(site::vip(0));
    cluster.run(CORRECTED);
    let has_found_fault = |node: &u32| !cluster.site.speakers[&site::node_name(*node)].failed_probes.is_empty();
    let tester = cluster.all().find(has_found_fault).unwrap();
    cluster.fault(Fault::Power(tester, false));
    cluster.used.clear();
    cluster.run(MINUTE);

    cluster.log.clear();
    cluster.used.insert(site::vip(0));
    cluster.run(CORRECTED);

    assert_eq!(cluster.log.iter().filter(|line| line.contains(&format!("n{owner}: Announce("))).count(), 1);
}

#[test]
fn node_refreshes_many_vips_one_a_second_also_after_a_pause() {
    let mut cluster = started_with(1, 100, 1, Bug::None);
    cluster.arp_entries.values_mut().for_each(|node| *node = 99);

    cluster.fault_after(10_000, Fault::Stall(0, true));
    cluster.fault_after(20_000, Fault::Stall(0, false));
    cluster.run(4 * MINUTE);

    assert_eq!(cluster.traffic.peak_of_a_node(&[Kind::Refresh]), 1);
    assert_eq!(cluster.wrong_arp_entries(), []);
}
