//! Objects from an older CRD that today's rules would refuse, and Services with unusual annotations and conditions.

use anyhow::{Context, Result, ensure};
use ironlb_api::names::{annotation, condition};
use ironlb_lab::wait_for;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::release;
use crate::runner::Scenario;

/// The schemas are removed while the objects are written.
pub const SCENARIO: Scenario = Scenario {
    name: "survives-bad-objects",
    shows: "objects with wrong types in every field and Services with unusual annotations and conditions are reported and do not affect others",
    first_address: 174,
    run: |ns| Box::pin(run(ns)),
};

const CRDS: [&str; 3] =
    ["eips.network.kubesphere.io", "bgpconfs.network.kubesphere.io", "bgppeers.network.kubesphere.io"];

/// Kind, name, spec and status. The faults are wrong types, null for a list, a very large number and a very long text.
fn bad_objects() -> Vec<(&'static str, &'static str, Value, Value)> {
    let long = "192.0.2.1,".repeat(20_000);
    vec![
        ("Eip", "bad-address", json!({"address": 7}), json!({})),
        ("Eip", "bad-priority", json!({"address": "198.51.100.1", "priority": "high"}), json!({})),
        ("Eip", "bad-lists", json!({"address": "198.51.100.2", "namespaces": {"a": 1}, "exclude": "all"}), json!({})),
        (
            "Eip",
            "bad-status",
            json!({"address": "198.51.100.3"}),
            json!({"used": [1], "conditions": "none", "usage": 1e30}),
        ),
        ("Eip", "bad-spec", json!([1, 2]), json!({})),
        ("Eip", "bad-long", json!({"address": long, "namespaces": null, "exclude": null}), json!(null)),
        ("BgpConf", "bad-as", json!({"as": "x", "listenPort": 1e30}), json!({"nodesConfStatus": 5})),
        ("BgpPeer", "bad-peer", json!({"conf": "x", "afiSafis": null}), json!([])),
    ]
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let restarts = restarts(ns.cluster()).await?;
    ns.eip(8).await?;
    ns.service("before").await?;
    let before = ns.address_of("before").await?;

    let crds = remove_schemas(ns).await?;
    let written = write(ns).await;
    for crd in crds {
        site.kubectl_with(&["replace", "-f", "-"], &crd).await?;
    }
    written?;
    // Unreadable objects get an Event. The very long one is readable and gets a condition.
    for (kind, name, ..) in bad_objects().iter().filter(|(_, name, ..)| *name != "bad-long") {
        let fields = format!("--field-selector=involvedObject.name={name},reason=InvalidField");
        wait_for(PATIENCE, &format!("an Event on {kind} {name}"), || async {
            let notes = site
                .kubectl(&["--namespace=default", "get", "events", &fields, "-o=jsonpath={.items[*].message}"])
                .await?;
            Ok(notes.contains("cannot be read").then_some(()))
        })
        .await?;
    }

    unusual_services(ns).await?;
    ns.service("after").await?;
    ns.address_of("after").await.context("while these objects exist")?;
    ensure!(ns.addresses("before").await? == [before.to_string()], "the address of an earlier Service changed");

    for (kind, name, ..) in bad_objects() {
        site.kubectl(&["delete", kind, name]).await.with_context(|| format!("{kind} {name}"))?;
    }
    no_restart(ns.cluster(), restarts).await
}

/// Removes the schemas of ironlb's CRDs. Returns the CRDs as they were.
async fn remove_schemas(ns: &TestNamespace<'_>) -> Result<Vec<String>> {
    let site = &ns.cluster().site;
    let mut kept = Vec::new();
    for name in CRDS {
        let text = site.kubectl(&["get", "crd", name, "-o", "json"]).await?;
        let mut crd: Value = serde_json::from_str(&text)?;
        if let Some(metadata) = crd["metadata"].as_object_mut() {
            metadata.remove("resourceVersion");
            metadata.remove("managedFields");
        }
        kept.push(crd.to_string());
        for version in crd["spec"]["versions"].as_array_mut().into_iter().flatten() {
            version["schema"] =
                json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
            if let Some(version) = version.as_object_mut() {
                version.remove("subresources");
                version.remove("selectableFields");
            }
        }
        site.kubectl_with(&["replace", "-f", "-"], &crd.to_string()).await?;
    }
    Ok(kept)
}

async fn write(ns: &TestNamespace<'_>) -> Result<()> {
    for (kind, name, spec, status) in bad_objects() {
        let object = json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": kind, "metadata": {"name": name},
                            "spec": spec, "status": status});
        // Until the API server uses the changed CRD, it refuses the object or drops its status.
        wait_for(PATIENCE, &format!("{kind} {name} to be accepted"), || async {
            ns.cluster().site.kubectl_with(&["create", "--validate=false", "-f", "-"], &object.to_string()).await?;
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// Creates Services that the API server accepts, but that no user would write.
async fn unusual_services(ns: &TestNamespace<'_>) -> Result<()> {
    let requests = [
        ("long-requested", "9".repeat(200 * 1024)),
        ("control-characters", "192.0.2.1\u{0}\u{1b}[31m\u{7f}\u{202e}".to_owned()),
        ("long-number", format!("1{}", "0".repeat(30))),
        ("many", "192.0.2.1,".repeat(10_000)),
    ];
    for (name, requested) in &requests {
        let text = json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": name, "annotations": {
                annotation::OPT_IN: annotation::OPT_IN_VALUE, annotation::WANTED_EIP: ns.name(), annotation::WANTED_ADDRESS: requested}},
            "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
        })
        .to_string();
        // An escape sequence without a character. No serializer writes it.
        let text = text.replace("192.0.2.1\\u0000", "192.0.2.1\\ud800\\u0000");
        ns.cluster().site.kubectl_with(&["--namespace", ns.name(), "create", "-f", "-"], &text).await?;
    }
    for (name, _) in &requests {
        let condition = ns.condition(name, condition::ADDRESS_ASSIGNED, "False").await?;
        ensure!(condition.message.len() <= 1024, "the message of {name} has {} bytes", condition.message.len());
    }

    // A condition without a time, and one with the last possible time.
    for (name, time) in [("without-time", Value::Null), ("last-time", json!("9999-12-31T23:59:59Z"))] {
        ns.service(name).await?;
        let condition = json!({"type": "example.org/Unusual", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": time});
        let patch = json!({"status": {"conditions": [condition]}}).to_string();
        ns.kubectl(&["patch", "service", name, "--subresource=status", "--type=strategic", "--patch", &patch]).await?;
        let text = ns.kubectl(&["get", "service", name, "-o", "json"]).await?;
        ensure!(text.contains("example.org/Unusual"), "the API server does not keep it: {text}");
        // Read with kubectl: a typed client could not read this Service. ironlb had the same fault once.
        wait_for(PATIENCE, &format!("{name} to be served"), || async {
            let address =
                ns.kubectl(&["get", "service", name, "-o=jsonpath={.status.loadBalancer.ingress[*].ip}"]).await?;
            Ok((!address.is_empty()).then_some(()))
        })
        .await?;
        ns.kubectl(&["delete", "service", name]).await?;
    }
    Ok(())
}

/// The number of container restarts in all pods of ironlb. Waits until all pods are ready.
pub(crate) async fn restarts(cluster: &TestCluster) -> Result<i32> {
    wait_for(PATIENCE, "every pod of ironlb to be ready", || async { restarts_of_ready(cluster).await.map(Some) }).await
}

async fn restarts_of_ready(cluster: &TestCluster) -> Result<i32> {
    let mut sum = 0;
    for component in ["controller", "speaker"] {
        for pod in release::pods(cluster, component).await?.values() {
            let statuses = pod.status.iter().filter_map(|status| status.container_statuses.as_ref()).flatten();
            sum += statuses.map(|status| status.restart_count).sum::<i32>();
            ensure!(release::is_ready(pod), "{} is not ready", pod.name_any());
        }
    }
    Ok(sum)
}

/// Checks that no container of ironlb has restarted since `before`.
pub(crate) async fn no_restart(cluster: &TestCluster, before: i32) -> Result<()> {
    let now = restarts(cluster).await?;
    ensure!(now == before, "containers restarted {} times", now - before);
    Ok(())
}
