//! The pods and Services of the comparison. They have no field that only one product reads.

use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_e2e::cluster::TestCluster;
use ironlb_e2e::manifests::BACKEND_IMAGE;
use ironlb_e2e::owner;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{Api, DeleteParams, ListParams, PostParams};
use serde_json::{Value, json};

use crate::product::Pool;

pub(crate) const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The node that loses its link.
pub(crate) const FAILING_NODE: &str = NODES[0];

/// The Deployments with a pod on each node, and with a pod on each node but the failing one.
pub(crate) const ON_ALL_NODES: &str = "all-nodes";
pub(crate) const ON_OTHER_NODES: &str = "other-nodes";

/// The pause after new Services. Chosen: twice the time for which MetalLB repeats its announcements.
pub(crate) const SETTLE: Duration = Duration::from_secs(10);

/// For TCP and UDP. It is not 53, for which ironlb's pod failover has a rule of its own.
pub(crate) const PORT: u16 = 80;

/// Creates a Deployment whose pods run only on `nodes`, and waits until they are ready.
pub(crate) async fn deploy(cluster: &TestCluster, app: &str, pods: u8, nodes: &[&str]) -> Result<()> {
    start_deployment(cluster, app, pods, nodes, Duration::ZERO).await?;
    cluster.site.kubectl(&["rollout", "status", "deployment", app]).await.map(drop)
}

/// A new pod prefers a node without another one. An old pod serves for 6 s after SIGTERM, as with a `preStop` hook.
pub(crate) async fn start_deployment(
    cluster: &TestCluster,
    app: &str,
    pods: u8,
    nodes: &[&str],
    ready_after: Duration,
) -> Result<()> {
    let delay = ready_after.as_secs();
    let manifest = format!(
        "apiVersion: apps/v1
kind: Deployment
metadata: {{name: {app}}}
spec:
  replicas: {pods}
  selector: {{matchLabels: {{app: {app}}}}}
  template:
    metadata: {{labels: {{app: {app}}}}}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{{key: kubernetes.io/hostname, operator: In, values: {nodes:?}}}]
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{topologyKey: kubernetes.io/hostname, labelSelector: {{matchLabels: {{app: {app}}}}}}}
      containers:
        - name: web
          image: {BACKEND_IMAGE}
          args: [serve, --grace=6]
          env: [{{name: NODE_NAME, valueFrom: {{fieldRef: {{fieldPath: spec.nodeName}}}}}}]
          readinessProbe: {{httpGet: {{port: 8080}}, initialDelaySeconds: {delay}, periodSeconds: 1}}"
    );
    cluster.site.apply(&manifest).await.map(drop)
}

pub(crate) async fn pod_address(cluster: &TestCluster, app: &str, node: &str) -> Result<String> {
    let selector = ListParams::default().labels(&format!("app={app}")).fields(&format!("spec.nodeName={node}"));
    let pods = Api::<Pod>::default_namespaced(cluster.site.client()).list(&selector).await?;
    pods.into_iter().find_map(|pod| pod.status?.pod_ip).with_context(|| format!("no pod of {app} runs on {node}"))
}

pub(crate) fn service_name(vip: Ipv4Addr) -> String {
    format!("web-{vip}").replace('.', "-")
}

/// Creates the Services of one site. Each requests the next address of the pool, so that a client knows it at once.
pub(crate) struct Services<'a> {
    cluster: &'a TestCluster,
    api: Api<Service>,
    unused: RangeInclusive<Ipv4Addr>,
}

impl<'a> Services<'a> {
    pub(crate) fn new(cluster: &'a TestCluster, pool: Pool) -> Self {
        Self { cluster, api: Api::default_namespaced(cluster.site.client()), unused: pool.first..=pool.last }
    }

    /// Returns the address as soon as the API server has stored the Service.
    pub(crate) async fn create(&mut self, app: &str, policy: &str) -> Result<Ipv4Addr> {
        self.create_with(json!({"app": app}), policy).await
    }

    /// Creates a `Local` Service whose EndpointSlice the caller writes.
    pub(crate) async fn create_without_selector(&mut self) -> Result<Ipv4Addr> {
        self.create_with(Value::Null, "Local").await
    }

    async fn create_with(&mut self, selector: Value, policy: &str) -> Result<Ipv4Addr> {
        let vip = self.unused.next().context("the pool has no more addresses")?;
        let service: Service = serde_json::from_value(json!({
            "metadata": {"name": service_name(vip)},
            "spec": {
                "type": "LoadBalancer", "loadBalancerIP": vip, "externalTrafficPolicy": policy, "selector": selector,
                "ports": [
                    {"name": "tcp", "port": PORT, "targetPort": 8080},
                    {"name": "udp", "port": PORT, "targetPort": 8080, "protocol": "UDP"},
                ],
            },
        }))?;
        self.api.create(&PostParams::default(), &service).await?;
        Ok(vip)
    }

    pub(crate) async fn delete(&self, vip: Ipv4Addr) -> Result<()> {
        self.api.delete(&service_name(vip), &DeleteParams::default()).await?;
        Ok(())
    }

    /// Creates Services until the product gives one to this node, and returns its address.
    pub(crate) async fn create_owned_by(&mut self, node: &str, app: &str, policy: &str) -> Result<Ipv4Addr> {
        loop {
            let vip = self.create(app, policy).await.with_context(|| format!("a Service for {node} to announce"))?;
            if owner::of(self.cluster, vip).await?.name() == node {
                return Ok(vip);
            }
        }
    }
}
