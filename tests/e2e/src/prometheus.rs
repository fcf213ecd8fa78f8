//! A Prometheus on the control plane's host.
//!
//! Debian builds Prometheus without the discovery for Kubernetes, and the lab has no operator. So the test finds the
//! targets as they would, and writes them into a file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_lab::netns::{CONTROL_PLANE, Netns};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::release::{self, IMAGE, METRICS, NAMESPACE, RELEASE, checkout};

const ADDRESS: &str = "127.0.0.1:9090";

/// The address and the labels of a target.
pub type Target = (String, BTreeMap<String, String>);

/// Ends when it is dropped.
#[derive(Debug)]
pub struct Prometheus {
    targets: PathBuf,
    _process: Child,
}

impl Prometheus {
    /// Starts without targets. It scrapes and evaluates `rules` every second.
    ///
    /// It takes `scheme` and `tlsConfig` from the `endpoint` of a ServiceMonitor, and uses HTTP without one.
    /// `directory` must contain each key of a Secret in `tlsConfig` as the file `SECRET/KEY`.
    pub fn start(directory: &Path, rules: &Value, endpoint: Option<&Value>) -> Result<Self> {
        let [config, rule_file, targets] =
            ["config", "rules", "targets"].map(|name| directory.join(format!("{name}.json")));
        let mut scrape = json!({"job_name": "ironlb", "file_sd_configs": [{"files": [targets]}]});
        if let Some(endpoint) = endpoint {
            scrape["scheme"] = endpoint["scheme"].clone();
            scrape["tls_config"] = tls_config(directory, &endpoint["tlsConfig"])?;
        }
        let global = json!({"scrape_interval": "1s", "evaluation_interval": "1s"});
        std::fs::write(
            &config,
            json!({"global": global, "rule_files": [rule_file], "scrape_configs": [scrape]}).to_string(),
        )?;
        std::fs::write(&rule_file, rules.to_string())?;
        let mut command = Command::new("prometheus");
        command.arg("--config.file").arg(config).arg("--storage.tsdb.path").arg(directory.join("data"));
        command.args(["--web.listen-address", ADDRESS, "--log.level=warn"]).kill_on_drop(true);
        Ok(Self { targets, _process: command.spawn().context("prometheus")? })
    }

    /// Keeps the targets of a ServiceMonitor current.
    pub async fn follow(&self, client: Client, monitor: &Value) -> Result<!> {
        loop {
            self.set_targets(&targets(client.clone(), monitor).await?)?;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    fn set_targets(&self, targets: &[Target]) -> Result<()> {
        let groups = targets.iter().map(|(address, labels)| json!({"targets": [address], "labels": labels}));
        let text = Value::from_iter(groups).to_string();
        if std::fs::read_to_string(&self.targets).is_ok_and(|written| written == text) {
            return Ok(());
        }
        // Prometheus must not read a part of the file.
        let new = self.targets.with_extension("new");
        std::fs::write(&new, text)?;
        Ok(std::fs::rename(&new, &self.targets)?)
    }

    /// The `data` of an answer of the HTTP API. Fails if Prometheus refuses the request.
    pub async fn get(&self, path: &str, parameter: &str) -> Result<Value> {
        let url = format!("http://{ADDRESS}/api/v1/{path}");
        let answer = Netns::named(CONTROL_PLANE).exec(&["curl", "-sSG", &url, "--data-urlencode", parameter]).await?;
        let mut answer: Value = serde_json::from_str(&answer).with_context(|| answer.clone())?;
        ensure!(answer["status"] == "success", "{parameter}: {answer}");
        Ok(answer["data"].take())
    }

    /// The series that a query gives now.
    pub async fn query(&self, query: &str) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(self.get("query", &format!("query={query}")).await?["result"].take())?)
    }

    /// The alerts that are pending or fire, each as `NAME: DESCRIPTION`.
    pub async fn alerts(&self) -> Result<Vec<String>> {
        let line = |alert: &Value| {
            Some(format!(
                "{}: {}",
                alert["labels"]["alertname"].as_str()?,
                alert["annotations"]["description"].as_str()?
            ))
        };
        let alerts = self.get("alerts", "").await?;
        alerts["alerts"].as_array().and_then(|all| all.iter().map(line).collect()).with_context(|| alerts.to_string())
    }
}

/// The `tls_config` that the operator makes of a ServiceMonitor's `tlsConfig`.
fn tls_config(directory: &Path, tls: &Value) -> Result<Value> {
    let file = |secret: &Value| -> Result<PathBuf> {
        let (name, key) = secret["name"].as_str().zip(secret["key"].as_str()).with_context(|| tls.to_string())?;
        Ok(directory.join(name).join(key))
    };
    Ok(json!({
        "server_name": tls["serverName"],
        "ca_file": file(&tls["ca"]["secret"])?,
        "cert_file": file(&tls["cert"]["secret"])?,
        "key_file": file(&tls["keySecret"])?,
    }))
}

/// Starts a Prometheus with the chart's alerts. Waits until it has scraped the leader and all speakers, and the query
/// `state` gives a series. Then waits until no critical alert is pending.
pub async fn wait_for_no_critical_alert(ns: &TestNamespace<'_>, state: &str) -> Result<()> {
    let cluster = ns.cluster();
    let speakers = format!("count(ironlb_build_info{{speaker!=''}}) == {}", cluster.site.nodes().len());
    let scraped = format!("count(ironlb_controller_leading == 1) and {speakers} and count({state})");
    let mut rules = chart_rules(cluster).await?;
    // The rules of a group run in order, so this series shows that the alerts have seen the same data.
    let group = rules["groups"][0]["rules"].as_array_mut().context("the chart has no rules")?;
    group.push(json!({"record": "scraped", "expr": scraped}));
    let prometheus = Prometheus::start(&ns.directory()?, &rules, None)?;

    wait_for(PATIENCE, &format!("Prometheus to find {scraped}"), || async {
        prometheus.set_targets(&pod_targets(cluster).await?)?;
        Ok(prometheus.query("scraped").await?.pop().map(drop))
    })
    .await?;
    wait_for(PATIENCE, "no critical alert to be pending", || async {
        let critical = prometheus.query("ALERTS{severity='critical'}").await?;
        ensure!(critical.is_empty(), "{critical:?}");
        Ok(Some(()))
    })
    .await
}

/// The `spec` of the chart's PrometheusRule. The site needs no CRD of the operator for that.
async fn chart_rules(cluster: &TestCluster) -> Result<Value> {
    let chart = checkout("charts/ironlb").display().to_string();
    let values = format!("--set={IMAGE},monitoring.prometheusRule.enabled=true");
    let options = ["--namespace", NAMESPACE, "--kube-version=1.31.0", "--show-only=templates/monitoring.yaml", &values];
    let manifest = cluster.site.helm(&[["template", RELEASE, &chart].as_slice(), &options].concat()).await?;
    let mut rule: Value = serde_saphyr::from_str(&manifest).with_context(|| manifest.clone())?;
    Ok(rule["spec"].take())
}

/// The pods of ironlb, with the labels that the alerts need.
async fn pod_targets(cluster: &TestCluster) -> Result<Vec<Target>> {
    let mut targets = Vec::new();
    for component in ["controller", "speaker"] {
        for (name, pod) in release::pods(cluster, component).await? {
            let address = pod.status.and_then(|status| status.pod_ip).context("a pod without an address")?;
            let labels = [("namespace", NAMESPACE), ("pod", &name), ("app_kubernetes_io_name", "ironlb")];
            let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            targets.push((format!("{address}:{METRICS}"), labels));
        }
    }
    Ok(targets)
}

/// The targets that the operator makes of a ServiceMonitor: each endpoint of the selected Services, ready or not.
pub async fn targets(client: Client, monitor: &Value) -> Result<Vec<Target>> {
    let spec = &monitor["spec"];
    let selector: BTreeMap<String, String> = serde_json::from_value(spec["selector"]["matchLabels"].clone())?;
    let selector: Vec<String> = selector.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let copied: Vec<String> = serde_json::from_value(spec["targetLabels"].clone())?;
    let services = Api::<Service>::namespaced(client.clone(), NAMESPACE);
    let slices = Api::<EndpointSlice>::namespaced(client, NAMESPACE);
    let mut targets = Vec::new();
    for service in services.list(&ListParams::default().labels(&selector.join(","))).await? {
        let of_service = ListParams::default().labels(&format!("kubernetes.io/service-name={}", service.name_any()));
        for slice in slices.list(&of_service).await? {
            let port = slice.ports.iter().flatten().find(|port| spec["endpoints"][0]["port"] == json!(port.name));
            let Some(port) = port.and_then(|port| port.port) else { continue };
            for endpoint in slice.endpoints {
                let pod = endpoint.target_ref.and_then(|pod| pod.name).context("an endpoint without a pod")?;
                let labels = service.labels().iter().filter(|(key, _)| copied.contains(key));
                let labels = labels.map(|(key, value)| (key.replace(['.', '/'], "_"), value.clone()));
                let own = [("namespace", NAMESPACE.to_owned()), ("service", service.name_any()), ("pod", pod)];
                let labels = labels.chain(own.map(|(key, value)| (key.to_owned(), value))).collect();
                targets.push((format!("{}:{port}", endpoint.addresses.first().context("an address")?), labels));
            }
        }
    }
    targets.sort();
    Ok(targets)
}
