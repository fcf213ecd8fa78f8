//! Lets pods use real-time priority, also with control groups of version 1.
//!
//! A kernel with `CONFIG_RT_GROUP_SCHED` refuses real-time priority in each new CPU group. Speakers would then wait for
//! the processes of all sites and miss their hellos. So containers run in the CPU group of the command that started the
//! site. All their other groups stay the same.
//!
//! No mount of a site shows that CPU group. The first processes of the site and of each node keep its directory open.

use std::fs::{self, File};
use std::io;
use std::os::fd::IntoRawFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

/// A link to the CPU group, in the site and on each node. It is missing if the kernel needs no such group.
const LINK: &str = "/run/cpu-group";

/// An environment variable. It is set in a site if the machine refuses real-time priority.
const REFUSED: &str = "IRONLB_LAB_REALTIME_REFUSED";

/// True if the command that started this site could get real-time priority.
#[must_use]
pub fn is_allowed() -> bool {
    std::env::var_os(REFUSED).is_none()
}

/// The environment for [`is_allowed`]. Call it before the process enters the control groups of the site.
pub(crate) fn probe() -> io::Result<Option<(&'static str, &'static str)>> {
    let tried = Command::new("chrt").args(["--fifo", "1", "true"]).output()?;
    Ok((!tried.status.success()).then_some((REFUSED, "1")))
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
