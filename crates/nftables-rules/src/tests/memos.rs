//! Through any series of changes, each stage of a speaker gives the same result as with an empty memo.
//!
//! Node 0 of four. Five Services choose among four addresses and two ports, so they often share or clash.

use ironlb_announce::{DecisionMemo, Established, PodsMemo, step};
use ironlb_model::{Carrier, DrainCause, Health, MacAddr, WallTime};
use proptest::prelude::*;
use proptest::sample::select;

use super::reduced::{Pod, State, put_pods};
use super::*;

const NODES: u32 = 4;

#[derive(Debug, Clone)]
enum Edit {
    Service {
        name: u32,
        address: u32,
        port: u16,
        is_local: bool,
        is_new: bool,
        created: i64,
    },
    DeleteService(u32),
    /// As after a new list of a watch.
    CopyService(u32),
    Pods(u32, Vec<Pod>),
    Owner(u32, Option<u32>),
    ReportedOwner(u32, u32),
    Conflict(u32),
    Node(u32, usize),
    /// `None` deletes the Eip. The second Eip overlaps the first.
    Eip(bool, Option<(Announcement, bool)>),
    /// The status of an Eip lists an address for a Service.
    Used(bool, u32, u32),
    Session,
}

/// Each but the last undoes itself.
const NODE_EDITS: [fn(&mut Node0, u32); 7] = [
    |node, n| edit_node(&mut node.site, n, |node| node.cordoned ^= true),
    |node, n| edit_node(&mut node.site, n, |node| node.ready ^= true),
    |node, n| edit_node(&mut node.site, n, |node| node.network_unavailable ^= true),
    |node, n| edit_node(&mut node.site, n, |node| node.drain = node.drain.xor(Some(DrainCause::Annotation))),
    |node, n| toggle(&mut node.view.candidates, node_name(n)),
    |node, n| toggle(&mut node.report(n).forwards, IpFamily::V4),
    |node, n| {
        let stale_for = Health::CUT_OFF_AFTER * (n % 2);
        let health = Health { carrier: if n % 2 == 0 { Carrier::Lost } else { Carrier::Up }, stale_for };
        if std::mem::take(&mut node.view.unhealthy).is_empty() {
            node.view.unhealthy.insert(node_name(n), health);
        }
    },
];

fn toggle<T: Ord>(set: &mut BTreeSet<T>, member: T) {
    if !set.remove(&member) {
        set.insert(member);
    }
}

fn id(name: u32) -> ServiceId {
    ServiceId::new("default", &format!("s{name}"))
}

fn any_edit() -> impl Strategy<Value = Edit> {
    let (name, address, node) = (0..5_u32, 0..4_u32, 0..NODES);
    let state = select(vec![State::Ready, State::Ready, State::Ready, State::Starting, State::Terminating]);
    let pods = prop::collection::vec((0..3_usize, node.clone(), state), 0..4);
    let service = (name.clone(), address.clone(), 80..82_u16, any::<bool>(), prop::bool::weighted(0.2), 0..3_i64);
    let protocol = (select(vec![Announcement::Layer2, Announcement::Bgp]), any::<bool>());
    prop_oneof![
        5 => service.prop_map(|(name, address, port, is_local, is_new, created)| {
            Edit::Service { name, address, port, is_local, is_new, created }
        }),
        1 => name.clone().prop_map(Edit::DeleteService),
        1 => name.clone().prop_map(Edit::CopyService),
        7 => (name.clone(), pods).prop_map(|(name, pods)| Edit::Pods(name, pods)),
        4 => (address.clone(), prop::option::weighted(0.8, node.clone())).prop_map(|(vip, node)| Edit::Owner(vip, node)),
        2 => (address.clone(), node.clone()).prop_map(|(vip, node)| Edit::ReportedOwner(vip, node)),
        1 => address.clone().prop_map(Edit::Conflict),
        3 => (node, 0..NODE_EDITS.len()).prop_map(|(node, edit)| Edit::Node(node, edit)),
        2 => (prop::bool::weighted(0.2), prop::option::weighted(0.7, protocol)).prop_map(|(which, to)| Edit::Eip(which, to)),
        1 => (any::<bool>(), address, name).prop_map(|(which, vip, name)| Edit::Used(which, vip, name)),
        1 => Just(Edit::Session),
    ]
}

fn apply(node: &mut Node0, edit: Edit) {
    let template = Arc::unwrap_or_clone(site(1, 1).eips.into_values().next().unwrap());
    let eip_name = |is_second| if is_second { "second".into() } else { template.name.clone() };
    let Node0 { site, view, .. } = node;
    match edit {
        Edit::Service { name, address, port, is_local, is_new, created } => {
            let mut one = Service {
                ports: [Port { transport: Transport::Tcp, number: port }].into(),
                traffic_policy: if is_local { TrafficPolicy::Local } else { TrafficPolicy::Cluster },
                health_check_node_port: is_local.then_some(30_000 + port),
                created: WallTime(created),
                ..service(id(name).name.as_str(), &[vip(address)])
            };
            if is_new {
                ironlb_testkit::mark_unannounced(&mut one);
            }
            site.services.insert(id(name), Arc::new(one));
        }
        Edit::DeleteService(name) => _ = site.services.remove(&id(name)),
        Edit::CopyService(name) => {
            site.services.set(&id(name), site.services.get(&id(name)).map(|one| Service::clone(one).into()));
        }
        Edit::Pods(name, pods) => put_pods(site, id(name).name.as_str(), &pods),
        Edit::Owner(address, Some(n)) => _ = view.owners.insert(vip(address), node_name(n)),
        Edit::Owner(address, None) => _ = view.owners.remove(&vip(address)),
        Edit::ReportedOwner(address, n) => toggle(&mut node.report(n).recently_owned, vip(address)),
        Edit::Conflict(address) => {
            if view.used.remove(&vip(address)).is_none() {
                view.used.insert(vip(address), MacAddr([2; 6]));
            }
        }
        Edit::Node(n, edit) => NODE_EDITS[edit](node, n),
        Edit::Eip(which, None) => _ = site.eips.remove(&eip_name(which)),
        Edit::Eip(which, Some((announcement, also_bgp))) => {
            let (name, bgp_enabled) = (eip_name(which), also_bgp.then_some(true));
            site.eips.insert(name.clone(), Arc::new(ironlb_model::Eip { name, announcement, bgp_enabled, ..template }));
        }
        Edit::Used(which, address, name) => {
            if let Some(eip) = site.eips.get_mut(&eip_name(which)) {
                Arc::make_mut(eip).status.used.insert(vip(address), [id(name)].into());
            }
        }
        Edit::Session => {
            if std::mem::take(&mut view.established).is_empty() {
                view.established.insert("leaf".into(), session());
            }
        }
    }
}

fn session() -> Established {
    let (families, router) = ([IpFamily::V4].into(), ironlb_testkit::site::router(1));
    Established { local_address: node_address(0), families, router, keeps_routes: false }
}

#[derive(Default)]
struct Memos {
    objects: ObjectsMemo,
    pods: PodsMemo,
    decision: DecisionMemo,
    placements: PlacementMemo,
    plan: PlanMemo,
}

/// The results of all stages. Pod failover checks its counts itself.
fn run(node: &Node0, memos: &mut Memos, memory: &mut Memory, dead: &mut DeadNodes, now: Timestamp) -> (Step, RulePlan) {
    let objects = Objects::new(&node.site, &node.view.node, &mut memos.objects);
    let with_pods = (!node.view.unhealthy.is_empty()).then(|| objects.vips_with_pods(&mut memos.pods));
    let Objects { reduced: snapshot, vips, pods } = objects;
    let eips_of =
        |vips: &Vips| Vec::from_iter(vips.all.values().map(|vip| vip.eip.as_ref().map(|eip| eip.name.clone())));
    assert_eq!(vips, Vips::of(&snapshot));
    assert_eq!(eips_of(&vips), eips_of(&Vips::of(&node.site.unreduced())), "a trimmed status was needed");

    let step = step(&snapshot, with_pods.as_ref().unwrap_or(&vips), &node.view, memory, &mut memos.decision, now);
    let decided = Decided {
        placements: Placement::of_all(&snapshot.services, &pods, &mut memos.placements),
        snapshot,
        vips,
        step: (&step).into(),
        report: (&step.announcements.report).into(),
    };
    dead.update(&node.inputs(&decided), &pods, now);
    let plan = node.inputs(&decided).plan(&mut memos.plan);
    (step, plan)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn memos_change_no_result(
        is_bgp in any::<bool>(),
        rounds in prop::collection::vec(
            (prop::collection::vec(any_edit(), 0..3), select(vec![0, 0, 1, 3, 6, 20, 70, 4000])),
            0..60,
        ),
    ) {
        let mut node = Node0::bgp(NODES);
        for n in 0..NODES {
            node.report(n).bgp.established.insert("leaf".into(), [IpFamily::V4].into());
        }
        node.view.current_since = Some(Timestamp::ZERO);
        apply(&mut node, Edit::Session);
        apply(&mut node, Edit::Eip(false, Some((Announcement::Layer2, is_bgp))));

        let (mut memos, mut memory, mut dead, mut seconds) = (Memos::default(), Memory::default(), DeadNodes::default(), 0);
        for (edits, pause) in rounds {
            edits.into_iter().for_each(|edit| apply(&mut node, edit));
            seconds += pause;
            let (now, mut other_memory) = (ironlb_testkit::seconds(seconds), memory.clone());

            let fresh = run(&node, &mut Memos::default(), &mut other_memory, &mut DeadNodes::default(), now);
            let (step, plan) = run(&node, &mut memos, &mut memory, &mut dead, now);

            prop_assert_eq!((&step, &plan), (&fresh.0, &fresh.1));
            memory.answering = step.announcements.layer2.into_iter().map(|(vip, spec)| (vip, spec.interface)).collect();
        }
    }
}
