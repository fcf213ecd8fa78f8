//! The results of a probe.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::attempt::{Answer, Attempt, Failure};

/// A time without an answer. Times count from the start of the probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Gap {
    /// The answer before it, or the start of the probe.
    pub from: Duration,
    /// The answer after it, or the end of the probe.
    pub to: Duration,
}

impl Gap {
    #[must_use]
    pub fn length(self) -> Duration {
        self.to.saturating_sub(self.from)
    }
}

/// The results of one probe.
#[derive(Debug, Clone)]
pub struct Report {
    pub target: SocketAddr,
    /// The log file. Each attempt has a line, in the order of their ends.
    pub log: PathBuf,
    /// The start of the probe by the wall clock, to compare with a capture.
    pub started: SystemTime,
    /// The time in which attempts were started.
    pub elapsed: Duration,
    /// All attempts, in the order of their ends.
    pub attempts: Vec<Attempt>,
    /// The longest delay of an attempt's start. The client itself can cause a gap of this length.
    pub latest_start: Duration,
}

impl Report {
    pub(super) fn new(target: SocketAddr, log: PathBuf, started: SystemTime) -> Self {
        Self { target, log, started, elapsed: Duration::ZERO, attempts: Vec::new(), latest_start: Duration::ZERO }
    }

    /// The answered attempts and their answers.
    pub fn successes(&self) -> impl Iterator<Item = (&Attempt, &Answer)> {
        self.attempts.iter().filter_map(|attempt| attempt.outcome.as_ref().ok().map(|answer| (attempt, answer)))
    }

    /// The number of answered attempts.
    #[must_use]
    pub fn ok(&self) -> usize {
        self.successes().count()
    }

    /// The number of failed attempts.
    #[must_use]
    pub fn failed(&self) -> usize {
        self.attempts.len() - self.ok()
    }

    /// The number of failed attempts by reason.
    #[must_use]
    pub fn by_failure(&self) -> BTreeMap<Failure, usize> {
        counted(self.attempts.iter().filter_map(|attempt| attempt.outcome.as_ref().err().copied()))
    }

    /// The number of answers of each pod.
    #[must_use]
    pub fn by_pod(&self) -> BTreeMap<String, usize> {
        counted(self.successes().map(|(_, answer)| answer.pod.clone()))
    }

    /// The number of answers from each node. Skips answers without a node.
    #[must_use]
    pub fn by_node(&self) -> BTreeMap<String, usize> {
        counted(self.successes().map(|(_, answer)| answer.node.clone()).filter(|node| !node.is_empty()))
    }

    /// All times without an answer, in order, including those before the first and after the last answer.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        let mut answered: Vec<Duration> = self.successes().map(|(attempt, _)| attempt.ended).collect();
        answered.sort_unstable();
        let mut gaps = Vec::with_capacity(answered.len() + 1);
        let mut from = Duration::ZERO;
        for to in answered.into_iter().chain([self.elapsed]) {
            // Attempts can end after the last start.
            let to = to.min(self.elapsed);
            gaps.push(Gap { from, to });
            from = to;
        }
        gaps
    }

    /// The outage: the longest time without an answer. Without any answer, this is the whole time.
    #[must_use]
    pub fn longest_gap(&self) -> Gap {
        // `max_by_key` returns the last of equal gaps. Because of `rev`, that is the earliest.
        self.gaps().into_iter().rev().max_by_key(|gap| gap.length()).unwrap_or_default()
    }

    /// A quantile of the latencies: 0 is the shortest, 1 the longest. None without an answer.
    #[must_use]
    pub fn latency(&self, rank: f64) -> Option<Duration> {
        let mut latencies: Vec<Duration> = self.successes().map(|(attempt, _)| attempt.latency()).collect();
        latencies.sort_unstable();
        let last = latencies.len().checked_sub(1)?;
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            clippy::cast_precision_loss,
            reason = "a rank between 0 and the number of attempts, far below 2^52"
        )]
        let index = (last as f64 * rank.clamp(0.0, 1.0)).round() as usize;
        latencies.get(index).copied()
    }
}

fn counted<T: Ord>(items: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    counts
}

/// A summary in one paragraph.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let gap = self.longest_gap();
        write!(
            f,
            "{}: {} of {} attempts answered in {:.1?}; longest gap {} ms from {:.3} s",
            self.target,
            self.ok(),
            self.attempts.len(),
            self.elapsed,
            gap.length().as_millis(),
            gap.from.as_secs_f64(),
        )?;
        if let (Some(middle), Some(worst)) = (self.latency(0.5), self.latency(1.0)) {
            write!(f, "; latency {middle:.1?}, at worst {worst:.1?}")?;
        }
        for (title, counts) in [("pods", self.by_pod()), ("nodes", self.by_node())] {
            if !counts.is_empty() {
                write!(f, "; {title} {}", listed(counts.iter()))?;
            }
        }
        if self.failed() > 0 {
            let failures: Vec<_> = self.by_failure().into_iter().map(|(why, n)| (why.category(), n)).collect();
            write!(f, "; failed {}", listed(failures.iter().map(|(why, n)| (why, n))))?;
        }
        write!(f, "; client at most {:.1?} late; log {}", self.latest_start, self.log.display())
    }
}

fn listed<'a, K: fmt::Display + 'a>(counts: impl Iterator<Item = (K, &'a usize)>) -> String {
    counts.map(|(key, count)| format!("{key} x {count}")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(value: u64) -> Duration {
        Duration::from_millis(value)
    }

    /// Attempts as (start, end, success), in milliseconds.
    fn report(elapsed: u64, attempts: &[(u64, u64, bool)]) -> Report {
        let target = SocketAddr::from(([192, 0, 2, 200], 80));
        let mut report = Report::new(target, PathBuf::new(), SystemTime::UNIX_EPOCH);
        report.elapsed = millis(elapsed);
        report.attempts = attempts
            .iter()
            .map(|&(started, ended, success)| Attempt {
                started: millis(started),
                ended: millis(ended),
                port: None,
                outcome: if success {
                    Ok(Answer { pod: format!("p{}", started % 20), node: "n".to_owned(), client: String::new() })
                } else {
                    Err(Failure::TimedOut)
                },
            })
            .collect();
        report
    }

    #[test]
    fn the_outage_is_the_longest_time_without_an_answer() {
        type Row = (&'static str, u64, &'static [(u64, u64, bool)], (u64, u64));
        let rows: [Row; 8] = [
            ("steady", 30, &[(0, 1, true), (10, 11, true), (20, 21, true)], (1, 11)),
            ("in the middle", 60, &[(0, 1, true), (10, 910, false), (40, 41, true), (50, 51, true)], (1, 41)),
            ("not begun", 60, &[(0, 900, false), (50, 51, true)], (0, 51)),
            ("not ended", 60, &[(0, 1, true), (10, 910, false)], (1, 60)),
            ("no success at all", 60, &[(0, 900, false)], (0, 60)),
            ("no attempt at all", 0, &[], (0, 0)),
            // The client's kernel delayed the SYNs until it had found the neighbor. So service began at 300, not at
            // 10.
            ("answers all at once", 320, &[(0, 1, true), (10, 300, true), (20, 300, true), (310, 311, true)], (1, 300)),
            ("an answer after the end", 20, &[(0, 1, true), (10, 30, true)], (1, 20)),
        ];
        for (name, elapsed, attempts, (from, to)) in rows {
            let gap = report(elapsed, attempts).longest_gap();
            assert_eq!(gap, Gap { from: millis(from), to: millis(to) }, "{name}");
        }
    }

    #[test]
    fn answers_are_counted_and_latencies_sorted() {
        let report = report(40, &[(0, 1, true), (10, 13, true), (20, 25, true), (30, 930, false)]);
        assert_eq!((report.ok(), report.failed()), (3, 1));
        assert_eq!(report.by_pod(), BTreeMap::from([("p0".to_owned(), 2), ("p10".to_owned(), 1)]));
        assert_eq!(report.by_node(), BTreeMap::from([("n".to_owned(), 3)]));
        assert_eq!(report.by_failure(), BTreeMap::from([(Failure::TimedOut, 1)]));
        let ranks = [0.0, 0.5, 1.0].map(|rank| report.latency(rank));
        assert_eq!(ranks, [Some(millis(1)), Some(millis(3)), Some(millis(5))]);
        let text = report.to_string();
        assert!(
            text.contains("3 of 4 attempts answered in 40.0ms; longest gap 15 ms from 0.025 s")
                && text.contains("p0 x 2, p10 x 1")
                && text.contains("timed-out x 1")
        );
    }
}
