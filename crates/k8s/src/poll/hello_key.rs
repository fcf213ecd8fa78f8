//! The Secret with the keys that authenticate hellos. A controller creates it, and speakers read it.
//!
//! The Secret is immutable, so only one of two controllers can create it. An administrator replaces the key by deleting
//! the Secret.

use std::time::Duration;

use ironlb_host::Backoff;
use ironlb_host::backoff::spread;
use ironlb_model::HelloKey;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{GetParams, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::client::{WatchError, answered};
use crate::poll::references::INTERVAL;
use crate::write::CONTROLLER_MANAGER;

/// The name of the Secret, in the namespace of ironlb.
pub const SECRET: &str = "ironlb-hello-key";

/// The entry of the Secret: one key in each line, the newest first.
pub const ENTRY: &str = "keys";

/// The first and the longest pause after a failure. Chosen: in a new cluster, speakers and controllers start together.
const FIRST_DELAY: Duration = Duration::from_millis(250);
const LONGEST_DELAY: Duration = Duration::from_secs(4);

/// The keys of the Secret, or why there are none.
pub type Reading = Result<Vec<HelloKey>, NoKey>;

/// Why the Secret gives no key. Each message says what the administrator can do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoKey {
    #[error(
        "Secret {SECRET} does not exist; check that the ironlb controller is running, because it creates the Secret"
    )]
    Missing,
    #[error("Secret {SECRET} has no valid key; delete the Secret so that the controller creates a new one")]
    Invalid,
    #[error("Secret {SECRET} cannot be read ({0}); check that the API server is reachable and the chart's Roles exist")]
    Unreadable(String),
}

/// Reads the Secret periodically. The task in `tasks` never ends.
pub fn follow(client: Client, namespace: &str, tasks: &mut JoinSet<&'static str>) -> watch::Receiver<Reading> {
    let secrets = Api::namespaced(client, namespace);
    let (sender, receiver) = watch::channel(Err(NoKey::Unreadable("no response yet".to_owned())));
    tasks.spawn(async move {
        let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY);
        loop {
            let reading = read(&secrets).await;
            let is_read = reading.is_ok();
            if *sender.borrow() != reading {
                if let Err(error) = &reading {
                    warn!(%error, "cannot read the hello key; using the previous key, if any");
                }
                let _before = sender.send_replace(reading);
            }
            pause(is_read, &mut backoff).await;
        }
    });
    receiver
}

/// Creates the Secret whenever it is missing. The task in `tasks` never ends.
///
/// A new Secret also has the keys of the deleted one. So a node that starts now can hear a node that has no API server.
pub fn provide(client: Client, namespace: &str, tasks: &mut JoinSet<&'static str>) {
    let secrets = Api::namespaced(client, namespace);
    tasks.spawn(async move {
        let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY);
        let mut known = Vec::new();
        let mut last_error = None;
        loop {
            let outcome = match read(&secrets).await {
                Err(NoKey::Missing) => create(&secrets, &known).await,
                reading => reading.map_err(|error| error.to_string()),
            };

            match outcome {
                Ok(keys) => {
                    known = keys;
                    last_error = None;
                }
                Err(error) => {
                    if last_error.as_ref() != Some(&error) {
                        warn!(error, "cannot read or create the hello key; trying again");
                    }
                    last_error = Some(error);
                }
            }
            pause(last_error.is_none(), &mut backoff).await;
        }
    });
}

async fn pause(has_succeeded: bool, backoff: &mut Backoff) {
    if has_succeeded {
        backoff.succeeded();
        sleep(spread(INTERVAL)).await;
    } else {
        sleep(backoff.failed()).await;
    }
}

async fn read(secrets: &Api<Secret>) -> Reading {
    // The API server may answer from its cache.
    let secret = answered(secrets.get_with(SECRET, &GetParams::any())).await.map_err(|error| match error {
        // Every 404 becomes this error.
        WatchError::NoSuchKind => NoKey::Missing,
        error => NoKey::Unreadable(error.to_string()),
    })?;
    let text = secret.data.as_ref().and_then(|data| data.get(ENTRY));
    text.map(|text| HelloKey::parse_all(&text.0)).filter(|keys| !keys.is_empty()).ok_or(NoKey::Invalid)
}

/// Creates the Secret with a new key before the `earlier` ones. RBAC can limit a server-side apply to one name, but not
/// a `create`.
async fn create(secrets: &Api<Secret>, earlier: &[HelloKey]) -> Result<Vec<HelloKey>, String> {
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(|error| format!("cannot generate a random key: {error}"))?;
    let keys: Vec<HelloKey> = [random.into()].into_iter().chain(earlier.iter().cloned()).take(HelloKey::MAX).collect();

    let secret = Patch::Apply(json!({
        "apiVersion": "v1", "kind": "Secret", "immutable": true,
        "metadata": {"name": SECRET, "labels": {"app.kubernetes.io/name": "ironlb"}},
        "data": {ENTRY: k8s_openapi::ByteString(HelloKey::text_of(&keys).into_bytes())},
    }));
    match answered(secrets.patch(SECRET, &PatchParams::apply(CONTROLLER_MANAGER), &secret)).await {
        Ok(_) => {}
        Err(WatchError::NoSuchKind) => return Err("ironlb's namespace does not exist".to_owned()),
        Err(error) => return Err(format!("cannot create Secret {SECRET}: {error}")),
    }
    info!(secret = SECRET, "created a new hello key");
    Ok(keys)
}
