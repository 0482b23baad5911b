//! Reads the output of one instance for a search, from its runtime or from the archive.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use ring_proto::agent::v1::{self as wire, LogProblem};
use ring_runtime::{LogLine, Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, Name};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::scanner::{Filter, LINE_OVERHEAD, Scanner};
use crate::blocking::blocking;
use crate::observation::archive::{Archive, BLOCK_BYTES, Entry, Reader};

/// Longest wait for one batch of lines of a runtime.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(15);

type Lines = BoxStream<'static, Result<LogLine, RuntimeError>>;

/// The data that all sources of a search use.
pub(super) struct Shared {
    pub(super) archive: Arc<Archive>,
    pub(super) filter: Arc<Filter>,
    pub(super) turn: Arc<Semaphore>,
}

enum Input {
    /// An instance whose output is not open yet. None: its runtime is unknown or missing.
    Instance(Option<Arc<dyn Runtime>>),
    Live(Lines),
    Entry(Arc<Entry>),
    File(Box<Reader>),
    /// The scanner has received all input.
    Drained,
    Ended,
}

pub(super) struct Source {
    pub(super) instance: InstanceId,
    pub(super) deployment: Name,
    pub(super) problems: Vec<LogProblem>,
    input: Input,
    scanner: Scanner,
}

impl Source {
    pub(super) fn live(instance: InstanceId, deployment: Name, runtime: Option<Arc<dyn Runtime>>) -> Self {
        Self { instance, deployment, problems: Vec::new(), input: Input::Instance(runtime), scanner: Scanner::default() }
    }

    pub(super) fn archived(entry: Arc<Entry>) -> Self {
        let (instance, deployment) = (entry.header.instance, entry.header.origin.name.clone());
        Self { instance, deployment, problems: Vec::new(), input: Input::Entry(entry), scanner: Scanner::default() }
    }

    /// Whether the next line is unknown. The last lines are known only at the end of the input.
    pub(super) fn needs_input(&self, filter: &Filter) -> bool {
        !matches!(self.input, Input::Ended) && (filter.tail.is_some() || self.scanner.next_time().is_none())
    }

    pub(super) fn next_time(&self) -> Option<i64> {
        self.scanner.next_time()
    }

    pub(super) fn pop(&mut self) -> Option<wire::LogLine> {
        self.scanner.pop()
    }

    pub(super) fn memory(&self) -> usize {
        self.scanner.memory()
    }

    /// Takes one step, and returns the number of bytes that it has searched.
    pub(super) async fn read(&mut self, shared: &Shared) -> u64 {
        match std::mem::replace(&mut self.input, Input::Drained) {
            Input::Instance(runtime) => match open(runtime, self.instance, &shared.filter).await {
                Ok(lines) => self.input = Input::Live(lines),
                Err(error) => self.leave_runtime(shared, Some(error)).await,
            },
            Input::Live(lines) => return self.read_runtime(shared, lines).await,
            Input::Entry(entry) => {
                if let Some(problem) = &entry.header.problem {
                    self.report(format!("the archive lacks output: {problem}"), true);
                }
                if entry.header.blocks > 0 {
                    self.input = Input::File(Box::new(shared.archive.reader(self.instance)));
                }
            }
            Input::File(reader) => return self.read_file(shared, reader).await,
            Input::Drained | Input::Ended => {
                if let Some(time) = self.scan(shared, Scanner::finish).await {
                    self.report(format!("output before {time} was deleted, because its size is limited"), true);
                }
                self.input = Input::Ended;
            }
        }
        0
    }

    async fn read_runtime(&mut self, shared: &Shared, mut lines: Lines) -> u64 {
        let mut parts = Vec::new();
        let has_more = timeout(RUNTIME_TIMEOUT, read_batch(&mut lines, &mut parts)).await.unwrap_or_else(|_| Err(no_answer()));
        let bytes = self.scan(shared, move |scanner, filter| scanner.scan(parts, filter)).await;
        match has_more {
            Ok(true) => self.input = Input::Live(lines),
            ended => self.leave_runtime(shared, ended.err()).await,
        }
        bytes
    }

    /// Continues in the archive if the agent has copied the output meanwhile. The removal can end the output without an error.
    async fn leave_runtime(&mut self, shared: &Shared, error: Option<RuntimeError>) {
        if let Some(entry) = shared.archive.entry(self.instance).await {
            self.scanner.restart(&shared.filter);
            self.input = Input::Entry(entry);
        } else if let Some(error) = error {
            let not_found = error.kind == RuntimeErrorKind::NotFound;
            let instance_id = self.instance.to_string();
            self.problems.push(LogProblem { instance_id, reason: error.message, permanent: false, not_found });
        }
    }

    async fn read_file(&mut self, shared: &Shared, mut reader: Box<Reader>) -> u64 {
        let scanning = self.scan(shared, move |scanner, filter| {
            let bytes = reader.next_block().map(|block| block.map(|parts| scanner.scan(parts, filter)));
            (reader, bytes)
        });
        let (reader, bytes) = scanning.await;
        match bytes {
            Ok(Some(bytes)) => {
                self.input = Input::File(reader);
                return bytes;
            }
            Ok(None) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.report("the archived output was deleted".to_owned(), true);
            }
            Err(error) => {
                self.report(format!("cannot read the archived output: {error}"), error.kind() == io::ErrorKind::InvalidData);
            }
        }
        0
    }

    async fn scan<T: Send + 'static>(
        &mut self,
        shared: &Shared,
        work: impl FnOnce(&mut Scanner, &Filter) -> T + Send + 'static,
    ) -> T {
        let (mut scanner, filter) = (std::mem::take(&mut self.scanner), Arc::clone(&shared.filter));
        let turn = Arc::clone(&shared.turn).acquire_owned().await;
        let (scanner, result) = blocking(move || {
            let result = work(&mut scanner, &filter);
            // The thread keeps the turn, because it continues when the search is cancelled.
            drop(turn);
            (scanner, result)
        })
        .await;
        self.scanner = scanner;
        result
    }

    fn report(&mut self, reason: String, permanent: bool) {
        self.problems.push(LogProblem { instance_id: self.instance.to_string(), reason, permanent, not_found: false });
    }
}

async fn open(runtime: Option<Arc<dyn Runtime>>, instance: InstanceId, filter: &Filter) -> Result<Lines, RuntimeError> {
    let runtime = runtime.ok_or_else(|| RuntimeError::new(RuntimeErrorKind::NotFound, "the node lacks the runtime"))?;
    let opened = timeout(RUNTIME_TIMEOUT, runtime.logs(instance, filter.request())).await;
    opened.map_err(|_| no_answer())?
}

/// Returns false at the end of the output.
async fn read_batch(lines: &mut Lines, parts: &mut Vec<LogLine>) -> Result<bool, RuntimeError> {
    let mut bytes = 0;
    while bytes < BLOCK_BYTES {
        let Some(part) = lines.next().await else { return Ok(false) };
        let part = part?;
        bytes += part.line.len() + LINE_OVERHEAD;
        parts.push(part);
    }
    Ok(true)
}

fn no_answer() -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Unavailable, "the runtime does not answer")
}
