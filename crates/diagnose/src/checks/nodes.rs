//! Checks of the nodes: their speakers, their addresses and their labels.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::well_known::annotation::DRAIN;
use ironlb_model::well_known::label::EXCLUDE_FROM_LOAD_BALANCERS;
use ironlb_model::{Node, NodeName, ObjectRef, Part, Reason, Snapshot, SpeakerReport};

use crate::finding::{Findings, Installation, SpeakerDetails};
use crate::text::named;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if ironlb.has(&[Part::Speakers, Part::Nodes]) {
        missing_speakers(snapshot, ironlb, found);
    }
    let current = || snapshot.speakers.values().filter(|report| report.ready);
    // Some clusters have no kube-proxy at all.
    let has_kube_proxy = current().any(|report| report.kube_proxy == Some(true));
    for (report, details) in current().filter_map(|report| Some((report, ironlb.speakers.get(&report.node)?))) {
        let node = object(&report.node);
        details.problems.iter().for_each(|(name, message)| found.add_named(name, &node, message));
        if details.problems.iter().all(|(name, _)| *name != Reason::MissingHellos) {
            for (interface, lan) in &report.lans {
                let unheard: Vec<_> = lan.missing.iter().filter(|other| snapshot.has_speaker(other)).collect();
                if !unheard.is_empty() {
                    found.add(
                        Reason::SpeakerNotHeard,
                        &node,
                        format!("it does not hear {} on {interface}", named(unheard.iter())),
                    );
                }
            }
        }
        if has_kube_proxy && report.kube_proxy == Some(false) {
            found.add(Reason::KubeProxyDown, &node, "");
        }
        maintenance(snapshot, report, details, found);
    }
    duplicate_addresses(snapshot, found);
    exclude_labels(snapshot, ironlb, found);
}

fn object(node: &NodeName) -> ObjectRef {
    ObjectRef::Node(node.clone())
}

/// What the reboot of a cordoned or drained node would interrupt.
fn maintenance(snapshot: &Snapshot, report: &SpeakerReport, details: &SpeakerDetails, found: &mut Findings) {
    let (node, is_cordoned) =
        (object(&report.node), snapshot.nodes.get(&report.node).is_some_and(|node| node.cordoned));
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
            "it still serves open connections; wait until kubectl get speakers shows false in the column FORWARDED";
        found.add(Reason::RebootNotSafe, node, message);
    }
}

fn missing_speakers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let has_all_pods = ironlb.daemon_set.as_ref().is_some_and(|set| set.scheduled >= set.wanted);
    let is_heard = |node| {
        let current = snapshot.speakers.values().filter(|report| report.ready);
        current.flat_map(|report| report.lans.values()).any(|lan| lan.unexpected.contains(node))
    };
    let not_selected = "the DaemonSet does not select it; see speaker.nodeSelector and speaker.tolerations";
    for (name, node) in snapshot.nodes.iter().filter(|(name, _)| !snapshot.has_speaker(name)) {
        let mut pods = ironlb.pods.values().filter(|pod| pod.is_speaker);
        let has_pod = pods.any(|pod| pod.node.as_ref() == Some(name)) || !ironlb.has(&[Part::Pods]);
        let (reason, message) = match ironlb.speakers.get(name).map(|details| details.has_expired) {
            None if has_all_pods && !has_pod => (Reason::NodeExcluded, not_selected),
            Some(true) if is_heard(name) => {
                (Reason::ApiServerUnreachable, "its report has expired, but other speakers hear it")
            }
            _ if !node.ready => (Reason::NodeNotReady, "the node is not Ready"),
            _ if !has_pod => (Reason::SpeakerNotReady, if has_all_pods { not_selected } else { "it has no pod" }),
            None => (Reason::SpeakerNotReady, "it has never reported"),
            Some(true) => (Reason::SpeakerNotReady, "its report has expired"),
            Some(false) => (Reason::SpeakerNotReady, "its speaker is starting or exiting"),
        };
        found.add(reason, object(name), message);
    }
}

fn duplicate_addresses(snapshot: &Snapshot, found: &mut Findings) {
    let mut by_address: BTreeMap<IpAddr, Vec<&NodeName>> = BTreeMap::new();
    // The Node object of a replaced machine may still have the address.
    for node in snapshot.nodes.values().filter(|node| snapshot.is_alive(node)) {
        node.addresses.iter().for_each(|address| by_address.entry(*address).or_default().push(&node.name));
    }
    for (address, mut nodes) in by_address {
        nodes.dedup();
        for node in nodes.iter().filter(|_| nodes.len() > 1) {
            found.add(Reason::DuplicateNodeAddress, object(node), format!("the InternalIP is {address}"));
        }
    }
}

fn exclude_labels(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let Some(set) = &ironlb.daemon_set else { return };
    let mode = set.arguments.iter().rev().find_map(|argument| argument.strip_prefix("--exclude-label="));
    let nodes = || snapshot.nodes.values().filter(|node| snapshot.speakers.contains_key(&node.name));
    let has_others = nodes().any(|node| !node.excluded);
    // kubeadm labels each control-plane node, and the default mode is made for that.
    let is_usual = |node: &Node| has_others && node.labels.get("node-role.kubernetes.io/control-plane").is_some();
    for node in nodes().filter(|node| node.excluded) {
        let reason = match mode {
            Some("ignore") => return,
            Some("strict") if has_others => Reason::NodeExcluded,
            Some("strict") => Reason::NodeNotSelected,
            _ if is_usual(node) => continue,
            _ => Reason::NodeExcluded,
        };
        found.add(
            reason,
            object(&node.name),
            format!("it has the label {EXCLUDE_FROM_LOAD_BALANCERS}; see speaker.excludeLabel"),
        );
    }
}
