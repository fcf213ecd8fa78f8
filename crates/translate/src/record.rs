//! The text of annotation `ironlb.io/allocation`.
//!
//! The text stays on users' objects and in their backups. So a later version may add fields, but must not change these.

use std::net::IpAddr;

use ironlb_model::{Allocated, EipName, IpFamily, Record};
use serde::{Deserialize, Serialize};

/// ironlb reads this many bytes of a request. Each decision reads the request again, and an annotation may have 256
/// KiB. Chosen: the names of four Eips fit.
pub(crate) const MAX_REQUEST: usize = 1024;

/// A longer text is treated as no record, because each decision reads the record. Two requests fit, even if JSON
/// escapes each byte with six.
const MAX_TEXT: usize = 16 * MAX_REQUEST;

/// ironlb reads this many unannounced addresses: the newest. Chosen: all tries in a row, in both families.
const MAX_UNANNOUNCED: usize = 16;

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
        addresses: one_of_each_family(addresses, |allocated| allocated.ip).collect(),
        ignored_requests: one_of_each_family(read.ignored_requests, |ip| *ip).collect(),
        overridden: read.overridden.into_iter().take(MAX_OVERRIDDEN).collect(),
        unannounced: read.unannounced.rchunks(MAX_UNANNOUNCED).next().unwrap_or_default().to_vec(),
        inherited: one_of_each_family(read.inherited, |ip| *ip).collect(),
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

fn one_of_each_family<T>(all: impl IntoIterator<Item = T>, ip: fn(&T) -> IpAddr) -> impl Iterator<Item = T> {
    let mut families = std::collections::BTreeSet::new();
    all.into_iter().filter(move |one| families.insert(IpFamily::of(ip(one))))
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
    fn unknown_fields_and_further_addresses_of_a_family_are_skipped() {
        let text = r#"{"later":1,"addresses":[{"ip":"192.0.2.7","later":{}},{"ip":"192.0.2.8"}]}"#;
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
    fn only_the_newest_unannounced_addresses_are_read() {
        let unannounced: Vec<IpAddr> = (0..100).map(|last| [192, 0, 2, last].into()).collect();
        let read = record(&record_text(&Record { unannounced: unannounced.clone(), ..Record::default() }));
        assert_eq!(read.unannounced, unannounced[100 - MAX_UNANNOUNCED..]);
    }
}
