//! What the worker writes: the Speaker, its summary, the metrics, and the files for the next speaker.

use std::sync::Arc;

use ironlb_speaker_core::Decision;

use super::{Context, Worker};
use crate::kept_snapshot::KeptSnapshot;
use crate::status::{SpeakerFacts, summary};
use crate::writes::{Content, Target};

impl Worker {
    /// Writes what differs from the last writes.
    pub(super) fn write(&mut self) {
        let Some(decision) = &self.decision else {
            self.context.metrics.report(None);
            self.context.writes.set_wanted(Vec::new(), false);
            return;
        };

        let facts = self.speaker_facts(decision);
        self.context.metrics.report(Some((&decision.step.announcements, &facts)));

        let summary = summary(&decision.report.shared, self.checks.warnings.unusable_gateways.cause());
        let mut wanted = vec![(Target::Summary, Content::Summary(Box::new(summary)))];
        if !decision.keeps_last_report {
            wanted.push((Target::Speaker, Content::Speaker(Box::new(facts))));
        }
        wanted.extend(self.state_files(decision));

        let corrects_drift = decision.kept.is_some();
        self.context.writes.set_wanted(wanted, corrects_drift);
    }

    /// Cordoned nodes advertise no route while the report of this one shows a session. After a hand-over, there is no
    /// decision, and the next speaker reports.
    pub(super) async fn write_last_report(self) {
        let Some(decision) = &self.decision else { return };
        let summary = summary(&decision.report.shared, self.checks.warnings.unusable_gateways.cause());
        let last = [Content::Summary(Box::new(summary)), Content::Speaker(Box::new(self.speaker_facts(decision)))];
        self.context.writes.finish(last).await;
    }

    fn speaker_facts(&self, decision: &Decision) -> SpeakerFacts {
        let Context { incarnation, hello_keys, bgp, rules, stores, .. } = &self.context;
        let Decision { step, report, .. } = decision;
        let plan = &step.announcements.bgp;
        let bgp =
            bgp.facts(plan).with_password_errors(plan, |secret, key| stores.why_password_is_unusable(secret, key));
        let no_key = if report.shared.key_id.is_none() { hello_keys.borrow().clone().err() } else { None };
        let rules = rules.status.borrow().clone();
        let unopened_state = self.context.state_error.clone().map(|error| (error, self.started));

        SpeakerFacts {
            missing_rules: rules.missing,
            stuck_rules: rules.stuck,
            lost_proxy_rules: self.context.kube_proxy.lost_rules(),
            avoided: rules.avoided,
            uncovered: rules.uncovered,
            unwritten_summary: self.context.writes.problem_of(&[Target::Summary]),
            unusable_state: unopened_state.or_else(|| self.context.writes.problem_of(&Target::FILES)),
            receives_forwarded: rules.decided.is_receiving,
            forwards_awaited: rules.decided.forwards_awaited,
            report: report.clone(),
            warnings: self.checks.warnings.clone(),
            missing_key: no_key.map(|cause| (cause, self.started)),
            bgp,
            incarnation: incarnation.clone(),
            started: self.started,
        }
    }

    /// The files for the next speaker of this node.
    fn state_files(&self, decision: &Decision) -> Vec<(Target, Content)> {
        let Some((claims, keys)) = &decision.kept else { return Vec::new() };
        let mut files =
            vec![(Target::Claims, Content::Claims(claims.clone())), (Target::Keys, Content::Keys(keys.clone()))];

        // Until the watches have a snapshot, the file is better than anything that this speaker knows.
        let uses_kept_snapshot = decision.report.staleness.is_some_and(|staleness| staleness.until.is_none());
        if !uses_kept_snapshot && let Some(snapshot) = &self.snapshot {
            let stores = &self.context.stores;
            let snapshot =
                KeptSnapshot::of(snapshot, decision.last_contact, |name, key| stores.password(name, key).ok());
            files.push((Target::Snapshot, Content::Snapshot(Arc::new(snapshot))));
        }
        files
    }
}
