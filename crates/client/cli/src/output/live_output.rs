//! A list that changes while the user looks at it. A terminal redraws it in place. Files and pipes get each version.

use std::io::{self, IsTerminal, Write};

use super::page::Page;
use super::print::{print_or_fail, print_warning, stdout_info, write_result, write_stdout};
use super::printable::printable;
use crate::error::CliError;
use crate::format::Format;

/// Assumed height of a terminal that does not report it.
const DEFAULT_HEIGHT: usize = 24;

pub(crate) struct LiveOutput {
    /// Whether old lines are replaced.
    in_place: bool,
    /// The line between two versions in a file or pipe.
    separator: Option<&'static str>,
    /// The last version and the last problem.
    last_printed: Option<(String, Option<String>)>,
    /// Number of characters of each line on the terminal.
    drawn: Vec<usize>,
}

impl LiveOutput {
    pub(crate) fn start(format: Format) -> Self {
        let is_simple = std::env::var_os("TERM").is_none_or(|terminal| terminal == "dumb");
        let separator = match format {
            Format::Table | Format::Wide | Format::Name => Some(""),
            Format::Yaml => Some("---"),
            Format::Json => None,
        };
        let in_place = io::stdout().is_terminal() && !is_simple && !format.is_for_programs();
        Self { in_place, separator, last_printed: None, drawn: Vec::new() }
    }

    /// Whether the list should be redrawn regularly, because it contains ages.
    pub(crate) const fn is_in_place(&self) -> bool {
        self.in_place
    }

    /// Shows a version of the list, and a problem of the connection. Nothing happens if both are unchanged.
    pub(crate) fn show(&mut self, page: &Page, problem: Option<&str>) -> Result<(), CliError> {
        let text = page.text();
        let (is_new, is_new_problem) = match &self.last_printed {
            Some((old, old_problem)) => (old != text, old_problem.as_deref() != problem),
            None => (true, problem.is_some()),
        };
        if !is_new && !is_new_problem {
            return Ok(());
        }
        if self.in_place {
            self.redraw(text, problem)?;
        } else {
            if let Some(problem) = problem.filter(|_| is_new_problem) {
                print_warning(problem);
            }
            if is_new {
                self.separator.filter(|_| self.last_printed.is_some()).map_or(Ok(()), print_or_fail)?;
                write_stdout(text)?;
            }
        }
        self.last_printed = Some((text.to_owned(), problem.map(str::to_owned)));
        Ok(())
    }

    fn redraw(&mut self, text: &str, problem: Option<&str>) -> Result<(), CliError> {
        let size = rustix::termios::tcgetwinsize(io::stdout()).ok().map(|size| usize::from(size.ws_row));
        let height = size.filter(|rows| *rows > 0).unwrap_or(DEFAULT_HEIGHT);
        let width = stdout_info().width.unwrap_or(usize::MAX);
        let lines = fit_height(text, problem, height);
        let up = rows(&self.drawn, width);
        let start = if up > 0 { format!("\u{1b}[{up}F") } else { String::new() };
        // Without line wrapping, each line uses one row.
        let drawing = format!("{start}\u{1b}[J\u{1b}[?7l{}\n\u{1b}[?7h", lines.join("\n"));
        self.drawn = lines.iter().map(|line| visible_length(line).min(width)).collect();
        let mut out = io::stdout().lock();
        write_result(out.write_all(drawing.as_bytes()).and_then(|()| out.flush()))
    }
}

/// The lines that fit on the terminal. The last row stays free for the cursor.
fn fit_height(text: &str, problem: Option<&str>, height: usize) -> Vec<String> {
    let problem = problem.map(|problem| format!("no connection: {}", printable(&problem.replace('\n', " "))));
    let max_rows = height.saturating_sub(1 + usize::from(problem.is_some())).max(2);
    let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
    if lines.len() > max_rows {
        let hidden = lines.len() - (max_rows - 1);
        lines.truncate(max_rows - 1);
        lines.push(format!("and {hidden} more"));
    }
    lines.into_iter().chain(problem).collect()
}

/// The number of rows that lines use. A narrower terminal has wrapped them.
fn rows(lengths: &[usize], width: usize) -> usize {
    lengths.iter().map(|length| length.div_ceil(width.max(1)).max(1)).sum()
}

/// The number of characters without the colours.
fn visible_length(line: &str) -> usize {
    let mut parts = line.split('\u{1b}');
    let first = parts.next().map_or(0, |text| text.chars().count());
    first + parts.map(|part| part.split_once('m').map_or(0, |(_, text)| text.chars().count())).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_leaves_room_for_a_problem_and_the_cursor() {
        let text = "Name\na\nb\nc\nd";
        assert_eq!(fit_height(text, None, 6), ["Name", "a", "b", "c", "d"]);
        assert_eq!(fit_height(text, None, 5), ["Name", "a", "b", "and 2 more"]);
        assert_eq!(fit_height(text, Some("no\nleader"), 5), ["Name", "a", "and 3 more", "no connection: no leader"]);
    }

    #[test]
    fn colours_use_no_space_and_wrapped_lines_use_several_rows() {
        assert_eq!(visible_length("web  \u{1b}[32mrunning\u{1b}[39m  ok"), 16);
        assert_eq!(rows(&[0, 40, 41, 80], 40), 1 + 1 + 2 + 2);
    }
}
