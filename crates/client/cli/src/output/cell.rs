//! The cells of tables: their text, colour and shorter forms.

use ring_types::Timestamp;

use super::printable::printable;
use crate::time::format_time;

/// One cell of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(super) text: String,
    pub(super) style: CellStyle,
    pub(super) truncate: Truncate,
}

/// How a cell gets shorter if the terminal is too narrow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Truncate {
    /// The text stays complete.
    Never,
    /// The id is reduced to a unique prefix.
    Id,
    /// The time is replaced by its age.
    Age(Timestamp),
    /// The end of the text is removed.
    KeepStart,
    /// The beginning of the text is removed.
    KeepEnd,
}

/// The meaning of a cell, which determines its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CellStyle {
    Plain,
    Good,
    Pending,
    Bad,
}

impl Cell {
    /// A status. Its meaning determines the colour.
    pub(crate) fn status(text: &str) -> Self {
        let style = match text {
            "running" | "completed" | "ready" | "yes" | "leader" | "success" | "scheduled" | "active" | "valid" | "succeeded" => {
                CellStyle::Good
            }
            "pending"
            | "creating"
            | "restarting"
            | "joining"
            | "deleted"
            | "unreachable"
            | "learner"
            | "draining"
            | "assigned"
            | "claimed"
            | "preparing"
            | "starting"
            | "not ready"
            | "queued"
            | "stopping"
            | "progressing"
            | "copying"
            | "final"
            | "running (node unreachable)" => CellStyle::Pending,
            "no" | "voter" | "drained" | "exit 0" | "suspended" | "stopped" | "superseded" => CellStyle::Plain,
            _ => CellStyle::Bad,
        };
        Self { style, ..Self::from(text) }
    }

    /// A positive status.
    pub(crate) fn good(text: &str) -> Self {
        Self { style: CellStyle::Good, ..Self::from(text) }
    }

    pub(crate) fn id(id: impl ToString) -> Self {
        Self { truncate: Truncate::Id, ..Self::from(id.to_string()) }
    }

    /// A time in the local time zone.
    pub(crate) fn time(time: impl Into<Option<Timestamp>>) -> Self {
        let time = time.into();
        let truncate = time.map_or(Truncate::Never, Truncate::Age);
        Self { truncate, ..Self::from(time.map_or_default(format_time)) }
    }

    /// A text whose beginning is most important.
    pub(crate) fn keep_start(text: impl Into<String>) -> Self {
        Self { truncate: Truncate::KeepStart, ..Self::from(text) }
    }

    /// A text whose end is most important.
    pub(crate) fn keep_end(text: impl Into<String>) -> Self {
        Self { truncate: Truncate::KeepEnd, ..Self::from(text) }
    }

    /// The text of the cell.
    #[cfg(test)]
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Truncates the text to `width` characters, if the cell allows it.
    pub(super) fn truncate_to(&mut self, width: usize) {
        let length = self.text.chars().count();
        let prefix_width = width.saturating_sub(1);
        if length <= width {
            return;
        }
        match self.truncate {
            Truncate::KeepStart => self.text = self.text.chars().take(prefix_width).chain(['…']).collect(),
            Truncate::KeepEnd => self.text = ['…'].into_iter().chain(self.text.chars().skip(length - prefix_width)).collect(),
            Truncate::Never | Truncate::Id | Truncate::Age(_) => {}
        }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        // A line break in a message would break the table.
        let text = printable(&text.into().split_whitespace().collect::<Vec<_>>().join(" "));
        Self { text, style: CellStyle::Plain, truncate: Truncate::Never }
    }
}
