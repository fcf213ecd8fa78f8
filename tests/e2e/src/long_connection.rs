//! Long TCP connections with many requests.

use std::io::{Read, Write};
use std::net::{IpAddr, Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_lab::netns::Netns;
use ironlb_lab::wait_for;

use crate::cluster::{CLIENT, PATIENCE, TestCluster};

/// Time between two requests of a busy connection. Chosen: 40 connections together send every 5 ms, so some send during
/// each move.
const PAUSE: Duration = Duration::from_millis(200);

/// A connection to the back end.
#[derive(Debug)]
pub struct LongConnection {
    stream: TcpStream,
    target: SocketAddr,
}

impl LongConnection {
    /// Connects from the measured client to port 80 of a vip, and sends one request.
    pub fn begin(cluster: &TestCluster, vip: impl Into<IpAddr>) -> Result<Self> {
        Self::open(&cluster.site.netns(CLIENT), SocketAddr::new(vip.into(), 80))
    }

    /// Connects from any host, and sends one request.
    pub fn open(host: &Netns, target: SocketAddr) -> Result<Self> {
        let stream = host.run(|| TcpStream::connect_timeout(&target, PATIENCE))?;
        let stream = stream.with_context(|| format!("connecting to {target}"))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let mut connection = Self { stream, target };
        connection.works()?;
        Ok(connection)
    }

    /// Sends another request on the same connection. Fails if the connection was closed or reset.
    pub fn works(&mut self) -> Result<()> {
        self.get("/").map(drop)
    }

    /// Returns the whole response for a path. Fails if the connection was closed or reset.
    pub fn get(&mut self, path: &str) -> Result<String> {
        let name = format!("the long connection from {} to {}", self.stream.local_addr()?, self.target);
        let request = format!("GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n", self.target);
        self.stream.write_all(request.as_bytes()).with_context(|| name.clone())?;
        let (mut response, mut part) = (Vec::new(), [0; 4096]);
        // The body is one line of JSON (`tests/backend`).
        while !response.ends_with(b"}\n") {
            let length = self.stream.read(&mut part).with_context(|| name.clone())?;
            ensure!(length > 0, "{name} was closed");
            response.extend(&part[..length]);
            ensure!(response.starts_with(b"HTTP/1.1 200"), "{name} got {}", String::from_utf8_lossy(&response));
        }
        Ok(String::from_utf8(response)?)
    }
}

/// Long connections that send requests until the value is dropped. Each has a thread, so a connection that hangs delays
/// no other.
#[derive(Debug, Default)]
pub struct BusyConnections(Vec<Arc<Busy>>);

#[derive(Debug)]
struct Busy {
    stream: TcpStream,
    client: SocketAddr,
    /// The body of a response, which names the pod and its node.
    pod: String,
    responses: AtomicUsize,
    failure: OnceLock<String>,
}

/// A connection that does not work.
#[derive(Debug)]
pub enum Broken {
    /// It was reset or closed. Has the error.
    Failed(String),
    /// It got neither a response nor a RST.
    Hangs {
        /// The client's address and port.
        client: SocketAddr,
        /// The names of the pod and its node.
        pod: String,
    },
}

impl BusyConnections {
    /// Opens `each` more connections from a host to port 80 of every vip.
    pub fn open(&mut self, host: &Netns, vips: &[IpAddr], each: usize) -> Result<()> {
        let mut targets = vips.iter().cycle().take(each * vips.len()).map(|vip| SocketAddr::new(*vip, 80));
        targets.try_for_each(|target| self.add(LongConnection::open(host, target)?))
    }

    /// Keeps one more connection busy.
    pub fn add(&mut self, mut connection: LongConnection) -> Result<()> {
        let stream = connection.stream.try_clone()?;
        let pod = connection.get("/")?.lines().last().unwrap_or_default().to_owned();
        let client = stream.local_addr()?;
        let busy = Arc::new(Busy { stream, client, pod, responses: AtomicUsize::new(0), failure: OnceLock::new() });
        self.0.push(Arc::clone(&busy));
        std::thread::Builder::new().name("busy-connection".into()).spawn(move || {
            loop {
                // Random, because connections that open together must not send together.
                std::thread::sleep(PAUSE.mul_f64(0.5 + fastrand::f64()));
                if let Err(error) = connection.works() {
                    return busy.failure.set(format!("{error:#}"));
                }
                busy.responses.fetch_add(1, Ordering::Relaxed);
            }
        })?;
        Ok(())
    }

    /// The number of connections, failed ones included.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Waits until each connection has a response to a new request, or has failed. Returns the connections that have
    /// failed, or that still hang after `within`.
    pub async fn broken(&self, within: Duration) -> Vec<Broken> {
        let responses = |busy: &Arc<Busy>| busy.responses.load(Ordering::Relaxed);
        // Two, because the next response may belong to an earlier request.
        let wanted: Vec<usize> = self.0.iter().map(|busy| responses(busy) + 2).collect();
        let behind = || self.0.iter().zip(&wanted).filter(|(busy, wanted)| responses(busy) < **wanted);
        // The result lists the connections that made the wait fail.
        let _ = wait_for(within, "responses on the long connections", || async {
            Ok(behind().all(|(busy, _)| busy.failure.get().is_some()).then_some(()))
        })
        .await;
        let hangs = |busy: &Busy| Broken::Hangs { client: busy.client, pod: busy.pod.clone() };
        behind().map(|(busy, _)| busy.failure.get().cloned().map_or_else(|| hangs(busy), Broken::Failed)).collect()
    }
}

impl Drop for BusyConnections {
    fn drop(&mut self) {
        for busy in &self.0 {
            // Ends the thread. Fails if the connection was reset.
            let _ = busy.stream.shutdown(Shutdown::Both);
        }
    }
}
