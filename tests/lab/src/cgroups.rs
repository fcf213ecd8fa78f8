//! Control groups of a site: created with one name in every hierarchy, mounted inside, and removed at the end.
//!
//! Control groups outlive their processes and namespaces. So their name contains their owner. Version 1 has one mount
//! for each controller, version 2 has one mount. `make test-kernel SITE=1` tests version 2 on any machine.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::PATIENCE;
use crate::owner::SiteId;

const ROOT: &str = "/sys/fs/cgroup";
/// Version 2 allows processes only in leaf groups. So the processes of a group are in this child group.
const LEAF: &str = "main";

/// One mounted tree of control groups.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Hierarchy {
    /// The name in `/proc/self/cgroup`: `cpu,cpuacct` or `name=systemd`. Empty for version 2.
    controllers: String,
    /// The directory for new groups: the group of the calling process, or the top group in version 2.
    base: PathBuf,
}

impl Hierarchy {
    fn is_unified(&self) -> bool {
        self.controllers.is_empty()
    }

    fn leaf(&self, group: &str) -> PathBuf {
        let group = self.base.join(group);
        if self.is_unified() { group.join(LEAF) } else { group }
    }
}

/// The hierarchies of this machine, as the calling process sees them.
#[derive(Debug, Clone)]
pub(crate) struct Cgroups {
    hierarchies: Vec<Hierarchy>,
}

impl Cgroups {
    /// Reads the mounted hierarchies and the groups of the calling process.
    pub(crate) fn detect() -> Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup").context("/proc/self/cgroup")?;
        let mounts = fs::read_to_string("/proc/self/mountinfo").context("/proc/self/mountinfo")?;
        let hierarchies = parse(&own, &mounts);
        if hierarchies.is_empty() {
            bail!("no control group hierarchy is mounted (looked for type cgroup and cgroup2 in /proc/self/mountinfo)");
        }
        Ok(Self { hierarchies })
    }

    /// The CPU group of the calling process, if the kernel refuses real-time priority in new groups
    /// (`CONFIG_RT_GROUP_SCHED`).
    pub(crate) fn realtime_group(&self) -> Option<&Path> {
        let mut groups = self.hierarchies.iter().map(|hierarchy| hierarchy.base.as_path());
        groups.find(|group| group.join("cpu.rt_runtime_us").exists())
    }

    /// Creates `group` in every hierarchy.
    pub(crate) fn create(&self, group: &str) -> Result<()> {
        for hierarchy in &self.hierarchies {
            let directory = hierarchy.base.join(group);
            if hierarchy.is_unified() {
                delegate(&hierarchy.base);
            }
            fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
            // A new cpuset is empty. It accepts processes only after it has CPUs and memory.
            for file in ["cpuset.cpus", "cpuset.mems"] {
                if let Ok(parents) = fs::read_to_string(hierarchy.base.join(file))
                    && !hierarchy.is_unified()
                {
                    fs::write(directory.join(file), parents.trim())
                        .with_context(|| format!("{}/{file}", directory.display()))?;
                }
            }
        }
        Ok(())
    }

    /// Moves the calling process into `group`. Makes `group` the root of a new cgroup namespace.
    pub(crate) fn become_root(&self, group: &str) -> Result<()> {
        for hierarchy in &self.hierarchies {
            move_here(&hierarchy.base.join(group))?;
        }
        unshare(CloneFlags::CLONE_NEWCGROUP).context("a new cgroup namespace")?;
        for hierarchy in self.hierarchies.iter().filter(|hierarchy| hierarchy.is_unified()) {
            let leaf = hierarchy.leaf(group);
            fs::create_dir_all(&leaf)?;
            move_here(&leaf)?;
            delegate(&hierarchy.base.join(group));
        }
        Ok(())
    }

    /// Moves the calling process into `group`.
    pub(crate) fn join(&self, group: &str) -> Result<()> {
        self.hierarchies.iter().try_for_each(|hierarchy| move_here(&hierarchy.leaf(group)))
    }

    /// Moves the calling process into the group of a site, before it enters the site's cgroup namespace from outside.
    ///
    /// systemd mounts version 2 with `nsdelegate`. Then a process in the namespace cannot move from a group outside to
    /// that of a node.
    pub(crate) fn visit(&self, site: &str) -> Result<()> {
        if self.hierarchies.iter().all(Hierarchy::is_unified) { self.join(site) } else { Ok(()) }
    }

    /// Mounts the hierarchies below `/sys/fs/cgroup`, as the current cgroup namespace shows them.
    pub(crate) fn mount(&self) -> Result<()> {
        // Removes the mounts that were copied from the old namespace. runc would use the first mount in the list.
        let mounts = fs::read_to_string("/proc/self/mountinfo").context("/proc/self/mountinfo")?;
        for (point, _, _) in mounts.lines().filter_map(cgroup_mount) {
            // A mount below the new /sys cannot be reached and is harmless.
            let _ = umount2(point, MntFlags::MNT_DETACH);
        }
        if let [only] = self.hierarchies.as_slice()
            && only.is_unified()
        {
            return mount_at(ROOT, "cgroup2", None);
        }
        mount_at(ROOT, "tmpfs", Some("mode=755"))?;
        for hierarchy in &self.hierarchies {
            let name = hierarchy.controllers.trim_start_matches("name=");
            let directory = format!("{ROOT}/{name}");
            fs::create_dir_all(&directory)?;
            let named = hierarchy.controllers.starts_with("name=");
            let options = if named { format!("none,{}", hierarchy.controllers) } else { hierarchy.controllers.clone() };
            mount_at(&directory, "cgroup", Some(&options))?;
            // Several controllers can share a hierarchy, but programs look for a directory with the name of each
            // controller.
            for alias in name.split(',').filter(|alias| *alias != name) {
                std::os::unix::fs::symlink(name, format!("{ROOT}/{alias}"))?;
            }
        }
        Ok(())
    }

    /// The ids of all processes in `group` and below.
    pub(crate) fn processes(&self, group: &str) -> Vec<u32> {
        let pids = |hierarchy: &&Hierarchy| hierarchy.is_unified() || hierarchy.controllers.contains("pids");
        let Some(hierarchy) = self.hierarchies.iter().find(pids).or(self.hierarchies.first()) else {
            return Vec::new();
        };
        let mut found: Vec<u32> =
            tree(&hierarchy.base.join(group)).iter().flat_map(|directory| members(directory)).collect();
        found.sort_unstable();
        found
    }

    /// Kills the processes in `group` and removes it from every hierarchy.
    pub(crate) fn remove(&self, group: &str) -> Result<()> {
        self.hierarchies.iter().try_for_each(|hierarchy| remove_tree(&hierarchy.base.join(group)))
    }
}

/// Removes the groups of sites whose owner is gone.
pub(crate) fn sweep() -> Result<()> {
    let mounts = fs::read_to_string("/proc/self/mountinfo").context("/proc/self/mountinfo")?;
    let all = mounts.lines().filter_map(cgroup_mount).flat_map(|(point, _, _)| tree(Path::new(point)));
    let is_left = |directory: &PathBuf| {
        let id = directory.file_name().and_then(|name| SiteId::parse(&name.to_string_lossy()));
        id.is_some_and(|id| id.is_gone())
    };
    all.filter(is_left).collect::<Vec<_>>().iter().try_for_each(|directory| remove_tree(directory))
}

/// Mount point, root and options of a cgroup mount in a line of mountinfo. Version 2 has the option `unified`.
fn cgroup_mount(line: &str) -> Option<(&str, &str, String)> {
    let (place, kind) = line.split_once(" - ")?;
    let mut place = place.split(' ').skip(3);
    let (root, point) = (place.next()?, place.next()?);
    let mut kind = kind.split(' ');
    match kind.next()? {
        "cgroup" => Some((point, root, kind.nth(1)?.to_owned())),
        "cgroup2" => Some((point, root, "unified".to_owned())),
        _ => None,
    }
}

fn parse(own: &str, mounts: &str) -> Vec<Hierarchy> {
    let mounts: Vec<_> = mounts.lines().filter_map(cgroup_mount).collect();
    let mut version1 = Vec::new();
    let mut version2 = None;
    for line in own.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { continue };
        let carries = |options: &str| match controllers {
            "" => options == "unified",
            some => some.split(',').all(|controller| options.split(',').any(|option| option == controller)),
        };
        let Some((point, root, _)) = mounts.iter().find(|(_, _, options)| carries(options)) else { continue };
        let inside = path.strip_prefix(root).unwrap_or(path).trim_start_matches('/');
        // The calling process is outside the cgroup namespace. Its groups are below the root of the namespace.
        let inside = if inside.starts_with("..") { "" } else { inside };
        if controllers.is_empty() {
            version2 = Some(Hierarchy { controllers: String::new(), base: PathBuf::from(point) });
        } else {
            version1.push(Hierarchy { controllers: controllers.to_owned(), base: Path::new(point).join(inside) });
        }
    }
    // If both versions are mounted ("hybrid"), version 1 has the controllers.
    if version1.iter().any(|hierarchy| hierarchy.controllers.contains("memory")) {
        version1
    } else {
        version2.into_iter().collect()
    }
}

fn move_here(directory: &Path) -> Result<()> {
    let file = directory.join("cgroup.procs");
    // 0 means the writing process (cgroups(7)).
    fs::write(&file, "0").with_context(|| format!("cannot move into {}", directory.display()))
}

/// Enables controllers for the children of `directory` (version 2). One write for each: a missing controller fails the
/// whole write.
fn delegate(directory: &Path) {
    for controller in ["cpuset", "cpu", "io", "memory", "pids"] {
        let _ = fs::write(directory.join("cgroup.subtree_control"), format!("+{controller}"));
    }
}

fn mount_at(target: &str, kind: &str, options: Option<&str>) -> Result<()> {
    mount(Some(kind), target, Some(kind), MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC, options)
        .with_context(|| format!("mount {kind} ({}) on {target}", options.unwrap_or_default()))
}

fn members(directory: &Path) -> Vec<u32> {
    let text = fs::read_to_string(directory.join("cgroup.procs")).unwrap_or_default();
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

/// `directory` and all directories below it, the deepest first.
fn tree(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let children = fs::read_dir(directory).into_iter().flatten().flatten();
    for child in children.filter(|child| child.file_type().is_ok_and(|kind| kind.is_dir())) {
        found.extend(tree(&child.path()));
    }
    if directory.exists() {
        found.push(directory.to_owned());
    }
    found
}

fn remove_tree(directory: &Path) -> Result<()> {
    // A killed process leaves its group when it next gets a CPU. A busy machine delays that.
    let deadline = Instant::now() + PATIENCE;
    loop {
        let directories = tree(directory);
        for pid in directories.iter().flat_map(|directory| members(directory)) {
            let _ = kill(Pid::from_raw(i32::try_from(pid)?), Signal::SIGKILL);
        }
        let mut left = None;
        for directory in &directories {
            left = fs::remove_dir(directory).err().filter(|error| error.kind() != io::ErrorKind::NotFound).or(left);
        }
        match left {
            None => return Ok(()),
            Some(error) if Instant::now() > deadline => {
                return Err(error).with_context(|| format!("cannot remove {}", directory.display()));
            }
            Some(_) => thread::sleep(Duration::from_millis(10)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &str = "\
30 24 0:26 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755
31 30 0:27 / /sys/fs/cgroup/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct
32 30 0:28 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
33 30 0:29 / /sys/fs/cgroup/systemd rw - cgroup cgroup rw,xattr,name=systemd
34 30 0:30 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw
";

    fn bases(own: &str, mounts: &str) -> Vec<(String, String)> {
        let found = parse(own, mounts).into_iter();
        found.map(|hierarchy| (hierarchy.controllers, hierarchy.base.display().to_string())).collect()
    }

    #[test]
    fn version_1_creates_groups_below_the_callers_group() {
        let own = "4:memory:/user/7\n3:cpu,cpuacct:/\n2:name=systemd:/\n0::/\n";
        let expected = [
            ("memory", "/sys/fs/cgroup/memory/user/7"),
            ("cpu,cpuacct", "/sys/fs/cgroup/cpu,cpuacct/"),
            ("name=systemd", "/sys/fs/cgroup/systemd/"),
        ];
        assert_eq!(bases(own, VERSION_1), expected.map(|(a, b)| (a.to_owned(), b.to_owned())));
    }

    #[test]
    fn a_process_outside_the_namespace_creates_groups_at_its_root() {
        let expected = ("memory".to_owned(), "/sys/fs/cgroup/memory/".to_owned());
        assert_eq!(bases("4:memory:/../8\n", VERSION_1), [expected]);
    }

    #[test]
    fn version_2_creates_groups_at_the_top() {
        let mounts = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";
        assert_eq!(bases("0::/user.slice/session-1.scope\n", mounts), [(String::new(), "/sys/fs/cgroup".to_owned())]);
    }

    #[test]
    fn the_root_of_a_bind_mount_is_removed_from_the_path() {
        let mounts = "32 30 0:28 /docker/abc /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n";
        let expected = ("memory".to_owned(), "/sys/fs/cgroup/memory/x".to_owned());
        assert_eq!(bases("4:memory:/docker/abc/x\n", mounts), [expected]);
    }
}
