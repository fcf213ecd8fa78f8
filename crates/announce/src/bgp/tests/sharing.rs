//! Services with different pods that share a vip.

use ironlb_model::TrafficPolicy::{Cluster, Local};

use super::*;
use crate::serving::tests::sharing;

#[test]
fn only_nodes_that_serve_all_services_advertise_while_one_has_a_session() {
    let mut site =
        sharing(bgp_site(4, 0), &[("n/a", Local, &[0, 1, 2]), ("n/b", Cluster, &[0]), ("n/c", Local, &[2, 3])]);
    let unserved = |site: &Snapshot| -> Vec<String> {
        let reports = (0..4).map(|n| decide_for(site, &view(n, 4), &mut Memory::default(), at(100)).report);
        reports.flat_map(|report| report.withheld).filter_map(|why| Some(why.service?.to_string())).collect()
    };
    assert_eq!(advertisers(&site, 4), [2].into());
    assert_eq!(unserved(&site), [""; 0]);
    let route = &decide_for(&site, &view(2, 4), &mut Memory::default(), at(100)).bgp.vips[&vip(0)];
    assert!(route.is_local, "it needs a host route");

    let mut expired = site.clone();
    Arc::make_mut(expired.speakers.get_mut(&node_name(2)).unwrap()).ready = false;
    assert_eq!(advertisers(&expired, 4), [0, 1, 2].into(), "node 2 sends hellos, but may have lost its router");

    establish(&mut site, 2, &[]);
    assert_eq!(advertisers(&site, 4), [0, 1, 2].into());
    assert_eq!(unserved(&site), ["n/c".to_owned()]);
}

#[test]
fn the_oldest_service_leaves_a_drained_common_node() {
    let mut site = sharing(bgp_site(3, 0), &[("n/a", Local, &[0, 1]), ("n/b", Local, &[0])]);
    edit_node(&mut site, 0, |node| node.cordoned = true);
    assert_eq!(advertisers(&site, 3), [0].into());
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    assert_eq!(advertisers(&site, 3), [1].into());
}

#[test]
fn a_node_waits_for_kube_proxy_for_a_later_service_only_while_the_oldest_has_a_route() {
    // The rows show the nodes with pods of the later Service, and whether node 1 is cordoned.
    struct Row {
        name: &'static str,
        before: &'static [u32],
        after: &'static [u32],
        is_cordoned: bool,
        seconds: u64,
    }
    let rows = [
        Row { name: "a second pod", before: &[1], after: &[0, 1], is_cordoned: false, seconds: 60 },
        Row { name: "the node advertises already", before: &[], after: &[0, 1], is_cordoned: false, seconds: 0 },
        Row { name: "the pod moves", before: &[1], after: &[0], is_cordoned: false, seconds: 0 },
        Row { name: "the other node leaves", before: &[1], after: &[0, 1], is_cordoned: true, seconds: 2 },
    ];

    for Row { name, before, after, is_cordoned, seconds } in rows {
        for policy_of_oldest in [Local, Cluster] {
            let site = |pods: &'static [u32]| {
                let mut site = sharing(bgp_site(2, 0), &[("n/a", policy_of_oldest, &[0, 1]), ("n/b", Local, pods)]);
                for (service, port) in site.services.values_mut().zip(30_000..) {
                    Arc::make_mut(service).health_check_node_port = Some(port);
                }
                edit_node(&mut site, 1, |node| node.cordoned = is_cordoned);
                site
            };

            let mut memory = Memory { follows_another: true, ..Memory::default() };
            decide_for(&site(before), &view(0, 2), &mut memory, at(0));

            assert_eq!(
                end_of_wait(&site(after), view(0, 2), &mut memory, Some(ProxyAnswer::NotYet)),
                seconds,
                "{name}"
            );
        }
    }
}

fn with_graceful_restart(mut site: Snapshot) -> Snapshot {
    let restart = ironlb_model::GracefulRestart {
        restart_time: Duration::from_secs(30),
        helper_only: false,
        notification: false,
    };
    site.bgp_confs
        .insert("default".to_owned(), conf(LocalBgpConfig { graceful_restart: Some(restart), ..local_config() }));
    site
}

#[test]
fn a_worse_node_steps_in_only_after_the_restart_time_of_an_edit() {
    // The AS numbers that the route adds. An excluded node has a backup route.
    for (cordoned, excluded, wanted) in [(true, false, [None, None, Some(0)]), (false, true, [Some(3); 3])] {
        let (mut site, mut memory) = (with_graceful_restart(bgp_site(2, 1)), Memory::default());
        edit_node(&mut site, 0, |node| (node.cordoned, node.excluded) = (cordoned, excluded));
        let other = &mut Arc::make_mut(site.speakers.get_mut(&node_name(1)).unwrap()).bgp;
        other.kept = std::mem::take(&mut other.established);
        let prepended = [100, 129, 130].map(|now| {
            let plan = decide_for(&site, &view(0, 2), &mut memory, at(now)).bgp;
            plan.routes("leaf1", None, &site.nodes, &node_name(0)).values().next().map(|route| route.as_path.len())
        });
        assert_eq!(prepended, wanted);
    }
}

#[test]
fn a_session_that_an_edit_has_ended_counts_for_the_restart_time() {
    let site = with_graceful_restart(bgp_site(1, 1));
    for (reconnecting, expected) in [(&["leaf1"][..], [true, true, false, false]), (&[], [false; 4])] {
        let mut memory = Memory::default();
        decide_for(&site, &view(0, 1), &mut memory, at(0));
        let reconnecting = reconnecting.iter().map(ToString::to_string).collect();
        let down = LocalView { established: BTreeMap::new(), reconnecting, ..view(0, 1) };
        let is_kept =
            [100, 129, 130, 131].map(|now| !decide_for(&site, &down, &mut memory, at(now)).report.bgp.kept.is_empty());
        assert_eq!(is_kept, expected);
    }
}

#[test]
fn the_common_node_counts_only_with_a_session_that_carries_the_vip() {
    struct Row {
        peer: &'static str,
        family: IpFamily,
        other_node_advertises: bool,
    }
    let rows = [
        Row { peer: "leaf1", family: IpFamily::V4, other_node_advertises: false },
        Row { peer: "leaf1", family: IpFamily::V6, other_node_advertises: true },
        Row { peer: "excluded", family: IpFamily::V4, other_node_advertises: true },
    ];

    for Row { peer, family, other_node_advertises } in rows {
        let mut site = sharing(bgp_site(2, 0), &[("n/a", Local, &[0, 1]), ("n/b", Local, &[1])]);
        edit_eip(&mut site, |eip| eip.routes.advertisements[0].peers = Some(["leaf1".to_owned()].into()));

        let common = Arc::make_mut(site.speakers.get_mut(&node_name(1)).unwrap());
        common.bgp.established = [(peer.to_owned(), [family].into())].into();

        assert_eq!(advertisers(&site, 2).contains(&0), other_node_advertises, "{peer} {family}");
    }
}
