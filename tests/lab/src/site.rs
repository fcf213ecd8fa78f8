//! Brings a site up, and gives access to its parts.

mod commands;
mod evpn;
mod faults;
mod second_lan;

pub(crate) use self::commands::{tail, with_kubeconfig};

use std::collections::BTreeMap;
use std::fmt;
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node as NodeObject, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{Api, ListParams, PostParams};
use serde_json::json;

use crate::binaries::Binaries;
use crate::control_plane::{ControlPlane, KUBELET_CLIENT, admin_client};
use crate::daemon::Daemon;
use crate::netns::{Netns, run_blocking};
use crate::node::Node;
use crate::router::Router;
use crate::spec::{Address, SiteSpec};
use crate::wait::{PATIENCE, wait_for};
use crate::{Sandbox, lan};

const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// A running site. [`Site::down`] or the end of the sandbox ends the site.
pub struct Site {
    spec: SiteSpec,
    binaries: Binaries,
    control_plane: ControlPlane,
    nodes: Vec<Node>,
    routers: Vec<Router>,
    client: kube::Client,
}

impl Site {
    /// Brings the site up inside the sandbox. When this function returns, every node is Ready. A sandbox holds one site
    /// at a time. Fails if a program is missing or ends. The message contains the end of its log.
    pub async fn up(_sandbox: &Sandbox, spec: SiteSpec) -> Result<Self> {
        spec.check()?;
        let begin = Instant::now();
        let step = |what: &str| eprintln!("lab: {:5.1} s  {what}", begin.elapsed().as_secs_f32());
        let binaries = Binaries::find()?;
        let (control_plane, nodes, hosts) = {
            let (spec, binaries) = (spec.clone(), binaries.clone());
            run_blocking(move || describe(&spec, &binaries)).await??
        };
        step("keys, certificates and configuration");
        control_plane.etcd.start()?;
        control_plane.api_server.start()?;
        run_blocking(move || lan::build(&hosts)).await??;
        step("LAN, etcd and API server started");
        let client = admin_client().await?;
        let hosts = (1..).zip(&spec.routers).map(|(number, router)| (Address::router(number, router.client), router));
        let routers = hosts.map(|(address, router)| Router::new(&address, router.software)).collect();
        let site = Self { spec, binaries, control_plane, nodes, routers, client };
        let brought_up = async {
            if site.spec.is_evpn {
                site.build_fabric().await?;
                step("EVPN fabric");
            }
            tokio::try_join!(site.bring_up_control_plane(&step), site.bring_up_nodes(&step))?;
            site.nodes_ready().await?;
            step("all nodes Ready");
            tokio::try_join!(site.account_exists(), site.services_work()).map(drop)
        };
        if let Err(error) = site.watch(brought_up).await {
            site.dump_logs().await;
            return Err(error);
        }
        step("default ServiceAccount exists, Services work on every node");
        Ok(site)
    }

    /// Runs `work`. Fails at once if a program of the site ends by itself. The message contains the end of its log.
    pub async fn watch<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut work = std::pin::pin!(work);
        loop {
            let outcome = tokio::time::timeout(WATCH_INTERVAL, &mut work).await;
            // Also after a failure of `work`: a program that ended is the more likely cause.
            self.check()?;
            if let Ok(outcome) = outcome {
                return outcome;
            }
        }
    }

    /// Fails if a program of the site has ended by itself.
    pub fn check(&self) -> Result<()> {
        self.daemons().try_for_each(Daemon::check)?;
        self.routers.iter().try_for_each(Router::check)
    }

    /// Waits for the API server, then starts the programs that need it.
    async fn bring_up_control_plane(&self, step: &impl Fn(&str)) -> Result<()> {
        self.api_ready().await?;
        step("API server ready");
        self.control_plane.controller_manager.start()?;
        self.control_plane.scheduler.start()?;
        for node in &self.nodes {
            node.start_proxy()?;
        }
        self.let_api_server_call_kubelets().await
    }

    async fn bring_up_nodes(&self, step: &impl Fn(&str)) -> Result<()> {
        for node in &self.nodes {
            node.boot()?;
        }
        try_join_all(self.nodes.iter().map(|node| async {
            node.start_runtime(&self.spec.images).await?;
            node.start_kubelet()
        }))
        .await?;
        step("images imported, kubelets started");
        Ok(())
    }

    /// Waits until the API server is ready.
    pub async fn api_ready(&self) -> Result<()> {
        wait_for(PATIENCE, "the API server", || async {
            let request = http::Request::get("/readyz").body(Vec::new())?;
            Ok((self.client.request_text(request).await? == "ok").then_some(()))
        })
        .await
    }

    /// Waits until the nodes with power have recovered from an outage of the API server.
    ///
    /// Each kubelet has renewed its Lease, each node is Ready, and each kube-proxy forwards to the API server. A
    /// kubelet notices a dead connection after up to 45 s. kube-proxy asks for the endpoints of the API server again
    /// after up to 1 min (measured).
    pub async fn nodes_recovered(&self) -> Result<()> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), "kube-node-lease");
        let versions = || async {
            let list = leases.list(&ListParams::default()).await?;
            Ok::<_, anyhow::Error>(
                list.into_iter()
                    .map(|lease| (lease.metadata.name, lease.metadata.resource_version))
                    .collect::<BTreeMap<_, _>>(),
            )
        };
        let before = versions().await?;
        wait_for(PATIENCE, "every kubelet to renew its Lease", || async {
            let now = versions().await?;
            let mut powered =
                self.nodes.iter().filter(|node| node.has_power()).map(|node| Some(node.name().to_owned()));
            Ok(powered.all(|name| now.get(&name).is_some_and(|new| Some(new) != before.get(&name))).then_some(()))
        })
        .await?;
        self.services_work().await?;
        self.nodes_ready().await
    }

    /// Waits until each node with power is Ready. A Ready condition from before a power cut does not count.
    pub async fn nodes_ready(&self) -> Result<()> {
        let api: Api<NodeObject> = Api::all(self.client.clone());
        wait_for(PATIENCE, "all nodes to be Ready", || async {
            let list = api.list(&ListParams::default()).await?;
            let object_of =
                |node: &Node| list.iter().find(|object| object.metadata.name.as_deref() == Some(node.name()));
            let mut powered = self.nodes.iter().filter_map(|node| Some((node, node.powered_since()?)));
            Ok(powered
                .all(|(node, since)| object_of(node).is_some_and(|object| is_ready_since(object, since)))
                .then_some(()))
        })
        .await
    }

    /// Waits for the default ServiceAccount. Without it, the API server refuses new pods.
    async fn account_exists(&self) -> Result<()> {
        let api: Api<ServiceAccount> = Api::default_namespaced(self.client.clone());
        wait_for(PATIENCE, "the default ServiceAccount", || async { Ok(api.get_opt("default").await?) }).await.map(drop)
    }

    /// Waits until kube-proxy forwards to the API server's Service, on each node with power.
    async fn services_work(&self) -> Result<()> {
        let powered = self.nodes.iter().filter(|node| node.has_power());
        try_join_all(powered.map(|node| async {
            wait_for(PATIENCE, &format!("kube-proxy of {}", node.name()), || async {
                let (namespace, service) = (node.netns(), self.spec.families.api_service());
                run_blocking(move || {
                    namespace.run(|| TcpStream::connect_timeout(&service, Duration::from_millis(200)))
                })
                .await???;
                Ok(Some(()))
            })
            .await
        }))
        .await
        .map(drop)
    }

    /// Allows the API server to call the kubelets, for `kubectl logs` and `kubectl exec`.
    async fn let_api_server_call_kubelets(&self) -> Result<()> {
        let binding: ClusterRoleBinding = serde_json::from_value(json!({
            "metadata": {"name": "lab:apiserver-calls-kubelets"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "system:kubelet-api-admin"},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": KUBELET_CLIENT}],
        }))?;
        let api: Api<ClusterRoleBinding> = Api::all(self.client.clone());
        api.create(&PostParams::default(), &binding).await.context("the API server's permission to call kubelets")?;
        Ok(())
    }

    /// A client of the API server with all permissions. Clones share its connections.
    pub fn client(&self) -> kube::Client {
        self.client.clone()
    }

    /// Node `number`, counted from 1.
    ///
    /// # Panics
    /// The site has no such node.
    pub fn node(&self, number: usize) -> &Node {
        assert!((1..=self.nodes.len()).contains(&number), "the site has nodes 1 to {}", self.nodes.len());
        &self.nodes[number - 1]
    }

    /// The node with this name. A pod has it in `spec.nodeName`.
    pub fn node_named(&self, name: &str) -> Result<&Node> {
        self.nodes.iter().find(|node| node.name() == name).with_context(|| format!("the site has no node {name}"))
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Router `number`, counted from 1.
    ///
    /// # Panics
    /// The site has no such router.
    pub fn router(&self, number: usize) -> &Router {
        assert!((1..=self.routers.len()).contains(&number), "the site has routers 1 to {}", self.routers.len());
        &self.routers[number - 1]
    }

    pub fn routers(&self) -> &[Router] {
        &self.routers
    }

    /// The network namespace of a host: a node, a client (`c1`), the control plane (`cp`) or the switch (`lan`). In the
    /// switch, each interface has the name of its host.
    pub fn netns(&self, name: &str) -> Netns {
        Netns::named(name)
    }

    /// The API server. Call [`Site::api_ready`] after a start.
    pub fn api_server(&self) -> &Daemon {
        &self.control_plane.api_server
    }

    /// Imports an image from an OCI archive, on each node with power. Fails if a runtime does not run.
    pub async fn import_image(&self, archive: &Path) -> Result<()> {
        let powered = self.nodes.iter().filter(|node| node.has_power());
        try_join_all(powered.map(|node| node.import_image(archive))).await.map(drop)
    }

    /// The programs of the control plane and of all nodes.
    pub(crate) fn daemons(&self) -> impl Iterator<Item = &Daemon> {
        let plane = &self.control_plane;
        let own = [&plane.etcd, &plane.api_server, &plane.controller_manager, &plane.scheduler];
        own.into_iter().chain(self.nodes.iter().flat_map(Node::components))
    }

    /// Takes the site down. The sandbox is then as empty as before.
    pub async fn down(self) -> Result<()> {
        try_join_all(self.routers.iter().map(Router::stop)).await?;
        if self.spec.is_evpn {
            self.leave_fabric()?;
        }
        for node in &self.nodes {
            node.remove().await?;
        }
        for daemon in self.daemons() {
            daemon.kill()?;
        }
        let hosts = self.spec.hosts();
        for host in hosts.iter().filter(|host| host.node.is_none()).chain([&Address::control_plane()]) {
            lan::detach(&host.name)?;
            host.router_client.as_ref().map_or(Ok(()), lan::detach_client)?;
        }
        lan::remove()?;
        for entry in std::fs::read_dir(crate::sandbox::SITE_DIRECTORY)? {
            let path = entry?.path();
            if path.is_dir() { std::fs::remove_dir_all(path)? } else { std::fs::remove_file(path)? }
        }
        Ok(())
    }
}

impl fmt::Debug for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // kube's client does not implement Debug.
        f.debug_struct("Site").field("spec", &self.spec).field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

/// Writes all files and describes all programs.
fn describe(spec: &SiteSpec, binaries: &Binaries) -> Result<(ControlPlane, Vec<Node>, Vec<Address>)> {
    let mut hosts = spec.hosts();
    hosts.push(Address::control_plane());
    let control_plane = ControlPlane::prepare(spec, binaries)?;
    let minor_version = binaries.minor_version()?;
    let nodes = hosts.iter().filter(|host| host.node.is_some());
    let nodes = nodes.map(|host| Node::prepare(spec, host, &hosts, binaries, minor_version)).collect::<Result<_>>()?;
    Ok((control_plane, nodes, hosts))
}

fn is_ready_since(node: &NodeObject, since: SystemTime) -> bool {
    let conditions = node.status.iter().filter_map(|status| status.conditions.as_ref()).flatten();
    let since = since.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    conditions.into_iter().any(|condition| {
        let heartbeat = condition.last_heartbeat_time.as_ref().map_or(0, |time| time.0.as_second());
        // The API server stores whole seconds.
        condition.type_ == "Ready"
            && condition.status == "True"
            && u64::try_from(heartbeat).is_ok_and(|heartbeat| heartbeat >= since)
    })
}
