//! TCP connections that only the client knows.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};

use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;

use crate::netns::Netns;

/// Below the ephemeral ports, so no node has a conntrack entry from an earlier connection.
static NEXT_PORT: AtomicU16 = AtomicU16::new(20_000);

/// Sends segments of a connection that had no handshake, until a RST arrives. Fails if the kernel gives up, after many
/// minutes.
pub async fn send_until_reset(host: &Netns, target: SocketAddr) -> io::Result<()> {
    let socket = host.run(|| if target.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() })??;
    let any: IpAddr = if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    socket.bind((any, NEXT_PORT.fetch_add(1, Ordering::Relaxed)).into())?;
    // In repair mode, `connect` succeeds without a SYN.
    setsockopt(&socket, sockopt::TcpRepair, &1)?;
    let mut stream = socket.connect(target).await?;
    setsockopt(&stream, sockopt::TcpRepair, &0)?;
    let exchange = async {
        stream.write_u8(0).await?;
        stream.read_u8().await
    };
    match exchange.await {
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(()),
        other => Err(io::Error::other(format!("a connection to {target} without a handshake got {other:?}"))),
    }
}
