//! Checks of the controller, the pods, other load balancers, and the fields of all objects.

use ironlb_model::{NamespaceName, ObjectRef, Part, Reason, Snapshot};

use crate::finding::{Findings, Installation};

/// The label with which a namespace chooses its Pod Security Standard.
const ENFORCE: &str = "pod-security.kubernetes.io/enforce";

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    check_missing_parts(ironlb, found);
    check_controller(ironlb, found);
    check_speaker_set(snapshot, ironlb, found);
    check_pods(ironlb, found);
    check_other_load_balancers(snapshot, found);
    add_issues(snapshot, found);
}

fn check_pods(ironlb: &Installation, found: &mut Findings) {
    for (name, pod) in &ironlb.pods {
        let on = pod.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
        let object = format!("Pod {}/{name}{on}", ironlb.namespace);
        if let Some(trouble) = &pod.trouble {
            found.add(Reason::PodNotReady, &object, trouble);
        }
        if pod.was_out_of_memory {
            found.add(Reason::OOMKilled, object, "");
        }
    }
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

fn check_controller(ironlb: &Installation, found: &mut Findings) {
    let Some(controller) = &ironlb.controller else {
        if ironlb.has(&[Part::Controller]) {
            found.add(
                Reason::ControllerNotReady,
                "Deployment ironlb-controller",
                "it does not exist; install the chart",
            );
        }
        return;
    };

    if controller.ready < controller.wanted.max(1) {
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
    if !leader.is_late() {
        return None;
    }
    let doubt = if leader.is_expired() { "" } else { ", or the clocks are skewed" };
    Some(format!("{} has not renewed it for {} s{doubt}", leader.holder, leader.renewed_ago?.as_secs()))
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
        message
    } else if set.updated < set.wanted {
        format!("the rollout is incomplete; updated pods: {} of {}", set.updated, set.wanted)
    } else {
        return;
    };
    found.add(Reason::PodNotReady, object, message);
}

fn check_other_load_balancers(snapshot: &Snapshot, found: &mut Findings) {
    for object in snapshot.openelb.iter().chain(&snapshot.late_openelb) {
        found.add(Reason::OpenElbRunning, object, "");
    }

    let mut ours = snapshot.services.values().filter(|service| snapshot.settings.serves(service));
    let is_shared = ours.any(|service| snapshot.also_served_by(service).is_some());
    let reason = if is_shared { Reason::OtherLoadBalancer } else { Reason::OtherLoadBalancerFound };
    for other in snapshot.other_load_balancers.iter().filter(|other| other.serves_classless) {
        found.add(reason, other, other.product.fix(snapshot.settings.first_class()));
    }
}
