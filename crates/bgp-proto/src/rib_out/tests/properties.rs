//! Property tests: after any changes of routes, session and socket, a peer that decodes our messages has exactly the
//! desired routes.

use std::num::NonZeroU8;
use std::sync::Arc;

use ironlb_model::{Asn, NextHop, Routes};
use proptest::prelude::*;

use super::model_peer::{ModelPeer, expected};
use crate::negotiate::NegotiatedFamily;
use crate::rib_out::*;
use crate::{OwnAddresses, RouterId};

#[derive(Debug, Clone)]
enum Step {
    Desire(Routes),
    /// The peer reads this number of messages.
    Read(usize),
    Refresh(IpFamily),
    SetOwn(OwnAddresses),
    /// The session ends, and a new one starts.
    Restart,
}

fn prefixes() -> impl Strategy<Value = ironlb_model::Prefix> {
    prop_oneof![
        (0_u8..12, 30_u8..=32)
            .prop_map(|(n, length)| ironlb_model::Prefix::new([198, 51, 100, n * 4].into(), length).expect("a prefix")),
        (0_u16..6)
            .prop_map(|n| ironlb_model::Prefix::new([0x2001, 0xdb8, 0, n, 0, 0, 0, 1].into(), 128).expect("a prefix")),
    ]
}

fn asns() -> impl Strategy<Value = Asn> {
    prop_oneof![Just(64_513_u32), Just(4_200_000_001)].prop_map(|number| Asn::new(number).expect("not zero"))
}

fn attributes() -> impl Strategy<Value = Arc<RouteAttributes>> {
    let next_hop = prop_oneof![
        3 => Just(NextHop::Own),
        1 => Just(NextHop::Address([192, 0, 2, 9].into())),
        1 => Just(NextHop::Address([0x2001, 0xdb8, 9, 9, 0, 0, 0, 9].into())),
    ];
    let some = (proptest::option::of(0_u32..2), proptest::option::of(0_u32..2));
    let sets = (
        proptest::collection::btree_set(0_u32..3, 0..2),
        proptest::collection::btree_set((0_u32..2).prop_map(|n| [n, 1, 2]), 0..2),
        proptest::collection::btree_set((0_u8..2).prop_map(|n| [0, 2, 0, n, 0, 0, 0, 1]), 0..2),
        proptest::option::of(prop_oneof![Just(1_250_000_000_u64), Just(3)]),
        proptest::collection::vec(asns(), 0..2),
    );
    (next_hop, some, sets).prop_map(|(next_hop, (med, local_pref), sets)| {
        let (communities, large_communities, ext_communities, link_bandwidth, as_path) = sets;
        Arc::new(RouteAttributes {
            med,
            local_pref,
            communities,
            large_communities,
            ext_communities,
            link_bandwidth,
            as_path,
            ..RouteAttributes::new(next_hop)
        })
    })
}

/// Many routes with few different attributes, as with the addresses of an Eip. So one UPDATE can carry several routes.
fn routes() -> impl Strategy<Value = Routes> {
    proptest::collection::vec(attributes(), 1..4).prop_flat_map(|sets| {
        let key = (prefixes(), 0_u32..4).prop_map(|(prefix, path)| RouteKey { prefix: prefix.trunc(), path_id: path });
        proptest::collection::btree_map(key, proptest::sample::select(sets), 0..30)
    })
}

fn own_addresses() -> impl Strategy<Value = OwnAddresses> {
    any::<[bool; 2]>().prop_map(|[ipv4, link_local]| OwnAddresses {
        ipv4: ipv4.then_some([192, 0, 2, 1].into()),
        ipv6: Some([0x2001, 0xdb8, 9, 9, 0, 0, 0, 1].into()),
        link_local: link_local.then_some([0xfe80, 0, 0, 0, 0, 0, 0, 1].into()),
    })
}

fn sessions() -> impl Strategy<Value = Negotiated> {
    let families = proptest::collection::btree_map(
        proptest::sample::select(IpFamily::ALL.to_vec()),
        proptest::option::of(1_u8..4).prop_map(|most| NegotiatedFamily { add_path: most.and_then(NonZeroU8::new) }),
        1..=2,
    );
    (asns(), asns(), families, any::<[bool; 3]>()).prop_map(
        |(local_as, peer_as, families, [four, extended, enhanced])| Negotiated {
            local_as,
            peer_as,
            local_id: RouterId::new([192, 0, 2, 1].into()).expect("not zero"),
            peer_id: RouterId::new([192, 0, 2, 2].into()).expect("not zero"),
            four_octet_as: four,
            hold_time: None,
            peer_hold_time: 0,
            keepalive: None,
            families,
            extended_next_hop: extended,
            enhanced_route_refresh: enhanced,
            graceful_restart: None,
        },
    )
}

/// Limits for the length of a message. They are short, so that even a few routes need several messages.
fn limits() -> impl Strategy<Value = u16> {
    230_u16..400
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => routes().prop_map(Step::Desire),
        4 => (0_usize..6).prop_map(Step::Read),
        1 => proptest::sample::select(IpFamily::ALL.to_vec()).prop_map(Step::Refresh),
        1 => own_addresses().prop_map(Step::SetOwn),
        1 => Just(Step::Restart),
    ];
    proptest::collection::vec(step, 1..20)
}

type Next = fn(&mut RibOut, u16) -> Option<(Vec<u8>, Sent)>;

/// The list for users must also be right while a slow peer lacks some of the desired routes.
fn assert_listed_as_received(rib: &RibOut, peer: &ModelPeer) -> Result<(), TestCaseError> {
    let sent = rib.sent().expect("a session");
    prop_assert!(sent.iter().map(|route| (route.prefix, route.path_id)).eq(peer.table.keys().copied()));
    for (route, received) in sent.iter().zip(peer.table.values()) {
        let listed = &route.attributes;
        prop_assert_eq!(Some(listed.next_hop), received.next_hop);
        prop_assert_eq!(listed.link_local_next_hop, received.link_local.map(Into::into));
        prop_assert_eq!(
            (&listed.as_path, listed.med, listed.local_pref),
            (&received.path, received.med, received.local_pref)
        );
        prop_assert_eq!(
            &listed.communities,
            &Vec::from_iter(received.communities.iter().map(|low| format!("0:{low}")))
        );
        prop_assert_eq!(listed.large_communities.len(), received.large.len());
        let extended = listed.extended_communities.len() + usize::from(listed.link_bandwidth.is_some());
        prop_assert_eq!(extended, received.extended.len());
    }
    Ok(())
}

/// Applies all steps. Then compares the peer's table with the desired routes.
fn run(
    session: &Negotiated,
    limit: u16,
    mut own: OwnAddresses,
    steps: Vec<Step>,
    next: Next,
) -> Result<(), TestCaseError> {
    let session = Arc::new(session.clone());
    let mut rib = RibOut::new();
    rib.start(Arc::clone(&session), own);
    let mut peer = ModelPeer::new(&session);
    let mut desired = Arc::new(Routes::new());
    let mut refreshed = false;
    for step in steps {
        match step {
            Step::Desire(routes) => {
                desired = Arc::new(routes);
                rib.set_desired(Arc::clone(&desired));
            }
            Step::Read(messages) => {
                for (message, _) in std::iter::from_fn(|| next(&mut rib, limit)).take(messages) {
                    peer.read(&message, limit);
                }
            }
            Step::Refresh(family) => refreshed |= rib.refresh(family),
            Step::SetOwn(new) => {
                own = new;
                rib.set_own(own);
            }
            Step::Restart => {
                rib.stop();
                prop_assert_eq!(rib.pending(), 0);
                rib.start(Arc::clone(&session), own);
                peer = ModelPeer::new(&session);
                refreshed = false;
            }
        }
        // The memory depends only on the number of desired routes and of routes that the peer still has.
        prop_assert!(rib.pending() <= desired.len() + peer.table.len());
        prop_assert!(rib.entries.len() <= desired.len() + peer.table.len());
        // During a route refresh, it is unknown what the peer has.
        if !refreshed {
            assert_listed_as_received(&rib, &peer)?;
        }
    }
    for (message, _) in std::iter::from_fn(|| next(&mut rib, limit)).take(1000) {
        peer.read(&message, limit);
    }
    prop_assert!(rib.is_drained());
    let wanted = expected(&desired, &session, own);
    prop_assert_eq!(&peer.table, &wanted);
    for family in IpFamily::ALL {
        let carried = session.families.contains_key(&family);
        prop_assert_eq!(peer.ends_of_rib.get(&family).copied().unwrap_or(0), usize::from(carried));
        let prefixes: BTreeSet<_> =
            wanted.keys().map(|(p, _)| *p).filter(|p| IpFamily::of(p.addr()) == family).collect();
        prop_assert_eq!(rib.advertised(family), prefixes.len());
    }
    if !refreshed {
        prop_assert_eq!(peer.repeats, 0);
        prop_assert_eq!(peer.needless, 0);
    }
    Ok(())
}

proptest! {
    #[test]
    fn peer_ends_with_the_desired_table(
        session in sessions(), limit in limits(), own in own_addresses(), steps in steps()
    ) {
        run(&session, limit, own, steps, RibOut::next_message_within)?;
    }

    /// The number of messages is limited by the number of different attributes and the length of messages.
    #[test]
    fn first_table_needs_few_messages(
        session in sessions(), limit in limits(), own in own_addresses(), routes in routes()
    ) {
        let session = Arc::new(session);
        let mut rib = RibOut::new();
        rib.set_desired(Arc::new(routes.clone()));
        rib.start(Arc::clone(&session), own);
        let mut peer = ModelPeer::new(&session);

        let mut full = 0;
        while let Some((message, sent)) = rib.next_message_within(limit) {
            peer.read(&message, limit);
            // If more routes with the same attributes follow, the message has no room for one more prefix: at most 4 +
            // 1 + 16 bytes.
            full += usize::from(matches!(sent, Sent::Announced(_)) && message.len() + 21 > usize::from(limit));
        }

        let mut sets = Vec::new();
        for ((prefix, _), view) in expected(&routes, &session, own) {
            let set = (IpFamily::of(prefix.addr()), view);
            if !sets.contains(&set) {
                sets.push(set);
            }
        }
        prop_assert!(peer.messages <= sets.len() + full + session.families.len());
    }

    /// If one path of a prefix replaces another, the prefix always has a path.
    #[test]
    fn new_path_is_sent_before_old_path_is_withdrawn(from in 0_u32..8, by in 1_u32..8, limit in 100_u16..200) {
        let to = (from + by) % 8;
        let most = NegotiatedFamily { add_path: NonZeroU8::new(4) };
        let (mut rib, mut peer) = several_paths(most);
        let route = |path| {
            let attributes = Arc::new(RouteAttributes::new(NextHop::Own));
            let keys = (0..40_u8).map(|n| RouteKey { prefix: host(n), path_id: path });
            Arc::new(keys.map(|key| (key, Arc::clone(&attributes))).collect::<Routes>())
        };

        for path in [from, to] {
            rib.set_desired(route(path));
            while let Some((message, _)) = rib.next_message_within(limit) {
                peer.read(&message, limit);
            }
        }

        prop_assert!(peer.gaps.is_empty());
        prop_assert_eq!(peer.table.len(), 40);
    }
}

fn host(n: u8) -> ironlb_model::Prefix {
    ironlb_model::Prefix::new([198, 51, 100, n].into(), 32).expect("a prefix")
}

fn several_paths(family: NegotiatedFamily) -> (RibOut, ModelPeer) {
    let number = |n| Asn::new(n).expect("not zero");
    let session = Arc::new(Negotiated {
        local_as: number(64_512),
        peer_as: number(64_513),
        local_id: RouterId::new([192, 0, 2, 1].into()).expect("not zero"),
        peer_id: RouterId::new([192, 0, 2, 2].into()).expect("not zero"),
        four_octet_as: true,
        hold_time: None,
        peer_hold_time: 0,
        keepalive: None,
        families: BTreeMap::from([(IpFamily::V4, family)]),
        extended_next_hop: false,
        enhanced_route_refresh: true,
        graceful_restart: None,
    });
    let own = OwnAddresses { ipv4: Some([192, 0, 2, 1].into()), ..OwnAddresses::default() };
    let mut rib = RibOut::new();
    rib.start(Arc::clone(&session), own);
    let peer = ModelPeer::new(&session);
    (rib, peer)
}

/// Intended error: old changes are sent, as from a queue, although newer changes replaced them.
fn next_from_queue(rib: &mut RibOut, limit: u16) -> Option<(Vec<u8>, Sent)> {
    let before = rib.clone();
    let (message, sent) = rib.next_message_within(limit)?;
    if let (Sent::Withdrawn(_), Some(_)) = (sent, before.announce.first_key_value()) {
        // The pending announcements are lost.
        rib.announce.clear();
    }
    Some((message, sent))
}

/// Intended error: after a route refresh, the peer's table counts as empty, so withdrawals are lost.
fn next_without_withdrawals(rib: &mut RibOut, limit: u16) -> Option<(Vec<u8>, Sent)> {
    for (key, _) in rib.entries.iter().filter(|(_, entry)| entry.held == Held::Unknown && entry.wanted.is_none()) {
        rib.withdraw.remove(key);
    }
    rib.next_message_within(limit)
}

#[test]
fn property_detects_a_queue_and_a_lost_withdrawal() {
    let all_broken: [Next; 2] = [next_from_queue, next_without_withdrawals];
    for broken in all_broken {
        let mut runner = proptest::test_runner::TestRunner::new(ProptestConfig {
            cases: 2000,
            failure_persistence: None,
            ..ProptestConfig::default()
        });
        let all = (sessions(), limits(), own_addresses(), steps());
        let found = runner.run(&all, |(session, limit, own, steps)| run(&session, limit, own, steps, broken));
        assert!(found.is_err());
    }
}
