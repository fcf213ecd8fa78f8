//! The capabilities in an OPEN (RFC 5492).

use std::collections::BTreeSet;

use ironlb_model::IpFamily;

use super::iana::{afi_safi, capability as code};
use super::reader::Reader;

/// The graceful restart capability (RFC 4724 §3, RFC 8538 §2).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GracefulRestart {
    /// The R bit: the speaker restarted, so the receiver must not wait for its End-of-RIB.
    pub restarted: bool,
    /// The N bit: routes also stay after a NOTIFICATION.
    pub notification: bool,
    /// The longest time until the session is up again, in seconds. The field has 12 bits.
    pub restart_time: u16,
    /// AFI, SAFI and the F bit of each address family. The F bit is true if packets were forwarded during the restart.
    pub families: Vec<(u16, u8, bool)>,
}

impl GracefulRestart {
    const RESTARTED: u16 = 0x8000;
    const NOTIFICATION: u16 = 0x4000;
    const RESTART_TIME: u16 = 0x0fff;
    const FORWARDING: u8 = 0x80;

    fn encode(&self) -> Vec<u8> {
        let mut head = self.restart_time & Self::RESTART_TIME;
        if self.restarted {
            head |= Self::RESTARTED;
        }
        if self.notification {
            head |= Self::NOTIFICATION;
        }

        let mut value = head.to_be_bytes().to_vec();
        for (afi, safi, forwarding) in &self.families {
            value.extend(afi.to_be_bytes());
            value.push(*safi);
            value.push(if *forwarding { Self::FORWARDING } else { 0 });
        }
        value
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let head = reader.read_u16()?;
        let mut families = Vec::new();
        while !reader.is_empty() {
            let afi = reader.read_u16()?;
            let [safi, flags] = reader.take()?;
            families.push((afi, safi, flags & Self::FORWARDING != 0));
        }

        Some(Self {
            restarted: head & Self::RESTARTED != 0,
            notification: head & Self::NOTIFICATION != 0,
            restart_time: head & Self::RESTART_TIME,
            families,
        })
    }
}

/// A capability of a speaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Capability {
    /// The speaker supports routes of this address family (RFC 4760 §8).
    Multiprotocol {
        /// The address family.
        afi: u16,
        /// The subsequent address family.
        safi: u8,
    },
    /// The speaker sends all routes again on request (RFC 2918).
    RouteRefresh,
    /// The speaker marks the beginning and the end of a route refresh (RFC 7313).
    EnhancedRouteRefresh,
    /// The AS number in four octets (RFC 6793). The negotiation refuses zero, not the decoder.
    FourOctetAs(u32),
    /// The speaker supports graceful restart (RFC 4724).
    GracefulRestart(GracefulRestart),
    /// AFI, SAFI and AFI of the next hop. The speaker accepts such routes (RFC 8950).
    ExtendedNextHop(Vec<(u16, u16, u16)>),
    /// AFI, SAFI and mode. The speaker receives several paths of one prefix (1), sends them (2), or does both (3) (RFC
    /// 7911).
    AddPath(Vec<(u16, u8, u8)>),
    /// Any other capability, and any known capability with an invalid value.
    Unknown {
        /// The capability code.
        code: u8,
        /// The undecoded value.
        value: Vec<u8>,
    },
}

impl Capability {
    pub(crate) fn to_wire(&self) -> (u8, Vec<u8>) {
        match self {
            Self::Multiprotocol { afi, safi } => {
                let [high, low] = afi.to_be_bytes();
                (code::MULTIPROTOCOL, vec![high, low, 0, *safi])
            }
            Self::RouteRefresh => (code::ROUTE_REFRESH, Vec::new()),
            Self::EnhancedRouteRefresh => (code::ENHANCED_ROUTE_REFRESH, Vec::new()),
            Self::FourOctetAs(number) => (code::FOUR_OCTET_AS, number.to_be_bytes().to_vec()),
            Self::GracefulRestart(restart) => (code::GRACEFUL_RESTART, restart.encode()),
            Self::ExtendedNextHop(entries) => {
                let value = entries.iter().flat_map(|(afi, safi, next_hop)| {
                    [afi.to_be_bytes(), safi.to_be_bytes(), next_hop.to_be_bytes()].concat()
                });
                (code::EXTENDED_NEXT_HOP, value.collect())
            }
            Self::AddPath(entries) => {
                let value = entries.iter().flat_map(|(afi, safi, mode)| {
                    let [high, low] = afi.to_be_bytes();
                    [high, low, *safi, *mode]
                });
                (code::ADD_PATH, value.collect())
            }
            Self::Unknown { code, value } => (*code, value.clone()),
        }
    }

    /// A capability with an invalid value counts as unknown and is ignored (RFC 5492 §5).
    pub(crate) fn from_wire(number: u8, value: &[u8]) -> Self {
        Self::parse(number, value).unwrap_or_else(|| Self::Unknown { code: number, value: value.to_vec() })
    }

    fn parse(number: u8, value: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(value);
        let capability = match number {
            code::MULTIPROTOCOL => {
                let afi = reader.read_u16()?;
                let [_reserved, safi] = reader.take()?;
                Self::Multiprotocol { afi, safi }
            }
            code::ROUTE_REFRESH => Self::RouteRefresh,
            code::ENHANCED_ROUTE_REFRESH => Self::EnhancedRouteRefresh,
            code::FOUR_OCTET_AS => Self::FourOctetAs(reader.read_u32()?),
            code::GRACEFUL_RESTART => Self::GracefulRestart(GracefulRestart::read(&mut reader)?),
            code::EXTENDED_NEXT_HOP => {
                let mut entries = Vec::new();
                while !reader.is_empty() {
                    entries.push((reader.read_u16()?, reader.read_u16()?, reader.read_u16()?));
                }
                Self::ExtendedNextHop(entries)
            }
            code::ADD_PATH => {
                let mut entries = Vec::new();
                while !reader.is_empty() {
                    entries.push((reader.read_u16()?, reader.read_u8()?, reader.read_u8()?));
                }
                Self::AddPath(entries)
            }
            _ => return None,
        };

        // Trailing bytes make the value invalid.
        reader.is_empty().then_some(capability)
    }
}

/// All known capabilities of an OPEN, summed up.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Abilities {
    /// AFI and SAFI from each capability 1. Empty if the OPEN has no capability 1.
    pub families: BTreeSet<(u16, u8)>,
    pub route_refresh: bool,
    pub enhanced_route_refresh: bool,
    pub four_octet_as: Option<u32>,
    pub graceful_restart: Option<GracefulRestart>,
    pub extended_next_hop: BTreeSet<(u16, u16, u16)>,
    pub add_path_receive: BTreeSet<(u16, u8)>,
}

impl Abilities {
    pub(crate) fn gather(capabilities: &[Capability]) -> Self {
        let mut all = Self::default();
        for capability in capabilities {
            match capability {
                Capability::Multiprotocol { afi, safi } => {
                    all.families.insert((*afi, *safi));
                }
                Capability::RouteRefresh => all.route_refresh = true,
                Capability::EnhancedRouteRefresh => all.enhanced_route_refresh = true,
                Capability::FourOctetAs(number) => all.four_octet_as = Some(*number),
                //= https://www.rfc-editor.org/rfc/rfc4724#section-3
                //# If more than one instance of the Graceful Restart Capability is
                //# carried in the capability advertisement, the receiver of the
                //# advertisement MUST ignore all but the last instance
                Capability::GracefulRestart(restart) => all.graceful_restart = Some(restart.clone()),
                Capability::ExtendedNextHop(entries) => all.extended_next_hop.extend(entries),
                Capability::AddPath(entries) => {
                    //= https://www.rfc-editor.org/rfc/rfc7911#section-4
                    //# If any other value is received, then the capability SHOULD be
                    //# treated as not understood and ignored
                    //
                    // Mode 1 is "receive", and mode 3 is "send and receive".
                    let receives = entries.iter().filter(|(_, _, mode)| matches!(mode, 1 | 3));
                    all.add_path_receive.extend(receives.map(|(afi, safi, _)| (*afi, *safi)));
                }
                //= https://www.rfc-editor.org/rfc/rfc5492#section-3
                //# the Unsupported Capability NOTIFICATION message MUST NOT be generated and
                //# the BGP session MUST NOT be terminated in response to reception of a
                //# capability that is not supported by the local speaker.
                Capability::Unknown { .. } => {}
            }
        }
        all
    }

    /// True if the speaker supports this address family.
    pub(crate) fn supports(&self, family: IpFamily) -> bool {
        // A speaker without capability 1 only implements RFC 4271, so it supports IPv4 unicast.
        self.families.contains(&afi_safi(family)) || (self.families.is_empty() && family == IpFamily::V4)
    }
}
