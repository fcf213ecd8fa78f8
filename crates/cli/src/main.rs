//! The `ironlb` binary: every role and every command in one executable.

#![forbid(unsafe_code)]

mod addresses;
mod bgp;
mod cluster;
mod crds;
mod docs;
mod doctor;
mod explain;
mod facts;
#[cfg(target_os = "linux")]
mod in_pods;
mod migrate;
mod output;
mod plugin;
mod rebalance;
mod report;
mod status;
mod table;
mod tone;

use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use ironlb_host::runtime;

use crate::docs::help_footer;

/// The first 12 digits of the commit, or `unknown`. From `build.rs`.
const COMMIT: &str = env!("IRONLB_COMMIT");

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("IRONLB_COMMIT"), ")");

/// A bare-metal load balancer for Kubernetes: addresses for Services of type LoadBalancer, announced by ARP, NDP and
/// BGP.
#[derive(Debug, Parser)]
#[command(name = "ironlb", version = VERSION)]
#[command(mut_arg("namespace", |flag| flag.help(
    "For addresses and explain, the namespace of the Services. The help of each other command says what it means there"
)))]
#[command(after_help = help_footer(&["doctor", "explain svc/web -n shop"], "command-line.md"))]
struct Cli {
    #[command(subcommand)]
    command: Command,

    // Each command gets these values through its own copy of the flags, which has the help text for that command.
    #[command(flatten)]
    cluster: cluster::Kubeconfig,
}

#[derive(Debug, Subcommand)]
#[cfg_attr(target_os = "linux", expect(clippy::large_enum_variant, reason = "a process has one command"))]
enum Command {
    #[cfg(target_os = "linux")]
    #[command(flatten)]
    InPod(in_pods::Command),
    /// List the addresses, each with its Services, its Eip, and the nodes that announce it.
    #[command(after_help = help_footer(
        &["addresses", "addresses -n shop", "addresses --node n1 -o json"],
        "command-line.md#addresses",
    ))]
    Addresses(addresses::Args),
    /// Explain how a Service got its addresses, why it has none, or which Services have an IP address.
    #[command(after_help = help_footer(
        &["explain svc/web -n shop", "explain service shop/web", "explain 192.0.2.10"],
        "command-line.md#explain",
    ))]
    Explain(explain::Args),
    /// Show whether ironlb works in this cluster, and which Services are pending or not announced.
    #[command(after_help = help_footer(&["status", "status --wait --timeout 2m"], "command-line.md#status"))]
    Status(status::Args),
    /// List problems and how to fix them, and connect to each announced address. The exit code is 1 for an error, and 3
    /// if a check is inconclusive.
    #[command(after_help = help_footer(&["doctor", "doctor --no-connect -o json"], "command-line.md#doctor"))]
    Doctor(doctor::Args),
    /// List the BGP sessions, one line for each node and peer, or the routes that they have sent.
    #[command(after_help = help_footer(&["bgp", "bgp -o json", "bgp routes"], "command-line.md#bgp"))]
    Bgp(bgp::Args),
    /// Create an archive for a bug report, without secrets.
    #[command(after_help = help_footer(&["report", "report --file report.tar.gz"], "command-line.md#report"))]
    Report(report::Args),
    /// Convert the configuration of another load balancer, and check the migration.
    #[command(subcommand)]
    Migrate(migrate::Command),
    /// Print a shell completion script.
    #[command(after_help = help_footer(&["completion bash"], "command-line.md#install-the-binary"))]
    Completion {
        /// The shell.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Spread Layer 2 addresses evenly across the nodes.
    #[command(after_help = help_footer(&["rebalance", "rebalance --yes"], "layer2.md"))]
    Rebalance(rebalance::Args),
    /// Manage the custom resource definitions (CRDs).
    #[command(subcommand)]
    Crds(crds::Command),
    /// Print the version of this binary.
    Version,
}

fn main() -> ExitCode {
    run(plugin::parse(std::env::args_os())).unwrap_or_else(|error| {
        eprintln!("ironlb: {}", output::escaped(&format!("{error:#}")));
        ExitCode::FAILURE
    })
}

fn run(Cli { command, cluster }: Cli) -> anyhow::Result<ExitCode> {
    let done = match command {
        #[cfg(target_os = "linux")]
        Command::InPod(_) if cluster.has_context() => anyhow::bail!("this command does not support --context"),
        #[cfg(target_os = "linux")]
        Command::InPod(command) => in_pods::run(command),
        Command::Addresses(args) => runtime()?.block_on(addresses::run(args)),
        Command::Explain(args) => runtime()?.block_on(explain::run(args)),
        Command::Status(args) => return runtime()?.block_on(status::run(args)),
        Command::Doctor(args) => return runtime()?.block_on(doctor::run(args)),
        Command::Bgp(args) => return runtime()?.block_on(bgp::run(args)),
        Command::Report(args) => runtime()?.block_on(report::run(args)),
        Command::Migrate(command) => return runtime()?.block_on(migrate::run(command)),
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "ironlb", &mut script);
            Ok(output::print(&String::from_utf8(script)?)?)
        }
        Command::Rebalance(args) => runtime()?.block_on(rebalance::run(args)),
        Command::Version => Ok(output::print(&Cli::command().render_version())?),
        Command::Crds(command) => runtime()?.block_on(crds::run(command, &cluster)),
    };
    done.map(|()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests;
