//! The CPU time and the memory of a process, from `/proc`.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

/// CPU time in `/proc` has the unit 1/100 s (proc_pid_stat(5)).
const TICK: Duration = Duration::from_millis(10);

/// The resident memory of a process, in MiB. It includes the pages of the program file.
#[derive(Debug, Clone, Copy)]
pub struct Memory {
    pub now: f64,
    pub peak: f64,
}

/// The CPU time of all threads so far. Fails if the process has ended.
pub fn cpu_time(pid: u32) -> Result<Duration> {
    let text = read(pid, "stat")?;
    // The name in parentheses can contain any character. User and system time are the 12th and 13th field after it.
    let (_, fields) = text.rsplit_once(')').context("a name in parentheses")?;
    let ticks: u32 = fields.split_whitespace().skip(11).take(2).map(str::parse::<u32>).sum::<Result<_, _>>()?;
    Ok(TICK * ticks)
}

/// The resident memory. Fails if the process has ended.
pub fn memory(pid: u32) -> Result<Memory> {
    let text = read(pid, "status")?;
    let mib = |key: &str| -> Result<f64> {
        let line = text.lines().find_map(|line| line.strip_prefix(key)).with_context(|| key.to_owned())?;
        Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
    };
    Ok(Memory { now: mib("VmRSS:")?, peak: mib("VmHWM:")? })
}

/// How often the threads of a process have gone to sleep. Each sleep ends with a wake-up.
pub fn wake_ups(pid: u32) -> Result<u64> {
    let mut sum = 0;
    for thread in fs::read_dir(format!("/proc/{pid}/task")).with_context(|| format!("process {pid} has ended"))? {
        // A thread may have ended since.
        let status = fs::read_to_string(thread?.path().join("status")).unwrap_or_default();
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        sum += count.map_or(Ok(0), |count| count.trim().parse::<u64>())?;
    }
    Ok(sum)
}

fn read(pid: u32, file: &str) -> Result<String> {
    fs::read_to_string(format!("/proc/{pid}/{file}")).with_context(|| format!("process {pid} has ended"))
}
