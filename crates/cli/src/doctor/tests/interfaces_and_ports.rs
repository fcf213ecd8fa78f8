use super::*;

fn with_prefixes(prefixes: &[&str], more: &Value) -> ClusterFacts {
    let second = json!({"name": "eth1", "up": true, "prefixes": prefixes});
    let interfaces = json!([healthy()["Speaker n1"]["status"]["interfaces"][0], second]);
    let mut patch = more.clone();
    patch["Speaker n1"] = json!({"status": {"interfaces": interfaces}});
    facts(&patch)
}

#[test]
fn only_a_single_address_beside_another_gets_the_command_that_deletes_it() {
    struct Row {
        prefixes: &'static [&'static str],
        has_command: bool,
    }

    for Row { prefixes, has_command } in [
        Row { prefixes: &["192.0.2.9/24", "192.0.2.100/32"], has_command: true },
        Row { prefixes: &["192.0.2.9/24", "192.0.2.100/24"], has_command: false },
        Row { prefixes: &["fd00::9/64", "192.0.2.100/32"], has_command: false },
    ] {
        let facts = with_prefixes(prefixes, &json!({}));
        assert_eq!(names(&facts), "Warning AddressOnInterface");
        assert_eq!(examine(&facts).json().to_string().contains("ip address delete"), has_command, "{prefixes:?}");
    }

    let requested = json!({"Service web": null, "Service far": {"spec": {"loadBalancerIP": "192.0.2.100"}}});
    let text = examine(&with_prefixes(&["192.0.2.9/24", "192.0.2.100/32"], &requested)).json().to_string();
    assert!(text.contains("AddressOnInterface") && !text.contains("ip address delete"), "{text}");
}

#[test]
fn address_that_a_node_has_on_purpose_is_no_leftover() {
    for more in [
        json!({"Eip lan": {"spec": {"address": "192.0.2.100", "allowNodeAddresses": true}}}),
        json!({"Eip lan": {"spec": {"protocol": "bgp", "bgp": {"enabled": false}}}}),
        json!({"Node n1": {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.100"}]}}}),
        json!({"Service web": null, "Service far": {"spec": {"loadBalancerIP": "192.0.2.9"}}}),
    ] {
        let found = names(&with_prefixes(&["192.0.2.9/24", "192.0.2.100/32"], &more));
        assert!(!found.contains("AddressOnInterface"), "{more}");
    }
    assert_rows([(json!({"Speaker n1": {"status": {"otherAddresses": ["192.0.2.100"]}}}), "")]);
}

#[test]
fn port_that_no_slice_lists_is_a_warning_if_pods_are_ready() {
    let (tcp, udp) = (json!({"name": "web", "port": 443}), json!({"name": "quic", "port": 443, "protocol": "UDP"}));
    for (ports, mut endpoint, want) in [
        (json!([tcp, udp]), json!({}), ""),
        (json!([tcp]), json!({}), "Warning PortWithoutEndpoints"),
        (json!(null), json!({}), "Warning PortWithoutEndpoints"),
        (json!([tcp]), json!({"conditions": {"ready": false}}), ""),
        (json!([tcp]), json!({"hints": {"forZones": [{"name": "a"}]}}), ""),
    ] {
        endpoint["addresses"] = json!(["10.244.0.2"]);
        let metadata = json!({"namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}});
        let object = json!({"metadata": metadata, "addressType": "IPv4", "ports": ports, "endpoints": [endpoint]});
        let slice = translate::endpoint_slice(&typed(&object)).unwrap();

        let mut facts = facts(&json!({"Service web": {"spec": {"ports": [tcp, udp]}}}));
        facts.snapshot.endpoints.insert(slice.service.clone(), Arc::new(translate::merge([&slice].into_iter())));
        assert_eq!(names(&facts), want, "{object}");
    }
}

#[test]
fn on_link_route_is_a_subnet_of_the_nodes_and_a_pod_subnet_is_not() {
    for on_link in [json!(["fd00::1/64"]), json!([])] {
        let eth1 = json!({"name": "eth1", "up": true, "prefixes": ["fd00::1/128"], "onLinkPrefixes": on_link});
        let pods = json!({"name": "cni0", "up": true, "prefixes": ["fd00:244::1/64", "fd00:244::2/64"]});
        let interfaces = json!([healthy()["Speaker n1"]["status"]["interfaces"][0], eth1, pods]);
        let facts = facts(&json!({"Eip lan": {"spec": {"address": "fd00::100/126"}}, "Service web": null,
                                  "Speaker n1": {"status": {"interfaces": interfaces}}}));

        let text = examine(&facts).text().to_string();

        assert_eq!(text.contains("AddressOutsideSubnet"), on_link == json!([]), "{text}");
        assert!(!text.contains("fd00:244:"), "{text}");
    }
}
