//! Metrics of the process itself, read from `/proc` for each scrape. Their names are the usual ones of Prometheus
//! clients.

use std::time::SystemTime;

use crate::Metric;

/// CPU time in `/proc` has the unit 1/100 s: `USER_HZ` is 100 on all architectures that run containers
/// (proc_pid_stat(5)).
const TICKS_PER_SECOND: f64 = 100.0;

/// The build and the start of this process.
#[derive(Debug, Clone, Copy)]
pub struct Process {
    version: &'static str,
    commit: &'static str,
    started: f64,
}

impl Process {
    /// Uses the current time as the start time. Call this function first in the process, so that the error is only a
    /// few milliseconds.
    pub(crate) fn starting_now(version: &'static str, commit: &'static str) -> Self {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { version, commit, started: since.as_secs_f64() }
    }
}

/// The metrics that each process has. A value that cannot be read is left out, because 0 would be wrong.
pub static PROCESS_METRICS: &[Metric<Process>] = &[
    Metric::gauge("ironlb_build_info", &["version", "commit"], "The version of ironlb. Always 1.", |p, series| {
        series.add(&[&p.version, &p.commit], 1);
    }),
    Metric::gauge("process_start_time_seconds", &[], "Start time of the process, in Unix time.", |p, series| {
        series.add_real(&[], p.started);
    }),
    Metric::gauge("process_resident_memory_bytes", &[], "Resident memory size in bytes.", |_, series| {
        if let Some(bytes) = std::fs::read_to_string("/proc/self/status").ok().and_then(|text| resident_bytes(&text)) {
            series.add(&[], bytes);
        }
    }),
    Metric::gauge("process_open_fds", &[], "Number of open file descriptors.", |_, series| {
        if let Ok(files) = std::fs::read_dir("/proc/self/fd") {
            series.add(&[], files.count());
        }
    }),
    Metric::counter("process_cpu_seconds_total", &[], "Total user and system CPU time in seconds.", |_, series| {
        if let Some(seconds) = std::fs::read_to_string("/proc/self/stat").ok().and_then(|text| cpu_seconds(&text)) {
            series.add_real(&[], seconds);
        }
    }),
];

/// `VmRSS` of `/proc/PID/status`. The file says kB but means KiB.
fn resident_bytes(status: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// Fields 14 and 15 of `/proc/PID/stat`. Field 2 is the command in parentheses and can contain any character.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Metrics;

    #[test]
    fn proc_files() {
        assert_eq!(resident_bytes("Name:\tx\nVmRSS:\t    2048 kB\nThreads:\t1\n"), Some(2 * 1024 * 1024));
        assert_eq!(resident_bytes("Name:\tx\n"), None);
        let stat = "7 (a) b (c)) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 1 0 99 1000 10\n";
        assert_eq!(cpu_seconds(stat), Some(3.0));
        assert_eq!(cpu_seconds("7 (cut off) S 1"), None);
        assert_eq!(cpu_seconds(""), None);
    }

    #[test]
    fn the_running_process_has_metrics() {
        let text = Metrics::new("1", "a", None).encode();
        for name in [
            "process_start_time_seconds",
            "process_resident_memory_bytes",
            "process_open_fds",
            "process_cpu_seconds_total",
        ] {
            let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
            assert!(value.is_some_and(|value| value >= 0.0), "{name} in\n{text}");
        }
    }
}
