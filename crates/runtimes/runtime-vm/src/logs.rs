//! Stores the output of a guest in a log of [`ring_runtime_host::logs`] with position lines.
//!
//! A line `<milliseconds> m <offset of stdout> <offset of stderr>` is a mark. The log contains the output of the guest up to
//! these offsets.

pub(crate) mod console;
mod journal;
pub(crate) mod log_file;
pub(crate) mod log_trimmer;
mod marked;

pub(crate) use journal::Journal;
pub(crate) use ring_runtime_host::logs::{LineEnding, stream};
