//! A BGP peer that the test controls message by message. It reads messages with the codec of `bgp-proto`.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use futures::FutureExt as _;
use ironlb_bgp_proto::Config;
use ironlb_bgp_proto::codec::{
    Capability, Inspected, MessageKind, Notification, Open, UpdateContext, inspect, keepalive, split,
};
use ironlb_model::{IpFamily, Prefix};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::fixtures::{PORT, TIMEOUT, asn, router_id};

#[derive(Debug)]
pub(crate) enum Message {
    Open(Open),
    Update(Inspected),
    Keepalive,
    Notification(Notification),
    Other,
}

pub(crate) struct PeerListener(TcpListener);

impl PeerListener {
    pub(crate) fn at(address: IpAddr) -> Self {
        // The smallest receive buffer, so that a peer that does not read blocks the sender soon.
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        socket.bind(SocketAddr::new(address, PORT)).unwrap();
        Self(socket.listen(8).unwrap())
    }

    pub(crate) async fn connection(&self) -> ManualPeer {
        let (stream, _) = tokio::time::timeout(TIMEOUT, self.0.accept()).await.unwrap().unwrap();
        ManualPeer { stream, received: Vec::new(), has_ended: false, open: None }
    }

    pub(crate) fn has_no_connection(&self) -> bool {
        self.0.accept().now_or_never().is_none()
    }

    pub(crate) async fn connection_before(&self, then: impl FnOnce()) -> ManualPeer {
        // Without routes, ironlb does not connect. No connection may have arrived yet.
        assert!(self.has_no_connection());
        then();
        self.connection().await
    }

    /// Accepts connections until a session is up. A connection may end without a message if ironlb was delayed and its
    /// attempt timed out. ironlb then connects again.
    pub(crate) async fn session(&self, own: (IpAddr, u32), peer_as: u32) -> ManualPeer {
        loop {
            let mut end = self.connection().await;
            if end.try_open(own, peer_as).await {
                return end;
            }
        }
    }
}

pub(crate) struct ManualPeer {
    stream: TcpStream,
    received: Vec<u8>,
    has_ended: bool,
    open: Option<Open>,
}

impl ManualPeer {
    /// Exchanges OPENs and waits for the other end's KEEPALIVE.
    pub(crate) async fn open(&mut self, own: (IpAddr, u32), peer_as: u32) {
        assert!(self.try_open(own, peer_as).await, "the connection ended without a message");
    }

    /// False if the connection ends without a message.
    async fn try_open(&mut self, own: (IpAddr, u32), peer_as: u32) -> bool {
        let messages = [Self::open_of(own, peer_as).as_slice(), &keepalive()].concat();
        // An ended connection is detected by the read below.
        let _ = self.stream.write_all(&messages).await;
        loop {
            match self.next().await {
                Some(Message::Keepalive) => return true,
                Some(Message::Open(open)) => self.open = Some(open),
                None if self.open.is_none() => return false,
                other => panic!("{other:?}"),
            }
        }
    }

    pub(crate) async fn send_open(&mut self, own: (IpAddr, u32), peer_as: u32) {
        self.send(&Self::open_of(own, peer_as)).await;
    }

    fn open_of(own: (IpAddr, u32), peer_as: u32) -> Vec<u8> {
        Config::new(asn(own.1), asn(peer_as), router_id(own.0)).open(false).encode()
    }

    pub(crate) fn opened_after_restart(&self) -> bool {
        let capabilities = &self.open.as_ref().unwrap().capabilities;
        let restart = capabilities.iter().find_map(|capability| match capability {
            Capability::GracefulRestart(restart) => Some(restart.restarted),
            _ => None,
        });
        restart.unwrap()
    }

    pub(crate) async fn connect(from: IpAddr, to: IpAddr) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::new(from, 0)).unwrap();
        let stream = socket.connect(SocketAddr::new(to, PORT)).await.unwrap();
        Self { stream, received: Vec::new(), has_ended: false, open: None }
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.stream.peer_addr().unwrap()
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    pub(crate) async fn next(&mut self) -> Option<Message> {
        loop {
            if let Some(frame) = split(&self.received).unwrap() {
                let message = match frame.kind {
                    MessageKind::Open => Message::Open(Open::decode(frame.body).unwrap()),
                    MessageKind::Update => {
                        let context = UpdateContext { internal: false, four_octet_as: true };
                        Message::Update(inspect(frame.body, context).unwrap())
                    }
                    MessageKind::Keepalive => Message::Keepalive,
                    MessageKind::Notification => Message::Notification(Notification::decode(frame.body).unwrap()),
                    MessageKind::RouteRefresh => Message::Other,
                };
                let len = frame.len;
                self.received.drain(..len);
                return Some(message);
            }
            if self.has_ended {
                return None;
            }
            let mut buffer = vec![0; 65536];
            let read = self.stream.read(&mut buffer);
            let count = match tokio::time::timeout(TIMEOUT, read).await.expect("nothing came") {
                Err(error) if error.kind() == ErrorKind::ConnectionReset => 0,
                read => read.unwrap(),
            };
            self.has_ended = count == 0;
            self.received.extend(&buffer[..count]);
        }
    }

    /// Reads UPDATEs until the known IPv4 prefixes are equal to `wanted`.
    pub(crate) async fn read_until(&mut self, known: &mut BTreeSet<Prefix>, wanted: &BTreeSet<Prefix>) {
        while known != wanted {
            match self.next().await {
                Some(Message::Update(update)) => {
                    assert!(update.treated_as_withdraw.is_none(), "{update:?}");
                    known.retain(|prefix| !update.withdrawn.contains(prefix));
                    known.extend(update.announced);
                }
                Some(Message::Keepalive) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    pub(crate) async fn all(&mut self) -> BTreeSet<Prefix> {
        let (mut known, mut ended) = (BTreeSet::new(), BTreeSet::new());
        while ended.len() < IpFamily::ALL.len() {
            match self.next().await {
                Some(Message::Update(update)) => {
                    ended.extend(update.end_of_rib);
                    known.extend(update.announced);
                }
                Some(Message::Keepalive) => {}
                other => panic!("{other:?}"),
            }
        }
        known
    }

    pub(crate) async fn last_notification(&mut self) -> Option<Notification> {
        let mut last = None;
        while let Some(message) = self.next().await {
            if let Message::Notification(notification) = message {
                last = Some(notification);
            }
        }
        last
    }
}

impl ManualPeer {
    /// The same, and then closes this end, as a router does. The other end waits for this.
    pub(crate) async fn last_notification_and_close(&mut self) -> Option<Notification> {
        let last = self.last_notification().await;
        self.stream.shutdown().await.unwrap();
        last
    }
}

/// Occupies the BGP port of an address until the result is dropped.
pub(crate) fn occupy_port(address: IpAddr) -> std::net::TcpListener {
    std::net::TcpListener::bind((address, PORT)).unwrap()
}
