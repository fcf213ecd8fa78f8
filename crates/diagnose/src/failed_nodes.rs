//! Nodes that seem to be down, and the Services that have all their pods there.
//!
//! Kubernetes needs most of a minute to mark a dead node, and then still shows its pods as `Running`.

use std::collections::BTreeSet;

use ironlb_model::{NodeName, ServiceId, Snapshot, SpeakerReport, is_same_lan};

use crate::text::named;

/// The number of nodes that miss a ready speaker, if they are the majority on its LANs.
///
/// The report of a dead node stays ready until it expires. A majority is enough, because the last report of a second
/// dead node still hears the first.
#[must_use]
pub fn unheard_by(snapshot: &Snapshot, report: &SpeakerReport) -> Option<usize> {
    let node = &report.node;
    let others = || snapshot.speakers.values().filter(|other| other.ready && other.node != *node);
    let hears = |other: &SpeakerReport| {
        other.lans.iter().any(|(on, lan)| {
            let is_shared = report.lans.keys().any(|own| is_same_lan(report.prefixes_of(own), other.prefixes_of(on)));
            let may_be_beside = is_shared || lan.may_hear_unexpected(node);
            (may_be_beside && !lan.may_miss(node)) || lan.unexpected.contains(node)
        })
    };
    let missing = others().filter(|other| other.lans.values().any(|lan| lan.missing.contains(node)) && !hears(other));
    let missing = missing.count();

    let is_unheard = report.ready && missing > 0 && missing > others().filter(|other| hears(other)).count();
    is_unheard.then_some(missing)
}

/// True if other speakers get hellos from this node, although they expect none.
pub(crate) fn is_heard(snapshot: &Snapshot, node: &NodeName) -> bool {
    let current = snapshot.speakers.values().filter(|report| report.ready);
    current.flat_map(|report| report.lans.values()).any(|lan| lan.unexpected.contains(node))
}

/// Names the nodes of a Service's pods with their states, if all of them seem to be down.
pub(crate) fn pods_on_failed_nodes(snapshot: &Snapshot, service: &ServiceId) -> Option<String> {
    name_nodes_of_pods(snapshot, service, |node| failure_of(snapshot, node))
}

/// As [`pods_on_failed_nodes`], for a Service whose pods answer no connection.
pub(crate) fn unreachable_pods_on_failed_nodes(snapshot: &Snapshot, service: &ServiceId) -> Option<String> {
    name_nodes_of_pods(snapshot, service, |node| failure_of_unreachable(snapshot, node))
}

fn name_nodes_of_pods(
    snapshot: &Snapshot,
    service: &ServiceId,
    failure: impl Fn(&NodeName) -> Option<&'static str>,
) -> Option<String> {
    let endpoints = snapshot.endpoints.get(service)?.all();
    // An endpoint without a node is outside the cluster.
    let nodes: BTreeSet<&NodeName> = endpoints.iter().map(|endpoint| endpoint.node.as_ref()).collect::<Option<_>>()?;

    let mut states = Vec::new();
    for node in nodes {
        states.push(format!("node {node} ({})", failure(node)?));
    }
    (!states.is_empty()).then(|| format!("all its pods are on {}", named(states.iter())))
}

/// Why a node seems to be down. A state that all speakers have says nothing about one node.
///
/// An expired report is no such sign. A dead node is NotReady soon after the expiry, but a node that has only lost
/// its speaker stays Ready.
pub(crate) fn failure_of(snapshot: &Snapshot, node: &NodeName) -> Option<&'static str> {
    if !snapshot.nodes.get(node)?.ready {
        return Some("NotReady");
    }

    let report = snapshot.speakers.get(node)?;
    let current = snapshot.speakers.values().filter(|other| other.ready);
    let hellos_work = current.flat_map(|other| other.lans.values()).any(|lan| lan.heard_count > 0);
    (hellos_work && unheard_by(snapshot, report).is_some()).then_some("still Ready, but other nodes do not hear it")
}

/// As [`failure_of`], for a node that answers no connection. Then a silent speaker is a second sign.
pub(crate) fn failure_of_unreachable(snapshot: &Snapshot, node: &NodeName) -> Option<&'static str> {
    let is_silent = snapshot.speakers.get(node).is_some_and(|report| !report.ready)
        && snapshot.speakers.values().any(|other| other.ready)
        && !is_heard(snapshot, node);
    failure_of(snapshot, node).or(is_silent.then_some("still Ready, but its speaker no longer reports"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ironlb_model::{LanReport, Reason, Severity};

    use super::*;
    use crate::testing::*;
    use crate::{Installation, explain, findings};

    const LAN: &[(&str, &[&str])] = &[("eth0", &["192.0.2.0/24"])];

    fn web() -> ServiceId {
        ServiceId::new("n", "web")
    }

    /// Two nodes that hear each other, and a Service with pods on these nodes.
    fn site_with_pods(nodes: &[&str]) -> Snapshot {
        let mut site = snapshot(&[eip("a", "10.0.0.1")], &[service("n/web").holds(&["10.0.0.1"])]);
        add_node(&mut site, "n1", "192.0.2.1", LAN);
        add_node(&mut site, "n2", "192.0.2.2", LAN);
        for node in ["n1", "n2"] {
            report_of(&mut site, node).lans.insert("eth0".into(), LanReport { heard_count: 1, ..LanReport::default() });
        }
        put_pods(&mut site, &web(), nodes);
        site
    }

    fn report_of<'a>(site: &'a mut Snapshot, node: &str) -> &'a mut SpeakerReport {
        Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap())
    }

    fn lose_hellos(site: &mut Snapshot, from: &str, to: &str) {
        report_of(site, to).lans.insert("eth0".into(), LanReport::new(&[].into(), &[from.into()].into()));
    }

    #[test]
    fn dead_node_of_the_only_pod_is_named_in_each_phase() {
        let mut site = site_with_pods(&["n2"]);
        let message = |site: &Snapshot| pods_on_failed_nodes(site, &web()).unwrap_or_default();
        assert_eq!(message(&site), "");

        lose_hellos(&mut site, "n2", "n1");
        assert_eq!(message(&site), "all its pods are on node n2 (still Ready, but other nodes do not hear it)");

        report_of(&mut site, "n2").ready = false;
        set_not_ready(&mut site, "n2");
        assert_eq!(message(&site), "all its pods are on node n2 (NotReady)");
    }

    #[test]
    fn ready_node_that_has_lost_its_speaker_seems_down_only_if_its_pods_do_not_answer() {
        let mut site = site_with_pods(&["n2"]);

        report_of(&mut site, "n2").ready = false;

        assert_eq!(pods_on_failed_nodes(&site, &web()), None);
        assert_eq!(
            unreachable_pods_on_failed_nodes(&site, &web()).unwrap(),
            "all its pods are on node n2 (still Ready, but its speaker no longer reports)"
        );
    }

    /// Without a subnet, a report lists each node that it hears, but only the first eight.
    #[test]
    fn one_witness_on_a_large_lan_without_a_subnet_shows_no_failure() {
        let mut site = site_with_pods(&["n2"]);
        add_node(&mut site, "n3", "192.0.2.3", LAN);
        let heard = ["a", "b", "c", "d", "e", "f", "g", "h", "n2"].map(NodeName::from).into();
        report_of(&mut site, "n3").lans = [("eth1".into(), LanReport::new(&heard, &[].into()))].into();

        report_of(&mut site, "n1").lans = [("eth1".into(), LanReport::new(&[].into(), &["n2".into()].into()))].into();

        assert_eq!(pods_on_failed_nodes(&site, &web()), None);
    }

    #[test]
    fn service_with_another_pod_or_without_pods_is_not_named() {
        for nodes in [&["n1", "n2"][..], &[]] {
            let mut site = site_with_pods(nodes);

            set_not_ready(&mut site, "n2");

            assert_eq!(pods_on_failed_nodes(&site, &web()), None, "{nodes:?}");
        }
    }

    #[test]
    fn problem_of_all_speakers_is_no_failure_of_a_node() {
        let mut site = site_with_pods(&["n2"]);

        lose_hellos(&mut site, "n2", "n1");
        lose_hellos(&mut site, "n1", "n2");
        assert_eq!(pods_on_failed_nodes(&site, &web()), None, "the LAN blocks all hellos");

        report_of(&mut site, "n1").ready = false;
        report_of(&mut site, "n2").ready = false;
        assert_eq!(unreachable_pods_on_failed_nodes(&site, &web()), None, "no speaker runs");
    }

    #[test]
    fn doctor_and_explain_name_the_node() {
        let mut site = site_with_pods(&["n2"]);
        set_not_ready(&mut site, "n2");

        let found = findings(&site, &Installation::default());

        let finding = found.into_iter().find(|one| one.reason == Reason::PodsOnFailedNodes).unwrap();
        assert_eq!(finding.severity, Severity::Error);
        assert_eq!(explain(&site, &web()).unwrap().pods_on_failed_nodes, Some(finding.message));
    }
}
