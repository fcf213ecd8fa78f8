//! Objects and logs as the API server has them, for `ironlb report`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{GetParams, ListParams, LogParams};
use kube::core::Request;
use kube::{Api, Client};
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::client::{LIST_TIMEOUT, WatchError, answered};
use crate::watch::page::PageSize;

/// The end of a log that is read. Chosen: ironlb logs only changes, so these lines reach back for days, and 200 logs
/// fit into memory.
const LOG_LINES: i64 = 2000;

/// What `keep` returns for the objects of the collection at this path. It gets them without `managedFields`.
///
/// # Errors
/// The API server refuses the list, or does not answer.
pub async fn list<T>(
    client: &Client,
    path: &str,
    mut selection: ListParams,
    mut keep: impl FnMut(Value) -> Option<T>,
) -> Result<Vec<T>, WatchError> {
    #[derive(Deserialize)]
    struct Page {
        metadata: Value,
        items: Option<Vec<Box<RawValue>>>,
    }

    let mut size = PageSize::LARGEST;
    let mut objects = Vec::new();
    loop {
        selection = selection.limit(size.objects());
        let request = Request::new(path).list(&selection).map_err(kube::Error::BuildRequest)?;
        let page: Page = match with_list_timeout(client.request(request)).await {
            // Try again with a smaller page, unless this is the smallest.
            Err(WatchError::Timeout(_)) if size.after_timeout() != size => {
                size = size.after_timeout();
                continue;
            }
            page => page?,
        };

        objects.extend(page.items.iter().flatten().filter_map(|item| keep(parse_object(item))));
        match page.metadata["continue"].as_str() {
            None | Some("") => return Ok(objects),
            Some(token) => selection = selection.continue_token(token),
        }
    }
}

/// One object of the collection at this path, without `managedFields`.
///
/// # Errors
/// The object does not exist, or the API server refuses the request or does not answer.
pub async fn get(client: &Client, path: &str, name: &str) -> Result<Value, WatchError> {
    let request = Request::new(path).get(name, &GetParams::default()).map_err(kube::Error::BuildRequest)?;
    let text = answered(client.request::<Box<RawValue>>(request)).await.map_err(|error| error.for_object(name))?;
    Ok(parse_object(&text))
}

/// The end of the log of a pod's container, or of the container's previous run.
///
/// # Errors
/// The API server refuses the request, or it or the kubelet does not answer.
pub async fn log(
    client: &Client,
    namespace: &str,
    pod: &str,
    container: &str,
    previous: bool,
) -> Result<String, WatchError> {
    let container = Some(container.to_owned());
    let part = LogParams { container, previous, tail_lines: Some(LOG_LINES), ..LogParams::default() };
    with_list_timeout(Api::<Pod>::namespaced(client.clone(), namespace).logs(pod, &part)).await
}

async fn with_list_timeout<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, WatchError> {
    Ok(timeout(LIST_TIMEOUT, request).await.map_err(|_| WatchError::Timeout(LIST_TIMEOUT))??)
}

fn parse_object(text: &RawValue) -> Value {
    parse_without_managed_fields(text).unwrap_or_else(|error| json!({"unreadable": error.to_string()}))
}

/// Removes `managedFields` before the object is parsed, because a tenant can write entries that no parser accepts.
fn parse_without_managed_fields(text: &RawValue) -> serde_json::Result<Value> {
    let mut object: BTreeMap<&str, &RawValue> = serde_json::from_str(text.get())?;
    let metadata = object.get("metadata").map_or("{}", |metadata| metadata.get());
    let mut metadata: BTreeMap<&str, &RawValue> = serde_json::from_str(metadata)?;
    metadata.remove("managedFields");
    let metadata = to_raw_value(&metadata)?;
    object.insert("metadata", &metadata);
    serde_json::from_str(&serde_json::to_string(&object)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_read_despite_its_managed_fields() {
        let text = r#"{"metadata": {"name": "a", "managedFields": [{"fieldsV1": {"f:\ud800": 1e9999}}]}, "spec": {}}"#;
        let text = RawValue::from_string(text.to_owned()).unwrap();
        assert_eq!(parse_object(&text), json!({"metadata": {"name": "a"}, "spec": {}}));
    }
}
