use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_announce::MAX_OWNED;
use ironlb_api::{
    BlockedPath, OwnedVip, SpeakerForwarding, SpeakerInterface, SpeakerLayer2, SpeakerStatus, UnusableGateway,
    VipConflict, WithheldVip,
};
use ironlb_k8s::poll::hello_key::NoKey;
use ironlb_machine::{Report, Staleness};
use ironlb_model::well_known::condition::READY;
use ironlb_model::{
    Carrier, EipName, InterfaceName, MacAddr, NodeName, Reason, ReportedConflict, SpeakerReport, WallTime,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::bgp::{BgpFacts, ClockPair};
use crate::kernel_answers::KernelAnswers;
use crate::rules::MissingRules;

/// The report of the machine, and what only the kernel, the Secret and the BGP sessions show.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SpeakerFacts {
    pub(crate) report: Report,
    /// Set while the kernel of this node answers for vips.
    pub(crate) kernel_answers: Option<(KernelAnswers, WallTime)>,
    pub(crate) return_path: crate::return_path::Warning,
    pub(crate) unusable_gateways: crate::return_path::UnusableGateways,
    /// Set while this speaker loses other nodes again and again.
    pub(crate) unstable: Option<(BTreeSet<NodeName>, WallTime)>,
    /// Set if this speaker never had a key, with the time of its start.
    pub(crate) missing_key: Option<(NoKey, WallTime)>,
    pub(crate) missing_rules: Option<(MissingRules, WallTime)>,
    pub(crate) receives_forwarded: bool,
    pub(crate) bgp: BgpFacts,
    pub(crate) incarnation: String,
    pub(crate) started: WallTime,
}

impl SpeakerFacts {
    fn ready(&self) -> Condition {
        let (status, reason, message) = if self.report.shared.ready {
            ("True", Reason::Ready, "the speaker runs; other conditions report problems of the node")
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
        let conditions = [
            self.report.staleness.map(stale),
            self.kernel_answers.as_ref().map(answered_by_kernel),
            self.return_path
                .as_ref()
                .map(|(cause, since)| problem(Reason::AsymmetricRouting, cause.to_string(), since)),
            self.unusable_gateways.as_ref().and_then(unusable_gateway),
            lack_of_hellos(&self.report.missing_hellos),
            self.unstable.as_ref().map(unstable_hellos),
            self.missing_key.as_ref().map(lack_of_key),
            self.report.cluster_link.as_ref().map(lack_of_carrier),
            self.missing_rules
                .as_ref()
                .map(|(cause, since)| problem(Reason::NftablesRulesMissing, cause.to_string(), since)),
        ];
        conditions.into_iter().flatten().collect()
    }

    pub(crate) fn status(&self, version: &str, now: WallTime) -> SpeakerStatus {
        let Self { bgp, incarnation, .. } = self;
        let Report { shared: report, macs, members, services, drain, .. } = &self.report;
        let owned_vip = |(vip, interface): (&IpAddr, &InterfaceName)| OwnedVip {
            vip: vip.to_string(),
            interface: Some(interface.to_string()),
            service: services.get(vip).map(ToString::to_string),
            since: report.taken.get(vip).map(|taken| ironlb_k8s::time::api_time(taken.since)),
            cause: report.taken.get(vip).and_then(|taken| taken.cause.clone()),
        };
        let conditions = [self.ready()].into_iter().chain(self.conditions()).collect();
        let draining = report.recently_owned.iter().filter(|vip| !report.owned.contains_key(vip));
        SpeakerStatus {
            version: Some(version.to_owned()),
            incarnation: Some(incarnation.clone()),
            ready: Some(report.ready),
            expired_time: None,
            interfaces: Some(interfaces(report, macs)),
            other_addresses: Some(report.other_addresses.iter().map(IpAddr::to_string).collect()),
            ipvs: Some(report.ipvs),
            kube_proxy_answers: report.kube_proxy,
            gateways: Some(report.gateways.iter().map(IpAddr::to_string).collect()),
            unusable_gateways: self.unusable_gateways.as_ref().map(|(messages, _)| {
                messages
                    .iter()
                    .map(|(eip, message)| UnusableGateway { eip: eip.to_string(), message: message.clone() })
                    .collect()
            }),
            members: Some(members.iter().map(NodeName::to_string).collect()),
            members_count: Some(count(members.len())),
            key_id: report.key_id.clone(),
            layer2: Some(SpeakerLayer2 {
                owned_count: Some(i64::try_from(report.owned_count).unwrap_or(i64::MAX)),
                owned: Some(report.owned.iter().map(owned_vip).collect()),
                draining: Some(draining.take(MAX_OWNED).map(ToString::to_string).collect()),
            }),
            forwarding: Some(SpeakerForwarding {
                families: Some(report.forwards.iter().map(ToString::to_string).collect()),
                receiving: Some(self.receives_forwarded),
                blocked_paths: Some(report.blocked_paths.iter().map(blocked_path).collect()),
            }),
            bgp: Some(bgp.speaker(&report.bgp, ClockPair::read())),
            withheld_count: Some(i64::try_from(report.withheld_count).unwrap_or(i64::MAX)),
            withheld: Some(report.withheld.iter().map(withheld).collect()),
            conflicts: Some(report.conflicts.iter().map(conflict).collect()),
            drain: drain.map(|drain| drain.to_string()),
            observed_time: Some(ironlb_k8s::time::api_time(now)),
            conditions: Some(conditions),
        }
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
        let message = "the API server does not answer; the speaker uses the snapshot kept on the node";
        return problem(Reason::ApiServerUnreachable, message.to_owned(), &since);
    };
    let message = format!(
        "the API server did not answer after {}; until its next answer, the speaker used the snapshot kept on the node",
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
        "kube-proxy has bound addresses of Services to {bound_to}, and the kernel of this node answers ARP for them on {on}, so clients \
             may reach the wrong node; set ipvs.strictARP: true in the configuration of kube-proxy, and restart its pods"
    );
    problem(Reason::StrictArpDisabled, message, since)
}

/// Names only the first Eip, because each Eip has its own condition.
fn unusable_gateway((messages, since): &(BTreeMap<EipName, String>, WallTime)) -> Option<Condition> {
    let (eip, message) = messages.first_key_value()?;
    Some(problem(Reason::GatewayUnusable, format!("Eip {eip}, {message}"), since))
}

fn lack_of_hellos(missing: &BTreeMap<InterfaceName, WallTime>) -> Option<Condition> {
    let since = missing.values().min()?;
    let interfaces: Vec<&str> = missing.keys().map(InterfaceName::as_str).collect();
    let message = format!(
        "no hello of another speaker arrives on {}, although other nodes are on this LAN; until hellos arrive, a failover takes up \
         to 3 s, plus 0.5 s for each node on the LAN; let the switch pass broadcasts to UDP port 1021",
        interfaces.join(", ")
    );
    Some(problem(Reason::MissingHellos, message, since))
}

fn unstable_hellos((nodes, since): &(BTreeSet<NodeName>, WallTime)) -> Condition {
    let named: Vec<&str> = nodes.iter().take(3).map(NodeName::as_str).collect();
    let more = if nodes.len() > named.len() { " and others" } else { "" };
    let message = format!(
        "the hellos of {}{more} have stopped three times or more in five minutes, so addresses move again and again",
        named.join(", ")
    );
    problem(Reason::UnstableHellos, message, since)
}

fn lack_of_key((cause, since): &(NoKey, WallTime)) -> Condition {
    let message = format!(
        "the key for hellos is missing, so this speaker hears no other one, and a failover in Layer 2 needs some seconds: {cause}"
    );
    problem(Reason::MissingHelloKey, message, since)
}

fn lack_of_carrier((interface, carrier, since): &(InterfaceName, Carrier, WallTime)) -> Condition {
    let state = if *carrier == Carrier::Lost { "has no carrier" } else { "has had its carrier for less than 30 s" };
    let message = format!(
        "interface {interface} with the InternalIP of this node {state}, so other nodes take the traffic for pods on other nodes; \
             check the cable and the switch port"
    );
    problem(Reason::InterfaceDown, message, since)
}

fn interfaces(report: &SpeakerReport, macs: &BTreeMap<InterfaceName, MacAddr>) -> Vec<SpeakerInterface> {
    let interfaces = report.interfaces.iter().map(|interface| {
        let alternative_names: Vec<String> = interface.alternative_names.iter().map(ToString::to_string).collect();
        SpeakerInterface {
            name: interface.name.to_string(),
            alternative_names: (!alternative_names.is_empty()).then_some(alternative_names),
            mac: macs.get(&interface.name).map(MacAddr::to_string),
            up: Some(interface.up),
            prefixes: Some(interface.prefixes.iter().map(ToString::to_string).collect()),
            hears: report.hears.get(&interface.name).map(|nodes| nodes.iter().map(ToString::to_string).collect()),
        }
    });
    interfaces.collect()
}

fn blocked_path(path: &ironlb_model::BlockedPath) -> BlockedPath {
    BlockedPath { eip: path.eip.to_string(), node: path.node.to_string(), address: path.address.to_string() }
}

fn withheld(vip: &ironlb_model::WithheldVip) -> WithheldVip {
    WithheldVip { vip: vip.vip.to_string(), reason: Some(vip.reason.clone()), message: Some(vip.message.clone()) }
}

fn conflict(ReportedConflict { vip, mac, last_heard: seen }: &ReportedConflict) -> VipConflict {
    VipConflict { vip: vip.to_string(), mac: Some(mac.to_string()), last_seen: Some(ironlb_k8s::time::api_time(*seen)) }
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
