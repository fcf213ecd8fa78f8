//! Events about BGP sessions, and the Speakers of removed nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{BgpPeer, Event, EventType, NodeName, ObjectRef, Reason, Snapshot, Timestamp};

use ironlb_diagnose::{MAX_NAMED, sessions};

/// After an Event about a BgpPeer, the next one waits for this time and covers all changes since. Chosen: a rolling
/// restart of 100 nodes makes about twelve Events, and the first change is reported at once.
const EVENT_INTERVAL: Duration = Duration::from_secs(10);

/// ironlb deletes the Speaker of a removed node after this time. Chosen: much longer than one watch lags behind
/// another. So no Speaker is deleted because its node is not visible yet.
const REMOVE_AFTER: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct KnownSessions {
    /// True for each session that was up, by BgpPeer and node. `None` before the first round.
    known: Option<BTreeMap<String, BTreeMap<NodeName, bool>>>,
    pending: BTreeMap<String, Pending>,
    next_event_at: BTreeMap<String, Timestamp>,
    /// The nodes that still have a Speaker although they do not exist, and when the controller first saw that.
    missing_since: BTreeMap<NodeName, Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Pending {
    up: BTreeSet<NodeName>,
    /// With the reason.
    down: BTreeMap<NodeName, String>,
}

impl KnownSessions {
    /// The Events that are due, and when the next ones are.
    pub(crate) fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> (Vec<Event>, Option<Timestamp>) {
        self.record_changes(snapshot);
        self.next_event_at.retain(|peer, until| *until > now && snapshot.bgp_peers.contains_key(peer));

        let mut events = Vec::new();
        for (name, pending) in std::mem::take(&mut self.pending) {
            let Some(peer) = snapshot.bgp_peers.get(&name) else { continue };
            if pending.is_empty() {
                continue;
            }
            let must_wait = self.next_event_at.contains_key(&name);
            if must_wait {
                self.pending.insert(name, pending);
            } else {
                events.extend(pending.events(peer));
                self.next_event_at.insert(name, now + EVENT_INTERVAL);
            }
        }

        let wake_at = self.pending.keys().filter_map(|name| self.next_event_at.get(name)).min();
        (events, wake_at.copied())
    }

    /// Adds the sessions that came up or went down since the last round to `pending`.
    fn record_changes(&mut self, snapshot: &Snapshot) {
        let mut known = BTreeMap::new();
        for (peer, object) in &snapshot.bgp_peers {
            let sessions = sessions(snapshot, peer);
            // If the BgpPeer has conditions, an earlier leader has reported its sessions.
            let is_reported = self.known.is_none() && !object.conditions.is_empty();
            if !is_reported {
                let before = self.known.as_ref().and_then(|known| known.get(peer));
                for (node, session) in &sessions {
                    let was_up = before.and_then(|nodes| nodes.get(*node)).copied().unwrap_or(false);
                    self.pending.entry(peer.clone()).or_default().record_change(node, was_up, *session);
                }
            }

            let states = sessions.into_iter().map(|(node, session)| (node.clone(), session.is_ok()));
            known.insert(peer.clone(), states.collect());
        }
        self.known = Some(known);
    }

    /// The nodes that were removed long enough ago and that still have a Speaker. The time is that of the next check.
    pub(crate) fn track_removed_nodes(
        &mut self,
        snapshot: &Snapshot,
        now: Timestamp,
    ) -> (BTreeSet<NodeName>, Option<Timestamp>) {
        let missing = snapshot.speakers.keys().filter(|node| !snapshot.nodes.contains_key(*node));
        let since = |node: &NodeName| self.missing_since.get(node).copied().unwrap_or(now);
        self.missing_since = missing.map(|node| (node.clone(), since(node))).collect();

        let ends = self.missing_since.values().map(|since| *since + REMOVE_AFTER).filter(|at| *at > now).min();
        let gone = self.missing_since.iter().filter(|(_, since)| **since + REMOVE_AFTER <= now);
        (gone.map(|(node, _)| node.clone()).collect(), ends)
    }
}

impl Pending {
    fn record_change(&mut self, node: &NodeName, was_up: bool, session: Result<(), &str>) {
        match session {
            Ok(()) if !was_up => {
                self.down.remove(node);
                self.up.insert(node.clone());
            }
            Err(why) if was_up => {
                self.up.remove(node);
                self.down.insert(node.clone(), why.to_owned());
            }
            Ok(()) | Err(_) => {}
        }
    }

    fn is_empty(&self) -> bool {
        self.up.is_empty() && self.down.is_empty()
    }

    fn events(&self, peer: &BgpPeer) -> Vec<Event> {
        let mut events = Vec::new();
        if !self.down.is_empty() {
            let nodes = list_nodes(self.down.iter().map(|(node, why)| format!("{node} ({why})")));
            events.push(event(peer, EventType::Warning, Reason::BgpSessionDown, format!("session down on {nodes}")));
        }
        if !self.up.is_empty() {
            let nodes = list_nodes(self.up.iter().map(NodeName::to_string));
            events.push(event(peer, EventType::Normal, Reason::Established, format!("session established on {nodes}")));
        }
        events
    }
}

/// Names the first [`MAX_NAMED`] nodes, and counts the rest.
fn list_nodes(nodes: impl ExactSizeIterator<Item = String>) -> String {
    let unnamed = nodes.len().saturating_sub(MAX_NAMED);
    let named = nodes.take(MAX_NAMED).collect::<Vec<_>>().join(", ");
    if unnamed == 0 { named } else { format!("{named}, and {unnamed} more") }
}

fn event(peer: &BgpPeer, kind: EventType, reason: Reason, message: String) -> Event {
    Event { object: ObjectRef::BgpPeer(peer.name.clone()), uid: peer.uid.clone(), kind, reason: reason.name(), message }
}

#[cfg(test)]
mod tests;
