//! Reads a Speaker object: the report of one node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_api as api;
use ironlb_model::well_known::PLANNED_END;
use ironlb_model::{
    Asn, BgpReport, BgpSummary, BlockedPath, InterfaceName, IpFamily, Issue, LanReport, MacAddr, NodeFaults, NodeName,
    NodeSession, ObjectRef, ReportedConflict, ReportedInterface, RouterIdentity, ServiceId, SpeakerReport,
    SpeakerSummary, Taken, WallTime, WithheldVip,
};

use crate::FaultFields;
use crate::problems::Problems;
use crate::quote::quoted;
use crate::service::{family_of, parse_stored};

/// The longest neighbor, in bytes: an IPv6 address and an alternative name of an interface. The controller copies the
/// text into a BgpPeer, which one node must not be able to fill.
const MAX_NEIGHBOR: usize = 176;

/// Reads a Speaker. A value that cannot be read comes from another version or from a person. It is left out, and an
/// issue reports it.
#[must_use]
pub fn speaker(object: &api::Speaker) -> (SpeakerReport, Vec<Issue>) {
    let node = NodeName::from(object.metadata.name.clone().unwrap_or_default());
    let default_status = api::SpeakerStatus::default();
    let status = object.status.as_ref().unwrap_or(&default_status);
    let mut problems = Problems::of(ObjectRef::Speaker(node.clone()));

    let layer2 = status.layer2.as_ref();
    let macs = read_macs(status, &mut problems);
    let interfaces = status.interfaces.iter().flatten().map(|given| read_interface(given, &mut problems)).collect();
    let gateways = status.gateways.iter().flatten();
    let gateways = gateways.filter_map(|text| read_address("status.gateways", text, &mut problems)).collect();
    let Ownership { owned, taken, epochs } = read_ownership(layer2, &mut problems);
    let withheld = read_withheld(status, &mut problems);
    let conflicts = read_conflicts(status, &mut problems);

    let listed = u64::try_from(owned.len()).unwrap_or(u64::MAX);
    let owned_count = layer2.and_then(|l| l.owned_count).and_then(|count| u64::try_from(count).ok()).unwrap_or(listed);
    let draining = layer2.iter().flat_map(|l| l.draining.iter().flatten()).filter_map(|vip| parse_stored(vip));
    let forwards = status.forwarding.iter().flat_map(|forwarding| forwarding.families.iter().flatten());
    let blocked_paths = status.forwarding.iter().flat_map(|forwarding| forwarding.blocked_paths.iter().flatten());
    let unusable_gateways = status.unusable_gateways.iter().flatten();

    let read = SpeakerReport {
        blocked_paths: blocked_paths.filter_map(blocked_path).collect(),
        recently_owned: owned.keys().copied().chain(draining).collect(),
        forwards: forwards.filter_map(|family| family_of(family)).collect(),
        node,
        ready: status.ready.unwrap_or(false),
        macs,
        interfaces,
        other_addresses: status.other_addresses.iter().flatten().filter_map(|text| parse_stored(text)).collect(),
        ipvs: status.ipvs.unwrap_or(false),
        faults: NodeFaults::from(FaultFields {
            kube_proxy_answers: status.kube_proxy_answers,
            missing_proxy_rules: status.missing_proxy_rules.clone(),
            ip_forwarding_disabled: status.ip_forwarding_disabled.clone(),
        }),
        can_reach: status.interfaces.iter().flatten().flat_map(|one| routes(&one.name, &one.can_reach)).collect(),
        gateways,
        unusable_gateways: unusable_gateways.map(|one| (one.eip.as_str().into(), one.message.clone())).collect(),
        owned,
        owned_count,
        taken,
        epochs,
        lans: lans(status),
        key_id: status.key_id.clone(),
        bgp: bgp(status),
        withheld,
        withheld_count: status.withheld_count.and_then(|count| u64::try_from(count).ok()).unwrap_or_default(),
        conflicts,
    };
    (read, problems.issues)
}

/// Reads a SpeakerSummary. Only its Speaker reports the values that cannot be read.
#[must_use]
pub fn speaker_summary(object: &api::SpeakerSummary) -> SpeakerSummary {
    let default_status = api::SummaryStatus::default();
    let status = object.status.as_ref().unwrap_or(&default_status);
    let interfaces = || status.interfaces.iter().flatten();
    let lans = interfaces().filter(|interface| interface.sends_hellos == Some(true));

    let mut bgp = BgpSummary { booting: status.booting.unwrap_or(false), ..BgpSummary::default() };
    for session in status.sessions.iter().flatten() {
        if let Some(families) = &session.families {
            bgp.established.insert(session.peer.clone(), families.iter().filter_map(|name| family_of(name)).collect());
        }
        if let Some(families) = &session.kept_families {
            bgp.kept.insert(session.peer.clone(), families.iter().filter_map(|name| family_of(name)).collect());
        }
        if let Some(router) = identity(session.peer_as, session.peer_router_id.as_deref()) {
            bgp.routers.insert(session.peer.clone(), router);
        }
    }

    SpeakerSummary {
        node: object.metadata.name.clone().unwrap_or_default().into(),
        ready: status.ready.unwrap_or(false),
        macs: texts(&status.macs).filter_map(|text| text.parse().ok()).collect(),
        interfaces: interfaces().map(summary_interface).collect(),
        can_reach: interfaces().flat_map(|one| routes(&one.name, &one.can_reach)).collect(),
        lans: lans.map(|interface| interface.name.as_str().into()).collect(),
        other_addresses: texts(&status.other_addresses).filter_map(parse_stored).collect(),
        faults: NodeFaults::from(FaultFields {
            kube_proxy_answers: status.kube_proxy_answers,
            missing_proxy_rules: status.missing_proxy_rules.clone(),
            ip_forwarding_disabled: status.ip_forwarding_disabled.clone(),
        }),
        unusable_gateways: texts(&status.unusable_gateways).map(Into::into).collect(),
        key_id: status.key_id.clone(),
        recently_owned: texts(&status.recently_owned).filter_map(parse_stored).collect(),
        failed_probes: texts(&status.failed_probes).filter_map(parse_stored).collect(),
        answered_by_other_node: texts(&status.answered_by_other_node).filter_map(parse_stored).collect(),
        forwards: texts(&status.forwards).filter_map(family_of).collect(),
        blocked_paths: status.blocked_paths.iter().flatten().filter_map(blocked_path).collect(),
        bgp,
    }
}

fn routes<'a>(
    interface: &'a str,
    targets: impl Into<Option<&'a Vec<String>>>,
) -> impl Iterator<Item = (IpAddr, InterfaceName)> {
    texts(targets).filter_map(parse_stored).map(move |target| (target, interface.into()))
}

fn summary_interface(given: &api::SummaryInterface) -> ReportedInterface {
    ReportedInterface {
        name: given.name.as_str().into(),
        alternative_names: texts(&given.alternative_names).map(Into::into).collect(),
        up: given.up.unwrap_or(false),
        prefixes: texts(&given.prefixes).filter_map(|text| text.parse().ok()).collect(),
        on_link_prefixes: texts(&given.on_link_prefixes).filter_map(|text| text.parse().ok()).collect(),
    }
}

fn texts<'a>(list: impl Into<Option<&'a Vec<String>>>) -> impl Iterator<Item = &'a str> {
    list.into().into_iter().flatten().map(String::as_str)
}

fn report_unreadable(field: &str, text: &str, problems: &mut Problems) {
    problems.report_invalid(field, format!("ignoring invalid value {}", quoted(text)));
}

fn read_address(field: &str, text: &str, problems: &mut Problems) -> Option<IpAddr> {
    let address = parse_stored(text);
    if address.is_none() {
        report_unreadable(field, text, problems);
    }
    address
}

fn read_macs(status: &api::SpeakerStatus, problems: &mut Problems) -> Vec<MacAddr> {
    let mut macs = Vec::new();
    for text in texts(&status.macs) {
        match text.parse() {
            Ok(mac) => macs.push(mac),
            Err(_) => report_unreadable("status.macs", text, problems),
        }
    }
    macs
}

fn read_interface(given: &api::SpeakerInterface, problems: &mut Problems) -> ReportedInterface {
    let mut prefixes = Vec::new();
    for text in given.prefixes.iter().flatten() {
        match text.parse() {
            Ok(prefix) => prefixes.push(prefix),
            Err(_) => report_unreadable("status.interfaces", text, problems),
        }
    }

    ReportedInterface {
        name: given.name.as_str().into(),
        alternative_names: given.alternative_names.iter().flatten().map(|name| name.as_str().into()).collect(),
        up: given.up.unwrap_or(false),
        prefixes,
        on_link_prefixes: texts(&given.on_link_prefixes).filter_map(|text| text.parse().ok()).collect(),
    }
}

/// The fields of a [`SpeakerReport`] that come from `status.layer2`.
#[derive(Default)]
struct Ownership {
    owned: BTreeMap<IpAddr, InterfaceName>,
    taken: BTreeMap<IpAddr, Taken>,
    epochs: BTreeMap<IpAddr, u32>,
}

fn read_ownership(layer2: Option<&api::SpeakerLayer2>, problems: &mut Problems) -> Ownership {
    let mut read = Ownership::default();
    for entry in layer2.and_then(|layer2| layer2.owned.as_deref()).unwrap_or_default() {
        let Some(vip) = read_address("status.layer2.owned", &entry.vip, problems) else { continue };
        read.owned.insert(vip, InterfaceName::from(entry.interface.clone().unwrap_or_default()));
        if let Some(Ok(epoch)) = entry.epoch.map(u32::try_from) {
            read.epochs.insert(vip, epoch);
        }
        if let Some(since) = &entry.since {
            read.taken.insert(vip, Taken { since: WallTime(since.0.as_second()), cause: entry.cause.clone() });
        }
    }

    let more = layer2.and_then(|layer2| layer2.more_owned.as_deref()).unwrap_or_default();
    for (vip, interface, epoch) in api::compact::read_owned(more).take(SpeakerReport::MAX_OWNED) {
        read.owned.insert(vip, interface.into());
        read.epochs.extend(epoch.map(|epoch| (vip, epoch)));
    }
    read
}

fn read_withheld(status: &api::SpeakerStatus, problems: &mut Problems) -> Vec<WithheldVip> {
    let mut withheld = Vec::new();
    for entry in status.withheld.iter().flatten() {
        let Some(vip) = read_address("status.withheld", &entry.vip, problems) else { continue };
        withheld.push(WithheldVip {
            vip,
            service: entry.service.as_deref().and_then(ServiceId::parse),
            reason: entry.reason.clone().unwrap_or_default(),
            message: entry.message.clone().unwrap_or_default(),
            answering_node: entry.answering_node.as_deref().map(Into::into),
        });
    }
    withheld.sort_unstable();
    withheld
}

fn read_conflicts(status: &api::SpeakerStatus, problems: &mut Problems) -> Vec<ReportedConflict> {
    let mut conflicts = Vec::new();
    for entry in status.conflicts.iter().flatten() {
        let last_heard = WallTime(entry.last_seen.as_ref().map_or(0, |time| time.0.as_second()));
        match (parse_stored(&entry.vip), entry.mac.as_deref().unwrap_or_default().parse()) {
            (Some(vip), Ok(mac)) => conflicts.push(ReportedConflict { vip, mac, last_heard }),
            _ => report_unreadable("status.conflicts", &entry.vip, problems),
        }
    }
    conflicts.sort_unstable();
    conflicts
}

fn lans(status: &api::SpeakerStatus) -> BTreeMap<InterfaceName, LanReport> {
    let mut lans = BTreeMap::new();
    for interface in status.interfaces.iter().flatten() {
        if let Some(hellos) = &interface.hellos {
            lans.insert(interface.name.as_str().into(), lan(hellos));
        }
    }
    lans
}

fn lan(hellos: &api::SpeakerHellos) -> LanReport {
    let missing: BTreeSet<NodeName> = hellos.missing.iter().flatten().map(|node| node.as_str().into()).collect();
    LanReport {
        heard_count: count(hellos.heard_count),
        missing_count: count(hellos.missing_count).max(missing.len()),
        missing,
        unexpected: hellos.unexpected.iter().flatten().map(|node| node.as_str().into()).collect(),
    }
}

/// A count that is missing or negative is 0.
pub(crate) fn count(shown: Option<i64>) -> usize {
    shown.and_then(|count| usize::try_from(count).ok()).unwrap_or(0)
}

fn blocked_path(path: &api::BlockedPath) -> Option<BlockedPath> {
    Some(BlockedPath {
        eip: path.eip.as_str().into(),
        node: path.node.as_str().into(),
        address: parse_stored(&path.address)?,
    })
}

/// Reads the part about BGP. Addresses that cannot be read are left out without an issue, because only people use the
/// list.
fn bgp(status: &api::SpeakerStatus) -> BgpReport {
    let Some(given) = &status.bgp else { return BgpReport::default() };
    let more = api::compact::read_advertised(given.more_advertised.as_deref().unwrap_or_default());
    let advertised = texts(&given.advertised).filter_map(parse_stored).chain(more);
    let advertised: BTreeSet<IpAddr> = advertised.take(SpeakerReport::MAX_OWNED).collect();
    let listed = u64::try_from(advertised.len()).unwrap_or(u64::MAX);

    let sessions = given.sessions.as_deref().unwrap_or_default();
    let (established, down): (Vec<_>, Vec<_>) =
        sessions.iter().partition(|session| session.state.as_deref() == Some("ESTABLISHED"));
    let refused = down.iter().filter_map(|session| Some((session.peer.clone(), session.reason.clone()?))).collect();

    BgpReport {
        identity: identity(given.asn, given.router_id.as_deref()),
        sessions: sessions.iter().map(|session| (session.peer.clone(), node_session(session))).collect(),
        refused,
        remembered_passwords: sessions.iter().filter_map(remembered_password).collect(),
        routers: sessions.iter().filter_map(|session| Some((session.peer.clone(), router(session)?))).collect(),
        kept: BTreeMap::new(),
        booting: given.booting.unwrap_or(false),
        established: established.into_iter().map(|session| (session.peer.clone(), families(session))).collect(),
        down: down.into_iter().map(|session| (session.peer.clone(), why_down(session))).collect(),
        advertised_count: given.advertised_count.and_then(|count| u64::try_from(count).ok()).unwrap_or(listed),
        advertised,
        looping: given.looping_aggregates.iter().flatten().filter_map(|text| text.parse().ok()).collect(),
    }
}

/// A session with a `reason` has no password to remember.
fn remembered_password(session: &api::SpeakerSession) -> Option<(String, String)> {
    let why = session.password_error.as_ref().filter(|_| session.reason.is_none())?;
    Some((session.peer.clone(), why.clone()))
}

fn router(session: &api::SpeakerSession) -> Option<RouterIdentity> {
    identity(session.peer_as, session.peer_router_id.as_deref())
}

pub(crate) fn identity(asn: Option<api::Asn>, router_id: Option<&str>) -> Option<RouterIdentity> {
    Some(RouterIdentity { asn: Asn::new(asn?.0)?, id: router_id?.parse().ok()? })
}

fn node_session(session: &api::SpeakerSession) -> NodeSession {
    let router = router(session);
    NodeSession {
        neighbor: session.neighbor.as_ref().filter(|text| text.len() <= MAX_NEIGHBOR).cloned(),
        local_asn: session.local_as.and_then(|asn| Asn::new(asn.0)),
        peer_asn: router.map(|router| router.asn),
        router_id: router.map(|router| router.id),
        flaps: session.flaps.unwrap_or(0).clamp(0, i32::MAX.into()),
        negotiated_hold_seconds: session.hold_seconds,
        keepalive_seconds: session.keepalive_seconds,
        established_at: session.established_time.as_ref().map(|time| WallTime(time.0.as_second())),
        ended_at: session.last_end_time.as_ref().map(|time| WallTime(time.0.as_second())),
        ..NodeSession::default()
    }
}

fn families(session: &api::SpeakerSession) -> BTreeSet<IpFamily> {
    let named = session.families.iter().flatten().filter_map(|of| match of.family.as_str() {
        "ipv4-unicast" => Some(IpFamily::V4),
        "ipv6-unicast" => Some(IpFamily::V6),
        _ => None,
    });
    named.collect()
}

/// Why a session is not established: the current error, and the end of the last session if that is something else.
#[must_use]
pub fn why_down(session: &api::SpeakerSession) -> Option<String> {
    match (&session.last_error, &session.last_end) {
        (Some(error), Some(end)) if error != end.trim_end_matches(PLANNED_END) => {
            Some(format!("{error}; the last session ended: {end}"))
        }
        (error, end) => error.clone().or_else(|| end.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_report_is_read_without_its_invalid_values() {
        let object = serde_json::from_value(json!({
            "apiVersion": "ironlb.io/v1alpha1", "kind": "Speaker", "metadata": {"name": "n1"},
            "status": {
                "ready": true,
                "interfaces": [{"name": "eth0", "alternativeNames": ["enp1s0"], "up": true, "prefixes": ["192.0.2.5/24"], "hellos": {"missing": ["n2"]}}, {"name": "tun0"}, {"name": "x"}],
                "macs": ["02:00:00:00:00:01", "nonsense"],
                "gateways": ["192.0.2.254", "?"],
                "layer2": {"ownedCount": 7, "owned": [{"vip": "192.0.2.7", "interface": "eth0", "since": "1970-01-01T00:01:00Z", "cause": "c"}, {"vip": "?"}]},
                "bgp": {"booting": true, "advertised": ["192.0.2.3", "?"], "loopingAggregates": ["192.0.2.0/24", "?"], "sessions": [{"peer": "leaf1", "state": "ESTABLISHED", "families": [{"family": "ipv6-unicast"}, {"family": "?"}]}, {"peer": "leaf2", "state": "ACTIVE", "lastError": "no route"},
                         {"peer": "leaf3", "state": "IDLE", "reason": "SameNeighbor", "lastError": "leaf2 has it"},
                         {"peer": "leaf4", "state": "ACTIVE", "lastError": "refused", "lastEnd": "hold timer expired"}]},
                "withheld": [{"vip": "192.0.2.9", "reason": "NoInterface", "message": "m"}, {"vip": "192.0.2.8"}],
                "conflicts": [{"vip": "192.0.2.7", "mac": "02:00:00:00:00:ee", "lastSeen": "1970-01-01T00:01:00Z"}, {"vip": "192.0.2.8"}],
            },
        })).unwrap();

        let (read, issues) = speaker(&object);

        assert_eq!(read.node, "n1".into());
        assert!(read.ready);
        assert!(read.bgp.booting);
        assert_eq!(read.macs.iter().map(ToString::to_string).collect::<Vec<_>>(), ["02:00:00:00:00:01"]);
        assert_eq!(read.interfaces.len(), 3);
        assert!(read.interfaces[0].up);
        assert_eq!(read.interfaces[0].prefixes, ["192.0.2.5/24".parse().unwrap()]);
        assert_eq!(read.interfaces[0].alternative_names, ["enp1s0".into()]);
        assert!(!read.interfaces[1].up);
        assert!(read.interfaces[1].prefixes.is_empty());
        assert_eq!(read.gateways, ["192.0.2.254".parse().unwrap()].into());
        assert_eq!(read.owned_count, 7);

        assert_eq!(read.bgp.established, [("leaf1".to_owned(), [IpFamily::V6].into())].into());
        assert_eq!(read.bgp.advertised_count, 1);
        assert_eq!(read.bgp.looping, ["192.0.2.0/24".parse().unwrap()].into());
        let both = "refused; the last session ended: hold timer expired";
        let down = [("leaf2", "no route"), ("leaf3", "leaf2 has it"), ("leaf4", both)]
            .map(|(peer, why)| (peer.to_owned(), Some(why.to_owned())));
        assert_eq!(read.bgp.down, down.into());
        assert_eq!(read.bgp.refused, [("leaf3".to_owned(), "SameNeighbor".to_owned())].into());

        assert_eq!(read.owned, [("192.0.2.7".parse().unwrap(), "eth0".into())].into());
        let taken = Taken { since: WallTime(60), cause: Some("c".to_owned()) };
        assert_eq!(read.taken, [("192.0.2.7".parse().unwrap(), taken)].into());
        assert_eq!(read.lans, [("eth0".into(), LanReport::new(&[].into(), &["n2".into()].into()))].into());
        assert_eq!(read.withheld.iter().map(|w| w.vip.to_string()).collect::<Vec<_>>(), ["192.0.2.8", "192.0.2.9"]);

        assert_eq!(
            issues.iter().map(|i| i.field.as_str()).collect::<Vec<_>>(),
            ["status.macs", "status.gateways", "status.layer2.owned", "status.conflicts"]
        );
        let as_text =
            |ReportedConflict { vip, mac, last_heard }: &ReportedConflict| format!("{vip} {mac} {}", last_heard.0);
        assert_eq!(read.conflicts.iter().map(as_text).collect::<Vec<_>>(), ["192.0.2.7 02:00:00:00:00:ee 60"]);
        assert_eq!(issues[0].object.to_string(), "Speaker n1");
    }

    #[test]
    fn a_speaker_that_has_reported_nothing_is_not_ready() {
        let object = serde_json::from_value(json!({"metadata": {"name": "n1"}})).unwrap();

        let (read, issues) = speaker(&object);

        assert!(!read.ready);
        assert!(read.owned.is_empty());
        assert_eq!(read.owned_count, 0);
        assert!(issues.is_empty());
    }
}
