//! A Prometheus on the control plane's host.
//!
//! Debian builds Prometheus without the discovery for Kubernetes, and the lab has no operator. So the test finds the
//! targets as they would, and writes them into a file.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_lab::netns::{CONTROL_PLANE, Netns};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::release::NAMESPACE;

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
    pub fn start(directory: &Path, rules: &Value) -> Result<Self> {
        let [config, rule_file, targets] =
            ["config", "rules", "targets"].map(|name| directory.join(format!("{name}.json")));
        let scrape = json!({"job_name": "ironlb", "file_sd_configs": [{"files": [targets]}]});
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
    pub async fn follow(&self, client: Client, monitor: &Value) -> Result<Infallible> {
        let (new, mut written) = (self.targets.with_extension("new"), String::new());
        loop {
            let targets = targets(client.clone(), monitor).await?.into_iter();
            let text =
                Value::from_iter(targets.map(|(at, labels)| json!({"targets": [at], "labels": labels}))).to_string();
            if text != written {
                std::fs::write(&new, &text)?;
                std::fs::rename(&new, &self.targets)?;
                written = text;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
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
