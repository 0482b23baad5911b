//! Streams stored and new output.

use std::io;
use std::path::{Path, PathBuf};

use futures::stream::{self, BoxStream, StreamExt};
use ring_runtime::{LogLine, LogRequest, RuntimeError};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::stored::StoredLines;
use crate::dir_watch::DirWatch;

/// The followers that use inotify. The others poll, because by default all programs of a user share 128 inotify instances.
static WATCHES: Semaphore = Semaphore::const_new(64);

struct Follower<Ended> {
    dir: PathBuf,
    request: LogRequest,
    /// None before the first read and during a read.
    stored: Option<StoredLines>,
    changes: Option<DirWatch>,
    _watch: Option<SemaphorePermit<'static>>,
    ended: Ended,
    /// All output was read.
    last: bool,
}

/// The requested output in `dir`. With `follow`, the stream ends when `ended` returns true and all output was read.
pub fn stream<Ended>(dir: &Path, request: LogRequest, ended: Ended) -> BoxStream<'static, Result<LogLine, RuntimeError>>
where
    Ended: Fn() -> bool + Send + Sync + 'static,
{
    let watch = request.follow.then(|| WATCHES.try_acquire().ok()).flatten();
    // The exit record appears in the parent directory, which belongs to the instance.
    let dirs = std::iter::once(dir).chain(dir.parent());
    let changes = request.follow.then(|| if watch.is_some() { DirWatch::new(dirs) } else { DirWatch::polling() });
    let follower = Follower { dir: dir.to_owned(), request, stored: None, changes, _watch: watch, ended, last: false };
    stream::try_unfold(follower, |mut follower| async move {
        let line = follower.next().await.map_err(|error| RuntimeError::other(error.to_string()))?;
        Ok(line.map(|line| (line, follower)))
    })
    .boxed()
}

impl<Ended: Fn() -> bool> Follower<Ended> {
    async fn next(&mut self) -> io::Result<Option<LogLine>> {
        loop {
            if let Some(line) = self.stored.as_mut().and_then(StoredLines::pop) {
                return Ok(Some(line));
            }
            if self.last {
                return Ok(None);
            }
            // Check for the exit before reading, so that no output can follow the last read.
            let ended = !self.request.follow || (self.ended)();
            let more = self.read().await?;
            self.last = ended && !more;
            let idle = !more && !ended && self.stored.as_ref().is_none_or(StoredLines::is_empty);
            if let Some(changes) = self.changes.as_ref().filter(|_| idle) {
                changes.changed().await;
            }
        }
    }

    /// Reads some lines on a blocking thread. Returns false at the end of the stored output.
    async fn read(&mut self) -> io::Result<bool> {
        let (stored, dir, request) = (self.stored.take(), self.dir.clone(), self.request);
        let read = tokio::task::spawn_blocking(move || {
            let mut stored = stored.map_or_else(|| StoredLines::open(&dir, request), Ok)?;
            let more = stored.fill()?;
            Ok::<_, io::Error>((stored, more))
        });
        let (stored, more) = read.await.map_err(io::Error::other)??;
        self.stored = Some(stored);
        Ok(more)
    }
}
