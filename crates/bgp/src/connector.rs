use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use ironlb_model::{Neighbor, SessionError};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpSocket, TcpStream};

use crate::Session;
use crate::connection_path::{ConnectionPath, scope_of};
use crate::neighbor::{self, NeighborError};
use crate::transport::Transport;

/// Longest time for one attempt. The kernel repeats the SYN after 1, 3 and 7 seconds. A peer that is silent for 10
/// seconds is down.
const LONGEST_ATTEMPT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error(transparent)]
    Neighbor(#[from] NeighborError),
    #[error("no router found on {0}")]
    NoRouter(String),
    #[error("cannot connect from {0}: {1}; check that this node has the BgpPeer's source address")]
    Source(IpAddr, io::Error),
    #[error("cannot enable TCP MD5: {0}")]
    Signature(io::Error),
    #[error("{peer} {}", describe(.error))]
    Connect { peer: SocketAddr, error: io::Error },
    #[error("{peer} has not answered for {} ms{}", .wait.as_millis(), password_hint(*.is_signed))]
    Silent { peer: SocketAddr, wait: Duration, is_signed: bool },
}

impl ConnectError {
    pub(crate) fn kind(&self) -> SessionError {
        match self {
            Self::Silent { .. } => SessionError::Timeout,
            Self::Connect { error, .. } => match error.kind() {
                ErrorKind::ConnectionRefused => SessionError::ConnectionRefused,
                ErrorKind::ConnectionReset => SessionError::ConnectionClosed,
                ErrorKind::NetworkUnreachable | ErrorKind::HostUnreachable => SessionError::Unreachable,
                ErrorKind::TimedOut => SessionError::Timeout,
                _ => SessionError::Other,
            },
            _ => SessionError::Other,
        }
    }

    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(self, Self::Connect { error, .. } if error.kind() == ErrorKind::HostUnreachable)
    }

    pub(crate) fn is_silence(&self) -> bool {
        matches!(self, Self::Silent { .. })
    }
}

fn password_hint(is_signed: bool) -> &'static str {
    if is_signed { "; this also happens if the passwords differ" } else { "" }
}

fn describe(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => {
            "refused the connection: BGP is not running there, or it does not accept this node".to_owned()
        }
        ErrorKind::NetworkUnreachable => "cannot be reached: there is no route to it".to_owned(),
        ErrorKind::HostUnreachable => {
            "cannot be reached: it does not answer on its link, or a router reports it as unreachable".to_owned()
        }
        ErrorKind::ConnectionReset => "reset the connection".to_owned(),
        ErrorKind::TimedOut => "does not answer".to_owned(),
        _ => format!("cannot be contacted: {error}"),
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Connector {
    neighbor: Neighbor,
    port: u16,
    source: Option<IpAddr>,
    transport: Transport,
    wait: Duration,
}

impl Connector {
    pub(crate) fn of(session: &Session) -> Self {
        // Jitter shortens ConnectRetryTime to 75 % at least. With 70 %, an attempt ends before the next one starts.
        let wait = (session.config.timing.connect_retry * 7 / 10).min(LONGEST_ATTEMPT);
        Self {
            neighbor: session.neighbor.clone(),
            port: session.port,
            source: session.source,
            transport: Transport::of(session),
            wait,
        }
    }

    /// `None` for an unnumbered peer before its address is known.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        match &self.neighbor {
            Neighbor::Address(address) => Some(SocketAddr::new(*address, self.port)),
            Neighbor::LinkLocal { address, .. } => Some(SocketAddr::new((*address).into(), self.port)),
            Neighbor::Interface(_) | Neighbor::DefaultGateway { .. } => None,
        }
    }

    /// The address from which an attempt would connect now. `None` without a route, and for a link-local peer.
    pub(crate) fn source(&self) -> Option<IpAddr> {
        if self.source.is_some() {
            return self.source;
        }
        // A TCP socket forgets its address when the attempt fails. With UDP, the kernel chooses it and sends nothing.
        let peer = self.address()?;
        let socket = Socket::new(Domain::for_address(peer), Type::DGRAM, None).ok()?;
        socket.connect(&peer.into()).ok()?;
        Some(socket.local_addr().ok()?.as_socket()?.ip())
    }

    /// Cancel-safe: an unfinished connection is closed.
    pub(crate) async fn connect(self) -> Result<(TcpStream, ConnectionPath), ConnectError> {
        let until = tokio::time::Instant::now() + self.wait;
        let peer = match tokio::time::timeout_at(until, neighbor::address_of(&self.neighbor, self.port)).await {
            Ok(found) => found?,
            Err(_) => return Err(ConnectError::NoRouter(self.neighbor.to_string())),
        };

        let stream = match tokio::time::timeout_at(until, self.connect_to(peer)).await {
            Ok(connected) => connected?,
            Err(_) => {
                let is_signed = self.transport.password().is_some();
                return Err(ConnectError::Silent { peer, wait: self.wait, is_signed });
            }
        };

        let failed = |error| ConnectError::Connect { peer, error };
        let local = stream.local_addr().map_err(failed)?;
        let remote = stream.peer_addr().map_err(failed)?;

        // If the kernel query takes too long, keep the connection. The interface is found later.
        let path = tokio::time::timeout_at(until, ConnectionPath::find(local, remote)).await;
        Ok((stream, path.unwrap_or_else(|_| ConnectionPath::unknown(local, remote))))
    }

    async fn connect_to(&self, peer: SocketAddr) -> Result<TcpStream, ConnectError> {
        let failed = |error| ConnectError::Connect { peer, error };
        let domain = Domain::for_address(peer);
        let socket = Socket::new(domain, Type::STREAM.nonblocking(), Some(Protocol::TCP)).map_err(failed)?;
        self.transport.apply(&socket, peer.ip()).map_err(|error| match self.transport.password() {
            Some(_) => ConnectError::Signature(error),
            None => failed(error),
        })?;

        if let Some(source) = self.source {
            // A link-local source address needs the interface of the peer.
            let from = match (source, scope_of(peer)) {
                (IpAddr::V6(v6), Some(scope)) if v6.is_unicast_link_local() => {
                    SocketAddrV6::new(v6, 0, 0, scope).into()
                }
                (source, _) => SocketAddr::new(source, 0),
            };
            socket.bind(&from.into()).map_err(|error| ConnectError::Source(source, error))?;
        }

        TcpSocket::from_std_stream(socket.into()).connect(peer).await.map_err(failed)
    }
}

pub(crate) async fn prepare_accepted(
    stream: TcpStream,
    transport: &Transport,
) -> io::Result<(TcpStream, ConnectionPath)> {
    let local = stream.local_addr()?;
    let remote = stream.peer_addr()?;
    transport.apply(&SockRef::from(&stream), remote.ip())?;
    Ok((stream, ConnectionPath::find(local, remote).await))
}
