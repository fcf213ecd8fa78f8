//! What `status`, `doctor` and `report` read of a cluster.

use std::net::{IpAddr, SocketAddr};

use ironlb_api::SpeakerStatus;
use ironlb_diagnose::{Installation, SessionDetails, SpeakerDetails};
use ironlb_k8s::Clients;
use ironlb_k8s::read_once::{Details, EndpointsOf, SpeakerStatuses, leader, read_cluster, read_details};
use ironlb_model::well_known::condition::READY;
use ironlb_model::{Missing, Part, SessionError, Snapshot};
use jiff::Timestamp;

use crate::bgp::{Session, sessions};
use crate::cluster::{Connection, Running};

/// The cluster at about one moment.
#[derive(Debug)]
pub(crate) struct ClusterFacts {
    pub(crate) running: Running,
    pub(crate) snapshot: Snapshot,
    pub(crate) installation: Installation,
    pub(crate) statuses: SpeakerStatuses,
    pub(crate) now: Timestamp,
}

impl ClusterFacts {
    /// Reads everything but the endpoints, which are the longest list.
    pub(crate) async fn read_all(connection: &Connection, clients: &Clients) -> Self {
        Self::read(connection, clients, EndpointsOf::None).await
    }

    pub(crate) async fn read(connection: &Connection, clients: &Clients, endpoints: EndpointsOf<'_>) -> Self {
        let client = &clients.ordinary;
        let running = connection.settings(client).await;
        let trusted = running.trusted();
        let leader = if running.controller.is_some() { leader(client, &trusted.own).await } else { Ok(None) };
        let mut view = read_cluster(client, &running.settings, &trusted, endpoints).await;
        let details = read_details(client, &trusted, &mut view).await;

        let missing = view.missing.into_iter().chain(running.missing.clone()).chain(leader.clone().err()).collect();
        let mut facts = Self::new(running, view.snapshot, details, missing, Timestamp::now());
        facts.installation.server.clone_from(&clients.server);
        facts.installation.leader = leader.ok().flatten();
        facts
    }

    pub(crate) fn new(
        running: Running,
        snapshot: Snapshot,
        details: Details,
        missing: Vec<Missing>,
        now: Timestamp,
    ) -> Self {
        let Details { statuses, daemon_set, pods, services, refusals, openelb_pods, metallb_pods } = details;
        let mut installation = Installation {
            namespace: running.trusted().own,
            controller: running.controller.clone(),
            daemon_set,
            pods,
            speakers: statuses.iter().map(|(node, status)| (node.clone(), speaker_details(status))).collect(),
            services,
            refusals,
            openelb_pods,
            metallb_pods,
            missing,
            ..Installation::default()
        };

        for session in sessions(&statuses) {
            let speaker = installation.speakers.entry(session.node.clone()).or_default();
            speaker.sessions.push(session_details(session, now));
        }
        Self { running, snapshot, installation, statuses, now }
    }

    /// True if all these parts could be read.
    pub(crate) fn has(&self, parts: &[Part]) -> bool {
        self.installation.has(parts)
    }
}

/// The details of a speaker, without its sessions.
fn speaker_details(status: &SpeakerStatus) -> SpeakerDetails {
    let conditions = status.conditions.iter().flatten();
    let problems = conditions.filter(|condition| condition.status == "True" && condition.type_ != READY);
    let mut listeners = status.bgp.iter().flat_map(|bgp| bgp.listeners.iter().flatten());
    SpeakerDetails {
        problems: problems.map(|condition| (condition.type_.clone(), condition.message.clone())).collect(),
        drain: status.drain.clone(),
        has_expired: status.expired_time.is_some(),
        is_receiving: status.forwarding.as_ref().is_some_and(|forwarding| forwarding.receiving == Some(true)),
        listen_error: listeners.find_map(|listener| listener.message.clone()),
        sessions: Vec::new(),
    }
}

fn session_details(session: Session<'_>, now: Timestamp) -> SessionDetails {
    let attempted = session.reported.source_address.as_ref().and_then(|text| text.parse().ok());
    SessionDetails {
        peer: session.reported.peer.clone(),
        source: attempted.or_else(|| without_port(session.reported.local_address.as_deref()?)),
        router: session.reported.remote_address.as_deref().and_then(without_port),
        why_down: session.why_down(),
        error: session.reported.last_error_code.as_deref().map_or_default(SessionError::from_code),
        why_bfd_is_down: session.why_bfd_is_down(),
        recent_end: session.recent_end(now),
        has_bfd: session.reported.bfd.is_some(),
        has_graceful_restart: session.reported.graceful_restart == Some(true),
    }
}

fn without_port(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(|address: SocketAddr| address.ip())
}
