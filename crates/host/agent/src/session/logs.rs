//! Streams the output of instances over the session.

use std::sync::Arc;

use futures::{FutureExt as _, Stream, StreamExt as _};
use ring_proto::agent::v1::{AgentMessage, LogLine, LogOutput, LogStart, agent_message::Message};
use ring_runtime::{LogRequest, LogSource, Runtime, RuntimeError};
use ring_types::{InstanceId, Timestamp};
use tokio::sync::mpsc;

use super::streams::{StreamError, StreamSender, Streams, find_instance};
use crate::observation::archive::Archive;

/// Maximum number of streams in one session.
const MAX_STREAMS: usize = 64;
/// Maximum number of lines in one message.
const LINES: usize = 1024;
/// A message with this many bytes of output gets no further line. Most runtimes limit a line to 16 KiB.
const BYTES: usize = 48 << 10;

/// Creates the log streams of a session.
pub(super) fn streams(out: mpsc::Sender<AgentMessage>) -> Streams {
    Streams::new(out, MAX_STREAMS, "limit reached: this node already streams output to 64 readers")
}

/// Starts a stream. `runtime` is the runtime of the instance, if it exists. Returns an answer only when the start fails.
pub(super) fn start(
    streams: &mut Streams,
    archive: &Arc<Archive>,
    runtime: Option<Arc<dyn Runtime>>,
    request: &LogStart,
) -> Option<AgentMessage> {
    let (instance, runtime) = match find_instance(request.stream, &request.instance_id, runtime) {
        Ok(found) => found,
        Err(answer) => return Some(answer),
    };
    let log_request = LogRequest { tail: request.tail, since: request.since_ms.map(Timestamp), follow: request.follow };
    streams.begin(request.stream, request.window, |sender| copy(sender, Arc::clone(archive), runtime, instance, log_request))
}

async fn copy(
    sender: StreamSender,
    archive: Arc<Archive>,
    runtime: Arc<dyn Runtime>,
    instance: InstanceId,
    log_request: LogRequest,
) -> Result<(), StreamError> {
    let mut output = archive.output(&*runtime, instance, log_request).await?.fuse();
    while let Some(first) = output.next().await {
        let (lines, error) = available_lines(first, &mut output);
        sender.send_with_credit(Message::LogOutput(LogOutput { stream: sender.stream, lines })).await?;
        error.map_or(Ok(()), Err)?;
    }
    Ok(())
}

type Next = Result<ring_runtime::LogLine, RuntimeError>;

/// The lines that are available now, up to the limits of one message or the first error.
fn available_lines(first: Next, output: &mut (impl Stream<Item = Next> + Unpin)) -> (Vec<LogLine>, Option<RuntimeError>) {
    let (mut lines, mut bytes) = (Vec::new(), 0);
    let mut next = Some(first);
    while let Some(line) = next {
        match line {
            Ok(line) => {
                bytes += line.line.len();
                lines.push(message(line));
            }
            Err(error) => return (lines, Some(error)),
        }
        let full = bytes >= BYTES || lines.len() >= LINES;
        next = if full { None } else { output.next().now_or_never().flatten() };
    }
    (lines, None)
}

fn message(line: ring_runtime::LogLine) -> LogLine {
    let stderr = line.source == LogSource::Stderr;
    LogLine { at_ms: line.at.0, stderr, line: line.line.into(), partial: line.partial, gap: line.gap }
}
