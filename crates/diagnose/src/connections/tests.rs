mod comparison;

use std::sync::Arc;

use ironlb_model::Reason::{AddressUnreachable, ConnectionNotVerified, ServiceUnreachable};
use ironlb_model::{Announcement, IpFamily, ReportedInterface, ServiceDetails};

use super::Outcome::{Refused, Stalled, Works};
use super::*;
use crate::testing::*;

/// Node n1 answers for all addresses but 10.0.0.4. Service `udp` has no TCP port.
fn site() -> (Snapshot, Installation) {
    let held = [("a", "10.0.0.1"), ("b", "10.0.0.2"), ("udp", "10.0.0.3"), ("silent", "10.0.0.4"), ("far", "10.0.1.1")];
    let services = held.map(|(name, vip)| service(&format!("n/{name}")).holds(&[vip]));
    let mut site = snapshot(&[eip("lan", "10.0.0.0/28"), eip("other", "10.0.1.0/28")], &services);
    add_speaker(&mut site, "n1", &["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.1.1"].map(|vip| (vip, "eth0")), &[]);
    Arc::make_mut(site.nodes.values_mut().next().unwrap()).addresses = ips(&["fd00::1", "192.0.2.1"]);
    let details =
        Arc::new(ServiceDetails { tcp_ports: vec![(80, Some(30080)), (443, None)], ..ServiceDetails::default() });
    let services =
        site.services.keys().filter(|id| id.name != "udp").map(|id| (id.clone(), Arc::clone(&details))).collect();
    (site, Installation { services, ..Installation::default() })
}

#[test]
fn address_on_which_the_nodes_refuse_clients_is_no_target() {
    let (mut site, ironlb) = site();
    let id = service("n/a").id;
    let restricted = Arc::make_mut(site.services.get_mut(&id).unwrap());
    restricted.ingress.push(ironlb_model::IngressAddress::Ip(ip("fd00::9")));
    restricted.source_ranges = Some(["2001:db8::/32".parse().unwrap()].into());

    let (targets, _) = connection_targets(&site, &ironlb, Some(&id), &[]);

    assert_eq!(targets.len(), 0);
}

#[test]
fn each_tcp_port_is_a_target_and_the_first_targets_cover_all_eips_and_addresses() {
    let (site, ironlb) = site();
    let (targets, untested) = connection_targets(&site, &ironlb, None, &[]);
    let addresses: Vec<String> = targets.iter().map(|target| target.address.to_string()).collect();
    assert_eq!(addresses.join(" "), "10.0.0.1:80 10.0.1.1:80 10.0.0.2:80 10.0.1.1:443 10.0.0.1:443 10.0.0.2:443");
    assert_eq!(targets[0].node_port, Some(30080));
    assert_eq!(untested, Untested { unannounced: 2, without_tcp: 1, ..Untested::default() });
}

#[test]
fn the_address_of_an_expired_speaker_is_no_target() {
    let (mut site, ironlb) = site();
    Arc::make_mut(site.speakers.values_mut().next().unwrap()).ready = false;
    assert_eq!(connection_targets(&site, &ironlb, None, &[]).0, []);
}

const SILENT: Outcome = Outcome::NoAnswer(String::new());

/// Clients: in the subnet of the addresses, in that of the node's InternalIP, and behind a router.
const ON_LINK: &str = "10.0.0.9/24";
const BESIDE_NODE: &str = "192.0.2.9/24";
const FAR: &str = "198.51.100.9/24";

/// The site with these addresses on `eth0`, `eth1` and so on, and this default gateway.
fn network(prefixes: &[&str], gateway: &str) -> Snapshot {
    let mut site = site().0;
    let report = Arc::make_mut(site.speakers.values_mut().next().unwrap());
    report.gateways = [ip(gateway)].into();
    report.interfaces.clear();
    for (number, prefix) in prefixes.iter().enumerate() {
        let (name, prefixes) = (format!("eth{number}").as_str().into(), vec![prefix.parse().unwrap()]);
        report.interfaces.push(ReportedInterface {
            name,
            alternative_names: Vec::new(),
            up: true,
            prefixes,
            on_link_prefixes: Vec::new(),
        });
    }
    site
}

fn bgp_site() -> Snapshot {
    let mut site = network(&["192.0.2.1/24", "172.17.0.1/16", "fd00::1/64"], "192.0.2.254");
    Arc::make_mut(site.eips.values_mut().next().unwrap()).announcement = Announcement::Bgp;
    let report = Arc::make_mut(site.speakers.values_mut().next().unwrap());
    report.owned.clear();
    report.bgp.advertised = [ip("10.0.0.1")].into();
    site
}

fn attempt(address: &str, outcome: Outcome) -> Attempt {
    let (site, ironlb) = site();
    let (targets, _) = connection_targets(&site, &ironlb, None, &[]);
    let target = targets.into_iter().find(|one| one.address.to_string() == address).unwrap();
    Attempt { target, outcome, handshake: Duration::ZERO, others: Vec::new() }
}

/// An attempt, and the outcome of each try of its node port.
#[derive(Debug)]
struct Tested {
    attempt: Attempt,
    node_port: Option<Outcome>,
}

fn tested(address: &str, outcome: Outcome, node_port: Option<Outcome>) -> Tested {
    Tested { attempt: attempt(address, outcome), node_port }
}

fn findings_of(site: &Snapshot, all: &[Tested], own: &[Prefix]) -> Vec<ObjectFinding> {
    let attempts: Vec<Attempt> = all.iter().map(|one| one.attempt.clone()).collect();
    let mut comparisons = plan_comparisons(site, &attempts, own, None);
    for comparison in &mut comparisons {
        let Tested { node_port, .. } = all.iter().find(|one| one.attempt == comparison.attempt).unwrap();
        comparison.nodes[0].outcomes = vec![node_port.clone().unwrap(); Comparison::TRIES];
    }
    connection_findings(site, &attempts, &comparisons, own)
}

#[test]
fn cause_fits_the_protocol_and_the_evidence() {
    struct Row<'a> {
        site: &'a Snapshot,
        own: &'a str,
        is_suspected: bool,
    }

    let lan = network(&["10.0.0.200/24", "192.0.2.1/24"], "10.0.0.254");
    let vlan = network(&["10.0.0.200/24", "192.0.2.1/24"], "192.0.2.254");
    let outside = network(&["192.0.2.1/24"], "192.0.2.254");
    let bgp = bgp_site();
    let mut with_gateway = bgp.clone();
    with_gateway.eips.values_mut().for_each(|eip| Arc::make_mut(eip).gateways = vec![ip("192.0.2.254")]);
    let mut always = lan.clone();
    always.services.values_mut().for_each(|service| Arc::make_mut(service).is_always_announced = true);
    let mut local = lan.clone();
    local.services.values_mut().for_each(|one| Arc::make_mut(one).traffic_policy = ironlb_model::TrafficPolicy::Local);

    let through_node = [tested("10.0.0.1:80", SILENT, Some(Works))];
    for Row { site, own, is_suspected } in [
        Row { site: &local, own: FAR, is_suspected: true },
        Row { site: &local, own: ON_LINK, is_suspected: false },
        Row { site: &lan, own: FAR, is_suspected: false },
    ] {
        let found = findings_of(site, &through_node, &[own.parse().unwrap()]).remove(0);
        assert_eq!(found.message.contains("VPN gateway"), is_suspected, "{found:?}");
    }

    for (site, own, outcome, node_port, reason, cause) in [
        (&always, FAR, Refused, Refused, AddressUnreachable, "may have no ready pod"),
        // Each answer proves a route.
        (&lan, FAR, Refused, Refused, ServiceUnreachable, "targetPort"),
        (&lan, FAR, Refused, SILENT, ServiceUnreachable, "targetPort"),
        (&lan, FAR, Refused, Works, AddressUnreachable, "another host"),
        (&lan, FAR, SILENT, Refused, AddressUnreachable, "Wi-Fi"),
        (&lan, FAR, SILENT, SILENT, ConnectionNotVerified, "Wi-Fi"),
        (&bgp, FAR, SILENT, Works, AddressUnreachable, "BGP route"),
        // A silent node port says nothing about the pods.
        (&lan, ON_LINK, SILENT, SILENT, AddressUnreachable, "Wi-Fi"),
        (&bgp, ON_LINK, SILENT, SILENT, AddressUnreachable, "only BGP"),
        // The paths of requests and replies.
        (&vlan, FAR, SILENT, Works, AddressUnreachable, "default route on eth1"),
        (&vlan, FAR, Stalled, Works, AddressUnreachable, "default route on eth1"),
        (&vlan, ON_LINK, SILENT, Works, AddressUnreachable, "Wi-Fi"),
        (&lan, BESIDE_NODE, SILENT, Works, AddressUnreachable, "address: node n1 answers on eth0, in 10.0.0.0/24"),
        (&outside, BESIDE_NODE, SILENT, Works, AddressUnreachable, "outside the subnets"),
        (&bgp, BESIDE_NODE, Stalled, Works, AddressUnreachable, "first turn off ICMP redirects"),
        (&with_gateway, BESIDE_NODE, SILENT, Works, AddressUnreachable, "turn off ICMP redirects"),
        (&with_gateway, FAR, SILENT, Works, AddressUnreachable, "BGP route"),
        (&bgp, FAR, Stalled, SILENT, AddressUnreachable, "one direction"),
    ] {
        let attempts = [tested("10.0.0.1:80", outcome, Some(node_port))];
        let found = findings_of(site, &attempts, &[own.parse().unwrap()]).remove(0);

        assert_eq!(found.reason, reason, "{own}, {cause}: {found:?}");
        assert!(found.message.contains(cause), "{own}, {cause}: {found:?}");
        let text = format!("{} {}", found.message, reason.fix());
        for suspect in ["Wi-Fi", "targetPort"] {
            assert_eq!(text.contains(suspect), cause == suspect, "{own}: {text}");
        }
    }
}

#[test]
fn gateways_are_named_if_no_router_is_on_the_interface_of_the_default_route() {
    struct Row {
        routers: Vec<&'static str>,
        gateway: Option<&'static str>,
        outcome: Outcome,
        is_named: bool,
    }

    let (on_default, on_vlan, reflector) = ("192.0.2.254", "172.17.0.254", "203.0.113.1");
    for Row { routers, gateway, outcome, is_named } in [
        Row { routers: vec![on_vlan], gateway: None, outcome: SILENT, is_named: true },
        Row { routers: vec![on_vlan], gateway: None, outcome: Stalled, is_named: true },
        Row { routers: vec![on_vlan], gateway: Some(on_vlan), outcome: SILENT, is_named: false },
        Row { routers: vec![on_vlan, on_default], gateway: None, outcome: SILENT, is_named: false },
        Row { routers: vec![reflector], gateway: None, outcome: SILENT, is_named: false },
    ] {
        let mut site = bgp_site();
        site.eips.values_mut().for_each(|eip| Arc::make_mut(eip).gateways = Vec::from_iter(gateway.map(ip)));
        let bgp = &mut Arc::make_mut(site.speakers.values_mut().next().unwrap()).bgp;
        for router in &routers {
            bgp.established.insert(router.to_string(), [IpFamily::V4].into());
            bgp.sessions.entry(router.to_string()).or_default().neighbor = Some(router.to_string());
        }
        let attempts = [tested("10.0.0.1:80", outcome, Some(Works))];

        let found = findings_of(&site, &attempts, &[FAR.parse().unwrap()]).remove(0);

        assert_eq!(found.message.contains("spec.gateways"), is_named, "{routers:?}: {found:?}");
    }
}

#[test]
fn other_attempts_are_evidence() {
    for (other, wanted) in [
        (tested("10.0.0.1:443", Works, None), ServiceUnreachable),
        (tested("10.0.0.2:80", Works, None), AddressUnreachable),
        (tested("10.0.0.2:443", Refused, None), AddressUnreachable),
        (tested("10.0.1.1:80", SILENT, Some(Works)), AddressUnreachable),
        // Another Eip may be for other clients.
        (tested("10.0.1.1:80", Works, None), ConnectionNotVerified),
    ] {
        let attempts = [tested("10.0.0.1:80", SILENT, Some(SILENT)), other];
        assert_eq!(findings_of(&site().0, &attempts, &[])[0].reason, wanted, "{attempts:?}");
    }
}

#[test]
fn refused_port_is_a_warning_only_beside_a_working_port_of_its_service() {
    use ironlb_model::Severity::{Error, Warning};
    for (other, node_port, wanted) in [
        (tested("10.0.0.1:443", Works, None), Refused, Warning),
        (tested("10.0.0.1:443", Works, None), Works, Error),
        (tested("10.0.0.2:443", Works, None), Refused, Error),
    ] {
        let attempts = [tested("10.0.0.1:80", Refused, Some(node_port)), other];
        let severities: Vec<_> = findings_of(&site().0, &attempts, &[]).iter().map(|one| one.severity).collect();
        assert_eq!(severities, [wanted], "{attempts:?}");
    }
}

#[test]
fn service_is_not_tested_only_if_its_source_ranges_certainly_exclude_this_machine() {
    for (own, range, is_excluded) in [
        (ON_LINK, "10.0.0.128/25", true),
        (ON_LINK, "10.0.0.0/25", false),
        (BESIDE_NODE, "10.0.0.128/25", false),
        (FAR, "10.0.0.128/25", false),
    ] {
        let (mut site, ironlb) = site();
        let id = service("n/a").id;
        Arc::make_mut(site.services.get_mut(&id).unwrap()).source_ranges = Some([range.parse().unwrap()].into());

        let (targets, untested) = connection_targets(&site, &ironlb, None, &[own.parse().unwrap()]);

        assert_eq!(untested.excluding.contains(&id), is_excluded, "{own} {range}");
        assert_eq!(targets.iter().all(|target| target.service != id), is_excluded, "{own} {range}");
    }
}

#[test]
fn silence_is_no_error_if_source_ranges_may_exclude_this_machine() {
    for (own, range, unrestricted, wanted) in [
        (FAR, "10.0.0.128/25", vec![IpFamily::V6], ConnectionNotVerified),
        (ON_LINK, "10.0.0.0/25", vec![IpFamily::V6], AddressUnreachable),
        (BESIDE_NODE, "192.0.2.0/24", vec![IpFamily::V6], ConnectionNotVerified),
        (FAR, "0.0.0.0/0", IpFamily::ALL.to_vec(), AddressUnreachable),
        (FAR, "::/0", IpFamily::ALL.to_vec(), AddressUnreachable),
        (FAR, "2001:db8::/32", vec![IpFamily::V4], AddressUnreachable),
    ] {
        let mut site = site().0;
        let service = Arc::make_mut(site.services.values_mut().next().unwrap());
        service.source_ranges = Some([range.parse().unwrap()].into());
        service.unrestricted_families = unrestricted.into();

        let found = findings_of(&site, &[tested("10.0.0.1:80", SILENT, Some(Works))], &[own.parse().unwrap()]);
        assert_eq!(found[0].reason, wanted, "{own} {range}");
    }
}

#[test]
fn only_a_bgp_client_in_the_subnet_of_the_nodes_is_warned() {
    let (bgp, layer2) = (bgp_site(), network(&["192.0.2.1/24"], "192.0.2.254"));
    for (site, own, wanted) in [
        (&bgp, BESIDE_NODE, Some(Reason::BgpClientInNodeSubnet)),
        (&bgp, FAR, None),
        (&bgp, "172.17.0.1/16", None),
        (&bgp, "fd00::9/64", None),
        (&layer2, BESIDE_NODE, None),
    ] {
        let found = findings_of(site, &[], &[own.parse().unwrap()]);
        assert_eq!(found.first().map(|one| one.reason), wanted, "{own}");
    }
}

#[test]
fn bgp_client_beside_the_nodes_gets_only_a_note_on_redirects_after_the_fix() {
    let mut site = bgp_site();
    site.eips.values_mut().for_each(|eip| Arc::make_mut(eip).gateways = vec![ip("192.0.2.254")]);

    let found = findings_of(&site, &[], &[BESIDE_NODE.parse().unwrap()]);

    assert_eq!(found[0].severity, Severity::Info);
    assert!(found[0].fix.contains("redirects") && !found[0].fix.contains("gateways"), "{found:?}");
}

#[test]
fn external_address_in_a_subnet_of_the_nodes_gets_the_advice_of_layer2() {
    for (prefix, is_advised) in [("10.0.0.200/24", true), ("192.0.2.1/24", false)] {
        let mut site = network(&[prefix], "192.0.2.254");
        let eip = Arc::make_mut(site.eips.values_mut().next().unwrap());
        (eip.announcement, eip.bgp_enabled) = (Announcement::Bgp, Some(false));

        let found = findings_of(&site, &[tested("10.0.0.1:80", SILENT, Some(SILENT))], &[ON_LINK.parse().unwrap()]);

        assert_eq!(format!("{found:?}").contains("spec.protocol: layer2"), is_advised, "{found:?}");
    }
}

#[test]
fn first_ports_share_the_connections_that_are_left() {
    struct Row {
        limit: usize,
        repeats: [usize; 4],
    }
    let attempts = [
        attempt("10.0.0.1:80", Works),
        attempt("10.0.1.1:80", Outcome::NoRoute),
        attempt("10.0.0.2:80", Refused),
        attempt("10.0.0.1:443", Works),
    ];

    for Row { limit, repeats } in [
        Row { limit: 200, repeats: [3, 0, 3, 0] },
        Row { limit: 7, repeats: [2, 0, 1, 0] },
        Row { limit: 4, repeats: [0; 4] },
    ] {
        assert_eq!(plan_repeats(&attempts, limit), repeats, "limit {limit}");
    }
}

#[test]
fn repeated_port_that_fails_is_one_error() {
    for ([first, repeats @ ..], wanted) in [
        ([Works, Refused, Works, Refused], "2 of 4 connections failed (connection refused)"),
        ([Refused, Works, Works, Works], "1 of 4 connections failed"),
        ([Refused, Refused, Refused, Refused], "10.0.0.1:80: connection refused"),
    ] {
        let mut port = tested("10.0.0.1:80", first, Some(Works));
        for outcome in repeats {
            port.attempt.add_repeat(outcome, Duration::ZERO);
        }

        let found = findings_of(&site().0, &[port], &[]);

        let [finding] = found.as_slice() else { panic!("{wanted}: {found:?}") };
        assert_eq!(finding.severity, Severity::Error, "{wanted}");
        assert!(finding.message.contains(wanted), "{finding:?}");
    }
}

#[test]
fn refused_port_of_a_service_without_pods_has_no_endpoints() {
    let mut site = site().0;
    put_pods(&mut site, &ServiceId::new("n", "a"), &[]);

    let found = findings_of(&site, &[tested("10.0.0.1:80", Refused, Some(Refused))], &[]);

    assert_eq!(found[0].reason, Reason::NoEndpoints);
}
