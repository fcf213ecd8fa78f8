//! The warning about an address that only one node can announce. Node n2 owns the address of Service `web`.

use super::*;

fn eip(spec: &Value) -> Value {
    json!({"Eip lan": {"spec": spec}})
}

/// The healthy cluster, in which the interface of n2 is `ens33`, and n1 has a second network.
fn mixed(patch: &Value) -> Value {
    let nic = |name, prefix| json!({"name": name, "up": true, "prefixes": [prefix]});
    let mut all = json!({
        "Node n2": {"metadata": {"labels": {"edge": "yes"}}},
        "Speaker n1": {"status": {"interfaces": [nic("eth0", "192.0.2.1/24"), nic("eth1", "198.51.100.1/24")]}},
        "Speaker n2": {"status": {"interfaces": [nic("ens33", "192.0.2.2/24")]}},
    });
    all.as_object_mut().unwrap().extend(patch.as_object().unwrap().clone());
    all
}

fn annotated(subnet: &str) -> Value {
    json!({"metadata": {"annotations": {"layer2.openelb.kubesphere.io/v1alpha1": subnet}}})
}

/// The message of `doctor`, which must be that of `explain`.
fn warning(patch: &Value) -> Option<String> {
    let facts = facts(&mixed(patch));
    let of_doctor = check_objects(&facts).into_iter().find(|one| one.reason == Reason::NoFailover);
    let of_doctor = of_doctor.map(|one| one.message);
    let explained = ironlb_diagnose::explain(&facts.snapshot, &ServiceId::new("shop", "web")).unwrap();
    assert_eq!(explained.vips[0].no_failover, of_doctor, "{patch}");
    of_doctor
}

#[test]
fn only_node_with_the_interface_gets_a_warning_whose_advice_ends_it() {
    struct Row {
        situation: Value,
        advice: &'static str,
        followed: Value,
    }

    let elsewhere = json!({"status": {"interfaces": [{"name": "eth0", "up": true, "prefixes": ["198.51.100.1/24"]}]}});
    let down = json!({"status": {"interfaces": [{"name": "ens33", "up": false}]}});
    for Row { mut situation, advice, followed } in [
        Row {
            situation: eip(&json!({"interface": "ens33"})),
            advice: "set spec.layer2.interfaces of Eip lan to [ens33, eth0]",
            followed: eip(&json!({"layer2": {"interfaces": ["ens33", "eth0"]}})),
        },
        Row {
            situation: json!({"Eip lan": {"spec": {"interface": "bond0"}}, "Node n2": annotated("192.0.2.2")}),
            advice: "to [bond0, eth0]",
            followed: eip(&json!({"layer2": {"interfaces": ["bond0", "eth0"]}})),
        },
        Row {
            situation: json!({"Node n1": annotated("198.51.100.0/24")}),
            advice: "of node n1 chooses another LAN, so correct it",
            followed: json!({"Node n1": annotated("192.0.2.0/24")}),
        },
        Row {
            situation: json!({"Eip lan": {"spec": {"interface": "ens33"}}, "Speaker n1": down}),
            advice: "interface ens33 of node n1 is down",
            followed: json!({"Speaker n1": {"status": {"interfaces": [{"name": "ens33", "up": true}]}}}),
        },
        Row {
            situation: json!({"Speaker n1": elsewhere}),
            advice: "no other node has an address in a subnet of its interface ens33",
            followed: json!({"Speaker n1": {"status": {"interfaces": healthy()["Speaker n1"]["status"]["interfaces"]}}}),
        },
    ] {
        let message = warning(&situation).unwrap_or_default();
        assert!(message.starts_with("only node n2 can answer") && message.contains(advice), "{message}");

        merge(&mut situation, &followed);
        assert_eq!(warning(&situation), None, "{advice}");
    }
}

#[test]
fn one_node_on_purpose_gets_no_warning() {
    for patch in [
        json!({}),
        json!({"Eip lan": {"spec": {"interface": "ens33"}}, "Node n1": null, "Speaker n1": null}),
        json!({"Eip lan": {"spec": {"interface": "ens33"}}, "Speaker n1": null}),
        eip(&json!({"interface": "ens33", "nodeSelector": {"matchLabels": {"edge": "yes"}}})),
        eip(&json!({"interface": "ens33", "protocol": "bgp"})),
        json!({"Service web": {"spec": {"externalTrafficPolicy": "Local"}}}),
    ] {
        assert_eq!(warning(&patch), None, "{patch}");
    }
}

#[test]
fn node_that_the_exclude_label_bars_cannot_take_over() {
    let mut patch = mixed(&eip(&json!({"interface": "ens33"})));
    patch["Node n3"] = healthy()["Node n1"].clone();
    patch["Node n3"]["metadata"] = json!({"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": ""}});
    patch["Speaker n3"] = patch["Speaker n2"].clone();

    for (setting, is_alone) in [("strict", true), ("lastResort", false)] {
        let mut facts = facts(&patch);
        facts.installation.daemon_set.as_mut().unwrap().arguments = vec![format!("--exclude-label={setting}")];

        assert_eq!(check_objects(&facts).iter().any(|one| one.reason == Reason::NoFailover), is_alone, "{setting}");
    }
}
