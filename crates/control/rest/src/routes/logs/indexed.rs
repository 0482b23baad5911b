//! The output of a parallel job. A merge by time would need one stream for each instance, and an agent serves only 64. So a
//! limited number of readers move through the indexes in ascending order. An event id contains the position of each reader.

mod reader;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Range;
use std::task::{Context, Poll};

use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::{LogQuery, QueryError};
use ring_state::{Deployment, State};
use ring_types::{DeploymentId, IndexStatus, Kind, Timestamp};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::cursor::Cursor;
use crate::App;
use crate::error::{ApiError, Result};
use crate::routes::indexes::find_progress;
use crate::routes::sse::{EventSource, StreamItem};
use reader::IndexReader;

/// Maximum number of indexes that one request reads at a time.
const MAX_READERS: usize = 16;
/// Maximum number of waiting lines of each reader.
const QUEUE_SIZE: usize = 32;

/// The indexes that a request selects. `None` if it selects an instance, or a deployment without indexes.
pub(super) fn select(state: &State, job: &Deployment, query: &LogQuery) -> Result<Option<Range<u32>>> {
    let Some(index) = query.index else {
        let progress = state.index_progress(job.id).filter(|_| query.container.is_none());
        return Ok(progress.map(|progress| 0..progress.statuses().len() as u32));
    };
    if query.container.is_some() {
        let reason = "'container' already selects an instance: omit one of them".to_owned();
        return Err(QueryError { key: "index".to_owned(), reason }.into());
    }
    // The index of a worker is a slot, whose instances need no order of their own.
    if job.spec.kind == Kind::Worker {
        return Ok(None);
    }
    let statuses = find_progress(state, job)?.statuses();
    let problem = match statuses.get(index as usize) {
        None => format!("has no index {index}: select one from 0 to {}", statuses.len().saturating_sub(1)),
        Some(IndexStatus::Completed) if state.deciding_instance(job, index).is_none() => {
            format!("has no output of index {index}: the index completed before the rerun")
        }
        Some(_) => return Ok(Some(Range { start: index, end: index + 1 })),
    };
    Err(ApiError::new(ErrorCode::InstanceNotFound, format!("job '{}/{}' {problem}", job.spec.namespace, job.spec.name)))
}

/// A position in the output of one index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    index: u32,
    attempt: u32,
    cursor: Cursor,
}

/// Encodes the first index without a reader, and the positions of all readers.
fn encode(next: u32, positions: impl Iterator<Item = Position>) -> String {
    let positions = positions.map(|at| format!("{}:{}:{}", at.index, at.attempt, at.cursor));
    std::iter::once(next.to_string()).chain(positions).collect::<Vec<_>>().join(",")
}

/// Reads the result of [`encode`].
fn parse(id: &str) -> Option<(u32, Vec<Position>)> {
    let position = |text: &str| {
        let mut fields = text.split(':');
        let (index, attempt) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        let cursor = Cursor::parse(&mut fields)?;
        Some(Position { index, attempt, cursor })
    };
    let mut parts = id.split(',');
    let next = parts.next()?.parse().ok()?;
    Some((next, parts.take(MAX_READERS).map(position).collect::<Option<Vec<_>>>()?))
}

/// A message of a reader.
pub(super) enum IndexEvent {
    /// A line, and the position after it.
    Line(Position, model::LogLine),
    Gap(model::LogGap),
    /// This control node is stopping.
    Stop,
}

/// The output of several indexes.
pub(super) struct IndexedOutput {
    app: App,
    job: DeploymentId,
    query: LogQuery,
    requested_at: Timestamp,
    /// Indexes that have not had a reader.
    remaining: Range<u32>,
    /// The position of the client and the queue of each reader.
    open: VecDeque<(Position, mpsc::Receiver<IndexEvent>)>,
    readers: JoinSet<()>,
}

impl IndexedOutput {
    pub(super) fn begin(app: &App, job: DeploymentId, indexes: Range<u32>, query: LogQuery, last_id: Option<&str>) -> Self {
        let (next, positions) = last_id.and_then(parse).unwrap_or_default();
        let (requested_at, remaining) = (app.store.local_state().clock(), next.max(indexes.start)..indexes.end);
        let mut output =
            Self { app: app.clone(), job, query, requested_at, remaining, open: VecDeque::new(), readers: JoinSet::new() };
        for position in positions.into_iter().filter(|position| indexes.contains(&position.index)) {
            output.start_reader(position);
        }
        output
    }

    fn start_reader(&mut self, position: Position) {
        while self.readers.try_join_next().is_some() {}
        let (to, events) = mpsc::channel(QUEUE_SIZE);
        let (app, query) = (self.app.clone(), self.query.clone());
        self.readers.spawn(IndexReader { app, job: self.job, query, requested_at: self.requested_at, position, to }.run());
        self.open.push_back((position, events));
    }

    /// The next event. `None` after the end of all indexes.
    pub(super) async fn next_event(&mut self) -> Option<IndexEvent> {
        loop {
            while self.open.len() < MAX_READERS
                && let Some(index) = self.remaining.next()
            {
                self.start_reader(Position { index, ..Position::default() });
            }
            if self.open.is_empty() {
                return None;
            }
            let (reader, event) = poll_fn(|context| self.poll_readers(context)).await;
            if let Some(IndexEvent::Line(position, line)) = &event {
                self.open[reader].0 = *position;
                if self.query.follow {
                    // The readers take turns, but the rest of a long line has priority.
                    self.open.rotate_left(reader + usize::from(!line.partial));
                }
            }
            if event.is_some() {
                return event;
            }
            self.open.remove(reader);
        }
    }

    /// Returns a reader with its next event or its end. Without `follow`, the other readers wait for the first one.
    fn poll_readers(&mut self, context: &mut Context<'_>) -> Poll<(usize, Option<IndexEvent>)> {
        let count = if self.query.follow { MAX_READERS } else { 1 };
        for (reader, (_, events)) in self.open.iter_mut().take(count).enumerate() {
            if let Poll::Ready(event) = events.poll_recv(context) {
                return Poll::Ready((reader, event));
            }
        }
        Poll::Pending
    }
}

impl EventSource for IndexedOutput {
    async fn next(&mut self) -> StreamItem {
        match self.next_event().await {
            Some(IndexEvent::Line(_, line)) => {
                StreamItem::data(encode(self.remaining.start, self.open.iter().map(|(position, _)| *position)), &line)
            }
            Some(IndexEvent::Gap(gap)) => StreamItem::named("incomplete", &gap),
            Some(IndexEvent::Stop) => StreamItem::Stop,
            None => StreamItem::End,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_id_contains_the_position_of_each_reader() {
        let read = Position { index: 3, attempt: 2, cursor: Cursor { at_ms: 1_776_000_000_000, lines: 4, first: None } };
        let positions = [read, Position { index: 9_000, ..Position::default() }];
        assert_eq!(parse(&encode(9_001, positions.into_iter())), Some((9_001, positions.to_vec())));
        assert_eq!(parse(&encode(5, [read; 100].into_iter())).unwrap().1.len(), MAX_READERS);
        for invalid in ["", "x", "5,3:1", "1a2b:17:1"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
