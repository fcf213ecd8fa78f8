mod awaited;
mod closed;
mod memos;
mod pod_failover;
mod reduced;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{FullSnapshot, LocalView, Memory, Objects, ObjectsMemo, Snapshot, Step, Vips, full_step};
use ironlb_model::{
    AddressRange, Announcement, Asn, BgpConf, BgpPeer, BlockedPath, InterfaceName, IpFamily, LocalBgpConfig, Neighbor,
    NodeFaults, NodeName, Peering, Pool, Port, Prefix, Rejected, RoutingNumbers, Rules, Service, ServiceId, ServiceMap,
    Timestamp, TrafficPolicy, Transport,
};
use ironlb_testkit::ServiceWith;
use ironlb_testkit::site::{
    edit_eip, edit_node, edit_service, eip, interface, interfaces, ip, node_address, node_name, put_endpoints,
    put_service, service, site, vip,
};

use super::*;

/// What node 0 knows. All nodes forward.
struct Node0 {
    site: FullSnapshot,
    view: LocalView,
    is_current: bool,
    proxy: ProxyMode,
    probes: NodeProbes,
    lost_addresses: LostAddresses,
}

/// What the rules get of a site.
#[derive(PartialEq)]
struct Decided {
    snapshot: Arc<Snapshot>,
    vips: Vips,
    placements: ServiceMap<Placement>,
    step: OwnStep,
    report: OwnReport,
}

/// Where node 0 forwards the packets of a connection that it does not know.
#[derive(Debug, PartialEq)]
struct RingHop {
    /// The number of the next node.
    next: u32,
    /// The size of the ring.
    nodes: u8,
    resets: bool,
}

impl Node0 {
    fn layer2(nodes: u32) -> Self {
        let mut site = site(nodes, 1);
        for report in site.speakers.values_mut().map(Arc::make_mut) {
            (report.forwards, report.faults) = ([IpFamily::V4].into(), NodeFaults::with_kube_proxy(Some(true)));
        }
        let mut view = LocalView {
            interfaces: interfaces(0),
            candidates: (0..nodes).map(node_name).collect(),
            owners: [(vip(0), node_name(0))].into(),
            forwards: [IpFamily::V4].into(),
            faults: NodeFaults::with_kube_proxy(Some(true)),
            ..LocalView::new(node_name(0))
        };
        view.interfaces.by_name.values_mut().zip(1..).for_each(|(nic, index)| nic.index = index);
        Self {
            site,
            view,
            is_current: true,
            proxy: ProxyMode::Netfilter,
            probes: NodeProbes::default(),
            lost_addresses: LostAddresses::default(),
        }
    }

    fn bgp(nodes: u32) -> Self {
        let mut this = Self::layer2(nodes);
        this.view.owners.clear();
        edit_eip(&mut this.site, |eip| eip.announcement = Announcement::Bgp);
        let local_config =
            Some(LocalBgpConfig { asn: Asn::new(65000), families: [IpFamily::V4].into(), ..LocalBgpConfig::default() });
        this.site
            .bgp_confs
            .insert("default".into(), Arc::new(BgpConf { name: "default".into(), local_config, ..BgpConf::default() }));
        let peering = Some(Peering::new(Neighbor::Address(ip("10.255.255.254")), Asn::new(65001).unwrap()));
        this.site
            .bgp_peers
            .insert("leaf".into(), Arc::new(BgpPeer { name: "leaf".into(), peering, ..BgpPeer::default() }));
        this
    }

    fn report(&mut self, node: u32) -> &mut ironlb_model::SpeakerSummary {
        Arc::make_mut(self.site.speakers.get_mut(&node_name(node)).unwrap())
    }

    fn add_address(&mut self, interface: &str, prefix: &str) {
        self.view.interfaces.by_name.get_mut(&interface.into()).unwrap().prefixes.push(prefix.parse().unwrap());
    }

    fn make_local(&mut self, pods: &[u32]) {
        edit_service(&mut self.site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
        put_endpoints(&mut self.site, "s0", pods);
    }

    fn step(&self) -> Step {
        full_step(&self.site.unreduced(), &self.view, &mut Memory::default(), Timestamp::ZERO)
    }

    fn decide(&self) -> Decided {
        let step = self.step();
        let Objects { reduced, vips, .. } = Objects::new(&self.site, &self.view.node, &mut ObjectsMemo::default());
        Decided {
            snapshot: reduced,
            vips,
            placements: Placement::of_all(&self.site.services, &self.site.endpoints, &mut PlacementMemo::default()),
            report: (&step.announcements.report).into(),
            step: (&step).into(),
        }
    }

    fn plan(&self) -> RulePlan {
        self.inputs(&self.decide()).plan(&mut PlanMemo::default())
    }

    fn inputs<'a>(&'a self, Decided { snapshot, vips, placements, step, report }: &'a Decided) -> RuleInputs<'a> {
        let Self { ref view, is_current, proxy, ref probes, ref lost_addresses, .. } = *self;
        let interfaces = &view.interfaces;
        RuleInputs {
            snapshot,
            vips,
            placements,
            is_current,
            last_contact: None,
            proxy_changed_at: None,
            lost: const { &BTreeMap::new() },
            incarnations: const { &BTreeSet::new() },
            masquerade_mark: Some(0x4000),
            step,
            report,
            heard: const { &BTreeMap::new() },
            interfaces,
            proxy,
            probes,
            lost_addresses,
            numbers: RoutingNumbers::DEFAULT,
            draining: ConnectionDraining::Auto,
        }
    }

    fn rules(&self) -> Rules {
        self.plan().rules.remove(&IpFamily::V4).unwrap()
    }

    fn hop(&self) -> Option<RingHop> {
        let (_, hop) = self.rules().hops?.pop()?;
        let next = (0..99).find(|n| Some(node_address(*n)) == hop.next)?;
        Some(RingHop { next, nodes: hop.nodes, resets: hop.resets })
    }
}

type Change = fn(&mut Node0);

#[test]
fn a_bgp_ring_has_the_nodes_of_the_subnet_that_forward() {
    struct Row {
        name: &'static str,
        nodes: u32,
        change: Change,
        hop: Option<RingHop>,
    }
    let rows = [
        Row { name: "three nodes", nodes: 3, change: |_| (), hop: Some(RingHop { next: 1, nodes: 3, resets: true }) },
        Row { name: "a single node", nodes: 1, change: |_| (), hop: None },
        Row { name: "unknown proxy", nodes: 3, change: |node| node.proxy = ProxyMode::Unknown, hop: None },
        Row {
            name: "next node does not forward",
            nodes: 3,
            change: |node| node.report(1).forwards.clear(),
            hop: Some(RingHop { next: 2, nodes: 2, resets: true }),
        },
        Row {
            name: "next node is not ready",
            nodes: 3,
            change: |node| node.report(1).ready = false,
            hop: Some(RingHop { next: 2, nodes: 2, resets: true }),
        },
        Row {
            name: "only an on-link route defines the subnet",
            nodes: 3,
            change: |node| {
                let eth0 = node.view.interfaces.by_name.get_mut(&"eth0".into()).unwrap();
                let subnet = std::mem::replace(&mut eth0.prefixes, vec![node_address(0).into()]);
                node.view.on_link_prefixes.insert("eth0".into(), subnet);
            },
            hop: Some(RingHop { next: 1, nodes: 3, resets: true }),
        },
        Row {
            name: "next node is on another subnet",
            nodes: 3,
            change: |node| node.report(1).interfaces.truncate(1),
            hop: Some(RingHop { next: 2, nodes: 2, resets: true }),
        },
        Row {
            name: "next node is on another subnet, and has an address of this node",
            nodes: 3,
            change: |node| {
                node.add_address("eth0", "192.0.2.1/24");
                node.report(1).interfaces[1].prefixes = vec!["192.0.2.1/24".parse().unwrap()];
            },
            hop: Some(RingHop { next: 2, nodes: 2, resets: true }),
        },
        Row {
            name: "policy Local in a small subnet",
            nodes: 3,
            change: |node| node.make_local(&[2]),
            hop: Some(RingHop { next: 1, nodes: 3, resets: true }),
        },
        Row {
            name: "largest ring",
            nodes: 16,
            change: |_| (),
            hop: Some(RingHop { next: 1, nodes: 16, resets: true }),
        },
        Row { name: "one node too many", nodes: 17, change: |_| (), hop: None },
        Row {
            name: "policy Local in a large subnet",
            nodes: 99,
            change: |node| node.make_local(&[0, 40, 50]),
            hop: Some(RingHop { next: 40, nodes: 3, resets: false }),
        },
        Row {
            name: "a node with a pod in a large subnet does not forward",
            nodes: 20,
            change: |node| {
                node.make_local(&[0, 5, 6]);
                node.report(5).forwards.clear();
            },
            hop: Some(RingHop { next: 6, nodes: 2, resets: false }),
        },
        Row {
            name: "three nodes of a large subnet serve without endpoints",
            nodes: 20,
            change: |node| {
                node.make_local(&[]);
                edit_service(&mut node.site, "s0", |service| service.is_always_announced = true);
                (0..3).for_each(|n| edit_node(&mut node.site, n, |edge| edge.labels = [("edge", "yes")].into()));
                let edge = ironlb_model::Selector::labels([("edge".into(), "yes".into())].into());
                edit_eip(&mut node.site, |eip| eip.node_selector = Some(edge));
            },
            hop: Some(RingHop { next: 1, nodes: 3, resets: true }),
        },
        Row {
            name: "only IPv6 is blocked",
            nodes: 3,
            change: |node| {
                node.add_address("eth0", "fd00::1/64");
                let path = BlockedPath { eip: "pool".into(), node: node_name(0), address: ip("fd00::1") };
                node.report(1).blocked_paths.insert(path);
            },
            hop: Some(RingHop { next: 1, nodes: 3, resets: true }),
        },
    ];

    for Row { name, nodes, change, hop } in rows {
        let mut node = Node0::bgp(nodes);
        change(&mut node);

        assert_eq!(node.hop(), hop, "{name}");
        assert_eq!(node.plan().too_many_nodes.is_some(), nodes == 17, "{name}");
    }
}

#[test]
fn draining_can_be_turned_off_alone() {
    let node = Node0::bgp(3);
    let plan = RuleInputs { draining: ConnectionDraining::Never, ..node.inputs(&node.decide()) }
        .plan(&mut PlanMemo::default());
    assert_eq!(plan.rules[&IpFamily::V4], Rules { hops: None, neighbors: [].into(), ..node.rules() });
    assert_eq!(plan.probed, BTreeSet::new());
}

#[test]
fn a_dead_node_is_skipped_until_it_answers() {
    let mut node = Node0::bgp(3);
    let whole_ring = Some(RingHop { next: 1, nodes: 3, resets: true });

    for round in 1..=4 {
        let has_died = node.probes.start_round(&node.plan().probed);
        assert!(!has_died, "round {round}");
        assert_eq!(node.hop(), whole_ring, "round {round}");
    }

    let has_died = node.probes.start_round(&node.plan().probed);
    assert!(has_died, "node 1 has missed four probes");
    assert_eq!(node.hop(), Some(RingHop { next: 2, nodes: 2, resets: true }));
    assert_eq!(node.plan().probed.len(), 2, "the dead node and the next one get probes");

    let has_returned = node.probes.hear("eth0".into(), node_address(1));
    assert!(has_returned);
    assert_eq!(node.hop(), whole_ring);
    assert_eq!(node.plan().probed.len(), 1);
}

#[test]
fn the_connections_of_a_dead_owner_are_reset() {
    let mut node = Node0::layer2(3);
    assert_eq!(node.rules().hops, Some(Vec::new()));
    node.report(1).recently_owned.insert(vip(0));
    assert!((0..9).any(|_| node.probes.start_round(&node.plan().probed)));
    let (_, hop) = node.rules().hops.unwrap()[0];
    assert_eq!(hop.next, None);
    assert_eq!(hop.last, None);
    assert!(hop.resets);
}

#[test]
fn a_cordoned_owner_hands_over_only_if_forwarding_is_known_to_work() {
    fn block(node: &mut Node0, sender: u32, address: IpAddr) {
        let eip = node.site.eips.keys().next().unwrap().clone();
        node.report(1 - sender).blocked_paths.insert(BlockedPath { eip, node: node_name(sender), address });
    }

    struct Row {
        name: &'static str,
        change: Change,
        moves: bool,
    }
    let rows = [
        Row { name: "forwarding works", change: |_| (), moves: true },
        Row { name: "successor is blocked", change: |node| block(node, 1, node_address(1)), moves: false },
        Row { name: "owner is blocked", change: |node| block(node, 0, node_address(0)), moves: false },
        Row { name: "only IPv6 is blocked", change: |node| block(node, 1, ip("fd00::1")), moves: true },
        Row { name: "owner does not forward", change: |node| node.view.forwards.clear(), moves: false },
        Row {
            name: "successor forwards only IPv6",
            change: |node| node.report(1).forwards = [IpFamily::V6].into(),
            moves: false,
        },
        Row {
            name: "kube-proxy of the successor fails",
            change: |node| node.report(1).faults = NodeFaults::with_kube_proxy(Some(false)),
            moves: false,
        },
        Row {
            name: "Cilium runs on the node",
            change: |node| _ = node.view.interfaces.by_name.insert("cilium_host".into(), interface("cilium_host", &[])),
            moves: false,
        },
        Row {
            name: "successor is cordoned",
            change: |node| edit_node(&mut node.site, 1, |other| other.cordoned = true),
            moves: false,
        },
        Row {
            name: "successor is NotReady",
            change: |node| edit_node(&mut node.site, 1, |other| other.ready = false),
            moves: false,
        },
        Row {
            name: "successor is excluded",
            change: |node| edit_node(&mut node.site, 1, |other| other.excluded = true),
            moves: false,
        },
        Row { name: "only the owner has a local pod", change: |node| node.make_local(&[0]), moves: false },
    ];

    for Row { name, change, moves } in rows {
        let mut node = Node0::layer2(2);
        edit_node(&mut node.site, 0, |own| own.cordoned = true);
        change(&mut node);

        assert_eq!(node.step().announcements.layer2.is_empty(), moves, "{name}");
    }
}

#[test]
fn each_eip_with_a_tcp_port_is_probed_on_several_ports_and_namespaces_take_turns() {
    let mut node = Node0::layer2(2);
    edit_service(&mut node.site, "s0", |service| {
        service.ports.insert(Port { transport: Transport::Tcp, number: 22 });
    });
    for (name, address, transport) in [("tcp", "172.30.0.1", Transport::Tcp), ("udp", "172.31.0.1", Transport::Udp)] {
        node.site.eips.insert(name.into(), Arc::new(eip(name, &format!("{address}/32"))));
        let ports = [Port { transport, number: 53 }].into();
        put_service(&mut node.site, Service { ports, ..service(name, &[ip(address)]) });
    }
    let ports = (1..20).map(|number| Port { transport: Transport::Tcp, number }).collect();
    put_service(
        &mut node.site,
        Service { id: ServiceId::new("a-tenant", "many"), ports, ..service("many", &[vip(1)]) },
    );

    let mut checks = PathChecks::default();
    checks.update(&node.inputs(&node.decide()), &[(node_name(1), Timestamp::ZERO)].into());

    let probes = (0..4).flat_map(|_| checks.start_round(Timestamp::ZERO));
    let targets: BTreeSet<_> = probes.map(|probe| (probe.target.ip(), probe.target.port())).collect();
    assert_eq!(targets, [(vip(0), 22), (vip(0), 80), (vip(1), 1), (vip(1), 2), (ip("172.30.0.1"), 53)].into());
}

#[test]
fn only_paths_that_can_be_in_a_ring_are_probed() {
    fn edge(node: &mut Node0, nodes: [u32; 2]) -> Option<ironlb_model::Selector> {
        nodes.into_iter().for_each(|n| edit_node(&mut node.site, n, |edge| edge.labels = [("edge", "yes")].into()));
        Some(ironlb_model::Selector::labels([("edge".into(), "yes".into())].into()))
    }
    fn select_in_eip(node: &mut Node0, nodes: [u32; 2]) {
        let selector = edge(node, nodes);
        edit_eip(&mut node.site, |eip| eip.node_selector = selector);
    }
    fn select_in_peer(node: &mut Node0) {
        let selector = edge(node, [0, 5]);
        Arc::make_mut(node.site.bgp_peers.get_mut("leaf").unwrap()).peering.as_mut().unwrap().node_selector = selector;
    }

    struct Row {
        name: &'static str,
        node: Node0,
        change: Change,
        probed: &'static [u32],
    }
    let small = |name, change| Row { name, node: Node0::layer2(3), change, probed: &[] };
    let large = |name, change| Row { name, node: Node0::bgp(20), change, probed: &[5] };
    let rows = [
        Row { probed: &[1, 2], ..small("all nodes forward", |_| ()) },
        small("this node does not forward", |node| node.view.forwards.clear()),
        small("the Eip does not select this node", |node| select_in_eip(node, [1, 2])),
        small("OpenELB runs", |node| node.site.openelb.push("DaemonSet".to_owned())),
        large("the Eip selects two nodes of a large subnet", |node| select_in_eip(node, [0, 5])),
        large("the BgpPeer selects two nodes of a large subnet", select_in_peer),
    ];

    for Row { name, mut node, change, probed } in rows {
        change(&mut node);
        let mut checks = PathChecks::default();

        checks.update(&node.inputs(&node.decide()), &[(node_name(0), Timestamp::ZERO)].into());

        let found: BTreeSet<_> = checks.start_round(Timestamp::ZERO).iter().map(|probe| probe.to).collect();
        assert_eq!(found, probed.iter().copied().map(node_address).collect(), "{name}");
    }
}

/// A Speaker object has room for only so many failed paths.
#[test]
fn at_most_1000_paths_are_probed() {
    let mut node = Node0::layer2(12);
    for n in 0..100 {
        let (name, address) = (format!("p{n}"), format!("172.30.0.{n}"));
        node.site.eips.insert(name.as_str().into(), Arc::new(eip(&name, &format!("{address}/32"))));
        put_service(&mut node.site, service(&name, &[ip(&address)]));
    }
    let mut checks = PathChecks::default();

    checks.update(&node.inputs(&node.decide()), &[(node_name(0), Timestamp::ZERO)].into());

    assert_eq!(checks.start_round(Timestamp::ZERO).len(), 1000);
}

#[test]
fn a_cordoned_owner_names_the_network_plugin_that_keeps_its_vips() {
    let mut node = Node0::layer2(2);
    node.view.interfaces.by_name.insert("antrea-gw0".into(), interface("antrea-gw0", &[]));
    assert_eq!(node.plan().other_proxy, None);
    edit_node(&mut node.site, 0, |own| own.cordoned = true);
    assert_eq!(node.plan().other_proxy, Some("Antrea"));
}

#[test]
fn an_owner_whose_kubelet_and_kube_proxy_have_stopped_hands_over_to_a_healthy_node() {
    fn add_node_that_is_not_ready(node: &mut Node0) {
        node.site.nodes.insert(node_name(2), Arc::clone(&site(3, 0).nodes[&node_name(2)]));
        edit_node(&mut node.site, 2, |other| other.ready = false);
    }

    struct Row {
        name: &'static str,
        seconds_not_ready: u64,
        change: Change,
        moves: bool,
    }
    let rows = [
        Row { name: "owner has stopped", seconds_not_ready: 60, change: |_| (), moves: true },
        Row {
            name: "owner is also cordoned",
            seconds_not_ready: 60,
            change: |node| edit_node(&mut node.site, 0, |own| own.cordoned = true),
            moves: true,
        },
        Row { name: "too early", seconds_not_ready: 59, change: |_| (), moves: false },
        Row {
            name: "owner is Ready again",
            seconds_not_ready: 60,
            change: |node| edit_node(&mut node.site, 0, |own| own.ready = true),
            moves: false,
        },
        Row {
            name: "kube-proxy of the owner answers",
            seconds_not_ready: 60,
            change: |node| node.view.faults = NodeFaults::with_kube_proxy(Some(true)),
            moves: false,
        },
        Row {
            name: "kube-proxy of the successor fails",
            seconds_not_ready: 60,
            change: |node| node.report(1).faults = NodeFaults::with_kube_proxy(Some(false)),
            moves: false,
        },
        Row {
            name: "kube-proxy of the successor is unknown",
            seconds_not_ready: 60,
            change: |node| node.report(1).faults = NodeFaults::with_kube_proxy(None),
            moves: false,
        },
        Row {
            name: "successor is cordoned",
            seconds_not_ready: 60,
            change: |node| edit_node(&mut node.site, 1, |other| other.cordoned = true),
            moves: false,
        },
        Row { name: "policy Local", seconds_not_ready: 60, change: |node| node.make_local(&[0, 1]), moves: false },
        Row {
            name: "most nodes are NotReady",
            seconds_not_ready: 60,
            change: add_node_that_is_not_ready,
            moves: false,
        },
    ];

    for Row { name, seconds_not_ready, change, moves } in rows {
        let mut node = Node0::layer2(2);
        edit_node(&mut node.site, 0, |own| own.ready = false);
        node.view.faults = NodeFaults::with_kube_proxy(Some(false));
        change(&mut node);
        let mut memory = Memory { not_ready_since: [(node_name(0), Timestamp::ZERO)].into(), ..Memory::default() };

        let decided = full_step(
            &node.site.unreduced(),
            &node.view,
            &mut memory,
            Timestamp::from_millis(seconds_not_ready * 1000),
        );

        assert_eq!(decided.announcements.layer2.is_empty(), moves, "{name}");
    }
}

#[test]
fn no_port_is_rejected_that_a_service_may_have() {
    let tcp = |number| Port { transport: Transport::Tcp, number };
    let mut node = Node0::layer2(2);
    let external = Service { external_ips: vec![vip(0), vip(7)], ports: [tcp(22)].into(), ..service("external", &[]) };
    let many = Service { ports: (1..100).map(tcp).collect(), ..service("many", &[vip(1)]) };
    [external, many].into_iter().for_each(|service| put_service(&mut node.site, service.trimmed().unwrap()));

    let Rejected { open_ports, open_addresses, .. } = node.rules().rejected.unwrap();
    assert_eq!(open_ports, [(vip(0), tcp(22)), (vip(0), tcp(80))]);
    assert_eq!(open_addresses, [vip(1)].into());

    node.is_current = false;
    assert_eq!(node.rules().rejected, None);
}

#[test]
fn only_a_node_with_kube_proxy_drops_untranslated_packets() {
    for (proxy, drops) in [(ProxyMode::Netfilter, true), (ProxyMode::Ipvs, true), (ProxyMode::Unknown, false)] {
        let node = Node0 { proxy, ..Node0::layer2(2) };
        assert_eq!(node.rules().rejected.unwrap().drops_returned, drops, "{proxy:?}");
    }
}

#[test]
fn a_vip_may_solicit_routers_only_while_a_loaded_table_drops_the_answer() {
    struct Row {
        name: &'static str,
        change: fn(&mut Node0),
        accepted: &'static [IpFamily],
        drops: bool,
    }
    let rows = [
        Row { name: "the table is loaded", change: |_| (), accepted: &IpFamily::ALL, drops: true },
        Row { name: "the table is refused", change: |_| (), accepted: &[IpFamily::V4], drops: false },
        Row { name: "old objects", change: |node| node.is_current = false, accepted: &IpFamily::ALL, drops: false },
        Row {
            name: "no kube-proxy",
            change: |node| node.proxy = ProxyMode::Unknown,
            accepted: &IpFamily::ALL,
            drops: false,
        },
    ];

    for Row { name, change, accepted, drops } in rows {
        let mut node = Node0::layer2(2);
        node.site.eips.insert("six".into(), Arc::new(eip("six", "fd00::/120")));
        put_service(&mut node.site, service("six", &[ip("fd00::1")]));
        change(&mut node);

        let vips = node.plan().vips_dropping_advertisements(&accepted.iter().copied().collect());

        assert_eq!(vips, drops.then(|| ip("fd00::1")).into_iter().collect(), "{name}");
    }
}

#[test]
fn excluded_addresses_and_own_subnets_are_not_rejected_in_an_aggregate() {
    let mut node = Node0::bgp(2);
    let mut routed = eip("routed", "172.20.0.0/23");
    (routed.announcement, routed.routes.advertisements[0].aggregation_v4) = (Announcement::Bgp, Some(23));
    routed.pool = Pool::new(routed.span.ranges(), &[AddressRange::single(ip("172.20.1.9"))]);
    node.site.eips.insert("routed".into(), Arc::new(routed));
    put_service(&mut node.site, service("s0", &[ip("172.20.1.1")]));

    let aggregates = node.rules().rejected.unwrap().aggregates;

    assert!(aggregates.contains(ip("172.20.1.8")));
    assert!(!aggregates.contains(ip("172.20.1.9")), "excluded");
    assert!(!aggregates.contains(ip("172.20.0.8")), "in a subnet of the node");
    assert!(!aggregates.contains(ip("172.20.2.0")), "outside the aggregate");
}

#[test]
fn the_rules_leave_pod_interfaces_and_node_addresses_alone() {
    let mut node = Node0::layer2(2);
    put_service(&mut node.site, service("s1", &[vip(1)]));
    edit_node(&mut node.site, 1, |other| other.external_addresses.push(vip(1)));
    let Rules { interfaces, vips, echo_address, .. } = node.rules();
    assert_eq!(interfaces, [2].into());
    assert_eq!(vips, [vip(0)]);
    assert_eq!(echo_address, Some(node_address(0)));
}

#[test]
fn a_syn_is_retried_only_if_it_can_get_a_pod_of_another_node() {
    struct Row {
        name: &'static str,
        change: Change,
        retried_vips: usize,
    }
    let rows = [
        Row { name: "pods on two nodes", change: |_| (), retried_vips: 1 },
        Row {
            name: "session affinity",
            change: |node| edit_service(&mut node.site, "s0", |service| service.has_affinity = true),
            retried_vips: 0,
        },
        Row { name: "pods on one node", change: |node| put_endpoints(&mut node.site, "s0", &[1, 1]), retried_vips: 0 },
        Row { name: "policy Local", change: |node| node.make_local(&[0, 1]), retried_vips: 0 },
        Row { name: "IPVS", change: |node| node.proxy = ProxyMode::Ipvs, retried_vips: 0 },
    ];

    for Row { name, change, retried_vips } in rows {
        let mut node = Node0::layer2(2);
        change(&mut node);

        assert_eq!(node.rules().retried.unwrap_or_default().len(), retried_vips, "{name}");
    }
}

#[test]
fn a_shared_vip_is_silent_only_if_all_its_services_are() {
    let ranges: [Prefix; 2] = ["192.0.2.0/24", "2001:db8::/32"].map(|range| range.parse().unwrap());
    let mut node = Node0::layer2(2);
    edit_service(&mut node.site, "s0", |service| service.source_ranges = Some(ranges.into()));
    assert_eq!(node.rules().sources, [(vip(0), vec![ranges[0]])].into());
    put_service(&mut node.site, Service { ports: BTreeSet::new(), ..service("open", &[vip(0)]) });
    assert_eq!(node.rules().sources, BTreeMap::new());
}

#[test]
fn eip_that_only_allocates_has_no_routes_and_no_rules_even_after_its_deletion() {
    let mut node = Node0::bgp(2);
    let is_silent = |node: &Node0| {
        let decided = node.step().announcements;
        decided.bgp.vips.is_empty()
            && decided.candidacies.is_empty()
            && decided.withheld.is_empty()
            && node.plan().rules.is_empty()
    };

    assert!(!is_silent(&node));

    edit_eip(&mut node.site, |eip| eip.bgp_enabled = Some(false));
    assert!(is_silent(&node));

    node.site.eips.clear();
    edit_service(&mut node.site, "s0", |service| {
        let status = ironlb_model::ConditionStatus::True;
        let shown = [("ironlb.io/AddressAssigned", "AddressNotInEip"), ("ironlb.io/Announced", "External")];
        service.set_conditions(
            shown
                .map(|(kind, reason)| ironlb_model::Condition {
                    kind: kind.into(),
                    status,
                    reason: reason.into(),
                    message: String::new(),
                })
                .into(),
        );
        *service = service.clone().trimmed().unwrap();
    });
    assert!(is_silent(&node));
}

#[test]
fn while_openelb_runs_a_node_only_forwards() {
    let mut node = Node0::bgp(3);
    node.site.openelb.push("DaemonSet".to_owned());
    let Rules { retried, echo_address, rejected, .. } = node.rules();
    assert_eq!(node.hop(), Some(RingHop { next: 1, nodes: 3, resets: true }));
    assert_eq!(retried, None);
    assert_eq!(echo_address, None);
    assert_eq!(rejected, None);
}

#[test]
fn of_two_former_owners_without_rules_the_one_with_a_pod_is_the_last_hop() {
    let mut node = Node0::layer2(3);
    node.make_local(&[0, 2]);
    for former in [1, 2] {
        node.report(former).recently_owned.insert(vip(0));
        node.report(former).forwards.clear();
    }

    let (_, hop) = node.rules().hops.unwrap()[0];

    assert_eq!(hop.last, Some(node_address(2)));
}

#[test]
fn a_link_local_gateway_brings_no_rules_to_the_bridge_of_the_pods() {
    let mut node = Node0::layer2(2);
    node.add_address("eth0", "fe80::2/64");
    node.add_address("cni0", "fe80::3/64");
    let eth0 = node.view.interfaces.by_name[&"eth0".into()].index;

    node.view.gateways.insert(ip("fe80::1"));

    assert_eq!(node.rules().interfaces, [eth0].into());
}

#[test]
fn a_tunnel_with_the_internal_ip_gets_rules_and_a_dummy_interface_does_not() {
    for (name, prefix, has_rules) in [("wg0", "192.0.2.1/24", true), ("dummy0", "192.0.2.1/32", false)] {
        let mut node = Node0::layer2(2);
        edit_node(&mut node.site, 0, |own| own.addresses = vec![ip("192.0.2.1")]);
        let nic = ironlb_model::Interface { index: 77, no_arp: true, ..interface(name, &[prefix]) };
        node.view.interfaces.by_name.insert(nic.name.clone(), nic);

        assert_eq!(node.rules().interfaces.contains(&77), has_rules, "{name}");
    }
}

#[test]
fn a_node_that_knows_no_external_interface_rejects_nothing() {
    let mut node = Node0::bgp(2);

    node.view.interfaces.by_name.remove(&"eth0".into());

    assert_eq!(node.rules().rejected, None);
}

/// A node that advertises the aggregate 198.18.0.0/16.
fn with_aggregate() -> Node0 {
    let mut node = Node0::bgp(2);
    let mut routed = eip("routed", "198.18.0.0/16");
    routed.announcement = Announcement::Bgp;
    routed.routes.advertisements[0].aggregation_v4 = Some(16);
    node.site.eips.insert("routed".into(), Arc::new(routed));
    put_service(&mut node.site, service("s0", &[ip("198.18.255.1")]));
    node
}

#[test]
fn the_ports_of_an_external_ip_in_an_aggregate_stay_open() {
    let (mut node, address) = (with_aggregate(), ip("198.18.0.7"));
    put_service(&mut node.site, Service { external_ips: vec![address], ..service("external", &[]) });

    let rejected = node.rules().rejected.unwrap();

    assert!(rejected.open_ports.contains(&(address, ironlb_testkit::tcp(80))));
}

#[test]
fn beyond_50_000_open_ports_whole_addresses_stay_open() {
    let mut node = with_aggregate();
    let external_ips = (0..1100_u16).map(u16::to_be_bytes).map(|[high, low]| [198, 18, high, low].into()).collect();
    let ports = (1..=50).map(ironlb_testkit::tcp).collect();
    put_service(&mut node.site, Service { external_ips, ports, ..service("large", &[]) });

    let rejected = node.rules().rejected.unwrap();

    assert_eq!(rejected.open_ports.len(), 50_000);
    assert!(rejected.open_addresses.contains(&ip("198.18.255.1")), "the next Service stays reachable");
}
