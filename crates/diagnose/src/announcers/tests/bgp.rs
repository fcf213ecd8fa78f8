//! The condition of a vip in BGP, or in both protocols.

use super::*;

#[test]
fn condition_is_false_only_while_all_advertising_nodes_lack_the_proxy_rules() {
    let mut site = holding(&["10.0.0.1"]);
    for node in ["n1", "n2"] {
        add_speaker(&mut site, node, &[], &[]);
        report(&mut site, node).bgp.advertised = [ip("10.0.0.1")].into();
    }

    report(&mut site, "n1").faults.extend([NodeFault::MissingProxyRules(IpFamily::V4)]);
    assert_eq!(announced(&site).unwrap().status, ConditionStatus::True);

    report(&mut site, "n2").faults.extend([NodeFault::MissingProxyRules(IpFamily::V4)]);
    assert_eq!(announced(&site).unwrap().reason, "KubeProxyRulesMissing");
}

#[test]
fn condition_tells_of_both_protocols_and_is_true_only_if_both_work() {
    fn reported(site: &mut Snapshot, working: &[Protocol], reasons: &[&str]) {
        in_both(site, working);
        reasons.iter().for_each(|reason| withhold(site, "n2", "10.0.0.1", reason));
    }
    let both = "Layer 2: node n1 answers on eth1; BGP: advertised by at least one node";

    check_on_two_lans(&[
        LanRow {
            name: "both work",
            change: |site| in_both(site, &[Protocol::Layer2, Protocol::Bgp]),
            is_announced: true,
            reason: "Layer2AndBgp",
            text: both,
        },
        LanRow {
            name: "BGP not reported yet",
            change: |site| in_both(site, &[Protocol::Layer2]),
            is_announced: false,
            reason: "NotYetAnnounced",
            text: "answers on eth1; BGP: waiting for a node",
        },
        LanRow {
            name: "session down",
            change: |site| reported(site, &[Protocol::Layer2], &["BgpSessionDown"]),
            is_announced: false,
            reason: "BgpSessionDown",
            text: "eth1; BGP: no node announces the address (n2: m)",
        },
        LanRow {
            name: "family not routed",
            change: |site| reported(site, &[Protocol::Layer2], &["AddressFamilyNotEnabled"]),
            is_announced: true,
            reason: "Layer2",
            text: "eth1; BGP: no node announces the address",
        },
        LanRow {
            name: "only advertised",
            change: |site| reported(site, &[Protocol::Bgp], &["BgpSessionDown"]),
            is_announced: false,
            reason: "NotYetAnnounced",
            text: "; BGP: advertised by at least one node",
        },
        LanRow {
            name: "advertised, no interface",
            change: |site| reported(site, &[Protocol::Bgp], &["InterfaceNotFound", "BgpSessionDown"]),
            is_announced: false,
            reason: "InterfaceNotFound",
            text: "(n2: m); BGP: advertised",
        },
        LanRow {
            name: "both fail",
            change: |site| reported(site, &[], &["InterfaceNotFound", "BgpSessionDown"]),
            is_announced: false,
            reason: "InterfaceNotFound",
            text: "(n2: m); BGP: no node",
        },
        LanRow {
            name: "session down, Layer 2 not reported yet",
            change: |site| reported(site, &[], &["BgpSessionDown"]),
            is_announced: false,
            reason: "BgpSessionDown",
            text: "Layer 2: waiting for a node",
        },
        LanRow {
            name: "no endpoints",
            change: |site| reported(site, &[], &["NoEndpoints"]),
            is_announced: false,
            reason: "NoEndpoints",
            text: "no node announces the address (m)",
        },
        LanRow {
            name: "no BgpPeer",
            change: |site| {
                in_both(site, &[Protocol::Layer2]);
                report(site, "n2").bgp.established.clear();
            },
            is_announced: false,
            reason: "NoBgpPeer",
            text: "answers on eth1; BGP: no node announces the address (n1: ",
        },
        LanRow {
            name: "deleted Eip",
            change: |site| {
                in_both(site, &[Protocol::Layer2, Protocol::Bgp]);
                site.eips.clear();
                let service = std::sync::Arc::make_mut(site.services.values_mut().next().unwrap());
                service.past.record = record(&["10.0.0.1"]);
            },
            is_announced: true,
            reason: "Layer2AndBgp",
            text: both,
        },
    ]);
}

#[test]
fn condition_needs_one_advertising_node_and_does_not_change_with_further_ones() {
    let mut one = holding(&["10.0.0.1"]);
    advertise(&mut one, "n1", &["10.0.0.2"], &["leaf1"]);
    assert_eq!(announced(&one).unwrap().status, ConditionStatus::False);
    for (node, peer) in [("n2", "leaf1"), ("n3", "leaf2")] {
        advertise(&mut one, node, &["10.0.0.1"], &[peer]);
        assert_eq!(announced(&one), text(ConditionStatus::True, "Bgp", ADVERTISED));
    }
}

/// Only one node reports this cause for each vip, although all nodes have it.
#[test]
fn missing_policy_is_the_cause_although_sessions_are_established() {
    let mut site = holding(&["10.0.0.1"]);
    the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
    advertise(&mut site, "n1", &[], &["leaf"]);
    advertise(&mut site, "n2", &[], &["leaf"]);

    withhold(&mut site, "n2", "10.0.0.1", "BgpNotConfigured");

    let Shown { reason, .. } = announced(&site).unwrap();
    assert_eq!(reason, "BgpNotConfigured");
}
