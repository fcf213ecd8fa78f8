//! The log of the process: one line for each event on standard error.

use std::io::IsTerminal;

use tracing::Subscriber;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;

use crate::LogLimit;

/// The format of the log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum LogFormat {
    /// Plain text, colored when written to a terminal.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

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

/// Starts the log of the process. `filter` is a level (`info`) or a list of levels by module (`info,ironlb_k8s=debug`).
///
/// # Errors
/// [`LogError`] if the filter is not valid or the log was started before.
pub fn start_logging(format: LogFormat, filter: &str) -> Result<LogLimit, LogError> {
    let ansi = std::io::stderr().is_terminal();
    let limit = LogLimit::default();
    let subscriber = subscriber(format, filter, limit.clone(), ansi, std::io::stderr)?;
    tracing::subscriber::set_global_default(subscriber).map_err(|_| LogError::Twice)?;
    // Some crates log through the crate `log`. A failure loses only their lines.
    let _ = tracing_log::LogTracer::init();
    Ok(limit)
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
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use tracing::{debug, info, info_span};

    use super::*;
    use crate::fields;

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
            let _span = info_span!("watch", { fields::KIND } = "Service").entered();
            info!({ fields::VIP } = "192.0.2.1", { fields::ATTEMPT } = 2, "answering");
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
        assert_eq!(event[fields::VIP], "192.0.2.1");
        assert_eq!(event[fields::ATTEMPT], 2);
        assert_eq!(event["span"][fields::KIND], "Service");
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
            info!(target: "ironlb_bgp::bfd", session = %"loud", peer = n, "flap");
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
    fn filters() {
        assert_eq!(logged(LogFormat::Json, "debug").lines().count(), 2);
        assert_eq!(logged(LogFormat::Json, "warn,ironlb_telemetry=info").lines().count(), 1);
        assert_eq!(logged(LogFormat::Json, "error"), "");
        for wrong in ["verbose=loud", "info,a=b=c"] {
            let Err(error) = subscriber(LogFormat::Text, wrong, LogLimit::default(), false, std::io::sink) else {
                panic!("{wrong} was accepted");
            };
            assert!(matches!(error, LogError::Filter { .. }), "{error}");
            assert!(error.to_string().contains(wrong), "{error}");
        }
    }
}
