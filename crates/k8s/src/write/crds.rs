//! Installs the CRDs by server-side apply. They replace those of OpenELB, and never a newer version.

use std::fmt;
use std::time::Duration;

use ironlb_api::crd::{CRD_VERSION, crd_version, crds_for, is_newer_than_ours};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::client::WatchError;

/// The field manager of the CRDs in `managedFields`.
pub const CRD_MANAGER: &str = "ironlb";

/// The longest wait for an answer. Chosen: a person or Helm waits for the result, and a busy API server needs several
/// seconds for a CRD.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit for the API server to serve a new kind. Chosen, because this takes about 1 s, and 10 s while the API
/// server starts.
const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(60);

/// What [`apply_crds`] did with one CRD.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CrdOutcome {
    /// The CRD did not exist.
    Created,
    /// The CRD had version `from`. The CRDs of OpenELB have none.
    Updated { from: Option<u32> },
    /// The CRD was already correct.
    Unchanged,
    /// The cluster has a newer version, and keeps it.
    NewerInstalled { installed: u32 },
}

/// One line of the progress that [`apply_crds`] reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrdLine {
    pub name: String,
    pub outcome: CrdOutcome,
}

impl fmt::Display for CrdLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match &self.outcome {
            CrdOutcome::Created => write!(f, "{name}: created (version {CRD_VERSION})"),
            CrdOutcome::Updated { from: Some(from) } if *from == CRD_VERSION => {
                write!(f, "{name}: restored (version {CRD_VERSION})")
            }
            CrdOutcome::Updated { from: Some(from) } => {
                write!(f, "{name}: updated from version {from} to {CRD_VERSION}")
            }
            CrdOutcome::Updated { from: None } => {
                write!(f, "{name}: taken over from OpenELB (version {CRD_VERSION}); existing objects are preserved")
            }
            CrdOutcome::Unchanged => write!(f, "{name}: unchanged (version {CRD_VERSION})"),
            CrdOutcome::NewerInstalled { installed } => {
                write!(
                    f,
                    "{name}: not changed, because version {installed} is installed and this binary has {CRD_VERSION}"
                )
            }
        }
    }
}

/// Why a CRD could not be installed. The operator has to act.
#[derive(Debug, thiserror::Error)]
pub enum CrdError {
    #[error("{name}: {error}")]
    Request { name: String, error: WatchError },
    #[error("{name}: no response from the API server within {ANSWER_TIMEOUT:?}")]
    Timeout { name: String },
    /// The API server accepted the CRD but does not serve it.
    #[error("{name}: the CRD is still not established after {ESTABLISHED_TIMEOUT:?}: {message}")]
    NotEstablished { name: String, message: String },
}

/// Applies each CRD, waits until the API server serves it, and reports it to the caller.
///
/// # Errors
/// [`CrdError`] for the first CRD that fails. The CRDs before it are installed, and a second call continues.
pub async fn apply_crds(client: &Client, mut report: impl FnMut(&CrdLine)) -> Result<Vec<CrdLine>, CrdError> {
    let api: Api<CustomResourceDefinition> = Api::all(client.clone());
    let mut lines = Vec::new();
    let kubernetes = answered("Kubernetes version", client.apiserver_version()).await?;
    for crd in crds_for(&kubernetes.git_version) {
        let name = crd.metadata.name.clone().unwrap_or_default();
        let outcome = apply(&api, &name, &crd).await?;
        wait_until_established(&api, &name).await?;
        let line = CrdLine { name, outcome };
        report(&line);
        lines.push(line);
    }
    Ok(lines)
}

async fn apply(
    api: &Api<CustomResourceDefinition>,
    name: &str,
    crd: &CustomResourceDefinition,
) -> Result<CrdOutcome, CrdError> {
    let installed = answered(name, api.get_opt(name)).await?;
    if let Some(installed) = installed.as_ref().filter(|installed| is_newer_than_ours(installed)) {
        return Ok(CrdOutcome::NewerInstalled { installed: crd_version(installed).unwrap_or(CRD_VERSION) });
    }

    if let Some(replacement) = installed.as_ref().and_then(|installed| removal_patch(installed, crd)) {
        let params = PatchParams { field_manager: Some(CRD_MANAGER.to_owned()), ..PatchParams::default() };
        answered(name, api.patch(name, &params, &Patch::Merge(replacement))).await?;
    }
    let params = PatchParams::apply(CRD_MANAGER).force();
    let applied = answered(name, api.patch(name, &params, &Patch::Apply(crd))).await?;

    Ok(match installed {
        None => CrdOutcome::Created,
        Some(before) if before.metadata.resource_version == applied.metadata.resource_version => CrdOutcome::Unchanged,
        Some(before) => CrdOutcome::Updated { from: crd_version(&before) },
    })
}

/// A merge patch that removes two fields which server-side apply cannot remove, because another manager owns them: a
/// conversion webhook and `preserveUnknownFields`. Our CRDs convert without a webhook, and a webhook without a server
/// makes every object unreadable. `None` if the CRD has neither.
///
/// The patch contains our whole spec, because the API server checks the result.
fn removal_patch(installed: &CustomResourceDefinition, ours: &CustomResourceDefinition) -> Option<Value> {
    let has_webhook = installed.spec.conversion.as_ref().is_some_and(|c| c.strategy != "None" || c.webhook.is_some());
    if !has_webhook && installed.spec.preserve_unknown_fields != Some(true) {
        return None;
    }
    let mut spec = serde_json::to_value(&ours.spec).ok()?;
    spec["conversion"] = json!({"strategy": "None", "webhook": null});
    spec["preserveUnknownFields"] = json!(false);
    Some(json!({"spec": spec}))
}

async fn wait_until_established(api: &Api<CustomResourceDefinition>, name: &str) -> Result<(), CrdError> {
    let begun = Instant::now();
    loop {
        let crd = answered(name, api.get(name)).await?;
        let conditions = crd.status.and_then(|status| status.conditions).unwrap_or_default();
        if conditions.iter().any(|c| c.type_ == "Established" && c.status == "True") {
            return Ok(());
        }
        if begun.elapsed() > ESTABLISHED_TIMEOUT {
            let messages: Vec<&str> = conditions.iter().filter_map(|c| c.message.as_deref()).collect();
            return Err(CrdError::NotEstablished { name: name.to_owned(), message: messages.join("; ") });
        }
        sleep(Duration::from_millis(100)).await;
    }
}

async fn answered<T>(name: &str, request: impl Future<Output = kube::Result<T>>) -> Result<T, CrdError> {
    match timeout(ANSWER_TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| CrdError::Request {
            name: name.to_owned(),
            error: WatchError::from(error).for_object(name),
        }),
        Err(_) => Err(CrdError::Timeout { name: name.to_owned() }),
    }
}
