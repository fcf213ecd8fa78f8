//! How a speaker takes new objects, interfaces and facts, and which of these changes need a decision.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_announce::{Objects, Snapshot, without_pod_interfaces};
use ironlb_membership::Lan;
use ironlb_model::InterfaceName;

use super::Speaker;
use crate::known_objects::KnownObjects;
use crate::{Event, LocalFacts, Output};

impl Speaker {
    pub(super) fn set_facts(&mut self, facts: LocalFacts) {
        if facts == self.facts {
            return;
        }

        if facts.stale_since.is_some() {
            self.objects.set_current(false, self.now);
        }
        self.facts = facts;
        self.select_interfaces();
        self.set_links();
        self.schedule_decision();
    }

    /// Takes objects from the watches, which ends the use of the kept snapshot.
    pub(super) fn set_listed_objects(&mut self, objects: Objects) {
        match self.objects {
            KnownObjects::Waiting { .. } => self.schedule_decision(),
            KnownObjects::Kept { .. } => {
                self.schedule_decision();
                self.outputs.push_back(Output::Event(Event::KeptSnapshot(false)));
            }
            KnownObjects::Listed { .. } => {}
        }

        let is_same =
            |last: &Objects| last.reduced == objects.reduced && (self.pods_memo.is_none() || last.pods == objects.pods);
        let needs_decision = !self.objects.get().is_some_and(is_same);
        self.objects.set_listed(objects, self.wall_time(self.now));
        self.follow_objects(needs_decision);
    }

    /// Begins to use the snapshot of the last speaker, if the API server has not answered in time.
    pub(super) fn use_kept_snapshot_if_late(&mut self) {
        if self.objects.use_kept_if_late(self.now, self.wall_time(self.now)) {
            self.outputs.push_back(Output::Event(Event::KeptSnapshot(true)));
            self.follow_objects(true);
        }
    }

    /// Updates all that depends on the objects. `needs_decision` is false if the last decision has read equal ones.
    fn follow_objects(&mut self, needs_decision: bool) {
        self.correct_wrong_answers();
        self.forget_removed_nodes();
        self.choose_keys();
        if needs_decision {
            self.select_interfaces();
            self.schedule_decision();
        }
    }

    /// Leaves out the interfaces of pods, as soon as the objects show which others are needed.
    pub(super) fn select_interfaces(&mut self) {
        let all = &self.interfaces.all;
        let selected = match self.objects.snapshot() {
            Some(snapshot) => Arc::new(without_pod_interfaces(all, snapshot, self.in_use(snapshot))),
            None => Arc::clone(all),
        };
        if self.interfaces.select(selected, self.lans.keys(), self.now) {
            self.set_links();
            self.schedule_decision();
        }
    }

    /// The interfaces that matter even without an address, which they may have lost with their carrier.
    fn in_use<'a>(&'a self, snapshot: &'a Snapshot) -> BTreeSet<&'a InterfaceName> {
        let mut names: BTreeSet<_> = self.lans.keys().chain(&self.cluster_link.interface).collect();
        names.extend(snapshot.speakers.get(&self.config.node).into_iter().flat_map(|report| &report.lans));
        names.extend(self.facts.can_reach.values());
        names.extend(self.facts.default_next_hops.iter().map(|hop| &hop.interface));
        names
    }

    /// Uses the newest key, and each earlier key that a Speaker object shows: that node may have no API server. Without
    /// a snapshot, all keys stay.
    pub(super) fn choose_keys(&mut self) {
        let before = self.keys.clone();
        let is_needed = |id: &str| match self.objects.snapshot() {
            Some(snapshot) => snapshot.speakers.values().any(|report| report.key_id.as_deref() == Some(id)),
            None => before.newest_id().is_none() || before.has(id),
        };
        let has_changed = self.keys.choose(is_needed);

        if has_changed {
            self.schedule_decision();
        }
        if self.keys.newest_id() != before.newest_id() {
            // The new key may be the first one that this speaker has in common with some others.
            self.lans.values_mut().for_each(Lan::request_claims);
        }
    }
}
