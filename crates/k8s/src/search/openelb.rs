//! Searches for OpenELB in the cluster. ironlb only observes until OpenELB is removed. Otherwise two controllers would
//! change each Service, and two speakers would answer for each vip.
//!
//! ironlb takes over at the first search that finds no OpenELB, and never observes again. The controller records this
//! in a ConfigMap of the release, for processes that start later.
//!
//! ironlb also waits for workloads of OpenELB that have no pods: a person, a GitOps tool or an autoscaler can scale
//! them up at any time.
//!
//! The controller also searches for other load balancers, see [`crate::search::other_load_balancers`].

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ironlb_api::names::openelb as names;
use ironlb_host::backoff::spread;
use ironlb_model::OtherLoadBalancer;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource};
use serde_json::json;
use tokio::task::JoinSet;

use crate::client::{WatchError, answered};
use crate::search::other_load_balancers;
use crate::search::trusted::{TrustedNamespaces, namespaces_with};
use crate::sync::{Signal, locked};

/// The ConfigMap that records the takeover. The chart creates it, so the record ends with the installation.
const RECORD: &str = "ironlb-take-over";
/// The key in [`RECORD`] that exists after the takeover.
const TAKEN_OVER: &str = "takenOver";

/// The pause between two searches. Chosen: OpenELB is rarely installed again, and a few small requests in 30 s cost
/// little.
const INTERVAL: Duration = Duration::from_secs(30);

/// The pause after a failed search, and while ironlb observes. Chosen: after the removal of OpenELB, no node answers
/// for its addresses until the next search. A speaker sends two requests, so a hundred speakers can search at this
/// rate.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// How thoroughly a process looks for OpenELB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Search {
    /// For the controller: finds all objects, because the user must know which ones to remove. Also records the
    /// takeover.
    All,
    /// For speakers: ends at the first object. Sends no request after the takeover.
    First,
}

/// The load balancers besides ironlb that one search has seen in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Found {
    /// The objects of OpenELB that ironlb waits for, as `Kind namespace/name`.
    pub openelb: Vec<String>,
    /// The objects of OpenELB after the takeover. Speakers do not search for them.
    pub late_openelb: Vec<String>,
    /// Other load balancers. Speakers do not search for them, and the controller only after the takeover.
    pub others: Vec<OtherLoadBalancer>,
}

/// The result of the last successful search.
#[derive(Debug, Default)]
pub struct Detection {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    found: Option<Found>,
    trouble: Option<String>,
}

impl Detection {
    /// Starts the search as a task in `tasks`. The task does not end by itself.
    pub(crate) fn start(
        client: Client,
        trusted: TrustedNamespaces,
        search: Search,
        signal: Signal,
        tasks: &mut JoinSet<&'static str>,
    ) -> Arc<Self> {
        let detection = Arc::new(Self::default());
        let shared = Arc::clone(&detection);
        tasks.spawn(async move {
            loop {
                let pause = shared.search(&client, &trusted, search, &signal).await;

                // The removal of another load balancer ends the pause early.
                let others = shared.found().map_or_default(|found| found.others);
                let removal = other_load_balancers::wait_for_removal(&client, &others);
                let _ = tokio::time::timeout(spread(pause), removal).await;
            }
        });
        detection
    }

    /// The result. `None` until a search has succeeded.
    #[must_use]
    pub fn found(&self) -> Option<Found> {
        locked(&self.state).found.clone()
    }

    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        locked(&self.state).trouble.clone()
    }

    /// Searches once. Returns the pause until the next search.
    async fn search(&self, client: &Client, trusted: &TrustedNamespaces, search: Search, signal: &Signal) -> Duration {
        let has_taken_over = self.found().is_some_and(|found| found.openelb.is_empty());
        let result = match search {
            Search::First => search_as_speaker(client, trusted, has_taken_over).await,
            Search::All => search_as_controller(client, trusted, has_taken_over).await,
        };

        let mut state = locked(&self.state);
        match result {
            Ok(found) => {
                let pause = if found.openelb.is_empty() { INTERVAL } else { RETRY_INTERVAL };
                state.trouble = None;
                if state.found.as_ref() != Some(&found) {
                    log_change(state.found.as_ref(), &found);
                    state.found = Some(found);
                    signal.raise();
                }
                pause
            }
            Err(error) => {
                if state.trouble.is_none() {
                    tracing::warn!(%error, "cannot search for OpenELB and other load balancers; trying again");
                }
                state.trouble = Some(error.to_string());
                RETRY_INTERVAL
            }
        }
    }
}

fn log_change(before: Option<&Found>, found: &Found) {
    if !found.openelb.is_empty() {
        let remove = found.openelb.join(", ");
        tracing::warn!(remove, "OpenELB is installed in this cluster; ironlb only observes until OpenELB is removed");
    } else if !found.late_openelb.is_empty() {
        tracing::warn!(
            remove = found.late_openelb.join(", "),
            "found OpenELB after ironlb had taken over; ironlb still announces all addresses, so remove one of the two"
        );
    } else if before.is_some_and(|before| !before.openelb.is_empty()) {
        tracing::info!("OpenELB was removed; ironlb is taking over");
    }
}

async fn search_as_speaker(
    client: &Client,
    trusted: &TrustedNamespaces,
    has_taken_over: bool,
) -> Result<Found, WatchError> {
    if has_taken_over || is_takeover_recorded(client, trusted).await? {
        return Ok(Found::default());
    }
    let openelb = find(client, trusted, Search::First).await?;
    Ok(Found { openelb, ..Found::default() })
}

async fn search_as_controller(
    client: &Client,
    trusted: &TrustedNamespaces,
    has_taken_over: bool,
) -> Result<Found, WatchError> {
    let is_recorded = is_takeover_recorded(client, trusted).await?;
    let objects = find(client, trusted, Search::All).await?;
    let takes_over = has_taken_over || is_recorded || objects.is_empty();
    if !takes_over {
        return Ok(Found { openelb: objects, ..Found::default() });
    }

    if !is_recorded {
        record_takeover(client, trusted).await;
    }
    let others = other_load_balancers::find(client, trusted).await?;
    Ok(Found { openelb: Vec::new(), late_openelb: objects, others })
}

/// The objects of OpenELB that ironlb waits for, and those after the takeover. Writes nothing.
pub(crate) async fn read(client: &Client, trusted: &TrustedNamespaces) -> Result<Found, WatchError> {
    let objects = find(client, trusted, Search::All).await?;
    Ok(if objects.is_empty() || is_takeover_recorded(client, trusted).await? {
        Found { late_openelb: objects, ..Found::default() }
    } else {
        Found { openelb: objects, ..Found::default() }
    })
}

/// True if a controller of this installation has recorded the takeover.
async fn is_takeover_recorded(client: &Client, trusted: &TrustedNamespaces) -> Result<bool, WatchError> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), &trusted.own);
    let record = answered(api.get_opt(RECORD)).await?;
    Ok(record.and_then(|record| record.data).is_some_and(|data| data.contains_key(TAKEN_OVER)))
}

/// Never creates the ConfigMap, because such a ConfigMap would outlive `helm uninstall`.
async fn record_takeover(client: &Client, trusted: &TrustedNamespaces) {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), &trusted.own);
    let patch = Patch::Merge(json!({"data": {TAKEN_OVER: "true"}}));
    if let Err(error) = answered(api.patch(RECORD, &PatchParams::default(), &patch)).await {
        let error = error.for_object(RECORD);
        tracing::warn!(
            %error,
            object = RECORD,
            "cannot record the takeover in this ConfigMap; ironlb continues to serve and will retry"
        );
    }
}

/// The webhook configurations of OpenELB, and its workloads in the trusted namespaces, also workloads without pods.
///
/// # Errors
/// [`WatchError`] if the API server refused a request or did not answer.
pub async fn find(client: &Client, trusted: &TrustedNamespaces, search: Search) -> Result<Vec<String>, WatchError> {
    let mut found = Vec::new();
    let is_enough = |found: &[String]| search == Search::First && !found.is_empty();

    // Speakers first: they would also answer ARP requests.
    for name in [names::SPEAKER, names::KEEPALIVE_VIP] {
        found.extend(workloads::<DaemonSet>(client, trusted, name).await?);
        if is_enough(&found) {
            return Ok(found);
        }
    }
    for name in [names::CONTROLLER, names::MANAGER] {
        found.extend(workloads::<Deployment>(client, trusted, name).await?);
        if is_enough(&found) {
            return Ok(found);
        }
    }

    found.extend(webhooks::<ValidatingWebhookConfiguration>(client).await?);
    if !is_enough(&found) {
        found.extend(webhooks::<MutatingWebhookConfiguration>(client).await?);
    }
    found.sort_unstable();
    Ok(found)
}

/// The objects of one kind with this name in the trusted namespaces, as `Kind namespace/name`.
async fn workloads<O>(client: &Client, trusted: &TrustedNamespaces, name: &str) -> Result<Vec<String>, WatchError>
where
    O: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    let namespaces = trusted.containing::<O>(client, name).await?;
    Ok(namespaces.iter().map(|namespace| format!("{} {namespace}/{name}", O::kind(&()))).collect())
}

/// The webhook configuration of this kind, as `Kind name`.
async fn webhooks<O: Resource<DynamicType = ()>>(client: &Client) -> Result<Option<String>, WatchError> {
    let exists = !namespaces_with::<O>(client, names::ADMISSION).await?.is_empty();
    Ok(exists.then(|| format!("{} {}", O::kind(&()), names::ADMISSION)))
}
