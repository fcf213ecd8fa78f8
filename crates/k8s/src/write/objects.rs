//! Applies the Eips and BGP objects of the chart's values by server-side apply. Deletes nothing.

use std::time::Duration;

use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Api, Client, ResourceExt};
use tokio::time::timeout;

/// The field manager in `managedFields`. It must never change: only the same manager can remove a field that it has
/// set.
const MANAGER: &str = "ironlb-values";

/// The longest wait for an answer. Chosen, because a webhook of OpenELB may take 10 s for each request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The objects that were not applied. The operator has to act.
#[derive(Debug, thiserror::Error)]
pub enum ObjectsError {
    /// A dry run failed for these objects, each with its cause.
    #[error("no object was changed, because of these errors:\n{}", .0.join("\n"))]
    Refused(Vec<String>),
    /// This object failed after the dry run.
    #[error("{0}")]
    Failed(String),
}

/// Applies cluster-wide objects, and reports the name of each to the caller.
///
/// A dry run of all objects comes first, so that one misspelled field does not leave half of a change in the cluster.
///
/// # Errors
/// [`ObjectsError`] if the API server refuses an object or does not answer. A second call continues.
pub async fn apply_objects(
    client: &Client,
    objects: &[DynamicObject],
    mut report: impl FnMut(&str),
) -> Result<(), ObjectsError> {
    let params = PatchParams::apply(MANAGER).force().validation_strict();
    let mut refusals = Vec::new();
    for object in objects {
        if let Err(refusal) = apply(client, object, &params.clone().dry_run()).await {
            refusals.push(refusal);
        }
    }
    if !refusals.is_empty() {
        return Err(ObjectsError::Refused(refusals));
    }
    for object in objects {
        let name = apply(client, object, &params).await.map_err(ObjectsError::Failed)?;
        report(&name);
    }
    Ok(())
}

/// Returns kind and name of the object. The error begins with them.
async fn apply(client: &Client, object: &DynamicObject, params: &PatchParams) -> Result<String, String> {
    let name = object.name_any();
    let kind = object.types.as_ref().and_then(|types| GroupVersionKind::try_from(types).ok());
    let kind = kind.ok_or_else(|| format!("{name}: apiVersion or kind is missing"))?;
    let shown = format!("{} {name}", kind.kind);

    let api: Api<DynamicObject> = Api::all_with(client.clone(), &ApiResource::from_gvk(&kind));
    match timeout(ANSWER_TIMEOUT, api.patch(&name, params, &Patch::Apply(object))).await {
        Ok(Ok(_)) => Ok(shown),
        Ok(Err(kube::Error::Api(status))) if status.code == http::StatusCode::NOT_FOUND => Err(format!(
            "{shown}: its CRD is missing; apply the files in crds/, or set the chart value crds.apply to true"
        )),
        Ok(Err(kube::Error::Api(status))) => Err(format!("{shown}: {}", status.message)),
        Ok(Err(error)) => Err(format!("{shown}: {error}")),
        Err(_) => Err(format!("{shown}: no response from the API server within {} s", ANSWER_TIMEOUT.as_secs())),
    }
}
