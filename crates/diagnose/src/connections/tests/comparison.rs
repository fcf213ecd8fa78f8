//! The comparison of the nodes. Node n1 owns the address of Service `n/a`.

use ironlb_model::Reason::{NodePortsDiffer, PodsOnFailedNodes};
use ironlb_model::{NodeName, TrafficPolicy};

use super::*;

const ADDRESS: &str = "10.0.0.1:80";

type Tries = [Outcome; Comparison::TRIES];
const ALL_WORK: Tries = [Works, Works, Works];
const SOME_FAIL: Tries = [Works, SILENT, Works];
const ALL_SILENT: Tries = [SILENT, SILENT, SILENT];
const ALL_REFUSED: Tries = [Refused, Refused, Refused];

fn service_a() -> ServiceId {
    ServiceId::new("n", "a")
}

fn cluster(nodes: u8, pods: &[&str]) -> Snapshot {
    let mut site = network(&["10.0.0.200/24", "192.0.2.1/24"], "10.0.0.254");
    for number in 2..=nodes {
        add_node(&mut site, &format!("n{number}"), &format!("192.0.2.{number}"), &[]);
    }
    put_pods(&mut site, &service_a(), pods);
    site
}

fn working_after(address: &str, millis: u64) -> Attempt {
    Attempt { handshake: Duration::from_millis(millis), ..attempt(address, Works) }
}

fn compared_addresses(site: &Snapshot, attempts: &[Attempt]) -> Vec<String> {
    plan_comparisons(site, attempts, &[], None).iter().map(|one| one.attempt.target.address.to_string()).collect()
}

fn compared_nodes(site: &Snapshot) -> Vec<String> {
    let comparison = plan_comparisons(site, &[attempt(ADDRESS, SILENT)], &[], None).remove(0);
    comparison.nodes.iter().map(|node| node.name.to_string()).collect()
}

/// The findings of a client behind a router, with these results on n1, n2 and n3.
fn findings_after(site: &Snapshot, attempts: &[Attempt], results: [Tries; 3]) -> Vec<ObjectFinding> {
    let mut comparisons = plan_comparisons(site, attempts, &[], Some(&service_a()));
    for (node, tries) in comparisons[0].nodes.iter_mut().zip(results) {
        node.outcomes = tries.into();
    }
    connection_findings(site, attempts, &comparisons, &[])
}

#[test]
fn only_a_handshake_that_is_a_second_slower_than_the_fastest_is_compared() {
    let site = cluster(3, &["n2"]);
    let fastest = working_after("10.0.0.2:80", 700);

    assert!(compared_addresses(&site, &[working_after(ADDRESS, 1200), fastest.clone()]).is_empty());
    assert_eq!(compared_addresses(&site, &[working_after(ADDRESS, 1700), fastest]), [ADDRESS]);
    assert_eq!(compared_addresses(&site, &[working_after(ADDRESS, 1000)]), [ADDRESS], "the only port");
}

#[test]
fn service_gets_one_comparison_and_failures_come_first() {
    let mut second_port = attempt("10.0.0.1:443", SILENT);
    second_port.target.node_port = Some(30443);
    let attempts = [working_after("10.0.0.2:80", 1000), attempt(ADDRESS, SILENT), second_port];

    assert_eq!(compared_addresses(&cluster(3, &["n2"]), &attempts), [ADDRESS, "10.0.0.2:80"]);
}

#[test]
fn node_ports_do_not_bypass_source_ranges() {
    let mut site = cluster(3, &["n2"]);
    let service = Arc::make_mut(site.services.get_mut(&service_a()).unwrap());
    service.source_ranges = Some(["203.0.113.0/24".parse().unwrap()].into());

    assert!(compared_addresses(&site, &[attempt(ADDRESS, SILENT)]).is_empty());
}

#[test]
fn four_ready_nodes_are_compared_with_the_owner_and_a_node_with_a_pod() {
    let mut site = cluster(9, &["n8"]);
    set_not_ready(&mut site, "n2");

    assert_eq!(compared_nodes(&site), ["n1", "n3", "n4", "n8"]);
}

#[test]
fn with_local_only_nodes_with_a_pod_are_compared() {
    let mut site = cluster(9, &["n1", "n8"]);
    Arc::make_mut(site.services.get_mut(&service_a()).unwrap()).traffic_policy = TrafficPolicy::Local;

    assert_eq!(compared_nodes(&site), ["n1", "n8"]);
}

#[test]
fn with_local_a_failed_share_suggests_a_pod_range_that_covers_the_client() {
    let mut site = cluster(3, &["n1", "n2", "n3"]);
    Arc::make_mut(site.services.get_mut(&service_a()).unwrap()).traffic_policy = TrafficPolicy::Local;

    let found = findings_after(&site, &[attempt(ADDRESS, SILENT)], [SOME_FAIL; 3]);

    assert!(found[0].message.contains("clusterCIDR"), "{found:?}");
}

#[test]
fn advice_follows_from_the_results_of_the_nodes() {
    let site = cluster(3, &["n2"]);
    for (results, advice) in [
        ([ALL_REFUSED, ALL_WORK, ALL_WORK], "refused only on node n1, so check kube-proxy"),
        ([ALL_SILENT, ALL_WORK, ALL_WORK], "no answer only on node n1"),
        ([ALL_SILENT, ALL_WORK, ALL_SILENT], "only nodes with a pod work"),
        ([ALL_SILENT, SOME_FAIL, ALL_WORK], "check the pod network, and then each pod"),
        ([ALL_WORK, ALL_WORK, SOME_FAIL], "check the pod network, and then each pod"),
        ([ALL_WORK, ALL_WORK, ALL_WORK], "the router's ARP cache has the MAC address of node n1"),
        ([ALL_REFUSED, ALL_REFUSED, ALL_REFUSED], "if no firewall closes the node ports, check kube-proxy"),
    ] {
        let found = findings_after(&site, &[attempt(ADDRESS, SILENT)], results);

        let [ObjectFinding { message, .. }] = found.as_slice() else { panic!("{found:?}") };
        assert!(message.contains(advice), "{message}");
        assert_eq!(message.contains("drain"), advice.contains("refused"), "{message}");
    }
}

#[test]
fn other_failed_ports_of_the_service_get_the_same_advice() {
    let attempts = [attempt(ADDRESS, SILENT), attempt("10.0.0.1:443", SILENT)];

    let found = findings_after(&cluster(3, &["n2"]), &attempts, [ALL_REFUSED, ALL_WORK, ALL_WORK]);

    assert!(found[1].message.contains("refused only on node n1"), "{found:?}");
}

#[test]
fn node_that_does_not_announce_the_address_is_not_blamed_for_its_failure() {
    let found = findings_after(&cluster(3, &["n2"]), &[attempt(ADDRESS, SILENT)], [ALL_WORK, ALL_WORK, ALL_REFUSED]);

    assert!(found[0].message.contains("on the path to the address"), "{found:?}");
    assert_eq!(found[1].reason, NodePortsDiffer);
    assert!(!found[1].message.contains("drain"), "{found:?}");
}

#[test]
fn slow_address_is_a_warning_only_if_the_nodes_differ() {
    for (results, reasons) in [
        ([ALL_WORK, ALL_WORK, ALL_WORK], vec![]),
        ([ALL_SILENT, ALL_SILENT, ALL_SILENT], vec![]),
        ([SOME_FAIL, ALL_WORK, SOME_FAIL], vec![NodePortsDiffer]),
    ] {
        let found = findings_after(&cluster(3, &["n2"]), &[working_after(ADDRESS, 3000)], results);

        assert_eq!(found.iter().map(|one| one.reason).collect::<Vec<_>>(), reasons);
    }
}

#[test]
fn failed_node_of_the_only_pod_is_the_cause_unless_the_pod_answers() {
    let mut site = cluster(4, &["n4"]);
    set_not_ready(&mut site, "n4");
    let attempts = [attempt(ADDRESS, SILENT)];

    assert_eq!(findings_after(&site, &attempts, [ALL_SILENT; 3])[0].reason, PodsOnFailedNodes);
    assert_eq!(findings_after(&site, &attempts, [ALL_WORK; 3])[0].reason, AddressUnreachable);
}

#[test]
fn only_an_answer_or_an_error_ends_the_warning_about_the_nodes_of_the_pods() {
    let error = ObjectFinding::new(PodsOnFailedNodes.name(), ObjectRef::Service(service_a()), "");
    let warning = ObjectFinding { severity: Severity::Warning, ..error.clone() };
    for (mut found, outcome, left) in [
        (vec![warning.clone()], SILENT, vec![warning.clone()]),
        (vec![warning.clone()], Works, vec![]),
        (vec![warning, error.clone()], SILENT, vec![error]),
    ] {
        remove_tested_warnings(&mut found, &[attempt(ADDRESS, outcome), attempt("10.0.0.2:80", Works)]);

        assert_eq!(found, left);
    }
}

fn stop_speaker(site: &mut Snapshot, node: &str) {
    Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap()).ready = false;
}

#[test]
fn node_without_a_speaker_is_not_called_down_if_it_answers() {
    let mut site = cluster(3, &["n3"]);
    stop_speaker(&mut site, "n3");

    let found = findings_after(&site, &[attempt(ADDRESS, Refused)], [ALL_REFUSED; 3]);

    assert!(found[0].message.contains("targetPort"), "{found:?}");
}

#[test]
fn dead_node_with_one_of_two_pods_is_not_taken_for_a_broken_pod_network() {
    let mut site = cluster(3, &["n2", "n3"]);
    stop_speaker(&mut site, "n3");

    let found = findings_after(&site, &[attempt(ADDRESS, Works)], [SOME_FAIL, SOME_FAIL, ALL_SILENT]);

    assert!(found[0].message.starts_with("node n3 seems to be down"), "{found:?}");
}

#[test]
fn with_session_affinity_a_node_that_refuses_gets_no_advice_to_drain() {
    let mut site = cluster(3, &["n2", "n3"]);
    Arc::make_mut(site.services.get_mut(&service_a()).unwrap()).has_affinity = true;

    let found = findings_after(&site, &[attempt(ADDRESS, Refused)], [ALL_REFUSED, ALL_WORK, ALL_WORK]);

    assert!(found[0].message.contains("check each pod"), "{found:?}");
    assert!(!found[0].message.contains("drain"), "{found:?}");
}

#[test]
fn pod_of_two_services_is_in_one_comparison() {
    let mut site = cluster(3, &["n2"]);
    put_pods(&mut site, &ServiceId::new("n", "b"), &["n2"]);
    let attempts = [attempt(ADDRESS, SILENT), attempt("10.0.0.2:80", SILENT)];

    let found = findings_after(&site, &attempts, [ALL_WORK; 3]);

    assert_eq!(compared_addresses(&site, &attempts), [ADDRESS]);
    assert!(found[1].message.contains("its node port was not tried"), "{found:?}");
}

#[test]
fn idle_port_does_not_take_the_comparison_from_a_slow_one() {
    let mut idle = attempt("10.0.0.1:443", Refused);
    idle.target.node_port = Some(30443);

    assert_eq!(compared_addresses(&cluster(3, &["n2"]), &[idle, working_after(ADDRESS, 1000)]), [ADDRESS]);
}

#[test]
fn missing_route_of_this_machine_is_no_error_of_the_cluster() {
    let found = findings_of(&cluster(3, &["n2"]), &[tested(ADDRESS, Outcome::NoRoute, None)], &[]);

    assert_eq!(found[0].reason, ConnectionNotVerified);
    assert!(found[0].message.contains("no route from this machine"), "{found:?}");
}
