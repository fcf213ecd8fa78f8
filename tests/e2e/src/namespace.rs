//! The namespace and the addresses of one scenario, and calls for the objects in it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_api::{Eip, EipStatus};
use ironlb_lab::sandbox::SITE_DIRECTORY;
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::{Api, DeleteParams, ListParams, PostParams};
use serde_json::{Value, json};

use crate::cluster::{PATIENCE, TestCluster};
use crate::manifests;

/// The label of all cluster-wide objects of a scenario.
pub const SCENARIO: &str = "e2e.ironlb.io/scenario";

/// The namespace and the addresses of a scenario.
#[derive(Debug)]
pub struct TestNamespace<'a> {
    cluster: &'a TestCluster,
    namespace: String,
    first: u8,
    times: RefCell<Vec<(String, Duration)>>,
}

impl<'a> TestNamespace<'a> {
    /// Creates the namespace. `first` is the last number of the first address. Waits until a namespace of an earlier
    /// run is gone.
    pub async fn create(cluster: &'a TestCluster, name: &str, first: u8) -> Result<Self> {
        wait_for(PATIENCE, &format!("namespace {name}"), || async {
            cluster.site.kubectl(&["create", "namespace", name]).await?;
            Ok(Some(()))
        })
        .await?;
        Ok(Self::existing(cluster, name, first))
    }

    /// Uses a namespace that exists.
    #[must_use]
    pub fn existing(cluster: &'a TestCluster, name: &str, first: u8) -> Self {
        Self { cluster, namespace: name.to_owned(), first, times: RefCell::default() }
    }

    #[must_use]
    pub fn cluster(&self) -> &'a TestCluster {
        self.cluster
    }

    /// The name of the namespace, and the value of the label [`SCENARIO`].
    #[must_use]
    pub fn name(&self) -> &str {
        &self.namespace
    }

    /// A name for an object of the scenario: `SCENARIO-NAME`. No other scenario uses it.
    #[must_use]
    pub fn prefixed(&self, name: &str) -> String {
        format!("{}-{name}", self.namespace)
    }

    /// Creates another namespace, `SCENARIO-NAME`, with labels. [`Self::clear`] deletes it. Waits until a namespace of
    /// an earlier run is gone.
    pub async fn add_namespace(&self, name: &str, labels: &[(&str, &str)]) -> Result<()> {
        let name = self.prefixed(name);
        let labels: BTreeMap<_, _> = labels.iter().copied().chain([(SCENARIO, self.name())]).collect();
        let api: Api<Namespace> = Api::all(self.cluster.site.client());
        let namespace = serde_json::from_value(json!({"metadata": {"name": name, "labels": labels}}))?;
        wait_for(PATIENCE, &format!("namespace {name}"), || async {
            api.create(&PostParams::default(), &namespace).await?;
            Ok(Some(()))
        })
        .await
    }

    /// Prints a line with the name of the scenario. Scenarios can run at the same time.
    pub fn print(&self, text: &str) {
        println!("    {}: {text}", self.namespace);
    }

    /// Records a duration. Tests do not check it. `benches/failover.rs` shows it in its table.
    pub fn record_time(&self, what: &str, time: Duration) {
        self.print(&format!("{what}: {time:.1?}"));
        self.times.borrow_mut().push((what.to_owned(), time));
    }

    /// All recorded durations.
    #[must_use]
    pub fn into_times(self) -> Vec<(String, Duration)> {
        self.times.into_inner()
    }

    /// The name for a file with measurements.
    #[must_use]
    pub fn record(&self, what: &str) -> String {
        format!("{}-{what}", self.namespace)
    }

    /// Creates a directory for the scenario's files. The directory ends with the site. The machine's `/tmp` does not
    /// fit, because all sites share it.
    pub fn directory(&self) -> Result<PathBuf> {
        let directory = Path::new(SITE_DIRECTORY).join("scenarios").join(&self.namespace);
        std::fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
        Ok(directory)
    }

    /// Address `number` of the scenario, counted from 0.
    #[must_use]
    pub fn vip(&self, number: u8) -> Ipv4Addr {
        self.cluster.lan_address(self.first + number)
    }

    /// The first `count` addresses as a range for an Eip.
    #[must_use]
    pub fn range(&self, count: u8) -> String {
        format!("{}-{}", self.vip(0), self.vip(count.saturating_sub(1)))
    }

    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.cluster.site.kubectl(&[["--namespace", &self.namespace].as_slice(), arguments].concat()).await
    }

    /// A kubeconfig with this token.
    pub async fn kubeconfig_of(&self, token: &str) -> Result<String> {
        let config = self.kubectl(&["config", "view", "--raw", "--minify", "--flatten", "-o", "json"]).await?;
        let mut config: Value = serde_json::from_str(&config)?;
        config["users"][0]["user"] = json!({"token": token.trim()});
        Ok(config.to_string())
    }

    /// Applies manifests in the namespace. The API server refuses unknown fields.
    pub async fn apply(&self, manifests: &str) -> Result<String> {
        let arguments = ["--namespace", &self.namespace, "apply", "--validate=strict", "-f", "-"];
        self.cluster.site.kubectl_with(&arguments, manifests).await
    }

    /// Applies a file of `examples/`. Only the image of the pods is replaced. Cluster-wide objects get the scenario's
    /// label.
    pub async fn apply_example(&self, file: &Path) -> Result<String> {
        let text = manifests::example(file)?;
        let output = self.apply(&text).await.with_context(|| file.display().to_string())?;
        for line in output.lines() {
            // "eip.network.kubesphere.io/layer2-pool created"
            let object = line.split_whitespace().next().unwrap_or_default();
            if object.contains(".network.kubesphere.io/") {
                let label = format!("{SCENARIO}={}", self.namespace);
                self.cluster.site.kubectl(&["label", "--overwrite", object, &label]).await?;
            }
        }
        Ok(output)
    }

    /// Creates a Layer 2 Eip with the first `count` addresses. It has the name of the scenario.
    pub async fn eip(&self, count: u8) -> Result<()> {
        self.apply(&manifests::eip(&self.namespace, &self.namespace, &self.range(count))).await.map(drop)
    }

    /// Creates a Service for the back end. It takes an address from the scenario's Eip.
    pub async fn service(&self, name: &str) -> Result<()> {
        self.apply(&manifests::service(name, &self.namespace, "")).await.map(drop)
    }

    /// Creates the pods of the back end and waits until they are ready.
    pub async fn deploy_web(&self, replicas: u8) -> Result<()> {
        self.apply(&manifests::web(replicas)?).await?;
        self.wait_for_rollout().await
    }

    /// Creates an Eip with one address, the back end and the Service `web`. Returns the address of the Service.
    pub async fn serve_web(&self, replicas: u8) -> Result<Ipv4Addr> {
        self.eip(1).await?;
        self.deploy_web(replicas).await?;
        self.service("web").await?;
        self.address_of("web").await
    }

    /// Waits until the Deployment of the back end is complete.
    pub async fn wait_for_rollout(&self) -> Result<()> {
        self.kubectl(&["rollout", "status", "deployment/web"]).await.map(drop)
    }

    /// Moves the back end to one node and waits for it.
    pub async fn move_web_to(&self, node: &str) -> Result<()> {
        // `web::spread` may have set an affinity and its label.
        let pod = json!({"nodeSelector": {"kubernetes.io/hostname": node}, "affinity": null});
        let patch = json!({"spec": {"template": {"metadata": {"labels": {crate::web::SPREAD: null}}, "spec": pod}}});
        self.kubectl(&["patch", "deployment", "web", "--type=merge", "--patch", &patch.to_string()]).await?;
        self.wait_for_rollout().await?;
        wait_for(PATIENCE, &format!("all back ends to be on {node}"), || async {
            let pods = crate::web::ready_pods(self).await?;
            Ok((!pods.is_empty() && pods.values().all(|on| on == node)).then_some(()))
        })
        .await
    }

    pub async fn get_service(&self, name: &str) -> Result<Service> {
        let api: Api<Service> = Api::namespaced(self.cluster.site.client(), &self.namespace);
        api.get(name).await.with_context(|| format!("Service {}/{name}", self.namespace))
    }

    pub async fn addresses(&self, name: &str) -> Result<Vec<String>> {
        Ok(addresses(&self.get_service(name).await?))
    }

    /// Waits until the Service has an address and the condition `AddressAssigned` is `True`. Returns the address.
    pub async fn address_of(&self, name: &str) -> Result<Ipv4Addr> {
        wait_for(PATIENCE, &format!("Service {}/{name} to get an address", self.namespace), || async {
            let service = self.get_service(name).await?;
            let assigned = condition_of(&service, ironlb_api::names::condition::ADDRESS_ASSIGNED);
            let [address] = &addresses(&service)[..] else { return Ok(None) };
            Ok(if assigned.is_some_and(|c| c.status == "True") { Some(address.parse()?) } else { None })
        })
        .await
    }

    /// Waits until a condition of the Service has this status (`True` or `False`).
    pub async fn condition(&self, service: &str, kind: &str, status: &str) -> Result<Condition> {
        wait_for(PATIENCE, &format!("condition {kind}={status} of Service {}/{service}", self.namespace), || async {
            Ok(condition_of(&self.get_service(service).await?, kind).filter(|condition| condition.status == status))
        })
        .await
    }

    /// The status of an Eip. Empty if it has none.
    pub async fn eip_status(&self, eip: &str) -> Result<EipStatus> {
        let api: Api<Eip> = Api::all(self.cluster.site.client());
        Ok(api.get(eip).await.with_context(|| format!("Eip {eip}"))?.status.unwrap_or_default())
    }

    /// Waits until the controller has counted the Eip's addresses. The controller watches Eips and Services separately.
    /// So it may know a new Service before its Eip, or fill the status of a new Eip from a deleted Service.
    pub async fn wait_for_pool_size(&self, eip: &str) -> Result<()> {
        wait_for(PATIENCE, &format!("Eip {eip} to be counted"), || async {
            Ok(self.eip_status(eip).await?.pool_size.map(drop))
        })
        .await
    }

    /// Waits until the Eip's status lists exactly these addresses with their Services.
    pub async fn eip_shows(&self, eip: &str, used: &[(Ipv4Addr, &str)]) -> Result<EipStatus> {
        let wanted =
            used.iter().map(|(vip, service)| (vip.to_string(), format!("{}/{service}", self.namespace))).collect();
        wait_for(PATIENCE, &format!("Eip {eip} to show {used:?}"), || async {
            let status = self.eip_status(eip).await?;
            let shown = status.used.clone().unwrap_or_default();
            ensure!(
                status.usage.unwrap_or_default() == i64::try_from(shown.len())?,
                "usage is not the number of used: {status:?}"
            );
            ensure!(shown == wanted, "the status lists {shown:?}");
            Ok(Some(status))
        })
        .await
    }

    /// Waits for an Event with this reason on an object of the namespace. Returns its message.
    pub async fn event(&self, object: &str, reason: &str) -> Result<String> {
        wait_for(PATIENCE, &format!("an Event {reason} on {}/{object}", self.namespace), || async {
            let fields = format!("--field-selector=involvedObject.name={object},reason={reason}");
            let notes = self.kubectl(&["get", "events", &fields, "-o=jsonpath={.items[*].message}"]).await?;
            Ok((!notes.is_empty()).then_some(notes))
        })
        .await
    }

    /// Waits for an Event with this reason on a cluster-wide object. Returns its message.
    pub async fn cluster_event(&self, object: &str, reason: &str) -> Result<String> {
        wait_for(PATIENCE, &format!("an Event {reason} on {object}"), || async {
            let fields = format!("--field-selector=involvedObject.name={object},reason={reason}");
            let ask = ["get", "events", "-A", &fields, "-o=jsonpath={.items[*].message}"];
            let notes = self.cluster.site.kubectl(&ask).await?;
            Ok((!notes.is_empty()).then_some(notes))
        })
        .await
    }

    /// Deletes all objects of the scenario. Waits for Services and cluster-wide objects, but not for the namespaces.
    pub async fn clear(&self) -> Result<()> {
        let client = self.cluster.site.client();
        let ours = ListParams::default().labels(&format!("{SCENARIO}={}", self.namespace));
        let namespaces = Api::<Namespace>::all(client.clone()).list(&ours).await?;
        let namespaces: Vec<String> =
            namespaces.iter().map(ResourceExt::name_any).chain([self.namespace.clone()]).collect();
        let services = |namespace: &str| -> Api<Service> { Api::namespaced(client.clone(), namespace) };
        let eips: Api<Eip> = Api::all(client.clone());
        for namespace in &namespaces {
            services(namespace).delete_collection(&DeleteParams::default(), &ListParams::default()).await?;
        }
        wait_for(PATIENCE, &format!("Services and Eips of {} to go", self.namespace), || async {
            let mut left = Vec::new();
            for namespace in &namespaces {
                left.extend(services(namespace).list(&ListParams::default()).await?.items);
            }
            ensure!(
                left.is_empty(),
                "Services are left: {:?}",
                left.iter().map(ResourceExt::name_any).collect::<Vec<_>>()
            );
            let left = eips.list(&ours).await?.items;
            for eip in &left {
                eips.delete(&eip.name_any(), &DeleteParams::default()).await?;
            }
            Ok(left.is_empty().then_some(()))
        })
        .await?;
        let label = format!("{SCENARIO}={}", self.namespace);
        let mut kinds = "bgpconfs,bgppeers".to_owned();
        if self.cluster.site.minor_version()? >= 30 {
            kinds.push_str(",validatingadmissionpolicies,validatingadmissionpolicybindings");
        }
        self.cluster.site.kubectl(&["delete", &kinds, "-l", &label, "--ignore-not-found"]).await?;
        for namespace in &namespaces {
            Api::<Namespace>::all(client.clone()).delete(namespace, &DeleteParams::background()).await?;
        }
        Ok(())
    }
}

#[must_use]
pub fn addresses(service: &Service) -> Vec<String> {
    let status = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let ingress = status.and_then(|status| status.ingress.as_ref()).into_iter().flatten();
    ingress.filter_map(|ingress| ingress.ip.clone()).collect()
}

#[must_use]
pub fn condition_of(service: &Service, kind: &str) -> Option<Condition> {
    let conditions = service.status.iter().filter_map(|status| status.conditions.as_ref()).flatten();
    conditions.into_iter().find(|condition| condition.type_ == kind).cloned()
}
