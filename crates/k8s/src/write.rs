//! Writes to all objects except Leases. Each write of a [`Writer`] is one request, and returns its outcome.
//!
//! The patches are plain JSON, so tests can compare them. [`events`] has a queue of its own. [`crds`] and [`objects`]
//! apply what the chart installs.

mod bgp;
mod condition;
pub mod crds;
mod eip;
pub mod events;
pub mod objects;
pub(crate) mod outcome;
mod service;
mod speaker;

use std::net::IpAddr;

use ironlb_api as api;
use ironlb_api::names::{annotation, finalizer};
use ironlb_host::clock::wall_time;
use ironlb_model::{EipPatch, NodeName, ObjectPatch, ObjectRef, Reason, ResourceVersion, ServicePatch};
use k8s_openapi::api::core::v1::{Node, Service};
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, Resource};
use serde_json::Value;

use self::outcome::{Outcome, described, of_error, outcome_of, outcome_of_request};
use crate::client::REQUEST_TIMEOUT;

/// The field manager of the controller in `managedFields`.
pub const CONTROLLER_MANAGER: &str = ironlb_api::names::manager::CONTROLLER;

/// The field manager of speakers in `managedFields`.
pub const SPEAKER_MANAGER: &str = "ironlb-speaker";

/// Writes to objects. Clones share the connections.
#[derive(Clone)]
pub struct Writer {
    client: Client,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl Writer {
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    /// Changes status, label, annotation and finalizer of a Service in one request.
    pub async fn patch_service(&self, patch: &ServicePatch) -> Outcome {
        let services = kube::core::Request::new(Service::url_path(&(), Some(patch.id.namespace.as_str())));
        let body = Patch::Strategic(service::body(patch, wall_time()));
        let params = controller_params();
        let request = services.patch_subresource("status", &patch.id.name, &params, &body);
        outcome_of_request(&self.client, Some(patch.version), request).await
    }

    pub async fn patch_eip(&self, patch: &EipPatch) -> Outcome {
        let status = eip::status(patch, wall_time());
        self.replace_status::<api::Eip>(patch.eip.as_str(), patch.version, status).await
    }

    /// Replaces the status of a BgpConf or BgpPeer.
    pub async fn patch_bgp_object(&self, patch: &ObjectPatch) -> Outcome {
        let status = bgp::status(patch, wall_time());
        match &patch.object {
            ObjectRef::BgpConf(name) => self.replace_status::<api::BgpConf>(name, patch.version, status).await,
            ObjectRef::BgpPeer(name) => self.replace_status::<api::BgpPeer>(name, patch.version, status).await,
            other => Outcome::Refused { code: 0, message: format!("{other} has no status of this kind") },
        }
    }

    /// Removes the finalizer of OpenELB from an Eip, BgpConf or BgpPeer. This needs its own request, because the status
    /// subresource of a custom resource does not change metadata.
    pub async fn remove_finalizer(&self, object: &ObjectRef, seen: ResourceVersion) -> Outcome {
        match object {
            ObjectRef::Eip(name) => self.remove_finalizer_of::<api::Eip>(name.as_str(), finalizer::EIP, seen).await,
            ObjectRef::BgpConf(name) => self.remove_finalizer_of::<api::BgpConf>(name, finalizer::BGP, seen).await,
            ObjectRef::BgpPeer(name) => self.remove_finalizer_of::<api::BgpPeer>(name, finalizer::BGP, seen).await,
            other => Outcome::Refused { code: 0, message: format!("{other} has no finalizer of this kind") },
        }
    }

    async fn remove_finalizer_of<K>(&self, name: &str, finalizer: &str, seen: ResourceVersion) -> Outcome
    where
        K: Resource<DynamicType = (), Scope = kube::core::ClusterResourceScope>,
        PartialObjectMeta<K>: Resource<DynamicType = (), Scope = kube::core::ClusterResourceScope> + Clone,
        K: Clone + std::fmt::Debug,
    {
        let objects: Api<PartialObjectMeta<K>> = Api::all(self.client.clone());
        // Both requests share one time limit, because the caller checked its term before the first one.
        let begun = tokio::time::Instant::now();
        let read = match tokio::time::timeout(REQUEST_TIMEOUT, objects.get(name)).await {
            Ok(Ok(read)) => read,
            Ok(Err(error)) => return of_error(&error),
            Err(_) => return Outcome::Unreachable { message: format!("no response within {REQUEST_TIMEOUT:?}") },
        };

        let finalizers = read.metadata.finalizers.unwrap_or_default();
        let current = ironlb_translate::parse_version(read.metadata.resource_version.as_deref().unwrap_or_default());
        let Some(body) = eip::without_finalizer(&finalizers, finalizer, current) else {
            return Outcome::Unchanged { version: current };
        };
        if current != seen {
            return Outcome::Conflict;
        }

        let patch: Patch<PartialObjectMeta<K>> = Patch::Json(body);
        let params = controller_params();
        let left = REQUEST_TIMEOUT.saturating_sub(begun.elapsed());
        outcome_of(left, Some(current), objects.patch(name, &params, &patch)).await
    }

    /// Writes the whole status of the Speaker object of `node`. Creates the object if it does not exist.
    pub async fn apply_speaker(&self, node: &NodeName, status: &api::SpeakerStatus) -> Outcome {
        speaker::apply::<api::Speaker>(&self.client, node.as_str(), status).await
    }

    /// Writes the whole status of the SpeakerSummary of `node`. Creates the object if it does not exist.
    pub async fn apply_summary(&self, node: &NodeName, status: &api::SummaryStatus) -> Outcome {
        speaker::apply::<api::SpeakerSummary>(&self.client, node.as_str(), status).await
    }

    /// Marks the SpeakerSummary and the Speaker of `node` as expired, and replaces the conditions.
    ///
    /// The rest stays, because a speaker that has only lost the API server still uses its key and its addresses. A
    /// speaker that is back replaces the whole status. The summary comes first, because other nodes may withhold routes
    /// until they read it.
    pub async fn expire_speaker(&self, node: &NodeName) -> Outcome {
        let summary_patch = serde_json::json!({"ready": false});
        let summary_outcome = self.merge_status::<api::SpeakerSummary>(node, summary_patch).await;
        if !matches!(summary_outcome, Outcome::Written { .. } | Outcome::Gone) {
            return summary_outcome;
        }

        let now = crate::time::api_time(wall_time());
        let not_ready = serde_json::json!({
            "type": api::names::condition::READY,
            "status": "False",
            "reason": Reason::SpeakerNotReady.name(),
            "message": "the speaker has exited or cannot reach the API server; check the node and the speaker's pod",
            "lastTransitionTime": now,
        });
        let speaker_patch = serde_json::json!({"ready": false, "expiredTime": now, "conditions": [not_ready]});
        match self.merge_status::<api::Speaker>(node, speaker_patch).await {
            // The node has no Speaker, so only its summary had to be marked.
            Outcome::Gone => summary_outcome,
            outcome => outcome,
        }
    }

    async fn merge_status<K: Resource<DynamicType = ()>>(&self, node: &NodeName, status: Value) -> Outcome {
        let params = controller_params();
        let patch = Patch::Merge(serde_json::json!({"status": status}));
        let request = speaker::objects::<K>().patch_subresource("status", node.as_str(), &params, &patch);
        outcome_of_request(&self.client, None, request).await
    }

    /// Sets annotation `ironlb.io/takes` of a Node. An empty list removes the annotation.
    ///
    /// # Errors
    /// The API server refuses the patch, or does not answer. The error is one line for the user.
    pub async fn set_taken_vips(&self, node: &NodeName, vips: &[IpAddr]) -> Result<(), String> {
        let text = vips.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(",");
        let value = if vips.is_empty() { Value::Null } else { text.into() };
        let patch = serde_json::json!({"metadata": {"annotations": {annotation::TAKES: value}}});
        let nodes: Api<PartialObjectMeta<Node>> = Api::all(self.client.clone());
        let params = PatchParams::default();
        let patch = Patch::Merge(patch);

        match outcome_of(REQUEST_TIMEOUT, None, nodes.patch_metadata(node.as_str(), &params, &patch)).await {
            Outcome::Written { .. } | Outcome::Unchanged { .. } => Ok(()),
            failure => Err(described(&failure)),
        }
    }

    pub async fn delete_speaker(&self, node: &NodeName) -> Outcome {
        self.delete::<api::Speaker>(node).await
    }

    pub async fn delete_summary(&self, node: &NodeName) -> Outcome {
        self.delete::<api::SpeakerSummary>(node).await
    }

    async fn delete<K: Resource<DynamicType = ()> + Clone + std::fmt::Debug>(&self, node: &NodeName) -> Outcome {
        let objects: Api<PartialObjectMeta<K>> = Api::all(self.client.clone());
        match tokio::time::timeout(REQUEST_TIMEOUT, objects.delete(node.as_str(), &DeleteParams::default())).await {
            Ok(Ok(_)) => Outcome::Gone,
            Ok(Err(error)) => of_error(&error),
            Err(_) => Outcome::Unknown { message: format!("no response within {REQUEST_TIMEOUT:?}") },
        }
    }

    /// Replaces the whole status.
    async fn replace_status<K>(&self, name: &str, seen: ResourceVersion, status: Value) -> Outcome
    where
        K: Resource<DynamicType = (), Scope = kube::core::ClusterResourceScope>,
        PartialObjectMeta<K>: Resource<DynamicType = (), Scope = kube::core::ClusterResourceScope> + Clone,
        K: Clone + std::fmt::Debug,
    {
        let objects: Api<PartialObjectMeta<K>> = Api::all(self.client.clone());
        let patch: Patch<PartialObjectMeta<K>> = Patch::Json(eip::replace_status(seen, status));
        let params = controller_params();
        outcome_of(REQUEST_TIMEOUT, Some(seen), objects.patch_status(name, &params, &patch)).await
    }
}

fn controller_params() -> PatchParams {
    PatchParams { field_manager: Some(CONTROLLER_MANAGER.to_owned()), ..PatchParams::default() }
}
