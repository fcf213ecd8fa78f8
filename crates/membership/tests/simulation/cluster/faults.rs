//! What can happen to a speaker, to a node or to the objects.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_membership::Input;
use ironlb_model::{DrainCause, HelloKey, ServiceId, SpeakerReport, Timestamp};

use super::{Bug, Cluster, Event, Pid, eth0};
use crate::site;

#[derive(Debug, Clone)]
pub(crate) enum Fault {
    /// A speaker starts. If another speaker of the node runs, that one hands over.
    Start(u32),
    Kill(u32),
    Stop(u32, bool),
    /// Only the thread that decides is stopped. The threads that answer run.
    Stall(u32, bool),
    /// A hypervisor pauses the node together with its clocks.
    Pause(u32, bool),
    Power(u32, bool),
    Cable(u32, bool),
    Drain(u32, bool),
    /// The pod is deleted.
    Terminate(u32),
    /// The Service of the `n`th vip is deleted.
    Delete(u32),
    /// All Eips and Services are deleted.
    DeleteAll,
    /// All Speaker objects show the LAN. The speakers get only the fields that `SpeakerReport::trimmed` keeps.
    ReportLan,
    /// The Secret has these keys. Without a key, it is deleted. Each speaker reads it within 15 s.
    Secret(Vec<HelloKey>),
    /// A node has the API server, or not.
    ApiServer(u32, bool),
}

impl Cluster {
    fn each_of(&mut self, node: u32, change: impl Fn(&mut Self, Pid)) {
        for pid in 0..self.processes.len() {
            if self.processes[pid].node == node && self.processes[pid].is_running {
                change(self, pid);
            }
        }
    }

    fn go_on(&mut self, pid: Pid) {
        let inbox = std::mem::take(&mut self.processes[pid].inbox);
        let late = self.up_to(self.schedule);
        for event in inbox {
            self.at(self.now + late, event);
        }
    }

    /// Passes the objects to all speakers. Watches of the API server are not equally fast: up to `latest` milliseconds.
    pub(super) fn publish(&mut self, latest: u64) {
        let site = Arc::new(self.site.clone());
        self.send_to_all(latest, |pid| Event::Snapshot(pid, Arc::clone(&site)));
    }

    /// Passes an answer of the API server to each speaker that can reach it.
    fn send_to_all(&mut self, latest: u64, event: impl Fn(Pid) -> Event) {
        for pid in 0..self.processes.len() {
            let late = self.up_to(latest);
            if !self.offline.contains_key(&self.processes[pid].node) {
                self.at(self.now + late, event(pid));
            }
        }
    }

    pub(super) fn fault(&mut self, fault: Fault) {
        self.log.push(format!("{} {fault:?}", self.millis()));
        match fault {
            Fault::Start(node) if !self.off.contains(&node) && node < self.nodes => self.start(node),
            Fault::Start(_) => {}
            Fault::Kill(node) => self.each_of(node, |cluster, pid| {
                let claims = cluster.processes[pid].machine.clone().end(Timestamp::ZERO, true);
                cluster.kept.insert(node, claims);
                cluster.processes[pid].is_running = false;
            }),
            Fault::Stop(node, is_stopped) => self.each_of(node, |cluster, pid| {
                cluster.processes[pid].is_stopped = is_stopped;
                if !is_stopped {
                    cluster.go_on(pid);
                }
            }),
            Fault::Stall(node, is_stalled) => self.each_of(node, |cluster, pid| {
                cluster.processes[pid].is_stalled = is_stalled;
                if !is_stalled {
                    cluster.go_on(pid);
                }
            }),
            Fault::Pause(node, is_paused) => {
                let now = self.now;
                let (total, since) = self.paused.entry(node).or_default();
                if is_paused {
                    since.get_or_insert(now);
                } else if let Some(began) = since.take() {
                    *total += now.since(began);
                    self.each_of(node, Self::go_on);
                }
            }
            Fault::Power(node, is_on) => {
                self.network.mute(node, !is_on);
                self.network.deafen(node, !is_on);
                if is_on {
                    self.off.remove(&node);
                    self.start(node);
                } else {
                    self.off.insert(node);
                    self.kept.remove(&node);
                    self.kept_keys.remove(&node);
                    self.each_of(node, |cluster, pid| cluster.processes[pid].is_running = false);
                }
            }
            Fault::Cable(node, is_in) => {
                self.network.mute(node, !is_in);
                self.network.deafen(node, !is_in);
                self.each_of(node, |cluster, pid| {
                    let late = cluster.up_to(5);
                    cluster.at(cluster.now + late, Event::Interfaces(pid, is_in));
                });
            }
            Fault::Drain(node, is_drained) if node < self.nodes => {
                site::edit_node(&mut self.site, node, |node| {
                    node.drain = is_drained.then_some(DrainCause::Annotation);
                });
                self.publish(300);
            }
            Fault::Drain(..) => {}
            Fault::Terminate(node) => self.each_of(node, |cluster, pid| {
                if cluster.bug == Bug::LeavesAtOnce {
                    return cluster.end(pid, false);
                }
                cluster.processes[pid].is_leaving = true;
                cluster.input(pid, Input::Leave);
            }),
            Fault::Delete(n) => {
                self.site.services.remove(&ServiceId::new("default", &format!("s{n}")));
                self.publish(15_000);
            }
            Fault::ReportLan => {
                for report in self.site.speakers.values_mut() {
                    let hears = [(eth0(), BTreeSet::new())].into();
                    *report = Arc::new(SpeakerReport { hears, ..SpeakerReport::clone(report) }.trimmed());
                }
                self.publish(10);
            }
            Fault::Secret(keys) => {
                self.send_to_all(15_000, |pid| Event::Keys(pid, keys.clone()));
                self.secret = keys;
            }
            Fault::ApiServer(node, false) => _ = self.offline.insert(node, self.snapshot_of(node)),
            Fault::ApiServer(node, true) => {
                self.offline.remove(&node);
                self.publish(300);
                self.fault(Fault::Secret(self.secret.clone()));
            }
            Fault::DeleteAll => {
                self.site.eips.clear();
                self.site.services.clear();
                self.publish(10);
            }
        }
    }
}
