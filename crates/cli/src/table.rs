//! Columns as kubectl prints them: left-aligned, three spaces between, no lines.

use ironlb_diagnose::escaped;

use crate::tone::Tone;

/// A longer cell does not widen its column. Chosen: a Service's namespace and name have at most 127 characters.
const MAX_WIDTH: usize = 127;

/// How many Services or Eips a list has. Chosen, because a screen has some forty lines, and most have the same state.
pub(crate) const MAX_LISTED: usize = 20;

/// Adds the line "and N more" if `total` is above [`MAX_LISTED`]. The caller has already shortened `lines`.
pub(crate) fn with_rest(mut lines: Vec<(Tone, String)>, total: usize) -> Vec<(Tone, String)> {
    if total > MAX_LISTED {
        lines.push((Tone::Plain, format!("and {} more; use -o json to list them all", total - MAX_LISTED)));
    }
    lines
}

#[derive(Debug)]
pub(crate) struct Table {
    rows: Vec<(Tone, Vec<String>)>,
}

impl Table {
    pub(crate) fn new(headings: &[&str]) -> Self {
        Self { rows: vec![(Tone::Plain, headings.iter().map(|heading| (*heading).to_owned()).collect())] }
    }

    /// Adds a row. An empty cell is printed as a dash, so that no column looks missing.
    pub(crate) fn row<const N: usize>(&mut self, tone: Tone, cells: [String; N]) {
        let cells = cells.iter().map(|cell| if cell.is_empty() { "-".to_owned() } else { escaped(cell) });
        self.rows.push((tone, cells.collect()));
    }

    pub(crate) fn lines(&self) -> Vec<(Tone, String)> {
        let columns = self.rows.iter().map(|(_, row)| row.len()).max().unwrap_or_default();
        let widths: Vec<usize> = (0..columns).map(|column| self.column_width(column)).collect();

        let mut lines = Vec::new();
        for (tone, row) in &self.rows {
            let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
            lines.push((*tone, cells.join("   ").trim_end().to_owned()));
        }
        lines
    }

    fn column_width(&self, column: usize) -> usize {
        let cells = self.rows.iter().filter_map(|(_, row)| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or_default().min(MAX_WIDTH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new(&["NAME", "USED"]);
        table.row(Tone::Plain, ["a-long-name".to_owned(), "1/2".to_owned()]);
        table.row(Tone::Plain, ["ö".to_owned(), String::new()]);
        let lines: Vec<String> = table.lines().into_iter().map(|(_, line)| line).collect();
        assert_eq!(lines, ["NAME          USED", "a-long-name   1/2", "ö             -"]);
    }

    /// `format!` panics for a width above 65,535.
    #[test]
    fn a_very_long_cell_does_not_widen_other_rows() {
        let mut table = Table::new(&["NAME", "USED"]);
        table.row(Tone::Plain, ["x".repeat(70_000), String::new()]);
        assert!(table.lines()[0].1.len() < 200);
    }
}
