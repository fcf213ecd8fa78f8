//! The text output.

use ironlb_diagnose::{NOT_ANNOUNCED, PeerResult, VipReport, counted, named, named_up_to};
use ironlb_ipam::{EipFinding, EipReport, LostAddress};
use ironlb_k8s::time::api_time;
use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{Condition, ConditionStatus, Endpoints, IngressAddress, IpFamily, NodeName, Part, Service};

use crate::explain::{Page, next, words};
use crate::output::Screen;
use crate::table::{MAX_LISTED, Table, with_rest};
use crate::tone::Tone;

/// How many nodes each list has. Chosen, because a screen has some forty lines, and most nodes have the same reason.
const MAX_NODES: usize = 10;

pub(crate) fn render(page: &Page<'_>) -> Screen {
    let mut screen = Screen::default();
    let explanation = page.explanation;
    screen.line(Tone::Heading, &format!("Service {}", explanation.service.id));

    screen.section("Address", plain(addresses(page)));
    screen.section("Announced", announced(page));
    screen.section("BGP peers", explanation.vips.iter().flat_map(|report| by_peers(report, page)));
    screen.section("Next", plain(next::steps(page)));
    screen.section("Problems in objects", problems(page).map(|problem| (Tone::Bad, problem)));

    if page.is_decided() {
        show_eips(&mut screen, page);
    }
    screen.section("Traffic", plain(traffic(page)));
    if page.is_decided() && page.knows_speakers() {
        let nodes = explanation.vips.iter().flat_map(|report| by_nodes(report).into_iter().chain(preference(report)));
        screen.section("Nodes", plain(nodes));
    }
    screen.section("Requests", plain(words::requests(&explanation.service)));
    let settings = page.running.missing.is_none().then(|| format!("settings: {}", next::settings(page)));
    screen.section("Served by ironlb", plain([words::served(page)].into_iter().chain(settings)));
    screen.section("Left out", left_out(page));
    screen
}

/// One line for all missing permissions, which are normal for a member of a team, and one for each other error.
pub(super) fn left_out(page: &Page<'_>) -> Vec<(Tone, String)> {
    const FORBIDDEN: &str = "some details, because you lack the permissions that -o json lists";
    let forbidden = page.missing.iter().any(|missing| missing.is_forbidden).then(|| FORBIDDEN.to_owned());
    let failed = page.missing.iter().filter(|missing| !missing.is_forbidden).map(ToString::to_string);
    forbidden.into_iter().chain(failed).map(|line| (Tone::Warning, line)).collect()
}

pub(super) fn plain(lines: impl IntoIterator<Item = String>) -> impl Iterator<Item = (Tone, String)> {
    lines.into_iter().map(|line| (Tone::Plain, line))
}

pub(super) fn problems<'p>(page: &Page<'p>) -> impl Iterator<Item = String> + use<'p> {
    page.explanation.issues.iter().map(|issue| format!("{} {}: {}", issue.object, issue.field, issue.message))
}

/// The search through every Eip, for each family in which the Service lacks an address.
fn show_eips(screen: &mut Screen, page: &Page<'_>) {
    let has = |family| page.explanation.service.addresses().any(|address| IpFamily::of(address) == family);
    for search in page.explanation.families.iter().filter(|search| !has(search.family)) {
        let mut table = Table::new(&["EIP", "MATCH", "IN USE", "RESULT"]);
        let mut reports: Vec<&EipReport> = search.eips.iter().collect();
        if reports.len() > MAX_LISTED {
            reports.sort_by_key(|report| !was_tried(report));
        }
        for report in reports.into_iter().take(MAX_LISTED) {
            let offer = words::offer(report.offer).to_owned();
            let result = words::finding(report, search, &page.explanation.service);
            table.row(Tone::Plain, [report.eip.name.to_string(), offer, words::usage(report), result]);
        }

        let eips = if search.eips.is_empty() {
            vec![(Tone::Bad, "there is no Eip".to_owned())]
        } else {
            with_rest(table.lines(), search.eips.len())
        };
        let lost = search.lost.as_ref().map(|lost| lost_address(lost, &page.explanation.service));
        screen.section(&words::search(search, page), plain(lost).chain(eips));
    }
}

fn was_tried(report: &EipReport) -> bool {
    matches!(report.finding, EipFinding::Holds(_) | EipFinding::Gives(_) | EipFinding::Refused(_))
}

fn lost_address(lost: &LostAddress, service: &Service) -> String {
    let why = match (&lost.because, lost.held_by.as_slice()) {
        (Some(reason), _) => format!("{}: {}", reason.reason(), reason.message(service)),
        (None, []) => "it is not free".to_owned(),
        (None, holders) => format!("Service {} holds it", words::list(holders)),
    };
    format!("{}, which it held before its status was lost, cannot be assigned again: {why}", lost.address)
}

fn addresses(page: &Page<'_>) -> Vec<String> {
    let verdict = &page.explanation.verdict;
    let is_foreign = verdict.ours.is_err() && !verdict.no_longer_ours;
    if !page.is_decided() || is_foreign {
        let shown = page.explanation.service.ingress.iter().map(|entry| match entry {
            IngressAddress::Ip(address) => format!("{address}, as its status shows"),
            IngressAddress::Foreign(text) => format!("{text}, as its status shows"),
        });
        let shown: Vec<String> = shown.collect();
        return if shown.is_empty() { vec!["none".to_owned()] } else { shown };
    }

    let mut lines: Vec<String> = page.explanation.vips.iter().map(vip).collect();
    lines.extend(verdict.released.iter().map(|release| format!("{} is released", release.address)));
    if lines.is_empty() {
        lines.push("none".to_owned());
    }
    lines
}

fn vip(report: &VipReport) -> String {
    let vip = &report.vip;
    let eip = vip.eip.as_ref().map_or("which is not in any Eip".to_owned(), |eip| format!("from Eip {eip}"));
    let mut text = format!("{}, {eip}, {}", vip.address, if vip.is_new { "not yet assigned" } else { "assigned" });
    if let Some(first) = &vip.shared_with {
        text.push_str(&format!(", shared with Service {first}, which had it first"));
    } else if !report.others.is_empty() {
        text.push_str(&format!(", shared with Service {}", named(report.others.iter())));
    }
    if let Some(conflict) = &report.conflict {
        text.push_str(&format!(", also claimed by another host: {}, detected by node {}", conflict.mac, conflict.node));
    }
    text
}

/// Whether and where the addresses are announced.
fn announced(page: &Page<'_>) -> Vec<(Tone, String)> {
    let Some(Condition { status, reason, message, .. }) = page.condition(ANNOUNCED) else {
        let text = match page.why_not_ours() {
            Some(why) => format!("not by ironlb: {}", words::not_ours(why, page)),
            _ if page.explanation.service.ingress.is_empty() => "no".to_owned(),
            _ => "not by ironlb".to_owned(),
        };
        return vec![(Tone::Plain, text)];
    };
    // The next step has the whole message.
    let text = if message.starts_with(NOT_ANNOUNCED) { "no" } else { message };
    let mut lines = vec![(Tone::good_if(*status == ConditionStatus::True), format!("{text} ({reason})"))];

    // The condition names no nodes for BGP.
    for report in page.explanation.vips.iter().filter(|report| !report.advertising.is_empty()) {
        let nodes = named(report.advertising.iter().map(|(node, _)| node));
        lines.push((Tone::Plain, format!("{} is advertised by {nodes}", report.vip.address)));
    }
    lines
}

/// A line for each group of BgpPeers with the same result.
pub(super) fn by_peers(report: &VipReport, page: &Page<'_>) -> Vec<(Tone, String)> {
    let line = |PeerResult { peers, result, is_missing }: &PeerResult| {
        let tone = if *is_missing { Tone::Bad } else { Tone::Plain };
        (tone, format!("{} to {}: {result}", report.vip.address, named_up_to(MAX_LISTED, peers.iter())))
    };
    report.peers.iter().filter(|_| page.is_decided() && page.knows_speakers()).map(line).collect()
}

/// What decides whether a client reaches a pod.
fn traffic(page: &Page<'_>) -> [String; 4] {
    let service = &page.explanation.service;
    let clients = service.source_ranges.as_ref().map(|ranges| named_up_to(MAX_LISTED, ranges.iter()));
    let ports = service.ports.iter().map(|port| match page.explanation.target_ports.get(port) {
        Some(target) => format!("{port} (targetPort {target})"),
        None => port.to_string(),
    });
    [
        format!("ports: {}", named_up_to(MAX_LISTED, ports)),
        format!("externalTrafficPolicy: {}", words::traffic_policy(service.traffic_policy)),
        format!("loadBalancerSourceRanges: {}", clients.as_deref().unwrap_or("not set, so every client is allowed")),
        format!("endpoints: {}", endpoints(page)),
    ]
}

/// The node that answers for a vip and why it does, the nodes that advertise the vip, with their BgpPeers, and the
/// nodes that do not announce the vip.
pub(super) fn by_nodes(report: &VipReport) -> Vec<String> {
    let vip = report.vip.address;
    // `by_peers` says more, and does not overlook a policy.
    let advertising = if report.peers.is_empty() { &report.advertising[..] } else { &[] };
    let advertising = advertising.iter().map(|(node, peers)| {
        let peers: Vec<&String> = peers.iter().collect();
        let plural = if peers.len() == 1 { "" } else { "s" };
        format!("{vip} announced by node {node}, to BgpPeer{plural} {}", words::list(&peers))
    });
    let taken = report.taken.iter().map(|(node, taken)| {
        let cause = taken.cause.as_ref().map_or_default(|cause| format!(", because {cause}"));
        format!("{vip} announced by node {node} since {}{cause}", api_time(taken.since).0)
    });

    let mut lines = limit_nodes(taken, &format!("{vip} announced by"));
    lines.extend(limit_nodes(advertising, &format!("{vip} announced by")));
    lines.extend(not_announcing_nodes(report));
    lines
}

/// The nodes that do not announce the vip, each with its reason.
fn not_announcing_nodes(report: &VipReport) -> Vec<String> {
    let vip = report.vip.address;
    let lines = words::not_announcing(report)
        .into_iter()
        .map(|(node, reason, why)| format!("{vip} {} by node {node}: {reason}: {why}", negation(report, node)));
    limit_nodes(lines, &format!("{vip} not announced by"))
}

/// Says what the node does not do. With both protocols, it may still announce the vip in the other one.
fn negation(report: &VipReport, node: &NodeName) -> &'static str {
    let answers = report.answering.iter().any(|(one, _)| one == node);
    let advertises = report.advertising.iter().any(|(one, _)| one == node);
    match (answers, advertises) {
        (true, false) => "not advertised",
        (false, true) => "not answered",
        _ => "not announced",
    }
}

/// The preferred owners of a vip. `None` if its Eip prefers no node.
pub(super) fn preference(report: &VipReport) -> Option<String> {
    let groups: Vec<&Vec<NodeName>> = report.preferred.iter().filter(|nodes| !nodes.is_empty()).collect();
    let best = groups.first()?;
    let order: Vec<String> = groups.iter().map(|nodes| words::list(nodes)).collect();

    let mut line = format!("{} prefers {}", report.vip.address, order.join(", then "));
    if report.answering.iter().any(|(owner, _)| !best.contains(owner)) {
        line.push_str("; ironlb rebalance moves it there if such a node is healthy and can serve it");
    }
    Some(line)
}

/// The first of these lines, and how many more nodes there are.
fn limit_nodes(mut lines: impl ExactSizeIterator<Item = String>, begins: &str) -> Vec<String> {
    let mut shown: Vec<String> = lines.by_ref().take(MAX_NODES).collect();
    if lines.len() > 0 {
        shown.push(format!("{begins} {}", counted(lines.len(), "more node")));
    }
    shown
}

pub(super) fn endpoints(page: &Page<'_>) -> String {
    if page.lacks(Part::Endpoints) {
        return "unknown".to_owned();
    }
    let none = Endpoints::default();
    let all = page.explanation.endpoints.as_deref().unwrap_or(&none);
    let (total, ready) = all.count_pods();

    let usable = [IpFamily::V4, IpFamily::V6].into_iter().flat_map(|family| all.usable_nodes(family));
    let mut nodes: Vec<String> = usable.map(ToString::to_string).collect();
    nodes.sort_unstable();
    nodes.dedup();
    let places = if nodes.is_empty() { String::new() } else { format!(", on {}", nodes.join(", ")) };
    format!("{ready} of {total} ready{places}")
}
