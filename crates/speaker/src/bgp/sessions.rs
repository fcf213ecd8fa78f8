//! All BGP sessions of this node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{BgpPlan, Established, Snapshot, Step};
use ironlb_bgp::{Bgp, Leave, SessionStatus, Setup, Status};
use ironlb_bgp_proto::State;
use ironlb_model::{Node, NodeName, Routes};
use tokio::sync::watch;
use tracing::{info, warn};

use super::config::{Passwords, Unmet, Wanted, established, wanted};
use super::facts::{BgpFacts, speaker_bfd};
use super::metrics::Sessions;
use super::sent::SentRoutes;

type Nodes = BTreeMap<NodeName, Arc<Node>>;

#[derive(Debug)]
pub(crate) struct BgpSessions {
    bgp: Bgp,
    changes: watch::Receiver<u64>,
    /// The last setup that the driver received.
    setup: Setup,
    /// The routes of each session, and the local address for which they were made.
    routes: BTreeMap<String, (Arc<Routes>, Option<IpAddr>)>,
    /// The other inputs of `routes`.
    exported: Option<(Arc<Step>, Nodes)>,
    /// Sessions that are not configured, and why.
    unmet: BTreeMap<String, Unmet>,
    /// The last result of [`BgpSessions::facts`].
    facts: watch::Sender<Option<BgpFacts>>,
    /// The last status that [`BgpSessions::changed`] read. No other function may update it, or a change would not wake
    /// the caller.
    seen: Arc<Status>,
}

impl BgpSessions {
    /// `restarted`: a speaker of this node ran before since the last boot.
    pub(crate) fn start(seed: u64, restarted: bool) -> Self {
        let bgp = Bgp::start(seed, restarted);
        Self {
            changes: bgp.changes(),
            seen: bgp.status(),
            bgp,
            setup: Setup::default(),
            routes: BTreeMap::new(),
            exported: None,
            unmet: BTreeMap::new(),
            facts: watch::Sender::default(),
        }
    }

    /// Reads the sessions for a scrape. The argument has the BgpPeers with which the node should have a session.
    pub(crate) fn metrics(&self, node: NodeName) -> impl Fn(BTreeSet<String>) -> Sessions + use<> {
        let bgp = self.bgp.clone();
        move |wanted| Sessions { node: node.clone(), status: bgp.status(), wanted }
    }

    pub(crate) fn sent_routes(&self, node: NodeName) -> SentRoutes {
        SentRoutes { node, bgp: self.bgp.clone(), facts: self.facts.subscribe() }
    }

    /// The established sessions, by BgpPeer.
    pub(crate) fn established(&self) -> BTreeMap<String, Established> {
        let up = self.seen.sessions.iter().filter(|(_, status)| status.state == State::Established);
        up.filter_map(|(name, status)| Some((name.clone(), established(status)?))).collect()
    }

    /// See [`LocalView::reconnecting`](ironlb_announce::LocalView::reconnecting).
    pub(crate) fn reconnecting(&self) -> BTreeSet<String> {
        self.seen.sessions.iter().filter(|(_, status)| status.is_reconnecting).map(|(name, _)| name.clone()).collect()
    }

    /// See [`LocalFacts::retries_hold_time`](ironlb_speaker_core::LocalFacts::retries_hold_time).
    pub(crate) fn retries_hold_time(&self) -> bool {
        let enabled = self.setup.sessions.iter().filter(|(_, session)| session.admin_down.is_none());
        let mut statuses = enabled.filter_map(|(name, _)| self.seen.sessions.get(name));
        statuses.any(|status| status.is_offer_rejected && status.state != State::Established)
    }

    /// Returns when the status of a session changed. Cancel-safe.
    pub(crate) async fn changed(&mut self) {
        loop {
            if self.changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
            let now = self.bgp.status();
            let has_changed = !is_same(&self.seen, &now);
            self.seen = now;
            if has_changed {
                return;
            }
        }
    }

    pub(crate) fn apply(&mut self, step: &Arc<Step>, snapshot: &Snapshot, own: &NodeName, passwords: Passwords<'_>) {
        let plan = &step.announcements.bgp;
        let node = snapshot.nodes.get(own).map(Arc::as_ref);
        let Wanted { setup, unmet } = wanted(plan, node, passwords, &self.seen, &self.setup);
        for (name, error) in unmet.iter().filter(|(name, error)| self.unmet.get(*name) != Some(error)) {
            warn!(peer = name, error = error.to_string(), "cannot configure a session for this BgpPeer");
        }
        self.unmet = unmet;

        self.routes.retain(|name, _| setup.sessions.contains_key(name));
        let is_exported = self.exported.take().is_some_and(|(old, nodes)| {
            nodes == snapshot.nodes && (Arc::ptr_eq(&old, step) || old.announcements.bgp == *plan)
        });
        self.exported = Some((Arc::clone(step), snapshot.nodes.clone()));

        // Routes first: a session only starts when it has its routes.
        for name in setup.sessions.keys() {
            let (local, sent) = (self.local_address(name), self.routes.get(name));
            if is_exported && sent.is_some_and(|(_, for_address)| *for_address == local) {
                continue;
            }
            let routes = Arc::new(plan.routes(name, local, &snapshot.nodes, own));
            let routes = match sent {
                Some((sent, _)) if *sent == routes => Arc::clone(sent),
                _ => {
                    self.bgp.advertise(name, Arc::clone(&routes));
                    routes
                }
            };
            self.routes.insert(name.clone(), (routes, local));
        }

        if setup != self.setup {
            info!(sessions = setup.sessions.len(), "configuring the BGP sessions");
            self.bgp.configure(setup.clone());
            self.setup = setup;
        }
    }

    /// Our address of the last connection with this peer.
    fn local_address(&self, peer: &str) -> Option<IpAddr> {
        Some(self.seen.sessions.get(peer)?.local?.ip().to_canonical())
    }

    pub(crate) fn facts(&self, plan: &BgpPlan) -> BgpFacts {
        let facts = BgpFacts::new(plan, &self.unmet, Arc::clone(&self.seen));
        self.facts.send_replace(Some(facts.clone()));
        facts
    }

    /// Starts to end all sessions; the returned future completes that. The next [`BgpSessions::apply`] opens them
    /// again.
    pub(crate) fn leave(&mut self, leave: Leave) -> impl Future<Output = ()> + Send + use<> {
        // The speaker's last report is valid until its Lease expires. Without this reason, `doctor` would blame the
        // router.
        self.unmet.extend(self.setup.sessions.keys().map(|name| (name.clone(), Unmet::Exited)));
        self.setup = Setup::default();
        self.routes.clear();
        self.bgp.leave(leave)
    }
}

/// True if no reader needs the change. The numbers of messages and of received prefixes change all the time.
fn is_same(before: &Status, now: &Status) -> bool {
    before.listener.addresses == now.listener.addresses
        && before.sessions.keys().eq(now.sessions.keys())
        && before.sessions.values().zip(now.sessions.values()).all(|(before, now)| is_same_session(before, now))
}

fn is_same_session(before: &SessionStatus, now: &SessionStatus) -> bool {
    let bfd = |status: &SessionStatus| status.bfd.as_ref().map(speaker_bfd);
    before.state == now.state
        && before.since == now.since
        && before.flaps == now.flaps
        && before.local == now.local
        && before.remote == now.remote
        && before.last_down_at == now.last_down_at
        && bfd(before) == bfd(now)
        && before.trouble == now.trouble
        && before.negotiated == now.negotiated
        && before.advertised == now.advertised
        && before.interface == now.interface
}

#[cfg(test)]
mod tests;
