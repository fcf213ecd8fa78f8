//! An Eip with several advertisements.

use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ROUTE_RESTRICTIONS};
use ironlb_model::{Advertisement, Condition, ConditionStatus, MatchOption, PrefixRange, Reason, RouteCondition};

use super::policies::{put_policy, rejecting};
use super::*;
use crate::site::ServiceWith;

fn entry(peer: &str, length: u8, community: u32) -> Advertisement {
    Advertisement {
        peers: Some([peer.to_owned()].into()),
        aggregation_v4: (length < 32).then_some(length),
        communities: [community].into(),
        ..Advertisement::default()
    }
}

fn site_with(services: u32, entries: &[Advertisement]) -> Snapshot {
    let mut site = bgp_site(3, services);
    edit_eip(&mut site, |eip| eip.routes.advertisements = entries.to_vec());
    site
}

fn decided(site: &Snapshot) -> Announcements {
    decide_for(site, &view(0, 3), &mut Memory::default(), at(100))
}

#[test]
fn every_entry_for_a_peer_applies() {
    use TrafficPolicy::{Cluster, Local};
    struct Row {
        policy: TrafficPolicy,
        entries: [Advertisement; 2],
        wanted: &'static str,
        aggregates: usize,
    }
    let rows = [
        Row {
            policy: Cluster,
            entries: [entry("leaf1", 32, 1), entry("leaf1", 24, 2)],
            wanted: "/24 {2}, /32 {1}",
            aggregates: 1,
        },
        Row {
            policy: Cluster,
            entries: [entry("leaf1", 25, 1), entry("leaf1", 24, 2)],
            wanted: "/24 {2}, /25 {1}",
            aggregates: 2,
        },
        Row {
            policy: Cluster,
            entries: [entry("leaf1", 24, 1), entry("leaf1", 24, 2)],
            wanted: "/24 {1, 2}",
            aggregates: 1,
        },
        Row {
            policy: Cluster,
            entries: [entry("other", 32, 1), entry("leaf1", 24, 2)],
            wanted: "/24 {2}",
            aggregates: 1,
        },
        Row {
            policy: Cluster,
            entries: [entry("leaf1", 32, 1), entry("other", 24, 2)],
            wanted: "/32 {1}",
            aggregates: 0,
        },
        Row {
            policy: Local,
            entries: [entry("leaf1", 32, 1), entry("leaf1", 24, 2)],
            wanted: "/24 {2}, /32 {1}",
            aggregates: 1,
        },
        Row {
            policy: Local,
            entries: [entry("other", 32, 1), entry("leaf1", 24, 2)],
            wanted: "/32 {2}",
            aggregates: 0,
        },
        Row {
            policy: Local,
            entries: [entry("leaf1", 25, 1), entry("leaf1", 24, 2)],
            wanted: "/32 {1, 2}",
            aggregates: 0,
        },
    ];

    for Row { policy, entries, wanted, aggregates } in rows {
        let mut site = site_with(1, &entries);
        edit_service(&mut site, "s0", |service| service.traffic_policy = policy);

        let routes = routes_for_leaf(&site);
        let shown: Vec<_> = routes.iter().map(|(prefix, route)| format!("{prefix} {:?}", route.communities)).collect();

        assert_eq!(shown.join(", ").replace("10.0.0.0", ""), wanted, "{policy:?} {entries:?}");
        assert_eq!(decided(&site).bgp.aggregates().len(), aggregates, "{policy:?} {entries:?}");
    }
}

#[test]
fn the_first_entry_that_sets_a_number_wins() {
    let numbered = |n: u8| Advertisement {
        local_pref: Some(n.into()),
        med: Some(n.into()),
        prepend: Some(n),
        large_communities: [[n.into(); 3]].into(),
        ..Advertisement::default()
    };
    for first in [0, 2] {
        let site = site_with(1, &[Advertisement::default(), numbered(first), numbered(1)]);
        let (_, route) = routes_for_leaf(&site).remove(0);
        assert_eq!(route.local_pref, Some(u32::from(first)));
        assert_eq!(route.med, Some(u32::from(first)));
        assert_eq!(route.as_path.len(), usize::from(first));
        assert_eq!(route.large_communities.len(), 2);
    }
}

#[test]
fn only_a_host_route_has_a_weight() {
    let mut site = site_with(1, &[entry("leaf1", 24, 1), entry("leaf1", 32, 2)]);
    edit_eip(&mut site, |eip| eip.routes.weighted = true);
    edit_service(&mut site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
    put_endpoints(&mut site, "s0", &[0]);
    let weights: Vec<_> = routes_for_leaf(&site).iter().map(|(_, route)| route.link_bandwidth).collect();
    assert_eq!(weights, [None, Some(125_000)]);
}

#[test]
fn a_path_to_another_node_does_not_have_the_weight_of_this_node() {
    let mut site = bgp_site(3, 1);
    edit_eip(&mut site, |eip| eip.routes.weighted = true);
    edit_service(&mut site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
    put_endpoints(&mut site, "s0", &[0, 0, 1]);
    edit_node(&mut site, 0, |node| node.labels = [("edge", "yes")].into());
    let node_selector = Some(Selector::labels([("edge".to_owned(), "yes".to_owned())].into()));
    let families = [(IpFamily::V4, FamilySettings { add_path_send: 2, ..FamilySettings::default() })].into();
    put_peer(&mut site, "leaf1", Peering { node_selector, families, ..peering("192.0.2.254", 65001) });

    let weights: Vec<_> = routes_for_leaf(&site).iter().map(|(_, route)| route.link_bandwidth).collect();

    assert_eq!(weights, [Some(250_000), None]);
}

#[test]
fn an_aggregate_follows_its_least_lowered_vip() {
    let site = site_with(2, &[entry("leaf1", 24, 1), entry("leaf1", 32, 2)]);
    struct Row {
        replaced: [bool; 2],
        is_drained: bool,
        prepends: [usize; 3],
    }
    let rows = [
        Row { replaced: [true, false], is_drained: false, prepends: [0, 6, 0] },
        Row { replaced: [false, true], is_drained: false, prepends: [0, 0, 6] },
        Row { replaced: [true, false], is_drained: true, prepends: [3, 6, 3] },
        Row { replaced: [true, true], is_drained: false, prepends: [6, 6, 6] },
    ];

    for Row { replaced, is_drained, prepends } in rows {
        let mut plan = decided(&site).bgp;
        for (route, is_pod_replaced) in plan.vips.values_mut().map(Arc::make_mut).zip(replaced) {
            (route.is_local, route.is_drained, route.is_pod_replaced) = (true, is_drained, is_pod_replaced);
        }

        let routes = plan.routes("leaf1", None, &site.nodes, &node_name(0));
        assert_eq!(routes.values().map(|route| route.as_path.len()).collect::<Vec<_>>(), prepends);
    }
}

/// An Eip with a /24 beside host routes, and a policy that rejects the prefixes of these lengths.
fn site_rejecting(least: u8, most: u8) -> Snapshot {
    let mut site = site_with(1, &[entry("leaf1", 24, 1), entry("leaf1", 32, 2)]);
    let range = PrefixRange { prefix: "10.0.0.0/8".parse().unwrap(), least, most };
    let export = rejecting(RouteCondition::Prefix(MatchOption::Any, vec![range]));
    put_policy(&mut site, Policy { import: Chain::default(), export });
    site
}

#[test]
fn a_vip_is_advertised_if_the_policy_accepts_one_of_its_prefixes() {
    struct Row {
        least: u8,
        most: u8,
        advertised: u64,
    }
    let rows = [
        Row { least: 24, most: 24, advertised: 1 },
        Row { least: 32, most: 32, advertised: 1 },
        Row { least: 24, most: 32, advertised: 0 },
    ];

    for Row { least, most, advertised } in rows {
        let site = site_rejecting(least, most);

        assert_eq!(decided(&site).report.bgp.advertised_count, advertised, "/{least} to /{most} rejected");
    }
}

#[test]
fn a_local_vip_is_advertised_if_the_policy_accepts_its_host_route() {
    let mut site = site_rejecting(24, 24);
    edit_service(&mut site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);

    assert_eq!(decided(&site).report.bgp.advertised_count, 1);
}

#[test]
fn a_rejected_host_route_of_a_local_service_is_reported_and_its_aggregate_stays() {
    let mut site = site_rejecting(32, 32);
    edit_service(&mut site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);

    let report = decided(&site).report;

    assert_eq!(report.bgp.advertised_count, 0);
    assert_eq!(report.withheld[0].reason.as_str(), "RejectedByPolicy");
    assert_eq!(routes_for_leaf(&site)[0].0.to_string(), "10.0.0.0/24");
}

/// A site without Eips. Its Service shows these restrictions, and has a second problem.
fn site_after_deletion(restrictions: &str) -> Snapshot {
    let address = ip("203.0.113.7");
    let shown = |kind: &str, reason: Reason| Condition {
        kind: kind.into(),
        status: ConditionStatus::True,
        reason: reason.name().into(),
        message: format!("{address} {restrictions}"),
    };
    let mut service = service("s0", &[address]);
    service.set_conditions(vec![
        shown(ADDRESS_ASSIGNED, Reason::EipNotFound),
        shown(ROUTE_RESTRICTIONS, Reason::AddressNotInEip),
    ]);

    let mut site = bgp_site(3, 1);
    site.eips.clear();
    put_service(&mut site, service.trimmed().unwrap());
    site
}

#[test]
fn a_new_speaker_keeps_the_communities_of_a_deleted_eip() {
    let routes = routes_for_leaf(&site_after_deletion("peers=leaf1 communities=0:7"));

    assert_eq!(routes[0].1.communities, [7].into());
}

#[test]
fn a_new_speaker_sends_the_route_of_a_deleted_eip_to_no_further_peer() {
    assert!(routes_for_leaf(&site_after_deletion("peers=inside")).is_empty());
}
