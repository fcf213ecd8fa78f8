//! Which of the eligible nodes owns a vip, and when the vip moves.

use super::*;

#[test]
fn a_speaker_that_is_not_ready_announces_nothing() {
    let mut view = view(0, 2);
    view.candidates.remove(&node_name(0));
    let found = decide(&site(2, 3), &view, &Memory::default(), NOW);
    assert!(found.layer2.is_empty());
    assert!(found.withheld.values().all(|reason| *reason == WithholdCause::SpeakerNotReady));
    assert!(found.report.withheld.is_empty(), "other nodes report");
}

#[test]
fn an_owner_keeps_its_vip_while_it_may() {
    let site = site(3, 1);
    let mut views = views(3);
    let first = owners(&site, vip(0), &views);
    assert_eq!(first.len(), 1);

    for n in 0..3 {
        for view in &mut views {
            view.owners.insert(vip(0), node_name(n));
        }
        assert_eq!(owners(&site, vip(0), &views), [node_name(n)]);
    }

    // A cordoned or excluded owner keeps the vip, because a move breaks connections.
    let mut site = site;
    edit_node(&mut site, 2, |n| (n.cordoned, n.excluded, n.ready) = (true, true, false));
    assert_eq!(owners(&site, vip(0), &views), [node_name(2)]);

    // A dead node is no candidate.
    for view in &mut views {
        view.candidates.remove(&node_name(2));
    }
    let next = owners(&site, vip(0), &views);
    assert_eq!(next.len(), 1);
    assert_ne!(next, [node_name(2)]);
}

#[test]
fn the_better_preference_comes_before_the_hash() {
    type Change = fn(&mut ironlb_model::Node);
    let cordoned: Change = |n| n.cordoned = true;
    let excluded: Change = |n| n.excluded = true;
    let fine: Change = |_| {};

    struct Row {
        name: &'static str,
        changes: [Change; 2],
        owner: u32,
    }
    let rows = [
        Row { name: "cordoned, fine", changes: [cordoned, fine], owner: 1 },
        Row { name: "fine, cordoned", changes: [fine, cordoned], owner: 0 },
        Row { name: "excluded, cordoned", changes: [excluded, cordoned], owner: 1 },
        Row { name: "cordoned, excluded", changes: [cordoned, excluded], owner: 0 },
    ];

    for Row { name, changes, owner } in rows {
        let mut site = site(2, 20);
        for (n, change) in (0..).zip(changes) {
            edit_node(&mut site, n, change);
        }

        for n in 0..20 {
            assert_eq!(owners(&site, vip(n), &views(2)), [node_name(owner)], "{name}");
        }
    }
}

#[test]
fn a_node_whose_kube_proxy_does_not_answer_is_preferred_less() {
    let mut site = site(3, 30);
    let owners = |site: &Snapshot, kube_proxy: [Option<bool>; 3]| {
        let mut site = site.clone();
        let mut views = views(3);
        for (view, kube_proxy) in views.iter_mut().zip(kube_proxy) {
            view.faults = NodeFaults::with_kube_proxy(kube_proxy);
            Arc::make_mut(site.speakers.get_mut(&view.node).unwrap()).faults = NodeFaults::with_kube_proxy(kube_proxy);
        }
        (0..30).flat_map(|n| owners(&site, vip(n), &views)).collect::<BTreeSet<NodeName>>()
    };
    let all: BTreeSet<NodeName> = (0..3).map(node_name).collect();

    assert_eq!(owners(&site, [Some(true), Some(false), Some(true)]), [node_name(0), node_name(2)].into());
    assert_eq!(owners(&site, [Some(false); 3]), all, "the cluster has no kube-proxy");
    assert_eq!(owners(&site, [Some(true), None, Some(true)]), all, "an unknown state of kube-proxy is no fault");

    for n in [0, 2] {
        edit_node(&mut site, n, |node| node.cordoned = true);
    }
    assert_eq!(owners(&site, [Some(true), Some(false), Some(true)]), [node_name(1)].into());
}

#[test]
fn exclude_label_has_the_effect_of_the_flag() {
    struct Row {
        setting: ExcludeLabel,
        all_excluded: bool,
        owning_nodes: usize,
    }
    let rows = [
        Row { setting: ExcludeLabel::LastResort, all_excluded: false, owning_nodes: 1 },
        Row { setting: ExcludeLabel::LastResort, all_excluded: true, owning_nodes: 2 },
        Row { setting: ExcludeLabel::Strict, all_excluded: false, owning_nodes: 1 },
        Row { setting: ExcludeLabel::Strict, all_excluded: true, owning_nodes: 0 },
        Row { setting: ExcludeLabel::Ignore, all_excluded: false, owning_nodes: 2 },
        Row { setting: ExcludeLabel::Ignore, all_excluded: true, owning_nodes: 2 },
    ];

    for Row { setting, all_excluded, owning_nodes } in rows {
        let mut site = site(2, 20);
        edit_node(&mut site, 0, |n| n.excluded = true);
        edit_node(&mut site, 1, |n| n.excluded = all_excluded);
        let views: Vec<LocalView> =
            views(2).into_iter().map(|view| LocalView { exclude_label: setting, ..view }).collect();

        let nodes: BTreeSet<NodeName> = (0..20).flat_map(|n| owners(&site, vip(n), &views)).collect();

        assert_eq!(nodes.len(), owning_nodes, "{setting:?} {all_excluded}");
        if owning_nodes == 0 {
            let found = decide(&site, &views[0], &Memory::default(), NOW);
            assert_eq!(found.withheld.get(&vip(0)), Some(&WithholdCause::ExcludedByLabel));
        }
    }
}

#[test]
fn a_node_counts_as_down_after_a_minute_unless_most_are() {
    struct Row {
        down: Vec<u32>,
        seconds: u64,
        owning: Vec<u32>,
    }
    let rows = [
        Row { down: vec![0], seconds: 59, owning: vec![0, 1, 2] },
        Row { down: vec![0], seconds: 60, owning: vec![1, 2] },
        Row { down: vec![0, 1], seconds: 60, owning: vec![0, 1, 2] },
    ];

    for Row { down, seconds, owning } in rows {
        let mut site = site(3, 30);
        let mut memory = Memory::default();
        for n in down {
            edit_node(&mut site, n, |node| node.ready = false);
            memory.not_ready_since.insert(node_name(n), NOW - std::time::Duration::from_secs(seconds));
        }

        let owns = |n: &u32| !decide(&site, &view(*n, 3), &memory, NOW).layer2.is_empty();
        assert_eq!((0..3).filter(owns).collect::<Vec<_>>(), owning, "NotReady for {seconds} s");
        let wakes = decide(&site, &view(1, 3), &memory, NOW).wake_at;
        assert_eq!(wakes.is_some(), seconds < 60, "time alone changes it only before");
    }
}

#[test]
fn a_node_takes_a_vip_from_its_owner_on_request() {
    let mut site = site(3, 1);
    edit_node(&mut site, 2, |n| n.takes = [vip(0)].into());
    let mut views = views(3);
    views.iter_mut().for_each(|view| _ = view.owners.insert(vip(0), node_name(0)));
    assert_eq!(owners(&site, vip(0), &views), [node_name(2)]);
    let owner = decide(&site, &views[0], &Memory::default(), NOW);
    assert_eq!(owner.candidacies.get(&vip(0)).map(|(_, candidacy)| *candidacy), Some(Candidacy::HandsOver));
    edit_node(&mut site, 2, |n| n.drain = Some(DrainCause::Annotation));
    assert_eq!(owners(&site, vip(0), &views), [node_name(0)], "a drained node takes nothing");
}

#[test]
fn a_drained_node_leaves_its_vip_if_another_node_can_announce_it() {
    let mut site = site(2, 1);
    edit_node(&mut site, 0, |n| n.drain = Some(DrainCause::Annotation));
    let mut views = views(2);
    for view in &mut views {
        view.owners.insert(vip(0), node_name(0));
    }
    assert_eq!(owners(&site, vip(0), &views), [node_name(1)]);
    assert_eq!(reason_at(0, 2, &site), "Draining");
    edit_node(&mut site, 1, |n| n.drain = Some(DrainCause::OutOfService));
    let found = decide(&site, &views[0], &Memory::default(), NOW);
    assert!(found.layer2[&vip(0)].is_kept_despite_drain);
}

#[test]
fn load_is_bounded() {
    let site = site(10, 1000);
    let shares: Vec<usize> = (0..10).map(|n| decide_at(n, 10, &site).layer2.len()).collect();
    assert_eq!(shares.iter().sum::<usize>(), 1000);
    assert!(shares.iter().all(|share| *share <= 125), "{shares:?}");
}

#[test]
fn only_the_vips_of_a_dead_node_move_and_the_load_stays_even() {
    let site = site(5, 200);
    let mut views = views(5);
    let owned: BTreeMap<IpAddr, NodeName> = views
        .iter()
        .flat_map(|view| {
            let node = view.node.clone();
            decide(&site, view, &Memory::default(), NOW).layer2.into_keys().map(move |vip| (vip, node.clone()))
        })
        .collect();
    assert_eq!(owned.len(), 200);

    for view in &mut views {
        view.owners = owned.clone();
        view.owners.retain(|_, node| *node != node_name(4));
        view.candidates.remove(&node_name(4));
    }

    let mut shares = BTreeMap::new();
    for view in &views[..4] {
        let now_own = decide(&site, view, &Memory::default(), NOW).layer2;
        assert!(owned.iter().filter(|(_, n)| **n == view.node).all(|(vip, _)| now_own.contains_key(vip)));
        shares.insert(view.node.clone(), now_own.len());
    }

    assert_eq!(shares.values().sum::<usize>(), 200);
    assert!(shares.values().all(|share| *share <= 63), "ceil(1.25 x 50): {shares:?}");
}

#[test]
fn a_drained_node_is_the_last_resort_for_a_vip_without_an_owner() {
    let mut site = site(2, 1);
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    assert_eq!(decide_at(0, 2, &site).candidacies[&vip(0)].1, Candidacy::LastResort { rank: 1 });
}

#[test]
fn preference_orders_healthy_nodes_and_replaces_no_owner() {
    let mut site = site(3, 20);
    crate::site::prefer(&mut site, &[&[2], &[0]]);
    let ranks_are = |site: &Snapshot, ranks: [u32; 3]| {
        for (node, rank) in (0..).zip(ranks) {
            let candidacies: Vec<_> = decide_at(node, 3, site).candidacies.into_values().map(|(_, one)| one).collect();
            assert_eq!(candidacies, [Candidacy::Candidate { rank }; 20], "node {node}");
        }
    };

    ranks_are(&site, [1, 2, 0]);

    let mut views = views(3);
    views.iter_mut().for_each(|view| view.owners = [(vip(0), node_name(1))].into());
    assert_eq!(owners(&site, vip(0), &views), [node_name(1)]);

    edit_node(&mut site, 2, |node| node.cordoned = true);
    ranks_are(&site, [0, 1, 2]);
}

#[test]
fn an_owner_that_is_drained_just_after_the_switch_from_openelb_offers_its_vip() {
    let (mut site, mut memory) = (site(2, 1), Memory::default());
    site.openelb.push("DaemonSet".to_owned());
    let _ = crate::full_step(&site, &view(0, 2), &mut memory, NOW);
    site.openelb.clear();
    let view = LocalView { owners: [(vip(0), node_name(0))].into(), ..view(0, 2) };

    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    let found = crate::full_step(&site, &view, &mut memory, NOW).announcements;

    assert_eq!(found.candidacies[&vip(0)].1, Candidacy::HandsOver);
}
