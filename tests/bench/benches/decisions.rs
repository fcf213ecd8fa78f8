//! The work of one decision for 10,000 Services: the controller's plan, and the speaker's election and rules.
//!
//! The limits are numbers of instructions, because those do not depend on the speed of the machine. The program counts
//! them by running itself in valgrind's callgrind.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_announce::{LocalView, Objects, WithholdCause};
use ironlb_bench::{Cluster, median_time, newcomer, row};
use ironlb_controller_core::Limits;
use ironlb_ipam::Overlay;
use ironlb_model::{IpFamily, Reducer, RoutingNumbers, Snapshot, Timestamp, TrafficPolicy};
use ironlb_nftables::Feature;
use ironlb_nftables_rules::{
    ConnectionDraining, Facts, Input, Output, ProxyMode, ProxySettings, RuleDecision, RuleSettings, RulesMachine,
};
use ironlb_testkit::site;

const SERVICES: u32 = 10_000;
const NODES: u32 = 100;

/// The argument of the process in callgrind.
const COUNT: &str = "--count";

struct Case {
    what: String,
    /// Millions of instructions. Each limit is up to a quarter above the count with Rust 1.100 on amd64, because
    /// another compiler or C library changes the count a little.
    limit: u64,
    decide: Box<dyn FnMut() -> usize>,
}

fn main() -> Result<ExitCode> {
    let mut cases = controller_cases()?;
    cases.extend(speaker_cases());
    cases.push(rules_case());
    cases.push(new_service_case());
    if std::env::args().any(|argument| argument == COUNT) {
        cases.iter_mut().for_each(counted_decision);
        return Ok(ExitCode::SUCCESS);
    }

    println!(
        "one decision for 10,000 Services and 100 nodes, in millions of instructions; counting takes some minutes"
    );
    let counts = count_instructions(cases.len())?;
    let mut passed = true;
    for (Case { what, limit, decide }, instructions) in cases.into_iter().zip(counts) {
        let millions = instructions.div_ceil(1_000_000);
        let measured = format!("{millions} M ({:.1?})", median_time(decide));
        passed &= row(&what, &measured, &format!("{limit} M"), millions <= limit);
    }
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn controller_cases() -> Result<Vec<Case>> {
    let base = Cluster { services: SERVICES, nodes: NODES, eips: 1, prefix_length: 16 };
    let mut cases = Vec::new();
    let many_eips = Cluster { eips: 1000, prefix_length: 24, ..base };
    for (what, cluster, [first_plan, later_plan, step]) in
        [("one Eip", base, [95, 37, 165]), ("1,000 Eips", many_eips, [114, 58, 238])]
    {
        let settled = cluster.settled();
        cases.push(plan(&format!("{what}, no addresses yet"), first_plan, cluster.fresh()));
        cases.push(plan(&format!("{what}, no change"), later_plan, settled.clone()));
        cases.push(whole_step(what, step, settled));
    }
    cases.push(plan("only 4,096 addresses", 74, Cluster { prefix_length: 20, ..base }.fresh()));

    // A search through the addresses of such an Eip would take far more.
    for (room, limit) in [("10.0.0.0/8", 41), ("fd00::/64", 42)] {
        let snapshot = newcomer(room.parse()?);
        let given = ironlb_ipam::plan(&snapshot, &Overlay::default());
        ensure!(given.services.iter().all(|entry| entry.verdict.addresses().count() == 1), "{room} is too small");
        cases.push(plan(&format!("the last free address of {room}"), limit, snapshot));
    }
    Ok(cases)
}

fn plan(what: &str, limit: u64, snapshot: Snapshot) -> Case {
    let decide = move || ironlb_ipam::plan(&snapshot, &Overlay::default()).services.len();
    Case { what: format!("controller's plan: {what}"), limit, decide: Box::new(decide) }
}

/// The plan, and the texts of all conditions.
fn whole_step(what: &str, limit: u64, snapshot: Snapshot) -> Case {
    let decide = move || {
        let limits = Limits { request_timeout: Duration::from_secs(4), conflict_counts: Duration::from_mins(5) };
        let mut memory = ironlb_controller_core::Memory::new(limits);
        ironlb_controller_core::step(&snapshot, &mut memory, Timestamp::from_millis(1_000_000)).actions.len()
    };
    Case { what: format!("controller's whole step: {what}, no change"), limit, decide: Box::new(decide) }
}

fn speaker_cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (policy, [without_owners, with_owners]) in
        [(TrafficPolicy::Cluster, [211, 137]), (TrafficPolicy::Local, [137, 152])]
    {
        let mut snapshot = site::site(NODES, SERVICES).unreduced();
        for n in 0..SERVICES {
            site::edit_service(&mut snapshot, &format!("s{n}"), |service| service.traffic_policy = policy);
        }
        let mut view = view_of_first_node();
        cases.push(election(&format!("{policy:?}, no owners yet"), without_owners, snapshot.clone(), view.clone()));

        accept_winners(&snapshot, &mut view);
        cases.push(election(&format!("{policy:?}, no change"), with_owners, snapshot, view));
    }
    cases
}

/// The plan of all nftables rules, and the tables that follow from it.
fn rules_case() -> Case {
    let facts = facts_for_rules();
    let settings =
        RuleSettings { numbers: RoutingNumbers::DEFAULT, draining: ConnectionDraining::Auto, pod_failover: true };
    let decide = move || {
        let mut machine = RulesMachine::new(settings);
        machine.handle_input(Timestamp::ZERO, Input::Facts(facts.clone()));
        let Some(Output::Load(plan)) = machine.poll_output() else { panic!("the first facts cause no load") };
        let rules = &plan.rules[&IpFamily::V4];
        assert!(rules.hops.as_ref().is_some_and(|hops| hops.len() > SERVICES as usize / 2), "most vips have no ring");
        Feature::ALL.into_iter().filter_map(|feature| feature.table(IpFamily::V4, rules)).count()
    };
    Case { what: "speaker's rules: the plan and the tables".to_owned(), limit: 140, decide: Box::new(decide) }
}

/// A further Service with a pod, from the next snapshot to the input of the decision. Each call adds another one, because
/// equal inputs would cost nothing.
fn new_service_case() -> Case {
    let (mut site, node, mut reducer) = (site::site(NODES, SERVICES), site::node_name(1), Reducer::default());
    let mut next = SERVICES;
    let mut decide = move || {
        let service = site::service(&format!("s{next}"), &[site::vip(next)]);
        site::put_endpoints(&mut site, service.id.name.as_str(), &[0]);
        site.services.insert(service.id.clone(), service.into());
        next += 1;
        Objects::new(&site, &node, &mut reducer).reduced.services.len()
    };
    decide();
    Case { what: "speaker's objects: a new Service".to_owned(), limit: 1, decide: Box::new(decide) }
}

/// All nodes are heard and forward, and each vip has an owner.
fn facts_for_rules() -> Facts {
    let mut site = site::site(NODES, SERVICES);
    site.speakers.values_mut().for_each(|report| Arc::make_mut(report).forwards = [IpFamily::V4].into());
    let mut view = view_of_first_node();
    let Objects { reduced: snapshot, pods } = Objects::new(&site, &view.node, &mut Reducer::default());
    accept_winners(&snapshot, &mut view);
    let step = ironlb_announce::step(&snapshot, &view, &mut ironlb_announce::Memory::default(), Timestamp::ZERO);

    let decision = RuleDecision {
        snapshot,
        is_current: true,
        last_contact: None,
        step: (&step).into(),
        report: (&step.announcements.report).into(),
        heard: view.interfaces.by_name.keys().map(|name| (name.clone(), view.candidates.clone())).collect(),
        interfaces: Arc::new(view.interfaces),
        lost: BTreeMap::new(),
        incarnations: BTreeSet::new(),
        move_requests: BTreeMap::new(),
    };
    let proxy = ProxySettings { mode: ProxyMode::Netfilter, masquerade_mark: Some(0x4000) };
    Facts { decision: Some(Arc::new(decision)), pods, proxy, ..Facts::default() }
}

fn view_of_first_node() -> LocalView {
    LocalView {
        candidates: (0..NODES).map(site::node_name).collect(),
        interfaces: site::interfaces(1),
        ..LocalView::new(site::node_name(1))
    }
}

/// Makes the winner of each election the owner of its vip.
fn accept_winners(snapshot: &ironlb_announce::Snapshot, view: &mut LocalView) {
    let mut memory = ironlb_announce::Memory::default();
    let elected = ironlb_announce::step(snapshot, view, &mut memory, Timestamp::ZERO).announcements;
    for (vip, cause) in elected.withheld {
        if let WithholdCause::ElectedElsewhere { node } = cause {
            view.owners.insert(vip, node);
        }
    }
    view.owners.extend(elected.layer2.into_keys().map(|vip| (vip, view.node.clone())));
}

fn election(what: &str, limit: u64, snapshot: ironlb_announce::Snapshot, view: LocalView) -> Case {
    let mut memory = ironlb_announce::Memory::default();
    let mut decide =
        move || ironlb_announce::step(&snapshot, &view, &mut memory, Timestamp::ZERO).announcements.layer2.len();
    // A running speaker remembers its last decision.
    decide();
    Case { what: format!("speaker's decision: {what}"), limit, decide: Box::new(decide) }
}

/// Callgrind finds this function by its name.
#[inline(never)]
fn counted_decision(case: &mut Case) {
    std::hint::black_box((case.decide)());
}

/// The instructions of each case. Callgrind writes a file after each call of [`counted_decision`].
fn count_instructions(cases: usize) -> Result<Vec<u64>> {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("decisions");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    fs::create_dir_all(&directory)?;
    // By default, the list ends after `main`, which seems to have all instructions.
    println!("  `callgrind_annotate --threshold=100 {}/counts.N` shows the functions of row N", directory.display());

    let function = "decisions::counted_decision";
    let status = Command::new("valgrind")
        .args(["--quiet", "--tool=callgrind", "--callgrind-out-file=counts"])
        .args([format!("--toggle-collect={function}"), format!("--dump-after={function}")])
        .arg(std::env::current_exe()?)
        .arg(COUNT)
        .current_dir(&directory)
        .status()
        .context("cannot start valgrind")?;
    ensure!(status.success(), "valgrind ended with {status}");

    let mut counts = Vec::new();
    for number in 1..=cases {
        let text = fs::read_to_string(directory.join(format!("counts.{number}"))).with_context(|| {
            format!("callgrind has not seen call {number} of {function}; does the program have symbols?")
        })?;
        let total = text.lines().find_map(|line| line.strip_prefix("totals: ")).context("a line with the totals")?;
        let instructions = total.trim().parse()?;
        ensure!(instructions > 0, "callgrind has counted nothing in call {number} of {function}");
        counts.push(instructions);
    }
    Ok(counts)
}
