//! Reads the output of an instance into compressed blocks in memory.

use std::collections::VecDeque;
use std::time::Duration;

use futures::StreamExt as _;
use ring_runtime::{LogRequest, Runtime, RuntimeErrorKind, now};
use ring_types::{InstanceId, Timestamp};
use tokio::time::timeout;

use super::file::{self, BLOCK_BYTES, Header};
use super::{Origin, blocking};

const COPY_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum compressed size of the output of one instance.
const MAX_BYTES: u64 = 32 << 20;

/// The newest output of an instance that fits into one file.
pub(super) struct Output {
    limit: u64,
    blocks: VecDeque<Vec<u8>>,
    bytes: u64,
    /// The lines after the last block.
    open: Vec<u8>,
    range: Option<(Timestamp, Timestamp)>,
    /// The runtime has deleted some output.
    has_gap: bool,
    /// The oldest blocks exceeded the limit.
    truncated: bool,
}

impl Output {
    /// One file gets at most half of the archive, because a file above the limit would delete itself.
    pub(super) fn new(archive_bytes: u64) -> Self {
        let limit = MAX_BYTES.min(archive_bytes / 2);
        Self { limit, blocks: VecDeque::new(), bytes: 0, open: Vec::new(), range: None, has_gap: false, truncated: false }
    }

    /// Reads all output. After an error, the earlier lines stay.
    pub(super) async fn read(&mut self, runtime: &dyn Runtime, instance: InstanceId) -> Result<(), String> {
        let read = timeout(COPY_TIMEOUT, self.read_lines(runtime, instance)).await;
        self.end_block().await?;
        read.unwrap_or_else(|_| Err(format!("the copy took more than {} seconds", COPY_TIMEOUT.as_secs())))
    }

    async fn read_lines(&mut self, runtime: &dyn Runtime, instance: InstanceId) -> Result<(), String> {
        let mut lines = match runtime.logs(instance, LogRequest::default()).await {
            Err(error) if error.kind == RuntimeErrorKind::NotFound => return Ok(()),
            opened => opened.map_err(|error| error.message)?,
        };
        while let Some(line) = lines.next().await {
            let line = line.map_err(|error| error.message)?;
            let (first, last) = self.range.unwrap_or((line.at, line.at));
            self.range = Some((first.min(line.at), last.max(line.at)));
            self.has_gap |= line.gap;
            file::encode_line(&mut self.open, &line);
            if self.open.len() >= BLOCK_BYTES {
                self.end_block().await?;
            }
        }
        Ok(())
    }

    async fn end_block(&mut self) -> Result<(), String> {
        let lines = std::mem::take(&mut self.open);
        if lines.is_empty() {
            return Ok(());
        }
        let mut block = blocking(move || file::compress(&lines)).await.map_err(|error| error.to_string())?;
        block.shrink_to_fit();
        self.bytes += block.len() as u64;
        self.blocks.push_back(block);
        while self.bytes > self.limit && self.blocks.len() > 1 {
            self.bytes -= self.blocks.pop_front().map_or(0, |oldest| oldest.len() as u64);
            self.truncated = true;
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// The content of the file.
    pub(super) fn finish(self, instance: InstanceId, origin: Origin, problem: Option<String>) -> (Header, Vec<Vec<u8>>) {
        let archived_at = now();
        let (first, last) = self.range.unwrap_or((origin.assigned_at, archived_at));
        let first = if self.has_gap { first.min(origin.assigned_at) } else { first };
        let last = if problem.is_some() { last.max(archived_at) } else { last };
        let (blocks, truncated) = (self.blocks.len(), self.truncated);
        (Header { instance, origin, first, last, archived_at, blocks, truncated, problem, held: false }, self.blocks.into())
    }
}
