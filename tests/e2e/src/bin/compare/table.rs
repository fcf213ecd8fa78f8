//! The table of `docs/performance.md`. The README has some of its rows.

use crate::first_request::FirstRequest;
use crate::layer2::Layer2Figures;

/// What one run of one product measured. [`ROWS`] describes the fields.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Figures {
    pub(crate) layer2: Layer2Figures,
    pub(crate) move_millis: f64,
    pub(crate) bgp_percent: f64,
}

/// In each row, the lower figure is the better one.
struct Row {
    title: &'static str,
    figure: Figure,
}

#[derive(Clone, Copy)]
enum Figure {
    Seconds(fn(&Figures) -> f64),
    Millis(fn(&Figures) -> f64),
    Percent(fn(&Figures) -> f64),
    Mib(fn(&Figures) -> f64),
    /// The time decides which product is better.
    FirstRequest(fn(&Figures) -> FirstRequest),
}

const ROWS: [Row; 11] = [
    Row {
        title: "Outage when the announcing node loses its link",
        figure: Figure::Seconds(|run| run.layer2.outage_seconds),
    },
    Row {
        title: "Requests that fail or are slow in the next 20 s, if that node ran one of three pods",
        figure: Figure::Percent(|run| run.layer2.cluster_percent),
    },
    Row {
        title: "The same with `externalTrafficPolicy: Local`",
        figure: Figure::Percent(|run| run.layer2.local_percent),
    },
    Row {
        title: "Requests that fail or are slow during a rollout of two pods with `Local`",
        figure: Figure::Percent(|run| run.layer2.rollout_percent),
    },
    Row {
        title: "With BGP and without BFD: requests that fail or are slow in the 2 minutes after a node loses its link",
        figure: Figure::Percent(|run| run.bgp_percent),
    },
    Row { title: "Memory of the speaker on each node", figure: Figure::Mib(|run| run.layer2.memory_mib) },
    Row { title: "CPU time of an idle speaker, per minute", figure: Figure::Seconds(|run| run.layer2.cpu_seconds) },
    Row {
        title: "CPU time of all three speakers for one moved address, beside 1,000 Services",
        figure: Figure::Millis(|run| run.move_millis),
    },
    Row {
        title: "Time until the address of a new Service answers ARP",
        figure: Figure::Seconds(|run| run.layer2.first_answer_seconds),
    },
    Row {
        title: "Time until the first successful request to a new Service whose pods are ready",
        figure: Figure::FirstRequest(|run| run.layer2.new_service),
    },
    Row {
        title: "Time until the first successful request after the first pod of a Service becomes ready",
        figure: Figure::FirstRequest(|run| run.layer2.new_pod),
    },
];

/// The medians of the runs. A figure is bold if each run of its product is better than each run of the other. Each product
/// must have a run.
pub(crate) fn markdown(ironlb: &[Figures], metallb: &[Figures]) -> String {
    let mut lines = vec!["| | ironlb | MetalLB |".to_owned(), "|---|---|---|".to_owned()];
    for row in ROWS {
        let [ours, theirs] = [ironlb, metallb].map(|runs| row.figure.cell(runs));
        lines.push(format!("| {} | {} | {} |", row.title, ours.beside(&theirs), theirs.beside(&ours)));
    }
    lines.join("\n")
}

impl Figure {
    fn cell(self, runs: &[Figures]) -> Cell {
        let values = |figure: &dyn Fn(&Figures) -> f64| Vec::from_iter(runs.iter().map(figure));
        let cell = |values: Vec<f64>, decimals: usize, unit: &str| Cell {
            text: format!("{:.decimals$}{unit}", median(values.clone())),
            values,
            remark: String::new(),
        };
        match self {
            Self::Seconds(figure) => cell(values(&figure), 2, " s"),
            Self::Millis(figure) => cell(values(&figure), 0, " ms"),
            Self::Percent(figure) => cell(values(&figure), 1, "%"),
            Self::Mib(figure) => cell(values(&figure), 0, " MiB"),
            Self::FirstRequest(figure) => Cell {
                remark: format!(", {:.0} refused", median(values(&|run| figure(run).refused))),
                ..cell(values(&|run| figure(run).seconds), 2, " s")
            },
        }
    }
}

struct Cell {
    /// One for each run.
    values: Vec<f64>,
    /// The rounded median with its unit.
    text: String,
    remark: String,
}

impl Cell {
    fn beside(&self, other: &Self) -> String {
        let Self { values, text, remark } = self;
        let is_always_better = values.iter().all(|ours| other.values.iter().all(|theirs| ours < theirs));
        if is_always_better && *text != other.text { format!("**{text}**{remark}") } else { format!("{text}{remark}") }
    }
}

/// `values` must not be empty.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_shows_the_medians_and_marks_a_product_that_is_always_better() {
        struct Case {
            ironlb: &'static [f64],
            metallb: &'static [f64],
            cells: &'static str,
        }
        let cases = [
            Case { ironlb: &[20.0, 50.0, 19.0], metallb: &[64.0, 51.0, 67.0], cells: "| **20 MiB** | 64 MiB |" },
            Case { ironlb: &[20.0, 52.0, 19.0], metallb: &[64.0, 67.0, 51.0], cells: "| 20 MiB | 64 MiB |" },
            Case { ironlb: &[70.0, 80.0], metallb: &[60.0, 62.0], cells: "| 75 MiB | **61 MiB** |" },
            Case { ironlb: &[20.1], metallb: &[20.2], cells: "| 20 MiB | 20 MiB |" },
        ];
        let run = |&memory_mib: &f64| Figures {
            layer2: Layer2Figures { memory_mib, ..Layer2Figures::default() },
            ..Figures::default()
        };
        let runs = |mib: &[f64]| Vec::from_iter(mib.iter().map(run));

        for Case { ironlb, metallb, cells } in cases {
            let table = markdown(&runs(ironlb), &runs(metallb));

            assert!(table.contains(cells), "{cells} is not in\n{table}");
        }
    }

    #[test]
    fn a_first_request_shows_its_refused_connections() {
        let run = |seconds, refused| Figures {
            layer2: Layer2Figures { new_pod: FirstRequest { seconds, refused }, ..Layer2Figures::default() },
            ..Figures::default()
        };

        let table = markdown(&[run(0.9, 0.0)], &[run(0.2, 7.0)]);

        assert!(table.contains("| 0.90 s, 0 refused | **0.20 s**, 7 refused |"), "{table}");
    }

    #[test]
    fn the_docs_have_each_row_and_the_readme_has_the_same_figures() {
        let read = |page| std::fs::read_to_string(ironlb_e2e::release::checkout(page)).unwrap();
        let (docs, readme) = (read("docs/performance.md"), read("README.md"));

        for Row { title, .. } in ROWS {
            let [in_docs, in_readme] =
                [&docs, &readme].map(|page| page.lines().find(|line| line.starts_with(&format!("| {title} |"))));
            assert!(in_docs.is_some(), "{title}");
            assert!(in_readme.is_none() || in_readme == in_docs, "{in_readme:?} differs from {in_docs:?}");
        }
    }
}
