//! Lets pods use real-time priority, also with control groups of version 1.
//!
//! A kernel with `CONFIG_RT_GROUP_SCHED` refuses real-time priority in each new CPU group. Speakers would then wait for the processes of all
//! sites and miss their hellos. So containers run in the CPU group of the command that started the site. All their other groups stay the same.
//!
//! No mount of a site shows that CPU group. The first processes of the site and of each node keep its folder open.

use std::fs::{self, File};
use std::io;
use std::os::fd::IntoRawFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

/// A link to the CPU group, in the site and on each node. It is missing if the kernel needs no such group.
const LINK: &str = "/run/cpu-group";

/// True if a process in the CPU group of the containers can get real-time priority. Call it inside a site.
#[must_use]
pub fn is_allowed() -> bool {
    let script = format!("[ ! -e {LINK} ] || echo 0 >{LINK}/cgroup.procs; chrt --fifo 1 true");
    Command::new("sh").args(["-c", &script]).output().is_ok_and(|output| output.status.success())
}

/// Opens the CPU group of the site, for a node.
pub(crate) fn open() -> Option<File> {
    File::open(LINK).ok()
}

/// Keeps `group` open and links to it. The caller is pid 1 and has mounted its own /run.
pub(crate) fn link(group: Option<File>) -> io::Result<()> {
    group.map_or(Ok(()), |group| symlink(format!("/proc/1/fd/{}", group.into_raw_fd()), LINK))
}

/// Writes a script that containerd calls instead of runc. The script moves each container before its program starts.
pub(crate) fn write_runc(path: &Path) -> io::Result<()> {
    let script = format!(
        r#"#!/bin/sh
for argument; do
    [ "$previous" != --pid-file ] || pid_file=$argument
    [ "$previous $argument" != "create --bundle" ] || creates=yes
    previous=$argument
done
[ "$creates" ] && [ -e {LINK} ] || exec runc "$@"
runc "$@" && cat "$pid_file" >{LINK}/cgroup.procs
"#
    );
    fs::write(path, script)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}
