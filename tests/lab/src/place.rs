//! Where a process of the site runs: in the sandbox, in the network namespace of a host, or on a node.
//!
//! A node is a set of namespaces: pid, mount, network, ipc, uts and cgroup. Its first process keeps them. When that
//! process ends, the kernel ends all processes of the node, as a power cut does.
//!
//! A program enters a node through this executable. A thread whose children belong to the node's pid namespace starts
//! it in the role `join`. That process enters the other namespaces and the control group, and then executes the program
//! (`exec`).

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread;

use anyhow::{Context, Result, bail};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::SigSet;
use nix::unistd::{chroot, fchdir, sethostname};

use crate::cgroups::Cgroups;
use crate::netns::Netns;
use crate::realtime;
use crate::sandbox::init::reap_for_ever;
use crate::sandbox::{ROLE, SITE_DIRECTORY, bind, detach_mounts, mount_on, propagate};

/// The name of the node, for a process in the role `node` or `join`.
const NODE: &str = "IRONLB_LAB_NODE";
/// A node's first process prints this line when its mounts are ready.
const READY: &str = "ready";

/// Where a process can start.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    /// In the sandbox. This is the host of the control plane.
    Sandbox,
    /// On the node with this name.
    Node(String),
    /// In the sandbox, but in the network namespace of the host with this name.
    Host(String),
}

impl Place {
    /// A command that runs here. Set its streams and environment, then call [`Place::spawn`] or [`Place::output`] of
    /// the same place.
    pub(crate) fn command(&self, argv: &[String]) -> Result<Command> {
        let (program, arguments) = argv.split_first().context("an empty command")?;
        Ok(match self {
            Self::Sandbox | Self::Host(_) => {
                let mut command = Command::new(program);
                command.args(arguments);
                command
            }
            Self::Node(node) => {
                let mut command = Command::new(std::env::current_exe()?);
                command.args(argv).env(ROLE, "join").env(NODE, node);
                command
            }
        })
    }

    /// Starts the command in its own process group. So signals from the terminal reach only the supervisor.
    pub(crate) fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(0);
        self.inside(|| command.spawn())
    }

    /// Runs the command to its end and returns its output.
    pub(crate) fn output(&self, command: &mut Command) -> io::Result<Output> {
        self.inside(|| command.output())
    }

    fn inside<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        match self {
            Self::Sandbox => work(),
            Self::Host(host) => Netns::named(host).run(work)?,
            Self::Node(node) => in_pid_namespace(node, work),
        }
    }
}

/// The directory of a node below [`SITE_DIRECTORY`].
pub(crate) fn node_directory(node: &str) -> PathBuf {
    Path::new(SITE_DIRECTORY).join(node)
}

/// The node's first process. The id is valid in the sandbox. None while the node has no power.
pub(crate) fn first_process_of(node: &str) -> Option<u32> {
    fs::read_to_string(node_directory(node).join("first")).ok()?.trim().parse().ok()
}

/// Starts the node's first process in the node's network namespace, and waits until it is ready.
pub(crate) fn boot(node: &str) -> Result<Child> {
    let mut child = Netns::named(node)
        .run(|| {
            unshare(CloneFlags::CLONE_NEWPID)?;
            let mut command = Command::new(std::env::current_exe()?);
            command
                .env(ROLE, "node")
                .env(NODE, node)
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .process_group(0)
                .spawn()
        })?
        .with_context(|| format!("starting the first process of {node}"))?;
    let mut line = String::new();
    if let Some(output) = child.stdout.take() {
        BufReader::new(output).read_line(&mut line)?;
    }
    if line.trim() != READY {
        let _ = child.kill();
        let _ = child.wait();
        bail!("the first process of {node} failed (see above)");
    }
    fs::write(node_directory(node).join("first"), child.id().to_string())?;
    Ok(child)
}

/// Runs `work` on a thread whose children belong to the node's pid namespace.
fn in_pid_namespace<T: Send>(node: &str, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let worker = thread::Builder::new().name(format!("into-{node}")).spawn_scoped(scope, || {
            enter_pid_namespace(node)?;
            work()
        })?;
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Later children of the calling thread belong to the node's pid namespace.
pub(crate) fn enter_pid_namespace(node: &str) -> io::Result<()> {
    let first = first_process_of(node).ok_or_else(|| io::Error::other(format!("{node} has no power")))?;
    Ok(setns(File::open(format!("/proc/{first}/ns/pid"))?, CloneFlags::CLONE_NEWPID)?)
}

/// Moves the calling process into the namespaces and the root directory of another process. The calling process must
/// have one thread.
pub(crate) fn enter_namespaces(process: u32, names: &[&str]) -> Result<()> {
    let root = File::open(format!("/proc/{process}/root"))?;
    // Opened first: the new mount namespace has another /proc.
    let files: Vec<File> =
        names.iter().map(|name| File::open(format!("/proc/{process}/ns/{name}"))).collect::<io::Result<_>>()?;
    for file in files {
        setns(file, CloneFlags::empty())?;
    }
    // The root of a new mount namespace is the machine's root, even if the site runs in a chroot.
    fchdir(root)?;
    chroot(".")?;
    Ok(())
}

/// The role `join`: enters the node and executes the program in the arguments (`exec`).
pub(crate) fn join_node() -> Result<()> {
    let node = std::env::var(NODE).context(NODE)?;
    let mut argv = std::env::args_os().skip(1);
    let program = argv.next().context("an empty command")?;
    Cgroups::detect()?.join(&node)?;
    let first = first_process_of(&node).with_context(|| format!("{node} has no power"))?;
    enter_namespaces(first, &["cgroup", "ipc", "uts", "net", "mnt"]).with_context(|| format!("entering {node}"))?;
    // The parent may have blocked signals.
    SigSet::all().thread_unblock()?;
    let error = Command::new(&program).args(argv).env_remove(ROLE).env_remove(NODE).exec();
    Err(error).with_context(|| format!("{} on {node}", program.to_string_lossy()))
}

/// The role `node`: pid 1 of a node. Mounts the node's file systems, then reaps orphans.
pub(crate) fn node_process() -> Result<()> {
    let node = std::env::var(NODE).context(NODE)?;
    let cgroups = Cgroups::detect()?;
    let cpu_group = realtime::open();
    cgroups.become_root(&node)?;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWUTS)
        .context("new mount, ipc and uts namespaces")?;
    sethostname(&node)?;
    detach_mounts()?;
    mount_on(Path::new("/proc"), "proc", None)?;
    mount_on(Path::new("/sys"), "sysfs", None)?;
    cgroups.mount()?;
    let directory = node_directory(&node);
    mount_directories(&directory)?;
    realtime::link(cpu_group)?;
    mount_kernel_settings(&directory.join("kernel"))?;
    println!("{READY}");
    let null = fs::OpenOptions::new().write(true).open("/dev/null")?;
    nix::unistd::dup2_stdout(&null)?;
    // A kept site must close the terminal and the pipes of its command.
    nix::unistd::dup2_stderr(&null)?;
    reap_for_ever()
}

/// Mounts the node's own directories at their usual paths, so that all programs use their defaults: /run, /var/log and
/// parts of /var/lib. A power cut empties /run and keeps the others.
fn mount_directories(directory: &Path) -> Result<()> {
    let (run, disk) = (directory.join("run"), directory.join("disk"));
    // The site's directory stays visible at its path below the new /run.
    let site = run.join("lab");
    for directory in [&site, &disk.join("upper"), &disk.join("work"), &disk.join("log")] {
        fs::create_dir_all(directory).with_context(|| directory.display().to_string())?;
    }
    mount(Some(SITE_DIRECTORY), &site, None::<&str>, MsFlags::MS_BIND, None::<&str>).context("the site's directory")?;
    bind(&disk.join("log"), Path::new("/var/log"))?;
    let options = format!("lowerdir=/var/lib,upperdir={0}/upper,workdir={0}/work", disk.display());
    mount_on(Path::new("/var/lib"), "overlay", Some(&options))?;
    for name in ["containerd", "kubelet", "cni"] {
        // Not on the overlay: containerd mounts its own overlays there, and overlays cannot be stacked.
        let (own, path) = (disk.join(name), Path::new("/var/lib").join(name));
        fs::create_dir_all(&own)?;
        fs::create_dir_all(&path)?;
        bind(&own, &path)?;
    }
    bind(&run, Path::new("/run"))?;
    // systemd does the same: what the kubelet mounts for a pod reaches the mount namespace of the runtime.
    propagate("/", MsFlags::MS_SHARED).context("shared mounts")
}

/// Mounts files over the kernel settings that a kubelet would change. They already contain the kubelet's values, so the
/// machine's settings stay unchanged.
fn mount_kernel_settings(directory: &Path) -> Result<()> {
    let settings = [
        ("vm/overcommit_memory", "1"),
        ("vm/panic_on_oom", "0"),
        ("kernel/panic", "10"),
        ("kernel/panic_on_oops", "1"),
        ("kernel/keys/root_maxkeys", "1000000"),
        ("kernel/keys/root_maxbytes", "25000000"),
    ];
    fs::create_dir_all(directory)?;
    for (name, value) in settings {
        let (own, path) = (directory.join(name.replace('/', ".")), Path::new("/proc/sys").join(name));
        fs::write(&own, format!("{value}\n"))?;
        if path.exists() {
            bind(&own, &path)?;
        }
    }
    Ok(())
}
