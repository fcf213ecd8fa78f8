//! An address that is withheld for a conflict stays withheld while Eips are edited, and a live address stays announced.
//!
//! The rules of `unannounced` are in three crates, so this test runs the decisions of the controller and of a speaker.
//! See "A new address" in `docs/design/ipam-rules.md`.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{Established, LocalView};
use ironlb_model::well_known::condition::{ANNOUNCED, ROUTE_RESTRICTIONS};
use ironlb_model::{
    Announcement, ConflictDetection, Eip, InterfaceChoice, InterfaceName, IpFamily, Pools, Reason, Record,
    ReportedConflict, Service, ServiceId, Snapshot, SpeakerReport, WallTime,
};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::Config;
use serde_json::{from_value, json};

use crate::Memory;
use crate::testing::*;

const EIPS: &[&str] = &["a", "b"];
/// The other host had the address of this Service first.
const WITHHELD: &str = "n/withheld";
/// The other host took the address of this Service after the node had announced it.
const LIVE: &str = "n/live";

/// Where the addresses of the Eips are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lan {
    NodeSubnet,
    /// The Eip names an interface without an address.
    Vlan,
    /// The Eip has `can_reach`, with a target behind a router.
    Routed,
}

#[derive(Debug, Clone, Copy)]
struct Layout {
    lan: Lan,
    with_bgp: bool,
    /// True if the Services have their addresses in the record instead of a request.
    is_restored: bool,
}

impl Layout {
    fn address(self, last: u8) -> IpAddr {
        if self.lan == Lan::NodeSubnet { [10, 0, 0, last].into() } else { [192, 0, 2, last].into() }
    }

    /// The interface on which the node hears the other host.
    fn interface(self) -> InterfaceName {
        if self.lan == Lan::NodeSubnet { "eth0".into() } else { "vlan7".into() }
    }

    fn eip(self, name: &str, first: u8, conflict_detection: ConflictDetection) -> Eip {
        let interface = match self.lan {
            Lan::NodeSubnet => InterfaceChoice::BySubnet,
            Lan::Vlan => InterfaceChoice::Named(self.interface()),
            Lan::Routed => InterfaceChoice::CanReach(ip("198.51.100.1")),
        };
        let range = format!("{}-{}", self.address(first), self.address(9));
        Eip { interface, conflict_detection, bgp_enabled: self.with_bgp.then_some(true), ..eip(name, &range) }
    }
}

/// A rename is a `Write` and a `Delete`, in either order.
#[derive(Debug, Clone, Copy)]
enum Op {
    /// Creates an Eip with the addresses of both Services, or replaces its spec.
    Write(&'static str, ConflictDetection),
    /// Removes the addresses of both Services from an Eip.
    Shrink(&'static str),
    Delete(&'static str),
    /// `kubectl replace` of a Service.
    Replace(&'static str),
    NewLeader,
    RestartSpeaker,
    StopOtherHost,
    RunController,
    RunSpeaker,
}

fn any_history() -> impl Strategy<Value = (Layout, Vec<Op>)> {
    let lan = select(&[Lan::NodeSubnet, Lan::Vlan, Lan::Routed]);
    let layout =
        (lan, any::<(bool, bool)>()).prop_map(|(lan, (with_bgp, is_restored))| Layout { lan, with_bgp, is_restored });
    let lenient = select(&[ConflictDetection::Warn, ConflictDetection::Disabled]);
    let op = prop_oneof![
        3 => select(EIPS).prop_map(|name| Op::Write(name, ConflictDetection::Enforce)),
        1 => (select(EIPS), lenient).prop_map(|(name, detection)| Op::Write(name, detection)),
        3 => select(EIPS).prop_map(Op::Shrink),
        6 => select(EIPS).prop_map(Op::Delete),
        4 => select(&[WITHHELD, LIVE]).prop_map(Op::Replace),
        2 => Just(Op::NewLeader),
        3 => Just(Op::RestartSpeaker),
        1 => Just(Op::StopOtherHost),
        6 => Just(Op::RunController),
        6 => Just(Op::RunSpeaker),
    ];
    (layout, prop::collection::vec(op, 1..20))
}

/// Changes the speaker's view before each of its decisions.
type ViewChange = fn(&mut Snapshot);

/// One node with a router.
struct TestCluster {
    layout: Layout,
    snapshot: Snapshot,
    leader: Memory,
    speaker: ironlb_announce::Memory,
    last_step: Option<ironlb_announce::Step>,
    view: LocalView,
    view_change: ViewChange,
    other_host_has: Vec<IpAddr>,
    /// True if a decision has ended a conflict although the other host still answered.
    has_dropped_conflict: bool,
    now: u64,
}

fn new_view() -> LocalView {
    let node = site::node_name(0);
    let mut interfaces = site::interfaces(0);
    interfaces.by_name.insert("vlan7".into(), site::interface("vlan7", &[]));
    let session = Established {
        local_address: site::node_address(0),
        families: [IpFamily::V4].into(),
        router: site::router(1),
        keeps_routes: false,
    };
    let established = [("router".to_owned(), session)].into();
    LocalView { interfaces, established, candidates: [node.clone()].into(), ..LocalView::new(node) }
}

impl TestCluster {
    fn new(layout: Layout, view_change: ViewChange) -> Self {
        let services = [(WITHHELD, 1), (LIVE, 2)].map(|(id, last)| {
            let mut one = Service { is_always_announced: true, ..service(id) };
            if layout.is_restored {
                one.past.record = Record::of([layout.address(last)]);
            } else {
                one.requested = vec![layout.address(last)];
            }
            one
        });
        let mut snapshot = snapshot(&[layout.eip("a", 1, ConflictDetection::Enforce)], &services);
        snapshot.nodes.insert(site::node_name(0), Arc::new(site::node(0)));

        let conf = json!({"metadata": {"name": "default"}, "spec": {"as": 65000}});
        let (conf, _) = ironlb_translate::bgp_conf(&from_value(conf).unwrap());
        snapshot.bgp_confs.insert(conf.name.clone(), Arc::new(conf));
        let spec = json!({"conf": {"neighborAddress": "10.255.255.254", "peerAs": 65001}});
        let (peer, _) =
            ironlb_translate::bgp_peer(&from_value(json!({"metadata": {"name": "router"}, "spec": spec})).unwrap());
        snapshot.bgp_peers.insert(peer.name.clone(), Arc::new(peer));

        let mut cluster = Self {
            layout,
            snapshot,
            leader: memory(),
            speaker: ironlb_announce::Memory::default(),
            last_step: None,
            view: new_view(),
            view_change,
            other_host_has: vec![layout.address(1)],
            has_dropped_conflict: false,
            now: 0,
        };
        cluster.settle();
        cluster.other_host_has.push(layout.address(2));
        cluster
    }

    fn perform(&mut self, op: Op) {
        match op {
            Op::Write(name, detection) => self.write(self.layout.eip(name, 1, detection)),
            Op::Shrink(name) => {
                if let Some(before) = self.snapshot.eips.get(&name.into()) {
                    self.write(self.layout.eip(name, 5, before.conflict_detection));
                }
            }
            Op::Delete(name) => drop(self.snapshot.eips.remove(&name.into())),
            Op::Replace(id) => remove_marks(Arc::make_mut(self.snapshot.services.get_mut(&service(id).id).unwrap())),
            Op::NewLeader => self.leader = memory(),
            Op::RestartSpeaker => {
                self.speaker = ironlb_announce::Memory::default();
                self.last_step = None;
                self.view = new_view();
            }
            Op::StopOtherHost => self.other_host_has.clear(),
            Op::RunController => self.run_controller(),
            Op::RunSpeaker => self.run_speaker(),
        }
    }

    /// The status of an existing Eip stays.
    fn write(&mut self, mut eip: Eip) {
        if let Some(before) = self.snapshot.eips.get(&eip.name) {
            eip.status = before.status.clone();
            eip.version.0 = before.version.0 + 1;
        }
        self.snapshot.eips.insert(eip.name.clone(), Arc::new(eip));
    }

    fn settle(&mut self) {
        for _ in 0..3 {
            self.run_controller();
            self.run_speaker();
        }
    }

    fn run_controller(&mut self) {
        self.now += 20;
        settle(&mut self.snapshot, &mut self.leader, seconds(self.now));
    }

    /// Decides, probes and reports until nothing changes.
    fn run_speaker(&mut self) {
        for _ in 0..4 {
            let mut seen = self.snapshot.clone();
            (self.view_change)(&mut seen);
            let trimmed = seen.services.values().filter_map(|service| Service::clone(service).trimmed());
            seen.services = trimmed.map(|service| (service.id.clone(), Arc::new(service))).collect();

            let seen = seen.map_reports(|report| report.into());
            let targets = ironlb_announce::can_reach_targets(&seen, self.last_step.as_ref());
            self.view.can_reach = targets.into_iter().map(|target| (target, self.layout.interface())).collect();

            let step = ironlb_announce::full_step(&seen.unreduced(), &self.view, &mut self.speaker, seconds(self.now));
            self.probe_and_claim(&step.announcements);
            self.report(step.announcements.report.clone());
            self.last_step = Some(step);
        }
    }

    /// What crate `membership` does with a decision.
    fn probe_and_claim(&mut self, decided: &ironlb_announce::Announcements) {
        let lan = self.layout.interface();
        let is_still_probed = |vip: &IpAddr| decided.in_conflict.get(&lan).is_some_and(|vips| vips.contains(vip));
        self.view.used.retain(|vip, _| self.other_host_has.contains(vip));
        self.has_dropped_conflict |= !self.view.used.keys().all(is_still_probed);
        self.view.used.retain(|vip, _| is_still_probed(vip));

        self.speaker.answering.retain(|vip, _| decided.layer2.contains_key(vip));
        for (vip, spec) in &decided.layer2 {
            let is_probed = decided.new.contains(vip) && !self.speaker.answering.contains_key(vip);
            if is_probed && spec.interface == lan && self.other_host_has.contains(vip) {
                self.view.used.insert(*vip, mac(0xee));
            } else {
                self.speaker.answering.insert(*vip, spec.interface.clone());
            }
        }
        self.view.owners = self.speaker.answering.keys().map(|vip| (*vip, self.view.node.clone())).collect();
    }

    fn report(&mut self, mut report: SpeakerReport) {
        report.owned = self.speaker.answering.clone();
        report.owned_count = u64::try_from(report.owned.len()).unwrap();
        let last_heard = WallTime(i64::try_from(self.now).unwrap());
        report.conflicts =
            self.view.used.iter().map(|(&vip, &mac)| ReportedConflict { vip, mac, last_heard }).collect();
        self.snapshot.speakers.insert(report.node.clone(), Arc::new(report));
    }

    fn service(&self, id: &str) -> &Service {
        &self.snapshot.services[&ServiceId::parse(id).unwrap()]
    }

    fn is_announced(&self, address: IpAddr) -> bool {
        let report = &self.snapshot.speakers[&self.view.node];
        report.owned.contains_key(&address) || report.bgp.advertised.contains(&address)
    }

    fn has_route(&self) -> bool {
        !self.snapshot.speakers[&self.view.node].bgp.advertised.is_empty()
    }

    /// `None` if no Eip has the withheld address.
    fn conflict_detection(&self) -> Option<ConflictDetection> {
        let pools = Pools::new(&self.snapshot);
        let eip = pools.eip_of(self.layout.address(1), &self.service(WITHHELD).id)?;
        Some(pools.eip(eip).conflict_detection)
    }

    /// True if the user has released the withheld address.
    fn is_released(&self) -> bool {
        self.other_host_has.is_empty() || self.conflict_detection().is_some_and(|set| set != ConflictDetection::Enforce)
    }
}

fn run(layout: Layout, ops: &[Op], view_change: ViewChange) -> Result<(), String> {
    let (withheld, live) = (layout.address(1), layout.address(2));
    let mut cluster = TestCluster::new(layout, view_change);
    let mut was_released = false;
    for op in ops.iter().chain([Op::RunController, Op::RunSpeaker].iter().cycle().take(6)) {
        cluster.perform(*op);
        was_released |= cluster.is_released();

        check(was_released || !cluster.is_announced(withheld), || format!("{withheld} is taken from its host"))?;
        // The next probe would find the host again, but until then the Service shows another reason.
        check(was_released || !cluster.has_dropped_conflict, || format!("{withheld} has lost its conflict"))?;
        check(cluster.service(WITHHELD).has_in_status(withheld), || format!("{withheld} is replaced"))?;
        check(layout.with_bgp || !cluster.has_route(), || "an Eip without BGP has caused a route".to_owned())?;
        check(!cluster.service(LIVE).past.marks(live).is_unannounced, || format!("{live} is unannounced again"))?;
    }

    check(cluster.is_announced(live), || format!("{live} is no longer announced"))?;
    let interface = cluster.speaker.answering.get(&live);
    check(layout.with_bgp || interface == Some(&layout.interface()), || format!("{live} is on {interface:?}"))?;
    // Outside the subnets of the nodes, only the Eip names the LAN.
    let is_lan_known = cluster.conflict_detection().is_some() || layout.lan == Lan::NodeSubnet;
    if is_lan_known && cluster.is_released() {
        check(cluster.is_announced(withheld), || format!("{withheld} is still withheld"))?;
    }
    if is_lan_known && !was_released {
        let shown = cluster.service(WITHHELD).shown_condition(ANNOUNCED).unwrap();
        check(shown.reason == Reason::AddressConflict, || format!("{WITHHELD} shows {shown:?}"))?;
    }
    Ok(())
}

/// Broken: an address is new only while an Eip exists.
fn new_only_with_an_eip(snapshot: &mut Snapshot) {
    if snapshot.eips.is_empty() {
        for service in snapshot.services.values_mut() {
            remove_address_marks(Arc::make_mut(service));
        }
    }
}

#[test]
fn property_finds_a_speaker_that_probes_only_with_an_eip() {
    assert!(finds(200, any_history(), |(layout, ops)| {
        run(layout, &ops, new_only_with_an_eip).is_err_and(|fault| fault.contains("is taken from its host"))
    }));
}

#[test]
fn address_stays_withheld_after_a_deletion_a_restart_and_a_replacement() {
    for lan in [Lan::NodeSubnet, Lan::Vlan, Lan::Routed] {
        let mut ops = Vec::new();
        for op in [Op::Delete("a"), Op::RestartSpeaker, Op::Replace(WITHHELD)] {
            ops.extend([op, Op::RunController, Op::RunSpeaker, Op::RunController, Op::RunController]);
        }

        assert_eq!(run(Layout { lan, with_bgp: true, is_restored: false }, &ops, |_| {}), Ok(()), "{lan:?}");
    }
}

/// The report still says that no Eip has the address.
#[test]
fn address_stays_withheld_if_its_service_is_replaced_before_the_speaker_sees_the_new_eip() {
    let without_eip = [Op::Delete("a"), Op::RestartSpeaker, Op::RunSpeaker];
    let with_new_eip = [Op::Write("b", ConflictDetection::Enforce), Op::RunController, Op::Replace(WITHHELD)];
    let layout = Layout { lan: Lan::NodeSubnet, with_bgp: false, is_restored: false };

    assert_eq!(run(layout, &[without_eip, with_new_eip].concat(), |_| {}), Ok(()));
}

#[test]
fn end_of_the_conflict_releases_the_address_of_a_deleted_eip_on_a_vlan() {
    let layout = Layout { lan: Lan::Vlan, with_bgp: false, is_restored: false };
    let mut cluster = TestCluster::new(layout, |_| {});
    cluster.perform(Op::Delete("a"));
    cluster.settle();
    assert!(!cluster.is_announced(layout.address(1)));

    cluster.perform(Op::StopOtherHost);
    cluster.settle();

    assert!(cluster.is_announced(layout.address(1)));
}

#[test]
fn live_address_of_a_deleted_eip_stays_on_the_route_to_its_target() {
    let layout = Layout { lan: Lan::Routed, with_bgp: false, is_restored: false };
    let mut cluster = TestCluster::new(layout, |_| {});

    cluster.perform(Op::Delete("a"));
    cluster.settle();

    assert_eq!(cluster.speaker.answering.get(&layout.address(2)), Some(&layout.interface()));
}

#[test]
fn address_of_a_deleted_layer2_eip_gets_no_route_if_bgp_is_set_up_later() {
    let layout = Layout { lan: Lan::Vlan, with_bgp: false, is_restored: false };
    let mut cluster = TestCluster::new(layout, |_| {});
    let peers = std::mem::take(&mut cluster.snapshot.bgp_peers);
    cluster.settle();
    cluster.perform(Op::Delete("a"));
    cluster.settle();

    cluster.snapshot.bgp_peers = peers;
    cluster.perform(Op::RestartSpeaker);
    cluster.settle();

    assert!(!cluster.has_route());
}

/// The reason `External` of the Service would stop the route too, but another address can replace it.
#[test]
fn address_of_a_deleted_eip_that_only_allocated_gets_no_route() {
    let layout = Layout { lan: Lan::Vlan, with_bgp: false, is_restored: false };
    let mut cluster = TestCluster::new(layout, |_| {});
    let lan = layout.eip("a", 1, ConflictDetection::Enforce);
    cluster.write(Eip { announcement: Announcement::Bgp, bgp_enabled: Some(false), ..lan });
    cluster.settle();
    cluster.perform(Op::Delete("a"));
    let live = Arc::make_mut(cluster.snapshot.services.get_mut(&service(LIVE).id).unwrap());
    live.edit_conditions(|all| all.retain(|shown| shown.kind != ANNOUNCED));

    cluster.perform(Op::RestartSpeaker);
    cluster.settle();

    assert!(!cluster.has_route());
    assert_eq!(cluster.service(LIVE).shown_condition(ANNOUNCED).unwrap().reason, "NoMatchingEip");
}

/// A speaker can start before a controller has copied the mark to the condition.
#[test]
fn address_stays_withheld_if_only_the_record_has_its_mark() {
    let layout = Layout { lan: Lan::NodeSubnet, with_bgp: true, is_restored: false };
    for first in [Op::RunSpeaker, Op::RunController] {
        let mut cluster = TestCluster::new(layout, |_| {});
        let stored = Arc::make_mut(cluster.snapshot.services.get_mut(&service(WITHHELD).id).unwrap());
        stored.edit_conditions(|all| all.retain(|shown| shown.kind != ROUTE_RESTRICTIONS));

        for op in [Op::RestartSpeaker, Op::NewLeader, first, Op::RunController, Op::Replace(WITHHELD)] {
            cluster.perform(op);
        }
        cluster.settle();

        assert!(!cluster.is_announced(layout.address(1)), "{first:?}");
    }
}

proptest! {
    #![proptest_config(Config { cases: 512, failure_persistence: None, ..Config::default() })]

    #[test]
    fn only_the_end_of_the_conflict_or_a_lenient_eip_releases_an_address((layout, ops) in any_history()) {
        prop_assert_eq!(run(layout, &ops, |_| {}), Ok(()));
    }
}
