//! A peer for tests, with a virtual clock and functions that act as the router.

use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Asn, NextHop, Prefix, RouteAttributes, RouteKey, Routes, Timestamp};

use crate::codec::{Capability, MessageKind, Notification, Open, keepalive, split};
use crate::{Config, ConnectionId, DownReason, Input, Output, OwnAddresses, Peer, RouterId, State};

pub(crate) fn asn(number: u32) -> Asn {
    Asn::new(number).expect("not zero")
}

pub(crate) fn id(last: u8) -> RouterId {
    RouterId::new([192, 0, 2, last].into()).expect("not zero")
}

/// We are AS 64512 with identifier 192.0.2.10, the router is AS 64513.
pub(crate) fn config() -> Config {
    let own = OwnAddresses {
        ipv4: Some([192, 0, 2, 10].into()),
        ipv6: Some([0x2001, 0xdb8, 0, 0, 0, 0, 0, 10].into()),
        link_local: None,
    };
    Config { own, ..Config::new(asn(64_512), asn(64_513), id(10)) }
}

/// The router's OPEN. `last` is the last byte of its BGP Identifier.
pub(crate) fn their_open(last: u8) -> Open {
    Config::new(asn(64_513), asn(64_512), id(last)).open(false)
}

/// The code of the capability for messages above 4,096 bytes (RFC 8654).
pub(crate) const EXTENDED_MESSAGE: u8 = 6;

pub(crate) fn open_with_extended_messages() -> Open {
    let mut open = their_open(1);
    open.capabilities.push(Capability::Unknown { code: EXTENDED_MESSAGE, value: Vec::new() });
    open
}

pub(crate) fn routes(count: u8) -> Arc<Routes> {
    let attributes = Arc::new(RouteAttributes::new(NextHop::Own));
    let keys = (0..count).map(|n| RouteKey::own(Prefix::new([198, 51, 100, n].into(), 32).expect("a prefix")));
    Arc::new(keys.map(|key| (key, Arc::clone(&attributes))).collect())
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Wrote {
    Open(Open),
    Keepalive,
    Notification(Notification),
}

pub(crate) struct TestPeer {
    pub(crate) peer: Peer,
    pub(crate) now: Timestamp,
    pub(crate) outputs: Vec<Output>,
}

impl TestPeer {
    pub(crate) fn new(config: Config) -> Self {
        let mut test =
            Self { peer: Peer::new(config, 1, false), now: Timestamp::from_millis(1000), outputs: Vec::new() };
        test.put(Input::Desired(routes(3)));
        test
    }

    pub(crate) fn started(config: Config) -> Self {
        let mut test = Self::new(config);
        test.put(Input::Start);
        test
    }

    pub(crate) fn open_sent(config: Config) -> (Self, ConnectionId) {
        let mut test = Self::started(config);
        let connection = test.last_connect().expect("connects");
        test.put(Input::Connected(connection));
        assert_eq!(test.peer.state(), State::OpenSent);
        (test, connection)
    }

    pub(crate) fn open_confirm(config: Config, open: &Open) -> (Self, ConnectionId) {
        let (mut test, connection) = Self::open_sent(config);
        test.receive(connection, open.encode());
        assert_eq!(test.peer.state(), State::OpenConfirm, "{:?}", test.outputs);
        (test, connection)
    }

    pub(crate) fn established(config: Config, open: &Open) -> (Self, ConnectionId) {
        let (mut test, connection) = Self::open_confirm(config, open);
        test.receive(connection, keepalive());
        assert_eq!(test.peer.state(), State::Established);
        (test, connection)
    }

    pub(crate) fn put(&mut self, input: Input) {
        self.peer.handle_input(self.now, input);
        self.drain();
    }

    pub(crate) fn receive(&mut self, connection: ConnectionId, bytes: Vec<u8>) {
        self.put(Input::Received(connection, bytes));
    }

    pub(crate) fn accept(&mut self) -> ConnectionId {
        let connection = self.peer.next_connection();
        self.put(Input::Accepted(connection));
        connection
    }

    /// Advances the clock and handles all timers that expire.
    pub(crate) fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.peer.poll_timeout().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.peer.handle_timeout(self.now);
            self.drain();
        }
        self.now = end;
    }

    fn drain(&mut self) {
        while let Some(output) = self.peer.poll_output() {
            self.outputs.push(output);
        }
    }

    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// The connection of the last [`Output::Connect`].
    pub(crate) fn last_connect(&self) -> Option<ConnectionId> {
        self.outputs.iter().rev().find_map(|output| match output {
            Output::Connect(connection) => Some(*connection),
            _ => None,
        })
    }

    pub(crate) fn wrote(&self, connection: ConnectionId) -> Vec<Wrote> {
        let writes = self.outputs.iter().filter_map(|output| match output {
            Output::Write(to, bytes) if *to == connection => Some(bytes),
            _ => None,
        });
        writes.map(|bytes| message(bytes)).collect()
    }

    pub(crate) fn is_closed(&self, connection: ConnectionId) -> bool {
        self.outputs.contains(&Output::Close(connection))
    }

    pub(crate) fn notification(&self) -> Option<Notification> {
        self.outputs.iter().rev().find_map(|output| match output {
            Output::Write(_, bytes) => match message(bytes) {
                Wrote::Notification(notification) => Some(notification),
                Wrote::Open(_) | Wrote::Keepalive => None,
            },
            _ => None,
        })
    }

    /// Code and subcode of the last NOTIFICATION that ironlb sent.
    pub(crate) fn notification_codes(&self) -> Option<(u8, u8)> {
        self.notification().map(|notification| (notification.code, notification.subcode))
    }

    pub(crate) fn down(&self) -> Option<DownReason> {
        self.peer.last_down().map(|down| down.reason.clone())
    }

    pub(crate) fn updates(&mut self) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        while let Some((_, bytes)) = self.peer.poll_update(self.now) {
            all.push(bytes);
        }
        self.drain();
        all
    }
}

fn message(bytes: &[u8]) -> Wrote {
    let frame = split(bytes).expect("a valid header").expect("a complete message");
    assert_eq!(frame.len, bytes.len(), "one message in one write");
    match frame.kind {
        MessageKind::Open => Wrote::Open(Open::decode(frame.body).expect("an OPEN")),
        MessageKind::Keepalive => Wrote::Keepalive,
        MessageKind::Notification => Wrote::Notification(Notification::decode(frame.body).expect("a NOTIFICATION")),
        MessageKind::Update | MessageKind::RouteRefresh => panic!("only poll_update returns routes"),
    }
}

/// An UPDATE of an external router with `count` prefixes.
pub(crate) fn update_message(count: u8) -> Vec<u8> {
    let attributes = [0x40, 1, 1, 0, 0x40, 2, 6, 2, 1, 0, 0, 0xfc, 1, 0x40, 3, 4, 192, 0, 2, 1];
    let mut body = vec![0, 0, 0, u8::try_from(attributes.len()).expect("short")];
    body.extend(attributes);
    body.extend((0..count).flat_map(|n| [32, 203, 0, 113, n]));
    message_bytes(2, &body)
}

/// A message of this type with its header.
pub(crate) fn message_bytes(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0xff; 16];
    bytes.extend(u16::try_from(19 + body.len()).expect("short").to_be_bytes());
    bytes.push(kind);
    bytes.extend(body);
    bytes
}

pub(crate) fn without(mut open: Open, drop: impl Fn(&Capability) -> bool) -> Open {
    open.capabilities.retain(|capability| !drop(capability));
    open
}
