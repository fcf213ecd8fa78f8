//! The rules of the RFCs and of the responder, with one test each.

mod properties;

use std::net::{Ipv4Addr, Ipv6Addr};

use super::*;
use crate::packet::{Header, arp, ndp};

pub(super) const MAC: MacAddr = MacAddr([2, 0, 0, 0, 0, 1]);
pub(super) const SECOND_NIC: MacAddr = MacAddr([2, 0, 0, 0, 0, 2]);
pub(super) const CLIENT: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xc1]);
const OTHER_HOST: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xee]);
const GATEWAY: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 254);

/// Addresses of one family.
struct Family {
    client: IpAddr,
    vip: IpAddr,
    other_vip: IpAddr,
}

const fn v6(last: u16) -> IpAddr {
    IpAddr::V6(Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, last))
}

const V4: Family = Family {
    client: IpAddr::V4(Ipv4Addr::new(10, 77, 0, 9)),
    vip: IpAddr::V4(Ipv4Addr::new(10, 77, 0, 200)),
    other_vip: IpAddr::V4(Ipv4Addr::new(10, 77, 0, 201)),
};
const V6: Family = Family { client: v6(9), vip: v6(0x200), other_vip: v6(0x201) };
const FAMILIES: [Family; 2] = [V4, V6];
const VIPS: [IpAddr; 4] = [V4.vip, V4.other_vip, V6.vip, V6.other_vip];

pub(super) const fn at(ms: u64) -> Timestamp {
    Timestamp::from_millis(100_000 + ms)
}

pub(super) fn drain(responder: &mut Responder) -> Vec<Output> {
    std::iter::from_fn(|| responder.poll_output()).collect()
}

/// A responder at 0 ms with all vips. Its link is up, and its first outputs are taken.
fn ready(config: Config) -> Responder {
    let mut responder = Responder::new(config);
    responder.handle_input(at(0), Input::SetMac(Some(MAC)));
    responder.handle_input(at(0), Input::SetHostMacs([MAC, SECOND_NIC].into()));
    responder.handle_input(at(0), Input::SetLink { up: true });
    responder.handle_input(at(0), Input::SetVips(VIPS.into()));
    drain(&mut responder);
    responder
}

/// The request of `sender` for `target`.
pub(super) fn request(sender_mac: MacAddr, sender: IpAddr, target: IpAddr) -> Packet {
    match (sender, target) {
        (IpAddr::V4(sender_ip), IpAddr::V4(target_ip)) => {
            Packet::Arp(arp::Packet { sender_ip, ..arp::Packet::announcement_request(sender_mac, target_ip) })
        }
        (IpAddr::V6(source), IpAddr::V6(target)) => {
            Packet::Ndp(ndp::Packet { source, ..ndp::Packet::probe(sender_mac, target) })
        }
        _ => panic!("{sender} and {target} have different families"),
    }
}

fn receive(responder: &mut Responder, now: Timestamp, packet: &Packet) -> Vec<Output> {
    let packet_type = match packet {
        Packet::Arp(_) => PacketType::Broadcast,
        Packet::Ndp(_) => PacketType::Multicast,
    };
    receive_frame(responder, now, packet.frame_to(MacAddr::BROADCAST).as_bytes(), packet_type)
}

/// The outputs for one frame, without announcements that are due at the same time.
fn receive_frame(responder: &mut Responder, now: Timestamp, bytes: &[u8], packet_type: PacketType) -> Vec<Output> {
    responder.handle_timeout(now);
    drain(responder);
    responder.handle_input(now, Input::Frame { bytes, packet_type });
    drain(responder)
}

fn ignored(reason: DropReason) -> Vec<Output> {
    vec![Output::Ignored(reason)]
}

fn conflict(vip: IpAddr, mac: MacAddr) -> Vec<Output> {
    vec![Output::ForeignClaim { vip, mac }, Output::Ignored(DropReason::ForeignClaim)]
}

/// The answer to a frame. `None` if there is none.
fn answer(outputs: &[Output]) -> Option<(Header, Packet)> {
    outputs.iter().find_map(|output| match output {
        Output::Send { frame, purpose: Purpose::Answer { .. } } => Packet::parse_frame(frame.as_bytes()).ok(),
        _ => None,
    })
}

/// The announced vips, and the packets that announce them.
fn announced(outputs: &[Output]) -> Vec<(IpAddr, Packet)> {
    outputs
        .iter()
        .filter_map(|output| match output {
            Output::Send { frame, purpose: Purpose::Announcement { vip } } => {
                Some((*vip, Packet::parse_frame(frame.as_bytes()).unwrap().1))
            }
            _ => None,
        })
        .collect()
}

fn announcements(mac: MacAddr, vips: &[IpAddr]) -> Vec<(IpAddr, Packet)> {
    vips.iter().flat_map(|vip| Packet::announcement(mac, *vip).into_iter().map(|packet| (*vip, packet))).collect()
}

/// Routers that ignore announcements learn the MAC address from a request (RFC 826).
#[test]
fn an_ipv4_vip_also_sends_requests_for_the_gateways() {
    let mut responder = ready(Config::default());
    responder.handle_input(at(1), Input::SetGateways([GATEWAY].into()));

    responder.handle_input(at(1), Input::Announce(VIPS.into()));

    let mut requests = announced(&drain(&mut responder));
    requests.retain(|(_, packet)| packet.requested() == Some(GATEWAY.into()));
    assert_eq!(requests.iter().map(|(vip, _)| *vip).collect::<Vec<_>>(), [V4.vip, V4.other_vip]);
    for (vip, packet) in requests {
        assert_eq!(packet.claimed(), Some(vip));
        assert_eq!(packet.sender_mac(), MAC, "{vip}");
    }
}

/// The gratuitous request and reply of [`V4`], its request for a gateway, and its request for 192.0.0.8.
fn ipv4_forms() -> [Packet; 4] {
    let gratuitous = Packet::announcement(MAC, V4.vip);
    [gratuitous[0], gratuitous[1], request(MAC, V4.vip, GATEWAY.into()), request(MAC, V4.vip, [192, 0, 0, 8].into())]
}

/// A responder with one gateway and only this vip, at 0 ms. No output is taken.
fn new_owner_of(vip: IpAddr) -> Responder {
    let mut responder = Responder::new(Config::default());
    responder.handle_input(at(0), Input::SetMac(Some(MAC)));
    responder.handle_input(at(0), Input::SetLink { up: true });
    responder.handle_input(at(0), Input::SetGateways([GATEWAY].into()));
    responder.handle_input(at(0), Input::SetVips([vip].into()));
    responder
}

/// The outputs of each announcement that is planned, with its time in milliseconds.
fn run_series(responder: &mut Responder) -> Vec<(u128, Vec<Output>)> {
    let mut log = vec![(0, drain(responder))];
    while let Some(due) = responder.poll_timeout() {
        responder.handle_timeout(due);
        log.push((due.since(at(0)).as_millis(), drain(responder)));
    }
    log
}

fn packets(outputs: &[Output]) -> Vec<Packet> {
    announced(outputs).into_iter().map(|(_, packet)| packet).collect()
}

#[test]
fn each_ipv4_repeat_has_the_flooded_request_in_place_of_one_gratuitous_form() {
    let [request, reply, gateway, flooded] = ipv4_forms();

    let series = run_series(&mut new_owner_of(V4.vip));

    let sent: Vec<_> = series.iter().map(|(millis, outputs)| (*millis, packets(outputs))).collect();
    let wanted = [
        (0, vec![request, reply, gateway]),
        (100, vec![reply, gateway, flooded]),
        (1_100, vec![request, gateway, flooded]),
        (2_200, vec![reply, gateway, flooded]),
        (4_000, vec![request, gateway, flooded]),
    ];
    assert_eq!(sent, wanted);
}

#[test]
fn an_ipv6_series_has_five_advertisements_and_two_router_solicitations() {
    let series = run_series(&mut new_owner_of(V6.vip));

    let mut solicited_at = Vec::new();
    for (millis, outputs) in &series {
        assert_eq!(packets(outputs), Packet::announcement(MAC, V6.vip), "at {millis} ms");
        let solicitations = outputs.iter().filter(|output| matches!(output, Output::SolicitRouters { .. }));
        solicited_at.extend(solicitations.map(|_| *millis));
    }
    assert_eq!(series.iter().map(|(millis, _)| *millis).collect::<Vec<_>>(), [0, 100, 1_100, 2_200, 4_000]);
    assert_eq!(solicited_at, [0, 1_100]);
}

#[test]
fn a_refresh_is_one_frame_and_takes_all_forms_in_turn() {
    let [request, reply, gateway, flooded] = ipv4_forms();
    for (vip, forms) in [(V4.vip, vec![request, gateway, reply, flooded]), (V6.vip, Packet::announcement(MAC, V6.vip))]
    {
        let mut responder = new_owner_of(vip);
        drain(&mut responder);

        for round in 0..9 {
            responder.handle_input(at(2), Input::Refresh { vip, round });

            let outputs = drain(&mut responder);
            assert_eq!(outputs.len(), 1, "{vip}, round {round}");
            assert_eq!(packets(&outputs), [forms[round % forms.len()]], "{vip}, round {round}");
        }
    }
}

/// A router with proxy ARP answers for 192.0.0.8.
#[test]
fn the_reply_to_the_flooded_request_is_no_conflict() {
    let [.., flooded] = ipv4_forms();
    let reply = flooded.answer(OTHER_HOST).frame_to(MAC);

    let outputs = receive_frame(&mut ready(Config::default()), at(1), reply.as_bytes(), PacketType::Host);

    assert_eq!(outputs, ignored(DropReason::Reply));
}

#[test]
fn only_an_owner_sends_a_refresh() {
    for end in [Input::SetVips([].into()), Input::ValidUntil(Some(at(1))), Input::SetLink { up: false }] {
        let mut responder = ready(Config::default());
        responder.handle_input(at(1), end.clone());

        responder.handle_input(at(1), Input::Refresh { vip: V4.vip, round: 0 });

        assert_eq!(drain(&mut responder), [], "after {end:?}");
    }
}

/// RFC 826: "Swap hardware and protocol fields, putting the local hardware and protocol addresses in the sender
/// fields", "Send the packet to the (new) target hardware address". RFC 4861 section 7.2.4: "the node MUST set the
/// Solicited flag to one and unicast the advertisement to the Source Address of the solicitation."
#[test]
fn the_answer_to_a_request_goes_only_to_its_sender() {
    for Family { client, vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());

        let outputs = receive(&mut responder, at(1), &request(CLIENT, client, vip));

        assert_eq!(outputs.len(), 1);
        let (header, packet) = answer(&outputs).unwrap();
        assert_eq!(header.source, MAC);
        assert_eq!(header.destination, CLIENT);
        let expected = match (client, vip) {
            (IpAddr::V4(target_ip), IpAddr::V4(sender_ip)) => Packet::Arp(arp::Packet {
                operation: arp::Operation::Reply,
                sender_mac: MAC,
                sender_ip,
                target_mac: CLIENT,
                target_ip,
            }),
            (IpAddr::V6(destination), IpAddr::V6(vip)) => {
                Packet::Ndp(ndp::Packet { destination, ..ndp::Packet::announcement(MAC, vip) })
            }
            _ => panic!("one family"),
        };
        assert_eq!(packet, expected);
    }
}

/// Linux sends a unicast request for an old entry.
#[test]
fn a_request_to_our_own_address_is_answered_too() {
    for Family { client, vip, .. } in FAMILIES {
        let unicast = match request(CLIENT, client, vip) {
            Packet::Ndp(packet) => Packet::Ndp(ndp::Packet { destination: packet.target, ..packet }),
            packet @ Packet::Arp(_) => packet,
        };
        let mut responder = ready(Config::default());
        let outputs = receive_frame(&mut responder, at(1), unicast.frame_to(MAC).as_bytes(), PacketType::Host);
        assert!(answer(&outputs).is_some(), "{vip}");
    }
}

/// A switch can send a copy to each member of an IPv6 group (`multicast_to_unicast` of a Linux bridge).
#[test]
fn a_request_to_a_group_is_answered_if_the_frame_is_to_our_own_address() {
    let solicitation = sent_to(MAC, &request(CLIENT, V6.client, V6.vip));
    let outputs = receive_frame(&mut ready(Config::default()), at(1), &solicitation, PacketType::Host);
    assert!(answer(&outputs).is_some());
}

/// RFC 5227 section 2.5: "This applies equally for both standard ARP Requests with non-zero sender IP addresses and
/// Probe Requests with all-zero sender IP addresses." RFC 4861 section 7.2.4: "If the source of the solicitation is the
/// unspecified address, the node MUST set the Solicited flag to zero and multicast the advertisement to the all-nodes
/// address."
#[test]
fn a_probe_for_a_vip_is_answered_and_is_no_conflict() {
    for (Family { vip, .. }, to) in FAMILIES.into_iter().zip([OTHER_HOST, MacAddr([0x33, 0x33, 0, 0, 0, 1])]) {
        let mut responder = ready(Config::default());

        let outputs = receive(&mut responder, at(1), &Packet::probe(OTHER_HOST, vip));

        assert_eq!(outputs.len(), 1);
        let (header, packet) = answer(&outputs).unwrap();
        assert_eq!(header.destination, to);
        assert_eq!(packet.sender_mac(), MAC);
        assert_eq!(packet.claimed(), Some(vip));
    }
}

/// RFC 5227 section 2.4: "if a host receives an ARP packet (Request *or* Reply) where the 'sender IP address' is (one
/// of) the host's own IP address(es) configured on that interface, but the 'sender hardware address' does not match any
/// of the host's own interface addresses, then this is a conflicting ARP packet".
#[test]
fn a_packet_of_another_host_with_a_vip_as_sender_is_a_conflict() {
    for Family { client, vip, other_vip, .. } in FAMILIES {
        let mut packets = Packet::announcement(OTHER_HOST, vip);
        packets.extend([
            request(OTHER_HOST, vip, client),
            request(OTHER_HOST, vip, other_vip),
            request(MAC, vip, vip).answer(OTHER_HOST),
            Packet::probe(CLIENT, vip).answer(OTHER_HOST),
        ]);

        for packet in packets {
            let mut responder = ready(Config::default());
            let frame = packet.frame_to(MAC);

            let outputs = receive_frame(&mut responder, at(1), frame.as_bytes(), PacketType::Host);

            assert_eq!(outputs, conflict(vip, OTHER_HOST), "{packet:?}");
        }
    }
}

#[test]
fn a_reply_to_a_probe_with_a_source_is_no_conflict() {
    for Family { client: own_address, vip, .. } in FAMILIES {
        let reply = request(MAC, own_address, vip).answer(OTHER_HOST).frame_to(MAC);

        let outputs = receive_frame(&mut ready(Config::default()), at(1), reply.as_bytes(), PacketType::Host);

        assert_eq!(outputs, ignored(DropReason::Reply), "{vip}");
    }
}

/// RFC 5227 section 2.6 lets a host broadcast its replies.
#[test]
fn a_reply_to_another_host_is_a_conflict() {
    let reply = request(CLIENT, V4.client, V4.vip).answer(OTHER_HOST);

    assert_eq!(receive(&mut ready(Config::default()), at(1), &reply), conflict(V4.vip, OTHER_HOST));
}

#[test]
fn a_continuing_conflict_is_reported_once_a_second_for_each_station() {
    struct Row {
        ms: u64,
        mac: MacAddr,
        expected: Vec<Output>,
    }
    for Family { vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        let again = ignored(DropReason::ForeignClaim);
        let rows = [
            Row { ms: 1, mac: OTHER_HOST, expected: conflict(vip, OTHER_HOST) },
            Row { ms: 900, mac: OTHER_HOST, expected: again.clone() },
            Row { ms: 950, mac: CLIENT, expected: conflict(vip, CLIENT) },
            Row { ms: 1_000, mac: CLIENT, expected: again },
            Row { ms: 2_100, mac: CLIENT, expected: conflict(vip, CLIENT) },
        ];

        for Row { ms, mac, expected } in rows {
            assert_eq!(receive(&mut responder, at(ms), &Packet::announcement(mac, vip)[0]), expected, "{ms}");
        }
    }
}

#[test]
fn claims_from_many_mac_addresses_cause_only_a_few_reports() {
    for Family { vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        let claims = (0..=255).map(|last| Packet::announcement(MacAddr([2, 0, 0, 0, 1, last]), vip)[0]);

        let outputs: Vec<Output> = claims.flat_map(|claim| receive(&mut responder, at(1), &claim)).collect();

        let reports = outputs.iter().filter(|output| matches!(output, Output::ForeignClaim { .. }));
        assert_eq!(reports.count(), 4, "{vip}");
    }
}

/// RFC 5227 section 2.4: a host defends its address with a single announcement.
#[test]
fn a_defended_vip_is_announced_once() {
    for Family { vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        while let Some(due) = responder.poll_timeout() {
            responder.handle_timeout(due);
        }
        drain(&mut responder);

        responder.handle_input(at(5_000), Input::Defend([vip].into()));

        let outputs = drain(&mut responder);
        assert_eq!(announced(&outputs), announcements(MAC, &[vip]));
        assert_eq!(outputs.len(), announced(&outputs).len(), "no Router Solicitation for {vip}");
        assert_eq!(responder.poll_timeout(), None, "no repeat is planned for {vip}");
    }
}

/// RFC 5227 section 2.4 compares the sender in the packet, not the source of the frame.
#[test]
fn our_announcement_is_no_conflict_if_another_host_relays_it() {
    for Family { vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        let mut relayed = Packet::announcement(MAC, vip)[0].frame_to(MacAddr::BROADCAST).as_bytes().to_vec();
        relayed[6..12].copy_from_slice(&OTHER_HOST.0);

        let outputs = receive_frame(&mut responder, at(1), &relayed, PacketType::Broadcast);

        assert_eq!(outputs, ignored(DropReason::OwnFrame), "{vip}");
    }
}

#[test]
fn an_address_that_is_not_ours_causes_no_conflict() {
    for Family { client, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        let packet = Packet::probe(CLIENT, client).answer(OTHER_HOST);
        assert_eq!(receive(&mut responder, at(1), &packet), ignored(DropReason::Reply));
    }
}

#[test]
fn frames_of_this_host_are_neither_answered_nor_conflicts() {
    for Family { client, vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        for mac in [MAC, SECOND_NIC] {
            let mut packets = Packet::announcement(mac, vip);
            packets.extend([request(mac, client, vip), Packet::probe(mac, vip)]);
            for packet in packets {
                assert_eq!(receive(&mut responder, at(1), &packet), ignored(DropReason::OwnFrame));
            }
        }

        // The kernel's classification also counts, and so does the Ethernet source if the sender in the packet differs.
        let mut frame = request(CLIENT, client, vip).frame_to(MacAddr::BROADCAST).as_bytes().to_vec();
        assert_eq!(receive_frame(&mut responder, at(1), &frame, PacketType::Outgoing), ignored(DropReason::OwnFrame));
        frame[6..12].copy_from_slice(&SECOND_NIC.0);
        assert_eq!(receive_frame(&mut responder, at(1), &frame, PacketType::Broadcast), ignored(DropReason::OwnFrame));
    }
}

/// The frame with this packet, to a MAC address that is not the packet's.
fn sent_to(destination: MacAddr, packet: &Packet) -> Vec<u8> {
    let mut bytes = packet.frame_to(destination).as_bytes().to_vec();
    bytes[..6].copy_from_slice(&destination.0);
    bytes
}

/// The reasons for which a packet is not valid have their rows in `packet/tests.rs`.
#[test]
fn each_drop_reason_has_a_frame() {
    for Family { client, vip, .. } in FAMILIES {
        let packet = request(CLIENT, client, vip);
        let bytes = |packet: &Packet| packet.frame_to(MacAddr::BROADCAST).as_bytes().to_vec();
        let group = MacAddr([0x33, 0x33, 0xff, 0, 0, 1]);
        let rows = [
            ("not a vip", bytes(&request(CLIENT, client, client)), DropReason::NotOurs),
            ("to another host", sent_to(OTHER_HOST, &packet), DropReason::OtherHost),
            ("to another group", sent_to(group, &packet), DropReason::OtherHost),
            ("cut short", bytes(&packet)[..41].to_vec(), DropReason::Truncated),
            ("empty", Vec::new(), DropReason::Truncated),
            ("a reply", bytes(&Packet::probe(CLIENT, client).answer(CLIENT)), DropReason::Reply),
            ("broadcast sender", bytes(&request(MacAddr::BROADCAST, client, vip)), DropReason::SenderNotUnicast),
            ("zero sender", bytes(&request(MacAddr::ZERO, client, vip)), DropReason::SenderNotUnicast),
        ];

        for (name, bytes, reason) in rows {
            let mut responder = ready(Config::default());
            assert_eq!(
                receive_frame(&mut responder, at(1), &bytes, PacketType::Broadcast),
                ignored(reason),
                "{name}, {vip}"
            );
        }

        let mut responder = ready(Config::default());
        let frame = bytes(&packet);
        let outputs = receive_frame(&mut responder, at(1), &frame, PacketType::OtherHost);
        assert_eq!(outputs, ignored(DropReason::OtherHost));

        responder.handle_input(at(1), Input::SetMac(None));
        assert_eq!(receive(&mut responder, at(1), &packet), ignored(DropReason::NoMac));
    }
}

#[test]
fn a_removed_vip_is_not_answered() {
    for Family { client, vip, other_vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        responder.handle_input(at(1), Input::SetVips([other_vip].into()));
        assert_eq!(receive(&mut responder, at(1), &request(CLIENT, client, vip)), ignored(DropReason::NotOurs));
        assert!(answer(&receive(&mut responder, at(1), &request(CLIENT, client, other_vip))).is_some());
    }
}

#[test]
fn waiting_frames_of_a_removed_vip_are_deleted() {
    for Family { other_vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        responder.handle_input(at(1), Input::Announce(VIPS.into()));
        responder.handle_input(at(1), Input::SetVips([other_vip].into()));
        assert_eq!(announced(&drain(&mut responder)), announcements(MAC, &[other_vip]));
    }
}

#[test]
fn nothing_is_answered_at_or_after_the_end_of_validity() {
    for Family { client, vip, .. } in FAMILIES {
        let mut responder = ready(Config::default());
        responder.handle_input(at(0), Input::ValidUntil(Some(at(4_500))));
        let packet = request(CLIENT, client, vip);
        assert!(answer(&receive(&mut responder, at(4_499), &packet)).is_some());
        for ms in [4_500, 9_000] {
            assert_eq!(receive(&mut responder, at(ms), &packet), ignored(DropReason::Fenced));
        }
        assert!(responder.is_fenced());
    }
}

#[test]
fn nothing_is_announced_at_or_after_the_end_of_validity() {
    let mut responder = ready(Config::default());
    responder.handle_input(at(0), Input::ValidUntil(Some(at(1_000))));
    responder.handle_timeout(at(100));
    assert_eq!(announced(&drain(&mut responder)).len(), announcements(MAC, &VIPS).len());
    assert_eq!(responder.poll_timeout(), Some(at(1_100)), "the limit may be extended by then");
    responder.handle_timeout(at(1_100));
    assert_eq!(drain(&mut responder), []);
    assert_eq!(responder.poll_timeout(), None);
}

#[test]
fn extension_announces_nothing_however_old_the_last_known_limit_is() {
    let mut responder = ready(Config::default());
    responder.handle_input(at(0), Input::ValidUntil(Some(at(5_000))));
    for ms in [100, 1_100, 2_200, 4_000] {
        responder.handle_timeout(at(ms));
    }
    drain(&mut responder);

    for ms in [4_900, 6_000, 60_000] {
        responder.handle_input(at(ms), Input::ValidUntil(Some(at(ms + 250))));
        assert_eq!(drain(&mut responder), [], "at {ms}");
    }
}

#[test]
fn announcements_go_to_everyone_from_our_address() {
    for (Family { vip, .. }, to) in FAMILIES.into_iter().zip([MacAddr::BROADCAST, MacAddr([0x33, 0x33, 0, 0, 0, 1])]) {
        let mut responder = Responder::new(Config::default());
        responder.handle_input(at(0), Input::SetMac(Some(MAC)));
        responder.handle_input(at(0), Input::SetLink { up: true });

        responder.handle_input(at(0), Input::SetVips([vip].into()));

        let outputs = drain(&mut responder);
        assert_eq!(announced(&outputs), announcements(MAC, &[vip]));
        for output in outputs {
            let Output::Send { frame, .. } = output else { continue };
            let (header, packet) = Packet::parse_frame(frame.as_bytes()).unwrap();
            assert_eq!(header.destination, to);
            assert_eq!(header.source, MAC);
            assert_eq!(packet.sender_mac(), MAC);
            assert_eq!(packet.claimed(), Some(vip));
        }
    }
}

#[test]
fn a_changed_mac_and_a_link_that_came_back_are_announced_and_used() {
    let mut responder = ready(Config::default());
    for ms in [100, 1_100, 2_200, 4_000] {
        responder.handle_timeout(at(ms));
    }
    drain(&mut responder);

    responder.handle_input(at(5_000), Input::SetMac(Some(MAC)));
    responder.handle_input(at(5_000), Input::SetLink { up: true });
    assert_eq!(drain(&mut responder), [], "no change, nothing to announce");

    responder.handle_input(at(5_000), Input::SetMac(Some(SECOND_NIC)));
    assert_eq!(announced(&drain(&mut responder)), announcements(SECOND_NIC, &VIPS));
    for Family { client, vip, .. } in FAMILIES {
        let outputs = receive(&mut responder, at(5_001), &request(CLIENT, client, vip));
        assert_eq!(answer(&outputs).unwrap().1.sender_mac(), SECOND_NIC);
    }

    responder.handle_input(at(6_000), Input::SetLink { up: false });
    drain(&mut responder);
    assert_eq!(responder.poll_timeout(), None);
    responder.handle_timeout(at(6_500));
    assert_eq!(drain(&mut responder), []);
    responder.handle_input(at(7_000), Input::SetLink { up: true });
    assert_eq!(announced(&drain(&mut responder)), announcements(SECOND_NIC, &VIPS));
}

#[test]
fn a_sender_beyond_its_rate_is_refused_and_others_are_not() {
    for Family { client, vip, .. } in FAMILIES {
        let mut responder = ready(Config { per_source: Rate::new(20, 3), ..Config::default() });
        let packet = request(CLIENT, client, vip);
        for _ in 0..3 {
            assert!(answer(&receive(&mut responder, at(1), &packet)).is_some());
        }
        assert_eq!(receive(&mut responder, at(1), &packet), ignored(DropReason::RateLimitedSource));
        assert!(answer(&receive(&mut responder, at(1), &request(OTHER_HOST, client, vip))).is_some());
        assert!(answer(&receive(&mut responder, at(51), &packet)).is_some());
    }
}

#[test]
fn under_a_storm_probes_are_refused_before_requests() {
    for Family { client, vip, .. } in FAMILIES {
        let mut responder = ready(Config { total: Rate::new(1, 8), ..Config::default() });
        let probe = Packet::probe(CLIENT, vip);
        let packet = request(OTHER_HOST, client, vip);
        let limited = ignored(DropReason::RateLimitedTotal);

        for _ in 0..6 {
            assert!(answer(&receive(&mut responder, at(1), &probe)).is_some());
        }
        assert_eq!(receive(&mut responder, at(1), &probe), limited);

        for _ in 0..2 {
            assert!(answer(&receive(&mut responder, at(1), &packet)).is_some());
        }
        assert_eq!(receive(&mut responder, at(1), &packet), limited);
    }
}

#[test]
fn a_router_may_request_a_thousand_vips_at_once() {
    let v4 = |n: u16| IpAddr::from([10, 78, n.to_be_bytes()[0], n.to_be_bytes()[1]]);
    for (Family { client, .. }, vip) in FAMILIES.into_iter().zip([v4, v6]) {
        let vips: BTreeSet<IpAddr> = (1_000..2_000).map(vip).collect();
        let mut responder = ready(Config::default());
        responder.handle_input(at(0), Input::SetVips(vips.clone()));
        drain(&mut responder);
        for vip in vips {
            let outputs = receive(&mut responder, at(1), &request(CLIENT, client, vip));
            assert!(answer(&outputs).is_some(), "{vip}");
        }
    }
}

#[test]
fn for_an_earlier_time_the_latest_known_time_counts() {
    let mut responder = ready(Config::default());
    responder.handle_input(at(0), Input::ValidUntil(Some(at(500))));
    responder.handle_timeout(at(600));
    drain(&mut responder);
    assert_eq!(receive(&mut responder, at(100), &request(CLIENT, V4.client, V4.vip)), ignored(DropReason::Fenced));
}
