//! The findings if a part of the cluster cannot be read, or only slowly.

use super::*;

#[test]
fn a_part_that_cannot_be_read_is_neither_well_nor_a_problem() {
    type Clear = fn(&mut ClusterFacts);
    let rows: [(Part, Clear); 12] = [
        (Part::Services, |f| f.snapshot.services = Default::default()),
        (Part::Eips, |f| f.snapshot.eips.clear()),
        (Part::Namespaces, |f| f.snapshot.namespaces.clear()),
        (Part::Nodes, |f| f.snapshot.nodes.clear()),
        (Part::Speakers, |f| (f.snapshot.speakers, f.installation.speakers) = Default::default()),
        (Part::OtherLoadBalancers, |_| ()),
        (Part::Controller, |f| (f.installation.controller, f.installation.leader) = (None, None)),
        (Part::Leader, |f| f.installation.leader = None),
        (Part::BgpConfs, |f| f.snapshot.bgp_confs.clear()),
        (Part::BgpPeers, |f| f.snapshot.bgp_peers.clear()),
        (Part::SpeakerSet, |f| f.installation.daemon_set = None),
        (Part::Pods, |f| f.installation.pods.clear()),
    ];

    for (part, clear) in rows {
        let mut facts = facts(&json!({}));
        clear(&mut facts);
        facts.installation.missing.push(missing(part));

        let found = examine(&facts);

        assert_eq!(names(&facts).as_str(), "Unknown Forbidden", "{part:?}");
        assert_eq!(found.exit_code(), 3, "{part:?}");
        assert!(!found.text().to_string().contains("No errors found.") && found.json()["healthy"] == false, "{part:?}");
    }
}

#[test]
fn without_the_settings_only_a_service_that_shows_ironlb_is_judged() {
    let plain = json!({"metadata": {"annotations": null}, "status": null});
    let refused = json!({"metadata": {"annotations": null},
                         "status": {"loadBalancer": null, "conditions": [assigned("False", "NoMatchingEip")]}});
    for (web, want) in [
        (plain, "Unknown Forbidden"),
        (json!({"status": null}), "Error StatusNotWritten, Unknown Forbidden"),
        (refused, "Error StatusNotWritten, Unknown Forbidden"),
    ] {
        let mut facts = facts(&json!({"Service web": web}));

        facts.installation.controller = None;
        facts.installation.missing.push(missing(Part::Controller));

        assert_eq!(names(&facts), want, "{web}");
    }
}

#[test]
fn without_the_settings_another_load_balancer_is_no_error() {
    let mut facts = facts(&json!({"Service web": {"metadata": {"annotations": null}, "status": {"conditions": null}},
                                  "Service far": null}));
    let object = "DaemonSet kube-system/kube-vip".to_owned();
    let other = OtherLoadBalancer { product: Product::KubeVip, object, serves_classless: true };
    facts.snapshot.other_load_balancers.push(other);

    facts.installation.controller = None;
    facts.installation.missing.push(missing(Part::Controller));

    assert_eq!(examine(&facts).problems(), ["Forbidden"]);
}

#[tokio::test(start_paused = true)]
async fn reading_gets_a_notice_after_8_seconds_and_continues() {
    for seconds in [7, 9, 300] {
        let reading = async {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            "objects"
        };
        let mut is_notified = false;

        let result = notify_if_slow(reading, || is_notified = true).await;

        assert_eq!(is_notified, seconds > 8, "{seconds} s");
        assert_eq!(result, "objects", "{seconds} s");
    }
}
