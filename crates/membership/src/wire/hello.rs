//! Hellos: the messages between the speakers on one LAN. `docs/design/membership.md` shows a hello byte by byte.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use ironlb_model::{Carrier, Health, LinkQuality, MacAddr, NodeName};

use crate::wire::claims::{Claim, Epoch};
use crate::wire::keys::TRAILER;
use crate::wire::observation::{MAX_OBSERVATIONS, MemberId, Observation, ObservationKind};

/// The first bytes of every hello. The last one is the format. It changes only if older speakers must ignore the hello.
const MAGIC: [u8; 4] = *b"ilb\x04";

/// The longest hello with its MACs. An IPv6 packet may have 1,280 bytes on every LAN (RFC 8200 section 5). The rest is
/// for headers.
const MAX_LENGTH: usize = 1_200;

const READY: u8 = 1;
const LEAVING: u8 = 1 << 1;
const HEARS: u8 = 1 << 2;
const CARRIER_LOST: u8 = 1 << 3;
const CARRIER_RECOVERS: u8 = 1 << 4;
const REQUEST: u8 = 1 << 5;

// The second byte of flags.
const BROADCAST: u8 = 1;
const LINK_DOUBTFUL: u8 = 1 << 1;
const LINK_LOSSY: u8 = 1 << 2;

const IPV4: u8 = 4;
const IPV6: u8 = 6;
const OFFERED: u8 = 1 << 7;

/// What the sender can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The sender has no snapshot yet. It says nothing about its claims.
    Starting,
    /// The sender answers for its claims.
    Ready,
    /// The sender sends hellos and hears no other host. Its claims are void.
    Deaf,
    /// The last hello of this process. It has no claims.
    Leaving,
}

/// The part of a [`Health`] whose change can change an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HealthLevel {
    carrier: Carrier,
    is_stale: bool,
    is_cut_off: bool,
}

pub(crate) fn health_level(health: Health) -> HealthLevel {
    HealthLevel { carrier: health.carrier, is_stale: health.is_stale(), is_cut_off: health.is_cut_off() }
}

/// A message to other speakers on the LAN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    /// The sender's node.
    pub node: NodeName,
    /// The index of the interface that sends. A node can have two interfaces on one LAN.
    pub interface: u32,
    /// A random number for each start of a speaker.
    pub incarnation: u64,
    /// Nanoseconds since 1970. Grows with each hello of this interface.
    pub sequence: u64,
    /// The sequence number of the sender's last triggered update.
    pub state_version: u64,
    /// What the sender can do.
    pub state: State,
    /// True if each receiver must reply with all its claims.
    pub is_request: bool,
    /// True if this hello is also sent by broadcast. Any other hello shows that unicast passes.
    pub is_broadcast: bool,
    /// The sender's link to this LAN.
    pub link: LinkQuality,
    /// The sender's link to the cluster. The message has whole seconds.
    pub health: Health,
    /// The longest time until the next fast hello. The message has whole milliseconds.
    pub interval: Duration,
    /// The sender is silent when this number of hellos is missing.
    pub multiplier: u8,
    /// The destination of hellos to the sender. Unlike the source of the frame, it is authenticated.
    pub mac: MacAddr,
    /// The sender's IPv4 address on this LAN.
    pub ipv4: Option<Ipv4Addr>,
    /// The sender's link-local IPv6 address on this LAN.
    pub ipv6: Option<Ipv6Addr>,
    /// A part of the sender's claims.
    pub part: Part,
    /// What the sender knows about other speakers, at most 14 observations.
    pub observations: Vec<Observation>,
}

/// A part of a table of claims. A long table needs several hellos.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Part {
    /// Grows with each change of the table.
    pub generation: u32,
    /// The number of this part, from 0.
    pub index: u16,
    /// The number of parts.
    pub count: u16,
    /// The claims in this part.
    pub claims: Vec<(IpAddr, Claim)>,
}

/// The bytes that a claim needs.
pub(crate) fn claim_length(vip: IpAddr) -> usize {
    1 + 4 + if vip.is_ipv4() { 4 } else { 16 }
}

/// The bytes for claims in a hello of this node.
pub(crate) fn room_for_claims(node: &NodeName) -> usize {
    MAX_LENGTH.saturating_sub(HEADER + node.as_str().len() + MAX_OBSERVATIONS * OBSERVATION_LENGTH + TRAILER)
}

/// The bytes of a hello without the name of the node, the claims and the observations.
const HEADER: usize = 4 + 2 + 1 + 2 + 4 + 8 + 8 + 8 + 4 + 2 + 2 + 6 + 4 + 16 + 1 + 2 + 2 + 1;

const OBSERVATION_LENGTH: usize = 1 + 8 + 4 + 6 + 8;

impl Hello {
    /// The ID by which observations name the sender.
    #[must_use]
    pub fn sender(&self) -> MemberId {
        MemberId::new(&self.node, self.interface)
    }

    pub(crate) fn observations_about(&self, member: MemberId) -> impl Iterator<Item = &Observation> {
        self.observations.iter().filter(move |observation| observation.member == member)
    }

    pub(crate) fn is_reply(&self) -> bool {
        !self.is_request && self.observations.iter().any(|observation| observation.kind == ObservationKind::Addressed)
    }

    /// The bytes to pass to [`Keys::sign`](crate::Keys::sign).
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let flags = match self.state {
            State::Starting => HEARS,
            State::Ready => READY | HEARS,
            State::Deaf => READY,
            State::Leaving => LEAVING | HEARS,
        };
        let carrier = match self.health.carrier {
            Carrier::Up => 0,
            Carrier::Recovering => CARRIER_RECOVERS,
            Carrier::Lost => CARRIER_LOST,
        };
        let request = if self.is_request { REQUEST } else { 0 };
        let broadcast = if self.is_broadcast { BROADCAST } else { 0 };
        let link = match self.link {
            LinkQuality::Good => 0,
            LinkQuality::Doubtful => LINK_DOUBTFUL,
            LinkQuality::Lossy => LINK_LOSSY,
        };
        let interval = u16::try_from(self.interval.as_millis()).unwrap_or(u16::MAX);
        let name = self.node.as_str().as_bytes();

        let mut bytes = Vec::with_capacity(MAX_LENGTH);
        bytes.extend(MAGIC);
        bytes.extend([flags | carrier | request, broadcast | link, self.multiplier]);
        bytes.extend(interval.to_be_bytes());
        bytes.extend(self.interface.to_be_bytes());
        bytes.extend(self.incarnation.to_be_bytes());
        bytes.extend(self.sequence.to_be_bytes());
        bytes.extend(self.state_version.to_be_bytes());
        bytes.extend(self.part.generation.to_be_bytes());
        bytes.extend(self.part.index.to_be_bytes());
        bytes.extend(self.part.count.to_be_bytes());
        bytes.extend(self.mac.0);
        bytes.extend(self.ipv4.unwrap_or(Ipv4Addr::UNSPECIFIED).octets());
        bytes.extend(self.ipv6.unwrap_or(Ipv6Addr::UNSPECIFIED).octets());
        // The name of a node has at most 253 bytes (RFC 1123 in Kubernetes).
        bytes.push(u8::try_from(name.len()).unwrap_or(u8::MAX));
        bytes.extend(name.iter().take(usize::from(u8::MAX)));

        bytes.extend(u16::try_from(self.part.claims.len()).unwrap_or(u16::MAX).to_be_bytes());
        for (vip, claim) in &self.part.claims {
            let offered = if claim.is_offered { OFFERED } else { 0 };
            match vip {
                IpAddr::V4(vip) => {
                    bytes.push(IPV4 | offered);
                    bytes.extend(vip.octets());
                }
                IpAddr::V6(vip) => {
                    bytes.push(IPV6 | offered);
                    bytes.extend(vip.octets());
                }
            }
            bytes.extend(claim.epoch.0.to_be_bytes());
        }
        bytes.extend(u16::try_from(self.health.stale_for.as_secs()).unwrap_or(u16::MAX).to_be_bytes());

        bytes.push(u8::try_from(self.observations.len()).unwrap_or(u8::MAX));
        for Observation { kind, member, mac, sequence } in &self.observations {
            bytes.push(*kind as u8);
            bytes.extend(member.node.to_be_bytes());
            bytes.extend(member.interface.to_be_bytes());
            bytes.extend(mac.0);
            bytes.extend(sequence.to_be_bytes());
        }
        bytes
    }

    /// Reads a hello. Ignores bytes after the last field: later versions append fields. `None` if the bytes are not a
    /// valid hello.
    #[must_use]
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut bytes = Bytes(bytes.strip_prefix(&MAGIC)?);
        let [flags, more_flags, multiplier] = bytes.take()?;
        let state = match flags {
            flags if flags & LEAVING != 0 => State::Leaving,
            flags if flags & READY == 0 => State::Starting,
            flags if flags & HEARS == 0 => State::Deaf,
            _ => State::Ready,
        };
        let carrier = match flags {
            flags if flags & CARRIER_LOST != 0 => Carrier::Lost,
            flags if flags & CARRIER_RECOVERS != 0 => Carrier::Recovering,
            _ => Carrier::Up,
        };
        let link = match more_flags {
            flags if flags & LINK_LOSSY != 0 => LinkQuality::Lossy,
            flags if flags & LINK_DOUBTFUL != 0 => LinkQuality::Doubtful,
            _ => LinkQuality::Good,
        };

        let interval = Duration::from_millis(u16::from_be_bytes(bytes.take()?).into());
        let interface = u32::from_be_bytes(bytes.take()?);
        let incarnation = u64::from_be_bytes(bytes.take()?);
        let sequence = u64::from_be_bytes(bytes.take()?);
        let state_version = u64::from_be_bytes(bytes.take()?);
        let generation = u32::from_be_bytes(bytes.take()?);
        let index = u16::from_be_bytes(bytes.take()?);
        let count = u16::from_be_bytes(bytes.take()?);
        let mac = bytes.take_mac()?;
        let ipv4 = Some(Ipv4Addr::from(bytes.take::<4>()?)).filter(|address| !address.is_unspecified());
        let ipv6 = Some(Ipv6Addr::from(bytes.take::<16>()?)).filter(|address| !address.is_unspecified());
        let [length] = bytes.take()?;
        let node = NodeName::from(str::from_utf8(bytes.take_slice(length.into())?).ok()?);

        let claim_count = u16::from_be_bytes(bytes.take()?);
        let claims: Option<Vec<(IpAddr, Claim)>> = (0..claim_count).map(|_| bytes.take_claim()).collect();
        let stale_for = Duration::from_secs(u16::from_be_bytes(bytes.take()?).into());
        let observations = bytes.take_observations()?;

        let is_complete = interval > Duration::ZERO && multiplier > 0 && index < count && !node.as_str().is_empty();
        let part = Part { generation, index, count, claims: claims? };
        is_complete.then_some(Self {
            node,
            interface,
            incarnation,
            sequence,
            state_version,
            state,
            is_request: flags & REQUEST != 0,
            is_broadcast: more_flags & BROADCAST != 0,
            link,
            health: Health { carrier, stale_for },
            interval,
            multiplier,
            mac,
            ipv4,
            ipv6,
            part,
            observations,
        })
    }
}

struct Bytes<'b>(&'b [u8]);

impl<'b> Bytes<'b> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    fn take_slice(&mut self, length: usize) -> Option<&'b [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    /// `None` for a group address, which would turn the replies into broadcasts.
    fn take_mac(&mut self) -> Option<MacAddr> {
        Some(MacAddr(self.take()?)).filter(|mac| mac.is_unicast())
    }

    fn take_observations(&mut self) -> Option<Vec<Observation>> {
        let [count] = self.take()?;
        let mut observations = Vec::new();
        for _ in 0..count {
            let [code] = self.take()?;
            let node = u64::from_be_bytes(self.take()?);
            let interface = u32::from_be_bytes(self.take()?);
            let mac = self.take_mac()?;
            let sequence = u64::from_be_bytes(self.take()?);
            // A later version can add kinds.
            if let Some(kind) = ObservationKind::ALL.into_iter().find(|kind| *kind as u8 == code) {
                observations.push(Observation { kind, member: MemberId { node, interface }, mac, sequence });
            }
        }
        Some(observations)
    }

    fn take_claim(&mut self) -> Option<(IpAddr, Claim)> {
        let [kind] = self.take()?;
        let vip = match kind & !OFFERED {
            IPV4 => IpAddr::from(self.take::<4>()?),
            IPV6 => IpAddr::from(self.take::<16>()?),
            _ => return None,
        };
        let epoch = Epoch(u32::from_be_bytes(self.take()?));
        Some((vip, Claim { epoch, is_offered: kind & OFFERED != 0 }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    impl Hello {
        /// A hello of a healthy speaker without claims.
        pub(crate) fn example() -> Self {
            Self {
                node: "n1".into(),
                interface: 2,
                incarnation: 7,
                sequence: 9,
                state_version: 8,
                state: State::Ready,
                is_request: false,
                is_broadcast: false,
                link: LinkQuality::Good,
                health: Health::default(),
                interval: Duration::from_millis(100),
                multiplier: 3,
                mac: MacAddr([2; 6]),
                ipv4: Some(Ipv4Addr::new(192, 0, 2, 1)),
                ipv6: None,
                part: Part { count: 1, ..Part::default() },
                observations: Vec::new(),
            }
        }
    }

    fn hello(claims: Vec<(IpAddr, Claim)>) -> Hello {
        let member = MemberId::new(&"abc".into(), 3);
        Hello {
            is_request: true,
            is_broadcast: true,
            link: LinkQuality::Lossy,
            health: Health { carrier: Carrier::Lost, stale_for: Duration::from_secs(258) },
            part: Part { generation: 1, index: 0, count: 1, claims },
            observations: vec![Observation {
                kind: ObservationKind::Missing,
                member,
                mac: MacAddr([4; 6]),
                sequence: 6,
            }],
            ..Hello::example()
        }
    }

    fn any_claim() -> impl Strategy<Value = Claim> {
        (any::<u32>(), any::<bool>()).prop_map(|(epoch, is_offered)| Claim { epoch: Epoch(epoch), is_offered })
    }

    #[test]
    fn bytes_are_as_documented() {
        let claim = Claim { epoch: Epoch(5), is_offered: true };
        let mut expected = b"ilb\x04".to_vec();
        expected.extend([0b10_1101, 0b101, 3, 0, 100]);
        expected.extend([0, 0, 0, 2]);
        expected.extend([0, 0, 0, 0, 0, 0, 0, 7]);
        expected.extend([0, 0, 0, 0, 0, 0, 0, 9]);
        expected.extend([0, 0, 0, 0, 0, 0, 0, 8]);
        expected.extend([0, 0, 0, 1, 0, 0, 0, 1]);
        expected.extend([2; 6]);
        expected.extend([192, 0, 2, 1]);
        expected.extend([0; 16]);
        expected.extend(b"\x02n1");
        expected.extend([0, 1, 0x84, 192, 0, 2, 200, 0, 0, 0, 5]);
        expected.extend([1, 2]);
        // The SHA-256 of "abc" is from FIPS 180-2 appendix B.1.
        expected.extend([1, 3, 0xba, 0x78, 0x16, 0xbf, 0x8f, 0x01, 0xcf, 0xea, 0, 0, 0, 3]);
        expected.extend([4, 4, 4, 4, 4, 4, 0, 0, 0, 0, 0, 0, 0, 6]);

        let encoded = hello(vec![([192, 0, 2, 200].into(), claim)]).encode();

        assert_eq!(encoded, expected);
        assert_eq!(expected.len(), HEADER + 2 + OBSERVATION_LENGTH + claim_length([192, 0, 2, 200].into()));
    }

    #[test]
    fn every_state_is_read_as_it_was_written() {
        for state in [State::Starting, State::Ready, State::Deaf, State::Leaving] {
            let hello = Hello { state, ..hello(Vec::new()) };
            assert_eq!(Hello::parse(&hello.encode()), Some(hello));
        }
    }

    #[test]
    fn a_part_beyond_the_end_of_its_table_is_refused() {
        let part_of_two = |index| Hello { part: Part { index, count: 2, ..Part::default() }, ..Hello::example() };

        assert_eq!(Hello::parse(&part_of_two(1).encode()), Some(part_of_two(1)));
        assert_eq!(Hello::parse(&part_of_two(2).encode()), None);
    }

    #[test]
    fn a_hello_without_a_node_name_or_a_timeout_is_refused() {
        for hello in [
            Hello { node: "".into(), ..Hello::example() },
            Hello { interval: Duration::ZERO, ..Hello::example() },
            Hello { multiplier: 0, ..Hello::example() },
        ] {
            assert_eq!(Hello::parse(&hello.encode()), None);
        }
    }

    proptest! {
        #[test]
        fn a_hello_is_read_as_it_was_written(claims in prop::collection::vec((any::<IpAddr>(), any_claim()), 0..50)) {
            let hello = hello(claims);
            let mut bytes = hello.encode();
            prop_assert_eq!(Hello::parse(&bytes), Some(hello.clone()));
            // A field of a later version.
            bytes.extend([1, 2, 3]);
            prop_assert_eq!(Hello::parse(&bytes), Some(hello));
        }

        #[test]
        fn a_shorter_hello_is_none(claims in prop::collection::vec((any::<IpAddr>(), any_claim()), 0..5), cut in 1..200_usize) {
            let bytes = hello(claims).encode();
            prop_assert_eq!(Hello::parse(&bytes[..bytes.len().saturating_sub(cut)]), None);
        }

        #[test]
        fn any_bytes_are_read_without_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = Hello::parse(&bytes);
            let _ = Hello::parse(&[MAGIC.as_slice(), &bytes].concat());
        }
    }
}
