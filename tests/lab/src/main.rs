//! `lab` brings a site up, runs kubectl, Helm and other commands in it, and takes it down.

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::{Args, Parser, Subcommand};
use ironlb_lab::sandbox::{self, State};
use ironlb_lab::{Families, Lifetime, ProxyMode, Site, SiteSpec, visit};

/// A site with a real Kubernetes cluster on this machine, in namespaces of its own. Needs root.
#[derive(Debug, Parser)]
#[command(name = "lab")]
struct Lab {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Bring a site up until Ctrl-C. With --keep, until `lab down`.
    Up(Up),
    /// List the running sites.
    Status,
    /// Run kubectl against a site.
    Kubectl(Inside),
    /// Run Helm against a site.
    Helm(Inside),
    /// Run a command on a host: a node (n1), a client (c1), the control plane (cp) or the switch (lan).
    Exec(Exec),
    /// Take a site down.
    Down {
        /// The site's name in `lab status`. Needed if several sites run.
        #[arg(long, env = "IRONLB_LAB_TARGET")]
        site: Option<String>,
        /// Take down all sites of this user, including those of running tests.
        #[arg(long)]
        all: bool,
    },
}

#[derive(Debug, Args)]
struct Up {
    /// Number of nodes.
    #[arg(long, default_value_t = 3)]
    nodes: u8,
    /// Number of clients.
    #[arg(long, default_value_t = 1)]
    clients: u8,
    /// How kube-proxy programs the kernel.
    #[arg(long, value_enum, default_value_t = ProxyMode::Nftables)]
    proxy_mode: ProxyMode,
    /// The IP families of nodes, pods and Services.
    #[arg(long, value_enum, default_value_t = Families::Ipv4First)]
    families: Families,
    /// Leave the site up and return.
    #[arg(long)]
    keep: bool,
}

#[derive(Debug, Args)]
struct Inside {
    /// The site's name in `lab status`. Needed if several sites run.
    #[arg(long, env = "IRONLB_LAB_TARGET")]
    site: Option<String>,
    /// The arguments of the command.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

#[derive(Debug, Args)]
struct Exec {
    /// n1, c1, cp or lan.
    host: String,
    #[command(flatten)]
    command: Inside,
}

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    match Lab::parse().action {
        Action::Up(up) => bring_up(&up),
        Action::Status => status(),
        Action::Kubectl(inside) => within(inside.site.as_deref(), || visit::kubectl(&inside.arguments)),
        Action::Helm(inside) => within(inside.site.as_deref(), || visit::helm(&inside.arguments)),
        Action::Exec(Exec { host, command }) => {
            within(command.site.as_deref(), || visit::on_host(&host, &command.arguments))
        }
        Action::Down { site, all } => take_down(site.as_deref(), all),
    }
}

fn bring_up(up: &Up) -> Result<ExitCode> {
    let sandbox = sandbox::enter(if up.keep { Lifetime::UntilTakenDown } else { Lifetime::OfTheCommand })?;
    let spec = SiteSpec::new(up.nodes).clients(up.clients).proxy_mode(up.proxy_mode).families(up.families);
    tokio::runtime::Runtime::new()?.block_on(async {
        let site = Site::up(&sandbox, spec).await?;
        print!("{}", site.kubectl(&["get", "nodes", "-o", "wide"]).await?);
        println!(
            "lab kubectl get pods -A    lab exec c1 curl http://...    lab exec n1 sh    lab exec lan tcpdump -ni n1"
        );
        if up.keep {
            sandbox.keep()?;
            println!("lab down takes it down");
        } else {
            println!("Ctrl-C takes it down");
            site.watch(async { Ok(tokio::signal::ctrl_c().await?) }).await?;
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Runs `work` inside the chosen site. Outside a site, this command starts itself again inside.
fn within(site: Option<&str>, work: impl FnOnce() -> Result<ExitCode>) -> Result<ExitCode> {
    if sandbox::is_inside() {
        return work();
    }
    Ok(visit::exit_code(State::choose(site)?.run_again_inside()?))
}

fn status() -> Result<ExitCode> {
    let sites = State::all()?;
    if sites.is_empty() {
        println!("no site runs");
    }
    for site in sites {
        println!("{}  {}  {}", site.id, if site.kept { "kept   " } else { "command" }, site.command.join(" "));
    }
    Ok(ExitCode::SUCCESS)
}

fn take_down(name: Option<&str>, all: bool) -> Result<ExitCode> {
    let sites = if all { State::all()? } else { vec![State::choose(name)?] };
    for site in &sites {
        site.end().with_context(|| site.id.clone())?;
        println!("{} is down", site.id);
    }
    if sites.is_empty() {
        bail!("no site runs");
    }
    Ok(ExitCode::SUCCESS)
}
