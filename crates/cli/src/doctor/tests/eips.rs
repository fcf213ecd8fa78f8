//! Findings about Eips.

use super::*;

#[test]
fn problems_of_eips_are_found() {
    let on_node = |with_ipvs: &str| {
        json!({"Node n1": {"status": {"addresses": [{"type": "ExternalIP", "address": "198.51.100.1"}]}}, with_ipvs: {"status": {"ipvs": true}},
               "Eip own": {"spec": {"address": "198.51.100.1", "allowNodeAddresses": true}, "status": healthy()["Eip lan"]["status"]}})
    };
    let address = |address: &str| json!({"Eip lan": {"spec": {"address": address}}});
    let conflict = json!([{"vip": "192.0.2.101", "mac": "02:00:00:00:00:ee", "lastSeen": "2026-01-02T03:04:05Z"}]);
    let mut in_conflict = with_conditions("Eip lan", &[condition("AddressConflict", "True", "AddressConflict")]);
    merge(&mut in_conflict, &json!({"Speaker n1": {"status": {"conflicts": conflict}}}));

    let mut full = address("192.0.2.100-192.0.2.109");
    for last in 101..110 {
        full[format!("Service s{last}")] =
            json!({"status": {"loadBalancer": {"ingress": [{"ip": format!("192.0.2.{last}")}]}}});
    }

    assert_rows([
        (json!({"Eip second": healthy()["Eip lan"]}), "Error EipOverlap"),
        (in_conflict, "Error AddressConflict"),
        (full, "Warning EipExhausted"),
        (address("192.0.2.100"), ""),
        (
            json!({"Eip nodes": {"spec": {"address": "192.0.2.1", "protocol": "layer2"},
                              "status": healthy()["Eip lan"]["status"]}}),
            "Error EipUnavailable",
        ),
        (json!({"Eip lan": {"spec": {"protocol": "vip"}}}), ""),
        (json!({"Eip routed": {"spec": {"address": "10.0.0.0/30,192.0.2.64/28"}}}), "Warning BgpEipInNodeSubnet"),
        (with_conditions("Eip lan", &[]), "Error StatusNotWritten"),
        (address("192.0.2.100, no address"), "Error InvalidField"),
        (address("192.0.2.100,198.51.100.0/28"), "Warning AddressOutsideSubnet"),
        (address("192.0.2.100-192.0.3.5"), "Warning AddressOutsideSubnet"),
        (
            json!({"Eip lan": {"spec": {"address": "192.0.2.100,198.51.100.0/28", "interface": "eth0",
                                        "gateways": ["198.51.100.254"]}}}),
            "",
        ),
        (json!({"Eip lan": {"spec": {"interface": "eth9"}}}), "Error InterfaceNotFound"),
        (json!({"Eip lan": {"spec": {"interface": "eth0"}}}), ""),
        (json!({"Eip routed": {"spec": {"interface": "eth9"}}}), ""),
        (json!({"BgpPeer leaf": null}), "Error NoBgpPeer"),
        (json!({"BgpPeer leaf": null, "Eip routed": {"spec": {"bgp": {"enabled": false}}}}), ""),
        (json!({"Eip routed": {"spec": {"bgp": {"peers": ["other"]}}}}), "Error NoBgpPeer"),
        (json!({"Eip lan": {"spec": {"bgp": {"enabled": true}}}, "Service web": null}), ""),
        (
            json!({"Eip lan": {"spec": {"bgp": {"enabled": true, "peers": ["other"]}}}, "Service web": null}),
            "Error NoBgpPeer",
        ),
        (on_node("Speaker n1"), "Info PodFailoverUnavailable"),
        (on_node("Speaker n2"), "Error NodeAddressWithIpvs, Info PodFailoverUnavailable"),
        (json!({"Eip lan": null, "Eip routed": null, "Service web": null, "Service far": null}), "Warning NoEip"),
    ]);
}

#[test]
fn hidden_address_is_a_problem_only_inside_an_aggregate() {
    let hides = |bgp: Value| {
        let spec = json!({"announcedServiceSelectors": [{"matchLabels": {"announce": "yes"}}], "bgp": bgp});
        let speaker = json!({"status": {"bgp": {"advertised": []}}});
        json!({"Eip routed": {"spec": spec}, "Speaker n1": speaker, "Speaker n2": speaker})
    };

    assert_rows([(hides(json!({})), ""), (hides(json!({"aggregationLength": 30})), "Warning FieldIgnored")]);
    let status = crate::status::screen(&facts(&hides(json!({}))), ServiceLists::Shown).to_string();
    assert!(status.contains("hides 1 of those, and 0 of the others are not announced"), "{status}");
}

#[test]
fn gateway_is_suggested_for_a_second_network_and_its_problems_are_shown() {
    let site = |gateways: Value, unusable: Value| {
        let interfaces = json!([
            {"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hellos": {}},
            {"name": "eth1", "up": true, "prefixes": ["203.0.113.2/24"]},
        ]);
        json!({
            "Eip lan": {"spec": {"gateways": gateways}},
            "Speaker n1": {"status": {"gateways": ["192.0.2.254"]}},
            "Speaker n2": {"status": {"gateways": ["203.0.113.1"], "interfaces": interfaces, "unusableGateways": unusable}},
        })
    };
    assert_rows([
        (site(json!([]), json!([])), "Warning AsymmetricRouting"),
        (site(json!(["192.0.2.254"]), json!([])), ""),
        (site(json!(["192.0.2.254"]), json!([{"eip": "lan", "message": "m"}])), "Warning GatewayUnusable"),
    ]);
}

#[test]
fn range_of_another_lan_names_the_subnets_and_ends_with_the_warning() {
    let bridge = json!({"name": "cni0", "up": true, "prefixes": ["10.244.1.1/24"]});
    let interfaces = json!([healthy()["Speaker n1"]["status"]["interfaces"][0], bridge]);
    let facts = facts(&json!({"Eip lan": {"spec": {"address": "198.51.100.0/28"}}, "Service web": null,
                              "Speaker n1": {"status": {"interfaces": interfaces}}}));
    let text = examine(&facts).text().to_string();
    assert!(text.contains("the nodes are in 192.0.2.0/24\n"), "{text}");
    assert_eq!(text.lines().last(), Some("Review 1 warning above: clients may be affected."));
}
