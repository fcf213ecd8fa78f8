//! Hosts with the released speaker on a LAN, and a real API server. There are no kubelets.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use futures::stream::{self, StreamExt, TryStreamExt};
use ironlb_api::names::annotation;
use ironlb_apiserver::ApiServer;
use ironlb_lab::netns::Netns;
use ironlb_lab::probe::{ONE_SYN, Probe};
use ironlb_lab::{Network, PATIENCE, RouterSpec, Sandbox, wait_for};
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, PostParams};
use serde_json::{Value, json};

use crate::Process;

const METRICS_PORT: u16 = 7487;

/// The number of parallel requests.
const AT_ONCE: usize = 16;

/// What kube-proxy does for Services: each node answers connections to every vip.
const SERVES_VIPS: &str = "table inet vips { chain prerouting { type nat hook prerouting priority -100; \
    ip daddr { 192.168.0.100-192.168.0.199, 172.20.64.0/18 } tcp dport 80 redirect; \
    ip6 daddr fd00::1:0/112 tcp dport 80 redirect; }; }";

/// A LAN with nodes, and the programs on them.
#[derive(Debug)]
pub struct Site {
    pub server: ApiServer,
    pub network: Network,
    binary: PathBuf,
    kubeconfig: PathBuf,
    speakers: BTreeMap<u8, Process>,
    pub controller: Process,
    /// The number of hosts that can be nodes. The two hosts after them are clients.
    nodes: u8,
    web_servers: Vec<Child>,
}

impl Drop for Site {
    fn drop(&mut self) {
        for server in &mut self.web_servers {
            // The process may have ended already.
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}

impl Site {
    /// Starts the network, the API server, the controller and the web servers, but no speaker.
    pub async fn start(sandbox: &Sandbox, nodes: u8, routers: &[RouterSpec]) -> Result<Self> {
        let binary = binary()?;
        let network = Network::up(sandbox, nodes + 2, routers).await?;
        network.connect_sandbox().await?;
        let flags = [
            "--bind-address=0.0.0.0",
            "--advertise-address=192.168.0.254",
            "--service-cluster-ip-range=10.123.0.0/16,fd12:3456::/112",
        ];
        let server = ApiServer::start(&flags).await?;
        let kubeconfig = on_the_lan(&server)?;
        let applied = Command::new(&binary).args(["crds", "apply", "--kubeconfig"]).arg(server.admin()).output()?;
        ensure!(applied.status.success(), "crds apply: {}", String::from_utf8_lossy(&applied.stderr));
        let controller = Process::controller(&binary, &kubeconfig, server.directory(), "controller")?;
        let mut site = Self {
            server,
            network,
            binary,
            kubeconfig,
            speakers: BTreeMap::new(),
            controller,
            nodes,
            web_servers: Vec::new(),
        };
        site.apply(&[json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ironlb-system"}})])?;
        for number in 1..=nodes + 2 {
            site.prepare_host(number).await?;
        }
        Ok(site)
    }

    async fn prepare_host(&mut self, number: u8) -> Result<()> {
        let host = self.host(number);
        let subnet = format!("172.20.0.{number}/16");
        host.exec(&["ip", "address", "add", &subnet, "dev", "eth0"]).await?;
        if number > self.nodes {
            return Ok(());
        }
        host.exec(&["nft", SERVES_VIPS]).await?;
        let mut server = Command::new(self.binary.with_file_name("ironlb-backend"));
        server.args(["serve", "--port=80"]).env("NODE_NAME", host.name()).env("POD_NAME", host.name());
        server.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.web_servers.push(host.run(|| server.spawn())?.context("the web server")?);
        Ok(())
    }

    pub fn host(&self, number: u8) -> Netns {
        self.network.host(number.into())
    }

    /// Creates objects with kubectl.
    pub fn apply(&self, objects: &[Value]) -> Result<()> {
        let file = self.server.directory().join("objects.json");
        std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())?;
        self.server
            .kubectl(&["apply", "--server-side", "-f", file.to_str().context("a path that is not text")?])
            .map(drop)
    }

    /// Creates many objects in namespace `default`, several at a time.
    pub async fn create(&self, objects: Vec<Value>) -> Result<()> {
        let client = self.server.client().await?;
        let created = stream::iter(objects).map(|object| {
            let client = client.clone();
            async move {
                let object: DynamicObject = serde_json::from_value(object)?;
                let kind = GroupVersionKind::try_from(object.types.as_ref().context("an object without a kind")?)?;
                let api = Api::namespaced_with(client, "default", &ApiResource::from_gvk(&kind));
                anyhow::Ok(api.create(&PostParams::default(), &object).await.map(drop)?)
            }
        });
        created.buffer_unordered(AT_ONCE).try_collect().await
    }

    /// Makes a host a node, and starts its speaker.
    pub fn add_node(&mut self, number: u8) -> Result<()> {
        self.apply(&[node(self.host(number).name(), [192, 168, 0, number].into())])?;
        self.start_speaker(number)
    }

    pub fn start_speaker(&mut self, number: u8) -> Result<()> {
        let host = self.host(number);
        let state = self.state_of(number);
        let arguments = [
            "speaker".to_owned(),
            format!("--node-name={}", host.name()),
            format!("--state-directory={}", state.display()),
        ];
        let metrics = SocketAddr::from(([192, 168, 0, number], METRICS_PORT));
        let speaker = Process::start(
            &self.binary,
            &arguments,
            &self.kubeconfig,
            self.server.directory(),
            host.name(),
            metrics,
            |command| host.run(|| command.spawn())?,
        )?;
        self.speakers.insert(number, speaker);
        Ok(())
    }

    /// The state directory of a speaker.
    pub fn state_of(&self, number: u8) -> PathBuf {
        self.server.directory().join(format!("state-n{number}"))
    }

    /// Kills the speaker of a node (SIGKILL). The node and its web server go on.
    pub fn kill_speaker(&mut self, number: u8) {
        self.speakers.remove(&number);
    }

    /// Kills the speaker of a node and pulls its cable, as a power cut does.
    pub fn cut_power(&mut self, number: u8) -> Result<()> {
        self.network.cable(number.into(), false)?;
        self.kill_speaker(number);
        Ok(())
    }

    /// Starts a node again after a power cut. Waits until all speakers hear each other.
    pub async fn power_on(&mut self, number: u8) -> Result<()> {
        std::fs::remove_dir_all(self.state_of(number))?;
        self.network.cable(number.into(), true)?;
        self.start_speaker(number)?;
        self.all_hear_each_other().await
    }

    pub async fn all_hear_each_other(&self) -> Result<()> {
        let all = self.speakers.len() as u64;
        for (number, speaker) in &self.speakers {
            wait_for(PATIENCE, &format!("the speaker of n{number} to hear {all} speakers"), || async {
                let heard = speaker.metrics().await?.sum("ironlb_speaker_membership_members", &[]);
                ensure!(heard == all, "it hears {heard}; the end of its log: {}", speaker.log_end());
                Ok(Some(()))
            })
            .await?;
        }
        Ok(())
    }

    pub fn speakers(&self) -> impl Iterator<Item = &Process> {
        self.speakers.values()
    }

    /// The nodes whose speakers run.
    pub fn running(&self) -> impl Iterator<Item = u8> + '_ {
        self.speakers.keys().copied()
    }

    /// The sum of a metric over all speakers.
    pub async fn sum(&self, metric: &str, labels: &[&str]) -> Result<u64> {
        let mut sum = 0;
        for speaker in self.speakers() {
            sum += speaker.metrics().await?.sum(metric, labels);
        }
        Ok(sum)
    }

    /// Starts to connect to a vip, 100 times a second.
    pub fn probe(&self, vip: IpAddr) -> Result<Probe> {
        let log = self.server.directory().join(format!("client-{vip}.log"));
        Ok(Probe::start(&self.host(self.nodes + 1), SocketAddr::new(vip, 80), &log, ONE_SYN)?)
    }
}

/// The program in `IRONLB_BINARY`, or else the one that `make lab-images` has built in a directory above this test.
fn binary() -> Result<PathBuf> {
    if let Some(binary) = std::env::var_os("IRONLB_BINARY") {
        return Ok(binary.into());
    }
    let test = std::env::current_exe()?;
    // Cargo does not guarantee the path of a test program in the target directory.
    let built = test.ancestors().map(|directory| directory.join("ironlb")).find(|path| path.is_file());
    built.with_context(|| format!("no directory above {} has the program ironlb; run make lab-images", test.display()))
}

/// A Ready Node. The API server keeps the status of a new Node.
pub(crate) fn node(name: &str, address: IpAddr) -> Value {
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {
        "addresses": [{"type": "InternalIP", "address": address}],
        "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "",
                        "lastHeartbeatTime": "2026-01-01T00:00:00Z", "lastTransitionTime": "2026-01-01T00:00:00Z"}],
    }})
}

/// A kubeconfig for the hosts of the LAN. The certificate of the API server names only 127.0.0.1.
fn on_the_lan(server: &ApiServer) -> Result<PathBuf> {
    let mut config: Value = serde_json::from_str(&std::fs::read_to_string(server.admin())?)?;
    config["clusters"][0]["cluster"] = json!({
        "server": format!("https://192.168.0.254:{}", server.port()), "insecure-skip-tls-verify": true});
    let path: &Path = &server.directory().join("lan.conf");
    std::fs::write(path, config.to_string())?;
    Ok(path.to_owned())
}

/// A Service of one Eip, and its endpoints. `families` are `IPv4` and `IPv6`.
pub fn service(name: &str, eip: &str, families: &[&str], address: Option<&str>) -> Vec<Value> {
    let policy = if families.len() == 2 { "RequireDualStack" } else { "SingleStack" };
    let mut objects = vec![json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": name, "namespace": "default", "annotations": {
            annotation::OPT_IN: annotation::OPT_IN_VALUE, annotation::WANTED_EIP: eip}},
        "spec": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ipFamilyPolicy": policy, "ipFamilies": families,
                 "loadBalancerIP": address, "ports": [{"port": 80}]},
    })];
    for family in families {
        let address = if *family == "IPv4" { "10.244.1.1" } else { "fd00:244:1::1" };
        objects.push(json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
            "metadata": {"name": format!("{name}-{}", family.to_lowercase()), "namespace": "default",
                         "labels": {"kubernetes.io/service-name": name}},
            "endpoints": [{"addresses": [address], "conditions": {"ready": true}}], "ports": [{"port": 80}],
        }));
    }
    objects
}
