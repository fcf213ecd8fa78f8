//! The clients during one step: on the LAN for Layer 2, and behind the router for BGP.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use ironlb_e2e::cluster::{CLIENT, TestCluster};
use ironlb_e2e::long_connection::{BusyConnections, LongConnection};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::{owner, web};
use ironlb_lab::capture::{Capture, Recording};
use ironlb_lab::netns::NIC;
use ironlb_lab::probe::{ONE_SYN, Probe, patience};
use ironlb_lab::{Netns, PATIENCE};

use crate::services::{Protocol, Service};

/// The time between two requests of a client. Chosen: the 40 clients together leave two busy cores time for the upgrade.
const INTERVAL: Duration = Duration::from_millis(100);
/// The number of open connections to each address. Chosen: most runs have one with BGP on each of the three nodes.
const OPEN: usize = 3;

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
    /// No node may claim these by ARP or NDP. A client would miss that if the other host answers first.
    unannounced: BTreeSet<IpAddr>,
}

impl Clients {
    /// `step` is a part of the names of the clients' logs.
    pub(crate) async fn start(ns: &TestNamespace<'_>, services: &[Service], step: usize) -> Result<Self> {
        let cluster = ns.cluster();
        wait_until_answered(ns, services.iter().filter(|service| service.is_announced())).await?;
        let lan = cluster.capture(&format!("lan-{step}"))?;
        let mut clients = Self { new: Vec::new(), open: BusyConnections::default(), lan, unannounced: BTreeSet::new() };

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
                } else {
                    clients.unannounced.insert(target.ip());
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

        check_claims(cluster, &self.lan.stop()?, &self.unannounced).await?;
        Ok(format!("all {answered} requests were answered, and all {} open connections work", self.open.count()))
    }
}

/// Fails if a node has claimed one of these addresses by ARP in the recording, or answers NDP for it now.
async fn check_claims(cluster: &TestCluster, recording: &Recording, addresses: &BTreeSet<IpAddr>) -> Result<()> {
    let mut claims = Vec::new();
    for address in addresses {
        match address {
            IpAddr::V4(v4) => claims.extend(recording.macs_claiming(*v4).keys().map(|mac| (address, mac.to_string()))),
            IpAddr::V6(v6) => {
                // ndisc6 fails if no host answers.
                let command = ["ndisc6", "--multiple", "--quiet", "--retry=1", &v6.to_string(), NIC];
                let macs = cluster.site.netns(CLIENT).exec(&command).await.unwrap_or_default();
                claims.extend(macs.lines().map(|mac| (address, mac.to_lowercase())));
            }
        }
    }

    for node in cluster.site.nodes() {
        let mac = owner::mac_of(node)?.to_string();
        let of_node: Vec<_> = claims.iter().filter(|(_, claimant)| *claimant == mac).collect();
        ensure!(of_node.is_empty(), "{} claims {of_node:?}", node.name());
    }
    let families: BTreeSet<bool> = claims.iter().map(|(address, _)| address.is_ipv4()).collect();
    ensure!(families.len() == 2, "the claims of the other host are missing in {claims:?}");
    Ok(())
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
