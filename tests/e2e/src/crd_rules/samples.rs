//! Creates an object of each kind from its schema, with all fields set.

use serde_json::{Map, Value, json};

use super::crds;

/// `{spec, status}` of a kind with every field of its `v1alpha2` schema (a Speaker's only version is `v1alpha1`).
pub(super) fn full(kind: &str) -> Value {
    let version = if kind == "Speaker" { "v1alpha1" } else { "v1alpha2" };
    let root = crds::schema(kind, version);
    let mut number = 0;
    let mut object = Map::new();
    for part in ["spec", "status"] {
        let schema = &root["properties"][part];
        if schema.is_object() {
            object.insert(part.to_owned(), value_of(schema, &format!(".{part}"), &mut number));
        }
    }
    Value::Object(object)
}

/// A value for a schema. Numbers and texts differ from field to field, so that swapped fields are found.
fn value_of(schema: &Value, path: &str, number: &mut u32) -> Value {
    if let Some(value) = particular(path) {
        return value;
    }
    if let Some(first) = schema["enum"].get(0) {
        return first.clone();
    }
    *number += 1;
    match schema["type"].as_str() {
        Some("object") if schema["properties"].is_object() => schema["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(name, _)| !is_short_form(schema, name))
            .map(|(name, property)| (name.clone(), value_of(property, &format!("{path}.{name}"), number)))
            .collect(),
        Some("object") => json!({"one": value_of(&schema["additionalProperties"], &format!("{path}{{}}"), number)}),
        Some("array") => json!([value_of(&schema["items"], &format!("{path}[]"), number)]),
        Some("integer") => json!(number),
        Some("boolean") => json!(true),
        Some("string") if schema["format"] == "date-time" => json!(format!("2026-01-02T03:04:{:02}Z", *number % 60)),
        Some("string") => json!(format!("text-{number}")),
        other => panic!("no sample for {path} of type {other:?}"),
    }
}

/// True if the entries of `advertisements` have this field too. The schema rejects both forms together.
fn is_short_form(parent: &Value, name: &str) -> bool {
    parent["properties"]["advertisements"]["items"]["properties"][name].is_object()
}

/// Values for fields that do not accept every text.
fn particular(path: &str) -> Option<Value> {
    match path {
        ".spec.address" => Some(json!("192.0.2.0/24,2001:db8::/64")),
        ".spec.protocol" => Some(json!("layer2")),
        ".spec.interface" => Some(json!("eth0")),
        ".spec.routerId" => Some(json!("192.0.2.1")),
        ".spec.conf.neighborAddress" => Some(json!("192.0.2.2")),
        ".spec.sourceAddress" | ".spec.exclude[]" | ".spec.gateways[]" => Some(json!("192.0.2.3")),
        ".spec.bgp.advertisements[].communities[]" => Some(json!("64496:1")),
        ".spec.bgp.advertisements[].largeCommunities[]" => Some(json!("64496:1:2")),
        ".spec.reservations" => Some(json!([
            {"address": "192.0.2.4", "namespace": "shop", "name": "web"},
            {"address": "192.0.2.5", "serviceSelector": {"matchLabels": {"app": "web"}}},
        ])),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_have_old_and_new_field_names() {
        let conf = &full("BgpConf")["spec"];
        for field in ["as", "routerId", "routerID", "listenPort", "port", "asPerRack", "gracefulRestart"] {
            assert!(!conf[field].is_null(), "{field}");
        }
        let peer = &full("BgpPeer")["spec"];
        assert!(peer["conf"]["peerAs"].is_number() && peer["config"]["peerAs"].is_number());
        assert!(peer["addPaths"]["sendMax"].is_number() && peer["usingPortForward"].is_boolean());
        let eip = full("Eip");
        assert!(eip["spec"]["usingKnownIPs"].is_boolean() && eip["status"]["used"]["one"].is_string());
        assert!(full("Speaker").get("spec").is_none());
    }
}
