//! The output of jobs during a wait. Standard output and standard error stay separate.

mod live;
mod passed;
mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::LogStream;
use ring_types::{DeploymentId, RuntimeKind};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use crate::commands::wait::request::WaitTarget;
use crate::error::CliError;
use crate::output::{ProgressDisplay, print_remote_output, print_warning};
use reader::{LabelledItem, MAX_LINE_SIZE, OutputItem, Reader};

/// Maximum number of lines in the queue.
const QUEUE_SIZE: usize = 256;
/// Maximum time without new output after the end of a job. The client replaces a silent connection after 45 seconds.
const FINAL_OUTPUT_TIMEOUT: Duration = Duration::from_mins(1);

/// The output of one or more jobs.
pub(crate) struct JobOutput {
    pieces: mpsc::Receiver<LabelledItem>,
    /// The readers stop when this set is dropped.
    _readers: JoinSet<()>,
    /// All followed jobs.
    jobs: BTreeSet<DeploymentId>,
    /// Jobs whose last item has not been received.
    unfinished: BTreeSet<DeploymentId>,
    /// Whether the terminal shows only the output while the job runs.
    attached: bool,
    /// The beginning of a line for a terminal, where progress rows would overwrite it.
    incomplete: BTreeMap<LogStream, Vec<u8>>,
    pub(crate) hides_progress: bool,
    has_lost_output: bool,
    is_stdout_closed: bool,
}

impl JobOutput {
    /// No output.
    pub(crate) fn none() -> Self {
        Self::new(mpsc::channel(1).1, JoinSet::new(), &[], false)
    }

    /// The terminal has the output already, and progress rows would overwrite its last line.
    pub(crate) fn shown() -> Self {
        Self { hides_progress: true, ..Self::none() }
    }

    /// Follows the output of these jobs from its beginning.
    pub(crate) fn follow(client: &Client, jobs: &[WaitTarget]) -> Self {
        Self::start(client, jobs, None)
    }

    /// Follows the output of a job as if it ran in this terminal.
    pub(crate) fn attach(client: &Client, job: &WaitTarget, runtime: RuntimeKind) -> Self {
        Self::start(client, std::slice::from_ref(job), Some(runtime))
    }

    fn start(client: &Client, jobs: &[WaitTarget], runtime: Option<RuntimeKind>) -> Self {
        let (sender, pieces) = mpsc::channel(QUEUE_SIZE);
        let mut readers = JoinSet::new();
        for (id, name) in jobs {
            let label = (jobs.len() > 1).then(|| name.clone());
            let reader = Reader { client: client.clone(), job: *id, label, runtime, to: sender.clone() };
            readers.spawn(async move {
                // The receiver is closed if the wait has ended.
                let _ = reader.run().await;
            });
        }
        Self::new(pieces, readers, jobs, runtime.is_some())
    }

    fn new(pieces: mpsc::Receiver<LabelledItem>, readers: JoinSet<()>, jobs: &[WaitTarget], attached: bool) -> Self {
        let jobs: BTreeSet<_> = jobs.iter().map(|(id, _)| *id).collect();
        Self {
            pieces,
            _readers: readers,
            unfinished: jobs.clone(),
            jobs,
            attached,
            incomplete: BTreeMap::new(),
            hides_progress: false,
            has_lost_output: false,
            is_stdout_closed: false,
        }
    }

    pub(crate) fn is_attached(&self) -> bool {
        self.attached
    }

    pub(crate) fn jobs(&self) -> &BTreeSet<DeploymentId> {
        &self.jobs
    }

    /// The next item. `None` after the end of all output.
    pub(crate) async fn next(&mut self) -> Option<LabelledItem> {
        let item = self.pieces.recv().await?;
        match &item.1 {
            OutputItem::End(id) => {
                self.unfinished.remove(id);
            }
            OutputItem::Lost => self.has_lost_output = true,
            OutputItem::Data(..) | OutputItem::Warning(_) => {}
        }
        Some(item)
    }

    /// Whether further output of this job can arrive.
    pub(crate) fn expects_more(&self, job: DeploymentId) -> bool {
        self.unfinished.contains(&job)
    }

    /// Whether all output of an attached job has arrived.
    pub(crate) fn is_complete(&self) -> bool {
        self.unfinished.is_empty() && !self.has_lost_output
    }

    /// Prints the remaining output, except that of jobs that still wait or run. The last lines can arrive after the final status.
    pub(crate) async fn finish(&mut self, ongoing: &BTreeSet<DeploymentId>, display: &ProgressDisplay) -> Result<(), CliError> {
        while !self.unfinished.is_subset(ongoing) {
            let Ok(Some(item)) = timeout(FINAL_OUTPUT_TIMEOUT, self.next()).await else { break };
            self.print(item, display).await?;
        }
        Ok(())
    }

    pub(crate) async fn print(&mut self, (name, item): LabelledItem, display: &ProgressDisplay) -> Result<(), CliError> {
        let label = name.map_or_default(|name| format!("{name} | "));
        // Other jobs would continue an incomplete line.
        let print_lines = |stream, bytes: &[u8]| {
            let end: &[u8] = if bytes.ends_with(b"\n") { b"" } else { b"\n" };
            display.suspend(|| print_remote_output(stream, &[label.as_bytes(), bytes, end].concat()))
        };
        let printed = match item {
            OutputItem::Data(stream, bytes) if !self.attached => print_lines(stream, &bytes),
            OutputItem::Data(stream, bytes) if is_terminal(stream) => {
                self.complete_lines(stream, &bytes).map_or(Ok(()), |lines| print_lines(stream, &lines))
            }
            // A full pipe must not block the reader, which answers the pings of the control node.
            OutputItem::Data(stream, bytes) => {
                let written = spawn_blocking(move || print_remote_output(stream, &bytes)).await;
                written.map_err(|error| CliError::Output(error.into()))?
            }
            OutputItem::Warning(message) => {
                display.suspend(|| print_warning(&format!("{label}{message}")));
                Ok(())
            }
            OutputItem::Lost => Ok(()),
            OutputItem::End(_) => {
                let mut rest = self.incomplete.extract_if(.., |_, line| !line.is_empty());
                rest.try_for_each(|(stream, line)| print_lines(stream, &line))
            }
        };
        // A reader such as `head` must neither stop a migration nor hide its result.
        let Err(CliError::OutputClosed) = printed else { return printed };
        if !std::mem::replace(&mut self.is_stdout_closed, true) {
            display.suspend(|| print_warning("standard output is closed; ring still waits for the result"));
        }
        Ok(())
    }

    /// Adds bytes to the incomplete line, and returns the lines that they complete.
    fn complete_lines(&mut self, stream: LogStream, bytes: &[u8]) -> Option<Vec<u8>> {
        let line = self.incomplete.entry(stream).or_default();
        let end = bytes.iter().rposition(|byte| *byte == b'\n').map(|last| line.len() + last + 1);
        line.extend_from_slice(bytes);
        let end = end.or((line.len() >= MAX_LINE_SIZE).then_some(line.len()))?;
        Some(line.drain(..end).collect())
    }
}

fn is_terminal(stream: LogStream) -> bool {
    match stream {
        LogStream::Stdout => io::stdout().is_terminal(),
        LogStream::Stderr => io::stderr().is_terminal(),
    }
}
