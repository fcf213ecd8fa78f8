//! The log of the process: one line for each event on standard error.
//!
//! A thread of its own writes the lines. So a container runtime that reads no logs stops no other thread.

use std::io::{IsTerminal, Write};

use tracing::Subscriber;
use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;

use crate::{LogLimit, Metric, Metrics};

/// The format of the log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum LogFormat {
    /// Plain text, colored when written to a terminal.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Why [`start_logging`] failed.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("invalid log filter {filter:?}: expected a level, or a list such as info,ironlb_k8s=debug")]
    Filter { filter: String, source: ParseError },
    /// A bug in ironlb.
    #[error("logging was started twice")]
    Twice,
}

/// The crate `kube` logs a warning with the whole response at each retry. `ironlb_k8s` already logs the first failure
/// and its end. A user's filter for these crates overrides this one.
const QUIET: &str = "kube_client=error,kube_runtime=error";

/// Further lines are dropped. Chosen: a failover of 10,000 vips logs two lines for each. An empty place needs 32 bytes.
const QUEUED_LINES: usize = 20_480;

/// The metrics of the log.
pub static LOG_METRICS: &[Metric<ErrorCounter>] = &[Metric::counter(
    "ironlb_log_lines_dropped_total",
    &[],
    "Number of log lines dropped because the container runtime did not read them.",
    |counter, series| series.add(&[], counter.dropped_lines()),
)];

/// The running log. Keep it until the process exits: dropping it writes the queued lines, and waits a second at most.
#[derive(Debug)]
#[must_use]
pub struct Log {
    pub limit: LogLimit,
    dropped: ErrorCounter,
    _writer: WorkerGuard,
}

impl Log {
    /// Adds [`LOG_METRICS`].
    pub fn add_metrics_to(&self, metrics: &mut Metrics) {
        let dropped = self.dropped.clone();
        metrics.add(LOG_METRICS, move || dropped.clone());
    }
}

/// Starts the log of the process. `filter` is a level (`info`) or a list of levels by module (`info,ironlb_k8s=debug`).
///
/// # Errors
/// [`LogError`] if the filter is not valid or the log was started before.
pub fn start_logging(format: LogFormat, filter: &str) -> Result<Log, LogError> {
    let ansi = std::io::stderr().is_terminal();
    let limit = LogLimit::default();
    let (queue, writer) = queue_for(std::io::stderr());
    let dropped = queue.error_counter();
    let subscriber = subscriber(format, filter, limit.clone(), ansi, queue)?;
    tracing::subscriber::set_global_default(subscriber).map_err(|_| LogError::Twice)?;
    // Some crates log through the crate `log`. A failure loses only their lines.
    let _ = tracing_log::LogTracer::init();
    Ok(Log { limit, dropped, _writer: writer })
}

fn queue_for(output: impl Write + Send + 'static) -> (NonBlocking, WorkerGuard) {
    NonBlockingBuilder::default().lossy(true).buffered_lines_limit(QUEUED_LINES).thread_name("log").finish(output)
}

fn subscriber<W>(
    format: LogFormat,
    filter: &str,
    limit: LogLimit,
    ansi: bool,
    writer: W,
) -> Result<Box<dyn Subscriber + Send + Sync>, LogError>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let filter = EnvFilter::builder()
        .parse(format!("{QUIET},{filter}"))
        .map_err(|source| LogError::Filter { filter: filter.to_owned(), source })?;

    let base = tracing_subscriber::registry().with(filter).with(limit);
    let lines = tracing_subscriber::fmt::layer().with_writer(writer).with_ansi(ansi);
    Ok(match format {
        LogFormat::Text => Box::new(base.with(lines)),
        LogFormat::Json => Box::new(base.with(lines.json().flatten_event(true).with_span_list(false))),
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::{Arc, Mutex};

    use tracing::{debug, info, info_span};

    use super::*;

    #[derive(Clone, Default)]
    struct Memory(Arc<Mutex<Vec<u8>>>);

    impl Write for Memory {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().expect("no test panics while writing").write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// The lines that two events inside a span make.
    fn logged(format: LogFormat, filter: &str) -> String {
        let memory = Memory::default();
        let writer = memory.clone();
        let subscriber = subscriber(format, filter, LogLimit::default(), false, move || writer.clone())
            .expect("the filter is right");
        tracing::subscriber::with_default(subscriber, || {
            let _span = info_span!("watch", kind = "Service").entered();
            info!(vip = "192.0.2.1", attempt = 2, "answering");
            debug!("too fine");
        });
        let bytes = memory.0.lock().expect("no test panics while writing").clone();
        String::from_utf8(bytes).expect("lines are text")
    }

    #[test]
    fn text_lines() {
        let text = logged(LogFormat::Text, "info");
        assert_eq!(text.lines().count(), 1, "{text}");
        for part in [" INFO ", "watch{kind=\"Service\"}", "answering", "vip=\"192.0.2.1\"", "attempt=2"] {
            assert!(text.contains(part), "{part} in {text}");
        }
        assert!(!text.contains('\u{1b}'), "no color outside a terminal");
    }

    #[test]
    fn json_lines() {
        let line = logged(LogFormat::Json, "info");
        let event: serde_json::Value = serde_json::from_str(&line).expect("one object");
        assert_eq!(event["level"], "INFO");
        assert_eq!(event["message"], "answering");
        assert_eq!(event["vip"], "192.0.2.1");
        assert_eq!(event["attempt"], 2);
        assert_eq!(event["span"]["kind"], "Service");
        assert!(event["timestamp"].as_str().is_some_and(|time| time.ends_with('Z')), "{line}");
    }

    #[tokio::test(start_paused = true)]
    async fn flood_of_a_router_is_limited_and_hides_no_other_line() {
        let (memory, limit) = (Memory::default(), LogLimit::default());
        let writer = memory.clone();
        let subscriber = subscriber(LogFormat::Text, "info", limit.clone(), false, move || writer.clone());
        let _default = tracing::subscriber::set_default(subscriber.expect("the filter is right"));
        let refresh = |peer: &str| info!(target: "ironlb_bgp::session", peer, "refresh");
        for n in 0..1000 {
            refresh("loud");
            info!(target: "ironlb_bgp::bfd", peer = "loud", address = n, "flap");
            info!(target: "ironlb_speaker", "answering");
        }
        refresh("quiet");
        info!(target: "ironlb_bgp::session", peer = "loud", "down");
        let count = |part: &str| {
            String::from_utf8_lossy(&memory.0.lock().expect("no test panics while writing")).matches(part).count()
        };
        assert_eq!([r#"refresh peer="loud""#, "flap", "answering", "quiet", "down"].map(count), [20, 20, 1000, 1, 1]);

        let _ = tokio::time::timeout(std::time::Duration::from_secs(150), limit.run()).await;
        assert_eq!([r#"peer="loud" line="refresh" dropped=980"#, "dropped="].map(count), [1, 2]);
        refresh("loud");
        assert_eq!(count(r#"refresh peer="loud""#), 21);
    }

    #[test]
    fn lines_are_dropped_and_counted_while_nobody_reads_them() {
        let (reader, pipe) = std::io::pipe().expect("a pipe");
        let (queue, writer) = queue_for(pipe);
        let dropped = queue.error_counter();
        let subscriber = subscriber(LogFormat::Text, "info", LogLimit::default(), false, queue);
        tracing::subscriber::with_default(subscriber.expect("the filter is right"), || {
            (0..2 * QUEUED_LINES).for_each(|_| info!("answering"));
        });
        assert!(dropped.dropped_lines() > 0);

        let kept = 2 * QUEUED_LINES - dropped.dropped_lines();
        let mut lines = std::io::BufRead::lines(std::io::BufReader::new(reader));
        assert_eq!(lines.by_ref().take(kept).count(), kept);
        drop(writer);
        assert!(lines.next().is_none());
    }

    #[test]
    fn filters() {
        assert_eq!(logged(LogFormat::Json, "debug").lines().count(), 2);
        assert_eq!(logged(LogFormat::Json, "warn,ironlb_telemetry=info").lines().count(), 1);
        assert_eq!(logged(LogFormat::Json, "error"), "");
        for wrong in ["verbose=loud", "info,a=b=c"] {
            let Err(error) = subscriber(LogFormat::Text, wrong, LogLimit::default(), false, std::io::sink) else {
                panic!("{wrong} was accepted");
            };
            assert_matches!(error, LogError::Filter { .. }, "{error}");
            assert!(error.to_string().contains(wrong), "{error}");
        }
    }
}
