//! Output of instances.

mod count;

use bytes::Bytes;
use futures::stream::BoxStream;
use ring_types::Timestamp;

use crate::RuntimeError;
pub use count::{LineCounter, LineSkipper};

/// Source of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogSource {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// The bytes of an instance as it has written them. The stream ends with an error if it lacks any.
pub type LiveOutput = BoxStream<'static, Result<(LogSource, Bytes), RuntimeError>>;

/// One line of output without its line end, or a part of a long line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// Time at which the runtime received the line.
    pub at: Timestamp,
    /// Source of the line.
    pub source: LogSource,
    /// Content, not necessarily UTF-8. Lines longer than 16 KiB are split into parts.
    pub line: Bytes,
    /// The line continues in the next [`LogLine`] of the same source. The last line of an exited instance can also be marked.
    pub partial: bool,
    /// Output before this line is missing, because the runtime keeps a limited amount, or its file is damaged.
    pub gap: bool,
}

impl LogLine {
    /// Creates a complete line.
    pub const fn whole(at: Timestamp, source: LogSource, line: Bytes) -> Self {
        Self { at, source, line, partial: false, gap: false }
    }
}

/// Selection of output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogRequest {
    /// Maximum number of lines from the end. A line in several parts counts once.
    pub tail: Option<u64>,
    /// Only lines at or after this time.
    pub since: Option<Timestamp>,
    /// Continue with new output until the instance has exited.
    pub follow: bool,
}
