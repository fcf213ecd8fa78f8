//! The metrics of BGP and BFD.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_bgp::{Listening, SessionStatus, Status};
use ironlb_bgp_proto::State;
use ironlb_bgp_proto::codec::MessageKind;
use ironlb_host::clock;
use ironlb_model::NodeName;
use ironlb_telemetry::{Metric, Series};

#[derive(Debug)]
pub(crate) struct Sessions {
    pub(super) node: NodeName,
    pub(super) status: Arc<Status>,
    /// The BgpPeers with which the node should have a session. `status` lacks those for which no session can be
    /// configured.
    pub(super) wanted: BTreeSet<String>,
}

type Value = fn(&SessionStatus) -> u64;

impl Sessions {
    fn add_per_peer(&self, series: &mut Series<'_>, value: Value) {
        self.status.sessions.iter().for_each(|(peer, session)| series.add(&[peer], value(session)));
    }

    fn wanted(&self) -> impl Iterator<Item = (&String, Option<&SessionStatus>)> {
        self.wanted.iter().map(|peer| (peer, self.status.sessions.get(peer)))
    }

    /// With OpenELB's labels. Several sessions have one address if it is link-local, and Prometheus refuses a series
    /// twice.
    fn add_per_address(&self, series: &mut Series<'_>, value: Value) {
        let mut seen = BTreeSet::new();
        for session in self.status.sessions.values() {
            let Some(remote) = session.remote else { continue };
            let peer = remote.ip().to_canonical();
            let is_new = seen.insert(peer);
            if is_new {
                series.add(&[&peer, &self.node], value(session));
            }
        }
    }
}

/// The number of a state in OpenELB and GoBGP.
fn state_number(session: &SessionStatus) -> u64 {
    match session.state {
        State::Idle => 0,
        State::Connect => 1,
        State::Active => 2,
        State::OpenSent => 3,
        State::OpenConfirm => 4,
        State::Established => 5,
    }
}

fn count(counts: &[u64], kind: MessageKind) -> u64 {
    counts.get(kind.index()).copied().unwrap_or(0)
}

pub(crate) static BGP_METRICS: &[Metric<Sessions>] = &[
    Metric::gauge(
        "ironlb_speaker_bgp_session_up",
        &["peer"],
        "1 if the session is established, otherwise 0. Each BgpPeer that selects the node has a series, unless it has \
         `spec.conf.adminDown`.",
        |all, series| {
            for (peer, session) in all.wanted() {
                series.add(&[peer], session.is_some_and(|session| session.state == State::Established));
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_session_state",
        &["peer"],
        "State of the session: 0 Idle, 1 Connect, 2 Active, 3 OpenSent, 4 OpenConfirm, 5 Established.",
        |all, series| all.add_per_peer(series, state_number),
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_session_uptime_seconds",
        &["peer"],
        "Time since the session was established.",
        |all, series| {
            all.add_per_peer(series, |one| one.established_at.map_or(0, |at| clock::now().since(at).as_secs()))
        },
    ),
    Metric::counter(
        "ironlb_speaker_bgp_session_flaps_total",
        &["peer"],
        "Number of times the session went down after being established.",
        |all, series| all.add_per_peer(series, |one| one.flaps),
    ),
    Metric::counter(
        "ironlb_speaker_bgp_messages_total",
        &["peer", "direction", "type"],
        "Number of BGP messages `sent` or `received`.",
        |all, series| {
            for (peer, SessionStatus { counters, .. }) in &all.status.sessions {
                for (direction, counts) in [("sent", &counters.sent), ("received", &counters.received)] {
                    for kind in MessageKind::ALL {
                        series.add(&[peer, &direction, &kind.category()], count(counts, kind));
                    }
                }
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_prefixes_advertised",
        &["peer", "family"],
        "Number of prefixes advertised to the router.",
        |all, series| {
            for (peer, session) in &all.status.sessions {
                session.advertised.iter().for_each(|(family, n)| series.add(&[peer, family], *n));
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_prefixes_received",
        &["peer", "family"],
        "Number of prefixes received from the router, counted up to 10,000. ironlb does not use them.",
        |all, series| {
            for (peer, session) in &all.status.sessions {
                session.received.iter().for_each(|(family, n)| series.add(&[peer, family], *n));
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_routes_pending",
        &["peer"],
        "Number of routes waiting to be sent.",
        |all, series| {
            all.add_per_peer(series, |one| one.pending);
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_routes_withheld",
        &["peer", "reason"],
        "Number of routes that cannot be advertised on the session.",
        |all, series| {
            for (peer, session) in &all.status.sessions {
                session.withheld.iter().for_each(|(reason, n)| series.add(&[peer, &reason.category()], *n));
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bgp_listening",
        &["address"],
        "1 if routers can connect to this address of the node.",
        |all, series| {
            for (address, state) in &all.status.listener.addresses {
                series.add(&[address], matches!(state, Listening::On(_)));
            }
        },
    ),
    Metric::gauge(
        "ironlb_speaker_bfd_up",
        &["peer"],
        "1 if BFD is up, 0 if it is enabled but not up.",
        |all, series| {
            for (peer, bfd) in all.wanted().filter_map(|(peer, session)| Some((peer, session?.bfd.as_ref()?))) {
                series.add(&[peer], bfd.state == ironlb_bfd_proto::State::Up);
            }
        },
    ),
    Metric::counter(
        "ironlb_speaker_bfd_downs_total",
        &["peer"],
        "Number of times the BFD session went down after being up.",
        |all, series| {
            for (peer, session) in &all.status.sessions {
                if let Some(bfd) = &session.bfd {
                    series.add(&[peer], bfd.downs);
                }
            }
        },
    ),
];

pub(crate) static OPENELB_BGP_METRICS: &[Metric<Sessions>] = &[
    Metric::gauge(
        "session_up",
        &["peerIP", "nodeName"],
        "State of the BGP session as a number. 5 means Established.",
        |all, series| all.add_per_address(series, state_number),
    ),
    Metric::gauge("updates_total", &["peerIP", "nodeName"], "Number of UPDATE messages sent.", |all, series| {
        all.add_per_address(series, |one| count(&one.counters.sent, MessageKind::Update));
    }),
    Metric::gauge(
        "announced_prefixes_total",
        &["peerIP", "nodeName"],
        "Number of prefixes advertised to the router.",
        |all, series| all.add_per_address(series, |one| one.advertised.values().sum()),
    ),
    Metric::gauge(
        "pending_prefixes_total",
        &["peerIP", "nodeName"],
        "Number of routes waiting to be sent.",
        |all, series| {
            all.add_per_address(series, |one| one.pending);
        },
    ),
];
