//! Node 0 owns the vip, and node 2 loses its hellos.

mod machine;
mod pings;
mod random;

use std::mem::take;
use std::net::SocketAddr;
use std::time::Duration;

use ironlb_model::Outage::{Long, Over, Short};
use ironlb_model::{
    Endpoint, Endpoints, FailoverPort, FrameKind, HostFrame, LostHellos, MacAddr, Outage, PodAddress, SliceTargets,
};
use ironlb_testkit::site::endpoint;

use super::*;

const TICK: Duration = Duration::from_millis(50);

const HTTP: Port = Port { transport: Transport::Tcp, number: 80 };

/// Membership has found the node dead after its first hello.
const DEAD: LostHellos = LostHellos { last_hello: 1, mac: Some(MacAddr([2; 6])), is_dead: true };

fn pod(node: u32, port: u16) -> SocketAddr {
    (std::net::Ipv4Addr::from(0xac14_0002 + (node << 8)), port).into()
}

/// A slice with one ready pod on each of these nodes.
fn slice(nodes: impl IntoIterator<Item = u32>, ports: &[(&str, Transport, u16)]) -> SliceTargets {
    let ports = ports.iter().map(|&(name, transport, number)| (name.into(), Port { transport, number }));
    let pods = nodes.into_iter().map(|n| PodAddress { address: pod(n, 0).ip(), node: Some(node_name(n)), ready: true });
    SliceTargets { ports: ports.collect(), pods: pods.collect() }
}

fn web(nodes: impl IntoIterator<Item = u32>) -> SliceTargets {
    slice(nodes, &[("", Transport::Tcp, 8080)])
}

/// Like [`web`], but in IPv6.
fn web_v6(nodes: impl IntoIterator<Item = u32>) -> SliceTargets {
    let mut slice = web(nodes);
    slice.pods.iter_mut().zip(1..).for_each(|(pod, n)| pod.address = ip(&format!("fd00::{n}")));
    slice
}

fn machine(draining: ConnectionDraining) -> RulesMachine {
    RulesMachine::new(RuleSettings { numbers: RoutingNumbers::DEFAULT, draining, pod_failover: true }, Timestamp::ZERO)
}

fn frame_from(address: IpAddr, kind: FrameKind) -> Frame {
    Frame {
        interface: "eth0".into(),
        sender: Some(HostFrame { address, mac: MacAddr([2; 6]), source: MacAddr([2; 6]), kind }),
    }
}

/// The machine of node 0, with its kernel and its LAN.
struct Failure {
    node: Node0,
    heard: BTreeMap<InterfaceName, BTreeSet<NodeName>>,
    lost: LostNodes,
    incarnations: Incarnations,
    last_contact: Option<Timestamp>,
    proxy_changed_at: Option<Timestamp>,
    masquerade_mark: Option<u32>,
    has_handed_over: bool,
    machine: RulesMachine,
    /// The rules in the kernel.
    loaded: Rules,
    loads: u32,
    load_takes: Duration,
    refuses_pods_table: bool,
    /// True if the machine has reported a death by [`Output::ForgetSlowPods`].
    has_new_death: bool,
    /// What waits in the sockets.
    frames: Vec<Frame>,
    ping_replies: Vec<IpAddr>,
    loses_answers: bool,
    now: Timestamp,
    /// The hosts that answer probes.
    answering: BTreeSet<IpAddr>,
    hellos_arrive: bool,
    probes: Vec<(Timestamp, IpAddr)>,
    probed_by_unicast: BTreeSet<IpAddr>,
    pings: Vec<(Timestamp, IpAddr)>,
}

impl Failure {
    fn new(nodes: u32) -> Self {
        let mut this = Self {
            node: Node0::layer2(nodes),
            heard: [("eth0".into(), (1..nodes).map(node_name).collect())].into(),
            lost: LostNodes::new(),
            incarnations: Incarnations::new(),
            last_contact: None,
            proxy_changed_at: None,
            masquerade_mark: Some(0x4000),
            has_handed_over: false,
            // Without connection draining, all probes are those of pod failover.
            machine: machine(ConnectionDraining::Never),
            loaded: Rules::default(),
            loads: 0,
            load_takes: Duration::ZERO,
            refuses_pods_table: false,
            has_new_death: false,
            frames: Vec::new(),
            ping_replies: Vec::new(),
            loses_answers: false,
            now: Timestamp::ZERO,
            answering: BTreeSet::new(),
            hellos_arrive: true,
            probes: Vec::new(),
            probed_by_unicast: BTreeSet::new(),
            pings: Vec::new(),
        };
        this.put_slices("default", "s0", vec![web(0..3)]);
        this.lose(2, "eth0", DEAD);
        this
    }

    fn lose(&mut self, node: u32, interface: &str, hellos: LostHellos) {
        self.heard.entry(interface.into()).or_default().remove(&node_name(node));
        self.lost.insert(node_name(node), [(interface.into(), hellos)].into());
    }

    fn put_slices(&mut self, namespace: &str, name: &str, slices: Vec<SliceTargets>) {
        let pods = slices.iter().flat_map(|slice| &slice.pods).enumerate();
        let endpoints = pods.map(|(n, pod)| Endpoint { node: pod.node.clone(), ready: pod.ready, ..endpoint(n, 0) });
        let endpoints = Endpoints::new(endpoints.collect()).with_targets(slices.into_iter().map(Arc::new).collect());
        self.node.site.endpoints.insert(ServiceId::new(namespace, name), Arc::new(endpoints));
    }

    fn edit(&mut self, change: impl FnOnce(&mut Service)) {
        edit_service(&mut self.node.site, "s0", change);
    }

    fn facts(&self) -> Facts {
        let Decided { snapshot, vips, step, report, .. } = self.node.decide();
        let decision = RuleDecision {
            snapshot,
            vips,
            interfaces: Arc::new(self.node.view.interfaces.clone()),
            is_current: self.node.is_current,
            last_contact: self.last_contact,
            step,
            report,
            heard: self.heard.clone(),
            lost: self.lost.clone(),
            incarnations: self.incarnations.clone(),
            move_requests: BTreeMap::new(),
        };
        Facts {
            decision: (!self.has_handed_over).then(|| Arc::new(decision)),
            pods: self.node.site.endpoints.clone(),
            proxy: ProxySettings { mode: self.node.proxy, masquerade_mark: self.masquerade_mark },
            proxy_change: self.proxy_changed_at.map(|at| at.since(Timestamp::ZERO)),
            boot_time: Duration::ZERO,
        }
    }

    fn input(&mut self, input: Input) {
        self.machine.handle_input(self.now, input);
        self.run_outputs();
    }

    fn run_outputs(&mut self) {
        while let Some(output) = self.machine.poll_output() {
            if let Some(answer) = self.run_output(output) {
                self.machine.handle_input(self.now, answer);
            }
        }
    }

    fn run_output(&mut self, output: Output) -> Option<Input> {
        match output {
            Output::Load(plan) => return Some(self.load(plan)),
            Output::Check => return Some(Input::Checked { received: 0, must_load: false }),
            Output::Read(Sockets::Frames) => return Some(Input::Frames(take(&mut self.frames))),
            Output::Read(Sockets::Pings) => return Some(Input::PingReplies(take(&mut self.ping_replies))),
            Output::Read(Sockets::PathProbes) | Output::PathProbe(_) => panic!("no move was requested"),
            Output::Probe { address, to, .. } => {
                self.probes.push((self.now, address));
                self.probed_by_unicast.extend(to.is_unicast().then_some(address));
                if self.answering.contains(&address) && !self.loses_answers {
                    self.frames.push(frame_from(address, FrameKind::Reply));
                }
            }
            Output::Ping(to) => {
                self.pings.push((self.now, to));
                self.ping_replies.extend(self.answering.get(&to));
            }
            Output::ForgetSlowPods => self.has_new_death = true,
            Output::DeleteClosedConnections(_) => {}
            Output::StandBy => self.loaded.pod_failover = None,
            Output::RemoveTables => self.loaded = Rules::default(),
        }
        None
    }

    fn load(&mut self, plan: RulePlan) -> Input {
        self.loads += 1;
        self.now = self.now + self.load_takes;
        self.loaded = plan.rules.get(&IpFamily::V4).cloned().unwrap_or_default();
        let mut accepted = Accepted::all_of(&plan);
        if self.refuses_pods_table {
            self.loaded.pod_failover = None;
            accepted.pods.clear();
            accepted.errors = Some("pods".to_owned());
        }
        Input::Loaded(plan, accepted)
    }

    /// Runs the timers of the next [`TICK`]. A hello and the answers to probes arrive at its end.
    fn tick(&mut self) {
        let end = self.now + TICK;
        while let Some(at) = self.machine.poll_timeout().filter(|at| *at < end) {
            self.now = self.now.max(at);
            self.machine.handle_timeout(self.now);
            self.run_outputs();
        }
        self.now = self.now.max(end);

        let mut frames = take(&mut self.frames);
        if self.hellos_arrive {
            frames.push(Frame { interface: "eth0".into(), sender: None });
        }
        self.input(Input::Frames(frames));
    }

    fn loaded_ports(&self) -> &[FailoverPort] {
        self.loaded.pod_failover.as_ref().map_or(&[], |all| &all.ports)
    }

    fn avoided(&self) -> BTreeMap<NodeName, Outage> {
        self.machine.status().avoided
    }

    /// Decides, and returns the ports of the rules.
    fn ports(&mut self) -> Vec<FailoverPort> {
        self.input(Input::Facts(self.facts()));
        self.loaded_ports().to_vec()
    }

    /// Lets time pass, and returns the outage of node 2 in the rules.
    fn after(&mut self, millis: u64) -> Option<Outage> {
        self.ports();
        let end = self.now + Duration::from_millis(millis);
        while self.now < end {
            self.tick();
        }
        let mut dead = self.loaded_ports().iter().flat_map(|port| &port.dead);
        dead.find(|(target, _)| *target == pod(2, 8080)).map(|(_, outage)| *outage)
    }
}

#[test]
fn a_dead_node_is_avoided_at_once_and_its_connections_end_after_ten_seconds() {
    let mut failure = Failure::new(3);
    let (living, dead) = (vec![pod(0, 8080), pod(1, 8080)], vec![(pod(2, 8080), Short)]);
    assert_eq!(failure.ports(), [FailoverPort { vip: vip(0), port: HTTP, has_moved: false, living, dead }]);
    assert!(take(&mut failure.has_new_death));
    assert_eq!(failure.after(10_900), Some(Short));
    assert_eq!(failure.after(200), Some(Long));
    assert_eq!(failure.after(600_000), Some(Long));
    assert!(!failure.has_new_death);

    failure.answering.insert(node_address(2));
    assert_eq!(failure.after(1100), None);
}

#[test]
fn after_a_long_outage_new_connections_wait_for_the_pods_of_the_node() {
    fn restart_pod(failure: &mut Failure) {
        let mut slice = web(0..3);
        slice.pods[2].address = pod(9, 0).ip();
        failure.put_slices("default", "s0", vec![slice]);
    }

    struct Row {
        name: &'static str,
        outage_millis: u64,
        change: fn(&mut Failure),
        avoided_seconds: u64,
    }
    let rows = [
        Row { name: "a short outage", outage_millis: 8000, change: |_| {}, avoided_seconds: 0 },
        Row { name: "nothing happens", outage_millis: 15_000, change: |_| {}, avoided_seconds: 60 },
        Row {
            name: "its hello arrives",
            outage_millis: 15_000,
            change: |failure| failure.lost.clear(),
            avoided_seconds: 0,
        },
        Row { name: "its pod gets another address", outage_millis: 15_000, change: restart_pod, avoided_seconds: 2 },
        Row {
            name: "its pod goes",
            outage_millis: 15_000,
            change: |failure| failure.put_slices("default", "s0", vec![web(0..2)]),
            avoided_seconds: 2,
        },
        Row {
            name: "another pod goes",
            outage_millis: 15_000,
            change: |failure| failure.put_slices("default", "s0", vec![web(1..3)]),
            avoided_seconds: 60,
        },
        Row {
            name: "all other pods go",
            outage_millis: 15_000,
            change: |failure| failure.put_slices("default", "s0", vec![web([2])]),
            avoided_seconds: 0,
        },
    ];

    for Row { name, outage_millis, change, avoided_seconds } in rows {
        let mut failure = Failure::new(3);
        failure.after(outage_millis);

        failure.input(Input::Frames(vec![frame_from(node_address(2), FrameKind::Request)]));
        failure.answering.insert(node_address(2));
        change(&mut failure);

        for second in 0..70 {
            let ports = failure.ports();
            assert_eq!(
                failure.avoided().get(&node_name(2)),
                (second < avoided_seconds).then_some(&Over),
                "{name}, {second} s"
            );
            assert_eq!(ports.len(), usize::from(second < avoided_seconds), "{name}, {second} s");
            assert!(ports.iter().all(|one| one.dead.is_empty()), "{name}");
            assert!(ports.iter().all(|one| !one.living.contains(&pod(2, 8080))), "{name}");
            failure.after(1000);
        }
    }
}

#[test]
fn a_rebooted_node_is_avoided_only_if_half_of_the_pods_in_the_family_of_the_vip_stay_in_use() {
    for (name, further_pods, is_avoided) in [("IPv4", web([1]), true), ("IPv6", web_v6([1]), false)] {
        let mut failure = Failure::new(3);
        failure.put_slices("default", "s0", vec![web([0, 2, 2]), further_pods]);
        failure.incarnations = [(node_name(2), 1)].into();
        failure.after(15_000);

        failure.lost.clear();
        failure.incarnations = [(node_name(2), 2)].into();
        failure.after(1000);

        assert_eq!(failure.avoided().contains_key(&node_name(2)), is_avoided, "{name}");
    }
}

#[test]
fn a_node_that_has_returned_is_better_than_a_dead_one() {
    let mut failure = Failure::new(4);
    failure.put_slices("default", "s0", vec![web(1..3)]);
    failure.lose(1, "eth0", DEAD);
    failure.after(15_000);
    failure.answering.insert(node_address(1));
    assert_eq!(failure.after(2000), Some(Short));
    assert_eq!(failure.ports()[0].living, [pod(1, 8080)]);
    // Without a living pod there was no table, so the dead pod was not observed before.
    assert_eq!(failure.after(10_000), Some(Long));
}

#[test]
fn a_stale_speaker_does_not_override_a_kube_proxy_that_knows_more() {
    // The last contact is at 100 s. The results are those of 119 s, 121 s and 1,000 s.
    struct Row {
        name: &'static str,
        dies_at: u64,
        changed_at: Option<u64>,
        avoided: [bool; 3],
    }
    let rows = [
        Row {
            name: "the API server dies with the node",
            dies_at: 100,
            changed_at: Some(90),
            avoided: [true, true, true],
        },
        Row { name: "both have got the last change", dies_at: 100, changed_at: Some(101), avoided: [true, true, true] },
        Row { name: "the node dies later", dies_at: 900, changed_at: Some(90), avoided: [false, false, true] },
        Row { name: "kube-proxy has got a change", dies_at: 100, changed_at: Some(105), avoided: [true, false, false] },
        Row {
            name: "the same, and the node dies later",
            dies_at: 900,
            changed_at: Some(105),
            avoided: [false, false, false],
        },
        Row { name: "no metric", dies_at: 100, changed_at: None, avoided: [true, true, true] },
        Row {
            name: "no metric, and the node dies later",
            dies_at: 900,
            changed_at: None,
            avoided: [false, false, false],
        },
    ];
    let at = |seconds: u64| Timestamp::from_millis(seconds * 1000);

    for Row { name, dies_at, changed_at, avoided } in rows {
        let mut failure = Failure::new(3);
        let lost = take(&mut failure.lost);
        (failure.last_contact, failure.proxy_changed_at) = (Some(at(100)), changed_at.map(at));

        let is_avoided = [119, 121, 1000].map(|now| {
            if now > dies_at {
                failure.lost.clone_from(&lost);
            }
            failure.now = at(now);
            !failure.ports().is_empty()
        });

        assert_eq!(is_avoided, avoided, "{name}");
    }
}

#[test]
fn no_udp_flow_stays_with_a_pod_that_the_speaker_has_chosen_after_its_removal() {
    fn remove_pod(failure: &mut Failure) {
        failure.put_slices("default", "s0", vec![slice([0, 2], &[("", Transport::Udp, 8080)])]);
    }
    fn return_node(failure: &mut Failure) {
        failure.lost.clear();
        failure.after(1000);
    }
    fn lose_api_server(failure: &mut Failure) {
        failure.last_contact = Some(failure.now);
        return_node(failure);
        failure.after(60_000);
    }

    type Event = fn(&mut Failure);
    struct Row {
        name: &'static str,
        steps: &'static [Event],
        removed: &'static [u32],
    }
    let rows = [
        Row { name: "the node returns", steps: &[return_node], removed: &[] },
        Row { name: "a pod is removed", steps: &[remove_pod], removed: &[1] },
        Row { name: "the speaker learns that after the end", steps: &[return_node, remove_pod], removed: &[1] },
        Row {
            name: "a removal long after the end",
            steps: &[return_node, |failure| _ = failure.after(10_000), remove_pod],
            removed: &[],
        },
        Row {
            name: "it learns that with the API server",
            steps: &[lose_api_server, |failure| failure.last_contact = None, remove_pod],
            removed: &[1],
        },
        Row {
            name: "kube-proxy knows more",
            steps: &[lose_api_server, |failure| failure.proxy_changed_at = Some(failure.now)],
            removed: &[0, 1],
        },
    ];

    for Row { name, steps, removed } in rows {
        let mut failure = Failure::new(3);
        failure.edit(|service| service.ports = [Port { transport: Transport::Udp, number: 80 }].into());
        failure.put_slices("default", "s0", vec![slice(0..3, &[("", Transport::Udp, 8080)])]);
        failure.after(1000);

        steps.iter().for_each(|step| step(&mut failure));
        failure.ports();

        let found: Vec<_> = failure.loaded.removed_pods.iter().map(|(.., pod)| *pod).collect();
        assert_eq!(found, removed.iter().map(|node| pod(*node, 8080)).collect::<Vec<_>>(), "{name}");
    }
}

#[test]
fn a_pod_is_observed_for_ten_seconds_before_its_connections_end() {
    let mut failure = Failure::new(3);
    failure.after(20_000);
    let failover = ironlb_model::PodFailover { masquerade_mark: 1, ports: failure.ports() };
    let mut observed = ObservedPods::default();

    struct Load {
        second: u64,
        is_accepted: bool,
        outage: Outage,
        update_at: Option<u64>,
    }
    let loads = [
        Load { second: 20, is_accepted: true, outage: Short, update_at: Some(30) },
        Load { second: 29, is_accepted: true, outage: Short, update_at: Some(30) },
        Load { second: 30, is_accepted: true, outage: Long, update_at: None },
        Load { second: 40, is_accepted: false, outage: Long, update_at: None },
        // The table was gone.
        Load { second: 50, is_accepted: true, outage: Short, update_at: Some(60) },
    ];

    for Load { second, is_accepted, outage, update_at } in loads {
        let now = ironlb_testkit::seconds(second);
        let mut rules = [(IpFamily::V4, Rules { pod_failover: Some(failover.clone()), ..Rules::default() })].into();

        observed.spare_others(&mut rules, now);
        observed.set_loaded(rules.values().filter(|_| is_accepted), now);

        let (_, found) = rules[&IpFamily::V4].pod_failover.as_ref().unwrap().ports[0].dead[0];
        assert_eq!(found, outage, "at {second} s");
        assert_eq!(observed.update_at(), update_at.map(ironlb_testkit::seconds), "at {second} s");
    }
}

#[test]
fn only_unbroken_silence_counts() {
    let mut failure = Failure::new(3);
    assert_eq!(failure.after(8000), Some(Short));
    failure.lose(2, "eth0", LostHellos { last_hello: 2, ..DEAD });
    assert_eq!(failure.after(8000), Some(Short), "one hello has arrived");

    failure.now = failure.now + Duration::from_mins(1);
    assert_eq!(failure.after(500), Some(Short), "this speaker was stalled");

    failure.lost.clear();
    assert_eq!(failure.after(0), None, "the hellos are back");
    assert_eq!(failure.machine.dead_nodes.probe_at(), None, "the hellos are back");
}

#[test]
fn a_node_whose_kernel_answers_keeps_its_connections_until_it_stops() {
    for (name, interface) in [("its speaker has exited", "eth0"), ("a second link is lost", "eth1")] {
        let mut failure = Failure::new(3);
        failure.lose(2, interface, LostHellos { is_dead: interface == "eth1", ..DEAD });
        failure.answering.insert(node_address(2));
        assert_eq!(failure.after(0), None, "{name}");
        assert_eq!(failure.after(60_000), None, "{name}");

        failure.answering.clear();
        // The pod is observed for 10 s after its node counts as dead.
        assert_eq!(failure.after(2000), None);
        assert_eq!(failure.after(2100), Some(Short));
        assert_eq!(failure.after(10_000), Some(Long));
    }

    let mut failure = Failure::new(3);
    failure.answering.insert(node_address(2));
    assert_eq!(failure.after(302_000), None, "the probes end");
    assert_eq!(failure.machine.dead_nodes.probe_at(), None, "the probes end");
}

#[test]
fn a_node_that_hears_no_other_host_does_nothing() {
    let gateway = ip("10.255.255.254");
    let mut failure = Failure::new(3);
    failure.node.view.gateways.insert(gateway);
    failure.hellos_arrive = false;
    assert_eq!(failure.after(3100), None);
    assert_eq!(failure.after(60_000), None);

    for witness in [gateway, node_address(1)] {
        failure.answering = [witness].into();
        assert_eq!(failure.after(6000), Some(Short), "{witness}");
        assert_eq!(failure.after(9000), Some(Long), "{witness}");
        failure.answering.clear();
        assert_eq!(failure.after(4100), None, "{witness}");
    }
}

#[test]
fn the_choice_outlasts_the_endpoints_by_two_seconds() {
    let mut failure = Failure::new(3);
    failure.after(20_000);

    failure.put_slices("default", "s0", vec![web([0, 1])]);
    assert_eq!(failure.after(1950), None);
    assert_eq!(failure.ports().len(), 1);
    assert_eq!(failure.machine.dead_nodes.update_at(), Some(Timestamp::from_millis(22_000)));

    failure.after(50);
    assert_eq!(failure.ports(), Vec::new());
    assert_eq!(failure.machine.dead_nodes.probe_at(), None);
    assert_eq!(failure.machine.dead_nodes.update_at(), None);
}

#[test]
fn only_the_resets_go_on_while_a_slice_lists_the_pod_as_not_ready() {
    let mut failure = Failure::new(3);
    failure.after(50_000);
    let mut slice = web(0..3);
    slice.pods[2].ready = false;
    failure.put_slices("default", "s0", vec![slice]);
    failure.probes.clear();
    assert_eq!(failure.after(600_000), Some(Long));
    assert!(failure.ports()[0].living.is_empty(), "kube-proxy chooses");
    assert!(failure.avoided().is_empty(), "kube-proxy chooses");
    assert!(failure.probes.len() <= 600 / 8 + 1, "{} probes", failure.probes.len());

    failure.answering.insert(node_address(2));
    failure.after(8100);
    assert_eq!(failure.ports(), []);
}

#[test]
fn all_else_is_left_to_kube_proxy() {
    fn use_port_twice(failure: &mut Failure) {
        put_service(&mut failure.node.site, Service { external_ips: vec![vip(0)], ..service("other", &[]) });
    }
    fn use_sctp(failure: &mut Failure) {
        failure.edit(|service| service.ports = [Port { transport: Transport::Sctp, number: 80 }].into());
        failure.put_slices("default", "s0", vec![slice(0..3, &[("", Transport::Sctp, 80)])]);
    }
    fn lose_second_link(failure: &mut Failure) {
        failure.lose(2, "eth1", DEAD);
        failure.heard.insert("eth0".into(), [1, 2].map(node_name).into());
    }

    type Row = (&'static str, fn(&mut Failure));
    let rows: [Row; 18] = [
        ("no node is lost", |failure| failure.lost.clear()),
        ("hellos arrive at the InternalIP", lose_second_link),
        ("InternalIP on another subnet", |failure| {
            edit_node(&mut failure.node.site, 2, |node| node.addresses = vec![ip("192.0.2.1")]);
        }),
        ("another node has the vip", |failure| _ = failure.node.view.owners.insert(vip(0), node_name(1))),
        ("BGP without a session", |failure| {
            failure.node.view.owners.clear();
            edit_eip(&mut failure.node.site, |eip| eip.announcement = Announcement::Bgp);
        }),
        ("no mark", |failure| failure.masquerade_mark = None),
        ("IPVS", |failure| failure.node.proxy = ProxyMode::Ipvs),
        ("policy Local", |failure| failure.edit(|service| service.traffic_policy = TrafficPolicy::Local)),
        ("session affinity", |failure| failure.edit(|service| service.has_affinity = true)),
        ("source ranges", |failure| failure.edit(|service| service.source_ranges = Some([].into()))),
        ("topology hints", |failure| put_endpoints(&mut failure.node.site, "s0", &[0, 1, 2])),
        ("SCTP", use_sctp),
        ("two Services have the port", use_port_twice),
        ("no pod on the dead node", |failure| failure.put_slices("default", "s0", vec![web([0, 1])])),
        ("only an IPv6 pod on the dead node", |failure| {
            failure.put_slices("default", "s0", vec![web([0, 1]), web_v6([2])])
        }),
        ("no other pod", |failure| failure.put_slices("default", "s0", vec![web([2])])),
        ("too many pods", |failure| failure.put_slices("default", "s0", vec![web(0..257)])),
        ("64 ports", |failure| failure.edit(|service| service.ports = (1..=64).map(ironlb_testkit::tcp).collect())),
    ];

    for (name, change) in rows {
        let mut failure = Failure::new(3);
        change(&mut failure);

        failure.after(20_000);

        assert_eq!(failure.ports(), [], "{name}");
    }
}

#[test]
fn each_ready_pod_has_the_port_of_its_own_slice() {
    let dns = Port { transport: Transport::Udp, number: 53 };
    let mut failure = Failure::new(6);
    failure.edit(|service| {
        service.ports.insert(dns);
        service.port_names = [(HTTP, "http".into()), (dns, "dns".into())].into();
    });
    let mut old = slice([0, 2, 3], &[("http", Transport::Tcp, 8080), ("dns", Transport::Udp, 5353)]);
    old.pods[2].ready = false;
    let new = slice([1], &[("http", Transport::Tcp, 9090), ("dns", Transport::Tcp, 53)]);
    let mut forged = slice([0], &[("http", Transport::Tcp, 8080)]);
    forged.pods[0].node = Some(node_name(2));
    failure.put_slices("default", "s0", vec![old, new, forged]);

    let ports = failure.ports();

    assert_eq!(ports.iter().map(|one| one.port).collect::<Vec<_>>(), [HTTP, dns]);
    assert_eq!(ports[0].living, [pod(0, 8080), pod(1, 9090)]);
    assert_eq!(ports[0].dead, [(pod(2, 8080), Short)]);
    assert_eq!(ports[1].living, [pod(0, 5353)]);
    assert_eq!(ports[1].dead, [(pod(2, 5353), Short)]);
}

#[test]
fn a_tenant_with_many_pods_displaces_only_its_own_services() {
    let mut failure = Failure::new(3);
    for n in 1..300 {
        let id = ServiceId::new("a-tenant", &format!("s{n}"));
        failure.put_slices("a-tenant", &id.name, vec![web(0..200)]);
        put_service(&mut failure.node.site, Service { id, ..service("", &[vip(n)]) });
        failure.node.view.owners.insert(vip(n), node_name(0));
    }
    failure.put_slices("default", "s0", vec![web(0..256)]);

    let ports = failure.ports();
    let elements: usize = ports.iter().map(|port| port.living.len() + port.dead.len()).sum();
    assert!((49_000..=MAX_ELEMENTS).contains(&elements), "{elements}");
    assert!(ports.iter().any(|port| port.vip == vip(0)));
}

#[test]
fn the_probes_stay_below_the_limit_of_arp_inspection() {
    let mut failure = Failure::new(100);
    failure.put_slices("default", "s0", vec![web(0..100)]);
    (2..22).for_each(|node| failure.lose(node, "eth0", DEAD));
    assert_eq!(failure.after(20_000), Some(Long), "a rack is dead");
    assert!(failure.probes.len() <= 20 * 4, "{} probes", failure.probes.len());

    let mut failure = Failure::new(100);
    failure.answering.insert(node_address(2));
    failure.after(60_000);
    assert!(failure.probes.len() * 99 <= 60 * 9, "each of 99 speakers sends {} probes", failure.probes.len());
}

#[test]
fn a_pod_on_a_returned_node_is_not_reset_if_it_has_the_address_of_a_dead_pod() {
    let mut failure = Failure::new(4);
    let mut slice = web(0..3);
    slice.pods[1].address = slice.pods[2].address;
    failure.put_slices("default", "s0", vec![slice]);
    failure.lose(1, "eth0", DEAD);
    assert_eq!(failure.after(15_000), Some(Long));

    failure.answering.insert(node_address(1));
    failure.after(2000);

    assert_eq!(failure.avoided()[&node_name(1)], Over);
    assert_eq!(failure.ports()[0].dead, []);
}

#[test]
fn a_udp_pod_in_the_rules_stays_remembered_when_the_memory_is_full() {
    let node = Node0::layer2(2);
    let (decided, mut chosen) = (node.decide(), ChosenPods::default());
    let dns = Port { transport: Transport::Udp, number: 53 };
    let mut load = |second, living| {
        let ports = vec![FailoverPort { vip: vip(0), port: dns, has_moved: false, living, dead: Vec::new() }];
        let failover = [(IpFamily::V4, ironlb_model::PodFailover { masquerade_mark: 1, ports })].into();
        let mut rules = PodRules { failover, ..PodRules::default() };
        chosen.add_removed(&node.inputs(&decided), &node.site.endpoints, &mut rules, ironlb_testkit::seconds(second));
        rules
    };
    load(0, (0..).take(2 * MAX_ELEMENTS).map(|n| pod(n, 53)).collect());
    load(1, vec![pod(0, 53)]);

    // The other pods have been out of the rules for 10 s.
    let rules = load(11, Vec::new());

    assert_eq!(rules.removed, [(vip(0), dns, pod(0, 53))]);
}
