//! What the user can do next.

use std::collections::BTreeSet;

use ironlb_api::names::annotation;
use ironlb_diagnose::{Explanation, MAX_NAMED, incomplete_source_ranges, named, open_node_ports, private_class_advice};
use ironlb_ipam::NotOurs;
use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ANNOUNCED};
use ironlb_model::{Condition, ConditionStatus, IpFamily, Reason, Service, Severity};

use crate::explain::{Page, words};

/// The only step if all is well.
pub(super) const NOTHING: &str = "nothing";

/// What the user can do next. The most urgent step is first. Never empty.
pub(crate) fn steps(page: &Page<'_>) -> Vec<String> {
    let mut steps = Vec::new();
    if let Some(why) = page.why_not_ours() {
        steps.extend(opt_in_advice(why, page));
    } else {
        steps.extend(controller_advice(page));
        if page.is_decided() {
            let Explanation { service, verdict, .. } = page.explanation;
            steps.extend(verdict.unmet.iter().chain(&verdict.notes).map(|cause| words::with_names(cause, service)));
            steps.extend(verdict.advice.clone());
            steps.extend(incomplete_source_ranges(
                service,
                service.past.trusted.was_served && verdict.is_served_alone(),
            ));
        } else {
            steps.extend(shown_address_problem(&page.explanation.service));
        }
        steps.extend(failed_nodes(page));
        steps.extend(announcement_problem(page).or_else(|| sharer_without_pods(page)));
        steps.extend(missing_routes(page));
        steps.extend(kube_proxy_waits(page));
        steps.extend(conflicts(page));
        if steps.is_empty() && !page.explanation.issues.is_empty() {
            steps.push("correct the problems in the objects, which are listed below".to_owned());
        }
        steps.extend(open_node_ports(&page.explanation.service).map(str::to_owned));
        let alone = page.explanation.vips.iter().filter_map(|report| report.no_failover.as_ref());
        steps.extend(alone.map(|why| format!("{}: {why}", Reason::NoFailover)));
        let before_reboot = page.explanation.vips.iter().flat_map(|report| report.before_reboot.iter().take(MAX_NAMED));
        steps.extend(before_reboot.map(|step| format!("{}: {step}", Reason::RebootNotSafe)));
    }

    if steps.is_empty() {
        steps.push(NOTHING.to_owned());
    }
    steps
}

fn opt_in_advice(why: NotOurs, page: &Page<'_>) -> Option<String> {
    let service = &page.explanation.service;
    let namespace = &service.id.namespace;
    let name = &service.id.name;
    let annotate = format!(
        "kubectl -n {namespace} annotate --overwrite service {name} {}={}",
        annotation::OPT_IN,
        annotation::OPT_IN_IRONLB
    );
    Some(match why {
        NotOurs::Deleting => return None,
        NotOurs::NotLoadBalancer => "set spec.type to LoadBalancer so that the Service gets an address".to_owned(),
        NotOurs::OtherClass => match private_class_advice(service) {
            Some(advice) => advice.to_owned(),
            None => format!(
                "to let ironlb serve it, add its class to the chart value loadBalancerClass, \
                 or recreate it with the class {}",
                page.running.settings.first_class()
            ),
        },
        NotOurs::OtherAnnotation => format!("to let ironlb serve it: {annotate}"),
        NotOurs::NotAnnotated => {
            format!(
                "to let ironlb serve it: {annotate}; or serve all Services with the chart value serviceSelection: \
                 all"
            )
        }
    })
}

/// What is wrong with the controller, or that the controller is about to write the address.
fn controller_advice(page: &Page<'_>) -> Option<String> {
    if page.running.missing.is_some() {
        return None;
    }
    let Some(controller) = &page.running.controller else {
        // A controller can also run as a plain process.
        if page.leader.is_some_and(|leader| !leader.is_expired()) {
            return None;
        }
        return Some(
            "no controller is installed (there is no Deployment ironlb-controller): install the chart".to_owned(),
        );
    };

    let deployment = &controller.deployment;
    if controller.ready == 0 {
        return Some(format!(
            "no replica of Deployment {deployment} is ready, so no addresses are allocated: see its pods and their logs"
        ));
    }
    if !page.is_decided() || page.explanation.verdict.vips.iter().all(|vip| !vip.is_new) {
        return None;
    }
    let check = format!("check the Events of the Service and the logs of Deployment {deployment}");
    Some(match page.explanation.conditions.iter().find(|condition| condition.reason == Reason::NoFreeAddress) {
        Some(full) => format!("{}: {}; if this persists for five minutes, {check}", full.reason, full.message),
        None => format!("wait a moment: the address is being written; if this persists, {check}"),
    })
}

/// What the controller has written, for a user who cannot read all objects that decide about addresses.
fn shown_address_problem(service: &Service) -> Option<String> {
    let Some(Condition { reason, message, .. }) = service.shown_condition(ADDRESS_ASSIGNED) else {
        let step = "ironlb has written no condition on this Service; if this persists, ask an administrator to run this \
                    command, which then shows whether ironlb runs and serves it";
        return Some(step.to_owned());
    };
    if Reason::named(reason).severity() == Severity::Info {
        // The addresses come first. A missing second family and the warning about source ranges change no reason.
        return message.split_once("; ").map(|(_, notes)| notes.to_owned());
    }
    Some(format!("{reason}: {message}"))
}

fn missing_routes(page: &Page<'_>) -> Option<String> {
    let results = page.explanation.vips.iter().flat_map(|report| &report.peers).filter(|result| result.is_missing);
    let peers = BTreeSet::from_iter(results.flat_map(|result| &result.peers));
    (!peers.is_empty() && page.is_decided() && page.knows_speakers())
        .then(|| format!("fix the causes under \"BGP peers\" to send the route to {}", named(peers.iter())))
}

fn failed_nodes(page: &Page<'_>) -> Option<String> {
    let reason = Reason::PodsOnFailedNodes;
    Some(format!("{reason}: {}. {}", page.explanation.pods_on_failed_nodes.as_ref()?, reason.fix()))
}

fn announcement_problem(page: &Page<'_>) -> Option<String> {
    let condition = page.condition(ANNOUNCED)?;
    if condition.status != ConditionStatus::True {
        return Some(format!("{}: {}", condition.reason, condition.message));
    }

    // A node answers, but clients may not reach it there.
    let reason = Reason::named(&condition.reason);
    (reason.severity() != Severity::Info).then(|| format!("{reason}: {}", reason.fix()))
}

/// The conditions do not show this, because the address stays announced for its other Services.
fn sharer_without_pods(page: &Page<'_>) -> Option<String> {
    let endpoints = page.explanation.endpoints.as_ref().filter(|_| !page.explanation.service.is_always_announced)?;
    let mut shared = page.explanation.vips.iter().filter(|one| !one.others.is_empty()).map(|one| one.vip.address);
    let address = shared.find(|address| !endpoints.any_usable(IpFamily::of(*address)))?;
    Some(format!("{}: no pod is ready, so this Service's ports of {address} fail; check its pods", Reason::NoEndpoints))
}

/// A speaker reports `NotYetAnnounced` only while it waits for kube-proxy.
fn kube_proxy_waits(page: &Page<'_>) -> impl Iterator<Item = String> {
    let withheld = page.explanation.vips.iter().flat_map(|report| &report.withheld);
    let waiting = withheld.filter(|(_, why)| why.reason == Reason::NotYetAnnounced).take(MAX_NAMED);
    waiting.map(|(node, why)| {
        format!("check kube-proxy on node {node}: the node waits for it before announcing {}", why.vip)
    })
}

/// Other hosts that use an address of the Service.
fn conflicts<'p>(page: &'p Page<'_>) -> impl Iterator<Item = String> + 'p {
    page.explanation.vips.iter().filter_map(|report| {
        let mac = report.conflict.as_ref()?.mac;
        let address = report.vip.address;
        Some(format!(
            "find the host with MAC address {mac} and remove {address} from it; the Service keeps the address"
        ))
    })
}

/// The settings that decide whether ironlb serves the Service.
pub(crate) fn settings(page: &Page<'_>) -> String {
    let settings = &page.running.settings;
    format!(
        "class {}, --service-selection={} ({})",
        settings.first_class(),
        words::selection(settings.service_selection),
        page.running.source
    )
}
