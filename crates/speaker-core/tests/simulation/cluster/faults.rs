//! What can happen to a speaker, to a node or to the objects.

use std::net::IpAddr;

use ironlb_model::{
    DrainCause, HelloKey, NodeFault, NodeFaults, OptIn, Port, Service, ServiceId, TrafficPolicy, Transport, WallTime,
};
use ironlb_speaker_core::Input;

use super::{Bug, Cluster, Event, Lan, Message, Node, Pid, in_ipv6};
use crate::site;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Fault {
    /// A speaker starts in a new pod. When it is ready, older pods of the node are deleted.
    Start(u32),
    /// The same, but the readiness probe of the pod never succeeds.
    StartBroken(u32),
    /// Each speaker of the node is killed, and none starts again.
    Kill(u32),
    /// One speaker is killed. The kubelet starts it again after these milliseconds.
    Crash(Pid, u64),
    Restart(Pid),
    Stop(u32, bool),
    /// Only the thread that decides is stopped. The threads that answer run.
    Stall(u32, bool),
    /// The speakers of the node get little CPU time: they pause again and again, each time for less than 2 s.
    Starve(u32, bool),
    /// A hypervisor pauses the node together with its clocks.
    Pause(u32, bool),
    Power(u32, bool),
    Cable(u32, Lan, bool),
    /// A node has its addresses on the first LAN, or not, as during a restart of its network.
    Addresses(u32, bool),
    /// Frames of one host reach the other, or not.
    Path(Lan, u32, u32, bool),
    /// A switch port sends and receives, or not. It keeps its carrier.
    Port {
        node: u32,
        lan: Lan,
        sends: bool,
        receives: bool,
    },
    /// The link of a node loses this many of a thousand frames, in each direction.
    Loss(u32, Lan, u64),
    Drain(u32, bool),
    Cordon(u32, bool),
    /// The node has the label that excludes it from load balancing, or not.
    Exclude(u32, bool),
    /// Each pod of the node is deleted.
    Terminate(u32),
    /// The pod of this process is deleted.
    DeletePod(Pid),
    /// The Service of the `n`th vip is deleted. The watches lag by up to these milliseconds.
    Delete(u32, u64),
    /// All Eips and Services are deleted.
    DeleteAll,
    /// A new Service with pods on these nodes gets the vip. The Service that had it is deleted.
    Allocate(IpAddr, TrafficPolicy, Vec<u32>),
    /// The pods of the Service with this vip move to these nodes.
    MovePods(IpAddr, Vec<u32>),
    /// The same, but the old pods terminate and still serve. Without nodes, they have no replacement yet.
    ReplacePods(IpAddr, Vec<u32>),
    /// A later `Local` Service shares the vip, and has its pods on these nodes.
    Share(IpAddr, Vec<u32>),
    /// The Secret has these keys. Without a key, it is deleted. Each speaker reads it within 15 s.
    Secret(Vec<HelloKey>),
    /// A node has the API server, or not.
    ApiServer(u32, bool),
    /// The API server runs, or not.
    ControlPlane(bool),
    /// The router answers in BGP, or not.
    Router(bool),
    /// The kubelet of a node runs, or not. Its pods keep running.
    Kubelet(u32, bool),
    /// The kube-proxy of a node passes its health check, or not.
    Health(u32, bool),
    /// A node has kube-proxy's nftables table, or not. Unlike in a real cluster, a change of a pod does not restore it.
    ProxyTable(u32, bool),
    /// IP forwarding is on for all interfaces of a node, or for none.
    IpForwarding(u32, bool),
}

impl Fault {
    fn node(&self) -> Option<u32> {
        match *self {
            Self::Start(node)
            | Self::Kill(node)
            | Self::Terminate(node)
            | Self::Stop(node, _)
            | Self::Stall(node, _) => Some(node),
            Self::Pause(node, _) | Self::Power(node, _) | Self::Cable(node, ..) | Self::Drain(node, _) => Some(node),
            _ => None,
        }
    }
}

impl Cluster {
    fn each_of(&mut self, node: u32, change: impl Fn(&mut Self, Pid)) {
        self.running(node).into_iter().for_each(|pid| change(self, pid));
    }

    /// The addresses of the Service that is named after this one. A dual-stack Service is named after its IPv4 address.
    fn addresses_with(&self, vip: IpAddr) -> Vec<IpAddr> {
        let is_dual_stack = vip.is_ipv4() && self.vips.contains(&in_ipv6(vip));
        if is_dual_stack { vec![vip, in_ipv6(vip)] } else { vec![vip] }
    }

    fn show_interfaces(&mut self, pid: Pid) {
        let late = self.up_to(5);
        self.at(self.now + late, Event::For(pid, Message::Interfaces));
    }

    fn go_on(&mut self, pid: Pid) {
        let mut inbox = Vec::from(std::mem::take(&mut self.processes[pid].inbox));
        // The loop of a speaker reads the waiting frames before it looks at its timer.
        inbox.sort_by_key(|message| matches!(message, Message::Timer));
        let late = self.up_to(self.schedule);
        inbox.into_iter().for_each(|message| self.at(self.now + late, Event::For(pid, message)));
        self.wake_rules(pid, self.now);
    }

    /// Begins or ends a pause of a starved node.
    pub(super) fn switch_cpu(&mut self, node: u32) {
        let waits = self.node(node).is_starved && !self.node(node).waits_for_cpu;
        self.node_mut(node).waits_for_cpu = waits;
        self.log.push(format!("{} n{node} waits for the CPU: {waits}", self.millis()));
        if !waits {
            self.each_of(node, Self::go_on);
        }

        if self.node(node).is_starved {
            let longest_pause = self.random.one_of(&[400, 1980]);
            let length = if waits { self.random.between(100, longest_pause) } else { self.random.between(10, 140) };
            self.after(length, Event::SwitchCpu(node));
        }
    }

    /// Does nothing if the fault is for a node that does not exist.
    pub(crate) fn fault(&mut self, fault: Fault) {
        if fault.node().is_some_and(|node| !self.all().contains(&node)) {
            return;
        }
        self.log.push(format!("{} fault {fault:?}", self.millis()));
        match fault {
            Fault::Start(node) | Fault::StartBroken(node) if self.node(node).is_off => {}
            Fault::Start(node) => self.start(node, None, false),
            Fault::StartBroken(node) => self.start(node, None, true),
            Fault::Kill(node) => self.each_of(node, Self::end),
            Fault::Crash(pid, millis) => {
                self.end(pid);
                self.fault_after(millis, Fault::Restart(pid));
            }
            Fault::Restart(pid) => {
                let super::Process { node, pod, is_broken, is_terminated, .. } = self.processes[pid];
                if !is_terminated {
                    self.processes[pid].is_terminated = true;
                    self.start(node, Some(pod), is_broken);
                }
            }
            Fault::Stop(node, is_stopped) => self.each_of(node, |cluster, pid| {
                cluster.processes[pid].is_stopped = is_stopped;
                cluster.go_on(pid);
            }),
            Fault::Stall(node, is_stalled) => self.each_of(node, |cluster, pid| {
                cluster.processes[pid].is_stalled = is_stalled;
                cluster.go_on(pid);
            }),
            Fault::Starve(node, is_starved) => {
                self.node_mut(node).is_starved = is_starved;
                self.queue.retain(|_, event| !matches!(event, Event::SwitchCpu(other) if *other == node));
                self.switch_cpu(node);
            }
            Fault::Pause(node, is_paused) => {
                let now = self.now;
                let (total, since) = &mut self.node_mut(node).paused;
                if is_paused {
                    since.get_or_insert(now);
                } else if let Some(began) = since.take() {
                    *total += now.since(began);
                    self.each_of(node, |cluster, pid| {
                        // The timer is due later now. The next input sets it again.
                        cluster.processes[pid].timer = None;
                        cluster.processes[pid].inbox.push_back(Message::Facts);
                        cluster.go_on(pid);
                    });
                }
            }
            Fault::Power(node, true) => {
                if std::mem::take(&mut self.node_mut(node).is_off) {
                    self.start(node, None, false);
                }
            }
            Fault::Power(node, false) => {
                let Node { is_off, kept, kept_snapshot, view, .. } = self.node_mut(node);
                (*is_off, *kept, *kept_snapshot, *view) = (true, Default::default(), None, Default::default());
                self.each_of(node, Self::end);
                self.processes
                    .iter_mut()
                    .filter(|process| process.node == node)
                    .for_each(|process| process.is_terminated = true);
            }
            Fault::Cable(node, lan, is_in) => {
                self.node_mut(node).is_unplugged[lan] = !is_in;
                self.each_of(node, Self::show_interfaces);
            }
            Fault::Addresses(node, has_them) => {
                self.node_mut(node).lacks_addresses = !has_them;
                self.each_of(node, Self::show_interfaces);
            }
            Fault::Path(lan, from, to, passes) => self.lan_mut(lan).cut(from, to, !passes),
            Fault::Port { node, lan, sends, receives } => {
                self.lan_mut(lan).mute(node, !sends);
                self.lan_mut(lan).deafen(node, !receives);
            }
            Fault::Loss(node, lan, loss) => self.lan_mut(lan).set_loss(node, loss, loss),
            Fault::Drain(node, is_drained) => self.edit(300, |site| {
                site::edit_node(site, node, |node| node.drain = is_drained.then_some(DrainCause::Annotation));
            }),
            Fault::Cordon(node, is_cordoned) => {
                self.edit(300, |site| site::edit_node(site, node, |node| node.cordoned = is_cordoned));
            }
            Fault::Exclude(node, is_excluded) => {
                self.edit(300, |site| site::edit_node(site, node, |node| node.excluded = is_excluded));
            }
            Fault::Terminate(node) => self.delete_pods(|process| process.node == node),
            Fault::DeletePod(pid) => {
                let pod = self.processes[pid].pod;
                self.delete_pods(|process| process.pod == pod);
            }
            Fault::Delete(n, lag) => {
                self.edit(lag, |site| _ = site.services.remove(&ServiceId::new("default", &format!("s{n}"))))
            }
            Fault::DeleteAll => self.edit(10, |site| (site.eips, site.services) = Default::default()),
            Fault::Allocate(vip, traffic_policy, pods) => {
                let (name, created) = (vip.to_string(), WallTime(self.millis().cast_signed()));
                let service = site::service(&name, &self.addresses_with(vip));
                self.edit(300, |site| {
                    site::put_service(site, Service { traffic_policy, created, opt_in: OptIn::OpenElb, ..service });
                    site::put_endpoints(site, &name, &pods);
                });
            }
            Fault::MovePods(vip, pods) => self.edit(300, |site| site::put_endpoints(site, &vip.to_string(), &pods)),
            Fault::ReplacePods(vip, pods) => {
                let id = ServiceId::new("default", &vip.to_string());
                let endpoints = self.site.endpoints.get(&id).unwrap();
                let old: Vec<u32> = self.all().filter(|node| endpoints.any_on(&site::node_name(*node))).collect();
                self.edit(300, |site| site::put_rollout(site, &id.to_string(), &pods, &old));
            }
            Fault::Share(vip, pods) => {
                let name = format!("{vip}-later");
                let service = Service {
                    traffic_policy: TrafficPolicy::Local,
                    created: WallTime(i64::MAX),
                    // With OpenELB's annotations, both Services consent to share their nodes.
                    opt_in: OptIn::OpenElb,
                    ports: [Port { transport: Transport::Udp, number: 53 }].into(),
                    ..site::service(&name, &self.addresses_with(vip))
                };
                self.edit(300, |site| {
                    site::put_service(site, service);
                    site::put_endpoints(site, &name, &pods);
                });
            }
            Fault::Secret(keys) => {
                for pid in 0..self.processes.len() {
                    let late = self.random.between(1, 15_000);
                    if self.reaches_api_server(self.processes[pid].node) {
                        self.tell(pid, late, Message::Keys(keys.clone()));
                    }
                }
                self.secret = keys;
            }
            Fault::ApiServer(node, has_it) => self.node_mut(node).is_blocked = !has_it,
            Fault::ControlPlane(runs) => self.has_api_server = runs,
            Fault::Router(answers) => self.has_router = answers,
            Fault::Kubelet(node, runs) => self.node_mut(node).lacks_kubelet = !runs,
            Fault::ProxyTable(node, has_it) => self.node_mut(node).lacks_proxy_table = !has_it,
            Fault::IpForwarding(node, is_on) => self.node_mut(node).lacks_ip_forwarding = !is_on,
            Fault::Health(node, passes) => {
                self.node_mut(node).fails_health_check = !passes;
                self.each_of(node, |cluster, pid| {
                    let faults = &mut cluster.processes[pid].facts.faults;
                    let before = std::mem::replace(faults, NodeFaults::with_kube_proxy(Some(passes)));
                    faults.extend(before.iter().filter(|fault| *fault != NodeFault::KubeProxyDown));
                    cluster.tell(pid, 0, Message::Facts);
                });
            }
        }
    }

    fn delete_pods(&mut self, is_deleted: impl Fn(&super::Process) -> bool) {
        for pid in (0..self.processes.len()).filter(|pid| is_deleted(&self.processes[*pid])).collect::<Vec<_>>() {
            self.processes[pid].is_terminated = true;
            if self.bug == Bug::LeavesAtOnce {
                self.end(pid);
            }
            self.deliver(pid, Message::Input(Input::Terminate.into()));
        }
    }
}
