//! Which frames the kernel passes to a packet socket.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use ironlb_layer2_proto::{Floods, Probed, datagram};
use ironlb_model::MacAddr;
use socket2::SockFilter;

/// Which frames a socket receives.
///
/// A packet socket is for one Ethernet type or for all. For all, the kernel would run the filter on every frame of the
/// interface. So each protocol has its own socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// ARP for IPv4 over Ethernet.
    Arp,
    /// Neighbor Solicitations and Neighbor Advertisements.
    Ndp,
    /// Messages between speakers ([`datagram`]).
    Hello,
}

impl Protocol {
    /// The name in logs.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Arp => "ARP",
            Self::Ndp => "NDP",
            Self::Hello => "hello",
        }
    }

    /// The protocol that resolves `address`.
    #[must_use]
    pub fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(_) => Self::Arp,
            IpAddr::V6(_) => Self::Ndp,
        }
    }

    /// ETH_P_ARP or ETH_P_IPV6.
    pub(crate) fn ether_type(self) -> u16 {
        match self {
            Self::Arp => 0x0806,
            Self::Ndp => 0x86dd,
            Self::Hello => 0x0800,
        }
    }

    /// A part of [`program`]. Only frames of this protocol that are for this host reach the next part.
    ///
    /// No other frame needs an answer, and none may count as a flood of its sender. The kernel treats the frames of a
    /// VLAN that this node does not have as frames for another host.
    fn filter(self) -> Vec<SockFilter> {
        // SKF_AD_OFF (-0x1000) + SKF_AD_PKTTYPE (4): the kernel's classification of the frame, not one of its bytes.
        const PACKET_TYPE: u32 = 0xffff_f004;
        // The lower types are unicast to this host, broadcast and multicast. The next one is for frames that this host
        // sent.
        let other_host = u32::from(libc::PACKET_OTHERHOST);
        match self {
            Self::Arp => vec![
                SockFilter::new(LOAD_BYTE, 0, 0, PACKET_TYPE),
                SockFilter::new(JUMP_IF_AT_LEAST, 5, 0, other_host),
                SockFilter::new(LOAD_WORD, 0, 0, 14), // ar$hrd, ar$pro
                SockFilter::new(JUMP_IF_EQUAL, 0, 3, 0x0001_0800),
                SockFilter::new(LOAD_HALF, 0, 0, 18), // ar$hln, ar$pln
                SockFilter::new(JUMP_IF_EQUAL, 0, 1, 0x0604),
                SockFilter::new(JUMP, 0, 0, 1),
                SockFilter::new(RETURN, 0, 0, 0),
            ],
            Self::Ndp => vec![
                SockFilter::new(LOAD_BYTE, 0, 0, PACKET_TYPE),
                SockFilter::new(JUMP_IF_AT_LEAST, 6, 0, other_host),
                SockFilter::new(LOAD_BYTE, 0, 0, 20), // next header
                SockFilter::new(JUMP_IF_EQUAL, 0, 4, 58),
                SockFilter::new(LOAD_BYTE, 0, 0, 54), // ICMPv6 type
                SockFilter::new(JUMP_IF_EQUAL, 1, 0, 135),
                SockFilter::new(JUMP_IF_EQUAL, 0, 1, 136),
                SockFilter::new(JUMP, 0, 0, 1),
                SockFilter::new(RETURN, 0, 0, 0),
            ],
            // A forwarded packet has the MAC address of a node or a router. It must not count as a flood of that host.
            // The filter sees all IPv4 traffic of the node, so the first test is the one that nearly all packets fail.
            Self::Hello => vec![
                SockFilter::new(LOAD_WORD, 0, 0, 30), // destination address
                SockFilter::new(JUMP_IF_EQUAL, 0, 12, Ipv4Addr::BROADCAST.to_bits()),
                SockFilter::new(LOAD_BYTE, 0, 0, PACKET_TYPE),
                SockFilter::new(JUMP_IF_AT_LEAST, 10, 0, libc::PACKET_MULTICAST.into()),
                SockFilter::new(LOAD_BYTE, 0, 0, 22), // time to live
                SockFilter::new(JUMP_IF_EQUAL, 0, 8, datagram::TTL.into()),
                SockFilter::new(LOAD_BYTE, 0, 0, 23), // protocol
                SockFilter::new(JUMP_IF_EQUAL, 0, 6, 17),
                SockFilter::new(LOAD_HALF, 0, 0, 20), // fragment offset
                SockFilter::new(JUMP_IF_ANY_BIT, 4, 0, 0x1fff),
                SockFilter::new(LOAD_LENGTH_OF_IPV4_HEADER, 0, 0, 14),
                SockFilter::new(LOAD_HALF_AFTER_IT, 0, 0, 16), // destination port
                SockFilter::new(JUMP_IF_EQUAL, 0, 1, datagram::PORT.into()),
                SockFilter::new(JUMP, 0, 0, 1),
                SockFilter::new(RETURN, 0, 0, 0),
            ],
        }
    }
}

/// Instructions of classic BPF (linux/bpf_common.h).
const LOAD_BYTE: u16 = 0x30;
const LOAD_HALF: u16 = 0x28;
const LOAD_WORD: u16 = 0x20;
const LOAD_LENGTH_OF_IPV4_HEADER: u16 = 0xb1;
const LOAD_HALF_AFTER_IT: u16 = 0x48;
const JUMP: u16 = 0x05;
const JUMP_IF_ANY_BIT: u16 = 0x45;
const JUMP_IF_AT_LEAST: u16 = 0x35;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;

/// SKF_AD_OFF (-0x1000) + SKF_AD_RANDOM (56).
const RANDOM: u32 = 0xffff_f038;

/// A classic BPF program. The kernel runs it on each frame of the Ethernet type before the frame is queued.
pub(crate) fn program(
    index: u32,
    protocol: Protocol,
    flooders: &BTreeSet<MacAddr>,
    preferred: &[IpAddr],
) -> Vec<SockFilter> {
    // SKF_AD_OFF (-0x1000) + SKF_AD_IFINDEX (8).
    const INTERFACE: u32 = 0xffff_f008;

    // A socket on an interface also gets the frames of the interface's VLANs, without their tags. They have the index
    // of the VLAN's interface.
    let mut program = vec![
        SockFilter::new(LOAD_WORD, 0, 0, INTERFACE),
        SockFilter::new(JUMP_IF_EQUAL, 1, 0, index),
        SockFilter::new(RETURN, 0, 0, 0),
    ];
    program.extend(protocol.filter());

    // Drops all frames of a flooding host except a random sample.
    for &MacAddr([a, b, c, d, e, f]) in flooders {
        program.extend([
            SockFilter::new(LOAD_WORD, 0, 0, 8), // the source address, bytes 2 to 5
            SockFilter::new(JUMP_IF_EQUAL, 0, 5, u32::from_be_bytes([c, d, e, f])),
            SockFilter::new(LOAD_HALF, 0, 0, 6), // bytes 0 and 1
            SockFilter::new(JUMP_IF_EQUAL, 0, 3, u32::from_be_bytes([0, 0, a, b])),
            SockFilter::new(LOAD_WORD, 0, 0, RANDOM),
            SockFilter::new(JUMP_IF_ANY_BIT, 0, 1, Floods::SAMPLE - 1),
            SockFilter::new(RETURN, 0, 0, 0),
        ]);
    }

    program.extend(sample_unless_about(preferred));
    program.push(SockFilter::new(RETURN, 0, 0, u32::MAX));
    program
}

/// A part of [`program`] for [`Probed::preferred`]. It compares only the last two bytes of an address, because the size
/// of a filter is limited.
fn sample_unless_about(preferred: &[IpAddr]) -> Vec<SockFilter> {
    let offset = match preferred.first() {
        None => return Vec::new(),
        Some(IpAddr::V4(_)) => 30, // in ar$spa
        Some(IpAddr::V6(_)) => 76, // in the target address
    };

    // Built from its end, because each match jumps over all later instructions.
    let mut part = VecDeque::from([
        SockFilter::new(LOAD_WORD, 0, 0, RANDOM),
        SockFilter::new(JUMP_IF_ANY_BIT, 0, 1, Probed::SAMPLE - 1),
        SockFilter::new(RETURN, 0, 0, 0),
    ]);
    for address in preferred {
        let Ok(to_end) = u8::try_from(part.len()) else { return Vec::new() };
        let last_bytes = match address {
            IpAddr::V4(address) => address.to_bits() & 0xffff,
            IpAddr::V6(address) => address.segments()[7].into(),
        };
        part.push_front(SockFilter::new(JUMP_IF_EQUAL, to_end, 0, last_bytes));
    }
    part.push_front(SockFilter::new(LOAD_HALF, 0, 0, offset));
    part.into()
}
