//! The condition of a Service with no vip, several vips, a shared vip, or the address of a node.

use super::*;

#[test]
fn only_the_service_that_the_owner_does_not_serve_is_not_announced() {
    struct Row {
        reporter: &'static str,
        service: &'static str,
        is_announced: bool,
    }

    for Row { reporter, service, is_announced } in [
        Row { reporter: "n1", service: "s", is_announced: false },
        Row { reporter: "n1", service: "other", is_announced: true },
        Row { reporter: "n2", service: "s", is_announced: true },
    ] {
        let mut site = holding(&["10.0.0.1"]);
        add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[]);
        add_speaker(&mut site, "n2", &[], &[]);
        withhold(&mut site, reporter, "10.0.0.1", "NoLocalEndpoint");
        report(&mut site, reporter).withheld[0].service = Some(ServiceId::new("n", service));
        assert_eq!(announced(&site).unwrap().reason, if is_announced { "Layer2" } else { "NoLocalEndpoint" });
    }
}

#[test]
fn service_is_not_announced_if_one_vip_has_no_announcer() {
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    add_speaker(&mut two, "n2", &[("10.0.0.1", "eth0")], &[]);
    let Shown { status, reason, .. } = announced(&two).unwrap();
    assert_eq!(status, ConditionStatus::False);
    assert_eq!(reason, "NotYetAnnounced");
}

#[test]
fn service_without_a_vip_has_no_condition() {
    assert_eq!(announced(&snapshot(&[], &[service("n/s")])), None);
}

#[test]
fn condition_has_the_state_of_each_address() {
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    advertise(&mut two, "n1", &["10.0.0.1"], &["leaf1"]);
    let report = std::sync::Arc::make_mut(two.speakers.get_mut(&NodeName::from("n1")).unwrap());
    let (reason, message) = ("AddressFamilyNotEnabled".to_owned(), "no session carries the IPv6 address".to_owned());
    report.withheld = vec![WithheldVip { vip: ip("fd00::1"), service: None, reason, message, answering_node: None }];
    let message = "10.0.0.1: advertised by at least one node; fd00::1: no node announces the address (n1: no session carries the IPv6 address)";
    assert_eq!(announced(&two), text(ConditionStatus::False, "AddressFamilyNotEnabled", message));
}

#[test]
fn address_on_a_node_counts_as_announced_while_the_node_is_alive() {
    struct Row {
        is_ready: bool,
        reason: &'static str,
    }

    let pool = eip("a", "10.0.0.1").with(|e| e.node_addresses = [ip("10.0.0.1")].into());
    let mut site = snapshot(&[pool], &[service("n/s")]);
    add_node(&mut site, "n1", "10.0.0.1", &[]);
    for Row { is_ready, reason } in
        [Row { is_ready: true, reason: "OnNode" }, Row { is_ready: false, reason: "NodeNotReady" }]
    {
        (node(&mut site, "n1").ready, report(&mut site, "n1").ready) = (is_ready, is_ready);
        let shown =
            Announcers::new(&site).condition(&ServiceId::new("n", "s"), &planned(&site).services[0].verdict).unwrap();
        assert_eq!(shown.status == ConditionStatus::True, is_ready);
        assert_eq!(shown.reason, reason);
    }
}

#[test]
fn unserved_service_is_not_announced_although_its_address_is_advertised() {
    let mut site = holding(&["10.0.0.1"]);
    the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
    advertise(&mut site, "n1", &["10.0.0.1"], &["leaf"]);

    withhold(&mut site, "n1", "10.0.0.1", "NoLocalEndpoint");
    report(&mut site, "n1").withheld[0].service = Some(ServiceId::new("n", "s"));

    assert_eq!(announced(&site), text(ConditionStatus::False, "NoLocalEndpoint", "m"));
}
