//! Routes that ironlb advertises: attributes, address families, several paths, and routes that are sent again.

use ironlb_model::{GRACEFUL_SHUTDOWN, NextHop, RouteAttributes, RouteKey};

use super::test_peer::{TestPeer, asn, config, id, open_with_extended_messages, routes, their_open, without};
use super::*;
use crate::FamilyConfig;
use crate::codec::{Capability, keepalive};

/// Type codes of attributes (RFC 4271 §5, RFC 6793 §3).
const AS_PATH: u8 = 2;
const LOCAL_PREF: u8 = 5;
const AS4_PATH: u8 = 17;

#[derive(Debug)]
struct Attribute {
    flags: u8,
    kind: u8,
    value: Vec<u8>,
}

fn attributes(update: &[u8]) -> Vec<Attribute> {
    let short = |at: usize| usize::from(u16::from_be_bytes([update[at], update[at + 1]]));
    let start = 19 + 2 + short(19);
    let (mut at, end) = (start + 2, start + 2 + short(start));
    let mut all = Vec::new();
    while at < end {
        let (flags, kind) = (update[at], update[at + 1]);
        let (length, head) = if flags & 0x10 == 0 { (usize::from(update[at + 2]), 3) } else { (short(at + 2), 4) };
        all.push(Attribute { flags, kind, value: update[at + head..at + head + length].to_vec() });
        at += head + length;
    }
    all
}

fn value_of(all: &[Attribute], kind: u8) -> Option<&[u8]> {
    all.iter().find(|attribute| attribute.kind == kind).map(|attribute| attribute.value.as_slice())
}

fn one_route(config: Config, open: &crate::codec::Open, prefix: &str, attributes: RouteAttributes) -> Vec<Vec<u8>> {
    let (mut test, _) = TestPeer::established(config, open);
    let key = RouteKey::own(prefix.parse().expect("a prefix"));
    test.put(Input::Desired(Arc::new([(key, Arc::new(attributes))].into())));
    let mut updates = test.updates();
    // Remove the two End-of-RIBs.
    updates.truncate(updates.len() - 2);
    updates
}

fn plain() -> RouteAttributes {
    RouteAttributes::new(NextHop::Own)
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-5.1.5
//= type=test
//# MUST NOT include this attribute in UPDATE messages it sends to external
//# peers
//= https://www.rfc-editor.org/rfc/rfc4271#section-5.1.5
//= type=test
//# SHALL be included in all UPDATE messages that a given BGP speaker sends to
//# other internal peers.
//= https://www.rfc-editor.org/rfc/rfc4271#section-5.1.2
//= type=test
//# includes its own AS number in a path segment, of type AS_SEQUENCE, in the
//# AS_PATH attribute
//= https://www.rfc-editor.org/rfc/rfc4271#section-4.3
//= type=test
//# the Transitive bit MUST be set to 1.
#[test]
fn internal_peers_get_local_pref_and_external_peers_get_our_as_number() {
    struct Row {
        config: Config,
        open: crate::codec::Open,
        as_path: &'static [u8],
        local_pref: Option<&'static [u8]>,
    }
    let internal = Config { peer_as: asn(64_512).into(), ..config() };
    let their_internal = Config::new(asn(64_512), asn(64_512), id(1)).open(false);
    let rows = [
        Row { config: config(), open: their_open(1), as_path: &[2, 1, 0, 0, 0xfc, 0], local_pref: None },
        Row { config: internal, open: their_internal, as_path: &[], local_pref: Some(&[0, 0, 0, 100]) },
    ];

    for Row { config, open, as_path, local_pref } in rows {
        let updates = one_route(config, &open, "198.51.100.7/32", plain());

        let all = attributes(&updates[0]);
        assert_eq!(value_of(&all, AS_PATH), Some(as_path));
        assert_eq!(value_of(&all, LOCAL_PREF), local_pref);
        assert!(all.iter().all(|attribute| attribute.flags == 0x40), "all are well-known: {all:02x?}");
    }
}

//= https://www.rfc-editor.org/rfc/rfc6793#section-4.2.2
//= type=test
//# MUST send the AS path information in the AS_PATH attribute encoded with
//# two-octet AS numbers.
//= https://www.rfc-editor.org/rfc/rfc6793#section-4.2.2
//= type=test
//# MUST also send the AS path information in the AS4_PATH attribute
//= https://www.rfc-editor.org/rfc/rfc6793#section-4.1
//= type=test
//# MUST NOT be carried in an UPDATE message between NEW BGP speakers.
#[test]
fn peer_without_four_octets_gets_as_path_and_as4_path() {
    let open = Config::new(asn(64_513), asn(4_200_000_001), id(1)).open(false);
    let old = without(open.clone(), |capability| matches!(capability, Capability::FourOctetAs(_)));
    let large = Config { local_as: asn(4_200_000_001), ..config() };
    let four = [2, 1, 0xfa, 0x56, 0xea, 0x01].to_vec();

    // AS_TRANS replaces a number that does not fit into two octets.
    for (open, path, as4) in [(old, vec![2, 1, 0x5b, 0xa0], Some(four.clone())), (open, four.clone(), None)] {
        let updates = one_route(large.clone(), &open, "198.51.100.7/32", plain());

        let all = attributes(&updates[0]);
        assert_eq!(value_of(&all, AS_PATH), Some(path.as_slice()));
        assert_eq!(value_of(&all, AS4_PATH), as4.as_deref());
    }

    // If all numbers fit into two octets, there is no AS4_PATH.
    let old = without(their_open(1), |capability| matches!(capability, Capability::FourOctetAs(_)));
    let updates = one_route(config(), &old, "198.51.100.7/32", plain());
    assert_eq!(value_of(&attributes(&updates[0]), AS4_PATH), None);
}

//= https://www.rfc-editor.org/rfc/rfc7606#section-5.1
//= type=test
//# SHALL be encoded as the very first path attribute in an UPDATE message.
//= https://www.rfc-editor.org/rfc/rfc4760#section-3
//= type=test
//# MUST also carry the ORIGIN and the AS_PATH attributes
#[test]
fn mp_reach_nlri_comes_first_with_origin_and_as_path() {
    let updates = one_route(config(), &their_open(1), "2001:db8::7/128", plain());
    let kinds: Vec<u8> = attributes(&updates[0]).iter().map(|attribute| attribute.kind).collect();
    assert_eq!(kinds, [14, 1, 2]);

    let (mut test, _) = TestPeer::established(config(), &their_open(1));
    let key = RouteKey::own("2001:db8::7/128".parse().expect("a prefix"));
    test.put(Input::Desired(Arc::new([(key, Arc::new(plain()))].into())));
    test.updates();
    test.put(Input::Desired(routes(0)));
    let kinds: Vec<u8> = attributes(&test.updates()[0]).iter().map(|attribute| attribute.kind).collect();
    assert_eq!(kinds, [15]);
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-9.2
//= type=test
//# MUST not advertise the route to its peers
#[test]
fn route_that_is_too_long_for_an_update_is_withheld() {
    let open = open_with_extended_messages();
    let many = |count| RouteAttributes { communities: (0..count).collect(), ..plain() };
    assert_eq!(one_route(config(), &open, "198.51.100.7/32", many(1000)).len(), 1);
    assert_eq!(one_route(config(), &open, "198.51.100.7/32", many(1100)), Vec::<Vec<u8>>::new());
}

#[test]
fn route_that_is_too_long_does_not_block_other_routes() {
    let open = open_with_extended_messages();
    let (mut test, _) = TestPeer::established(config(), &open);
    let too_long = RouteAttributes { communities: (0..1100).collect(), ..plain() };
    let short = RouteAttributes { med: Some(1), ..plain() };
    let desired = routes(2).keys().copied().zip([too_long, short].map(Arc::new)).collect();

    test.put(Input::Desired(Arc::new(desired)));
    test.updates();

    assert_eq!(test.peer.rib_out().advertised(IpFamily::V4), 1);
    assert_eq!(test.peer.rib_out().withheld().get(&crate::Withheld::TooLong), Some(&1));
}

/// Such a peer implements only RFC 4271, which has no IPv6 routes (RFC 4760 §8).
#[test]
fn peer_without_multiprotocol_capability_gets_only_ipv4_routes() {
    let open = without(their_open(1), |capability| matches!(capability, Capability::Multiprotocol { .. }));
    let (mut test, _) = TestPeer::established(config(), &open);
    let route = |prefix: &str| (RouteKey::own(prefix.parse().expect("a prefix")), Arc::new(plain()));

    test.put(Input::Desired(Arc::new([route("198.51.100.7/32"), route("2001:db8::7/128")].into())));
    test.updates();

    assert_eq!(test.peer.rib_out().advertised(IpFamily::V4), 1);
    assert_eq!(test.peer.rib_out().advertised(IpFamily::V6), 0);
}

//= https://www.rfc-editor.org/rfc/rfc7911#section-4
//= type=test
//# treated as not understood and ignored
//= https://www.rfc-editor.org/rfc/rfc7911#section-5
//= type=test
//# MUST advertise the ADD-PATH Capability with the Send/Receive field set to
//# either 2 or 3
#[test]
fn only_peers_that_receive_several_paths_get_them() {
    struct Row {
        mode: u8,
        gets_several: bool,
    }
    let several = FamilyConfig { add_path: std::num::NonZeroU8::new(2), ..FamilyConfig::default() };
    let families = [(IpFamily::V4, several)].into();
    let config = Config { families, ..config() };
    let paths = |test: &TestPeer| test.peer.negotiated().expect("up").families[&IpFamily::V4].add_path.is_some();
    let rows = [
        Row { mode: 1, gets_several: true },
        Row { mode: 3, gets_several: true },
        Row { mode: 2, gets_several: false },
        Row { mode: 0, gets_several: false },
        Row { mode: 9, gets_several: false },
    ];

    for Row { mode, gets_several } in rows {
        let mut open = their_open(1);
        open.capabilities.push(Capability::AddPath(vec![(1, 1, mode)]));

        let (test, _) = TestPeer::established(config.clone(), &open);
        assert_eq!(paths(&test), gets_several, "{mode}");
    }

    let (test, _) = TestPeer::established(config, &their_open(1));
    assert!(!paths(&test));
}

//= https://www.rfc-editor.org/rfc/rfc8950#section-4
//= type=test
//# MUST use the Capability Advertisement procedures
//= https://www.rfc-editor.org/rfc/rfc8950#section-4
//= type=test
//# has first ascertained via the BGP Capability Advertisement that the BGP peer
//# supports the Extended Next Hop Encoding capability
#[test]
fn ipv6_next_hop_for_ipv4_routes_needs_capability_of_both_sides() {
    struct Row {
        ours: bool,
        theirs: bool,
    }
    let own = crate::OwnAddresses { ipv4: None, ..config().own };
    let rows = [
        Row { ours: true, theirs: true },
        Row { ours: true, theirs: false },
        Row { ours: false, theirs: true },
        Row { ours: false, theirs: false },
    ];

    for Row { ours, theirs } in rows {
        let mut open = their_open(1);
        if theirs {
            open.capabilities.push(Capability::ExtendedNextHop(vec![(1, 1, 2)]));
        }
        let (mut test, _) = TestPeer::established(Config { own, extended_next_hop: ours, ..config() }, &open);

        test.updates();

        let sent = test.peer.rib_out().advertised(IpFamily::V4);
        let withheld = test.peer.rib_out().withheld().get(&crate::Withheld::NoNextHop).copied();
        assert_eq!(sent, if ours && theirs { 3 } else { 0 });
        assert_eq!(withheld, if ours && theirs { None } else { Some(3) });
    }
}

#[test]
fn route_is_not_sent_with_a_next_hop_that_no_other_host_can_use() {
    for unusable in ["127.0.0.1", "0.0.0.0", "224.0.0.5", "255.255.255.255"] {
        let own = crate::OwnAddresses { ipv4: unusable.parse().ok(), ..crate::OwnAddresses::default() };
        let (mut test, _) = TestPeer::established(Config { own, ..config() }, &their_open(1));
        test.updates();
        assert_eq!(test.peer.rib_out().withheld().get(&crate::Withheld::NoNextHop), Some(&3), "{unusable}");
    }
}

#[test]
fn link_bandwidth_is_transitive_to_external_peer() {
    let (mut test, _) = TestPeer::established(config(), &their_open(1));
    let weighted = RouteAttributes { link_bandwidth: Some(1_250_000_000), ..RouteAttributes::new(NextHop::Own) };
    let mut routes = (*routes(1)).clone();
    for attributes in routes.values_mut() {
        *attributes = Arc::new(weighted.clone());
    }
    test.put(Input::Desired(Arc::new(routes)));
    let updates = test.updates().concat();
    let wanted = [&[0x00, 0x04, 0xfc, 0x00][..], &1.25e9_f32.to_be_bytes()].concat();
    assert!(updates.windows(8).any(|bytes| bytes == wanted));
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-9.1.3
//= type=test
//# MUST be withdrawn from service by means of an UPDATE message
#[test]
fn changed_attributes_are_sent_again_and_missing_routes_are_withdrawn() {
    let (mut test, _) = TestPeer::established(config(), &their_open(1));
    test.updates();

    let leaving = RouteAttributes { communities: [GRACEFUL_SHUTDOWN].into(), ..plain() };
    let leaving = Arc::new(leaving);
    test.put(Input::Desired(Arc::new(routes(3).keys().map(|key| (*key, Arc::clone(&leaving))).collect())));
    let updates = test.updates();
    assert_eq!(updates.len(), 1);
    assert!(updates[0].windows(4).any(|bytes| bytes == [0xff, 0xff, 0, 0]));

    test.put(Input::Desired(routes(0)));
    assert_eq!(test.updates().len(), 1);
    assert_eq!(test.peer.state(), State::Established);
}

#[test]
fn new_session_gets_all_routes_again() {
    let (mut test, connection) = TestPeer::established(config(), &their_open(1));
    assert_eq!(test.updates().len(), 3);

    test.put(Input::Closed(connection));
    assert_eq!(test.peer.rib_out().pending(), 0, "nothing is pending without a session");
    assert_eq!(test.updates().len(), 0, "nothing is pending without a session");

    test.take_outputs();
    test.advance(SECOND);
    let connection = test.last_connect().expect("connects");
    test.put(Input::Connected(connection));
    test.receive(connection, [their_open(1).encode(), keepalive()].concat());
    assert_eq!(test.updates().len(), 3);
}
