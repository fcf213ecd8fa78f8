//! Writes that the snapshot does not show yet.
//!
//! The version in a patch protects one object. It does not stop the controller from giving one address to two Services
//! while the watch lags behind.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Condition, Event, ObjectRef, ResourceVersion, Service, ServiceId, Snapshot, Timestamp, fnv};

use crate::action::ActionId;

/// The kind of a write that changes the addresses of a Service.
const ADDRESSES: &str = "Addresses";

/// What a write makes of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Aim {
    /// [`ADDRESSES`], or the [`category`](crate::Action::category) of the action.
    pub(crate) kind: &'static str,
    /// A hash, because the controller may write 10,000 Services in a minute.
    hash: u64,
}

impl Aim {
    pub(crate) fn new(kind: &'static str, wanted: &impl Debug) -> Self {
        Self { kind, hash: fnv(format!("{wanted:?}").bytes()) }
    }

    /// The Service should have these addresses. A Service that was created again has another uid, so its writes repeat
    /// none.
    pub(crate) fn addresses(service: &Service, addresses: &[IpAddr]) -> Self {
        Self::new(ADDRESSES, &(&service.uid, addresses))
    }
}

/// What the controller knows about the outcome of a [`Write`]. It decides which version of the object ends the wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteState {
    /// The write has no outcome yet.
    Sent,
    /// The API server answered with this version.
    Written(ResourceVersion),
    /// No answer came. The API server may have carried out the write, or may do so later.
    Unknown { at: Timestamp },
}

/// What the controller remembers of a request, to recognize its result in a later snapshot and to send its Events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The version that the write names. The write fails if the object has another version.
    pub sent: ResourceVersion,
    pub state: WriteState,
    pub aim: Aim,
    /// The Events that follow the write.
    pub events: Vec<Event>,
    /// Of a Service: its addresses after the write.
    pub addresses: Vec<IpAddr>,
    /// Of a Service or an Eip: its conditions after the write.
    pub conditions: Vec<Condition>,
    /// The uid for an Event, if ironlb reports a refused write to the owner of the object.
    pub uid: Option<String>,
}

impl Write {
    /// A write of an object with this version.
    pub(crate) fn new(sent: ResourceVersion, aim: Aim) -> Self {
        Self {
            sent,
            state: WriteState::Sent,
            aim,
            events: Vec::new(),
            addresses: Vec::new(),
            conditions: Vec::new(),
            uid: None,
        }
    }

    /// True if an object with this version shows the result of the write.
    ///
    /// Without an answer, any newer version is enough: it contains the write, or the write can never succeed.
    fn is_settled_by(&self, version: ResourceVersion) -> bool {
        match self.state {
            WriteState::Sent => false,
            WriteState::Written(written) => version >= written,
            WriteState::Unknown { .. } => version > self.sent,
        }
    }
}

/// The writes whose result the snapshot does not show yet, at most one for each object.
///
/// A round adds its writes before they are sent, and later rounds do not write these objects. The addresses in a write
/// count as taken meanwhile. If the write of a Service gets no response, it stays until a newer version or a fresh list
/// shows what happened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InFlight {
    writes: BTreeMap<ObjectRef, Write>,
    /// The objects of writes without an outcome.
    requests: BTreeMap<ActionId, ObjectRef>,
    /// The last write of each object that got no answer, until a newer version shows whether its Events are due.
    pub(crate) unanswered: BTreeMap<ObjectRef, Write>,
}

impl InFlight {
    pub fn services(&self) -> impl Iterator<Item = (&ServiceId, &Write)> {
        self.writes.iter().filter_map(|(object, write)| match object {
            ObjectRef::Service(id) => Some((id, write)),
            _ => None,
        })
    }

    pub(crate) fn contains(&self, object: &ObjectRef) -> bool {
        self.writes.contains_key(object)
    }

    pub(crate) fn begin(&mut self, id: ActionId, object: ObjectRef, write: Write) {
        self.requests.insert(id, object.clone());
        self.writes.insert(object, write);
    }

    /// Removes and returns the write with this id. `None` if its outcome is known already.
    pub(crate) fn end(&mut self, id: ActionId) -> Option<(ObjectRef, Write)> {
        let object = self.requests.remove(&id)?;
        let write = self.writes.remove(&object)?;
        Some((object, write))
    }

    /// Keeps a write whose outcome is known until the snapshot shows it.
    pub(crate) fn keep(&mut self, object: ObjectRef, write: Write) {
        self.writes.insert(object, write);
    }

    /// The time from which a fresh list of the Services may begin, if a write without an answer needs one. `timeout` is
    /// the longest time after which the API server may still carry out a request.
    pub(crate) fn relist_after(&self, timeout: Duration) -> Option<Timestamp> {
        let unknown = self.writes.values().filter_map(|write| match write.state {
            WriteState::Unknown { at } => Some(at + timeout),
            WriteState::Sent | WriteState::Written(_) => None,
        });
        unknown.min()
    }

    /// Forgets the writes without an answer if a list that began at `begun_at` shows their result.
    pub(crate) fn on_relisted(&mut self, begun_at: Timestamp, timeout: Duration) {
        self.writes.retain(|_, write| match write.state {
            WriteState::Unknown { at } => at + timeout > begun_at,
            WriteState::Sent | WriteState::Written(_) => true,
        });
    }

    /// Forgets the writes whose result the snapshot shows. Returns the Events of those that had no answer and were
    /// carried out.
    pub(crate) fn observe(&mut self, snapshot: &Snapshot) -> Vec<Event> {
        self.writes.retain(|object, write| match version_of(object, snapshot) {
            Some(version) => !write.is_settled_by(version),
            None => write.state == WriteState::Sent,
        });
        self.settle_unanswered(snapshot)
    }

    /// Forgets the unanswered writes whose object has changed or is gone. Returns the Events of those that succeeded.
    fn settle_unanswered(&mut self, snapshot: &Snapshot) -> Vec<Event> {
        let mut events = Vec::new();
        self.unanswered.retain(|object, write| {
            let Some(version) = version_of(object, snapshot) else { return false };
            // The newer version may be that of a retry, which has the same Events.
            if version <= write.sent || self.writes.contains_key(object) {
                return true;
            }

            let was_carried_out = write.conditions.iter().all(|wanted| shows_condition(object, wanted, snapshot));
            if was_carried_out {
                events.append(&mut write.events);
            }
            false
        });
        events
    }
}

/// The object must be in the snapshot.
fn shows_condition(object: &ObjectRef, wanted: &Condition, snapshot: &Snapshot) -> bool {
    match object {
        ObjectRef::Service(id) => snapshot.services[id].shown_condition(&wanted.kind) == Some(wanted),
        ObjectRef::Eip(name) => snapshot.eips[name].status.conditions.contains(wanted),
        _ => true,
    }
}

/// The version of this object in the snapshot; `None` if the object does not exist.
pub(crate) fn version_of(object: &ObjectRef, snapshot: &Snapshot) -> Option<ResourceVersion> {
    match object {
        ObjectRef::Service(id) => snapshot.services.get(id).map(|s| s.version),
        ObjectRef::Eip(name) => snapshot.eips.get(name).map(|e| e.version),
        ObjectRef::BgpConf(name) => snapshot.bgp_confs.get(name).map(|c| c.version),
        ObjectRef::BgpPeer(name) => snapshot.bgp_peers.get(name).map(|p| p.version),
        // The controller only deletes Speakers, so their version does not matter.
        ObjectRef::Speaker(node) => snapshot.speakers.get(node).map(|_| ResourceVersion(0)),
        ObjectRef::Node(_) => None,
    }
}
