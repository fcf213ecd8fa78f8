//! Checks of the nodes: their speakers, their kernels and their labels.

use std::collections::BTreeSet;

use ironlb_api::SpeakerStatus;
use ironlb_k8s::once::Part;
use ironlb_model::well_known::annotation::DRAIN;
use ironlb_model::well_known::label::EXCLUDE_FROM_LOAD_BALANCERS;
use ironlb_model::{Node, NodeName};

use super::findings::{Findings, Severity};
use crate::facts::Facts;
use crate::status::lans;

const MISSING_HELLOS: &str = "MissingHellos";

/// The conditions of a Speaker: type, severity, summary and mend.
const CONDITIONS: [(&str, Severity, &str, &str); 8] = [
    (
        "KernelAnswers",
        Severity::Fault,
        "kube-proxy runs in IPVS mode without strict ARP, so several nodes answer for each address",
        "Set ipvs.strictARP: true in the configuration of kube-proxy, and restart its pods.",
    ),
    (
        // No node knows whether such clients exist.
        "BadReturnPath",
        Severity::Advice,
        "Clients in some networks get no connection through these nodes",
        "If you have such clients, change the node as the message says (docs/layer2.md, \"Addresses on a second network\").",
    ),
    (
        "RulesMissing",
        Severity::Advice,
        "These nodes announce their addresses, but lack some nftables rules",
        "Do what the message says. docs/connections.md says what clients notice without the rules.",
    ),
    (
        MISSING_HELLOS,
        Severity::Fault,
        "Speakers do not hear each other, so a takeover needs seconds",
        "Let the switch pass broadcasts to UDP port 1021 between the nodes.",
    ),
    (
        "UnstableHellos",
        Severity::Fault,
        "Speakers lose each other again and again, so a link probably drops frames",
        "The fault is at either end: suspect a node that is in each line. Check its cable, card and switch port, and set ironlb.io/drain=true on it.",
    ),
    (
        "MissingKey",
        Severity::Fault,
        "Speakers have no key for their hellos",
        "See the log of the controller, which creates the Secret ironlb-hello-key. Delete this Secret if it is invalid.",
    ),
    (
        "ClusterLinkDown",
        Severity::Fault,
        "Nodes have lost their link to the cluster",
        "Check the cable and the switch port.",
    ),
    (
        "StaleSnapshot",
        Severity::Fault,
        "Speakers use old objects",
        "Restore the connection of these nodes to the API server.",
    ),
];

pub(super) fn check(facts: &Facts, found: &mut Findings) {
    if facts.has(&[Part::Speakers, Part::Nodes]) {
        missing_speakers(facts, found);
    }
    let current = || facts.details.statuses.iter().filter(|(_, status)| status.ready == Some(true));
    // Some clusters have no kube-proxy at all.
    let has_kube_proxy = current().any(|(_, status)| status.kube_proxy_answers == Some(true));
    for (node, status) in current() {
        conditions(node, status, found);
        unheard(facts, node, status, found);
        maintenance(facts, node, status, found);
        if has_kube_proxy && status.kube_proxy_answers == Some(false) {
            let summary = "kube-proxy does not answer on these nodes, so their rules for Services may be old";
            let mend = format!(
                "Restart the pod of kube-proxy. To move the addresses away first: kubectl annotate node NODE {DRAIN}=true"
            );
            found.fault("KubeProxyDown", summary, &mend).of(object(node), "");
        }
        if let Some(cause) = &status.drain {
            let mend = format!("After the maintenance, remove the annotation {DRAIN} or the taint of the Node.");
            found.advice("Drained", "Drained nodes hand their addresses over", &mend).of(object(node), cause);
        }
    }
    exclude_labels(facts, found);
}

fn object(node: &NodeName) -> String {
    format!("Node {node}")
}

/// What the reboot of a cordoned or drained node would interrupt.
fn maintenance(facts: &Facts, name: &NodeName, status: &SpeakerStatus, found: &mut Findings) {
    let is_cordoned = facts.snapshot.nodes.get(name).is_some_and(|node| node.cordoned);
    let owned =
        facts.snapshot.speakers.get(name).and_then(|report| Some((report.owned.keys().next()?, report.owned_count)));
    if let Some((first, count)) = owned.filter(|_| is_cordoned && status.drain.is_none()) {
        let summary =
            "Cordoned nodes keep Layer 2 addresses, because no healthy node can take them with their open connections";
        let fix =
            format!("Before a reboot, run kubectl annotate node NODE {DRAIN}=true. This can reset open connections.");
        let more = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        found.advice("CordonedOwner", summary, &fix).of(object(name), format!("it owns {first}{more}"));
    }
    let is_receiving = status.forwarding.as_ref().is_some_and(|forwarding| forwarding.receiving == Some(true));
    if is_receiving && (is_cordoned || status.drain.is_some()) {
        let summary = "These nodes still serve open connections, which a reboot would end";
        let fix = "Wait until kubectl get speakers shows false in the column FORWARDED.";
        found.advice("ConnectionsDraining", summary, fix).of(object(name), "");
    }
}

fn missing_speakers(facts: &Facts, found: &mut Findings) {
    let (details, namespace) = (&facts.details, facts.running.trusted().own);
    let with_pod: BTreeSet<&NodeName> =
        details.pods.values().filter(|pod| pod.is_speaker).filter_map(|pod| pod.node.as_ref()).collect();
    let has_all_pods = details.daemon_set.as_ref().is_some_and(|set| set.scheduled >= set.wanted);
    for (name, node) in &facts.snapshot.nodes {
        let (status, has_pod) = (details.statuses.get(name), with_pod.contains(name) || !facts.has(&[Part::Pods]));
        let is_left_out = has_all_pods && !has_pod;
        let (message, mend) = match status {
            Some(status) if status.ready == Some(true) => continue,
            None if is_left_out => {
                let summary = "The DaemonSet does not select these nodes, so they announce nothing, also no Local Service with pods there";
                let mend = "If they should announce, change the chart values speaker.nodeSelector and speaker.tolerations.";
                found.advice("NodeWithoutSpeaker", summary, mend).of(object(name), "");
                continue;
            }
            Some(status) if status.expired_time.is_some() && is_heard(facts, name) => (
                "its speaker runs, because other speakers hear it, but it does not reach the API server",
                "Restore the connection of the node to the API server. Check its firewall, its routes and the switch.".to_owned(),
            ),
            _ if !node.ready => ("the node is not Ready", "Start the node, or restore its network. Delete a Node that is gone.".to_owned()),
            _ if is_left_out => (
                "the DaemonSet has no pod for this node",
                "Change the chart values speaker.nodeSelector and speaker.tolerations. If the node is to have no speaker: kubectl delete speaker NODE".to_owned(),
            ),
            _ if !has_pod => ("it has no pod", format!("See the Events: kubectl -n {namespace} describe daemonset ironlb-speaker")),
            _ => (
                match status {
                    None => "it has never reported",
                    Some(status) if status.expired_time.is_some() => "its report has expired: it has ended, is stuck, or cannot reach the API server",
                    Some(_) => "it starts or ends",
                },
                format!("See whether the node reaches the API server. Find its pod by kubectl -n {namespace} get pods -o wide, and read the log."),
            ),
        };
        found.fault("SpeakerMissing", "These nodes have no speaker that reports", &mend).of(object(name), message);
    }
}

fn is_heard(facts: &Facts, node: &NodeName) -> bool {
    let current = facts.snapshot.speakers.values().filter(|report| report.ready);
    current.flat_map(|report| report.hears.values()).any(|heard| heard.contains(node))
}

fn conditions(node: &NodeName, status: &SpeakerStatus, found: &mut Findings) {
    for condition in status.conditions.iter().flatten().filter(|condition| condition.status == "True") {
        let name = condition.type_.as_str();
        let of_newer_speaker = (name, Severity::Fault, "Speakers report a problem", "Do what the message says.");
        let (_, severity, summary, mend) =
            CONDITIONS.into_iter().find(|known| known.0 == name).unwrap_or(of_newer_speaker);
        found.add(severity, name, summary, mend).of(object(node), &condition.message);
    }
}

/// Only advice, because two LANs can have the same subnet.
fn unheard(facts: &Facts, node: &NodeName, status: &SpeakerStatus, found: &mut Findings) {
    let is_reported = status.conditions.iter().flatten().any(|condition| condition.type_ == MISSING_HELLOS);
    let Some(report) = facts.snapshot.speakers.get(node).filter(|_| !is_reported) else { return };
    for lan in lans(&facts.snapshot, report).iter().filter(|lan| !lan.missing.is_empty()) {
        let mend =
            "If these nodes are on one LAN, check their links, and let the switch pass broadcasts to UDP port 1021.";
        let finding = found.advice("NotHeard", "Speakers do not hear all other speakers of their subnet", mend);
        finding.of(object(node), format!("it hears {lan}"));
    }
}

fn exclude_labels(facts: &Facts, found: &mut Findings) {
    let Some(set) = &facts.details.daemon_set else { return };
    let mode = set.arguments.iter().rev().find_map(|argument| argument.strip_prefix("--exclude-label="));
    let nodes = || facts.snapshot.nodes.values().filter(|node| facts.details.statuses.contains_key(&node.name));
    let has_others = nodes().any(|node| !node.excluded);
    // kubeadm labels each control-plane node, and the default mode is made for that.
    let is_usual = |node: &Node| has_others && node.labels.get("node-role.kubernetes.io/control-plane").is_some();
    for node in nodes().filter(|node| node.excluded) {
        let (severity, summary) = match mode {
            Some("ignore") => return,
            Some("strict") if has_others => (Severity::Advice, "Nodes with the exclude label announce nothing"),
            Some("strict") => (Severity::Fault, "Every node has the exclude label, so no node announces"),
            _ if is_usual(node) => continue,
            _ => (Severity::Advice, "Nodes with the exclude label announce only what no other node can"),
        };
        let mend = format!(
            "If the node should announce: kubectl label node NODE {EXCLUDE_FROM_LOAD_BALANCERS}- (or set the chart value speaker.excludeLabel to ignore)"
        );
        found.add(severity, "ExcludedByLabel", summary, &mend).of(object(&node.name), "");
    }
}
