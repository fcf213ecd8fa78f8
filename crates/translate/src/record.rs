//! The text of annotation `ironlb.io/allocation`.
//!
//! The text stays on users' objects and in their backups. So a later version may add fields, but must not change these.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{Allocated, EipName, IpFamily, Record};
use serde::{Deserialize, Serialize};

/// ironlb reads this many bytes of a request. Each decision reads the request again, and an annotation may have 256
/// KiB. Chosen: the names of four Eips fit.
pub(crate) const MAX_REQUEST: usize = 1024;

/// A longer text is treated as no record, because each decision reads the record. A request for each address fits, even
/// if JSON escapes each byte with six.
const MAX_TEXT: usize = 8 * Record::MAX_ADDRESSES * MAX_REQUEST;

/// ironlb reads this many overridden values: all annotations for addresses and Eips, except the two that take
/// precedence.
const MAX_OVERRIDDEN: usize = 9;

/// True if the record has room for this overridden value. Each address and each name of an Eip fits, and JSON escapes
/// none of its bytes.
pub(crate) fn has_room_for(value: &str) -> bool {
    // The limit of Kubernetes for a name.
    value.len() <= 253 && value.chars().all(|c| c.is_ascii_alphanumeric() || ".:-, ".contains(c))
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Text {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    addresses: Vec<Address>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ignored_requests: Vec<IpAddr>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    overridden: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unannounced: Vec<IpAddr>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    inherited: Vec<IpAddr>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Address {
    ip: IpAddr,
    #[serde(skip_serializing_if = "Option::is_none")]
    requested_eip: Option<EipName>,
}

/// Reads the annotation. A text that ironlb cannot have written is treated as no record, so it moves no address.
#[must_use]
pub fn record(text: &str) -> Record {
    if text.len() > MAX_TEXT {
        return Record::default();
    }

    let read: Text = serde_json::from_str(text).unwrap_or_default();
    let addresses = read.addresses.into_iter().map(|Address { ip, requested_eip }| Allocated { ip, requested_eip });
    let addresses =
        addresses.filter(|one| one.requested_eip.as_ref().is_none_or(|eip| eip.as_str().len() <= MAX_REQUEST));
    Record {
        addresses: first_distinct(addresses, |allocated| allocated.ip).collect(),
        ignored_requests: one_of_each_family(read.ignored_requests),
        overridden: read.overridden.into_iter().take(MAX_OVERRIDDEN).collect(),
        unannounced: first_distinct(read.unannounced, |ip| *ip).collect(),
        inherited: first_distinct(read.inherited, |ip| *ip).collect(),
    }
}

/// The value of the annotation.
#[must_use]
pub fn record_text(record: &Record) -> String {
    let Record { addresses, ignored_requests, overridden, unannounced, inherited } = record.clone();
    let addresses =
        addresses.into_iter().map(|Allocated { ip, requested_eip }| Address { ip, requested_eip }).collect();
    serde_json::to_string(&Text { addresses, ignored_requests, overridden, unannounced, inherited }).unwrap_or_default()
}

fn first_distinct<T>(all: impl IntoIterator<Item = T>, ip: fn(&T) -> IpAddr) -> impl Iterator<Item = T> {
    let mut seen = BTreeSet::new();
    all.into_iter().filter(move |one| seen.insert(ip(one))).take(Record::MAX_ADDRESSES)
}

/// ironlb ignores no more requests than these, because a longer list is valid only if the Service has its addresses.
fn one_of_each_family(all: Vec<IpAddr>) -> Vec<IpAddr> {
    let mut families = BTreeSet::new();
    all.into_iter().filter(|address| families.insert(IpFamily::of(*address))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_stable() {
        for text in [
            r#"{"addresses":[{"ip":"192.0.2.7"}]}"#,
            r#"{"inherited":["2001:db8::7","192.0.2.7"]}"#,
            concat!(
                r#"{"addresses":[{"ip":"2001:db8::7","requestedEip":"a"},{"ip":"192.0.2.7","requestedEip":"b, c"}],"#,
                r#""ignoredRequests":["192.0.2.9"],"overridden":["d"],"unannounced":["192.0.2.6","192.0.2.7"]}"#
            ),
        ] {
            assert_eq!(record_text(&record(text)), text);
        }
    }

    #[test]
    fn unknown_fields_and_repeated_addresses_are_skipped() {
        let text = r#"{"later":1,"addresses":[{"ip":"192.0.2.7","later":{}},{"ip":"192.0.2.7"}]}"#;
        assert_eq!(record(text), Record::of(["192.0.2.7".parse().unwrap()]));
    }

    #[test]
    fn invalid_or_long_text_is_no_record() {
        let named = |bytes| format!(r#"{{"addresses":[{{"ip":"192.0.2.7","requestedEip":"{}"}}]}}"#, "a".repeat(bytes));
        for text in ["", "192.0.2.7", r#"{"addresses":[{"ip":"gone"}]}"#, &named(MAX_REQUEST + 1), &named(MAX_TEXT)] {
            assert!(record(text).is_empty(), "{text}");
        }
    }

    #[test]
    fn only_eight_addresses_are_read() {
        let many: Vec<IpAddr> = (0..100).map(|last| [192, 0, 2, last].into()).collect();
        let with_all =
            |all: Vec<IpAddr>| Record { inherited: all.clone(), unannounced: all.clone(), ..Record::of(all) };

        let read = record(&record_text(&with_all(many.clone())));

        assert_eq!(read, with_all(many[..8].to_vec()));
    }

    #[test]
    fn longest_record_is_read_back_whole() {
        let long = |count| (0..count).map(|last| IpAddr::from((u128::MAX - last).to_be_bytes()));
        let requested_eip = Some(EipName::from("\u{1}".repeat(MAX_REQUEST).as_str()));
        let written = Record {
            addresses: long(8).map(|ip| Allocated { ip, requested_eip: requested_eip.clone() }).collect(),
            ignored_requests: long(1).chain([IpAddr::from([192, 0, 2, 100])]).collect(),
            overridden: vec!["a".repeat(253); MAX_OVERRIDDEN],
            unannounced: long(8).collect(),
            inherited: long(8).collect(),
        };

        assert_eq!(record(&record_text(&written)), written);
    }
}
