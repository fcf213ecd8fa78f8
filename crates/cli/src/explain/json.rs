//! The JSON output. Fields may be added and never change their meaning. A part that the user may not read is null.
//! With several Services, `searches` and `sharedWith` are null too.

use ironlb_diagnose::VipReport;
use ironlb_ipam::AddressSearch;
use ironlb_k8s::time::api_time;
use serde_json::{Value, json};

use super::{Page, next, words};
use crate::status::json::{condition, left_out};

pub(super) fn render(pages: &[Page<'_>]) -> Value {
    let services = pages.iter().map(|page| service(page, pages.len() == 1));
    json!({"services": services.collect::<Vec<_>>(), "message": null})
}

/// The answer for an address that no Service has.
pub(super) fn nothing(message: &str) -> Value {
    json!({"services": [], "message": message})
}

/// Several Services get no `sharedWith`, because it would repeat the list for each of them.
fn service(page: &Page<'_>, is_alone: bool) -> Value {
    let explanation = page.explanation;
    let vip = |address| explanation.vips.iter().find(|report| report.vip.address == address);
    let addresses = explanation.service.addresses().map(|address| {
        let report = vip(address).filter(|_| page.is_decided());
        let others = report.filter(|_| is_alone).map(|report| report.others.iter());
        json!({
            "address": address,
            "eip": report.and_then(|report| report.vip.eip.as_ref()),
            "sharedWith": others.map(|others| others.map(ToString::to_string).collect::<Vec<_>>()),
            "nodes": report.filter(|_| page.knows_speakers()).map(nodes),
        })
    });
    let problems = explanation
        .issues
        .iter()
        .map(|issue| json!({"object": issue.object.to_string(), "field": issue.field, "message": issue.message}));
    let searches = explanation.families.iter().map(|one| search(one, page));
    let is_known = page.is_decided() && page.knows_speakers();

    json!({
        "service": explanation.service.id.to_string(),
        "served": explanation.verdict.ours.is_ok() || (page.why_not_ours().is_none() && explanation.service.past.trusted.has_conditions),
        "servedMessage": words::served(page),
        "requests": words::requests(&explanation.service),
        "ports": explanation.service.ports.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "targetPorts": serde_json::Map::from_iter(explanation.target_ports.iter().map(|(port, target)| (port.to_string(), json!(target)))),
        "externalTrafficPolicy": words::traffic_policy(explanation.service.traffic_policy),
        "loadBalancerSourceRanges": explanation.service.source_ranges,
        "searches": (page.is_decided() && !explanation.families.is_empty()).then(|| searches.collect::<Vec<_>>()),
        "addresses": addresses.collect::<Vec<_>>(),
        "conditions": explanation.service.shown_conditions().iter().map(condition).collect::<Vec<_>>(),
        "currentConditions": is_known.then(|| explanation.conditions.iter().map(condition).collect::<Vec<_>>()),
        "problems": problems.collect::<Vec<_>>(),
        "leftOut": page.missing.iter().map(left_out).collect::<Vec<_>>(),
        "next": next::steps(page),
    })
}

fn search(search: &AddressSearch, page: &Page<'_>) -> Value {
    let eips = search.eips.iter().map(
        |report| json!({"name": report.eip.name, "result": words::finding(report, search, &page.explanation.service)}),
    );
    json!({"family": search.family.to_string(), "result": words::search(search, page), "eips": eips.collect::<Vec<_>>()})
}

fn nodes(report: &VipReport) -> Value {
    let layer2 = report.answering.iter().map(|(node, interface)| {
        let taken = report.taken.iter().find(|(owner, _)| owner == node).map(|(_, taken)| taken);
        let (since, cause) = (taken.map(|one| api_time(one.since)), taken.and_then(|one| one.cause.as_ref()));
        json!({"node": node, "interface": interface, "since": since, "cause": cause})
    });
    let bgp = report.advertising.iter().map(|(node, peers)| json!({"node": node, "peers": peers}));
    let peers =
        report.peers.iter().map(|one| json!({"peers": one.peers, "result": one.result, "missing": one.is_missing}));
    let others = words::not_announcing(report).into_iter();
    let others = others.map(|(node, reason, message)| json!({"node": node, "reason": reason, "message": message}));
    json!({
        "layer2": layer2.collect::<Vec<_>>(),
        "bgp": bgp.collect::<Vec<_>>(),
        "bgpPeers": peers.collect::<Vec<_>>(),
        "notAnnouncing": others.collect::<Vec<_>>(),
    })
}
