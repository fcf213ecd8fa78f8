//! A new name for a request moves no address. A new value does.
//!
//! These tests read each Service from its manifest, because the record decides which annotation counts.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::well_known::annotation::{
    ADDRESSES, ALLOCATION, EIP, OPT_IN, SHARING_KEY, WANTED_ADDRESS, WANTED_EIP,
};
use ironlb_model::{Record, Request, Service, ServiceSelection, Sharing};
use serde_json::json;

use crate::testing::*;

const METALLB: &str = "metallb.io/loadBalancerIPs";
const METALLB_POOL: &str = "metallb.io/address-pool";
const HELD: &str = "10.0.0.5";
const FREE: &str = "10.0.0.6";
const ALSO_FREE: &str = "10.0.0.7";
const OUTSIDE: &str = "192.0.2.1";

#[derive(Debug, Clone)]
struct Object {
    annotations: BTreeMap<&'static str, &'static str>,
    in_spec: Option<&'static str>,
    /// Has the name, the ports, and the fields that the controller writes.
    stored: Service,
}

impl Object {
    fn new(stored: Service, annotations: &[(&'static str, &'static str)]) -> Self {
        Self { annotations: annotations.iter().copied().collect(), in_spec: None, stored }
    }

    fn read(&self) -> Service {
        let ingress: Vec<_> = self.stored.addresses().map(|ip| json!({"ip": ip})).collect();
        let time = "2026-01-02T03:04:05Z";
        let conditions: Vec<_> = self
            .stored
            .shown_conditions()
            .iter()
            .map(|one| json!({"type": one.kind, "status": one.status.as_str(), "lastTransitionTime": time}))
            .collect();
        let mut manifest = json!({
            "metadata": {"annotations": self.annotations, "resourceVersion": "1"},
            "spec": {"type": "LoadBalancer", "loadBalancerIP": self.in_spec},
            "status": {"loadBalancer": {"ingress": ingress}, "conditions": conditions},
        });
        manifest["metadata"]["annotations"][ALLOCATION] =
            ironlb_translate::record_text(&self.stored.past.record).into();
        let (read, _) = ironlb_translate::service(&serde_json::from_value(manifest).unwrap());
        let Service { id, ports, past, has_openelb_finalizer, .. } = self.stored.clone();
        Service { id, ports, has_openelb_finalizer, ..read }.with(|read| read.past.trusted = past.trusted)
    }

    fn addresses(&self) -> Vec<IpAddr> {
        self.stored.addresses().collect()
    }

    fn reconciled(self) -> Self {
        let [after] = reconcile([self]);
        after
    }
}

/// Runs the controller three times, so that it reads the records and conditions that it wrote.
fn reconcile<const N: usize>(mut objects: [Object; N]) -> [Object; N] {
    let eips = [eip("a", "10.0.0.1-10.0.0.9").with(|e| e.sharing = Sharing::Cluster), eip("b", "10.0.1.1")];
    for _ in 0..3 {
        let mut now = snapshot(&eips, &objects.each_ref().map(Object::read));
        now.settings.service_selection = ServiceSelection::All;
        settle(&mut now, &mut memory(), seconds(0));
        for object in &mut objects {
            object.stored = Service::clone(&now.services[&object.stored.id]);
        }
    }
    objects
}

/// Served Services with each pair of other projects' annotations: new ones, and those from OpenELB or another load
/// balancer.
fn histories(request: Request, values: &[&'static str]) -> Vec<Object> {
    // Further annotations follow the same rules as MetalLB's two.
    let names = request.annotations().skip(1).take(3);
    let annotations: Vec<_> = names.flat_map(|(_, name)| values.iter().map(move |value| (name, *value))).collect();
    let adopted = service("n/s").holds(&[HELD]).with(|s| s.past.record = Record::default());
    let origins = [service("n/s"), adopted.clone(), adopted.with(|s| s.has_openelb_finalizer = true)];
    let mut all = Vec::new();
    for (index, one) in annotations.iter().enumerate() {
        for other in &annotations[index..] {
            for origin in &origins {
                for in_spec in [None, Some(HELD), Some(ALSO_FREE)] {
                    all.push(Object { in_spec, ..Object::new(origin.clone(), &[*one, *other]) }.reconciled());
                }
            }
        }
    }
    all.retain(|object| !object.addresses().is_empty());
    all
}

/// Each way to copy a value to the annotation `own`: beside or instead of the old one, with `kubectl apply` or
/// `kubectl replace`.
fn copies(before: &Object, own: &'static str) -> Vec<Object> {
    let mut all = Vec::new();
    for (name, value) in &before.annotations {
        let mut copy = before.clone();
        copy.annotations.insert(own, value);
        all.push(copy.clone());
        // An empty value counts as absent, so this would only remove the old annotation.
        if !value.is_empty() {
            copy.annotations.remove(name);
            all.push(copy);
        }
    }
    // Without the record, an overridden Eip counts. It can grant an address that the Service has requested in vain so
    // far.
    let waits = before.stored.requested.iter().any(|address| !before.addresses().contains(address));
    if own == EIP && waits && !before.stored.past.record.overridden.is_empty() {
        return all;
    }
    for mut replaced in all.clone() {
        remove_marks(&mut replaced.stored);
        all.push(replaced);
    }
    all
}

#[test]
fn copying_a_request_to_our_annotation_moves_no_address() {
    for (request, own, values) in
        [(Request::Addresses, ADDRESSES, ["", HELD, FREE, OUTSIDE]), (Request::Eip, EIP, ["", "a", "b", "missing"])]
    {
        let mut needs_record = false;
        for before in histories(request, &values) {
            for mut copy in copies(&before, own) {
                assert_eq!(
                    copy.clone().reconciled().addresses(),
                    before.addresses(),
                    "{:?} to {copy:?}",
                    before.annotations
                );

                // The faulty version, which must move an address.
                copy.stored.past.record.overridden.clear();
                needs_record = needs_record || copy.reconciled().addresses() != before.addresses();
            }
        }

        assert!(needs_record, "{own}");
    }
}

#[test]
fn new_value_in_our_annotation_moves_the_address() {
    for (before, after, want) in [
        (&[][..], &[(ADDRESSES, FREE)][..], FREE),
        (&[(ADDRESSES, HELD)], &[(ADDRESSES, FREE)], FREE),
        (&[(WANTED_ADDRESS, HELD)], &[(ADDRESSES, FREE), (WANTED_ADDRESS, HELD)], FREE),
        (&[(METALLB, ALSO_FREE)], &[(ADDRESSES, FREE)], FREE),
        (&[(WANTED_ADDRESS, HELD), (METALLB, FREE)], &[(ADDRESSES, FREE)], FREE),
        (&[(ADDRESSES, HELD), (METALLB, FREE)], &[(ADDRESSES, FREE), (WANTED_ADDRESS, HELD)], FREE),
        (&[(WANTED_EIP, "a")], &[(EIP, "b"), (WANTED_EIP, "a")], "10.0.1.1"),
        (&[(WANTED_EIP, "a"), (METALLB_POOL, "b")], &[(EIP, "b"), (METALLB_POOL, "b")], "10.0.1.1"),
    ] {
        let served = Object::new(service("n/s").holds(&[HELD]).with(remove_marks), before).reconciled();
        assert_eq!(served.addresses(), ips(&[HELD]), "{before:?}");
        assert_eq!(Object::new(served.stored, after).reconciled().addresses(), ips(&[want]), "{before:?} to {after:?}");
    }
}

#[test]
fn kubectl_replace_applies_a_request_unless_one_was_ignored() {
    for (name, held, requests, want) in [
        ("a granted request", HELD, &[HELD][..], FREE),
        ("no request", HELD, &[""], FREE),
        ("a request with a typo", HELD, &[HELD, OUTSIDE], FREE),
        ("an address outside the Eips", OUTSIDE, &[OUTSIDE], FREE),
        ("an ignored request", HELD, &[FREE], HELD),
        ("an ignored request behind another reason", OUTSIDE, &[FREE], OUTSIDE),
    ] {
        let mut stored = service("n/s").holds(&[held]).with(|s| s.has_openelb_finalizer = true);
        for request in requests {
            stored = Object::new(stored, &[(ADDRESSES, request)]).reconciled().stored;
        }
        let replaced = Object::new(stored.with(remove_marks), &[(ADDRESSES, FREE)]);
        assert_eq!(replaced.reconciled().addresses(), [ip(want)], "{name}");
    }
}

#[test]
fn only_a_key_or_openelbs_annotations_share_across_namespaces() {
    struct Row<'a> {
        annotations: &'a [(&'static str, &'static str)],
        shares: bool,
    }

    for Row { annotations, shares } in [
        Row { annotations: &[(WANTED_ADDRESS, HELD)], shares: true },
        Row { annotations: &[(OPT_IN, "openelb")], shares: true },
        Row { annotations: &[(OPT_IN, "ironlb")], shares: false },
        Row { annotations: &[(ADDRESSES, HELD)], shares: false },
        Row { annotations: &[(ADDRESSES, HELD), (OPT_IN, "openelb")], shares: false },
        Row { annotations: &[(ADDRESSES, HELD), (SHARING_KEY, "")], shares: false },
        Row { annotations: &[(ADDRESSES, HELD), (SHARING_KEY, "k")], shares: true },
    ] {
        let services = [service("m/first").ports(&[443]), service("n/second")];
        let mut both = reconcile(services.map(|one| Object { in_spec: Some(HELD), ..Object::new(one, annotations) }));
        let want = [ips(&[HELD]), if shares { ips(&[HELD]) } else { Vec::new() }];
        assert_eq!(both.each_ref().map(Object::addresses), want, "{annotations:?}");

        // Services that share already keep the address when their consent ends.
        for index in 0..2 {
            both[index].annotations = [(ADDRESSES, HELD), (OPT_IN, "ironlb")].into();
            both = reconcile(both);
            assert_eq!(both.each_ref().map(Object::addresses), want, "{annotations:?}");
        }
    }
}

#[test]
fn eip_that_contradicts_the_requested_address_is_reported() {
    let mut object = Object::new(service("n/s"), &[(ADDRESSES, HELD), (EIP, "a")]).reconciled();
    object.annotations.insert(EIP, "b");
    let after = object.reconciled();
    assert_eq!(after.addresses(), [ip(HELD)]);
    assert_eq!(after.stored.shown_condition(ironlb_model::ADDRESS_ASSIGNED).unwrap().reason, "RequestIgnored");
}

#[test]
fn steps_in_the_message_swap_two_addresses() {
    let first = Object::new(service("n/a"), &[(ADDRESSES, HELD)]);
    let mut both = reconcile([first, Object::new(service("n/b"), &[(ADDRESSES, FREE)])]);
    both[0].annotations.insert(ADDRESSES, FREE);
    both[1].annotations.insert(ADDRESSES, HELD);
    both = reconcile(both);
    for object in &both {
        let shown = object.stored.shown_condition(ironlb_model::ADDRESS_ASSIGNED).unwrap();
        assert!(shown.message.contains("request a third, free address"), "{shown:?}");
    }

    for request in [ALSO_FREE, FREE] {
        both[0].annotations.insert(ADDRESSES, request);
        both = reconcile(both);
    }
    assert_eq!(both.each_ref().map(Object::addresses), [[ip(FREE)], [ip(HELD)]]);
}

#[test]
fn kubectl_replace_does_not_apply_the_copy_of_an_overridden_request() {
    let mut object = Object::new(service("n/s"), &[(WANTED_ADDRESS, HELD), (METALLB, FREE)]).reconciled();

    object.annotations.insert(ADDRESSES, FREE);
    remove_marks(&mut object.stored);

    assert_eq!(object.reconciled().addresses(), [ip(HELD)]);
}
