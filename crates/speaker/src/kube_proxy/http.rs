//! Requests to the ports of kube-proxy on this node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The longest time for a request. Chosen: kube-proxy runs on this node and answers from memory.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_millis(250);

/// Where kube-proxy says whether it works, unless its configuration names another address.
pub(super) const HEALTH: &[SocketAddr] = &on_loopback(10256);

/// Where kube-proxy reports its mode, unless its configuration names another address.
pub(super) const METRICS: &[SocketAddr] = &on_loopback(10249);

/// In bytes. Chosen: on k3s, `/configz` also has the configuration of the kubelet, and needs about 6 KiB.
const LONGEST_RESPONSE: usize = 65_536;

/// kube-proxy listens on `::1` if its `bindAddress` is IPv6, as kubeadm sets it in a cluster with IPv6 first.
const fn on_loopback(port: u16) -> [SocketAddr; 2] {
    [SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port), SocketAddr::new(IpAddr::V6(Ipv6Addr::LOCALHOST), port)]
}

/// The status and the start of the body. `None` without a response.
pub(super) async fn get(addresses: &[SocketAddr], path: &str, within: Duration) -> Option<(u16, String)> {
    get_up_to(LONGEST_RESPONSE, addresses, path, within).await
}

/// Asks the first address that accepts. A plain connection uses no proxy, and follows no redirect.
pub(super) async fn get_up_to(
    bytes: usize,
    addresses: &[SocketAddr],
    path: &str,
    within: Duration,
) -> Option<(u16, String)> {
    let response = async {
        let stream = TcpStream::connect(addresses).await.ok()?;
        let address = stream.peer_addr().ok()?;
        let (mut sender, connection) =
            http1::Builder::new().max_buf_size(LONGEST_RESPONSE).handshake(TokioIo::new(stream)).await.ok()?;
        let request = Request::get(path).header(HOST, address.to_string()).body(String::new()).ok()?;
        // The connection ends with `sender`.
        let exchange = async move { start_of(sender.send_request(request).await.ok()?, bytes).await };
        tokio::join!(exchange, connection).0
    };
    timeout(within, response).await.ok()?
}

async fn start_of(mut response: Response<Incoming>, bytes: usize) -> Option<(u16, String)> {
    let mut body = Vec::new();
    while body.len() < bytes
        && let Some(frame) = response.frame().await
    {
        body.extend(frame.ok()?.into_data().unwrap_or_default());
    }
    body.truncate(bytes);
    Some((response.status().as_u16(), String::from_utf8(body).ok()?))
}
