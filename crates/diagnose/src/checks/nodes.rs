//! Checks of the nodes: their speakers, their addresses and their labels.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::well_known::label::EXCLUDE_FROM_LOAD_BALANCERS;
use ironlb_model::{
    DrainCause, ExcludeLabel, IpFamily, Node, NodeFault, NodeName, ObjectRef, Part, Reason, ReportedInterface,
    Severity, Snapshot, SpeakerReport, is_same_lan,
};

use crate::failed_nodes::is_heard;
use crate::finding::{Findings, Installation, ObjectFinding, SpeakerDetails};
use crate::maintenance::{Handover, bgp_advice, handovers};
use crate::text::named;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if ironlb.has(&[Part::Speakers, Part::Nodes]) {
        check_missing_speakers(snapshot, ironlb, found);
    }

    let current = snapshot.speakers.values().filter(|report| report.ready);
    let has_kube_proxy = current.clone().any(|report| report.faults.has_healthy_kube_proxy());
    for report in current {
        let Some(details) = ironlb.speakers.get(&report.node) else { continue };
        let node = object(&report.node);
        for (name, message) in &details.problems {
            // Speakers have conditions only for what the user should know, so none is left out for its severity.
            found.0.push(ObjectFinding::new(name, &node, message));
        }
        if !has_problem(details, Reason::MissingHellos) {
            check_lan_members(snapshot, report, found);
        }
        if report.faults.in_cluster(has_kube_proxy).any(|fault| fault == NodeFault::KubeProxyDown) {
            found.add(Reason::KubeProxyDown, &node, "");
        }
        if report.ipvs {
            found.add_as(Severity::Info, Reason::PodFailoverUnavailable, &node, "");
        }
        for family in IpFamily::ALL {
            check_default_route(snapshot, report, family, found);
        }
        check_owned_addresses(snapshot, ironlb, report, details, found);
        check_maintenance(snapshot, report, details, found);
    }

    check_duplicate_addresses(snapshot, found);
    check_exclude_labels(snapshot, ironlb, found);
}

fn has_problem(details: &SpeakerDetails, reason: Reason) -> bool {
    details.problems.iter().any(|(name, _)| *name == reason)
}

fn object(node: &NodeName) -> ObjectRef {
    ObjectRef::Node(node.clone())
}

fn check_lan_members(snapshot: &Snapshot, report: &SpeakerReport, found: &mut Findings) {
    for (interface, lan) in &report.lans {
        let unheard: Vec<_> = lan.missing.iter().filter(|other| snapshot.has_speaker(other)).collect();
        if !unheard.is_empty() {
            let message = format!("it receives no hellos from {} on {interface}", named(unheard.iter()));
            found.add(Reason::SpeakerNotHeard, object(&report.node), message);
        }
    }
}

fn check_default_route(snapshot: &Snapshot, report: &SpeakerReport, family: IpFamily, found: &mut Findings) {
    let gateway_of =
        |one: &SpeakerReport| one.gateways.iter().copied().find(|gateway| IpFamily::of(*gateway) == family);
    if gateway_of(report).is_some() || !needs_default_route(snapshot, report, family) {
        return;
    }

    let others = || snapshot.speakers.values().filter(|other| other.ready && other.node != report.node);
    // A single node with an uplink elsewhere does not show that this node's LAN has a router.
    let is_usual = others().all(|other| gateway_of(other).is_some());
    let mut gateways = others().filter_map(|other| Some((&other.node, gateway_of(other)?)));
    if let Some((other, gateway)) = gateways.find(|(_, gateway)| is_usual || may_be_on_link(report, *gateway)) {
        let message = format!("it has no {family} default gateway, but node {other} has {gateway}");
        found.add(Reason::DefaultRouteMissing, object(&report.node), message);
    }
}

/// True if the node announces an address of this family whose Eip names no gateway for the replies.
fn needs_default_route(snapshot: &Snapshot, report: &SpeakerReport, family: IpFamily) -> bool {
    let has_gateway = |vip: IpAddr| snapshot.eips.values().any(|eip| eip.spans(vip) && eip.gateway_for(vip).is_some());
    let mut announced = report.owned.keys().chain(&report.bgp.advertised);
    announced.any(|vip| IpFamily::of(*vip) == family && !has_gateway(*vip))
}

fn may_be_on_link(report: &SpeakerReport, gateway: IpAddr) -> bool {
    // Router advertisements name a link-local address (RFC 4861 section 4.2).
    let is_link_local = matches!(gateway, IpAddr::V6(address) if address.is_unicast_link_local());
    is_link_local
        || report.interfaces.iter().flat_map(ReportedInterface::all_prefixes).any(|subnet| subnet.contains(&gateway))
}

/// The Layer 2 addresses that a cordoned or drained node has not handed over.
fn check_owned_addresses(
    snapshot: &Snapshot,
    ironlb: &Installation,
    report: &SpeakerReport,
    details: &SpeakerDetails,
    found: &mut Findings,
) {
    let node = snapshot.nodes.get(&report.node);
    let Some(node) = node.filter(|node| node.is_in_maintenance()) else { return };
    let is_drained = node.drain.is_some();

    for (handover, vips) in handovers(snapshot, report, ironlb.exclude_label()) {
        let mut state = format!("it keeps {}", named(vips.iter()));
        if handover == Handover::Possible && !is_drained {
            state += &format!(", because {}", why_addresses_stay(report, details));
        }
        let advice = handover.advice(is_drained, "NODE");
        found.add(Reason::RebootNotSafe, object(&node.name), format!("{state}; {advice}"));
    }
}

/// What else the reboot of a cordoned or drained node would interrupt.
fn check_maintenance(snapshot: &Snapshot, report: &SpeakerReport, details: &SpeakerDetails, found: &mut Findings) {
    let node = object(&report.node);
    let is_cordoned = snapshot.nodes.get(&report.node).is_some_and(|node| node.cordoned);
    if snapshot.nodes.get(&report.node).is_some_and(|node| is_shutting_down(node)) {
        return add_shutdown(&report.node, found);
    }
    if let Some(cause) = &details.drain {
        found.add(Reason::NodeDrained, &node, cause);
    }
    if !report.bgp.advertised.is_empty()
        && let Some(advice) = snapshot.nodes.get(&report.node).and_then(|node| bgp_advice(node, "NODE"))
    {
        let message = format!("it still advertises {}; {advice}", named(report.bgp.advertised.iter()));
        found.add(Reason::RebootNotSafe, &node, message);
    }

    if details.is_receiving && (is_cordoned || details.drain.is_some()) {
        let message =
            "it still serves open connections; wait until kubectl get speakers shows false in the FORWARDED column";
        found.add(Reason::RebootNotSafe, node, message);
    }
}

pub(super) fn is_shutting_down(node: &Node) -> bool {
    node.drain == Some(DrainCause::Shutdown)
}

fn add_shutdown(node: &NodeName, found: &mut Findings) {
    let fix = "No action is needed. The node announces addresses again after its next boot.";
    found.add_with_fix(Reason::NodeDrained, object(node), "it is shutting down", fix);
}

/// Why a cordoned node has not handed over its addresses.
fn why_addresses_stay(report: &SpeakerReport, details: &SpeakerDetails) -> String {
    if has_problem(details, Reason::NftablesRulesMissing) {
        format!("connection draining may not work (see {})", Reason::NftablesRulesMissing.name())
    } else if report.forwards.is_empty() {
        "connection draining is turned off (chart values speaker.connectionDraining and speaker.nftables)".to_owned()
    } else {
        "no healthy node can take the open connections".to_owned()
    }
}

fn check_missing_speakers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for node in snapshot.nodes.values().filter(|node| !snapshot.has_speaker(&node.name)) {
        let (reason, message) = why_speaker_is_missing(snapshot, ironlb, node);
        if reason == Reason::NodeExcluded {
            // The docs recommend this for a pilot and for large clusters. It may still explain `NoLocalEndpoint`.
            found.add_as(Severity::Info, reason, object(&node.name), message);
        } else if reason != Reason::NodeNotReady || !can_fail_over_without(snapshot, node) {
            found.add(reason, object(&node.name), message);
        } else if is_shutting_down(node) {
            add_shutdown(&node.name, found);
        } else {
            found.add_as(
                Severity::Warning,
                reason,
                object(&node.name),
                format!("{message}; the other nodes can still fail over"),
            );
        }
    }
}

/// True if two speakers are left for each Eip that selects this node, and on each of its LANs.
fn can_fail_over_without(snapshot: &Snapshot, node: &Node) -> bool {
    let others = || {
        let current = snapshot.speakers.values().filter(|report| report.ready);
        current.filter_map(|report| Some((snapshot.nodes.get(&report.node).filter(|other| other.ready)?, report)))
    };
    let mut eips = snapshot.eips.values().filter(|eip| eip.selects(node));
    let last_report = snapshot.speakers.get(&node.name);
    let mut lans = last_report.iter().flat_map(|report| report.lans.keys().map(|name| report.prefixes_of(name)));
    let is_on = |report: &SpeakerReport, lan| report.lans.keys().any(|name| is_same_lan(report.prefixes_of(name), lan));

    others().count() >= 2
        && eips.all(|eip| others().filter(|(other, _)| eip.selects(other)).count() >= 2)
        && lans.all(|lan| others().filter(|(_, report)| is_on(report, lan)).count() >= 2)
}

fn why_speaker_is_missing(snapshot: &Snapshot, ironlb: &Installation, node: &Node) -> (Reason, &'static str) {
    const NOT_SELECTED: &str = "the DaemonSet does not select it; see speaker.nodeSelector and speaker.tolerations";
    let speaker = ironlb.speakers.get(&node.name);
    let has_expired = speaker.is_some_and(|speaker| speaker.has_expired);
    let lacks_pod = lacks_speaker_pod(ironlb, &node.name);
    // If the DaemonSet has all its pods, it wants none on this node.
    let is_unselected = lacks_pod && ironlb.daemon_set.as_ref().is_some_and(|set| set.scheduled >= set.wanted);

    if is_unselected && speaker.is_none() {
        return (Reason::NodeExcluded, NOT_SELECTED);
    }
    if has_expired && is_heard(snapshot, &node.name) {
        return (Reason::ApiServerUnreachable, "its report has expired, but other speakers still receive its hellos");
    }
    if !node.ready {
        return (Reason::NodeNotReady, "the node is not Ready");
    }

    let message = if is_unselected {
        "the DaemonSet no longer selects it; if that is intended, run kubectl delete speaker NODE"
    } else if lacks_pod {
        "it has no pod"
    } else if speaker.is_none() {
        "it has never reported"
    } else if has_expired {
        "its report has expired"
    } else {
        // Only a leader marks a report as expired, and the controllers may have lost the API server too.
        "its speaker is starting, is exiting, or cannot reach the API server"
    };
    (Reason::SpeakerNotReady, message)
}

/// True if the pods could be read, and none of them is a speaker on this node.
fn lacks_speaker_pod(ironlb: &Installation, node: &NodeName) -> bool {
    ironlb.has(&[Part::Pods]) && !ironlb.pods.values().any(|pod| pod.is_speaker && pod.node.as_ref() == Some(node))
}

fn check_duplicate_addresses(snapshot: &Snapshot, found: &mut Findings) {
    let mut by_address: BTreeMap<IpAddr, Vec<&NodeName>> = BTreeMap::new();
    // The Node object of a replaced machine may still have the address.
    for node in snapshot.nodes.values().filter(|node| snapshot.is_alive(node)) {
        for address in &node.addresses {
            by_address.entry(*address).or_default().push(&node.name);
        }
    }

    for (address, mut nodes) in by_address {
        nodes.dedup();
        if nodes.len() < 2 {
            continue;
        }
        for node in nodes {
            found.add(Reason::DuplicateNodeAddress, object(node), format!("the InternalIP is {address}"));
        }
    }
}

fn check_exclude_labels(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let Some(set) = &ironlb.daemon_set else { return };
    let nodes = snapshot.nodes.values().filter(|node| snapshot.speakers.contains_key(&node.name));
    let mut others = nodes.clone().filter(|node| !node.excluded);
    let has_others = others.clone().next().is_some();
    let are_others_selected = others.any(|node| snapshot.eips.values().any(|eip| eip.selects(node)));

    for node in nodes.filter(|node| node.excluded) {
        let is_control_plane = node.labels.get("node-role.kubernetes.io/control-plane").is_some();
        let reason = match ExcludeLabel::from_arguments(&set.arguments) {
            ExcludeLabel::Ignore => return,
            ExcludeLabel::Strict if !has_others => Reason::NodeNotSelected,
            // kubeadm labels each control-plane node, and the default mode is made for that.
            ExcludeLabel::LastResort if is_control_plane => continue,
            // The label has no effect if all nodes that may announce have it.
            ExcludeLabel::LastResort if !are_others_selected => continue,
            _ => Reason::NodeExcluded,
        };
        let message = format!("it has the label {EXCLUDE_FROM_LOAD_BALANCERS}; see speaker.excludeLabel");
        found.add(reason, object(&node.name), message);
    }
}
