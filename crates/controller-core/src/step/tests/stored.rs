//! Objects that earlier releases stored keep each field, address and mark, also in a restore without the status.
//!
//! Each directory of `tests/fixtures/stored` has the output of `kubectl get` from one release.

use ironlb_model::well_known::condition::{ANNOUNCED, REQUESTED_EIP, ROUTE_RESTRICTIONS};
use ironlb_model::{Service, ServiceSelection};
use serde_json::{Value, from_value, to_value};

use super::*;

/// Each release, with its files.
const STORED: [(&str, &[&str]); 3] = [
    (
        "fac983ab",
        &[
            include_str!("../../../../../tests/fixtures/stored/fac983ab/eips.yaml"),
            include_str!("../../../../../tests/fixtures/stored/fac983ab/bgpconfs.yaml"),
            include_str!("../../../../../tests/fixtures/stored/fac983ab/bgppeers.yaml"),
            include_str!("../../../../../tests/fixtures/stored/fac983ab/services.yaml"),
        ],
    ),
    ("26036c01", &[include_str!("../../../../../tests/fixtures/stored/26036c01/objects.yaml")]),
    ("47a02a26", &[include_str!("../../../../../tests/fixtures/stored/47a02a26/objects.yaml")]),
];

/// The name and the objects of each release.
fn releases() -> [(&'static str, Vec<Value>); STORED.len()] {
    let items = |text: &&str| serde_saphyr::from_str::<Value>(text).unwrap()["items"].as_array().unwrap().clone();
    STORED.map(|(release, files)| (release, files.iter().flat_map(items).collect()))
}

/// Adds the object as a watch does. Returns the object as the API types of this build would write it.
fn add(site: &mut Snapshot, object: &Value) -> Value {
    let name = object["metadata"]["name"].as_str().unwrap().to_owned();
    let (written, issues) = match object["kind"].as_str().unwrap() {
        "Eip" => {
            let read: ironlb_api::Eip = from_value(object.clone()).unwrap();
            let (eip, issues) = ironlb_translate::eip(&read);
            site.eips.insert(eip.name.clone(), Arc::new(eip));
            (to_value(read), issues)
        }
        "BgpConf" => {
            let read: ironlb_api::BgpConf = from_value(object.clone()).unwrap();
            let (conf, issues) = ironlb_translate::bgp_conf(&read);
            site.bgp_confs.insert(name, Arc::new(conf));
            (to_value(read), issues)
        }
        "BgpPeer" => {
            let read: ironlb_api::BgpPeer = from_value(object.clone()).unwrap();
            let (peer, issues) = ironlb_translate::bgp_peer(&read);
            site.bgp_peers.insert(name, Arc::new(peer));
            (to_value(read), issues)
        }
        _ => {
            let read = from_value(object.clone()).unwrap();
            let (service, issues) = ironlb_translate::service(&read);
            site.namespaces.extend(snapshot(&[], std::slice::from_ref(&service)).namespaces);
            site.services.insert(service.id.clone(), Arc::new(service));
            (to_value(read), issues)
        }
    };
    assert_eq!(issues, []);
    written.unwrap()
}

/// The cluster after the controller has seen each batch of objects in turn.
fn settled<'a>(batches: impl IntoIterator<Item = &'a [Value]>) -> Snapshot {
    let (mut site, mut memory) = (Snapshot::default(), memory());
    site.settings.service_selection = ServiceSelection::All;
    for batch in batches {
        for object in batch {
            add(&mut site, object);
        }
        crate::testing::settle(&mut site, &mut memory, seconds(1));
    }
    site
}

/// The message or the reason of a stored condition.
fn condition<'a>(stored: &'a Value, kind: &str, field: &str) -> Option<&'a str> {
    stored["status"]["conditions"].as_array()?.iter().find(|one| one["type"] == kind)?[field].as_str()
}

/// Each stored Service of type `LoadBalancer`, and what has become of it. Checks that it has the same addresses, and each
/// mark and restriction of its stored condition.
fn services<'a>(release: &str, objects: &'a [Value], site: &'a Snapshot) -> Vec<(&'a Value, &'a Service)> {
    let pair = |stored: &'a Value| {
        let now = &*site.services[&ironlb_translate::service(&from_value(stored.clone()).unwrap()).0.id];
        let ingress = stored["status"]["loadBalancer"]["ingress"].as_array().unwrap();
        let had: Vec<IpAddr> = ingress.iter().map(|entry| ip(entry["ip"].as_str().unwrap())).collect();
        assert_eq!(now.addresses().collect::<Vec<_>>(), had, "{release}: {}", now.id);

        // A later release or a restore may add fields.
        let message = now.shown_condition(ROUTE_RESTRICTIONS).map_or("", |condition| &condition.message);
        for field in condition(stored, ROUTE_RESTRICTIONS, "message").unwrap_or_default().split([' ', ';']) {
            assert!(message.contains(field), "{release}: {} lacks {field}: {message}", now.id);
        }
        if let Some(named) = condition(stored, REQUESTED_EIP, "message") {
            let before_replace = now.past.trusted.allocation_of(had[0]).and_then(|one| one.requested_eip);
            assert_eq!(before_replace, Some(named.into()), "{release}: {}", now.id);
        }
        (stored, now)
    };
    let all: Vec<_> = objects.iter().filter(|object| object["spec"]["type"] == "LoadBalancer").map(pair).collect();

    for reason in ["Layer2", "Bgp", "AddressHidden", "AddressConflict"] {
        let has_reason = |(stored, _): &(&Value, _)| condition(stored, ANNOUNCED, "reason") == Some(reason);
        assert!(all.iter().any(has_reason), "{release} has no Service with the reason {reason}");
    }
    all
}

#[test]
fn stored_objects_keep_each_field() {
    for (release, objects) in releases() {
        for object in &objects {
            let written = add(&mut Snapshot::default(), object);

            assert_eq!([&written["spec"], &written["status"]], [&object["spec"], &object["status"]], "{release}");
        }
    }
}

#[test]
fn stored_services_keep_their_addresses_records_and_marks() {
    for (release, objects) in releases() {
        let site = settled([&objects[..]]);

        for (stored, now) in services(release, &objects, &site) {
            let name = format!("{release}: {}", now.id);
            let record = &stored["metadata"]["annotations"]["ironlb.io/allocation"];
            assert_eq!(ironlb_translate::record_text(&now.past.record), record.as_str().unwrap(), "{name}");

            let reason = condition(stored, ANNOUNCED, "reason").unwrap();
            for marks in now.addresses().map(|address| now.past.marks(address)) {
                assert_eq!(marks.is_hidden, reason == "AddressHidden", "{name}");
                assert_eq!(marks.is_unannounced, matches!(reason, "AddressHidden" | "AddressConflict"), "{name}");
                assert!(marks.is_restored || now.id.name != "restored", "{name}");
            }
        }
    }
}

#[test]
fn services_that_are_restored_without_a_status_get_their_addresses_and_marks_back() {
    for (release, objects) in releases() {
        let mut backup = objects.clone();
        for object in &mut backup {
            object.as_object_mut().unwrap().remove("status");
        }
        let (mut restored, others): (Vec<_>, Vec<_>) = backup.into_iter().partition(|one| one["kind"] == "Service");

        for _ in 0..2 {
            restored.reverse();
            let site = settled([&others[..]].into_iter().chain(restored.chunks(1)));

            for (stored, now) in services(release, &objects, &site) {
                let reason = condition(stored, ANNOUNCED, "reason").unwrap();
                for marks in now.addresses().map(|address| now.past.marks(address)) {
                    assert_eq!(marks.is_hidden, reason == "AddressHidden", "{release}: {}", now.id);
                    assert!(marks.is_unannounced || reason != "AddressConflict", "{release}: {}", now.id);
                }
            }
        }
    }
}
