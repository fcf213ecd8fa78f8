//! Finds the commit, and packs the relocations of the static binary.
//!
//! Only this crate knows the commit, so a new commit compiles no other crate again.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=IRONLB_COMMIT");
    let given = std::env::var("IRONLB_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(commit_of_checkout).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=IRONLB_COMMIT={commit:.12}");

    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|environment| environment == "musl") {
        // Unpacked, the relocations need half a megabyte of memory in each process. The option has no `-Wl,`, because a
        // build for another architecture calls lld directly. gcc and lld both accept this form.
        println!("cargo::rustc-link-arg-bins=-zpack-relative-relocs");
    }
}

/// `None` without git, or if the sources are not a checkout.
fn commit_of_checkout() -> Option<String> {
    // Each commit adds a line to the reflog. A path that does not exist would make cargo build this crate every time.
    for file in ["HEAD", "logs/HEAD"] {
        if let Some(path) = rev_parse(&["--git-path", file]).filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["--verify", "HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    // With `--git-dir`, git does not find another repository around the sources, and accepts a checkout of another
    // user.
    let output = Command::new("git").args(["--git-dir=../../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
