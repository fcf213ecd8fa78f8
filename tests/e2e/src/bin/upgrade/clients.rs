//! The clients during one step: on the LAN for Layer 2, and behind the router for BGP.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use ironlb_e2e::cluster::{CLIENT, TestCluster};
use ironlb_e2e::long_connection::{BusyConnections, LongConnection};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::{owner, web};
use ironlb_lab::capture::Capture;
use ironlb_lab::probe::{ONE_SYN, Probe, patience};
use ironlb_lab::{Netns, PATIENCE};

use crate::services::{Protocol, Service};

/// The time between two requests of a client. Chosen: the 40 clients together leave two cores time for the upgrade.
const INTERVAL: Duration = Duration::from_millis(50);
/// The number of open connections to each address. Chosen: with BGP, most runs have one on each of the three nodes.
const OPEN: usize = 6;

/// New TCP connections, or UDP queries, from one host to one address.
struct Client {
    name: String,
    must_be_answered: bool,
    probe: Probe,
}

pub(crate) struct Clients {
    new: Vec<Client>,
    open: BusyConnections,
    lan: Capture,
    /// No node may claim these by ARP. A client would miss that if the other host answers first.
    unannounced: Vec<Ipv4Addr>,
}

impl Clients {
    /// `step` is a part of the names of the clients' logs.
    pub(crate) async fn start(ns: &TestNamespace<'_>, services: &[Service], step: usize) -> Result<Self> {
        let cluster = ns.cluster();
        wait_until_answered(ns, services.iter().filter(|service| service.is_announced())).await?;
        let lan = cluster.capture(&format!("lan-{step}"))?;
        let mut clients = Self { new: Vec::new(), open: BusyConnections::default(), lan, unannounced: Vec::new() };

        for service in services {
            let must_be_answered = service.is_announced();
            let timeout = if must_be_answered { patience() } else { ONE_SYN };
            for (host, target) in paths(cluster, service)? {
                let name = |transport| format!("{}-{}-{}-{transport}", service.name, host.name(), target.ip());
                let log = |transport| cluster.record(&format!("{}-{step}.log", name(transport)));
                let probe = Probe::start_every(INTERVAL, &host, target, &log("tcp"), timeout)?;
                clients.new.push(Client { name: name("tcp"), must_be_answered, probe });
                let probe = Probe::start_udp(INTERVAL, &host, target, &log("udp"), timeout)?;
                clients.new.push(Client { name: name("udp"), must_be_answered, probe });

                if must_be_answered {
                    (0..OPEN).try_for_each(|_| clients.open.add(LongConnection::open(&host, target)?))?;
                } else if let IpAddr::V4(vip) = target.ip() {
                    clients.unannounced.push(vip);
                }
            }
        }
        Ok(clients)
    }

    /// Stops the clients, and returns a summary. Fails if a request failed, if an open connection broke, or if a node
    /// announced an address that it must not announce.
    pub(crate) async fn end(self, cluster: &TestCluster) -> Result<String> {
        let stop =
            async |client: Client| anyhow::Ok((client.name, client.must_be_answered, web::stop(client.probe).await?));
        let mut answered = 0;
        for (name, must_be_answered, report) in try_join_all(self.new.into_iter().map(stop)).await? {
            let wanted = if must_be_answered { report.attempts.len() } else { 0 };
            ensure!(
                !report.attempts.is_empty() && report.ok() == wanted,
                "{name} should have {wanted} answers: {report}"
            );
            answered += report.ok();
        }

        let broken = self.open.broken(PATIENCE).await;
        ensure!(broken.is_empty(), "open connections broke: {broken:?}");

        let recording = self.lan.stop()?;
        for node in cluster.site.nodes() {
            let mac = owner::mac_of(node)?;
            for vip in &self.unannounced {
                ensure!(!recording.macs_claiming(*vip).contains_key(&mac), "{} claimed {vip} by ARP", node.name());
            }
        }
        Ok(format!("all {answered} requests were answered, and all {} open connections work", self.open.count()))
    }
}

/// Waits until the clients get an answer from each address of these Services, many times in a row.
pub(crate) async fn wait_until_answered(
    ns: &TestNamespace<'_>,
    services: impl IntoIterator<Item = &Service>,
) -> Result<()> {
    for service in services {
        for (host, target) in paths(ns.cluster(), service)? {
            web::wait_until_forwarded(ns, &host, target).await?;
        }
    }
    Ok(())
}

/// Each host with clients of the Service, with each address.
fn paths(cluster: &TestCluster, service: &Service) -> Result<Vec<(Netns, SocketAddr)>> {
    let (on_lan, behind_router) = (cluster.site.netns(CLIENT), cluster.site.router(1).client()?);
    let hosts = match service.protocol {
        Protocol::Layer2 => vec![on_lan],
        Protocol::Bgp => vec![behind_router],
        Protocol::Both => vec![on_lan, behind_router],
    };
    Ok(hosts.iter().flat_map(|host| service.vips.map(|vip| (host.clone(), (vip, service.port()).into()))).collect())
}
