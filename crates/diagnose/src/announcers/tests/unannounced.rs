//! Which cause the condition names if no node announces a vip.

use super::*;

#[test]
fn condition_names_the_cause_that_no_speaker_reports() {
    fn select(site: &mut Snapshot) {
        the_eip(site).node_selector = Some(ironlb_model::Selector::labels([("edge".into(), "yes".into())].into()));
    }

    check_on_two_lans(&[
        LanRow { name: "no cause", change: |_| (), is_announced: false, reason: "NotYetAnnounced", text: "" },
        LanRow {
            name: "selector matches no node",
            change: select,
            is_announced: false,
            reason: "NodeNotSelected",
            text: "matches no node",
        },
        LanRow {
            name: "selected node has no speaker",
            change: |site| {
                select(site);
                withhold(site, "n2", "10.0.0.1", "NodeNotSelected");
                node(site, "n1").labels = [("edge", "yes")].into();
                site.speakers.remove(&NodeName::from("n1"));
            },
            is_announced: false,
            reason: "SpeakerNotReady",
            text: "(n1: ",
        },
        LanRow {
            name: "interface down",
            change: |site| {
                withhold(site, "n2", "10.0.0.1", "NodeNotOnSubnet");
                report(site, "n1").interfaces[1].up = false;
            },
            is_announced: false,
            reason: "InterfaceDown",
            text: "eth1 of node n1",
        },
        LanRow {
            name: "node on the subnet is dead",
            change: |site| cut_power(site, "n1"),
            is_announced: false,
            reason: "NodeNotReady",
            text: "node n1",
        },
        LanRow {
            name: "session refused",
            change: |site| {
                the_eip(site).announcement = ironlb_model::Announcement::Bgp;
                report(site, "n2").bgp.down.insert("leaf".to_owned(), Some("connection refused".to_owned()));
            },
            is_announced: false,
            reason: "BgpSessionDown",
            text: "(n2: no session is established (leaf: connection refused))",
        },
        LanRow {
            name: "owner is dead",
            change: |site| {
                answer(site, "n2", "eth1");
                cut_power(site, "n2");
            },
            is_announced: false,
            reason: "NodeNotReady",
            text: "(n2: ",
        },
        LanRow {
            name: "full list of reasons",
            change: |site| report(site, "n1").withheld_count = 101,
            is_announced: false,
            reason: "NotAnnounced",
            text: "are full",
        },
    ]);
}

#[test]
fn condition_has_the_reason_why_no_node_announces() {
    let mut one = holding(&["10.0.0.1"]);
    assert_eq!(announced(&one).unwrap().reason, "SpeakerNotReady");
    add_speaker(&mut one, "n1", &[], &[]);
    assert_eq!(announced(&one).unwrap().reason, "NotYetAnnounced");
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NoReadyEndpoint", "no endpoint is ready")]);
    add_speaker(&mut one, "n3", &[], &[("10.0.0.1", "NoReadyEndpoint", "no endpoint is ready")]);
    add_speaker(&mut one, "n4", &[], &[("10.0.0.1", "Excluded", "excluded")]);
    let message = "no node announces the address (n2: no endpoint is ready; n3: no endpoint is ready; and more nodes)";
    assert_eq!(announced(&one), text(ConditionStatus::False, "NoReadyEndpoint", message));
    add_speaker(&mut one, "n5", &[], &[("10.0.0.1", "Excluded", "excluded")]);
    assert_eq!(announced(&one).unwrap().reason, "Excluded", "of two equally frequent reasons, the first by name");
    let mut odd = holding(&["10.0.0.1"]);
    add_speaker(&mut odd, "n1", &[], &[("10.0.0.1", "not a reason!", "m")]);
    assert_eq!(announced(&odd).unwrap().reason, "NotAnnounced");
}

/// The reasons of sessions and subnets fire a critical alert, and a tenant chooses the traffic policy and the nodes of
/// its pods.
#[test]
fn reason_of_one_node_is_not_the_cause_while_another_node_could_announce() {
    fn local(site: &mut Snapshot) {
        let service = std::sync::Arc::make_mut(site.services.values_mut().next().unwrap());
        service.traffic_policy = ironlb_model::TrafficPolicy::Local;
    }
    fn off_subnet(site: &mut Snapshot) {
        local(site);
        withhold(site, "n2", "10.0.0.1", "NodeNotOnSubnet");
    }

    for lack in ["BgpNotConfigured", "NoBgpPeer", "BgpSessionDown", "AddressFamilyNotEnabled"] {
        type Change = fn(&mut Snapshot);
        let rows: [(&str, Change, &str); 7] = [
            ("policy Local", |_| (), "NoLocalEndpoint"),
            ("policy Cluster", |site| site.services = holding(&["10.0.0.1"]).services, "NotYetAnnounced"),
            ("truncated report", |site| report(site, "n1").bgp.advertised_count = 5000, "StatusTruncated"),
            ("rejected by policy", |site| withhold(site, "n1", "10.0.0.1", "RejectedByPolicy"), "RejectedByPolicy"),
            // No node could advertise the vip.
            (
                "session of another family",
                |site| report(site, "n1").bgp.established = [("leaf".to_owned(), [IpFamily::V6].into())].into(),
                lack,
            ),
            (
                "Eip for another peer",
                |site| the_eip(site).routes.advertisements[0].peers = Some(["other".to_owned()].into()),
                lack,
            ),
            ("expired report", |site| report(site, "n1").ready = false, lack),
        ];
        for (name, change, reason) in rows {
            let mut site = holding(&["10.0.0.1"]);
            the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
            local(&mut site);
            advertise(&mut site, "n1", &[], &["leaf"]);
            add_speaker(&mut site, "n2", &[], &[("10.0.0.1", lack, "m")]);

            change(&mut site);

            assert_eq!(announced(&site).unwrap().reason, reason, "{name} with {lack}");
        }
    }

    check_on_two_lans(&[
        LanRow {
            name: "endpoint off the subnet",
            change: off_subnet,
            is_announced: false,
            reason: "NoLocalEndpoint",
            text: "(n2: m)",
        },
        LanRow {
            name: "local owner on another LAN",
            change: |site| {
                local(site);
                answer(site, "n2", "eth0");
            },
            is_announced: false,
            reason: "NoLocalEndpoint",
            text: "is on eth1 of node n1",
        },
        LanRow {
            name: "local, and interface down",
            change: |site| {
                off_subnet(site);
                report(site, "n1").interfaces[1].up = false;
            },
            is_announced: false,
            reason: "InterfaceDown",
            text: "eth1 of node n1",
        },
    ]);
}

#[test]
fn missing_interface_is_the_cause_for_a_local_service_only_if_no_node_could_announce() {
    use ironlb_model::InterfaceChoice::{BySubnet, CanReach, Named};

    for (interface, reason) in [
        (Named("eth1".into()), "NoLocalEndpoint"),
        (BySubnet, "NoLocalEndpoint"),
        (Named("eht1".into()), "InterfaceNotFound"),
        (CanReach(ip("203.0.113.1")), "InterfaceNotFound"),
    ] {
        let mut site = holding(&["10.0.0.1"]);
        the_eip(&mut site).interface = interface.clone();
        let service = std::sync::Arc::make_mut(site.services.values_mut().next().unwrap());
        service.traffic_policy = ironlb_model::TrafficPolicy::Local;
        // With a name, the interface needs no address.
        let prefixes: &[&str] = if interface == BySubnet { &["10.0.0.201/24"] } else { &[] };
        add_node(&mut site, "n1", "192.0.2.1", &[("eth1", prefixes)]);
        add_node(&mut site, "n2", "192.0.2.2", &[]);

        withhold(&mut site, "n2", "10.0.0.1", "InterfaceNotFound");

        assert_eq!(announced(&site).unwrap().reason, reason, "{interface:?}");
    }
}

/// The reason of a `metav1.Condition` begins with a letter, and has at most 1024 bytes.
#[test]
fn reason_that_the_api_would_refuse_is_replaced() {
    let longest = "A".repeat(1024);
    let too_long = "A".repeat(1025);
    for (reported, want) in
        [("4Sessions", "NotAnnounced"), (too_long.as_str(), "NotAnnounced"), (longest.as_str(), longest.as_str())]
    {
        let mut site = holding(&["10.0.0.1"]);

        add_speaker(&mut site, "n1", &[], &[("10.0.0.1", reported, "m")]);

        assert_eq!(announced(&site).unwrap().reason, want);
    }
}
