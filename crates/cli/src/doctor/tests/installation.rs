//! Findings about the controller, the speakers and other load balancers.

use super::*;

#[test]
fn a_healthy_cluster_has_no_finding() {
    let found = examine(&facts(&json!({})));
    let text = found.text().to_string();
    assert!(
        text.starts_with("Connections from clients were not tested")
            && text.ends_with("\nNo errors found.\n")
            && found.exit_code() == 0,
        "{text}"
    );
}

#[test]
fn problems_of_the_installation_are_found() {
    type Change = fn(&mut ClusterFacts);
    fn set(facts: &mut ClusterFacts) -> &mut SpeakerSet {
        facts.installation.daemon_set.as_mut().unwrap()
    }
    fn pod(facts: &mut ClusterFacts) -> &mut PodState {
        Arc::make_mut(facts.installation.pods.get_mut("speaker-n1").unwrap())
    }
    fn metallb(facts: &mut ClusterFacts, serves_classless: bool) {
        let object = "DaemonSet metallb-system/speaker".to_owned();
        facts.snapshot.other_load_balancers.push(OtherLoadBalancer {
            product: Product::MetalLb,
            object,
            serves_classless,
        });
    }

    let rows: [(&str, Change, &str); 18] = [
        ("a clock is behind", |f| f.installation.leader.as_mut().unwrap().clock_offset = -120, "Warning ClockSkew"),
        ("no Deployment", |f| f.installation.controller = None, "Error ControllerNotReady"),
        (
            "scaled to zero",
            |f| f.installation.controller.iter_mut().for_each(|one| (one.wanted, one.ready) = (0, 0)),
            "Error ControllerNotReady",
        ),
        (
            "one replica is not ready",
            |f| f.installation.controller.as_mut().unwrap().ready = 1,
            "Error ControllerNotReady",
        ),
        ("no leader", |f| f.installation.leader = None, "Error ControllerNotReady"),
        (
            "expired Lease",
            |f| f.installation.leader.as_mut().unwrap().renewed_ago = Some(Duration::from_secs(16)),
            "Error ControllerNotReady",
        ),
        ("no DaemonSet", |f| f.installation.daemon_set = None, "Error PodNotReady"),
        ("no node selected", |f| set(f).wanted = 0, "Error PodNotReady"),
        ("a node has no pod", |f| set(f).scheduled = 1, "Error PodNotReady"),
        ("unfinished upgrade", |f| set(f).updated = 1, "Error PodNotReady"),
        ("image not pulled", |f| pod(f).trouble = Some("ImagePullBackOff".to_owned()), "Error PodNotReady"),
        ("out of memory", |f| pod(f).was_out_of_memory = true, "Warning OOMKilled"),
        (
            "OpenELB runs",
            |f| f.snapshot.openelb.push("Deployment".to_owned()),
            "Warning OpenElbRunning, Warning BgpSessionDown",
        ),
        ("OpenELB is back", |f| f.snapshot.late_openelb.push("Deployment".to_owned()), "Error OpenElbRunning"),
        ("MetalLB serves our Services", |f| metallb(f, true), "Error OtherLoadBalancer"),
        (
            "a pilot beside MetalLB",
            |f| {
                metallb(f, true);
                f.snapshot.services = Default::default();
                f.snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
            },
            "",
        ),
        ("MetalLB has a class", |f| metallb(f, false), ""),
        (
            "MetalLB without Services",
            |f| {
                metallb(f, true);
                f.snapshot.services = Default::default();
            },
            "Warning OtherLoadBalancerFound",
        ),
    ];

    for (name, change, want) in rows {
        let mut facts = facts(&json!({}));
        change(&mut facts);
        assert_eq!(names(&facts), want, "{name}");
    }

    let level = |level: &str| json!({"Namespace ironlb-system": {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}}});
    assert_rows([(level("baseline"), "Error PodSecurityViolation"), (level("privileged"), "")]);
}

#[test]
fn unreachable_api_server_is_one_finding_with_its_address() {
    let mut facts = facts(&json!({}));
    facts.installation.server = "https://10.96.0.1".to_owned();
    let timeout = |part| Missing { part, error: "timed out".to_owned(), is_forbidden: false, is_not_found: false };
    facts.installation.missing = [Part::Services, Part::Eips, Part::Nodes].map(timeout).into();
    let text = examine(&facts).text().to_string();
    assert!(
        text.contains("\n  API server https://10.96.0.1: timed out\n  Fix: ") && text.contains("NetworkPolicies"),
        "{text}"
    );
}

#[test]
fn the_only_advice_beside_service_lb_is_to_disable_it() {
    let mut traefik = service("192.0.2.1");
    traefik["status"]["conditions"] = json!([]);
    let mut facts = facts(&json!({"Service traefik": traefik, "Service web": {"status": null}}));
    let other = OtherLoadBalancer { product: Product::ServiceLb, object: "Node n1".to_owned(), serves_classless: true };
    facts.snapshot.other_load_balancers.push(other);
    let text = examine(&facts).text().to_string();
    assert_eq!(text.matches("--disable=servicelb").count(), 3, "{text}");
    assert!(!text.to_lowercase().contains("class") && !text.contains("patch"), "{text}");

    // Its addresses stay after it is disabled.
    facts.snapshot.other_load_balancers.clear();
    let text = examine(&facts).text().to_string();
    let (_, rest) =
        text.split_once("kubectl -n shop patch service traefik --subresource=status --patch '").expect(&text);
    let patch: Value = serde_json::from_str(rest.split_once('\'').unwrap().0).unwrap();
    assert_eq!(patch["status"], json!({"loadBalancer": {"ingress": null}}));
}

#[test]
fn missing_controller_points_to_the_image_of_the_hook() {
    let mut facts = facts(&json!({}));

    facts.installation.controller = None;

    let text = examine(&facts).text().to_string();
    assert!(text.contains("Job ironlb-crds and its image"), "{text}");
}
