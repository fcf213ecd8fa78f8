//! `ironlb status`: whether ironlb works in this cluster, and which Services have no address or no announcement.
//!
//! The states of the Services come from crate `diagnose`, as in `doctor`. The last line has the result of all
//! checks of `doctor`, except the connection test.

pub(crate) mod json;
pub(crate) mod wait;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use ironlb_diagnose::{
    Capacity, Installation, ServiceState, conf_conditions, counted, named, peer_conditions, peer_nodes, project_eips,
    service_states, unheard_by,
};
use ironlb_ipam::Overlay;
use ironlb_model::well_known::condition::{ACCEPTED, ESTABLISHED, READY};
use ironlb_model::{
    BgpConf, BgpPeer, Condition, ConditionStatus, Controller, Eip, InterfaceName, LanReport, Leader, Missing, NodeName,
    Part, PeerNodes, Reason, ServiceId, Severity, Snapshot, SpeakerReport,
};
use serde_json::Value;

use self::wait::wait;
use crate::cluster::{Connection, Running, Unreachable, heading};
use crate::doctor::examine;
use crate::facts::ClusterFacts;
use crate::output::{NOT_KNOWN, Output, Screen, escaped};
use crate::table::{MAX_LISTED, Table, with_rest};
use crate::tone::Tone;

/// With more nodes, one line stands for the healthy ones. Chosen like [`MAX_LISTED`].
const MAX_NODES: usize = 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Wait until the cluster passes the checks of `ironlb doctor`, except for problems that only the owner of a Service
    /// can fix. Exits with a nonzero code if it does not.
    #[arg(long)]
    wait: bool,

    /// How long to wait, such as 90s or 10m. With 0s, the command checks once.
    #[arg(long, default_value = "5m", requires = "wait", value_name = "TIME", value_parser = ironlb_k8s::duration)]
    timeout: Duration,

    /// The output format.
    #[arg(long, short, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let clients = args.connection.clients().await?;
    let read = async || {
        Unreachable::check(&clients, |_| true).await?;
        let facts = ClusterFacts::read_all(&args.connection, &clients).await;
        Unreachable::check_result(&clients, &facts.installation.missing).map(|()| facts)
    };

    if !args.wait {
        let facts = read().await?;
        let findings = examine(&facts);
        let text = || {
            let mut screen = heading(&clients, facts.now).followed_by(screen(&facts, ServiceLists::Shown));
            findings.show_summary(&mut screen);
            screen
        };
        args.output.print(text, || json_page(&facts))?;
        return Ok(ExitCode::SUCCESS);
    }

    let (facts, gate) = match wait(args.timeout, read).await {
        Ok(last) => last,
        Err(unreachable) => {
            eprintln!("ironlb: {}", escaped(&unreachable.to_string()));
            return Ok(NOT_KNOWN.into());
        }
    };
    let text = || heading(&clients, facts.now).followed_by(gate.screen(&facts));
    let json = || {
        let mut page = json_page(&facts);
        page["wait"] = gate.json();
        page
    };
    args.output.print(text, json)?;
    Ok(gate.awaited.exit_code().into())
}

/// Whether the overview lists the Services that lack an address or an announcement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServiceLists {
    Shown,
    Omitted,
}

pub(crate) fn screen(facts: &ClusterFacts, lists: ServiceLists) -> Screen {
    render(&facts.snapshot, &facts.running, facts.installation.leader.as_ref(), &facts.installation.missing, lists)
}

fn json_page(facts: &ClusterFacts) -> Value {
    let Installation { leader, missing, .. } = &facts.installation;
    let mut page = json::render(&facts.snapshot, &facts.running, leader.as_ref(), missing);
    page["doctor"] = examine(facts).json();
    page
}

fn render(
    snapshot: &Snapshot,
    running: &Running,
    leader: Option<&Leader>,
    missing: &[Missing],
    lists: ServiceLists,
) -> Screen {
    let lacks = |part| missing.iter().any(|missing| missing.part == part);
    let mut screen = Screen::default();
    screen.section("Controller", describe_controller(snapshot, running, leader, missing));
    screen.section("Other load balancers", other_load_balancers(snapshot));
    if !lacks(Part::Speakers) {
        screen.section("Speakers", describe_speakers(snapshot, !lacks(Part::Nodes)));
    }
    // OpenELB has the sessions and announces the addresses, which ironlb's reports do not show.
    let is_active = snapshot.openelb.is_empty();
    if is_active && !lacks(Part::Speakers) && !lacks(Part::Nodes) {
        screen.section("BGP", describe_bgp(snapshot));
    }
    if !lacks(Part::Eips) {
        screen.section("Eips", describe_eips(snapshot, missing));
    }
    if is_active && !lacks(Part::Services) {
        show_services(&mut screen, snapshot, missing, lists);
    }
    screen.section("Left out", missing.iter().map(|missing| (Tone::Warning, missing.to_string())));
    screen
}

type Lines = Vec<(Tone, String)>;

fn describe_controller(snapshot: &Snapshot, running: &Running, leader: Option<&Leader>, missing: &[Missing]) -> Lines {
    let Some(controller) = &running.controller else {
        return match running.missing {
            Some(_) => vec![(Tone::Warning, "not known".to_owned())],
            None => vec![(Tone::Bad, "none: there is no Deployment ironlb-controller".to_owned())],
        };
    };

    let (tone, leads) = match leader {
        Some(leader) => {
            (Tone::good_if(!leader.is_expired() && controller.ready >= controller.wanted), describe_leader(leader))
        }
        None if missing.iter().any(|missing| missing.part == Part::Leader) => {
            (Tone::Warning, "the leader is unknown".to_owned())
        }
        None => (Tone::Bad, "there is no leader, so no addresses are allocated".to_owned()),
    };

    let Controller { deployment, ready, wanted, .. } = controller;
    let mut lines = vec![(tone, format!("Deployment {deployment}: {ready} of {wanted} replicas ready; {leads}"))];
    if !snapshot.openelb.is_empty() {
        lines.push((
            Tone::Warning,
            format!("it makes no changes while OpenELB is still installed: {}", snapshot.openelb.join(", ")),
        ));
    }
    lines
}

fn other_load_balancers(snapshot: &Snapshot) -> Lines {
    let mut lines = Vec::new();
    if !snapshot.late_openelb.is_empty() {
        lines.push((Tone::Bad, ironlb_ipam::openelb_after_take_over(&snapshot.late_openelb)));
    }

    for other in &snapshot.other_load_balancers {
        if other.serves_classless {
            let warning =
                format!("{other} serves Services without a class, so ironlb allocates no new addresses to them");
            lines.push((Tone::Warning, warning));
            lines.push((Tone::Plain, format!("  Fix: {}", other.product.fix(snapshot.settings.first_class()))));
        } else {
            lines.push((Tone::Plain, format!("{other} serves only the Services that explicitly select it")));
        }
    }
    lines
}

/// The leader by its Lease. The leader may have stopped since, so the text shows the age of the Lease.
fn describe_leader(leader: &Leader) -> String {
    let holder = &leader.holder;
    let Some(renewed_ago) = leader.renewed_ago else { return format!("{holder} is the leader") };

    let ago = renewed_ago.as_secs();
    let lasts = leader.lasts.as_secs();
    if leader.is_expired() {
        format!(
            "there is no leader, so no addresses are allocated: {holder} last renewed its Lease {ago} s ago \
             (lease duration: {lasts} s)"
        )
    } else {
        format!("{holder} is the leader, and renewed its Lease {ago} s ago")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodeState {
    Ready,
    NotReady,
    /// The Speaker exists, but its Node does not.
    Gone,
    /// The Nodes could not be read.
    Unknown,
}

impl NodeState {
    /// The JSON output has these texts too, so they must not change.
    fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::NotReady => "not ready",
            Self::Gone => "gone",
            Self::Unknown => "not known",
        }
    }
}

/// Each node, and each speaker whose node is gone: its name, the state of the node, and the speaker's report.
fn by_node(
    snapshot: &Snapshot,
    knows_nodes: bool,
) -> impl Iterator<Item = (&NodeName, NodeState, Option<&SpeakerReport>)> {
    let mut names: Vec<_> = snapshot.nodes.keys().chain(snapshot.speakers.keys()).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(move |name| {
        let node = match snapshot.nodes.get(name) {
            Some(node) if node.ready => NodeState::Ready,
            Some(_) => NodeState::NotReady,
            None if knows_nodes => NodeState::Gone,
            None => NodeState::Unknown,
        };
        (name, node, snapshot.speakers.get(name).map(AsRef::as_ref))
    })
}

fn speaker_state(report: Option<&SpeakerReport>) -> &'static str {
    match report {
        Some(report) if report.ready => "ready",
        Some(_) => "not ready",
        None => "never reported",
    }
}

fn describe_speakers(snapshot: &Snapshot, knows_nodes: bool) -> Lines {
    if snapshot.nodes.is_empty() && snapshot.speakers.is_empty() {
        return vec![(Tone::Warning, "none".to_owned())];
    }

    let mut table =
        Table::new(&["NODE", "STATUS", "SPEAKER", "LAN MEMBERS", "LAYER 2 ADDRESSES", "BGP ADDRESSES", "CONFLICTS"]);
    // In a large cluster, only the speakers with a problem get a row of their own.
    let is_large = by_node(snapshot, knows_nodes).count() > MAX_NODES;
    let mut healthy: Vec<&SpeakerReport> = Vec::new();
    let mut without_speaker = 0;
    for (name, node, report) in by_node(snapshot, knows_nodes) {
        let unheard = report.and_then(|report| describe_unheard(snapshot, report));
        let is_healthy = node == NodeState::Ready
            && unheard.is_none()
            && report.is_some_and(|report| report.ready && report.conflicts.is_empty());
        match report {
            Some(report) if is_large && is_healthy && hears_most(report) => healthy.push(report),
            // A large cluster may run speakers only on its edge nodes.
            None if is_large => without_speaker += 1,
            _ => table.row(if is_healthy { Tone::Plain } else { Tone::Warning }, node_row(name, node, report, unheard)),
        }
    }

    if !healthy.is_empty() {
        table.row(Tone::Plain, summary_row(&healthy));
    }
    let mut lines = table.lines();
    if without_speaker > 0 {
        lines.push((Tone::Warning, format!("nodes whose speaker has never reported: {without_speaker}")));
    }
    lines
}

/// The state of a ready speaker that most other nodes of its LANs do not hear.
fn describe_unheard(snapshot: &Snapshot, report: &SpeakerReport) -> Option<String> {
    Some(format!("ready, but not heard by {}", counted(unheard_by(snapshot, report)?, "node")))
}

fn node_row(name: &NodeName, state: NodeState, report: Option<&SpeakerReport>, unheard: Option<String>) -> [String; 7] {
    let [members, answers, advertises, conflicts] = match report {
        Some(report) if report.ready => [
            report.lans.iter().map(lan_members).collect::<Vec<_>>().join(", "),
            report.owned_count.to_string(),
            report.bgp.advertised_count.to_string(),
            report.conflicts.len().to_string(),
        ],
        _ => Default::default(),
    };
    [
        name.to_string(),
        state.as_str().to_owned(),
        unheard.unwrap_or_else(|| speaker_state(report).to_owned()),
        members,
        answers,
        advertises,
        conflicts,
    ]
}

/// True unless the fault is probably at this node. All nodes miss a dead one until its report expires.
fn hears_most(report: &SpeakerReport) -> bool {
    report.lans.values().all(|lan| lan.missing_count == 0 || lan.missing_count < lan.heard_count)
}

fn summary_row(healthy: &[&SpeakerReport]) -> [String; 7] {
    let missing: BTreeSet<&NodeName> =
        healthy.iter().flat_map(|report| report.lans.values()).flat_map(|lan| &lan.missing).collect();
    let owned = healthy.iter().map(|report| report.owned_count).fold(0, u64::saturating_add);
    let advertised = healthy.iter().map(|report| report.bgp.advertised_count);
    let fewest = advertised.clone().min().unwrap_or(0);
    let most = advertised.max().unwrap_or(0);
    [
        format!("{} healthy", healthy.len()),
        "ready".to_owned(),
        "ready".to_owned(),
        if missing.is_empty() { String::new() } else { format!("not {}", named(missing.iter())) },
        format!("{owned} in total"),
        if fewest == most { format!("{most} each") } else { format!("{fewest} to {most} each") },
        "0".to_owned(),
    ]
}

fn lan_members((interface, lan): (&InterfaceName, &LanReport)) -> String {
    let heard = format!("{}/{} on {interface}", lan.heard_count, lan.heard_count.saturating_add(lan.missing_count));
    if lan.missing.is_empty() { heard } else { format!("{heard} (not {})", named(lan.missing.iter())) }
}

/// The first of these conditions that is not true.
fn first_unmet(conditions: Vec<Condition>, kinds: &[&str]) -> Option<Condition> {
    conditions.into_iter().find(|one| kinds.contains(&one.kind.as_str()) && one.status != ConditionStatus::True)
}

fn peer_problem(snapshot: &Snapshot, peer: &BgpPeer) -> Option<Condition> {
    let conditions = peer_conditions(snapshot, peer);
    let password = conditions.iter().find(|one| one.kind == Reason::PasswordSecretUnusable).cloned();
    first_unmet(conditions, &[READY, ESTABLISHED]).or(password)
}

fn conf_problem(snapshot: &Snapshot, conf: &BgpConf) -> Option<Condition> {
    first_unmet(conf_conditions(snapshot, conf), &[READY])
}

/// Each BgpConf that is not ready, and a row for each BgpPeer. Empty without BGP.
fn describe_bgp(snapshot: &Snapshot) -> Lines {
    let mut lines = Lines::new();
    for conf in snapshot.bgp_confs.values() {
        if let Some(Condition { reason, message, .. }) = conf_problem(snapshot, conf) {
            lines.push((Tone::Bad, format!("BgpConf {} is not ready ({reason}): {message}", conf.name)));
        }
    }
    if snapshot.bgp_peers.is_empty() {
        return lines;
    }

    let mut table = Table::new(&["BGPPEER", "NEIGHBOR", "ESTABLISHED", "PROBLEM"]);
    for peer in snapshot.bgp_peers.values() {
        let PeerNodes { count, established, .. } = peer_nodes(snapshot, peer);
        let (tone, problem) = match peer_problem(snapshot, peer) {
            _ if peer.peering.as_ref().is_some_and(|one| one.admin_down) => {
                (Tone::Warning, Reason::BgpPeerDisabled.to_string())
            }
            Some(problem) => (Tone::Bad, problem.reason.to_string()),
            None => (Tone::Plain, String::new()),
        };
        let neighbor = peer.peering.as_ref().map_or_default(|peering| peering.neighbor.to_string());
        table.row(tone, [peer.name.clone(), neighbor, format!("{established}/{count}"), problem]);
    }
    lines.extend(table.lines());
    lines
}

/// Each Eip with the usage of each IP family. That is empty if the Services could not be read.
fn eip_usage<'a>(snapshot: &'a Snapshot, missing: &[Missing]) -> Vec<(&'a Eip, Vec<Capacity>)> {
    if missing.iter().any(|missing| missing.part == Part::Services) {
        return snapshot.eips.values().map(|eip| (eip.as_ref(), Vec::new())).collect();
    }
    project_eips(snapshot, &Overlay::default()).into_iter().map(|one| (one.eip.as_ref(), one.capacities)).collect()
}

fn describe_eips(snapshot: &Snapshot, missing: &[Missing]) -> Lines {
    if snapshot.eips.is_empty() {
        return vec![(Tone::Warning, "none".to_owned())];
    }

    let mut all = eip_usage(snapshot, missing);
    if all.len() > MAX_LISTED {
        // Those with a problem come first, and then those with the most addresses in use.
        all.sort_by_cached_key(|(eip, _)| (summarize_conditions(eip).0 == Tone::Plain, Reverse(eip.status.usage)));
    }
    let mut table = Table::new(&["EIP", "PROTOCOL", "IN USE", "CONDITIONS"]);
    for (eip, families) in all.iter().take(MAX_LISTED) {
        let (tone, conditions) = summarize_conditions(eip);
        table.row(tone, [eip.name.to_string(), eip.protocols(), describe_usage(eip, families), conditions]);
    }
    with_rest(table.lines(), all.len())
}

fn describe_usage(eip: &Eip, families: &[Capacity]) -> String {
    if families.is_empty() {
        return format!("{}/{}", eip.status.usage, eip.status.pool_size);
    }
    families.iter().map(|one| format!("{}/{} {}", one.used, one.size, one.family)).collect::<Vec<_>>().join(", ")
}

fn summarize_conditions(eip: &Eip) -> (Tone, String) {
    if eip.status.conditions.is_empty() {
        return (Tone::Warning, "no status from the controller yet".to_owned());
    }

    let unusual = eip.status.conditions.iter().filter(|condition| needs_attention(condition));
    let texts: Vec<String> =
        unusual.map(|condition| format!("{}={}", condition.kind, condition.status.as_str())).collect();
    if texts.is_empty() { (Tone::Plain, READY.to_owned()) } else { (Tone::Warning, texts.join(", ")) }
}

fn needs_attention(condition: &Condition) -> bool {
    match condition.kind.as_str() {
        // An Eip that is not accepted is not Ready either.
        ACCEPTED => false,
        READY => condition.status != ConditionStatus::True,
        // Each other type is the name of a problem.
        _ => condition.status == ConditionStatus::True,
    }
}

/// A Service without address or announcement, and the condition that says why.
type Lacking = (ServiceId, Condition);

/// The Services that ironlb serves.
#[derive(Debug, Default)]
struct Served {
    all: usize,
    without_address: Vec<Lacking>,
    not_announced: Vec<Lacking>,
    hidden: usize,
}

impl Served {
    fn of(snapshot: &Snapshot, missing: &[Missing]) -> Self {
        let mut served = Self::default();
        for ServiceState { service, assigned, announced, .. } in service_states(snapshot, missing) {
            served.all += 1;
            if assigned.status != ConditionStatus::True {
                served.without_address.push((service.id.clone(), assigned));
            } else if announced.as_ref().is_some_and(|announced| announced.reason == Reason::AddressHidden) {
                served.hidden += 1;
            } else if let Some(announced) = announced
                && Reason::named(&announced.reason).severity() == Severity::Error
            {
                served.not_announced.push((service.id.clone(), announced));
            }
        }
        served
    }
}

fn show_services(screen: &mut Screen, snapshot: &Snapshot, missing: &[Missing], lists: ServiceLists) {
    let Served { all, without_address, not_announced, hidden } = Served::of(snapshot, missing);
    let with_address = all - without_address.len();
    let mut summary = format!("{with_address} of {all} have all their addresses; ");
    if hidden > 0 {
        summary.push_str(&format!("announcedServiceSelectors hides {hidden} of those, and "));
    }
    let rest = if hidden > 0 { "the others" } else { "those" };
    summary.push_str(&format!("{} of {rest} are not announced", not_announced.len()));
    let tone = Tone::good_if(without_address.is_empty() && not_announced.is_empty());
    screen.section("Services that ironlb serves", [(tone, summary)]);
    if lists == ServiceLists::Shown {
        screen.section("Services waiting for an address", service_table(&without_address));
        screen.section("Services with an address that is not announced", service_table(&not_announced));
    }
}

fn service_table(services: &[Lacking]) -> Lines {
    if services.is_empty() {
        return Vec::new();
    }

    let mut table = Table::new(&["SERVICE", "REASON", "WHAT TO DO"]);
    for (id, condition) in services.iter().take(MAX_LISTED) {
        table.row(Tone::Bad, [id.to_string(), condition.reason.to_string(), condition.message.clone()]);
    }

    with_rest(table.lines(), services.len())
}

#[cfg(test)]
mod tests;
