//! Merges the results of a search on several nodes by time. Only one page of each node is in memory.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use ring_api::model::{LogLine, LogSearchEnd, LogSearchEvent, LogSearchGap};
use ring_dispatcher::{AgentClient, LogError};
use ring_proto::agent::v1::{LogPage, LogProblem, LogSearch};
use ring_types::{InstanceId, NodeId};

use super::merge::Merge;
use super::{LogOrigin, expects_output};
use crate::App;
use crate::routes::sse::{EventSource, StreamItem};

/// Highest number of open requests of one search.
const MAX_REQUESTS: usize = 32;
/// Highest number of consecutive pages without a line. A correct agent ends its search earlier.
const MAX_EMPTY_PAGES: u32 = 200;
/// The id of all events. A client that connects again sends it, and so cannot receive the same lines twice.
const EVENT_ID: &str = "search";

pub(super) struct SearchEvents {
    app: App,
    /// The nodes whose next line is unknown.
    unread: Vec<NodeSearch>,
    /// The nodes with lines in `merge`.
    ready: BTreeMap<NodeId, NodeSearch>,
    /// Lines with the names of their deployments. The parts of a line have the same time, so they stay together.
    merge: Merge<NodeId, String>,
    gaps: VecDeque<LogSearchGap>,
    /// The instances that had output at the start of the search.
    expected: BTreeSet<InstanceId>,
    /// None after the last event.
    end: Option<LogSearchEnd>,
}

/// The search on one node.
struct NodeSearch {
    agents: AgentClient,
    id: NodeId,
    name: String,
    progress: Progress,
    lines: Vec<(LogLine, String)>,
    problems: Vec<LogProblem>,
    instances: u32,
}

enum Progress {
    New(Arc<LogSearch>),
    /// The agent has given the search this id.
    Open(u64),
    Done,
}

pub(super) fn node_gap(node: &str, reason: String) -> LogSearchGap {
    let mut gap = LogSearchGap::default();
    (gap.node, gap.reason) = (node.to_owned(), reason);
    gap
}

impl SearchEvents {
    pub(super) fn new(app: &App, nodes: Vec<(NodeId, String)>, search: LogSearch, expected: BTreeSet<InstanceId>) -> Self {
        let search = Arc::new(search);
        let unread = nodes.into_iter().map(|(id, name)| NodeSearch {
            agents: app.agents.clone(),
            id,
            name,
            progress: Progress::New(Arc::clone(&search)),
            lines: Vec::new(),
            problems: Vec::new(),
            instances: 0,
        });
        let mut end = LogSearchEnd::default();
        end.complete = true;
        Self {
            app: app.clone(),
            unread: unread.collect(),
            ready: BTreeMap::new(),
            merge: Merge::default(),
            gaps: VecDeque::new(),
            expected,
            end: Some(end),
        }
    }

    /// Takes the problems of a node, and queues it unless it has finished.
    fn add(&mut self, mut node: NodeSearch) {
        for problem in std::mem::take(&mut node.problems) {
            let gap = self.gap(&node, problem);
            self.gaps.extend(gap);
        }
        if let Some(end) = &mut self.end {
            end.instances = end.instances.saturating_add(std::mem::take(&mut node.instances));
        }
        for (line, deployment) in std::mem::take(&mut node.lines) {
            self.merge.push(node.id, line, deployment);
        }
        if self.merge.has(node.id) {
            self.ready.insert(node.id, node);
        } else if !matches!(node.progress, Progress::Done) {
            self.unread.push(node);
        }
    }

    /// None for an instance that has not started, or that ring has removed meanwhile.
    fn gap(&self, node: &NodeSearch, problem: LogProblem) -> Option<LogSearchGap> {
        let mut gap = node_gap(&node.name, problem.reason);
        (gap.instance, gap.permanent) = (problem.instance_id.parse().ok(), problem.permanent);
        if problem.not_found {
            let state = self.app.store.local_state();
            let id = gap.instance.filter(|id| self.expected.contains(id) && expects_output(&state, *id))?;
            let missing = LogOrigin::new(&state, state.instance(id)?).gap(&LogError::NotFound);
            gap.permanent = missing.deleted;
            gap.reason = missing.reason;
        }
        Some(gap)
    }

    /// Requires that no node is unread.
    fn next_event(&mut self) -> Option<LogSearchEvent> {
        let mut event = LogSearchEvent::default();
        if let Some(gap) = self.gaps.pop_front() {
            self.end.as_mut()?.complete &= gap.permanent;
            event.gap = Some(gap);
        } else if let Some(node) = self.merge.earliest() {
            (event.line, event.deployment) = self.merge.take(node).unzip();
            let node = self.ready.remove(&node)?;
            self.add(node);
        } else {
            event.end = Some(self.end.take()?);
        }
        Some(event)
    }
}

impl EventSource for SearchEvents {
    async fn next(&mut self) -> StreamItem {
        if !self.unread.is_empty() {
            let requests = stream::iter(std::mem::take(&mut self.unread)).map(NodeSearch::read);
            let nodes: Vec<NodeSearch> = requests.buffer_unordered(MAX_REQUESTS).collect().await;
            for node in nodes {
                self.add(node);
            }
        }
        self.next_event().map_or(StreamItem::End, |event| StreamItem::data(EVENT_ID.to_owned(), &event))
    }
}

impl NodeSearch {
    /// Requests pages until one has a line, or the search has ended.
    async fn read(mut self) -> Self {
        for _ in 0..MAX_EMPTY_PAGES {
            let page = match &self.progress {
                Progress::New(search) => self.agents.search_logs(self.id, LogSearch::clone(search)).await,
                Progress::Open(search) => self.agents.next_log_page(self.id, *search).await,
                Progress::Done => break,
            };
            match page {
                Ok(page) => self.add_page(page),
                Err(error) => self.fail(error.to_string()),
            }
            if !self.lines.is_empty() {
                return self;
            }
        }
        if !matches!(self.progress, Progress::Done) {
            self.fail("the node did not finish the search in time".to_owned());
        }
        self
    }

    fn add_page(&mut self, page: LogPage) {
        self.progress = if page.done { Progress::Done } else { Progress::Open(page.search) };
        self.instances = page.instances;
        self.problems.extend(page.problems);
        for output in page.outputs {
            let Ok(instance) = output.instance_id.parse() else {
                self.fail("the node has sent an invalid instance id".to_owned());
                return;
            };
            let origin = LogOrigin { instance, node: self.name.clone(), has_runtime: true, is_paused: false };
            self.lines.extend(output.lines.into_iter().map(|line| (origin.line(line), output.deployment.clone())));
        }
    }

    fn fail(&mut self, reason: String) {
        self.problems.push(LogProblem { reason, ..LogProblem::default() });
        self.close();
    }

    /// Frees the place of an unfinished search on its node.
    fn close(&mut self) {
        if let Progress::Open(search) = std::mem::replace(&mut self.progress, Progress::Done)
            // No runtime exists when the process ends.
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let (agents, node) = (self.agents.clone(), self.id);
            runtime.spawn(async move { agents.end_log_search(node, search).await });
        }
    }
}

impl Drop for NodeSearch {
    fn drop(&mut self) {
        self.close();
    }
}
