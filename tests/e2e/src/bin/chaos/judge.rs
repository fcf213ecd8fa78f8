//! Compares what clients saw in a round with the limits of its faults, and with the conditions. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use crate::plan::{self, Action, Fault, Limit, Nic, Scope};

/// Failures with less time between them are one outage. With one dead next hop of three, 30 connections in a row work
/// once in 200 000 times.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// A fault is recorded when its command has ended, and connections that began earlier fail too.
const FAULT_LEAD_TIME: Duration = Duration::from_secs(5);
/// The number of failures outside all limits that break the promise. Fewer fail when routes move, or on a busy machine.
const TOO_MANY: usize = 10;

/// What the API server showed for a Service at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(crate) at: Duration,
    /// The status, reason and message of `Announced`. None if the Service is missing, or no controller can write.
    pub(crate) condition: Option<String>,
}

/// The measurements for one Service. Times count from the start of the round, and are sorted.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// The start times of connections.
    pub(crate) served: Vec<Duration>,
    pub(crate) failed: Vec<Duration>,
    pub(crate) shown: Vec<Shown>,
}

/// A time in which clients may fail.
#[derive(Debug)]
struct Allowance {
    time: Range<Duration>,
    /// The index of the fault.
    fault: usize,
    /// The cause, if it is not the time that the table gives.
    cause: Option<&'static str>,
    /// True if `Announced` may be wrong.
    is_unseen: bool,
}

/// The result for one Service.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// Each outage, with the index of the fault that caused it.
    pub(crate) outages: Vec<(usize, String)>,
    /// The broken promises.
    pub(crate) broken: Vec<String>,
}

/// Judges Service number `service`. `is_graceful` is true if the router has graceful restart.
pub(crate) fn judge(faults: &[Fault], service: usize, is_graceful: bool, seen: &Seen) -> Verdict {
    let allowances = allowances(faults, service, is_graceful);
    let allowing = |at: Duration| allowances.iter().filter(move |allowance| allowance.time.contains(&at));
    let mut verdict = Verdict::default();
    for failures in seen.failed.chunk_by(|one, next| *next - *one < QUIET_PERIOD) {
        let (first, last) = (failures[0], failures[failures.len() - 1]);
        let length = (last - first).as_secs_f32() + crate::site::INTERVAL.as_secs_f32();
        let all = failures.len() + count(&seen.served, first..last);
        let text = format!("{length:.1} s from {:.0} s ({} of {all} failed)", first.as_secs_f32(), failures.len());
        let late = failures.iter().filter(|at| allowing(**at).next().is_none()).count();
        let is_upgraded = faults.iter().any(|fault| fault.kind.action.restarts_speaker() && fault.from <= first);
        // With two of four pods cut off, all four SYNs of a client fail once in 16 times. Without another choice, half
        // would fail.
        let is_chance = cut_off_pods(faults, service, last) > 1 && failures.len() * 4 < all;
        if late >= TOO_MANY && !is_chance && !(is_bgp(service) && is_upgraded && last - first < plan::NEW_SESSION) {
            verdict.broken.push(format!("outage of {text}; {late} failed outside the limits"));
        }
        // Of overlapping faults, the cause is the last one to begin or end among those that can cause an outage.
        let blame = |index: &usize| {
            let Fault { kind, from, to, .. } = faults[*index];
            let is_allowed = allowing(first).any(|allowance| allowance.fault == *index);
            let change = [to, from].into_iter().find(|change| *change < first + Duration::from_secs(1));
            (is_allowed, change.is_some() && kind.limits[service] > plan::NOTHING, change)
        };
        let beyond_table = failures.iter().filter(|at| allowing(**at).all(|allowance| allowance.cause.is_some()));
        let causes: BTreeSet<&str> =
            beyond_table.filter_map(|at| allowing(*at).min_by_key(|one| one.is_unseen)?.cause).collect();
        let causes: String = causes.iter().map(|cause| format!(" [{cause}]")).collect();
        verdict.outages.push(((0..faults.len()).max_by_key(blame).unwrap_or(0), text + &causes));
    }
    // While only a share of the connections fails, both statuses are right.
    let wrong = |shown: &Shown| {
        let recent = shown.at.saturating_sub(QUIET_PERIOD)..shown.at;
        let is_true = shown.condition.as_ref()?.starts_with("True");
        let (with, against) = if is_true { (&seen.served, &seen.failed) } else { (&seen.failed, &seen.served) };
        let is_wrong = count(with, recent.clone()) == 0 && count(against, recent) > 0;
        (is_wrong && !allowing(shown.at).any(|allowance| allowance.is_unseen)).then_some(is_true)
    };
    for run in seen.shown.chunk_by(|one, next| wrong(one) == wrong(next)) {
        let (first, last) = (&run[0], &run[run.len() - 1]);
        if let Some(is_true) = wrong(first).filter(|_| last.at - first.at > plan::CONDITION) {
            verdict.broken.push(format!(
                "from {:.0?} to {:.0?} {} client was served, and Announced was {}",
                first.at,
                last.at,
                if is_true { "no" } else { "every" },
                last.condition.as_deref().unwrap_or_default()
            ));
        }
    }
    verdict
}

/// The number of faults so far that leave kube-proxy with an unreachable pod of this Service. Clients may then need to
/// repeat a SYN.
fn cut_off_pods(faults: &[Fault], service: usize, at: Duration) -> usize {
    let is_cluster = may_be_cluster(faults, service);
    faults
        .iter()
        .filter(|fault| is_cluster && fault.kind.action.cuts_pods() && fault.from < at + FAULT_LEAD_TIME)
        .count()
}

/// True if kube-proxy may choose an unreachable pod at this time, and pod failover cannot prevent that.
///
/// Speakers see each power cut. They see no fault of the cluster link, because a node gets no pings while its hellos arrive
/// on the LAN of the clients.
pub(crate) fn may_get_dead_pod(faults: &[Fault], service: usize, at: Duration) -> bool {
    let seconds = Duration::from_secs;
    let is_during =
        |fault: &Fault, after| (fault.from.saturating_sub(FAULT_LEAD_TIME)..fault.to + seconds(after)).contains(&at);
    let is_disturbed =
        faults.iter().any(|fault| fault.kind.action.disturbs_pod_failover() && is_during(fault, plan::AFTER_END));
    let is_unprotected = |fault: &Fault| {
        let keeps_pings = |other: &Fault| other.kind.scope == Scope::Worker || other.kind.action.keeps_pings();
        let lacks_replies = fault.kind.scope == Scope::Worker && !faults.iter().all(keeps_pings);
        if fault.kind.action != Action::Power || is_disturbed || lacks_replies {
            return is_during(fault, plan::AFTER_END);
        }
        // Without the API server, a node starts no pod, and it is avoided only for a while.
        let is_without_api = |cut: &Fault| {
            cut.kind.action.cuts_api() && cut.from < fault.to + FAULT_LEAD_TIME && is_during(cut, plan::KUBE_PROXY)
        };
        let avoided_for = if is_covered_boot(faults, fault) { seconds(plan::AVOIDED) } else { Duration::ZERO };
        let may_lack_pods = is_during(fault, plan::AFTER_END) || faults.iter().any(is_without_api);
        may_lack_pods && at + FAULT_LEAD_TIME >= fault.to + avoided_for
    };
    may_be_cluster(faults, service) && faults.iter().any(|fault| fault.kind.action.cuts_pods() && is_unprotected(fault))
}

/// True if speakers must avoid the pods of the node after this fault. They have then seen an outage of 10 s.
fn is_covered_boot(faults: &[Fault], fault: &Fault) -> bool {
    let restarts_count = |other: &Fault| {
        let action = other.kind.action;
        // An upgrade reaches a node at any later time, and a new speaker has not seen the outage.
        action.restarts_speaker() || (action.disturbs_pod_failover() && other.to + plan::LONG_CUT > fault.to)
    };
    fault.kind.action == Action::Power && fault.to - fault.from >= plan::LONG_CUT && !faults.iter().any(restarts_count)
}

fn may_be_cluster(faults: &[Fault], service: usize) -> bool {
    let is_swapped = faults.iter().any(|fault| fault.kind.action == Action::SwapPolicies);
    is_swapped || plan::SERVICES[service].ends_with("cluster")
}

fn is_bgp(service: usize) -> bool {
    plan::SERVICES[service].starts_with("bgp")
}

fn count(sorted: &[Duration], time: Range<Duration>) -> usize {
    sorted.partition_point(|at| *at < time.end).saturating_sub(sorted.partition_point(|at| *at < time.start))
}

fn allowances(faults: &[Fault], service: usize, is_graceful: bool) -> Vec<Allowance> {
    let any = |is: &dyn Fn(Action) -> bool| faults.iter().any(|fault| is(fault.kind.action));
    let seconds = Duration::from_secs;
    let mut all = Vec::new();
    for (index, fault) in faults.iter().enumerate() {
        let mut allow = |from: Duration, to, cause, is_unseen| {
            all.push(Allowance { time: from.saturating_sub(FAULT_LEAD_TIME)..to, fault: index, cause, is_unseen });
        };
        let mut limit = fault.kind.limits[service];
        if any(&|action| action == Action::SwapPolicies) {
            // The other Service of the same protocol.
            limit = limit.max(fault.kind.limits[service ^ 1]);
        }
        if fault.kind.action.cuts_api() {
            let cut = fault.from.saturating_sub(FAULT_LEAD_TIME)..fault.to;
            let is_missed = |other: &Fault| {
                other.kind.action.changes_objects() && (cut.contains(&other.from) || cut.contains(&other.to))
            };
            // A node that sees its lost carrier gives way, whatever its objects are.
            if faults.iter().any(is_missed) && fault.kind.action != Action::Unplug(Nic::Cluster) {
                limit = limit.max(plan::OLD_OBJECTS[service]);
            }
            if any(&|action| action.changes_objects() || action == Action::Power) {
                allow(fault.to, fault.to + seconds(plan::KUBE_PROXY), Some("kube-proxy may have old rules"), true);
            }
        }
        // An owner gives way only to a speaker that has the API server.
        if limit == plan::NO_API && faults.iter().any(|all| all.kind.scope == Scope::All && all.kind.action.cuts_api())
        {
            limit = Limit::Unseen;
        }
        // A node needs two others to find that its link is lossy.
        if fault.kind.action == Action::LoseFrames && any(&Action::stops_hellos) {
            limit = Limit::Unseen;
        }
        let after_end = fault.to + seconds(plan::AFTER_END);
        match limit {
            Limit::NoNode => allow(fault.from, after_end, Some("no node can serve"), false),
            Limit::Unseen => allow(fault.from, after_end, Some("no speaker can see it"), true),
            Limit::Seconds(limit) => {
                // Another fault can disturb the failover, so the time begins again at each change.
                let changes = faults.iter().flat_map(|other| [other.from, other.to]);
                for change in changes.filter(|change| (fault.from..fault.to).contains(change)) {
                    allow(change, change + seconds(limit), None, false);
                }
                if !(is_covered_boot(faults, fault) && plan::SERVICES[service] == "layer2-cluster") {
                    allow(fault.to, after_end.min(fault.to + seconds(limit)), None, false);
                }
                if is_bgp(service)
                    && is_graceful
                    && !fault.kind.action.restarts_speaker()
                    && any(&Action::restarts_speaker)
                {
                    let to = fault.from + seconds(limit + plan::RESTART_TIME);
                    allow(fault.from, to, Some("the router may keep old routes"), false);
                }
            }
        }
    }
    all
}

/// True if a connection hangs because its pod is gone: the nodes send it only to addresses that no pod has.
///
/// Without a conntrack entry, or with one without NAT, ironlb must reset the connection.
pub(crate) fn is_pod_gone(conntrack_targets: &[IpAddr], vip: IpAddr, pods: &[IpAddr]) -> bool {
    !conntrack_targets.is_empty() && conntrack_targets.iter().all(|target| *target != vip && !pods.contains(target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_without_a_pod_explains_a_hanging_connection() {
        struct Row<'a> {
            targets: &'a [IpAddr],
            is_gone: bool,
        }

        let [vip, pod, gone] = [[172, 22, 0, 1], [10, 244, 1, 3], [10, 244, 1, 2]].map(IpAddr::from);
        let rows = [
            Row { targets: &[gone], is_gone: true },
            Row { targets: &[], is_gone: false },
            Row { targets: &[pod], is_gone: false },
            Row { targets: &[vip], is_gone: false },
            Row { targets: &[gone, vip], is_gone: false },
        ];
        for Row { targets, is_gone: expected } in rows {
            assert_eq!(is_pod_gone(targets, vip, &[pod]), expected, "{targets:?}");
        }
    }

    #[test]
    fn a_lost_query_is_excused_only_if_pod_failover_cannot_help() {
        struct Row {
            names: &'static [&'static str],
            service: usize,
            second: u64,
            is_excused: bool,
        }

        let rows = [
            Row { names: &["power-cut"], service: 0, second: 50, is_excused: false },
            Row { names: &["power-cut", "api-down"], service: 2, second: 50, is_excused: false },
            Row { names: &["power-cut"], service: 0, second: 115, is_excused: false },
            Row { names: &["power-cut", "speaker-kill"], service: 0, second: 115, is_excused: true },
            Row { names: &["power-cut", "api-blocked-all"], service: 0, second: 50, is_excused: false },
            Row { names: &["power-cut", "api-down"], service: 0, second: 150, is_excused: false },
            Row { names: &["power-cut", "api-down"], service: 0, second: 175, is_excused: true },
            Row { names: &["power-cut", "speaker-stall"], service: 0, second: 50, is_excused: true },
            Row { names: &["worker-power-cut", "api-down"], service: 2, second: 50, is_excused: false },
            Row { names: &["worker-power-cut", "upgrade"], service: 2, second: 50, is_excused: true },
            Row { names: &["cluster-cable"], service: 0, second: 50, is_excused: true },
            Row { names: &["cluster-cable"], service: 1, second: 50, is_excused: false },
            Row { names: &["cluster-cable"], service: 0, second: 150, is_excused: false },
        ];

        for Row { names, service, second, is_excused: expected } in rows {
            assert_eq!(
                may_get_dead_pod(&faults(names), service, Duration::from_secs(second)),
                expected,
                "{names:?} {second}"
            );
        }
    }

    /// Faults that last from 10 s to 110 s.
    fn faults(names: &[&str]) -> Vec<Fault> {
        let (from, to) = (Duration::from_secs(10), Duration::from_secs(110));
        let kinds = plan::KINDS.iter().filter(|kind| names.contains(&kind.name));
        kinds.map(|kind| Fault { kind, node: 0, from, to }).collect()
    }

    /// The number of broken promises for the first Service.
    fn broken(names: &[&str], outage: Range<u64>, condition: Option<&str>) -> usize {
        let at = Duration::from_secs;
        let connections = (0..2000).map(|tenth| Duration::from_millis(tenth * 100));
        let (failed, served) = connections.partition(|start| outage.contains(&start.as_secs()));
        let shown = (0..200).map(|second| Shown { at: at(second), condition: condition.map(str::to_owned) }).collect();
        judge(&faults(names), 0, false, &Seen { served, failed, shown }).broken.len()
    }

    #[test]
    fn long_outages_and_wrong_conditions_break_the_promise() {
        struct Row {
            names: &'static [&'static str],
            outage: Range<u64>,
            condition: Option<&'static str>,
            broken: usize,
        }

        let rows = [
            Row { names: &["cluster-cable"], outage: 10..12, condition: Some("True"), broken: 0 },
            Row { names: &["cluster-cable"], outage: 10..40, condition: Some("True"), broken: 1 },
            Row { names: &["cluster-cable"], outage: 10..110, condition: Some("True"), broken: 2 },
            Row { names: &["cluster-cable"], outage: 10..110, condition: None, broken: 1 },
            Row { names: &["cluster-cable"], outage: 150..155, condition: Some("True"), broken: 1 },
            Row { names: &["power-cut"], outage: 110..120, condition: None, broken: 1 },
            Row { names: &["cordon"], outage: 0..0, condition: Some("False"), broken: 1 },
            Row { names: &["all-client-cables"], outage: 10..115, condition: Some("True"), broken: 1 },
            Row { names: &["all-client-cables"], outage: 10..115, condition: None, broken: 0 },
            Row { names: &["client-nic-lossy"], outage: 10..45, condition: Some("True"), broken: 0 },
            Row { names: &["client-nic-lossy"], outage: 10..110, condition: None, broken: 1 },
            Row { names: &["client-nic-lossy", "power-cut"], outage: 10..110, condition: None, broken: 0 },
            Row { names: &["cluster-nic-mute"], outage: 10..60, condition: Some("True"), broken: 0 },
            Row { names: &["cluster-nic-mute"], outage: 10..110, condition: None, broken: 1 },
            Row { names: &["cluster-nic-mute", "api-down"], outage: 10..110, condition: Some("True"), broken: 0 },
        ];

        for Row { names, outage, condition, broken: expected } in rows {
            assert_eq!(broken(names, outage.clone(), condition), expected, "{names:?} {outage:?} {condition:?}");
        }
    }
}
