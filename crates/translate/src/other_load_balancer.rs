//! Recognizes other load balancers by the objects of their official manifests and Helm charts.
//!
//! Objects with another purpose, or of a removed installation, must not stop ironlb. So each function returns `None`
//! unless the object shows that the product serves Services.

use std::collections::BTreeMap;

use ironlb_model::{OtherLoadBalancer, Product, WallTime};
use k8s_openapi::Resource as _;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Container;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use serde::Deserialize;

/// DaemonSets that [`daemon_set`] and [`cilium`] know. The chart's ClusterRole lists the same names.
pub const DAEMON_SETS: [&str; 6] = ["speaker", "metallb-speaker", "kube-vip-ds", "kube-vip", "lbnodeagent", CILIUM];

/// The DaemonSet of Cilium's agents.
pub const CILIUM: &str = "cilium";

/// The ConfigMap of Cilium's agents.
pub const CILIUM_CONFIG: &str = "cilium-config";

/// The Lease that kube-vip uses to elect the node for all Services. It exists only if kube-vip serves Services, also as
/// a static pod.
pub const KUBE_VIP_LEASE: &str = "plndr-svcs-lock";

/// Age in seconds from which the Lease belongs to a removed kube-vip. Chosen: kube-vip renews it every few seconds, and
/// clocks differ by less.
const MAX_LEASE_AGE: i64 = 600;

/// Recognizes MetalLB, kube-vip and PureLB, if this DaemonSet serves Services.
#[must_use]
pub fn daemon_set(object: &DaemonSet) -> Option<OtherLoadBalancer> {
    let meta = &object.metadata;
    let containers = object.spec.as_ref()?.template.spec.as_ref()?.containers.as_slice();

    let (product, serves_classless) = match meta.name.as_deref()? {
        "speaker" | "metallb-speaker" if is_labeled(meta, "metallb") => {
            let needs_class = containers.iter().any(|container| has_flag(container, "lb-class"));
            (Product::MetalLb, !needs_class)
        }
        "kube-vip-ds" | "kube-vip" => {
            if !has_setting(containers, "svc_enable", true) {
                return None;
            }
            let needs_class = if has_setting(containers, "lb_class_legacy_handling", false) {
                // In this mode, an empty class selects exactly the Services without a class.
                !containers.iter().any(|container| has_empty_variable(container, "lb_class_name"))
            } else {
                has_setting(containers, "lb_class_only", true)
            };
            (Product::KubeVip, !needs_class)
        }
        "lbnodeagent" => {
            let is_default = containers.iter().any(|c| variable(c, "DEFAULT_ANNOUNCER") == Some("PureLB"));
            (Product::PureLb, is_default)
        }
        _ => return None,
    };
    Some(OtherLoadBalancer { product, object: path(DaemonSet::KIND, meta), serves_classless })
}

/// Recognizes kube-vip, if it renewed this Lease recently.
#[must_use]
pub fn kube_vip_lease(object: &Lease, now: WallTime) -> Option<OtherLoadBalancer> {
    let renewed = object.spec.as_ref()?.renew_time.as_ref()?.0.as_second();
    (now.0.saturating_sub(renewed) < MAX_LEASE_AGE).then(|| OtherLoadBalancer {
        product: Product::KubeVip,
        object: path("Lease", &object.metadata),
        // The Lease does not show `lb_class_only`, which is off by default.
        serves_classless: true,
    })
}

/// The fields of a `CiliumLoadBalancerIPPool` that ironlb uses.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CiliumPool {
    disabled: bool,
    service_selector: Option<LabelSelector>,
}

impl CiliumPool {
    fn serves_all_services(&self) -> bool {
        !self.disabled && self.service_selector.as_ref().is_none_or(|selector| *selector == LabelSelector::default())
    }
}

/// Recognizes Cilium, if it gives addresses to Services: by LB-IPAM, which needs a pool, or by Node IPAM.
#[must_use]
pub fn cilium(
    agents: &ObjectMeta,
    config: &BTreeMap<String, String>,
    pools: &[CiliumPool],
) -> Option<OtherLoadBalancer> {
    let option = |key: &str| config.get(key).map(String::as_str);
    let default_ipam = option("default-lb-service-ipam");
    let uses_lb_ipam = pools.iter().any(|pool| !pool.disabled) && option("enable-lb-ipam") != Some("false");
    let uses_node_ipam = option("enable-node-ipam") == Some("true") && default_ipam == Some("nodeipam");
    if !uses_lb_ipam && !uses_node_ipam {
        return None;
    }

    let needs_class =
        matches!(default_ipam, Some("none" | "nodeipam")) || option("lbipam-require-lb-class") == Some("true");
    // A pool with a selector serves only some Services. They get their address from Cilium, and ironlb does not change
    // it.
    let has_pool_for_all = pools.iter().any(CiliumPool::serves_all_services);
    Some(OtherLoadBalancer {
        product: Product::Cilium,
        object: path(DaemonSet::KIND, agents),
        serves_classless: uses_node_ipam || (has_pool_for_all && !needs_class),
    })
}

/// True if these arguments are of a k3s server that runs ServiceLB. They come from annotation `k3s.io/node-args`, a
/// list in JSON.
pub(crate) fn runs_service_lb(arguments: &str) -> bool {
    let arguments: Vec<String> = serde_json::from_str(arguments).unwrap_or_default();
    // k3s writes `--disable=a,b` as two arguments.
    let is_disabled = arguments.array_windows().any(|[flag, values]| {
        ["--disable", "--no-deploy"].contains(&flag.as_str()) && values.split(',').any(|v| v.trim() == "servicelb")
    });
    arguments.first().is_some_and(|command| command == "server") && !is_disabled
}

/// The namespace and the name of the object that shows this load balancer. `None` if that is of another kind.
#[must_use]
pub fn place<O: k8s_openapi::Resource>(other: &OtherLoadBalancer) -> Option<(&str, &str)> {
    other.object.strip_prefix(O::KIND)?.trim_start().split_once('/')
}

/// [`place`] reads this format.
fn path(kind: &str, meta: &ObjectMeta) -> String {
    let namespace = meta.namespace.as_deref().unwrap_or_default();
    let name = meta.name.as_deref().unwrap_or_default();
    format!("{kind} {namespace}/{name}")
}

/// True if a label assigns the object to this application.
fn is_labeled(meta: &ObjectMeta, application: &str) -> bool {
    let labels = meta.labels.iter().flatten();
    labels.filter(|(key, _)| ["app", "app.kubernetes.io/name"].contains(&key.as_str())).any(|(_, v)| v == application)
}

/// True if this flag of a Go program has a value that is not empty. Go accepts one or two dashes.
fn has_flag(container: &Container, flag: &str) -> bool {
    let arguments: Vec<&String> = container.command.iter().chain(&container.args).flatten().collect();
    arguments.iter().enumerate().any(|(i, argument)| {
        let name = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')).unwrap_or_default();
        let value = match name.split_once('=') {
            Some((name, value)) => (name == flag).then_some(value),
            None if name == flag => arguments.get(i + 1).map(|next| next.as_str()),
            None => None,
        };
        value.is_some_and(|value| !value.is_empty())
    })
}

fn variable<'c>(container: &'c Container, name: &str) -> Option<&'c str> {
    container.env.iter().flatten().find(|variable| variable.name == name)?.value.as_deref()
}

/// True if the variable is set to the empty text. The API server omits an empty `value`.
fn has_empty_variable(container: &Container, name: &str) -> bool {
    let Some(variable) = container.env.iter().flatten().find(|variable| variable.name == name) else { return false };
    variable.value_from.is_none() && variable.value.as_deref().is_none_or(str::is_empty)
}

fn has_setting(containers: &[Container], name: &str, value: bool) -> bool {
    containers.iter().any(|container| setting(container, name) == Some(value))
}

/// A boolean variable. Accepts the same texts as Go's `ParseBool`.
fn setting(container: &Container, name: &str) -> Option<bool> {
    match variable(container, name)? {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
