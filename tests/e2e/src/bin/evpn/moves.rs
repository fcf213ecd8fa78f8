//! The announcements of a new owner reach the clients.
//!
//! The clients and the leaves keep their neighbor entries for longer than a test waits. So only the frames of ironlb
//! can end an outage.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_e2e::cluster::CLIENT;
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::runner::Scenario;
use ironlb_e2e::scenarios::connections::layer2::drain_all_except;
use ironlb_e2e::scenarios::connections::{connecting_gives, service};
use ironlb_e2e::{owner, web};
use ironlb_lab::capture::Capture;
use ironlb_lab::netns::NIC;
use ironlb_lab::probe::{Gap, ONE_SYN, Probe};
use ironlb_lab::{Netns, Node, PATIENCE, Router, wait_for};

use crate::{LOCAL, prepare, serve, vips};

pub(crate) const SCENARIOS: [Scenario; 6] = [
    Scenario {
        name: "new-address",
        shows: "clients reach a new Service, also a routed client in IPv6",
        first_address: 131,
        run: |ns| Box::pin(new_address(ns)),
    },
    Scenario {
        name: "lost-link",
        shows: "clients follow the vips when the owner loses its link",
        first_address: 132,
        run: |ns| Box::pin(leave_n1(ns, async { ns.cluster().site.cable("n1", false) })),
    },
    Scenario {
        name: "hung-owner",
        shows: "clients follow the vips when the owner hangs, and its port keeps the carrier",
        first_address: 133,
        run: |ns| Box::pin(leave_n1(ns, async { ns.cluster().site.isolate("n1") })),
    },
    Scenario {
        name: "local-pod",
        shows: "clients follow the vips of a Local Service when the owner's pod ends",
        first_address: 134,
        run: |ns| Box::pin(leave_n1(ns, async { ns.kubectl(&["delete", "pod", "web-n1", "--wait=false"]).await })),
    },
    Scenario {
        name: "reused-address",
        shows: "clients reach a new Service that has the addresses of a deleted one, on another node",
        first_address: 135,
        run: |ns| Box::pin(leave_n1(ns, replace_service(ns))),
    },
    Scenario {
        name: "cordon",
        shows: "clients stop sending to a cordoned node",
        first_address: 136,
        run: |ns| Box::pin(leave_n1(ns, ns.kubectl(&["cordon", "n1"]))),
    },
];

/// A new owner announces its vip for 4 s.
pub(crate) const AFTER_ANNOUNCEMENTS: Duration = Duration::from_secs(5);

/// Chosen: three clients together make about 100 connections per second, as in other scenarios.
const INTERVAL: Duration = Duration::from_millis(30);

/// The outage is the sum of all longer times without an answer, because an event can cause several. Chosen: more than
/// one attempt is missing.
const LONG_GAP: Duration = Duration::from_millis(80);

/// A client and the vip that it uses.
struct Client {
    name: &'static str,
    host: Netns,
    /// The host that resolves the vip: the client itself, or its router.
    last_hop: Netns,
    vip: IpAddr,
}

impl Client {
    fn probe(&self, ns: &TestNamespace<'_>) -> Result<Probe> {
        let log = ns.cluster().record(&ns.record(&format!("{}-{}.log", self.host.name(), self.vip).replace(':', "-")));
        Ok(Probe::start_every(INTERVAL, &self.host, (self.vip, 80).into(), &log, ONE_SYN)?)
    }

    /// Waits until the client sends to this node, and gets an answer. Returns the time at which its last hop had the
    /// node's MAC address.
    async fn follows(&self, node: &Node, probe: &Probe) -> Result<Instant> {
        wait_for(PATIENCE, &format!("{} to be sent to {}", self.name, node.name()), || async {
            let entry = self.last_hop.exec(&["ip", "neighbor", "show", &self.vip.to_string()]).await?;
            ensure!(entry.contains(node.mac()), "{} has {entry:?}", self.last_hop.name());
            Ok(Some(()))
        })
        .await?;
        let (at, since) = (Instant::now(), probe.so_far().elapsed);
        wait_for(PATIENCE, &format!("an answer for {}", self.name), || async {
            Ok(probe.so_far().successes().any(|(attempt, _)| attempt.started > since).then_some(at))
        })
        .await
    }
}

/// The clients that an announcement must reach. An IPv6 host in the subnet is not among them.
fn clients(ns: &TestNamespace<'_>) -> Result<[Client; 3]> {
    let ([v4, v6], router, host) = (vips(ns, 0)?, router(ns)?, ns.cluster().site.netns(CLIENT));
    Ok([
        Client { name: "IPv4 in the subnet", host: host.clone(), last_hop: host, vip: v4 },
        Client { name: "routed IPv4", host: router.client()?, last_hop: router.netns(), vip: v4 },
        Client { name: "routed IPv6", host: router.client()?, last_hop: router.netns(), vip: v6 },
    ])
}

fn router<'a>(ns: &TestNamespace<'a>) -> Result<&'a Router> {
    ns.cluster().site.routers().last().context("the site has no router")
}

async fn new_address(ns: &TestNamespace<'_>) -> Result<()> {
    keep_entries(ns).await?;
    prepare(ns, 1, "n2").await?;
    clients_follow(ns, &clients(ns)?, service(ns, "web", "both", LOCAL)).await
}

/// The event moves the vips from n1 to n2. The Service is `Local`, so that no outage depends on pod failover.
async fn leave_n1<T>(ns: &TestNamespace<'_>, event: impl Future<Output = Result<T>>) -> Result<()> {
    keep_entries(ns).await?;
    let vips = serve(ns, "n1", LOCAL).await?;
    drain_all_except(ns, &["n1", "n2"]).await?;
    tokio::time::sleep(AFTER_ANNOUNCEMENTS).await;
    let clients = clients(ns)?;
    for client in &clients {
        connecting_gives(&client.host, (client.vip, 80).into(), Ok(())).await?;
    }
    crate::owned_by(ns, &vips, "n1").await?;
    clients_follow(ns, &clients, event).await
}

async fn replace_service(ns: &TestNamespace<'_>) -> Result<()> {
    ns.kubectl(&["delete", "service", "web"]).await?;
    drain_all_except(ns, &["n2"]).await?;
    service(ns, "web", "both", LOCAL).await.map(drop)
}

/// Checks that n2 serves all clients after the event, and prints their outages.
async fn clients_follow<T>(
    ns: &TestNamespace<'_>,
    clients: &[Client],
    event: impl Future<Output = Result<T>>,
) -> Result<()> {
    let site = &ns.cluster().site;
    // Only for a reader who looks for the cause of a failure.
    let _capture = Capture::start(&site.switch_of("n2"), "n2", &ns.cluster().record(&ns.record("n2.pcap")))?;
    let probes: Vec<Probe> = clients.iter().map(|client| client.probe(ns)).collect::<Result<_>>()?;
    let began = Instant::now();
    let followed = clients.iter().zip(&probes).map(|(client, probe)| client.follows(site.node(2), probe));
    let (_, followed) = tokio::try_join!(event, try_join_all(followed))?;
    let speakers = owner::speakers(ns.cluster()).await?;

    let reports = try_join_all(probes.into_iter().map(web::stop)).await?;
    for ((client, report), at) in clients.iter().zip(reports).zip(followed) {
        let outage: Duration = report.gaps().into_iter().map(Gap::length).filter(|gap| *gap > LONG_GAP).sum();
        let (outage, after) = (outage.as_secs_f64(), at.duration_since(began).as_secs_f64());
        ns.print(&format!("{}: outage {outage:.2} s, sent to n2 after {after:.1} s", client.name));
    }
    // The owner announces a vip again after a failed answer check, which would hide a fault of the first announcements.
    let mut withheld = speakers.into_values().filter_map(|status| status.withheld).flatten();
    let failed = withheld.find(|vip| matches!(vip.reason.as_deref(), Some("NoArpReply" | "WrongResponder")));
    ensure!(failed.is_none(), "the clients followed only after a failed answer check: {failed:?}");

    // An IPv6 host in the subnet resolves the vip again when its own timers end.
    let ([_, v6], host) = (vips(ns, 0)?, site.netns(CLIENT));
    host.exec(&["ip", "neighbor", "flush", "to", &v6.to_string()]).await?;
    connecting_gives(&host, (v6, 80).into(), Ok(())).await
}

/// No client and no router tests or removes an entry within [`PATIENCE`].
async fn keep_entries(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let interface = if site.leaves().is_empty() { NIC } else { "br0" };
    let routers = site.routers().iter().map(|router| (router.netns(), interface));
    // Linux takes a random part of `base_reachable_time`, at least half of it.
    let seconds = 2 * PATIENCE.as_secs();
    for (host, interface) in routers.chain([(site.netns(CLIENT), NIC)]) {
        let timers = [
            ("base_reachable_time_ms", 1000 * seconds),
            ("delay_first_probe_time", seconds),
            ("gc_stale_time", seconds),
        ];
        for (family, (timer, value)) in
            ["ipv4", "ipv6"].into_iter().flat_map(|family| timers.map(|timer| (family, timer)))
        {
            host.run(|| {
                std::fs::write(format!("/proc/sys/net/{family}/neigh/{interface}/{timer}"), value.to_string())
            })??;
        }
    }
    Ok(())
}
