//! BgpConf and BgpPeer: which objects ironlb uses, and their settings.

mod fields;
mod local_config;
mod nodes;
mod peering;
mod routes;

use ironlb_api::{self as api, names};
use ironlb_model::{BgpConf, BgpPeer, Issue, IssueReason, ObjectRef};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

pub(crate) use self::routes::{community, large_community, routes, well_known_community};
use crate::metadata;
use crate::problems::Problems;

#[must_use]
pub fn bgp_conf(object: &api::BgpConf) -> (BgpConf, Vec<Issue>) {
    let meta = &object.metadata;
    let name = meta.name.clone().unwrap_or_default();
    let mut problems = Problems::of(ObjectRef::BgpConf(name.clone()));

    let is_default = name == names::BGP_CONF_NAME;
    if !is_default {
        let message = format!("only the BgpConf named {} is used: rename this one or delete it", names::BGP_CONF_NAME);
        problems.add("metadata.name", IssueReason::Ignored, message);
    }
    let is_of_cni = check_cni_label(meta, &mut problems);
    let is_ours = is_default && !is_of_cni;
    let local_config = local_config::local_config(&object.spec, &mut problems);

    let conditions = object.status.as_ref().and_then(|s| s.conditions.as_deref());
    let read = BgpConf {
        name,
        uid: meta.uid.clone().unwrap_or_default(),
        version: metadata::version(meta),
        generation: meta.generation.unwrap_or(0),
        has_openelb_finalizer: metadata::has_finalizer(meta, names::finalizer::BGP),
        local_config: is_ours.then_some(local_config),
        nodes: object.status.as_ref().map_or_default(nodes::of_conf),
        conditions: metadata::conditions(conditions, |_| true),
        condition_times: metadata::condition_times(conditions),
        has_outdated_conditions: metadata::are_outdated(conditions, meta),
    };
    (read, problems.issues)
}

#[must_use]
pub fn bgp_peer(object: &api::BgpPeer) -> (BgpPeer, Vec<Issue>) {
    let meta = &object.metadata;
    let name = meta.name.clone().unwrap_or_default();
    let mut problems = Problems::of(ObjectRef::BgpPeer(name.clone()));

    let is_ours = !check_cni_label(meta, &mut problems);
    let peering = peering::peering(&object.spec, &mut problems);

    let conditions = object.status.as_ref().and_then(|s| s.conditions.as_deref());
    let read = BgpPeer {
        name,
        uid: meta.uid.clone().unwrap_or_default(),
        version: metadata::version(meta),
        generation: meta.generation.unwrap_or(0),
        has_openelb_finalizer: metadata::has_finalizer(meta, names::finalizer::BGP),
        peering: if is_ours { peering } else { None },
        nodes: object.status.as_ref().map_or_default(nodes::of_peer),
        conditions: metadata::conditions(conditions, |_| true),
        condition_times: metadata::condition_times(conditions),
        has_outdated_conditions: metadata::are_outdated(conditions, meta),
    };
    (read, problems.issues)
}

/// True if the object belongs to a CNI plugin (OpenELB's label). Then an issue reports it.
fn check_cni_label(meta: &ObjectMeta, problems: &mut Problems) -> bool {
    let label = names::label::CNI;
    let is_theirs = meta.labels.as_ref().is_some_and(|labels| labels.contains_key(label));
    if is_theirs {
        let message =
            format!("label {label} assigns this object to the CNI plugin: remove the label to let ironlb use it");
        problems.add(&format!("metadata.labels[{label}]"), IssueReason::Ignored, message);
    }
    is_theirs
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn conf(name: &str, labels: Value, spec: Value) -> Vec<(String, IssueReason)> {
        let object = json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "BgpConf",
                            "metadata": {"name": name, "labels": labels}, "spec": spec});
        let (_, issues) = bgp_conf(&serde_json::from_value(object).unwrap());
        issues.into_iter().map(|issue| (issue.field, issue.reason)).collect()
    }

    #[test]
    fn only_the_conf_named_default_counts() {
        assert_eq!(conf("default", json!({}), json!({"as": 4_294_967_295_u32})), []);
        assert_eq!(
            conf("second", json!({}), json!({"as": 65000})),
            [("metadata.name".to_owned(), IssueReason::Ignored)]
        );
        let cni = ("metadata.labels[openelb.kubesphere.io/cni]".to_owned(), IssueReason::Ignored);
        assert_eq!(conf("default", json!({"openelb.kubesphere.io/cni": "calico"}), json!({})), [cni]);
    }

    #[test]
    fn only_different_values_of_two_spellings_are_an_issue() {
        let disagree = |field: &str| (field.to_owned(), IssueReason::SpellingsDisagree);
        for (spec, want) in [
            (json!({"routerId": "192.0.2.1", "routerID": "192.0.2.1", "port": 17900}), vec![]),
            (json!({"routerId": "192.0.2.1", "routerID": "192.0.2.2"}), vec![disagree("spec.routerId")]),
            (json!({"listenPort": 179, "port": 17900}), vec![disagree("spec.listenPort")]),
        ] {
            assert_eq!(conf("default", json!({}), spec.clone()), want, "{spec}");
        }

        let object = json!({"metadata": {"name": "leaf1"}, "spec": {
            "conf": {"neighborAddress": "192.0.2.1", "peerAs": 65001}, "config": {"neighborAddress": "192.0.2.2", "peerAs": 65002}}});

        let (read, issues) = bgp_peer(&serde_json::from_value(object).unwrap());

        assert_eq!(read.name, "leaf1");
        assert_eq!(
            issues.iter().map(|i| i.field.as_str()).collect::<Vec<_>>(),
            ["spec.conf.neighborAddress", "spec.conf.peerAs"]
        );
        assert_eq!(
            issues[1].message,
            "the value \"65001\" overrides \"65002\" in the v1alpha1 field spec.config.peerAs: \
             remove spec.config.peerAs"
        );
    }

    #[test]
    fn an_ignored_conf_configures_no_speaker() {
        let config_of = |metadata: Value| {
            let object = json!({"metadata": metadata, "spec": {"as": 65000}});
            bgp_conf(&serde_json::from_value(object).unwrap()).0.local_config
        };

        assert!(config_of(json!({"name": "default"})).is_some());
        assert_eq!(config_of(json!({"name": "another"})), None);
        assert_eq!(config_of(json!({"name": "default", "labels": {"openelb.kubesphere.io/cni": "calico"}})), None);
    }
}
