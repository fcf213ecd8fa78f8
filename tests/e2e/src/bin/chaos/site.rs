//! The site: its objects, its clients, and the commands for each fault.
//!
//! Three nodes have a second NIC, for the client `c1` and the router. Each has a speaker and a pod of the `Local`
//! Services. A fourth node has no speaker, and can lose its power. The `Cluster` Services have a pod on all four nodes.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_e2e::cluster::{CLIENT, TestCluster};
use ironlb_e2e::fabric::{self, CLUSTER_AS, Protection, ROUTERS_AS};
use ironlb_e2e::long_connection::BusyConnections;
use ironlb_e2e::namespace::{self, TestNamespace};
use ironlb_e2e::{manifests, release};
use ironlb_lab::netns::{SECOND_NIC, SWITCH};
use ironlb_lab::probe::Probe;
use ironlb_lab::{Netns, Node, RouterConfig, Sandbox, Site, SiteSpec, Software};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use serde_json::json;

use crate::plan::{Action, Nic, SERVICES};

/// The time between two connections of a client. Chosen: several sites can run on two cores.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);
/// The time for an answer. Chosen: the client repeats its SYN often enough to get a pod that works.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of new long connections for each Service and round. Chosen: most rounds have one on each of three next
/// hops.
const LONG: usize = 6;
/// The last number of the router's addresses.
const ROUTER: u8 = 241;

/// Starts the site and installs ironlb on the first three nodes.
pub(crate) async fn up(sandbox: &Sandbox, records: &Path) -> Result<TestCluster> {
    let spec = SiteSpec::new(4).router_with_client(Software::Bird);
    let cluster = TestCluster::without_ironlb(sandbox, spec, &[], records).await?;
    for host in [CLIENT, cluster.site.router(1).name()] {
        cluster.site.add_interface(host)?;
    }
    for node in nodes(&cluster) {
        prepare(&cluster.site, node).await?;
        cluster.site.kubectl(&["label", "node", node.name(), "ironlb=yes", "local=yes"]).await?;
    }
    let values = "speaker.nodeSelector.ironlb=yes,controller.nodeSelector.ironlb=yes";
    release::helm(&cluster, "install", &["--set-string", values]).await?;
    Ok(cluster)
}

/// The nodes with a speaker.
pub(crate) fn nodes(cluster: &TestCluster) -> &[Node] {
    &cluster.site.nodes()[..3]
}

/// Gives a node its second interface, and the route to the client behind the router.
async fn prepare(site: &Site, node: &Node) -> Result<()> {
    site.add_interface(node.name())?;
    // By default a node remembers a failed connection for 2 min. A later one from the same port would fail too, in
    // another round. A time below `TIMEOUT` would do the work of the speaker's rules for repeated SYNs.
    node.netns().run(|| std::fs::write("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent", "10"))??;
    let router = Site::second_address(ROUTER).to_string();
    node.netns().exec(&["ip", "route", "replace", "172.20.1.0/24", "via", &router]).await.map(drop)
}

/// The addresses of the Services.
pub(crate) fn vips() -> [Ipv4Addr; 4] {
    [Site::second_address(100), Site::second_address(101), Ipv4Addr::new(172, 22, 0, 1), Ipv4Addr::new(172, 22, 0, 2)]
}

/// Starts the router, and creates the Eips, the pods and the Services.
pub(crate) async fn serve(ns: &TestNamespace<'_>, protection: Protection) -> Result<()> {
    let (cluster, router) = (ns.cluster(), Site::second_address(ROUTER));
    let neighbors = (1..=3).map(|node| {
        let mut neighbor = fabric::neighbor(Site::second_address(node), protection, cluster.bfd_ms);
        // The sessions run on the second LAN.
        neighbor.extra = format!("source address {router};");
        neighbor
    });
    cluster.site.router(1).start(neighbors.fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;
    let [a, b, c, d] = vips();
    let daemon_set = |app: &str, nodes| {
        let node = json!({"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}});
        let containers = [json!({"name": "web", "image": manifests::BACKEND_IMAGE, "env": [node]})];
        let template =
            json!({"metadata": {"labels": {"app": app}}, "spec": {"nodeSelector": nodes, "containers": containers}});
        let all_at_once = json!({"rollingUpdate": {"maxSurge": "100%", "maxUnavailable": 0}});
        let spec =
            json!({"selector": {"matchLabels": {"app": app}}, "template": template, "updateStrategy": all_at_once});
        json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": app}, "spec": spec}).to_string()
    };
    let objects = [
        fabric::object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS})),
        fabric::object(ns, "BgpPeer", "router", fabric::peer(router, protection, cluster.bfd_ms)),
        fabric::object(ns, "Eip", "layer2", json!({"address": format!("{a}-{b}"), "protocol": "layer2"})),
        fabric::object(ns, "Eip", "bgp", json!({"address": format!("{c}-{d}")})),
        daemon_set("local", json!({"local": "yes"})),
        daemon_set("cluster", json!({})),
    ];
    ns.apply(&objects.join("\n")).await?;
    ns.apply(&services(false)).await.map(drop)
}

/// The manifests of the Services. With `is_swapped`, each has the other traffic policy and the pods for it.
fn services(is_swapped: bool) -> String {
    let all = SERVICES.iter().zip(vips()).map(|(name, vip)| {
        let (eip, policy) = name.split_once('-').unwrap_or_default();
        let (app, policy) = if (policy == "local") == is_swapped { ("cluster", "Cluster") } else { ("local", "Local") };
        let more = format!("externalTrafficPolicy: {policy}\n  loadBalancerIP: {vip}");
        manifests::service(name, eip, &more).replace("app: web", &format!("app: {app}"))
    });
    manifests::with_udp(&all.collect::<Vec<_>>().join("---\n"))
}

/// The measuring clients of one Service.
pub(crate) struct Client {
    pub(crate) tcp: Probe,
    pub(crate) udp: Probe,
}

/// Starts the clients of each Service.
pub(crate) fn clients(cluster: &TestCluster) -> Result<Vec<Client>> {
    let start = |(name, vip): (&&str, Ipv4Addr)| {
        let (host, target) = (client_of(cluster, name)?, (vip, 80).into());
        let tcp = Probe::start_every(INTERVAL, &host, target, &cluster.record(&format!("{name}.log")), TIMEOUT)?;
        let target = (vip, manifests::QUERY_PORT).into();
        let udp = Probe::start_udp(INTERVAL, &host, target, &cluster.record(&format!("{name}-udp.log")), TIMEOUT)?;
        Ok(Client { tcp, udp })
    };
    SERVICES.iter().zip(vips()).map(start).collect()
}

/// Opens more long connections to each Service. They stay for up to three rounds, so that earlier owners have some too.
pub(crate) fn open_connections(cluster: &TestCluster, all: &mut [BusyConnections; 4]) -> Result<()> {
    for ((name, vip), open) in SERVICES.into_iter().zip(vips()).zip(all) {
        if open.count() >= 3 * LONG {
            *open = BusyConnections::default();
        }
        open.open(&client_of(cluster, name)?, &[vip.into()], LONG)?;
    }
    Ok(())
}

/// The destinations to which the nodes translate a client's connection to a vip, one for each conntrack entry.
pub(crate) async fn conntrack_targets(cluster: &TestCluster, client: SocketAddr, vip: Ipv4Addr) -> Result<Vec<IpAddr>> {
    let command = format!("conntrack -L -p tcp --src {} --sport {} --dst {vip}", client.ip(), client.port());
    let mut targets = Vec::new();
    for node in nodes(cluster) {
        for entry in node.netns().exec(&command.split(' ').collect::<Vec<_>>()).await?.lines() {
            // The second source is that of the replies.
            let source = entry.split(' ').filter_map(|word| word.strip_prefix("src=")).nth(1);
            targets.push(source.with_context(|| format!("no second source in {entry}"))?.parse()?);
        }
    }
    Ok(targets)
}

/// The addresses of all pods of the site.
pub(crate) async fn pod_addresses(cluster: &TestCluster) -> Result<Vec<IpAddr>> {
    let pods = Api::<Pod>::all(cluster.site.client()).list(&ListParams::default()).await?;
    Ok(pods.into_iter().filter_map(|pod| pod.status?.pod_ip?.parse().ok()).collect())
}

fn client_of(cluster: &TestCluster, service: &str) -> Result<Netns> {
    if service.starts_with("bgp") { cluster.site.router(1).client() } else { Ok(cluster.site.netns(CLIENT)) }
}

/// Makes the client on the LAN ask by ARP again, as a new client does. A node's kernel serves old clients without a
/// speaker.
pub(crate) async fn forget_neighbors(cluster: &TestCluster) -> Result<()> {
    cluster.site.netns(CLIENT).exec(&["ip", "neighbor", "flush", "dev", SECOND_NIC, "nud", "reachable"]).await.map(drop)
}

/// The status, reason and message of a Service's condition `Announced`.
pub(crate) async fn announced(ns: &TestNamespace<'_>, service: &str) -> Result<String> {
    let found = namespace::condition_of(&ns.get_service(service).await?, condition::ANNOUNCED);
    Ok(found
        .map_or_else(|| "missing".to_owned(), |found| format!("{} {}: {}", found.status, found.reason, found.message)))
}

/// Checks that no upgrade is in progress, all pods are ready, a controller leads, every node advertises, and every
/// Service is announced.
pub(crate) async fn is_whole(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let speakers =
        Api::<DaemonSet>::namespaced(cluster.site.client(), release::NAMESPACE).get("ironlb-speaker").await?;
    let status = speakers.status.unwrap_or_default();
    let pods = release::pods(cluster, "speaker").await?;
    let is_current =
        status.observed_generation == speakers.metadata.generation && status.updated_number_scheduled == Some(3);
    ensure!(is_current && pods.len() == 3 && pods.values().all(release::is_ready), "the speakers' pods are not ready");
    let pods = Api::<Pod>::namespaced(cluster.site.client(), ns.name()).list(&ListParams::default()).await?.items;
    ensure!(pods.len() == 3 + 4 && pods.iter().all(release::is_ready), "the pods of the Services are not ready");
    release::leader(cluster).await?.context("no controller leads")?;
    for (name, vip) in SERVICES.into_iter().zip(vips()) {
        if name.starts_with("bgp") {
            let next_hops = fabric::next_hops(cluster.site.router(1), vip).await?;
            ensure!(next_hops.len() == 3, "{name} has only the next hops {next_hops:?}");
        }
        let shown = announced(ns, name).await?;
        ensure!(shown.starts_with("True"), "Announced of {name} is {shown}");
    }
    Ok(())
}

/// Begins or ends a fault on these nodes. `id` is different for each fault of a run.
pub(crate) async fn set(ns: &TestNamespace<'_>, action: Action, nodes: &[&Node], id: &str, is_on: bool) -> Result<()> {
    let (cluster, site) = (ns.cluster(), &ns.cluster().site);
    let names: Vec<&str> = nodes.iter().map(|node| node.name()).collect();
    let ports = |nic| {
        let port = move |name: &&str| if nic == Nic::Cluster { (*name).to_owned() } else { Site::second_port(name) };
        names.iter().map(port).collect::<Vec<_>>()
    };
    let kubectl = async |before: &[&str], after: &[&str]| ns.kubectl(&[before, &names, after].concat()).await.map(drop);
    // Each fault has its own table, so that it can end alone.
    let drop_frames = async |nic, rules: &[&str]| {
        let table = format!("bridge {id}");
        let mut script = format!("add table {table}; delete table {table}");
        if is_on {
            script +=
                &format!("; add table {table}; add chain {table} forward {{ type filter hook forward priority 0; }}");
            for rule in rules {
                let rule = rule.replace("PORTS", &format!("{{ {} }}", ports(nic).join(", ")));
                script += &format!("; add rule {table} forward {rule} drop");
            }
        }
        site.netns(SWITCH).exec(&["nft", &script]).await.map(drop)
    };
    let annotate =
        |key: &str, value| release::patch_speakers(cluster, json!({"metadata": {"annotations": {key: value}}}));
    match action {
        Action::Power => {
            for node in nodes {
                let has_speaker = self::nodes(cluster).iter().any(|other| other.name() == node.name());
                if !has_speaker {
                    if is_on { node.cut_power().await? } else { node.power_on().await? }
                } else if is_on {
                    site.cable(&Site::second_port(node.name()), false)?;
                    node.cut_power().await?;
                    site.remove_interface(node.name())?;
                } else {
                    node.power_on().await?;
                    prepare(site, node).await?;
                }
            }
            Ok(())
        }
        Action::Unplug(nic) => {
            let mut powered = nodes.iter().zip(ports(nic)).filter(|(node, _)| node.has_power());
            powered.try_for_each(|(_, port)| site.cable(&port, !is_on))
        }
        Action::Mute(nic) => drop_frames(nic, &["iifname PORTS"]).await,
        Action::Deafen(nic) => drop_frames(nic, &["oifname PORTS"]).await,
        Action::LoseFrames => {
            let rules = ["iifname PORTS numgen random mod 100 < 40", "oifname PORTS numgen random mod 100 < 40"];
            drop_frames(Nic::Clients, &rules).await
        }
        Action::BlockApiServer => {
            drop_frames(Nic::Cluster, &["iifname PORTS tcp dport 6443", "oifname PORTS tcp sport 6443"]).await
        }
        Action::KillApiServer if is_on => site.api_server().kill(),
        Action::KillApiServer => {
            site.api_server().start()?;
            site.api_ready().await
        }
        Action::Stall(service) => signal(nodes, service, if is_on { Node::freeze } else { Node::thaw }),
        Action::Kill(service) if is_on => signal(nodes, service, Node::kill),
        Action::Upgrade if is_on => annotate("upgrade", Some(id)).await,
        Action::Rollback => annotate("rollback", is_on.then_some(id)).await,
        Action::StuckUpgrade => release::set_stuck_upgrade(cluster, is_on).await,
        Action::Cordon => kubectl(&[if is_on { "cordon" } else { "uncordon" }], &[]).await,
        Action::Drain => {
            kubectl(
                &["annotate", "--overwrite", "node"],
                &[if is_on { "ironlb.io/drain=true" } else { "ironlb.io/drain-" }],
            )
            .await
        }
        Action::RemoveLocalPod => {
            kubectl(&["label", "--overwrite", "node"], &[if is_on { "local=no" } else { "local=yes" }]).await
        }
        Action::ReplaceClusterPod if is_on => ns.kubectl(&["rollout", "restart", "daemonset/cluster"]).await.map(drop),
        Action::SwapPolicies => ns.apply(&services(is_on)).await.map(drop),
        Action::DeleteServices if is_on => ns.kubectl(&["delete", "services", "--all"]).await.map(drop),
        Action::DeleteServices => {
            ns.apply(&services(false)).await?;
            // Another fault may stop the controllers. So this one lasts until the Services have addresses.
            futures::future::try_join_all(SERVICES.map(|name| ns.address_of(name))).await.map(drop)
        }
        Action::Kill(_) | Action::Upgrade | Action::ReplaceClusterPod => Ok(()),
    }
}

/// Sends a signal to all speakers or controllers of these nodes.
fn signal(nodes: &[&Node], service: &str, send: fn(&Node, u32) -> Result<()>) -> Result<()> {
    for node in nodes {
        for process in node.processes()? {
            if release::is_ironlb(&process) && process.command.split_whitespace().nth(1) == Some(service) {
                send(node, process.lab_pid)?;
            }
        }
    }
    Ok(())
}
