//! When this node writes its own keys in the statuses of BgpConf and BgpPeers: at once after a change, but at most once in two seconds.
//! Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use ironlb_k8s::NodeStatus;
use ironlb_model::{Asn, NodeName, Snapshot, Timestamp};

use super::facts::{BgpFacts, PeerContent};
use crate::report_pace::Sent;

/// The shortest time between two writes of a key. Chosen, as for the Speaker object: 100 nodes then write one object at most 50 times a
/// second.
const INTERVAL: Duration = Duration::from_secs(2);

/// The wait after the API server refused a write or did not answer.
const RETRY: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Conf(String),
    Peer(String),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum KeyContent {
    Conf(Asn, Ipv4Addr),
    Peer(Box<PeerContent>),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Due {
    pub(crate) target: Target,
    /// `None`: the key is removed.
    pub(crate) content: Option<KeyContent>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Written {
    /// With the key that was sent.
    Yes(Option<NodeStatus>),
    Gone,
    No,
}

#[derive(Debug, Default)]
struct Entry {
    /// Without content if the key was removed.
    written: Option<(Option<KeyContent>, Sent)>,
    not_before: Timestamp,
    in_flight: bool,
}

#[derive(Debug, Default)]
pub(crate) struct NodeKeys(BTreeMap<Target, Entry>);

impl NodeKeys {
    /// Returns the writes that are due, marked as in flight, and the next time to ask. `correct_at` says when the last write of a key must be
    /// repeated.
    pub(crate) fn due(
        &mut self,
        facts: &BgpFacts,
        snapshot: &Snapshot,
        own: &NodeName,
        correct_at: impl Fn(&Target, &Sent) -> Option<Timestamp>,
        now: Timestamp,
    ) -> (Vec<Due>, Option<Timestamp>) {
        // While OpenELB runs, the keys are its own. ironlb corrects them after OpenELB is removed.
        if !snapshot.openelb.is_empty() {
            return (Vec::new(), None);
        }
        let wanted = wanted(facts, snapshot);
        let (present, shown) = shown(snapshot, own);
        self.0.retain(|target, entry| present.contains(target) || entry.in_flight);
        let (mut due, mut wake_at) = (Vec::new(), None);
        for target in present {
            let content = wanted.get(&target);
            let entry = self.0.entry(target.clone()).or_default();
            let at = match &entry.written {
                Some((written, sent)) if written.as_ref() == content => correct_at(&target, sent),
                None if content.is_none() && !shown.contains(&target) => None,
                _ => Some(now),
            };
            let Some(at) = at.filter(|_| !entry.in_flight).map(|at| at.max(entry.not_before)) else { continue };
            if at > now {
                wake_at = [wake_at, Some(at)].into_iter().flatten().min();
                continue;
            }
            entry.in_flight = true;
            due.push(Due { target, content: content.cloned() });
        }
        (due, wake_at)
    }

    pub(crate) fn note(&mut self, due: Due, written: Written, now: Timestamp) {
        let entry = self.0.entry(due.target.clone()).or_default();
        entry.in_flight = false;
        match written {
            Written::Yes(status) => {
                (entry.written, entry.not_before) = (Some((due.content, Sent { status, at: now })), now + INTERVAL)
            }
            Written::No => entry.not_before = now + RETRY,
            Written::Gone => _ = self.0.remove(&due.target),
        }
    }
}

fn wanted(facts: &BgpFacts, snapshot: &Snapshot) -> BTreeMap<Target, KeyContent> {
    let peers = facts.peers().filter_map(|peer| {
        let content = KeyContent::Peer(Box::new(facts.content(peer)?));
        Some((Target::Peer(peer.clone()), content))
    });
    let used = snapshot.bgp_confs.values().filter(|conf| conf.local_config.is_some());
    let confs = used.filter_map(|conf| {
        let (asn, router_id) = facts.identity()?;
        Some((Target::Conf(conf.name.clone()), KeyContent::Conf(asn, router_id)))
    });
    peers.chain(confs).collect()
}

/// All objects, and the objects whose status has a key of this node.
fn shown(snapshot: &Snapshot, own: &NodeName) -> (BTreeSet<Target>, BTreeSet<Target>) {
    let confs = snapshot.bgp_confs.values();
    let confs = confs.map(|conf| (Target::Conf(conf.name.clone()), conf.nodes.contains_key(own)));
    let peers = snapshot.bgp_peers.values();
    let peers = peers.map(|peer| (Target::Peer(peer.name.clone()), peer.nodes.contains(own)));
    let all: Vec<(Target, bool)> = confs.chain(peers).collect();
    let shown = all.iter().filter(|(_, has_key)| *has_key).map(|(target, _)| target.clone()).collect();
    (all.into_iter().map(|(target, _)| target).collect(), shown)
}
