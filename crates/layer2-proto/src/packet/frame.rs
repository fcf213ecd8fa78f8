//! The Ethernet frame around an ARP or NDP packet.

use ironlb_model::MacAddr;
use pnet_packet::ethernet::{EtherType, MutableEthernetPacket};

/// Bytes of an Ethernet header. The kernel has removed a VLAN tag.
const HEADER_LEN: usize = 14;
/// Bytes of the longest frame that ironlb sends, a Neighbor Advertisement.
const LONGEST: usize = 86;

/// The addresses in an Ethernet header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// The receiver of the frame.
    pub destination: MacAddr,
    /// The sender of the frame.
    pub source: MacAddr,
}

/// A complete frame: Ethernet header and packet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Frame {
    bytes: [u8; LONGEST],
    length: usize,
}

impl Frame {
    pub(super) fn new(header: Header, ether_type: EtherType, payload: &[u8]) -> Self {
        let mut bytes = [0; LONGEST];
        if let Some(mut ethernet) = MutableEthernetPacket::new(&mut bytes) {
            ethernet.set_destination(header.destination.0.into());
            ethernet.set_source(header.source.0.into());
            ethernet.set_ethertype(ether_type);
        }
        for (byte, value) in bytes.iter_mut().skip(HEADER_LEN).zip(payload) {
            *byte = *value;
        }
        Self { bytes, length: HEADER_LEN.saturating_add(payload.len()) }
    }

    /// The bytes to send.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..self.length).unwrap_or(&self.bytes)
    }
}
