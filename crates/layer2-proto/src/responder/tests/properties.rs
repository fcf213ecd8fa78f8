//! Properties of every sequence of inputs and waits. Each property also finds a broken responder.

use proptest::prelude::*;
use proptest::test_runner::{TestCaseError, TestRunner};

use super::{CLIENT, MAC, SECOND_NIC, at, drain, request};
use crate::responder::*;

#[derive(Debug, Clone)]
enum Step {
    Vips(BTreeSet<u8>),
    Mac(Option<MacAddr>),
    Link(bool),
    /// Valid for this many milliseconds.
    ValidFor(Option<u64>),
    Packet(Packet, MacAddr, PacketType),
    Bytes(Vec<u8>, PacketType),
    Wait(u64),
}

/// Only a few vips, so that inputs often use the same one. Every second vip has IPv6.
fn address(number: u8) -> IpAddr {
    match number % 2 {
        0 => IpAddr::from([10, 77, 0, number]),
        _ => IpAddr::from([0xfd77, 0, 0, 0, 0, 0, 0, u16::from(number)]),
    }
}

fn any_mac() -> impl Strategy<Value = MacAddr> {
    prop_oneof![
        Just(MAC),
        Just(SECOND_NIC),
        Just(CLIENT),
        Just(MacAddr::BROADCAST),
        Just(MacAddr::ZERO),
        any::<[u8; 6]>().prop_map(MacAddr),
    ]
}

fn any_packet_type() -> impl Strategy<Value = PacketType> {
    prop_oneof![
        8 => Just(PacketType::Broadcast),
        4 => Just(PacketType::Host),
        1 => Just(PacketType::Multicast),
        1 => Just(PacketType::OtherHost),
        1 => Just(PacketType::Outgoing),
    ]
}

/// Requests, probes, answers and announcements.
fn any_packet() -> impl Strategy<Value = Packet> {
    (any_mac(), 0..6_u8, 0..3_u8, 0..7_u8).prop_map(|(mac, target, pairs, form)| {
        let target = address(target);
        // The sender has the family of the target.
        let sender = address(2 * pairs + u8::from(target.is_ipv6()));
        match form {
            0 => Packet::probe(mac, target),
            1 => Packet::probe(CLIENT, target).answer(mac),
            2 => request(CLIENT, sender, target).answer(mac),
            3 => Packet::announcement(mac, target)[0],
            _ => request(mac, sender, target),
        }
    })
}

fn any_steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        3 => proptest::collection::btree_set(0..6_u8, 0..5).prop_map(Step::Vips),
        1 => proptest::option::weighted(0.8, prop_oneof![Just(MAC), Just(SECOND_NIC)]).prop_map(Step::Mac),
        1 => proptest::bool::weighted(0.7).prop_map(Step::Link),
        2 => proptest::option::weighted(0.8, 0..3_000_u64).prop_map(Step::ValidFor),
        8 => (any_packet(), any_mac(), any_packet_type()).prop_map(|(p, d, t)| Step::Packet(p, d, t)),
        8 => (any_packet(), any_packet_type()).prop_map(|(p, t)| Step::Packet(p, MacAddr::BROADCAST, t)),
        1 => (proptest::collection::vec(any::<u8>(), 0..64), any_packet_type()).prop_map(|(b, t)| Step::Bytes(b, t)),
        3 => (0..1_500_u64).prop_map(Step::Wait),
    ];
    proptest::collection::vec(step, 0..60)
}

/// The last inputs, stored independently of the responder.
#[derive(Debug, Default)]
struct LastInputs {
    vips: BTreeSet<IpAddr>,
    mac: Option<MacAddr>,
    link_up: bool,
    valid_until: Option<Timestamp>,
}

/// The fault of a responder: it changes or ignores one kind of input.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    None,
    KeepsTheLost,
    ForgetsTheFence,
    AnswersItself,
    AnnouncesOnADeadLink,
    AnswersWithAStaleMac,
    SwallowsFrames,
}

struct Subject {
    responder: Responder,
    fault: Fault,
}

impl Subject {
    fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        let input = match (self.fault, input) {
            (Fault::KeepsTheLost, Input::SetVips(mut vips)) => {
                vips.extend(&self.responder.vips);
                Input::SetVips(vips)
            }
            (Fault::ForgetsTheFence, Input::ValidUntil(_)) => return,
            (Fault::AnswersItself, Input::SetHostMacs(_)) => return,
            (Fault::AnnouncesOnADeadLink, Input::SetLink { up: false }) => return,
            (Fault::AnswersWithAStaleMac, Input::SetMac(_)) if self.responder.mac.is_some() => return,
            (Fault::SwallowsFrames, Input::Frame { bytes, .. }) if bytes.len() < 20 => return,
            (_, input) => input,
        };
        self.responder.handle_input(now, input);
    }
}

/// Runs the steps, wakes the responder at the times that it gives, and compares every output with the last inputs.
fn check(fault: Fault, steps: &[Step]) -> Result<(), TestCaseError> {
    let mut subject = Subject { responder: Responder::new(Config::default()), fault };
    let mut last = LastInputs::default();
    let mut now = at(0);
    subject.handle_input(now, Input::SetHostMacs([MAC, SECOND_NIC].into()));
    for step in steps {
        let mut frame_in = None;
        match step {
            Step::Vips(numbers) => {
                last.vips = numbers.iter().map(|n| address(*n)).collect();
                subject.handle_input(now, Input::SetVips(last.vips.clone()));
            }
            Step::Mac(mac) => {
                last.mac = *mac;
                subject.handle_input(now, Input::SetMac(*mac));
            }
            Step::Link(up) => {
                last.link_up = *up;
                subject.handle_input(now, Input::SetLink { up: *up });
            }
            Step::ValidFor(ms) => {
                let until = ms.map(|ms| now + Duration::from_millis(ms));
                last.valid_until = until;
                subject.handle_input(now, Input::ValidUntil(until));
            }
            Step::Packet(packet, destination, packet_type) => {
                let frame = packet.frame_to(*destination);
                frame_in = Some(*packet);
                let bytes = frame.as_bytes();
                let packet_type = *packet_type;
                subject.handle_input(now, Input::Frame { bytes, packet_type });
            }
            Step::Bytes(bytes, packet_type) => {
                let packet_type = *packet_type;
                subject.handle_input(now, Input::Frame { bytes, packet_type });
            }
            Step::Wait(ms) => {
                let end = now + Duration::from_millis(*ms);
                let mut turns = 0;
                while let Some(due) = subject.responder.poll_timeout().filter(|due| *due <= end) {
                    now = now.max(due);
                    subject.responder.handle_timeout(now);
                    check_outputs(&drain(&mut subject.responder), &last, None, now)?;
                    turns += 1;
                    prop_assert!(turns < 1_000, "the timeouts never end");
                }
                now = end;
                subject.responder.handle_timeout(now);
            }
        }
        let outputs = drain(&mut subject.responder);
        let verdicts = outputs.iter().filter(|output| is_verdict(output)).count();
        let frames = usize::from(matches!(step, Step::Packet(..) | Step::Bytes(..)));
        prop_assert_eq!(verdicts, frames, "each frame has one outcome: {:?}", outputs);
        check_outputs(&outputs, &last, frame_in.as_ref(), now)?;
        prop_assert!(subject.responder.conflicts.len() <= last.vips.len());
        prop_assert!(subject.responder.schedule.len() <= last.vips.len());
    }
    Ok(())
}

fn is_verdict(output: &Output) -> bool {
    match output {
        Output::Ignored(_) => true,
        Output::Send { purpose, .. } => matches!(purpose, Purpose::Answer { .. }),
        Output::SolicitRouters { .. } | Output::ForeignClaim { .. } => false,
    }
}

fn check_outputs(
    outputs: &[Output],
    last: &LastInputs,
    frame_in: Option<&Packet>,
    now: Timestamp,
) -> Result<(), TestCaseError> {
    for output in outputs {
        match output {
            Output::Ignored(_) => {}
            Output::SolicitRouters { vip, .. } => {
                prop_assert!(last.vips.contains(vip), "not a vip of ours");
                prop_assert!(last.valid_until.is_none_or(|until| now < until), "fenced");
            }
            Output::ForeignClaim { vip, mac } => {
                prop_assert!(last.vips.contains(vip));
                prop_assert_ne!(*mac, MAC, "our own frames are no conflict");
                prop_assert_ne!(*mac, SECOND_NIC, "our own frames are no conflict");
            }
            Output::Send { frame, purpose } => {
                let (header, sent) =
                    Packet::parse_frame(frame.as_bytes()).map_err(|error| TestCaseError::fail(format!("{error:?}")))?;
                prop_assert!(last.vips.contains(&purpose.vip()), "not a vip of ours");
                prop_assert_eq!(sent.claimed(), Some(purpose.vip()));
                prop_assert!(last.valid_until.is_none_or(|until| now < until), "fenced");
                prop_assert_eq!(Some(header.source), last.mac);
                prop_assert_eq!(Some(sent.sender_mac()), last.mac);
                match purpose {
                    Purpose::Announcement { .. } => prop_assert!(last.link_up),
                    Purpose::Answer { requester, .. } => {
                        let received = frame_in.ok_or_else(|| TestCaseError::fail("an answer without a request"))?;
                        prop_assert_eq!(received.requested(), sent.claimed());
                        prop_assert_ne!(received.sender_mac(), MAC);
                        prop_assert_ne!(received.sender_mac(), SECOND_NIC);
                        prop_assert_eq!(*requester, received.sender_mac());
                        // An answer to an IPv6 probe goes to all nodes.
                        let is_to_group = received.claimed().is_none() && purpose.vip().is_ipv6();
                        prop_assert!(is_to_group || header.destination == *requester);
                        prop_assert!(requester.is_unicast());
                    }
                }
            }
        }
    }
    Ok(())
}

proptest! {
    #[test]
    fn sends_only_what_it_may(steps in any_steps()) {
        check(Fault::None, &steps)?;
    }

    #[test]
    fn no_frame_panics(bytes in proptest::collection::vec(any::<u8>(), 0..128), packet_type in any_packet_type()) {
        let mut responder = Responder::new(Config::default());
        responder.handle_input(at(0), Input::SetMac(Some(MAC)));
        responder.handle_input(at(0), Input::SetVips([address(0), address(1)].into()));
        responder.handle_input(at(0), Input::Frame { bytes: &bytes, packet_type });
        prop_assert_eq!(drain(&mut responder).len(), 1);
    }
}

#[test]
fn a_broken_responder_is_caught() {
    for fault in [
        Fault::KeepsTheLost,
        Fault::ForgetsTheFence,
        Fault::AnswersItself,
        Fault::AnnouncesOnADeadLink,
        Fault::AnswersWithAStaleMac,
        Fault::SwallowsFrames,
    ] {
        let outcome = TestRunner::deterministic().run(&any_steps(), |steps| check(fault, &steps));
        assert!(outcome.is_err(), "{fault:?} was not detected");
    }
}
