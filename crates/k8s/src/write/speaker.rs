//! The writes of a speaker: its Speaker object, and the key of its node in the statuses of BgpConf and BgpPeers.
//!
//! Each write replaces the whole part. A server-side apply or a merge patch would leave the fields that another writer has added.

use http::header::{CONTENT_TYPE, HeaderValue};
use kube::api::{Patch, PatchParams};
use kube::{Client, Resource};
use serde::Serialize;
use serde_json::{Value, json};

use super::SPEAKER_MANAGER;
use crate::write::outcome::{Outcome, outcome_of_request};

/// The operation of a JSON patch that sets a value. Not one of `json_patch`, which would copy the texts of 1,000 vips.
#[derive(Serialize)]
struct Add<'a, T> {
    op: &'static str,
    path: &'a str,
    value: &'a T,
}

/// Replaces the value at this path of the status. The API server answers 422 if the parent of the path is missing.
pub(super) async fn replace<K>(client: &Client, name: &str, path: &str, value: &impl Serialize) -> Outcome
where
    K: Resource<DynamicType = ()>,
{
    let operations = Patch::Merge([Add { op: "add", path, value }]);
    send::<K>(client, name, &operations, "application/json-patch+json").await
}

/// Replaces this node's key in a map of the status. `None` removes the key.
pub(super) async fn key<K>(client: &Client, name: &str, map: &str, node: &str, key: Option<&impl Serialize>) -> Outcome
where
    K: Resource<DynamicType = ()>,
{
    if let Some(key) = key {
        // The name of a node has no character that a JSON pointer escapes.
        match replace::<K>(client, name, &format!("/status/{map}/{node}"), key).await {
            // The status has no such map yet, so a merge leaves no foreign field.
            Outcome::Refused { code: 422, .. } => {}
            outcome => return outcome,
        }
    }
    let merge: Patch<Value> = Patch::Merge(json!({"status": {map: {node: key}}}));
    send::<K>(client, name, &merge, "application/merge-patch+json").await
}

async fn send<K>(client: &Client, name: &str, body: &Patch<impl Serialize>, content_type: &'static str) -> Outcome
where
    K: Resource<DynamicType = ()>,
{
    let params = PatchParams { field_manager: Some(SPEAKER_MANAGER.to_owned()), ..PatchParams::default() };
    let request = kube::core::Request::new(K::url_path(&(), None)).patch_subresource("status", name, &params, body);
    let request = request.map(|mut request| {
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        request
    });
    outcome_of_request(client, None, request).await
}
