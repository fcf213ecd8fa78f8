//! What `ironlb doctor` and `ironlb bgp` need, and a snapshot does not have.

use std::collections::BTreeMap;
use std::sync::Arc;

use ironlb_api::names::openelb::SPEAKER_LABELS;
use ironlb_api::{Speaker, SpeakerStatus, SpeakerSummary};
use ironlb_model::{Missing, NodeName, ObjectRef, Part, PodState, Reason, ServiceDetails, ServiceId, SpeakerSet};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition, Service};
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use super::{ClusterView, list_all, list_selected, missing_part, objects_or_missing, ok_or_missing, silent_speakers};
use crate::client::{WatchError, answered};
use crate::poll::references::check_policy;
use crate::search::other_load_balancers::{self, Forbidden};
use crate::search::trusted::TrustedNamespaces;
use crate::watch::kind::{BgpConfs, BgpPeers, Kind, Reading, Services, Speakers, named};

/// Selects the pods of the controller and of the speakers.
pub const POD_LABELS: &str = "app.kubernetes.io/name=ironlb,app.kubernetes.io/component in (controller,speaker)";

/// The whole status of each Speaker, by node.
pub type SpeakerStatuses = BTreeMap<NodeName, Arc<SpeakerStatus>>;

/// Facts beside the snapshot. A part that could not be read is empty.
#[derive(Debug, Clone, Default)]
pub struct Details {
    pub statuses: SpeakerStatuses,
    /// `None` if there is no DaemonSet of the speakers.
    pub daemon_set: Option<SpeakerSet>,
    /// The pods of the controller and of the speakers, by name. Without those that have ended or are being deleted.
    pub pods: BTreeMap<String, Arc<PodState>>,
    /// The Services of type `LoadBalancer`.
    pub services: BTreeMap<ServiceId, Arc<ServiceDetails>>,
    /// The last Event about a failed write, by object. Empty if each has its status, or if the Events cannot be
    /// read.
    pub refusals: BTreeMap<ObjectRef, String>,
    /// OpenELB's speaker pod on each node, as `namespace/name`. Empty if these pods cannot be read.
    pub openelb_pods: BTreeMap<NodeName, String>,
    /// The same for the speaker pods of MetalLB that have lost their DaemonSet.
    pub metallb_pods: BTreeMap<NodeName, String>,
}

/// Reads the details, and adds the BGP objects and the missing parts to the view.
pub async fn read_details(client: &Client, trusted: &TrustedNamespaces, view: &mut ClusterView) -> Details {
    let (confs, peers, statuses, summaries, daemon_set, pods, services, others) = futures::join!(
        list_all::<BgpConfs>(client),
        list_all::<BgpPeers>(client),
        speaker_statuses(client, &trusted.own),
        check_summaries(client),
        get_speaker_set(client, trusted),
        list_selected::<Pods>(client, |client| Api::namespaced(client, &trusted.own), Some(POD_LABELS.to_owned())),
        list_all::<LoadBalancers>(client),
        // The search for the snapshot ignores what it may not read.
        other_load_balancers::search(client, trusted, Forbidden::Fails),
    );

    // The searches send one list after another, so with a silent API server they would take half an hour.
    let may_list_pods = matches!(pods, Ok(_) | Err(WatchError::Refused { code: 403, .. }));
    let (openelb_pods, metallb_pods) = if may_list_pods {
        (pods_by_node(client, trusted, SPEAKER_LABELS, |_| true).await, metallb_orphans(client, trusted).await)
    } else {
        (BTreeMap::new(), BTreeMap::new())
    };

    let ClusterView { snapshot, missing } = view;
    snapshot.bgp_confs = objects_or_missing(confs, Part::BgpConfs, missing, &mut snapshot.issues);
    snapshot.bgp_peers = objects_or_missing(peers, Part::BgpPeers, missing, &mut snapshot.issues);
    let lacks_status =
        snapshot.services.values().any(|one| snapshot.settings.serves(one) && !one.past.trusted.was_assigned)
            || snapshot.eips.values().any(|eip| eip.status.conditions.is_empty())
            || snapshot.bgp_confs.values().any(|conf| conf.local_config.is_some() && conf.conditions.is_empty())
            || snapshot.bgp_peers.values().any(|peer| peer.peering.is_some() && peer.conditions.is_empty());
    let refusals = if lacks_status { refusals(client).await } else { BTreeMap::new() };

    let issues = &mut snapshot.issues;
    // Of these two, only the errors matter.
    ok_or_missing(others, Part::OtherLoadBalancers, missing);
    ok_or_missing(summaries, Part::SpeakerSummaries, missing);
    let details = Details {
        statuses: statuses.map_err(|unread| missing.push(unread)).unwrap_or_default(),
        daemon_set: ok_or_missing(daemon_set, Part::SpeakerSet, missing).flatten(),
        pods: objects_or_missing(pods, Part::Pods, missing, issues),
        services: objects_or_missing(services, Part::Services, missing, issues),
        refusals,
        openelb_pods,
        metallb_pods,
    };

    // A controller that waits for OpenELB writes no condition about the policy. Before the installation, the ConfigMap
    // is not expected in ironlb's namespace.
    if !snapshot.openelb.is_empty() && details.daemon_set.is_some() {
        for name in snapshot.bgp_confs.values().filter_map(|conf| conf.local_config.as_ref()?.policy.as_ref()) {
            issues.extend(check_policy(client, &trusted.own, name).await);
        }
    }

    issues.sort_unstable();
    missing.sort_by_key(|missing| missing.part);
    missing.dedup_by_key(|missing| missing.part);
    details
}

/// No check needs the summaries, but a speaker does not become ready without their CRD.
async fn check_summaries(client: &Client) -> Result<(), WatchError> {
    let summaries: Api<SpeakerSummary> = Api::all(client.clone());
    answered(summaries.list_metadata(&ListParams::default().limit(1))).await.map(drop)
}

async fn metallb_orphans(client: &Client, trusted: &TrustedNamespaces) -> BTreeMap<NodeName, String> {
    let mut found = BTreeMap::new();
    // MetalLB's chart and its manifest use different labels.
    for labels in
        ["app.kubernetes.io/name=metallb,app.kubernetes.io/component=speaker", "app=metallb,component=speaker"]
    {
        found.extend(pods_by_node(client, trusted, labels, |pod| pod.is_orphan).await);
    }
    found
}

async fn pods_by_node(
    client: &Client,
    trusted: &TrustedNamespaces,
    labels: &str,
    is_wanted: fn(&PodState) -> bool,
) -> BTreeMap<NodeName, String> {
    let mut found = BTreeMap::new();
    for namespace in &trusted.others {
        let labels = Some(labels.to_owned());
        let Ok(pods) = list_selected::<Pods>(client, |client| Api::namespaced(client, namespace), labels).await else {
            continue;
        };
        for (name, pod) in pods.objects().into_iter().filter(|(_, pod)| is_wanted(pod)) {
            found.extend(pod.node.clone().map(|node| (node, format!("{namespace}/{name}"))));
        }
    }
    found
}

async fn refusals(client: &Client) -> BTreeMap<ObjectRef, String> {
    // One page is enough, because a finding shows only a few messages.
    let refused = ListParams::default().fields(&format!("reason={}", Reason::StatusNotWritten)).limit(200);
    let mut events = answered(Api::<Event>::all(client.clone()).list(&refused)).await.map_or_default(|list| list.items);
    events.sort_by_key(|event| event.metadata.creation_timestamp.clone());

    events.into_iter().filter_map(|event| Some((regarded_object(&event)?, event.note?))).collect()
}

/// The namespace is that of the Event, so that a tenant cannot speak for the objects of others.
fn regarded_object(event: &Event) -> Option<ObjectRef> {
    let (namespace, regarding) = (event.metadata.namespace.as_deref()?, event.regarding.as_ref()?);
    let name = regarding.name.as_deref()?;
    match regarding.kind.as_deref()? {
        "Service" => Some(ObjectRef::Service(ServiceId::new(namespace, name))),
        "Eip" if namespace == "default" => Some(ObjectRef::Eip(name.into())),
        "BgpConf" if namespace == "default" => Some(ObjectRef::BgpConf(name.to_owned())),
        "BgpPeer" if namespace == "default" => Some(ObjectRef::BgpPeer(name.to_owned())),
        _ => None,
    }
}

/// Reads only the statuses of the Speakers.
///
/// # Errors
/// The Speakers cannot be listed.
pub async fn speaker_statuses(client: &Client, namespace: &str) -> Result<SpeakerStatuses, Missing> {
    let mut statuses =
        list_all::<Statuses>(client).await.map_err(|error| missing_part(Part::Speakers, &error))?.objects();
    let ready = statuses.iter().filter(|(_, status)| status.ready == Some(true)).map(|(node, _)| node.clone());
    for node in silent_speakers(client, namespace, ready.collect()).await {
        statuses.entry(node).and_modify(|status| Arc::make_mut(status).ready = Some(false));
    }
    Ok(statuses)
}

/// Reads only the DaemonSet of the speakers. `None` if there is none.
///
/// # Errors
/// The DaemonSet cannot be read.
pub async fn read_speaker_set(client: &Client, trusted: &TrustedNamespaces) -> Result<Option<SpeakerSet>, Missing> {
    get_speaker_set(client, trusted).await.map_err(|error| missing_part(Part::SpeakerSet, &error))
}

async fn get_speaker_set(client: &Client, trusted: &TrustedNamespaces) -> Result<Option<SpeakerSet>, WatchError> {
    let daemon_sets: Api<DaemonSet> = Api::namespaced(client.clone(), &trusted.own);
    Ok(answered(daemon_sets.get_opt("ironlb-speaker")).await?.map(speaker_set))
}

fn speaker_set(object: DaemonSet) -> SpeakerSet {
    let status = object.status.unwrap_or_default();
    let container = object.spec.and_then(|spec| spec.template.spec?.containers.into_iter().next());
    // Just after a change, the status still counts the pods of the old template.
    let is_current = status.observed_generation >= object.metadata.generation;
    SpeakerSet {
        arguments: container.and_then(|container| container.args).unwrap_or_default(),
        wanted: status.desired_number_scheduled,
        scheduled: status.current_number_scheduled,
        updated: if is_current { status.updated_number_scheduled.unwrap_or_default() } else { 0 },
    }
}

fn pod_state(pod: Pod) -> Option<PodState> {
    let is_speaker = pod.labels().get("app.kubernetes.io/component").is_some_and(|name| name == "speaker");
    let status = pod.status.unwrap_or_default();
    if pod.metadata.deletion_timestamp.is_some() || matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")) {
        return None;
    }

    let conditions = status.conditions.unwrap_or_default();
    let containers = status.container_statuses.unwrap_or_default();
    let is_ready = conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let mut last_exits = containers.iter().filter_map(|container| container.last_state.as_ref()?.terminated.as_ref());
    Some(PodState {
        is_speaker,
        is_orphan: pod.metadata.owner_references.is_none_or(|owners| owners.is_empty()),
        node: pod.spec.and_then(|spec| spec.node_name).map(NodeName::from),
        trouble: if is_ready { None } else { Some(why_not_ready(&containers, &conditions)) },
        was_out_of_memory: last_exits.any(|exit| exit.reason.as_deref() == Some("OOMKilled")),
    })
}

fn why_not_ready(containers: &[ContainerStatus], conditions: &[PodCondition]) -> String {
    for waiting in containers.iter().filter_map(|container| container.state.as_ref()?.waiting.as_ref()) {
        if let Some(text) = join_reason(waiting.reason.as_deref(), waiting.message.as_deref()) {
            return text;
        }
    }

    // A container in a crash loop is briefly terminated between two waits.
    if let Some(exit) = containers.iter().find_map(|container| container.state.as_ref()?.terminated.as_ref()) {
        return format!("its container has exited with code {}: see its log", exit.exit_code);
    }

    for unmet in conditions.iter().filter(|condition| condition.status != "True") {
        if let Some(text) = join_reason(unmet.reason.as_deref(), unmet.message.as_deref()) {
            return text;
        }
    }
    "its kubelet does not report it as ready".to_owned()
}

fn join_reason(reason: Option<&str>, message: Option<&str>) -> Option<String> {
    match (reason, message) {
        (Some(reason), Some(message)) => Some(format!("{reason}: {message}")),
        _ => reason.or(message).map(str::to_owned),
    }
}

/// Declares a kind without issues: its types, how the key is read from the metadata, and the value of an object.
macro_rules! kind {
    ($kind:ident, $name:literal, $object:ty => $value:ty, $key:ty, $key_of:expr, $value_of:expr) => {
        #[derive(Debug, Clone)]
        struct $kind;

        impl Kind for $kind {
            type Object = $object;
            type Key = $key;
            type Value = $value;
            type View = ();
            const NAME: &'static str = $name;

            fn key(metadata: &ObjectMeta) -> $key {
                $key_of(metadata)
            }

            fn read(object: $object) -> Reading<Self> {
                let key = Self::key(&object.metadata);
                Reading { key, value: $value_of(object), issues: Vec::new(), uid: String::new(), of_node: None }
            }
        }
    };
}

kind!(Statuses, "speakers", Speaker => SpeakerStatus, NodeName, Speakers::key, speaker_status);
kind!(Pods, "pods", Pod => PodState, String, named, pod_state);
kind!(LoadBalancers, "services", Service => ServiceDetails, ServiceId, Services::key, service_details);

fn speaker_status(speaker: Speaker) -> Option<SpeakerStatus> {
    Some(speaker.status.unwrap_or_default())
}

fn service_details(service: Service) -> Option<ServiceDetails> {
    let spec = service.spec.filter(|spec| spec.type_.as_deref() == Some("LoadBalancer"))?;
    let tcp =
        spec.ports.iter().flatten().filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"));
    let number = |port: i32| u16::try_from(port).ok();
    Some(ServiceDetails {
        finalizers: service.metadata.finalizers.unwrap_or_default(),
        tcp_ports: tcp.filter_map(|port| Some((number(port.port)?, port.node_port.and_then(number)))).collect(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_shows_why_it_is_not_ready() {
        let unready = json!({"type": "Ready", "status": "False", "reason": "ContainersNotReady"});
        let unplaced =
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no node"});
        let waits = json!({"name": "c", "image": "i", "imageID": "", "ready": false, "restartCount": 0,
                           "state": {"waiting": {"reason": "ImagePullBackOff"}}});
        for (status, want) in [
            (json!({"conditions": [{"type": "Ready", "status": "True"}]}), Some(None)),
            (json!({"conditions": [unready], "containerStatuses": [waits]}), Some(Some("ImagePullBackOff"))),
            (json!({"conditions": [unplaced]}), Some(Some("Unschedulable: no node"))),
            (json!({}), Some(Some("its kubelet does not report it as ready"))),
            (json!({"phase": "Failed"}), None),
        ] {
            let state = pod_state(serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap());
            assert_eq!(state.as_ref().map(|state| state.trouble.as_deref()), want, "{status}");
        }
    }

    #[tokio::test]
    async fn pods_of_other_load_balancers_are_not_listed_after_the_list_of_own_pods_has_failed() {
        for (code, is_listed) in [(403, true), (500, false)] {
            let server = tower::service_fn(move |request: http::Request<kube::client::Body>| async move {
                let pod = json!({"metadata": {"name": "old", "resourceVersion": "1"}, "spec": {"nodeName": "n1", "containers": []}});
                let (status, answer) = match request.uri().path() {
                    "/api/v1/namespaces/other/pods" => {
                        (200, json!({"metadata": {"resourceVersion": "1"}, "items": [pod]}))
                    }
                    _ => (code, json!({"code": code})),
                };
                http::Response::builder().status(status).body(kube::client::Body::from(answer.to_string().into_bytes()))
            });
            let trusted = TrustedNamespaces { own: "own".to_owned(), others: vec!["other".to_owned()] };
            let mut view = ClusterView { snapshot: ironlb_model::Snapshot::default(), missing: Vec::new() };

            let details = read_details(&Client::new(server, "default"), &trusted, &mut view).await;

            assert_eq!(!details.openelb_pods.is_empty(), is_listed, "{code}");
            assert_eq!(!details.metallb_pods.is_empty(), is_listed, "{code}");
        }
    }
}
