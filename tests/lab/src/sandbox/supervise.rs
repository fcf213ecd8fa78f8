//! Runs outside the sandbox: starts it, waits for it, and removes what remains.

use std::fs;
use std::io::{PipeReader, Read, pipe};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;

use anyhow::{Context, Result, bail};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::{Pid, geteuid, setsid};

use super::{INSIDE, ROLE, Sandbox, State, init, remove_proxy, state_directory, sweep};
use crate::cgroups::Cgroups;
use crate::owner::SiteId;
use crate::slots;

/// Starts the sandbox's first process and waits for its end. `detached` is true if a command waits for this process.
pub(super) fn supervisor(detached: bool) -> Result<Sandbox> {
    if !geteuid().is_root() {
        bail!("the lab makes namespaces, bridges and control groups and must be run as root");
    }
    if detached {
        setsid().context("a session of its own")?;
        init::die_with_parent()?;
    }
    sweep().context("removing the remains of earlier sites")?;
    load_modules();
    let slot = slots::take()?;
    let id = SiteId::of_this_process()?;
    let cgroups = Cgroups::detect()?;
    cgroups.create(&id.to_string())?;
    let signals = block_signals()?;

    // From here on, this process cannot start a thread: its children belong to another pid namespace.
    let (reader, writer) = pipe()?;
    let started = signals.start(Signal::SIGKILL, || {
        unshare(CloneFlags::CLONE_NEWPID).context("a new pid namespace")?;
        let mut command = this_command("first")?;
        command.env(INSIDE, id.to_string()).stdin(writer).spawn().context("starting the sandbox")
    });
    let outcome = started.and_then(|mut first| {
        let mut state =
            State { id: id.to_string(), first_process: first.id(), command: std::env::args().collect(), kept: false };
        state.write()?;
        let kept = || {
            state.kept = true;
            state.write()?;
            if detached { detach_from_command() } else { Ok(()) }
        };
        let ended = wait(&mut first, reader, kept);
        let _ = first.kill();
        let _ = first.wait();
        ended
    });
    let _ = fs::remove_file(state_directory()?.join(format!("{id}.json")));
    cgroups.remove(&id.to_string())?;
    drop(slot);
    std::process::exit(outcome?);
}

/// Starts a supervisor in its own session. Waits until the site ends or reports that it stays.
pub(super) fn start_detached() -> Result<Sandbox> {
    let signals = block_signals()?;
    let (reader, writer) = pipe()?;
    let mut supervisor = signals.start(Signal::SIGTERM, || {
        this_command("supervisor")?.stdin(writer).spawn().context("starting the supervisor")
    })?;
    let mut kept = false;
    let when_kept = || {
        kept = true;
        Ok(())
    };
    let code = wait(&mut supervisor, reader, when_kept);
    std::process::exit(if kept { 0 } else { code? });
}

/// Loads kernel modules that the kernel does not load by itself. A missing module is no error.
fn load_modules() {
    let settings = Path::new("/proc/sys/net/bridge");
    let was_loaded = settings.exists();
    let _ = Command::new("modprobe").args(["-qa", "br_netfilter", "overlay"]).stderr(Stdio::null()).status();
    if was_loaded {
        return;
    }
    // `br_netfilter` sends the bridged frames of this machine through its FORWARD chain. With a policy of DROP (Docker,
    // ufw), that cuts off virtual machines. The nodes have their own settings, in their network namespaces.
    for tables in ["iptables", "ip6tables", "arptables"] {
        let _ = fs::write(settings.join(format!("bridge-nf-call-{tables}")), "0");
    }
}

fn this_command(role: &str) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(std::env::args_os().skip(1)).env(ROLE, role);
    remove_proxy(&mut command);
    Ok(command)
}

/// Waits until the child closes its end of the pipe, which happens at its end. Returns its exit code.
///
/// A byte on the pipe means that the site stays. Then this function calls `when_kept`, and a waiting command returns at
/// once.
fn wait(child: &mut Child, mut pipe: PipeReader, when_kept: impl FnOnce() -> Result<()>) -> Result<i32> {
    let mut byte = [0];
    if pipe.read(&mut byte)? > 0 {
        when_kept()?;
        if std::env::var(ROLE).is_err() {
            return Ok(0);
        }
    }
    let status = child.wait()?;
    Ok(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default()))
}

/// Reports to the waiting command that the site stays. Afterwards the supervisor survives the end of that command.
fn detach_from_command() -> Result<()> {
    set_pdeathsig(None)?;
    init::report_kept()
}

/// Signals that end a command. They are blocked until a child exists.
struct Signals(SigSet);

fn block_signals() -> Result<Signals> {
    let set = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]);
    set.thread_block()?;
    Ok(Signals(set))
}

impl Signals {
    /// Starts a child. A signal to this process ends the child with `signal`, and then this process.
    fn start(self, signal: Signal, spawn: impl FnOnce() -> Result<Child>) -> Result<Child> {
        // The thread starts before the child: with a new pid namespace no thread can start.
        let (sender, receiver) = std::sync::mpsc::channel::<i32>();
        thread::spawn(move || {
            let Ok(child) = receiver.recv() else { return };
            while self.0.wait().is_ok() {
                let _ = kill(Pid::from_raw(child), signal);
            }
        });
        let child = spawn()?;
        sender.send(i32::try_from(child.id())?).context("the thread that waits for signals")?;
        Ok(child)
    }
}
