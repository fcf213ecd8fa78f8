//! Random faults in a cluster with two LANs and a router. Each outage must end as promised (`recovery.rs`), and in its
//! shorter time (`promise.rs`). After the last repair, pod failover must end, and the router's ARP entries must become
//! right.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ironlb_announce::FullSnapshot;
use ironlb_model::{
    AddressRange, Announcement, Asn, BgpConf, BgpPeer, Eip, GracefulRestart, InterfaceChoice, IpFamily, LocalBgpConfig,
    Neighbor, Peering, Pool, SplitMix64, TrafficPolicy,
};

use crate::cluster::{Bug, CLUSTER, Cluster, FRONT, Fault, RESTART_TIME, gateway, in_ipv6, routed_target};
use crate::pod_failover::RETURNED;
use crate::promise::{DOUBTFUL, Past, breaches, is_heard_everywhere, later_service, service};
use crate::random::Random;
use crate::recovery::Recovery;
use crate::refresh::CORRECTED;
use crate::{Verdict, site};

/// A release runs the seeds from 0 up to this one, and `make test-rest` runs the first [`USUAL_HISTORIES`].
const FIXED_SEEDS: u64 = 1000;
const USUAL_HISTORIES: u64 = 256;

/// The fixed seeds that fail, and that the test skips. `docs/design/combined-failures.md` has a line that names each.
const KNOWN_SEEDS: [u64; 0] = [];

/// The number of attempts to begin a fault in one run.
const FAULTS: usize = 20;

/// A quiet period, in milliseconds. Chosen: longer than each timer of a speaker that a fault of a run starts.
const QUIET: u64 = 180_000;

/// The time between two checks, in milliseconds.
const STEP: u64 = 250;

/// The kinds of faults that a history draws.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultKind {
    PowerCut,
    /// Each node has its own repair, so the nodes boot at any distance.
    PowerCutOfAll,
    Cable,
    ClusterCable,
    SwitchPort,
    OneWayCut,
    LossyLink,
    NodeWithoutApiServer,
    ApiServerDown,
    RouterDown,
    StuckSpeaker,
    ShortPauses,
    Crash,
    Upgrade,
    Rollback,
    SpeakerRemoved,
    Drain,
    Cordon,
    ExcludeLabel,
    PodMoves,
    NewService,
    LostProxyTable,
}

impl FaultKind {
    /// A kind that is listed twice is twice as likely.
    const ALL: [Self; 25] = [
        Self::PowerCut,
        Self::PowerCutOfAll,
        Self::Cable,
        Self::ClusterCable,
        Self::SwitchPort,
        Self::OneWayCut,
        Self::LossyLink,
        Self::NodeWithoutApiServer,
        Self::NodeWithoutApiServer,
        Self::ApiServerDown,
        Self::RouterDown,
        Self::StuckSpeaker,
        Self::ShortPauses,
        Self::Crash,
        Self::Upgrade,
        Self::Rollback,
        Self::SpeakerRemoved,
        Self::SpeakerRemoved,
        Self::Drain,
        Self::Cordon,
        Self::Cordon,
        Self::ExcludeLabel,
        Self::PodMoves,
        Self::NewService,
        Self::LostProxyTable,
    ];
}

/// What a history has in addition to its random choices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    Any,
    /// Each speaker is the only one that the other hears.
    TwoSpeakers,
    /// No node has a subnet on the second LAN, so an Eip names the interface and the gateway.
    WithoutSubnet {
        has_link_local: bool,
    },
    /// The Eips choose their interfaces by targets behind the routers.
    RoutedCanReach,
}

impl Layout {
    /// The layout has its own random numbers, so a further layout leaves most seeds their histories.
    fn of(seed: u64) -> Self {
        let mut random = Random(SplitMix64::new(seed.rotate_left(32)));
        match random.between(1, 6) {
            1 => Self::TwoSpeakers,
            2 => Self::WithoutSubnet { has_link_local: !random.one_in(3) },
            3 => Self::RoutedCanReach,
            _ => Self::Any,
        }
    }
}

/// The families of the Services in Layer 2. Like the layout, they have their own random numbers.
fn families(seed: u64, layout: Layout) -> &'static [IpFamily] {
    use IpFamily::{V4, V6};
    if layout == (Layout::WithoutSubnet { has_link_local: false }) {
        return &[V4];
    }
    Random(SplitMix64::new(seed.rotate_left(16))).fork().one_of(&[&[V4][..], &[V4], &[V6], &[V4, V6]])
}

/// How many of the first nodes have the exclude label, like a control plane. In a fifth of the clusters, one node has it.
/// In another fifth, all nodes have it except for up to two workers. This has its own random numbers too.
fn labeled_nodes(seed: u64, nodes: u32) -> u32 {
    match seed % 5 {
        3 => nodes - Random(SplitMix64::new(seed.rotate_left(48))).fork().one_of(&[0, 0, 1, 1, 2]),
        4 => 1,
        _ => 0,
    }
}

/// The same Eip with these families.
fn with_families(eip: &Eip, families: &[IpFamily]) -> Eip {
    let in_family = |address, family: &IpFamily| if *family == IpFamily::V6 { in_ipv6(address) } else { address };
    let range = eip.span.ranges()[0];
    let in_each = |family| AddressRange::new(in_family(range.first(), family), in_family(range.last(), family));
    let pool = Pool::new(&families.iter().map(|family| in_each(family).unwrap()).collect::<Vec<_>>(), &[]);
    let gateways = eip.gateways.iter().flat_map(|one| families.iter().map(|family| in_family(*one, family)));
    Eip { span: pool.clone(), pool, gateways: gateways.collect(), ..eip.clone() }
}

/// Two to ten nodes, of which some have a second LAN. Some of three Eips: on each LAN, and in BGP. Each Eip has a
/// Service of each policy. In a third of the clusters, the Eips of the LANs are in BGP too. In half of the Eips, a
/// later Service shares a vip.
fn cluster(seed: u64, bug: Bug) -> Cluster {
    let mut random = Random(SplitMix64::new(seed));
    let layout = Layout::of(seed);
    let nodes = if layout == Layout::TwoSpeakers { 2 } else { random.one_of(&[2, 2, 3, 3, 3, 4, 7, 10]) };
    let mut site = site::site(nodes, 0);
    let eip = |name, prefix, announcement| Eip {
        announcement,
        bgp_enabled: seed.is_multiple_of(3).then_some(true),
        ..site::eip(name, prefix)
    };
    let mut front = eip("front", "192.168.9.0/30", Announcement::Layer2);
    if matches!(layout, Layout::WithoutSubnet { .. }) {
        front.interface = InterfaceChoice::Named("eth1".into());
        front.gateways = vec![gateway(FRONT)];
    }
    let mut eips =
        [eip("cluster", "10.0.0.0/30", Announcement::Layer2), front, eip("routed", "172.16.0.0/30", Announcement::Bgp)];
    if layout == Layout::RoutedCanReach {
        for lan in [CLUSTER, FRONT] {
            eips[lan].interface = InterfaceChoice::CanReach(routed_target(lan));
        }
    }
    let families = families(seed, layout);
    for lan in [CLUSTER, FRONT] {
        eips[lan] = with_families(&eips[lan], families);
    }
    let chosen: &[usize] = match layout {
        Layout::Any => random.one_of(&[&[1][..], &[2], &[0, 1], &[1, 2], &[0, 1, 2]]),
        _ => random.one_of(&[&[1][..], &[0, 1]]),
    };
    site.eips = chosen.iter().map(|n| (eips[*n].name.clone(), Arc::new(eips[*n].clone()))).collect();
    (0..labeled_nodes(seed, nodes)).for_each(|n| site::edit_node(&mut site, n, |node| node.excluded = true));
    site.speakers.clear();
    add_router(&mut site);
    let mut cluster = Cluster::of(site, seed, bug);
    cluster.watch_every = Duration::MAX;
    cluster.has_pod_addresses = true;
    cluster.families = families;
    if cluster.has_ipv6() {
        cluster.has_front_link_local = true;
        cluster.default_gateways.extend([CLUSTER, FRONT].map(gateway).map(in_ipv6));
    }
    if let Layout::WithoutSubnet { has_link_local } = layout {
        cluster.has_front_subnet = false;
        cluster.has_front_link_local = has_link_local;
    }
    for node in cluster.all() {
        cluster.node_mut(node).has_front = node == 0 || layout == Layout::TwoSpeakers || !random.one_in(4);
    }
    for ranges in chosen.iter().map(|n| eips[*n].span.ranges()) {
        cluster.vips.extend(ranges.iter().flat_map(|range| [range.first(), range.last()]));
        let range = ranges[0];
        for (vip, policy) in [(range.first(), TrafficPolicy::Cluster), (range.last(), TrafficPolicy::Local)] {
            let pods = pods(&cluster, &mut random);
            cluster.fault(Fault::Allocate(vip, policy, pods));
        }
        if random.one_in(2) {
            let pod = any_node(&cluster, &mut random);
            cluster.fault(Fault::Share(random.one_of(&[range.first(), range.last()]), vec![pod]));
        }
    }
    cluster
}

/// Adds the BgpConf, and the BgpPeer of the router.
pub(crate) fn add_router(site: &mut FullSnapshot) {
    let families = [IpFamily::V4].into();
    let graceful_restart =
        Some(GracefulRestart { restart_time: RESTART_TIME, helper_only: false, notification: false });
    let local_config =
        Some(LocalBgpConfig { asn: Asn::new(64_512), families, graceful_restart, ..LocalBgpConfig::default() });
    let peering = Some(Peering::new(Neighbor::Address(site::ip("192.168.0.254")), Asn::new(65_000).unwrap()));
    site.bgp_confs
        .insert("default".into(), Arc::new(BgpConf { name: "default".into(), local_config, ..BgpConf::default() }));
    site.bgp_peers.insert("router".into(), Arc::new(BgpPeer { name: "router".into(), peering, ..BgpPeer::default() }));
}

fn any_node(cluster: &Cluster, random: &mut Random) -> u32 {
    random.one_of(&Vec::from_iter(cluster.all()))
}

/// The nodes of one or two pods.
fn pods(cluster: &Cluster, random: &mut Random) -> Vec<u32> {
    (0..random.between(1, 2)).map(|_| any_node(cluster, random)).collect()
}

/// A fault of this kind, and the step that ends it.
fn any_fault(cluster: &Cluster, kind: FaultKind, mut random: Random) -> Option<(Fault, Option<Fault>)> {
    use FaultKind::*;
    let (node, other) = (any_node(cluster, &mut random), any_node(cluster, &mut random));
    let lan = random.one_of(&[CLUSTER, FRONT]);
    // A fault names a Service by its first address.
    let vip = service(&cluster.site, random.one_of(&cluster.vips))?.addresses().min()?;
    let (sends, receives) = random.one_of(&[(false, false), (false, true), (true, false)]);
    let policy = random.one_of(&[TrafficPolicy::Cluster, TrafficPolicy::Local]);
    let pods = pods(cluster, &mut random);
    let running = cluster.running(node);
    let pair = |fault: &dyn Fn(bool) -> Fault, is_begin| Some((fault(is_begin), Some(fault(!is_begin))));
    let has_api_server = cluster.has_api_server;
    // Only a kubelet with the API server starts and deletes pods.
    let has_kubelet = cluster.reaches_api_server(node) && !running.is_empty();
    match kind {
        PowerCut => pair(&|on| Fault::Power(node, on), false),
        Cable => pair(&|is_in| Fault::Cable(node, lan, is_in), false),
        ClusterCable => pair(&|is_in| Fault::Cable(node, CLUSTER, is_in), false),
        SwitchPort => Some((
            Fault::Port { node, lan, sends, receives },
            Some(Fault::Port { node, lan, sends: true, receives: true }),
        )),
        OneWayCut if node != other => pair(&|passes| Fault::Path(lan, node, other, passes), false),
        LossyLink => Some((Fault::Loss(node, lan, random.one_of(&[300, 500, 800])), Some(Fault::Loss(node, lan, 0)))),
        NodeWithoutApiServer => pair(&|has_it| Fault::ApiServer(node, has_it), false),
        ApiServerDown => pair(&Fault::ControlPlane, false),
        RouterDown => pair(&Fault::Router, false),
        StuckSpeaker => {
            let stop = random.one_of(&[Fault::Stop as fn(u32, bool) -> Fault, Fault::Stall, Fault::Pause]);
            pair(&|is_stopped| stop(node, is_stopped), true)
        }
        ShortPauses => pair(&|is_starved| Fault::Starve(node, is_starved), true),
        Crash if !running.is_empty() => Some((Fault::Crash(random.one_of(&running), random.between(50, 10_000)), None)),
        Upgrade if has_kubelet => Some((Fault::Start(node), None)),
        Rollback if has_kubelet => {
            let start = random.one_of(&[Fault::Start(node), Fault::StartBroken(node), Fault::StartBroken(node)]);
            Some((start, Some(Fault::DeletePod(cluster.processes.len()))))
        }
        SpeakerRemoved if has_kubelet => Some((Fault::Terminate(node), Some(Fault::Start(node)))),
        Drain if has_api_server => pair(&|is_drained| Fault::Drain(node, is_drained), true),
        Cordon if has_api_server => pair(&|is_cordoned| Fault::Cordon(node, is_cordoned), true),
        ExcludeLabel if has_api_server => pair(&|is_excluded| Fault::Exclude(node, is_excluded), true),
        PodMoves if has_api_server && later_service(cluster, vip).is_some() && random.one_in(2) => {
            Some((Fault::Share(vip, pods), None))
        }
        PodMoves | NewService if has_api_server && random.one_in(2) => {
            // In a drain, the old pods terminate before the new ones are ready.
            let ready = if random.one_in(4) { Vec::new() } else { pods.clone() };
            Some((Fault::ReplacePods(vip, ready), Some(Fault::MovePods(vip, pods))))
        }
        PodMoves if has_api_server => Some((Fault::MovePods(vip, pods), None)),
        NewService if has_api_server => Some((Fault::Allocate(vip, policy, pods), None)),
        LostProxyTable => pair(&|has_it| Fault::ProxyTable(node, has_it), false),
        _ => None,
    }
}

pub(crate) struct Run {
    pub(crate) cluster: Cluster,
    /// The steps that end the present faults.
    repairs: Vec<Fault>,
    /// Since when each breach lasts, or since the last fault if that is later.
    open: BTreeMap<String, u64>,
    /// The last times at which a speaker had old objects, and at which the API server was down.
    old_objects_at: Option<u64>,
    outage_at: Option<u64>,
    /// The last time at which a node lacked kube-proxy's table.
    lost_table_at: Option<u64>,
    /// For each LAN: the last repair of a port that could only receive, of a one-way cut, or of a lossy link.
    unmuted_at: [Option<u64>; 2],
    /// The last start of a node or a speaker.
    started_at: Option<u64>,
    /// The last time at which the link of each node lost some or all frames and kept its carrier.
    lost_frames_at: BTreeMap<u32, u64>,
    deaf_while_alone: Option<u32>,
    recovery: Recovery,
}

impl Run {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            repairs: Vec::new(),
            open: BTreeMap::new(),
            old_objects_at: None,
            outage_at: None,
            lost_table_at: None,
            unmuted_at: [None; 2],
            started_at: None,
            lost_frames_at: BTreeMap::new(),
            deaf_while_alone: None,
            recovery: Recovery::default(),
        }
    }

    /// Lets time pass. `is_patient`: waits longer, until the promise holds.
    pub(crate) fn wait(&mut self, millis: u64, is_patient: bool) -> Verdict {
        let end = self.cluster.millis() + millis;
        self.cluster.run(millis % STEP);
        while self.cluster.millis() < end || is_patient && (!self.open.is_empty() || self.recovery.is_counting) {
            self.cluster.run(STEP);
            self.recovery.check(&mut self.cluster, STEP)?;
            let (cluster, now) = (&self.cluster, self.cluster.millis());
            let is_behind = |node| !cluster.reaches_api_server(node) && !cluster.node(node).is_off;
            let is_stuck = cluster.processes.iter().any(|process| process.is_running && !process.works());
            self.old_objects_at = (is_stuck || cluster.all().any(is_behind)).then_some(now).or(self.old_objects_at);
            self.outage_at = (!cluster.has_api_server).then_some(now).or(self.outage_at);
            if cluster.nodes.iter().any(|node| node.lacks_proxy_table) {
                self.lost_table_at = Some(now);
            }
            let loses_frames = |node: &u32| [CLUSTER, FRONT].iter().any(|lan| cluster.lan(*lan).loses_frames_of(*node));
            self.lost_frames_at.extend(cluster.all().filter(loses_frames).map(|node| (node, now)));
            // A node whose losses begin beside another bad link suspects a flood, which only `recovery.rs` limits.
            if self.lost_frames_at.values().all(|at| now - at >= QUIET) {
                self.lost_frames_at.clear();
            }
            self.deaf_while_alone = self.find_deaf_while_alone();
            let doubtful = self.lost_frames_at.iter().filter(|(_, at)| now - **at < DOUBTFUL);
            let is_recent = |at: Option<u64>| at.is_some_and(|at| now - at < 60_000);
            let past = Past {
                had_old_objects: is_recent(self.old_objects_at),
                had_api_outage: is_recent(self.outage_at),
                had_lost_table: is_recent(self.lost_table_at),
                since_mute_node: self.unmuted_at.map(|at| Some(now - at?)),
                bad_links: self.lost_frames_at.len(),
                doubtful: doubtful.map(|(node, _)| *node).collect(),
                deaf_while_alone: self.deaf_while_alone,
            };

            let before = std::mem::take(&mut self.open);
            for (what, limit) in breaches(cluster, &past) {
                let since = before.get(&what).copied().unwrap_or(now);
                if now - since > limit {
                    self.wait_for_recovery()?;
                    return Err(format!("from {since} ms to {now} ms: {what}"));
                }
                self.open.insert(what, since);
            }
        }
        Ok(())
    }

    /// An outage that exceeds its shorter time may break the promise too, which is worse.
    fn wait_for_recovery(&mut self) -> Verdict {
        while self.recovery.is_counting {
            self.cluster.run(STEP);
            self.recovery.check(&mut self.cluster, STEP)?;
        }
        Ok(())
    }

    pub(crate) fn inject(&mut self, fault: Fault) {
        let now = self.cluster.millis();
        let unmuted = match fault {
            Fault::Port { node, lan, sends: true, .. } if self.cluster.lan(lan).only_receives(node) => Some(lan),
            Fault::Path(lan, _, _, true) | Fault::Loss(_, lan, 0) => Some(lan),
            _ => None,
        };
        if let Some(lan) = unmuted {
            self.unmuted_at[lan] = Some(now);
        }
        if self.leaves_unheard_witness(&fault) {
            self.unmuted_at = [Some(now); 2];
        }
        if matches!(fault, Fault::Power(_, true) | Fault::Start(_)) {
            self.started_at = Some(now);
        }
        self.cluster.fault(fault);
        self.deaf_while_alone = self.find_deaf_while_alone();
        self.open.clear();
        self.recovery.restart(&mut self.cluster);
    }

    /// See [`Past::deaf_while_alone`].
    fn find_deaf_while_alone(&self) -> Option<u32> {
        let cluster = &self.cluster;
        // Without a subnet, a new speaker cannot tell that it should hear others.
        let is_alone = !cluster.has_front_subnet
            || !cluster.all().any(|node| cluster.node(node).has_front && is_heard_everywhere(cluster, node));
        let mut deaf = cluster.all().filter(|node| cluster.lan(FRONT).only_sends(*node));
        deaf.find(|node| is_alone || self.deaf_while_alone == Some(*node))
    }

    /// True if a speaker is starting or paused while another one fails. If that was its only neighbor, the speaker never
    /// learns that it is heard, and waits as if it could not send (`docs/design/combined-failures.md`).
    fn leaves_unheard_witness(&self, fault: &Fault) -> bool {
        let cluster = &self.cluster;
        match *fault {
            Fault::Power(_, false)
            | Fault::Port { sends: false, .. }
            | Fault::Cable(_, _, false)
            | Fault::Crash(..)
            | Fault::Stop(_, true)
            | Fault::Stall(_, true)
            | Fault::Pause(_, true) => {
                cluster.nodes.iter().any(|node| node.waits_for_cpu)
                    || self.started_at.is_some_and(|at| cluster.millis() - at < 100)
            }
            // The wait counts only the time in which the witness runs.
            Fault::Stop(node, false)
            | Fault::Stall(node, false)
            | Fault::Pause(node, false)
            | Fault::Starve(node, false) => {
                cluster.all().any(|other| other != node && !is_heard_everywhere(cluster, other))
            }
            _ => false,
        }
    }

    fn cut_power_of_all(&mut self) {
        for node in self.cluster.all() {
            if !self.cluster.node(node).is_off {
                self.repairs.push(Fault::Power(node, true));
                self.inject(Fault::Power(node, false));
            }
        }
    }

    fn repair(&mut self, index: usize) {
        match self.repairs.remove(index) {
            // A rollback: the older pod stays, or starts again if it was deleted already.
            Fault::DeletePod(pid) => {
                let node = self.cluster.processes[pid].node;
                self.inject(Fault::DeletePod(pid));
                let stays = self.cluster.processes.iter().any(|process| process.node == node && !process.is_terminated);
                if !stays && !self.repairs.contains(&Fault::Start(node)) {
                    self.inject(Fault::Start(node));
                }
            }
            // A speaker that returns before its death is noticed seems to have withdrawn its vips. No machine boots so
            // fast.
            boot @ Fault::Power(_, true) => {
                self.cluster.run(500);
                self.inject(boot);
            }
            // No EndpointSlice changes without the API server.
            later @ Fault::MovePods(..) if !self.cluster.has_api_server => self.repairs.push(later),
            repair => self.inject(repair),
        }
    }

    /// `random` is only for the faults, so a change of the product seldom changes the history of a seed.
    fn run(&mut self, layout: Layout, mut random: Random) -> Verdict {
        self.wait(4000, true)?;
        let kinds = draw_kinds(layout, &mut random);
        let mut left = FAULTS;
        while left > 0 || !self.repairs.is_empty() {
            // The state of the cluster decides how many numbers a step needs.
            let mut random = random.fork();
            // A rule that waits for an event, or counts from the last decision, fails only after a long time without
            // one.
            if random.one_in(FAULTS as u64 * 2) {
                self.wait(QUIET, true)?;
            }
            let kind = random.one_of(&kinds);
            let open = self.repairs.len() as u64;
            if left == 0 || random.between(1, 6) <= open {
                let index = usize::try_from(random.between(1, open) - 1).unwrap();
                self.repair(index);
            } else if kind == FaultKind::PowerCutOfAll {
                left -= 1;
                self.cut_power_of_all();
            } else if let Some((fault, repair)) = any_fault(&self.cluster, kind, random.fork())
                && repair.as_ref().is_none_or(|repair| !self.repairs.contains(repair))
            {
                left -= 1;
                self.repairs.extend(repair);
                self.inject(fault);
            } else {
                left -= 1;
                continue;
            }
            let longest = random.one_of(&[50, 1000, 1000, 5000, 5000, 15_000, 90_000]);
            let (millis, is_patient) = (random.between(0, longest), !random.one_in(3));
            self.wait(millis, is_patient)?;
        }
        let repaired_at = self.cluster.millis();
        self.wait(10_000, true)?;
        self.wait_until_no_pod_is_avoided()?;
        self.wait_for_right_arp_entries(repaired_at + CORRECTED)
    }

    fn wait_for_right_arp_entries(&mut self, end: u64) -> Verdict {
        while let Some((vip, node)) = self.cluster.wrong_arp_entries().pop() {
            if self.cluster.millis() >= end {
                return Err(format!("the router's ARP entry for {vip} still leads to n{node}"));
            }
            self.cluster.run(STEP);
        }
        Ok(())
    }

    fn wait_until_no_pod_is_avoided(&mut self) -> Verdict {
        let end = self.cluster.millis() + RETURNED;
        while let Some(node) = self.cluster.avoiding().pop() {
            if self.cluster.millis() >= end {
                let ports = Vec::from_iter(self.cluster.failover_ports(node));
                return Err(format!("n{node} still avoids pods: {ports:?}"));
            }
            self.cluster.run(STEP);
        }
        Ok(())
    }
}

/// The kinds of faults of one run. A run with few kinds combines these kinds more often.
fn draw_kinds(layout: Layout, random: &mut Random) -> Vec<FaultKind> {
    let count = random.one_of(&[3, 5, 10, 40]);
    let mut kinds: Vec<FaultKind> = (0..count).map(|_| random.one_of(&FaultKind::ALL)).collect();
    if layout != Layout::Any {
        kinds.extend([FaultKind::PodMoves, FaultKind::PodMoves, FaultKind::ShortPauses]);
    }
    kinds
}

pub(crate) fn random_faults(seed: u64, bug: Bug) -> Verdict {
    let mut run = Run::new(cluster(seed, bug));
    let layout = Layout::of(seed);
    run.run(layout, Random(SplitMix64::new(seed)).fork()).map_err(|breach| {
        let fronts: Vec<bool> = run.cluster.nodes.iter().map(|node| node.has_front).collect();
        let (log, open) = (run.cluster.log.join("\n"), &run.repairs);
        let families = run.cluster.families;
        format!("{log}\nseed {seed}, {layout:?}, {families:?}, second LAN {fronts:?}, not yet {open:?}: {breach}")
    })
}

/// Clusters with more than four nodes take most of the time and find few bugs, so most new seeds with one are skipped.
fn is_skipped(seed: u64) -> bool {
    let is_large = || cluster(seed, Bug::None).nodes.len() > 4;
    KNOWN_SEEDS.contains(&seed) || (seed >= FIXED_SEEDS && !seed.is_multiple_of(16) && is_large())
}

/// Runs these seeds on all cores. Returns the last line of each failure.
#[expect(clippy::disallowed_methods, reason = "each history has its own thread, and its own virtual time")]
fn failures(seeds: std::ops::Range<u64>) -> Vec<String> {
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let own = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|seed| *seed < seeds.end);
        let logs = own.filter(|seed| !is_skipped(*seed)).filter_map(|seed| random_faults(seed, Bug::None).err());
        logs.map(|log| log.lines().last().unwrap().to_owned()).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().unwrap().get();
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

/// `IRONLB_HISTORIES=NUMBER` sets the number of seeds, and `IRONLB_HISTORY=SEED` the first one. With `IRONLB_HISTORY`
/// alone, the test replays that history, and prints its whole log if it fails.
#[test]
#[expect(clippy::disallowed_methods, reason = "a test has no arguments")]
fn random_faults_do_not_break_the_promise() {
    let number_in = |variable| std::env::var(variable).ok().map(|text| text.parse::<u64>().unwrap());
    let (first, count) = (number_in("IRONLB_HISTORY"), number_in("IRONLB_HISTORIES"));
    if let (Some(seed), None) = (first, count) {
        return random_faults(seed, Bug::None).unwrap_or_else(|log| panic!("{log}"));
    }

    let first = first.unwrap_or(0);
    let failures = failures(first..first + count.unwrap_or(USUAL_HISTORIES));

    assert!(failures.is_empty(), "{}\n{} histories failed", failures.join("\n"), failures.len());
}

/// A restart changes no route. A drained node first withdraws the routes that other nodes have, and leaves the others
/// in the router.
#[test]
fn a_speaker_that_ends_leaves_its_routes_unless_it_is_drained_and_other_nodes_have_them() {
    struct Case {
        is_drained: bool,
        is_last: bool,
        closes_after: std::ops::Range<u64>,
        keeps_routes: bool,
    }
    let vip = site::ip("172.16.0.0");
    let cases = [
        Case { is_drained: false, is_last: false, closes_after: 0..1, keeps_routes: true },
        Case { is_drained: true, is_last: false, closes_after: 5000..6001, keeps_routes: false },
        Case { is_drained: true, is_last: true, closes_after: 0..1, keeps_routes: true },
    ];

    for Case { is_drained, is_last, closes_after, keeps_routes } in cases {
        let mut cluster = (0..).map(|seed| cluster(seed, Bug::None)).find(|one| one.vips.contains(&vip)).unwrap();
        // No node withdraws a route in favor of a booting node.
        cluster.run(15_000);
        for node in cluster.all() {
            cluster.fault(Fault::Drain(node, if node == 0 { is_drained } else { is_last }));
        }
        cluster.run(if is_last { 8000 } else { 1000 });

        let end = cluster.millis();
        cluster.fault(Fault::Terminate(0));
        cluster.run(12_000);

        let closed = cluster.log.iter().find(|line| line.contains("n0: CloseBgp")).unwrap();
        let after = closed.split(' ').next().unwrap().parse::<u64>().unwrap() - end;
        assert!(closes_after.contains(&after), "{is_drained} {is_last}: {after} ms");
        assert!(!cluster.is_running(0), "{is_drained} {is_last}: {after} ms");
        assert_eq!(cluster.node(0).routes.paths.contains_key(&vip), keeps_routes, "{is_drained} {is_last}");
    }
}

/// A speaker that exits writes a last report, and random crashes are short. So only a long crash leaves an old report.
#[test]
fn a_cordoned_node_advertises_again_when_the_report_of_the_other_one_expires() {
    struct Case {
        bug: Bug,
        advertises: bool,
    }
    let vip = site::ip("172.16.0.0");
    let cases = [Case { bug: Bug::None, advertises: true }, Case { bug: Bug::TrustsOldReports, advertises: false }];

    for Case { bug, advertises } in cases {
        let has_bgp_alone = |one: &Cluster| one.nodes.len() == 2 && one.vips.len() == 2 && one.vips.contains(&vip);
        let mut cluster = (0..).map(|seed| cluster(seed, bug)).find(has_bgp_alone).unwrap();
        cluster.run(15_000);
        cluster.fault(Fault::Cordon(0, true));
        cluster.run(15_000);
        assert!(!cluster.node(0).routes.paths.contains_key(&vip), "{bug:?}: the cordon has no effect");

        cluster.fault(Fault::Crash(cluster.running(1)[0], 120_000));
        cluster.run(60_000);
        assert_eq!(cluster.node(0).routes.paths.contains_key(&vip), advertises, "{bug:?}");
    }
}

#[test]
fn random_faults_find_half_dead_nodes() {
    use Bug::{IgnoresCarrier, IgnoresOtherLans, NeverStale, StaysInStandby};
    for bug in [IgnoresCarrier, IgnoresOtherLans, NeverStale, StaysInStandby] {
        let is_found = |seed: u64| random_faults(seed, bug).is_err() && random_faults(seed, Bug::None).is_ok();
        // Small clusters show these bugs too, and run several times as fast.
        let mut seeds = (0..300).filter(|seed| cluster(*seed, bug).nodes.len() <= 3);
        assert!(seeds.any(is_found), "{bug:?} is not found");
    }
}

#[test]
fn random_faults_find_avoidance_that_never_ends() {
    let is_found =
        |seed| random_faults(seed, Bug::AvoidsPodsForever).is_err_and(|log| log.contains("still avoids pods"));
    assert!((0..20).any(is_found));
}
