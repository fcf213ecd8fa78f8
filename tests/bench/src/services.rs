//! Creates, deletes, reads and writes many Services on a real API server.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::TryFutureExt;
use futures::stream::{self, StreamExt, TryStreamExt};
use ironlb_api::names::{annotation, condition, label, manager};
use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

/// Number of parallel requests when nothing is measured.
const AT_ONCE: usize = 16;

/// The same as the controller's (`crates/controller/src/reconcile.rs`).
const WRITES_AT_ONCE: usize = 32;

/// The Services are in this number of namespaces.
const NAMESPACES: usize = 20;

/// Services that differ only in their number.
#[derive(Clone)]
pub struct ServiceGroup {
    client: Client,
    /// Prefix of the namespaces' names.
    prefix: &'static str,
    /// The Eip that the Services request.
    eip: &'static str,
}

impl std::fmt::Debug for ServiceGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServiceGroup").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

/// The part of a Service that must not change by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    /// The `resourceVersion`.
    pub version: String,
    /// The addresses.
    pub addresses: Vec<String>,
    /// When the controller sent the write with the addresses, in whole seconds.
    pub assigned_at: Option<Timestamp>,
}

impl ServiceGroup {
    /// Creates the namespaces.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn settle(client: Client, prefix: &'static str, eip: &'static str) -> Result<Self> {
        let namespaces: Api<Namespace> = Api::all(client.clone());
        for number in 0..NAMESPACES {
            let namespace = serde_json::from_value(json!({"metadata": {"name": format!("{prefix}-{number}")}}))?;
            namespaces.create(&PostParams::default(), &namespace).await?;
        }
        Ok(Self { client, prefix, eip })
    }

    fn api(&self, number: usize) -> Api<Service> {
        Api::namespaced(self.client.clone(), &format!("{}-{}", self.prefix, number % NAMESPACES))
    }

    /// The name of a Service. It has 63 characters, the maximum.
    #[must_use]
    pub fn name(number: usize) -> String {
        format!("service-with-a-name-as-long-as-names-may-be-in-kubernetes-{number:05}")
    }

    fn manifest(&self, number: usize) -> Value {
        json!({
            "metadata": {
                "name": Self::name(number),
                "labels": {"app.kubernetes.io/name": "web", "app.kubernetes.io/instance": format!("web-{number}")},
                "annotations": {annotation::OPT_IN: annotation::OPT_IN_VALUE, annotation::WANTED_EIP: self.eip},
            },
            "spec": {
                "type": "LoadBalancer", "allocateLoadBalancerNodePorts": false,
                "selector": {"app.kubernetes.io/instance": format!("web-{number}")},
                "ports": [{"name": "http", "port": 80, "targetPort": 8080}, {"name": "https", "port": 443, "targetPort": 8443}],
            },
        })
    }

    /// Creates Services.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn create(&self, numbers: impl IntoIterator<Item = usize>) -> Result<()> {
        let made = stream::iter(numbers).map(|number| async move {
            let service: Service = serde_json::from_value(self.manifest(number))?;
            anyhow::Ok(self.api(number).create(&PostParams::default(), &service).await.map(drop)?)
        });
        made.buffered(AT_ONCE).try_collect().await
    }

    /// Deletes Services.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn delete(&self, numbers: impl IntoIterator<Item = usize>) -> Result<()> {
        let gone = stream::iter(numbers).map(|number| async move {
            self.api(number).delete(&Self::name(number), &DeleteParams::default()).await.map(drop)
        });
        Ok(gone.buffer_unordered(AT_ONCE).try_collect().await?)
    }

    /// All existing Services, by name.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn shown(&self) -> Result<BTreeMap<String, Shown>> {
        let mut all = BTreeMap::new();
        for namespace in 0..NAMESPACES {
            for service in self.api(namespace).list(&ListParams::default()).await? {
                let version = service.resource_version().unwrap_or_default();
                let shown = Shown { version, addresses: addresses(&service), assigned_at: assigned_at(&service) };
                all.insert(service.name_any(), shown);
            }
        }
        Ok(all)
    }

    /// Repeats the controller's first write on `count` Services, with other addresses, and returns the time.
    ///
    /// The controller must have given them IPv4 addresses from one /16, and must not run. `round` becomes the second
    /// byte of each address, so it must change with each call. Like the controller, this function reads each result
    /// from a watch.
    ///
    /// # Errors
    /// Another number of Services has an address, or the API server refuses.
    pub async fn repeat_writes(&self, count: usize, round: u8) -> Result<Duration> {
        let all: Api<Service> = Api::all(self.client.clone());
        let listed = all.list(&ListParams::default().labels(label::EIP)).await?;
        ensure!(listed.items.len() == count, "{} of {count} Services have an address", listed.items.len());
        let version = listed.metadata.resource_version.context("the version of the list")?;
        let patches: Vec<Value> = listed.items.iter().map(|service| patch(service, round)).collect::<Result<_>>()?;

        let begun = Instant::now();
        let written = stream::iter(listed.items.iter().zip(&patches)).map(|(service, patch)| async move {
            let namespace = service.namespace().unwrap_or_default();
            let api: Api<PartialObjectMeta<Service>> = Api::namespaced(self.client.clone(), &namespace);
            // Another manager would add an entry to `managedFields`.
            let params = PatchParams { field_manager: Some(manager::CONTROLLER.to_owned()), ..PatchParams::default() };
            api.patch_status(&service.name_any(), &params, &Patch::Strategic(patch)).await.map(drop)
        });
        let written = written.buffer_unordered(WRITES_AT_ONCE).try_collect::<()>().err_into();
        tokio::try_join!(written, read_changes(&all, version, count))?;
        Ok(begun.elapsed())
    }
}

/// Reads this number of changes after `version` from a watch.
async fn read_changes(services: &Api<Service>, mut version: String, count: usize) -> Result<()> {
    let mut seen = 0;
    // The API server ends a watch that is too far behind.
    while seen < count {
        let events = services.watch(&WatchParams::default().disable_bookmarks(), &version).await?;
        let mut events = std::pin::pin!(events.take(count - seen));
        while let Some(event) = events.try_next().await? {
            let WatchEvent::Modified(service) = event else { bail!("the watch has sent {event:?}") };
            version = service.resource_version().context("the version of a Service")?;
            seen += 1;
        }
    }
    Ok(())
}

/// The patch with all that the controller has written to this Service. `round` becomes the second byte of the address.
fn patch(service: &Service, round: u8) -> Result<Value> {
    let address: Ipv4Addr = addresses(service).first().context("a Service without an address")?.parse()?;
    let [first, _, third, fourth] = address.octets();
    let patch = json!({
        "metadata": {
            "resourceVersion": service.resource_version(),
            "labels": {label::EIP: service.labels().get(label::EIP)},
            "annotations": {annotation::ALLOCATION: service.annotations().get(annotation::ALLOCATION)},
        },
        "status": service.status,
    });
    // The annotation and the conditions have the address too.
    let new = Ipv4Addr::new(first, round, third, fourth);
    Ok(serde_json::from_str(&patch.to_string().replace(&address.to_string(), &new.to_string()))?)
}

fn addresses(service: &Service) -> Vec<String> {
    let status = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let ingress = status.and_then(|status| status.ingress.as_ref()).into_iter().flatten();
    ingress.filter_map(|ingress| ingress.ip.clone()).collect()
}

fn assigned_at(service: &Service) -> Option<Timestamp> {
    let conditions = service.status.as_ref()?.conditions.as_ref()?;
    Some(conditions.iter().find(|one| one.type_ == condition::ADDRESS_ASSIGNED)?.last_transition_time.0)
}
