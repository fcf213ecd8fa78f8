//! When a new speaker leaves its node to the older one, because only that one remembers a BGP policy or a password.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_announce::{BgpPlan, Snapshot};
use ironlb_model::NodeName;

/// An input without which a new speaker would lose the routes of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MissingInput {
    /// This ConfigMap has no valid BGP policy.
    Policy(String),
    /// The Secret of this BgpPeer is unusable.
    Password {
        /// The name of the BgpPeer.
        peer: String,
        /// What is wrong with the Secret.
        cause: String,
    },
    /// The API server has not answered for a password or the policy yet.
    Unread,
}

/// What a speaker without the lock of its node knows beside the snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StartFacts {
    /// The BgpPeers with which the older speaker has or had an established session, by its Speaker object.
    pub earlier_sessions: BTreeSet<String>,
    /// The BgpPeers whose password this speaker lacks.
    pub missing_passwords: BTreeMap<String, MissingInput>,
}

impl StartFacts {
    /// The first input that this speaker lacks for a session of the older one. `is_kept` is true if the snapshot is from
    /// the state directory, whose policy counts only until the API server answers.
    pub(crate) fn missing_input(&self, snapshot: &Snapshot, is_kept: bool, own: &NodeName) -> Option<MissingInput> {
        // The summary shows the sessions while there is no Speaker object.
        let summary = snapshot.speakers.get(own).filter(|summary| summary.ready)?;
        let had_sessions = self.earlier_sessions.iter().chain(summary.bgp.established.keys());
        let mut at_risk = had_sessions.filter(|peer| is_wanted(peer, snapshot, own)).peekable();
        at_risk.peek()?;

        if let Some(config_map) = BgpPlan::missing_policy(snapshot) {
            return Some(MissingInput::Policy(config_map));
        }
        if is_kept && !snapshot.policies.is_empty() {
            return Some(MissingInput::Unread);
        }
        at_risk.find_map(|peer| self.missing_passwords.get(peer).cloned())
    }
}

/// True if the BgpPeer still exists, is enabled, and selects this node.
fn is_wanted(peer: &str, snapshot: &Snapshot, own: &NodeName) -> bool {
    let peering = snapshot.bgp_peers.get(peer).and_then(|peer| peer.peering.as_ref());
    peering.zip(snapshot.nodes.get(own)).is_some_and(|(peering, node)| !peering.admin_down && peering.selects(node))
}
