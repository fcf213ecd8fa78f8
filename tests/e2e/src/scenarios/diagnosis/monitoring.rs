//! A real Prometheus scrapes the site over HTTPS, with the alerts and the dashboard of the chart.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ironlb_api::SpeakerStatus;
use ironlb_api::names::condition;
use ironlb_lab::netns::{CONTROL_PLANE, Netns};
use ironlb_lab::{Authority, wait_for};
use serde_json::{Value, json};

use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::prometheus::{self, Prometheus};
use crate::release::{self, NAMESPACE, RELEASE};
use crate::runner::Scenario;
use crate::{manifests, owner};

/// Leaves the release with its values for monitoring, so it is the last scenario of its site.
pub const SCENARIO: Scenario = Scenario {
    name: "monitoring",
    shows: "the operator's schemas accept the chart's objects; Prometheus scrapes all pods over HTTPS; a client without a certificate is refused; a healthy site fires no alert, also in an upgrade; faults raise their alerts; each query of the dashboard works",
    first_address: 190,
    run: |ns| Box::pin(run(ns)),
};

const VALUES: &str = "monitoring.serviceMonitor.enabled=true,monitoring.prometheusRule.enabled=true,monitoring.dashboard.enabled=true,\
    monitoring.openelbMetrics=true";

/// The values of `docs/monitoring.md`. They are set before Prometheus starts, because scrapes fail during the switch.
const HTTPS: &str = "monitoring.tls.secretName=ironlb-metrics,monitoring.tls.clientCaSecretName=metrics-client-ca,\
    monitoring.serviceMonitor.endpoint.tlsConfig.serverName=ironlb-metrics,\
    monitoring.serviceMonitor.endpoint.tlsConfig.ca.secret.name=ironlb-metrics,\
    monitoring.serviceMonitor.endpoint.tlsConfig.ca.secret.key=ca.crt,\
    monitoring.serviceMonitor.endpoint.tlsConfig.cert.secret.name=prometheus-client,\
    monitoring.serviceMonitor.endpoint.tlsConfig.cert.secret.key=tls.crt,\
    monitoring.serviceMonitor.endpoint.tlsConfig.keySecret.name=prometheus-client,\
    monitoring.serviceMonitor.endpoint.tlsConfig.keySecret.key=tls.key";

/// The panels that have no data in this scenario.
const EMPTY_PANELS: [&str; 2] = ["Speaker warnings", "API server errors"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    create_certificates(ns).await?;
    let [monitor, rule, dashboard] = install(ns).await?;
    let prometheus = Prometheus::start(&ns.directory()?, &rule["spec"], Some(&monitor["spec"]["endpoints"][0]))?;
    let steps = async {
        // One Eip is full by design. The other has ten addresses.
        let vip = ns.serve_web(2).await?;
        fabric::start(ns, Protection::BOTH).await?;
        let routed = ns.prefixed("bgp");
        ns.apply(&fabric::object(
            ns,
            "Eip",
            &routed,
            json!({"address": "172.22.190.1-172.22.190.10", "protocol": "bgp"}),
        ))
        .await?;
        ns.apply(&manifests::service("routed", &routed, "")).await?;
        ns.condition("routed", condition::ANNOUNCED, "True").await?;
        wait_until_healthy(ns, &prometheus, vip).await?;

        release::upgrade(cluster, &["--set", VALUES, "--set", HTTPS, "--set", "monitoring.scrapeAnnotations=true"])
            .await?;
        wait_until_healthy(ns, &prometheus, vip).await?;
        let fired = prometheus.query("max_over_time(ALERTS{alertstate=\"firing\"}[1h])").await?;
        ensure!(fired.is_empty(), "a healthy site fired {fired:?}");
        for pending in prometheus.query("max by (alertname) (count_over_time(ALERTS[1h]))").await? {
            ns.print(&format!(
                "seconds for which {} was pending: {}",
                pending["metric"]["alertname"], pending["value"][1]
            ));
        }
        annotations_give_the_same_targets(ns, &monitor).await?;
        each_pod_requires_a_client_certificate(ns, &monitor).await?;

        raise_alerts(ns, &prometheus, &routed).await?;
        check_dashboard(
            &prometheus,
            &serde_json::from_str(dashboard["data"]["ironlb.json"].as_str().context("ironlb.json")?)?,
        )
        .await
    };
    tokio::select! {
        Err(error) = prometheus.follow(cluster.site.client(), &monitor) => Err(error),
        outcome = steps => outcome,
    }
}

/// Writes the files for Prometheus, and creates the Secrets that the pods mount. Server and client have different CAs.
async fn create_certificates(ns: &TestNamespace<'_>) -> Result<()> {
    let directory = ns.directory()?;
    Authority::create(&directory.join("ironlb-metrics"))?.certify("tls", "ironlb", None, &["ironlb-metrics"])?;
    Authority::create(&directory.join("prometheus-client"))?.certify("tls", "prometheus", None, &[])?;
    let create = format!("kubectl --namespace {NAMESPACE} create secret generic");
    let script = format!(
        "{create} ironlb-metrics --type=kubernetes.io/tls --from-file=ironlb-metrics\n\
         {create} metrics-client-ca --from-file=prometheus-client/ca.crt"
    );
    ns.cluster().site.shell(&directory, &script).await.map(drop)
}

/// Installs the operator's CRDs and the chart's objects. Returns the ServiceMonitor, the PrometheusRule and the
/// dashboard's ConfigMap.
async fn install(ns: &TestNamespace<'_>) -> Result<[Value; 3]> {
    let site = &ns.cluster().site;
    let programs = std::env::var_os("IRONLB_LAB_BIN").map(PathBuf::from).context("IRONLB_LAB_BIN")?;
    let crds = format!("--filename={}/", programs.join("prometheus-operator").display());
    site.kubectl(&["apply", "--server-side", &crds]).await.context("make test-e2e downloads these CRDs")?;
    site.kubectl(&["wait", "--for=condition=Established", "--timeout=3m", &crds]).await?;
    release::upgrade(ns.cluster(), &["--set", VALUES, "--set", HTTPS]).await?;
    release::wait_until_ready(ns.cluster()).await?;
    // Helm accepts fields that a schema does not have.
    let manifest = site.helm(&["get", "manifest", RELEASE, "--namespace", NAMESPACE]).await?;
    site.kubectl_with(&["apply", "--dry-run=server", "--validate=strict", "--filename=-"], &manifest).await?;
    let get = async |object| -> Result<Value> {
        Ok(serde_json::from_str(&site.kubectl(&["get", "--namespace", NAMESPACE, object, "--output=json"]).await?)?)
    };
    Ok([
        get("servicemonitor/ironlb").await?,
        get("prometheusrule/ironlb").await?,
        get("configmap/ironlb-dashboard").await?,
    ])
}

/// Waits until Prometheus scrapes exactly the pods of the release, has the numbers of this site, and has no pending
/// alert.
async fn wait_until_healthy(ns: &TestNamespace<'_>, prometheus: &Prometheus, vip: Ipv4Addr) -> Result<()> {
    let (cluster, eip) = (ns.cluster(), ns.name());
    release::wait_until_ready(cluster).await?;
    wait_for(PATIENCE, "the metrics of a healthy site", || async {
        let mut speakers = owner::speakers(cluster).await?.into_iter();
        let owns = |status: &SpeakerStatus| status.layer2.as_ref().is_some_and(|layer2| layer2.owned_count == Some(1));
        let (node, _) = speakers.find(|(_, status)| owns(status)).context("no Speaker has the address")?;
        let mut queries = vec![
            format!("ironlb_address_info{{address='{vip}', service_name='web', owner='{node}', announced='True'}}"),
            format!("addresses_total{{eipName='{eip}'}} == 1 and addresses_in_use_total == 1 and services_allocated_total == 1"),
            // Other nodes ask for the address every 10 s.
            format!("requests_received{{ip='{vip}', speaker='{node}'}} > 0 and responses_sent > 0"),
            "sum(ironlb_speaker_bfd_up) == 6 and count(session_up == 5) == 6 and sum(announced_prefixes_total) == 6".to_owned(),
            "count(up) == 5 and count(ironlb_build_info) == 5 and count(ironlb_eip_addresses) == 2".to_owned(),
            format!("max_over_time(gratuitous_sent{{ip='{vip}'}}[1h]) > 0"),
        ];
        for component in ["controller", "speaker"] {
            queries.extend(release::pods(cluster, component).await?.keys().map(|pod| format!("up{{pod='{pod}'}} == 1")));
        }
        for query in queries {
            ensure!(!prometheus.query(&query).await?.is_empty(), "no series for {query}");
        }
        let alerts = prometheus.alerts().await?;
        ensure!(alerts.is_empty(), "{alerts:?}");
        Ok(Some(()))
    })
    .await
}

async fn annotations_give_the_same_targets(ns: &TestNamespace<'_>, monitor: &Value) -> Result<()> {
    let mut annotated = BTreeSet::new();
    for component in ["controller", "speaker"] {
        for pod in release::pods(ns.cluster(), component).await?.into_values() {
            let annotations = pod.metadata.annotations.unwrap_or_default();
            ensure!(annotations.get("prometheus.io/scrape").is_some_and(|value| value == "true"), "{annotations:?}");
            ensure!(annotations.get("prometheus.io/scheme").is_some_and(|value| value == "https"), "{annotations:?}");
            let address = pod.status.and_then(|status| status.pod_ip).zip(annotations.get("prometheus.io/port"));
            annotated.extend(address.map(|(address, port)| format!("{address}:{port}")));
        }
    }
    let monitored = prometheus::targets(ns.cluster().site.client(), monitor).await?;
    ensure!(monitored.iter().map(|(address, _)| address).eq(&annotated), "{monitored:?} are not {annotated:?}");
    Ok(())
}

async fn each_pod_requires_a_client_certificate(ns: &TestNamespace<'_>, monitor: &Value) -> Result<()> {
    let host = Netns::named(CONTROL_PLANE);
    let files = ns.directory()?.join("prometheus-client");
    let [certificate, key] = ["tls.crt", "tls.key"].map(|file| files.join(file).display().to_string());
    for (address, _) in prometheus::targets(ns.cluster().site.client(), monitor).await? {
        let url = format!("https://{address}/metrics");
        let curl = ["curl", "-sS", "--fail", "--insecure", "--noproxy", "*", &url];
        host.exec(&[curl.as_slice(), &["--cert", &certificate, "--key", &key]].concat()).await?;
        ensure!(host.exec(&curl).await.is_err(), "{url} admits a client without a certificate");
    }
    Ok(())
}

/// Does not wait for the `for` of the alerts. `tests/monitoring/alerts.yaml` tests it in virtual time.
async fn raise_alerts(ns: &TestNamespace<'_>, prometheus: &Prometheus, routed: &str) -> Result<()> {
    let (site, eip) = (&ns.cluster().site, ns.name());
    ns.service("second").await?;
    for number in 2..=9 {
        ns.apply(&manifests::service(&format!("routed-{number}"), routed, "")).await?;
    }
    let nowhere = ns.prefixed("nowhere");
    let spec = json!({"address": ns.vip(1), "protocol": "layer2", "nodeSelector": {"matchLabels": {"no": "node"}}});
    ns.apply(&fabric::object(ns, "Eip", &nowhere, spec)).await?;
    ns.apply(&manifests::service("nowhere", &nowhere, "")).await?;
    site.router(2).stop().await?;
    // No session can be configured for this BgpPeer.
    let mut locked = fabric::peer(ns.vip(2), Protection::PLAIN, ns.cluster().bfd_ms);
    locked["passwordSecretRef"] = json!({"name": "ironlb-bgp", "key": "missing"});
    ns.apply(&fabric::object(ns, "BgpPeer", "locked", locked)).await?;
    let peer = fabric::peer_name(ns, site.router(2));
    let wanted = [
        format!(
            "IronlbServiceWaiting: Services in namespace {eip} that are waiting for an address, \
             with reason NoFreeAddress: 1."
        ),
        format!(
            "IronlbAddressUnreachable: Addresses of Eip {nowhere} that may be unreachable, \
             with reason NodeNotSelected: 1."
        ),
        format!("IronlbEipNearlyFull: 10% of the IPv4 addresses of Eip {routed} are free."),
        format!("IronlbBgpSessionDown: Node n1 has no session with BgpPeer {peer}."),
        "IronlbBgpSessionDown: Node n1 has no session with BgpPeer locked.".to_owned(),
        format!("IronlbBfdDown: BFD between node n1 and BgpPeer {peer} is not up."),
    ];
    wait_for(PATIENCE, "the alerts of the faults", || async {
        let alerts = prometheus.alerts().await?;
        let missing = wanted.iter().find(|text| !alerts.iter().any(|alert| alert.starts_with(*text)));
        ensure!(missing.is_none(), "{missing:?} is not in {alerts:#?}");
        Ok(Some(()))
    })
    .await
}

/// Checks that Prometheus accepts each query, and that it gives series.
async fn check_dashboard(prometheus: &Prometheus, dashboard: &Value) -> Result<()> {
    let panels = dashboard["panels"].as_array().filter(|panels| panels.len() > 10).context("the panels")?;
    for panel in panels {
        for target in panel["targets"].as_array().context("targets")? {
            let query = target["expr"].as_str().context("expr")?.replace("$__rate_interval", "1m");
            // Grafana inserts this for "All".
            let query = query.replace("$eip", ".*").replace("$namespace", ".*");
            let may_be_empty = EMPTY_PANELS.iter().any(|title| panel["title"] == *title);
            wait_for(PATIENCE, &format!("series for {query}"), || async {
                Ok((!prometheus.query(&query).await?.is_empty() || may_be_empty).then_some(()))
            })
            .await?;
        }
    }
    Ok(())
}
