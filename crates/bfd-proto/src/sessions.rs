//! All BFD sessions of a node. Finds the session of a datagram and the session with the next deadline.

mod ports;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

use ironlb_model::Timestamp;

use self::ports::SourcePorts;
use crate::packet::Packet;
use crate::random::Random;
use crate::{Config, Discriminator, DropReason, Input, Output, Session};

/// The addresses of a session. Two sessions cannot have the same path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path {
    /// The peer's address.
    pub remote: IpAddr,
    /// The local address. `None`: any address of this node.
    pub local: Option<IpAddr>,
    /// The index of the interface. `None`: any interface. A link-local peer needs an interface.
    pub interface: Option<u32>,
}

/// A datagram that arrived on one of the two BFD ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Datagram<'a> {
    /// The destination port: [`crate::SINGLE_HOP_PORT`] or [`crate::MULTI_HOP_PORT`].
    pub port: u16,
    /// The source address.
    pub source: IpAddr,
    /// The destination address, if known.
    pub destination: Option<IpAddr>,
    /// The index of the interface on which the datagram arrived, if known.
    pub interface: Option<u32>,
    /// The TTL or hop limit.
    pub ttl: u8,
    /// The UDP payload.
    pub payload: &'a [u8],
}

/// Output of [`Sessions`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notice {
    /// An output of one session.
    Of(Discriminator, Output),
    /// A datagram belonged to no session.
    Dropped(DropReason),
}

/// Why a session cannot be added.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddError {
    /// Another session uses the same path.
    #[error("a session to {} already exists", .0.remote)]
    Exists(Path),
}

#[derive(Debug)]
struct Entry {
    session: Session,
    path: Path,
    source_port: u16,
    /// The key of this session in `Sessions::due`.
    due: Option<Timestamp>,
}

/// The BFD sessions of a node, as one state machine.
///
/// Deadlines are in an ordered set, so the cost of a call grows only with the logarithm of the number of sessions. The
/// crate documentation says how to drive the machine.
#[derive(Debug)]
pub struct Sessions {
    entries: BTreeMap<Discriminator, Entry>,
    /// Sessions by port and peer. Several sessions with one peer differ in local address or interface.
    by_peer: BTreeMap<(u16, IpAddr), Vec<Discriminator>>,
    due: BTreeSet<(Timestamp, Discriminator)>,
    ports: SourcePorts,
    random: Random,
    notices: VecDeque<Notice>,
}

impl Sessions {
    /// Creates an empty set. `seed` is for discriminators, source ports and jitter. Use a new random value at each
    /// start.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            entries: BTreeMap::new(),
            by_peer: BTreeMap::new(),
            due: BTreeSet::new(),
            ports: SourcePorts::default(),
            random: Random::new(seed),
            notices: VecDeque::new(),
        }
    }

    /// Adds a session and returns its discriminator.
    ///
    /// # Errors
    /// Another session uses the same path. The caller decides which of the two peers is the right one.
    pub fn add(&mut self, now: Timestamp, path: Path, config: Config) -> Result<Discriminator, AddError> {
        let of_peer = self.by_peer.entry((config.hops.port(), path.remote)).or_default();
        if of_peer.iter().filter_map(|id| self.entries.get(id)).any(|entry| entry.path == path) {
            return Err(AddError::Exists(path));
        }

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.1
        //# It MUST be unique across all BFD sessions on this
        //# system, and nonzero.  It SHOULD be set to a random (but still
        //# unique) value to improve security.
        let id = loop {
            let number = self.random.next_u32();
            if let Some(id) = Discriminator::new(number)
                && !self.entries.contains_key(&id)
            {
                break id;
            }
        };
        of_peer.push(id);

        let session = Session::new(now, id, config, self.random.next_u64());
        let source_port = self.ports.allocate(&mut self.random);
        self.entries.insert(id, Entry { session, path, source_port, due: None });
        self.poll_session(id);
        Ok(id)
    }

    /// Removes a session. The peer gets no message; use [`Input::Disable`] before to send one.
    pub fn remove(&mut self, id: Discriminator) {
        let Some(entry) = self.entries.remove(&id) else { return };

        let key = (entry.session.config().hops.port(), entry.path.remote);
        if let Some(of_peer) = self.by_peer.get_mut(&key) {
            of_peer.retain(|other| *other != id);
            if of_peer.is_empty() {
                self.by_peer.remove(&key);
            }
        }
        if let Some(at) = entry.due {
            self.due.remove(&(at, id));
        }
        self.ports.release(entry.source_port);
        self.notices.retain(|notice| !matches!(notice, Notice::Of(of, _) if *of == id));
    }

    /// Passes an input to one session, if the session exists. [`Input::Configure`] cannot change between single hop and
    /// multihop, because the port differs. This needs a new session.
    pub fn handle_input(&mut self, now: Timestamp, id: Discriminator, input: Input<'_>) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let input = match input {
            Input::Configure(config) if config.hops.port() != entry.session.config().hops.port() => {
                Input::Configure(Config { hops: entry.session.config().hops, ..config })
            }
            input => input,
        };
        entry.session.handle_input(now, input);
        self.poll_session(id);
    }

    /// Finds the session of a datagram and passes the datagram to the session.
    pub fn handle_datagram(&mut self, now: Timestamp, datagram: &Datagram<'_>) {
        match self.select_session(datagram) {
            Ok(id) => self.handle_input(now, id, Input::Datagram { payload: datagram.payload, ttl: datagram.ttl }),
            Err(reason) => self.notices.push_back(Notice::Dropped(reason)),
        }
    }

    /// Calls [`Session::handle_timeout`] of each session with a reached deadline. An early call does no harm.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        let due: Vec<Discriminator> = self.due.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id).collect();
        for id in due {
            if let Some(entry) = self.entries.get_mut(&id) {
                entry.session.handle_timeout(now);
            }
            self.poll_session(id);
        }
    }

    /// Returns the next output. Call it until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    /// The time of the next necessary call of [`Sessions::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, _)| *at)
    }

    /// The session with this discriminator.
    #[must_use]
    pub fn get(&self, id: Discriminator) -> Option<&Session> {
        self.entries.get(&id).map(|entry| &entry.session)
    }

    /// All sessions, ordered by discriminator.
    pub fn iter(&self) -> impl Iterator<Item = (&Path, &Session)> {
        self.entries.values().map(|entry| (&entry.path, &entry.session))
    }

    /// The path of a session.
    #[must_use]
    pub fn path(&self, id: Discriminator) -> Option<&Path> {
        self.entries.get(&id).map(|entry| &entry.path)
    }

    //= https://www.rfc-editor.org/rfc/rfc5881#section-4
    //# The same UDP source port number MUST be used for all BFD Control
    //# packets associated with a particular session.
    /// The source port of a session's packets. No other session has the same port while free ports exist.
    #[must_use]
    pub fn source_port(&self, id: Discriminator) -> Option<u16> {
        self.entries.get(&id).map(|entry| entry.source_port)
    }

    /// Chooses another source port for a session and returns it, because another process uses the old one. Call it only
    /// before the session's first packet. Otherwise the peer sees two ports.
    pub fn change_source_port(&mut self, id: Discriminator) -> Option<u16> {
        let entry = self.entries.get_mut(&id)?;
        // The old port stays marked as used, because another process has it.
        entry.source_port = self.ports.allocate(&mut self.random);
        Some(entry.source_port)
    }

    fn select_session(&self, datagram: &Datagram<'_>) -> Result<Discriminator, DropReason> {
        let packet = Packet::decode(datagram.payload)?;
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the Your Discriminator field is nonzero, it MUST be used to
        //# select the session with which this BFD packet is associated.  If
        //# no session is found, the packet MUST be discarded.
        if let Some(id) = packet.your_discriminator {
            let entry = self.entries.get(&id).ok_or(DropReason::UnknownDiscriminator)?;
            // On the wrong port, the packet would pass the TTL check of the other kind of session.
            let is_its_port = entry.session.config().hops.port() == datagram.port;
            return if is_its_port { Ok(id) } else { Err(DropReason::WrongPort) };
        }

        Session::check_state(&packet)?;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the Your Discriminator field is zero, the session MUST be
        //# selected based on some combination of other fields, possibly
        //# including source addressing information, the My Discriminator
        //# field, and the interface over which the packet was received.
        let of_peer = self.by_peer.get(&(datagram.port, datagram.source)).ok_or(DropReason::NoSession)?;
        // The most specific path wins: a session with this interface comes before a session with any interface.
        of_peer
            .iter()
            .filter_map(|id| Some((*id, self.path(*id)?)))
            .filter(|(_, path)| path.matches(datagram))
            .max_by_key(|(_, path)| path.specificity())
            .map(|(id, _)| id)
            .ok_or(DropReason::NoSession)
    }

    /// Queues the outputs of a session and records its next deadline.
    fn poll_session(&mut self, id: Discriminator) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        while let Some(output) = entry.session.poll_output() {
            self.notices.push_back(Notice::Of(id, output));
        }

        let due = entry.session.poll_timeout();
        if due != entry.due {
            if let Some(at) = entry.due {
                self.due.remove(&(at, id));
            }
            if let Some(at) = due {
                self.due.insert((at, id));
            }
            entry.due = due;
        }
    }
}

impl Path {
    fn matches(&self, datagram: &Datagram<'_>) -> bool {
        let is_local = self.local.is_none_or(|local| datagram.destination.is_none_or(|to| to == local));
        let is_interface = self.interface.is_none_or(|ours| datagram.interface.is_none_or(|by| by == ours));
        is_local && is_interface
    }

    fn specificity(&self) -> (bool, bool) {
        (self.interface.is_some(), self.local.is_some())
    }
}

#[cfg(test)]
mod tests;
