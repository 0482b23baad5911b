//! Fits a table to the width of a terminal.
//!
//! First, ids get shorter and times become ages. Then optional columns disappear, and long texts are truncated. Files and pipes
//! get the complete table.

use std::collections::BTreeSet;

use ring_types::Timestamp;

use super::cell::{Cell, Truncate};
use crate::time::format_age;

/// Minimum width of an id.
const MIN_ID_WIDTH: usize = 8;
/// Minimum width of a truncated text.
const MIN_TEXT_WIDTH: usize = 10;
/// The width for a message that is worth an optional column.
const MESSAGE_WIDTH: usize = 40;
/// Space between two columns.
const GAP: usize = 2;

/// Headers and rows of a table. All rows have the same number of cells.
pub(super) struct TableCells {
    pub(super) headers: Vec<&'static str>,
    pub(super) rows: Vec<Vec<Cell>>,
}

impl TableCells {
    /// Removes these columns if no row has a value.
    pub(super) fn drop_empty_columns(&mut self, names: &[&str]) {
        for name in names {
            let column = self.headers.iter().position(|header| header == name);
            if column.is_some_and(|column| self.rows.iter().all(|row| row[column].text.is_empty())) {
                self.drop_column(name);
            }
        }
    }

    /// Reduces the table to `width`, if possible.
    pub(super) fn fit_width(&mut self, width: usize, now: Timestamp, optional: &[&str]) {
        self.shorten_cells(width, now);
        for name in optional {
            if self.min_width() + self.room_for_message() > width {
                self.drop_column(name);
            }
        }
        self.truncate_texts(width);
    }

    /// Reduces the table, but keeps all columns. If they cannot fit, texts stay complete and lines wrap.
    pub(super) fn fit_all_columns(&mut self, width: usize, now: Timestamp) {
        self.shorten_cells(width, now);
        if self.min_width() <= width {
            self.truncate_texts(width);
        }
    }

    fn shorten_cells(&mut self, width: usize, now: Timestamp) {
        if self.width() > width {
            self.shorten_ids();
        }
        if self.width() > width {
            self.show_ages(now);
        }
    }

    fn columns(&self) -> std::ops::Range<usize> {
        0..self.headers.len()
    }

    fn column_width(&self, column: usize) -> usize {
        let cells = self.rows.iter().map(|row| row[column].text.chars().count());
        cells.chain([self.headers[column].len()]).max().unwrap_or(0)
    }

    fn width(&self) -> usize {
        self.columns().map(|column| self.column_width(column) + GAP).sum::<usize>().saturating_sub(GAP)
    }

    fn is_truncatable(&self, column: usize) -> bool {
        self.rows.iter().any(|row| matches!(row[column].truncate, Truncate::KeepStart | Truncate::KeepEnd))
    }

    /// The width if all long texts are truncated.
    fn min_width(&self) -> usize {
        let savings = |column: &usize| self.column_width(*column).saturating_sub(self.min_column_width(*column));
        self.width() - self.columns().filter(|column| self.is_truncatable(*column)).map(|column| savings(&column)).sum::<usize>()
    }

    /// A message names a cause, so optional columns give way to more than its start.
    fn room_for_message(&self) -> usize {
        let column = self.headers.iter().position(|header| *header == "Message").filter(|column| self.is_truncatable(*column));
        column.map_or(0, |column| self.column_width(column).min(MESSAGE_WIDTH).saturating_sub(self.min_column_width(column)))
    }

    fn min_column_width(&self, column: usize) -> usize {
        MIN_TEXT_WIDTH.max(self.headers[column].len())
    }

    fn shorten_ids(&mut self) {
        for column in self.columns() {
            let ids: BTreeSet<&str> = self
                .rows
                .iter()
                .filter(|row| row[column].truncate == Truncate::Id)
                .map(|row| row[column].text.as_str())
                .collect();
            let is_unique = |length: &usize| ids.iter().map(|id| id.get(..*length)).collect::<BTreeSet<_>>().len() == ids.len();
            let longest = ids.iter().map(|id| id.len()).max().unwrap_or(0);
            let length = (MIN_ID_WIDTH..longest).find(is_unique).unwrap_or(longest);
            for row in self.rows.iter_mut().filter(|row| row[column].truncate == Truncate::Id) {
                row[column].text.truncate(length);
            }
        }
    }

    fn show_ages(&mut self, now: Timestamp) {
        for cell in self.rows.iter_mut().flatten() {
            if let Truncate::Age(time) = cell.truncate {
                cell.text = format_age(now, time);
            }
        }
    }

    fn drop_column(&mut self, name: &str) {
        let Some(column) = self.headers.iter().position(|header| *header == name) else { return };
        self.headers.remove(column);
        for row in &mut self.rows {
            row.remove(column);
        }
    }

    /// Truncates the widest long text until the table fits.
    fn truncate_texts(&mut self, width: usize) {
        while let Some(excess) = self.width().checked_sub(width).filter(|excess| *excess > 0) {
            let long = self.columns().filter(|column| self.is_truncatable(*column));
            let Some(widest) = long.max_by_key(|column| self.column_width(*column)) else { return };
            let target = self.column_width(widest).saturating_sub(excess).max(self.min_column_width(widest));
            if target >= self.column_width(widest) {
                return;
            }
            for row in &mut self.rows {
                row[widest].truncate_to(target);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_776_000_090_000);

    fn grid() -> TableCells {
        let row = |id: &str, image: &str| {
            vec![Cell::id(id), Cell::time(Timestamp(1_776_000_000_000)), Cell::time(NOW), Cell::keep_end(image), "web".into()]
        };
        let rows = vec![
            row("11111111-aaaa-7000-8000-000000000001", "registry/team/web:1"),
            row("11111111-bbbb-7000-8000-000000000002", "web:2"),
        ];
        TableCells { headers: vec!["Id", "Created", "Updated", "Image", "Name"], rows }
    }

    fn shown(width: usize) -> Vec<String> {
        let mut grid = grid();
        grid.fit_width(width, NOW, &["Updated"]);
        let line = |row: &Vec<Cell>| row.iter().map(|cell| cell.text.clone()).collect::<Vec<_>>().join(" | ");
        grid.rows.iter().map(line).collect()
    }

    #[test]
    fn a_table_that_fits_is_unchanged() {
        assert_eq!(shown(200)[0].len(), 36 + 3 + 19 + 3 + 19 + 3 + 19 + 3 + 3);
    }

    #[test]
    fn ids_are_shortened_to_a_unique_prefix() {
        assert!(shown(100)[0].starts_with("11111111-a | 2026-04-12 13:20:00 | "), "{:?}", shown(100));
    }

    #[test]
    fn narrow_tables_use_ages_and_truncate_texts() {
        assert_eq!(shown(56)[0], "11111111-a | 90s | 0s | registry/team/web:1 | web");
        assert_eq!(shown(50), ["11111111-a | 90s | 0s | …ry/team/web:1 | web", "11111111-b | 90s | 0s | web:2 | web"]);
    }

    #[test]
    fn optional_columns_are_dropped_before_texts_become_too_short() {
        assert_eq!(shown(45)[0], "11111111-a | 90s | …gistry/team/web:1 | web");
    }

    #[test]
    fn cells_without_truncation_are_unchanged() {
        assert!(shown(5)[0].ends_with("| web"));
    }

    #[test]
    fn wide_output_retains_every_column() {
        let mut narrow = grid();
        narrow.fit_all_columns(30, NOW);
        assert_eq!(narrow.headers.len(), 5);
        assert_eq!(narrow.rows[0][3].text, "registry/team/web:1", "the text is complete, and its line wraps");
        let mut wide = grid();
        wide.fit_all_columns(50, NOW);
        assert_eq!(wide.rows[0][3].text, "…ry/team/web:1");
    }
}
