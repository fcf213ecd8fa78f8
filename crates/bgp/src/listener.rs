//! One listening socket with the TCP MD5 passwords of its peers. After a failure, ironlb opens it again.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_host::Backoff;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};

use crate::raw;
use crate::status::{Listening, SharedStatus};
use crate::transport::set_ttl_and_class;

pub(crate) type Keys = Arc<BTreeMap<IpAddr, Arc<str>>>;

/// Connections that the kernel queues before they are accepted. Chosen: more than a node has routers, and they rarely
/// connect at the same time.
const BACKLOG: i32 = 64;

/// Delay after an accept failed because the process or the kernel has no free file descriptor or memory.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The listening sockets: one for each address. "All addresses" means one for each family. So a failure of one affects
/// no other.
pub(crate) fn sockets_of(listener: &crate::Listener) -> Vec<SocketAddr> {
    let mut addresses = listener.addresses.clone();
    if addresses.is_empty() {
        addresses.push(Ipv4Addr::UNSPECIFIED.into());
        if kernel_has_ipv6() {
            addresses.push(Ipv6Addr::UNSPECIFIED.into());
        }
    }
    addresses.into_iter().map(|address| SocketAddr::new(address, listener.port)).collect()
}

/// True if the kernel has IPv6 sockets. It has none after a boot with `ipv6.disable=1`.
fn kernel_has_ipv6() -> bool {
    match Socket::new(Domain::IPV6, Type::STREAM, None) {
        Ok(_) => true,
        Err(error) => error.raw_os_error() != Some(libc::EAFNOSUPPORT),
    }
}

pub(crate) async fn listen(
    address: SocketAddr,
    mut keys: watch::Receiver<Keys>,
    accepted: mpsc::Sender<TcpStream>,
    shared: Arc<SharedStatus>,
) {
    // Short, so that ironlb gets a released port within seconds. A failed bind costs only microseconds.
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
    let mut logged = None;
    loop {
        let error = match open(address) {
            Ok(socket) => {
                backoff.succeeded();
                info!(%address, "listening for BGP");
                report(&shared, address, Listening::On(address.port()));
                accept_until_error(&socket, &mut keys, &accepted).await
            }
            Err(error) => error,
        };

        let wait = backoff.failed();
        let message = describe(&error, address);
        if logged.as_ref() != Some(&message) {
            warn!(
                %address,
                error = message,
                retry_in = ?wait,
                "cannot listen for BGP; trying again (outgoing connections still work)"
            );
        }
        report(&shared, address, Listening::Not(message.clone()));
        logged = Some(message);

        tokio::time::sleep(wait).await;
    }
}

fn describe(error: &io::Error, address: SocketAddr) -> String {
    match error.kind() {
        ErrorKind::AddrInUse => format!("another process on this node is listening on {address}"),
        ErrorKind::AddrNotAvailable => format!("this node does not have the address {}", address.ip()),
        ErrorKind::PermissionDenied => format!("no permission to listen on port {}", address.port()),
        _ if error.raw_os_error() == Some(libc::EAFNOSUPPORT) => {
            format!("this node has no IPv6: remove {} from spec.listenAddresses", address.ip())
        }
        _ => format!("cannot listen on {address}: {error}"),
    }
}

fn report(shared: &SharedStatus, address: SocketAddr, listening: Listening) {
    shared.update(|status| {
        let known = status.listener.addresses.insert(address.ip(), listening.clone());
        known != Some(listening)
    });
}

fn open(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), Some(Protocol::TCP))?;
    // Connections of an ended process do not block the port.
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    // The kernel answers a SYN with these values. TTL 255 satisfies a peer that uses GTSM, and harms no other peer.
    // Each session sets its own values after the accept.
    set_ttl_and_class(&socket, address.is_ipv6(), 255)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

async fn accept_until_error(
    listener: &TcpListener,
    keys: &mut watch::Receiver<Keys>,
    accepted: &mpsc::Sender<TcpStream>,
) -> io::Error {
    let is_v6 = listener.local_addr().is_ok_and(|address| address.is_ipv6());
    let mut installed = Keys::default();
    loop {
        let wanted = Arc::clone(&keys.borrow_and_update());
        installed = set_keys(listener, is_v6, &installed, &wanted);

        tokio::select! {
            Ok(()) = keys.changed() => {}
            connection = listener.accept() => match connection {
                // If the queue is full, the connection closes and the peer tries again.
                Ok((stream, _)) => drop(accepted.try_send(stream)),
                Err(error) if is_connection_error(&error) => {}
                Err(error) if is_out_of_resources(&error) => {
                    warn!(%error, "cannot accept a connection; trying again");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
                Err(error) => return error,
            },
        }
    }
}

fn is_out_of_resources(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE | libc::ENOMEM | libc::ENOBUFS))
}

/// True if the error concerns only this connection, not the listening socket (accept(2), "Error handling").
fn is_connection_error(error: &io::Error) -> bool {
    use ErrorKind::{
        ConnectionAborted, ConnectionReset, HostUnreachable, Interrupted, NetworkDown, NetworkUnreachable,
    };
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionReset | HostUnreachable | Interrupted | NetworkDown | NetworkUnreachable
    ) || matches!(error.raw_os_error(), Some(libc::EPROTO | libc::ENOPROTOOPT | libc::EHOSTDOWN | libc::EOPNOTSUPP))
}

/// Sets the passwords of the socket and returns the passwords that are set now. If the kernel refuses one, ironlb tries
/// again at the next change. The session then refuses connections without the password, because it sets the password
/// itself.
fn set_keys(listener: &TcpListener, is_v6: bool, before: &Keys, wanted: &Keys) -> Keys {
    let socket = SockRef::from(listener);
    let mut installed = BTreeMap::clone(before);

    for address in before.keys().filter(|address| !wanted.contains_key(address)) {
        match raw::set_md5(&socket, *address, None) {
            Ok(()) => {
                installed.remove(address);
            }
            Err(error) => {
                warn!(%address, %error, "cannot remove the password of a peer; trying again at the next change")
            }
        }
    }

    for (address, password) in wanted.iter() {
        if address.is_ipv6() != is_v6 || before.get(address) == Some(password) {
            continue;
        }
        match raw::set_md5(&socket, *address, Some(password)) {
            Ok(()) => {
                installed.insert(*address, Arc::clone(password));
            }
            Err(error) => {
                warn!(
                    %address,
                    %error,
                    "cannot set the password of a peer, so it cannot connect; trying again at the next change"
                )
            }
        }
    }
    Arc::new(installed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_socket_opens_on_a_node_without_ipv6() {
        ironlb_testkit::without_ipv6::run(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let _context = runtime.enter();
            let sockets = sockets_of(&crate::Listener { port: 0, addresses: Vec::new() });
            assert_eq!(sockets, [SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0))]);
            open(sockets[0]).unwrap();
        });
    }
}
