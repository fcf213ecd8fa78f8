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
        "The size of an Eip: the addresses that it can allocate, without excluded ones \
         and those of nodes and gateways.",
        |all, series| add_per_family(all, series, |one| real(one.size)),
    ),
    Metric::gauge("ironlb_eip_addresses_used", &["eip", "family"], "Addresses that Services have.", |all, series| {
        add_per_family(all, series, |one| one.used as f64);
    }),
    Metric::gauge(
        "ironlb_eip_addresses_reserved",
        &["eip", "family"],
        "Addresses in `spec.reservations`, used or not.",
        |all, series| add_per_family(all, series, |one| real(one.size - one.open)),
    ),
    Metric::gauge(
        "ironlb_eip_addresses_free",
        &["eip", "family"],
        "Addresses that are neither used nor reserved. This includes addresses in a conflict.",
        |all, series| add_per_family(all, series, |one| real(one.free)),
    ),
    Metric::gauge(
        "ironlb_eip_full_by_design",
        &["eip", "family"],
        "1 if nobody expects free addresses: the Eip has fewer than 10 without a reservation, \
         lists only single addresses, is disabled, or is being deleted.",
        |all, series| add_per_family(all, series, |one| one.is_full_by_design.into()),
    ),
    Metric::gauge(
        "ironlb_eip_conflicts",
        &["eip"],
        "Addresses of the Eip that a host outside the cluster uses.",
        |all, series| add_per_eip(all, series, |eip| eip.conflicts as f64),
    ),
    Metric::gauge(
        "ironlb_services_assigned",
        &["service_namespace", "reason"],
        "Services that have an address, by the reason of their condition `ironlb.io/AddressAssigned`.",
        |all, series| all.assigned.iter().for_each(|((namespace, reason), n)| series.add(&[namespace, reason], *n)),
    ),
    Metric::gauge(
        "ironlb_services_waiting",
        &["service_namespace", "reason"],
        "Services that wait for an address. `StatusNotWritten`: there is an address, \
         but the controller has not written it into the status.",
        |all, series| all.waiting.iter().for_each(|((namespace, reason), n)| series.add(&[namespace, reason], *n)),
    ),
    Metric::gauge(
        "ironlb_addresses_announced",
        &["eip", "service_namespace", "reason"],
        "Addresses that are announced, by a reason such as `Layer2`, `Bgp` or `External`.",
        |all, series| count_addresses(all, series, ConditionStatus::True),
    ),
    Metric::gauge(
        "ironlb_addresses_unannounced",
        &["eip", "service_namespace", "reason"],
        "Addresses that no node announces or that get no answer, by the reason of the condition \
         `ironlb.io/Announced`. With `bgp.enabled`, one failed protocol is enough.",
        |all, series| count_addresses(all, series, ConditionStatus::False),
    ),
    Metric::gauge(
        "ironlb_addresses_unknown",
        &["eip", "service_namespace", "reason"],
        "Addresses for which the controller cannot tell whether a node announces them, by the same reason.",
        |all, series| count_addresses(all, series, ConditionStatus::Unknown),
    ),
    Metric::gauge(
        "ironlb_objects_with_problems",
        &["kind", "reason"],
        "Objects with a problem, such as `InvalidField`, `EipOverlap` or `DuplicateRouterId`.",
        |all, series| all.problems.iter().for_each(|((kind, reason), n)| series.add(&[kind, reason], *n)),
    ),
    Metric::gauge(
        "ironlb_speaker_state",
        &["speaker", "state"],
        "1 for each node. `Ready`; `NotReady` if its speaker starts or its report has expired; \
         `Absent` if no speaker has reported.",
        |all, series| all.speakers.iter().for_each(|(node, state)| series.add(&[node, &state.category()], 1)),
    ),
];

pub(crate) static OPENELB: &[Metric<Overview>] = &[
    Metric::gauge("addresses_total", &["eipName"], "The size of an Eip, in both families.", |all, series| {
        add_per_eip(all, series, |eip| eip.capacities.iter().map(|one| real(one.size)).sum());
    }),
    Metric::gauge("addresses_in_use_total", &["eipName"], "Addresses that Services have.", |all, series| {
        add_per_eip(all, series, |eip| eip.capacities.iter().map(|one| one.used as f64).sum());
    }),
    Metric::gauge("services_allocated_total", &["eipName"], "Services with an address of the Eip.", |all, series| {
        add_per_eip(all, series, |eip| eip.services as f64);
    }),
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
        "For each address in Layer 2: when its owner took it, in Unix time.",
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

fn count_addresses(all: &Overview, series: &mut Series<'_>, status: ConditionStatus) {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for state in all.distinct_addresses() {
        let (announced, reason) = &state.announced;
        if *announced == status {
            *counts.entry((eip_of(state), &state.service.namespace, reason)).or_default() += 1;
        }
    }

    for ((eip, namespace, reason), count) in counts {
        series.add(&[&eip, namespace, reason], count);
    }
}
