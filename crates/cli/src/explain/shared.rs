//! The text for an address with several Services. It says once what they all have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_diagnose::{VipReport, counted, named};
use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ANNOUNCED};
use ironlb_model::{Condition, ConditionStatus, ServiceId};

use super::text::{by_nodes, by_peers, endpoints, left_out, plain, preference, problems};
use super::{Page, next};
use crate::output::Screen;
use crate::table::{MAX_LISTED, Table, with_rest};
use crate::tone::Tone;

pub(super) fn render(address: IpAddr, pages: &[Page<'_>]) -> Screen {
    let mut screen = Screen::default();
    let Some(first) = pages.first() else { return screen };
    let mut vips = pages.iter().flat_map(|page| &page.explanation.vips);
    let report = vips.find(|report| report.vip.address == address).filter(|_| first.is_decided());
    let eip = report.and_then(|report| report.vip.eip.as_ref()).map(|eip| format!(" from Eip {eip}"));
    screen.line(
        Tone::Heading,
        &format!("Address {address}{}, with {}", eip.unwrap_or_default(), counted(pages.len(), "Service")),
    );

    let nodes = report.filter(|_| first.knows_speakers()).map(announced);
    let shown = || first.condition(ANNOUNCED).map(|condition| condition.message.clone()).into_iter().collect();
    screen.section("Announced", plain(nodes.unwrap_or_else(shown)));
    screen.section("BGP peers", report.map_or_default(|report| by_peers(report, first)));
    screen.section("Next", steps(pages));
    screen.section("Services", services(pages));
    let problems: BTreeSet<String> = pages.iter().flat_map(problems).collect();
    let listed = problems.iter().take(MAX_LISTED).map(|problem| (Tone::Bad, problem.clone()));
    screen.section("Problems in objects", with_rest(listed.collect(), problems.len()));
    screen.section("Left out", left_out(first));
    screen
}

fn announced(report: &VipReport) -> Vec<String> {
    // `by_nodes` names only the owners that report since when they have the address.
    let owners = report.answering.iter().filter(|(node, _)| report.taken.iter().all(|(timed, _)| timed != node));
    let owners = owners.map(|(node, _)| format!("{} announced by node {node}", report.vip.address));
    owners.chain(by_nodes(report)).chain(preference(report)).collect()
}

/// The condition that says most about the Service: a missing address, or else its announcement.
fn state<'p>(page: &'p Page<'_>) -> Option<&'p Condition> {
    let unassigned = page.condition(ADDRESS_ASSIGNED).filter(|condition| condition.status != ConditionStatus::True);
    unassigned.or(page.condition(ANNOUNCED))
}

fn services(pages: &[Page<'_>]) -> Vec<(Tone, String)> {
    let mut pages: Vec<&Page<'_>> = pages.iter().collect();
    pages.sort_by_cached_key(|page| next::steps(page) == [next::NOTHING]);

    let mut table = Table::new(&["SERVICE", "PORTS", "STATE", "ENDPOINTS"]);
    for page in pages.iter().take(MAX_LISTED) {
        let service = &page.explanation.service;
        let (tone, state) = match state(page) {
            Some(state) if state.status == ConditionStatus::True => (Tone::Plain, state.reason.to_string()),
            Some(state) => (Tone::Bad, state.reason.to_string()),
            None => (Tone::Plain, "not served by ironlb".to_owned()),
        };
        table.row(tone, [service.id.to_string(), named(service.ports.iter()), state, endpoints(page)]);
    }
    with_rest(table.lines(), pages.len())
}

/// Each step once, with its Services unless all have it. The most urgent steps come first.
fn steps(pages: &[Page<'_>]) -> Vec<(Tone, String)> {
    let mut by_step: BTreeMap<String, (usize, Vec<&ServiceId>)> = BTreeMap::new();
    for page in pages {
        for (rank, step) in next::steps(page).into_iter().filter(|step| step != next::NOTHING).enumerate() {
            by_step.entry(step).or_insert((rank, Vec::new())).1.push(&page.explanation.service.id);
        }
    }
    let mut steps = Vec::from_iter(by_step);
    steps.sort_by_key(|(_, (rank, _))| *rank);

    let total = steps.len();
    let lines = steps.into_iter().take(MAX_LISTED).map(|(step, (_, services))| {
        if services.len() == pages.len() { step } else { format!("{}: {step}", named(services.iter())) }
    });
    let mut lines = with_rest(plain(lines).collect(), total);
    lines.push((Tone::Plain, "for all details of one Service, run: ironlb explain NAMESPACE/NAME".to_owned()));
    lines
}
