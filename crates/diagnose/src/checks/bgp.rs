//! Checks of the BgpConf, the BgpPeers and the sessions.

use ironlb_model::well_known::condition::ESTABLISHED;
use ironlb_model::{Distance, Neighbor, ObjectRef, Part, Peering, Reason, SessionError, Snapshot, SpeakerReport};

use crate::bgp::{check_identity, peer_conditions};
use crate::finding::{Findings, Installation, SessionDetails};

/// Up to this hold time, the user has done what a router without BFD allows. It is the hold time of FRR's profile
/// `datacenter`.
const SHORT_HOLD_SECONDS: u64 = 9;

fn likely_fix(error: SessionError) -> Option<&'static str> {
    Some(match error {
        SessionError::SpeakerExited => "wait for the next speaker pod on this node",
        SessionError::BadPeerAs => {
            "set spec.conf.peerAs to the AS number of the router, and the router's remote AS to that of the BgpConf"
        }
        SessionError::BadRouterId => {
            "give each node and the router its own router ID: remove spec.routerId from the BgpConf"
        }
        SessionError::ConnectionRefused => "start BGP on the router, and check the address and the port in the BgpPeer",
        SessionError::HoldTimerExpired => "check the network between the node and the router, and the router's load",
        SessionError::Other => return None,
    })
}

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    check_confs(snapshot, found);
    check_peers(snapshot, ironlb, found);
    check_speakers(snapshot, ironlb, found);
}

fn check_confs(snapshot: &Snapshot, found: &mut Findings) {
    for conf in snapshot.bgp_confs.values() {
        let object = ObjectRef::BgpConf(conf.name.clone());
        if conf.local_config.is_some() && conf.conditions.is_empty() {
            found.add(Reason::StatusNotWritten, &object, "");
        }
        if let Some(own) = &conf.local_config
            && let Err((reason, message)) = check_identity(snapshot, own)
        {
            found.add(reason, &object, message);
        }

        // Only the controller reads the policy, so only the object shows its errors.
        let is_reported =
            snapshot.issues.iter().any(|issue| issue.object == object && issue.reason.reason() == Reason::InvalidField);
        if !is_reported {
            for condition in conf.conditions.iter().filter(|shown| shown.kind == Reason::InvalidField) {
                found.add_condition(&object, condition);
            }
        }
    }
}

fn check_peers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for peer in snapshot.bgp_peers.values() {
        let Some(peering) = &peer.peering else { continue };
        let object = ObjectRef::BgpPeer(peer.name.clone());
        if peering.admin_down {
            found.add(Reason::BgpPeerDisabled, object, "");
        } else if peer.conditions.is_empty() {
            found.add(Reason::StatusNotWritten, object, "");
        } else if ironlb.has(&[Part::Speakers, Part::Nodes, Part::BgpConfs]) {
            // Each session that is down has a finding of its own.
            let conditions = peer_conditions(snapshot, peer);
            let untried = |reason: &str| [Reason::NoBgpPeer, Reason::BgpNotConfigured].contains(&Reason::named(reason));
            for condition in conditions.iter().filter(|one| one.kind == ESTABLISHED && untried(&one.reason)) {
                found.add_condition(&object, condition);
            }
        }
    }
}

fn check_speakers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for report in snapshot.speakers.values().filter(|report| report.ready) {
        let Some(details) = ironlb.speakers.get(&report.node) else { continue };
        if let Some(error) = &details.listen_error {
            found.add(Reason::BgpListenFailed, ObjectRef::Node(report.node.clone()), error);
        }
        for one in &details.sessions {
            let peering = snapshot.bgp_peers.get(&one.peer).and_then(|peer| peer.peering.as_ref());
            if !peering.is_some_and(|peering| peering.admin_down) {
                check_session(snapshot, report, one, peering, found);
            }
        }
    }
}

fn check_session(
    snapshot: &Snapshot,
    report: &SpeakerReport,
    session: &SessionDetails,
    peering: Option<&Peering>,
    found: &mut Findings,
) {
    let object = format!("{} to BgpPeer {}", report.node, session.peer);
    if let Some(why) = &session.why_bfd_is_down {
        found.add(Reason::BfdDown, &object, why);
    }

    let Some(why) = &session.why_down else {
        check_established_session(session, peering, &object, found);
        return;
    };
    if let Some(reason) = report.bgp.refused.get(&session.peer) {
        found.add_named(reason, object, why);
        return;
    }

    let message = match likely_fix(session.error) {
        Some(fix) => format!("{why}; {fix}"),
        None if peering.is_some_and(|peering| needs_multihop(snapshot, report, peering)) => format!(
            "{why}; the router is not directly connected to this node, so set spec.ebgpMultihop in the BgpPeer, \
             and multihop on the router"
        ),
        None => why.clone(),
    };
    found.add(Reason::BgpSessionDown, object, message);
}

/// Warns if the session flaps, or lacks a protection against restarts and failures.
fn check_established_session(session: &SessionDetails, peering: Option<&Peering>, object: &str, found: &mut Findings) {
    if let Some(why) = &session.recent_end {
        found.add(Reason::BgpSessionFlapping, object, why);
    }
    if !session.has_graceful_restart {
        found.add(Reason::GracefulRestartDisabled, object, "");
    }

    if !session.has_bfd {
        let detection_time = match peering.map(|peering| peering.timers.hold_time.as_secs()) {
            Some(0) => "the hold time is 0, so the session never times out".to_owned(),
            Some(1..=SHORT_HOLD_SECONDS) => return,
            Some(seconds) => format!("up to {seconds} s, compared with less than a second with BFD"),
            None => String::new(),
        };
        found.add(Reason::BfdDisabled, object, detection_time);
    }
}

/// True if the node sends with TTL 1 to an external router that is not on one of its links.
fn needs_multihop(snapshot: &Snapshot, report: &SpeakerReport, peering: &Peering) -> bool {
    let Neighbor::Address(router) = peering.neighbor else { return false };
    let is_internal = snapshot.bgp_confs.values().any(|conf| {
        conf.local_config.as_ref().is_some_and(|own| own.asn.is_some_and(|asn| peering.asn.is_internal(asn)))
    });
    let mut subnets = report.interfaces.iter().flat_map(|interface| &interface.prefixes);
    let is_on_link =
        router.is_loopback() || report.gateways.contains(&router) || subnets.any(|subnet| subnet.contains(&router));
    peering.distance == Distance::Default && !is_internal && !is_on_link
}
