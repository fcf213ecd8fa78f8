use ironlb_model::{
    BgpPeer, Chain, Disposition, DrainCause, Endpoint, Endpoints, IngressAddress, IpFamily, MatchOption, Password,
    Pattern, Peering, Policy, PrefixRange, RouteAction, RouteCondition, Selector, ServiceId, SetOption, Statement,
    TrafficPolicy,
};
use proptest::prelude::*;
use std::collections::BTreeSet;

use super::*;
use crate::testing::{peering, site};

const VERSION: &str = "1.2.3 abc";
const WRITTEN_AT: Timestamp = Timestamp::from_millis(9000);

fn bytes(kept: &KeptSnapshot, version: &str) -> Vec<u8> {
    let mut out = Vec::new();
    kept.write(version, WRITTEN_AT, &mut out).expect("a vector takes everything");
    out
}

/// One of each kind of value that a speaker reads.
fn everything(nodes: u32, services: u32, number: u32) -> FullSnapshot {
    let mut all = site::site(nodes, services);
    site::edit_eip(&mut all, |eip| {
        eip.node_selector = Some(Selector::labels([("zone".to_owned(), "a".to_owned())].into()));
        eip.routes.advertisements[0].communities = BTreeSet::from([number]);
        eip.routes.advertisements[0].large_communities = BTreeSet::from([[number, 0, u32::MAX]]);
    });
    if nodes > 0 {
        site::edit_node(&mut all, 0, |node| node.drain = Some(DrainCause::Shutdown));
        let report = Arc::make_mut(all.speakers.get_mut(&site::node_name(0)).expect("just made"));
        report.recently_owned.insert(site::vip(number));
    }
    if services > 0 {
        site::edit_service(&mut all, "s0", |service| {
            service.traffic_policy = TrafficPolicy::Local;
            service.ingress.push(IngressAddress::Foreign("elsewhere.example".to_owned()));
            service.ingress.push(IngressAddress::Ip("2001:db8::1".parse().expect("a literal")));
        });
    }
    let secret = Password::Secret { name: "s".to_owned(), key: "k".to_owned() };
    for (name, password) in [("plain", Password::Plain("sesame".to_owned())), ("secret", secret)] {
        let peering = Peering { password: Some(password), ..peering() };
        let peer = BgpPeer {
            name: name.to_owned(),
            version: ironlb_model::ResourceVersion(u64::from(number)),
            peering: Some(peering),
            ..BgpPeer::default()
        };
        all.bgp_peers.insert(name.to_owned(), Arc::new(peer));
    }
    let prefix = PrefixRange { prefix: "10.0.0.0/8".parse().expect("a literal"), least: 8, most: 32 };
    let statement = Statement {
        name: "one".to_owned(),
        conditions: vec![
            RouteCondition::Prefix(MatchOption::Invert, vec![prefix]),
            RouteCondition::AsPath(MatchOption::Any, vec![Pattern::new("^65000( |$)").expect("a literal")]),
            RouteCondition::Family(BTreeSet::from([IpFamily::V4, IpFamily::V6])),
        ],
        actions: vec![RouteAction::Communities(SetOption::Add, BTreeSet::from([number])), RouteAction::MedBy(-1)],
        disposition: Some(Disposition::Reject),
    };
    let export = Chain { statements: vec![statement], default: Disposition::Accept };
    all.policies.insert("p".to_owned(), Arc::new(Policy { import: Chain::default(), export }));
    all.openelb.push("Deployment x/y".to_owned());
    all
}

fn kept(nodes: u32, services: u32, number: u32) -> KeptSnapshot {
    let all = everything(nodes, services, number);
    KeptSnapshot::of(&Arc::new(all), Some(Timestamp::from_millis(1000)), |secret, key| {
        Some(format!("{secret}/{key}").into())
    })
}

proptest! {
    #[test]
    fn what_is_read_is_what_was_written(nodes in 0u32..5, services in 0u32..20, number: u32) {
        let given = everything(nodes, services, number % 1000);
        let kept = kept(nodes, services, number % 1000);
        let read = KeptSnapshot::read(VERSION, &bytes(&kept, VERSION)).expect("just written");
        prop_assert_eq!(&read, &kept);
        prop_assert_eq!(read.snapshot(&given.settings), given);
        prop_assert_eq!(read.password("s", "k"), Some("s/k".into()));
        prop_assert_eq!(read.password("plain", "k"), None);
    }

    /// Any byte that is another, and any piece that is missing.
    #[test]
    fn damage_is_noticed(place: prop::sample::Index, by in 1u8.., cut in any::<bool>()) {
        let mut bytes = bytes(&kept(2, 2, 7), VERSION);
        let place = place.index(bytes.len());
        if cut {
            bytes.truncate(place);
        } else {
            bytes[place] ^= by;
        }
        prop_assert_eq!(KeptSnapshot::read(VERSION, &bytes), Err(Unusable::Damaged));
    }

    /// A record is decoded before its checksum is known.
    #[test]
    fn no_bytes_make_it_panic(
        edits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..8),
        tail in prop::collection::vec(any::<u8>(), 0..64),
        keep in any::<prop::sample::Index>(),
    ) {
        let mut bytes = bytes(&kept(2, 2, 7), VERSION);
        let header = MAGIC.len() + 20;
        for (place, value) in edits {
            let place = header + place.index(bytes.len() - header);
            bytes[place] = value;
        }
        if !tail.is_empty() {
            bytes.truncate(header + keep.index(bytes.len() - header));
            bytes.extend(tail);
        }
        let _ = KeptSnapshot::read(VERSION, &bytes);
    }

    #[test]
    fn foreign_bytes_are_damage(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        prop_assert_eq!(KeptSnapshot::read(VERSION, &bytes), Err(Unusable::Damaged));
    }
}

#[test]
fn huge_snapshot_leaves_no_file_until_it_has_shrunk() {
    let temp = tempfile::tempdir().unwrap();
    let directory = StateDirectory::open_on(temp.path(), "boot").unwrap();
    let small = kept(3, 100, 7);
    small.save(&directory, "abc", WRITTEN_AT).unwrap();

    let mut huge = small.clone();
    let endpoint = Endpoint { node: Some("n".repeat(33 << 20).as_str().into()), ..site::endpoint(0, 0) };
    let endpoints = Arc::new(Endpoints::new(vec![endpoint]));
    Arc::make_mut(&mut huge.objects).endpoints.insert(ServiceId::new("default", "s0"), endpoints);
    let error = huge.save(&directory, "abc", WRITTEN_AT).unwrap_err();
    assert!(error.to_string().contains("larger than 32 MiB"), "{error}");
    assert_eq!(directory.read(SNAPSHOT).unwrap(), None);

    small.save(&directory, "abc", WRITTEN_AT).unwrap();
    assert_eq!(KeptSnapshot::load(&directory, "abc"), Some(small));
}

#[test]
fn failed_write_returns_the_error_of_the_file() {
    let error = kept(1, 1, 1).write(VERSION, WRITTEN_AT, &mut &mut [0; 100][..]).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::WriteZero);
}

#[test]
fn a_restart_does_not_make_a_snapshot_younger() {
    let lost_at = Timestamp::from_millis(1000);
    for (last_contact, expected) in [(None, WRITTEN_AT), (Some(lost_at), lost_at)] {
        let written = bytes(&KeptSnapshot { last_contact, ..kept(1, 1, 1) }, VERSION);
        assert_eq!(KeptSnapshot::read(VERSION, &written).unwrap().last_contact, Some(expected));
    }
}

#[test]
fn another_versions_file_is_not_read() {
    let written = bytes(&kept(1, 1, 1), "1.2.4 abc");
    assert_eq!(KeptSnapshot::read(VERSION, &written), Err(Unusable::OtherVersion("1.2.4 abc".to_owned())));
}

#[test]
fn no_password_is_shown() {
    let shown = format!("{:?}", kept(1, 1, 1));
    assert!(!shown.contains("sesame") && !shown.contains("s/k"), "{shown}");
}
