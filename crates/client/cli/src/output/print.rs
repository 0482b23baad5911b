//! Prints lines to standard output and standard error. Only the output of remote programs keeps its control characters.

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use owo_colors::{OwoColorize, Style};
use ring_api::model::LogStream;

use super::printable::{printable_lines, printable_message};
use super::selection::with_options;
use super::view::TerminalInfo;
use crate::error::{CliError, Exit};
use crate::next_step::ErrorReport;

/// Returns whether this stream can show colours.
fn has_colour(terminal: bool) -> bool {
    terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Returns whether standard error can show colours.
pub fn stderr_has_colour() -> bool {
    has_colour(io::stderr().is_terminal())
}

/// The properties of standard output.
pub(crate) fn stdout_info() -> TerminalInfo {
    let out = io::stdout();
    let terminal = out.is_terminal();
    // A terminal without a known size reports 0.
    let columns = || rustix::termios::tcgetwinsize(&out).ok().map(|size| usize::from(size.ws_col)).filter(|columns| *columns > 0);
    TerminalInfo { colour: has_colour(terminal), width: if terminal { columns() } else { None } }
}

/// Prints a line of data to standard output. A closed pipe does not end the command, because its work and its result can follow.
///
/// # Errors
/// [`CliError::Output`] if the line cannot be written for another reason.
pub fn print_data(line: &str) -> Result<(), CliError> {
    ignore_closed(print_or_fail(line))
}

pub(super) fn ignore_closed(result: Result<(), CliError>) -> Result<(), CliError> {
    match result {
        Err(CliError::OutputClosed) => Ok(()),
        other => other,
    }
}

/// Prints a line that needs its reader, such as a new password or a part of an endless output.
///
/// # Errors
/// [`CliError::OutputClosed`] if the reader has closed standard output.
pub fn print_or_fail(line: &str) -> Result<(), CliError> {
    write_stdout(&printable_lines(line))
}

/// The line must be printable.
pub(super) fn write_stdout(line: &str) -> Result<(), CliError> {
    let mut out = io::stdout().lock();
    write_result(out.write_all(line.as_bytes()).and_then(|()| out.write_all(b"\n")).and_then(|()| out.flush()))
}

/// Prints output of a remote program to the same stream of this process.
pub(crate) fn print_remote_output(stream: LogStream, bytes: &[u8]) -> Result<(), CliError> {
    let put = |out: &mut dyn Write| out.write_all(bytes).and_then(|()| out.flush());
    match stream {
        LogStream::Stdout => write_result(put(&mut io::stdout().lock())),
        // A closed standard error does not change the result.
        LogStream::Stderr => put(&mut io::stderr().lock()).or(Ok(())),
    }
}

/// Converts the result of a write to standard output.
pub(super) fn write_result(result: io::Result<()>) -> Result<(), CliError> {
    result.map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => CliError::OutputClosed,
        _ => CliError::Output(error),
    })
}

/// Prints a message to standard error.
pub fn print_note(line: &str) {
    print_stderr(&with_options(line));
}

/// Prints a warning to standard error.
pub(crate) fn print_warning(line: &str) {
    print_marked("warning:", Style::new().yellow().bold(), line);
}

/// Prints a message after a coloured word.
pub(super) fn print_marked(word: &str, style: Style, line: &str) {
    let word = if stderr_has_colour() { word.style(style).to_string() } else { word.to_owned() };
    write_stderr(&format!("{word} {}", printable_message(&with_options(line))));
}

/// Prints a message whose commands need no further options.
pub(crate) fn print_stderr(line: &str) {
    write_stderr(&printable_message(line));
}

/// Ignores errors, because a closed standard error does not change the result.
fn write_stderr(line: &str) {
    let _ = writeln!(io::stderr().lock(), "{line}");
}

/// Prints an error and returns its exit code.
pub fn print_error(error: &CliError) -> ExitCode {
    if !matches!(error, CliError::OutputClosed) {
        print_report(&error.report());
    }
    ExitCode::from(error.exit() as u8)
}

/// Prints an error of another crate and returns its exit code.
pub fn print_error_message(message: &str, hint: Option<&str>, exit: Exit) -> ExitCode {
    let hint = hint.map(str::to_owned);
    print_report(&ErrorReport { message: message.to_owned(), details: Vec::new(), hint, exit });
    ExitCode::from(exit as u8)
}

fn print_report(failure: &ErrorReport) {
    // A canary that waits for its promotion is the requested result, although the command has not succeeded yet.
    let (word, style) = match failure.exit {
        Exit::AwaitsPromotion => ("paused:", Style::new().yellow().bold()),
        _ => ("error:", Style::new().red().bold()),
    };
    print_marked(word, style, &failure.message);
    for detail in &failure.details {
        print_stderr(&format!("  {detail}"));
    }
    if let Some(hint) = &failure.hint {
        print_marked("hint:", Style::new().cyan(), hint);
    }
}

/// Prints help, the version or an error of the command line.
pub(crate) fn print_usage(error: &clap::Error) -> ExitCode {
    // If this fails, no stream is left to report the error.
    let _ = error.print();
    ExitCode::from(if error.use_stderr() { Exit::General as u8 } else { 0 })
}
