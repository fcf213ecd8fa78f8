//! Properties of the decision for random sites and views. Each property also has a wrong decision that it must find.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_model::{DrainCause, InterfaceChoice, Labels, NodeName, Selector, TrafficPolicy};
use proptest::prelude::*;

use crate::ExcludeLabel;
use crate::decide::*;
use crate::site::{
    edit_eip, edit_node, filled_and_trimmed, interface, interfaces, ip, node_name, put_endpoints, put_service, report,
    service, site, vip,
};

const NOW: Timestamp = Timestamp::from_millis(1_000_000);

/// A decision: the real one, or one that is wrong on purpose.
type Decide = fn(&Snapshot, &LocalView, &Memory, Timestamp) -> Announcements;

/// A site, and the view of each of its speakers. All speakers see the same.
#[derive(Debug, Clone)]
struct Site {
    snapshot: Snapshot,
    views: Vec<LocalView>,
}

prop_compose! {
    fn any_service(nodes: u32)(
        vips in prop::collection::btree_set(0..12_u32, 0..3),
        is_local in any::<bool>(),
        on in prop::collection::btree_set(0..nodes, 0..4),
        port in 80..83_u16,
        created in 0..3_i64,
    ) -> (Vec<u32>, bool, Vec<u32>, u16, i64) {
        (vips.into_iter().collect(), is_local, on.into_iter().collect(), port, created)
    }
}

prop_compose! {
    fn any_site()(nodes in 1..6_u32)(
        services in prop::collection::vec(any_service(nodes), 0..12),
        marks in prop::collection::vec((any::<bool>(), any::<bool>(), any::<bool>(), 0..3_u8, any::<bool>()), nodes as usize),
        alive in prop::collection::vec(prop::bool::weighted(0.8), nodes as usize),
        owners in prop::collection::btree_map(0..12_u32, 0..nodes, 0..12),
        (selects, also_bgp) in any::<(bool, bool)>(),
        choice in 0..3_u8,
        exclude in 0..3_u8,
        lans in prop::option::weighted(0.5, prop::collection::vec(0..2_u8, nodes as usize)),
        nodes in Just(nodes),
    ) -> Site {
        let mut snapshot = site(nodes, 0);
        for (n, (cordoned, excluded, ready, drain, is_off_lan)) in (0..).zip(marks) {
            edit_node(&mut snapshot, n, |node| {
                (node.cordoned, node.excluded, node.ready) = (cordoned, excluded, ready);
                node.drain = (drain == 0).then_some(DrainCause::Annotation);
                node.labels = [("rack", (n % 2).to_string())].into();
            });
            let mut reported = report(n);
            if is_off_lan && choice == 0 {
                reported.interfaces.retain(|i| i.name.as_str() != "eth0");
            }
            if let Some(lan) = lans.as_ref().map(|lans| lans[n as usize]) {
                // No vip is on these subnets.
                let address = format!("192.0.{lan}.{}", n + 1);
                edit_node(&mut snapshot, n, |node| node.addresses = vec![ip(&address)]);
                let eth0 = reported.interfaces.iter_mut().filter(|i| i.name.as_str() == "eth0");
                eth0.for_each(|eth0| eth0.prefixes = vec![format!("{address}/24").parse().unwrap()]);
            }
            snapshot.speakers.insert(node_name(n), Arc::new(reported));
        }
        edit_eip(&mut snapshot, |eip| {
            eip.bgp_enabled = also_bgp.then_some(true);
            eip.node_selector = selects.then(|| Selector::labels([("rack".to_owned(), "0".to_owned())].into()));
            eip.interface = if choice == 2 { InterfaceChoice::Named("eth0".into()) } else { InterfaceChoice::BySubnet };
        });
        for (n, (vips, is_local, on, port, created)) in services.into_iter().enumerate() {
            let addresses: Vec<IpAddr> = vips.into_iter().map(vip).collect();
            let mut service = service(&format!("s{n}"), &addresses);
            service.traffic_policy = if is_local { TrafficPolicy::Local } else { TrafficPolicy::Cluster };
            service.ports = [ironlb_model::Port { transport: ironlb_model::Transport::Tcp, number: port }].into();
            service.created = ironlb_model::WallTime(created);
            put_service(&mut snapshot, service);
            put_endpoints(&mut snapshot, &format!("s{n}"), &on);
        }
        let candidates: BTreeSet<NodeName> =
            alive.iter().zip(0..).filter(|(alive, _)| **alive).map(|(_, n)| node_name(n)).collect();
        let owners: BTreeMap<IpAddr, NodeName> = owners.into_iter().map(|(v, n)| (vip(v), node_name(n))).collect();
        let owners: BTreeMap<IpAddr, NodeName> = owners.into_iter().filter(|(_, n)| candidates.contains(n)).collect();
        let exclude_label = [ExcludeLabel::LastResort, ExcludeLabel::Strict, ExcludeLabel::Ignore][usize::from(exclude)];
        let views = (0..nodes)
            .filter(|n| candidates.contains(&node_name(*n)))
            .map(|n| {
                let mut own = interfaces(n);
                let reported = |name: &InterfaceName| snapshot.speakers[&node_name(n)].interfaces.iter().find(|i| i.name == *name);
                own.by_name.retain(|name, _| name.as_str() == "lo" || reported(name).is_some());
                for nic in own.by_name.values_mut().filter(|nic| !nic.loopback) {
                    nic.prefixes.clone_from(&reported(&nic.name).unwrap().prefixes);
                }
                LocalView {
                    interfaces: own,
                    candidates: candidates.clone(),
                    owners: owners.clone(),
                    exclude_label,
                    ..LocalView::new(node_name(n))
                }
            })
            .collect();
        Site { snapshot, views }
    }
}

/// The subnet of a node's `eth0`.
fn lan_of(site: &Site, node: &NodeName) -> Option<ironlb_model::Prefix> {
    let eth0 = site.snapshot.speakers[node].interfaces.iter().find(|i| i.name.as_str() == "eth0");
    eth0.and_then(|eth0| eth0.prefixes.first()).map(ironlb_model::Prefix::trunc)
}

/// The speakers of each LAN. They hear the claims on their own LAN.
fn lans(site: &Site) -> Vec<Site> {
    let all: BTreeSet<_> = site.views.iter().map(|view| lan_of(site, &view.node)).collect();
    let speakers_on = |lan| {
        let mut part = site.clone();
        part.views.retain(|view| lan_of(site, &view.node) == lan);
        part.views.iter_mut().for_each(|view| view.owners.retain(|_, owner| lan_of(site, owner) == lan));
        part
    };
    all.into_iter().map(speakers_on).collect()
}

fn vips(site: &Site) -> BTreeSet<IpAddr> {
    site.snapshot.services.values().flat_map(|s| s.addresses().collect::<Vec<_>>()).collect()
}

fn all(site: &Site, decide: Decide) -> Vec<Announcements> {
    site.views.iter().map(|view| decide(&site.snapshot, view, &Memory::default(), NOW)).collect()
}

fn owners_of(site: &Site, found: &[Announcements], vip: IpAddr) -> Vec<NodeName> {
    let owning = site.views.iter().zip(found).filter(|(_, f)| f.layer2.contains_key(&vip));
    owning.map(|(view, _)| view.node.clone()).collect()
}

/// Every vip is either announced or withheld by each node.
fn each_vip_is_in_exactly_one(site: &Site, decide: Decide) -> Result<(), String> {
    for found in all(site, decide) {
        let (announced, withheld): (BTreeSet<IpAddr>, BTreeSet<IpAddr>) =
            (found.layer2.keys().copied().collect(), found.withheld.keys().copied().collect());
        if announced.intersection(&withheld).next().is_some() || &announced | &withheld != vips(site) {
            return Err(format!("{announced:?} {withheld:?}"));
        }
    }
    Ok(())
}

/// Nodes with one view agree: a vip has one owner on their LAN, or no owner and a reason on each node.
fn one_owner_or_a_reason_each(site: &Site, decide: Decide) -> Result<(), String> {
    let found = all(site, decide);
    for vip in vips(site) {
        match owners_of(site, &found, vip).as_slice() {
            [_] => {}
            [] => {
                let is_reason = |w: &WithheldVip| w.vip == vip && !WithheldVip::is_of_bgp(&w.reason);
                let reports = found.iter().filter(|f| f.report.withheld.iter().any(is_reason)).count();
                if reports > 1 {
                    return Err(format!("{vip} is reported by {reports} nodes"));
                }
            }
            several => return Err(format!("{vip} is owned by {several:?}")),
        }
    }
    Ok(())
}

/// No node says that another node owns a vip that has no owner on any LAN.
fn a_vip_without_an_owner_is_not_elsewhere(site: &Site, decide: Decide) -> Result<(), String> {
    let found = all(site, decide);
    let says_elsewhere = |found: &Announcements, vip: &IpAddr| {
        matches!(
            found.withheld.get(vip),
            None | Some(WithholdCause::OwnedElsewhere { .. } | WithholdCause::ElectedElsewhere { .. })
        )
    };
    for vip in vips(site).into_iter().filter(|vip| owners_of(site, &found, *vip).is_empty()) {
        if found.iter().any(|found| says_elsewhere(found, &vip)) {
            return Err(format!("{vip} has no owner, and a node says that another node owns it"));
        }
    }
    Ok(())
}

/// If a node leaves, only its own vips move.
fn only_vips_of_a_leaving_node_move(site: &Site, decide: Decide) -> Result<(), String> {
    let before = all(site, decide);
    let owners: BTreeMap<IpAddr, NodeName> =
        vips(site).into_iter().filter_map(|vip| Some((vip, owners_of(site, &before, vip).pop()?))).collect();
    for leaver in site.views.iter().map(|view| view.node.clone()) {
        let mut left = site.clone();
        left.views.retain(|view| view.node != leaver);
        for view in &mut left.views {
            view.candidates.remove(&leaver);
            view.owners = owners.clone().into_iter().filter(|(_, node)| *node != leaver).collect();
        }
        let after = all(&left, decide);
        for (vip, owner) in owners.iter().filter(|(_, owner)| **owner != leaver) {
            // A drained owner kept its vip because no other node could announce it. The decision on such a vip may
            // change now, so the test ignores these vips.
            let was_last = before.iter().any(|f| f.layer2.get(vip).is_some_and(|s| s.is_kept_despite_drain));
            if !was_last && owners_of(&left, &after, *vip) != std::slice::from_ref(owner) {
                return Err(format!("{vip} left {owner} when {leaver} went"));
            }
        }
    }
    Ok(())
}

/// A cordoned, drained, excluded or NotReady owner keeps its vip, or leaves the vip to a node on the same LAN.
fn a_vip_moves_only_within_the_lan_of_its_owner(site: &Site, decide: Decide) -> Result<(), String> {
    if site.views.iter().any(|view| view.exclude_label == ExcludeLabel::Strict) {
        // Such an owner must give up its vips in any case.
        return Ok(());
    }
    let mut unmarked = site.clone();
    for node in unmarked.snapshot.nodes.values_mut().map(Arc::make_mut) {
        (node.cordoned, node.excluded, node.ready, node.drain) = (false, false, true, None);
    }
    let (before, after) = (all(&unmarked, decide), all(site, decide));
    for vip in vips(site) {
        let claimed = site.views.first().and_then(|view| view.owners.get(&vip));
        let [owner] = &owners_of(&unmarked, &before, vip)[..] else { continue };
        let now = owners_of(site, &after, vip);
        if claimed == Some(owner) && now.first().is_none_or(|now| lan_of(site, now) != lan_of(site, owner)) {
            return Err(format!("{owner} has left {vip} to {now:?}"));
        }
    }
    Ok(())
}

/// A node announces a vip of a Service with policy Local only if the node has an endpoint.
fn local_needs_an_endpoint(site: &Site, decide: Decide) -> Result<(), String> {
    for (view, found) in site.views.iter().zip(all(site, decide)) {
        for vip in found.layer2.keys() {
            let may = site.snapshot.services.values().filter(|s| s.addresses().any(|a| a == *vip)).any(|s| {
                let endpoints = site.snapshot.endpoints.get(&s.id).and_then(|reduced| reduced.on_nodes());
                endpoints.is_some_and(|e| match s.traffic_policy {
                    TrafficPolicy::Local => e.all().iter().any(|e| e.ready && e.node.as_ref() == Some(&view.node)),
                    TrafficPolicy::Cluster => e.all().iter().any(|e| e.ready),
                })
            });
            if !may {
                return Err(format!("{} announces {vip} without an endpoint", view.node));
            }
        }
    }
    Ok(())
}

/// Time alone changes no decision, unless a node has just been NotReady for a minute.
fn time_alone_changes_nothing(site: &Site, decide: Decide) -> Result<(), String> {
    let later = NOW + std::time::Duration::from_secs(3600);
    for view in &site.views {
        let at = |now| decide(&site.snapshot, view, &Memory::default(), now);
        if at(NOW) != at(later) {
            return Err(format!("{} decides differently later", view.node));
        }
    }
    Ok(())
}

/// Speakers do not keep the fields that only the controller reads.
fn trimmed_values_are_enough(site: &Site, decide: Decide) -> Result<(), String> {
    let mut snapshot = site.snapshot.clone();
    // Some vips have no Eip any more.
    edit_eip(&mut snapshot, |eip| {
        let range = ironlb_model::AddressRange::prefix("10.0.0.0/29".parse().unwrap());
        (eip.span, eip.pool) = (ironlb_model::Pool::new(&[range], &[]), ironlb_model::Pool::new(&[range], &[]));
    });
    let [filled, trimmed] =
        filled_and_trimmed(&snapshot).map(|snapshot| all(&Site { snapshot, ..site.clone() }, decide));
    if filled == trimmed { Ok(()) } else { Err("a decision reads a missing field".to_owned()) }
}

/// The candidates for a free vip claim it one after another.
fn candidates_for_a_free_vip_have_an_order(site: &Site, decide: Decide) -> Result<(), String> {
    let found = all(site, decide);
    let has_owner = |vip: &IpAddr| site.views.iter().any(|view| view.owners.contains_key(vip));
    for vip in vips(site).into_iter().filter(|vip| !has_owner(vip)) {
        let mut ranks: Vec<Candidacy> = found.iter().filter_map(|f| Some(f.candidacies.get(&vip)?.1)).collect();
        ranks.retain(|candidacy| !matches!(candidacy, Candidacy::LastResort { .. }));
        ranks.sort_unstable_by_key(|candidacy| format!("{candidacy:?}"));
        let wanted: Vec<Candidacy> = (0..).take(ranks.len()).map(|rank| Candidacy::Candidate { rank }).collect();
        if ranks != wanted {
            return Err(format!("{vip}: {ranks:?}"));
        }
    }
    Ok(())
}

/// An owner that another node replaces answers until that node has claimed the vip.
fn a_replaced_owner_hands_over(site: &Site, decide: Decide) -> Result<(), String> {
    let found = all(site, decide);
    for view in &site.views {
        let own = view.owners.iter().filter(|(_, owner)| **owner == view.node);
        let answering = own.map(|(vip, _)| (*vip, "eth0".into())).collect();
        let memory = Memory { answering, ..Memory::default() };
        let candidacies = decide(&site.snapshot, view, &memory, NOW).candidacies;
        for vip in memory.answering.keys() {
            let elected = owners_of(site, &found, *vip);
            let candidacy = candidacies.get(vip).map(|(_, candidacy)| *candidacy);
            let is_replaced = elected.first().is_some_and(|node| *node != view.node);
            if is_replaced && candidacy != Some(Candidacy::HandsOver) {
                return Err(format!("{} leaves {vip} to {elected:?}: {candidacy:?}", view.node));
            }
        }
    }
    Ok(())
}

/// A decision, and a property that it breaks.
type Broken = (&'static str, Decide, fn(&Site, Decide) -> Result<(), String>);

/// Decisions that are wrong on purpose, each with the property that must find it.
const BROKEN: &[Broken] = &[
    (
        "every node owns what it may",
        |s, v, m, n| {
            let alone = LocalView { candidates: [v.node.clone()].into(), owners: BTreeMap::new(), ..v.clone() };
            decide(s, &alone, m, n)
        },
        one_owner_or_a_reason_each,
    ),
    (
        "no node owns any vip",
        |s, v, m, n| {
            let mut found = decide(s, v, m, n);
            let elsewhere = |vip: &IpAddr| (*vip, WithholdCause::OwnedElsewhere { node: "x".into() });
            found.withheld.extend(found.layer2.keys().map(elsewhere).collect::<Vec<_>>());
            found.layer2.clear();
            found
        },
        a_vip_without_an_owner_is_not_elsewhere,
    ),
    (
        "withheld vips without endpoints are forgotten",
        |s, v, m, n| {
            let mut found = decide(s, v, m, n);
            found.withheld.retain(|_, reason| !matches!(reason, WithholdCause::NoEndpoints { .. }));
            found
        },
        each_vip_is_in_exactly_one,
    ),
    (
        "owners are forgotten",
        |s, v, m, n| {
            // The index of the node decides instead of the hash, so a leaving node moves the vips of all nodes after
            // it.
            let mut found = decide(s, v, m, n);
            let place = v.candidates.iter().position(|c| *c == v.node);
            let vips: Vec<IpAddr> = found.layer2.keys().chain(found.withheld.keys()).copied().collect();
            let spec = found.layer2.values().next().cloned();
            for (turn, vip) in vips.into_iter().enumerate() {
                if Some(turn % v.candidates.len().max(1)) == place {
                    found.layer2.extend(spec.clone().map(|spec| (vip, spec)));
                } else {
                    found.layer2.remove(&vip);
                }
            }
            found
        },
        only_vips_of_a_leaving_node_move,
    ),
    (
        "a drained owner gives up its vips, also if no other node can own them",
        |s, v, m, n| {
            let mut found = decide(s, v, m, n);
            if s.nodes[&v.node].drain.is_some() {
                found.layer2.clear();
            }
            found
        },
        a_vip_moves_only_within_the_lan_of_its_owner,
    ),
    (
        "policy Local is treated as Cluster",
        |s, v, m, n| {
            let mut s = s.clone();
            for service in s.services.values_mut() {
                Arc::make_mut(service).traffic_policy = TrafficPolicy::Cluster;
            }
            decide(&s, v, m, n)
        },
        local_needs_an_endpoint,
    ),
    (
        "nodes are judged by the clock",
        |s, v, m, n| {
            let mut s = s.clone();
            for node in s.nodes.values_mut().filter(|_| n > NOW) {
                Arc::make_mut(node).labels = Labels::default();
            }
            decide(&s, v, m, n)
        },
        time_alone_changes_nothing,
    ),
    (
        "the decision reads the version of a Service",
        |s, v, m, n| {
            let mut s = s.clone();
            s.services.retain(|_, service| service.version != ironlb_model::ResourceVersion(0));
            decide(&s, v, m, n)
        },
        trimmed_values_are_enough,
    ),
    (
        "all candidates claim at once",
        |s, v, m, n| {
            let mut found = decide(s, v, m, n);
            found.candidacies.values_mut().for_each(|(_, candidacy)| *candidacy = Candidacy::Candidate { rank: 0 });
            found
        },
        candidates_for_a_free_vip_have_an_order,
    ),
    (
        "an owner stops at once",
        |s, v, m, n| {
            let mut found = decide(s, v, m, n);
            found.candidacies.retain(|_, (_, candidacy)| *candidacy != Candidacy::HandsOver);
            found
        },
        a_replaced_owner_hands_over,
    ),
];

proptest! {
    #[test]
    fn the_decision_holds_all_properties(site in any_site()) {
        for property in [
            each_vip_is_in_exactly_one,
            one_owner_or_a_reason_each,
            only_vips_of_a_leaving_node_move,
            a_vip_moves_only_within_the_lan_of_its_owner,
            local_needs_an_endpoint,
            time_alone_changes_nothing,
            trimmed_values_are_enough,
            candidates_for_a_free_vip_have_an_order,
            a_replaced_owner_hands_over,
        ] {
            for lan in lans(&site) {
                prop_assert_eq!(property(&lan, decide), Ok(()));
            }
        }

        let views = lans(&site).into_iter().flat_map(|lan| lan.views).collect();
        let whole = Site { views, ..site };
        prop_assert_eq!(a_vip_without_an_owner_is_not_elsewhere(&whole, decide), Ok(()));
    }

    #[test]
    fn any_interfaces_and_addresses_are_accepted(site in any_site(), text in "[a-z]{0,3}", v6: u128, length in 0..=128_u8) {
        let mut site = site;
        let odd = IpAddr::V6(v6.into());
        put_service(&mut site.snapshot, service("odd", &[odd, IpAddr::V4(std::net::Ipv4Addr::BROADCAST)]));
        put_endpoints(&mut site.snapshot, "odd", &[0]);
        for view in &mut site.views {
            view.interfaces.by_name.insert(text.as_str().into(), interface(&text, &[&format!("{odd}/{length}")]));
        }
        prop_assert_eq!(each_vip_is_in_exactly_one(&site, decide), Ok(()));
    }
}

#[test]
fn each_property_finds_what_breaks_it() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;
    for (what, broken, property) in BROKEN {
        let mut runner = TestRunner::deterministic();
        let mut any_lans = || lans(&any_site().new_tree(&mut runner).unwrap().current());
        let finds = |lan: &Site| property(lan, *broken).is_err() && property(lan, decide).is_ok();
        let found = (0..2000).any(|_| any_lans().iter().any(finds));
        assert!(found, "{what}: not found");
    }
}

/// One vip only, because the load of the nodes changes the election but not the ranks.
#[test]
fn the_next_rank_is_elected_when_the_better_nodes_are_gone() {
    for address in (0..20).map(vip) {
        let mut snapshot = site(6, 0);
        put_service(&mut snapshot, service("web", &[address]));
        put_endpoints(&mut snapshot, "web", &[0]);
        for n in [1, 4] {
            edit_node(&mut snapshot, n, |node| node.cordoned = true);
        }

        let rank = |n: u32, alive: &[u32]| {
            let candidates = alive.iter().copied().map(node_name).collect();
            let view = LocalView { interfaces: interfaces(n), candidates, ..LocalView::new(node_name(n)) };
            match decide(&snapshot, &view, &Memory::default(), NOW).candidacies[&address].1 {
                Candidacy::Candidate { rank } => rank,
                other => panic!("{address}, node {n}: {other:?}"),
            }
        };

        let all = [0, 1, 2, 3, 4, 5];
        let mut order = all;
        order.sort_by_key(|n| rank(*n, &all));

        for (gone, next) in order.iter().enumerate() {
            assert_eq!(rank(*next, &order[gone..]), 0, "{address}: {order:?} without the first {gone}");
        }
    }
}
