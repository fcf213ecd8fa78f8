//! Scenarios on three nodes that have only IPv6.
//!
//! `make test-e2e` runs them, as root. `ONLY=text` runs only those with this text in their name.

fn main() -> anyhow::Result<std::process::ExitCode> {
    ironlb_e2e::runner::main(&ironlb_e2e::scenarios::ipv6_only(), concat!(env!("CARGO_TARGET_TMPDIR"), "/ipv6_only"))
}
