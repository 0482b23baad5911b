//! Reads the output of a container.

mod follow;
pub(crate) mod json_files;
mod log_file;
mod long_lines;
mod position;
mod tail;
mod truncation;

use std::sync::Arc;

use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptions;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use ring_runtime::{LineSkipper, LogLine, LogRequest, LogSource, RuntimeError, now};
use ring_types::{InstanceId, Timestamp};
use tokio::time::timeout;

use crate::client::REQUEST_TIMEOUT;
use crate::config::Engine;
use crate::containers::{Containers, absent, has_terminal};
use long_lines::LongLines;

/// The requested output lines.
pub(crate) async fn lines(
    containers: Arc<Containers>,
    instance: InstanceId,
    request: LogRequest,
) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
    // The cached id may belong to a deleted container. Its log would look like a failure of the engine, or like no output.
    let container = Box::new(containers.inspect(instance).await?.ok_or_else(|| absent(instance))?);
    let driver = container.host_config.as_ref().and_then(|host| host.log_config.as_ref()?.typ.as_deref());
    // Only its client gets the output of an attached job.
    let is_interactive =
        container.config.as_ref().is_some_and(|config| config.open_stdin == Some(true)) || has_terminal(&container);
    if is_interactive && driver == Some(crate::create::NO_LOG) {
        return Ok(stream::empty().boxed());
    }
    let is_terminal = has_terminal(&container);
    let (request, surplus) = tail::tail_request(&containers, instance, &container, request).await?;
    let mut gap = surplus == 0 && truncation::is_truncated(&containers, instance, request.since).await;
    // Docker would select by the times that `LongLines` corrects.
    let selects_later = request.tail.is_none() && containers.client.engine() == Engine::Docker;
    let of_engine = LogRequest { since: request.since.filter(|_| !selects_later), ..request };
    let lines = if request.follow {
        follow::follow(containers, instance, of_engine).await?
    } else {
        existing_lines(containers, instance, of_engine).await?
    };
    let mut long_lines = LongLines::default();
    let lines = lines.map_ok(move |line| long_lines.correct(line));
    let lines = lines.try_filter(move |line| futures::future::ready(is_requested(line, request)));
    let mut skip = LineSkipper::new(surplus);
    let selected = lines.map_ok(move |mut line| {
        // A terminal adds a carriage return to each line break.
        if is_terminal && !line.partial && line.line.ends_with(b"\r") {
            line.line.truncate(line.line.len() - 1);
        }
        let mut given = Vec::new();
        skip.push(line, |line| given.push(Ok(LogLine { gap: line.gap || std::mem::take(&mut gap), ..line })));
        stream::iter(given)
    });
    Ok(selected.try_flatten().boxed())
}

/// The existing output. An engine that stops in the middle counts as hanging.
async fn existing_lines(
    containers: Arc<Containers>,
    instance: InstanceId,
    request: LogRequest,
) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
    if request.tail.is_none()
        && let Some(lines) = json_files::lines(&containers, instance).await
    {
        return Ok(lines.try_filter(move |line| futures::future::ready(is_requested(line, request))).boxed());
    }
    let output = containers.output(instance, options(request)).await?;
    let lines = stream::try_unfold((output, containers), move |(mut output, containers)| async move {
        let next = timeout(REQUEST_TIMEOUT, output.next()).await.map_err(|_| containers.client.timed_out())?;
        let next = next.transpose().map_err(|error| containers.failed(&format!("log of instance {instance} failed"), &error))?;
        Ok(next.map(|piece| (parse_message(piece, now()).line, (output, containers))))
    });
    Ok(lines.try_filter(move |line| futures::future::ready(is_requested(line, request))).boxed())
}

/// Options for the engine. It supports only whole seconds, so earlier lines within the second are dropped afterwards.
pub(crate) fn options(request: LogRequest) -> LogsOptions {
    LogsOptions {
        follow: request.follow,
        stdout: true,
        stderr: true,
        since: request.since.and_then(|since| i32::try_from(since.0.div_euclid(1000)).ok()).unwrap_or(0),
        until: 0,
        timestamps: true,
        tail: request.tail.filter(|tail| *tail <= tail::MAX_LINES).map_or_else(|| "all".to_owned(), |tail| tail.to_string()),
    }
}

/// A line with the time in the engine's format. It is more precise than a [`Timestamp`] and has a fixed width, so it sorts as
/// text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) time: Bytes,
    pub(crate) line: LogLine,
}

/// Parses one message of the engine: a time, a space, and a line. Without a line break it is a part of a line. Any other format
/// is returned unchanged with the current time.
pub(crate) fn parse_message(output: LogOutput, now: Timestamp) -> Message {
    let source = match output {
        LogOutput::StdErr { .. } => LogSource::Stderr,
        LogOutput::StdOut { .. } | LogOutput::StdIn { .. } | LogOutput::Console { .. } => LogSource::Stdout,
    };
    let bytes = output.into_bytes();
    let partial = bytes.last() != Some(&b'\n');
    let bytes = if partial { bytes } else { bytes.slice(..bytes.len() - 1) };
    let (time, at, line) = split(&bytes).unwrap_or((Bytes::new(), now, bytes));
    Message { time, line: LogLine { partial, ..LogLine::whole(at, source, line) } }
}

fn split(bytes: &Bytes) -> Option<(Bytes, Timestamp, Bytes)> {
    let blank = bytes.iter().position(|byte| *byte == b' ')?;
    let at = std::str::from_utf8(&bytes[..blank]).ok()?.parse().ok()?;
    Some((bytes.slice(..blank), at, bytes.slice(blank + 1..)))
}

/// Whether the request includes this line.
pub(crate) fn is_requested(line: &LogLine, request: LogRequest) -> bool {
    request.since.is_none_or(|since| line.at >= since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_a_time_and_a_line() {
        let now = Timestamp(5);
        let bytes = Bytes::from_static(b"2026-04-12T13:20:00.123456789Z two words\n");
        let read = parse_message(LogOutput::StdErr { message: bytes }, now);
        assert_eq!(read.time, "2026-04-12T13:20:00.123456789Z");
        assert_eq!(read.line.at, "2026-04-12T13:20:00.123Z".parse().unwrap());
        assert_eq!((read.line.source, &*read.line.line), (LogSource::Stderr, &b"two words"[..]));
        let empty = parse_message(LogOutput::StdOut { message: Bytes::from_static(b"2026-04-12T13:20:00Z \n") }, now);
        assert_eq!(empty.line.line, "");
        let part = parse_message(LogOutput::StdOut { message: Bytes::from_static(b"2026-04-12T13:20:00Z half") }, now);
        assert!(part.line.partial && part.line.line == "half" && !empty.line.partial);
        let strange = parse_message(LogOutput::StdOut { message: Bytes::from_static(b"no time\n") }, now);
        assert_eq!((strange.line.at, &*strange.line.line), (now, &b"no time"[..]));
    }

    #[test]
    fn fractions_of_a_second_are_filtered_by_the_driver() {
        let request = LogRequest { since: Some(Timestamp(1500)), tail: Some(3), follow: true };
        let asked = options(request);
        assert_eq!((asked.since, asked.tail.as_str(), asked.follow), (1, "3", true));
        let at = |at| LogLine::whole(Timestamp(at), LogSource::Stdout, Bytes::new());
        assert!(!is_requested(&at(1499), request));
        assert!(is_requested(&at(1500), request));
    }

    #[test]
    fn the_tail_is_limited_to_the_engine_maximum() {
        let asked = |tail| options(LogRequest { tail, ..LogRequest::default() }).tail;
        assert_eq!(
            (asked(Some(tail::MAX_LINES)), asked(Some(tail::MAX_LINES + 1))),
            (tail::MAX_LINES.to_string(), "all".to_owned())
        );
    }
}
