//! Encodes path attributes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ironlb_model::{Asn, IpFamily, RouteKey};

use super::iana::{afi_safi, attribute as kind, segment};

/// Optional (0x80), transitive (0x40), partial (0x20), extended length (0x10): RFC 4271 §4.3.
pub(super) mod flag {
    pub(crate) const OPTIONAL: u8 = 0x80;
    pub(crate) const TRANSITIVE: u8 = 0x40;
    pub(crate) const EXTENDED: u8 = 0x10;
}

/// A next hop as it is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WireNextHop {
    /// In NEXT_HOP.
    V4(Ipv4Addr),
    /// In MP_REACH_NLRI, alone or with a link-local address.
    V6(Ipv6Addr, Option<Ipv6Addr>),
}

impl WireNextHop {
    pub(crate) fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => Self::V4(address),
            IpAddr::V6(address) => Self::V6(address, None),
        }
    }

    /// True if the prefixes are in the NLRI field of the UPDATE, not in MP_REACH_NLRI.
    pub(crate) fn is_classic(self, family: IpFamily) -> bool {
        matches!((self, family), (Self::V4(_), IpFamily::V4))
    }
}

/// All attributes of a route, encoded for one session.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EncodedAttributes {
    pub(crate) next_hop: WireNextHop,
    /// Sorted by attribute type. Contains NEXT_HOP only if [`WireNextHop::is_classic`].
    pub(crate) attributes: Vec<u8>,
}

#[derive(Debug, Default)]
pub(crate) struct AttributeWriter(Vec<u8>);

impl AttributeWriter {
    pub(crate) fn finish(self) -> Vec<u8> {
        self.0
    }

    fn put(&mut self, flags: u8, number: u8, value: &[u8]) {
        match u8::try_from(value.len()) {
            Ok(length) => self.0.extend([flags, number, length]),
            Err(_) => {
                let length = u16::try_from(value.len()).unwrap_or(u16::MAX);
                self.0.extend([flags | flag::EXTENDED, number]);
                self.0.extend(length.to_be_bytes());
            }
        }
        self.0.extend(value);
    }

    /// The origin is IGP, because all routes come from our autonomous system (RFC 4271 §5.1.1).
    pub(crate) fn put_origin(&mut self) {
        //= https://www.rfc-editor.org/rfc/rfc4271#section-4.3
        //# For well-known attributes, the Transitive bit MUST be set to 1.
        self.put(flag::TRANSITIVE, kind::ORIGIN, &[0]);
    }

    pub(crate) fn put_as_path(&mut self, path: &[Asn], four_octets: bool) {
        let value = if four_octets {
            encode_segments(path, |asn| asn.get().to_be_bytes())
        } else {
            //= https://www.rfc-editor.org/rfc/rfc6793#section-4.2.2
            //# When communicating with an OLD BGP speaker, a NEW BGP speaker MUST send
            //# the AS path information in the AS_PATH attribute encoded with two-octet
            //# AS numbers.
            encode_segments(path, |asn| two_octets(asn).to_be_bytes())
        };
        self.put(flag::TRANSITIVE, kind::AS_PATH, &value);
    }

    pub(crate) fn put_next_hop(&mut self, address: Ipv4Addr) {
        self.put(flag::TRANSITIVE, kind::NEXT_HOP, &address.octets());
    }

    pub(crate) fn put_med(&mut self, med: u32) {
        self.put(flag::OPTIONAL, kind::MULTI_EXIT_DISC, &med.to_be_bytes());
    }

    pub(crate) fn put_local_pref(&mut self, preference: u32) {
        self.put(flag::TRANSITIVE, kind::LOCAL_PREF, &preference.to_be_bytes());
    }

    pub(crate) fn put_communities(&mut self, communities: impl Iterator<Item = u32>) {
        let value: Vec<u8> = communities.flat_map(u32::to_be_bytes).collect();
        self.put_unless_empty(kind::COMMUNITIES, &value);
    }

    pub(crate) fn put_extended_communities(&mut self, communities: impl Iterator<Item = [u8; 8]>) {
        let value: Vec<u8> = communities.flatten().collect();
        self.put_unless_empty(kind::EXTENDED_COMMUNITIES, &value);
    }

    pub(crate) fn put_large_communities(&mut self, communities: impl Iterator<Item = [u32; 3]>) {
        let value: Vec<u8> = communities.flatten().flat_map(u32::to_be_bytes).collect();
        self.put_unless_empty(kind::LARGE_COMMUNITY, &value);
    }

    /// The AS path with four octets for each number. It is for speakers behind a peer that only supports two octets.
    pub(crate) fn put_as4_path(&mut self, path: &[Asn]) {
        let value = encode_segments(path, |asn| asn.get().to_be_bytes());
        self.put_unless_empty(kind::AS4_PATH, &value);
    }

    fn put_unless_empty(&mut self, number: u8, value: &[u8]) {
        if !value.is_empty() {
            self.put(flag::OPTIONAL | flag::TRANSITIVE, number, value);
        }
    }
}

/// An AS number in a field of two octets: AS_TRANS if it does not fit (RFC 6793 §9).
pub(crate) fn two_octets(asn: Asn) -> u16 {
    u16::try_from(asn.get()).unwrap_or(23456)
}

/// An AS_SEQUENCE has at most 255 numbers, so a longer path has several.
fn encode_segments<const N: usize>(path: &[Asn], encode: impl Fn(Asn) -> [u8; N]) -> Vec<u8> {
    let mut value = Vec::new();
    for chunk in path.chunks(255) {
        value.extend([segment::AS_SEQUENCE, u8::try_from(chunk.len()).unwrap_or(u8::MAX)]);
        value.extend(chunk.iter().flat_map(|asn| encode(*asn)));
    }
    value
}

/// The length of MP_REACH_NLRI without prefixes, with its header of four bytes.
pub(super) fn reach_overhead(next_hop: WireNextHop) -> usize {
    // Header, AFI, SAFI, length of the next hop, and a reserved byte (RFC 4760 §3).
    4 + 2 + 1 + 1 + 1 + next_hop_octets(next_hop).len()
}

/// The same for MP_UNREACH_NLRI.
pub(super) const UNREACH_OVERHEAD: usize = 4 + 2 + 1;

pub(super) fn mp_reach(family: IpFamily, next_hop: WireNextHop, nlri: &[u8]) -> Vec<u8> {
    let (afi, safi) = afi_safi(family);
    let octets = next_hop_octets(next_hop);
    let mut value = afi.to_be_bytes().to_vec();
    value.extend([safi, u8::try_from(octets.len()).unwrap_or(0)]);
    value.extend(octets);
    // Reserved.
    value.push(0);
    value.extend(nlri);
    long_attribute(kind::MP_REACH_NLRI, &value)
}

pub(super) fn mp_unreach(family: IpFamily, nlri: &[u8]) -> Vec<u8> {
    let (afi, safi) = afi_safi(family);
    let mut value = afi.to_be_bytes().to_vec();
    value.push(safi);
    value.extend(nlri);
    long_attribute(kind::MP_UNREACH_NLRI, &value)
}

fn long_attribute(number: u8, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(value.len()).unwrap_or(u16::MAX);
    let mut bytes = vec![flag::OPTIONAL | flag::EXTENDED, number];
    bytes.extend(length.to_be_bytes());
    bytes.extend(value);
    bytes
}

fn next_hop_octets(next_hop: WireNextHop) -> Vec<u8> {
    match next_hop {
        WireNextHop::V4(address) => address.octets().to_vec(),
        WireNextHop::V6(address, None) => address.octets().to_vec(),
        WireNextHop::V6(global, Some(link_local)) => [global.octets(), link_local.octets()].concat(),
    }
}

pub(super) fn put_nlri(bytes: &mut Vec<u8>, key: RouteKey, add_path: bool) {
    if add_path {
        bytes.extend(key.path_id.to_be_bytes());
    }
    let length = key.prefix.prefix_len();
    bytes.push(length);
    let octets = usize::from(length.div_ceil(8));
    match key.prefix.network() {
        IpAddr::V4(network) => bytes.extend(network.octets().iter().take(octets)),
        IpAddr::V6(network) => bytes.extend(network.octets().iter().take(octets)),
    }
}

pub(super) fn nlri_len(key: RouteKey, add_path: bool) -> usize {
    let path_id_len = if add_path { 4 } else { 0 };
    path_id_len + 1 + usize::from(key.prefix.prefix_len().div_ceil(8))
}
