//! The parts that run inside a sandbox, and the tests that start them.

use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use ironlb_lab::sandbox::{self, State};
use ironlb_lab::{Lifetime, PATIENCE, ProxyMode, Sandbox, Site, SiteSpec};

use crate::{cluster, faults, routers};

/// The argument before the name of a part.
pub(crate) const PART: &str = "--part";

/// A part prints this line when the pods of its site answer.
pub(crate) const SERVES: &str = "the pods of this site answer";

/// Runs a part inside a sandbox.
pub(crate) fn run_inside(part: &str) -> Result<()> {
    match part {
        "side_by_side" => return side_by_side(),
        "child" => sandbox::end_with_parent()?,
        _ => {}
    }
    let lifetime = if part == "keep" { Lifetime::UntilTakenDown } else { Lifetime::OfTheCommand };
    let sandbox = sandbox::enter(lifetime)?;
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(async {
        match part {
            "sites" => one_after_another(&sandbox).await,
            "keep" => {
                let site = Site::up(&sandbox, SiteSpec::new(1)).await?;
                ensure!(site.nodes().len() == 1);
                sandbox.keep()
            }
            // Runs pods until the test kills it.
            "live" | "child" => {
                let site = Site::up(&sandbox, SiteSpec::new(2)).await?;
                cluster::serves(&site, 2).await?;
                println!("{SERVES}");
                std::future::pending().await
            }
            "nothing" => Ok(()),
            other => bail!("there is no part {other}"),
        }
    })
}

/// Starts a site with routers, and then another site in the same sandbox. A site needs half a minute of CPU time to
/// start, so each has many tests.
async fn one_after_another(sandbox: &Sandbox) -> Result<()> {
    link_resolv_conf_into_run()?;
    let with_routers = async |site: &Site| {
        cluster::serves(site, 1).await?;
        let rules = site.node(1).exec(&["iptables-save", "-t", "nat"]).await?;
        ensure!(rules.contains("KUBE-SERVICES"), "kube-proxy did not use iptables:\n{rules}");
        routers::exchange_and_show_routes(site).await
    };
    on_site(sandbox, routers::spec().proxy_mode(ProxyMode::Iptables), with_routers).await?.down().await?;
    nothing_is_left()?;
    let with_nodes = async |site: &Site| {
        cluster::is_real(site).await?;
        faults::have_their_effect(site).await
    };
    let site = on_site(sandbox, SiteSpec::new(3).clients(2), with_nodes).await?;
    faults::ended_program_is_reported(&site).await
}

/// Gives the sandbox the `/etc/resolv.conf` of a machine with systemd-resolved.
fn link_resolv_conf_into_run() -> Result<()> {
    let script = "mkdir /run/etc /run/etc-work
        ln -s ../run/systemd/resolve/stub-resolv.conf /run/etc/resolv.conf
        mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work none /etc";
    ensure!(Command::new("sh").args(["-ec", script]).status()?.success(), "no overlay on /etc");
    Ok(())
}

async fn on_site(sandbox: &Sandbox, spec: SiteSpec, test: impl AsyncFnOnce(&Site) -> Result<()>) -> Result<Site> {
    let site = Site::up(sandbox, spec).await?;
    let outcome = site.watch(test(&site)).await;
    if outcome.is_err() {
        site.dump_logs().await;
    }
    outcome.map(|()| site)
}

/// Fails if a network namespace remains, or a process other than this one and the sandbox's first.
fn nothing_is_left() -> Result<()> {
    let names = |directory: &str| -> Result<Vec<String>> {
        let entries = std::fs::read_dir(directory)?.flatten();
        Ok(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect())
    };
    let left = names("/run/netns")?;
    ensure!(left.is_empty(), "namespaces left after the site: {left:?}");
    let own = std::process::id().to_string();
    let is_other = |name: &String| name.parse::<u32>().is_ok() && *name != own && name != "1";
    let name = |pid: &String| std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut left = names("/proc")?;
        left.retain(is_other);
        if left.is_empty() {
            return Ok(());
        }
        let names: Vec<String> = left.iter().map(name).collect();
        ensure!(Instant::now() < deadline, "processes left after the site: {names:?}");
        // The children of a killed program end a moment later.
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Starts two sites in child processes at the same moment. Both use the same names and addresses. Ends when one of them
/// ends.
fn side_by_side() -> Result<()> {
    let mut both = [start("child")?, start("child")?];
    loop {
        for child in &mut both {
            if let Some(status) = child.try_wait()? {
                bail!("a site has ended: {status}");
            }
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Starts this program with a part.
pub(crate) fn start(part: &str) -> Result<Child> {
    command(part)?.spawn().context("starting this program again")
}

pub(crate) fn command(part: &str) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args([PART, part]).stdin(Stdio::null());
    // No proxy has this address (RFC 5737), so a site fails if it uses the machine's proxy.
    command.env("HTTPS_PROXY", "http://192.0.2.1:3128").env("http_proxy", "http://192.0.2.1:3128");
    Ok(command)
}

/// Runs a part to its end.
pub(crate) fn run_part(part: &str) -> Result<()> {
    let status = start(part)?.wait()?;
    ensure!(status.success(), "{part}: {status} (see above)");
    Ok(())
}

/// The command ends and closes its output. The site continues until `down`.
pub(crate) fn kept() -> Result<()> {
    let mut child = command("keep")?.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut output = String::new();
    // Ends when all processes have closed the pipe, including those of the site.
    child.stderr.take().context("its standard error")?.read_to_string(&mut output)?;
    child.stdout.take().context("its standard output")?.read_to_string(&mut output)?;
    let status = child.wait()?;
    ensure!(status.success(), "{status}: {output}");
    let site =
        State::all()?.into_iter().find(|site| site.kept && site.command.last().is_some_and(|word| word == "keep"));
    let site = site.context("no kept site is listed")?;
    ensure!(std::path::Path::new(&format!("/proc/{}", site.first_process)).exists(), "its first process is gone");
    site.end()?;
    ensure!(State::all()?.iter().all(|other| other.id != site.id), "it is still listed");
    crate::killed::leaves_no_trace(&site.id)
}
