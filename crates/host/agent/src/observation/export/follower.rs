//! Exports the output of one instance: from its runtime until its removal, and then from the archive.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use ring_runtime::{LogLine, LogRequest, Runtime, RuntimeError, RuntimeErrorKind};
use ring_support::jitter;
use ring_types::output::{OutputBatch, OutputKind, OutputRecord, OutputSource};
use ring_types::{Backoff, InstanceId};
use tokio::sync::SemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::cursor::{Cursor, Joiner};
use super::{Export, Signals};
use crate::short_id::short_id;

/// A batch with this many bytes gets no further record.
const BATCH_BYTES: usize = 128 << 10;
/// The memory that a follower reserves before it fills a batch. The rest is for the last record.
const RESERVED_BYTES: u32 = 256 << 10;
/// Longest wait for further lines of a batch.
const FILL_TIME: Duration = Duration::from_millis(25);
const RETRY_DELAY: Backoff = Backoff::millis(500, 30_000);

type Lines = BoxStream<'static, Result<LogLine, RuntimeError>>;

/// The reason why a follower stops reading its input.
enum End {
    Complete,
    /// The runtime deletes the output, so even its regular end proves nothing.
    Removed,
    Failed(RuntimeError),
}

struct Follower {
    export: Arc<Export>,
    source: Arc<OutputSource>,
    runtime: Option<Arc<dyn Runtime>>,
    signals: Signals,
    /// The position after the last confirmed record.
    cursor: Cursor,
    /// The number of errors since this record.
    failures: u32,
}

impl Export {
    pub(super) async fn run_followers(self: &Arc<Self>) -> String {
        let mut tasks = JoinSet::new();
        loop {
            let new = std::mem::take(&mut self.followers().new);
            for follower in new.into_iter().filter_map(|instance| Follower::new(self, instance)) {
                tasks.spawn(follower.run());
            }
            tokio::select! {
                () = self.has_new.notified() => {}
                Some(ended) = tasks.join_next() => {
                    // The agent then restarts, and continues from the saved cursors.
                    if let Some(panic) = ended.err().and_then(|error| error.try_into_panic().ok()) {
                        std::panic::resume_unwind(panic);
                    }
                }
            }
        }
    }
}

impl Follower {
    /// None if the export of the instance has finished meanwhile.
    fn new(export: &Arc<Export>, instance: InstanceId) -> Option<Self> {
        let progress = export.cursors.lock().instances.get(&instance).cloned()?;
        let signals = export.followers().signals.get(&instance).cloned()?;
        let origin = progress.origin;
        let (namespace, name, deployment, schedule) = (origin.namespace, origin.name, origin.deployment, origin.schedule);
        Some(Self {
            export: Arc::clone(export),
            source: Arc::new(OutputSource { namespace, name, deployment, schedule, instance }),
            runtime: progress.runtime.and_then(|kind| export.runtimes.get(&kind).cloned()),
            signals,
            cursor: progress.cursor?,
            failures: 0,
        })
    }

    async fn run(mut self) {
        let finished = self.signals.finished.clone();
        finished.run_until_cancelled(self.export_all()).await;
        self.export.finish(self.source.instance);
    }

    async fn export_all(&mut self) {
        // An interrupted removal may have deleted a part of the output that the archive has.
        let is_archived =
            self.export.archive.entry(self.source.instance).await.is_some_and(|entry| entry.header.problem.is_none());
        if !is_archived && self.follow_runtime().await {
            return;
        }
        // The archive has no file for an instance without output. Its removal finishes the export instead.
        if let Err(reason) = self.follow_archive().await
            && !self.signals.finished.is_cancelled()
        {
            let (export, records) = (Arc::clone(&self.export), vec![self.cursor.gap(None, &reason)]);
            let memory = export.memory.acquire_many(RESERVED_BYTES).await.ok();
            self.send(records, self.cursor, memory).await;
        }
    }

    /// Returns false if the runtime has lost the output before its end.
    async fn follow_runtime(&mut self) -> bool {
        let Some(runtime) = self.runtime.clone() else { return false };
        let removed = self.signals.removed.clone();
        loop {
            let request = LogRequest { tail: None, since: self.cursor.since, follow: true };
            let end = match removed.run_until_cancelled(runtime.logs(self.source.instance, request)).await {
                Some(Ok(lines)) => Box::pin(self.forward(lines, &removed)).await,
                Some(Err(error)) => End::Failed(error),
                None => End::Removed,
            };
            match end {
                End::Complete => return true,
                End::Failed(error) if error.kind != RuntimeErrorKind::NotFound => {
                    removed.run_until_cancelled(self.wait_for_retry(&error)).await;
                }
                End::Failed(_) | End::Removed => return false,
            }
        }
    }

    /// The error is the reason why the rest of the output is missing.
    async fn follow_archive(&mut self) -> Result<(), String> {
        let (export, instance) = (Arc::clone(&self.export), self.source.instance);
        loop {
            let turn = export.files.acquire().await;
            let entry =
                export.archive.entry(instance).await.ok_or("the instance was removed, and the archive lacks its output")?;
            let lines = if entry.header.blocks > 0 { export.archive.lines(instance) } else { stream::empty().boxed() };
            let end = Box::pin(self.forward(lines, &CancellationToken::new())).await;
            drop(turn);
            match end {
                End::Failed(error) if error.retryable() => self.wait_for_retry(&error).await,
                End::Failed(error) => return Err(error.message),
                End::Complete | End::Removed => {
                    return entry.header.problem.as_ref().map_or(Ok(()), |why| Err(format!("the archive lacks it: {why}")));
                }
            }
        }
    }

    async fn wait_for_retry(&mut self, error: &RuntimeError) {
        self.failures = self.failures.saturating_add(1);
        if self.failures == 1 {
            tracing::warn!(instance = short_id(self.source.instance), %error, "cannot read output for the export, retrying");
        }
        sleep(jitter(RETRY_DELAY.after(self.failures))).await;
    }

    /// Sends the records after the cursor, one batch at a time. It reads nothing while a batch waits, so the files are the buffer.
    async fn forward(&mut self, lines: Lines, removed: &CancellationToken) -> End {
        let export = Arc::clone(&self.export);
        let mut input = Input { lines, joiner: Joiner::new(self.cursor), records: Vec::new(), end: None };
        loop {
            let filled = removed.run_until_cancelled(input.fill(&export)).await;
            let Some(memory) = filled.filter(|_| !removed.is_cancelled()) else { return End::Removed };
            let mut sending = pin!(self.send(std::mem::take(&mut input.records), input.joiner.cursor(), memory));
            if input.end.is_none() && removed.run_until_cancelled(&mut sending).await.is_some() {
                continue;
            }
            // An open stream would keep deleted files on the disk. The batch is not cancelled, because it would be sent twice.
            drop(input.lines);
            sending.await;
            return input.end.unwrap_or(End::Removed);
        }
    }

    async fn send(&mut self, records: Vec<OutputRecord>, cursor: Cursor, mut memory: Option<SemaphorePermit<'_>>) {
        if records.is_empty() {
            return;
        }
        let gaps = records.iter().filter(|record| record.kind == OutputKind::Gap).count();
        self.export.gaps.fetch_add(gaps as u64, Ordering::Relaxed);
        let batch = OutputBatch { source: Arc::clone(&self.source), records };
        if let Some(reserved) = &mut memory {
            drop(reserved.split(reserved.num_permits().saturating_sub(batch.size())));
        }
        self.export.collector.send(batch).await;
        (self.cursor, self.failures) = (cursor, 0);
        self.export.advance(self.source.instance, cursor);
    }
}

/// One pass over the output. All its functions can be cancelled without a loss.
struct Input {
    lines: Lines,
    joiner: Joiner,
    /// The next batch.
    records: Vec<OutputRecord>,
    end: Option<End>,
}

impl Input {
    /// Reads the next batch, and returns its memory. A quiet instance reserves none.
    async fn fill<'a>(&mut self, export: &'a Export) -> Option<SemaphorePermit<'a>> {
        self.read(1).await;
        if self.records.is_empty() {
            return None;
        }
        let memory = export.memory.acquire_many(RESERVED_BYTES).await.ok();
        // The timeout ends a batch that is not full.
        let _ = timeout(FILL_TIME, self.read(BATCH_BYTES)).await;
        memory
    }

    /// Reads until the batch has this size, or the input ends.
    async fn read(&mut self, wanted: usize) {
        let size = |records: &[OutputRecord]| records.iter().map(OutputRecord::size).sum::<usize>();
        let mut bytes = size(&self.records);
        while bytes < wanted && self.end.is_none() {
            let before = self.records.len();
            match self.lines.next().await {
                Some(Ok(part)) => self.joiner.add(&part, &mut self.records),
                Some(Err(error)) => self.end = Some(End::Failed(error)),
                None => {
                    self.joiner.finish(&mut self.records);
                    self.end = Some(End::Complete);
                }
            }
            bytes += size(&self.records[before..]);
        }
    }
}
