//! What clients see of the speaker's nftables rules: the steps that Layer 2 and BGP share.

pub mod bgp;
pub mod first_request;
pub mod ipv6_only;
pub mod layer2;
pub mod ordinary_pods;
pub mod pings;
pub mod pod_failover;
pub mod return_path;
pub mod rollout;

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_api::SpeakerForwarding;
use ironlb_lab::probe::{Failure, ONE_SYN, Probe, patience};
use ironlb_lab::{Netns, stray, wait_for};
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::long_connection::BusyConnections;
use crate::namespace::TestNamespace;
use crate::{manifests, owner, release, web};

/// How many more connections each vip gets before each event. Chosen: with three pods or next hops, some of the 20 use
/// each.
const EACH: usize = 5;

/// The clients of two dual-stack Services, one for each traffic policy.
struct Clients<'a> {
    ns: &'a TestNamespace<'a>,
    cluster_vips: [IpAddr; 2],
    local_vips: [IpAddr; 2],
    /// The host of the long connections. They stay open, because a node takes a reused port for the connection that it
    /// remembers.
    host: Netns,
    open: BusyConnections,
    /// The host of the short connections, which reuse ports.
    other_host: Netns,
}

impl<'a> Clients<'a> {
    /// Creates the pods, and the Services in the Eip `SCENARIO-both`.
    async fn new(ns: &'a TestNamespace<'a>, host: Netns, other_host: Netns) -> Result<Self> {
        pod_on_every_node(ns).await?;
        let cluster_vips = service(ns, "web", "both", "").await?;
        let local_vips = service(ns, "local", "both", "externalTrafficPolicy: Local").await?;
        // A node's own connections show that its kube-proxy is ready, also if it gets no packets of clients yet.
        for node in ns.cluster().site.nodes() {
            for vip in [cluster_vips, local_vips].concat() {
                connecting_gives(&node.netns(), (vip, 80).into(), Ok(())).await?;
            }
        }
        Ok(Self { ns, cluster_vips, local_vips, host, open: BusyConnections::default(), other_host })
    }

    fn vips(&self) -> Vec<IpAddr> {
        [self.cluster_vips, self.local_vips].concat()
    }

    /// Opens more connections, and checks that all open ones work after the event. Failures of short connections are
    /// only printed.
    async fn survive(&mut self, name: &str, event: impl Future<Output = Result<()>>) -> Result<()> {
        for node in self.ns.cluster().site.nodes() {
            reports(self.ns, node.name(), |status| status.families.iter().flatten().eq(["IPv4", "IPv6"])).await?;
        }
        let vips = self.vips();
        self.open.open(&self.host, &vips, EACH)?;
        // Together 100 connections per second, as in other scenarios.
        let probes = vips.iter().map(|vip| self.probe(name, *vip, Duration::from_millis(40), patience()));
        let probes: Vec<Probe> = probes.collect::<Result<_>>()?;
        event.await.with_context(|| name.to_owned())?;
        let (broken, open) = (self.open.broken(PATIENCE).await, self.open.count());
        let new: Vec<_> =
            try_join_all(probes.into_iter().map(web::stop)).await?.into_iter().flat_map(|all| all.attempts).collect();
        let failed = new.iter().filter(|attempt| attempt.outcome.is_err()).count();
        self.ns.print(&format!("{name}: {} of {open} open and {failed} of {} new failed", broken.len(), new.len()));
        ensure!(broken.is_empty(), "{name}: {broken:#?}");
        Ok(())
    }

    fn probe(&self, name: &str, vip: IpAddr, interval: Duration, patience: Duration) -> Result<Probe> {
        let log = self.ns.cluster().record(&self.ns.record(&format!("{name}-{vip}.log").replace([' ', ':'], "-")));
        Ok(Probe::start_every(interval, &self.other_host, (vip, 80).into(), &log, patience)?)
    }

    /// Checks that connections which no node knows get a RST, and that an IPv4 packet goes round the nodes at most
    /// once.
    async fn unknown_are_reset(&self, name: &str, vips: &[IpAddr]) -> Result<()> {
        let cluster = self.ns.cluster();
        let mut capture = cluster.capture(&self.ns.record(&name.replace(' ', "-")))?;
        let began = Instant::now();
        let all = vips.repeat(EACH).into_iter().map(|vip| stray::send_until_reset(&self.host, (vip, 80).into()));
        tokio::time::timeout(PATIENCE, try_join_all(all)).await.with_context(|| format!("no {name}"))??;
        self.ns.print(&format!("{name}: after {:.1?}", began.elapsed()));
        let mut recording = capture.look(Clone::clone)?;
        // Packets without a socket have the identification 0, so two of them look like one.
        recording.frames.retain(|frame| frame.packet_id.is_some_and(|(identification, _)| identification != 0));
        for vip in vips {
            let IpAddr::V4(vip) = vip else { continue };
            let most = recording.crossings_to(*vip).into_iter().max().context("no packet was captured")?;
            ensure!(most <= 1 + cluster.site.nodes().len(), "{name}: a packet to {vip} crossed the LAN {most} times");
        }
        Ok(())
    }

    /// Cuts the power of a node with a pod. `failover` waits until clients use other nodes.
    async fn outlive(&self, node: &str, failover: impl Future<Output = Result<()>>) -> Result<()> {
        let cluster = self.ns.cluster();
        let node = cluster.site.node_named(node)?;
        node.cut_power().await?;
        failover.await?;
        self.unknown_are_reset("RST with a dead node", &self.vips()).await?;
        try_join_all(self.cluster_vips.map(|vip| self.get_another_pod(vip))).await?;
        let pods = web::ready_pods(self.ns).await?;
        ensure!(pods.values().any(|on| on == node.name()), "connections failed until the dead pod was not ready");
        node.power_on().await?;
        cluster.site.nodes_ready().await?;
        release::wait_until_ready(cluster).await
    }

    /// Waits for a series of 200 connections of which at most 5 % fail. Chance can only delay such a series. Without
    /// the rules, a third fails in each.
    async fn get_another_pod(&self, vip: IpAddr) -> Result<()> {
        wait_for(PATIENCE, &format!("repeated SYNs to {vip} to get another pod"), || async {
            let probe = self.probe("dead pod", vip, Duration::from_millis(20), Duration::from_secs(10))?;
            let report = web::attempts(probe, 200).await?;
            let retried = report.by_failure().remove(&Failure::SynLost).unwrap_or_default();
            let (failed, all) = (report.failed() - retried, report.attempts.len());
            self.ns.print(&format!("dead pod, {vip}: of {all} new, {retried} needed a retry and {failed} failed"));
            Ok((failed * 20 <= all).then_some(()))
        })
        .await
    }
}

/// Creates the missing pods `web-NODE`. They serve for as long as the grace period of their deletion allows.
pub async fn pod_on_every_node(ns: &TestNamespace<'_>) -> Result<()> {
    let nodes = ns.cluster().site.nodes();
    let container = json!({
        "name": "web", "image": manifests::BACKEND_IMAGE, "args": ["serve", "--grace=3600"],
        "resources": {"requests": {"cpu": "250m"}},
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 1, "timeoutSeconds": 30},
    });
    for node in nodes {
        let metadata = json!({"name": format!("web-{}", node.name()), "labels": {"app": "web"}});
        let spec = json!({"nodeName": node.name(), "terminationGracePeriodSeconds": 1, "containers": [container]});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string();
        wait_for(PATIENCE, "the default ServiceAccount", || async { ns.apply(&pod).await.map(Some) }).await?;
    }
    wait_for(PATIENCE, "a ready pod on every node", || async {
        Ok((web::ready_pods(ns).await?.len() == nodes.len()).then_some(()))
    })
    .await
}

/// Adds or removes a firewall rule on a node.
async fn drop_pings(ns: &TestNamespace<'_>, node: &str, is_on: bool) -> Result<()> {
    let rule = if is_on { "icmp type echo-request drop;" } else { "" };
    let chain = format!("chain in {{ type filter hook input priority 0; {rule} }}");
    let script = format!("add table ip no-ping; delete table ip no-ping; table ip no-ping {{ {chain}; }}");
    ns.cluster().site.node_named(node)?.netns().exec(&["nft", &script]).await.map(drop)
}

/// Creates a dual-stack Service, and returns its addresses. `more` is another line of its spec.
pub async fn service(ns: &TestNamespace<'_>, name: &str, eip: &str, more: &str) -> Result<[IpAddr; 2]> {
    ns.apply(&manifests::service(name, &ns.prefixed(eip), &format!("ipFamilyPolicy: RequireDualStack\n  {more}")))
        .await?;
    two_addresses(ns, name).await
}

async fn two_addresses(ns: &TestNamespace<'_>, name: &str) -> Result<[IpAddr; 2]> {
    wait_for(PATIENCE, &format!("two addresses of {name}"), || async {
        let [one, other] = &ns.addresses(name).await?[..] else { return Ok(None) };
        Ok(Some([one.parse()?, other.parse()?]))
    })
    .await
}

/// Waits until `status.forwarding` of a node's Speaker is as `wanted`.
pub async fn reports(ns: &TestNamespace<'_>, node: &str, wanted: impl Fn(&SpeakerForwarding) -> bool) -> Result<()> {
    wait_for(PATIENCE, &format!("status.forwarding of {node}"), || async {
        let status = owner::speakers(ns.cluster()).await?.remove(node).and_then(|status| status.forwarding);
        ensure!(status.as_ref().is_some_and(&wanted), "it is {status:?}");
        Ok(Some(()))
    })
    .await
}

/// Replaces all speakers by `helm upgrade`.
async fn upgrade(ns: &TestNamespace<'_>) -> Result<()> {
    let annotation = format!("speaker.podAnnotations.upgrade={}", ns.name());
    release::upgrade(ns.cluster(), &["--reuse-values", "--set", &annotation]).await?;
    release::wait_until_ready(ns.cluster()).await
}

async fn answer_ping_and_refuse_other_ports(host: &Netns, vips: &[IpAddr]) -> Result<()> {
    for vip in vips {
        answers_ping(host, *vip).await?;
        connecting_gives(host, (*vip, 81).into(), Err(ErrorKind::ConnectionRefused)).await?;
    }
    Ok(())
}

async fn answers_ping(host: &Netns, address: IpAddr) -> Result<()> {
    wait_for(PATIENCE, &format!("an echo reply of {address}"), || async {
        let output = ping(host, address).await?;
        ensure!(output.contains(&format!("bytes from {address}: ")) && !output.contains("From "), "{output}");
        Ok(Some(()))
    })
    .await
}

/// The output for one echo request. A reply has "bytes from", and an ICMP error has "From".
async fn ping(host: &Netns, address: IpAddr) -> Result<String> {
    host.exec(&["sh", "-c", &format!("ping -n -c 1 -W 1 {address} || true")]).await
}

pub async fn connecting_gives(host: &Netns, target: SocketAddr, wanted: Result<(), ErrorKind>) -> Result<()> {
    wait_for(PATIENCE, &format!("{wanted:?} from {target} for {}", host.name()), || async {
        let outcome =
            host.run(|| TcpStream::connect_timeout(&target, ONE_SYN))?.map(drop).map_err(|error| error.kind());
        ensure!(outcome == wanted, "it gives {outcome:?}");
        Ok(Some(()))
    })
    .await
}
