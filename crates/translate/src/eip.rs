//! Reads an Eip: its pool, its rules and its status.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_api::names::{annotation, finalizer};
use ironlb_api::{self as api, Protocol};
use ironlb_model::{
    AddressRange, AnnouncedServices, Announcement, ConflictDetection, Eip, EipName, EipStatus, InterfaceChoice,
    IpFamily, Issue, IssueReason, ObjectRef, Pool, Selector, ServiceId, Sharing,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use crate::problems::Problems;
use crate::quote::{bounded_name, quoted};
use crate::service::parse_stored;
use crate::{address, bgp, interface, metadata, selector};

mod reservation;

#[must_use]
pub fn eip(object: &api::Eip) -> (Eip, Vec<Issue>) {
    let api::EipSpec {
        address,
        protocol,
        interface,
        disable,
        priority,
        namespaces,
        namespace_selector,
        exclude,
        auto_assign,
        avoid_buggy_ips,
        allow_node_addresses,
        service_selector,
        node_selector,
        enforce_selectors,
        announced_service_selectors,
        sharing,
        reservations,
        quota,
        gateways,
        layer2,
        bgp,
        // OpenELB ignores this field too.
        using_known_ips: _,
    } = &object.spec;
    let api::EipLayer2 { interfaces, preferred_node_selectors, conflict_detection } =
        layer2.clone().unwrap_or_default();
    let meta = &object.metadata;
    let name = EipName::from(meta.name.clone().unwrap_or_default());
    let mut problems = Problems::of(ObjectRef::Eip(name.clone()));

    let included = read_address(address, &mut problems);
    let span = Pool::new(&included, &[]);
    let (excluded, has_invalid_exclusion) = read_exclude(exclude.as_deref().unwrap_or_default(), &span, &mut problems);
    let pool = Pool::new(&included, &excluded);
    let (reservations, has_invalid_reservation) =
        reservation::read(reservations.as_deref().unwrap_or_default(), &pool, &mut problems);

    report_impossible_namespaces(namespaces.as_deref().unwrap_or_default(), &mut problems);
    let of_namespaces = LabelSelector { match_labels: namespace_selector.clone(), match_expressions: None };
    problems.report_impossible_label("spec.namespaceSelector", &of_namespaces);

    let is_layer2 = matches!(protocol, Some(Protocol::Layer2 | Protocol::Vip));
    let is_announced = is_layer2 || bgp.as_ref().is_none_or(|bgp| bgp.enabled != Some(false));
    let read = Eip {
        uid: meta.uid.clone().unwrap_or_default(),
        version: metadata::version(meta),
        created: metadata::created(meta),
        generation: meta.generation.unwrap_or(0),
        deleting: meta.deletion_timestamp.is_some(),
        address_text: Vec::from_iter(address::entries(address)).join(","),
        gateways: read_gateways(gateways.as_deref().unwrap_or_default(), &span, is_announced, &mut problems),
        pool,
        span,
        announcement: announcement(*protocol),
        bgp_enabled: bgp_enabled(bgp.as_ref(), is_layer2, &mut problems),
        interface: interface_choice(interface.as_deref().unwrap_or_default(), &mut problems),
        interfaces: interface_names(&interfaces.unwrap_or_default(), &mut problems),
        preferred_nodes: preferred_nodes(&preferred_node_selectors.unwrap_or_default(), is_layer2, &mut problems),
        conflict_detection: read_conflict_detection(conflict_detection.as_deref(), &mut problems),
        disabled: disable.unwrap_or(false),
        priority: priority.unwrap_or(0),
        namespaces: namespaces.iter().flatten().map(|namespace| namespace.as_str().into()).collect(),
        namespace_selector: namespace_selector.clone().unwrap_or_default(),
        is_default: is_default(metadata::annotation(meta, annotation::DEFAULT_EIP), &mut problems),
        auto_assign: auto_assign.unwrap_or(true),
        avoid_buggy_ips: avoid_buggy_ips.unwrap_or(false),
        node_addresses: node_addresses(*allow_node_addresses, &included, &mut problems),
        service_selector: problems.read_selector("spec.serviceSelector", service_selector.as_ref()),
        node_selector: problems.read_selector("spec.nodeSelector", node_selector.as_ref()),
        enforce_selectors: *enforce_selectors,
        announced_services: announced_services(
            announced_service_selectors.as_deref().unwrap_or_default(),
            is_announced,
            &mut problems,
        ),
        sharing: read_sharing(sharing.as_deref(), &mut problems),
        routes: bgp::routes(bgp.as_ref(), &mut problems),
        reservations,
        addresses_per_namespace: read_quota(quota.as_ref(), &mut problems),
        withholds: has_invalid_exclusion || has_invalid_reservation,
        has_openelb_finalizer: metadata::has_finalizer(meta, finalizer::EIP),
        status: status(object),
        name,
    };
    (read, problems.issues)
}

fn read_address(list: &str, problems: &mut Problems) -> Vec<AddressRange> {
    let (ranges, errors) = address::parse_list(list);
    for error in errors {
        problems.report_invalid("spec.address", error.to_string());
    }
    report_host_bits("spec.address", list, problems);
    ranges
}

/// A user who writes `192.0.2.100/28` may expect a range that begins at .100.
fn report_host_bits(field: &str, list: &str, problems: &mut Problems) {
    let Some(prefix) = address::prefix_with_host_bits(list) else { return };
    let message = format!(
        "the host bits of {prefix} are ignored, so it covers {}: use {} or a range",
        AddressRange::prefix(prefix),
        prefix.trunc()
    );
    problems.add(field, IssueReason::Ignored, message);
}

/// Such an entry stays in the list, because an Eip with an empty list serves all namespaces.
fn report_impossible_namespaces(names: &[String], problems: &mut Problems) {
    for (index, name) in names.iter().enumerate().filter(|(_, name)| !selector::is_namespace_name(name)) {
        let message = format!(
            "no namespace can have the name {}: write one name in each entry, with lowercase letters, digits and '-'",
            quoted(name)
        );
        problems.add(&format!("spec.namespaces[{index}]"), IssueReason::Ignored, message);
    }
}

fn announcement(protocol: Option<Protocol>) -> Announcement {
    match protocol {
        None | Some(Protocol::Bgp) => Announcement::Bgp,
        Some(Protocol::Layer2) => Announcement::Layer2,
        Some(Protocol::Vip) => Announcement::Vip,
    }
}

fn read_gateways(texts: &[String], span: &Pool, is_announced: bool, problems: &mut Problems) -> Vec<IpAddr> {
    let mut gateways: Vec<IpAddr> = Vec::new();
    for (index, text) in texts.iter().enumerate() {
        let field = format!("spec.gateways[{index}]");
        let Some(gateway) = problems.read_address(&field, Some(text), "replies use the node's routing table") else {
            continue;
        };

        let family = IpFamily::of(gateway);
        if gateway.is_unspecified() || gateway.is_loopback() || gateway.is_multicast() {
            problems.report_invalid(&field, format!("{gateway} is not a valid gateway address"));
        } else if gateways.iter().any(|earlier| IpFamily::of(*earlier) == family) {
            problems.report_invalid(&field, format!("ironlb uses only the first {family} gateway: remove this one"));
        } else {
            problems.report_no_effect(
                &field,
                span.size_of(family) == 0,
                &format!("spec.address has no {family} address"),
            );
            problems.report_no_effect(
                &field,
                !is_announced,
                "this Eip only allocates addresses, so the nodes have no routing rules for it",
            );
            gateways.push(gateway);
        }
    }
    gateways
}

fn preferred_nodes(given: &[LabelSelector], is_layer2: bool, problems: &mut Problems) -> Vec<Selector> {
    const FIELD: &str = "spec.layer2.preferredNodeSelectors";
    if !is_layer2 {
        problems.report_no_effect(
            FIELD,
            !given.is_empty(),
            "with BGP, all nodes get traffic; set spec.protocol: layer2",
        );
        return Vec::new();
    }
    given
        .iter()
        .enumerate()
        .filter_map(|(index, one)| problems.read_selector(&format!("{FIELD}[{index}]"), Some(one)))
        .collect()
}

/// An invalid selector must not match nothing, as other selectors do, because that would withdraw live addresses.
fn announced_services(given: &[LabelSelector], is_announced: bool, problems: &mut Problems) -> AnnouncedServices {
    const FIELD: &str = "spec.announcedServiceSelectors";
    if given.is_empty() {
        return AnnouncedServices::All;
    }
    // The selectors still apply, so that the addresses have their marks before the user turns the announcement on.
    problems.report_no_effect(FIELD, !is_announced, "this Eip only allocates addresses");

    let mut selectors = Vec::new();
    for (index, one) in given.iter().enumerate() {
        match selector::check_syntax(one).and_then(|()| selector::read(one)) {
            Ok(selector) => selectors.push(selector),
            Err(problem) => {
                let meanwhile = "each address stays announced or hidden as it is, and new addresses are hidden";
                let message = format!("{problem}; until this is corrected, {meanwhile}");
                problems.report_invalid(&format!("{FIELD}[{index}]"), message);
                return AnnouncedServices::Unreadable;
            }
        }
    }
    AnnouncedServices::Matching(selectors)
}

/// A user who adds settings for BGP to a Layer 2 Eip may forget the switch.
fn bgp_enabled(bgp: Option<&api::EipBgp>, is_layer2: bool, problems: &mut Problems) -> Option<bool> {
    let bgp = bgp?;
    let is_forgotten = is_layer2 && bgp.enabled.is_none() && *bgp != api::EipBgp::default();
    problems.report_no_effect(
        "spec.bgp",
        is_forgotten,
        "to use BGP in addition to Layer 2, set spec.bgp.enabled: true",
    );
    bgp.enabled
}

/// A range may contain the address of a node by accident, so only single addresses qualify.
fn node_addresses(is_allowed: Option<bool>, include: &[AddressRange], problems: &mut Problems) -> BTreeSet<IpAddr> {
    if is_allowed != Some(true) {
        return BTreeSet::new();
    }

    let single: BTreeSet<IpAddr> = include.iter().filter(|range| range.size() == 1).map(AddressRange::first).collect();
    if single.is_empty() {
        let message = "this setting has no effect on ranges: list the address of the node individually in spec.address";
        problems.add("spec.allowNodeAddresses", IssueReason::Ignored, message.to_owned());
    }
    single
}

/// The excluded ranges, and true if an exclusion cannot be read. Then the Eip allocates no address, because the
/// exclusion may protect a host.
fn read_exclude(exclude: &[String], span: &Pool, problems: &mut Problems) -> (Vec<AddressRange>, bool) {
    let mut excluded = Vec::new();
    let mut unreadable = false;
    for (index, text) in exclude.iter().enumerate() {
        let (ranges, bad) = address::parse_list(text);
        let field = format!("spec.exclude[{index}]");
        if let Some(range) = ranges.iter().find(|range| Pool::new(&[**range], &[]).intersection(span).is_empty()) {
            problems.report_no_effect(&field, !span.is_empty(), &format!("{range} is not in spec.address"));
        }
        excluded.extend(ranges);
        unreadable |= !bad.is_empty();

        report_host_bits(&field, text, problems);
        for problem in bad {
            problems
                .report_invalid(&field, format!("{problem}; until this is corrected, the Eip allocates no addresses"));
        }
    }
    (excluded, unreadable)
}

/// The number of addresses that a namespace may have. A negative number is treated as 0, because an allocated address
/// cannot be taken back.
fn read_quota(given: Option<&api::Quota>, problems: &mut Problems) -> Option<u64> {
    let api::Quota { addresses_per_namespace } = *given?;
    let limit = addresses_per_namespace?;
    Some(u64::try_from(limit).unwrap_or_else(|_| {
        problems.report_invalid(
            "spec.quota.addressesPerNamespace",
            format!("negative quota {limit} is treated as 0: use 0 or more, or remove the field for no limit"),
        );
        0
    }))
}

/// Text that cannot be read stays as a name that no node has. So no node announces on an interface that the user did
/// not mean.
fn interface_choice(text: &str, problems: &mut Problems) -> InterfaceChoice {
    interface::parse_choice(text).unwrap_or_else(|problem| {
        problems.report_invalid("spec.interface", problem.to_string());
        InterfaceChoice::Named(bounded_name(text).into())
    })
}

fn interface_names(texts: &[String], problems: &mut Problems) -> Vec<ironlb_model::InterfaceName> {
    let mut names = Vec::with_capacity(texts.len());
    for (index, text) in texts.iter().enumerate() {
        names.push(interface::parse_name(text.trim()).unwrap_or_else(|problem| {
            problems.report_invalid(&format!("spec.layer2.interfaces[{index}]"), problem.to_string());
            bounded_name(text).into()
        }));
    }
    names
}

/// Only `true` is accepted, as in OpenELB's allocator. OpenELB's admission accepted `True` as well, so an issue reports
/// other values.
fn is_default(text: Option<&str>, problems: &mut Problems) -> bool {
    match text {
        Some("true") => true,
        None | Some("" | "false") => false,
        Some(other) => {
            let field = metadata::annotation_path(annotation::DEFAULT_EIP);
            problems.report_invalid(
                &field,
                format!("invalid value {} is treated as false: expected true or false", quoted(other)),
            );
            false
        }
    }
}

/// An unknown word is treated as `Never`, because a shared address cannot be taken back. Only `Cluster` lets namespaces
/// share.
fn read_sharing(text: Option<&str>, problems: &mut Problems) -> Sharing {
    match text {
        None | Some("" | "Namespace") => Sharing::Namespace,
        Some("Cluster") => Sharing::Cluster,
        Some("Never") => Sharing::Never,
        Some(other) => {
            problems.report_invalid(
                "spec.sharing",
                format!("invalid value {} is treated as Never: expected Cluster, Namespace or Never", quoted(other)),
            );
            Sharing::Never
        }
    }
}

/// An unknown word is treated as `Enforce`, the default: a Service cannot use an address that another host has.
fn read_conflict_detection(text: Option<&str>, problems: &mut Problems) -> ConflictDetection {
    match text {
        None | Some("" | "Enforce") => ConflictDetection::Enforce,
        Some("Warn") => ConflictDetection::Warn,
        Some("Disabled") => ConflictDetection::Disabled,
        Some(other) => {
            let message =
                format!("invalid value {} is treated as Enforce: expected Enforce, Warn or Disabled", quoted(other));
            problems.report_invalid("spec.layer2.conflictDetection", message);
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

/// Reads `status.used`. Also returns true if an entry is invalid.
fn read_used(given: &api::EipStatus) -> (BTreeMap<IpAddr, Vec<ServiceId>>, bool) {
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
    (used, has_unreadable_used)
}

fn status(object: &api::Eip) -> EipStatus {
    let Some(given) = &object.status else { return EipStatus::default() };
    let (used, has_unreadable_used) = read_used(given);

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
