//! A busy, slow or silent API server. ironlb writes later, and no other Service waits.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use serde_json::json;
use tokio::net::TcpListener;

use super::survives_bad_objects::{no_restart, restarts};
use crate::cluster::PATIENCE;
use crate::manifests;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::release::{self, NAMESPACE};
use crate::runner::Scenario;

/// One fault after another.
pub const SCENARIO: Scenario = Scenario {
    name: "survives-slow-server",
    shows: "conflicts, 429s, a webhook that never answers for one Service and a frozen API server delay only the affected Services, and ironlb repeats its writes with back-off",
    first_address: 182,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let before = restarts(ns.cluster()).await?;
    let pool = manifests::eip(ns.name(), ns.name(), "198.19.0.0/20");
    ns.apply(&pool).await?;
    busy_object(ns).await.context("an object that changes all the time")?;
    slow_webhook(ns).await.context("a webhook that never answers")?;
    throttled(ns).await.context("answers with 429")?;
    frozen(ns).await.context("a frozen API server")?;
    no_restart(ns.cluster(), before).await
}

/// Another writer changes the Service continuously until a second Service has an address. So most writes of ironlb
/// conflict.
async fn busy_object(ns: &TestNamespace<'_>) -> Result<()> {
    let theirs = manifests::service("busy", ns.name(), "").replace(": openelb,", ": another,");
    ns.apply(&theirs).await?;
    let api = kube::Api::<k8s_openapi::api::core::v1::Service>::namespaced(ns.cluster().site.client(), ns.name());
    let conflicts = written(ns, "Conflict").await?;
    let served = std::cell::Cell::new(false);
    let other = async {
        let begun = tokio::time::Instant::now();
        let mut number = 0;
        while !served.get() || begun.elapsed() < Duration::from_secs(3) {
            number += 1;
            let opt_in = json!({"lb.kubesphere.io/v1alpha1": "openelb", "example.org/number": number.to_string()});
            let patch = kube::api::Patch::Merge(json!({"metadata": {"annotations": opt_in}}));
            api.patch("busy", &kube::api::PatchParams::default(), &patch).await?;
        }
        anyhow::Ok(number)
    };
    let second_service = async {
        ns.service("other-busy").await?;
        ns.address_of("other-busy").await?;
        served.set(true);
        Ok(())
    };
    let (changes, ()) = tokio::try_join!(other, second_service)?;
    ns.address_of("busy").await?;
    let conflicts = written(ns, "Conflict").await? - conflicts;
    println!("    {changes} changes by another writer, {conflicts} conflicts");
    ensure!(conflicts < 60.0, "{conflicts} writes were refused for {changes} changes: no back-off");
    Ok(())
}

/// A webhook for the status of one Service accepts connections but never answers.
async fn slow_webhook(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    let silent = tokio::spawn(async move {
        let mut held = Vec::new();
        while let Ok((connection, _)) = listener.accept().await {
            held.push(connection);
        }
    });
    let name = "slow.e2e.ironlb.io";
    site.apply(&format!(
        "apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {{name: {name}, labels: {{{LABEL}: {}}}}}
webhooks:
  - name: {name}
    clientConfig: {{url: 'https://127.0.0.1:{port}/'}}
    rules: [{{apiGroups: [''], apiVersions: [v1], resources: [services/status], operations: [UPDATE]}}]
    matchConditions: [{{name: one, expression: \"object.metadata.name == 'slow'\"}}]
    timeoutSeconds: 10
    failurePolicy: Ignore
    sideEffects: None
    admissionReviewVersions: [v1]
",
        ns.name()
    ))
    .await?;
    let unknown = written(ns, "Unknown").await?;
    // The webhook takes effect some time after its creation. If a write passes before that, the test tries again. If it
    // was the write of the address, the webhook may delay the write about the announcement.
    let mut number = 0;
    wait_for(PATIENCE, "a write without an answer in the metrics", || {
        number += 1;
        let fresh = number % 8 == 1;
        async move {
            if fresh {
                ns.kubectl(&["delete", "service", "slow", "--ignore-not-found"]).await?;
                ns.service("slow").await?;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
            let is_delayed = ns.addresses("slow").await?.is_empty();
            Ok((is_delayed && written(ns, "Unknown").await? > unknown).then_some(()))
        }
    })
    .await?;
    for name in ["other-1", "other-2", "other-3"] {
        ns.service(name).await?;
        ns.address_of(name).await?;
    }
    // The other Services did not wait for the delayed one.
    ensure!(ns.addresses("slow").await?.is_empty(), "the webhook delays no write");
    site.kubectl(&["delete", "validatingwebhookconfiguration", name]).await?;
    ns.address_of("slow").await.context("after the deletion of the webhook")?;
    silent.abort();
    let unknown = written(ns, "Unknown").await? - unknown;
    ensure!(unknown < 10.0, "{unknown} writes had no answer: no back-off");
    Ok(())
}

/// The API server answers with 429 to the controller's writes on Services for a while.
async fn throttled(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let name = "throttled.e2e.ironlb.io";
    site.apply(&format!(
        "apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {{name: {name}}}
spec:
  type: Limited
  limited: {{nominalConcurrencyShares: 0, lendablePercent: 0, borrowingLimitPercent: 0, limitResponse: {{type: Reject}}}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {{name: {name}}}
spec:
  priorityLevelConfiguration: {{name: {name}}}
  matchingPrecedence: 2
  distinguisherMethod: {{type: ByUser}}
  rules:
    - subjects: [{{kind: ServiceAccount, serviceAccount: {{name: ironlb-controller, namespace: {NAMESPACE}}}}}]
      resourceRules:
        - {{verbs: ['*'], apiGroups: [''], resources: [services/status], namespaces: ['*']}}
"
    ))
    .await?;
    let before = throttles(ns).await?;
    let services = |group: &str| -> String {
        (0..40).map(|n| format!("---\n{}", manifests::service(&format!("{group}-{n}"), ns.name(), ""))).collect()
    };
    let mut round = 0;
    // The limit takes effect some time after its creation. Earlier Services get addresses. The API server always serves
    // one request, so many Services come at once.
    let outcome = wait_for(PATIENCE, "a 429 in the metrics", || {
        round += 1;
        let throttled = services(&format!("throttled-{round}"));
        async move {
            ns.apply(&throttled).await?;
            tokio::time::sleep(Duration::from_millis(500)).await;
            Ok((throttles(ns).await? > before).then_some(round))
        }
    })
    .await;
    // More Services wait, for longer than the first pause of the controller.
    ns.apply(&services("waiting")).await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let count = throttles(ns).await? - before;
    site.kubectl(&["delete", "flowschema,prioritylevelconfiguration", name]).await?;
    let last = outcome?;
    let waited = [0, 20, 39].map(|number| format!("waiting-{number}"));
    for name in [format!("throttled-{last}-39")].iter().chain(&waited) {
        ns.address_of(name).await?;
    }
    let fields = "--field-selector=reason=StatusNotWritten";
    let events = ns.kubectl(&["get", "events", fields, "-o=name"]).await?;
    ensure!(events.trim().is_empty(), "a Service has an Event although the API server was only busy");
    println!("    {count} answers of 429 before the limit ended");
    // Without back-off, 80 Services would cause a write every second each.
    ensure!(count < 200.0, "{count} answers of 429: no back-off");
    ns.kubectl(&["delete", "services", "--all", "--wait=false"]).await.map(drop)
}

/// The API server keeps its connections but answers nothing, for longer than a request may take.
async fn frozen(ns: &TestNamespace<'_>) -> Result<()> {
    let api_server = ns.cluster().site.api_server();
    let leader = release::leader(ns.cluster()).await?;
    ns.service("before-freeze").await?;
    api_server.freeze()?;
    tokio::time::sleep(Duration::from_secs(6)).await;
    api_server.thaw()?;
    ns.cluster().site.api_ready().await?;
    ns.service("after-freeze").await?;
    for name in ["before-freeze", "after-freeze"] {
        ns.address_of(name).await?;
    }
    ensure!(release::leader(ns.cluster()).await? == leader, "the leader changed");
    Ok(())
}

/// The number of writes on Services with this outcome.
async fn written(ns: &TestNamespace<'_>, outcome: &str) -> Result<f64> {
    let labels = ["action=\"PatchService\"".to_owned(), format!("outcome=\"{outcome}\"")];
    metric(ns, "ironlb_controller_writes_total", &labels.each_ref().map(String::as_str)).await
}

async fn throttles(ns: &TestNamespace<'_>) -> Result<f64> {
    metric(ns, "ironlb_api_requests_total", &["code=\"429\""]).await
}

async fn metric(ns: &TestNamespace<'_>, name: &str, labels: &[&str]) -> Result<f64> {
    let leader = release::leader(ns.cluster()).await?.context("no controller leads")?;
    Ok(release::metrics(ns.cluster(), &leader).await?.sum(name, labels))
}
