//! Checks of the nodes: their speakers, their addresses and their labels.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::well_known::annotation::DRAIN;
use ironlb_model::well_known::label::EXCLUDE_FROM_LOAD_BALANCERS;
use ironlb_model::{NodeName, ObjectRef, Part, Reason, Snapshot, SpeakerReport};

use crate::finding::{Findings, Installation, SpeakerDetails};
use crate::text::named;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if ironlb.has(&[Part::Speakers, Part::Nodes]) {
        check_missing_speakers(snapshot, ironlb, found);
    }

    let current = snapshot.speakers.values().filter(|report| report.ready);
    // Some clusters have no kube-proxy at all.
    let has_kube_proxy = current.clone().any(|report| report.kube_proxy == Some(true));
    for report in current {
        let Some(details) = ironlb.speakers.get(&report.node) else { continue };
        let node = object(&report.node);
        for (name, message) in &details.problems {
            found.add_named(name, &node, message);
        }
        if details.problems.iter().all(|(name, _)| *name != Reason::MissingHellos) {
            check_lan_members(snapshot, report, found);
        }
        if has_kube_proxy && report.kube_proxy == Some(false) {
            found.add(Reason::KubeProxyDown, &node, "");
        }
        check_maintenance(snapshot, report, details, found);
    }

    check_duplicate_addresses(snapshot, found);
    check_exclude_labels(snapshot, ironlb, found);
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

/// What the reboot of a cordoned or drained node would interrupt.
fn check_maintenance(snapshot: &Snapshot, report: &SpeakerReport, details: &SpeakerDetails, found: &mut Findings) {
    let node = object(&report.node);
    let is_cordoned = snapshot.nodes.get(&report.node).is_some_and(|node| node.cordoned);
    if let Some(cause) = &details.drain {
        found.add(Reason::NodeDrained, &node, cause);
    } else if is_cordoned && !report.owned.is_empty() {
        let cause = if details.problems.iter().any(|(name, _)| *name == Reason::NftablesRulesMissing) {
            format!("connection draining may not work (see {})", Reason::NftablesRulesMissing.name())
        } else if report.forwards.is_empty() {
            "connection draining is turned off (chart values speaker.connectionDraining and speaker.nftables)"
                .to_owned()
        } else {
            "no healthy node can take the open connections".to_owned()
        };
        let message = format!(
            "it keeps {}, because {cause}; run kubectl annotate node NODE {DRAIN}=true, which can reset them",
            named(report.owned.keys())
        );
        found.add(Reason::RebootNotSafe, &node, message);
    }

    if details.is_receiving && (is_cordoned || details.drain.is_some()) {
        let message =
            "it still serves open connections; wait until kubectl get speakers shows false in the FORWARDED column";
        found.add(Reason::RebootNotSafe, node, message);
    }
}

fn check_missing_speakers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let has_all_pods = ironlb.daemon_set.as_ref().is_some_and(|set| set.scheduled >= set.wanted);
    let not_selected = "the DaemonSet does not select it; see speaker.nodeSelector and speaker.tolerations";

    for (name, node) in snapshot.nodes.iter().filter(|(name, _)| !snapshot.has_speaker(name)) {
        let mut pods = ironlb.pods.values().filter(|pod| pod.is_speaker);
        let has_pod = pods.any(|pod| pod.node.as_ref() == Some(name)) || !ironlb.has(&[Part::Pods]);
        let (reason, message) = match ironlb.speakers.get(name) {
            None if has_all_pods && !has_pod => (Reason::NodeExcluded, not_selected),
            Some(speaker) if speaker.has_expired && is_heard(snapshot, name) => {
                (Reason::ApiServerUnreachable, "its report has expired, but other speakers still receive its hellos")
            }
            _ if !node.ready => (Reason::NodeNotReady, "the node is not Ready"),
            _ if !has_pod => (Reason::SpeakerNotReady, if has_all_pods { not_selected } else { "it has no pod" }),
            None => (Reason::SpeakerNotReady, "it has never reported"),
            Some(speaker) if speaker.has_expired => (Reason::SpeakerNotReady, "its report has expired"),
            Some(_) => (Reason::SpeakerNotReady, "its speaker is starting or exiting"),
        };
        found.add(reason, object(name), message);
    }
}

/// True if other speakers get hellos from this node, although they expect none.
fn is_heard(snapshot: &Snapshot, node: &NodeName) -> bool {
    let current = snapshot.speakers.values().filter(|report| report.ready);
    current.flat_map(|report| report.lans.values()).any(|lan| lan.unexpected.contains(node))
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
    let mode = set.arguments.iter().rev().find_map(|argument| argument.strip_prefix("--exclude-label="));
    let nodes = snapshot.nodes.values().filter(|node| snapshot.speakers.contains_key(&node.name));
    let has_others = nodes.clone().any(|node| !node.excluded);

    for node in nodes.filter(|node| node.excluded) {
        let is_control_plane = node.labels.get("node-role.kubernetes.io/control-plane").is_some();
        let reason = match mode {
            Some("ignore") => return,
            Some("strict") if has_others => Reason::NodeExcluded,
            Some("strict") => Reason::NodeNotSelected,
            // kubeadm labels each control-plane node, and the default mode is made for that.
            _ if has_others && is_control_plane => continue,
            _ => Reason::NodeExcluded,
        };
        let message = format!("it has the label {EXCLUDE_FROM_LOAD_BALANCERS}; see speaker.excludeLabel");
        found.add(reason, object(&node.name), message);
    }
}
