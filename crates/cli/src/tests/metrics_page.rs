//! Generates `docs/metrics.md` from the tables of the metrics. `make generate` writes the file, and the test only
//! compares it.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use ironlb_telemetry::{Description, LOG_METRICS, PROCESS_METRICS, describe};

use super::documented_names::{all_exist, names, repository};

const HEAD: &str = "# Metrics

<!-- `make generate` generates this page from the code. -->

[Monitoring](monitoring.md) says how Prometheus gets these metrics. [Reasons](reasons.md) explains each value of the label
`reason`. The label `family` is `IPv4` or `IPv6`. A gauge by reason has no series while its count is 0.
The value `monitoring.addressMetrics` switches off the metrics for each address.
";

/// The heading, the first paragraph and the metrics of each section.
fn sections() -> [(&'static str, &'static str, Vec<Description>); 6] {
    let is_ours = |metric: &Description| metric.name.starts_with("ironlb_");
    let [cluster, controller] = ironlb_controller::metrics();
    let (cluster, old_cluster) = cluster.into_iter().partition(is_ours);
    let (speaker, old_speaker) = ironlb_speaker::metrics().into_iter().partition(is_ours);
    let both = [describe(ironlb_k8s::API_METRICS), describe(LOG_METRICS), describe(PROCESS_METRICS)].concat();
    [
        ("The cluster", "Only the leading controller has series of these metrics.", cluster),
        ("The controller", "Each replica has these metrics.", controller),
        ("The speaker", "Each series of a speaker also has the label `speaker`, with the name of its node.", speaker),
        ("The controller and the speaker", "Both have these metrics.", both),
        (
            "OpenELB's names: the controller",
            "The value `monitoring.openelbMetrics` adds these names and those of the speaker, for dashboards and alerts that were made for OpenELB.",
            old_cluster,
        ),
        (
            "OpenELB's names: the speaker",
            "The first three only grow, so `rate()` works. Their names allow no type `counter`.",
            old_speaker,
        ),
    ]
}

fn page() -> String {
    let mut page = HEAD.to_owned();
    for (heading, text, metrics) in sections() {
        page += &format!("\n## {heading}\n\n{text}\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n");
        for Description { name, kind, labels, help } in metrics {
            let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
            page += &format!("| `{name}` | {} | {} | {help} |\n", kind.as_str(), labels.join(", "));
        }
    }
    page
}

#[test]
fn page_lists_every_metric() -> Result<()> {
    let file = repository("docs/metrics.md");
    if std::env::var_os("IRONLB_WRITE").is_some() {
        std::fs::write(&file, page())?;
    }
    ensure!(std::fs::read_to_string(&file)? == page(), "docs/metrics.md is out of date: run make generate");
    Ok(())
}

#[test]
fn metrics_in_pages_alerts_and_the_dashboard_exist() -> Result<()> {
    let all = sections().into_iter().flat_map(|(.., metrics)| metrics);
    let known: BTreeSet<String> = all
        .flat_map(|metric| {
            let suffixes =
                if metric.kind.as_str() == "histogram" { ["_count", "_sum", "_bucket"].as_slice() } else { &[] };
            suffixes.iter().chain(&[""]).map(move |suffix| format!("{}{suffix}", metric.name))
        })
        .collect();
    all_exist("sum(ironlb_speaker_vips)", |line| {
        // The name of a crate is no metric, and neither is a line of a doc test.
        let is_crate = |name: &str| repository("crates").join(name["ironlb_".len()..].replace('_', "-")).is_dir();
        let found = names(line, "ironlb_", |c| c == '_' || c.is_ascii_alphanumeric()).into_iter();
        let unknown = found.filter(|name| !known.contains(*name) && !is_crate(name) && !line.starts_with("///"));
        unknown.map(str::to_owned).collect()
    })
}

/// promtool takes any series. A test with a wrong label would pass, and its alert would never fire.
#[test]
fn series_in_the_tests_of_alerts_have_real_labels() -> Result<()> {
    let metrics: Vec<Description> = sections().into_iter().flat_map(|(.., metrics)| metrics).collect();
    let tests = std::fs::read_to_string(repository("tests/monitoring/alerts.yaml"))?;
    let all = tests.split("series: '").skip(1).filter_map(|text| text.split('\'').next());
    let ours: Vec<&str> = all.filter(|series| !series.starts_with("up{")).collect();
    ensure!(ours.len() > 20, "only {ours:?} were found");
    for series in ours {
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let metric = metrics.iter().find(|metric| metric.name == name).with_context(|| format!("no metric {name}"))?;
        let labels = labels.split(", ").filter_map(|label| Some(label.split_once('=')?.0));
        let own =
            labels.filter(|label| metric.labels.contains(label) || !["cluster", "pod", "speaker"].contains(label));
        ensure!(own.eq(metric.labels.iter().copied()), "{series} should have the labels {:?}", metric.labels);
    }
    Ok(())
}
