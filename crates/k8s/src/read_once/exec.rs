//! Runs a command in the speaker pods, as `kubectl exec` does.

use std::collections::BTreeMap;
use std::time::Duration;

use ironlb_model::NodeName;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, ListParams};
use kube::{Api, Client};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt};

use super::{POD_LABELS, raw};
use crate::client::{WatchError, with_causes};

/// The name of the container in a speaker pod.
pub const SPEAKER_CONTAINER: &str = "speaker";

/// Chosen: an exec takes a second on a busy node, and a dead node must not keep the user waiting for the others.
const TIMEOUT: Duration = Duration::from_secs(8);

/// In bytes. Chosen: 200,000 routes fit, and a node that has been taken over cannot exhaust the memory of a workstation.
const MAX_OUTPUT: u64 = 64 << 20;

/// A speaker pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpeakerPod {
    pub name: String,
    /// The state of the speaker's container in the words of Kubernetes. `None` if it is running.
    pub why_not_running: Option<String>,
}

/// The speaker pods on each node. A rollout has two.
///
/// # Errors
/// The API server refuses the list, or does not answer.
pub async fn speaker_pods(client: &Client, namespace: &str) -> Result<BTreeMap<NodeName, Vec<SpeakerPod>>, WatchError> {
    let selection = ListParams::default().labels(&format!("{POD_LABELS},app.kubernetes.io/component=speaker"));
    let mut pods: BTreeMap<NodeName, Vec<SpeakerPod>> = BTreeMap::new();
    for (node, pod) in raw::list(client, &format!("/api/v1/namespaces/{namespace}/pods"), selection, read_pod).await? {
        pods.entry(node).or_default().push(pod);
    }
    Ok(pods)
}

fn read_pod(pod: Value) -> Option<(NodeName, SpeakerPod)> {
    let mut containers = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let state = containers.find(|one| one["name"] == SPEAKER_CONTAINER).map_or(&Value::Null, |one| &one["state"]);
    let reason = state["waiting"]["reason"].as_str().or(state["terminated"]["reason"].as_str());
    let why_not_running = state["running"].is_null().then(|| reason.unwrap_or("Pending").to_owned());
    let name = pod["metadata"]["name"].as_str()?.to_owned();
    Some((pod["spec"]["nodeName"].as_str()?.into(), SpeakerPod { name, why_not_running }))
}

/// What the command has written to its standard output and to its standard error.
///
/// # Errors
/// The API server refuses the request, or the command does not end within a few seconds.
pub async fn in_speaker(
    client: &Client,
    namespace: &str,
    pod: &str,
    command: &[&str],
) -> Result<(Vec<u8>, Vec<u8>), WatchError> {
    let run = async {
        let parameters = AttachParams::default().container(SPEAKER_CONTAINER);
        let pods = Api::<Pod>::namespaced(client.clone(), namespace);
        let mut process = pods.exec(pod, command.iter().copied(), &parameters).await?;
        let output = futures::try_join!(read_all(process.stdout()), read_all(process.stderr()));
        output.map_err(|error| WatchError::Unreachable(with_causes(&error)))
    };
    let output = tokio::time::timeout(TIMEOUT, run).await.map_err(|_| WatchError::Timeout(TIMEOUT))?;
    output.map_err(|error| error.for_object(pod))
}

async fn read_all(stream: Option<impl AsyncRead + Unpin>) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        stream.take(MAX_OUTPUT).read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_says_why_its_speaker_is_not_running() {
        for (state, why) in [
            (json!({"running": {}}), None),
            (json!({"waiting": {"reason": "ErrImagePull"}}), Some("ErrImagePull")),
            (json!({"terminated": {"reason": "Completed"}}), Some("Completed")),
            (Value::Null, Some("Pending")),
        ] {
            let statuses = json!([{"name": "sidecar", "state": {"running": {}}}, {"name": "speaker", "state": state}]);
            let pod = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}, "status": {"containerStatuses": statuses}});

            assert_eq!(read_pod(pod).unwrap().1.why_not_running.as_deref(), why);
        }
    }
}
