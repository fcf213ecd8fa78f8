//! Findings about Services.

use super::*;

#[test]
fn problems_of_services_are_found() {
    let unowned = |status: Value| json!({"Speaker n2": {"status": {"layer2": null}}, "Speaker n1": {"status": status}});
    let withheld = |reason: &str| json!({"withheld": [{"vip": "192.0.2.100", "reason": reason, "message": "m"}]});
    let allows = |ranges: Vec<&str>| json!({"Service web": {"spec": {"loadBalancerSourceRanges": ranges}}});
    let opts_in = |value: &str| {
        let annotations =
            json!({"lb.kubesphere.io/v1alpha1": value, "eip.openelb.kubesphere.io/v1alpha1": "no address"});
        json!({"Service web": {"metadata": {"annotations": annotations}, "status": null}})
    };

    assert_rows([
        (json!({"Service web": {"status": null}}), "Error StatusNotWritten"),
        (
            json!({"Service web": {"status": null, "spec": {"loadBalancerIP": "192.0.2.9"}}}),
            "Error RequestedAddressNotInEip",
        ),
        (unowned(withheld("NoEndpoints")), "Error NoEndpoints"),
        (unowned(withheld("OfALaterVersion")), "Error OfALaterVersion"),
        (unowned(withheld("NodeDrained")), "Error NotAnnounced"),
        (json!({"Speaker n1": {"status": withheld("NoArpReply")}}), "Error NoArpReply"),
        (unowned(json!({"layer2": {"moreOwned": "eth0 192.0.2.100=1"}, "bgp": {"moreAdvertised": "::1-ffff::"}})), ""),
        (unowned(json!({"layer2": {"ownedCount": 5000}})), "Warning StatusTruncated"),
        // The conditions on the Service do not count, because they may be old.
        (with_conditions("Service web", &[assigned("False", "NoFreeAddress"), announced("False", "NoEndpoints")]), ""),
        (json!({"Service other": {"spec": {"externalIPs": ["192.0.2.100"]}}}), "Error ExternalIpConflict"),
        (allows(vec!["fd00::/64"]), "Warning SourceRangesIncomplete"),
        (
            json!({"Service web": {"status": null, "metadata": {"annotations": null}, "spec": {"loadBalancerSourceRanges": ["fd00::/64"]}}}),
            "Error SourceRangesIncomplete",
        ),
        (allows([vec!["fd00::/64"; 200], vec!["10.0.0.0/8"]].concat()), ""),
        (
            json!({"Service web": {"spec": {"loadBalancerSourceRanges": ["10.0.0.0/8"], "ports": [{"port": 80, "nodePort": 30080}]}}}),
            "Warning NodePortsBypassAllowlist",
        ),
        (opts_in("ironlb"), "Error InvalidField"),
        (opts_in("IronLB"), "Error NotServed"),
        (opts_in("another"), "Warning ServiceIgnored"),
        (json!({"Service far": {"spec": {"sessionAffinity": "ClientIP"}}}), "Warning AffinityBehindEcmp"),
        (json!({"Service web": {"spec": {"sessionAffinity": "ClientIP"}}}), ""),
    ]);
}

#[tokio::test]
async fn address_that_waits_for_an_edit_of_an_eip_is_no_problem() {
    let pending = || facts(&json!({"Service web": {"status": null}}));
    let mut without_leader = pending();
    without_leader.installation.leader = None;

    // The times are in seconds: when the controller writes the address, and how long `doctor` waits.
    for (first, written_at, waits, is_reported) in [
        (facts(&json!({})), 0, 0, false),
        (pending(), 2, 3, false),
        (pending(), 10, 11, false),
        (pending(), 60, 11, true),
        (without_leader, 60, 0, true),
    ] {
        let waited = std::cell::Cell::new(0);
        let read = async |pause: Duration| {
            waited.set(waited.get() + pause.as_secs());
            if waited.get() > written_at { facts(&json!({})) } else { pending() }
        };

        let found = names(&after_eip_wait(first, read).await);

        assert_eq!((waited.get(), found.contains("StatusNotWritten")), (waits, is_reported), "{written_at}");
    }
}

#[test]
fn cause_is_named_if_the_objects_have_it() {
    let text = |facts: &ClusterFacts| examine(facts).text().to_string();
    let mut refused = facts(&json!({"Service web": {"status": null}}));
    refused
        .installation
        .refusals
        .insert(ObjectRef::Service(ServiceId::new("shop", "web")), "policy freeze denied it".to_owned());
    assert_eq!(names(&refused), "Error StatusNotWritten");
    assert!(
        text(&refused).contains("Service shop/web: policy freeze denied it\n"),
        "only the leader knows the address"
    );

    let mut refused = facts(&with_conditions("BgpPeer leaf", &[]));
    refused.installation.refusals.insert(ObjectRef::BgpPeer("leaf".to_owned()), "webhook".to_owned());
    assert!(text(&refused).contains("BgpPeer leaf: webhook"));

    let expired = json!({"status": {"ready": false, "expiredTime": "2026-01-02T03:04:05Z"}});
    assert!(text(&facts(&json!({"Speaker n1": expired}))).contains("still receive its hellos"));
    assert!(text(&facts(&json!({"Speaker n1": expired, "Speaker n2": expired}))).contains("its report has expired"));

    let ended = |at: &str| {
        let session = json!({"peer": "leaf", "state": "ESTABLISHED", "gracefulRestart": true, "bfd": {"state": "Up"},
                             "lastEnd": "hold timer expired", "lastEndTime": at});
        facts(&json!({"Speaker n1": {"status": {"bgp": {"sessions": [session]}}}}))
    };
    assert!(text(&ended("2026-01-02T03:00:00Z")).contains("hold timer expired"));
    assert_eq!(names(&ended("2026-01-02T02:00:00Z")), "");
}

#[test]
fn stuck_service_that_ironlb_does_not_serve_is_a_warning() {
    for (class, address, advice) in [
        (None, None, Some("serviceSelection")),
        (Some("example.org/gateway"), None, Some("loadBalancerClass")),
        (Some("example.org/gateway"), Some("192.0.2.101"), Some("loadBalancerClass")),
        (Some("tailscale"), None, Some("Tailscale operator")),
        (Some("example.org/lb"), Some("203.0.113.1"), None),
    ] {
        let ingress = address.map(|address| json!([{"ip": address}]));
        let other = json!({"spec": {"type": "LoadBalancer", "loadBalancerClass": class}, "status": {"loadBalancer": {"ingress": ingress}}});
        let mut facts = facts(&json!({"Service other": other}));
        facts.snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
        assert_eq!(names(&facts), if advice.is_some() { "Warning ServiceIgnored" } else { "" }, "{other}");
        assert!(examine(&facts).text().to_string().contains(advice.unwrap_or_default()), "{other}");
    }
}

#[test]
fn finalizer_is_a_finding_only_while_it_blocks_a_deletion() {
    for (deleted, want) in [(None, ""), (Some("2026-01-02T03:00:00Z"), "Warning DeletionBlocked")] {
        let mut facts = facts(&json!({"Service web": {"metadata": {"deletionTimestamp": deleted}}}));
        let details =
            ServiceDetails { finalizers: vec!["example.org/cleanup".to_owned()], ..ServiceDetails::default() };
        facts.installation.services.insert(ServiceId::new("shop", "web"), Arc::new(details));
        assert_eq!(names(&facts), want);
    }
}

#[test]
fn service_that_the_leader_finds_no_free_address_for_shows_that_unless_a_write_was_refused() {
    let status = json!({"loadBalancer": null, "conditions": [assigned("False", "NoFreeAddress")]});
    let mut facts = facts(&json!({"Service web": {"status": status}}));
    assert_eq!(names(&facts), "Error NoFreeAddress");

    facts.installation.refusals.insert(ObjectRef::Service(ServiceId::new("shop", "web")), "denied".to_owned());
    assert_eq!(names(&facts), "Error StatusNotWritten");
}
