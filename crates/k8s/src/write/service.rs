//! The patch of a Service.

use ironlb_api::names::{annotation, finalizer, label};
use ironlb_model::{Change, IngressAddress, ServicePatch, WallTime};
use serde_json::{Map, Value, json};

use super::condition;

/// The strategic merge patch. `services/status` also changes metadata (tested with 1.36), so one request is enough.
pub(super) fn body(patch: &ServicePatch, now: WallTime) -> Value {
    let mut body = json!({"metadata": metadata_changes(patch)});
    let status = status_changes(patch, now);
    if !status.is_empty() {
        body["status"] = Value::Object(status);
    }
    body
}

fn metadata_changes(patch: &ServicePatch) -> Map<String, Value> {
    let mut metadata = Map::new();
    metadata.insert("resourceVersion".to_owned(), json!(patch.version.to_string()));
    if let Some(change) = &patch.label {
        let value = match change {
            Change::Set(eip) => json!(eip.as_str()),
            Change::Remove => Value::Null,
        };
        metadata.insert("labels".to_owned(), json!({label::EIP: value}));
    }
    if let Some(record) = &patch.record {
        // A null removes the annotation.
        let text = (!record.is_empty()).then(|| ironlb_translate::record_text(record));
        metadata.insert("annotations".to_owned(), json!({annotation::ALLOCATION: text}));
    }
    if patch.remove_finalizer {
        metadata.insert("$deleteFromPrimitiveList/finalizers".to_owned(), json!(finalizer::OF_SERVICES));
    }
    metadata
}

fn status_changes(patch: &ServicePatch, now: WallTime) -> Map<String, Value> {
    let mut status = Map::new();
    if let Some(entries) = &patch.ingress {
        // A Service without an address has no list at all.
        let list =
            if entries.is_empty() { Value::Null } else { entries.iter().map(|one| ingress(one, patch)).collect() };
        status.insert("loadBalancer".to_owned(), json!({"ingress": list}));
    }
    if !patch.conditions.is_empty() {
        status.insert("conditions".to_owned(), condition::changes(&patch.conditions, now));
    }
    status
}

fn ingress(entry: &IngressAddress, patch: &ServicePatch) -> Value {
    match entry {
        IngressAddress::Ip(address) if patch.proxied.contains(address) => json!({"ip": address, "ipMode": "Proxy"}),
        IngressAddress::Ip(address) => json!({"ip": address, "ipMode": "VIP"}),
        IngressAddress::Foreign(text) if looks_like_an_address(text) => json!({"ip": text}),
        IngressAddress::Foreign(text) => json!({"hostname": text}),
    }
}

/// A host name has no colon, and its last label is not all digits (RFC 1123 section 2.1).
fn looks_like_an_address(text: &str) -> bool {
    let last_label = text.rsplit('.').next().unwrap_or_default();
    let ends_in_number = !last_label.is_empty() && last_label.bytes().all(|byte| byte.is_ascii_digit());
    text.contains(':') || ends_in_number
}

#[cfg(test)]
mod tests {
    use ironlb_model::{Condition, ConditionStatus, ConditionWrite, Record, ResourceVersion, ServiceId};

    use super::*;

    fn patch() -> ServicePatch {
        ServicePatch {
            id: ServiceId::new("shop", "web"),
            version: ResourceVersion(7),
            ingress: None,
            proxied: vec![],
            label: None,
            record: None,
            conditions: vec![],
            remove_finalizer: false,
        }
    }

    #[test]
    fn patch_has_only_the_requested_changes() {
        assert_eq!(body(&patch(), WallTime(0)), json!({"metadata": {"resourceVersion": "7"}}));
    }

    #[test]
    fn all_changes_are_in_one_patch() {
        let condition = Condition {
            kind: "ironlb.io/AddressAssigned".into(),
            status: ConditionStatus::True,
            reason: "Assigned".into(),
            message: "m".to_owned(),
        };
        let full = ServicePatch {
            ingress: Some(vec![
                IngressAddress::Ip("192.0.2.7".parse().unwrap()),
                IngressAddress::Ip("2001:db8::7".parse().unwrap()),
                IngressAddress::Foreign("lb.example.org".to_owned()),
                IngressAddress::Foreign("1.2..3".to_owned()),
            ]),
            proxied: vec!["2001:db8::7".parse().unwrap()],
            label: Some(Change::Set("pool".into())),
            record: Some(Record::of(["192.0.2.7".parse().unwrap()])),
            conditions: vec![
                ConditionWrite::Set { condition: condition.clone(), transition: true },
                ConditionWrite::Set { condition, transition: false },
                ConditionWrite::Remove { kind: "ironlb.io/Announced".to_owned() },
            ],
            remove_finalizer: true,
            ..patch()
        };

        assert_eq!(
            body(&full, WallTime(1_767_323_045)),
            json!({
                "metadata": {
                    "resourceVersion": "7",
                    "labels": {"eip.openelb.kubesphere.io/v1alpha2": "pool"},
                    "annotations": {"ironlb.io/allocation": r#"{"addresses":[{"ip":"192.0.2.7"}]}"#},
                    "$deleteFromPrimitiveList/finalizers":
                        ["finalizer.lb.kubesphere.io/v1alpha1", "node-proxy.openelb.kubesphere.io/finalizer"],
                },
                "status": {
                    "loadBalancer": {"ingress": [{"ip": "192.0.2.7", "ipMode": "VIP"}, {"ip": "2001:db8::7", "ipMode": "Proxy"},
                                                 {"hostname": "lb.example.org"}, {"ip": "1.2..3"}]},
                    "conditions": [
                        {"type": "ironlb.io/AddressAssigned", "status": "True", "reason": "Assigned", "message": "m",
                         "lastTransitionTime": "2026-01-02T03:04:05Z"},
                        {"type": "ironlb.io/AddressAssigned", "status": "True", "reason": "Assigned", "message": "m"},
                        {"$patch": "delete", "type": "ironlb.io/Announced"},
                    ],
                },
            })
        );
    }

    #[test]
    fn released_address_leaves_no_empty_list() {
        let released = ServicePatch {
            ingress: Some(vec![]),
            label: Some(Change::Remove),
            record: Some(Record::default()),
            ..patch()
        };
        assert_eq!(
            body(&released, WallTime(0)),
            json!({
                "metadata": {"resourceVersion": "7", "labels": {"eip.openelb.kubesphere.io/v1alpha2": null},
                             "annotations": {"ironlb.io/allocation": null}},
                "status": {"loadBalancer": {"ingress": null}},
            })
        );
    }
}
