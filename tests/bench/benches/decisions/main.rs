//! The work of one decision: the controller's plan, and the speaker's election and rules.
//!
//! The limits are numbers of instructions, because those do not depend on the speed of the machine. The program counts
//! them by running itself in valgrind's callgrind.

mod speaker;

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_bench::{Cluster, median_time, newcomer, row};
use ironlb_controller_core::Limits;
use ironlb_ipam::Overlay;
use ironlb_model::{Snapshot, Timestamp};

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
    cases.extend(speaker::cases());
    if std::env::args().any(|argument| argument == COUNT) {
        cases.iter_mut().for_each(counted_decision);
        return Ok(ExitCode::SUCCESS);
    }

    println!("millions of instructions, by default for 10,000 Services and 100 nodes; counting takes some minutes");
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
