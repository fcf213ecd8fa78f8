//! The routers of a site: BGP sessions with ironlb, and their next hops for a vip.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_lab::probe::{Attempt, Failure, Probe, Report, patience};
use ironlb_lab::router::PeerSession;
use ironlb_lab::{Bfd, Neighbor, Node, Router, RouterConfig, Software, wait_for};
use serde_json::{Value, json};

use crate::cluster::PATIENCE;
use crate::namespace::{SCENARIO, TestNamespace};
use crate::web;

pub const CLUSTER_AS: u32 = 64512;
pub const ROUTERS_AS: u32 = 64513;

/// The number of missing BFD packets that ends a session. With the interval of tests, a busy router needs more time
/// than three packets. The session still ends before the hold time.
fn bfd_multiplier(interval_ms: u32) -> u8 {
    if interval_ms >= 1000 { 7 } else { 3 }
}

/// The hold time in seconds. Chosen: short, because scenarios wait for it. It is three times the minimum (RFC 4271
/// section 4.2), so a delay of 2 s does not end a session.
pub const HOLD_TIME: u16 = 9;

/// The options that protect BGP sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Protection {
    pub name: &'static str,
    /// Graceful restart (RFC 4724) on both sides.
    pub graceful: bool,
    /// BFD, with the interval of [`TestCluster::bfd_ms`](crate::cluster::TestCluster::bfd_ms).
    pub bfd: bool,
    /// True if the BGP session starts only after BFD is up.
    pub strict: bool,
    /// True if the routers have the cluster's AS number (iBGP).
    pub internal: bool,
}

impl Protection {
    /// Only TCP and the hold time.
    pub const PLAIN: Self = Self { name: "plain", graceful: false, bfd: false, strict: false, internal: false };
    pub const GRACEFUL: Self = Self { name: "graceful restart", graceful: true, ..Self::PLAIN };
    /// BFD.
    pub const BFD: Self = Self { name: "BFD", bfd: true, ..Self::PLAIN };
    /// Graceful restart and BFD.
    pub const BOTH: Self = Self { name: "graceful restart and BFD", graceful: true, bfd: true, ..Self::PLAIN };
    /// BFD must be up before BGP.
    pub const STRICT: Self = Self { name: "strict BFD", bfd: true, strict: true, ..Self::PLAIN };
    /// Graceful restart within one AS.
    pub const INTERNAL: Self = Self { name: "within one AS", graceful: true, internal: true, ..Self::PLAIN };
    /// All combinations.
    pub const ALL: [Self; 6] = [Self::PLAIN, Self::GRACEFUL, Self::INTERNAL, Self::BFD, Self::BOTH, Self::STRICT];
}

/// Starts every router with every node as a neighbor. Applies a BgpConf, and a BgpPeer for each router. Waits until
/// all sessions are established.
pub async fn start(ns: &TestNamespace<'_>, protection: Protection) -> Result<()> {
    let site = &ns.cluster().site;
    ns.apply(&object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS, "listenPort": 179}))).await?;
    for router in site.routers() {
        let nodes = site.nodes().iter();
        let neighbors = nodes.map(|node| {
            // Without `direct`, BIRD looks up an iBGP next hop in the routes that it learned.
            let needs_direct = protection.internal && router.software() == Software::Bird;
            let extra = if needs_direct { "direct;".to_owned() } else { String::new() };
            Neighbor { extra, ..neighbor(node.ipv4(), protection, ns.cluster().bfd_ms) }
        });
        let mut config = neighbors.fold(RouterConfig::new(routers_as(protection)), RouterConfig::neighbor);
        if protection.internal && router.software() == Software::Frr {
            // FRR has a separate limit for iBGP paths. Its default is one.
            config.extra = format!("router bgp {CLUSTER_AS}\n address-family ipv4 unicast\n  maximum-paths ibgp 16\n");
        }
        router.start(config).await?;
        ns.apply(&object(ns, "BgpPeer", &peer_name(ns, router), peer(router.ipv4(), protection, ns.cluster().bfd_ms)))
            .await?;
    }
    established(ns, protection).await
}

/// Waits until every router has a session with every node, and BFD if it is enabled.
pub async fn established(ns: &TestNamespace<'_>, protection: Protection) -> Result<()> {
    let site = &ns.cluster().site;
    for router in site.routers() {
        for node in site.nodes() {
            router.established(node.ipv4()).await?;
        }
        if protection.bfd {
            wait_for(PATIENCE, &format!("BFD of {} with all nodes", router.name()), || async {
                let sessions = router.bfd_sessions().await?;
                let up = sessions.iter().filter(|session| session.is_up).count();
                ensure!(up >= site.nodes().len(), "{up} are up of {sessions:?}");
                Ok(Some(()))
            })
            .await?;
        }
    }
    Ok(())
}

#[must_use]
pub fn peer_name(ns: &TestNamespace<'_>, router: &Router) -> String {
    ns.prefixed(router.name())
}

/// A node as the neighbor of a router.
#[must_use]
pub fn neighbor(node: impl Into<IpAddr>, protection: Protection, bfd_ms: u32) -> Neighbor {
    Neighbor {
        hold_time: HOLD_TIME,
        graceful_restart: protection.graceful,
        bfd: protection.bfd.then(|| Bfd::each(bfd_ms, bfd_multiplier(bfd_ms))),
        ..Neighbor::new(node, CLUSTER_AS)
    }
}

fn routers_as(protection: Protection) -> u32 {
    if protection.internal { CLUSTER_AS } else { ROUTERS_AS }
}

/// The spec of the BgpPeer for a router.
#[must_use]
pub fn peer(router: impl Into<IpAddr>, protection: Protection, bfd_ms: u32) -> Value {
    json!({
        "conf": {"peerAs": routers_as(protection), "neighborAddress": router.into()},
        // One connection attempt per second: scenarios wait for sessions.
        "timers": {"config": {"holdTime": HOLD_TIME.to_string(), "connectRetry": "1"}},
        "gracefulRestart": {"enabled": protection.graceful, "restartTime": 30},
        "bfd": {
            "enabled": protection.bfd, "receiveIntervalMilliseconds": bfd_ms, "transmitIntervalMilliseconds": bfd_ms,
            "detectMultiplier": bfd_multiplier(bfd_ms), "strict": protection.strict,
        },
    })
}

/// A cluster-wide object of OpenELB's API group, with the scenario's label.
#[must_use]
pub fn object(ns: &TestNamespace<'_>, kind: &str, name: &str, spec: Value) -> String {
    let (api, label) = ("network.kubesphere.io/v1alpha2", ns.name());
    let metadata = json!({"name": name, "labels": {SCENARIO: label}});
    json!({"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec}).to_string()
}

/// The next hops for a vip in the router's kernel. Empty without a route.
pub async fn next_hops(router: &Router, vip: impl Into<IpAddr>) -> Result<BTreeSet<IpAddr>> {
    let vip = vip.into();
    let routes = router.kernel_routes().await?;
    let to_vip = routes.iter().filter(|route| route.destination == vip.to_string());
    Ok(to_vip.flat_map(|route| route.next_hops.iter().map(|hop| hop.via)).collect())
}

/// Waits until the kernel of every router has exactly these nodes as next hops for the vip.
pub async fn wait_for_next_hops(ns: &TestNamespace<'_>, vip: Ipv4Addr, nodes: &[&str]) -> Result<()> {
    let site = &ns.cluster().site;
    let wanted: Result<BTreeSet<IpAddr>> = nodes.iter().map(|name| Ok(site.node_named(name)?.ipv4().into())).collect();
    let wanted = wanted?;
    for router in site.routers() {
        wait_for(PATIENCE, &format!("{} to have the next hops {nodes:?} for {vip}", router.name()), || async {
            let next_hops = next_hops(router, vip).await?;
            ensure!(next_hops == wanted, "it has {next_hops:?}");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// Starts to connect to port 80 of a vip from behind a router, 100 times per second. Waits first until all next hops
/// work: each kube-proxy learns a new vip at another time.
pub async fn probe(ns: &TestNamespace<'_>, router: &Router, vip: impl Into<IpAddr>, name: &str) -> Result<Probe> {
    let target = SocketAddr::new(vip.into(), 80);
    web::wait_until_forwarded(ns, &router.netns(), target).await?;
    let file = ns.cluster().record(&format!("{}-{name}.log", ns.record(router.name())));
    Probe::start(&router.client()?, target, &file, patience()).context("a client behind a router")
}

/// Waits until this client has 100 more answers: 1 s.
pub async fn wait_for_answers(router: &Router, probe: &Probe) -> Result<()> {
    let before = probe.so_far().ok();
    wait_for(PATIENCE, &format!("answers behind {}", router.name()), || async {
        Ok((probe.so_far().ok() >= before + 100).then_some(()))
    })
    .await
}

/// A router's session with a node. Fails if the router has no such neighbor.
pub async fn session(router: &Router, node: &Node) -> Result<PeerSession> {
    let session = router.sessions().await?.into_iter().find(|session| session.peer == IpAddr::from(node.ipv4()));
    session.with_context(|| format!("{} has no neighbor {}", router.name(), node.name()))
}

/// A value that stays the same until the session ends. The next session has another value.
pub fn session_mark(router: &Router, session: &PeerSession) -> Result<String> {
    let found = match router.software() {
        Software::Frr => {
            let details: Value = serde_json::from_str(&session.details)?;
            details.get("connectionsEstablished").map(Value::to_string)
        }
        // BIRD shows no counter. It computes the start time of a session from two clocks, so that time differs between
        // two queries.
        _ => {
            let protocol = session.details.split_whitespace().next().unwrap_or_default();
            let starts = router.log("bird")?.matches(&format!(" {protocol}: BGP session established")).count();
            (starts > 0).then(|| starts.to_string())
        }
    };
    found.with_context(|| format!("{} does not show the start of the session: {}", router.name(), session.details))
}

/// True if the node set the R bit at the start of the session (RFC 4724): its speaker was restarted.
pub fn has_restart_bit(router: &Router, session: &PeerSession) -> Result<bool> {
    match router.software() {
        Software::Frr => {
            let details: Value = serde_json::from_str(&session.details)?;
            let bit = details.get("gracefulRestartInfo").and_then(|info| info.get("rBit")?.as_bool());
            bit.with_context(|| format!("no rBit in {details}"))
        }
        _ => {
            let theirs = session.details.split("Neighbor capabilities").nth(1).context("no neighbor's capabilities")?;
            Ok(theirs.contains("Restart recovery"))
        }
    }
}

/// The failures that a client saw during a disruption.
#[derive(Debug)]
pub struct ClientFailures {
    pub attempts: usize,
    pub failures: Vec<FailedConnection>,
    /// From the disruption to the start of the last failed connection.
    pub until_last: Duration,
}

/// A client's connection that failed. Its times show whether a disruption explains the failure.
#[derive(Debug)]
pub struct FailedConnection {
    pub why: Failure,
    pub started: SystemTime,
    pub ended: SystemTime,
}

impl FailedConnection {
    /// True if the connection was open at this time. `blur` is the tolerance for clocks of different processes.
    #[must_use]
    pub fn was_open_at(&self, at: SystemTime, blur: Duration) -> bool {
        self.started <= at + blur && at <= self.ended + blur
    }
}

impl ClientFailures {
    /// Reads a client's results. `begun` is the start of the disruption.
    #[must_use]
    pub fn of(report: &Report, begun: SystemTime) -> Self {
        let failed = |attempt: &Attempt| {
            let why = *attempt.outcome.as_ref().err()?;
            Some(FailedConnection {
                why,
                started: report.started + attempt.started,
                ended: report.started + attempt.ended,
            })
        };
        let failures: Vec<FailedConnection> = report.attempts.iter().filter_map(failed).collect();
        let since = |failed: &FailedConnection| failed.started.duration_since(begun).unwrap_or_default();
        let until_last = failures.iter().map(since).max().unwrap_or_default();
        Self { attempts: report.attempts.len(), failures, until_last }
    }
}

impl fmt::Display for ClientFailures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} connections failed", self.failures.len(), self.attempts)?;
        if self.failures.is_empty() { Ok(()) } else { write!(f, ", the last after {:.0?}", self.until_last) }
    }
}
