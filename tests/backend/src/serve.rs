//! The HTTP and UDP server. After SIGTERM it serves for the grace time, until no node sends new connections. Then it ends its
//! streams.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
use axum::routing::get;
use futures::stream;
use serde_json::json;
use tokio::net::{TcpListener, TcpSocket, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Time between two lines of a stream. Chosen: short enough to show an interruption that a user would notice.
const STREAM_PERIOD: Duration = Duration::from_millis(100);

/// Time limit for open connections after the grace time. Chosen: much longer than a round trip.
const FINISH: Duration = Duration::from_secs(2);

/// The number of connections that may wait for the server. Linux allows 4096 by default (`net.core.somaxconn`).
const WAITING: u32 = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Serving,
    /// After SIGTERM. `/healthz` answers 503, everything else works as before.
    Leaving,
    /// The grace time is over.
    Closing,
}

#[derive(Debug, Clone)]
struct Server {
    pod: String,
    node: String,
    phase: watch::Receiver<Phase>,
}

/// Serves until SIGTERM, and then for the grace time.
///
/// # Errors
/// The port cannot be bound.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(port: u16, grace: Duration) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    // The kernel may not support IPv6.
    let listener = listen((Ipv6Addr::UNSPECIFIED, port).into())
        .or_else(|_| listen((Ipv4Addr::UNSPECIFIED, port).into()))
        .map_err(|error| io::Error::new(error.kind(), format!("cannot listen on port {port}: {error}")))?;
    println!("listening on {}", listener.local_addr()?);
    let name = |variable| std::env::var(variable).ok();
    let (enter, phase) = watch::channel(Phase::Serving);
    let server = Server {
        pod: name("POD_NAME").or_else(|| name("HOSTNAME")).unwrap_or_default(),
        node: name("NODE_NAME").unwrap_or_default(),
        phase: phase.clone(),
    };
    tokio::spawn(answer_datagrams(UdpSocket::bind(listener.local_addr()?).await?, server.clone()));
    let app = Router::new().route("/", get(answer)).route("/healthz", get(health)).route("/stream", get(lines));
    let app = app.route("/large", get(large)).with_state(server).into_make_service_with_connect_info::<SocketAddr>();
    let serving = axum::serve(listener, app).with_graceful_shutdown(reached(phase.clone(), Phase::Closing));
    let leaving = async {
        terminate.recv().await;
        println!("leaving: serving for another {grace:?}");
        enter.send_replace(Phase::Leaving);
        tokio::time::sleep(grace).await;
        enter.send_replace(Phase::Closing);
        tokio::time::sleep(FINISH).await;
    };
    tokio::select! {
        ended = serving.into_future() => ended?,
        () = leaving => {}
    }
    println!("ended");
    Ok(())
}

/// Like `TcpListener::bind`, but with space for [`WAITING`] connections instead of 128. Without space the kernel drops
/// SYNs, and a test would report an outage.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(WAITING)
}

async fn reached(mut phase: watch::Receiver<Phase>, wanted: Phase) {
    // The sender exists as long as the server.
    let _ = phase.wait_for(|now| *now >= wanted).await;
}

/// The names of pod and node, and the client's address. An IPv4 client of the dual-stack socket appears as `a.b.c.d`,
/// not as `::ffff:a.b.c.d`.
async fn answer(State(server): State<Server>, ConnectInfo(client): ConnectInfo<SocketAddr>) -> String {
    let client = client.ip().to_canonical();
    format!("{}\n", json!({"pod": server.pod, "node": server.node, "client": client}))
}

/// Each datagram gets the body of [`answer`].
async fn answer_datagrams(socket: UdpSocket, server: Server) {
    loop {
        if let Ok((_, client)) = socket.recv_from(&mut [0]).await {
            // The client counts a lost answer.
            let _ = socket.send_to(answer(State(server.clone()), ConnectInfo(client)).await.as_bytes(), client).await;
        }
    }
}

/// One line that needs many full segments.
async fn large() -> String {
    format!("{}\n", json!({"padding": "x".repeat(100_000)}))
}

async fn health(State(server): State<Server>) -> (StatusCode, &'static str) {
    match *server.phase.borrow() {
        Phase::Serving => (StatusCode::OK, "ok\n"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "leaving\n"),
    }
}

/// A line every [`STREAM_PERIOD`]. The last chunk shows the client that the server ended the stream. A reset would mean
/// that the network broke the connection.
async fn lines(State(server): State<Server>) -> Body {
    Body::from_stream(stream::unfold((server, 0_u64), |(server, number)| async move {
        if number > 0 {
            tokio::time::sleep(STREAM_PERIOD).await;
        }
        let is_over = *server.phase.borrow() == Phase::Closing;
        let line = format!("{}\n", json!({"line": number, "pod": server.pod, "node": server.node}));
        (!is_over).then(|| (Ok::<_, io::Error>(line), (server, number + 1)))
    }))
}
