//! Progress of a wait on standard error. A terminal shows a row for each object and redraws it. Otherwise only results are
//! printed.

use std::io;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use owo_colors::Style;

use super::print::{print_marked, print_note};
use super::printable::printable;

/// Rows of the terminal that stay free.
const FREE_ROWS: usize = 4;
/// Assumed size of a terminal that does not report it.
const DEFAULT_SIZE: (usize, usize) = (24, 80);
/// Width of the spinner and the elapsed time before each row.
const MARGIN: usize = 9;
const TICK: Duration = Duration::from_millis(120);

/// Progress rows on standard error, with permanent lines above them.
pub(crate) struct ProgressDisplay {
    /// One bar contains all rows. With several bars, a removed bar would leave its row behind.
    bar: ProgressBar,
    terminal: bool,
    /// The displayed rows.
    rows: Vec<String>,
    /// The rows for the next redraw.
    next_rows: Vec<String>,
    footer: Option<String>,
    /// Whether the bar is removed, because it has no rows.
    cleared: bool,
}

impl ProgressDisplay {
    /// Starts without rows.
    pub(crate) fn start() -> Self {
        Self::with(ProgressBar::new_spinner())
    }

    /// Behaves as without a terminal.
    pub(crate) fn hidden() -> Self {
        Self::with(ProgressBar::hidden())
    }

    fn with(bar: ProgressBar) -> Self {
        if let Ok(style) = ProgressStyle::with_template("{spinner} {elapsed:>5}  {msg}") {
            bar.set_style(style);
        }
        // `indicatif` hides the bar if rows cannot be redrawn: in files, pipes and on dumb terminals.
        let terminal = !bar.is_hidden();
        if terminal {
            bar.enable_steady_tick(TICK);
        }
        Self { bar, terminal, rows: Vec::new(), next_rows: Vec::new(), footer: None, cleared: false }
    }

    /// Adds a row for the next redraw.
    pub(crate) fn add_row(&mut self, row: String) {
        self.next_rows.push(row);
    }

    /// Sets the last row for the next redraw.
    pub(crate) fn set_footer(&mut self, row: String) {
        self.footer = Some(row);
    }

    /// Replaces the displayed rows with the new ones.
    pub(crate) fn redraw(&mut self) {
        self.rows = std::mem::take(&mut self.next_rows);
        let foot = self.footer.take();
        if self.terminal && self.rows.is_empty() && foot.is_none() {
            self.bar.finish_and_clear();
            self.cleared = true;
            return;
        }
        if std::mem::take(&mut self.cleared) {
            self.bar.reset();
            self.bar.enable_steady_tick(TICK);
        }
        self.draw(foot.as_deref());
    }

    /// Shows a problem below the displayed rows.
    pub(crate) fn show_problem(&mut self, message: &str) {
        self.draw(Some(message));
    }

    /// Prints a permanent result above the rows.
    pub(crate) fn print_result(&self, text: &str, success: bool) {
        let (mark, style) = if success { ("✓", Style::new().green()) } else { ("✗", Style::new().red()) };
        self.suspend(|| if self.terminal { print_marked(mark, style, text) } else { print_note(text) });
    }

    /// Hides the rows while `print` runs.
    pub(crate) fn suspend<R>(&self, print: impl FnOnce() -> R) -> R {
        if self.terminal { self.bar.suspend(print) } else { print() }
    }

    /// Returns whether the rows are visible.
    pub(crate) fn is_visible(&self) -> bool {
        self.terminal
    }

    fn draw(&self, foot: Option<&str>) {
        if self.terminal {
            let size = rustix::termios::tcgetwinsize(io::stderr()).ok().map(|size| (size.ws_row.into(), size.ws_col.into()));
            let size = size.filter(|(rows, columns)| *rows > 0 && *columns > 0).unwrap_or(DEFAULT_SIZE);
            self.bar.set_message(layout(&self.rows, foot, size));
        }
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Joins the rows and truncates each to the width of the terminal. If there are too many, the last row counts the others.
fn layout(rows: &[String], foot: Option<&str>, (height, width): (usize, usize)) -> String {
    let max_rows = height.saturating_sub(FREE_ROWS).max(1);
    let hidden = rows.len().saturating_sub(max_rows);
    let more = (hidden > 0).then(|| format!("and {hidden} more"));
    let all = rows.iter().take(max_rows).map(String::as_str).chain(more.as_deref()).chain(foot);
    // One column stays free, because some terminals wrap after the last one.
    let columns = width.saturating_sub(MARGIN + 1);
    let cut = |row: &str| printable(&row.replace('\n', " ")).chars().take(columns).collect::<String>();
    all.map(cut).collect::<Vec<_>>().join(&format!("\n{}", " ".repeat(MARGIN)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_fit_the_terminal() {
        let rows: Vec<_> = (1..=5).map(|n| format!("row {n} is too long for it")).collect();
        let drawn = layout(&rows, Some("no quorum"), (6, 20));
        assert_eq!(drawn, "row 1 is t\n         row 2 is t\n         and 3 more\n         no quorum");
        assert_eq!(layout(&["a\nb".to_owned()], None, DEFAULT_SIZE), "a b");
        assert_eq!(layout(&[], None, DEFAULT_SIZE), "");
    }
}
