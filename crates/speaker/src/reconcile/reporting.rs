//! What is written into the Speaker object and into the statuses of the BGP objects.

use ironlb_announce::{Announcements, BgpPlan, Drain, MAX_OWNED, drain};
use ironlb_host::clock;
use ironlb_k8s::{NodeStatus, Outcome};
use ironlb_model::{Snapshot, Timestamp};
use tracing::{debug, warn};

use super::{Loop, REFUSED_RETRY, RETRY, TaskResult};
use crate::bgp::{ClockPair, Due, Target, Written};
use crate::report_pace::Sent;
use crate::status::SpeakerFacts;

impl Loop {
    /// Writes what has changed since the last reports.
    pub(super) fn report(&mut self, now: Timestamp) {
        self.report_at = None;
        self.conflicts.forget_old(now);
        self.missing_hellos.update(self.machine.without_hellos(), now, clock::wall_time());
        let (Some(decided), Some(snapshot)) = (self.decided.take(), self.snapshot.clone()) else { return };
        if self.machine.reports() {
            let announcements = &decided.announcements;
            let drain = drain(&snapshot, &self.context.node, announcements);
            let speaker = self.report_speaker(announcements, drain, now);
            let keys = self.write_keys(announcements.bgp.as_ref(), &snapshot, now);
            let due = [speaker, keys, self.conflicts.due(), self.missing_hellos.due(now)];
            self.report_at = due.into_iter().flatten().min();
        }
        self.decided = Some(decided);
        if self.machine.replaces_older(now) {
            self.context.gate.open();
        }
    }

    /// True if this speaker corrects the writes of others. A speaker that hands over or ends would only undo the writes of the next one.
    fn corrects(&self) -> bool {
        self.machine.is_only_one() && !self.is_ending
    }

    /// Writes the Speaker object if its content is old or false. Returns when to look again.
    fn report_speaker(
        &mut self,
        announcements: &Announcements,
        drain: Option<Drain>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        if self.reports.not_before() > now {
            return Some(self.reports.not_before());
        }
        let facts = self.facts(announcements, drain);
        let is_stored = self.snapshot.as_ref().is_some_and(|s| s.speakers.contains_key(&self.context.node));
        let stored = self.context.stores.speakers.own_status(&self.context.node);
        let correct_at = |sent: &Sent| sent.correct_at(stored.as_deref()).filter(|_| self.corrects());
        let due = self.reports.due(&facts, is_stored, correct_at, now)?;
        if due > now {
            return Some(due);
        }
        self.reports.begin(now);
        let (writer, node) = (self.context.writer.clone(), self.context.node.clone());
        let status = facts.status(env!("CARGO_PKG_VERSION"), clock::wall_time());
        let write = async move {
            let status = Box::new(status.within_limits());
            let outcome = writer.apply_speaker(&node, &status).await;
            TaskResult::Reported(Box::new(facts), NodeStatus::Speaker(status), outcome)
        };
        self.tasks.spawn_on(write, &self.context.background);
        None
    }

    /// Writes this node's keys in the statuses of BgpConf and BgpPeers if their content is old or false. Returns when to look again.
    fn write_keys(&mut self, plan: Option<&BgpPlan>, snapshot: &Snapshot, now: Timestamp) -> Option<Timestamp> {
        let facts = self.context.bgp.facts(plan?);
        let (stores, corrects) = (&self.context.stores, self.corrects());
        let correct_at = |target: &Target, sent: &Sent| {
            let stored = match target {
                Target::Conf(name) => stores.bgp_confs.own_status(name),
                Target::Peer(name) => stores.bgp_peers.own_status(name),
            };
            sent.correct_at(stored.as_deref()).filter(|_| corrects)
        };
        let (due, wake_at) = self.keys.due(&facts, snapshot, &self.context.node, correct_at, now);
        for due in due {
            let (writer, node) = (self.context.writer.clone(), self.context.node.clone());
            let is_key = due.content.is_some();
            let (conf, peer) = match &due.target {
                Target::Conf(_) => (facts.conf_key().filter(|_| is_key), None),
                Target::Peer(peer) => (None, facts.peer_key(peer, ClockPair::read()).filter(|_| is_key)),
            };
            let write = async move {
                let outcome = match &due.target {
                    Target::Conf(name) => writer.apply_conf_key(&node, name, conf.as_ref()).await,
                    Target::Peer(name) => writer.apply_peer_key(&node, name, peer.as_ref()).await,
                };
                let sent = conf.map(NodeStatus::Conf).or(peer.map(|peer| NodeStatus::Peer(Box::new(peer))));
                TaskResult::KeyWritten(due, sent, outcome)
            };
            self.tasks.spawn_on(write, &self.context.background);
        }
        wake_at
    }

    pub(super) fn note_key(&mut self, due: Due, sent: Option<NodeStatus>, outcome: &Outcome) {
        let written = match outcome {
            Outcome::Written { .. } | Outcome::Unchanged { .. } => Written::Yes(sent),
            Outcome::Gone => Written::Gone,
            Outcome::Refused { code, message } => {
                warn!(code, message, target = ?due.target, "the API server refuses this node's key in a status; trying again later");
                Written::No
            }
            failed => {
                debug!(outcome = failed.category(), target = ?due.target, "this node's key in a status was not written");
                Written::No
            }
        };
        self.keys.note(due, written, clock::now());
        self.report_at = Some(clock::now());
    }

    fn facts(&self, announcements: &Announcements, drain: Option<Drain>) -> SpeakerFacts {
        let own = self.context.node.clone();
        let interfaces = self.interfaces.borrow();
        let macs = interfaces.by_name.values().filter_map(|i| i.mac.map(|mac| (i.name.clone(), mac)));
        let mut report = announcements.report.clone();
        // The last decision may be older than the last hello.
        let is_up = |nic| interfaces.by_name.get(nic).is_some_and(|interface| interface.up);
        let answering = || self.machine.answering().iter().filter(|(_, nic)| is_up(*nic));
        report.owned = answering().take(MAX_OWNED).map(|(vip, nic)| (*vip, nic.clone())).collect();
        report.owned_count = u64::try_from(answering().count()).unwrap_or(u64::MAX);
        let owned = report.owned.keys().filter_map(|vip| {
            let spec = announcements.layer2.get(vip)?;
            Some((*vip, (spec.service.clone(), self.answered.get(vip)?.clone())))
        });
        report.hears = self.machine.heard();
        let no_key = self.context.hello_keys.borrow().clone().err().filter(|_| report.key_id.is_none());
        SpeakerFacts {
            macs: macs.collect(),
            members: self.machine.members().into_iter().chain([own]).collect(),
            owned: owned.collect(),
            conflicts: self.conflicts.counted(),
            kernel_answers: self.kernel_answers.clone(),
            return_path: self.return_path.clone(),
            missing_hellos: self.missing_hellos.reported(clock::now()),
            missing_key: no_key.map(|cause| (cause, self.started)),
            drain,
            bgp: announcements.bgp.as_ref().map(|plan| self.context.bgp.facts(plan)),
            staleness: self.fallback.staleness(),
            incarnation: self.context.incarnation.clone(),
            report,
        }
    }

    pub(super) fn note_report(&mut self, facts: SpeakerFacts, sent: NodeStatus, outcome: &Outcome) {
        let now = clock::now();
        let written = match outcome {
            Outcome::Written { .. } | Outcome::Unchanged { .. } => Ok((facts, sent)),
            Outcome::Refused { code, message } => {
                warn!(code, message, "the API server refuses this node's Speaker object; trying again later");
                Err(REFUSED_RETRY)
            }
            failed => {
                debug!(outcome = failed.category(), "the Speaker object was not written");
                Err(RETRY)
            }
        };
        self.reports.end(written, now);
        self.report_at = Some(now);
    }
}
