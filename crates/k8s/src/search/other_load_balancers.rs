//! Searches for other load balancers. [`ironlb_translate::other_load_balancer`] decides what an object shows.

use std::collections::BTreeMap;
use std::time::Duration;

use ironlb_host::clock::wall_time;
use ironlb_model::{OtherLoadBalancer, Product};
use ironlb_translate::other_load_balancer::{
    self as recognize, CILIUM, CILIUM_CONFIG, CiliumPool, DAEMON_SETS, KUBE_VIP_LEASE,
};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::core::object::NotUsed;
use kube::core::{ApiResource, GroupVersionKind, Object};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::client::{WatchError, answered};
use crate::search::trusted::{TrustedNamespaces, by_name};

/// The pause between two requests of [`wait_for_removal`]. Chosen: no node may announce the addresses in this time, and
/// the request is small.
const REMOVAL_INTERVAL: Duration = Duration::from_secs(1);

/// The same for kube-vip in static pods, which often run beside ironlb for good. Chosen: a migration stays within 3 s.
const LEASE_REMOVAL_INTERVAL: Duration = Duration::from_secs(2);

/// The other load balancers in the trusted namespaces, except k3s ServiceLB: the Nodes show that one
/// ([`OtherLoadBalancer::service_lb`]).
///
/// # Errors
/// [`WatchError`] if the API server did not answer. Without the permission to search, the result is empty, and ironlb
/// continues.
pub async fn find(client: &Client, trusted: &TrustedNamespaces) -> Result<Vec<OtherLoadBalancer>, WatchError> {
    search(client, trusted, Forbidden::IsEmpty).await
}

/// Ends when the object that shows one of these load balancers is gone, or no longer shows it.
pub async fn wait_for_removal(client: &Client, others: &[OtherLoadBalancer]) {
    if others.is_empty() {
        return std::future::pending().await;
    }
    let has_daemon_set = others.iter().any(|other| recognize::place::<DaemonSet>(other).is_some());
    loop {
        tokio::time::sleep(if has_daemon_set { REMOVAL_INTERVAL } else { LEASE_REMOVAL_INTERVAL }).await;
        for other in others {
            // kube-vip can stay for the address of the API server.
            let serves = |set: &DaemonSet| other.product != Product::KubeVip || recognize::daemon_set(set).is_some();
            if is_gone(client, other, serves).await || is_gone(client, other, |_: &Lease| true).await {
                return;
            }
        }
    }
}

/// True if this load balancer was found by an object of this kind, and that object is gone or no longer `serves`.
async fn is_gone<O>(client: &Client, other: &OtherLoadBalancer, serves: impl Fn(&O) -> bool) -> bool
where
    O: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + DeserializeOwned
        + std::fmt::Debug
        + k8s_openapi::Resource,
{
    let Some((namespace, name)) = recognize::place::<O>(other) else { return false };
    let list = answered(Api::<O>::namespaced(client.clone(), namespace).list(&by_name(name))).await;
    list.is_ok_and(|list| !list.iter().any(serves))
}

/// What a search does if it lacks a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Forbidden {
    IsEmpty,
    Fails,
}

pub(crate) async fn search(
    client: &Client,
    trusted: &TrustedNamespaces,
    forbidden: Forbidden,
) -> Result<Vec<OtherLoadBalancer>, WatchError> {
    let mut found = Vec::new();
    for name in DAEMON_SETS {
        let daemon_sets: Vec<DaemonSet> = list_by_name(client, trusted, name, forbidden).await?;
        found.extend(daemon_sets.iter().filter_map(recognize::daemon_set));
        if name != CILIUM {
            continue;
        }
        for agents in &daemon_sets {
            let (config, pools) =
                futures::try_join!(cilium_config(client, agents, forbidden), cilium_pools(client, forbidden))?;
            found.extend(recognize::cilium(&agents.metadata, &config, &pools));
        }
    }

    // The DaemonSet shows more than the Lease.
    if found.iter().all(|other| other.product != Product::KubeVip) {
        let leases: Vec<Lease> = list_by_name(client, trusted, KUBE_VIP_LEASE, forbidden).await?;
        found.extend(leases.iter().filter_map(|lease| recognize::kube_vip_lease(lease, wall_time())));
    }
    found.sort_unstable();
    Ok(found)
}

/// The objects of one kind with this name in the trusted namespaces.
async fn list_by_name<O>(
    client: &Client,
    trusted: &TrustedNamespaces,
    name: &str,
    forbidden: Forbidden,
) -> Result<Vec<O>, WatchError>
where
    O: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + std::fmt::Debug,
{
    let namespaces = ignore_unreadable(forbidden, trusted.containing::<O>(client, name).await)?;

    let mut objects = Vec::new();
    for namespace in namespaces.unwrap_or_default() {
        let api = Api::<O>::namespaced(client.clone(), &namespace);
        let answer = answered(api.list(&by_name(name))).await;
        if let Some(list) = ignore_unreadable(forbidden, answer)? {
            objects.extend(list);
        }
    }
    Ok(objects)
}

async fn cilium_config(
    client: &Client,
    agents: &DaemonSet,
    forbidden: Forbidden,
) -> Result<BTreeMap<String, String>, WatchError> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), &agents.namespace().unwrap_or_default());
    let config = ignore_unreadable(forbidden, answered(api.get(CILIUM_CONFIG)).await)?;
    Ok(config.and_then(|config| config.data).unwrap_or_default())
}

/// The pools of LB-IPAM of Cilium, in the newest version that the API server serves.
async fn cilium_pools(client: &Client, forbidden: Forbidden) -> Result<Vec<CiliumPool>, WatchError> {
    for version in ["v2", "v2alpha1"] {
        let kind = ApiResource::from_gvk_with_plural(
            &GroupVersionKind::gvk("cilium.io", version, "CiliumLoadBalancerIPPool"),
            "ciliumloadbalancerippools",
        );
        let api: Api<Object<CiliumPool, NotUsed>> = Api::all_with(client.clone(), &kind);
        if let Some(listed) = ignore_unreadable(forbidden, answered(api.list(&ListParams::default())).await)? {
            return Ok(listed.items.into_iter().map(|pool| pool.spec).collect());
        }
    }
    Ok(Vec::new())
}

/// The answer. `None` if the request is forbidden, the kind does not exist, or the answer cannot be parsed.
fn ignore_unreadable<T>(forbidden: Forbidden, answer: Result<T, WatchError>) -> Result<Option<T>, WatchError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(error @ WatchError::Refused { code: 403, .. }) if forbidden == Forbidden::Fails => Err(error),
        // The snapshot waits for this search, so an unreadable object must not fail it.
        Err(WatchError::NoSuchKind | WatchError::Refused { code: 403, .. } | WatchError::Unreadable(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
