//! The outcome of a write, from the answer of the API server.

use std::time::Duration;

use http::header::{ACCEPT, HeaderValue};
use ironlb_model::ResourceVersion;
pub use ironlb_model::WriteOutcome as Outcome;
use ironlb_translate::parse_version;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::PartialObjectMetaExt as _;
use kube::{Client, Resource};
use serde::Deserialize;

use crate::client::{REQUEST_TIMEOUT, with_causes};

/// Asks the API server to leave out spec and status.
const ONLY_METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";

/// The outcome from the object that the API server returned. `sent` is the version that the write named; none for a new
/// object.
fn of_version(returned: &ObjectMeta, sent: Option<ResourceVersion>) -> Outcome {
    let version = parse_version(returned.resource_version.as_deref().unwrap_or_default());
    if sent == Some(version) { Outcome::Unchanged { version } } else { Outcome::Written { version } }
}

pub(crate) fn of_error(error: &kube::Error) -> Outcome {
    match error {
        kube::Error::Api(status) => match status.code {
            404 => Outcome::Gone,
            409 => Outcome::Conflict,
            400..500 => Outcome::Refused { code: status.code, message: status.message.clone() },
            // A 5xx may come from a timeout of etcd, or from a proxy that has passed the write on.
            _ => Outcome::Unknown { message: format!("{} ({})", status.message, status.code) },
        },
        other if was_never_sent(other) => Outcome::Unreachable { message: with_causes(other) },
        other => Outcome::Unknown { message: with_causes(other) },
    }
}

/// The outcome in words.
pub(crate) fn described(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Written { .. } => "the object was written".to_owned(),
        Outcome::Unchanged { .. } => "the write changed nothing".to_owned(),
        Outcome::Conflict => "another writer changed the object".to_owned(),
        Outcome::Gone => "the object or its namespace does not exist".to_owned(),
        Outcome::Refused { code, message } => format!("{message} ({code})"),
        Outcome::Unreachable { message } | Outcome::Unknown { message } => message.clone(),
    }
}

/// True if the connection was refused, so that nothing was sent.
fn was_never_sent(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(io) = error.downcast_ref::<std::io::Error>()
            && io.kind() == std::io::ErrorKind::ConnectionRefused
        {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Waits for the answer to a write, at most for `limit`.
pub(crate) async fn outcome_of<K: Resource>(
    limit: Duration,
    sent: Option<ResourceVersion>,
    request: impl Future<Output = kube::Result<K>>,
) -> Outcome {
    match tokio::time::timeout(limit, request).await {
        Ok(Ok(returned)) => of_version(returned.meta(), sent),
        Ok(Err(error)) => of_error(&error),
        Err(_) => Outcome::Unknown { message: format!("no response within {limit:?}") },
    }
}

/// Sends a write, and parses only the version in its answer. Other metadata may be of a tenant or a node, and need not
/// be readable.
pub(crate) async fn outcome_of_request(
    client: &Client,
    sent: Option<ResourceVersion>,
    request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
) -> Outcome {
    #[derive(Deserialize)]
    struct Answer {
        metadata: Metadata,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Metadata {
        resource_version: Option<String>,
    }

    let answer = async {
        let mut request = request.map_err(kube::Error::BuildRequest)?;
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static(ONLY_METADATA));
        let Answer { metadata: Metadata { resource_version } } = client.request(request).await?;
        // `outcome_of` reads only the metadata, so the kind does not matter.
        Ok(ObjectMeta { resource_version, ..ObjectMeta::default() }.into_response_partial::<Service>())
    };
    outcome_of(REQUEST_TIMEOUT, sent, answer).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;

    fn api(code: u16) -> kube::Error {
        kube::Error::Api(Box::new(Status { code, message: "m".to_owned(), ..Status::failure("m", "r") }))
    }

    #[test]
    fn server_faults_and_lost_connections_have_an_unknown_outcome() {
        let refused = |code| Outcome::Refused { code, message: "m".to_owned() };
        for (code, want) in [
            (404, Outcome::Gone),
            (409, Outcome::Conflict),
            (401, refused(401)),
            (403, refused(403)),
            (422, refused(422)),
            (429, refused(429)),
            (500, Outcome::Unknown { message: "m (500)".to_owned() }),
            (503, Outcome::Unknown { message: "m (503)".to_owned() }),
            (504, Outcome::Unknown { message: "m (504)".to_owned() }),
        ] {
            assert_eq!(of_error(&api(code)), want, "{code}");
        }
        let io = |kind| kube::Error::Service(Box::new(std::io::Error::from(kind)));
        assert_eq!(of_error(&io(std::io::ErrorKind::ConnectionRefused)).category(), "Unreachable");
        assert_eq!(of_error(&io(std::io::ErrorKind::ConnectionReset)).category(), "Unknown");
    }

    #[test]
    fn write_that_returns_the_same_version_changed_nothing() {
        let meta = |version: &str| ObjectMeta { resource_version: Some(version.to_owned()), ..ObjectMeta::default() };
        let (seven, eight) = (ResourceVersion(7), ResourceVersion(8));
        assert_eq!(of_version(&meta("7"), Some(seven)), Outcome::Unchanged { version: seven });
        assert_eq!(of_version(&meta("8"), Some(seven)), Outcome::Written { version: eight });
        assert_eq!(of_version(&meta("8"), None), Outcome::Written { version: eight });
    }
}
