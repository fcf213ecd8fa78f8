//! Properties for any text in the fields: no panic, no issue without a message, and every accepted text has one
//! meaning.

use std::net::IpAddr;

use ironlb_model::{AddressRange, Issue};
use proptest::prelude::*;
use serde_json::json;

use crate::{address, requested};

/// Text that is nearly valid, and text that is not.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        "[0-9a-fA-F.:/,% -]{0,40}",
        "(10\\.0\\.[0-9]{1,3}\\.[0-9]{1,3}|2001:db8::[0-9a-f]{1,4})(/[0-9]{1,3}|-10\\.0\\.[0-9]{1,3}\\.[0-9]{1,3})?",
        "can_reach:.{0,20}",
        ".{0,60}",
        "\\PC{0,60}",
    ]
}

fn are_complete(issues: &[Issue]) -> bool {
    issues.iter().all(|issue| !issue.field.is_empty() && !issue.message.is_empty() && issue.message.len() < 2048)
}

proptest! {
    #[test]
    fn any_service_is_read(
        texts in prop::collection::vec(text(), 12),
        port in any::<i32>(), node_port in any::<i32>(),
    ) {
        let t = |i: usize| texts[i].clone();
        let object = json!({
            "metadata": {"name": t(0), "namespace": t(1), "resourceVersion": t(2), "labels": {"eip.openelb.kubesphere.io/v1alpha2": t(3)},
                "annotations": {"lb.kubesphere.io/v1alpha1": t(4), "eip.openelb.kubesphere.io/v1alpha1": t(5),
                    "eip.openelb.kubesphere.io/v1alpha2": t(6), "protocol.openelb.kubesphere.io/v1alpha1": t(7), "ironlb.io/allocation": t(5)}},
            "spec": {"type": t(8), "loadBalancerIP": t(9), "ipFamilies": [t(10)], "ipFamilyPolicy": t(10), "healthCheckNodePort": node_port,
                "ports": [{"port": port, "protocol": t(8)}]},
            "status": {"loadBalancer": {"ingress": [{"ip": t(11)}, {"hostname": t(11)}]}},
        });

        let (read, issues) = crate::service(&serde_json::from_value(object).unwrap());

        prop_assert!(are_complete(&issues));
        prop_assert_eq!(read.requested_unreadable.is_some(), issues.iter().any(|i| i.message.starts_with("invalid address request")));
        prop_assert_eq!(read.ingress.len(), 2);
    }

    #[test]
    fn any_eip_is_read(texts in prop::collection::vec(text(), 10), priority in any::<i64>(), usage in any::<i64>()) {
        let t = |i: usize| texts[i].clone();
        let object = json!({
            "metadata": {"name": t(0), "annotations": {"eip.openelb.kubesphere.io/is-default-eip": t(1)}},
            "spec": {"address": t(2), "exclude": [t(3), t(4)], "interface": t(5), "layer2": {"interfaces": [t(6)]}, "sharing": t(7), "priority": priority,
                "reservations": [{"address": t(5), "namespace": t(6), "name": t(7)}, {"address": t(3), "serviceSelector": {}}],
                "quota": {"addressesPerNamespace": priority},
                "nodeSelector": {"matchExpressions": [{"key": t(7), "operator": t(8), "values": [t(9)]}]}},
            "status": {"usage": usage, "used": {t(8): t(9)}},
        });

        let (read, issues) = crate::eip(&serde_json::from_value(object).unwrap());

        prop_assert!(are_complete(&issues));
        // The Eip gives out only addresses in its span, and no excluded ones.
        for range in read.pool.ranges() {
            prop_assert!(read.span.contains(range.first()) && read.span.contains(range.last()));
            for excluded in [t(3), t(4)].iter().flat_map(|text| address::parse_list(text).0) {
                prop_assert!(!excluded.overlaps(range));
            }
        }
        let unreadable = [t(3), t(4), t(5)].iter().any(|text| !address::parse_list(text).1.is_empty());
        prop_assert_eq!(read.withholds, unreadable);
        // No two entries reserve the same address.
        for (n, one) in read.reservations.iter().enumerate() {
            for other in read.reservations.iter().skip(n + 1) {
                prop_assert!(one.addresses.intersection(&other.addresses).is_empty());
            }
        }
    }

    #[test]
    fn any_node_speaker_and_slice_is_read(texts in prop::collection::vec(text(), 6), count in any::<i64>()) {
        let t = |i: usize| texts[i].clone();
        let (_, issues) = crate::node(&serde_json::from_value(json!({
            "metadata": {"name": t(0), "annotations": {"ironlb.io/drain": t(1)}},
            "spec": {"taints": [{"key": t(2), "effect": t(3)}]},
            "status": {"addresses": [{"type": "InternalIP", "address": t(4)}], "conditions": [{"type": "Ready", "status": t(5)}]},
        })).unwrap());
        prop_assert!(are_complete(&issues));

        let (_, issues) = crate::speaker(&serde_json::from_value(json!({
            "metadata": {"name": t(0)},
            "status": {"interfaces": [{"name": t(1), "mac": t(2)}], "layer2": {"ownedCount": count, "owned": [{"vip": t(3), "interface": t(4)}]},
                "withheld": [{"vip": t(5), "reason": t(0)}]},
        })).unwrap());
        prop_assert!(are_complete(&issues));

        let slice = crate::endpoint_slice(&serde_json::from_value(json!({
            "metadata": {"namespace": t(0), "labels": {"kubernetes.io/service-name": t(1)}}, "addressType": t(2),
            "endpoints": [{"addresses": [t(3)], "nodeName": t(4)}],
        })).unwrap());
        prop_assert!(slice.is_none_or(|slice| slice.endpoints.len() == 1));
    }

    #[test]
    fn every_written_range_is_read_back(first in any::<[u8; 4]>(), last in any::<[u8; 4]>(), v6 in any::<(u128, u128)>()) {
        for (a, b) in [
            (IpAddr::from(first), IpAddr::from(last)),
            (IpAddr::from(v6.0.to_be_bytes()), IpAddr::from(v6.1.to_be_bytes())),
        ] {
            let (a, b) = (a.min(b), a.max(b));
            prop_assume!(a.to_canonical() == a && b.to_canonical() == b);
            let range = AddressRange::new(a, b).unwrap();
            prop_assert_eq!(address::parse_list(&range.to_string()), (vec![range], vec![]));
            prop_assert_eq!(reads_what_was_written(&range, address::parse_list), true);
        }
    }

    #[test]
    fn requested_addresses_are_read_back_from_their_canonical_text(text in text()) {
        if let Ok(addresses) = requested::parse(&text, &[]) {
            let canonical = addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
            prop_assert_eq!(requested::parse(&canonical, &[]), Ok(addresses.clone()));
        }
    }
}

type ParseList = fn(&str) -> (Vec<AddressRange>, Vec<address::AddressError>);

fn reads_what_was_written(range: &AddressRange, parse: ParseList) -> bool {
    parse(&range.to_string()) == (vec![*range], vec![])
}

/// A parser that loses all but the first address of a range. The property must find this error.
fn broken_parse_list(text: &str) -> (Vec<AddressRange>, Vec<address::AddressError>) {
    let (ranges, problems) = address::parse_list(text);
    (ranges.into_iter().map(|range| AddressRange::single(range.first())).collect(), problems)
}

#[test]
fn the_property_finds_a_parser_that_cuts_ranges() {
    let range = AddressRange::new(IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 9])).unwrap();
    assert!(reads_what_was_written(&range, address::parse_list));
    assert!(!reads_what_was_written(&range, broken_parse_list));
}
