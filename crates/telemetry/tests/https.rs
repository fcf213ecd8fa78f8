//! Tests of the metrics port with HTTPS: certificates, their renewal, and hostile clients.
#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use clap::Parser;
use ironlb_telemetry::{Endpoint, Liveness, MAX_CONNECTIONS, Metrics, Readiness, TelemetryArgs, probe};
use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use socket2::{Domain, Socket, Type};
use tempfile::TempDir;
use tokio::task::{JoinSet, spawn_blocking};
use tokio_util::sync::CancellationToken;
use tracing::subscriber::DefaultGuard;

const SERVER_NAME: &str = "ironlb-metrics";
const REQUEST: &[u8] = b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n";

struct Authority(CertifiedIssuer<'static, KeyPair>);

struct Identity {
    certificate: rcgen::Certificate,
    key: KeyPair,
}

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self, usage: ExtendedKeyUsagePurpose) -> Identity {
        let mut params = CertificateParams::new([SERVER_NAME.to_owned()]).unwrap();
        params.extended_key_usages = vec![usage];
        let key = KeyPair::generate().unwrap();
        Identity { certificate: params.signed_by(&key, &self.0).unwrap(), key }
    }

    /// A client that trusts only this CA.
    fn client(&self, identity: Option<Identity>) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        #[expect(deprecated, reason = "the only provider is ring, which is deprecated too")]
        let builder = ClientConfig::builder().with_root_certificates(roots);
        let Some(Identity { certificate, key }) = identity else { return Arc::new(builder.with_no_client_auth()) };
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        Arc::new(builder.with_client_auth_cert(vec![certificate.der().clone()], key).unwrap())
    }
}

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    telemetry: TelemetryArgs,
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(PartialEq)]
enum Clients {
    All,
    WithCertificate,
}

/// The servers of a pod, started with the chart's flags. Its directory is empty at first.
struct Pod {
    address: SocketAddr,
    directory: TempDir,
    tasks: JoinSet<&'static str>,
    shutdown: CancellationToken,
    log: Log,
    _logging: DefaultGuard,
    /// Bound, but not listening. It keeps other tests from getting the port while the server has not opened it.
    _reservation: Socket,
}

impl Pod {
    fn start(clients: Clients) -> Self {
        let reservation = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        reservation.set_reuse_address(true).unwrap();
        reservation.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        let address = reservation.local_addr().unwrap().as_socket().unwrap();

        let log = Log::default();
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
        let logging = tracing::subscriber::set_default(subscriber);

        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().display();
        let mut line = vec![
            "ironlb".to_owned(),
            format!("--admin-socket={path}/admin.sock"),
            format!("--metrics-address={address}"),
            format!("--metrics-cert-dir={path}"),
        ];
        if clients == Clients::WithCertificate {
            line.push(format!("--metrics-client-ca-file={path}/client-ca.crt"));
        }
        let (mut tasks, shutdown) = (JoinSet::new(), CancellationToken::new());
        let (readiness, metrics) = (Readiness::new("watches"), Metrics::new("1.2.3", "abcdef0", None));
        let telemetry = Command::parse_from(line).telemetry;
        telemetry.serve(&readiness, &Liveness::default(), metrics, None, &mut tasks, &shutdown).unwrap();
        Self { address, directory, tasks, shutdown, log, _logging: logging, _reservation: reservation }
    }

    /// A pod that has loaded a certificate from `ca`, and trusts `ca` if it checks clients.
    async fn serving(ca: &Authority, clients: Clients) -> Self {
        let pod = Self::start(clients);
        pod.write_certificate(ca);
        pod.write("client-ca.crt", &ca.0.pem());
        pass_seconds(2).await;
        pod
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.directory.path().join(file), text).unwrap();
    }

    fn write_certificate(&self, ca: &Authority) {
        let Identity { certificate, key } = ca.issue(ServerAuth);
        self.write("tls.crt", &certificate.pem());
        self.write("tls.key", &key.serialize_pem());
    }

    /// True if the client gets the metrics.
    async fn serves(&self, client: &Arc<ClientConfig>) -> bool {
        let (address, client) = (self.address, Arc::clone(client));
        let scrape = move || -> io::Result<String> {
            let connection = ClientConnection::new(client, SERVER_NAME.try_into().unwrap()).unwrap();
            let mut stream = StreamOwned::new(connection, TcpStream::connect(address)?);
            stream.write_all(REQUEST)?;
            io::read_to_string(stream)
        };
        spawn_blocking(scrape).await.unwrap().is_ok_and(|answer| answer.contains("ironlb_build_info"))
    }

    fn is_port_closed(&self) -> bool {
        TcpStream::connect(self.address).is_err()
    }

    async fn is_live(&self) -> bool {
        let socket = self.directory.path().join("admin.sock");
        // A busy machine can delay one answer beyond the probe's 2 s, but not two.
        spawn_blocking(move || (0..2).any(|_| probe(&socket, Endpoint::Live).is_ok())).await.unwrap()
    }

    fn count_log_lines(&self, text: &str) -> usize {
        String::from_utf8_lossy(&self.log.0.lock().unwrap()).lines().filter(|line| line.contains(text)).count()
    }
}

/// Passes virtual time. The paused clock stands still while the server reads a file.
async fn pass_seconds(seconds: u64) {
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

/// True if the server closes this connection within 5 s, which is less than the time limit of a connection.
async fn is_closed(mut stream: TcpStream) -> bool {
    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    let read = spawn_blocking(move || stream.read_to_end(&mut Vec::new())).await.unwrap();
    read.map_or_else(|error| error.kind() == io::ErrorKind::ConnectionReset, |_| true)
}

/// Sends a ClientHello, which costs the server a signature, and never finishes the handshake.
fn begin_handshake(address: SocketAddr, client: &Arc<ClientConfig>) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    let mut connection = ClientConnection::new(Arc::clone(client), SERVER_NAME.try_into().unwrap()).unwrap();
    connection.write_tls(&mut stream).unwrap();
    stream
}

#[tokio::test]
async fn metrics_are_served_over_https_and_not_over_http() {
    let ca = Authority::new("ca");
    let pod = Pod::serving(&ca, Clients::All).await;

    let mut plain = TcpStream::connect(pod.address).unwrap();
    plain.write_all(REQUEST).unwrap();
    let answer = spawn_blocking(move || plain.read_to_end(&mut Vec::new()).unwrap_or(0)).await.unwrap();

    assert!(answer <= 7, "{answer} bytes are more than a TLS alert");
    assert!(pod.serves(&ca.client(None)).await);
}

#[tokio::test]
async fn only_a_client_certificate_from_the_ca_is_admitted() {
    let (ca, other) = (Authority::new("ca"), Authority::new("other"));
    let pod = Pod::serving(&ca, Clients::WithCertificate).await;

    assert!(pod.serves(&ca.client(Some(ca.issue(ClientAuth)))).await);
    assert!(!pod.serves(&ca.client(None)).await, "no certificate");
    assert!(!pod.serves(&ca.client(Some(other.issue(ClientAuth)))).await, "another CA");
    assert!(!pod.serves(&ca.client(Some(ca.issue(ServerAuth)))).await, "the certificate of a server");
}

#[tokio::test]
async fn port_stays_closed_until_the_certificate_is_read() {
    let ca = Authority::new("ca");
    let mut pod = Pod::start(Clients::All);

    pass_seconds(120).await;

    assert!(pod.is_port_closed());
    assert_eq!(pod.count_log_lines("cannot load the certificate for metrics; the port stays closed"), 1);
    assert_eq!(pod.count_log_lines("tls.crt: No such file"), 1);
    assert!(pod.is_live().await);
    assert!(pod.tasks.try_join_next().is_none(), "a task that returns ends the process");

    pod.write_certificate(&ca);
    pass_seconds(2).await;

    assert!(pod.serves(&ca.client(None)).await);
}

#[tokio::test]
async fn port_stays_closed_until_the_client_ca_is_read() {
    let ca = Authority::new("ca");
    let pod = Pod::start(Clients::WithCertificate);
    pod.write_certificate(&ca);

    pass_seconds(120).await;
    assert!(pod.is_port_closed(), "without the file");
    assert_eq!(pod.count_log_lines("cannot load the client CA for metrics; the port stays closed"), 1);

    pod.write("client-ca.crt", "");
    pass_seconds(120).await;
    assert!(pod.is_port_closed(), "with an empty file");

    pod.write("client-ca.crt", &ca.0.pem());
    pass_seconds(2).await;
    assert!(pod.serves(&ca.client(Some(ca.issue(ClientAuth)))).await);
}

#[tokio::test]
async fn waiting_for_the_certificate_ends_with_the_process() {
    let mut pod = Pod::start(Clients::All);
    pass_seconds(2).await;

    pod.shutdown.cancel();
    pass_seconds(3).await;

    let ended: Vec<_> = std::iter::from_fn(|| pod.tasks.try_join_next()).map(Result::unwrap).collect();
    assert!(ended.contains(&"metrics port"), "{ended:?}");
}

#[tokio::test]
async fn renewed_certificate_is_used_within_a_minute_even_if_the_client_ca_is_broken() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let pod = Pod::serving(&old, Clients::WithCertificate).await;

    pod.write_certificate(&new);
    pod.write("client-ca.crt", "");
    pass_seconds(61).await;

    assert!(pod.serves(&new.client(Some(old.issue(ClientAuth)))).await);
}

#[tokio::test]
async fn replaced_client_ca_is_used_within_a_minute_even_if_the_certificate_is_broken() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let pod = Pod::serving(&old, Clients::WithCertificate).await;
    let former_client = old.client(Some(old.issue(ClientAuth)));
    assert!(pod.serves(&former_client).await);

    pod.write("client-ca.crt", &new.0.pem());
    pod.write("tls.crt", "");
    pass_seconds(61).await;

    assert!(pod.serves(&old.client(Some(new.issue(ClientAuth)))).await);
    assert!(!pod.serves(&former_client).await);
}

#[tokio::test]
async fn broken_file_leaves_the_last_valid_one_in_use() {
    let ca = Authority::new("ca");
    let other = ca.issue(ServerAuth);
    let not_der = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let cases = [
        ("deleted certificate", "tls.crt", None),
        ("truncated certificate", "tls.crt", Some(other.certificate.pem()[..100].to_owned())),
        ("invalid certificate", "tls.crt", Some(not_der.to_owned())),
        ("empty key", "tls.key", Some(String::new())),
        ("key of another certificate", "tls.key", Some(other.key.serialize_pem())),
        ("deleted CA", "client-ca.crt", None),
        ("empty CA", "client-ca.crt", Some(String::new())),
        ("invalid CA", "client-ca.crt", Some(not_der.to_owned())),
    ];
    for (case, file, text) in cases {
        let pod = Pod::serving(&ca, Clients::WithCertificate).await;

        match text {
            Some(text) => pod.write(file, &text),
            None => std::fs::remove_file(pod.directory.path().join(file)).unwrap(),
        }
        pass_seconds(70).await;

        assert!(pod.serves(&ca.client(Some(ca.issue(ClientAuth)))).await, "{case}");
        assert!(!pod.serves(&ca.client(None)).await, "{case}");
        assert_eq!(pod.count_log_lines("keeping the previous one"), 1, "{case}");
    }
}

#[tokio::test]
async fn flood_of_handshakes_is_limited_and_keeps_out_neither_probes_nor_scrapes() {
    let ca = Authority::new("ca");
    let pod = Pod::serving(&ca, Clients::All).await;
    let (address, client) = (pod.address, ca.client(None));

    let flood = move || (0..3 * MAX_CONNECTIONS).map(|_| begin_handshake(address, &client)).collect();
    let mut unfinished: Vec<TcpStream> = spawn_blocking(flood).await.unwrap();

    assert!(pod.is_live().await);
    assert!(pod.serves(&ca.client(None)).await);
    for stream in unfinished.drain(..2 * MAX_CONNECTIONS) {
        assert!(is_closed(stream).await, "the server holds more than {MAX_CONNECTIONS} handshakes");
    }
}

#[tokio::test]
async fn unfinished_handshake_ends_with_the_time_limit() {
    let ca = Authority::new("ca");
    let pod = Pod::serving(&ca, Clients::All).await;
    let unfinished = begin_handshake(pod.address, &ca.client(None));
    // The server accepts in order, so it has the connection after this answer.
    assert!(pod.serves(&ca.client(None)).await);

    pass_seconds(11).await;

    assert!(is_closed(unfinished).await);
}
