//! The API server with its watches, and the controllers that notice silent nodes and speakers.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{FullSnapshot, IpForwarding, ProxyStatus, served_families};
use ironlb_model::{Endpoint, Endpoints, IpFamily, NodeFault, NodeFaults, PodAddress, Port, SliceTargets, Transport};

use super::{Bug, CLUSTER, Cluster, Event, Message, Pid};
use crate::network::GATEWAY;
use crate::site;

/// The time between two rounds of Kubernetes and the router.
pub(super) const TICK: Duration = Duration::from_millis(250);

/// A speaker notices a lost API server after this time (crate `k8s`).
const STALE_AFTER: Duration = Duration::from_secs(10);

/// Kubernetes marks a silent node NotReady, and the controller lets the report of a silent speaker expire.
const NOT_READY_AFTER: Duration = Duration::from_secs(50);
const EXPIRES_AFTER: Duration = Duration::from_secs(30);

/// A speaker looks up kube-proxy's table every 5 s (crate `speaker`).
const TICKS_BETWEEN_LOOKUPS: u128 = 20;

const POD_PORT: Port = Port { transport: Transport::Tcp, number: 8080 };

/// The pods of a node share one address in 172.20.0.0/16, because pod failover judges them together.
pub(crate) fn pod_on(node: u32) -> SocketAddr {
    (Ipv4Addr::from(0xac14_0001 + node), POD_PORT.number).into()
}

fn in_ipv4(endpoints: &Endpoints) -> impl Iterator<Item = &Endpoint> {
    endpoints.all().iter().filter(|one| one.family == IpFamily::V4)
}

fn with_pod_addresses(endpoints: Endpoints) -> Endpoints {
    let pods = in_ipv4(&endpoints).map(|one| {
        let node = one.node.as_ref().unwrap().as_str()[1..].parse().unwrap();
        PodAddress { address: pod_on(node).ip(), node: one.node.clone(), ready: one.ready }
    });
    let slice = SliceTargets { ports: [("".into(), POD_PORT)].into_iter().collect(), pods: pods.collect() };
    endpoints.with_targets([Arc::new(slice)].into_iter().collect())
}

impl Cluster {
    pub(crate) fn reaches_api_server(&self, node: u32) -> bool {
        self.has_api_server && !self.node(node).is_blocked && self.connects(CLUSTER, node, GATEWAY)
    }

    /// Changes the objects. The watches send them within `latest` milliseconds.
    pub(crate) fn edit(&mut self, latest: u64, change: impl FnOnce(&mut FullSnapshot)) {
        let has_ipv6 = self.has_ipv6();
        let site = Arc::make_mut(&mut self.site);
        change(site);
        let is_ready = |endpoint: &Endpoint| endpoint.node.as_ref().is_none_or(|node| site.nodes[node].ready);
        for (id, endpoints) in site.endpoints.clone().iter() {
            let all = in_ipv4(endpoints).map(|one| Endpoint {
                ready: is_ready(one) && !one.terminating,
                serving: is_ready(one),
                ..one.clone()
            });
            let mut all: Vec<Endpoint> = all.collect();
            if has_ipv6 {
                all.extend(all.clone().into_iter().map(|one| Endpoint { family: IpFamily::V6, ..one }));
            }
            let endpoints = Endpoints::new(all);
            let endpoints = if self.has_pod_addresses { with_pod_addresses(endpoints) } else { endpoints };
            site.endpoints.insert(id.clone(), Arc::new(endpoints));
        }
        self.has_changed = false;
        for pid in 0..self.processes.len() {
            self.processes[pid].lags = true;
            self.watch(pid, latest);
        }
    }

    /// Sends the objects to a speaker that reaches the API server, or tells it that its objects are old.
    pub(super) fn watch(&mut self, pid: Pid, latest: u64) {
        let node = self.processes[pid].node;
        let (is_reached, now) = (self.reaches_api_server(node), self.local(node));
        let late = if latest > 0 { self.up_to(latest) } else { Duration::ZERO };
        let process = &mut self.processes[pid];
        if !process.is_running || process.is_stopped {
            return;
        }
        process.contact_at = if is_reached { now } else { process.contact_at };
        let stale_since = Some(process.contact_at).filter(|at| now.since(*at) >= STALE_AFTER);
        let has_new_facts = std::mem::replace(&mut process.facts.stale_since, stale_since) != stale_since;
        if !std::mem::replace(&mut process.is_connected, is_reached) && is_reached {
            self.tell(pid, 0, Message::Keys(self.secret.clone()));
        }
        let process = &mut self.processes[pid];
        if is_reached && std::mem::take(&mut process.lags) {
            process.snapshot_at = process.snapshot_at.max(self.now + late);
            let at = process.snapshot_at;
            self.at(at, Event::For(pid, Message::Snapshot(Arc::clone(&self.site))));
        }
        if has_new_facts {
            self.at(self.processes[pid].snapshot_at, Event::For(pid, Message::Facts));
        }
    }

    /// The objects as a speaker with [`Cluster::bug`] sees them.
    pub(super) fn as_seen(&self, node: u32, mut snapshot: Arc<FullSnapshot>) -> Arc<FullSnapshot> {
        match self.bug {
            Bug::ForgetsEarlierKeys => Arc::make_mut(&mut snapshot).speakers.clear(),
            Bug::IgnoresOtherLans | Bug::TrustsOldReports | Bug::IgnoresKeptRoutes => {
                for report in Arc::make_mut(&mut snapshot).speakers.values_mut().map(Arc::make_mut) {
                    let is_hidden = self.bug == Bug::IgnoresOtherLans && report.node != site::node_name(node);
                    report.interfaces.retain(|interface| !is_hidden || interface.name.as_str() != "eth1");
                    report.ready |= self.bug == Bug::TrustsOldReports;
                    report.bgp.kept.retain(|_, _| self.bug != Bug::IgnoresKeptRoutes);
                }
            }
            _ => {}
        }
        snapshot
    }

    pub(super) fn write_report(&mut self, pid: Pid) {
        let node = self.processes[pid].node;
        let (is_reached, now, name) = (self.reaches_api_server(node), self.local(node), site::node_name(node));
        let (process, stored) = (&mut self.processes[pid], &mut self.nodes[node as usize].report);
        let Some(decision) = process.decision.as_ref().filter(|_| process.works()) else { return };
        let is_falsified = decision.kept.is_some() && stored.as_ref() != Some(&decision.report.shared);
        let Some(report) = process.report.begin(now, decision.report.shared.clone(), is_falsified).cloned() else {
            return;
        };
        process.report.end(now, if is_reached { Ok(()) } else { Err(Duration::ZERO) });
        if is_reached {
            let summary = ironlb_model::SpeakerSummary::from(&*stored.insert(report));
            if self.site.speakers.get(&name).is_none_or(|before| **before != summary) {
                Arc::make_mut(&mut self.site).speakers.insert(name, Arc::new(summary));
                self.summary_writes += 1;
                self.has_changed = true;
            }
        }
    }

    pub(super) fn tick_kubernetes(&mut self) {
        for pid in 0..self.processes.len() {
            self.watch(pid, 0);
            self.check_data_path(pid);
            self.write_report(pid);
        }
        for node in self.all() {
            self.notice_silence(node);
        }
        if self.has_changed {
            self.edit(100, |_| ());
        }
        for node in self.all().filter(|node| self.reaches_api_server(*node)).collect::<Vec<_>>() {
            self.node_mut(node).view = Arc::clone(&self.site);
        }
    }

    fn check_data_path(&mut self, pid: Pid) {
        let node = self.processes[pid].node;
        let (has_table, now) = (!self.node(node).lacks_proxy_table, self.local(node));
        let lacks_ip_forwarding = self.node(node).lacks_ip_forwarding;
        // Each speaker has another phase.
        let tick = u128::from(self.millis()) / TICK.as_millis() + 7 * pid as u128;
        let process = &mut self.processes[pid];
        if !tick.is_multiple_of(TICKS_BETWEEN_LOOKUPS) || !process.works() {
            return;
        }
        let Some(decision) = &process.decision else { return };

        let tables = &mut process.proxy_tables;
        for family in tables.to_look_up(&served_families(&decision.step.announcements, &decision.report.shared)) {
            tables.record_lookup(family, has_table, now);
        }
        tables.record_status(ProxyStatus::HealthyWithNftables, now);
        let IpForwarding { disabled, .. } =
            IpForwarding::check(&decision.step.announcements, &decision.report.shared, &decision.interfaces, |_| {
                Some(u8::from(!lacks_ip_forwarding))
            });
        let families_with = |faults: &NodeFaults, fault: fn(IpFamily) -> NodeFault| -> BTreeSet<IpFamily> {
            IpFamily::ALL.into_iter().filter(|family| faults.contains(fault(*family))).collect()
        };
        if disabled != families_with(&decision.report.shared.faults, NodeFault::IpForwardingDisabled)
            || tables.confirmed != families_with(&process.facts.faults, NodeFault::MissingProxyRules)
        {
            let mut faults = NodeFaults::with_kube_proxy(process.facts.faults.kube_proxy_answers());
            faults.extend(tables.confirmed.iter().copied().map(NodeFault::MissingProxyRules));
            faults.extend(disabled.into_iter().map(NodeFault::IpForwardingDisabled));
            (process.facts.faults, process.facts.is_node_checked) = (faults, true);
            self.tell(pid, 0, Message::Facts);
        }
    }

    fn notice_silence(&mut self, node: u32) {
        let (is_reached, name) = (self.reaches_api_server(node), site::node_name(node));
        let renews = |process: &super::Process| process.node == node && process.works() && process.decision.is_some();
        let is_kubelet_heard = is_reached && !self.node(node).lacks_kubelet;
        let are_heard = [is_kubelet_heard, is_reached && self.processes.iter().any(renews)];
        let has_api_server = self.has_api_server;
        let state = self.node_mut(node);
        for (silent, is_heard) in state.silent.iter_mut().zip(are_heard) {
            *silent = if is_heard || !has_api_server { Duration::ZERO } else { *silent + TICK };
        }
        let [kubelet, speaker] = state.silent;
        state.report.iter_mut().for_each(|report| report.ready &= speaker < EXPIRES_AFTER);
        let was_ready = self.site.nodes[&name].ready;
        let is_ready = is_kubelet_heard || was_ready && kubelet < NOT_READY_AFTER;
        let expires = speaker >= EXPIRES_AFTER && self.site.speakers.get(&name).is_some_and(|report| report.ready);
        if is_ready != was_ready || expires {
            self.log.push(format!("{} n{node}: Ready is {is_ready}, the report expires: {expires}", self.millis()));
            let site = Arc::make_mut(&mut self.site);
            site::edit_node(site, node, |node| node.ready = is_ready);
            site.speakers.get_mut(&name).into_iter().for_each(|report| Arc::make_mut(report).ready &= !expires);
            self.has_changed = true;
        }
    }
}
