//! The conditions of a Speaker, and their messages.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_k8s::poll::hello_key::NoKey;
use ironlb_model::well_known::condition::READY;
use ironlb_model::{Carrier, EipName, InterfaceName, IpFamily, NodeName, Outage, Reason, WallTime};
use ironlb_speaker_core::{MissingHellos, Staleness};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{SpeakerFacts, texts};
use crate::kernel_answers::KernelAnswers;
use crate::losses::Instability;

impl SpeakerFacts {
    pub(super) fn ready_condition(&self) -> Condition {
        let (status, reason, message) = if self.report.shared.ready {
            ("True", Reason::Ready, "the speaker is running; any node problems are reported in other conditions")
        } else {
            ("False", Reason::SpeakerNotReady, "the speaker is starting or exiting")
        };
        Condition {
            type_: READY.to_owned(),
            status: status.to_owned(),
            ..problem(reason, message.to_owned(), &self.started)
        }
    }

    /// The conditions about problems.
    pub(crate) fn conditions(&self) -> Vec<Condition> {
        let warnings = &self.warnings;
        let conditions = [
            self.report.staleness.map(stale),
            warnings.kernel_answers.get().map(answered_by_kernel),
            warnings.disabled_forwarding.get().map(disabled_forwarding),
            warnings
                .return_path
                .get()
                .map(|(cause, since)| problem(Reason::AsymmetricRouting, cause.to_string(), since)),
            warnings.unusable_gateways.get().and_then(unusable_gateway),
            missing_hellos(&self.report.missing_hellos),
            warnings.unstable.get().map(unstable_hellos),
            self.missing_key.as_ref().map(missing_key),
            self.report.cluster_link.as_ref().map(missing_carrier),
            self.missing_rules
                .get()
                .map(|(cause, since)| problem(Reason::NftablesRulesMissing, cause.to_string(), since)),
            self.stuck_rules.as_ref().map(stuck_rules),
            self.lost_proxy_rules.get().map(lost_proxy_rules),
            self.avoided.get().map(pod_failover),
            self.uncovered.get().map(unanswered_pings),
            self.unwritten_summary.as_ref().map(unwritten_summary),
            self.unusable_state.as_ref().map(unusable_state),
        ];
        conditions.into_iter().flatten().collect()
    }
}

/// A condition that exists while the node has this problem.
fn problem(reason: Reason, message: String, since: &WallTime) -> Condition {
    Condition {
        type_: reason.name().to_owned(),
        status: "True".to_owned(),
        reason: reason.name().to_owned(),
        message,
        observed_generation: None,
        last_transition_time: ironlb_k8s::time::api_time(*since),
    }
}

fn stale(Staleness { since, until }: Staleness) -> Condition {
    let Some(until) = until else {
        let message = "the API server is not responding; the speaker is using the snapshot saved on the node";
        return problem(Reason::ApiServerUnreachable, message.to_owned(), &since);
    };

    let message = format!(
        "the API server was unreachable starting at {}; the speaker used the snapshot saved on the node until the API \
         server responded again",
        ironlb_k8s::time::api_time(since).0
    );
    Condition {
        status: "False".to_owned(),
        reason: Reason::Ready.name().to_owned(),
        ..problem(Reason::ApiServerUnreachable, message, &until)
    }
}

fn answered_by_kernel((KernelAnswers { bound_to, on }, since): &(KernelAnswers, WallTime)) -> Condition {
    let message = format!(
        "kube-proxy has bound Service addresses to {bound_to}, and this node's kernel answers ARP for them on {on}, so \
         clients may reach the wrong node; set ipvs.strictARP: true in the kube-proxy configuration and restart its \
         pods"
    );
    problem(Reason::StrictArpDisabled, message, since)
}

fn disabled_forwarding((sysctls, since): &(String, WallTime)) -> Condition {
    let keep_route = "first set accept_ra of each interface to 2 if it is 1, or the node loses a default route from router \
                      advertisements; then ";
    let first = if sysctls.contains("ipv6") { keep_route } else { "" };
    problem(
        Reason::IpForwardingDisabled,
        format!("IP forwarding is off; {first}use sysctl to set {sysctls} to 1"),
        since,
    )
}

/// Names only the first Eip, because each Eip has its own condition.
fn unusable_gateway((messages, since): &(BTreeMap<EipName, String>, WallTime)) -> Option<Condition> {
    let (eip, message) = messages.first_key_value()?;
    Some(problem(Reason::GatewayUnusable, format!("Eip {eip}, {message}"), since))
}

/// Names the interfaces that have the same problem as the first one.
fn missing_hellos(missing: &BTreeMap<InterfaceName, (MissingHellos, WallTime)>) -> Option<Condition> {
    let (kind, since) = missing.values().min_by_key(|(_, since)| since)?;
    let interfaces = missing.iter().filter(|(_, (own, _))| own == kind).map(|(name, _)| name.as_str());
    let interfaces = interfaces.collect::<Vec<_>>().join(", ");
    let message = match kind {
        MissingHellos::All => format!(
            "no hellos from other speakers arrive on {interfaces}, although they run and their nodes are on this LAN; \
             if the switch only filters hellos, a failover takes up to 3 s, plus 0.5 s for each node on the LAN; if it \
             isolates the ports, each node answers for every address, and clients may stay on a failed node; allow \
             unicast and broadcast traffic to UDP port 1021, and turn off port isolation between the nodes"
        ),
        MissingHellos::Unicast => format!(
            "hellos from another speaker arrive on {interfaces} by broadcast, but not by unicast, so a failover takes \
             up to 12 s; allow unicast traffic to UDP port 1021, and check that no two nodes have the same MAC address, \
             and that no wireless bridge translates a node's MAC address"
        ),
    };
    Some(problem(Reason::MissingHellos, message, since))
}

fn unstable_hellos((cause, since): &(Instability, WallTime)) -> Condition {
    let message = match cause {
        Instability::OwnLinks(interfaces) => format!(
            "this node's link on {} loses frames to all hosts that it probes, so nodes with a good link take over its Layer 2 addresses there; the \
             addresses stay if no such node can serve them, or if the losses began when they arrived, as in a flood",
            interfaces.iter().map(InterfaceName::as_str).collect::<Vec<_>>().join(", ")
        ),
        Instability::Nodes(nodes) => format!(
            "hellos from {} were interrupted at least three times in five minutes, so clients may lose packets",
            first_names(nodes.iter())
        ),
    };
    problem(Reason::UnstableHellos, message, since)
}

fn stuck_rules(since: &WallTime) -> Condition {
    let message = "the thread that updates the nftables rules has made no progress for at least two minutes; delete \
                   this node's speaker pod";
    problem(Reason::NftablesRulesStuck, message.to_owned(), since)
}

fn lost_proxy_rules((families, since): &(BTreeSet<IpFamily>, WallTime)) -> Condition {
    let families = texts(families).unwrap_or_default().join(" and ");
    let message = format!("kube-proxy's nftables table for {families} is missing; restart kube-proxy on this node");
    problem(Reason::KubeProxyRulesMissing, message, since)
}

/// A short and a long outage have the same text, so that this change causes no write on each node.
fn pod_failover((nodes, since): &(BTreeMap<NodeName, Outage>, WallTime)) -> Condition {
    let mut by_state: BTreeMap<&str, Vec<&NodeName>> = BTreeMap::new();
    for (node, outage) in nodes {
        let state = match outage {
            Outage::Short | Outage::Long => "(no answer to ARP or NDP)",
            Outage::Unconfirmed => "(no answer to pings)",
            Outage::Over => "(back after an outage, perhaps a reboot)",
        };
        by_state.entry(state).or_default().push(node);
    }
    let parts: Vec<String> =
        by_state.into_iter().map(|(state, nodes)| format!("{} {state}", first_names(nodes.into_iter()))).collect();
    problem(Reason::PodFailoverActive, format!("new connections avoid the pods on {}", parts.join(" and on ")), since)
}

fn unanswered_pings((nodes, since): &(BTreeSet<NodeName>, WallTime)) -> Condition {
    let message = format!("the pods on {} are not covered", first_names(nodes.iter()));
    problem(Reason::PingsUnanswered, message, since)
}

fn first_names<'a>(mut nodes: impl Iterator<Item = &'a NodeName>) -> String {
    let named: Vec<&str> = nodes.by_ref().take(3).map(NodeName::as_str).collect();
    let more = if nodes.next().is_some() { " and others" } else { "" };
    format!("{}{more}", named.join(", "))
}

fn unwritten_summary((cause, since): &(String, WallTime)) -> Condition {
    let message =
        format!("cannot write the SpeakerSummary, so other nodes decide by old facts about this one: {cause}");
    problem(Reason::StatusNotWritten, message, since)
}

fn unusable_state((error, since): &(String, WallTime)) -> Condition {
    let message = format!("the state directory is unusable, so an upgrade or a restart can interrupt traffic: {error}");
    problem(Reason::StateDirectoryUnusable, message, since)
}

fn missing_key((cause, since): &(NoKey, WallTime)) -> Condition {
    let message = format!(
        "the hello key is missing, so this speaker cannot authenticate other speakers, and a Layer 2 failover takes \
         several seconds: {cause}"
    );
    problem(Reason::MissingHelloKey, message, since)
}

fn missing_carrier((interface, carrier, since): &(InterfaceName, Carrier, WallTime)) -> Condition {
    let state = if *carrier == Carrier::Lost { "has no carrier" } else { "regained carrier less than 30 s ago" };
    let message = format!(
        "interface {interface} with the InternalIP of this node {state}, so other nodes take over the traffic for \
         remote pods; check the cable and the switch port"
    );
    problem(Reason::InterfaceDown, message, since)
}
