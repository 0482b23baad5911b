//! Formats tables for documents and terminals.

use std::fmt::Write;

/// Rows below headings. Every row has one cell for each heading.
#[derive(Debug, Clone)]
pub struct Table {
    rows: Vec<Vec<String>>,
    /// Lines below the table, which `scripts/lib/figures/results.py` reads.
    notes: Vec<String>,
}

impl Table {
    /// Creates an empty table.
    pub fn new(headings: &[&str]) -> Self {
        Self { rows: vec![headings.iter().map(|&heading| heading.to_owned()).collect()], notes: Vec::new() }
    }

    /// Adds a row.
    ///
    /// # Panics
    /// If the row does not have one cell for each heading.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells: Vec<String> = cells.into_iter().collect();
        assert_eq!(cells.len(), self.rows[0].len(), "a row needs one cell for each heading");
        self.rows.push(cells);
    }

    /// Adds a bar to the chart of the figures. `advantage` is a ratio of speeds: above 1, ring is ahead of `competitor`.
    pub fn compare(&mut self, subject: &str, competitor: &str, advantage: f64) {
        self.notes.push(format!("comparison: {subject} | {competitor} | {advantage:.4}"));
    }

    /// Adds a sentence to the figures in the README.
    pub fn headline(&mut self, sentence: &str) {
        self.notes.push(format!("headline: {sentence}"));
    }

    /// Returns the text, without a final line ending.
    pub fn render(&self) -> String {
        let width = |column: usize| self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
        let widths: Vec<usize> = (0..self.rows[0].len()).map(width).collect();
        let mut lines: Vec<String> = self.rows.iter().map(|row| line(row, &widths)).collect();
        let rule: Vec<String> = widths.iter().map(|&width| "-".repeat(width)).collect();
        lines.insert(1, line(&rule, &widths));
        if !self.notes.is_empty() {
            lines.push(String::new());
            lines.extend_from_slice(&self.notes);
        }
        lines.join("\n")
    }
}

fn line(cells: &[String], widths: &[usize]) -> String {
    let mut line = String::from("|");
    for (cell, &width) in cells.iter().zip(widths) {
        let _ = write!(line, " {cell:<width$} |");
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_follow_the_table() {
        let mut table = Table::new(&["n"]);
        table.compare("1 client", "etcd", 0.5);
        table.headline("A job takes 1 ms.");
        assert_eq!(table.render(), "| n |\n| - |\n\ncomparison: 1 client | etcd | 0.5000\nheadline: A job takes 1 ms.");
    }

    #[test]
    fn columns_line_up() {
        let mut table = Table::new(&["what", "n"]);
        table.row(["p50 µs".to_owned(), "12".to_owned()]);
        assert_eq!(table.render(), "| what   | n  |\n| ------ | -- |\n| p50 µs | 12 |");
    }
}
