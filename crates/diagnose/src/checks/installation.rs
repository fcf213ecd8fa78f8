//! Checks of the controller, the pods, other load balancers, and the fields of all objects.

use ironlb_model::{Controller, NamespaceName, Node, ObjectRef, Part, Reason, ServiceSelection, Snapshot};

use super::nodes::is_shutting_down;
use crate::finding::{Findings, Installation, Subject};
use crate::service::is_only_assumed_ours;

/// The label with which a namespace chooses its Pod Security Standard.
const ENFORCE: &str = "pod-security.kubernetes.io/enforce";

/// In seconds. Chosen: longer than a write can take.
const TOLERATED_SKEW: u64 = 10;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    check_missing_parts(ironlb, found);
    check_controller(snapshot, ironlb, found);
    check_clock_of_leader(ironlb, found);
    check_speaker_set(snapshot, ironlb, found);
    check_pods(snapshot, ironlb, found);
    check_other_load_balancers(snapshot, ironlb, found);
    add_issues(snapshot, found);
}

fn check_pods(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for (name, pod) in &ironlb.pods {
        let on = pod.node.as_ref().map_or_default(|node| format!(" on {node}"));
        let object = format!("Pod {}/{name}{on}", ironlb.namespace);
        let is_caused_by_node = match &pod.node {
            // Such a node has a finding of its own, unless only its kubelet has failed.
            Some(node) => {
                snapshot.nodes.get(node).is_some_and(|node| !snapshot.is_alive(node) || is_shutting_down(node))
            }
            None => !pod.is_speaker && has_lost_controllers_with_nodes(snapshot, ironlb),
        };
        if !is_caused_by_node && let Some(trouble) = &pod.trouble {
            found.add(Reason::PodNotReady, object.as_str(), trouble);
        }
        if pod.was_out_of_memory {
            found.add(Reason::OOMKilled, object, "");
        }
    }
}

/// True if a controller works, and the loss of nodes explains each missing one. Kubernetes replaces such a pod.
fn has_lost_controllers_with_nodes(snapshot: &Snapshot, ironlb: &Installation) -> bool {
    let Some(Controller { wanted, ready, .. }) = &ironlb.controller else { return false };
    let Ok(missing) = usize::try_from(wanted - ready) else { return false };
    let lost = snapshot.nodes.values().filter(|node| may_have_lost_controller(snapshot, ironlb, node)).count();
    *ready > 0 && (1..=lost).contains(&missing)
}

fn may_have_lost_controller(snapshot: &Snapshot, ironlb: &Installation, node: &Node) -> bool {
    // The pod of a node that is shutting down may be gone already.
    if is_shutting_down(node) {
        return true;
    }
    let mut controllers = ironlb.pods.values().filter(|pod| !pod.is_speaker);
    !snapshot.is_alive(node) && controllers.any(|pod| pod.node.as_ref() == Some(&node.name))
}

/// Adds the mistakes in all objects, except in Services that ironlb does not serve.
fn add_issues(snapshot: &Snapshot, found: &mut Findings) {
    for issue in &snapshot.issues {
        if let ObjectRef::Service(id) = &issue.object
            && snapshot.services.get(id).is_some_and(|service| !snapshot.settings.serves(service))
        {
            continue;
        }
        found.add(issue.reason.reason(), &issue.object, issue.text());
    }
}

fn check_missing_parts(ironlb: &Installation, found: &mut Findings) {
    // Services and Nodes need no CRD. If both fail, the cause is the same for all parts.
    let failure = |part| ironlb.missing.iter().find(|missing| missing.part == part && !missing.is_forbidden);
    if let Some(missing) = failure(Part::Services).and(failure(Part::Nodes)) {
        return found.add(Reason::RequestFailed, format!("API server {}", ironlb.server), &missing.error);
    }

    for missing in &ironlb.missing {
        if let Some(crd) = missing.absent_crd() {
            found.add(Reason::CrdMissing, crd, "");
        } else if missing.is_forbidden {
            found.add(Reason::Forbidden, missing.part.permission(), "");
        } else {
            found.add(Reason::RequestFailed, missing.part.permission(), &missing.error);
        }
    }
}

fn check_controller(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let Some(controller) = &ironlb.controller else {
        if ironlb.has(&[Part::Controller]) {
            found.add(
                Reason::ControllerNotReady,
                "Deployment ironlb-controller",
                "it does not exist; install the chart, or if `helm install` has failed, check the pod of Job \
                 ironlb-crds and its image",
            );
        }
        return;
    };

    if controller.ready < controller.wanted.max(1) && !has_lost_controllers_with_nodes(snapshot, ironlb) {
        let message = format!("{} of {} replicas are ready", controller.ready, controller.wanted);
        found.add(Reason::ControllerNotReady, format!("Deployment {}", controller.deployment), message);
    }
    if let Some(message) = lease_problem(ironlb) {
        found.add(Reason::ControllerNotReady, format!("Lease {}/ironlb-controller", ironlb.namespace), message);
    }
}

fn lease_problem(ironlb: &Installation) -> Option<String> {
    let Some(leader) = &ironlb.leader else {
        return ironlb.has(&[Part::Leader]).then(|| "no controller holds it".to_owned());
    };
    if !leader.is_expired() {
        return None;
    }
    Some(format!("{} has not renewed it for {} s", leader.holder, leader.renewed_ago?.as_secs()))
}

fn check_clock_of_leader(ironlb: &Installation, found: &mut Findings) {
    let Some(leader) = ironlb.leader.as_ref().filter(|one| one.clock_offset.unsigned_abs() > TOLERATED_SKEW) else {
        return;
    };
    let pod = ironlb.pods.iter().find(|(name, _)| leader.holder.starts_with(name.as_str()));
    let object = match pod.and_then(|(_, pod)| pod.node.clone()) {
        Some(node) => Subject::Object(ObjectRef::Node(node)),
        None => Subject::Other(format!("The node of {}", leader.holder)),
    };
    let direction = if leader.clock_offset < 0 { "behind" } else { "ahead" };
    found.add(Reason::ClockSkew, object, format!("its clock is {} s {direction}", leader.clock_offset.unsigned_abs()));
}

fn check_speaker_set(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let namespace = ironlb.namespace.as_str();
    let object = format!("DaemonSet {namespace}/ironlb-speaker");
    let Some(set) = &ironlb.daemon_set else {
        if ironlb.has(&[Part::SpeakerSet, Part::Controller]) {
            found.add(Reason::PodNotReady, object, "it does not exist; install the chart");
        }
        return;
    };

    let level = snapshot.namespaces.get(&NamespaceName::from(namespace)).and_then(|own| own.labels.get(ENFORCE));
    if let Some(level) = level.filter(|level| *level != "privileged") {
        found.add(Reason::PodSecurityViolation, format!("Namespace {namespace}"), format!("{ENFORCE} is {level}"));
    }

    let message = if set.wanted == 0 {
        "it selects no node; correct the chart values speaker.nodeSelector, speaker.tolerations and speaker.affinity"
            .to_owned()
    } else if set.scheduled < set.wanted {
        let mut message = format!("nodes with a pod: {} of {}", set.scheduled, set.wanted);
        if level.is_none() {
            // The cluster may have a default level.
            message += &format!("; if its Events mention PodSecurity, label the namespace with {ENFORCE}=privileged");
        }
        // After a failure, the DaemonSet controller backs off for minutes. A new label does not end that.
        message
            + &format!(
                "; after you have fixed the cause, run `kubectl -n {namespace} rollout restart daemonset/ironlb-speaker`"
            )
    } else if set.updated < set.wanted {
        format!("the rollout is incomplete; updated pods: {} of {}", set.updated, set.wanted)
    } else {
        return;
    };
    found.add(Reason::PodNotReady, object, message);
}

fn check_other_load_balancers(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    for object in &snapshot.late_openelb {
        found.add(Reason::OpenElbRunning, object.as_str(), "");
    }

    let mut ours = snapshot.services.values().filter(|service| snapshot.settings.serves(service));
    let is_shared = ours.any(|service| {
        snapshot.also_served_by(service).is_some() && !is_only_assumed_ours(service, snapshot, &ironlb.missing)
    });
    if !is_shared && snapshot.settings.service_selection == ServiceSelection::Annotated {
        // The administrator has left the Services without a class to the other load balancer, as in a pilot.
        return;
    }
    let reason = if is_shared { Reason::OtherLoadBalancer } else { Reason::OtherLoadBalancerFound };
    for other in snapshot.other_load_balancers.iter().filter(|other| other.serves_classless) {
        found.add(reason, Subject::LoadBalancer(other.clone()), other.product.fix(snapshot.settings.first_class()));
    }
}
