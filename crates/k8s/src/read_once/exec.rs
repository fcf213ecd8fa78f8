//! Runs a command in the speaker pods, as `kubectl exec` does.

use std::collections::BTreeMap;
use std::time::Duration;

use ironlb_model::NodeName;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, ListParams};
use kube::{Api, Client};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::{POD_LABELS, raw};
use crate::client::{WatchError, with_causes};

/// The name of the container in a speaker pod.
pub const SPEAKER_CONTAINER: &str = "speaker";

/// Chosen: an exec takes a second on a busy node, and a dead node must not keep the user waiting for the others.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Chosen: a million routes fit, and a node that has been taken over cannot exhaust the memory of a workstation.
const MAX_OUTPUT: u64 = 256 << 20;

/// The names of the speaker pods on each node. A rollout has two.
///
/// # Errors
/// The API server refuses the list, or does not answer.
pub async fn speaker_pods(client: &Client, namespace: &str) -> Result<BTreeMap<NodeName, Vec<String>>, WatchError> {
    let selection = ListParams::default().labels(&format!("{POD_LABELS},app.kubernetes.io/component=speaker"));
    let place = |pod: serde_json::Value| {
        Some((NodeName::from(pod["spec"]["nodeName"].as_str()?), pod["metadata"]["name"].as_str()?.to_owned()))
    };

    let mut pods: BTreeMap<NodeName, Vec<String>> = BTreeMap::new();
    for (node, name) in raw::list(client, &format!("/api/v1/namespaces/{namespace}/pods"), selection, place).await? {
        pods.entry(node).or_default().push(name);
    }
    Ok(pods)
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
