//! Merges the existing output of all instances by time. Only one line of each instance is in memory, so the amount of output does
//! not matter.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ring_api::model;
use ring_api::query::LogQuery;
use ring_dispatcher::{LogError, LogRequest, LogStream};
use ring_proto::agent::v1::LogLine;
use ring_state::{Instance, State};
use ring_types::{DeploymentId, InstanceState, NodeId};

use super::cursor::{Cursor, Cursors, DuplicateFilter};
use super::merge::Merge;
use super::{LogOrigin, expects_output, is_selected};
use crate::App;
use crate::routes::sse::{EventSource, StreamItem};

/// Pause between two attempts to continue an interrupted output.
const RETRY: Duration = Duration::from_millis(500);
/// Highest number of attempts. The move of an agent session to another control node needs fewer.
const ATTEMPTS: u32 = 20;

/// The merged output.
pub(super) struct History {
    app: App,
    outputs: Vec<InstanceOutput>,
    /// Has the next line of each output, by its position.
    merge: Merge<usize, ()>,
}

/// The output of one instance.
struct InstanceOutput {
    node: NodeId,
    origin: LogOrigin,
    tail: Option<u64>,
    since_ms: Option<i64>,
    /// The position after the last read line.
    cursor: Cursor,
    skip: DuplicateFilter,
    stream: Option<LogStream>,
}

impl History {
    /// Opens the output of all started instances. Also returns the instances whose output is unavailable.
    pub(super) async fn begin(
        app: &App,
        state: &State,
        id: DeploymentId,
        query: &LogQuery,
        seen: Option<&Cursors>,
    ) -> (Self, Vec<model::LogGap>) {
        let named = |i: &&Arc<Instance>| is_selected(i, query);
        let ran = |i: &&Arc<Instance>| i.state >= InstanceState::Starting && i.state < InstanceState::Removed;
        let instances: Vec<_> = state.instances_of(id).filter(named).filter(ran).collect();
        let start = |i: &Arc<Instance>| seen.and_then(|seen| seen.start(i.id)).unwrap_or_default();
        let mut gaps: Vec<_> = super::lost_output(state, instances.iter().map(|i| &***i)).collect();
        let open: Vec<_> = instances.into_iter().map(|i| InstanceOutput::new(state, i, query, start(i))).collect();
        let opened =
            futures::future::join_all(open.into_iter().map(|mut output| async move { (output.advance(app).await, output) }))
                .await;
        let mut history = Self { app: app.clone(), outputs: Vec::new(), merge: Merge::default() };
        for (first, output) in opened {
            match first {
                Ok(Some(line)) => {
                    history.merge.push(history.outputs.len(), output.origin.line(line), ());
                    history.outputs.push(output);
                }
                Ok(None) => {}
                Err(error) => gaps.push(output.origin.gap(&error)),
            }
        }
        (history, gaps)
    }

    /// The number of instances with output.
    pub(super) const fn instances(&self) -> usize {
        self.outputs.len()
    }

    /// The next line, and an error if the output of its instance ended early. Other instances continue.
    pub(super) async fn next(&mut self) -> Option<(model::LogLine, Option<model::LogGap>)> {
        let index = self.merge.unfinished().filter(|index| self.merge.has(*index)).or_else(|| self.merge.earliest())?;
        let ((line, ()), output) = (self.merge.take(index)?, &mut self.outputs[index]);
        let next = output.advance(&self.app).await;
        let gap = next.as_ref().err().map(|error| output.origin.gap(error));
        match next {
            Ok(Some(next)) => self.merge.push(index, output.origin.line(next), ()),
            _ => output.stream = None,
        }
        Some((line, gap))
    }
}

impl InstanceOutput {
    fn new(state: &State, instance: &Instance, query: &LogQuery, cursor: Cursor) -> Self {
        let (tail, since_ms) = (query.tail.map(u64::from), query.since.map(|since| since.0));
        let (origin, node) = (LogOrigin::new(state, instance), instance.node);
        Self { node, origin, tail, since_ms, cursor, skip: DuplicateFilter::new(cursor), stream: None }
    }

    /// Reads the next line. At the end of the output there is none.
    async fn advance(&mut self, app: &App) -> Result<Option<LogLine>, LogError> {
        let mut attempts = 0;
        loop {
            match self.read(app).await {
                Ok(line) => return Ok(line),
                Err(LogError::NotFound) if !expects_output(&app.store.local_state(), self.origin.instance) => return Ok(None),
                Err(LogError::NotFound) => return Err(LogError::NotFound),
                Err(error) if self.cursor == Cursor::default() || attempts == ATTEMPTS => return Err(error),
                Err(_) => {
                    attempts += 1;
                    self.stream = None;
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    async fn read(&mut self, app: &App) -> Result<Option<LogLine>, LogError> {
        let (node, request) = (self.node, self.request());
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => {
                self.skip = DuplicateFilter::new(self.cursor);
                none.insert(app.logs.open(node, request).await?)
            }
        };
        while let Some(line) = stream.next().await {
            let line = line?;
            if !self.skip.is_duplicate(&line) {
                self.cursor.advance(line.at_ms, &line.line);
                return Ok(Some(line));
            }
        }
        Ok(None)
    }

    /// The request to the agent: the complete output, or the rest after an interruption.
    fn request(&self) -> LogRequest {
        let has_cursor = self.cursor != Cursor::default();
        LogRequest {
            instance: self.origin.instance,
            // `tail` must not count lines again that were already sent.
            tail: self.tail.filter(|_| self.cursor.lines == 0),
            since_ms: if has_cursor { Some(self.cursor.at_ms) } else { self.since_ms },
            follow: false,
        }
    }
}

/// The merged output as server-sent events with positions as ids.
pub(super) struct HistoryEvents {
    history: History,
    gaps: VecDeque<model::LogGap>,
    seen: Cursors,
}

impl HistoryEvents {
    pub(super) fn new(history: History, gaps: Vec<model::LogGap>, seen: Option<Cursors>) -> Self {
        Self { history, gaps: gaps.into(), seen: seen.unwrap_or_default() }
    }
}

impl EventSource for HistoryEvents {
    async fn next(&mut self) -> StreamItem {
        if let Some(gap) = self.gaps.pop_front() {
            return StreamItem::named("incomplete", &gap);
        }
        let Some((line, gap)) = self.history.next().await else { return StreamItem::End };
        self.gaps.extend(gap);
        self.seen.advance(line.instance, line.timestamp.unwrap_or_default().0, &line.line);
        StreamItem::data(self.seen.encode(), &line)
    }
}
