//! Nodes and namespaces.

use std::net::IpAddr;

use ironlb_api::names::{annotation, label, taint};
use ironlb_model::{DrainCause, Issue, Namespace, Node, NodeName, ObjectRef, Prefix};
use k8s_openapi::api::core::v1 as core;

use crate::problems::Problems;
use crate::quote::quoted;
use crate::{metadata, other_load_balancer};

#[must_use]
pub fn node(object: &core::Node) -> (Node, Vec<Issue>) {
    let meta = &object.metadata;
    let name = NodeName::from(meta.name.clone().unwrap_or_default());
    let mut problems = Problems::of(ObjectRef::Node(name.clone()));

    let read = Node {
        labels: metadata::labels(meta),
        addresses: addresses(object, "InternalIP"),
        external_addresses: addresses(object, "ExternalIP"),
        ready: is_true(object, "Ready"),
        cordoned: object.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true)),
        excluded: meta.labels.as_ref().is_some_and(|labels| labels.contains_key(label::EXCLUDE_FROM_LOAD_BALANCERS)),
        network_unavailable: has_taint(object, taint::NETWORK_UNAVAILABLE) || is_true(object, "NetworkUnavailable"),
        drain: drain_cause(object, &mut problems),
        runs_service_lb: metadata::annotation(meta, annotation::K3S_ARGUMENTS)
            .is_some_and(other_load_balancer::runs_service_lb),
        layer2_interface: layer2_interface(object, &mut problems),
        takes: metadata::annotation(meta, annotation::TAKES)
            .map_or_default(|text| text.split(',').filter_map(|part| part.trim().parse().ok()).collect()),
        name,
    };
    (read, problems.issues)
}

fn drain_cause(object: &core::Node, problems: &mut Problems) -> Option<DrainCause> {
    if is_drain_requested(object, problems) {
        return Some(DrainCause::Annotation);
    }
    // An administrator has declared the node dead.
    if has_taint(object, taint::OUT_OF_SERVICE) {
        return Some(DrainCause::OutOfService);
    }
    // The cluster autoscaler removes the node.
    if has_taint(object, taint::TO_BE_DELETED) {
        return Some(DrainCause::ToBeDeleted);
    }
    if condition(object, "Ready").is_some_and(says_shutting_down) {
        return Some(DrainCause::Shutdown);
    }
    None
}

fn is_drain_requested(object: &core::Node, problems: &mut Problems) -> bool {
    match metadata::annotation(&object.metadata, annotation::DRAIN).map(str::trim) {
        None | Some("false" | "") => false,
        Some("true") => true,
        Some(other) => {
            // The user probably wants to drain the node, so an unknown value is treated as true.
            let field = metadata::annotation_path(annotation::DRAIN);
            problems.report_invalid(
                &field,
                format!("invalid value {} is treated as true: expected true or false", quoted(other)),
            );
            true
        }
    }
}

/// The address or the subnet by which an annotation chooses the node's interface.
fn layer2_interface(object: &core::Node, problems: &mut Problems) -> Option<Prefix> {
    let text = metadata::annotation(&object.metadata, annotation::LAYER2_INTERFACE)?.trim();
    if text.is_empty() {
        return None;
    }
    if let Ok(address) = text.parse::<IpAddr>() {
        return Some(Prefix::from(address));
    }
    if let Ok(subnet) = text.parse() {
        return Some(subnet);
    }

    let field = metadata::annotation_path(annotation::LAYER2_INTERFACE);
    problems.report_invalid(
        &field,
        format!("ignoring invalid value {}: expected an address of the node or its subnet", quoted(text)),
    );
    None
}

fn addresses(object: &core::Node, kind: &str) -> Vec<IpAddr> {
    let Some(status) = &object.status else { return Vec::new() };
    let of_kind = status.addresses.iter().flatten().filter(|entry| entry.type_ == kind);
    of_kind.filter_map(|entry| entry.address.parse().ok()).collect()
}

fn has_taint(object: &core::Node, key: &str) -> bool {
    let Some(spec) = &object.spec else { return false };
    spec.taints.iter().flatten().any(|taint| taint.key == key)
}

/// True if the node has this condition with the status `True`.
fn is_true(object: &core::Node, kind: &str) -> bool {
    condition(object, kind).is_some_and(|condition| condition.status == "True")
}

fn condition<'a>(object: &'a core::Node, kind: &str) -> Option<&'a core::NodeCondition> {
    let conditions = object.status.as_ref()?.conditions.as_deref()?;
    conditions.iter().find(|condition| condition.type_ == kind)
}

/// True if the kubelet reports that the machine shuts down. The kubelet then delays the shutdown until the pods have
/// ended. No field shows this: the reason is `KubeletNotReady` as for other causes, and only the message differs
/// (`ShutdownStatus` in package `nodeshutdown`, unchanged since Kubernetes 1.20).
fn says_shutting_down(ready: &core::NodeCondition) -> bool {
    ready.status == "False" && ready.message.as_deref().is_some_and(|message| message.contains("node is shutting down"))
}

#[must_use]
pub fn namespace(object: &core::Namespace) -> Namespace {
    Namespace {
        name: object.metadata.name.as_deref().unwrap_or_default().into(),
        labels: metadata::labels(&object.metadata),
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::Labels;

    use super::*;
    use serde_json::{Value, json};

    fn read(value: Value) -> (Node, Vec<Issue>) {
        node(&serde_json::from_value(value).unwrap())
    }

    #[test]
    fn a_node_without_status_is_not_ready() {
        let (read, issues) = read(json!({"metadata": {"name": "n1"}}));

        assert!(issues.is_empty());
        assert_eq!(
            read,
            Node {
                name: "n1".into(),
                labels: Labels::default(),
                addresses: vec![],
                external_addresses: vec![],
                ready: false,
                cordoned: false,
                excluded: false,
                network_unavailable: false,
                drain: None,
                runs_service_lb: false,
                layer2_interface: None,
                takes: [].into(),
            }
        );
    }

    #[test]
    fn readiness_addresses_and_labels_are_read() {
        let (read, _) = read(json!({
            "metadata": {"name": "n1", "labels": {"node.kubernetes.io/exclude-from-external-load-balancers": "", "rack": "a"}},
            "spec": {"unschedulable": true},
            "status": {
                "conditions": [{"type": "MemoryPressure", "status": "True"}, {"type": "Ready", "status": "True"}],
                "addresses": [{"type": "Hostname", "address": "n1"}, {"type": "InternalIP", "address": "192.0.2.1"},
                              {"type": "InternalIP", "address": "2001:db8::1"}, {"type": "ExternalIP", "address": "203.0.113.1"}],
            },
        }));

        assert!(read.ready);
        assert!(read.cordoned);
        assert!(read.excluded);
        assert_eq!(read.addresses, ["192.0.2.1".parse::<IpAddr>().unwrap(), "2001:db8::1".parse().unwrap()]);
        assert_eq!(read.external_addresses, ["203.0.113.1".parse::<IpAddr>().unwrap()]);
        assert_eq!(read.labels.get("rack"), Some("a"));
    }

    #[test]
    fn the_network_of_a_node_is_unavailable_by_condition_or_taint() {
        struct Row {
            object: Value,
            is_unavailable: bool,
        }
        let saying = |status: &str| json!({"metadata": {"name": "n"}, "status": {"conditions": [{"type": "NetworkUnavailable", "status": status}]}});
        let taint = json!({"key": "node.kubernetes.io/network-unavailable", "effect": "NoSchedule"});
        let rows = [
            Row { object: saying("True"), is_unavailable: true },
            Row { object: saying("False"), is_unavailable: false },
            Row { object: saying("Unknown"), is_unavailable: false },
            Row { object: json!({"metadata": {"name": "n"}, "spec": {"taints": [taint]}}), is_unavailable: true },
        ];

        for Row { object, is_unavailable } in rows {
            assert_eq!(read(object.clone()).0.network_unavailable, is_unavailable, "{object}");
        }
    }

    #[test]
    fn the_interface_of_a_node_is_an_address_or_a_subnet() {
        struct Row {
            text: &'static str,
            want: Option<&'static str>,
            problems: usize,
        }
        let rows = [
            Row { text: "192.0.2.1", want: Some("192.0.2.1/32"), problems: 0 },
            Row { text: " 192.0.2.0/24", want: Some("192.0.2.0/24"), problems: 0 },
            Row { text: "", want: None, problems: 0 },
            Row { text: "eth0", want: None, problems: 1 },
        ];

        for Row { text, want, problems } in rows {
            let annotations = json!({"layer2.openelb.kubesphere.io/v1alpha1": text});

            let (read, issues) = read(json!({"metadata": {"name": "n", "annotations": annotations}}));

            assert_eq!(read.layer2_interface, want.map(|want| want.parse().unwrap()), "{text}");
            assert_eq!(issues.len(), problems, "{text}");
        }
    }

    #[test]
    fn a_node_is_drained_by_annotation_taint_or_shutdown() {
        struct Row {
            object: Value,
            want: Option<DrainCause>,
            problems: usize,
        }
        let annotated = |value: &str| json!({"metadata": {"name": "n", "annotations": {"ironlb.io/drain": value}}});
        let tainted =
            |key: &str| json!({"metadata": {"name": "n"}, "spec": {"taints": [{"key": key, "effect": "NoExecute"}]}});
        let saying = |status: &str, message: &str| {
            let ready = json!({"type": "Ready", "status": status, "reason": "KubeletNotReady", "message": message});
            json!({"metadata": {"name": "n"}, "status": {"conditions": [ready]}})
        };
        let rows = [
            Row { object: annotated("true"), want: Some(DrainCause::Annotation), problems: 0 },
            Row { object: annotated("false"), want: None, problems: 0 },
            Row { object: annotated(""), want: None, problems: 0 },
            Row { object: annotated("yes please"), want: Some(DrainCause::Annotation), problems: 1 },
            Row {
                object: tainted("node.kubernetes.io/out-of-service"),
                want: Some(DrainCause::OutOfService),
                problems: 0,
            },
            Row { object: tainted("ToBeDeletedByClusterAutoscaler"), want: Some(DrainCause::ToBeDeleted), problems: 0 },
            Row { object: tainted("node.kubernetes.io/unreachable"), want: None, problems: 0 },
            Row { object: saying("False", "node is shutting down"), want: Some(DrainCause::Shutdown), problems: 0 },
            Row {
                object: saying("False", "[container runtime is down, node is shutting down]"),
                want: Some(DrainCause::Shutdown),
                problems: 0,
            },
            Row { object: saying("True", "node is shutting down"), want: None, problems: 0 },
            Row { object: saying("False", "container runtime is down"), want: None, problems: 0 },
            Row { object: saying("Unknown", "Kubelet stopped posting node status."), want: None, problems: 0 },
        ];

        for Row { object, want, problems } in rows {
            let (read, issues) = read(object.clone());

            assert_eq!(read.drain, want, "{object}");
            assert_eq!(issues.len(), problems, "{object}");
        }
    }
}
