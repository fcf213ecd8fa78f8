//! Reads the cluster once, with the permissions of the user. Parts may be missing.

mod details;
pub mod exec;
pub mod raw;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use http::StatusCode;
use http::header::DATE;
use ironlb_model::{
    Controller, Issue, Leader, Missing, NodeName, OtherLoadBalancer, Part, Port, ServiceId, Settings, Snapshot,
};
use jiff::Timestamp;
use jiff::fmt::rfc2822;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::GetParams;
use kube::client::Body;
use kube::{Api, Client, Resource};
use tokio::time::timeout;

pub use self::details::{Details, POD_LABELS, SpeakerStatuses, read_details, read_speaker_set, speaker_statuses};
use crate::client::throttle::Throttle;
use crate::client::{REQUEST_TIMEOUT, WatchError, answered};
use crate::leases::expiry::lease_name;
use crate::search::trusted::{TrustedNamespaces, namespaces_with};
use crate::search::{openelb, other_load_balancers};
use crate::sync::Signal;
use crate::watch::Watch;
use crate::watch::kind::{BgpConfs, BgpPeers, Eips, EndpointSlices, Kind, Namespaces, Nodes, Services, Speakers};
use crate::watch::received::ReceivedObject;
use crate::watch::store::Store;

/// The name of the Deployment, the Lease and the ClusterRoleBinding of the controller.
const CONTROLLER: &str = "ironlb-controller";

/// Chosen: a large cluster must not get one request for each node at once.
const PARALLEL_LEASES: usize = 32;

/// The namespace to search if the user may not search all namespaces.
pub const DEFAULT_NAMESPACE: &str = "ironlb-system";

/// The cluster as the user may see it.
#[derive(Debug)]
pub struct ClusterView {
    pub snapshot: Snapshot,
    pub missing: Vec<Missing>,
}

/// The Services whose endpoints are read.
#[derive(Debug, Clone, Copy)]
pub enum EndpointsOf<'a> {
    None,
    One(&'a ServiceId),
    All,
}

/// Reads the cluster once, and these endpoints. If the user may not list all Services or namespaces, only the requested
/// one is read.
pub async fn read_cluster(
    client: &Client,
    settings: &Settings,
    trusted: &TrustedNamespaces,
    endpoints_of: EndpointsOf<'_>,
) -> ClusterView {
    let (services, eips, namespaces, nodes, speakers, endpoints, openelb, others) = futures::join!(
        list_all::<Services>(client),
        list_all::<Eips>(client),
        list_all::<Namespaces>(client),
        list_all::<Nodes>(client),
        list_all::<Speakers>(client),
        list_slices(client, endpoints_of),
        openelb::read(client, trusted),
        other_load_balancers::find(client, trusted),
    );

    let mut missing = Vec::new();
    let mut issues = Vec::new();
    let mut snapshot = Snapshot {
        settings: settings.clone(),
        services: objects_or_missing(services, Part::Services, &mut missing, &mut issues).into(),
        eips: objects_or_missing(eips, Part::Eips, &mut missing, &mut issues),
        namespaces: objects_or_missing(namespaces, Part::Namespaces, &mut missing, &mut issues),
        nodes: objects_or_missing(nodes, Part::Nodes, &mut missing, &mut issues),
        speakers: objects_or_missing(speakers, Part::Speakers, &mut missing, &mut issues),
        endpoints: ok_or_missing(endpoints, Part::Endpoints, &mut missing)
            .map_or_default(|store| store.view().merged()),
        ..Snapshot::default()
    };

    let found = ok_or_missing(openelb, Part::OpenElb, &mut missing).unwrap_or_default();
    snapshot.openelb = found.openelb;
    snapshot.late_openelb = found.late_openelb;
    snapshot.other_load_balancers = ok_or_missing(others, Part::OtherLoadBalancers, &mut missing).unwrap_or_default();
    snapshot.other_load_balancers.extend(OtherLoadBalancer::service_lb(&snapshot.nodes));

    if let EndpointsOf::One(id) = endpoints_of {
        read_requested(client, id, &mut snapshot, &mut issues, &mut missing).await;
    }
    issues.sort_unstable();
    snapshot.issues = issues;
    expire_reports(client, &trusted.own, &mut snapshot).await;
    ClusterView { snapshot, missing }
}

async fn list_slices(client: &Client, endpoints_of: EndpointsOf<'_>) -> Result<Arc<Store<EndpointSlices>>, WatchError> {
    match endpoints_of {
        // The whole namespace, because Services that share the address also decide which nodes announce it.
        EndpointsOf::One(id) => list_selected(client, |api| Api::namespaced(api, id.namespace.as_str()), None).await,
        EndpointsOf::All => list_all::<EndpointSlices>(client).await,
        EndpointsOf::None => Ok(Arc::new(Store::new(Signal::default()))),
    }
}

/// True if the Lease is missing, free, or not renewed in time. False if it cannot be read.
async fn is_lease_expired(client: &Client, namespace: &str, name: &str) -> bool {
    read_lease_holder(client, namespace, name).await.is_ok_and(|holder| holder.is_none_or(|holder| holder.is_expired()))
}

/// Treats the reports of silent speakers as expired, unless a controller leads and marks them itself.
async fn expire_reports(client: &Client, namespace: &str, snapshot: &mut Snapshot) {
    let ready = snapshot.speakers.iter().filter(|(_, report)| report.ready).map(|(node, _)| node.clone());
    for node in silent_speakers(client, namespace, ready.collect()).await {
        snapshot.speakers.entry(node).and_modify(|report| Arc::make_mut(report).ready = false);
    }
}

/// Those of these speakers whose Lease has expired. Empty while a controller leads.
async fn silent_speakers(client: &Client, namespace: &str, ready: Vec<NodeName>) -> Vec<NodeName> {
    if ready.is_empty() || !is_lease_expired(client, namespace, CONTROLLER).await {
        return Vec::new();
    }
    let checks = futures::stream::iter(ready)
        .map(async |node| is_lease_expired(client, namespace, &lease_name(&node)).await.then_some(node));
    checks.buffer_unordered(PARALLEL_LEASES).filter_map(std::future::ready).collect().await
}

/// Adds the Services of this namespace, for a user who may not list those of all namespaces.
///
/// # Errors
/// These Services cannot be listed either.
pub async fn read_services_in(client: &Client, namespace: &str, snapshot: &mut Snapshot) -> Result<(), WatchError> {
    let store = list_selected::<Services>(client, |client| Api::namespaced(client, namespace), None).await?;
    snapshot.issues.extend(store.issues());
    snapshot.services = store.shared_objects();
    Ok(())
}

/// Reads the requested Service and its namespace by name, if the user may not list them.
async fn read_requested(
    client: &Client,
    id: &ServiceId,
    snapshot: &mut Snapshot,
    issues: &mut Vec<Issue>,
    missing: &mut [Missing],
) {
    if let Some(services) = missing.iter_mut().find(|missing| missing.part == Part::Services) {
        let api: Api<Service> = Api::namespaced(client.clone(), id.namespace.as_str());
        match answered(api.get_opt(&id.name)).await {
            Ok(Some(object)) => {
                let reading = Services::read(object);
                issues.extend(reading.issues);
                snapshot.services.set(&reading.key, reading.value.map(Arc::new));
            }
            Ok(None) | Err(WatchError::Refused { code: 403, .. }) => {}
            // The user's permissions are not the cause.
            Err(error) => *services = missing_part(Part::Services, &error),
        }
    }

    if missing.iter().any(|missing| missing.part == Part::Namespaces) {
        let api: Api<Namespace> = Api::all(client.clone());
        if let Ok(Ok(Some(object))) = timeout(REQUEST_TIMEOUT, api.get_opt(id.namespace.as_str())).await {
            let reading = Namespaces::read(object);
            snapshot.namespaces.extend(reading.value.map(|value| (reading.key, Arc::new(value))));
        }
    }
}

/// Adds the BgpPeers and the BgpConf. A member of a team may not read them, and need not ask for that permission.
pub async fn read_bgp_if_allowed(client: &Client, snapshot: &mut Snapshot) {
    if let (Ok(confs), Ok(peers)) = futures::join!(list_all::<BgpConfs>(client), list_all::<BgpPeers>(client)) {
        (snapshot.bgp_confs, snapshot.bgp_peers) = (confs.objects(), peers.objects());
    }
}

/// `targetPort` of each port of a Service. Empty if the Service cannot be read.
pub async fn target_ports(client: &Client, id: &ServiceId) -> BTreeMap<Port, String> {
    let api: Api<Service> = Api::namespaced(client.clone(), id.namespace.as_str());
    answered(api.get(&id.name)).await.map_or_default(|service| ironlb_translate::target_ports(&service))
}

/// Finds the Deployment of the controller in all namespaces. `None` if there is none.
///
/// Without the permission to do so, it looks in the default namespace, and then in the user's own. In a pod of the
/// controller, this is ironlb's namespace.
pub async fn controller(client: &Client, given_namespace: Option<&str>) -> Result<Option<Controller>, Missing> {
    match find_deployment(client, given_namespace).await {
        Ok(found) => Ok(found.map(read_controller)),
        Err(error) => Err(missing_part(Part::Controller, &error)),
    }
}

async fn find_deployment(client: &Client, given_namespace: Option<&str>) -> Result<Option<Deployment>, WatchError> {
    let namespace = controller_namespace(client).await?;
    let answer = get_deployment(client, &namespace).await;

    if matches!(answer, Err(WatchError::Refused { code: 403, .. })) {
        let user_namespace = given_namespace.unwrap_or(client.default_namespace());
        if let Ok(Some(deployment)) = get_deployment(client, user_namespace).await {
            return Ok(Some(deployment));
        }
    }
    answer
}

async fn get_deployment(client: &Client, namespace: &str) -> Result<Option<Deployment>, WatchError> {
    answered(Api::<Deployment>::namespaced(client.clone(), namespace).get_opt(CONTROLLER)).await
}

fn read_controller(deployment: Deployment) -> Controller {
    let namespace = deployment.metadata.namespace.unwrap_or_default();
    let name = deployment.metadata.name.unwrap_or_default();
    let spec = deployment.spec.unwrap_or_default();
    let container = spec.template.spec.and_then(|pod| pod.containers.into_iter().next());
    Controller {
        deployment: format!("{namespace}/{name}"),
        arguments: container.and_then(|container| container.args).unwrap_or_default(),
        wanted: spec.replicas.unwrap_or(1),
        ready: deployment.status.and_then(|status| status.ready_replicas).unwrap_or_default(),
    }
}

/// The namespace of the controller. A tenant can create a Deployment of the same name, so the ClusterRoleBinding
/// decides.
async fn controller_namespace(client: &Client) -> Result<String, WatchError> {
    let namespaces = match namespaces_with::<Deployment>(client, CONTROLLER).await {
        Err(WatchError::Refused { code: 403, .. }) => Vec::new(),
        listed => listed?,
    };
    // This includes an empty list: there is no such Deployment, or the user may not list Deployments.
    if namespaces.iter().all(|namespace| namespace == DEFAULT_NAMESPACE) {
        return Ok(DEFAULT_NAMESPACE.to_owned());
    }

    match answered(Api::<ClusterRoleBinding>::all(client.clone()).get_opt(CONTROLLER)).await {
        Ok(binding) => {
            let subjects = binding.and_then(|binding| binding.subjects).unwrap_or_default();
            let bound = subjects.into_iter().find_map(|subject| subject.namespace);
            Ok(bound.unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned()))
        }
        // If the binding cannot be read, take the only candidate, or else the default namespace if it is a candidate.
        Err(_) if namespaces.len() == 1 => Ok(namespaces[0].clone()),
        Err(_) if namespaces.iter().any(|namespace| namespace == DEFAULT_NAMESPACE) => Ok(DEFAULT_NAMESPACE.to_owned()),
        Err(error) => Err(error),
    }
}

/// Reads a Lease. `date` is the date header of the answer.
fn read_leader(lease: Lease, date: Option<&str>) -> Option<Leader> {
    let by_server = time_in_managed_fields(&lease);
    let spec = lease.spec?;
    let holder = spec.holder_identity.filter(|holder| !holder.is_empty())?;
    let lasts = spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or_default();

    let now = date.and_then(|date| rfc2822::DateTimeParser::new().parse_timestamp(date).ok()).map(Timestamp::as_second);
    let by_holder = spec.renew_time.map(|time| time.0.as_second());

    // The later time counts, because the holder's clock can be behind, and the server's entry can be old.
    let renewed = by_server.max(by_holder);
    let age = now.zip(renewed).map(|(now, renewed)| u64::try_from(now.saturating_sub(renewed)).unwrap_or_default());
    Some(Leader {
        holder,
        lasts: Duration::from_secs(lasts),
        renewed_ago: age.map(Duration::from_secs),
        clock_offset: by_holder.map_or(0, |by_holder| clock_offset(by_holder, by_server, now)),
    })
}

/// The seconds by which the holder's clock is at least wrong. The renewal took place between `by_server` and `now`, so
/// only a time outside this span shows a wrong clock.
fn clock_offset(by_holder: i64, by_server: Option<i64>, now: Option<i64>) -> i64 {
    // With several API servers, the one that answers can be behind the one that wrote.
    let latest = now.map(|now| by_server.map_or(now, |written| now.max(written)));
    match (by_server, latest) {
        (Some(earliest), _) if by_holder < earliest => by_holder.saturating_sub(earliest),
        (_, Some(latest)) if by_holder > latest => by_holder.saturating_sub(latest),
        _ => 0,
    }
}

/// When the API server stored a renewal, in seconds since 1970. It is the last renewal, except on Kubernetes 1.23, which
/// keeps the time if only a value changes (kubernetes/kubernetes#109576).
fn time_in_managed_fields(lease: &Lease) -> Option<i64> {
    let entries = lease.metadata.managed_fields.iter().flatten();
    let renewals =
        entries.filter(|one| one.fields_v1.as_ref().is_some_and(|set| set.0.pointer("/f:spec/f:renewTime").is_some()));
    renewals.filter_map(|entry| Some(entry.time.as_ref()?.0.as_second())).max()
}

/// The holder of the Lease of the controllers. `None` if the Lease is free.
pub async fn leader(client: &Client, namespace: &str) -> Result<Option<Leader>, Missing> {
    read_lease_holder(client, namespace, CONTROLLER).await
}

async fn read_lease_holder(client: &Client, namespace: &str, lease: &str) -> Result<Option<Leader>, Missing> {
    match timeout(REQUEST_TIMEOUT, dated_lease(client, namespace, lease)).await {
        Ok(Ok(found)) => Ok(found.and_then(|(lease, date)| read_leader(lease, date.as_deref()))),
        Ok(Err(error)) => Err(missing_part(Part::Leader, &error)),
        Err(_) => Err(missing_part(Part::Leader, &WatchError::Timeout(REQUEST_TIMEOUT))),
    }
}

/// A Lease and the date header of the answer, which [`Api`] does not return.
async fn dated_lease(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<(Lease, Option<String>)>, WatchError> {
    let request = kube::core::Request::new(Lease::url_path(&(), Some(namespace)));
    let request =
        request.get(name, &GetParams::default()).map_err(|error| WatchError::Unreadable(error.to_string()))?;
    let answer = client.send(request.map(Body::from)).await?;
    let status = answer.status();
    let date = answer.headers().get(DATE).and_then(|date| date.to_str().ok()).map(str::to_owned);
    let body = answer.into_body().collect_bytes().await?;

    if status == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    if !status.is_success() {
        let status_object: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = status_object["message"].as_str().unwrap_or_default().to_owned();
        return Err(WatchError::Refused { code: status.as_u16(), message });
    }
    let lease = serde_json::from_slice(&body).map_err(|error| WatchError::Unreadable(error.to_string()))?;
    Ok(Some((lease, date)))
}

async fn list_all<K: Kind>(client: &Client) -> Result<Arc<Store<K>>, WatchError> {
    list_selected(client, Api::all, None).await
}

/// A store that one list has filled.
async fn list_selected<K: Kind>(
    client: &Client,
    scope: impl FnOnce(Client) -> Api<ReceivedObject<K>>,
    labels: Option<String>,
) -> Result<Arc<Store<K>>, WatchError> {
    let store = Arc::new(Store::new(Signal::default()));
    Watch::new(client.clone(), scope, labels, Throttle::default(), Arc::clone(&store)).list_once().await?;
    Ok(store)
}

/// The objects of a list. Adds their issues to `issues`, or the error of the list to `missing`.
fn objects_or_missing<K: Kind>(
    listed: Result<Arc<Store<K>>, WatchError>,
    part: Part,
    missing: &mut Vec<Missing>,
    issues: &mut Vec<Issue>,
) -> BTreeMap<K::Key, Arc<K::Value>> {
    let Some(store) = ok_or_missing(listed, part, missing) else { return BTreeMap::new() };
    issues.extend(store.issues());
    store.objects()
}

fn ok_or_missing<T>(read: Result<T, WatchError>, part: Part, all: &mut Vec<Missing>) -> Option<T> {
    if let Err(error) = &read {
        all.push(missing_part(part, error));
    }
    read.ok()
}

fn missing_part(part: Part, error: &WatchError) -> Missing {
    let is_forbidden = matches!(error, WatchError::Refused { code: 403, .. });
    let is_not_found = matches!(error, WatchError::NoSuchKind);
    Missing { part, error: error.to_string(), is_forbidden, is_not_found }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_of_the_lease_is_measured_by_the_clock_of_the_api_server() {
        struct Row {
            date: Option<&'static str>,
            renewed: &'static str,
            ago: Option<u64>,
            clock_offset: i64,
            is_expired: bool,
        }

        let lease = |holder: &str, renewed: &str| -> Lease {
            let spec = serde_json::json!({"holderIdentity": holder, "leaseDurationSeconds": 15, "renewTime": renewed});
            let managed = serde_json::json!([
                {"manager": "ironlb", "time": "2026-01-02T03:04:05Z", "fieldsV1": {"f:spec": {"f:renewTime": {}}}},
                {"manager": "kubectl", "time": "2026-01-02T03:05:19Z", "fieldsV1": {"f:metadata": {}}},
            ]);
            serde_json::from_value(serde_json::json!({"metadata": {"managedFields": managed}, "spec": spec})).unwrap()
        };
        let [soon, late] = ["Fri, 02 Jan 2026 03:04:09 GMT", "Fri, 02 Jan 2026 03:05:20 GMT"].map(Some);

        for Row { date, renewed, ago, clock_offset, is_expired } in [
            Row { date: soon, renewed: "03:04:05", ago: Some(4), clock_offset: 0, is_expired: false },
            Row {
                date: Some("Fri, 02 Jan 2026 03:04:20 GMT"),
                renewed: "03:04:05",
                ago: Some(15),
                clock_offset: 0,
                is_expired: false,
            },
            Row {
                date: Some("Fri, 02 Jan 2026 03:04:21 GMT"),
                renewed: "03:04:05",
                ago: Some(16),
                clock_offset: 0,
                is_expired: true,
            },
            Row {
                date: Some("Fri, 02 Jan 2026 02:00:00 GMT"),
                renewed: "03:04:05",
                ago: Some(0),
                clock_offset: 0,
                is_expired: false,
            },
            Row { date: soon, renewed: "03:02:05", ago: Some(4), clock_offset: -120, is_expired: false },
            Row { date: late, renewed: "03:02:05", ago: Some(75), clock_offset: -120, is_expired: true },
            Row { date: soon, renewed: "04:04:09", ago: Some(0), clock_offset: 3600, is_expired: false },
            Row { date: Some("yesterday"), renewed: "03:04:05", ago: None, clock_offset: 0, is_expired: false },
            Row { date: None, renewed: "03:04:05", ago: None, clock_offset: 0, is_expired: false },
        ] {
            let found = read_leader(lease("a-pod_1", &format!("2026-01-02T{renewed}.600000Z")), date).unwrap();

            assert_eq!(found.renewed_ago, ago.map(Duration::from_secs), "{date:?}");
            assert_eq!(found.clock_offset, clock_offset, "{date:?}");
            assert_eq!(found.is_expired(), is_expired, "{date:?}");
        }

        assert_eq!(read_leader(lease("", "2026-01-02T03:04:05.600000Z"), None), None);
        assert_eq!(read_leader(Lease::default(), None), None);
    }

    /// That version keeps the time in `managedFields` from the write with which the holder acquired the Lease.
    #[test]
    fn lease_of_kubernetes_1_23_shows_a_live_leader_and_a_right_clock() {
        for (renewed, now) in [("03:04:17", "03:04:18"), ("03:05:35", "03:05:36")] {
            let lease = serde_json::json!({
                "metadata": {"managedFields": [{
                    "manager": "ironlb", "operation": "Update", "time": "2026-01-02T03:04:05Z",
                    "fieldsV1": {"f:spec": {"f:acquireTime": {}, "f:holderIdentity": {}, "f:renewTime": {}}},
                }]},
                "spec": {
                    "holderIdentity": "a-pod_1", "leaseDurationSeconds": 15,
                    "acquireTime": "2026-01-02T03:04:05.600000Z", "renewTime": format!("2026-01-02T{renewed}.600000Z"),
                },
            });
            let date = format!("Fri, 02 Jan 2026 {now} GMT");

            let found = read_leader(serde_json::from_value(lease).unwrap(), Some(&date)).unwrap();

            assert_eq!(found.renewed_ago, Some(Duration::from_secs(1)), "{now}");
            assert_eq!(found.clock_offset, 0, "{now}");
        }
    }
}
