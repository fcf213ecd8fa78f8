//! Metrics are rows of tables. A scrape reads the values, and `docs/metrics.md` is generated from the same rows.

use std::borrow::Borrow;
use std::fmt::{self, Display};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::process::{PROCESS_METRICS, Process};

/// Scrapes share a page for this time for each of its bytes: 1 s for 1 MB. Every host can scrape, and so all of them
/// together make the process encode and keep at most 1 MB a second.
const PAGE_LIFETIME_PER_BYTE: Duration = Duration::from_micros(1);

/// What a metric means.
#[derive(Debug, Clone, Copy)]
pub struct Description {
    /// The name in queries. That of a counter ends with `_total`.
    pub name: &'static str,
    pub kind: MetricType,
    pub labels: &'static [&'static str],
    /// Sentences without quotes and backslashes.
    pub help: &'static str,
}

/// A metric, and how its series are read from a source of type `S`.
#[derive(Debug)]
pub struct Metric<S> {
    pub description: Description,
    read: Read<S>,
}

type Read<S> = fn(&S, &mut Series<'_>);
type Labels = &'static [&'static str];

impl<S> Metric<S> {
    pub const fn gauge(name: &'static str, labels: Labels, help: &'static str, read: Read<S>) -> Self {
        Self { description: Description { name, kind: MetricType::Gauge, labels, help }, read }
    }

    pub const fn counter(name: &'static str, labels: Labels, help: &'static str, read: Read<S>) -> Self {
        Self { description: Description { name, kind: MetricType::Counter, labels, help }, read }
    }

    pub const fn histogram(name: &'static str, help: &'static str, read: Read<S>) -> Self {
        Self { description: Description { name, kind: MetricType::Histogram, labels: &[], help }, read }
    }
}

/// The descriptions of a table.
pub fn describe<S>(table: &[Metric<S>]) -> Vec<Description> {
    table.iter().map(|metric| metric.description).collect()
}

/// Collects the series of one metric.
#[derive(Debug)]
pub struct Series<'a> {
    description: Description,
    encoder: MetricEncoder<'a>,
    result: fmt::Result,
}

impl Series<'_> {
    /// Adds a series with an integer value. `labels` has a value for each label of the metric. A number above
    /// `i64::MAX` is clamped.
    pub fn add(&mut self, labels: &[&dyn Display], value: impl TryInto<i64>) {
        let value = value.try_into().unwrap_or(i64::MAX);
        match self.description.kind {
            MetricType::Counter => self.write(labels, &ConstCounter::new(value.unsigned_abs())),
            _ => self.write(labels, &ConstGauge::new(value)),
        }
    }

    /// [`Series::add`] for a fraction, or for a number that can be very large.
    pub fn add_real(&mut self, labels: &[&dyn Display], value: f64) {
        match self.description.kind {
            MetricType::Counter => self.write(labels, &ConstCounter::new(value)),
            _ => self.write(labels, &ConstGauge::new(value)),
        }
    }

    pub fn add_histogram(&mut self, histogram: &Histogram) {
        self.write(&[], histogram);
    }

    fn write(&mut self, values: &[&dyn Display], metric: &impl EncodeMetric) {
        let Description { name, labels, .. } = self.description;
        debug_assert_eq!(values.len(), labels.len(), "labels of {name}");
        let labels: Vec<(&str, String)> = labels.iter().copied().zip(values.iter().map(ToString::to_string)).collect();
        let encoder = self.encoder.encode_family(&labels);
        self.result = self.result.and(encoder.and_then(|encoder| metric.encode(encoder)));
    }
}

struct Table<S: 'static, F> {
    metrics: &'static [Metric<S>],
    source: F,
}

impl<S, F> fmt::Debug for Table<S, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.metrics.iter().map(|metric| metric.description.name)).finish()
    }
}

impl<S, R: Borrow<S>, F: Fn() -> R + Send + Sync + 'static> Collector for Table<S, F> {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let source = (self.source)();
        for &Metric { description, read } in self.metrics {
            let Description { name, kind, help, .. } = description;
            let name = match kind {
                // The encoder appends this suffix to the series of a counter.
                MetricType::Counter => name.strip_suffix("_total").unwrap_or(name),
                _ => name,
            };

            let encoder = encoder.encode_descriptor(name, help, None, kind)?;
            let mut series = Series { description, encoder, result: Ok(()) };
            read(source.borrow(), &mut series);
            series.result?;
        }
        Ok(())
    }
}

/// All metrics of the process.
///
/// ```
/// use ironlb_telemetry::{Metric, Metrics};
///
/// static LEASES: &[Metric<u64>] = &[Metric::counter(
///     "ironlb_lease_renewals_total",
///     &["lease"],
///     "Renewals that the API server accepted.",
///     |renewals, series| series.add(&[&"leader"], *renewals),
/// )];
///
/// let mut metrics = Metrics::new("1.2.3", "abcdef0", None);
/// metrics.add(LEASES, || 7);
/// assert!(metrics.encode().contains("ironlb_lease_renewals_total{lease=\"leader\"} 7"));
/// ```
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    /// The last page, and until when scrapes get it.
    shared: Mutex<Option<(Bytes, Instant)>>,
}

impl Metrics {
    /// Has the metrics of the process. With `speaker`, each series gets the label `speaker` with this name of a node.
    #[must_use]
    pub fn new(version: &'static str, commit: &'static str, speaker: Option<&str>) -> Self {
        // Not `node`, because many scrape configurations set this label themselves.
        let labels = speaker.map(|node| ("speaker".into(), node.to_owned().into()));
        let mut metrics = Self { registry: Registry::with_labels(labels.into_iter()), shared: Mutex::default() };
        let process = Process::starting_now(version, commit);
        metrics.add(PROCESS_METRICS, move || process);
        metrics
    }

    /// Adds a table. A scrape calls `source` once for all its metrics.
    pub fn add<S, R: Borrow<S>>(
        &mut self,
        table: &'static [Metric<S>],
        source: impl Fn() -> R + Send + Sync + 'static,
    ) {
        self.registry.register_collector(Box::new(Table { metrics: table, source }));
    }

    /// The metrics in the OpenMetrics text format, version 1.0.0.
    #[must_use]
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail. If a collector fails, its metrics and the end mark are missing.
        let _ = encode(&mut text, &self.registry);
        text
    }

    /// [`Metrics::encode`], or the page of a scrape shortly before `now`.
    pub(crate) fn page(&self, now: Instant) -> Bytes {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        shared.take_if(|(_, until)| *until <= now);
        let (page, _) = shared.get_or_insert_with(|| {
            let page = self.encode().into_boxed_str().into_boxed_bytes();
            let until = now + PAGE_LIFETIME_PER_BYTE * u32::try_from(page.len()).unwrap_or(u32::MAX);
            (page.into(), until)
        });
        page.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    static TABLE: &[Metric<u64>] = &[
        Metric::gauge("vips", &["on"], "Addresses.", |n, series| series.add(&[&"e\"th0"], *n)),
        Metric::gauge("huge_total", &[], "A gauge.", |_, series| series.add(&[], u64::MAX)),
        Metric::counter("frames_total", &[], "Frames.", |n, series| series.add(&[], *n)),
    ];

    #[test]
    fn series_have_the_names_and_labels_of_their_table() {
        for (speaker, own, first) in [(Some("n1"), "{speaker=\"n1\"}", "speaker=\"n1\","), (None, "", "")] {
            let mut metrics = Metrics::new("1.2.3", "abcdef0", speaker);
            metrics.add(TABLE, || 7);

            let text = metrics.encode();

            for line in [
                "# HELP vips Addresses.",
                "# TYPE vips gauge",
                &format!("vips{{{first}on=\"e\\\"th0\"}} 7"),
                "# TYPE huge_total gauge",
                &format!("huge_total{own} 9223372036854775807"),
                "# TYPE frames counter",
                &format!("frames_total{own} 7"),
                &format!("ironlb_build_info{{{first}version=\"1.2.3\",commit=\"abcdef0\"}} 1"),
            ] {
                assert!(text.lines().any(|other| other == line), "{line:?} in\n{text}");
            }
            assert!(text.ends_with("# EOF\n"));
        }
    }

    #[test]
    fn flood_of_scrapes_shares_one_page() {
        static READS: AtomicU64 = AtomicU64::new(0);
        let mut metrics = Metrics::new("1", "a", None);
        metrics.add(TABLE, || READS.fetch_add(1, Ordering::Relaxed));
        let now = Instant::now();
        let first = metrics.page(now);
        assert_eq!(metrics.page(now + Duration::from_micros(100)).as_ptr(), first.as_ptr());
        assert_ne!(metrics.page(now + Duration::from_millis(100)), first);
        assert_eq!(READS.load(Ordering::Relaxed), 2);
    }
}
