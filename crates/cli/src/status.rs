//! `ironlb status`: whether ironlb works in this cluster, and which Services have no address or no announcement.
//!
//! This command decides nothing. It prints what the objects contain: the Deployment and Lease of the controller, the reports of the
//! speakers, and the conditions of Eips and Services.

mod json;

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::time::Duration;

use ironlb_k8s::once::{EndpointsOf, Leader, Missing, Part, leader, read_cluster};
use ironlb_model::{
    Condition, ConditionStatus, Eip, InterfaceName, NodeName, Prefix, Service, Snapshot, SpeakerReport, is_subnet,
};
use ironlb_publish::{ADDRESS_ASSIGNED, ANNOUNCED, READY};

use crate::cluster::{Connection, Running};
use crate::explain::Output;
use crate::table::Table;

/// How many Services each list has. Chosen, because a screen has some forty lines, and most Services have the same reason.
const MAX_LISTED: usize = 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The output format.
    #[arg(long, short, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let clients = args.connection.connect().await?;
    let client = &clients.ordinary;
    let running = args.connection.settings(client).await;
    let namespace = running.controller.as_ref().and_then(|controller| controller.deployment.split_once('/'));
    let (leads, unknown) = match namespace {
        Some((namespace, _)) => {
            leader(client, namespace).await.map_or_else(|error| (None, Some(error)), |found| (found, None))
        }
        None => (None, None),
    };
    let view = read_cluster(client, &running.settings, &running.trusted(), EndpointsOf::None).await;
    let missing: Vec<Missing> = view.missing.into_iter().chain(running.missing.clone()).chain(unknown).collect();
    let leads = leads.as_ref();
    match args.output {
        Output::Text => print!("{}", render(&view.snapshot, &running, leads, &missing)),
        Output::Json => {
            let page = json::render(&view.snapshot, &running, leads, &missing);
            println!("{}", serde_json::to_string_pretty(&page)?);
        }
    }
    Ok(())
}

fn render(snapshot: &Snapshot, running: &Running, leader: Option<&Leader>, missing: &[Missing]) -> String {
    let lacks = |part| missing.iter().any(|missing| missing.part == part);
    let mut text = String::new();
    section(&mut text, "Controller", &controller(snapshot, running, leader, missing));
    section(&mut text, "Other load balancers", &others(snapshot));
    if !lacks(Part::Speakers) {
        section(&mut text, "Speakers", &speakers(snapshot, !lacks(Part::Nodes)));
    }
    if !lacks(Part::Eips) {
        section(&mut text, "Eips", &eips(snapshot));
    }
    if !lacks(Part::Services) {
        services(&mut text, snapshot);
    }
    let left_out = missing.iter().map(|missing| match missing.is_forbidden {
        true => format!("  you lack the right to {} ({})\n", missing.part.right(), missing.error),
        false => format!("  cannot {} ({})\n", missing.part.right(), missing.error),
    });
    section(&mut text, "Left out", &left_out.collect::<String>());
    text
}

fn section(text: &mut String, heading: &str, content: &str) {
    if !content.is_empty() {
        let gap = if text.is_empty() { "" } else { "\n" };
        // Writing to a string cannot fail.
        let _ = write!(text, "{gap}{heading}\n{content}");
    }
}

fn controller(snapshot: &Snapshot, running: &Running, leader: Option<&Leader>, missing: &[Missing]) -> String {
    let Some(controller) = &running.controller else {
        return match running.missing {
            Some(_) => "  not known\n".to_owned(),
            None => "  none: there is no Deployment ironlb-controller\n".to_owned(),
        };
    };
    let leads = match leader {
        Some(leader) => leads(leader),
        None if missing.iter().any(|missing| missing.part == Part::Leader) => "the leader is not known".to_owned(),
        None => "no controller leads, so nothing is decided".to_owned(),
    };
    let mut text = format!(
        "  Deployment {}: {} of {} replicas ready; {leads}\n",
        controller.deployment, controller.ready, controller.wanted
    );
    if !snapshot.openelb.is_empty() {
        text.push_str(&format!("  it only observes, because OpenELB is still here: {}\n", snapshot.openelb.join(", ")));
    }
    text
}

fn others(snapshot: &Snapshot) -> String {
    let class = &snapshot.settings.load_balancer_class;
    let lines = snapshot.other_load_balancers.iter().map(|other| {
        if !other.serves_classless {
            return format!("  {other} serves only the Services that are meant for it\n");
        }
        format!(
            "  {other} serves Services without a class, so ironlb gives these no new address\n    Remove it, or limit it: {}\n    Or \
             create ironlb's Services with spec.loadBalancerClass: {class}\n",
            other.product.limit()
        )
    });
    let what = snapshot.late_openelb.clone();
    let openelb = (!what.is_empty()).then(|| format!("  {}\n", ironlb_ipam::Reason::OpenElbAfterTakeOver { what }));
    openelb.into_iter().chain(lines).collect()
}

/// The leader by its Lease. The leader may have stopped since, so the text shows the age of the Lease.
fn leads(leader: &Leader) -> String {
    let Leader { holder, lasts, renewed_ago } = leader;
    let seconds = |time: &Duration| time.as_secs();
    match renewed_ago {
        Some(ago) if leader.is_expired() => format!(
            "no controller leads, so nothing is decided: {holder} renewed its Lease {} s ago, and it lasts {} s",
            seconds(ago),
            seconds(lasts)
        ),
        Some(ago) if ago > lasts => format!(
            "{holder} leads if clocks differ: it renewed its Lease {} s ago, and it lasts {} s",
            seconds(ago),
            seconds(lasts)
        ),
        Some(ago) => format!("{holder} leads, as its Lease says, which it renewed {} s ago", seconds(ago)),
        None => format!("{holder} leads, as its Lease says"),
    }
}

/// Each node, and each speaker whose node is gone: its name, the state of the node, and the speaker's report.
fn by_node(
    snapshot: &Snapshot,
    knows_nodes: bool,
) -> impl Iterator<Item = (&NodeName, &'static str, Option<&SpeakerReport>)> {
    let mut names: Vec<_> = snapshot.nodes.keys().chain(snapshot.speakers.keys()).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(move |name| {
        let node = match snapshot.nodes.get(name) {
            Some(node) if node.ready => "ready",
            Some(_) => "not ready",
            None if knows_nodes => "gone",
            None => "not known",
        };
        (name, node, snapshot.speakers.get(name).map(AsRef::as_ref))
    })
}

fn speaker_is(report: Option<&SpeakerReport>) -> &'static str {
    match report {
        Some(report) if report.ready => "ready",
        Some(_) => "not ready",
        None => "never reported",
    }
}

fn speakers(snapshot: &Snapshot, knows_nodes: bool) -> String {
    if snapshot.nodes.is_empty() && snapshot.speakers.is_empty() {
        return "  none\n".to_owned();
    }
    let mut table = Table::new(&["NODE", "NODE IS", "SPEAKER", "HEARS", "ANSWERS FOR", "ADVERTISES", "CONFLICTS"]);
    for (name, node, report) in by_node(snapshot, knows_nodes) {
        let cells = match report.filter(|report| report.ready) {
            Some(report) => [
                lans(snapshot, report).iter().map(Lan::to_string).collect::<Vec<_>>().join(", "),
                report.owned_count.to_string(),
                report.bgp.advertised_count.to_string(),
                report.conflicts.len().to_string(),
            ],
            None => Default::default(),
        };
        let [hears, answers, advertises, conflicts] = cells;
        let speaker = speaker_is(report).to_owned();
        table.row([name.to_string(), node.to_owned(), speaker, hears, answers, advertises, conflicts]);
    }
    table.text("  ")
}

/// The other speakers on the LAN of an interface.
#[derive(Debug, PartialEq, Eq)]
struct Lan<'a> {
    interface: &'a InterfaceName,
    heard: usize,
    /// The nodes with a ready speaker and an interface on the same subnet that are not heard.
    missing: Vec<&'a NodeName>,
}

impl fmt::Display for Lan<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { interface, heard, missing } = self;
        write!(f, "{heard}/{} on {interface}", heard + missing.len())?;
        match missing.as_slice() {
            [] => Ok(()),
            [one] => write!(f, " (not {one})"),
            [first, ..] => write!(f, " (not {first}, ...)"),
        }
    }
}

fn lans<'a>(snapshot: &'a Snapshot, report: &'a SpeakerReport) -> Vec<Lan<'a>> {
    let subnets = |report: &SpeakerReport, name: &InterfaceName| -> Vec<Prefix> {
        let interface = report.interfaces.iter().filter(|interface| interface.name == *name);
        interface.flat_map(|interface| &interface.prefixes).filter(|p| is_subnet(p)).map(Prefix::trunc).collect()
    };
    let lan = |(interface, heard): (&'a InterfaceName, &BTreeSet<NodeName>)| {
        let own = subnets(report, interface);
        let is_here = |other: &&SpeakerReport| {
            other.hears.keys().any(|name| subnets(other, name).iter().any(|subnet| own.contains(subnet)))
        };
        let others =
            snapshot.speakers.values().map(AsRef::as_ref).filter(|other| other.ready && other.node != report.node);
        let missing = others.filter(is_here).map(|other| &other.node).filter(|node| !heard.contains(*node)).collect();
        Lan { interface, heard: heard.len(), missing }
    };
    report.hears.iter().map(lan).collect()
}

fn eips(snapshot: &Snapshot) -> String {
    if snapshot.eips.is_empty() {
        return "  none\n".to_owned();
    }
    let mut table = Table::new(&["EIP", "PROTOCOL", "IN USE", "CONDITIONS"]);
    for eip in snapshot.eips.values() {
        let in_use = format!("{}/{}", eip.status.usage, eip.status.pool_size);
        table.row([eip.name.to_string(), eip.announcement.to_string(), in_use, conditions(eip)]);
    }
    table.text("  ")
}

/// The conditions that need attention: `Ready` if it is not true, and others that are true.
fn conditions(eip: &Eip) -> String {
    let shown = &eip.status.conditions;
    if shown.is_empty() {
        return "the controller has not written it yet".to_owned();
    }
    let needs_attention = |c: &&Condition| (c.kind == READY) == (c.status != ConditionStatus::True);
    let unusual: Vec<String> =
        shown.iter().filter(needs_attention).map(|c| format!("{}={}", c.kind, c.status.as_str())).collect();
    if unusual.is_empty() { "Ready".to_owned() } else { unusual.join(", ") }
}

/// A Service without address or announcement: its name, and the reason and message of its condition.
type Lacking = (String, String, String);

/// The Services that ironlb serves.
#[derive(Debug, Default)]
struct Served {
    all: usize,
    without_address: Vec<Lacking>,
    not_announced: Vec<Lacking>,
}

impl Served {
    fn of(snapshot: &Snapshot) -> Self {
        let mut served = Self::default();
        let services = snapshot.services.values().map(AsRef::as_ref);
        for service in services.filter(|s| snapshot.settings.selects(s) && !s.deleting) {
            served.all += 1;
            let lacking = |c: &Condition| (service.id.to_string(), c.reason.to_string(), c.message.clone());
            match service.condition(ADDRESS_ASSIGNED) {
                Some(assigned) if assigned.status == ConditionStatus::True => {
                    let announced = service.condition(ANNOUNCED).filter(|c| c.status == ConditionStatus::False);
                    served.not_announced.extend(announced.map(lacking));
                }
                Some(assigned) => served.without_address.push(lacking(assigned)),
                None => served.without_address.push(not_written(service)),
            }
        }
        served
    }
}

fn not_written(service: &Service) -> Lacking {
    (service.id.to_string(), String::new(), "the controller has not written it yet".to_owned())
}

fn services(text: &mut String, snapshot: &Snapshot) {
    let Served { all, without_address, not_announced } = Served::of(snapshot);
    let with_address = all - without_address.len();
    let summary =
        format!("  {with_address} of {all} have their address; {} of those are not announced\n", not_announced.len());
    section(text, "Services that ironlb serves", &summary);
    section(text, "Services without their address", &listed(&without_address));
    section(text, "Services with an address that is not announced", &listed(&not_announced));
}

fn listed(services: &[Lacking]) -> String {
    if services.is_empty() {
        return String::new();
    }
    let mut table = Table::new(&["SERVICE", "REASON", "WHAT TO DO"]);
    for (name, reason, message) in services.iter().take(MAX_LISTED) {
        table.row([name.clone(), reason.clone(), message.clone()]);
    }
    let mut text = table.text("  ");
    if services.len() > MAX_LISTED {
        let _ = writeln!(text, "  and {} more", services.len() - MAX_LISTED);
    }
    text
}

#[cfg(test)]
mod tests;
