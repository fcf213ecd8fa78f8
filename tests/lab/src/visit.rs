//! Commands for people: they enter a running site from outside.

use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitCode, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::Pid;

use crate::binaries::Binaries;
use crate::cgroups::Cgroups;
use crate::netns::{CONTROL_PLANE, Netns, SWITCH};
use crate::owner::SiteId;
use crate::place::{Place, enter_namespaces, enter_pid_namespace, node_directory};
use crate::sandbox::{INSIDE, State, remove_proxy};
use crate::site::with_kubeconfig;
use crate::wait::PATIENCE;

impl State {
    /// The site with this name. Without a name, the only kept site. Sites of running commands, such as tests, need
    /// their name. Fails if no site matches, or several.
    pub fn choose(name: Option<&str>) -> Result<Self> {
        let sites = Self::all()?;
        if let Some(name) = name {
            return sites.into_iter().find(|site| site.id == name).with_context(|| format!("no site {name} runs"));
        }
        let mut kept = sites.into_iter().filter(|site| site.kept);
        match (kept.next(), kept.next()) {
            (Some(only), None) => Ok(only),
            (None, _) => {
                bail!("no site is kept (`lab up --keep` starts one; --site chooses the site of a running command)")
            }
            _ => bail!("several sites are kept; --site chooses one of those that `lab status` lists"),
        }
    }

    /// Starts this command again inside the site, with the same arguments, and waits for it. The calling process must
    /// have one thread. It is inside the site's namespaces afterwards.
    pub fn run_again_inside(&self) -> Result<ExitStatus> {
        let command = std::env::current_exe()?;
        block_terminal_signals()?;
        Cgroups::detect()?.visit(&self.id)?;
        enter_namespaces(self.first_process, &["pid", "cgroup", "ipc", "uts", "net", "mnt"])
            .with_context(|| format!("entering {}", self.id))?;
        let mut again = Command::new(command);
        again.args(std::env::args_os().skip(1)).env(INSIDE, &self.id);
        remove_proxy(&mut again);
        Ok(again.status()?)
    }

    /// Takes the site down and waits until it is gone.
    pub fn end(&self) -> Result<()> {
        let id = SiteId::parse(&self.id).context("a site's name")?;
        kill(Pid::from_raw(i32::try_from(id.pid())?), Signal::SIGTERM).context("its supervisor")?;
        let deadline = Instant::now() + PATIENCE;
        while !id.is_gone() {
            ensure!(Instant::now() < deadline, "the site does not end");
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

/// Replaces this process with kubectl, with all permissions. Call it inside a site. Returns only with an error.
pub fn kubectl(arguments: &[String]) -> Result<ExitCode> {
    let binaries = Binaries::find()?;
    let argv = [&[binaries.path("kubectl")], arguments].concat();
    replace_process(with_kubeconfig(&argv, &binaries)?)
}

/// Replaces this process with Helm, with all permissions. Call it inside a site. Returns only with an error.
pub fn helm(arguments: &[String]) -> Result<ExitCode> {
    let binaries = Binaries::find()?;
    replace_process(with_kubeconfig(&[&[binaries.path("helm")], arguments].concat(), &binaries)?)
}

/// Runs a command on a host and returns its exit code. Call it inside a site.
pub fn on_host(host: &str, arguments: &[String]) -> Result<ExitCode> {
    let binaries = Binaries::find()?;
    // A router has such a directory too, but no kubelet.
    if node_directory(host).join("kubelet.json").exists() {
        enter_pid_namespace(host)?;
        let mut command = Place::Node(host.to_owned()).command(arguments)?;
        let status = command.env("PATH", binaries.search_path()).status()?;
        return Ok(exit_code(status));
    }
    let namespace = Netns::named(host);
    if !namespace.path().exists() {
        bail!(
            "no host {host}: nodes are n1, n2, ..., clients c1, ..., routers r1, ..., and there are {CONTROL_PLANE} and {SWITCH}"
        );
    }
    setns(File::open(namespace.path())?, CloneFlags::CLONE_NEWNET)?;
    replace_process(with_kubeconfig(arguments, &binaries)?)
}

/// The exit code that a shell would return.
pub fn exit_code(status: ExitStatus) -> ExitCode {
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}

/// Blocks Ctrl-C in this process. The command inside the site gets it.
fn block_terminal_signals() -> Result<()> {
    Ok(SigSet::from_iter([Signal::SIGINT, Signal::SIGQUIT]).thread_block()?)
}

fn replace_process(mut command: Command) -> Result<ExitCode> {
    // The parent may have blocked signals, and this process inherited that.
    SigSet::all().thread_unblock()?;
    let error = command.exec();
    Err(error).with_context(|| command.get_program().display().to_string())
}
