//! Finds other load balancers with requests to a real API server.

use std::time::Duration;

use anyhow::Result;
use ironlb_k8s::TrustedNamespaces;
use ironlb_k8s::search::other_load_balancers::{find, wait_for_removal};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{create, shared};

#[derive(Clone, Debug, PartialEq)]
struct Found {
    name: String,
    serves_classless: bool,
}

async fn found(client: &kube::Client) -> Result<Vec<Found>> {
    let trusted = TrustedNamespaces { own: "default".to_owned(), others: vec!["others".to_owned()] };
    Ok(find(client, &trusted)
        .await?
        .iter()
        .map(|other| Found { name: other.to_string(), serves_classless: other.serves_classless })
        .collect())
}

fn daemon_set(name: &str, labels: &Value) -> Value {
    let pod = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    json!({"metadata": {"name": name, "labels": labels}, "spec": {"selector": {"matchLabels": labels}, "template": pod}})
}

#[tokio::test]
async fn other_load_balancers_are_found_by_name_and_cilium_by_its_pools() -> Result<()> {
    let server = shared().await?;
    let client = server.clients().await?.ordinary;
    assert_eq!(found(&client).await?, []);
    create(&Api::<Namespace>::all(client.clone()), json!({"metadata": {"name": "others"}})).await?;
    let sets: Api<DaemonSet> = Api::namespaced(client.clone(), "others");
    create(&sets, daemon_set("speaker", &json!({"app": "metallb"}))).await?;
    create(&sets, daemon_set("cilium", &json!({"k8s-app": "cilium"}))).await?;
    let metallb = Found { name: "MetalLB (DaemonSet others/speaker)".to_owned(), serves_classless: true };
    assert_eq!(found(&client).await?, std::slice::from_ref(&metallb), "Cilium without the kind of its pools");

    let pools = json!({
        "metadata": {"name": "ciliumloadbalancerippools.cilium.io"},
        "spec": {
            "group": "cilium.io", "scope": "Cluster",
            "names": {"kind": "CiliumLoadBalancerIPPool", "plural": "ciliumloadbalancerippools"},
            "versions": [{
                "name": "v2alpha1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
            }],
        },
    });
    create(&Api::<CustomResourceDefinition>::all(client.clone()), pools).await?;
    let kind = ApiResource::from_gvk_with_plural(
        &GroupVersionKind::gvk("cilium.io", "v2alpha1", "CiliumLoadBalancerIPPool"),
        "ciliumloadbalancerippools",
    );
    let api: Api<DynamicObject> = Api::all_with(client.clone(), &kind);
    let pool = json!({
        "apiVersion": "cilium.io/v2alpha1", "kind": "CiliumLoadBalancerIPPool", "metadata": {"name": "pool"},
        "spec": {"blocks": [{"cidr": "10.0.10.0/24"}]}, "status": {"conditions": []},
    });
    // The API server serves a new kind a moment after its CRD was created.
    while create(&api, pool.clone()).await.is_err() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let cilium =
        |serves_classless| Found { name: "Cilium LB-IPAM (DaemonSet others/cilium)".to_owned(), serves_classless };
    assert_eq!(found(&client).await?, [metallb.clone(), cilium(true)]);
    let config = json!({"metadata": {"name": "cilium-config"}, "data": {"default-lb-service-ipam": "none"}});
    create(&Api::<ConfigMap>::namespaced(client.clone(), "others"), config).await?;
    assert_eq!(found(&client).await?, [metallb, cilium(false)]);

    // Without the permission to search, ironlb continues.
    assert_eq!(found(&server.powerless().await?.ordinary).await?, []);

    let trusted = TrustedNamespaces { own: "others".to_owned(), others: Vec::new() };
    let others = find(&client, &trusted).await?;
    let ends_within = |seconds| timeout(Duration::from_secs(seconds), wait_for_removal(&client, &others));
    assert!(ends_within(2).await.is_err(), "nothing was removed");
    sets.delete("speaker", &DeleteParams::default()).await?;
    ends_within(120).await?;

    // The steps of the migration guide for kube-vip, which keeps its DaemonSet.
    let kube_vip = |is_enabled: &str| {
        let mut object = daemon_set("kube-vip-ds", &json!({"app": "kube-vip"}));
        object["spec"]["template"]["spec"]["containers"][0]["env"] =
            json!([{"name": "svc_enable", "value": is_enabled}]);
        object
    };
    create(&sets, kube_vip("true")).await?;
    let leases: Api<Lease> = Api::namespaced(client.clone(), "others");
    let renewed = jiff::Timestamp::now().strftime("%FT%T%.6fZ").to_string();
    create(&leases, json!({"metadata": {"name": "plndr-svcs-lock"}, "spec": {"renewTime": renewed}})).await?;
    for kind in ["DaemonSet", "Lease"] {
        let others = find(&client, &trusted).await?;
        assert!(others.iter().any(|other| other.to_string().starts_with(&format!("kube-vip ({kind}"))), "{others:?}");
        let ends_within = |seconds| timeout(Duration::from_secs(seconds), wait_for_removal(&client, &others));
        assert!(ends_within(3).await.is_err(), "the {kind} is unchanged");
        if kind == "Lease" {
            leases.delete("plndr-svcs-lock", &DeleteParams::default()).await?;
        } else {
            sets.patch("kube-vip-ds", &PatchParams::default(), &Patch::Merge(kube_vip("false"))).await?;
        }
        ends_within(120).await?;
    }
    Ok(())
}
