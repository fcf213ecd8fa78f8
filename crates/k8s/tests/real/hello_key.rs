//! The Secret with the hello keys.

use anyhow::Result;
use ironlb_k8s::poll::hello_key::{NoKey, SECRET, follow, provide};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::Api;
use kube::api::DeleteParams;
use serde_json::json;
use tokio::task::JoinSet;

use crate::{clients, create, eventually};

const NAMESPACE: &str = "hello-key";

#[tokio::test]
async fn two_controllers_create_one_key_and_a_new_one_after_its_deletion() -> Result<()> {
    let client = clients().await?.ordinary;
    create(&Api::<Namespace>::all(client.clone()), json!({"metadata": {"name": NAMESPACE}})).await?;
    let secrets: Api<Secret> = Api::namespaced(client.clone(), NAMESPACE);
    create(&secrets, json!({"metadata": {"name": SECRET}, "stringData": {"keys": "short"}})).await?;
    let mut tasks = JoinSet::new();
    let reading = follow(client.clone(), NAMESPACE, &mut tasks);
    let keys = || reading.borrow().clone().unwrap_or_default();
    eventually("the invalid key", || *reading.borrow() == Err(NoKey::Invalid)).await?;
    secrets.delete(SECRET, &DeleteParams::default()).await?;
    eventually("the missing Secret", || *reading.borrow() == Err(NoKey::Missing)).await?;

    let mut controllers = JoinSet::new();
    (0..2).for_each(|_| provide(client.clone(), NAMESPACE, &mut controllers));
    eventually("the first key", || keys().len() == 1).await?;
    let first = keys();
    assert_eq!(secrets.get(SECRET).await?.immutable, Some(true));

    secrets.delete(SECRET, &DeleteParams::default()).await?;
    eventually("another key", || keys().first().is_some_and(|newest| *newest != first[0])).await
}
