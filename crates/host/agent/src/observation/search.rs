//! Searches the output of the instances of this node and of its archive. A control node requests the result page by page.

mod merge;
mod scanner;
mod source;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_proto::agent::v1::{LogPage, LogSearch};
use ring_runtime::Runtime;
use ring_support::lock;
use ring_types::InstanceId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use self::merge::Merge;
use self::scanner::Filter;
use self::source::{Shared, Source};
use crate::blocking::blocking;
use crate::observation::archive::Archive;

const MAX_SEARCHES: usize = 16;
/// A request waits this time for a page, and then gets an empty one. It is shorter than the timeout of control nodes.
const PAGE_WAIT: Duration = Duration::from_secs(2);
/// A search ends when its reader requests no page for this time.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);

/// The instances of this node, whose output is still in their runtimes.
pub(crate) trait LiveInstances: Sync {
    fn is_removed(&self, instance: InstanceId) -> bool;
    fn runtime_of(&self, instance: InstanceId) -> Option<Arc<dyn Runtime>>;
}

/// The running searches. They outlive a session, so a reader can continue through another control node.
pub(crate) struct Searches {
    /// The searches for which no request waits.
    idle: Mutex<BTreeMap<u64, (Instant, OpenSearch)>>,
    places: Arc<Semaphore>,
    /// Has one permit, so that all searches together use one processor.
    turn: Arc<Semaphore>,
}

struct OpenSearch {
    pages: mpsc::Receiver<LogPage>,
    _task: AbortOnDropHandle<()>,
    _place: OwnedSemaphorePermit,
}

impl Default for Searches {
    fn default() -> Self {
        Self { idle: Mutex::default(), places: Arc::new(Semaphore::new(MAX_SEARCHES)), turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Searches {
    /// Starts a search, and returns its first page.
    pub(crate) async fn start(
        &self,
        archive: &Arc<Archive>,
        instances: &impl LiveInstances,
        search: LogSearch,
    ) -> Result<LogPage, String> {
        let place = Arc::clone(&self.places).try_acquire_owned();
        let place = place.map_err(|_| format!("limit reached: this node already runs {MAX_SEARCHES} searches"))?;
        let filter = Arc::new(blocking(move || Filter::new(search)).await?);
        // The instances come first: one that is removed before this list is complete is in the archive afterwards.
        let live: Vec<_> = archive
            .origins(&filter.selection)
            .into_iter()
            .filter(|(instance, origin)| filter.selects(*instance, origin) && !instances.is_removed(*instance))
            .map(|(instance, origin)| Source::live(instance, origin.name, instances.runtime_of(instance)))
            .collect();
        let (sender, pages) = mpsc::channel(2);
        let shared = Shared { archive: Arc::clone(archive), filter, turn: Arc::clone(&self.turn) };
        let task = AbortOnDropHandle::new(tokio::spawn(Merge::new(shared, sender).run(live)));
        self.wait_for_page(rand::random(), OpenSearch { pages, _task: task, _place: place }).await
    }

    pub(crate) async fn next_page(&self, search: u64) -> Result<LogPage, String> {
        let open = lock(&self.idle).remove(&search);
        let (_, open) = open.ok_or("the search has ended, because the agent has restarted or the reader has paused too long")?;
        self.wait_for_page(search, open).await
    }

    /// A cancelled request drops the search.
    async fn wait_for_page(&self, search: u64, mut open: OpenSearch) -> Result<LogPage, String> {
        let page = timeout(PAGE_WAIT, open.pages.recv()).await.unwrap_or_else(|_| Some(LogPage::default()));
        let page = page.ok_or("internal error of the agent")?;
        if !page.done {
            lock(&self.idle).insert(search, (Instant::now(), open));
        }
        Ok(LogPage { search, ..page })
    }

    /// Ends a search before its last page.
    pub(crate) fn end(&self, search: u64) -> LogPage {
        lock(&self.idle).remove(&search);
        LogPage { search, done: true, ..LogPage::default() }
    }

    pub(crate) fn end_idle(&self) {
        lock(&self.idle).retain(|_, (since, _)| since.elapsed() < IDLE_TIMEOUT);
    }
}
