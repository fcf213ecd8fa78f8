//! Tests of the lab on real sites: its features, the removal of all remains, and two sites at once.
//!
//! `cargo test --workspace --test site [-- TEXT]`, as root, with `IRONLB_IMAGES` set. `make test-lab` does all that.
//! Each test starts this program again with a part that runs inside a sandbox.

mod cluster;
mod faults;
mod killed;
mod parts;
mod routers;

use std::process::ExitCode;

use anyhow::Result;
use ironlb_lab::sandbox;
use libtest_mimic::{Arguments, Trial};
use nix::sys::stat::{Mode, umask};

type Test = (&'static str, fn() -> Result<()>);

const TESTS: [Test; 5] = [
    ("routers_exchange_routes_and_then_a_cluster_is_real_and_has_faults", || parts::run_part("sites")),
    ("a_kept_site_outlives_its_command_and_can_be_taken_down", parts::kept),
    ("a_killed_process_inside_ends_the_site_at_once", killed::supervisor_removes_remains),
    ("a_kill_leaves_nothing_after_the_next_start", killed::leaves_nothing),
    // Last, because it waits for a second slot.
    ("two_sites_at_once_are_separate_and_end_with_their_parent", killed::leaves_no_children),
];

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some((parts::PART, part)) = arguments.first().map(String::as_str).zip(arguments.get(1)) {
        // Prints the error itself: with RUST_BACKTRACE set, the cause would be far above the backtrace.
        let outcome = parts::run_inside(part).inspect_err(|error| eprintln!("{part}: {error:#}"));
        return Ok(if outcome.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    // As on a hardened machine. The pods of the parts do not run as root, so they fail if a site inherits this mask.
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
    // On the main thread: a site ends with the thread that started it.
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    let trials =
        TESTS.map(|(name, test)| Trial::test(name, move || test().map_err(|error| format!("{error:#}").into())));
    Ok(libtest_mimic::run(&arguments, trials.into()).exit_code())
}
