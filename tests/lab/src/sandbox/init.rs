//! The first process of a sandbox: it mounts file systems, starts the site's process and reaps orphans.

use std::fs;
use std::io::Write;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::stat::{Mode, umask};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, sethostname};

use super::{INSIDE, KEPT, ROLE, SITE_DIRECTORY, detach_mounts, mount_on};
use crate::cgroups::Cgroups;
use crate::realtime;

/// Runs as pid 1 of the sandbox until the site's process ends. Standard input is a pipe to the supervisor.
pub(super) fn first_process() -> Result<()> {
    die_with_parent()?;
    // The signal mask of the supervisor was inherited. All processes inside would inherit it too.
    SigSet::all().thread_unblock()?;
    // containerd unpacks images with this mask. With a stricter one, such as 027, only root could start their programs.
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    // Read now: after the change of mounts, the kernel describes the old path.
    let this_command = std::env::current_exe()?;
    let id = std::env::var(INSIDE).context(INSIDE)?;
    let cgroups = Cgroups::detect()?;
    let cpu_group = cgroups.realtime_group().map(fs::File::open).transpose()?;
    let refusal = realtime::probe().context("chrt")?;
    cgroups.become_root(&id)?;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWUTS)
        .context("new mount, network, ipc and uts namespaces")?;
    sethostname("lab")?;
    detach_mounts()?;
    mount_on(Path::new("/proc"), "proc", None)?;
    // A new /sys shows the interfaces of this network namespace. It hides the cgroup mounts, so they follow.
    mount_on(Path::new("/sys"), "sysfs", None)?;
    cgroups.mount()?;
    mount_on(Path::new("/run"), "tmpfs", Some("mode=755"))?;
    for directory in ["/run/netns", "/run/lock", SITE_DIRECTORY] {
        fs::create_dir_all(directory)?;
    }
    realtime::link(cpu_group)?;
    let site = Command::new(this_command)
        .args(std::env::args_os().skip(1))
        .env_remove(ROLE)
        .envs(refusal)
        .stdin(Stdio::null())
        .spawn()
        .context("starting the command inside the sandbox")?;
    let code = reap_until(i32::try_from(site.id())?)?;
    if code == 0 && Path::new(KEPT).exists() {
        report_kept()?;
        return reap_for_ever();
    }
    std::process::exit(code);
}

/// Reports through standard input that the site stays. Then closes the terminal and all pipes, so that their readers
/// end.
pub(super) fn report_kept() -> Result<()> {
    std::io::stdin().as_fd().try_clone_to_owned().map(fs::File::from)?.write_all(b"k")?;
    let null = fs::OpenOptions::new().read(true).write(true).open("/dev/null")?;
    dup2_stdout(&null)?;
    dup2_stderr(&null)?;
    Ok(dup2_stdin(&null)?)
}

/// Asks the kernel to kill this process when the one that started it dies.
///
/// Then checks that the parent still lives. Standard input is the writing end of a pipe, and only the parent has the
/// reading end. `poll` shows an error if the parent has died.
pub(super) fn die_with_parent() -> Result<()> {
    set_pdeathsig(Signal::SIGKILL).context("parent-death signal")?;
    let input = std::io::stdin();
    let mut ends = [PollFd::new(input.as_fd(), PollFlags::empty())];
    poll(&mut ends, PollTimeout::ZERO)?;
    if ends[0].revents().is_some_and(|events| events.contains(PollFlags::POLLERR)) {
        bail!("the process that started this one is gone");
    }
    Ok(())
}

/// Reaps children until `awaited` ends. Returns its exit code.
fn reap_until(awaited: i32) -> Result<i32> {
    loop {
        match waitpid(Pid::from_raw(-1), None) {
            Ok(WaitStatus::Exited(pid, code)) if pid.as_raw() == awaited => return Ok(code),
            // A shell returns the same code.
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid.as_raw() == awaited => return Ok(128 + signal as i32),
            Ok(_) | Err(nix::Error::EINTR) => {}
            Err(error) => return Err(error).context("waiting for the site's process"),
        }
    }
}

/// Reaps all orphans of a pid namespace, as its first process must.
///
/// Returns only with an error. Starts no process, so no process inherits the blocked signal.
pub(crate) fn reap_for_ever() -> Result<()> {
    let children = SigSet::from_iter([Signal::SIGCHLD]);
    children.thread_block()?;
    loop {
        // One signal can stand for several children.
        while waitpid(Pid::from_raw(-1), Some(WaitPidFlag::WNOHANG))
            .is_ok_and(|status| status != WaitStatus::StillAlive)
        {}
        children.wait().context("waiting for children")?;
    }
}
