//! Services whose status was deleted get their addresses back.

use anyhow::{Context, Result, ensure};
use ironlb_api::names::annotation;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::namespace::{TestNamespace, addresses};
use crate::row::{self, Row, row};
use crate::runner::Scenario;
use crate::service_history::ServiceHistory;

/// Another Service waits for an address from the same Eip.
pub const SCENARIO: Scenario = Scenario {
    name: "lost-status",
    shows: "Services without their status, deleted or restored from a backup, get their old addresses back, even if others wait for one",
    first_address: 25,
    run: |ns| Box::pin(run(ns)),
};

/// The order differs from the order of the addresses. So the lowest free address is not the right one.
const ADDRESSES: [(&str, &str); 4] =
    [("b-one", "10.205.0.3"), ("c-two", "10.205.0.2"), ("d-three", "10.205.0.1"), ("e-four", "10.205.0.0")];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let pool = json!({"address": "10.205.0.0/30", "namespaces": [ns.name()]});
    row::eip(ns, "pool", pool.clone()).await?;
    // Each Service requests this Eip. Otherwise it would get an address from another scenario's Eip while this one is
    // deleted.
    let row = |name: &str| row(name).eip(&ns.prefixed("pool"));
    let held: Vec<Row> = ADDRESSES.iter().map(|(name, address)| row(name).gets(address)).collect();
    let query: Vec<Row> = ADDRESSES.iter().map(|(name, address)| row(name).requests(address).gets(address)).collect();
    row::apply_and_check(ns, &query).await?;
    // From now on, no Service requests its address.
    row::apply_and_check(ns, &held).await?;
    let waiting = row("waiting").waits("NoFreeAddress", &["4 of 4"]);
    row::apply_and_check(ns, std::slice::from_ref(&waiting)).await?;
    let mut used = Vec::new();
    for (name, address) in ADDRESSES {
        used.push((address.parse()?, name));
    }
    ns.eip_shows(&ns.prefixed("pool"), &used).await?;

    let history = ServiceHistory::open(ns).await?;
    delete_statuses(ns).await?;
    row::check(ns, &[held.clone(), vec![waiting.clone()]].concat()).await?;
    for (name, address) in ADDRESSES {
        let states = history.states(name, 0).await?;
        ensure!(states.iter().any(|state| addresses(state).is_empty()), "the status of {name} was never deleted");
        let other = states.iter().flat_map(addresses).find(|shown| shown != address);
        ensure!(other.is_none(), "{name} had {other:?} in between");
    }
    let waited = history.states("waiting", 0).await?;
    ensure!(waited.iter().all(|state| addresses(state).is_empty()), "the waiting Service had an address in between");

    // Everything is deleted. The Services are restored before the Eip. A new Service exists, and its name sorts
    // before all others.
    let backup = backup(ns).await?;
    ns.kubectl(&["delete", "services", "--all"]).await?;
    let eip = ns.prefixed("pool");
    ns.kubectl(&["delete", "eip", &eip]).await?;
    let competitor = row("a-new-one");
    // The controller can see the new Service before the end of the Eip. So the Service first requests an address that
    // the Eip does not have.
    row::apply_and_check(ns, &[competitor.clone().requests("192.0.2.1").waits("EipNotFound", &[])]).await?;
    row::apply_and_check(ns, &[competitor.clone().waits("EipNotFound", &[])]).await?;
    restore(ns, backup).await?;
    let lost: Vec<Row> = ADDRESSES.iter().map(|(name, _)| row(name).waits("EipNotFound", &[])).collect();
    row::check(ns, &lost).await?;
    row::eip(ns, "pool", pool).await?;
    row::check(ns, &held).await?;
    row::check(ns, &[competitor.waits("NoFreeAddress", &["4 of 4"])]).await?;
    ns.eip_shows(&eip, &used).await.map(drop)
}

/// Deletes the status of every Service, the last one first.
async fn delete_statuses(ns: &TestNamespace<'_>) -> Result<()> {
    let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    for (name, _) in ADDRESSES.iter().rev() {
        let nothing = json!({"status": {"loadBalancer": {"ingress": null}, "conditions": null}});
        api.patch_status(name, &PatchParams::default(), &Patch::Merge(&nothing)).await?;
    }
    Ok(())
}

/// The Services with addresses, as a backup tool stores them: without their status and without fields of the API
/// server.
async fn backup(ns: &TestNamespace<'_>) -> Result<Vec<Value>> {
    let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    let mut kept = Vec::new();
    for service in api.list(&ListParams::default()).await?.items {
        if addresses(&service).is_empty() {
            continue;
        }
        ensure!(
            service.annotations().contains_key(annotation::ALLOCATION),
            "{} lacks the annotation",
            service.name_any()
        );
        let mut value = serde_json::to_value(&service)?;
        let object = value.as_object_mut().context("an object")?;
        object.remove("status");
        let metadata = object.get_mut("metadata").and_then(Value::as_object_mut).context("its metadata")?;
        for field in ["uid", "resourceVersion", "creationTimestamp", "managedFields"] {
            metadata.remove(field);
        }
        // Without addresses and ports from shared ranges: another Service may have them now.
        let spec = object.get_mut("spec").and_then(Value::as_object_mut).context("its spec")?;
        spec.remove("clusterIP");
        spec.remove("clusterIPs");
        for port in spec.get_mut("ports").and_then(Value::as_array_mut).into_iter().flatten() {
            port.as_object_mut().and_then(|port| port.remove("nodePort"));
        }
        kept.push(value);
    }
    Ok(kept)
}

async fn restore(ns: &TestNamespace<'_>, backup: Vec<Value>) -> Result<()> {
    let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    for service in backup {
        let service: Service = serde_json::from_value(service)?;
        api.create(&PostParams::default(), &service).await.with_context(|| service.name_any())?;
    }
    Ok(())
}
