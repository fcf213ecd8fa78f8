//! The metrics about the cluster. Only the leader has series of them.
//!
//! No label is named `namespace`, `service` or `node`, because scrape configurations set these for the pod of the
//! controller.

use std::collections::BTreeMap;

use ironlb_diagnose::{AddressState, Capacity, EipState, Overview};
use ironlb_model::{ConditionStatus, EipName, PoolSize};
use ironlb_telemetry::{Metric, Series};

pub(crate) static CLUSTER: &[Metric<Overview>] = &[
    Metric::gauge(
        "ironlb_eip_addresses",
        &["eip", "family"],
        "Number of addresses that the Eip can allocate, not counting excluded, node and gateway addresses.",
        |all, series| add_per_family(all, series, |one| real(one.size)),
    ),
    Metric::gauge(
        "ironlb_eip_addresses_used",
        &["eip", "family"],
        "Number of addresses assigned to Services.",
        |all, series| {
            add_per_family(all, series, |one| one.used as f64);
        },
    ),
    Metric::gauge(
        "ironlb_eip_addresses_reserved",
        &["eip", "family"],
        "Number of addresses in `spec.reservations`, whether or not they are in use.",
        |all, series| add_per_family(all, series, |one| real(one.size - one.open)),
    ),
    Metric::gauge(
        "ironlb_eip_addresses_free",
        &["eip", "family"],
        "Number of addresses that are neither in use nor reserved, including addresses with a conflict.",
        |all, series| add_per_family(all, series, |one| real(one.free)),
    ),
    Metric::gauge(
        "ironlb_eip_full_by_design",
        &["eip", "family"],
        "1 if the Eip is not expected to have free addresses: it has fewer than 10 unreserved addresses, lists only \
         single addresses, is disabled, or is being deleted.",
        |all, series| add_per_family(all, series, |one| one.is_full_by_design.into()),
    ),
    Metric::gauge(
        "ironlb_eip_conflicts",
        &["eip"],
        "Number of addresses in the Eip that are in use by a host outside the cluster.",
        |all, series| add_per_eip(all, series, |eip| eip.conflicts as f64),
    ),
    Metric::gauge(
        "ironlb_services_assigned",
        &["service_namespace", "reason"],
        "Number of Services that have an address, by the reason in their `ironlb.io/AddressAssigned` condition.",
        |all, series| all.assigned.iter().for_each(|((namespace, reason), n)| series.add(&[namespace, reason], *n)),
    ),
    Metric::gauge(
        "ironlb_services_waiting",
        &["service_namespace", "reason"],
        "Number of Services waiting for an address. `StatusNotWritten` means that the controller has chosen an address \
         but has not written it to the status.",
        |all, series| all.waiting.iter().for_each(|((namespace, reason), n)| series.add(&[namespace, reason], *n)),
    ),
    Metric::gauge(
        "ironlb_addresses_announced",
        &["eip", "service_namespace", "reason"],
        "Number of announced addresses, by reason, such as `Layer2`, `Bgp` or `External`.",
        |all, series| count_addresses(with_status(all, ConditionStatus::True), series),
    ),
    Metric::gauge(
        "ironlb_addresses_unannounced",
        &["eip", "service_namespace", "reason"],
        "Number of addresses that no node announces or that do not respond, by the reason in the `ironlb.io/Announced` \
         condition. With `bgp.enabled`, an address is counted if either protocol fails. Hidden addresses are not counted.",
        |all, series| count_addresses(all.unannounced_addresses(), series),
    ),
    Metric::gauge(
        "ironlb_addresses_unknown",
        &["eip", "service_namespace", "reason"],
        "Number of addresses whose announcement state is unknown, by the reason in the `ironlb.io/Announced` \
         condition.",
        |all, series| count_addresses(with_status(all, ConditionStatus::Unknown), series),
    ),
    Metric::gauge(
        "ironlb_objects_with_problems",
        &["kind", "reason"],
        "Number of objects with a problem, such as `InvalidField`, `EipOverlap` or `DuplicateRouterId`.",
        |all, series| all.problems.iter().for_each(|((kind, reason), n)| series.add(&[kind, reason], *n)),
    ),
    Metric::gauge(
        "ironlb_speaker_state",
        &["speaker", "state"],
        "1 for each node. `state` is `Ready`, `NotReady` (the speaker is starting or its report has expired), or \
         `Absent` (no speaker has reported).",
        |all, series| all.speakers.iter().for_each(|(node, state)| series.add(&[node, &state.category()], 1)),
    ),
];

pub(crate) static OPENELB: &[Metric<Overview>] = &[
    Metric::gauge(
        "addresses_total",
        &["eipName"],
        "Number of addresses in the Eip, across both IP families.",
        |all, series| {
            add_per_eip(all, series, |eip| eip.capacities.iter().map(|one| real(one.size)).sum());
        },
    ),
    Metric::gauge(
        "addresses_in_use_total",
        &["eipName"],
        "Number of addresses assigned to Services.",
        |all, series| {
            add_per_eip(all, series, |eip| eip.capacities.iter().map(|one| one.used as f64).sum());
        },
    ),
    Metric::gauge(
        "services_allocated_total",
        &["eipName"],
        "Number of Services with an address from the Eip.",
        |all, series| {
            add_per_eip(all, series, |eip| eip.services as f64);
        },
    ),
];

/// The metrics with a series for each address.
pub(crate) static ADDRESSES: &[Metric<Overview>] = &[
    Metric::gauge(
        "ironlb_address_info",
        &["address", "eip", "service_namespace", "service_name", "owner", "announced", "reason"],
        "1 for each address and Service. `owner` is the node that answers in Layer 2. \
         `announced` is `True`, `False` or `Unknown`.",
        |all, series| {
            for state in &all.addresses {
                let AddressState { address, service, announced: (status, reason), .. } = state;
                let owner = state.owner.as_ref().map_or("", |(node, _)| node.as_str());
                let status = status.as_str();
                series.add(&[address, &eip_of(state), &service.namespace, &service.name, &owner, &status, reason], 1);
            }
        },
    ),
    Metric::gauge(
        "ironlb_address_owned_timestamp_seconds",
        &["address"],
        "For each address in Layer 2, the Unix time at which its current owner acquired it.",
        |all, series| {
            for state in all.distinct_addresses() {
                if let Some((_, Some(since))) = state.owner {
                    series.add(&[&state.address], since.0);
                }
            }
        },
    ),
];

/// An IPv6 Eip can have more addresses than an integer metric can hold.
fn real(size: PoolSize) -> f64 {
    size as f64
}

fn eip_of(state: &AddressState) -> &str {
    state.eip.as_ref().map_or("", EipName::as_str)
}

fn add_per_eip(all: &Overview, series: &mut Series<'_>, value: fn(&EipState) -> f64) {
    for eip in &all.eips {
        series.add_real(&[&eip.name], value(eip));
    }
}

fn add_per_family(all: &Overview, series: &mut Series<'_>, value: fn(&Capacity) -> f64) {
    for eip in &all.eips {
        for capacity in &eip.capacities {
            series.add_real(&[&eip.name, &capacity.family], value(capacity));
        }
    }
}

fn with_status(all: &Overview, status: ConditionStatus) -> impl Iterator<Item = &AddressState> {
    all.distinct_addresses().filter(move |state| state.announced.0 == status)
}

fn count_addresses<'a>(addresses: impl Iterator<Item = &'a AddressState>, series: &mut Series<'_>) {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for state in addresses {
        let (_, reason) = &state.announced;
        *counts.entry((eip_of(state), &state.service.namespace, reason)).or_default() += 1;
    }

    for ((eip, namespace, reason), count) in counts {
        series.add(&[&eip, namespace, reason], count);
    }
}
