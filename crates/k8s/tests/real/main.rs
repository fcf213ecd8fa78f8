//! Tests with a real etcd and kube-apiserver on the loopback interface. Tests that do not disturb the server share one,
//! each with its own names. The other tests use a second server, one at a time.

mod chart;
mod controller_token;
mod crds;
mod expiry;
mod hello_key;
mod leadership;
mod other_load_balancers;
mod pages;
mod references;
mod tenants;
mod watches;
mod writes;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_apiserver::{ApiServer, PATIENCE};
use ironlb_k8s::write::crds::apply_crds;
use ironlb_k8s::{Clients, Source, Stores};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kube::api::DeleteParams;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard, OnceCell};

/// A server, with the clients of the crate under test.
struct Server(ApiServer);

impl std::ops::Deref for Server {
    type Target = ApiServer;

    fn deref(&self) -> &ApiServer {
        &self.0
    }
}

impl Server {
    async fn start() -> Result<Self> {
        Ok(Self(ApiServer::start(&[]).await?))
    }

    /// Clients with every permission.
    async fn clients(&self) -> Result<Clients> {
        self.clients_of(self.admin()).await
    }

    /// Clients without any permission.
    async fn powerless(&self) -> Result<Clients> {
        self.clients_of(self.without_permissions()).await
    }

    async fn clients_of(&self, kubeconfig: PathBuf) -> Result<Clients> {
        Ok(Clients::connect(&Source { kubeconfig: Some(kubeconfig), context: None }).await?)
    }
}

async fn with_crds(client: &kube::Client) -> Result<()> {
    apply_crds(client, |_| {}).await.map(drop).context("applying the CRDs")
}

/// The server that most tests share, with the CRDs.
async fn shared() -> Result<&'static Server> {
    static SERVER: OnceCell<Server> = OnceCell::const_new();
    SERVER
        .get_or_try_init(|| async {
            let server = Server::start().await?;
            with_crds(&server.clients().await?.ordinary).await?;
            Ok(server)
        })
        .await
}

/// Clients of the [`shared`] server.
async fn clients() -> Result<Clients> {
    shared().await?.clients().await
}

/// The server for tests that kill it or change its CRDs, one test at a time. It has no CRDs when a test gets it.
async fn alone() -> Result<MutexGuard<'static, Server>> {
    static SERVER: OnceCell<Mutex<Server>> = OnceCell::const_new();
    let server =
        SERVER.get_or_try_init(|| async { anyhow::Ok(Mutex::new(Server::start().await?)) }).await?.lock().await;
    let crds: Api<CustomResourceDefinition> = Api::all(server.clients().await?.ordinary);
    for crd in ironlb_api::crds() {
        let name = crd.metadata.name.unwrap_or_default();
        while crds.get_opt(&name).await?.is_some() {
            let _ = crds.delete(&name, &DeleteParams::default()).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(server)
}

/// Creates an object from JSON.
async fn create<K>(api: &Api<K>, object: Value) -> Result<K>
where
    K: Clone + DeserializeOwned + Serialize + std::fmt::Debug,
{
    let object: K = serde_json::from_value(object)?;
    api.create(&kube::api::PostParams::default(), &object).await.context("creating")
}

/// True if no watch of these stores has an error.
fn are_watching(stores: &Stores) -> bool {
    let troubles = [
        stores.services.trouble(),
        stores.eips.trouble(),
        stores.namespaces.trouble(),
        stores.nodes.trouble(),
        stores.endpoints.trouble(),
        stores.speakers.trouble(),
        stores.bgp_confs.trouble(),
        stores.bgp_peers.trouble(),
    ];
    troubles.iter().all(Option::is_none)
}

/// Waits until `check` is true. A watch needs much less than this time limit.
async fn eventually(what: &str, mut check: impl FnMut() -> bool) -> Result<()> {
    let waited = tokio::time::timeout(PATIENCE, async {
        while !check() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    waited.await.with_context(|| format!("not seen in time: {what}"))
}
