//! Reads an archive file in the way in which a runtime returns output.

use std::future::ready;
use std::io;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use ring_runtime::{LineCounter, LineSkipper, LogLine, LogRequest, Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::InstanceId;

use super::{Archive, blocking};

type Lines = BoxStream<'static, Result<LogLine, RuntimeError>>;

impl Archive {
    /// The output of an instance, from its held file or else from its runtime.
    pub(crate) async fn output(
        &self,
        runtime: &dyn Runtime,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<Lines, RuntimeError> {
        let reading = self.readers.get(instance).read_owned().await;
        if self.entry(instance).await.is_some_and(|entry| entry.header.held) {
            return self.select_lines(instance, request).await;
        }
        let lines = runtime.logs(instance, request).await?;
        // The stream owns the lock through this closure.
        Ok(lines
            .inspect(move |_| {
                let _ = &reading;
            })
            .boxed())
    }

    /// `tail` reads the file twice, so that only one block is in memory.
    async fn select_lines(&self, instance: InstanceId, request: LogRequest) -> Result<Lines, RuntimeError> {
        let recent = || self.lines(instance).try_filter(move |line| ready(request.since.is_none_or(|since| line.at >= since)));
        let Some(tail) = request.tail else { return Ok(recent().boxed()) };
        let mut counter = LineCounter::default();
        let mut lines = recent();
        while let Some(line) = lines.try_next().await? {
            counter.add(line.source, line.partial);
        }
        let mut skipper = LineSkipper::new(counter.lines().saturating_sub(tail));
        let last = recent().map_ok(move |line| {
            let mut kept = Vec::new();
            skipper.push(line, |line| kept.push(Ok(line)));
            stream::iter(kept)
        });
        Ok(last.try_flatten().boxed())
    }

    /// All lines of a file.
    pub(crate) fn lines(&self, instance: InstanceId) -> Lines {
        let blocks = stream::try_unfold(self.reader(instance), |mut reader| {
            blocking(move || {
                reader.next_block().map(|block| block.map(|lines| (lines, reader))).map_err(|error| file_error(&error))
            })
        });
        blocks.map_ok(|lines| stream::iter(lines).map(Ok)).try_flatten().boxed()
    }
}

/// A deleted or damaged file does not return, so only the other errors cause a retry.
fn file_error(error: &io::Error) -> RuntimeError {
    let is_lost = matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData);
    let kind = if is_lost { RuntimeErrorKind::NotFound } else { RuntimeErrorKind::Other };
    RuntimeError::new(kind, format!("cannot read the archived output: {error}"))
}
