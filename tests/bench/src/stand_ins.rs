//! Stand-ins for what two cores cannot run many times: kube-proxy, and whole nodes.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use anyhow::Result;
use ironlb_lab::Netns;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::site::node;

/// Half as often as a speaker, and in time for the controller.
const RENEW_INTERVAL: Duration = Duration::from_secs(20);

/// For the one Service with the policy `Local`.
pub(crate) const HEALTH_CHECK_PORT: u16 = 30_256;

const CONFIGURATION: &str = r#"{"kubeproxy.config.k8s.io": {"nftables": {"masqueradeBit": 14}}}"#;

/// Answers the requests of a speaker for the health and the settings of kube-proxy.
pub(crate) async fn answer_as_kube_proxy(host: &Netns) -> Result<()> {
    // Without this table, each Service would show `KubeProxyRulesMissing`.
    host.exec(&["nft", "add table ip kube-proxy"]).await?;
    for port in [10249, 10256, HEALTH_CHECK_PORT] {
        let listener = host.run(|| TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)))??;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // The speaker repeats a request that fails.
                let mut request = [0; 1024];
                let _ = stream.read(&mut request).await;
                let body = if request.starts_with(b"GET /configz") { CONFIGURATION } else { "nftables" };
                let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                let _ = stream.write_all(response.as_bytes()).await;
            }
        });
    }
    Ok(())
}

/// Creates the objects of a node without a process, as copies of those of `n1`. A task renews its Lease.
pub(crate) async fn add_copy_of_first_node(client: &Client, number: u16) -> Result<()> {
    let name = format!("copy-{number}");
    let [high, low] = number.to_be_bytes();
    let address = Ipv4Addr::new(10, high, low, 1);
    let object: Node = serde_json::from_value(node(&name, address.into()))?;
    Api::all(client.clone()).create(&PostParams::default(), &object).await?;
    tokio::spawn(renew_lease(client.clone(), format!("ironlb-speaker-{name}")));

    for kind in ["Speaker", "SpeakerSummary"] {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("ironlb.io", "v1alpha1", kind));
        let api: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
        let Ok(original) = api.get("n1").await else { continue };
        let mut status: Value = original.data["status"].clone();
        status["interfaces"][0]["prefixes"] = json!([format!("{address}/24")]);
        status["layer2"] = json!({});
        status["recentlyOwned"] = json!([]);
        if let Some(router_id) = status.pointer_mut("/bgp/routerId") {
            *router_id = json!(address);
        }
        api.create(&PostParams::default(), &DynamicObject::new(&name, &resource)).await?;
        api.patch_status(&name, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await?;
    }
    Ok(())
}

async fn renew_lease(client: Client, name: String) {
    let leases: Api<Lease> = Api::namespaced(client, "ironlb-system");
    loop {
        let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name},
                           "spec": {"renewTime": MicroTime(Timestamp::now())}});
        if let Err(error) = leases.patch(&name, &PatchParams::apply("bench"), &Patch::Apply(lease)).await {
            eprintln!("cannot renew {name}: {error}");
        }
        tokio::time::sleep(RENEW_INTERVAL).await;
    }
}
