//! What the worker gives to the state machine: the snapshot, and the facts about this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{FullSnapshot, Objects, addresses_without_subnet};
use ironlb_host::clock;
use ironlb_k8s::NoPassword;
use ironlb_k8s::watch::kind::OwnStatus;
use ironlb_model::{Peering, Timestamp, WallTime};
use ironlb_speaker_core::{Input, LocalFacts, MissingInput, StartFacts, pause_after};
use tracing::debug;

use super::{Context, Worker};
use crate::kernel_routes::on_link_prefixes;

impl Worker {
    /// Gives the machine the snapshot and the facts about this node, and then applies the last decision again. Returns
    /// the earliest time for the next call.
    ///
    /// The order matters: the snapshot says which routes to look up in the kernel, and the facts contain the results.
    pub(super) async fn refresh_inputs(&mut self) -> Timestamp {
        let now = clock::now();

        // Before the snapshot, so that old objects never count as current.
        let stale_since = self.context.stores.out_of_date_since();
        let last_contact = self.context.stores.last_contact();
        let listed = self.context.stores.snapshot_with_summaries(&self.context.settings);

        // The snapshot of the last speaker is used only until the watches have listed their objects.
        let is_listed = listed.is_some();
        if is_listed {
            self.context.kept = None;
        }
        let kept = self.context.kept.as_ref().map(|kept| kept.snapshot(&self.context.settings));
        let snapshot = listed.or(kept).map(Arc::new);
        let last_contact = self.context.kept.as_ref().map_or(last_contact, |kept| kept.last_contact);

        let last_step = self.decision.as_ref().map(|decision| &*decision.step);
        let targets = snapshot.as_deref().map(|snapshot| ironlb_announce::can_reach_targets(snapshot, last_step));
        let interfaces = self.interfaces();
        self.routes.refresh(targets.unwrap_or_default(), &self.context.route_socket, &interfaces, now);
        self.aggregates.refresh(&self.context.route_socket, now);
        // Without the on-link routes, the first report and rules of a new speaker would leave this node out of connection
        // draining.
        if std::mem::replace(&mut self.snapshot, snapshot.clone()).is_none() {
            self.look_up_on_link_prefixes();
        }
        let facts = self.local_facts(stale_since, last_contact);
        let mut pause = Duration::ZERO;

        // A send fails if the loop has ended, and `run` learns that from the jobs.
        if let Some(snapshot) = snapshot {
            let reduced_before = self.memo.last().map_or_default(|last| last.reduced.endpoints.clone());
            let objects = Objects::new(&snapshot, &self.context.node, &mut self.memo);
            // The rules get the pods first, so that no decision finds older ones there. If a decision follows, the pods
            // are stored without waking the rules, so one plan covers both. During a pod failover, each change wakes them.
            let rules = &self.context.rules;
            let is_deferred =
                objects.reduced.endpoints != reduced_before && rules.status.borrow().decided.avoided.is_empty();
            rules.pods.send_if_modified(|pods| {
                let has_changed = *pods != objects.pods;
                pods.clone_from(&objects.pods);
                has_changed && !is_deferred
            });
            pause = pause_after(&objects.reduced);
            if self.decision.is_none() {
                let _ = self.context.to_machine.send(Input::StartFacts(self.start_facts(&snapshot))).await;
            }
            let input = if is_listed { Input::Snapshot(objects) } else { Input::KeptSnapshot(objects) };
            let _ = self.context.to_machine.send(input).await;
        }
        let _ = self.context.to_machine.send(Input::Facts(facts)).await;

        // Most changes cause no decision: the address of a pod, a password, the state of a session, an edited Speaker.
        if let Some(decision) = self.decision.clone() {
            self.apply(decision);
        }
        now + pause
    }

    /// True if the result has changed. If the kernel does not answer, the old result stays.
    pub(super) fn look_up_on_link_prefixes(&mut self) -> bool {
        let Some(snapshot) = &self.snapshot else { return false };
        let interfaces = self.interfaces();
        let addresses = addresses_without_subnet(&interfaces, snapshot, &self.context.node);
        match on_link_prefixes(addresses, &self.context.route_socket) {
            Ok(found) => std::mem::replace(&mut self.on_link_prefixes, found) != self.on_link_prefixes,
            Err(error) => {
                debug!(%error, "cannot look up the on-link routes; keeping the last result");
                false
            }
        }
    }

    /// The passwords of the saved snapshot do not count, because they are dropped when the API server answers.
    fn start_facts(&self, snapshot: &FullSnapshot) -> StartFacts {
        let Context { stores, node, .. } = &self.context;
        let mut missing_passwords = BTreeMap::new();
        for (peer, object) in &snapshot.bgp_peers {
            let Some((secret, key)) = object.peering.as_ref().and_then(Peering::password_secret) else { continue };
            let missing = match stores.password(secret, key) {
                Ok(_) => continue,
                Err(NoPassword::Unread(_)) => MissingInput::Unread,
                Err(NoPassword::Unusable(cause)) => MissingInput::Password { peer: peer.clone(), cause },
            };
            missing_passwords.insert(peer.clone(), missing);
        }

        let earlier_sessions = stores.speakers.own_status(node).map_or_default(|status| earlier_sessions(&status));
        StartFacts { earlier_sessions, missing_passwords }
    }

    fn local_facts(&mut self, stale_since: Option<Timestamp>, last_contact: Option<Timestamp>) -> LocalFacts {
        let context = &mut self.context;
        let rules = context.rules.status.borrow().decided.clone();
        let mut faults = context.kube_proxy.faults();
        faults.extend(self.checks.faults.iter().flatten().copied());
        LocalFacts {
            forwards: rules.forwards,
            receives_forwarded: rules.is_receiving,
            blocked_paths: rules.blocked_paths,
            passed_request: rules.passed_request,
            rules_pending: rules.is_pending,
            can_reach: self.routes.can_reach_interfaces().clone(),
            gateways: self.routes.gateways().clone(),
            on_link_prefixes: self.on_link_prefixes.clone(),
            default_next_hops: self.routes.default_next_hops().clone(),
            established: context.bgp.established(),
            reconnecting: context.bgp.reconnecting(),
            retries_hold_time: context.bgp.retries_hold_time(),
            looping: self.aggregates.looping().clone(),
            proxy_answers: context.kube_proxy.answers(),
            faults,
            is_node_checked: self.checks.faults.is_some(),
            stale_since,
            last_contact,
            booted: WallTime(clock::boot_time().as_secs().cast_signed()),
        }
    }
}

/// See [`StartFacts::earlier_sessions`]. A session that has ended counts, or one restart of the router would let a rollout
/// replace all speakers.
fn earlier_sessions(status: &OwnStatus) -> BTreeSet<String> {
    let OwnStatus::Speaker(status) = status else { return BTreeSet::new() };
    let sessions = status.bgp.iter().flat_map(|bgp| bgp.sessions.iter().flatten());
    let were_up = sessions.filter(|session| session.established_time.is_some() || session.last_end_time.is_some());
    were_up.map(|session| session.peer.clone()).collect()
}

#[cfg(test)]
mod tests {
    use ironlb_api::SpeakerStatus;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_session_that_was_established_counts_as_an_earlier_one() {
        let time = "2027-01-01T00:00:00Z";
        let sessions = json!([
            {"peer": "up", "state": "ESTABLISHED", "establishedTime": time},
            {"peer": "restarting", "state": "ACTIVE", "lastEndTime": time},
            {"peer": "never-up", "state": "ACTIVE", "lastErrorTime": time},
            {"peer": "without-password", "state": "IDLE", "reason": "BgpPasswordMissing", "peerRouterId": "192.0.2.1"},
        ]);
        let status: SpeakerStatus = serde_json::from_value(json!({"bgp": {"sessions": sessions}})).unwrap();

        assert_eq!(Vec::from_iter(earlier_sessions(&OwnStatus::Speaker(status.into()))), ["restarting", "up"]);
    }
}
