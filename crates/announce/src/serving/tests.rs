use std::assert_matches;
use std::collections::BTreeSet;

use ironlb_model::TrafficPolicy::{Cluster, Local};
use ironlb_model::{OptIn, Port, Selector, Service, ServiceId, Timestamp, TrafficPolicy, Transport, WallTime};

use crate::decide::decide;
use crate::site::{edit_eip, edit_node, endpoints, interfaces, node_name, put_service, service, site, vip};
use crate::{LocalView, Memory, Snapshot};

/// A Service as `namespace/name`, its traffic policy, and the nodes with its pods.
type Holder = (&'static str, TrafficPolicy, &'static [u32]);

/// Adds Services with OpenELB's annotations that share one vip. The first one is the oldest.
pub(crate) fn sharing(mut site: Snapshot, holders: &[Holder]) -> Snapshot {
    for ((id, policy, nodes), number) in holders.iter().zip(1..) {
        let id = ServiceId::parse(id).unwrap();
        let service = Service {
            id: id.clone(),
            created: WallTime(number.into()),
            opt_in: if id.name == "without-consent" { OptIn::Ours } else { OptIn::OpenElb },
            ports: [Port { transport: Transport::Tcp, number }].into(),
            traffic_policy: *policy,
            ..service("", &[vip(0)])
        };
        put_service(&mut site, service.trimmed().unwrap());
        site.endpoints.insert(id, std::sync::Arc::new(endpoints(nodes).into()));
    }
    site
}

struct Outcome {
    owners: Vec<u32>,
    /// Each Service that is reported as not served, with its message.
    unserved: Vec<(String, String)>,
}

/// What the first `alive` nodes decide after node 0 has had the vip.
fn outcome(site: &Snapshot, alive: u32) -> Outcome {
    let (mut owners, mut unserved) = (Vec::new(), Vec::new());
    for node in 0..alive {
        let view = LocalView {
            interfaces: interfaces(node),
            candidates: (0..alive).map(node_name).collect(),
            owners: [(vip(0), node_name(0))].into(),
            ..LocalView::new(node_name(node))
        };
        let decided = decide(site, &view, &Memory::default(), Timestamp::ZERO);
        owners.extend(decided.layer2.contains_key(&vip(0)).then_some(node));
        let reported = decided.report.withheld.into_iter();
        unserved.extend(reported.filter_map(|why| Some((why.service?.name.to_string(), why.message))));
    }
    Outcome { owners, unserved }
}

#[test]
fn each_service_narrows_the_nodes_unless_none_would_remain() {
    struct Row {
        what: &'static str,
        holders: &'static [Holder],
        alive: u32,
        owner: u32,
        unserved: &'static [&'static str],
    }
    let rows = [
        Row {
            what: "a common node",
            holders: &[("n/a", Local, &[0, 1, 2]), ("n/b", Local, &[2, 3])],
            alive: 4,
            owner: 2,
            unserved: &[],
        },
        Row {
            what: "with Cluster",
            holders: &[("n/a", Cluster, &[0]), ("n/b", Local, &[3])],
            alive: 4,
            owner: 3,
            unserved: &[],
        },
        Row {
            what: "no common node",
            holders: &[("n/a", Local, &[1]), ("n/b", Local, &[2])],
            alive: 4,
            owner: 1,
            unserved: &["b"],
        },
        Row {
            what: "a third one",
            holders: &[("n/a", Local, &[0, 1]), ("n/b", Local, &[2]), ("n/c", Local, &[1])],
            alive: 4,
            owner: 1,
            unserved: &["b"],
        },
        Row {
            what: "the common node is dead",
            holders: &[("n/a", Local, &[1, 3]), ("n/b", Local, &[2, 3])],
            alive: 3,
            owner: 1,
            unserved: &["b"],
        },
        Row {
            what: "the oldest has no pod",
            holders: &[("n/a", Local, &[]), ("n/b", Local, &[2])],
            alive: 4,
            owner: 2,
            unserved: &["a"],
        },
        Row {
            what: "another namespace",
            holders: &[("n/a", Local, &[0, 1]), ("m/b", Local, &[1])],
            alive: 4,
            owner: 0,
            unserved: &["b"],
        },
        Row {
            what: "only another namespace has pods",
            holders: &[("n/a", Local, &[]), ("m/b", Local, &[1])],
            alive: 4,
            owner: 1,
            unserved: &["a"],
        },
        Row {
            what: "no consent",
            holders: &[("n/a", Cluster, &[0]), ("n/without-consent", Local, &[1])],
            alive: 4,
            owner: 0,
            unserved: &["without-consent"],
        },
    ];

    for Row { what, holders, alive, owner, unserved } in rows {
        let found = outcome(&sharing(site(4, 0), holders), alive);

        let names: Vec<&str> = found.unserved.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(found.owners, [owner], "{what}");
        assert_eq!(names, unserved, "{what}");
    }
}

#[test]
fn a_common_node_that_may_not_announce_does_not_count() {
    let mut site = sharing(site(4, 0), &[("n/a", Local, &[1, 3]), ("n/b", Local, &[3])]);
    edit_node(&mut site, 1, |node| node.labels = [("edge", "yes")].into());
    edit_eip(&mut site, |eip| eip.node_selector = Some(Selector::labels([("edge".into(), "yes".into())].into())));
    assert_eq!(outcome(&site, 4).owners, [1]);
}

#[test]
fn a_node_of_the_oldest_service_claims_if_the_common_node_does_not() {
    use ironlb_model::Candidacy::{Candidate, LastResort};
    let site = sharing(site(3, 0), &[("n/a", Local, &[0, 1]), ("n/b", Local, &[0, 2])]);
    let candidacy = |node| {
        let candidates = (0..3).map(node_name).collect();
        let view = LocalView { interfaces: interfaces(node), candidates, ..LocalView::new(node_name(node)) };
        let decided = decide(&site, &view, &Memory::default(), Timestamp::ZERO);
        decided.candidacies.get(&vip(0)).map(|(_, candidacy)| *candidacy)
    };
    assert_eq!([0, 1, 2].map(candidacy), [Some(Candidate { rank: 0 }), Some(LastResort { rank: 2 }), None]);
}

#[test]
fn a_later_service_does_not_hold_the_oldest_on_a_bad_node() {
    use ironlb_model::LinkQuality::{Doubtful, Lossy};
    struct Row {
        what: &'static str,
        drained: &'static [u32],
        links: &'static [(u32, ironlb_model::LinkQuality)],
        elected: u32,
    }
    let rows = [
        Row { what: "no fault", drained: &[], links: &[], elected: 0 },
        Row { what: "drained", drained: &[0], links: &[], elected: 1 },
        Row { what: "both are drained", drained: &[0, 1], links: &[], elected: 0 },
        Row { what: "lossy", drained: &[], links: &[(0, Lossy)], elected: 1 },
        Row { what: "doubtful", drained: &[], links: &[(0, Doubtful)], elected: 0 },
        Row { what: "both are lossy", drained: &[], links: &[(0, Lossy), (1, Lossy)], elected: 0 },
        Row { what: "lossy, and the other is drained", drained: &[1], links: &[(0, Lossy)], elected: 0 },
    ];

    for Row { what, drained, links, elected } in rows {
        let mut site = sharing(site(3, 0), &[("n/a", Local, &[0, 1]), ("n/b", Local, &[0])]);
        for node in drained {
            edit_node(&mut site, *node, |node| node.drain = Some(ironlb_model::DrainCause::Annotation));
        }
        let view = LocalView {
            interfaces: interfaces(elected),
            candidates: (0..3).map(node_name).collect(),
            owners: [(vip(0), node_name(0))].into(),
            bad_links: [("eth0".into(), links.iter().map(|(node, link)| (node_name(*node), *link)).collect())].into(),
            ..LocalView::new(node_name(elected))
        };

        let decided = decide(&site, &view, &Memory::default(), Timestamp::ZERO);

        let is_later_down = decided.report.withheld.iter().any(|why| why.service == ServiceId::parse("n/b"));
        assert!(decided.layer2.contains_key(&vip(0)), "{what}");
        assert_eq!(is_later_down, elected == 1, "{what}");
    }
}

#[test]
fn the_message_names_only_the_services_of_the_same_namespace() {
    let site = sharing(site(4, 0), &[("n/a", Local, &[1]), ("n/b", Local, &[2]), ("m/c", Local, &[2])]);
    let reported = outcome(&site, 4).unserved;
    assert!(reported.iter().all(|(_, message)| message.contains("pod affinity")));
    let with_name: BTreeSet<_> =
        reported.iter().map(|(name, message)| (name.as_str(), message.contains("n/a"))).collect();
    assert_eq!(with_name, [("b", true), ("c", false)].into());
}

#[test]
fn the_reason_for_a_local_service_comes_from_the_node_with_its_pod() {
    let mut site = sharing(site(3, 0), &[("n/a", Local, &[2])]);
    edit_eip(&mut site, |eip| eip.interface = ironlb_model::InterfaceChoice::Named("eth0".into()));
    site.speakers.insert(node_name(2), crate::site::reports(2, &[("br0", true, &["10.0.0.3/8"])]).into());

    let mut reasons = Vec::new();
    for node in 0..3 {
        let candidates = (0..3).map(node_name).collect();
        let mut view = LocalView { interfaces: interfaces(node), candidates, ..LocalView::new(node_name(node)) };
        if node == 2 {
            view.interfaces.by_name.get_mut(&"eth0".into()).unwrap().controller = Some("br0".into());
        }
        let report = decide(&site, &view, &Memory::default(), Timestamp::ZERO).report;
        reasons.extend(report.withheld.into_iter().map(|why| (node, why.message)));
    }
    assert_matches!(&reasons[..], [(2, message)] if message.contains("port of a bridge"), "{reasons:?}");
}

#[test]
fn a_last_resort_claims_a_new_vip_only_if_the_common_node_may_not_know_it() {
    use ironlb_model::{Candidacy, ConflictDetection, Health};
    let mut site = sharing(site(2, 0), &[("n/a", Local, &[0, 1]), ("n/b", Local, &[0])]);
    edit_eip(&mut site, |eip| eip.conflict_detection = ConflictDetection::Enforce);
    for service in site.services.values_mut() {
        ironlb_testkit::mark_unannounced(std::sync::Arc::make_mut(service));
    }
    let candidates = [0, 1].map(node_name).into();
    let mut view = LocalView { interfaces: interfaces(1), candidates, ..LocalView::new(node_name(1)) };

    let decided = decide(&site, &view, &Memory::default(), Timestamp::ZERO);
    assert_eq!(decided.candidacies.get(&vip(0)), None, "node 0 probes the vip");

    view.unhealthy.insert(node_name(0), Health { stale_for: std::time::Duration::from_secs(20), ..Health::default() });
    let decided = decide(&site, &view, &Memory::default(), Timestamp::ZERO);
    assert_matches!(decided.candidacies[&vip(0)], (_, Candidacy::LastResort { .. }));
}
