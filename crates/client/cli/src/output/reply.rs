//! The result of a command, and how it is printed.

use std::process::ExitCode;

use super::page::{Page, print_page};
use super::print::{print_error, print_note, print_warning};
use super::view::{TerminalInfo, View};
use crate::error::CliError;
use crate::format::Format;

/// The result of a command: data, messages, warnings and the exit code.
#[derive(Default)]
pub(crate) struct Reply {
    body: Body,
    notes: Vec<String>,
    warnings: Vec<String>,
    code: u8,
}

#[derive(Default)]
enum Body {
    #[default]
    Nothing,
    Lines(Vec<String>),
    View(Box<dyn View>, Format),
}

impl Reply {
    /// A line of data.
    pub(crate) fn line(line: impl Into<String>) -> Self {
        Self::lines(vec![line.into()])
    }

    /// Lines of data.
    pub(crate) fn lines(lines: Vec<String>) -> Self {
        Self { body: Body::Lines(lines), ..Self::default() }
    }

    /// A list or an object.
    pub(crate) fn view(view: impl View + 'static, format: Format) -> Self {
        Self { body: Body::View(Box::new(view), format), ..Self::default() }
    }

    /// Adds a message for the user.
    pub(crate) fn note(mut self, line: impl Into<String>) -> Self {
        self.notes.push(line.into());
        self
    }

    /// Adds warnings.
    pub(crate) fn warn(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        self.warnings.extend(lines);
        self
    }

    /// Breaks the messages and warnings between words, if the terminal has a known width.
    pub(crate) fn wrapped(mut self, terminal: TerminalInfo) -> Self {
        let Some(width) = terminal.width else { return self };
        self.notes = self.notes.iter().map(|line| wrap(line, width)).collect();
        self.warnings = self.warnings.iter().map(|line| wrap(line, width.saturating_sub("warning: ".len()))).collect();
        self
    }

    /// Sets the exit code of a successful command.
    pub(crate) fn exit(mut self, code: u8) -> Self {
        self.code = code;
        self
    }

    /// Formats the data for standard output.
    pub(crate) fn text(&self, terminal: TerminalInfo) -> Result<String, CliError> {
        match &self.body {
            Body::Nothing => Ok(String::new()),
            Body::Lines(lines) => Ok(lines.join("\n")),
            Body::View(view, format) => view.render(*format, terminal),
        }
    }
}

/// Indents continued lines. A long word, such as a path, stays complete.
fn wrap(text: &str, width: usize) -> String {
    let mut out = String::new();
    for (i, word) in text.split(' ').enumerate() {
        if i > 0 {
            let used = out.chars().rev().take_while(|c| *c != '\n').count();
            out.push_str(if used + word.chars().count() < width { " " } else { "\n  " });
        }
        out.push_str(word);
    }
    out
}

pub(crate) fn print_reply(reply: &Reply) -> ExitCode {
    for line in &reply.warnings {
        print_warning(line);
    }
    let printed = Page::of(|terminal| reply.text(terminal)).and_then(|page| print_page(&page));
    for line in &reply.notes {
        print_note(line);
    }
    match printed {
        Ok(()) => ExitCode::from(reply.code),
        Err(error) => print_error(&error),
    }
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn lines_break_between_words() {
        assert_eq!(wrap("key stored in /a/very/long/path ok", 10), "key stored\n  in\n  /a/very/long/path\n  ok");
    }
}
