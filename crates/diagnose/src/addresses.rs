//! The answer of `ironlb addresses`: each address with its Services and the nodes that announce it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_ipam::{ServiceVerdict, Vip, plan};
use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{ConditionStatus, EipName, Missing, NodeName, Part, Reason, Service, ServiceId, Snapshot, WallTime};

use crate::announcers::{ADVERTISED, Announcers};
use crate::service::{is_only_assumed_ours, visible_overlay};
use crate::shown;

/// One address that ironlb has given to Services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressRow {
    pub address: IpAddr,
    pub services: Vec<ServiceId>,
    /// `None` if no Eip has the address.
    pub eip: Option<EipName>,
    /// True if the Services keep the address, although no Eip would allocate it: it is in no range, or is excluded.
    pub is_outside_eip: bool,
    /// As in [`Eip::protocols`](ironlb_model::Eip::protocols). `None` if it is not known.
    pub protocol: Option<String>,
    /// The nodes that answer in Layer 2, each with the time at which it took the address, if it reports that.
    pub owners: Vec<(NodeName, Option<WallTime>)>,
    /// The nodes that advertise the address in BGP. Conditions do not name them.
    pub advertisers: Vec<NodeName>,
    /// The state for the first Service that has a problem, or else for the first Service.
    pub announced: Announced,
}

/// What the condition `Announced` says, or would say, about one address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announced {
    pub status: ConditionStatus,
    pub reason: String,
    pub message: String,
}

/// True if [`addresses`] must rely on the conditions of the Services, because these parts are missing.
#[must_use]
pub fn relies_on_conditions(missing: &[Missing]) -> bool {
    missing.iter().any(|missing| matches!(missing.part, Part::Speakers | Part::Eips))
}

/// The addresses in the statuses of the Services that ironlb serves, in order.
#[must_use]
pub fn addresses(snapshot: &Snapshot, missing: &[Missing]) -> Vec<AddressRow> {
    let rows = if relies_on_conditions(missing) { from_conditions(snapshot) } else { from_reports(snapshot, missing) };

    let mut by_address: BTreeMap<IpAddr, AddressRow> = BTreeMap::new();
    for row in rows {
        let Some(first) = by_address.get_mut(&row.address) else {
            by_address.insert(row.address, row);
            continue;
        };
        first.services.extend(row.services);
        if first.announced.status == ConditionStatus::True && row.announced.status != ConditionStatus::True {
            first.announced = row.announced;
        }
    }
    by_address.into_values().collect()
}

/// A row for each address of each Service.
fn from_reports(snapshot: &Snapshot, missing: &[Missing]) -> Vec<AddressRow> {
    let knows_nodes = missing.iter().all(|missing| missing.part != Part::Nodes);
    let announcers = Announcers::with_nodes(snapshot, knows_nodes);
    let mut rows = Vec::new();
    for ServiceVerdict { service, verdict } in plan(snapshot, &visible_overlay(snapshot)).services {
        if verdict.ours.is_err() || is_only_assumed_ours(&service, snapshot, missing) {
            continue;
        }
        // The plan may replace an address that the status still shows, and that nodes still announce.
        let released = verdict.released.iter().map(|release| Vip {
            address: release.address,
            eip: shown::eip(&service, release.address),
            is_new: false,
            is_restored: false,
            is_hidden: false,
            shared_with: None,
        });
        for vip in verdict.vips.iter().cloned().chain(released).filter(|vip| service.has_in_status(vip.address)) {
            let mut row = reported_row(&vip, &service, &announcers);
            // If this user may not read Nodes, the controller's condition has the more exact reason.
            let shown = shown_state(&service, vip.address);
            if !knows_nodes && [&row.announced, &shown].iter().all(|one| one.status == ConditionStatus::False) {
                row.announced = shown;
            }
            rows.push(row);
        }
    }
    rows
}

fn reported_row(vip: &Vip, service: &Service, announcers: &Announcers<'_>) -> AddressRow {
    let finding = announcers.finding_for(vip, &service.id);
    let owners = announcers.answering(vip.address).into_iter().map(|(node, _)| {
        let since = announcers.taken(vip.address, &node).map(|taken| taken.since);
        (node, since)
    });
    AddressRow {
        address: vip.address,
        services: vec![service.id.clone()],
        eip: vip.eip.clone(),
        is_outside_eip: announcers.causes.eip(vip).is_none_or(|eip| !eip.pool.contains(vip.address)),
        protocol: announcers.causes.eip(vip).map(ironlb_model::Eip::protocols),
        owners: owners.collect(),
        advertisers: announcers.advertisers(vip.address).map(|report| report.node.clone()).collect(),
        announced: Announced { status: finding.status, reason: finding.reason.to_owned(), message: finding.message },
    }
}

/// A row for each address of each Service.
fn from_conditions(snapshot: &Snapshot) -> Vec<AddressRow> {
    let services = snapshot.services.values().filter(|service| service.has_address_from_ironlb());
    services.flat_map(|service| service.addresses().map(|address| shown_row(service, address))).collect()
}

fn shown_row(service: &Service, address: IpAddr) -> AddressRow {
    let announced = shown_state(service, address);
    let owners = shown::owners(service, address);
    let protocol = match (!owners.is_empty(), announced.message.contains(ADVERTISED)) {
        (true, true) => Some("layer2+bgp"),
        (true, false) => Some("layer2"),
        (false, true) => Some("bgp"),
        (false, false) => (announced.reason == Reason::External).then_some("external"),
    };
    AddressRow {
        address,
        services: vec![service.id.clone()],
        eip: shown::eip(service, address),
        is_outside_eip: shown::is_outside_eip(service, address),
        protocol: protocol.map(str::to_owned),
        owners: owners.into_iter().map(|node| (node, None)).collect(),
        advertisers: Vec::new(),
        announced,
    }
}

/// A Service with several addresses has one status and one reason, those of the worst address.
fn shown_state(service: &Service, address: IpAddr) -> Announced {
    let (status, reason) = match service.shown_condition(ANNOUNCED) {
        Some(shown) => (shown.status, shown.reason.as_str()),
        None => (ConditionStatus::Unknown, Reason::StatusNotWritten.name()),
    };
    Announced { status, reason: reason.to_owned(), message: shown::announcement(service, address).to_owned() }
}

#[cfg(test)]
mod tests;
