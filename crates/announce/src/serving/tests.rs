use std::collections::BTreeSet;

use ironlb_model::{OptIn, Port, Selector, Service, ServiceId, Timestamp, TrafficPolicy, Transport, WallTime};

use crate::decide::decide;
use crate::site::{edit_eip, edit_node, endpoints, interfaces, node_name, put_service, service, site, vip};
use crate::{LocalView, Memory, Snapshot};

/// A Service as `namespace/name`, whether it is `Local`, and the nodes with its pods.
type Holder = (&'static str, bool, &'static [u32]);

/// Adds Services with OpenELB's annotations that share one vip. The first one is the oldest.
pub(crate) fn sharing(mut site: Snapshot, holders: &[Holder]) -> Snapshot {
    for ((id, is_local, nodes), number) in holders.iter().zip(1..) {
        let id = ServiceId::parse(id).unwrap();
        let service = Service {
            id: id.clone(),
            created: WallTime(number.into()),
            opt_in: if id.name == "without-consent" { OptIn::Ours } else { OptIn::OpenElb },
            ports: [Port { transport: Transport::Tcp, number }].into(),
            traffic_policy: if *is_local { TrafficPolicy::Local } else { TrafficPolicy::Cluster },
            ..service("", &[vip(0)])
        };
        put_service(&mut site, service.trimmed().unwrap());
        site.endpoints.insert(id, endpoints(nodes).into());
    }
    site
}

/// The owner after node 0 has had the vip, and each Service that is reported as not served, with its message.
fn outcome(site: &Snapshot, alive: u32) -> (Vec<u32>, Vec<(String, String)>) {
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
    (owners, unserved)
}

#[test]
fn each_service_narrows_the_nodes_unless_none_would_remain() {
    /// A name, the Services, the number of living nodes, the owner, and the Services that it does not serve.
    type Row = (&'static str, &'static [Holder], u32, u32, &'static [&'static str]);
    let rows: [Row; 9] = [
        ("a common node", &[("n/a", true, &[0, 1, 2]), ("n/b", true, &[2, 3])], 4, 2, &[]),
        ("with Cluster", &[("n/a", false, &[0]), ("n/b", true, &[3])], 4, 3, &[]),
        ("no common node", &[("n/a", true, &[1]), ("n/b", true, &[2])], 4, 1, &["b"]),
        ("a third one", &[("n/a", true, &[0, 1]), ("n/b", true, &[2]), ("n/c", true, &[1])], 4, 1, &["b"]),
        ("the common node is dead", &[("n/a", true, &[1, 3]), ("n/b", true, &[2, 3])], 3, 1, &["b"]),
        ("the oldest has no pod", &[("n/a", true, &[]), ("n/b", true, &[2])], 4, 2, &["a"]),
        ("another namespace", &[("n/a", true, &[0, 1]), ("m/b", true, &[1])], 4, 0, &["b"]),
        ("only another namespace has pods", &[("n/a", true, &[]), ("m/b", true, &[1])], 4, 1, &["a"]),
        ("no consent", &[("n/a", false, &[0]), ("n/without-consent", true, &[1])], 4, 0, &["without-consent"]),
    ];
    for (what, holders, alive, owner, unserved) in rows {
        let (owners, reported) = outcome(&sharing(site(4, 0), holders), alive);
        let names: Vec<&str> = reported.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!((owners, names), (vec![owner], unserved.to_vec()), "{what}");
    }
}

#[test]
fn a_common_node_that_may_not_announce_does_not_count() {
    let mut site = sharing(site(4, 0), &[("n/a", true, &[1, 3]), ("n/b", true, &[3])]);
    edit_node(&mut site, 1, |node| node.labels = [("edge", "yes")].into());
    edit_eip(&mut site, |eip| eip.node_selector = Some(Selector::labels([("edge".into(), "yes".into())].into())));
    assert_eq!(outcome(&site, 4).0, [1]);
}

#[test]
fn a_node_of_the_oldest_service_claims_if_the_common_node_does_not() {
    use ironlb_model::Candidacy::{Candidate, LastResort};
    let site = sharing(site(3, 0), &[("n/a", true, &[0, 1]), ("n/b", true, &[0, 2])]);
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
    /// A name, the drained nodes, the bad links, and the node that is elected after node 0 has had the vip.
    type Row = (&'static str, &'static [u32], &'static [(u32, ironlb_model::LinkQuality)], u32);
    let rows: [Row; 7] = [
        ("no fault", &[], &[], 0),
        ("drained", &[0], &[], 1),
        ("both are drained", &[0, 1], &[], 0),
        ("lossy", &[], &[(0, Lossy)], 1),
        ("doubtful", &[], &[(0, Doubtful)], 0),
        ("both are lossy", &[], &[(0, Lossy), (1, Lossy)], 0),
        ("lossy, and the other is drained", &[1], &[(0, Lossy)], 0),
    ];
    for (what, drained, links, expected) in rows {
        let mut site = sharing(site(3, 0), &[("n/a", true, &[0, 1]), ("n/b", true, &[0])]);
        for node in drained {
            edit_node(&mut site, *node, |node| node.drain = Some(ironlb_model::DrainCause::Annotation));
        }
        let view = LocalView {
            interfaces: interfaces(expected),
            candidates: (0..3).map(node_name).collect(),
            owners: [(vip(0), node_name(0))].into(),
            bad_links: [("eth0".into(), links.iter().map(|(node, link)| (node_name(*node), *link)).collect())].into(),
            ..LocalView::new(node_name(expected))
        };
        let decided = decide(&site, &view, &Memory::default(), Timestamp::ZERO);
        let is_later_down = decided.report.withheld.iter().any(|why| why.service == ServiceId::parse("n/b"));
        assert_eq!((decided.layer2.contains_key(&vip(0)), is_later_down), (true, expected == 1), "{what}");
    }
}

#[test]
fn the_message_names_only_the_services_of_the_same_namespace() {
    let site = sharing(site(4, 0), &[("n/a", true, &[1]), ("n/b", true, &[2]), ("m/c", true, &[2])]);
    let (_, reported) = outcome(&site, 4);
    assert!(reported.iter().all(|(_, message)| message.contains("pod affinity")));
    let with_name: BTreeSet<_> =
        reported.iter().map(|(name, message)| (name.as_str(), message.contains("n/a"))).collect();
    assert_eq!(with_name, [("b", true), ("c", false)].into());
}

#[test]
fn the_reason_for_a_local_service_comes_from_the_node_with_its_pod() {
    let mut site = sharing(site(3, 0), &[("n/a", true, &[2])]);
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
    assert!(matches!(&reasons[..], [(2, message)] if message.contains("port of a bridge")), "{reasons:?}");
}
