//! Reads an Eip: its pool, its rules and its status.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_api::names::{annotation, finalizer};
use ironlb_api::{self as api, Protocol};
use ironlb_model::{
    AddressRange, Announcement, ConflictDetection, Eip, EipName, EipStatus, InterfaceChoice, IpFamily, Issue,
    IssueReason, ObjectRef, Pool, Selector, ServiceId, Sharing,
};

use crate::problems::Problems;
use crate::quote::quoted;
use crate::service::parse_stored;
use crate::{address, bgp, interface, metadata};

mod reservation;

#[must_use]
pub fn eip(object: &api::Eip) -> (Eip, Vec<Issue>) {
    let (meta, spec) = (&object.metadata, &object.spec);
    let name = EipName::from(meta.name.clone().unwrap_or_default());
    let mut problems = Problems::of(ObjectRef::Eip(name.clone()));

    let (include, bad) = address::parse_list(&spec.address);
    bad.iter().for_each(|problem| problems.invalid("spec.address", problem.to_string()));
    report_host_bits("spec.address", &spec.address, &mut problems);
    let (pool, span, unreadable) = pools(&include, spec.exclude.as_deref().unwrap_or_default(), &mut problems);
    let (reservations, unreadable_too) =
        reservation::read(spec.reservations.as_deref().unwrap_or_default(), &pool, &mut problems);
    let layer2 = spec.layer2.as_ref();

    let read = Eip {
        uid: meta.uid.clone().unwrap_or_default(),
        version: metadata::version(meta),
        created: metadata::created(meta),
        generation: meta.generation.unwrap_or(0),
        deleting: meta.deletion_timestamp.is_some(),
        address_text: spec.address.clone(),
        gateways: gateways(spec, &span, &mut problems),
        pool,
        span,
        announcement: match spec.protocol {
            None | Some(Protocol::Bgp) => Announcement::Bgp,
            Some(Protocol::Layer2) => Announcement::Layer2,
            Some(Protocol::Vip) => Announcement::Vip,
        },
        bgp_enabled: bgp_enabled(spec, &mut problems),
        interface: interface_choice(spec.interface.as_deref().unwrap_or_default(), &mut problems),
        interfaces: interface_names(layer2.and_then(|l| l.interfaces.as_deref()).unwrap_or_default(), &mut problems),
        preferred_nodes: preferred_nodes(spec, &mut problems),
        conflict_detection: conflict_detection(layer2.and_then(|l| l.conflict_detection.as_deref()), &mut problems),
        disabled: spec.disable.unwrap_or(false),
        priority: spec.priority.unwrap_or(0),
        namespaces: spec.namespaces.iter().flatten().map(|namespace| namespace.as_str().into()).collect(),
        namespace_selector: spec.namespace_selector.clone().unwrap_or_default(),
        is_default: is_default(metadata::annotation(meta, annotation::DEFAULT_EIP), &mut problems),
        auto_assign: spec.auto_assign.unwrap_or(true),
        avoid_buggy_ips: spec.avoid_buggy_ips.unwrap_or(false),
        node_addresses: node_addresses(spec, &include, &mut problems),
        service_selector: problems.selector("spec.serviceSelector", spec.service_selector.as_ref()),
        node_selector: problems.selector("spec.nodeSelector", spec.node_selector.as_ref()),
        enforce_selectors: spec.enforce_selectors.unwrap_or(false),
        sharing: sharing(spec.sharing.as_deref(), &mut problems),
        routes: bgp::routes(spec.bgp.as_ref(), &mut problems),
        reservations,
        addresses_per_namespace: quota(spec.quota.as_ref(), &mut problems),
        withholds: unreadable || unreadable_too,
        has_openelb_finalizer: metadata::has_finalizer(meta, finalizer::EIP),
        status: status(object),
        name,
    };
    (read, problems.issues)
}

/// A user who writes `192.0.2.100/28` may expect a range that begins at .100.
fn report_host_bits(field: &str, list: &str, problems: &mut Problems) {
    let Some(prefix) = address::prefix_with_host_bits(list) else { return };
    let message = format!(
        "the host bits of {prefix} are ignored, so it means {}: write {}, or a range",
        AddressRange::prefix(prefix),
        prefix.trunc()
    );
    problems.add(field, IssueReason::Ignored, message);
}

fn is_layer2(spec: &api::EipSpec) -> bool {
    matches!(spec.protocol, Some(Protocol::Layer2 | Protocol::Vip))
}

fn gateways(spec: &api::EipSpec, span: &Pool, problems: &mut Problems) -> Vec<IpAddr> {
    let is_announced = is_layer2(spec) || spec.bgp.as_ref().is_none_or(|bgp| bgp.enabled != Some(false));
    let mut gateways: Vec<IpAddr> = Vec::new();
    for (index, text) in spec.gateways.iter().flatten().enumerate() {
        let field = format!("spec.gateways[{index}]");
        let Some(gateway) = problems.address(&field, Some(text), "replies follow the routes of the node") else {
            continue;
        };
        let family = IpFamily::of(gateway);
        if gateway.is_unspecified() || gateway.is_loopback() || gateway.is_multicast() {
            problems.invalid(&field, format!("{gateway} is not the address of a router"));
        } else if gateways.iter().any(|earlier| IpFamily::of(*earlier) == family) {
            problems.invalid(&field, format!("ironlb uses only the first {family} gateway: remove this one"));
        } else {
            problems.without_effect(
                &field,
                span.size_of(family) == 0,
                &format!("spec.address has no {family} address"),
            );
            problems.without_effect(
                &field,
                !is_announced,
                "this Eip only allocates, so the nodes have no rules for it",
            );
            gateways.push(gateway);
        }
    }
    gateways
}

fn preferred_nodes(spec: &api::EipSpec, problems: &mut Problems) -> Vec<Selector> {
    const FIELD: &str = "spec.layer2.preferredNodeSelectors";
    let given = spec.layer2.as_ref().and_then(|layer2| layer2.preferred_node_selectors.as_deref()).unwrap_or_default();
    if !is_layer2(spec) {
        problems.without_effect(FIELD, !given.is_empty(), "with BGP, all nodes get traffic; set spec.protocol: layer2");
        return Vec::new();
    }
    given
        .iter()
        .enumerate()
        .filter_map(|(index, one)| problems.selector(&format!("{FIELD}[{index}]"), Some(one)))
        .collect()
}

/// A user who adds settings for BGP to a Layer 2 Eip may forget the switch.
fn bgp_enabled(spec: &api::EipSpec, problems: &mut Problems) -> Option<bool> {
    let bgp = spec.bgp.as_ref()?;
    let is_forgotten = is_layer2(spec) && bgp.enabled.is_none() && *bgp != api::EipBgp::default();
    problems.without_effect("spec.bgp", is_forgotten, "for Layer 2 and BGP, set spec.bgp.enabled: true");
    bgp.enabled
}

/// A range may contain the address of a node by accident, so only single addresses count.
fn node_addresses(spec: &api::EipSpec, include: &[AddressRange], problems: &mut Problems) -> BTreeSet<IpAddr> {
    if spec.allow_node_addresses != Some(true) {
        return BTreeSet::new();
    }
    let single: BTreeSet<IpAddr> = include.iter().filter(|range| range.size() == 1).map(AddressRange::first).collect();
    if single.is_empty() {
        let message = "it has no effect on ranges: list the address of the node singly in spec.address";
        problems.add("spec.allowNodeAddresses", IssueReason::Ignored, message.to_owned());
    }
    single
}

/// The addresses without `exclude`, all addresses, and true if an exclusion cannot be read. Then the Eip allocates no address, because the
/// exclusion may protect a host.
fn pools(include: &[AddressRange], exclude: &[String], problems: &mut Problems) -> (Pool, Pool, bool) {
    let mut cut = Vec::new();
    let mut unreadable = false;
    for (index, text) in exclude.iter().enumerate() {
        let (ranges, bad) = address::parse_list(text);
        cut.extend(ranges);
        unreadable |= !bad.is_empty();
        let field = format!("spec.exclude[{index}]");
        report_host_bits(&field, text, problems);
        for problem in bad {
            problems.invalid(&field, format!("{problem}; until this is corrected the Eip gives out no address"));
        }
    }
    (Pool::new(include, &cut), Pool::new(include, &[]), unreadable)
}

/// The number of addresses that a namespace may have. A negative number counts as 0, because an allocated address cannot be taken back.
fn quota(given: Option<&api::Quota>, problems: &mut Problems) -> Option<u64> {
    let limit = given?.addresses_per_namespace?;
    Some(u64::try_from(limit).unwrap_or_else(|_| {
        problems.invalid(
            "spec.quota.addressesPerNamespace",
            format!(
                "{limit} is treated as 0: write how many addresses a namespace may hold, or remove the field for no limit"
            ),
        );
        0
    }))
}

/// Text that cannot be read stays as a name that no node has. So no node announces on an interface that the user did not mean.
fn interface_choice(text: &str, problems: &mut Problems) -> InterfaceChoice {
    interface::parse_choice(text).unwrap_or_else(|problem| {
        problems.invalid("spec.interface", problem.to_string());
        InterfaceChoice::Named(text.into())
    })
}

fn interface_names(texts: &[String], problems: &mut Problems) -> Vec<ironlb_model::InterfaceName> {
    let mut names = Vec::with_capacity(texts.len());
    for (index, text) in texts.iter().enumerate() {
        names.push(interface::parse_name(text.trim()).unwrap_or_else(|problem| {
            problems.invalid(&format!("spec.layer2.interfaces[{index}]"), problem.to_string());
            text.as_str().into()
        }));
    }
    names
}

/// Only `true` counts, as in OpenELB's allocator. OpenELB's admission accepted `True` as well, so an issue reports other values.
fn is_default(text: Option<&str>, problems: &mut Problems) -> bool {
    match text {
        Some("true") => true,
        None | Some("" | "false") => false,
        Some(other) => {
            let field = metadata::annotation_path(annotation::DEFAULT_EIP);
            problems
                .invalid(&field, format!("{} does not make this the default Eip: write true or false", quoted(other)));
            false
        }
    }
}

/// An unknown word counts as `Never`, because a shared address cannot be taken back. Only `Cluster` lets namespaces share.
fn sharing(text: Option<&str>, problems: &mut Problems) -> Sharing {
    match text {
        None | Some("" | "Namespace") => Sharing::Namespace,
        Some("Cluster") => Sharing::Cluster,
        Some("Never") => Sharing::Never,
        Some(other) => {
            problems.invalid(
                "spec.sharing",
                format!("{} is treated as Never: write Cluster, Namespace or Never", quoted(other)),
            );
            Sharing::Never
        }
    }
}

/// An unknown word counts as `Enforce`, the default: a Service cannot use an address that another host has.
fn conflict_detection(text: Option<&str>, problems: &mut Problems) -> ConflictDetection {
    match text {
        None | Some("" | "Enforce") => ConflictDetection::Enforce,
        Some("Warn") => ConflictDetection::Warn,
        Some("Disabled") => ConflictDetection::Disabled,
        Some(other) => {
            let message = format!("{} is treated as Enforce: write Enforce, Warn or Disabled", quoted(other));
            problems.invalid("spec.layer2.conflictDetection", message);
            ConflictDetection::Enforce
        }
    }
}

/// Sorts the Services and removes duplicates.
fn sorted(mut holders: Vec<ServiceId>) -> Box<[ServiceId]> {
    holders.sort_unstable();
    holders.dedup();
    holders.into()
}

fn status(object: &api::Eip) -> EipStatus {
    let Some(given) = &object.status else { return EipStatus::default() };
    let mut used: BTreeMap<IpAddr, Vec<ServiceId>> = BTreeMap::new();
    let mut has_unreadable_used = false;
    for (address, holders) in given.used.iter().flatten() {
        let Some(address) = parse_stored(address) else {
            has_unreadable_used = true;
            continue;
        };
        for holder in holders.split(';').map(str::trim).filter(|holder| !holder.is_empty()) {
            match ServiceId::parse(holder) {
                Some(id) => {
                    used.entry(address).or_default().push(id);
                }
                None => has_unreadable_used = true,
            }
        }
    }
    EipStatus {
        occupied: given.occupied.unwrap_or(false),
        usage: given.usage.and_then(|usage| u64::try_from(usage).ok()).unwrap_or(0),
        pool_size: given.pool_size.unwrap_or(0),
        first_ip: given.first_ip.clone(),
        last_ip: given.last_ip.clone(),
        v4: given.v4.unwrap_or(false),
        ready: given.ready.unwrap_or(false),
        used: used.into_iter().map(|(address, holders)| (address, sorted(holders))).collect(),
        has_unreadable_used,
        conditions: metadata::conditions(given.conditions.as_deref(), |_| true),
        has_outdated_conditions: metadata::are_outdated(given.conditions.as_deref(), &object.metadata),
        condition_times: metadata::condition_times(given.conditions.as_deref()),
    }
}

#[cfg(test)]
mod tests;
