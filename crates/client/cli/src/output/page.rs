//! A rendered view that is safe to print.

use super::print::{ignore_closed, stdout_info, write_stdout};
use super::printable::{is_command, printable_lines};
use super::view::{TerminalInfo, View};
use crate::error::CliError;
use crate::format::Format;

/// Data for standard output. Its only escape sequences are the colours of ring.
pub(crate) struct Page(String);

impl Page {
    /// Renders data for standard output.
    pub(crate) fn of(render: impl Fn(TerminalInfo) -> Result<String, CliError>) -> Result<Self, CliError> {
        Self::for_terminal(stdout_info(), render)
    }

    pub(crate) fn of_view(view: &impl View, format: Format) -> Result<Self, CliError> {
        Self::of(|terminal| view.render(format, terminal))
    }

    /// With colours, the sequences of ring and those of users look the same. So the text without them decides.
    fn for_terminal(terminal: TerminalInfo, render: impl Fn(TerminalInfo) -> Result<String, CliError>) -> Result<Self, CliError> {
        let plain = render(TerminalInfo { colour: false, ..terminal })?;
        if plain.contains(is_command) {
            return Ok(Self(printable_lines(&plain)));
        }
        Ok(Self(if terminal.colour { render(terminal)? } else { plain }))
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }
}

/// Prints a page as data. An empty one prints nothing.
pub(crate) fn print_page(page: &Page) -> Result<(), CliError> {
    if page.0.is_empty() { Ok(()) } else { ignore_closed(write_stdout(&page.0)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ring_has_colours() {
        let page = |note: &str| {
            let render = |to: TerminalInfo| Ok(format!("{}{note}", if to.colour { "\u{1b}[32m" } else { "" }));
            Page::for_terminal(TerminalInfo { colour: true, width: None }, render).unwrap().0
        };
        assert_eq!(page("fine"), "\u{1b}[32mfine");
        assert_eq!(page("\u{1b}[31mred"), r"\u001b[31mred");
    }
}
