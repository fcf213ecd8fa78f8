//! The state of the cluster in numbers, for the metrics of the leader.
//!
//! The numbers come from the functions that make the conditions, not from the conditions on the objects. So they are
//! also true while the API server refuses a write.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_ipam::{Overlay, Plan, ServiceVerdict, Verdict, Vip};
use ironlb_model::{
    ConditionStatus, EipName, Issue, NamespaceName, NodeName, ObjectRef, Reason, Service, ServiceId, Snapshot, WallTime,
};
use smol_str::SmolStr;

use crate::announcers::Announcers;
use crate::bgp::duplicate_router_id;
use crate::eip::{Capacity, EipProjection, project_eips};
use crate::service::current_conditions;

/// The state of the whole cluster as counts and lists. [`overview()`] computes it from one snapshot and its plan, for
/// the controller's metrics and the check after a migration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Overview {
    pub eips: Vec<EipState>,
    /// The number of Services that have an address, by namespace and by the reason of their condition
    /// `AddressAssigned`.
    pub assigned: BTreeMap<(NamespaceName, Reason), usize>,
    /// The number of Services that wait for an address, by namespace and reason.
    pub waiting: BTreeMap<(NamespaceName, Reason), usize>,
    /// The addresses in the statuses of Services, in order. An address has an entry for each Service that shares it.
    pub addresses: Vec<AddressState>,
    /// The number of objects with an issue, or that contradict another object, by kind and reason.
    pub problems: BTreeMap<(&'static str, Reason), usize>,
    /// An entry for each Node.
    pub speakers: Vec<(NodeName, SpeakerState)>,
}

/// How much of one Eip is in use, in an [`Overview`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EipState {
    pub name: EipName,
    pub capacities: Vec<Capacity>,
    /// The number of Services with an address of the Eip.
    pub services: usize,
    /// The number of addresses that a host outside the cluster uses.
    pub conflicts: usize,
}

/// Whether one address of one Service is announced, in an [`Overview`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressState {
    pub address: IpAddr,
    pub service: ServiceId,
    /// `None` if no Eip has the address.
    pub eip: Option<EipName>,
    /// The status and the reason of the condition `Announced`, for this address alone.
    pub announced: (ConditionStatus, SmolStr),
    /// The node that answers in Layer 2, and since when if the node knows it.
    pub owner: Option<(NodeName, Option<WallTime>)>,
}

/// Whether a Node has a working speaker, judged by its report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpeakerState {
    Ready,
    /// The speaker starts, or its report has expired.
    NotReady,
    /// No speaker has reported. The DaemonSet may not select the node.
    Absent,
}

impl SpeakerState {
    /// The name in metric labels.
    #[must_use]
    pub fn category(self) -> &'static str {
        match self {
            Self::Ready => Reason::Ready.name(),
            Self::NotReady => "NotReady",
            Self::Absent => "Absent",
        }
    }
}

impl Overview {
    /// Each address once.
    pub fn distinct_addresses(&self) -> impl Iterator<Item = &AddressState> {
        self.addresses.chunk_by(|one, other| one.address == other.address).filter_map(<[_]>::first)
    }

    /// Each unannounced address, once for each namespace and reason. A shared address can serve only some of its
    /// Services, so the first one does not stand for the others. A hidden address is left out, because it is no problem.
    pub fn unannounced_addresses(&self) -> impl Iterator<Item = &AddressState> {
        let mut seen = BTreeSet::new();
        self.addresses.iter().filter(move |&state| {
            let (status, reason) = &state.announced;
            let is_problem = *status == ConditionStatus::False && *reason != Reason::AddressHidden;
            is_problem && seen.insert((state.address, &state.service.namespace, reason))
        })
    }

    fn count_service(&mut self, service: &Service, verdict: &Verdict, announcers: &Announcers<'_>) {
        let are_all_written = verdict.vips.iter().all(|vip| is_written(vip, service));
        // The messages take time, and only a Service with an unwritten address needs more than its verdict.
        let reason = if are_all_written {
            verdict.reason()
        } else {
            let (assigned, ..) = current_conditions(service, verdict, announcers);
            Reason::named(&assigned.reason)
        };

        let is_assigned = are_all_written && verdict.is_assigned(service);
        let counts = if is_assigned { &mut self.assigned } else { &mut self.waiting };
        *counts.entry((service.id.namespace.clone(), reason)).or_default() += 1;
    }
}

/// Counts the states of all objects for this plan. `unreadable` are the issues of objects that the snapshot does not
/// have.
#[must_use]
pub fn overview(snapshot: &Snapshot, plan: &Plan, overlay: &Overlay, unreadable: &[Issue]) -> Overview {
    let mut all = Overview::default();
    let announcers = Announcers::new(snapshot);
    for ServiceVerdict { service, verdict } in &plan.services {
        if verdict.ours.is_err() {
            continue;
        }
        all.count_service(service, verdict, &announcers);
        for vip in verdict.vips.iter().filter(|vip| is_written(vip, service)) {
            all.addresses.push(address_state(vip, service, &announcers));
        }
    }

    let eips = project_eips(snapshot, overlay);
    all.problems = count_problems(snapshot, &eips, unreadable);
    all.eips = eip_states(eips, &all.addresses);
    all.addresses.sort_by_key(|state| state.address);
    for node in snapshot.nodes.values() {
        all.speakers.push((node.name.clone(), speaker_state(snapshot, &node.name)));
    }
    all
}

/// True if the status of the Service has this address.
fn is_written(vip: &Vip, service: &Service) -> bool {
    service.addresses().any(|held| held == vip.address)
}

fn address_state(vip: &Vip, service: &Service, announcers: &Announcers<'_>) -> AddressState {
    let finding = announcers.finding_for(vip, &service.id);
    AddressState {
        address: vip.address,
        service: service.id.clone(),
        eip: vip.eip.clone(),
        announced: (finding.status, finding.reason.into()),
        owner: owner(vip.address, announcers),
    }
}

/// See [`AddressState::owner`].
fn owner(vip: IpAddr, announcers: &Announcers<'_>) -> Option<(NodeName, Option<WallTime>)> {
    let (node, _) = announcers.answering(vip).into_iter().next()?;
    let taken = announcers.taken(vip, &node);
    Some((node, taken.map(|taken| taken.since)))
}

fn eip_states(eips: Vec<EipProjection<'_>>, addresses: &[AddressState]) -> Vec<EipState> {
    // A Service with two addresses of one Eip counts once.
    let mut holders: BTreeMap<&EipName, BTreeSet<&ServiceId>> = BTreeMap::new();
    for state in addresses {
        if let Some(eip) = &state.eip {
            holders.entry(eip).or_default().insert(&state.service);
        }
    }
    let states = eips.into_iter().map(|eip| EipState {
        name: eip.eip.name.clone(),
        services: holders.get(eip.name()).map_or(0, BTreeSet::len),
        capacities: eip.capacities,
        conflicts: eip.conflicts,
    });
    states.collect()
}

/// See [`Overview::problems`].
fn count_problems(
    snapshot: &Snapshot,
    eips: &[EipProjection<'_>],
    unreadable: &[Issue],
) -> BTreeMap<(&'static str, Reason), usize> {
    let mut counts = BTreeMap::new();
    // An object that contradicts another one has no issue, because it is valid alone.
    for condition in eips.iter().flat_map(|eip| &eip.conditions) {
        if condition.kind == Reason::EipOverlap {
            *counts.entry(("Eip", Reason::EipOverlap)).or_default() += 1;
        }
    }

    for conf in snapshot.bgp_confs.values() {
        if conf.local_config.is_some() && duplicate_router_id(snapshot).is_some() {
            *counts.entry(("BgpConf", Reason::DuplicateRouterId)).or_default() += 1;
        }
    }

    // An object counts once for each reason, however many fields are wrong.
    let mut seen = BTreeSet::new();
    for issue in snapshot.issues.iter().chain(unreadable) {
        let reason = issue.reason.reason();
        if seen.insert((&issue.object, reason)) {
            *counts.entry((kind(&issue.object), reason)).or_default() += 1;
        }
    }
    counts
}

fn speaker_state(snapshot: &Snapshot, node: &NodeName) -> SpeakerState {
    match snapshot.speakers.get(node) {
        Some(report) if report.ready => SpeakerState::Ready,
        Some(_) => SpeakerState::NotReady,
        None => SpeakerState::Absent,
    }
}

fn kind(object: &ObjectRef) -> &'static str {
    match object {
        ObjectRef::Service(_) => "Service",
        ObjectRef::Eip(_) => "Eip",
        ObjectRef::BgpConf(_) => "BgpConf",
        ObjectRef::BgpPeer(_) => "BgpPeer",
        ObjectRef::Node(_) => "Node",
        ObjectRef::Speaker(_) => "Speaker",
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ironlb_model::{Asn, BgpConf, Eip, IpFamily, IssueReason, LocalBgpConfig, RouterIdentity};

    use super::*;
    use crate::testing::*;

    fn of(snapshot: &Snapshot) -> Overview {
        let overlay = Overlay { conflicts: ironlb_ipam::reported_conflicts(snapshot), ..Overlay::default() };
        overview(snapshot, &ironlb_ipam::plan(snapshot, &overlay), &overlay, &[])
    }

    #[test]
    fn service_waits_until_its_status_has_the_address() {
        let mut site = snapshot(&[eip("a", "10.0.0.1")], &[service("n/one"), service("n/two")]);
        let waiting = |reasons: &[Reason]| reasons.iter().map(|reason| (("n".into(), *reason), 1)).collect();
        let before = of(&site);
        assert_eq!(before.waiting, waiting(&[Reason::NoFreeAddress, Reason::StatusNotWritten]));
        assert!(before.assigned.is_empty());
        assert!(before.addresses.is_empty());

        site.services.insert(service("n/one").id, service("n/one").holds(&["10.0.0.1"]).into());
        let after = of(&site);
        assert_eq!(after.waiting, waiting(&[Reason::NoFreeAddress]));
        assert_eq!(after.assigned, waiting(&[Reason::Assigned]));
    }

    #[test]
    fn address_has_its_services_its_owner_and_the_reason_of_its_condition() {
        let services = [("n/a", "10.0.0.2"), ("n/b", "10.0.0.1"), ("n/c", "10.0.0.2")];
        let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &services.map(|(id, vip)| service(id).holds(&[vip])));
        add_speaker(&mut site, "n1", &[("10.0.0.2", "eth0")], &[("10.0.0.1", "NoEndpoints", "m")]);
        add_speaker(&mut site, "n2", &[], &[]);
        add_speaker(&mut site, "n3", &[], &[]);
        Arc::make_mut(site.speakers.get_mut(&NodeName::from("n2")).unwrap()).ready = false;
        site.speakers.remove(&NodeName::from("n3"));
        report_conflicts(&mut site, "n1", &[("10.0.0.7", 9, 1)]);

        let all = of(&site);

        let line = |state: &AddressState| {
            let owner = state.owner.as_ref().map_or("-", |(node, _)| node.as_str());
            format!("{} {} {owner} {}", state.address, state.service, state.announced.1)
        };
        assert_eq!(
            all.addresses.iter().map(line).collect::<Vec<_>>(),
            ["10.0.0.1 n/b - NoEndpoints", "10.0.0.2 n/a n1 Layer2", "10.0.0.2 n/c n1 Layer2"]
        );
        assert_eq!(all.distinct_addresses().count(), 2);
        assert_eq!(all.eips[0].services, 3);
        assert_eq!(all.eips[0].capacities[0].used, 2);
        assert_eq!(all.eips[0].conflicts, 1);
        let states: Vec<&str> = all.speakers.iter().map(|(_, state)| state.category()).collect();
        assert_eq!(states, ["Ready", "NotReady", "Absent"]);
    }

    #[test]
    fn shared_address_counts_once_as_unannounced_if_it_serves_only_its_first_service() {
        let services = ["n/a", "n/b", "n/c"].map(|id| service(id).holds(&["10.0.0.1"]));
        let mut site = snapshot(&[eip("a", "10.0.0.1")], &services);
        add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[("10.0.0.1", "NoLocalEndpoint", "m"); 2]);
        let report = Arc::make_mut(site.speakers.get_mut(&NodeName::from("n1")).unwrap());
        report.withheld[0].service = Some(ServiceId::new("n", "b"));
        report.withheld[1].service = Some(ServiceId::new("n", "c"));

        let all = of(&site);

        let reasons: Vec<&str> = all.unannounced_addresses().map(|state| state.announced.1.as_str()).collect();
        assert_eq!(reasons, ["NoLocalEndpoint"]);
    }

    #[test]
    fn capacity_counts_only_addresses_that_a_service_can_get() {
        struct Row {
            eip: Eip,
            size: u128,
            open: u128,
            free: u128,
            is_full_by_design: bool,
        }

        let singles = (1..=12).map(|last| format!("10.0.0.{last}{}", ["", "/32"][last % 2])).collect::<Vec<_>>();
        let reserving = |addresses| eip("a", "10.0.0.1-10.0.0.20").reserve(addresses, for_service("n/other"));
        // A Service holds 10.0.0.1.
        let rows = [
            Row { eip: eip("a", "10.0.0.1-10.0.0.10"), size: 10, open: 10, free: 9, is_full_by_design: false },
            Row { eip: eip("a", "10.0.0.1-10.0.0.9"), size: 9, open: 9, free: 8, is_full_by_design: true },
            Row { eip: eip("a", &singles.join(",")), size: 12, open: 12, free: 11, is_full_by_design: true },
            Row {
                eip: eip("a", "10.0.0.0/24").with(|eip| eip.avoid_buggy_ips = true),
                size: 254,
                open: 254,
                free: 253,
                is_full_by_design: false,
            },
            Row {
                eip: eip("a", "10.0.0.0/24").with(|eip| eip.disabled = true),
                size: 256,
                open: 256,
                free: 255,
                is_full_by_design: true,
            },
            Row { eip: reserving("10.0.0.1-10.0.0.5"), size: 20, open: 15, free: 15, is_full_by_design: false },
            Row { eip: reserving("10.0.0.6-10.0.0.20"), size: 20, open: 5, free: 4, is_full_by_design: true },
        ];

        for Row { eip, size, open, free, is_full_by_design } in rows {
            let all = of(&snapshot(std::slice::from_ref(&eip), &[service("n/s").holds(&["10.0.0.1"])]));
            let [one] = all.eips[0].capacities[..] else { panic!("{all:?}") };

            assert_eq!(one.size, size, "{eip:?}");
            assert_eq!(one.open, open, "{eip:?}");
            assert_eq!(one.free, free, "{eip:?}");
            assert_eq!(one.is_full_by_design, is_full_by_design, "{eip:?}");
            assert_eq!(one.used, 1, "{eip:?}");
        }

        let both = of(&snapshot(&[eip("a", "10.0.0.1,fd00::/64")], &[]));
        let [four, six] = both.eips[0].capacities[..] else { panic!("{both:?}") };
        assert_eq!(four.family, IpFamily::V4);
        assert!(four.is_full_by_design);
        assert_eq!(six.family, IpFamily::V6);
        assert!(!six.is_full_by_design);
    }

    #[test]
    fn object_with_several_issues_counts_once() {
        let issue = |name: &str, field: &str, reason| Issue {
            object: ObjectRef::Eip(name.into()),
            field: field.to_owned(),
            reason,
            message: String::new(),
        };
        let issues =
            [("a", "x"), ("a", "y"), ("b", "x")].map(|(eip, field)| issue(eip, field, IssueReason::InvalidField));
        let site = Snapshot { issues: issues.into(), ..Snapshot::default() };
        let all = overview(&site, &planned(&site), &Overlay::default(), &[issue("c", "", IssueReason::Unreadable)]);
        assert_eq!(all.problems, [(("Eip", Reason::InvalidField), 3)].into());
    }

    #[test]
    fn overlap_and_equal_router_ids_are_problems() {
        let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.9"), eip("b", "10.0.0.9")], &[]);
        for node in ["n1", "n2"] {
            add_speaker(&mut site, node, &[], &[]);
            let report = Arc::make_mut(site.speakers.get_mut(&node.into()).unwrap());
            report.bgp.identity = Some(RouterIdentity { asn: Asn::new(65000).unwrap(), id: [192, 0, 2, 1].into() });
        }
        let conf = BgpConf { local_config: Some(LocalBgpConfig::default()), ..BgpConf::default() };
        site.bgp_confs.insert("default".into(), Arc::new(conf));
        assert_eq!(
            of(&site).problems,
            [(("BgpConf", Reason::DuplicateRouterId), 1), (("Eip", Reason::EipOverlap), 1)].into()
        );
    }
}
