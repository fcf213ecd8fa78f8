//! The output for objects as the API server has them.

use std::sync::Arc;

use ironlb_model::{Controller, OtherLoadBalancer, Product, Settings};
use ironlb_translate as translate;
use serde_json::{Value, json};

use super::*;

fn running(ready: i32) -> Running {
    let deployment = "ironlb-system/ironlb-controller".to_owned();
    Running {
        settings: Settings::default(),
        source: String::new(),
        controller: Some(Controller { deployment, arguments: Vec::new(), wanted: 2, ready }),
        missing: None,
    }
}

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    let since = "2026-01-02T03:04:05Z";
    json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": since})
}

fn with_service(snapshot: &mut Snapshot, name: &str, requested: &str, is_held: bool) {
    let object = json!({
        "metadata": {"namespace": "shop", "name": name},
        "spec": {"type": "LoadBalancer", "loadBalancerClass": "ironlb.io/ironlb", "loadBalancerIP": requested, "ports": [{"port": 80}]},
        "status": {"loadBalancer": {"ingress": is_held.then(|| [json!({"ip": requested})])}},
    });
    let (service, _) = translate::service(&serde_json::from_value(object).unwrap());
    snapshot.services.insert(service.id.clone(), Arc::new(service));
}

fn with_eip(snapshot: &mut Snapshot, name: &str, usage: u8, conditions: &[Value]) {
    let address = match name {
        "good" => "10.0.0.0/30,fd00::/112".to_owned(),
        _ => format!("10.0.{}.0/30", snapshot.eips.len() + 1),
    };
    let object = json!({
        "metadata": {"name": name}, "spec": {"address": address, "protocol": "layer2"},
        "status": {"usage": usage, "poolSize": 4, "conditions": conditions},
    });
    let (eip, _) = translate::eip(&serde_json::from_value(object).unwrap());
    snapshot.eips.insert(eip.name.clone(), Arc::new(eip));
}

fn with_node(snapshot: &mut Snapshot, name: &str, ready: &str, speaker: Option<Value>) {
    let object = json!({"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": ready}]}});
    let (node, _) = translate::node(&serde_json::from_value(object).unwrap());
    snapshot.nodes.insert(node.name.clone(), Arc::new(node));
    if let Some(status) = speaker {
        let object = json!({"metadata": {"name": name}, "spec": {}, "status": status});
        let (report, _) = translate::speaker(&serde_json::from_value(object).unwrap());
        snapshot.speakers.insert(report.node.clone(), Arc::new(report));
    }
}

fn led_by(holder: &str, renewed_ago: Option<u64>) -> Leader {
    let renewed_ago = renewed_ago.map(Duration::from_secs);
    Leader { holder: holder.to_owned(), lasts: Duration::from_secs(15), renewed_ago, clock_offset: 0 }
}

#[test]
fn the_age_of_the_lease_decides_whether_its_holder_leads() {
    let shown = |ago| {
        describe_controller(&Snapshot::default(), &running(2), Some(&led_by("abc", ago)), &[])[0].1.clone() + "\n"
    };
    for (ago, says) in [
        (None, "; abc is the leader\n"),
        (Some(3), "; abc is the leader, and renewed its Lease 3 s ago\n"),
        (
            Some(900),
            "; there is no leader, so no addresses are allocated: abc last renewed its Lease 900 s ago (lease duration: 15 s)\n",
        ),
    ] {
        assert!(shown(ago).ends_with(says), "{}", shown(ago));
    }
}

/// An interface on the LAN of all nodes, on which the speaker hears these nodes.
fn lan(heard: usize, missing: &[&str]) -> Value {
    json!([{"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hellos": {"heardCount": heard, "missing": missing}}])
}

/// Nearly everything has a problem.
fn with_problems() -> Snapshot {
    let mut cluster = Snapshot::default();
    let owns = |vip: &str| json!({"owned": [{"vip": vip, "interface": "eth1"}]});
    let heard = json!([{"vip": "10.0.0.1", "mac": "02:00:00:00:00:ee", "lastSeen": "2026-01-02T03:04:05Z"}]);
    with_node(
        &mut cluster,
        "n1",
        "True",
        Some(json!({"ready": true, "interfaces": lan(1, &["n5"]), "layer2": owns("10.0.0.0"), "conflicts": heard,
                    "withheld": [{"vip": "10.0.0.1", "reason": "NoEndpoints", "message": "no endpoint can take a connection"}]})),
    );
    with_node(&mut cluster, "n4", "True", Some(json!({"ready": true, "interfaces": lan(2, &[])})));
    with_node(&mut cluster, "n5", "True", Some(json!({"ready": true, "interfaces": lan(1, &["n1"])})));
    with_node(&mut cluster, "n2", "False", Some(json!({"ready": false})));
    with_node(&mut cluster, "n3", "True", None);
    with_node(&mut cluster, "n6", "True", Some(json!({"ready": false, "layer2": owns("10.0.0.2")})));
    let free = condition("EipExhausted", "False", "Ready", "");
    with_eip(&mut cluster, "good", 3, &[condition("Ready", "True", "Ready", ""), free.clone()]);
    let claimed = condition("AddressConflict", "True", "AddressConflict", "");
    with_eip(&mut cluster, "claimed", 1, &[condition("Ready", "True", "Ready", ""), free.clone(), claimed]);
    with_eip(&mut cluster, "bad", 0, &[condition("Ready", "False", "InvalidField", ""), free]);
    with_eip(&mut cluster, "new", 0, &[]);
    with_service(&mut cluster, "fine", "10.0.0.0", true);
    with_service(&mut cluster, "silent", "10.0.0.1", true);
    with_service(&mut cluster, "expired", "10.0.0.2", true);
    with_service(&mut cluster, "new", "10.0.0.3", false);
    with_service(&mut cluster, "outside", "10.9.9.9", false);
    cluster.late_openelb = vec!["Deployment openelb-system/openelb-controller".to_owned()];
    cluster.other_load_balancers = [
        (Product::MetalLb, "DaemonSet metallb-system/speaker", true),
        (Product::KubeVip, "DaemonSet kube-system/kube-vip-ds", false),
    ]
    .map(|(product, object, serves_classless)| OtherLoadBalancer {
        product,
        object: object.to_owned(),
        serves_classless,
    })
    .into();
    cluster
}

#[test]
fn text_output() {
    let leader = led_by("ironlb-controller-abc", Some(2));
    insta::assert_snapshot!(render(&with_problems(), &running(2), Some(&leader), &[], ServiceLists::Shown).to_string());
}

#[test]
fn json_output() {
    let leader = led_by("ironlb-controller-abc", Some(2));
    let page = json::render(&with_problems(), &running(2), Some(&leader), &[]);
    insta::assert_snapshot!(serde_json::to_string_pretty(&page).unwrap());
}

#[test]
fn parts_that_may_not_be_read_are_null_in_json() {
    let missing =
        |part| Missing { part, error: "refused (403): no".to_owned(), is_forbidden: true, is_not_found: false };
    let all = [Part::Services, Part::Eips, Part::Speakers, Part::Leader].map(missing);
    let page = json::render(&Snapshot::default(), &running(2), None, &all);
    for part in ["services", "eips", "speakers"] {
        assert!(page[part].is_null(), "{part}: {page}");
    }
    assert!(page["controller"]["lease"].is_null() && page["leftOut"][0]["forbidden"] == true, "{page}");
}

#[test]
fn long_lists_are_cut_and_counted() {
    let mut cluster = Snapshot::default();
    for n in 0..MAX_LISTED + 7 {
        with_service(&mut cluster, &format!("s{n:02}"), "10.9.9.9", false);
    }
    let text = render(&cluster, &running(1), None, &[], ServiceLists::Shown).to_string();
    assert!(text.contains("0 of 27 have all their addresses") && text.contains("  and 7 more; "), "{text}");
    assert!(text.contains("1 of 2 replicas ready; there is no leader, so no addresses are allocated"), "{text}");
}

#[test]
fn parts_that_may_not_be_read_are_left_out() {
    let missing =
        |part| Missing { part, error: "refused (403): no".to_owned(), is_forbidden: true, is_not_found: false };
    let all = [Part::Services, Part::Eips, Part::Speakers, Part::Leader].map(missing);
    let text = render(&Snapshot::default(), &running(2), None, &all, ServiceLists::Shown).to_string();
    assert!(text.contains("the leader is unknown"), "{text}");
    assert!(["Speakers\n", "Eips\n", "Services that"].iter().all(|heading| !text.contains(heading)), "{text}");
    assert!(text.contains("you do not have permission to list services in all namespaces"), "{text}");
    let absent = Running { controller: None, ..running(0) };
    assert!(
        render(&Snapshot::default(), &absent, None, &[], ServiceLists::Shown)
            .to_string()
            .contains("there is no Deployment ironlb-controller")
    );
}

#[test]
fn many_healthy_nodes_get_one_line() {
    let mut cluster = Snapshot::default();
    let healthy = json!({"ready": true, "interfaces": lan(499, &["deaf"]), "layer2": {"ownedCount": 2}});
    for number in 0..500 {
        with_node(&mut cluster, &format!("edge-{number}"), "True", Some(healthy.clone()));
        with_node(&mut cluster, &format!("worker-{number}"), "True", None);
    }
    with_node(&mut cluster, "dead", "False", Some(json!({"ready": false})));
    with_node(&mut cluster, "deaf", "True", Some(json!({"ready": true, "interfaces": lan(0, &["edge-0"])})));

    let lines: Vec<String> = describe_speakers(&cluster, true).into_iter().map(|(_, line)| line).collect();
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn ready_speaker_that_the_others_do_not_hear_is_marked() {
    let rows: [(&[&[&str]], &[&str]); 4] = [
        (&[&[], &[], &[]], &[]),
        (&[&["n2"], &["n2"], &[]], &["n2"]),
        // The last reports of two dead nodes still hear each other.
        (&[&["n2", "n3"], &["n2", "n3"], &[], &[]], &["n2", "n3"]),
        // One node receives nothing.
        (&[&["n1", "n2"], &[], &[]], &[]),
    ];

    for (missing, want) in rows {
        let mut cluster = Snapshot::default();
        for (number, missing) in missing.iter().enumerate() {
            let status = json!({"ready": true, "interfaces": lan(1, missing)});
            with_node(&mut cluster, &format!("n{number}"), "True", Some(status));
        }

        let lines = describe_speakers(&cluster, true);

        let marked = lines.iter().filter(|(_, line)| line.contains("ready, but not heard by 2 nodes"));
        let marked: Vec<&str> = marked.filter_map(|(_, line)| line.split_whitespace().next()).collect();
        assert_eq!(marked, want, "{lines:?}");
        assert_eq!(lines.iter().filter(|(_, line)| line.contains("not heard")).count(), want.len(), "{lines:?}");
    }
}
