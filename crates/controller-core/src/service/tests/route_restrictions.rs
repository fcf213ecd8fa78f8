//! The condition `ironlb.io/RouteRestrictions`, as the controller writes it and a speaker reads it.

use ironlb_model::well_known::condition::ROUTE_RESTRICTIONS;
use ironlb_model::{Advertisement, Announcement, Eip};

use super::*;

const NO_EXPORT: u32 = 0xFFFF_FF01;
const V4: &str = "10.0.0.1";
const V6: &str = "fd00::1";

fn route(peers: &[&str], communities: &[u32]) -> Advertisement {
    Advertisement {
        peers: Some(peers.iter().map(ToString::to_string).collect()),
        communities: communities.iter().copied().collect(),
        ..Advertisement::default()
    }
}

fn pool(address: &str, advertisements: &[Advertisement]) -> Eip {
    let routed = Eip { announcement: Announcement::Bgp, ..eip(address, address) };
    routed.with(|eip| eip.routes.advertisements = advertisements.to_vec())
}

fn holder(addresses: &[&str]) -> Service {
    service("n/s").dual(FamilyPolicy::PreferDualStack).holds(addresses).with(|s| s.past.record = record(addresses))
}

/// The Service with no other condition than the one that the controller writes beside these Eips.
fn written(service: &Service, eips: &[Eip]) -> Service {
    let site = snapshot(eips, std::slice::from_ref(service));
    let verdict = &planned(&site).services[0].verdict;
    let shown = project(service, verdict, &Announcers::new(&site), &PastWriter::new(&site)).unwrap();
    let condition = shown.conditions.into_iter().find(|one| one.kind == ROUTE_RESTRICTIONS);
    service.clone().with(|s| s.set_conditions(Vec::from_iter(condition)))
}

/// The route that a new speaker reads after an Eip with these advertisements was deleted.
fn route_after_deletion(advertisements: &[Advertisement]) -> Advertisement {
    let before = written(&holder(&[V4]), &[pool(V4, advertisements)]);
    written(&before, &[])
        .trimmed()
        .unwrap()
        .past
        .trusted
        .restrictions(ip(V4))
        .unwrap()
        .routes()
        .advertisements
        .remove(0)
}

#[test]
fn route_keeps_the_peers_of_any_advertisement_and_the_communities_of_all() {
    let to_all = Advertisement { large_communities: [[u32::MAX, 1, 2]].into(), ..Advertisement::default() };
    for (advertisements, kept) in [
        (vec![route(&["a"], &[NO_EXPORT, 1]), route(&["b"], &[NO_EXPORT])], route(&["a", "b"], &[NO_EXPORT])),
        (vec![route(&["a"], &[NO_EXPORT]), to_all.clone()], Advertisement::default()),
        (vec![to_all.clone()], to_all),
        (vec![route(&[], &[])], route(&[], &[])),
        // An invalid list of advertisements reaches no peer.
        (vec![], route(&[], &[])),
        (vec![route(&["a,border", "b; c", ""], &[])], route(&[], &[])),
    ] {
        assert_eq!(route_after_deletion(&advertisements), kept, "{advertisements:?}");
    }
}

#[test]
fn each_address_keeps_its_own_restrictions() {
    let eips = [pool(V4, &[route(&["a"], &[NO_EXPORT])]), pool(V6, &[route(&["b"], &[])])];
    let before = written(&holder(&[V4, V6]), &eips);

    let after = written(&before, &[pool(V4, &[route(&["c"], &[NO_EXPORT])])]);

    assert_eq!(
        after.shown_conditions()[0].message,
        "10.0.0.1 peers=c communities=65535:65281; fd00::1 withoutEip=true peers=b"
    );
}

#[test]
fn tenant_cannot_erase_the_restrictions_and_keep_the_address() {
    let private = written(&holder(&[V4, V6]), &[pool(V4, &[route(&["a"], &[])])]);
    let opted_out = private.clone().with(|s| (s.opt_in, s.past.record) = (OptIn::Other, Record::default()));
    let half_recorded = private.with(|s| s.past.record = record(&[V6]));

    for edited in [opted_out, half_recorded] {
        assert_eq!(written(&edited, &[]).past.trusted.restrictions_text(ip(V4)), "peers=a", "{edited:?}");
    }
}

#[test]
fn release_of_the_address_removes_the_condition() {
    let private = written(&holder(&[V4]), &[pool(V4, &[route(&["a"], &[])])]);

    let left = written(&Service { opt_in: OptIn::Other, ..private }, &[]);

    assert_eq!(left.shown_conditions(), []);
}

#[test]
fn eip_without_restrictions_removes_the_condition() {
    let private = written(&holder(&[V4]), &[pool(V4, &[route(&["a"], &[])])]);

    let public = written(&private, &[pool(V4, &[Advertisement::default()])]);

    assert_eq!(public.shown_conditions(), []);
}

#[test]
fn layer2_address_in_a_subnet_of_the_nodes_needs_no_condition_without_bgp() {
    let service = holder(&[V4]);
    let mut site = snapshot(&[eip("a", V4)], std::slice::from_ref(&service));
    add_node(&mut site, "n1", "10.0.0.200", &[("eth0", &["10.0.0.200/24"])]);

    let conditions = PastWriter::new(&site).write(&service, &planned(&site).services[0].verdict, |_| true).conditions;

    assert!(conditions.iter().all(|one| one.kind != ROUTE_RESTRICTIONS), "{conditions:?}");
}

#[test]
fn address_in_no_eip_is_shown_beside_a_refused_request() {
    let refused = holder(&[V4]).requested(&["10.9.9.9"]);

    assert!(written(&refused, &[]).past.trusted.was_without_eip);
}

#[test]
fn long_lists_keep_the_existing_peers_and_the_well_known_communities() {
    let huge = Advertisement {
        peers: Some((0..10_000).map(|number| format!("router-{number}")).collect()),
        communities: (0xFDE8_FF00..0xFDE8_FF7F).chain([NO_EXPORT]).collect(),
        ..Advertisement::default()
    };

    let text = pool(V4, &[huge]).routes.restrictions(|peer| peer == "router-9999");

    assert!(text.len() < 2100, "{text}");
    assert!(text.contains("router-9999"), "{text}");
    assert!(text.contains("65535:65281"), "{text}");
}
