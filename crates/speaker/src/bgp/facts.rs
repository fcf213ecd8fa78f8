//! The facts about BGP sessions for the Speaker object. Pure.
//!
//! Two values are equal if no reader needs the difference. Counters change all the time, and a session that does not
//! come up changes between four states. These changes are not written. So in a cluster without its routers, no speaker
//! writes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::BgpPlan;
use ironlb_api::{SpeakerBfd, SpeakerBgp, SpeakerListener, SpeakerSession, SpeakerSessionFamily, compact};
use ironlb_bgp::{Listening, SessionStatus, Status, bfd};
use ironlb_bgp_proto::codec::Notification;
use ironlb_bgp_proto::codec::iana::{cease, error, open};
use ironlb_bgp_proto::{Down, DownReason, State};
use ironlb_k8s::time::api_time;
use ironlb_model::well_known::PLANNED_END;
use ironlb_model::{
    Asn, BgpReport, IpFamily, Peering, Reason, RouterIdentity, SessionError, SpeakerReport, Timestamp, WallTime,
};

use super::config::{ADMIN_DOWN, Unmet};

#[derive(Debug, Clone)]
pub(crate) struct BgpFacts {
    /// Our AS number and router ID, or why this node has no sessions.
    own: Result<(Asn, Ipv4Addr), String>,
    peers: BTreeMap<String, PeerFacts>,
    /// The sessions that are not configured in the driver, each with the reason.
    unmet: BTreeMap<String, Unmet>,
    /// The name of the reason for each BgpPeer that selects this node but gets no session.
    refused: BTreeMap<String, &'static str>,
    /// The BgpPeers whose Secret is unusable, each with the cause.
    pub(crate) password_errors: BTreeMap<String, String>,
    status: Arc<Status>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct PeerFacts {
    neighbor: String,
    last_router: Option<RouterIdentity>,
    local_asn: Asn,
    admin_down: bool,
}

impl PeerFacts {
    fn new(peering: &Peering, local_asn: Asn, last_router: Option<RouterIdentity>) -> Self {
        Self { neighbor: peering.neighbor.to_string(), last_router, local_asn, admin_down: peering.admin_down }
    }
}

#[derive(Debug, Clone, PartialEq)]
struct PeerContent {
    facts: PeerFacts,
    established_at: Option<Timestamp>,
    flaps: u64,
    local: Option<SocketAddr>,
    source: Option<IpAddr>,
    error: Option<String>,
    ended: Option<Down>,
    advertised: BTreeMap<IpFamily, u64>,
    bfd: Option<SpeakerBfd>,
}

impl PartialEq for BgpFacts {
    fn eq(&self, other: &Self) -> bool {
        self.own == other.own
            && self.unmet == other.unmet
            && self.refused == other.refused
            && self.password_errors == other.password_errors
            && self.status.listener.addresses == other.status.listener.addresses
            && self.peers.len() == other.peers.len()
            && self.peers.keys().all(|peer| self.content(peer) == other.content(peer))
    }
}

impl BgpFacts {
    pub(crate) fn new(plan: &BgpPlan, unmet: &BTreeMap<String, Unmet>, status: Arc<Status>) -> Self {
        let mut peers = BTreeMap::new();
        for (name, spec) in &plan.sessions {
            peers.insert(name.clone(), PeerFacts::new(&spec.peering, spec.local_asn, spec.router));
        }

        let mut all_unmet = unmet.clone();
        let mut refused = BTreeMap::new();
        for (name, refusal) in &plan.refused {
            if let Some(peering) = &refusal.peer.peering {
                peers.insert(name.clone(), PeerFacts::new(peering, refusal.local_asn, None));
            }
            all_unmet.insert(name.clone(), Unmet::Config(refusal.reason.to_string()));
            refused.insert(name.clone(), refusal.reason.reason().name());
        }

        for (name, error) in unmet {
            // `translate` has ruled out the other errors of a configuration.
            if *error != Unmet::Exited {
                refused.insert(name.clone(), Reason::BgpPasswordMissing.name());
            }
        }

        let own = plan.own.as_ref().map(|own| (own.asn, own.router_id)).map_err(ToString::to_string);
        Self { own, peers, unmet: all_unmet, refused, password_errors: BTreeMap::new(), status }
    }

    /// Adds why the Secrets of the planned sessions are unusable. `why_unusable` gets the name of a Secret and a key.
    pub(crate) fn with_password_errors(
        self,
        plan: &BgpPlan,
        why_unusable: impl Fn(&str, &str) -> Option<String>,
    ) -> Self {
        let errors = plan.sessions.iter().filter_map(|(peer, spec)| {
            let (secret, key) = spec.peering.password_secret()?;
            Some((peer.clone(), why_unusable(secret, key)?))
        });
        Self { password_errors: errors.collect(), ..self }
    }

    /// The BgpPeers with which this node should have a session.
    pub(crate) fn wanted_peers(&self) -> BTreeSet<String> {
        self.peers.iter().filter(|(_, facts)| !facts.admin_down).map(|(peer, _)| peer.clone()).collect()
    }

    fn content(&self, peer: &str) -> Option<PeerContent> {
        let facts = self.peers.get(peer)?.clone();
        let status = self.status.sessions.get(peer);
        Some(PeerContent {
            facts,
            established_at: status.and_then(|status| status.established_at),
            flaps: status.map_or(0, |status| status.flaps),
            local: status.filter(|status| status.established_at.is_some()).and_then(|status| status.local),
            source: status.and_then(|status| status.source),
            error: self.error(peer),
            ended: status.and_then(|status| status.last_end.clone()),
            advertised: status.map_or_default(|status| status.advertised.clone()),
            bfd: status.and_then(|s| s.bfd.as_ref()).map(speaker_bfd),
        })
    }

    /// Each BgpPeer of this node, with [`Self::error`].
    pub(super) fn errors(&self) -> impl Iterator<Item = (String, Option<String>)> {
        self.peers.keys().map(|peer| (peer.clone(), self.error(peer)))
    }

    /// Why the session does not come up, or why it went down.
    fn error(&self, peer: &str) -> Option<String> {
        if self.peers.get(peer).is_some_and(|facts| facts.admin_down) {
            return Some(format!("{}: {ADMIN_DOWN}", Reason::BgpPeerDisabled));
        }
        if let Some(error) = self.unmet.get(peer) {
            return Some(error.to_string());
        }
        let status = self.status.sessions.get(peer)?;
        let down = status.last_down.as_ref().map(describe);
        let was_connected = status.last_down.as_ref().is_some_and(|down| down.reason != DownReason::ConnectFailed);

        // The present fault is more useful than the reason of the last end.
        let trouble = if status.state == State::Established { None } else { status.trouble.clone() };
        match (trouble, down) {
            (Some(trouble), Some(down)) if down != trouble && was_connected => {
                Some(format!("{trouble}; before that: {down}"))
            }
            (Some(trouble), _) => Some(trouble),
            (None, down) => down,
        }
    }

    /// The kind of the newest error in [`BgpFacts::error`], or of the earlier error that causes it.
    fn error_kind(&self, peer: &str) -> Option<SessionError> {
        if let Some(error) = self.unmet.get(peer) {
            return Some(if *error == Unmet::Exited { SessionError::SpeakerExited } else { SessionError::Other });
        }
        let status = self.status.sessions.get(peer)?;
        let last_end = status.last_down.as_ref().map(kind_of_end);
        let has_trouble = status.trouble.is_some() && status.state != State::Established;
        // For minutes after a rejected OPEN, BIRD closes each connection.
        let follows_rejection = status.trouble_kind == SessionError::ConnectionClosed
            && matches!(last_end, Some(SessionError::BadPeerAs | SessionError::BadLocalAs | SessionError::BadRouterId));
        let newest = if has_trouble && !follows_rejection { Some(status.trouble_kind) } else { last_end };

        // After these two ends, a router refuses the node until an operator acts.
        let is_refused = matches!(newest, Some(SessionError::ConnectionClosed | SessionError::ConnectionRefused));
        let ended = status.last_end.as_ref().map(kind_of_end);
        let is_lasting = matches!(ended, Some(SessionError::PrefixLimit | SessionError::AdministrativeShutdown));
        if is_refused && is_lasting { ended } else { newest }
    }

    /// `boot_time` is the time from 1970 to the start of the node's clock.
    pub(crate) fn speaker(&self, report: &BgpReport, boot_time: Duration) -> SpeakerBgp {
        let sessions: Vec<SpeakerSession> =
            self.peers.iter().map(|(peer, facts)| self.session(peer, facts, boot_time)).collect();
        let listeners = self.status.listener.addresses.iter().map(|(address, state)| speaker_listener(address, state));
        let own = self.own.as_ref().ok();

        SpeakerBgp {
            asn: own.map(|(asn, _)| asn.get().into()),
            router_id: own.map(|(_, id)| id.to_string()),
            message: self.own.as_ref().err().cloned(),
            booting: report.booting.then_some(true),
            listeners: Some(listeners.collect()),
            advertised_count: Some(count(report.advertised_count)),
            advertised: Some(
                report.advertised.iter().take(SpeakerReport::MAX_LISTED).map(ToString::to_string).collect(),
            ),
            more_advertised: compact::write_advertised(
                report.advertised.iter().skip(SpeakerReport::MAX_LISTED).copied(),
            ),
            looping_aggregates: (!report.looping.is_empty())
                .then(|| report.looping.iter().map(ToString::to_string).collect()),
            established: (!sessions.is_empty()).then(|| format!("{}/{}", report.established.len(), sessions.len())),
            sessions: Some(sessions),
        }
    }

    fn session(&self, peer: &str, facts: &PeerFacts, boot_time: Duration) -> SpeakerSession {
        let status = if self.refused.contains_key(peer) { None } else { self.status.sessions.get(peer) };
        // The next speaker of this node reads the last router here, before it has a session.
        let router = match status.and_then(super::config::established) {
            Some(established) => Some(established.router),
            None => facts.last_router,
        };

        let idle = SpeakerSession {
            peer: peer.to_owned(),
            state: Some(state_name(State::Idle).to_owned()),
            reason: self.refused.get(peer).map(|reason| (*reason).to_owned()),
            password_error: self.password_errors.get(peer).cloned(),
            neighbor: Some(facts.neighbor.clone()),
            local_as: Some(facts.local_asn.get().into()),
            peer_as: router.map(|router| router.asn.get().into()),
            peer_router_id: router.map(|router| router.id.to_string()),
            last_error: self.error(peer),
            last_error_code: self.error_kind(peer).map(|kind| kind.code().to_owned()),
            ..SpeakerSession::default()
        };
        match status {
            Some(status) => with_driver_status(idle, status, boot_time),
            None => idle,
        }
    }
}

/// Completes the entry of a session that the driver runs.
fn with_driver_status(idle: SpeakerSession, status: &SessionStatus, boot_time: Duration) -> SpeakerSession {
    // Rounded only once, because a time that differs between two reports would rewrite the BgpPeer.
    let time = |at: Timestamp| api_time(WallTime(count((boot_time + at.since(Timestamp::ZERO)).as_secs())));
    let negotiated = status.negotiated.as_ref();
    let restart = negotiated.map(|negotiated| negotiated.graceful_restart.is_some_and(|restart| restart.is_mutual));

    SpeakerSession {
        state: Some(state_name(status.state).to_owned()),
        since: Some(time(status.since)),
        established_time: status.established_at.map(time),
        local_address: status.local.map(|address| address.to_string()),
        source_address: status.source.map(|address| address.to_string()),
        remote_address: status.remote.map(|address| address.to_string()),
        hold_seconds: negotiated.map(|negotiated| count(negotiated.hold_time.unwrap_or_default().as_secs())),
        keepalive_seconds: negotiated.and_then(|negotiated| negotiated.keepalive).map(|time| count(time.as_secs())),
        interface: status.interface.clone(),
        flaps: Some(count(status.flaps)),
        families: session_families(status),
        graceful_restart: restart,
        bfd: status.bfd.as_ref().map(speaker_bfd),
        last_error_time: status.last_down_at.map(time),
        last_end: status.last_end.as_ref().map(describe_end),
        last_end_time: status.last_end_at.map(time),
        ..idle
    }
}

/// The NOTIFICATION of either side says what was wrong (RFC 4271 section 6).
fn kind_of_end(down: &Down) -> SessionError {
    match down.reason {
        DownReason::HoldTimerExpired | DownReason::SendHoldTimerExpired => return SessionError::HoldTimerExpired,
        DownReason::ConnectionClosed => return SessionError::ConnectionClosed,
        DownReason::BfdDown => return SessionError::BfdDown,
        _ => {}
    }
    // With graceful restart, a hard reset may contain the NOTIFICATION (RFC 8538 section 3.1).
    match down.notification().map(Notification::inner).map(|inner| (inner.code, inner.subcode)) {
        Some((error::OPEN, open::BAD_PEER_AS)) if down.sent.is_some() => SessionError::BadPeerAs,
        Some((error::OPEN, open::BAD_PEER_AS)) => SessionError::BadLocalAs,
        Some((error::CEASE, cease::CONNECTION_REJECTED)) => SessionError::ConnectionClosed,
        Some((error::CEASE, cease::MAXIMUM_PREFIXES)) => SessionError::PrefixLimit,
        Some((error::CEASE, cease::COLLISION_RESOLUTION)) if down.sent.is_none() => SessionError::OtherSession,
        Some((error::CEASE, cease::ADMINISTRATIVE_SHUTDOWN)) if down.sent.is_none() => {
            SessionError::AdministrativeShutdown
        }
        Some((error::CEASE, cease::BFD_DOWN)) => SessionError::BfdDown,
        Some((error::OPEN, open::BAD_IDENTIFIER)) => SessionError::BadRouterId,
        Some((error::HOLD_TIMER | error::SEND_HOLD_TIMER, _)) => SessionError::HoldTimerExpired,
        _ => SessionError::Other,
    }
}

/// The end of a session as text: the reason, and the NOTIFICATION that this node sent.
fn describe(down: &Down) -> String {
    match &down.sent {
        Some(sent) => format!("{}; sent to the router: {sent}", down.reason),
        None => down.reason.to_string(),
    }
}

fn describe_end(down: &Down) -> String {
    describe(down) + if down.reason.is_failure() { "" } else { PLANNED_END }
}

/// GoBGP's names.
pub(crate) fn state_name(state: State) -> &'static str {
    match state {
        State::Idle => "IDLE",
        State::Active => "ACTIVE",
        State::Connect => "CONNECT",
        State::OpenSent => "OPENSENT",
        State::OpenConfirm => "OPENCONFIRM",
        State::Established => "ESTABLISHED",
    }
}

fn speaker_listener(address: &impl ToString, state: &Listening) -> SpeakerListener {
    let address = address.to_string();
    match state {
        Listening::On(port) => SpeakerListener { address, port: Some((*port).into()), message: None },
        Listening::Not(error) => SpeakerListener { address, port: None, message: Some(error.clone()) },
    }
}

fn session_families(status: &SessionStatus) -> Option<Vec<SpeakerSessionFamily>> {
    let families = status.negotiated.as_ref()?.families.keys().map(|family| SpeakerSessionFamily {
        family: family.afi_safi_name().to_owned(),
        advertised: Some(count(status.advertised.get(family).copied().unwrap_or(0))),
        received: Some(count(status.received.get(family).copied().unwrap_or(0))),
    });
    Some(families.collect())
}

/// The BFD status as the Speaker object shows it.
pub(super) fn speaker_bfd(status: &bfd::Status) -> SpeakerBfd {
    let millis = |length: Duration| i64::try_from(length.as_millis()).unwrap_or(i64::MAX);
    SpeakerBfd {
        state: Some(status.state.to_string()),
        remote_state: status.remote_state.map(|state| state.to_string()),
        diagnostic: Some(status.diagnostic.to_string()),
        remote_diagnostic: Some(status.remote_diagnostic.to_string()),
        detection_milliseconds: status.detection_time.map(millis),
        transmit_milliseconds: status.transmit_interval.map(millis),
        downs: Some(count(status.downs)),
        message: status.trouble.as_ref().map(ToString::to_string),
    }
}

fn count(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}
