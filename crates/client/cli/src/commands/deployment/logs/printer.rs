//! Prints lines of output. The parts of a long line are joined without buffering the whole line.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::poll_immediate;
use ring_api::model::{LogGap, LogLine, LogStream};
use ring_types::InstanceId;
use tokio::time::timeout;

use super::super::line_prefix::LinePrefix;
use crate::error::CliError;
use crate::output::{BufferedStdout, print_warning};
use crate::time::format_time;

/// Maximum size of other lines that wait for the end of a long line. Beyond this size, the long line is interrupted.
const MAX_HELD_BYTES: usize = 1 << 20;
/// Maximum time that these lines wait.
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);

/// One output stream of an instance.
type StreamKey = (InstanceId, LogStream);

/// The message for an instance without available output.
pub(crate) fn gap_message(gap: &LogGap) -> String {
    format!("no output of instance {} on node '{}': {}", gap.instance, gap.node, gap.reason)
}

pub(crate) struct Printer {
    prefix: Option<LinePrefix>,
    /// For terminals: invalid UTF-8 becomes U+FFFD.
    text_only: bool,
    timestamps: bool,
    out: BufferedStdout,
    /// The stream whose last printed line is incomplete.
    open_line: Option<StreamKey>,
    /// Lines of other streams, which wait for the end of that line.
    held: VecDeque<LogLine>,
    held_bytes: usize,
    /// The first bytes of a character whose other bytes are in the next part.
    character: Vec<u8>,
}

const fn origin(line: &LogLine) -> StreamKey {
    (line.instance, line.stream)
}

impl Printer {
    pub(super) fn new(prefix: Option<LinePrefix>, text_only: bool) -> Self {
        let (out, held, character) = (BufferedStdout::default(), VecDeque::new(), Vec::new());
        Self { prefix, text_only, timestamps: false, out, open_line: None, held, held_bytes: 0, character }
    }

    pub(super) fn with_timestamps(mut self, timestamps: bool) -> Self {
        self.timestamps = timestamps;
        self
    }

    /// Waits for the next item. If it is not available immediately, the buffered output is printed first.
    pub(super) async fn flush_while_waiting<F: Future>(&mut self, next: F) -> Result<F::Output, CliError> {
        let mut next = pin!(next);
        if let Some(item) = poll_immediate(next.as_mut()).await {
            return Ok(item);
        }
        self.out.flush()?;
        if !self.held.is_empty() {
            if let Ok(item) = timeout(HOLD_TIMEOUT, next.as_mut()).await {
                return Ok(item);
            }
            self.show_all_held()?;
            self.out.flush()?;
        }
        Ok(next.await)
    }

    /// Prints a line, and warns if the output before it is missing.
    pub(crate) fn line_after_warning(&mut self, line: LogLine) -> Result<(), CliError> {
        if line.gap {
            let before = line.timestamp.map_or_default(|time| format!(" before {}", format_time(time)));
            let (instance, node) = (line.instance, &line.node);
            print_warning(&format!(
                "output of instance {instance} on node '{node}'{before} was deleted: the runtime limits its size"
            ));
        }
        self.line(line)
    }

    /// Prints a line, or holds it until the incomplete line has ended.
    pub(super) fn line(&mut self, line: LogLine) -> Result<(), CliError> {
        if self.open_line.is_some_and(|open| open != origin(&line)) {
            self.held_bytes += size_of::<LogLine>() + line.line.len();
            self.held.push_back(line);
            return if self.held_bytes > MAX_HELD_BYTES { self.show_all_held() } else { Ok(()) };
        }
        self.show(&line)?;
        if self.open_line.is_none() { self.show_held() } else { Ok(()) }
    }

    /// Prints a line of a search with its own label. A search sends the parts of a line together, so no line has to wait.
    pub(super) fn labelled_line(&mut self, label: &str, line: &LogLine) -> Result<(), CliError> {
        if self.open_line.is_some_and(|open| open != origin(line)) {
            self.end_line()?;
        }
        if self.open_line.is_none() {
            self.out.add(label.as_bytes())?;
        }
        self.show(line)
    }

    /// Prints all remaining output.
    pub(super) fn finish(&mut self) -> Result<(), CliError> {
        self.show_all_held()?;
        if self.open_line.is_some() {
            self.end_line()?;
        }
        self.out.flush()
    }

    /// Prints the held lines, even if the incomplete line has not ended.
    fn show_all_held(&mut self) -> Result<(), CliError> {
        while !self.held.is_empty() {
            self.end_line()?;
            self.show_held()?;
        }
        Ok(())
    }

    /// Prints held lines until one of them stays incomplete.
    fn show_held(&mut self) -> Result<(), CliError> {
        while !self.held.is_empty() {
            let next = self.held.iter().position(|line| self.open_line.is_none_or(|open| open == origin(line)));
            let Some(line) = next.and_then(|index| self.held.remove(index)) else { return Ok(()) };
            self.held_bytes -= size_of::<LogLine>() + line.line.len();
            self.show(&line)?;
        }
        Ok(())
    }

    fn show(&mut self, line: &LogLine) -> Result<(), CliError> {
        if self.open_line.is_none()
            && let Some(prefix) = &mut self.prefix
        {
            self.out.add(prefix.for_line(line).as_bytes())?;
        }
        if let Some(time) = line.timestamp.filter(|_| self.timestamps && self.open_line.is_none()) {
            self.out.add(format!("{time} ").as_bytes())?;
        }
        let exact = line.bytes.as_ref().and_then(|bytes| STANDARD.decode(bytes).ok());
        let exact = exact.map_or(Cow::Borrowed(line.line.as_bytes()), Cow::Owned);
        if self.text_only {
            let text = self.text(&exact, line.partial);
            self.out.add(text.as_bytes())?;
        } else {
            self.out.add(&exact)?;
        }
        self.open_line = Some(origin(line));
        if line.partial { Ok(()) } else { self.end_line() }
    }

    fn end_line(&mut self) -> Result<(), CliError> {
        self.open_line = None;
        if !std::mem::take(&mut self.character).is_empty() {
            self.out.add("\u{fffd}".as_bytes())?;
        }
        self.out.add(b"\n")
    }

    /// Decodes a line or a part of it. An incomplete character at its end waits for the next part.
    fn text(&mut self, bytes: &[u8], partial: bool) -> String {
        let mut all = std::mem::take(&mut self.character);
        all.extend_from_slice(bytes);
        if partial {
            let last = all.len() - all.len().min(3);
            let cut = (last..all.len()).find(|at| is_partial_character(&all[*at..]));
            self.character = cut.map_or_default(|at| all.split_off(at));
        }
        String::from_utf8_lossy(&all).into_owned()
    }
}

/// Returns whether the bytes are the beginning of a single character.
fn is_partial_character(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
}

#[cfg(test)]
mod tests;
