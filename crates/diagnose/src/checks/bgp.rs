//! Checks of the BgpConf, the BgpPeers and the sessions.

mod down_session;

use ironlb_model::well_known::condition::ESTABLISHED;
use ironlb_model::{ObjectRef, Part, Peering, Reason, SessionError, Severity, Snapshot, SpeakerReport};

use self::down_session::{DownSession, RAISE_PREFIX_LIMIT, is_behind_router};
use crate::bgp::{NO_CONF, check_identity, is_bgp_configured, password_condition, peer_conditions};
use crate::finding::{Findings, Installation, ObjectFinding, SessionDetails, Subject};

/// Up to this hold time, the user has done what a router without BFD allows. It is the hold time of FRR's profile
/// `datacenter`.
const SHORT_HOLD_SECONDS: u64 = 9;

const BFD_MULTIHOP: &str = "The router is not in a subnet of the node. If the router has an address in that subnet, \
    use it as the neighbor address. Otherwise, set `spec.bfd.multihop: true` in the BgpPeer, enable multihop BFD on the \
    router, and allow UDP port 4784 in both directions.";

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    check_confs(snapshot, ironlb, found);
    check_peers(snapshot, ironlb, found);
    check_speakers(snapshot, ironlb, found);
}

fn check_confs(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for conf in snapshot.bgp_confs.values() {
        let object = ObjectRef::BgpConf(conf.name.clone());
        if conf.local_config.is_some() && conf.conditions.is_empty() {
            found.add(Reason::StatusNotWritten, &object, ironlb.refusal_of(&object));
        }
        if let Some(own) = &conf.local_config
            && let Err((reason, message)) = check_identity(snapshot, own)
        {
            found.add(reason, &object, message);
        }

        // Unless OpenELB runs, `doctor` does not read the policy, so only the object shows its errors.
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
        if let Some(condition) = password_condition(snapshot, &peer.name) {
            found.add_condition(&object, &condition);
        }
        if peering.admin_down {
            found.add(Reason::BgpPeerDisabled, object, "");
        } else if peer.conditions.is_empty() {
            found.add(Reason::StatusNotWritten, &object, ironlb.refusal_of(&object));
        } else if ironlb.has(&[Part::BgpConfs]) && !is_bgp_configured(snapshot) {
            found.add(Reason::BgpNotConfigured, object, NO_CONF);
        } else if ironlb.has(&[Part::Speakers, Part::Nodes, Part::BgpConfs]) {
            // Each session that is down has a finding of its own.
            let conditions = peer_conditions(snapshot, peer);
            for condition in conditions.iter().filter(|one| one.kind == ESTABLISHED && one.reason == Reason::NoBgpPeer)
            {
                found.add_condition(&object, condition);
            }
        }
    }
}

fn check_speakers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for report in snapshot.speakers.values().filter(|report| report.ready) {
        let Some(details) = ironlb.speakers.get(&report.node) else { continue };
        // The pod of a former load balancer has the sessions and the port.
        let has_old_pod =
            ironlb.openelb_pods.contains_key(&report.node) || ironlb.metallb_pods.contains_key(&report.node);
        if !has_old_pod && let Some(error) = &details.listen_error {
            found.add(Reason::BgpListenFailed, ObjectRef::Node(report.node.clone()), error);
        }
        for one in &details.sessions {
            if has_old_pod && !is_misconfigured(snapshot, report, &one.peer) {
                continue;
            }
            let peering = peering_of(snapshot, &one.peer);
            if !peering.is_some_and(|peering| peering.admin_down) {
                check_session(snapshot, report, one, peering, found);
            }
        }
    }
}

/// True if the node should have this session, and could not open it even without a former load balancer.
pub(super) fn is_misconfigured(snapshot: &Snapshot, report: &SpeakerReport, peer: &str) -> bool {
    let is_disabled = peering_of(snapshot, peer).is_some_and(|peering| peering.admin_down);
    !is_disabled && report.bgp.refused.get(peer).is_some_and(|reason| *reason != Reason::OtherLoadBalancer)
}

fn peering_of<'a>(snapshot: &'a Snapshot, peer: &str) -> Option<&'a Peering> {
    snapshot.bgp_peers.get(peer)?.peering.as_ref()
}

fn check_session(
    snapshot: &Snapshot,
    report: &SpeakerReport,
    session: &SessionDetails,
    peering: Option<&Peering>,
    found: &mut Findings,
) {
    let object = Subject::Session { node: report.node.clone(), peer: session.peer.clone() };
    let Some(why) = &session.why_down else {
        check_established_session(report, session, peering, object, found);
        return;
    };
    if let Some(reason) = report.bgp.refused.get(&session.peer) {
        found.add_named(reason, object, why);
        return;
    }

    let down = DownSession { snapshot, report, session, peering };
    if let Some(why_bfd_is_down) = &session.why_bfd_is_down
        && down.may_be_caused_by_bfd()
    {
        let message = format!("{why_bfd_is_down}; the BGP session is down too: {}", down.facts(why));
        found.add_with_fix(Reason::BfdDown, object, message, fix_for_bfd(report, peering));
        return;
    }

    let (severity, mut fixes) = (down.severity(), down.fixes());
    if severity == Severity::Warning && !down.router_serves_others() {
        fixes.insert(0, "Another session carries the same routes, so no action is needed if this router is a standby.");
    }
    let finding = ObjectFinding::new(Reason::BgpSessionDown.name(), object, down.facts(why));
    found.0.push(ObjectFinding { severity, fix: fixes.join(" "), ..finding });
}

fn fix_for_bfd(report: &SpeakerReport, peering: Option<&Peering>) -> &'static str {
    let single_hop = peering.filter(|peering| peering.bfd.as_ref().is_some_and(|bfd| bfd.multihop_min_ttl.is_none()));
    if single_hop.is_some_and(|peering| is_behind_router(report, peering)) {
        BFD_MULTIHOP
    } else {
        Reason::BfdDown.fix()
    }
}

/// Warns if the session flaps, or lacks a protection against restarts and failures.
fn check_established_session(
    report: &SpeakerReport,
    session: &SessionDetails,
    peering: Option<&Peering>,
    object: Subject,
    found: &mut Findings,
) {
    if let Some(why) = &session.why_bfd_is_down {
        found.add_with_fix(Reason::BfdDown, object.clone(), why, fix_for_bfd(report, peering));
    }
    if let Some(why) = &session.recent_end {
        // Some routers accept the node again after a pause. Any other error may be that of a later attempt.
        let hit_limit = session.error == SessionError::PrefixLimit;
        let fix = if hit_limit { RAISE_PREFIX_LIMIT } else { Reason::BgpSessionFlapping.fix() };
        found.add_with_fix(Reason::BgpSessionFlapping, object.clone(), why, fix);
    }
    if !session.has_graceful_restart {
        found.add(Reason::GracefulRestartDisabled, object.clone(), "");
    }

    if !session.has_bfd {
        let detection_time = match hold_seconds(report, session, peering) {
            Some(0) => "the hold time is 0, so the session never times out".to_owned(),
            Some(1..=SHORT_HOLD_SECONDS) => return,
            Some(seconds) => format!("up to {seconds} s, compared with less than a second with BFD"),
            None => String::new(),
        };
        found.add(Reason::BfdDisabled, object, detection_time);
    }
}

/// The negotiated hold time, which the router can make shorter than that of the BgpPeer.
fn hold_seconds(report: &SpeakerReport, session: &SessionDetails, peering: Option<&Peering>) -> Option<u64> {
    match report.bgp.sessions.get(&session.peer).and_then(|reported| reported.negotiated_hold_seconds) {
        Some(negotiated) => u64::try_from(negotiated).ok(),
        None => peering.map(|peering| peering.timers.offered_hold_time().as_secs()),
    }
}
