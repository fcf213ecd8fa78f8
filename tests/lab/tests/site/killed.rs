//! After a kill of any process at any moment, the next start of a site removes all remains.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_lab::PATIENCE;
use ironlb_lab::sandbox::State;

use crate::parts;

/// Times at which the test kills the supervisor, in milliseconds from its start.
/// A site with two nodes is Ready after about 4 s and has pods after about
/// 10 s. So these moments cover all stages. [`random_moments`] adds more.
const MOMENTS: [u64; 6] = [3, 30, 300, 900, 2_500, LAST];
const LAST: u64 = 12_000;

/// A complete site has more namespaces than this.
const OF_A_SITE: usize = 12;

/// The time between two looks at the machine. Each look reads files of all processes, and other sites have thousands.
const PAUSE: Duration = Duration::from_millis(300);

/// The number of random moments.
const RANDOM_MOMENTS: u64 = 1;
const RANDOM_MOMENTS_IN_SOAK: u64 = 30;

/// Repeats a random moment that failed, in milliseconds.
const MOMENT: &str = "IRONLB_KILL_AFTER";

/// Everything that a site could leave on the machine.
#[derive(Debug, Default, PartialEq, Eq)]
struct Machine {
    links: BTreeSet<String>,
    mounts: BTreeSet<String>,
    namespaces_by_name: BTreeSet<String>,
    /// The namespaces of processes that belong to no site, by kind and inode.
    namespaces: BTreeSet<String>,
    /// Control groups without processes that belong neither to a site nor to systemd. systemd changes its own groups at
    /// any time.
    groups: BTreeSet<String>,
    processes_of_ours: BTreeSet<u32>,
    /// Directories that the programs of a node would create outside the node's own directories.
    directories: BTreeSet<String>,
}

/// Kills sites at many moments and compares the machine before and after.
pub(crate) fn leaves_nothing() -> Result<()> {
    parts::run_part("nothing")?;
    let before = Machine::now()?;
    let moments: Vec<u64> = match std::env::var(MOMENT) {
        Ok(moment) => vec![moment.parse().with_context(|| format!("{MOMENT}={moment}"))?],
        Err(_) => MOMENTS.into_iter().chain(random_moments()?).collect(),
    };
    for moment in moments {
        let mut site = parts::start("live")?;
        sleep(Duration::from_millis(moment));
        let mark = format!(".{}.", site.id());
        // At the first moments nothing exists yet. Later moments wait for a slow machine.
        if moment >= 900 {
            until("control groups of the site", || Ok(!groups_of(site.id())?.is_empty()))?;
        }
        if moment >= LAST {
            until("the namespaces of a site", || Ok(namespaces_in(&mark)?.len() > OF_A_SITE))?;
        }
        let namespaces = namespaces_in(&mark)?;
        site.kill()?;
        site.wait()?;
        // The next start of any site.
        parts::run_part("nothing")?;
        leaves_no_trace(&format!(".{}.", site.id())).with_context(|| format!("killed after {moment} ms"))?;
        before.wait_until_restored(&namespaces).with_context(|| format!("killed after {moment} ms"))?;
    }
    Ok(())
}

/// Starts two sites at the same moment, and kills their parent when the pods of both answer. Both sites must end and
/// leave nothing.
pub(crate) fn leaves_no_children() -> Result<()> {
    parts::run_part("nothing")?;
    let before = Machine::now()?;
    let mut parent = parts::command("side_by_side")?.stdout(Stdio::piped()).spawn()?;
    let id = parent.id();
    let marks = || -> Result<Vec<String>> {
        let supervisors = fs::read_to_string(format!("/proc/{id}/task/{id}/children"))?;
        Ok(supervisors.split_whitespace().map(|pid| format!(".{pid}.")).collect())
    };
    let output = BufReader::new(parent.stdout.take().context("its standard output")?);
    let serving = output.lines().map_while(Result::ok).inspect(|line| println!("{line}"));
    ensure!(serving.filter(|line| line == parts::SERVES).take(2).count() == 2, "not both sites serve");
    let marks = marks()?;
    let mut namespaces = BTreeSet::new();
    for mark in &marks {
        namespaces.extend(namespaces_in(mark)?);
    }
    parent.kill()?;
    parent.wait()?;
    // Each site removes its own remains without a next start. Its parent is dead, so this test waits.
    let deadline = Instant::now() + PATIENCE;
    for mark in marks {
        while let Err(left) = leaves_no_trace(&mark) {
            ensure!(Instant::now() < deadline, "{left:#}");
            sleep(PAUSE);
        }
    }
    before.wait_until_restored(&namespaces)
}

/// Waits until `is_so` returns true.
fn until(what: &str, is_so: impl Fn() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    while !is_so()? {
        ensure!(Instant::now() < deadline, "waited too long for {what}");
        sleep(PAUSE);
    }
    Ok(())
}

/// Random moments. They are printed, so that a failed one can be repeated.
fn random_moments() -> Result<Vec<u64>> {
    let soak = std::env::var_os("IRONLB_SOAK").is_some_and(|value| value == "1");
    let count = if soak { RANDOM_MOMENTS_IN_SOAK } else { RANDOM_MOMENTS };
    let seed = u64::from(SystemTime::UNIX_EPOCH.elapsed()?.subsec_nanos());
    // A linear congruential generator with Knuth's MMIX constants. Its higher bits are random enough.
    let next = |state: u64| state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    let states = std::iter::successors(Some(next(seed)), |state| Some(next(*state)));
    let moments: Vec<u64> = (0..count).zip(states).map(|(_, state)| (state >> 33) % LAST).collect();
    println!("random kills after {moments:?} ms, seed {seed} ({MOMENT}=MILLISECONDS repeats one)");
    Ok(moments)
}

/// Kills the two main processes of a site, one in each round. The supervisor removes all remains at once.
pub(crate) fn supervisor_removes_remains() -> Result<()> {
    for victim in ["the sandbox's first process", "the site's process"] {
        let mut site = parts::start("live")?;
        let mark = format!(".{}.", site.id());
        let listed = || Ok::<_, anyhow::Error>(State::all()?.into_iter().find(|state| state.id.contains(&mark)));
        until("the site in the list of sites, with all its namespaces", || {
            Ok(listed()?.is_some() && namespaces_in(&mark)?.len() > OF_A_SITE)
        })?;
        let state = listed()?.context("it is not listed any more")?;
        let first = state.first_process;
        // The site's process is the first child of the sandbox's first process.
        let inner = fs::read_to_string(format!("/proc/{first}/task/{first}/children"))?;
        let inner = inner.split_whitespace().next().context("the first process has no child")?.to_owned();
        let pid = if victim.starts_with("the sandbox") { first.to_string() } else { inner };
        let killed = Command::new("kill").args(["-9", &pid]).status()?;
        ensure!(killed.success(), "kill: {killed}");
        let status = site.wait()?;
        ensure!(!status.success(), "the command reports success although {victim} was killed");
        leaves_no_trace(&mark).with_context(|| format!("{victim} was killed"))?;
    }
    Ok(())
}

/// Fails if a process, control group or state file has `mark` in its name. `mark` is a part of the site's name.
pub(crate) fn leaves_no_trace(mark: &str) -> Result<()> {
    // The kernel removes a pid namespace with a delay. Its processes are dead but still listed.
    let deadline = Instant::now() + PATIENCE;
    loop {
        let processes = processes_in(mark)?;
        if processes.is_empty() {
            break;
        }
        ensure!(Instant::now() < deadline, "processes {processes:?} of {mark} are left");
        sleep(PAUSE);
    }
    let groups = walk(Path::new("/sys/fs/cgroup")).into_iter().filter(|path| path.contains(mark));
    let groups: Vec<String> = groups.filter(|path| path.contains("ironlb-lab.")).collect();
    ensure!(groups.is_empty(), "control groups are left: {groups:?}");
    let listed: Vec<String> = State::all()?.into_iter().map(|site| site.id).filter(|id| id.contains(mark)).collect();
    ensure!(listed.is_empty(), "listed as running: {listed:?}");
    Ok(())
}

impl Machine {
    fn now() -> Result<Self> {
        let links = Command::new("ip").args(["-o", "link"]).output().context("ip link")?;
        let name = |line: &str| line.split(':').nth(1).unwrap_or_default().trim().to_owned();
        // Source, target and type of each mount, without its number.
        let mounts = fs::read_to_string("/proc/self/mounts")?;
        let named = fs::read_dir("/run/netns").into_iter().flatten().flatten();
        Ok(Self {
            links: String::from_utf8_lossy(&links.stdout).lines().map(name).collect(),
            mounts: mounts.lines().map(str::to_owned).collect(),
            namespaces_by_name: named.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect(),
            namespaces: namespaces(|groups| !groups.contains("ironlb-lab."))?,
            groups: walk(Path::new("/sys/fs/cgroup")).into_iter().filter(|path| is_unowned(path)).collect(),
            processes_of_ours: descendants()?,
            directories: ["/opt", "/etc", "/run", "/var/lib", "/var/log", "/usr/libexec"]
                .into_iter()
                .flat_map(two_deep)
                .collect(),
        })
    }

    /// Waits until nothing new is on the machine. Only namespaces of the site count: other programs may create some.
    /// The kernel gives the number of an ended namespace to the next one. So a namespace of another site does not
    /// count.
    fn wait_until_restored(&self, of_site: &BTreeSet<String>) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let mut left = Self::now()?.without(self);
            // The supervisor of another site belongs to no control group of that site, and has its pid namespace for
            // children.
            let of_others = namespaces(|groups| groups.contains("ironlb-lab."))?;
            left.namespaces.retain(|namespace| of_site.contains(namespace) && !of_others.contains(namespace));
            if left == Self::default() {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "left are {left:?}");
            sleep(PAUSE);
        }
    }

    /// Everything that is new since `earlier`.
    fn without(self, earlier: &Self) -> Self {
        Self {
            namespaces: &self.namespaces - &earlier.namespaces,
            groups: &self.groups - &earlier.groups,
            links: &self.links - &earlier.links,
            mounts: &self.mounts - &earlier.mounts,
            namespaces_by_name: &self.namespaces_by_name - &earlier.namespaces_by_name,
            processes_of_ours: &self.processes_of_ours - &earlier.processes_of_ours,
            directories: &self.directories - &earlier.directories,
        }
    }
}

/// The control groups of the site with this supervisor.
fn groups_of(supervisor: u32) -> Result<Vec<String>> {
    let mark = format!(".{supervisor}.");
    Ok(walk(Path::new("/sys/fs/cgroup"))
        .into_iter()
        .filter(|path| path.contains("ironlb-lab.") && path.contains(&mark))
        .collect())
}

/// The processes whose control group has `mark` in its name. All processes of a site are in such groups.
fn processes_in(mark: &str) -> Result<Vec<u32>> {
    let mut found = Vec::new();
    for pid in all_processes()? {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        if groups.lines().any(|line| line.contains("ironlb-lab.") && line.contains(mark)) {
            found.push(pid);
        }
    }
    Ok(found)
}

/// The namespaces of the processes whose control group has `mark` in its name.
fn namespaces_in(mark: &str) -> Result<BTreeSet<String>> {
    namespaces(|groups| groups.lines().any(|line| line.contains("ironlb-lab.") && line.contains(mark)))
}

/// The namespaces of all processes whose `/proc/PID/cgroup` matches, such as `net:[4026532008]`.
fn namespaces(of: impl Fn(&str) -> bool) -> Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for pid in all_processes()? {
        // The process has ended.
        let Ok(groups) = fs::read_to_string(format!("/proc/{pid}/cgroup")) else { continue };
        if of(&groups) {
            let links = fs::read_dir(format!("/proc/{pid}/ns")).into_iter().flatten().flatten();
            let names = links.filter_map(|link| fs::read_link(link.path()).ok());
            found.extend(names.map(|name| name.display().to_string()));
        }
    }
    Ok(found)
}

fn is_unowned(group: &str) -> bool {
    let owned = ["ironlb-lab.", ".slice", ".scope", ".service"].iter().any(|owner| group.contains(owner));
    !owned && fs::read_to_string(format!("{group}/cgroup.procs")).is_ok_and(|processes| processes.is_empty())
}

/// All running descendants of this process.
fn descendants() -> Result<BTreeSet<u32>> {
    let mut found = BTreeSet::from([std::process::id()]);
    loop {
        let before = found.len();
        for pid in all_processes()? {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            let parent =
                status.lines().find_map(|line| line.strip_prefix("PPid:")).and_then(|id| id.trim().parse().ok());
            if parent.is_some_and(|parent: u32| found.contains(&parent)) {
                found.insert(pid);
            }
        }
        if found.len() == before {
            return Ok(found);
        }
    }
}

fn all_processes() -> Result<Vec<u32>> {
    Ok(fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect())
}

fn two_deep(directory: &str) -> Vec<String> {
    let inside = |directory: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path()).collect()
    };
    let first = inside(Path::new(directory));
    let second: Vec<PathBuf> = first.iter().flat_map(|directory| inside(directory)).collect();
    first.into_iter().chain(second).map(|path| path.display().to_string()).collect()
}

fn walk(directory: &Path) -> Vec<String> {
    let mut found = vec![directory.display().to_string()];
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            found.extend(walk(&entry.path()));
        }
    }
    found
}
