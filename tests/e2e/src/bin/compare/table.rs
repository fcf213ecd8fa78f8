//! The table of the README.

/// What one run of one product measured. [`ROWS`] describes the fields.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Figures {
    pub(crate) outage_seconds: f64,
    pub(crate) cluster_percent: f64,
    pub(crate) local_percent: f64,
    pub(crate) rollout_percent: f64,
    pub(crate) memory_mib: f64,
    pub(crate) cpu_seconds: f64,
    pub(crate) first_answer_seconds: f64,
}

/// In each row, the lower figure is the better one.
struct Row {
    title: &'static str,
    figure: fn(&Figures) -> f64,
    decimals: usize,
    unit: &'static str,
}

const ROWS: [Row; 7] = [
    Row {
        title: "Outage when the announcing node loses its link",
        figure: |run| run.outage_seconds,
        decimals: 2,
        unit: " s",
    },
    Row {
        title: "Requests that fail or are slow in the next 20 s, if that node ran one of three pods",
        figure: |run| run.cluster_percent,
        decimals: 1,
        unit: "%",
    },
    Row {
        title: "The same with `externalTrafficPolicy: Local`",
        figure: |run| run.local_percent,
        decimals: 1,
        unit: "%",
    },
    Row {
        title: "Requests that fail or are slow during a rollout of two pods with `Local`",
        figure: |run| run.rollout_percent,
        decimals: 1,
        unit: "%",
    },
    Row { title: "Memory of the speaker on each node", figure: |run| run.memory_mib, decimals: 0, unit: " MiB" },
    Row { title: "CPU time of an idle speaker, per minute", figure: |run| run.cpu_seconds, decimals: 2, unit: " s" },
    Row {
        title: "Time until the address of a new Service answers ARP",
        figure: |run| run.first_answer_seconds,
        decimals: 2,
        unit: " s",
    },
];

/// The medians of the runs, with the better figure in bold. Each product must have a run.
pub(crate) fn markdown(ironlb: &[Figures], metallb: &[Figures]) -> String {
    let mut lines = vec!["| | ironlb | MetalLB |".to_owned(), "|---|---|---|".to_owned()];
    for row in ROWS {
        let [ours, theirs] = [ironlb, metallb].map(|runs| median(runs.iter().map(row.figure).collect()));
        lines.push(format!("| {} | {} | {} |", row.title, row.cell(ours, theirs), row.cell(theirs, ours)));
    }
    lines.join("\n")
}

impl Row {
    fn cell(&self, own: f64, other: f64) -> String {
        let [own_text, other_text] = [own, other].map(|figure| format!("{figure:.*}{}", self.decimals, self.unit));
        if own < other && own_text != other_text { format!("**{own_text}**") } else { own_text }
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
    fn a_row_shows_the_medians_and_marks_the_lower_one() {
        struct Case {
            ironlb: &'static [f64],
            metallb: &'static [f64],
            cells: &'static str,
        }
        let cases = [
            Case { ironlb: &[20.0, 900.0, 19.0], metallb: &[64.0, 1.0, 67.0], cells: "| **20 MiB** | 64 MiB |" },
            Case { ironlb: &[70.0, 80.0], metallb: &[60.0, 62.0], cells: "| 75 MiB | **61 MiB** |" },
            Case { ironlb: &[20.1], metallb: &[20.2], cells: "| 20 MiB | 20 MiB |" },
        ];
        let runs =
            |mib: &[f64]| Vec::from_iter(mib.iter().map(|&memory_mib| Figures { memory_mib, ..Figures::default() }));

        for Case { ironlb, metallb, cells } in cases {
            let table = markdown(&runs(ironlb), &runs(metallb));

            assert!(table.contains(cells), "{cells} is not in\n{table}");
        }
    }

    #[test]
    fn the_readme_has_each_row() {
        let readme = std::fs::read_to_string(ironlb_e2e::release::checkout("README.md")).unwrap();

        for Row { title, .. } in ROWS {
            assert!(readme.contains(&format!("| {title} |")), "{title}");
        }
    }
}
