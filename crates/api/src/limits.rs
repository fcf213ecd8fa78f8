//! Patterns and schemas for the limits of ironlb's own fields. The `schemars` attributes of the fields use them.
//!
//! These limits are plain OpenAPI, so clusters without CEL enforce them too. OpenELB's fields have none, because each
//! of its manifests must still apply. The Rust types accept any value, because an object can be older than its CRD.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSON, JSONSchemaProps, JSONSchemaPropsOrArray,
};
use serde_json::{Value, json};

const IPV4: &str = r"((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}";
/// Also matches too many groups around `::`. The exact pattern is several times as long, and the API server prints it
/// with each refusal.
const IPV6: &str = r"(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})";
/// 0 to 65535.
const U16: &str = r"(6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4})";
/// 0 to 4294967295.
const U32: &str = concat!(
    r"(429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|",
    r"4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9})"
);
const WELL_KNOWN_COMMUNITIES: &str =
    "no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr";
/// The name of a namespace or a Service (RFC 1123).
pub(crate) const DNS_LABEL: &str = "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$";
/// The name of most other objects.
pub(crate) const DNS_SUBDOMAIN: &str = "^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$";
/// The kernel's rule (`dev_valid_name`), with the length of an alternative name.
pub(crate) const INTERFACE: &str = r"^[^:/\s]{1,127}$";

/// The pattern of an IPv4 or IPv6 address.
pub(crate) fn address() -> String {
    format!("^({IPV4}|{IPV6})$")
}

/// The pattern of a list in the format of `spec.address`.
pub(crate) fn address_list() -> String {
    let ipv4 = format!(r"{IPV4}(/(3[0-2]|[12]?\d)| *- *{IPV4})?");
    let ipv6 = format!(r"{IPV6}(/(12[0-8]|1[01]\d|\d?\d)| *- *{IPV6})?");
    format!(r"^[\s,]*(({ipv4}|{ipv6})\s*([,\n][\s,]*|$))+$")
}

pub(crate) fn community() -> String {
    format!(r"^({WELL_KNOWN_COMMUNITIES}|({U16}:?\b){{2}})$")
}

pub(crate) fn large_community() -> String {
    format!(r"^({U32}:?\b){{3}}$")
}

/// The `anyOf` of a list of up to two addresses that differ in their IP family.
pub(crate) fn one_of_each_family() -> Value {
    let only_ipv4 = json!({"items": {"pattern": "[.]"}});
    let only_ipv6 = json!({"items": {"pattern": ":"}});
    json!([{"maxItems": 1}, {"allOf": [{"not": only_ipv4}, {"not": only_ipv6}]}])
}

/// Matches a `spec.bgp` that has both `advertisements` and a field of the short form.
///
/// None of these fields may get a default in the schema, because the API server adds defaults before it validates.
pub(crate) fn both_forms_of_advertisements() -> Value {
    let entry = schemars::schema_for!(crate::EipAdvertisement).to_value();
    let fields = entry.get("properties").and_then(Value::as_object).into_iter().flatten();
    let short_form: Vec<Value> = fields.map(|(name, _)| json!({"required": [name]})).collect();
    json!({"required": ["advertisements"], "anyOf": short_form})
}

/// If this schema is a label selector, requires a known operator, and a value for `In` and `NotIn`.
///
/// This limit cannot be an attribute, because kube's derive moves `properties` out of an `anyOf`.
pub(crate) fn limit_label_selector(schema: &mut JSONSchemaProps) {
    let Some(expressions) = property(schema, "matchExpressions") else { return };
    let Some(JSONSchemaPropsOrArray::Schema(expression)) = &mut expressions.items else { return };
    if let Some(operator) = property(expression, "operator") {
        operator.enum_ = Some(enum_values(&["In", "NotIn", "Exists", "DoesNotExist"]));
    }

    let not_empty = JSONSchemaProps { min_items: Some(1), ..Default::default() };
    let unary = JSONSchemaProps { enum_: Some(enum_values(&["Exists", "DoesNotExist"])), ..Default::default() };
    expression.any_of = Some(vec![require_property("values", not_empty), require_property("operator", unary)]);
}

fn property<'a>(schema: &'a mut JSONSchemaProps, name: &str) -> Option<&'a mut JSONSchemaProps> {
    schema.properties.as_mut()?.get_mut(name)
}

fn enum_values(words: &[&str]) -> Vec<JSON> {
    words.iter().map(|word| JSON(json!(word))).collect()
}

fn require_property(name: &str, schema: JSONSchemaProps) -> JSONSchemaProps {
    JSONSchemaProps {
        required: Some(vec![name.to_owned()]),
        properties: Some([(name.to_owned(), schema)].into()),
        ..Default::default()
    }
}
