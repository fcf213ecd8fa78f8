//! Which speakers this node watches, which speakers watch it, and what its hellos say about them.
//!
//! This is rule 1 of `docs/design/membership.md`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::failure_detector::member::Member;
use crate::timing::AwakeTime;
use crate::wire::hello::Hello;
use crate::wire::observation::{MAX_OBSERVATIONS, MemberId, Observation, ObservationKind};

/// The healthy speakers that a node watches in each direction. Chosen: two witnesses remain if two watchers fail.
const NEIGHBORS: usize = 2;

/// The limit in each direction, with suspected speakers. Chosen: all watched speakers fit into [`MAX_OBSERVATIONS`].
const MAX_NEIGHBORS: usize = 5;

/// The same for overdue speakers.
const MAX_OVERDUE: usize = 2;

/// Hellos repeat a change for this long. Chosen: 20 hellos, so that a very bad link passes one of them.
const CHANGE_LIFETIME: Duration = Duration::from_secs(2);

pub(crate) type AllMembers = BTreeMap<MemberId, Member>;

#[derive(Debug, Clone, Default)]
pub(crate) struct HashRing {
    own: MemberId,
    watched: BTreeSet<MemberId>,
    /// The speakers that say that they watch this node, and until when they get its fast hellos.
    watchers: BTreeMap<MemberId, AwakeTime>,
    /// The last changes with their times, the newest first.
    changes: VecDeque<(Observation, AwakeTime)>,
}

impl HashRing {
    pub(crate) fn own_id(&self) -> MemberId {
        self.own
    }

    pub(crate) fn set_own_id(&mut self, id: MemberId) {
        self.own = id;
    }

    /// The speakers from which this node expects fast hellos.
    pub(crate) fn watched<'m>(&self, all: &'m AllMembers) -> impl Iterator<Item = &'m Member> {
        self.watched_ids().filter_map(|id| all.get(&id))
    }

    pub(crate) fn watched_ids(&self) -> impl Iterator<Item = MemberId> {
        self.watched.iter().copied()
    }

    /// Stops watching the speakers that are no longer in `all`.
    pub(crate) fn forget_removed(&mut self, all: &AllMembers) {
        self.watched.retain(|id| all.contains_key(id));
    }

    /// The living speakers, beginning after this one.
    fn living<'m>(&self, all: &'m AllMembers) -> impl DoubleEndedIterator<Item = &'m Member> + use<'m> {
        all.range(self.own..).chain(all.range(..self.own)).map(|(_, member)| member).filter(|member| member.is_alive())
    }

    /// The ready speaker before this one.
    pub(crate) fn previous<'m>(&self, all: &'m AllMembers) -> Option<&'m Member> {
        self.living(all).rfind(|member| member.is_ready())
    }

    /// True if no ready speaker has a lower ID than this one.
    pub(crate) fn is_first(&self, all: &AllMembers) -> bool {
        self.previous(all).is_none_or(|previous| previous.id() > self.own)
    }

    /// Chooses the watched speakers. Returns true if one of them is new.
    pub(crate) fn choose(&mut self, all: &mut AllMembers, now: AwakeTime) -> bool {
        let mut chosen = nearest(self.living(all), now);
        chosen.extend(nearest(self.living(all).rev(), now));
        let overdue = self.living(all).filter(|member| member.liveness().is_overdue(now));
        chosen.extend(overdue.take(MAX_OVERDUE).map(|member| member.id()));

        for id in chosen.symmetric_difference(&self.watched) {
            let Some(member) = all.get_mut(id) else { continue };
            if chosen.contains(id) {
                member.start_watching(now);
            } else {
                member.stop_watching();
            }
        }
        let has_new = !chosen.is_subset(&self.watched);
        self.watched = chosen;
        has_new
    }

    /// Notes whether the sender of a hello watches this node. Returns true if it has just begun to.
    pub(crate) fn update_watcher(&mut self, sender: MemberId, hello: &Hello, until: AwakeTime) -> bool {
        if hello.observations_about(self.own).any(|observation| observation.kind.is_from_watcher()) {
            return self.watchers.insert(sender, until).is_none();
        }
        self.remove_watcher(sender);
        false
    }

    pub(crate) fn remove_watcher(&mut self, id: MemberId) {
        self.watchers.remove(&id);
    }

    /// Makes the next hellos repeat this observation, so that it also travels by unicast.
    pub(crate) fn add_change(&mut self, change: Observation, now: AwakeTime) {
        // An earlier change of a dead speaker would make the receivers wait for its reply.
        let replaces = |older: &Observation| older.kind == change.kind || change.kind == ObservationKind::Dead;
        self.changes.retain(|(older, _)| older.member != change.member || !replaces(older));
        self.changes.push_front((change, now));
        self.changes.truncate(MAX_OBSERVATIONS);
    }

    pub(crate) fn forget_expired(&mut self, now: AwakeTime) {
        self.watchers.retain(|_, until| now < *until);
        self.changes.retain(|(_, at)| now < *at + CHANGE_LIFETIME);
    }

    /// The receivers of fast hellos.
    pub(crate) fn fast_receivers(&self, all: &AllMembers) -> BTreeSet<MacAddr> {
        self.watched.iter().chain(self.watchers.keys()).filter_map(|id| Some(all.get(id)?.mac())).collect()
    }

    /// The observations for a hello, the most important first.
    pub(crate) fn observations(&self, all: &AllMembers, now: AwakeTime) -> impl Iterator<Item = Observation> {
        let of_watched =
            self.watched(all).map(move |member| member.observation(member.liveness().observation_kind(now)));
        of_watched.chain(self.changes.iter().map(|(change, _)| *change))
    }
}

/// The speakers to watch in one direction: all up to the second one that is ready and not suspected.
fn nearest<'m>(living: impl Iterator<Item = &'m Member>, now: AwakeTime) -> BTreeSet<MemberId> {
    let mut chosen = BTreeSet::new();
    let mut healthy = 0;
    for member in living.take(MAX_NEIGHBORS) {
        chosen.insert(member.id());
        if member.is_ready() && !member.liveness().is_suspected(now) {
            healthy += 1;
        }
        if healthy == NEIGHBORS {
            break;
        }
    }
    chosen
}
