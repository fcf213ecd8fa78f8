//! The rules in CEL by which the API server refuses objects.
//!
//! The rules refuse the same objects as OpenELB's webhook. Of OpenELB's fields, the schema itself limits only AS
//! numbers ([`crate::Asn`]), the protocol and the length of `address`.
//!
//! If possible, a rule belongs to a single field. A rule accepts a field that did not change. So users can still edit
//! and delete an object that is older than the rule.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::ValidationRule;

/// The API versions that have a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Versions {
    /// Both.
    All,
    /// Only `v1alpha2`. Objects in `v1alpha1` are older than the field.
    V1alpha2,
}

/// A rule and its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CrdRule {
    /// The kind of the checked objects.
    pub kind: &'static str,
    /// The path of the checked property, from the root of the object.
    pub path: &'static [&'static str],
    /// The API versions that have this rule.
    pub versions: Versions,
    /// The expression. `self` is the value of the property.
    pub rule: &'static str,
    /// The message for the user.
    pub message: &'static str,
    /// An expression for the wrong entry of a list. The message then names the entry, unless the expression fails.
    pub wrong_entry: Option<&'static str>,
    /// The field that the message names, below `path`.
    pub field: Option<&'static str>,
}

impl CrdRule {
    pub(crate) fn to_validation(self) -> ValidationRule {
        ValidationRule {
            // Kubernetes before 1.33 checks unchanged fields of the spec in each write of the status
            // (kubernetes/kubernetes#129503). An object that is older than the rule could then get no condition that
            // names its problem.
            rule: format!("(oldSelf.hasValue() && oldSelf.value() == self) || ({})", self.rule),
            optional_old_self: Some(true),
            message: Some(self.message.to_owned()),
            // Unlike `+`, `format` has a cost that does not depend on the length of the entry, which is unknown.
            message_expression: self
                .wrong_entry
                .map(|entry| format!(r#"'{}; the entry "%s" is invalid'.format([{entry}])"#, self.message)),
            field_path: self.field.map(str::to_owned),
            ..ValidationRule::default()
        }
    }
}

/// The longest `spec.address` of an Eip, in characters; `maxLength` in the schema.
pub const MAX_ADDRESS_CHARACTERS: usize = 4096;

/// The highest number of parts in `spec.address`. This many of the shortest IPv4 addresses fit into 4096 characters.
pub const MAX_ADDRESS_PARTS: usize = 512;

/// The parts of `spec.address`. A comma at the end of a line adds no empty part, which would count toward the limit.
macro_rules! address_parts {
    () => {
        r"self.replace(',\n', ',').replace('\n', ',').split(',', 512)"
    };
}

/// True if the part `p` is empty, a CIDR, an address or a range.
macro_rules! is_valid_part {
    () => {
        "p.trim() == '' || isCIDR(p.trim()) || p.split('-', 2).all(q, isIP(q.trim()))"
    };
}

/// Every rule.
///
/// `address`: `split` has a limit, or the API server would estimate one part for each character. [`MAX_ADDRESS_PARTS`]
/// need about 0.85 of the message's cost budget (measured on 1.34: 600 parts pass, 650 do not). The rule allows blanks
/// around commas and dashes, although OpenELB refuses them. The rule does not check the order and the family of the
/// ends of a range, because CEL cannot order IPv6 addresses.
pub const RULES: &[CrdRule] = &[
    CrdRule {
        kind: "Eip",
        path: &["spec", "address"],
        versions: Versions::All,
        rule: concat!(r"self.matches('[^,\\s]') && ", address_parts!(), ".all(p, ", is_valid_part!(), ")"),
        message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), \
                  a range (192.0.2.10-192.0.2.20), or a comma-separated list of these",
        wrong_entry: Some(concat!(address_parts!(), ".map(p, !(", is_valid_part!(), "), p.trim())[0]")),
        field: None,
    },
    CrdRule {
        kind: "Eip",
        path: &["spec"],
        versions: Versions::V1alpha2,
        rule: "!has(self.protocol) || !(self.protocol in ['layer2', 'vip']) \
               || !has(self.interface) || self.interface == '' \
               || (self.interface.startsWith('can_reach:') ? isIP(self.interface.substring(10)) \
               : self.interface.matches('^[^:/\\\\s]+$'))",
        message: "invalid interface: spec.interface must be the name of a network interface (eth0), or \
                  can_reach:<address> (can_reach:192.0.2.1) for the interface of the route to that address",
        wrong_entry: None,
        field: Some(".interface"),
    },
    CrdRule {
        kind: "BgpConf",
        path: &["spec", "routerId"],
        versions: Versions::All,
        rule: "self == '' || (isIP(self) && ip(self).family() == 4)",
        message: "invalid router ID: spec.routerId must be an IPv4 address such as 192.0.2.1, or empty to use each \
                  node's own address",
        wrong_entry: None,
        field: None,
    },
    CrdRule {
        kind: "BgpPeer",
        path: &["spec", "conf", "neighborAddress"],
        versions: Versions::All,
        rule: "isIP(self) || (self.contains('%') && isIP(self.split('%', 2)[0]) \
               && self.split('%', 2)[1].matches('^[^%/\\\\s]+$'))",
        message: "invalid neighbor address: spec.conf.neighborAddress must be an IPv4 or IPv6 address \
                  (192.0.2.1, 2001:db8::1); for a link-local address, also set spec.conf.neighborInterface",
        wrong_entry: None,
        field: None,
    },
];
