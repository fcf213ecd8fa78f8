//! Tests of the admin server with its users: the kubelet's exec probe, Prometheus, and a second process on the node.
#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use ironlb_telemetry::{
    AdminServer, BindError, Endpoint, Liveness, MAX_CONNECTIONS, Metrics, ProbeError, Readiness, admin_router, probe,
    serve_when_free,
};
use tokio::sync::Notify;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;

fn router(readiness: &Readiness) -> Router {
    admin_router(readiness.clone(), Liveness::default(), Arc::new(Metrics::new("1.2.3", "abcdef0", None)))
}

fn start(server: AdminServer, readiness: &Readiness) -> (JoinHandle<()>, CancellationToken) {
    let shutdown = CancellationToken::new();
    (tokio::spawn(server.serve(router(readiness), shutdown.clone())), shutdown)
}

async fn asked(path: &Path, endpoint: Endpoint) -> Result<(), ProbeError> {
    let ask = || {
        let path = path.to_owned();
        spawn_blocking(move || probe(&path, endpoint))
    };
    match ask().await.unwrap() {
        // The server runs in this process. A busy machine can delay one answer beyond the probe's 2 s, but not two.
        Err(ProbeError::NoAnswer { .. }) => ask().await.unwrap(),
        answer => answer,
    }
}

async fn fetched(address: SocketAddr, path: &'static str) -> String {
    spawn_blocking(move || {
        let mut stream = TcpStream::connect(address).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    })
    .await
    .unwrap()
}

#[tokio::test]
async fn probes_use_the_unix_socket() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("admin.sock");
    assert_matches!(asked(&path, Endpoint::Live).await, Err(ProbeError::Unreachable { .. }));

    let readiness = Readiness::new("watches");
    let (serving, shutdown) = start(AdminServer::bind_unix(&path).unwrap(), &readiness);
    asked(&path, Endpoint::Live).await.unwrap();
    let gate = readiness.gate();
    assert_eq!(asked(&path, Endpoint::Ready).await.unwrap_err().to_string(), "not ready: waiting for: watches");
    gate.open();
    asked(&path, Endpoint::Ready).await.unwrap();
    drop(gate);
    assert!(asked(&path, Endpoint::Ready).await.is_err(), "the owner of the gate has ended");

    shutdown.cancel();
    serving.await.unwrap();
    assert!(!path.exists(), "the server took its socket away");
}

#[tokio::test]
async fn stuck_loop_fails_the_liveness_probe() {
    let directory = tempfile::tempdir().unwrap();
    let (path, liveness) = (directory.path().join("admin.sock"), Liveness::default());
    let pings = liveness.register("hellos");
    tokio::time::pause();
    liveness.watch().await;
    tokio::time::resume();
    let router = admin_router(Readiness::new("watches"), liveness, Arc::new(Metrics::new("1.2.3", "abcdef0", None)));
    tokio::spawn(AdminServer::bind_unix(&path).unwrap().serve(router, CancellationToken::new()));
    assert_eq!(asked(&path, Endpoint::Live).await.unwrap_err().to_string(), "not live: stuck: hellos");
    pings.answer().await;
    asked(&path, Endpoint::Live).await.unwrap();
}

#[tokio::test]
async fn an_abandoned_socket_is_replaced_and_a_used_one_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("admin.sock");
    // A dropped listener of std leaves its file behind, like a killed process.
    drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
    assert!(path.exists());
    let readiness = Readiness::new("watches");
    let (_serving, _shutdown) = start(AdminServer::bind_unix(&path).unwrap(), &readiness);
    asked(&path, Endpoint::Live).await.unwrap();

    let error = AdminServer::bind_unix(&path).unwrap_err();
    assert_matches!(error, BindError::Answered { .. }, "{error}");
    asked(&path, Endpoint::Live).await.unwrap();

    let file = directory.path().join("file");
    std::fs::write(&file, "precious").unwrap();
    let missing = PathBuf::from("/nowhere/admin.sock");
    for path in [file.clone(), missing] {
        let error = AdminServer::bind_unix(&path).unwrap_err();
        assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
        assert_matches!(error, BindError::Unix { .. }, "{error}");
    }
    assert_eq!(std::fs::read_to_string(file).unwrap(), "precious");
}

#[tokio::test]
async fn prometheus_scrapes_over_tcp() {
    let readiness = Readiness::new("watches");
    let server = AdminServer::bind_tcp(([127, 0, 0, 1], 0).into()).await.unwrap();
    let address = server.local_addr().unwrap();
    let (serving, shutdown) = start(server, &readiness);
    let answer = fetched(address, "/metrics").await;
    assert!(
        answer.contains("content-type: application/openmetrics-text; version=1.0.0; charset=utf-8\r\n"),
        "{answer}"
    );
    assert!(answer.contains("ironlb_build_info{version=\"1.2.3\",commit=\"abcdef0\"} 1\n"), "{answer}");
    assert!(fetched(address, "/healthz").await.starts_with("HTTP/1.1 200 "));
    assert!(fetched(address, "/readyz").await.starts_with("HTTP/1.1 503 "));
    assert!(fetched(address, "/other").await.starts_with("HTTP/1.1 404 "));

    let taken = AdminServer::bind_tcp(address).await.unwrap_err();
    assert_eq!(taken.to_string(), format!("cannot listen on {address}"));

    shutdown.cancel();
    serving.await.unwrap();
    assert!(TcpStream::connect(address).is_err());
}

/// True if the server closes this connection within 5 s, which is less than the time limit of a connection.
async fn is_closed(mut stream: TcpStream) -> bool {
    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    let read = spawn_blocking(move || stream.read_to_end(&mut Vec::new())).await.unwrap();
    read.map_or_else(|error| error.kind() == std::io::ErrorKind::ConnectionReset, |_| true)
}

#[tokio::test]
async fn idle_connections_are_limited_and_keep_out_neither_probes_nor_scrapes() {
    let directory = tempfile::tempdir().unwrap();
    let (path, readiness) = (directory.path().join("admin.sock"), Readiness::new("watches"));
    let _probes = start(AdminServer::bind_unix(&path).unwrap(), &readiness);
    let server = AdminServer::bind_tcp(([127, 0, 0, 1], 0).into()).await.unwrap();
    let address = server.local_addr().unwrap();
    let _metrics = start(server, &readiness);
    let connect = move || (0..3 * MAX_CONNECTIONS).map(|_| TcpStream::connect(address).unwrap()).collect();
    let mut idle: Vec<TcpStream> = spawn_blocking(connect).await.unwrap();
    asked(&path, Endpoint::Live).await.unwrap();
    assert!(fetched(address, "/metrics").await.starts_with("HTTP/1.1 200 "));
    for stream in idle.drain(..2 * MAX_CONNECTIONS) {
        assert!(is_closed(stream).await, "the server holds more than {MAX_CONNECTIONS} connections");
    }
}

#[tokio::test]
async fn no_connection_to_the_metrics_port_stays_open() {
    let server = AdminServer::bind_tcp(([127, 0, 0, 1], 0).into()).await.unwrap();
    let address = server.local_addr().unwrap();
    let _serving = start(server, &Readiness::new("watches"));
    let streams = ["", "GET /metrics HTTP/1.1\r\nHo", "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"].map(|sent| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(sent.as_bytes()).unwrap();
        (sent, stream)
    });
    // The server accepts in order, so it has all connections after this answer.
    fetched(address, "/healthz").await;
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(11)).await;
    tokio::time::resume();
    for (sent, stream) in streams {
        assert!(is_closed(stream).await, "after {sent:?}");
    }
}

#[tokio::test]
async fn an_answer_that_never_ends_does_not_delay_the_shutdown() {
    let begun = Arc::new(Notify::new());
    let started = Arc::clone(&begun);
    let hang = move || async move {
        started.notify_one();
        std::future::pending::<String>().await
    };

    let server = AdminServer::bind_tcp(([127, 0, 0, 1], 0).into()).await.unwrap();
    let address = server.local_addr().unwrap();
    let shutdown = CancellationToken::new();
    let router = router(&Readiness::new("watches")).route("/hang", get(hang));
    let serving = tokio::spawn(server.serve(router, shutdown.clone()));

    let mut stuck = TcpStream::connect(address).unwrap();
    stuck.write_all(b"GET /hang HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    begun.notified().await;

    // From here on the runtime's clock jumps to the next timer.
    tokio::time::pause();
    let since = tokio::time::Instant::now();
    shutdown.cancel();
    serving.await.unwrap();

    let took = since.elapsed();
    assert!((Duration::from_secs(1)..Duration::from_secs(3)).contains(&took), "it was given {took:?} to finish");
}

#[tokio::test]
async fn the_metrics_port_is_served_when_the_other_process_frees_it() {
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = other.local_addr().unwrap();
    let shutdown = CancellationToken::new();
    let retry = Duration::from_millis(5);

    let serving = tokio::spawn(serve_when_free(address, retry, router(&Readiness::new("watches")), shutdown.clone()));
    // Several attempts fail in this time, and the task continues.
    let ended_early = tokio::time::timeout(retry * 10, async {
        while !serving.is_finished() {
            tokio::task::yield_now().await;
        }
    });
    assert!(ended_early.await.is_err());

    drop(other);
    let answer = tokio::time::timeout(Duration::from_secs(120), async {
        while TcpStream::connect(address).is_err() {
            tokio::task::yield_now().await;
        }
        fetched(address, "/metrics").await
    });
    assert!(answer.await.unwrap().starts_with("HTTP/1.1 200 "));

    shutdown.cancel();
    serving.await.unwrap();
}

#[tokio::test]
async fn waiting_for_the_port_ends_with_the_process() {
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let shutdown = CancellationToken::new();
    let address = other.local_addr().unwrap();
    let waiting =
        serve_when_free(address, Duration::from_secs(3600), router(&Readiness::new("watches")), shutdown.clone());
    shutdown.cancel();
    waiting.await;
}

async fn ipv4_client_reads_metrics() {
    let server = AdminServer::bind_tcp("[::]:0".parse().unwrap()).await.unwrap();
    let address = SocketAddr::from(([127, 0, 0, 1], server.local_addr().unwrap().port()));
    let _serving = start(server, &Readiness::new("watches"));
    assert!(fetched(address, "/metrics").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn default_address_serves_ipv4_with_and_without_ipv6() {
    ipv4_client_reads_metrics().await;
    ironlb_testkit::without_ipv6::run(|| {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
            .block_on(ipv4_client_reads_metrics());
    });
}
