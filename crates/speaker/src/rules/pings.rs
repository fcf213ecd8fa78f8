//! The sockets for the pings of pod failover.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::IpAddr;

use ironlb_host::ping::PingSocket;
use ironlb_model::IpFamily;

pub(super) struct Pinger {
    id: u16,
    /// Open while nodes get pings.
    sockets: BTreeMap<IpFamily, PingSocket>,
}

impl Pinger {
    pub(super) fn new(speaker_id: u64) -> Self {
        let [.., high, low] = speaker_id.to_be_bytes();
        Self { id: u16::from_be_bytes([high, low]), sockets: BTreeMap::new() }
    }

    pub(super) fn send(&mut self, to: IpAddr) -> io::Result<()> {
        let family = IpFamily::of(to);
        let socket = match self.sockets.entry(family) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(missing) => missing.insert(PingSocket::open(family, self.id)?),
        };
        socket.send(to)
    }

    pub(super) fn replies(&self) -> impl Iterator<Item = IpAddr> {
        self.sockets.values().flat_map(PingSocket::replies)
    }

    pub(super) fn close(&mut self) {
        self.sockets.clear();
    }
}
