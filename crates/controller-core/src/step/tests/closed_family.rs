//! An address of a closed family has `ipMode: Proxy`, so that kube-proxy has no rule for it.

use std::net::IpAddr;

use ironlb_model::{FamilyPolicy, IpFamily, OtherLoadBalancer, Product, Service, ServiceId, Snapshot, WallTime};

use crate::step;
use crate::testing::*;

const V4: &str = "10.0.0.1";
const V6: &str = "fd00::1";

fn restored(addresses: &[&str]) -> Service {
    service("n/s").dual(FamilyPolicy::PreferDualStack).with(|s| {
        s.past.record = record(addresses);
        s.families = ips(addresses).into_iter().map(IpFamily::of).collect();
    })
}

/// A cluster in which ironlb has given the Service these addresses.
fn serving(addresses: &[&str]) -> Snapshot {
    let mut cluster = snapshot(&[eip("a", "10.0.0.1, fd00::1")], &[restored(addresses)]);
    settle(&mut cluster, &mut memory(), seconds(0));
    edit(&mut cluster, |s| s.past.trusted.assigned_at = Some(WallTime(-7)));
    cluster
}

fn stored(cluster: &Snapshot) -> &Service {
    &cluster.services[&ServiceId::new("n", "s")]
}

fn edit(cluster: &mut Snapshot, change: impl FnOnce(&mut Service)) {
    let edited = stored(cluster).clone().with(change);
    cluster.services.insert(edited.id.clone(), edited.into());
}

fn allow(service: &mut Service, ranges: &[&str]) {
    service.source_ranges = Some(ranges.iter().map(|range| range.parse().unwrap()).collect());
}

/// The addresses with `ipMode: Proxy` after the controller has seen these source ranges.
fn proxied_with(cluster: &mut Snapshot, ranges: &[&str]) -> Vec<IpAddr> {
    edit(cluster, |s| allow(s, ranges));
    settle(cluster, &mut memory(), seconds(0));
    stored(cluster).proxied.clone().unwrap().into()
}

#[test]
fn ip_mode_follows_the_source_ranges_and_keeps_the_addresses_and_their_time() {
    for (name, addresses, range, closed) in [
        ("IPv6 beside IPv4", &[V4, V6][..], "192.0.2.0/24", V6),
        ("IPv4 beside IPv6", &[V4, V6], "2001:db8::/32", V4),
        ("the only address", &[V6], "192.0.2.0/24", V6),
    ] {
        let mut cluster = serving(addresses);

        assert_eq!(proxied_with(&mut cluster, &[range]), ips(&[closed]), "{name}");
        assert_eq!(proxied_with(&mut cluster, &["192.0.2.0/24", "2001:db8::/32"]), ips(&[]), "{name}");
        assert_eq!(Vec::from_iter(stored(&cluster).addresses()), ips(addresses), "{name}");
        assert_eq!(stored(&cluster).past.trusted.assigned_at, Some(WallTime(-7)), "{name}");
    }
}

#[test]
fn restored_address_is_closed_from_the_first_write() {
    let one = restored(&[V4, V6]).with(|s| allow(s, &["192.0.2.0/24"]));

    let first = step(&snapshot(&[eip("a", "10.0.0.1, fd00::1")], &[one]), &mut memory(), seconds(0));

    assert_eq!(service_patches(&first)["n/s"].proxied, ips(&[V6]));
}

#[test]
fn api_server_without_ip_mode_gets_no_patch_of_the_addresses() {
    let mut cluster = serving(&[V4, V6]);
    edit(&mut cluster, |s| s.proxied = None);
    edit(&mut cluster, |s| allow(s, &["192.0.2.0/24"]));

    let steps = settle(&mut cluster, &mut memory(), seconds(0));

    assert!(steps.iter().flat_map(service_patches).all(|(_, patch)| patch.ingress.is_none()));
    assert!(warnings(&steps).any(|event| event.message.contains("without these rules every IPv6 client is admitted")));
}

#[test]
fn address_is_only_opened_beside_another_load_balancer() {
    let metallb = OtherLoadBalancer { product: Product::MetalLb, object: String::new(), serves_classless: true };
    let mut cluster = serving(&[V4, V6]);
    proxied_with(&mut cluster, &["192.0.2.0/24"]);

    cluster.other_load_balancers.push(metallb);

    assert_eq!(proxied_with(&mut cluster, &["192.0.2.0/24"]), ips(&[V6]));
    assert_eq!(proxied_with(&mut cluster, &["2001:db8::/32"]), ips(&[]));
}

#[test]
fn address_that_ironlb_does_not_serve_keeps_its_ip_mode() {
    let (proxy, plain) = ("203.0.113.1", "2001:db8::1");
    let mut cluster = serving(&[V4, V6]);
    edit(&mut cluster, |s| {
        *s = s.clone().holds(&[proxy, plain, V4, V6]);
        s.proxied = Some(ips(&[proxy]).into());
    });

    assert_eq!(proxied_with(&mut cluster, &["192.0.2.0/24"]), ips(&[proxy, V6]));
}
