//! The writes of a speaker: the statuses of its Speaker and its SpeakerSummary.
//!
//! Each write replaces the whole status. A server-side apply or a merge patch would leave the fields that another
//! writer has added.

use http::header::{CONTENT_TYPE, HeaderValue};
use kube::api::{Patch, PatchParams};
use kube::{Client, Resource};
use serde::Serialize;
use serde_json::json;

use super::SPEAKER_MANAGER;
use crate::write::outcome::{Outcome, outcome_of_request};

/// The operation of a JSON patch that sets a value. Not one of `json_patch`, which would copy the texts of 1,000 vips.
#[derive(Serialize)]
struct Add<'a, T> {
    op: &'static str,
    path: &'a str,
    value: &'a T,
}

/// Replaces the status. Creates the object if it does not exist.
pub(super) async fn apply<K: Resource<DynamicType = ()>>(
    client: &Client,
    name: &str,
    status: &impl Serialize,
) -> Outcome {
    let written = replace_status::<K>(client, name, status).await;
    if written != Outcome::Gone {
        return written;
    }

    let object = json!({"apiVersion": K::api_version(&()), "kind": K::kind(&()), "metadata": {"name": name}});
    let request = objects::<K>().patch(name, &PatchParams::apply(SPEAKER_MANAGER).force(), &Patch::Apply(object));
    match outcome_of_request(client, None, request).await {
        Outcome::Written { .. } | Outcome::Unchanged { .. } => replace_status::<K>(client, name, status).await,
        other => other,
    }
}

async fn replace_status<K: Resource<DynamicType = ()>>(
    client: &Client,
    name: &str,
    status: &impl Serialize,
) -> Outcome {
    let params = PatchParams { field_manager: Some(SPEAKER_MANAGER.to_owned()), ..PatchParams::default() };
    // `Patch::Json` takes only the type of `json_patch`. So `Patch::Merge` serializes the body, and the header is
    // corrected below.
    let operations = Patch::Merge([Add { op: "add", path: "/status", value: status }]);
    let mut request = objects::<K>().patch_subresource("status", name, &params, &operations);
    if let Ok(request) = &mut request {
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json-patch+json"));
    }
    outcome_of_request(client, None, request).await
}

pub(super) fn objects<K: Resource<DynamicType = ()>>() -> kube::core::Request {
    kube::core::Request::new(K::url_path(&(), None))
}
