//! The main paths, on three nodes behind FRR. This is the only site of `make test`.
//!
//! `make test-e2e` runs them, as root. `ONLY=text` runs only those with this text in their name.

fn main() -> anyhow::Result<std::process::ExitCode> {
    ironlb_e2e::runner::main(&ironlb_e2e::scenarios::main_paths(), concat!(env!("CARGO_TARGET_TMPDIR"), "/main_paths"))
}
