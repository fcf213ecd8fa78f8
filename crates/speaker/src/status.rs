//! Converts the facts of a speaker to the status of its Speaker and of its SpeakerSummary.

mod conditions;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_api::{
    BlockedPath, OwnedVip, SpeakerForwarding, SpeakerHellos, SpeakerInterface, SpeakerLayer2, SpeakerStatus,
    SummaryInterface, SummarySession, SummaryStatus, UnusableGateway, VipConflict, WithheldVip, compact,
};
use ironlb_k8s::poll::hello_key::NoKey;
use ironlb_model::{
    BgpSummary, EipName, InterfaceName, LanReport, NodeName, Outage, ReportedConflict, SpeakerReport, SpeakerSummary,
    WallTime,
};
use ironlb_nftables_rules::MissingRules;
use ironlb_speaker_core::Report;
use ironlb_translate::FaultFields;

use crate::bgp::BgpFacts;
use crate::kube_proxy::LostRules;
use crate::node_checks::Warnings;
use crate::warning::Warning;

/// The report of the machine, and what only the kernel, the Secret and the BGP sessions show.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SpeakerFacts {
    pub(crate) report: Arc<Report>,
    pub(crate) warnings: Warnings,
    /// Set if this speaker never had a key, with the time of its start.
    pub(crate) missing_key: Option<(NoKey, WallTime)>,
    pub(crate) missing_rules: Warning<MissingRules>,
    pub(crate) stuck_rules: Option<WallTime>,
    pub(crate) lost_proxy_rules: LostRules,
    /// Set while pod failover avoids the pods of these nodes.
    pub(crate) avoided: Warning<BTreeMap<NodeName, Outage>>,
    /// Set while these nodes do not answer the pings of pod failover.
    pub(crate) uncovered: Warning<BTreeSet<NodeName>>,
    /// Why the SpeakerSummary cannot be written.
    pub(crate) unwritten_summary: Option<(String, WallTime)>,
    /// The error with which the state directory or one of its files has failed.
    pub(crate) unusable_state: Option<(String, WallTime)>,
    pub(crate) receives_forwarded: bool,
    pub(crate) forwards_awaited: bool,
    pub(crate) bgp: BgpFacts,
    pub(crate) incarnation: String,
    pub(crate) started: WallTime,
}

impl SpeakerFacts {
    /// The status of the Speaker.
    pub(crate) fn status(&self, version: &str, now: WallTime) -> SpeakerStatus {
        let report = &self.report.shared;
        let mut conditions = vec![self.ready_condition()];
        conditions.extend(self.conditions());
        let unusable_gateways = self.warnings.unusable_gateways.cause();
        let FaultFields { kube_proxy_answers, missing_proxy_rules, ip_forwarding_disabled } = (&report.faults).into();

        SpeakerStatus {
            version: Some(version.to_owned()),
            incarnation: Some(self.incarnation.clone()),
            ipvs: Some(report.ipvs),
            gateways: Some(report.gateways.iter().map(IpAddr::to_string).collect()),
            members_count: Some(count(self.report.members.len())),
            ready: Some(report.ready),
            expired_time: None,
            interfaces: Some(interfaces(report)),
            macs: texts(&report.macs),
            other_addresses: texts(&report.other_addresses),
            kube_proxy_answers,
            missing_proxy_rules,
            ip_forwarding_disabled,
            unusable_gateways: unusable_gateways.map(|all| all.iter().map(gateway_entry).collect()),
            key_id: report.key_id.clone(),
            layer2: Some(self.layer2_status()),
            forwarding: Some(SpeakerForwarding {
                receiving: Some(self.receives_forwarded),
                ready_for_hand_over: Some(self.forwards_awaited),
                families: Some(report.forwards.iter().map(ToString::to_string).collect()),
                blocked_paths: Some(report.blocked_paths.iter().map(blocked_path).collect()),
            }),
            bgp: Some(self.bgp.speaker(&report.bgp, ironlb_host::clock::boot_time())),
            withheld_count: Some(count(report.withheld_count)),
            withheld: Some(report.withheld.iter().map(withheld).collect()),
            conflicts: Some(report.conflicts.iter().map(conflict).collect()),
            drain: self.report.drain.map(|drain| drain.to_string()),
            observed_time: Some(ironlb_k8s::time::api_time(now)),
            conditions: Some(conditions),
        }
    }

    fn layer2_status(&self) -> SpeakerLayer2 {
        let report = &self.report.shared;
        let listed = report.owned.iter().take(SpeakerReport::MAX_LISTED);
        let more = report.owned.iter().skip(SpeakerReport::MAX_LISTED);
        SpeakerLayer2 {
            owned_count: Some(count(report.owned_count)),
            owned: Some(listed.map(|(vip, interface)| self.owned_vip(vip, interface)).collect()),
            more_owned: compact::write_owned(
                more.map(|(vip, name)| (*vip, name.as_str(), report.epochs.get(vip).copied())),
            ),
            draining: Some(draining_vips(report)),
        }
    }

    fn owned_vip(&self, vip: &IpAddr, interface: &InterfaceName) -> OwnedVip {
        let taken = self.report.shared.taken.get(vip);
        OwnedVip {
            vip: vip.to_string(),
            interface: Some(interface.to_string()),
            service: self.report.services.get(vip).map(ToString::to_string),
            epoch: self.report.shared.epochs.get(vip).copied().map(i64::from),
            since: taken.map(|taken| ironlb_k8s::time::api_time(taken.since)),
            cause: taken.and_then(|taken| taken.cause.clone()),
        }
    }
}

pub(crate) fn summary(report: &SpeakerReport, unusable: Option<&BTreeMap<EipName, String>>) -> SpeakerSummary {
    let unusable_gateways = unusable.into_iter().flat_map(BTreeMap::keys).cloned().collect();
    SpeakerSummary { unusable_gateways, ..report.into() }
}

pub(crate) fn summary_status(summary: &SpeakerSummary) -> SummaryStatus {
    let peers: BTreeSet<&String> =
        summary.bgp.routers.keys().chain(summary.bgp.established.keys()).chain(summary.bgp.kept.keys()).collect();
    let interfaces = summary.interfaces.iter().map(|interface| SummaryInterface {
        name: interface.name.to_string(),
        alternative_names: texts(&interface.alternative_names),
        up: Some(interface.up),
        prefixes: texts(&interface.prefixes),
        on_link_prefixes: texts(&interface.on_link_prefixes),
        can_reach: targets_through(&interface.name, &summary.can_reach),
        sends_hellos: summary.lans.contains(&interface.name).then_some(true),
    });
    let FaultFields { kube_proxy_answers, missing_proxy_rules, ip_forwarding_disabled } = (&summary.faults).into();
    SummaryStatus {
        ready: Some(summary.ready),
        interfaces: Some(interfaces.collect()),
        macs: texts(&summary.macs),
        other_addresses: texts(&summary.other_addresses),
        kube_proxy_answers,
        missing_proxy_rules,
        ip_forwarding_disabled,
        unusable_gateways: texts(&summary.unusable_gateways),
        key_id: summary.key_id.clone(),
        recently_owned: texts(&summary.recently_owned),
        failed_probes: texts(&summary.failed_probes),
        answered_by_other_node: texts(&summary.answered_by_other_node),
        forwards: texts(&summary.forwards),
        blocked_paths: Some(summary.blocked_paths.iter().map(blocked_path).collect()),
        booting: summary.bgp.booting.then_some(true),
        sessions: Some(peers.into_iter().map(|peer| session_summary(&summary.bgp, peer)).collect()),
    }
}

fn session_summary(bgp: &BgpSummary, peer: &str) -> SummarySession {
    let router = bgp.routers.get(peer);
    SummarySession {
        peer: peer.to_owned(),
        families: bgp.established.get(peer).map(|families| texts(families).unwrap_or_default()),
        kept_families: bgp.kept.get(peer).and_then(texts),
        peer_as: router.map(|router| router.asn.get().into()),
        peer_router_id: router.map(|router| router.id.to_string()),
    }
}

/// `None` for an empty list.
fn texts(values: impl IntoIterator<Item = impl ToString>) -> Option<Vec<String>> {
    let texts: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    (!texts.is_empty()).then_some(texts)
}

fn draining_vips(report: &SpeakerReport) -> Vec<String> {
    let given_away = report.recently_owned.iter().filter(|vip| !report.owned.contains_key(vip));
    given_away.take(SpeakerReport::MAX_LISTED).map(ToString::to_string).collect()
}

fn gateway_entry((eip, message): (&EipName, &String)) -> UnusableGateway {
    UnusableGateway { eip: eip.to_string(), message: message.clone() }
}

fn hellos(lan: &LanReport) -> SpeakerHellos {
    SpeakerHellos {
        heard_count: Some(count(lan.heard_count)),
        missing_count: Some(count(lan.missing_count)),
        missing: Some(lan.missing.iter().map(NodeName::to_string).collect()),
        unexpected: Some(lan.unexpected.iter().map(NodeName::to_string).collect()),
    }
}

fn targets_through(interface: &InterfaceName, routes: &BTreeMap<IpAddr, InterfaceName>) -> Option<Vec<String>> {
    texts(routes.iter().filter(|(_, through)| *through == interface).map(|(target, _)| target))
}

fn interfaces(report: &SpeakerReport) -> Vec<SpeakerInterface> {
    let interfaces = report.interfaces.iter().map(|interface| SpeakerInterface {
        name: interface.name.to_string(),
        alternative_names: texts(&interface.alternative_names),
        up: Some(interface.up),
        prefixes: Some(interface.prefixes.iter().map(ToString::to_string).collect()),
        on_link_prefixes: texts(&interface.on_link_prefixes),
        can_reach: targets_through(&interface.name, &report.can_reach),
        hellos: report.lans.get(&interface.name).map(hellos),
    });
    interfaces.collect()
}

fn blocked_path(path: &ironlb_model::BlockedPath) -> BlockedPath {
    BlockedPath { eip: path.eip.to_string(), node: path.node.to_string(), address: path.address.to_string() }
}

fn withheld(vip: &ironlb_model::WithheldVip) -> WithheldVip {
    WithheldVip {
        vip: vip.vip.to_string(),
        service: vip.service.as_ref().map(ToString::to_string),
        reason: Some(vip.reason.clone()),
        message: Some(vip.message.clone()),
        answering_node: vip.answering_node.as_ref().map(ToString::to_string),
    }
}

fn conflict(ReportedConflict { vip, mac, last_heard: seen }: &ReportedConflict) -> VipConflict {
    VipConflict { vip: vip.to_string(), mac: Some(mac.to_string()), last_seen: Some(ironlb_k8s::time::api_time(*seen)) }
}

fn count(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use ironlb_k8s::watch::kind::{Kind, Summaries};
    use ironlb_model::{Asn, BgpReport, IpFamily, NodeFault, NodeFaults, Reason, ReportedInterface, RouterIdentity};

    use super::*;

    #[test]
    fn summary_has_all_that_other_speakers_read() {
        let [owned, drained] = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
        let mac = ironlb_model::MacAddr([2; 6]);
        let router = RouterIdentity { asn: Asn::new(65001).unwrap(), id: [192, 0, 2, 254].into() };
        let reasons =
            [Reason::NoArpReply, Reason::WrongResponder, Reason::NoEndpoints].map(|reason| reason.name().to_owned());
        let prefixes = vec!["192.0.2.9/24".parse().unwrap()];
        let mut faults = NodeFaults::with_kube_proxy(Some(true));
        faults.extend([NodeFault::MissingProxyRules(IpFamily::V6), NodeFault::IpForwardingDisabled(IpFamily::V4)]);
        // Without `..`, so that a new field gets a value here.
        let report = SpeakerReport {
            node: NodeName::default(),
            ready: true,
            macs: vec![mac, ironlb_model::MacAddr([4; 6])],
            interfaces: vec![ReportedInterface {
                name: "eth0".into(),
                alternative_names: vec!["ens1".into()],
                up: true,
                prefixes,
                on_link_prefixes: vec!["fd00::9/64".parse().unwrap()],
            }],
            other_addresses: vec![drained],
            ipvs: true,
            gateways: [drained].into(),
            faults,
            unusable_gateways: [("pool".into(), "why".to_owned())].into(),
            owned: [(owned, "eth0".into())].into(),
            owned_count: 1,
            recently_owned: [owned, drained].into(),
            forwards: [IpFamily::V4].into(),
            blocked_paths: [ironlb_model::BlockedPath { eip: "pool".into(), node: "n2".into(), address: drained }]
                .into(),
            taken: [(owned, Default::default())].into(),
            epochs: [(owned, 7)].into(),
            can_reach: [([203, 0, 113, 1].into(), "eth0".into())].into(),
            lans: [("eth0".into(), LanReport::new(&["n2".into()].into(), &["n3".into()].into()))].into(),
            key_id: Some("key".to_owned()),
            bgp: BgpReport {
                established: [("up".to_owned(), [IpFamily::V6].into())].into(),
                kept: [("restarts".to_owned(), [IpFamily::V4].into())].into(),
                routers: [("up".to_owned(), router), ("down".to_owned(), router)].into(),
                booting: true,
                advertised: [owned].into(),
                ..BgpReport::default()
            },
            withheld: reasons
                .map(|reason| ironlb_model::WithheldVip {
                    vip: drained,
                    service: None,
                    answering_node: (reason == Reason::WrongResponder).then(|| "n3".into()),
                    reason,
                    message: "why".to_owned(),
                })
                .into(),
            withheld_count: 3,
            conflicts: vec![ReportedConflict { vip: owned, mac, last_heard: WallTime(1) }],
        };

        let status = Some(summary_status(&summary(&report, Some(&report.unusable_gateways))));
        let read = Summaries::read(ironlb_api::SpeakerSummary { status, ..Default::default() });
        assert_eq!(read.value, Some(SpeakerSummary::from(&report)));
    }
}
