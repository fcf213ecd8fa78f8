//! Captured frames, every rule of validation, and random bytes.

use std::net::{Ipv4Addr, Ipv6Addr};

use ironlb_model::Timestamp;
use proptest::prelude::*;

use super::arp::Operation;
use super::ndp::{Kind, solicited_node_group};
use super::*;
use crate::responder::{Config, Input, Output, PacketType, Responder};

/// Captured on a veth pair: `arping 192.0.2.1` from 192.0.2.2.
const ARP_REQUEST: [u8; 42] = [
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x08, 0x06, 0x00, 0x01, 0x08, 0x00, 0x06,
    0x04, 0x00, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0xc0, 0x00, 0x02, 0x02, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xc0, 0x00, 0x02, 0x01,
];
/// The Linux kernel's answer to this request.
const ARP_ANSWER: [u8; 42] = [
    0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a, 0x08, 0x06, 0x00, 0x01, 0x08, 0x00, 0x06,
    0x04, 0x00, 0x02, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a, 0xc0, 0x00, 0x02, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b,
    0xc0, 0x00, 0x02, 0x02,
];
/// Captured: `arping -D 192.0.2.200`, a probe.
const ARP_PROBE: [u8; 42] = [
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x08, 0x06, 0x00, 0x01, 0x08, 0x00, 0x06,
    0x04, 0x00, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x00, 0x00, 0x00, 0x00, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xc0, 0x00, 0x02, 0xc8,
];
/// Captured: `arping -A 192.0.2.2`, a gratuitous reply.
const ARP_ANNOUNCEMENT: [u8; 42] = [
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x08, 0x06, 0x00, 0x01, 0x08, 0x00, 0x06,
    0x04, 0x00, 0x02, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0xc0, 0x00, 0x02, 0x02, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b,
    0xc0, 0x00, 0x02, 0x02,
];

/// Captured on a veth pair: the Linux kernel of 2001:db8::2 solicits 2001:db8::1.
const NDP_REQUEST: [u8; 86] = [
    0x33, 0x33, 0xff, 0x00, 0x00, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x86, 0xdd, 0x60, 0x00, 0x00, 0x00, 0x00,
    0x20, 0x3a, 0xff, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02,
    0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0xff, 0x00, 0x00, 0x01, 0x87, 0x00, 0x1c,
    0x1e, 0x00, 0x00, 0x00, 0x00, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x01, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b,
];
/// The Linux kernel's answer to this solicitation, from a host that forwards no packets.
const NDP_ANSWER: [u8; 86] = [
    0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a, 0x86, 0xdd, 0x60, 0x00, 0x00, 0x00, 0x00,
    0x20, 0x3a, 0xff, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01,
    0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x88, 0x00, 0x8a,
    0x6a, 0x60, 0x00, 0x00, 0x00, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x02, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a,
];
/// Captured: duplicate address detection of a Linux kernel for 2001:db8::2. It has the Nonce option of RFC 7527.
const NDP_PROBE: [u8; 86] = [
    0x33, 0x33, 0xff, 0x00, 0x00, 0x02, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0b, 0x86, 0xdd, 0x60, 0x00, 0x00, 0x00, 0x00,
    0x20, 0x3a, 0xff, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0xff, 0x00, 0x00, 0x02, 0x87, 0x00, 0x80,
    0x0e, 0x00, 0x00, 0x00, 0x00, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x02, 0x0e, 0x01, 0xed, 0x7a, 0xd1, 0xc1, 0xff, 0x96,
];
/// Captured: the Linux kernel announces 2001:db8::1 (sysctl `ndisc_notify`).
const NDP_ANNOUNCEMENT: [u8; 86] = [
    0x33, 0x33, 0x00, 0x00, 0x00, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a, 0x86, 0xdd, 0x60, 0x00, 0x00, 0x00, 0x00,
    0x20, 0x3a, 0xff, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01,
    0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x88, 0x00, 0xf9,
    0x21, 0x20, 0x00, 0x00, 0x00, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x02, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a,
];
/// [`NDP_ANNOUNCEMENT`] without the Override flag: the flags are 0x00 instead of 0x20, and the checksum follows.
const NDP_ANSWER_TO_PROBE: [u8; 86] = [
    0x33, 0x33, 0x00, 0x00, 0x00, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a, 0x86, 0xdd, 0x60, 0x00, 0x00, 0x00, 0x00,
    0x20, 0x3a, 0xff, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01,
    0xff, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x88, 0x00, 0x19,
    0x22, 0x00, 0x00, 0x00, 0x00, 0x20, 0x01, 0x0d, 0xb8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x02, 0x01, 0x02, 0x00, 0x00, 0x00, 0x00, 0x0a,
];

const HERE: MacAddr = MacAddr([2, 0, 0, 0, 0, 0x0a]);
const THERE: MacAddr = MacAddr([2, 0, 0, 0, 0, 0x0b]);
const HERE_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const THERE_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);
const HERE_V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);
const THERE_V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 2);

fn read(frame: &[u8]) -> Packet {
    Packet::parse_frame(frame).unwrap().1
}

#[test]
fn captured_requests_are_read() {
    let arp = Packet::Arp(arp::Packet {
        operation: Operation::Request,
        sender_mac: THERE,
        sender_ip: THERE_V4,
        target_mac: MacAddr::BROADCAST,
        target_ip: HERE_V4,
    });
    let group = MacAddr([0x33, 0x33, 0xff, 0, 0, 1]);
    let ndp = Packet::Ndp(ndp::Packet {
        kind: Kind::Solicitation,
        sender_mac: THERE,
        source: THERE_V6,
        destination: "ff02::1:ff00:1".parse().unwrap(),
        target: HERE_V6,
        overrides: false,
    });

    assert_eq!(Packet::parse_frame(&ARP_REQUEST), Ok((Header { destination: MacAddr::BROADCAST, source: THERE }, arp)));
    assert_eq!(Packet::parse_frame(&NDP_REQUEST), Ok((Header { destination: group, source: THERE }, ndp)));
}

/// What each captured frame says: who has an address, and who requests one.
#[test]
fn claims_and_requests_are_recognized() {
    struct Row {
        frame: &'static [u8],
        claimed: Option<IpAddr>,
        requested: Option<IpAddr>,
    }
    let (here_v4, there_v4, here_v6, there_v6): (IpAddr, IpAddr, IpAddr, IpAddr) =
        (HERE_V4.into(), THERE_V4.into(), HERE_V6.into(), THERE_V6.into());
    let rows = [
        Row { frame: &ARP_REQUEST, claimed: Some(there_v4), requested: Some(here_v4) },
        Row { frame: &ARP_ANSWER, claimed: Some(here_v4), requested: None },
        Row { frame: &ARP_PROBE, claimed: None, requested: Some(IpAddr::from([192, 0, 2, 200])) },
        Row { frame: &ARP_ANNOUNCEMENT, claimed: Some(there_v4), requested: None },
        Row { frame: &NDP_REQUEST, claimed: Some(there_v6), requested: Some(here_v6) },
        Row { frame: &NDP_ANSWER, claimed: Some(here_v6), requested: None },
        Row { frame: &NDP_PROBE, claimed: None, requested: Some(there_v6) },
        Row { frame: &NDP_ANNOUNCEMENT, claimed: Some(here_v6), requested: None },
    ];

    for Row { frame, claimed, requested } in rows {
        let packet = read(frame);
        assert_eq!(packet.claimed(), claimed, "{packet:?}");
        assert_eq!(packet.requested(), requested, "{packet:?}");
    }
}

#[test]
fn answers_equal_the_kernels_answers() {
    assert_eq!(read(&ARP_REQUEST).answer(HERE).frame_to(THERE).as_bytes(), ARP_ANSWER);
    assert_eq!(read(&NDP_REQUEST).answer(HERE).frame_to(THERE).as_bytes(), NDP_ANSWER);
}

/// RFC 4861 section 7.2.4: "If the source of the solicitation is the unspecified address, the node MUST set the
/// Solicited flag to zero and multicast the advertisement to the all-nodes address."
#[test]
fn ndp_probe_is_answered_to_all_nodes_without_override() {
    let probe = Packet::probe(THERE, HERE_V6.into());
    assert_eq!(probe.answer(HERE).frame_to(THERE).as_bytes(), NDP_ANSWER_TO_PROBE);
}

#[test]
fn responder_clears_override_only_in_the_answer_to_a_probe() {
    struct Row<'a> {
        form: &'static str,
        input: Input<'a>,
        expected: [u8; 86],
    }
    let vip = IpAddr::V6(HERE_V6);
    let probe = Packet::probe(THERE, vip).frame_to(MacAddr::BROADCAST);
    let received = |bytes| Input::Frame { bytes, packet_type: PacketType::Multicast };
    let rows = [
        Row { form: "announcement", input: Input::Announce([vip].into()), expected: NDP_ANNOUNCEMENT },
        Row { form: "refresh", input: Input::Refresh { vip, round: 0 }, expected: NDP_ANNOUNCEMENT },
        Row { form: "defense", input: Input::Defend([vip].into()), expected: NDP_ANNOUNCEMENT },
        Row { form: "answer to a request", input: received(&NDP_REQUEST[..]), expected: NDP_ANSWER },
        Row { form: "answer to a probe", input: received(probe.as_bytes()), expected: NDP_ANSWER_TO_PROBE },
    ];

    for Row { form, input, expected } in rows {
        let mut responder = idle_responder(vip);

        responder.handle_input(Timestamp::from_millis(60_000), input);

        let Some(Output::Send { frame, .. }) = responder.poll_output() else { panic!("no {form}") };
        assert_eq!(frame.as_bytes(), expected, "{form}");
    }
}

/// A responder at [`HERE`] that has sent all announcements of this vip.
fn idle_responder(vip: IpAddr) -> Responder {
    let mut responder = Responder::new(Config::default());
    for input in [Input::SetMac(Some(HERE)), Input::SetLink { up: true }, Input::SetVips([vip].into())] {
        responder.handle_input(Timestamp::ZERO, input);
    }
    while let Some(due) = responder.poll_timeout() {
        responder.handle_timeout(due);
    }
    while responder.poll_output().is_some() {}
    responder
}

#[test]
fn announcements_equal_captured_ones() {
    let frames = |mac, vip| -> Vec<Vec<u8>> {
        let packets = Packet::announcement(mac, vip).into_iter();
        packets.map(|packet| packet.frame_to(MacAddr::BROADCAST).as_bytes().to_vec()).collect()
    };
    let [_, reply] = &frames(THERE, THERE_V4.into())[..] else { panic!("ARP has two forms") };
    assert_eq!(*reply, ARP_ANNOUNCEMENT);
    assert_eq!(frames(HERE, HERE_V6.into()), [NDP_ANNOUNCEMENT]);
}

#[test]
fn the_request_form_has_both_addresses_and_no_target_mac() {
    let packet = arp::Packet::announcement_request(HERE, HERE_V4);
    assert_eq!(packet.sender_ip, packet.target_ip);
    assert_eq!(packet.target_mac, MacAddr::ZERO);
    assert_eq!(packet.operation, Operation::Request);
}

#[test]
fn padding_to_ethernets_minimum_is_ignored() {
    for frame in [&ARP_REQUEST[..], &NDP_REQUEST] {
        let mut padded = frame.to_vec();
        padded.resize(frame.len() + 18, 0xee);
        assert_eq!(read(&padded), read(frame));
    }
}

#[test]
fn group_has_the_last_24_bits_of_the_address() {
    for (address, group) in [
        ("2001:db8::1", "ff02::1:ff00:1"),
        ("fd77::1234:5678:9abc:def0", "ff02::1:ffbc:def0"),
        ("fd77::ffff:ffff", "ff02::1:ffff:ffff"),
    ] {
        assert_eq!(solicited_node_group(address.parse().unwrap()).to_string(), group);
    }
}

#[test]
fn the_error_names_the_wrong_field_of_an_arp_frame() {
    let with = |at: usize, byte: u8| {
        let mut frame = ARP_REQUEST;
        frame[at] = byte;
        Packet::parse_frame(&frame)
    };
    let rows = [
        ("EtherType", with(13, 0x00), DropReason::NotArp),
        ("hardware type", with(15, 6), DropReason::NotIpv4OverEthernet),
        ("hardware address length", with(18, 20), DropReason::NotIpv4OverEthernet),
        ("protocol type", with(16, 0x86), DropReason::NotIpv4OverEthernet),
        ("protocol address length", with(19, 16), DropReason::NotIpv4OverEthernet),
        ("operation", with(21, 3), DropReason::UnknownOperation),
    ];

    for (field, parsed, expected) in rows {
        assert_eq!(parsed, Err(expected), "{field}");
    }

    for length in 0..ARP_REQUEST.len() {
        assert_eq!(Packet::parse_frame(&ARP_REQUEST[..length]), Err(DropReason::Truncated), "{length} bytes");
    }
}

/// Offsets in a frame.
const PAYLOAD_LENGTH: usize = 19;
const NEXT_HEADER: usize = 20;
const HOP_LIMIT: usize = 21;
const SOURCE: usize = 22;
const DESTINATION: usize = 38;
const TYPE: usize = 54;
const CODE: usize = 55;
const CHECKSUM: usize = 56;
const FLAGS: usize = 58;
const TARGET: usize = 62;
const OPTION: usize = 78;

/// Writes the length and the checksum that belong to the bytes of the message (RFC 4443 section 2.3).
fn seal(frame: &mut [u8]) {
    let length = u16::try_from(frame.len() - TYPE).unwrap();
    frame[PAYLOAD_LENGTH - 1..=PAYLOAD_LENGTH].copy_from_slice(&length.to_be_bytes());
    frame[CHECKSUM..CHECKSUM + 2].fill(0);
    let words =
        frame[SOURCE..].chunks(2).map(|pair| u32::from(pair[0]) << 8 | pair.get(1).map_or(0, |b| u32::from(*b)));
    let mut sum = words.sum::<u32>() + u32::from(length) + 58;
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    frame[CHECKSUM..CHECKSUM + 2].copy_from_slice(&(!u16::try_from(sum).unwrap()).to_be_bytes());
}

fn sealed(frame: &[u8], change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut frame = frame.to_vec();
    change(&mut frame);
    seal(&mut frame);
    frame
}

/// Every rule of RFC 4861 sections 7.1.1 and 7.1.2 has a row.
#[test]
fn the_error_names_the_broken_rule_of_ndp() {
    let set = |at: usize, byte: u8| move |frame: &mut Vec<u8>| frame[at] = byte;
    let all_nodes = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1).octets();
    let mut wrong_checksum = NDP_REQUEST;
    wrong_checksum[CHECKSUM] ^= 1;
    let mut longer_than_the_frame = NDP_REQUEST;
    longer_than_the_frame[PAYLOAD_LENGTH] += 1;
    let rows = [
        ("hop limit", sealed(&NDP_REQUEST, set(HOP_LIMIT, 254)), DropReason::Forwarded),
        ("checksum", wrong_checksum.to_vec(), DropReason::WrongChecksum),
        ("code", sealed(&NDP_REQUEST, set(CODE, 1)), DropReason::InvalidNdp),
        ("23 octets", sealed(&NDP_REQUEST, |frame| frame.truncate(TYPE + 23)), DropReason::InvalidNdp),
        ("multicast target", sealed(&NDP_REQUEST, set(TARGET, 0xff)), DropReason::InvalidNdp),
        ("option of length zero", sealed(&NDP_REQUEST, set(OPTION + 1, 0)), DropReason::InvalidNdp),
        ("unknown option of length zero", sealed(&NDP_PROBE, set(OPTION + 1, 0)), DropReason::InvalidNdp),
        ("option after the end", sealed(&NDP_REQUEST, set(OPTION + 1, 2)), DropReason::InvalidNdp),
        ("half an option", sealed(&NDP_REQUEST, |frame| frame.push(1)), DropReason::InvalidNdp),
        (
            "address of 14 bytes",
            sealed(&NDP_REQUEST, |frame| {
                frame[OPTION + 1] = 2;
                frame.extend([0; 8]);
            }),
            DropReason::InvalidNdp,
        ),
        (
            "probe that is not sent to a solicited-node group",
            sealed(&NDP_PROBE, |frame| frame[DESTINATION..TYPE].copy_from_slice(&all_nodes)),
            DropReason::InvalidNdp,
        ),
        ("probe with the sender's address", sealed(&NDP_PROBE, set(OPTION, 1)), DropReason::InvalidNdp),
        ("multicast source", sealed(&NDP_REQUEST, set(SOURCE, 0xff)), DropReason::InvalidNdp),
        ("solicited, but to all nodes", sealed(&NDP_ANNOUNCEMENT, set(FLAGS, 0x60)), DropReason::InvalidNdp),
        ("code of an advertisement", sealed(&NDP_ANSWER, set(CODE, 1)), DropReason::InvalidNdp),
        ("router solicitation", sealed(&NDP_REQUEST, set(TYPE, 133)), DropReason::NotNdp),
        ("UDP", sealed(&NDP_REQUEST, set(NEXT_HEADER, 17)), DropReason::NotNdp),
        ("version 4", sealed(&NDP_REQUEST, set(14, 0x40)), DropReason::NotNdp),
        ("length", longer_than_the_frame.to_vec(), DropReason::Truncated),
    ];

    for (rule, frame, expected) in rows {
        assert_eq!(Packet::parse_frame(&frame), Err(expected), "{rule}");
    }

    for length in 0..NDP_REQUEST.len() {
        assert_eq!(Packet::parse_frame(&NDP_REQUEST[..length]), Err(DropReason::Truncated), "{length} bytes");
    }
}

/// RFC 4861 section 7.1.1: "The contents of the Reserved field, and of any unrecognized options, MUST be ignored."
#[test]
fn reserved_bits_and_unknown_options_are_ignored() {
    let request = read(&NDP_REQUEST);
    assert_eq!(read(&sealed(&NDP_REQUEST, |frame| frame[FLAGS..TARGET].fill(0xff))), request);
    // The length of such an option does not fit into eight bits.
    for units in [32, 33, 255] {
        let long_option = sealed(&NDP_REQUEST, |frame| {
            let unknown = [vec![200, units], vec![1; 8 * usize::from(units) - 2]].concat();
            frame.splice(OPTION..OPTION, unknown);
        });
        assert_eq!(read(&long_option), request, "{units} units");
    }
}

/// RFC 4861 section 7.2.2: "On unicast solicitations, an implementation MAY omit the Source Link-Layer Address option."
#[test]
fn without_an_option_the_source_of_the_frame_counts() {
    let without_option = sealed(&NDP_REQUEST, |frame| frame.truncate(OPTION));
    assert_eq!(read(&without_option), read(&NDP_REQUEST));
    let relayed = sealed(&NDP_REQUEST, |frame| frame[11] = 0x0c);
    assert_eq!(read(&relayed), read(&NDP_REQUEST));
}

fn any_mac() -> impl Strategy<Value = MacAddr> {
    any::<[u8; 6]>().prop_map(MacAddr)
}

/// Packets that are valid.
fn any_packet() -> impl Strategy<Value = Packet> {
    let operation = prop_oneof![Just(Operation::Request), Just(Operation::Reply)];
    let arp = (operation, any_mac(), any::<u32>(), any_mac(), any::<u32>());
    // The first byte is not 0xff, so no address is a group.
    let unicast = || any::<u128>().prop_map(|bits| Ipv6Addr::from(bits >> 1));
    prop_oneof![
        arp.prop_map(|(operation, sender_mac, sender_ip, target_mac, target_ip)| Packet::Arp(arp::Packet {
            operation,
            sender_mac,
            sender_ip: sender_ip.into(),
            target_mac,
            target_ip: target_ip.into(),
        })),
        (any_mac(), unicast()).prop_map(|(mac, target)| Packet::probe(mac, target.into())),
        (any_mac(), unicast()).prop_map(|(mac, vip)| Packet::Ndp(ndp::Packet::announcement(mac, vip))),
        (any_mac(), unicast(), unicast(), any::<[bool; 3]>()).prop_map(
            |(sender_mac, source, target, [is_request, to_group, overrides])| {
                let (kind, group) = match is_request {
                    true => (Kind::Solicitation, solicited_node_group(target)),
                    false => (Kind::Advertisement, Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1)),
                };
                let destination = if to_group { group } else { target };
                let overrides = overrides && !is_request;
                Packet::Ndp(ndp::Packet { kind, sender_mac, source, destination, target, overrides })
            }
        ),
    ]
}

proptest! {
    #[test]
    fn written_packet_reads_back(packet in any_packet(), station in any_mac()) {
        let frame = packet.frame_to(station);
        let (header, read) = Packet::parse_frame(frame.as_bytes()).unwrap();
        prop_assert_eq!(header.source, packet.sender_mac());
        prop_assert_eq!(read, packet);
        prop_assert!(packet.is_for(station, header.destination));
    }

    #[test]
    fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..128)) {
        let _ = Packet::parse_frame(&bytes);
    }

    #[test]
    fn damaged_frames_do_not_panic(
        frame in prop_oneof![Just(&ARP_REQUEST[..]), Just(&NDP_REQUEST[..]), Just(&NDP_ANSWER[..])],
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        length in 0..=600_usize,
        is_sealed in any::<bool>(),
    ) {
        let mut bytes = frame.to_vec();
        bytes[at.index(frame.len())] = byte;
        bytes.resize(length, byte);
        if is_sealed && length > OPTION {
            seal(&mut bytes);
        }
        let _ = Packet::parse_frame(&bytes);
    }
}
