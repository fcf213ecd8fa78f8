//! Networks that answer or filter ARP: suppression, a filter for source addresses, proxy ARP and a wireless bridge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ironlb_model::{MacAddr, Reason, WithheldVip};

use crate::cluster::{Bug, CLUSTER, Cluster, Fault, OUTSIDER};
use crate::connections::{owner, started, started_with_bgp};
use crate::lossy_links::{owns_any, self_blamed};
use crate::pod_failover::{SKIPPED_BY_RING, avoids, clusters, resets, time_until};
use crate::refresh::refreshing_nodes;
use crate::site::{self, vip};
use crate::traffic::Kind;
use crate::{has_one_owner_each, measure, started_with};

/// Each vip has had an answer check after this many milliseconds, and its result is in the reports.
const CHECKED: u64 = 65_000;

/// Another node has taken over after this many milliseconds.
const FAILED_OVER: u64 = 420;

/// The failed answer checks in the reports.
fn failed_checks(cluster: &Cluster) -> Vec<&WithheldVip> {
    let withheld = cluster.decisions().flat_map(|(_, decision)| &decision.report.shared.withheld);
    withheld.filter(|one| one.is_failed_probe()).collect()
}

/// Three nodes, whose switch answers for the only vip with this MAC address.
fn with_entry(mac: impl Fn(&Cluster) -> MacAddr) -> Cluster {
    let mut cluster = started(3, 1);
    cluster.network.suppression = Some([(vip(0), mac(&cluster))].into());
    cluster.log.clear();
    cluster.run(CHECKED);
    cluster
}

fn other_node(cluster: &Cluster) -> u32 {
    (owner(cluster) + 1) % cluster.all().end
}

#[test]
fn an_old_entry_of_the_switch_is_reported_and_announced_against_and_moves_nothing() {
    let first_owner = owner(&started(3, 1));

    let mut cluster = with_entry(|cluster| cluster.mac(other_node(cluster), CLUSTER));

    let [failed] = failed_checks(&cluster)[..] else { panic!("{:?}", failed_checks(&cluster)) };
    let old = other_node(&cluster);
    assert_eq!(failed.reason, Reason::WrongResponder);
    assert!(failed.message.contains(&format!("{} of node n{old}", cluster.mac(old, CLUSTER))), "{failed:?}");
    assert_eq!(owner(&cluster), first_owner);
    assert_eq!(cluster.log.iter().filter(|line| line.contains(&format!("n{first_owner}: Announce("))).count(), 1);
    assert_eq!(refreshing_nodes(&mut cluster, CHECKED), [first_owner].into());

    cluster.network.suppression = Some([(vip(0), cluster.mac(first_owner, CLUSTER))].into());
    cluster.run(12_000);
    assert_eq!(cluster.answered_wrongly(), [].into());
}

#[test]
fn a_single_answer_from_outside_the_cluster_is_reported_and_stops_the_refresh() {
    let mut cluster = with_entry(|_| OUTSIDER);

    let [failed] = failed_checks(&cluster)[..] else { panic!("{:?}", failed_checks(&cluster)) };
    assert_eq!(failed.reason, Reason::WrongResponder);
    assert!(failed.message.contains(&OUTSIDER.to_string()), "{failed:?}");
    assert_eq!(refreshing_nodes(&mut cluster, CHECKED), [].into());
}

#[test]
fn without_the_report_of_the_owner_any_single_answer_passes() {
    let mut cluster = with_entry(|_| OUTSIDER);
    let owner = owner(&cluster);

    cluster.fault(Fault::ApiServer(owner, false));
    cluster.edit(0, |objects| Arc::make_mut(objects.speakers.get_mut(&site::node_name(owner)).unwrap()).ready = false);
    cluster.run(1000);

    assert_eq!(cluster.answered_wrongly(), [].into());
}

#[test]
fn an_owner_behind_a_wireless_bridge_passes_the_check_without_further_probes() {
    let mut cluster = started(3, 1);
    cluster.network.behind_wireless_bridge = Some(owner(&cluster));

    assert_eq!(time_until(&mut cluster, CHECKED, |cluster| !failed_checks(cluster).is_empty()), None);

    measure(&mut cluster);
    cluster.run(60_000);
    // The probe for the vip, and the one that looks for proxy ARP.
    assert_eq!(cluster.traffic.0.iter().filter(|frame| frame.kind == Kind::Arp && frame.reaches_all).count(), 2);
}

#[test]
fn behind_a_filter_a_healthy_cluster_passes_the_check_also_beside_proxy_arp() {
    for has_private_vlan_proxy in [false, true] {
        let mut cluster = started_with(3, 20, 1, Bug::None);
        cluster.network.drops_probes_without_source = true;
        cluster.network.has_private_vlan_proxy = has_private_vlan_proxy;

        let failed_after = time_until(&mut cluster, CHECKED, |cluster| !failed_checks(cluster).is_empty());

        assert_eq!(failed_after, None, "proxy: {has_private_vlan_proxy}");
    }
}

#[test]
fn proxy_arp_does_not_change_the_reason_of_an_owner_that_does_not_answer() {
    let mut cluster = started(3, 1);
    cluster.network.has_private_vlan_proxy = true;

    cluster.network.drops_answers_of = Some(owner(&cluster));
    cluster.run(CHECKED);

    let reasons: Vec<&str> = failed_checks(&cluster).iter().map(|one| one.reason.as_str()).collect();
    assert_eq!(reasons, ["NoArpReply"]);
}

#[test]
fn behind_a_filter_one_of_two_nodes_takes_over() {
    let mut cluster = started(2, 1);
    cluster.network.drops_probes_without_source = true;
    let old = owner(&cluster);

    cluster.fault(Fault::Power(old, false));
    cluster.run(FAILED_OVER);

    assert_eq!(Vec::from_iter(cluster.answering(CLUSTER, vip(0))), [1 - old]);
}

#[test]
fn behind_a_filter_the_link_test_after_short_gaps_ends() {
    for has_gateway in [true, false] {
        let mut cluster = Cluster::new(3, 6, 1, Bug::None);
        cluster.default_gateways.retain(|_| has_gateway);
        cluster.network.drops_probes_without_source = true;
        cluster.run(6000);

        for _ in 0..2 {
            cluster.fault(Fault::Port { node: 0, lan: CLUSTER, sends: false, receives: false });
            cluster.fault_after(220, Fault::Port { node: 0, lan: CLUSTER, sends: true, receives: true });
            cluster.run(2000);
        }
        assert!(cluster.traffic.peak_of_a_node(&[Kind::Arp]) >= 5, "no link test has started");
        cluster.run(CHECKED);

        assert_eq!(self_blamed(&cluster), [].into(), "gateway: {has_gateway}");
    }
}

#[test]
fn answers_of_a_node_that_does_proxy_arp_count() {
    let mut cluster = Cluster::new(3, 300, 1, Bug::None);
    cluster.watch_every = std::time::Duration::MAX;

    for _ in 0..300 {
        (0..3).for_each(|node| cluster.kernel_replies_as_proxy(node));
        cluster.run(100);
    }

    assert_eq!(cluster.answered_wrongly(), [].into());
}

/// The answer checks of the other nodes send the lossy one five requests a second, some with a source. Their kernels
/// send more.
#[test]
fn requests_of_other_nodes_do_not_hide_outgoing_loss() {
    let mut cluster = Cluster::new(3, 900, 1, Bug::None);
    // With the filter, each check has a probe with a source.
    cluster.network.drops_probes_without_source = true;
    cluster.network.delivers_requests = true;
    cluster.run(10_000);

    cluster.network.set_loss(0, 400, 0);
    for _ in 0..300 {
        (1..3).for_each(|node| cluster.kernel_asks(node));
        cluster.run(100);
    }

    assert_eq!(self_blamed(&cluster), [0].into());
    assert!(!owns_any(&cluster, 0));
    assert!(has_one_owner_each(&cluster));
}

#[test]
fn pod_failover_works_while_a_switch_answers_for_a_hung_node() {
    // The ring probes a former owner too, and the switch answers its broadcasts.
    for distance_from_owner in [0, 1] {
        for mut cluster in clusters(started) {
            cluster.network.suppression = Some(BTreeMap::new());
            let hung = (owner(&cluster) + distance_from_owner) % cluster.all().end;
            let is_avoided = |cluster: &Cluster| {
                cluster.answering(CLUSTER, vip(0)).any(|owner| owner != hung && avoids(cluster, owner, hung))
            };

            cluster.fault(Fault::Pause(hung, true));
            cluster.run(FAILED_OVER);

            assert_eq!(time_until(&mut cluster, 30_000, |cluster| !is_avoided(cluster)), None);
            assert!(resets(&cluster));
        }
    }
}

#[test]
fn with_two_nodes_the_answers_to_membership_do_not_end_pod_failover() {
    let mut cluster = started(2, 1);
    cluster.has_pod_addresses = true;
    cluster.edit(100, |objects| site::put_endpoints(objects, "s0", &[0, 1]));
    cluster.network.suppression = Some(BTreeMap::new());
    cluster.run(2000);
    let hung = owner(&cluster);

    cluster.fault(Fault::Pause(hung, true));
    cluster.run(FAILED_OVER);

    assert_eq!(time_until(&mut cluster, 30_000, |cluster| !avoids(cluster, 1 - hung, hung)), None);
    assert!(resets(&cluster));
}

#[test]
fn the_ring_skips_a_hung_node_for_which_a_switch_answers_until_it_returns() {
    let ring = |cluster: &Cluster| BTreeSet::from_iter(cluster.path(vip(0), 0));
    for mut cluster in clusters(started_with_bgp) {
        cluster.network.suppression = Some(BTreeMap::new());
        let has_hung_node = |cluster: &Cluster| ring(cluster).contains(&1);
        assert!(has_hung_node(&cluster));

        cluster.fault(Fault::Pause(1, true));
        cluster.run(SKIPPED_BY_RING);
        assert_eq!(time_until(&mut cluster, 20_000, has_hung_node), None);

        cluster.fault(Fault::Pause(1, false));
        assert!(time_until(&mut cluster, 11_000, has_hung_node).is_some());
    }
}
