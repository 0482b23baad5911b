//! Reads the log of one job, and detects each part of it that is missing.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring_api::client::Client;
use ring_api::model::{LogGap, LogItem, LogLine, LogStream};
use ring_api::query::LogQuery;
use ring_types::{DeploymentId, InstanceId, RuntimeKind, Timestamp};
use tokio::sync::mpsc::Sender;
use tokio::sync::mpsc::error::SendError;
use tokio::time::sleep;

use super::passed::Passed;

/// Maximum size of an incomplete line that is buffered.
pub(super) const MAX_LINE_SIZE: usize = 1 << 20;
/// Pause between two attempts to read the output of a job.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const INTERRUPTED: &str = "the output stops here: its node has lost the connection to this command or to the job, and the log cannot \
                           continue it; the job is not affected";

pub(crate) enum OutputItem {
    /// Any part of the output of an attached job. Otherwise a line with its line break, a part of a very long line, or the last one.
    Data(LogStream, Vec<u8>),
    Warning(String),
    /// A part of the output will never arrive. An earlier warning has the cause.
    Lost,
    /// The last item of this job.
    End(DeploymentId),
}

/// An item with the name of its job, if there are several jobs.
pub(crate) type LabelledItem = (Option<String>, OutputItem);

/// Fails if the wait has ended.
pub(super) type Sent = Result<(), SendError<()>>;

pub(super) struct Reader {
    pub(super) client: Client,
    pub(super) job: DeploymentId,
    pub(super) label: Option<String>,
    /// The runtime of an attached job.
    pub(super) runtime: Option<RuntimeKind>,
    pub(super) to: Sender<LabelledItem>,
}

/// What has arrived from one instance.
#[derive(Default)]
struct Received {
    /// Time and text of the last line or part.
    last: Option<(Option<Timestamp>, String)>,
    lacks_beginning: bool,
    has_replaced_bytes: bool,
    /// No line has arrived after this gap.
    gap: Option<LogGap>,
}

impl Reader {
    /// Reads the output to its end, even if control nodes fail.
    pub(super) async fn run(self) -> Sent {
        if self.runtime.is_some() {
            self.run_live().await?;
        } else {
            self.read_log(None, Passed::default()).await?;
        }
        self.send(OutputItem::End(self.job)).await
    }

    /// Reads the log of one instance or of all, without the part that has `passed` already.
    pub(super) async fn read_log(&self, instance: Option<InstanceId>, mut passed: Passed) -> Sent {
        let query = LogQuery { container: instance.map(|id| id.to_string()), ..LogQuery::default() };
        let mut items = self.client.follow_logs(self.job, &query);
        let mut joiner = LineJoiner::default();
        let mut instances: BTreeMap<InstanceId, Received> = BTreeMap::new();
        let error = loop {
            match items.next().await {
                Ok(Some(LogItem::Line(line))) => {
                    self.check_line(&line, instances.entry(line.instance).or_default()).await?;
                    let mut pieces = joiner.end_earlier_attempt(&line);
                    pieces.extend(joiner.add(&line).map(|bytes| (line.stream, bytes)));
                    if !self.send_new(pieces, &mut passed).await? {
                        return self.report_loss(INTERRUPTED.to_owned()).await;
                    }
                    instances.entry(line.instance).or_default().last = Some((line.timestamp, line.line));
                }
                Ok(Some(LogItem::Gap(gap))) => {
                    // A node can have many instances of a parallel job.
                    if !instances.values().filter_map(|one| one.gap.as_ref()).any(|known| known.node == gap.node) {
                        self.send(OutputItem::Warning(format!("no output from node '{}': {}", gap.node, gap.reason))).await?;
                    }
                    instances.entry(gap.instance).or_default().gap = Some(gap.clone());
                }
                Ok(None) => break None,
                Err(error) if error.retryable() => sleep(RETRY_PAUSE).await,
                Err(error) => break Some(error),
            }
        };
        let continues = self.send_new(joiner.into_rest(), &mut passed).await? && passed.is_found();
        if let Some(error) = error {
            self.report_loss(format!("cannot follow the output: {error}")).await
        } else if self.runtime.is_some() && self.lacks_output(&instances).await {
            self.send(OutputItem::Lost).await
        } else if continues && self.is_confirmed(instance, passed).await? {
            Ok(())
        } else {
            self.report_loss(INTERRUPTED.to_owned()).await
        }
    }

    /// Compares the output of `ring run` with a second read of the finished log, and adds a missing end. A stream continues at a
    /// time after each interruption, but the times in the log of an engine are not in order.
    async fn is_confirmed(&self, instance: Option<InstanceId>, mut passed: Passed) -> Result<bool, SendError<()>> {
        let Some(instance) = instance.filter(|_| matches!(self.runtime, Some(RuntimeKind::Docker | RuntimeKind::Podman))) else {
            return Ok(true);
        };
        let mut items = self.client.output(self.job, &LogQuery { container: Some(instance.to_string()), ..LogQuery::default() });
        let mut joiner = LineJoiner::default();
        passed.rewind();
        loop {
            match items.next().await {
                Ok(Some(LogItem::Line(line))) => {
                    if !self.send_new(Vec::from_iter(joiner.add(&line).map(|bytes| (line.stream, bytes))), &mut passed).await? {
                        return Ok(false);
                    }
                }
                Ok(None) => return Ok(self.send_new(joiner.into_rest(), &mut passed).await? && passed.is_found()),
                Err(error) if error.retryable() => sleep(RETRY_PAUSE).await,
                Ok(Some(LogItem::Gap(_))) | Err(_) => return Ok(false),
            }
        }
    }

    /// Returns false if the log differs from the output that has passed.
    async fn send_new(&self, pieces: Vec<(LogStream, Vec<u8>)>, passed: &mut Passed) -> Result<bool, SendError<()>> {
        for (stream, bytes) in pieces {
            match passed.skip(stream, &bytes) {
                Some([]) => {}
                Some(new) => self.send(OutputItem::Data(stream, new.to_vec())).await?,
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Reports what the runtime has deleted before a line, or changed in it.
    async fn check_line(&self, line: &LogLine, received: &mut Received) -> Sent {
        received.gap = None;
        if line.gap {
            let of_index = line.index.map_or_default(|index| format!(" of index {index}"));
            let message = format!("older output{of_index} was deleted: the runtime limits its size");
            if received.last.is_some() {
                self.report_loss(message).await?;
            } else {
                received.lacks_beginning = true;
                self.send(OutputItem::Warning(message)).await?;
            }
        }
        // A line with `bytes` has its exact content. Without them, the character is in the log of the engine.
        let may_be_docker = self.runtime.is_none_or(|runtime| runtime == RuntimeKind::Docker);
        let may_be_replaced = may_be_docker && line.stream == LogStream::Stdout && line.bytes.is_none();
        if may_be_replaced && !received.has_replaced_bytes && line.line.contains(char::REPLACEMENT_CHARACTER) {
            received.has_replaced_bytes = true;
            let message = "the output may be damaged: it contains U+FFFD, which Docker's log driver json-file stores for bytes \
                           that are not UTF-8";
            self.send(OutputItem::Warning(message.to_owned())).await?;
            // A person reads a terminal, but a file or a pipe would keep the damage.
            if self.runtime.is_some() && !std::io::stdout().is_terminal() {
                self.send(OutputItem::Lost).await?;
            }
        }
        Ok(())
    }

    /// Returns true if the beginning or the end of the output of an instance is missing.
    async fn lacks_output(&self, instances: &BTreeMap<InstanceId, Received>) -> bool {
        for (id, received) in instances {
            if received.lacks_beginning || (received.gap.is_some() && !self.has_last_line(*id, received).await) {
                return true;
            }
        }
        false
    }

    /// The stream does not show whether a node has returned without further output, or whether the control node has given up.
    async fn has_last_line(&self, instance: InstanceId, received: &Received) -> bool {
        let query = LogQuery { tail: Some(1), container: Some(instance.to_string()), ..LogQuery::default() };
        let Ok((mut lines, gaps)) = self.client.logs(self.job, &query).await else { return false };
        gaps.gaps.is_empty() && lines.pop().map(|line| (line.timestamp, line.line)) == received.last
    }

    pub(super) async fn report_loss(&self, message: String) -> Sent {
        self.send(OutputItem::Warning(message)).await?;
        self.send(OutputItem::Lost).await
    }

    pub(super) async fn send(&self, item: OutputItem) -> Sent {
        self.to.send((self.label.clone(), item)).await.map_err(|_| SendError(()))
    }
}

/// Joins the parts of long lines.
#[derive(Default)]
struct LineJoiner {
    /// The beginning of a line for each index and stream.
    incomplete: BTreeMap<(Option<u32>, LogStream), (InstanceId, Vec<u8>)>,
}

impl LineJoiner {
    /// The last lines without a line break.
    fn into_rest(self) -> Vec<(LogStream, Vec<u8>)> {
        self.incomplete.into_iter().map(|((_, stream), (_, bytes))| (stream, bytes)).collect()
    }

    /// Returns the last lines without a line break, if `next` belongs to another attempt.
    fn end_earlier_attempt(&mut self, next: &LogLine) -> Vec<(LogStream, Vec<u8>)> {
        let streams = (next.index, LogStream::Stdout)..=(next.index, LogStream::Stderr);
        let ended = self.incomplete.extract_if(streams, |_, (instance, _)| *instance != next.instance);
        ended.map(|((_, stream), (_, bytes))| (stream, bytes)).collect()
    }

    /// Returns a complete line with its line break, or the beginning of a line that is too long to be buffered.
    fn add(&mut self, part: &LogLine) -> Option<Vec<u8>> {
        let exact = part.bytes.as_ref().and_then(|bytes| STANDARD.decode(bytes).ok());
        let mut line = self.incomplete.remove(&(part.index, part.stream)).map_or_default(|(_, line)| line);
        if let Some(index) = part.index.filter(|_| line.is_empty()) {
            line.extend(format!("index {index} | ").bytes());
        }
        line.extend(exact.as_deref().unwrap_or(part.line.as_bytes()));
        if !part.partial {
            line.push(b'\n');
        } else if line.len() < MAX_LINE_SIZE {
            self.incomplete.insert((part.index, part.stream), (part.instance, line));
            return None;
        }
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_a_line_are_joined_and_bytes_stay() {
        let part = |stream, line: &str, bytes: Option<&[u8]>, partial| LogLine {
            instance: InstanceId(uuid::Uuid::nil()),
            node: String::new(),
            timestamp: None,
            stream,
            line: line.to_owned(),
            bytes: bytes.map(|bytes| STANDARD.encode(bytes)),
            partial,
            gap: false,
            index: None,
        };
        let mut lines = LineJoiner::default();
        assert_eq!(lines.add(&part(LogStream::Stdout, "long ", None, true)), None);
        assert_eq!(lines.add(&part(LogStream::Stderr, "other", None, false)).unwrap(), b"other\n");
        assert_eq!(lines.add(&part(LogStream::Stdout, "?", Some(&[0xff]), false)).unwrap(), b"long \xff\n");
    }
}
