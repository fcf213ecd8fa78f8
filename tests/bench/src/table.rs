//! Lines of the table at the end of `make bench`: what, measured, limit, result.
//!
//! A slower machine must pass too. So a limit is for a count, for memory, for a time or a CPU share that timers set, or
//! for a ratio to a reference in the same run. A few other times that users wait for have a limit of several times
//! their value. Any other result is a [`figure`].

use std::fs::OpenOptions;
use std::io::Write;

/// An environment variable with a file name. Every line is also appended to this file, with tabs between the columns.
const FILE: &str = "IRONLB_BENCH_TABLE";

/// Prints one line of the table and returns `passed`, which is true if the measured value is within the limit.
///
/// # Panics
/// If the file cannot be written.
pub fn row(what: &str, measured: &str, limit: &str, passed: bool) -> bool {
    line(what, measured, limit, if passed { "ok" } else { "OVER" });
    passed
}

/// Prints one line of the table without a limit.
///
/// # Panics
/// If the file cannot be written.
pub fn figure(what: &str, measured: &str) {
    line(what, measured, "none", "");
}

fn line(what: &str, measured: &str, limit: &str, verdict: &str) {
    println!("  {what:<72} {measured:>24}  limit {limit:<16} {verdict}");
    if let Some(path) = std::env::var_os(FILE) {
        let line = format!("{what}\t{measured}\t{limit}\t{verdict}\n");
        let opened = OpenOptions::new().append(true).create(true).open(path);
        opened.and_then(|mut file| file.write_all(line.as_bytes())).expect("the file of the table can be written");
    }
}
