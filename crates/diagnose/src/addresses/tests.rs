use std::sync::Arc;

use ironlb_model::{Announcement, IpFamily, Taken};

use super::*;
use crate::service::service_conditions;
use crate::testing::*;

/// A shared address, one without an announcement, one in BGP, and a dual-stack Service with two owners.
fn site() -> Snapshot {
    let in_layer2 = |name, range| eip(name, range).with(|eip| eip.announcement = Announcement::Layer2);
    let routed = eip("routed", "10.0.1.1").with(|eip| eip.announcement = Announcement::Bgp);
    let dual = service("n/dual").holds(&["10.0.0.11", "fd00::1"]).with(|service| {
        service.families = IpFamily::ALL.into_iter().collect();
        service.family_policy = ironlb_model::FamilyPolicy::PreferDualStack;
    });
    let single = [("n/a", "10.0.0.1"), ("n/b", "10.0.0.1"), ("n/down", "10.0.0.2"), ("n/bgp", "10.0.1.1")];
    let mut services = Vec::from(single.map(|(id, address)| service(id).holds(&[address])));
    services.extend([dual, service("n/pending").requested(&["192.0.2.1"])]);

    let eips = [in_layer2("lan", "10.0.0.1-10.0.0.19"), in_layer2("six", "fd00::1"), routed];
    let mut site = snapshot(&eips, &services);
    add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0"), ("fd00::1", "eth0")], &[("10.0.0.2", "NoEndpoints", "m")]);
    add_speaker(&mut site, "n2", &[("10.0.0.11", "eth0")], &[]);
    for report in site.speakers.values_mut().map(Arc::make_mut) {
        report.bgp.advertised.insert(ip("10.0.1.1"));
        report.taken.insert(ip("10.0.0.1"), Taken { since: WallTime(60), cause: None });
    }

    with_conditions(site)
}

/// The site after the controller has written the conditions.
fn with_conditions(mut site: Snapshot) -> Snapshot {
    let written: Vec<Service> = (planned(&site).services.iter())
        .map(|ServiceVerdict { service, verdict }| {
            let (assigned, announced) = service_conditions(service, verdict, &Announcers::new(&site));
            Service::clone(service).with(|one| one.set_conditions([assigned].into_iter().chain(announced).collect()))
        })
        .collect();
    site.services = snapshot(&[], &written).services;
    site
}

fn lines(site: &Snapshot, missing: &[Part]) -> Vec<String> {
    let refused = |part: &Part| Missing { part: *part, error: String::new(), is_forbidden: true, is_not_found: false };
    let line = |row: &AddressRow| {
        let services: Vec<_> = row.services.iter().map(|id| id.name.as_str()).collect();
        let owners = row.owners.iter().map(|(node, since)| format!("{node}@{}", since.map_or(0, |since| since.0)));
        let nodes: Vec<_> = owners.chain(row.advertisers.iter().map(ToString::to_string)).collect();
        let (eip, protocol) = (row.eip.as_ref().unwrap(), row.protocol.as_deref().unwrap_or("?"));
        format!("{} {services:?} {eip} {protocol} {nodes:?} {}", row.address, row.announced.reason).replace('"', "")
    };
    addresses(site, &missing.iter().map(refused).collect::<Vec<_>>()).iter().map(line).collect()
}

#[test]
fn each_address_has_one_row_also_without_the_nodes() {
    let mut site = site();
    let wanted = [
        "10.0.0.1 [a, b] lan layer2 [n1@60] Layer2",
        "10.0.0.2 [down] lan layer2 [] NoEndpoints",
        "10.0.0.11 [dual] lan layer2 [n2@0] Layer2",
        "10.0.1.1 [bgp] routed bgp [n1, n2] Bgp",
        "fd00::1 [dual] six layer2 [n1@0] Layer2",
    ];
    assert_eq!(lines(&site, &[]), wanted);

    site.nodes.clear();
    assert_eq!(lines(&site, &[Part::Nodes]), wanted);
}

#[test]
fn reports_override_old_conditions() {
    let mut site = site();
    Arc::make_mut(site.speakers.get_mut(&"n1".into()).unwrap()).ready = false;
    add_speaker(&mut site, "n3", &[("10.0.0.1", "eth0")], &[]);

    let lines = lines(&site, &[]);

    assert_eq!(lines[0], "10.0.0.1 [a, b] lan layer2 [n3@0] Layer2");
    assert_eq!(lines[3], "10.0.1.1 [bgp] routed bgp [n2] Bgp");
    assert_eq!(lines[4], "fd00::1 [dual] six layer2 [] SpeakerNotReady");
}

#[test]
fn tenant_gets_its_rows_from_the_conditions() {
    let site = Snapshot { services: site().services, ..Snapshot::default() };

    assert_eq!(
        lines(&site, &[Part::Services, Part::Eips, Part::Nodes, Part::Speakers]),
        [
            "10.0.0.1 [a, b] lan layer2 [n1@0] Layer2",
            "10.0.0.2 [down] lan ? [] NoEndpoints",
            "10.0.0.11 [dual] lan layer2 [n2@0] Layer2",
            "10.0.1.1 [bgp] routed bgp [] Bgp",
            "fd00::1 [dual] six layer2 [n1@0] Layer2",
        ]
    );
}

#[test]
fn address_outside_the_range_of_its_eip_is_marked_also_for_a_tenant() {
    let held = |id, addresses: &[&str]| service(id).holds(addresses).with(|one| one.past.record = record(addresses));
    let services = [
        held("n/inside", &["10.0.0.1"]),
        held("n/excluded", &["10.0.0.2"]),
        held("n/refused", &["10.0.0.8"]).requested(&["10.0.0.1"]),
        held("n/half", &["10.0.0.9", "fd00::1"]).dual(ironlb_model::FamilyPolicy::PreferDualStack),
    ];
    let lan = eip("lan", "10.0.0.1-10.0.0.2").with(|lan| lan.pool = eip("lan", "10.0.0.1").pool);
    let site = with_conditions(snapshot(&[lan, eip("six", "fd00::1")], &services));
    let of_tenant = Snapshot { services: site.services.clone(), ..Snapshot::default() };
    let refused = [Missing { part: Part::Eips, error: String::new(), is_forbidden: true, is_not_found: false }];

    for rows in [addresses(&site, &[]), addresses(&of_tenant, &refused)] {
        let outside: Vec<IpAddr> = rows.iter().filter(|row| row.is_outside_eip).map(|row| row.address).collect();
        assert_eq!(outside, ips(&["10.0.0.2", "10.0.0.8", "10.0.0.9"]));
    }
}
