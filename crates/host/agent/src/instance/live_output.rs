//! The exact output of jobs with `logs.live`, on its way to one reader.
//!
//! A slow reader slows the job down, so the memory is constant. A reader that has lost its control node continues at its offset.

mod buffer;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use ring_runtime::{ExecEvent, ExecInput, ExecSession, LiveOutput, LogSource, RuntimeError, RuntimeErrorKind, TerminalSize};
use ring_support::lock;
use ring_types::InstanceId;
use tokio::sync::watch;
use tokio::time::timeout;

use buffer::Buffer;

/// The time for which a full or complete buffer waits for a reader. After that, the job writes only to its log.
const READER_WAIT: Duration = Duration::from_mins(1);

type Shared = watch::Sender<Buffer>;

pub(crate) struct LiveOutputs {
    buffers: Arc<Mutex<BTreeMap<InstanceId, Shared>>>,
    reader_wait: Duration,
}

impl Default for LiveOutputs {
    fn default() -> Self {
        Self { buffers: Arc::default(), reader_wait: READER_WAIT }
    }
}

/// The task of the instance holds this, so that a buffer whose output never ends does not stay.
pub(crate) struct Owner(Shared);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.send_modify(|buffer| buffer.is_orphan = true);
    }
}

impl LiveOutputs {
    pub(crate) fn add(&self, instance: InstanceId, output: LiveOutput) -> Owner {
        let (all, buffer, reader_wait) = (Arc::clone(&self.buffers), Shared::default(), self.reader_wait);
        lock(&all).insert(instance, buffer.clone());
        let owner = Owner(buffer.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = async { fill(&buffer, output).await; std::future::pending().await } => {}
                () = expire(&buffer, reader_wait) => {}
            }
            lock(&all).remove(&instance);
            buffer.send_modify(|buffer| buffer.is_complete = buffer.is_complete.or(Some(false)));
        });
        owner
    }

    /// Replaces the former reader. The exit code 0 marks the end of the output, and says nothing about the job.
    pub(crate) fn read(&self, instance: InstanceId, offset: u64) -> Result<ExecSession, RuntimeError> {
        let buffer = lock(&self.buffers).get(&instance).cloned().ok_or_else(gone)?;
        let mut number = None;
        buffer.send_modify(|buffer| number = buffer.begin_reading(offset));
        let reader = Reader { number: number.ok_or_else(gone)?, buffer };
        let events = stream::unfold(reader, |reader| async { Some((reader.next().await, reader)) });
        Ok(ExecSession { events: events.boxed(), input: Box::new(NoInput) })
    }
}

fn gone() -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, "the node has this output only in the log")
}

async fn until(buffer: &Shared, condition: impl FnMut(&Buffer) -> bool) {
    // The sender exists, so this cannot fail.
    let _ = buffer.subscribe().wait_for(condition).await;
}

async fn fill(buffer: &Shared, mut output: LiveOutput) {
    let is_complete = loop {
        until(buffer, |buffer| !buffer.is_full()).await;
        match output.next().await {
            Some(Ok((source, bytes))) => buffer.send_modify(|buffer| buffer.push(source, &bytes)),
            Some(Err(error)) => {
                tracing::warn!(%error, "the live output of a job has ended early");
                break false;
            }
            None => break true,
        }
    };
    buffer.send_modify(|buffer| buffer.is_complete = Some(is_complete));
}

/// Ends when the buffer has needed a reader for too long.
async fn expire(buffer: &Shared, reader_wait: Duration) {
    loop {
        until(buffer, |buffer| buffer.reader.is_none() && (buffer.is_full() || buffer.is_complete.is_some() || buffer.is_orphan))
            .await;
        let readers = buffer.borrow().readers;
        if timeout(reader_wait, until(buffer, |buffer| buffer.readers != readers || buffer.reader.is_some())).await.is_err() {
            return;
        }
    }
}

struct Reader {
    buffer: Shared,
    number: u64,
}

impl Reader {
    async fn next(&self) -> Result<ExecEvent, RuntimeError> {
        let is_replaced = |buffer: &Buffer| buffer.reader != Some(self.number);
        until(&self.buffer, |buffer| is_replaced(buffer) || buffer.has_unsent() || buffer.is_complete.is_some()).await;
        let mut event = Err(gone());
        self.buffer.send_modify(|buffer| {
            if is_replaced(buffer) {
                return;
            }
            match buffer.take() {
                Some((LogSource::Stdout, bytes)) => event = Ok(ExecEvent::Stdout(bytes)),
                Some((LogSource::Stderr, bytes)) => event = Ok(ExecEvent::Stderr(bytes)),
                None if buffer.is_complete == Some(true) => event = Ok(ExecEvent::Exited(0)),
                None => {}
            }
        });
        event
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.buffer.send_if_modified(|buffer| buffer.reader.take_if(|reader| *reader == self.number).is_some());
    }
}

struct NoInput;

#[async_trait]
impl ExecInput for NoInput {
    async fn write(&mut self, _: Bytes) -> Result<(), RuntimeError> {
        Err(RuntimeError::other("the job takes no input"))
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn resize(&mut self, _: TerminalSize) -> Result<(), RuntimeError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::sleep;

    use super::*;

    const INSTANCE: InstanceId = InstanceId(uuid::Uuid::nil());

    #[tokio::test]
    async fn a_job_waits_for_a_slow_reader_but_not_for_an_absent_one() {
        let outputs = LiveOutputs { reader_wait: Duration::from_millis(10), ..LiveOutputs::default() };
        let written = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&written);
        let piece = move || {
            counter.fetch_add(1 << 10, Ordering::Relaxed);
            Ok((LogSource::Stdout, vec![7; 1 << 10].into()))
        };
        let _owner = outputs.add(INSTANCE, stream::repeat_with(piece).boxed());
        let reader = outputs.read(INSTANCE, 0).unwrap();
        let buffer = lock(&outputs.buffers)[&INSTANCE].clone();
        timeout(READER_WAIT, until(&buffer, Buffer::is_full)).await.unwrap();
        sleep(10 * outputs.reader_wait).await;
        assert!((3 << 20..=4 << 20).contains(&written.load(Ordering::Relaxed)) && Arc::strong_count(&written) == 2);
        drop(reader);
        timeout(READER_WAIT, until(&buffer, |buffer| buffer.is_complete.is_some())).await.unwrap();
        assert_eq!(Arc::strong_count(&written), 1, "the job is released");
        assert!(outputs.read(INSTANCE, 0).is_err());
    }

    #[tokio::test]
    async fn only_the_newest_reader_gets_output_and_a_broken_one_has_no_end() {
        let outputs = LiveOutputs::default();
        let pieces = [Ok((LogSource::Stderr, "abc".into())), Err(RuntimeError::other("the engine has restarted"))];
        let _owner = outputs.add(INSTANCE, stream::iter(pieces).boxed());
        let mut first = outputs.read(INSTANCE, 0).unwrap().events;
        assert_eq!(first.next().await.unwrap().unwrap(), ExecEvent::Stderr("abc".into()));
        let mut second = outputs.read(INSTANCE, 1).unwrap().events;
        assert!(first.next().await.unwrap().is_err());
        assert_eq!(second.next().await.unwrap().unwrap(), ExecEvent::Stderr("bc".into()));
        assert!(second.next().await.unwrap().is_err());
        assert!(outputs.read(INSTANCE, 3).is_err(), "the reader must turn to the log");
    }
}
