//! Which annotation of a Service takes precedence for its addresses, its Eip and its sharing key.

use std::net::IpAddr;

use ironlb_model::{IpFamily, Record, Request, RequestDetails, RequestSource, Service, ShortVec};
use k8s_openapi::api::core::v1::ServiceSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{cut, eip_name};
use crate::problems::Problems;
use crate::record::MAX_REQUEST;
use crate::record::has_room_for;
use crate::{metadata, requested};

/// A field or an annotation, and its value.
type Written<'o> = (RequestSource, &'o str);

/// Sets the requests of a Service whose other fields are read.
pub(super) fn read(meta: &ObjectMeta, spec: &ServiceSpec, service: &mut Service, problems: &mut Problems) {
    let mut details = RequestDetails::default();
    read_addresses(meta, spec, service, &mut details, problems);
    read_eip(meta, service, &mut details, problems);

    // A new key moves no address, so the record does not matter here.
    let key = pick_winner(&find_annotations(meta, Request::SharingKey), Request::SharingKey, &mut details);
    details.sharing_key = key.map(|(source, text)| (source, cut(text, MAX_REQUEST).into()));

    if details != RequestDetails::default() {
        service.details = Some(Box::new(details));
    }
}

/// The annotations for this request. An empty one of OpenELB is kept and means "any", as in OpenELB since 0.6:
/// otherwise the address of an adopted Service would change. Other empty ones are ignored, because charts write them
/// for values that are not set.
fn find_annotations(meta: &ObjectMeta, request: Request) -> Vec<Written<'_>> {
    let all =
        request.annotations().filter_map(|(source, name)| Some((source, metadata::annotation(meta, name)?.trim())));
    all.filter(|(source, text)| !text.is_empty() || source.is_read_by_openelb()).collect()
}

/// The annotations for this request, beginning with the one that takes precedence. Records the values for
/// [`Record::overridden`].
fn rank_annotations<'o>(
    meta: &'o ObjectMeta,
    request: Request,
    record: &Record,
    details: &mut RequestDetails,
) -> Vec<Written<'o>> {
    let mut all = find_annotations(meta, request);

    if is_first_a_copy(&all, request, record) {
        all.swap(0, 1);
    }

    details.overridden.extend(overridden_values(&all, request));
    all
}

/// The values that disagree with the first annotation in `ranked`.
fn overridden_values(ranked: &[Written<'_>], request: Request) -> Vec<String> {
    let [(source, winner), others @ ..] = ranked else { return Vec::new() };
    // While ironlb's annotation takes precedence, each change of its value is a new request.
    if source.is_own() {
        return Vec::new();
    }

    let values = others.iter().map(|(_, value)| *value);
    values.filter(|value| !agree(request, winner, value) && has_room_for(value)).map(str::to_owned).collect()
}

/// True if ironlb's annotation comes first, but only copies a value that was overridden before. It then loses its
/// precedence.
fn is_first_a_copy(all: &[Written<'_>], request: Request, record: &Record) -> bool {
    let [(source, first), (_, second), ..] = *all else { return false };
    if !source.is_own() {
        return false;
    }

    let was_first_overridden = record.overridden.iter().any(|value| agree(request, value, first));
    // If the second value was overridden too, the user has removed the annotation that took precedence.
    let was_second_overridden = record.overridden.iter().any(|value| value == second);
    was_first_overridden && !was_second_overridden
}

/// True if `other` requests nothing beyond `winner`.
fn agree(request: Request, winner: &str, other: &str) -> bool {
    if request == Request::Addresses
        && let (Ok(winner), Ok(other)) = (requested::parse_list(winner), requested::parse_list(other))
    {
        // `spec.loadBalancerIP` has room for only one address.
        return other.iter().all(|address| winner.contains(address));
    }
    other.is_empty() || winner == other
}

/// The field that takes precedence. Records the first one that disagrees with it, unless OpenELB accepted both without
/// a warning.
fn pick_winner<'o>(all: &[Written<'o>], request: Request, details: &mut RequestDetails) -> Option<Written<'o>> {
    let (&(source, text), others) = all.split_first()?;
    for &(other, other_text) in others {
        let is_accepted = source.is_read_by_openelb() && other.is_read_by_openelb();
        if !is_accepted && !agree(request, text, other_text) {
            details.disagreement.get_or_insert((source, other));
        }
    }
    Some((source, text))
}

fn read_eip(meta: &ObjectMeta, service: &mut Service, details: &mut RequestDetails, problems: &mut Problems) {
    let all = rank_annotations(meta, Request::Eip, &service.past.record, details);
    let Some((source, text)) = pick_winner(&all, Request::Eip, details) else { return };

    if text.len() > MAX_REQUEST {
        problems
            .report_invalid(&field(source), format!("only the first {MAX_REQUEST} bytes are read: list fewer Eips"));
    }
    service.wanted_eip = eip_name(Some(cut(text, MAX_REQUEST)));
    service.eip_source = Some(source);
}

fn read_addresses(
    meta: &ObjectMeta,
    spec: &ServiceSpec,
    service: &mut Service,
    details: &mut RequestDetails,
    problems: &mut Problems,
) {
    let in_spec = spec.load_balancer_ip.as_deref().map(|text| (RequestSource::LoadBalancerIp, text));
    let mut all = rank_annotations(meta, Request::Addresses, &service.past.record, details);
    all.extend(in_spec);
    let Some((source, text)) = pick_winner(&all, Request::Addresses, details) else { return };

    service.request_source = Some(source);
    match requested::parse(text, &held_or_recorded(service)) {
        Ok(requested) => service.requested = requested,
        Err(message) => {
            problems.report_invalid(&field(source), format!("invalid address request: {message}"));
            service.requested_unreadable = Some(cut(text, MAX_REQUEST).to_owned());
            details.unreadable_because = message.to_string();
        }
    }

    let spec_address = in_spec.and_then(|(_, text)| requested::parse(text, &[]).ok()?.first().copied());
    // Two rules keep the address of a migrated Service: one for the annotations of other load balancers, and one for
    // OpenELB's. Both apply to ironlb's annotation, because it can replace either kind.
    if !source.is_read_by_openelb() {
        ignore_old_requests(source, spec_address, service, details);
    }
    if source.is_read_by_openelb() || source.is_own() {
        service.overruled_request = spec_address.filter(|address| !service.requested.contains(address));
    }
}

/// Removes the requests for which [`is_ignored`] is true.
fn ignore_old_requests(
    source: RequestSource,
    in_spec: Option<IpAddr>,
    service: &mut Service,
    details: &mut RequestDetails,
) {
    let ignored: ShortVec<IpAddr> = service.requested.iter().copied().filter(|one| is_ignored(*one, service)).collect();
    if ignored.is_empty() {
        return;
    }

    service.requested.retain(|address| !ignored.contains(address));
    if service.requested.is_empty() {
        service.request_source = None;
    }

    if let Some(address) = in_spec
        && ignored.iter().any(|other| IpFamily::of(*other) == IpFamily::of(address))
    {
        fall_back_to_spec(address, source, service);
    }

    // An ignored annotation does not override `spec.loadBalancerIP`.
    if matches!(details.disagreement, Some((_, RequestSource::LoadBalancerIp))) {
        details.disagreement = None;
    }
    details.ignored = Some((source, ignored));
}

/// Lets the address in `spec.loadBalancerIP` take the place of an ignored request.
fn fall_back_to_spec(address: IpAddr, ignored_source: RequestSource, service: &mut Service) {
    // Beside ironlb's annotation it moves no address, because OpenELB's annotation may have overridden it until now.
    if ignored_source.is_own() && would_replace(address, service) {
        return;
    }
    service.request_source.get_or_insert(RequestSource::LoadBalancerIp);
    service.requested.push(address);
}

/// True if this request would replace an address of the Service, and nothing shows that the user made it later.
fn is_ignored(requested: IpAddr, service: &Service) -> bool {
    if !would_replace(requested, service) {
        return false;
    }
    if service.past.record.addresses.is_empty() {
        // `kubectl replace` removes the record, but not the conditions.
        return !service.has_address_from_ironlb() || service.past.trusted.had_ignored_request;
    }
    service.past.record.ignored_requests.contains(&requested)
}

/// The record counts, because a Service whose status was lost gets its addresses back.
fn held_or_recorded(service: &Service) -> Vec<IpAddr> {
    service.addresses().chain(service.past.record.all()).collect()
}

fn would_replace(requested: IpAddr, service: &Service) -> bool {
    let had = held_or_recorded(service);
    had.iter().any(|held| IpFamily::of(*held) == IpFamily::of(requested)) && !had.contains(&requested)
}

fn field(source: RequestSource) -> String {
    source.annotation().map_or_else(|| source.to_string(), metadata::annotation_path)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const OWN: &str = "ironlb.io/addresses";
    const OPENELB: &str = "eip.openelb.kubesphere.io/v1alpha1";
    const METALLB: &str = "metallb.io/loadBalancerIPs";
    const RECORD: &str = "ironlb.io/allocation";
    const PLAIN: &str = r#"{"addresses": [{"ip": "10.0.0.1"}]}"#;
    const IGNORING: &str = r#"{"addresses": [{"ip": "10.0.0.1"}], "ignoredRequests": ["10.0.0.2"]}"#;

    fn service(annotations: &Value, in_spec: Option<&str>, holds: &[&str]) -> Service {
        let ingress: Vec<Value> = holds.iter().map(|ip| json!({"ip": ip})).collect();
        let object = json!({
            "metadata": {"annotations": annotations}, "spec": {"loadBalancerIP": in_spec}, "status": {"loadBalancer": {"ingress": ingress}},
        });
        crate::service(&serde_json::from_value(object).unwrap()).0
    }

    /// The addresses that count, `!` before ignored ones, and `?` before a field that disagrees.
    fn summary(service: &Service) -> String {
        let details = service.details.clone().unwrap_or_default();
        let ignored = details.ignored.into_iter().flat_map(|(_, all)| all).map(|address| format!("!{address}"));
        let other = details.disagreement.map(|(_, other)| format!("?{other}"));
        service.requested.iter().map(ToString::to_string).chain(ignored).chain(other).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn each_annotation_of_the_table_counts_alone() {
        for (source, name) in Request::Addresses.annotations() {
            let read = service(&json!({name: " 10.0.0.1, fd00::1"}), None, &[]);
            assert_eq!(summary(&read).as_str(), "10.0.0.1 fd00::1");
            assert_eq!(read.request_source, Some(source));
        }

        for (_, name) in Request::Eip.annotations() {
            assert_eq!(service(&json!({name: "pool"}), None, &[]).wanted_eip, Some("pool".into()));
        }

        for (_, name) in Request::SharingKey.annotations() {
            assert_eq!(service(&json!({name: "dns"}), None, &[]).sharing_key(), Some("dns"));
            assert_eq!(service(&json!({name: " "}), None, &[]).details, None);
        }
    }

    #[test]
    fn first_field_counts_and_another_that_disagrees_is_noted() {
        for (annotations, in_spec, wanted) in [
            (
                json!({OPENELB: "10.0.0.1", METALLB: "10.0.0.2"}),
                None,
                "10.0.0.1 ?annotation metallb.io/loadBalancerIPs",
            ),
            (json!({OPENELB: "", METALLB: "10.0.0.2"}), None, "?annotation metallb.io/loadBalancerIPs"),
            (json!({OPENELB: "fd00::1,10.0.0.1", METALLB: "10.0.0.1,fd00:0::1"}), None, "fd00::1 10.0.0.1"),
            (
                json!({METALLB: "10.0.0.1", "lbipam.cilium.io/ips": "x"}),
                None,
                "10.0.0.1 ?annotation lbipam.cilium.io/ips",
            ),
            (json!({METALLB: "10.0.0.1"}), Some("10.0.0.2"), "10.0.0.1 ?spec.loadBalancerIP"),
            (json!({"kube-vip.io/loadbalancerIPs": "10.0.0.1,fd00::1"}), Some("10.0.0.1"), "10.0.0.1 fd00::1"),
            (
                json!({OWN: "10.0.0.1", OPENELB: "10.0.0.2"}),
                None,
                "10.0.0.1 ?annotation eip.openelb.kubesphere.io/v1alpha1",
            ),
            (json!({OWN: "10.0.0.1"}), Some("10.0.0.2"), "10.0.0.1 ?spec.loadBalancerIP"),
            (json!({OWN: "10.0.0.1", OPENELB: ""}), None, "10.0.0.1"),
            (json!({OWN: " ", OPENELB: "10.0.0.2"}), None, "10.0.0.2"),
            (
                json!({"ironlb.io/eip": "a", "eip.openelb.kubesphere.io/v1alpha2": "b"}),
                None,
                "?annotation eip.openelb.kubesphere.io/v1alpha2",
            ),
            (json!({"ironlb.io/eip": "", "eip.openelb.kubesphere.io/v1alpha2": "b"}), None, ""),
            (
                json!({"ironlb.io/sharing-key": "a", "metallb.io/allow-shared-ip": "b"}),
                None,
                "?annotation metallb.io/allow-shared-ip",
            ),
            (json!({METALLB: ""}), Some("10.0.0.2"), "10.0.0.2"),
            (json!({OPENELB: "10.0.0.1"}), Some("10.0.0.2"), "10.0.0.1"),
            (
                json!({"eip.openelb.kubesphere.io/v1alpha2": "a", "metallb.io/address-pool": "b"}),
                None,
                "?annotation metallb.io/address-pool",
            ),
        ] {
            let read = service(&annotations, in_spec, &[]);

            assert_eq!(summary(&read), wanted, "{annotations}");
        }
    }

    #[test]
    fn only_a_request_that_the_user_has_changed_replaces_an_address() {
        for (annotations, in_spec, holds, wanted) in [
            (json!({METALLB: "10.0.0.2"}), None, &["10.0.0.1"][..], "!10.0.0.2"),
            (json!({METALLB: "10.0.0.2", RECORD: IGNORING}), None, &["10.0.0.1"], "!10.0.0.2"),
            (json!({METALLB: "10.0.0.2", RECORD: r#"{"inherited": ["10.0.0.1"]}"#}), None, &[], "!10.0.0.2"),
            (json!({METALLB: "10.0.0.2"}), Some("10.0.0.1"), &["10.0.0.1"], "10.0.0.1 !10.0.0.2"),
            (json!({METALLB: "10.0.0.2,fd00::2"}), None, &["10.0.0.1"], "fd00::2 !10.0.0.2"),
            (json!({METALLB: "fd00::2"}), Some("10.0.0.3"), &["10.0.0.1", "fd00::1"], "!fd00::2"),
            (json!({OWN: "10.0.0.2"}), Some("10.0.0.3"), &["10.0.0.1"], "!10.0.0.2"),
            (json!({METALLB: "10.0.0.1"}), None, &["10.0.0.1"], "10.0.0.1"),
            (json!({METALLB: "10.0.0.3", RECORD: IGNORING}), None, &["10.0.0.1"], "10.0.0.3"),
            (json!({METALLB: "10.0.0.2", RECORD: PLAIN}), None, &["10.0.0.1"], "10.0.0.2"),
            (json!({OPENELB: "10.0.0.2"}), None, &["10.0.0.1"], "10.0.0.2"),
            (json!({METALLB: "10.0.0.1,10.0.0.2"}), Some("10.0.0.1"), &["10.0.0.1", "10.0.0.2"], "10.0.0.1 10.0.0.2"),
            (json!({METALLB: "10.0.0.3,10.0.0.4"}), None, &["10.0.0.1", "10.0.0.2"], ""),
        ] {
            assert_eq!(summary(&service(&annotations, in_spec, holds)), wanted, "{annotations}");
        }
    }

    /// The record of this Service after it got 10.0.0.1.
    fn record_of(service: &Service) -> Record {
        let allocated = ironlb_model::Allocated { ip: [10, 0, 0, 1].into(), requested_eip: service.wanted_eip.clone() };
        let overridden = service.details.clone().unwrap_or_default().overridden;
        Record { addresses: [allocated].into_iter().collect(), overridden, ..Record::default() }
    }

    #[test]
    fn renaming_an_overridden_address_annotation_is_no_new_request() {
        let overridden = "10.0.0.2, fd00::2";
        let before = service(&json!({OPENELB: "10.0.0.1", METALLB: overridden}), None, &[]);
        let record = crate::record_text(&record_of(&before));

        let after = service(&json!({OPENELB: "10.0.0.1", OWN: overridden, RECORD: record}), None, &["10.0.0.1"]);

        assert_eq!(after.requested, [IpAddr::from([10, 0, 0, 1])]);
    }

    #[test]
    fn renaming_an_overridden_eip_annotation_is_no_new_request() {
        let of_openelb = "eip.openelb.kubesphere.io/v1alpha2";
        let before = service(&json!({of_openelb: "blue", "metallb.io/address-pool": "dark-green"}), None, &[]);
        let record = crate::record_text(&record_of(&before));

        let after =
            service(&json!({of_openelb: "blue", "ironlb.io/eip": "dark-green", RECORD: record}), None, &["10.0.0.1"]);

        assert_eq!(after.wanted_eip, Some("blue".into()));
    }

    #[test]
    fn a_renamed_annotation_takes_precedence_once_the_overriding_one_is_removed() {
        let three = json!({OPENELB: "10.0.0.1", METALLB: "10.0.0.2", "lbipam.cilium.io/ips": "10.0.0.3"});
        let record = crate::record_text(&record_of(&service(&three, None, &[])));

        let after = service(&json!({OWN: "10.0.0.3", METALLB: "10.0.0.2", RECORD: record}), None, &["10.0.0.1"]);

        assert_eq!(after.requested, [IpAddr::from([10, 0, 0, 3])]);
    }

    /// Otherwise the controller would write the record again and again.
    #[test]
    fn the_record_of_hostile_annotations_is_read_back_unchanged() {
        for (what, overridden) in [("long", "a".repeat(20 * 1024)), ("escaped in JSON", "\u{1}".repeat(253))] {
            let mut annotations = json!({});
            for (source, name) in Request::Addresses.annotations().chain(Request::Eip.annotations()) {
                if source.is_read_by_openelb() {
                    annotations[name] = json!("\u{2}".repeat(MAX_REQUEST));
                } else if !source.is_own() {
                    annotations[name] = json!(overridden);
                }
            }
            let written = record_of(&service(&annotations, None, &[]));

            let read = crate::record(&crate::record_text(&written));

            assert_eq!(read, written, "{what}");
        }
    }

    /// The allocator needs both requests, because a Service may have the address in its spec from OpenELB 0.5.
    #[test]
    fn the_address_in_the_spec_is_kept_beside_an_annotation_of_openelb_or_ironlb() {
        for name in [OPENELB, OWN] {
            let read = service(&json!({name: "10.0.0.2", RECORD: PLAIN}), Some("10.0.0.1"), &["10.0.0.1"]);

            assert_eq!(read.overruled_request, Some([10, 0, 0, 1].into()), "{name}");
        }
    }
}
