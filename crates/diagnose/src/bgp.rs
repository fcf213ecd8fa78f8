//! What a BgpConf and a BgpPeer show.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ironlb_model::well_known::condition::{ACCEPTED, ESTABLISHED};
use ironlb_model::{
    BgpConf, BgpPeer, Condition, ConditionStatus, ConfNodes, Issue, IssueReason, LocalBgpConfig, NodeName, NodeSession,
    ObjectRef, PeerNodes, Peering, Reason, RouterIdentity, Snapshot, SpeakerReport,
};

use crate::announcers::is_condition_reason;
use crate::causes::Found;
use crate::condition::{check_fields, condition, issue_conditions, ready};
use crate::text::{MAX_NAMED, counted, named};

/// The error of each session in an expired report.
const EXPIRED: &str = "its speaker has exited or cannot reach the API server; if you have removed the speaker from the node, delete its Speaker";

pub(crate) const NO_CONF: &str = "there is no BgpConf named default with an AS number";
const NOT_REPORTED: &str = "no selected node has reported a session yet";

/// A status lists at most this many nodes. Chosen: each write goes to all speakers, and routers commonly use 16 paths.
const MAX_LISTED: usize = 16;

/// The sessions with one BgpPeer, by node. The error says why a session is down.
#[must_use]
pub fn sessions<'a>(snapshot: &'a Snapshot, peer: &str) -> BTreeMap<&'a NodeName, Result<(), &'a str>> {
    let mut sessions = BTreeMap::new();
    for (node, report) in &snapshot.speakers {
        let Some(known) = snapshot.nodes.get(node) else { continue };
        let down = report.bgp.down.get(peer).map(|why| why.as_deref().unwrap_or("not established yet"));
        if down.is_none() && !report.bgp.established.contains_key(peer) {
            continue;
        }

        let state = if !snapshot.is_alive(known) {
            // The last report of a node that is not ready may be old.
            Err("the node is not Ready")
        } else if !report.ready {
            Err(EXPIRED)
        } else {
            down.map_or(Ok(()), Err)
        };
        sessions.insert(node, state);
    }
    sessions
}

/// The sessions that a BgpPeer should show. Failed sessions take precedence.
#[must_use]
pub fn peer_nodes(snapshot: &Snapshot, peer: &BgpPeer) -> PeerNodes {
    let Some(peering) = &peer.peering else { return PeerNodes::default() };
    let mut all = Vec::from_iter(sessions(snapshot, &peer.name));
    all.sort_by_key(|(_, session)| session.is_ok());

    let reports = all.iter().take(MAX_LISTED).filter_map(|(node, _)| snapshot.speakers.get(*node));
    PeerNodes {
        count: all.len(),
        established: all.iter().filter(|(_, session)| session.is_ok()).count(),
        listed: reports.map(|report| (report.node.clone(), node_session(report, &peer.name, peering))).collect(),
    }
}

/// Completes a reported session with the settings of its BgpPeer.
fn node_session(report: &SpeakerReport, peer: &str, peering: &Peering) -> NodeSession {
    // GoBGP's names. A session that does not come up passes through four states, which must not cause writes.
    let state = if !report.ready {
        "UNKNOWN"
    } else if report.bgp.established.contains_key(peer) {
        "ESTABLISHED"
    } else if peering.admin_down || report.bgp.refused.contains_key(peer) {
        "IDLE"
    } else {
        "ACTIVE"
    };

    let reported = report.bgp.sessions.get(peer).cloned().unwrap_or_default();
    NodeSession {
        state: state.to_owned(),
        is_admin_down: peering.admin_down,
        is_external: reported.local_asn.is_some_and(|own| !peering.asn.is_internal(own)),
        peer_asn: peering.asn.number().or(reported.peer_asn),
        connect_retry_seconds: Some(peering.timers.connect_retry.as_secs()),
        hold_seconds: Some(peering.timers.offered_hold_time().as_secs()),
        ..reported
    }
}

/// The conditions that a BgpPeer should have.
#[must_use]
pub fn peer_conditions(snapshot: &Snapshot, peer: &BgpPeer) -> Vec<Condition> {
    let object = ObjectRef::BgpPeer(peer.name.clone());
    let is_used = peer.peering.is_some();
    let established = is_used.then(|| established_condition(snapshot, &peer.name));
    let accepted = accepted_condition(snapshot, &object, is_used);
    let issues = issues(snapshot, &object);

    let state = match &peer.peering {
        Some(peering) => check_fields(&issues).and_then(|()| check_used_by_nodes(snapshot, &peer.name, peering)),
        None => Err((Reason::named(&accepted.reason), accepted.message.clone())),
    };
    let password = password_condition(snapshot, &peer.name);
    [accepted, ready(state)].into_iter().chain(established).chain(password).chain(issues).collect()
}

/// The warning that speakers use a password that their successors could not read. The BgpPeer stays `Ready`, because its
/// sessions work.
pub(crate) fn password_condition(snapshot: &Snapshot, peer: &str) -> Option<Condition> {
    let current = snapshot.speakers.values().filter(|report| report.ready && snapshot.nodes.contains_key(&report.node));
    let causes = current.filter_map(|report| Some((&report.node, report.bgp.remembered_passwords.get(peer)?)));
    let (_, why) = causes.clone().next()?;

    let nodes = Vec::from_iter(causes.map(|(node, _)| node));
    let message = format!("{why}; the last valid password is still in use on {}", named(nodes.iter()));
    let name = Reason::PasswordSecretUnusable.name();
    Some(condition(name, ConditionStatus::True, name, message))
}

/// Fails unless a node tries to have this session. The state of the session is ignored, because tools such as Flux
/// would stop while a router is down.
fn check_used_by_nodes(snapshot: &Snapshot, peer: &str, peering: &Peering) -> Result<String, Found> {
    if !is_bgp_configured(snapshot) {
        return Err((Reason::BgpNotConfigured, NO_CONF.to_owned()));
    }
    let selected: Vec<_> = snapshot.nodes.values().filter(|node| peering.selects(node)).collect();
    if selected.is_empty() && peering.node_selector.is_some() {
        return Err((Reason::NoBgpPeer, "spec.nodeSelector matches no node; correct it, or label a node".to_owned()));
    }

    let mut problem = (Reason::NoBgpPeer, NOT_REPORTED.to_owned());
    for report in selected.iter().filter_map(|node| snapshot.speakers.get(&node.name)).filter(|report| report.ready) {
        if let Some(reason) = report.bgp.refused.get(peer) {
            let why = report.bgp.down.get(peer).cloned().flatten().unwrap_or_default();
            problem = (Reason::named(reason), format!("no node uses it ({}: {why})", report.node));
        } else if report.bgp.established.contains_key(peer) || report.bgp.down.contains_key(peer) {
            return Ok("nodes use this BgpPeer; the condition Established reports their sessions".to_owned());
        }
    }
    Err(problem)
}

pub(crate) fn is_bgp_configured(snapshot: &Snapshot) -> bool {
    snapshot.bgp_confs.values().filter_map(|conf| conf.local_config.as_ref()).any(has_as_number)
}

fn has_as_number(own: &LocalBgpConfig) -> bool {
    own.asn.is_some() || own.as_per_rack.as_ref().is_some_and(|racks| !racks.is_empty())
}

fn issues(snapshot: &Snapshot, object: &ObjectRef) -> Vec<Condition> {
    issue_conditions(&snapshot.issues).remove(object).unwrap_or_default()
}

/// Whether the fields are valid. ironlb may use an object although some of its fields are not valid.
fn accepted_condition(snapshot: &Snapshot, object: &ObjectRef, is_used: bool) -> Condition {
    let is_problem = |issue: &&Issue| issue.object == *object && issue.reason != IssueReason::ClearTextPassword;
    let problems: Vec<&Issue> = snapshot.issues.iter().filter(is_problem).collect();
    if is_used && problems.is_empty() {
        return condition(ACCEPTED, ConditionStatus::True, Reason::Ready.name(), "every field is valid".to_owned());
    }

    let ignored = problems.iter().filter(|issue| issue.reason.reason() == Reason::FieldIgnored).count();
    let is_harmless = if is_used { ignored == problems.len() } else { ignored > 0 };
    let reason = if is_harmless { Reason::FieldIgnored } else { Reason::InvalidField };
    let status = if is_used { ConditionStatus::True } else { ConditionStatus::False };
    let texts: Vec<String> = problems.iter().map(|issue| format!("{}: {}", issue.field, issue.message)).collect();
    condition(ACCEPTED, status, reason.name(), texts.join("; "))
}

fn established_condition(snapshot: &Snapshot, peer: &str) -> Condition {
    let sessions = sessions(snapshot, peer);
    if sessions.is_empty() {
        return if is_bgp_configured(snapshot) {
            condition(ESTABLISHED, ConditionStatus::False, Reason::NoBgpPeer.name(), NOT_REPORTED.to_owned())
        } else {
            condition(ESTABLISHED, ConditionStatus::False, Reason::BgpNotConfigured.name(), NO_CONF.to_owned())
        };
    }

    let down: Vec<(&NodeName, &str)> =
        sessions.iter().filter_map(|(node, session)| Some((*node, (*session).err()?))).collect();
    let up = sessions.len() - down.len();
    let summary = format!("established on {up} of {}", counted(sessions.len(), "node"));
    if down.is_empty() {
        return condition(ESTABLISHED, ConditionStatus::True, Reason::Established.name(), summary);
    }

    let mut by_error: BTreeMap<&str, Vec<&NodeName>> = BTreeMap::new();
    for (node, why) in down {
        by_error.entry(why).or_default().push(node);
    }
    let mut groups = Vec::from_iter(by_error);
    groups.sort_by_key(|(_, nodes)| (Reverse(nodes.len()), nodes.first().copied()));
    let mut errors: Vec<String> =
        groups.iter().take(MAX_NAMED).map(|(why, nodes)| format!("{}: {why}", named(nodes.iter()))).collect();
    let unnamed: usize = groups.iter().skip(MAX_NAMED).map(|(_, nodes)| nodes.len()).sum();
    if unnamed > 0 {
        errors.push(format!("and {}", counted(unnamed, "more node")));
    }
    let reason = match common_refusal(snapshot, peer, &sessions) {
        // If no node can have a session, the speakers' reason says more.
        Some(reason) if up == 0 && is_condition_reason(reason) => reason,
        _ => Reason::BgpSessionDown.name(),
    };
    condition(ESTABLISHED, ConditionStatus::False, reason, format!("{summary} ({})", errors.join("; ")))
}

/// The reason why none of these nodes can have a session. `None` if the nodes have different reasons.
fn common_refusal<'a>(
    snapshot: &'a Snapshot,
    peer: &str,
    sessions: &BTreeMap<&NodeName, Result<(), &str>>,
) -> Option<&'a str> {
    let reason = |node: &NodeName| {
        snapshot.speakers.get(node).filter(|report| report.ready)?.bgp.refused.get(peer).map(String::as_str)
    };
    let mut reasons = sessions.keys().map(|node| reason(node));
    let first = reasons.next()??;
    reasons.all(|other| other == Some(first)).then_some(first)
}

/// The nodes that a BgpConf should show.
#[must_use]
pub fn conf_nodes(snapshot: &Snapshot, conf: &BgpConf) -> ConfNodes {
    if conf.local_config.is_none() {
        return ConfNodes::default();
    }
    let listed = identities(snapshot).take(MAX_LISTED).map(|(node, own)| (node.clone(), Some(own)));
    ConfNodes { count: identities(snapshot).count(), listed: listed.collect() }
}

/// The AS number and router ID in each current report.
fn identities(snapshot: &Snapshot) -> impl Iterator<Item = (&NodeName, RouterIdentity)> {
    let current = snapshot.speakers.values().filter(|report| report.ready && snapshot.nodes.contains_key(&report.node));
    current.filter_map(|report| Some((&report.node, report.bgp.identity?)))
}

/// The conditions that a BgpConf should have.
#[must_use]
pub fn conf_conditions(snapshot: &Snapshot, conf: &BgpConf) -> Vec<Condition> {
    let object = ObjectRef::BgpConf(conf.name.clone());
    let accepted = accepted_condition(snapshot, &object, conf.local_config.is_some());
    let issues = issues(snapshot, &object);
    let state = match &conf.local_config {
        Some(own) => check_identity(snapshot, own).and_then(|()| check_fields(&issues)),
        None => Err((Reason::named(&accepted.reason), accepted.message.clone())),
    };
    let ready = ready(state.map(|()| "the nodes use this BgpConf".to_owned()));
    [accepted, ready].into_iter().chain(issues).collect()
}

/// Fails unless the nodes have an AS number, and each has its own router ID.
pub(crate) fn check_identity(snapshot: &Snapshot, own: &LocalBgpConfig) -> Result<(), Found> {
    if !has_as_number(own) {
        return Err((Reason::BgpNotConfigured, "BGP is disabled: there is no AS number in spec.as".to_owned()));
    }
    let Some((id, nodes)) = duplicate_router_id(snapshot) else { return Ok(()) };

    let named: Vec<&str> = nodes.iter().take(MAX_NAMED).map(|node| node.as_str()).collect();
    let more = if nodes.len() > named.len() { ", ..." } else { "" };
    let fix = if own.router_id.is_some() {
        "remove spec.routerId, so that each node uses its own address"
    } else {
        "give each node its own InternalIP"
    };
    let nodes = counted(nodes.len(), "node");
    Err((
        Reason::DuplicateRouterId,
        format!("{nodes} have the BGP identifier {id} ({}{more}): {fix}", named.join(", ")),
    ))
}

/// The first BGP identifier that several nodes have.
pub(crate) fn duplicate_router_id(snapshot: &Snapshot) -> Option<(Ipv4Addr, Vec<&NodeName>)> {
    let mut by_id: BTreeMap<Ipv4Addr, Vec<&NodeName>> = BTreeMap::new();
    for (node, own) in identities(snapshot) {
        by_id.entry(own.id).or_default().push(node);
    }
    by_id.into_iter().find(|(_, nodes)| nodes.len() > 1)
}
