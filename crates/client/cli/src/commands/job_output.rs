//! The output of jobs during a wait. Standard output and standard error stay separate.

mod reader;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::LogStream;
use ring_types::{DeploymentId, RuntimeKind};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::commands::wait::request::WaitTarget;
use crate::error::CliError;
use crate::output::{ProgressDisplay, print_remote_output, print_warning};
use reader::{LabelledItem, OutputItem, Reader};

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
    has_lost_output: bool,
    is_stdout_closed: bool,
}

impl JobOutput {
    /// No output.
    pub(crate) fn none() -> Self {
        Self::new(mpsc::channel(1).1, JoinSet::new(), &[], false)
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
            self.print(&item, display)?;
        }
        Ok(())
    }

    pub(crate) fn print(&mut self, (name, piece): &LabelledItem, display: &ProgressDisplay) -> Result<(), CliError> {
        let label = name.as_ref().map_or_default(|name| format!("{name} | "));
        let printed = display.suspend(|| match piece {
            OutputItem::Data(stream, bytes) => {
                // Progress rows would overwrite an incomplete line on a terminal, and other jobs would continue it.
                let adds_break = !bytes.ends_with(b"\n") && (!self.attached || is_terminal(*stream));
                let end: &[u8] = if adds_break { b"\n" } else { b"" };
                print_remote_output(*stream, &[label.as_bytes(), bytes, end].concat())
            }
            OutputItem::Warning(message) => {
                print_warning(&format!("{label}{message}"));
                Ok(())
            }
            OutputItem::Lost | OutputItem::End(_) => Ok(()),
        });
        // A reader such as `head` must neither stop a migration nor hide its result.
        let Err(CliError::OutputClosed) = printed else { return printed };
        if !std::mem::replace(&mut self.is_stdout_closed, true) {
            display.suspend(|| print_warning("standard output is closed; ring still waits for the result"));
        }
        Ok(())
    }
}

fn is_terminal(stream: LogStream) -> bool {
    match stream {
        LogStream::Stdout => io::stdout().is_terminal(),
        LogStream::Stderr => io::stderr().is_terminal(),
    }
}
