//! Reads the output of all attempts of one index.

use std::sync::Arc;
use std::time::Duration;

use ring_api::model;
use ring_api::query::LogQuery;
use ring_dispatcher::{LogError, LogRequest, Topic};
use ring_state::{Instance, State};
use ring_types::{DeploymentId, IndexStatus, InstanceState, NodeStatus, Timestamp};
use tokio::sync::mpsc;

use super::super::LogOrigin;
use super::super::cursor::{Cursor, DuplicateFilter};
use super::{IndexEvent, Position};
use crate::App;

/// Pause after a failed read.
const RETRY: Duration = Duration::from_millis(500);
/// Failed reads before the client gets a gap. The move of an agent session needs fewer.
const MAX_FAILURES: u32 = 20;

/// The task for one index. It is aborted when the client disconnects, so it ignores failed sends.
pub(super) struct IndexReader {
    pub(super) app: App,
    pub(super) job: DeploymentId,
    pub(super) query: LogQuery,
    pub(super) requested_at: Timestamp,
    pub(super) position: Position,
    pub(super) to: mpsc::Sender<IndexEvent>,
}

impl IndexReader {
    pub(super) async fn run(mut self) {
        while let Some(instance) = self.next_attempt().await {
            if instance.attempt != self.position.attempt {
                self.move_to(instance.attempt);
            }
            self.read_to_end(&instance).await;
            self.report_lost_output(&instance).await;
            self.move_to(instance.attempt + 1);
        }
    }

    /// A loss is known only with the exit status, which can arrive after the last line.
    async fn report_lost_output(&self, instance: &Instance) {
        let mut changes = self.app.notifier.subscribe([Topic::Instance(instance.id)]);
        let is_live = || self.app.store.local_state().instance(instance.id).is_some_and(|one| one.state.is_live());
        while self.query.follow && is_live() && changes.next().await.is_some() {}
        let state = self.app.store.local_state();
        let gap = crate::routes::logs::lost_output(&state, state.instance(instance.id).map(AsRef::as_ref).into_iter()).next();
        if let Some(gap) = gap {
            let _ = self.to.send(IndexEvent::Gap(gap)).await;
        }
    }

    fn move_to(&mut self, attempt: u32) {
        self.position = Position { index: self.position.index, attempt, cursor: Cursor::default() };
    }

    /// The next attempt that has started. With `follow`, the reader waits for one until the index has ended.
    async fn next_attempt(&self) -> Option<Arc<Instance>> {
        let mut changes = self.app.notifier.subscribe([Topic::Deployment(self.job)]);
        loop {
            let state = self.app.store.local_state();
            let next = self.find_attempt(&state);
            if next.is_some() || !self.query.follow || !self.may_start(&state) {
                return next;
            }
            drop(state);
            if changes.next().await.is_none() {
                let _ = self.to.send(IndexEvent::Stop).await;
                return None;
            }
        }
    }

    fn find_attempt(&self, state: &State) -> Option<Arc<Instance>> {
        let unread = state.instances_of_slot(self.job, self.position.index).filter(|i| i.attempt >= self.position.attempt);
        unread.filter(|i| may_have_output(i)).min_by_key(|i| i.attempt).cloned()
    }

    fn may_start(&self, state: &State) -> bool {
        let status = state.index_progress(self.job).and_then(|progress| progress.statuses().get(self.position.index as usize));
        matches!(status, Some(IndexStatus::Pending | IndexStatus::Active))
            && state.deployment(self.job).is_some_and(|job| state.is_unfinished(job))
    }

    /// Reads an instance, also after a change of the session. Reports a gap if output is missing.
    async fn read_to_end(&mut self, instance: &Instance) {
        let origin = LogOrigin::new(&self.app.store.local_state(), instance);
        let mut failures = 0;
        loop {
            let before = self.position;
            let Err(error) = self.read(instance, &origin).await else { return };
            failures = if self.position == before { failures + 1 } else { 1 };
            let retries = !matches!(error, LogError::NotFound) && self.may_retry(instance, failures);
            if !retries || failures == MAX_FAILURES {
                let mut gap = origin.gap(&error);
                gap.reason = format!("{} (index {})", gap.reason, instance.slot);
                let _ = self.to.send(IndexEvent::Gap(gap)).await;
            }
            if !retries {
                return;
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// An unreachable node can have thousands of ended instances, so a reader does not wait for them.
    fn may_retry(&self, instance: &Instance, failures: u32) -> bool {
        let state = self.app.store.local_state();
        let runs = state.instance(instance.id).is_some_and(|i| i.state == InstanceState::Running);
        let is_ready = state.node(instance.node).is_some_and(|node| node.status == NodeStatus::Ready);
        (self.query.follow && runs) || (is_ready && failures < MAX_FAILURES)
    }

    async fn read(&mut self, instance: &Instance, origin: &LogOrigin) -> Result<(), LogError> {
        let cursor = self.position.cursor;
        let has_cursor = cursor != Cursor::default();
        let is_new = self.query.follow && instance.created_at > self.requested_at;
        let request = LogRequest {
            instance: instance.id,
            tail: self.query.tail.filter(|_| !has_cursor && !is_new).map(u64::from),
            since_ms: if has_cursor { Some(cursor.at_ms) } else { self.query.since.map(|since| since.0) },
            follow: self.query.follow,
        };
        let mut stream = self.app.logs.open(instance.node, request).await?;
        let mut skip = DuplicateFilter::new(cursor);
        while let Some(line) = stream.next().await {
            let line = line?;
            if !skip.is_duplicate(&line) {
                self.position.cursor.advance(line.at_ms, &line.line);
                let line = model::LogLine { index: Some(instance.slot), ..origin.line(line) };
                let _ = self.to.send(IndexEvent::Line(self.position, line)).await;
            }
        }
        Ok(())
    }
}

fn may_have_output(instance: &Instance) -> bool {
    match instance.state {
        InstanceState::Running => true,
        InstanceState::Lost => instance.claim.is_some(),
        state => state > InstanceState::Running && instance.started_at.is_some(),
    }
}
