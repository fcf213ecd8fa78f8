//! The sandbox: namespaces of one site. They end with the process that made them.
//!
//! ```text
//! the command of the user          supervisor: waits, removes the cgroups, returns the exit code
//! `- first process of the sandbox  pid 1: mounts, reaps, ends when the site's process ends
//!    `- the same command again     the site's process: `enter` returns only here
//! ```
//!
//! If any of the three is killed, the kernel ends all processes inside. The first process dies with the supervisor
//! (parent-death signal) and ends the pid namespace. After a SIGKILL of the supervisor, only control groups and the
//! state file remain. Both contain the owner's name. The next start of any site removes them.
//!
//! A site can outlive its command (`make demo KEEP=1`). Its supervisor then runs in its own session. The command waits
//! until the site's process calls [`Sandbox::keep`].

pub(crate) mod init;
mod supervise;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use nix::mount::{MsFlags, mount};
use nix::unistd::{chdir, chroot};
use serde::{Deserialize, Serialize};

use crate::owner::{SiteId, cache_directory};

/// The role of a process that was started from our own executable. [`run_role`] reads it.
pub(crate) const ROLE: &str = "IRONLB_LAB_ROLE";
/// Set to the site's name for every process inside.
pub(crate) const INSIDE: &str = "IRONLB_LAB_SITE";
/// This file exists if the site stays when the site's process ends.
const KEPT: &str = "/run/lab/kept";

/// The site's directory inside the sandbox, in memory: keys, logs, and one directory for each node.
pub const SITE_DIRECTORY: &str = "/run/lab";

/// A value of this type exists only in a process inside a sandbox.
#[derive(Debug)]
#[must_use]
pub struct Sandbox(());

/// When a site ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    /// With the command.
    OfTheCommand,
    /// At `lab down`, if the site's process has called [`Sandbox::keep`]. Otherwise with the command.
    UntilTakenDown,
}

/// Runs this command again in new namespaces, and returns only there.
///
/// Outside a sandbox this function never returns. The process becomes the supervisor and exits with the inner command's
/// code. `main` must call it first, before a thread exists and before it reads arguments. [`run_role`] may come before
/// it. Fails without root, or if the kernel refuses a namespace, a mount or a control group.
pub fn enter(lifetime: Lifetime) -> Result<Sandbox> {
    run_role()?;
    if std::env::var_os(INSIDE).is_some() {
        return Ok(Sandbox(()));
    }
    match lifetime {
        Lifetime::OfTheCommand => supervise::supervisor(false),
        Lifetime::UntilTakenDown => supervise::start_detached(),
    }
}

/// Runs the role of this process, if the lab started the process with a role. The lab starts this executable as the
/// first process of the sandbox and of every node, and for programs that enter a node. In any other process this
/// function returns.
pub fn run_role() -> Result<()> {
    match std::env::var(ROLE).unwrap_or_default().as_str() {
        "first" => init::first_process(),
        "supervisor" => supervise::supervisor(true).map(drop),
        "node" => crate::place::node_process(),
        "join" => crate::place::join_node(),
        "" => Ok(()),
        other => bail!("unknown {ROLE} {other:?}"),
    }
}

/// Ends this process and its site when the parent process ends. Does nothing inside a sandbox.
pub fn end_with_parent() -> Result<()> {
    if is_inside() {
        return Ok(());
    }
    Ok(nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGTERM)?)
}

/// True if this process runs inside a sandbox.
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some() && Path::new(SITE_DIRECTORY).is_dir()
}

impl Sandbox {
    /// Keeps the site until `lab down`.
    ///
    /// Works only with [`Lifetime::UntilTakenDown`].
    pub fn keep(&self) -> Result<()> {
        fs::write(KEPT, "").context(KEPT)
    }
}

/// A running site as other commands see it. `lab kubectl` and `lab down` read this file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct State {
    /// The site's name. It identifies the owner.
    pub id: String,
    /// The first process of the sandbox. The id is valid outside.
    pub first_process: u32,
    /// The command that started the site.
    pub command: Vec<String>,
    /// True if the site outlives that command.
    pub kept: bool,
}

impl State {
    /// All running sites of this user, sorted by name.
    pub fn all() -> Result<Vec<Self>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(state_directory()?).into_iter().flatten().flatten() {
            let text = fs::read_to_string(entry.path()).unwrap_or_default();
            if let Ok(state) = serde_json::from_str::<Self>(&text)
                && SiteId::parse(&state.id).is_some_and(|id| !id.is_gone())
            {
                found.push(state);
            }
        }
        found.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(found)
    }

    fn write(&self) -> Result<()> {
        let directory = state_directory()?;
        fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
        let text = serde_json::to_string(self)?;
        fs::write(directory.join(format!("{}.json", self.id)), text).context("the site's state file")
    }
}

/// The directory of the state files of this user's sites.
pub(crate) fn state_directory() -> Result<PathBuf> {
    Ok(cache_directory()?.join("sites"))
}

/// Removes control groups and state files of sites whose owner has ended.
pub(crate) fn sweep() -> Result<()> {
    for entry in fs::read_dir(state_directory()?).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.strip_suffix(".json").and_then(SiteId::parse).is_some_and(|id| id.is_gone()) {
            let _ = fs::remove_file(entry.path());
        }
    }
    crate::cgroups::sweep()
}

/// Removes the proxy variables from a command that enters a site, because a site cannot reach the machine's proxy.
pub(crate) fn remove_proxy(command: &mut Command) {
    for name in ["http_proxy", "https_proxy", "all_proxy", "no_proxy"] {
        command.env_remove(name).env_remove(name.to_uppercase());
    }
}

pub(crate) fn mount_on(target: &Path, kind: &str, options: Option<&str>) -> Result<()> {
    mount(Some(kind), target, Some(kind), MsFlags::empty(), options)
        .with_context(|| format!("mount {kind} on {}", target.display()))
}

pub(crate) fn bind(source: &Path, target: &Path) -> Result<()> {
    mount(Some(source), target, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)
        .with_context(|| format!("bind {} on {}", source.display(), target.display()))
}

/// Makes the mounts of a new mount namespace private, so that the machine does not see changes.
///
/// In a chroot, `/` may be a plain directory instead of a mount. Then each mount is made private. The directory itself
/// becomes a mount over `/proc`, which is already private.
pub(crate) fn detach_mounts() -> Result<()> {
    match propagate("/", MsFlags::MS_PRIVATE) {
        Err(nix::Error::EINVAL) => {}
        done => return done.context("making mounts private"),
    }
    let mounts = fs::read_to_string("/proc/self/mountinfo").context("/proc/self/mountinfo")?;
    for point in mounts.lines().filter_map(|line| line.split(' ').nth(4)) {
        propagate(point, MsFlags::MS_PRIVATE).with_context(|| format!("making the mount {point} private"))?;
    }
    bind(Path::new("/"), Path::new("/proc"))?;
    chroot("/proc")?;
    chdir("/")?;
    propagate("/", MsFlags::MS_PRIVATE).context("making mounts private")
}

/// Sets how a mount and all mounts below it propagate changes.
pub(crate) fn propagate(point: &str, how: MsFlags) -> nix::Result<()> {
    mount(None::<&str>, point, None::<&str>, MsFlags::MS_REC | how, None::<&str>)
}
