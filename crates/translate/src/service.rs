//! Reads a Service: its requests and its status.

mod requests;

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_api::names::{annotation, condition, finalizer, label, manager};
use ironlb_model::well_known::LOAD_BALANCER_CLASS;
use ironlb_model::{
    Announcement, EipName, FamilyPolicy, IngressAddress, IpFamily, Issue, IssueReason, ObjectRef, OptIn, Past, Port,
    PortName, Prefix, Request, Service, ServiceId, TrafficPolicy, Transport, Trusted,
};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ManagedFieldsEntry, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::problems::{Problems, non_blank};
use crate::quote::quoted;
use crate::{metadata, record};

/// ironlb reads this many source ranges of each family. Later ones get no answer to `ping`. Chosen: several times the
/// ranges of a large CDN.
const MAX_SOURCE_RANGES: usize = 128;

/// The names of ironlb and OpenELB. OpenELB was called Porter, and then PorterLB.
const OWN_NAMES: [&str; 5] = ["openelb", "ironlb", LOAD_BALANCER_CLASS, "porter", "porterlb"];

const OPENELB_REQUESTS: [&str; 3] = [annotation::WANTED_ADDRESS, annotation::WANTED_EIP, annotation::PROTOCOL];

/// The prefixes of which ironlb knows every annotation, each with the one that a controller writes. MetalLB's are in
/// its `controller/service.go`.
const CHECKED_PREFIXES: [(&str, &str); 3] = [
    ("metallb.universe.tf/", "metallb.universe.tf/ip-allocated-from-pool"),
    ("metallb.io/", "metallb.io/ip-allocated-from-pool"),
    ("ironlb.io/", annotation::ALLOCATION),
];

#[must_use]
pub fn service(object: &core::Service) -> (Service, Vec<Issue>) {
    let meta = &object.metadata;
    let id = ServiceId::new(meta.namespace.as_deref().unwrap_or_default(), meta.name.as_deref().unwrap_or_default());
    let default_spec = core::ServiceSpec::default();
    let spec = object.spec.as_ref().unwrap_or(&default_spec);
    let mut problems = Problems::of(ObjectRef::Service(id.clone()));

    let status = object.status.as_ref();
    let shown = status.and_then(|s| s.load_balancer.as_ref()?.ingress.as_deref()).unwrap_or_default();
    let ranges = spec.load_balancer_source_ranges.as_deref().filter(|all| !all.is_empty());
    let annotated_ranges =
        non_blank(metadata::annotation(meta, annotation::SOURCE_RANGES)).filter(|_| ranges.is_none());

    let mut read = Service {
        uid: meta.uid.clone().unwrap_or_default(),
        version: metadata::version(meta),
        created: metadata::created(meta),
        deleting: meta.deletion_timestamp.is_some(),
        is_load_balancer: spec.type_.as_deref() == Some("LoadBalancer"),
        load_balancer_class: spec.load_balancer_class.clone(),
        opt_in: opt_in(meta),
        has_openelb_request: OPENELB_REQUESTS.iter().any(|name| metadata::annotation(meta, name).is_some()),
        wanted_eip: None,
        wanted_protocol: wanted_protocol(meta, &mut problems),
        overruled_request: None,
        requested: Vec::new(),
        request_source: None,
        eip_source: None,
        requested_unreadable: None,
        details: None,
        past: past(meta, status.and_then(|status| status.conditions.as_deref())),
        cluster_addresses: spec.cluster_ips.iter().flatten().filter_map(|text| parse_stored(text)).collect(),
        external_ips: spec.external_ips.iter().flatten().filter_map(|text| parse_stored(text)).collect(),
        families: spec.ip_families.iter().flatten().filter_map(|family| family_of(family)).collect(),
        family_policy: match spec.ip_family_policy.as_deref() {
            Some("PreferDualStack") => FamilyPolicy::PreferDualStack,
            Some("RequireDualStack") => FamilyPolicy::RequireDualStack,
            _ => FamilyPolicy::SingleStack,
        },
        traffic_policy: match spec.external_traffic_policy.as_deref() {
            Some("Local") => TrafficPolicy::Local,
            _ => TrafficPolicy::Cluster,
        },
        health_check_node_port: spec.health_check_node_port.and_then(|p| u16::try_from(p).ok()).filter(|p| *p != 0),
        is_always_announced: is_always_announced(meta, &mut problems),
        has_affinity: spec.session_affinity.as_deref() == Some("ClientIP"),
        source_ranges: ranges.map(source_ranges),
        unrestricted_families: ranges.map_or_default(unrestricted_families),
        has_ranges_only_in_annotation: annotated_ranges.is_some_and(restricts_clients),
        has_node_ports: spec.ports.iter().flatten().any(|port| port.node_port.is_some_and(|number| number != 0)),
        ports: spec.ports.iter().flatten().filter_map(port).collect(),
        port_names: spec.ports.iter().flatten().filter_map(named_port).collect(),
        selector: metadata::pairs(spec.selector.as_ref()),
        labels: metadata::labels(meta),
        eip_label: eip_name(meta.labels.as_ref().and_then(|l| l.get(label::EIP)).map(String::as_str)),
        has_openelb_finalizer: finalizer::OF_SERVICES.iter().any(|finalizer| metadata::has_finalizer(meta, finalizer)),
        ingress: shown.iter().map(ingress).collect(),
        proxied: proxied(shown),
        status_writer: status_writer(meta),
        id,
    };

    report_unknown_annotations(meta, &mut problems);
    requests::read(meta, spec, &mut read, &mut problems);
    if let Some(of_calico) = calico_request(meta) {
        read.details.get_or_insert_default().of_calico = of_calico;
    }
    // Last, because the Event of a Service shows its last issue, and this one concerns its security.
    problems.report_no_effect(
        &metadata::annotation_path(annotation::SOURCE_RANGES),
        annotated_ranges.is_some(),
        "kube-proxy ignores it, so it keeps no client out; put the ranges into spec.loadBalancerSourceRanges",
    );
    (read, problems.issues)
}

fn past(meta: &ObjectMeta, conditions: Option<&[Condition]>) -> Past {
    let own = metadata::conditions(conditions, |kind| Trusted::CONDITIONS.contains(&kind));
    let assigned_at = metadata::condition_times(conditions).get(condition::ADDRESS_ASSIGNED).copied();
    let record = metadata::annotation(meta, annotation::ALLOCATION).map_or_default(record);
    Past { record, trusted: Trusted::read(own, assigned_at) }
}

/// True if this list of ranges has no `/0`, which many charts write by default.
fn restricts_clients(list: &str) -> bool {
    list.split(',').filter_map(source_range).all(|range| range.prefix_len() > 0)
}

fn proxied(shown: &[core::LoadBalancerIngress]) -> Option<Box<[IpAddr]>> {
    shown.iter().find(|entry| entry.ip_mode.is_some())?;
    let proxied = shown.iter().filter(|entry| entry.ip_mode.as_deref() == Some("Proxy"));
    Some(proxied.filter_map(|entry| parse_stored(entry.ip.as_deref()?)).collect())
}

/// Calico accepts one address of each family.
fn calico_request(meta: &ObjectMeta) -> Option<ironlb_model::ShortVec<IpAddr>> {
    let text = metadata::annotation(meta, annotation::CALICO_ADDRESSES)?;
    let entries =
        text.split(',').take(2).map(|entry| entry.trim_matches(|c: char| "[]\"'".contains(c) || c.is_whitespace()));
    Some(entries.filter_map(parse_stored).collect())
}

fn opt_in(meta: &ObjectMeta) -> OptIn {
    match metadata::annotation(meta, annotation::OPT_IN) {
        // Charts write an empty text for a value that is not set.
        None | Some("") => OptIn::Absent,
        Some(annotation::OPT_IN_IRONLB) => OptIn::Ours,
        Some(annotation::OPT_IN_VALUE) => OptIn::OpenElb,
        Some(value) if OWN_NAMES.iter().any(|name| value.trim().eq_ignore_ascii_case(name)) => OptIn::Mistaken,
        Some(_) => OptIn::Other,
    }
}

fn wanted_protocol(meta: &ObjectMeta, problems: &mut Problems) -> Option<Announcement> {
    match metadata::annotation(meta, annotation::PROTOCOL)?.trim() {
        "" => None,
        "bgp" => Some(Announcement::Bgp),
        "layer2" => Some(Announcement::Layer2),
        "vip" => Some(Announcement::Vip),
        other => {
            let message = format!("ignoring invalid protocol {}: expected bgp, layer2 or vip", quoted(other));
            problems.add(&metadata::annotation_path(annotation::PROTOCOL), IssueReason::Ignored, message);
            None
        }
    }
}

/// Reports only the first one of each prefix, because a tenant chooses their number.
fn report_unknown_annotations(meta: &ObjectMeta, problems: &mut Problems) {
    for (prefix, written) in CHECKED_PREFIXES {
        let mut names = meta.annotations.iter().flatten().map(|(name, _)| name.as_str());
        let is_known = |name: &str| name == written || name == annotation::ANNOUNCE || Request::is_annotation(name);
        if let Some(name) = names.find(|name| name.starts_with(prefix) && !is_known(name)) {
            let requests = [Request::Addresses, Request::Eip, Request::SharingKey].map(Request::annotations);
            let all = requests.into_iter().flatten().map(|(_, name)| name).chain([annotation::ANNOUNCE]);
            let supported = Vec::from_iter(all.filter(|name| name.starts_with(prefix))).join(", ");
            let why = format!("the supported annotations are {supported}");
            problems.report_no_effect(&metadata::annotation_path(name), true, &why);
        }
    }
}

fn is_always_announced(meta: &ObjectMeta, problems: &mut Problems) -> bool {
    let value = metadata::annotation(meta, annotation::ANNOUNCE).unwrap_or_default().trim();
    // No schema checks an annotation, so the case does not matter.
    let is_always = value.eq_ignore_ascii_case("Always");
    if !is_always && !value.is_empty() {
        let message = format!("ignoring invalid value {}: set it to Always, or remove the annotation", quoted(value));
        problems.add(&metadata::annotation_path(annotation::ANNOUNCE), IssueReason::Ignored, message);
    }
    is_always
}

/// The last other controller that wrote the status. A controller that owns the addresses comes first.
fn status_writer(meta: &ObjectMeta) -> Option<String> {
    let entries = meta.managed_fields.iter().flatten();
    let others = entries.filter(|entry| {
        entry.subresource.as_deref() == Some("status") && entry.manager.as_deref() != Some(manager::CONTROLLER)
    });
    let owns_addresses = |entry: &ManagedFieldsEntry| {
        entry.fields_v1.as_ref().is_some_and(|fields| fields.0.pointer("/f:status/f:loadBalancer").is_some())
    };
    let last =
        others.max_by_key(|entry| (owns_addresses(entry), entry.time.as_ref().map(|time| time.0.as_second())))?;
    last.manager.clone()
}

/// Reads a range as kube-proxy does: with spaces around it, leading zeros, or IPv4 in IPv6 form.
fn source_range(text: &str) -> Option<Prefix> {
    let (written, length) = text.trim().split_once('/')?;
    let address = parse_stored(written)?;
    let mapped_bits = if address.is_ipv4() && written.contains(':') { 96 } else { 0 };
    let length = length.parse::<u8>().ok()?.checked_sub(mapped_bits)?;
    Some(Prefix::new(address, length).ok()?.trunc())
}

fn source_ranges(texts: &[String]) -> Box<[Prefix]> {
    let ranges = texts.iter().filter_map(|text| source_range(text));
    let (v4, v6): (Vec<_>, Vec<_>) = ranges.partition(|range| range.addr().is_ipv4());
    [v4, v6].into_iter().flat_map(|of_family| of_family.into_iter().take(MAX_SOURCE_RANGES)).collect()
}

/// kube-proxy reads only the ranges of an address's family, and admits all clients if there are none.
fn unrestricted_families(texts: &[String]) -> Box<[IpFamily]> {
    let mut ranges = Vec::new();
    for text in texts {
        match text.trim().parse::<Prefix>() {
            Ok(range) if range.addr().to_canonical() == range.addr() => ranges.push(range),
            // kube-proxy accepts more forms, and can read an IPv4-mapped range as IPv4. So this entry may restrict
            // either family.
            _ => return Box::default(),
        }
    }

    let unrestricted = IpFamily::ALL.into_iter().filter(|family| {
        let of_family = ranges.iter().filter(|range| IpFamily::of(range.addr()) == *family);
        matches!(of_family.map(Prefix::prefix_len).min(), None | Some(0))
    });
    unrestricted.collect()
}

fn cut(text: &str, bytes: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes)).unwrap_or_default()
}

fn eip_name(text: Option<&str>) -> Option<EipName> {
    text.map(str::trim).filter(|name| !name.is_empty()).map(Into::into)
}

pub(crate) fn family_of(text: &str) -> Option<IpFamily> {
    match text {
        "IPv4" => Some(IpFamily::V4),
        "IPv6" => Some(IpFamily::V6),
        _ => None,
    }
}

fn port(given: &core::ServicePort) -> Option<Port> {
    port_of(given.protocol.as_deref(), given.port)
}

/// `targetPort` of each port: a number or a name.
#[must_use]
pub fn target_ports(object: &core::Service) -> BTreeMap<Port, String> {
    let target = |given: &core::ServicePort| match given.target_port.as_ref()? {
        IntOrString::Int(number) => Some(number.to_string()),
        IntOrString::String(name) => Some(name.clone()),
    };
    let ports = object.spec.iter().flat_map(|spec| &spec.ports).flatten();
    ports.filter_map(|given| Some((port(given)?, target(given)?))).collect()
}

fn named_port(given: &core::ServicePort) -> Option<(Port, PortName)> {
    Some((port(given)?, given.name.as_deref()?.into()))
}

pub(crate) fn port_of(protocol: Option<&str>, number: i32) -> Option<Port> {
    let transport = match protocol {
        None | Some("TCP") => Transport::Tcp,
        Some("UDP") => Transport::Udp,
        Some("SCTP") => Transport::Sctp,
        Some(_) => return None,
    };
    Some(Port { transport, number: u16::try_from(number).ok().filter(|number| *number != 0)? })
}

fn ingress(given: &core::LoadBalancerIngress) -> IngressAddress {
    let text = given.ip.as_deref().unwrap_or_default();
    match parse_stored(text) {
        Some(address) => IngressAddress::Ip(address),
        None if text.is_empty() => IngressAddress::Foreign(given.hostname.clone().unwrap_or_default()),
        None => IngressAddress::Foreign(text.to_owned()),
    }
}

/// Reads an address from a status. Accepts every form that API servers have ever accepted: leading zeros in IPv4, IPv4
/// in IPv6 form. Such an address is in use, too.
pub(crate) fn parse_stored(text: &str) -> Option<IpAddr> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return Some(address.to_canonical());
    }

    // Unlike the parser for addresses, the one for numbers accepts leading zeros. It also accepts a plus sign.
    if text.contains('+') {
        return None;
    }
    let octets: Vec<u8> = text.split('.').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    <[u8; 4]>::try_from(octets).ok().map(IpAddr::from)
}

#[cfg(test)]
mod tests;
