//! The values that the API server accepts in ironlb's own fields.
//!
//! These limits are plain OpenAPI, so clusters without CEL enforce them too. OpenELB's fields have none, because each of its manifests must
//! still apply. The Rust types accept any value, because an object can be older than its CRD.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSON, JSONSchemaProps, JSONSchemaPropsOrArray,
};

use crate::rules::MAX_ADDRESS_CHARACTERS;

const IPV4: &str = r"((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}";
/// Also matches too many groups around `::`. The exact pattern is several times as long, and the API server prints it with each refusal.
const IPV6: &str = r"(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})";
/// 0 to 65535.
const U16: &str = r"(6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4})";
/// 0 to 4294967295.
const U32: &str = r"(429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9})";
const WELL_KNOWN_COMMUNITIES: &str =
    "no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr";
/// The name of a namespace or a Service (RFC 1123).
const DNS_LABEL: &str = "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$";
/// The name of most other objects.
const DNS_SUBDOMAIN: &str = "^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$";
/// The kernel's rule (`dev_valid_name`), with the length of an alternative name.
const INTERFACE: &str = r"^[^:/\s]{1,127}$";

/// So many communities of both kinds fill half of an UPDATE of 4,096 bytes.
const MAX_COMMUNITIES: i64 = 128;
/// Chosen: one entry for each Service of the largest tested cluster.
const MAX_ENTRIES: i64 = 10_000;

#[derive(Debug)]
pub(crate) enum Limit {
    /// Both ends are valid.
    Range(u32, u32),
    Enum(&'static [&'static str]),
    Pattern(String),
    MaxItems(i64),
    Required(&'static str),
    /// The object has exactly one of these sets of fields.
    OneOf(&'static [&'static [&'static str]]),
    Address,
    /// A list with at most one IPv4 and one IPv6 address.
    OneOfEachFamily,
    /// The format of `spec.address`.
    Addresses,
    LabelSelector,
}

/// The limits of a kind, by the path of the field. `[]` stands for the items of a list.
pub(crate) fn of(kind: &str) -> Vec<(&'static str, Limit)> {
    use Limit::{Address, Addresses, Enum, LabelSelector, MaxItems, OneOf, OneOfEachFamily, Pattern, Range, Required};
    match kind {
        "Eip" => vec![
            ("spec.exclude", MaxItems(MAX_ENTRIES)),
            ("spec.exclude.[]", Addresses),
            ("spec.serviceSelector", LabelSelector),
            ("spec.nodeSelector", LabelSelector),
            ("spec.sharing", Enum(&["Namespace", "Cluster", "Never"])),
            ("spec.reservations", MaxItems(MAX_ENTRIES)),
            ("spec.reservations.[]", Required("address")),
            ("spec.reservations.[]", OneOf(&[&["name", "namespace"], &["serviceSelector"]])),
            ("spec.reservations.[].address", Addresses),
            ("spec.reservations.[].namespace", Pattern(DNS_LABEL.into())),
            ("spec.reservations.[].name", Pattern(DNS_LABEL.into())),
            ("spec.reservations.[].serviceSelector", LabelSelector),
            ("spec.quota.addressesPerNamespace", Range(0, u32::MAX)),
            ("spec.gateways", OneOfEachFamily),
            ("spec.gateways.[]", Address),
            ("spec.layer2.interfaces", MaxItems(256)),
            ("spec.layer2.interfaces.[]", Pattern(INTERFACE.into())),
            ("spec.layer2.preferredNodeSelectors", MaxItems(64)),
            ("spec.layer2.preferredNodeSelectors.[]", LabelSelector),
            ("spec.layer2.conflictDetection", Enum(&["Enforce", "Warn", "Disabled"])),
            ("spec.bgp.aggregationLength", Range(1, 32)),
            ("spec.bgp.aggregationLengthV6", Range(1, 128)),
            ("spec.bgp.localPref", Range(0, u32::MAX)),
            ("spec.bgp.med", Range(0, u32::MAX)),
            ("spec.bgp.asPathPrepend", Range(0, 32)),
            ("spec.bgp.communities", MaxItems(MAX_COMMUNITIES)),
            ("spec.bgp.communities.[]", Pattern(format!(r"^({WELL_KNOWN_COMMUNITIES}|({U16}:?\b){{2}})$"))),
            ("spec.bgp.largeCommunities", MaxItems(MAX_COMMUNITIES)),
            ("spec.bgp.largeCommunities.[]", Pattern(format!(r"^({U32}:?\b){{3}}$"))),
            ("spec.bgp.peers", MaxItems(MAX_ENTRIES)),
            ("spec.bgp.peers.[]", Pattern(DNS_SUBDOMAIN.into())),
        ],
        "BgpPeer" => vec![
            ("spec.bfd.receiveIntervalMilliseconds", Range(1, 60_000)),
            ("spec.bfd.transmitIntervalMilliseconds", Range(1, 60_000)),
            ("spec.bfd.detectMultiplier", Range(1, 255)),
            ("spec.bfd.minimumTtl", Range(1, 255)),
            ("spec.passwordSecretRef", Required("name")),
            ("spec.passwordSecretRef.name", Pattern(DNS_SUBDOMAIN.into())),
            ("spec.passwordSecretRef.key", Pattern("^[-._a-zA-Z0-9]{1,253}$".into())),
            ("spec.ttlSecurity", Required("hops")),
            ("spec.ttlSecurity.hops", Range(1, 254)),
            ("spec.sourceAddress", Address),
            ("spec.sourceInterface", Pattern(INTERFACE.into())),
            ("spec.conf.neighborDiscovery", Enum(&["DefaultGateway", "DefaultGatewayV6"])),
            ("spec.conf.dynamicAs", Enum(&["External"])),
        ],
        _ => Vec::new(),
    }
}

/// The schema of the field with this path below `root`.
pub(crate) fn field<'a>(root: &'a mut JSONSchemaProps, path: &str) -> Option<&'a mut JSONSchemaProps> {
    path.split('.').try_fold(root, |schema, name| match &mut schema.items {
        Some(JSONSchemaPropsOrArray::Schema(items)) if name == "[]" => Some(&mut **items),
        _ => schema.properties.as_mut()?.get_mut(name),
    })
}

impl Limit {
    pub(crate) fn add_to(self, schema: &mut JSONSchemaProps) {
        match self {
            Self::Range(least, most) => (schema.minimum, schema.maximum) = (Some(least.into()), Some(most.into())),
            Self::Enum(words) => schema.enum_ = Some(words.iter().map(|word| JSON((*word).into())).collect()),
            Self::Pattern(pattern) => schema.pattern = Some(pattern),
            Self::MaxItems(most) => schema.max_items = Some(most),
            Self::Required(name) => schema.required.get_or_insert_default().push(name.to_owned()),
            Self::OneOf(sets) => schema.one_of = Some(sets.iter().map(|names| requiring(names)).collect()),
            Self::Address => schema.pattern = Some(format!("^({IPV4}|{IPV6})$")),
            Self::OneOfEachFamily => {
                // Two entries must not both have a dot, or both a colon.
                let single = JSONSchemaProps { max_items: Some(1), ..JSONSchemaProps::default() };
                let mixed =
                    JSONSchemaProps { all_of: Some(vec![not_all("[.]"), not_all(":")]), ..JSONSchemaProps::default() };
                (schema.max_items, schema.any_of) = (Some(2), Some(vec![single, mixed]));
            }
            Self::Addresses => {
                let ipv4 = format!(r"{IPV4}(/(3[0-2]|[12]?\d)| *- *{IPV4})?");
                let ipv6 = format!(r"{IPV6}(/(12[0-8]|1[01]\d|\d?\d)| *- *{IPV6})?");
                schema.pattern = Some(format!(r"^ *(({ipv4}|{ipv6}) *(, *\b|$))+$"));
                schema.max_length = MAX_ADDRESS_CHARACTERS.try_into().ok();
            }
            Self::LabelSelector => {
                if let Some(expression) = field(schema, "matchExpressions.[]") {
                    limit_expression(expression);
                }
            }
        }
    }
}

/// An expression of a label selector has a known operator. `In` and `NotIn` need a value.
fn limit_expression(expression: &mut JSONSchemaProps) {
    if let Some(operator) = field(expression, "operator") {
        Limit::Enum(&["In", "NotIn", "Exists", "DoesNotExist"]).add_to(operator);
    }
    let values = JSONSchemaProps { min_items: Some(1), ..JSONSchemaProps::default() };
    let mut operator = JSONSchemaProps::default();
    Limit::Enum(&["Exists", "DoesNotExist"]).add_to(&mut operator);
    expression.any_of = Some(vec![having("values", values), having("operator", operator)]);
}

/// A list in which some item does not match the pattern.
fn not_all(pattern: &str) -> JSONSchemaProps {
    let item = JSONSchemaProps { pattern: Some(pattern.to_owned()), ..JSONSchemaProps::default() };
    let all =
        JSONSchemaProps { items: Some(JSONSchemaPropsOrArray::Schema(item.into())), ..JSONSchemaProps::default() };
    JSONSchemaProps { not: Some(all.into()), ..JSONSchemaProps::default() }
}

fn having(name: &str, schema: JSONSchemaProps) -> JSONSchemaProps {
    JSONSchemaProps { properties: Some([(name.to_owned(), schema)].into()), ..requiring(&[name]) }
}

fn requiring(names: &[&str]) -> JSONSchemaProps {
    JSONSchemaProps {
        required: Some(names.iter().map(|name| (*name).to_owned()).collect()),
        ..JSONSchemaProps::default()
    }
}
