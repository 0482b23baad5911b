//! Keeps the parts of a long line together when the output of several instances is merged.

use ring_api::model::{LogLine, LogStream};
use ring_types::InstanceId;

/// The instance with an incomplete line.
#[derive(Default)]
pub(super) struct PartialLine {
    instance: Option<InstanceId>,
    stdout: bool,
    stderr: bool,
}

impl PartialLine {
    /// The instance that must send the next line, or `None` if every instance may.
    pub(super) const fn instance(&self) -> Option<InstanceId> {
        self.instance
    }

    /// Updates the state after a line was sent.
    pub(super) fn update(&mut self, line: &LogLine) {
        if self.instance != Some(line.instance) {
            *self = Self::default();
        }
        match line.stream {
            LogStream::Stdout => self.stdout = line.partial,
            LogStream::Stderr => self.stderr = line.partial,
        }
        self.instance = (self.stdout || self.stderr).then_some(line.instance);
    }

    /// Stops waiting for the rest of the line.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}
