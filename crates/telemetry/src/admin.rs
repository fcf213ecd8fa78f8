//! The admin server: `/healthz`, `/readyz` and `/metrics`. The probes use a unix socket, Prometheus uses a TCP port.

use std::collections::VecDeque;
use std::future::{IntoFuture, poll_fn};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixListener};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::tls::TlsReader;
use crate::{Liveness, Metrics, Readiness, TlsFiles};

/// Time limit for open answers after shutdown has begun. Chosen: a scrape of 10,000 series takes about 10 ms.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The TCP port holds at most this many connections. Chosen: more than a site has scrapers, and few of the 1,024 files
/// that a process may open by default.
pub const MAX_CONNECTIONS: usize = 32;

/// Connections that the kernel queues before they are accepted. The value is that of `TcpListener::bind`.
const BACKLOG: u32 = 128;

/// A connection to the TCP port ends after this time. It is the default `scrape_timeout` of Prometheus.
const CONNECTION_TIME: Duration = Duration::from_secs(10);

/// The longest head of a request on the TCP port, in bytes. Chosen: a scrape with a bearer token has 2 KiB.
const MAX_HEAD: usize = 16 * 1024;

/// Time between two attempts to bind a port that is in use. Chosen, because during an upgrade two speakers share a node
/// for seconds.
pub const RETRY: Duration = Duration::from_secs(1);

/// Why an [`AdminServer`] did not get its TCP port or unix socket.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The address is in use, does not belong to this machine, or needs more permissions.
    #[error("cannot listen on {address}")]
    Tcp { address: SocketAddr, source: io::Error },
    /// The directory is missing or not writable.
    #[error("cannot listen on {}", path.display())]
    Unix { path: PathBuf, source: io::Error },
    #[error("cannot listen on {}: another process is listening on it", path.display())]
    Answered { path: PathBuf },
}

/// Binding and serving are separate steps, so that a process that cannot bind its health socket exits at once.
#[derive(Debug)]
pub struct AdminServer {
    listener: Listener,
    /// If set, a TCP port uses HTTPS.
    tls: Option<CurrentTls>,
}

/// The configuration for the next handshake.
type CurrentTls = watch::Receiver<Arc<ServerConfig>>;

#[derive(Debug)]
enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener, SocketFile),
}

impl AdminServer {
    /// Must be called inside a tokio runtime.
    pub async fn bind_tcp(address: SocketAddr) -> Result<Self, BindError> {
        let listener = listen(address).await.map_err(|source| BindError::Tcp { address, source })?;
        Ok(Self { listener: Listener::Tcp(listener), tls: None })
    }

    /// Replaces the socket file of a process that was killed. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// [`BindError::Answered`] if another process still listens there; [`BindError::Unix`] if the file cannot be made.
    pub fn bind_unix(path: &Path) -> Result<Self, BindError> {
        let failed = |source| BindError::Unix { path: path.to_owned(), source };
        match std::os::unix::net::UnixStream::connect(path) {
            Ok(_) => return Err(BindError::Answered { path: path.to_owned() }),
            // No process listens on this socket. A file that is not a socket stays, and `bind` fails.
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused && is_socket(path) => {
                std::fs::remove_file(path).map_err(failed)?;
            }
            Err(_) => {}
        }

        let listener = UnixListener::bind(path).map_err(failed)?;
        Ok(Self { listener: Listener::Unix(listener, SocketFile(path.to_owned())), tls: None })
    }

    /// The bound address. `None` for a unix socket.
    #[must_use]
    pub fn local_addr(&self) -> Option<SocketAddr> {
        match &self.listener {
            Listener::Tcp(listener) => listener.local_addr().ok(),
            Listener::Unix(..) => None,
        }
    }

    /// Serves until `shutdown` is cancelled. Open answers then have 2 s to finish.
    pub async fn serve(self, router: Router, shutdown: CancellationToken) {
        match self.listener {
            Listener::Tcp(listener) => serve_tcp(listener, self.tls, router, shutdown).await,
            Listener::Unix(listener, file) => {
                serve_unix(listener, router, shutdown).await;
                drop(file);
            }
        }
    }
}

/// As in Go, `[::]` means all addresses of the families that the kernel has.
async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    if address.ip() != Ipv6Addr::UNSPECIFIED {
        return TcpListener::bind(address).await;
    }

    let socket = match TcpSocket::new_v6() {
        // The kernel was booted with `ipv6.disable=1`.
        Err(error) if error.raw_os_error() == Some(libc::EAFNOSUPPORT) => {
            return TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await;
        }
        opened => opened?,
    };

    // The sysctl `net.ipv6.bindv6only` would keep IPv4 clients out.
    socket2::SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

fn is_socket(path: &Path) -> bool {
    use std::os::unix::fs::FileTypeExt;
    std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket())
}

/// Serves a port to which every host may connect. Each connection gets one answer.
///
/// All connections run in the caller's task, with their TLS handshakes. So they use at most one thread of the runtime,
/// and the probes and BGP sessions have another.
async fn serve_tcp(mut listener: TcpListener, tls: Option<CurrentTls>, router: Router, shutdown: CancellationToken) {
    let mut open = VecDeque::new();
    loop {
        let (stream, _) = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            () = drive_connections(&mut open), if !open.is_empty() => continue,
            // axum waits and tries again after an error.
            accepted = axum::serve::Listener::accept(&mut listener) => accepted,
        };

        // If the new connection had to wait instead, idle connections would keep Prometheus out.
        if open.len() == MAX_CONNECTIONS {
            open.pop_front();
        }
        let config = tls.as_ref().map(|current| Arc::clone(&current.borrow()));
        let connection = serve_connection(stream, config, router.clone());
        open.push_back(Box::pin(tokio::time::timeout(CONNECTION_TIME, connection)));
        // The runtime now looks for the request, before further connections can replace this one.
        tokio::task::yield_now().await;
    }

    drop(listener);
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, drive_connections(&mut open)).await;
}

async fn serve_connection(stream: TcpStream, tls: Option<Arc<ServerConfig>>, router: Router) {
    let Some(config) = tls else { return answer(stream, router).await };
    match TlsAcceptor::from(config).accept(stream).await {
        Ok(stream) => answer(stream, router).await,
        // Not a warning, because every host can cause it.
        Err(error) => debug!(%error, "TLS handshake for metrics failed; closing the connection"),
    }
}

/// Answers one request. An error concerns only the client.
async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, router: Router) {
    let mut http = http1::Builder::new();
    http.keep_alive(false).max_buf_size(MAX_HEAD);
    let _ = http.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)).await;
}

/// Runs the connections until none is left, and removes each one that ends. Cancel-safe.
async fn drive_connections<F: Future + Unpin>(open: &mut VecDeque<F>) {
    poll_fn(|context| {
        open.retain_mut(|connection| std::pin::Pin::new(connection).poll(context).is_pending());
        if open.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

async fn serve_unix(listener: UnixListener, router: Router, shutdown: CancellationToken) {
    let overdue = shutdown.clone();
    let serving = axum::serve(listener, router).with_graceful_shutdown(shutdown.cancelled_owned()).into_future();
    tokio::select! {
        // axum handles errors of single connections, so this never fails.
        _ = serving => {}
        () = async { overdue.cancelled().await; tokio::time::sleep(SHUTDOWN_TIMEOUT).await } => {}
    }
}

/// The socket file, which is removed when the server ends.
#[derive(Debug)]
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Serves on a TCP address as soon as the address is free. Returns only when `shutdown` is cancelled.
///
/// During an upgrade, two speakers run on one node, so a port in use is no error. `retry` is [`RETRY`] in production.
/// The same cause is logged only once.
pub async fn serve_when_free(address: SocketAddr, retry: Duration, router: Router, shutdown: CancellationToken) {
    let Some(server) = shutdown.run_until_cancelled(bind_when_free(address, retry)).await else { return };
    server.serve(router, shutdown).await;
}

/// Like [`serve_when_free`], but with HTTPS.
///
/// The port stays closed until each of the `files` has been valid, because their issuer may need a load balancer first.
/// New connections use renewed files within a minute.
pub async fn serve_https(
    address: SocketAddr,
    files: TlsFiles,
    retry: Duration,
    router: Router,
    shutdown: CancellationToken,
) {
    let mut reader = TlsReader::new(files, retry);
    let Some(first) = shutdown.run_until_cancelled(reader.first_config()).await else { return };
    let Some(mut server) = shutdown.run_until_cancelled(bind_when_free(address, retry)).await else { return };

    let (renewals, current) = watch::channel(first);
    server.tls = Some(current);
    tokio::select! {
        () = server.serve(router, shutdown) => {}
        never = reader.follow(renewals) => never,
    }
}

async fn bind_when_free(address: SocketAddr, retry: Duration) -> AdminServer {
    let mut logged = None;
    loop {
        match AdminServer::bind_tcp(address).await {
            Ok(server) => {
                info!(address = %server.local_addr().unwrap_or(address), "serving metrics");
                return server;
            }
            Err(error) => {
                let text = with_causes(&error);
                if logged.as_ref() != Some(&text) {
                    warn!(
                        %address,
                        error = text,
                        "cannot serve metrics yet; trying again"
                    );
                    logged = Some(text);
                }
            }
        }
        tokio::time::sleep(retry).await;
    }
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        next = cause.source();
    }
    text
}

#[derive(Debug, Clone)]
struct Shared {
    readiness: Readiness,
    liveness: Liveness,
    metrics: Arc<Metrics>,
}

/// Callers may add routes to the router.
pub fn admin_router(readiness: Readiness, liveness: Liveness, metrics: Arc<Metrics>) -> Router {
    Router::new()
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(scrape))
        .with_state(Shared { readiness, liveness, metrics })
}

/// A page with JSON, for [`TelemetryArgs::serve`](crate::TelemetryArgs::serve).
pub fn json_page<F: Future<Output = Vec<u8>> + Send + 'static>(
    path: &str,
    page: impl Fn() -> F + Clone + Send + Sync + 'static,
) -> Router {
    Router::new().route(path, get(async move || ([(header::CONTENT_TYPE, "application/json")], page().await)))
}

async fn healthz(State(shared): State<Shared>) -> (StatusCode, String) {
    let stuck = shared.liveness.stuck_loops();
    if stuck.is_empty() {
        return (StatusCode::OK, "ok\n".to_owned());
    }
    (StatusCode::SERVICE_UNAVAILABLE, format!("stuck: {}\n", stuck.join(", ")))
}

async fn readyz(State(shared): State<Shared>) -> (StatusCode, String) {
    if shared.readiness.is_ready() {
        return (StatusCode::OK, "ok\n".to_owned());
    }
    (StatusCode::SERVICE_UNAVAILABLE, format!("waiting for: {}\n", shared.readiness.waits_for))
}

async fn scrape(State(shared): State<Shared>) -> impl IntoResponse {
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, OPEN_METRICS)], shared.metrics.page(Instant::now()))
}
