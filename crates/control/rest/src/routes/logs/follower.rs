//! Follows the output of a deployment. One task reads each instance, and new instances are added. For a worker, it continues with
//! the instances of the next versions.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use ring_api::model;
use ring_api::query::LogQuery;
use ring_dispatcher::{LogError, LogRequest, Subscription, Topic};
use ring_state::{Instance, State};
use ring_types::{DeploymentId, InstanceId, InstanceState, Kind, Name, Timestamp};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::cursor::{Cursor, Cursors, DuplicateFilter};
use super::window::Window;
use super::{LogOrigin, expects_output, is_selected};
use crate::App;
use crate::routes::sse::{EventSource, StreamItem};

/// Size of the queue for lines.
const QUEUE_SIZE: usize = 256;
/// Pause between two attempts to read from an unreachable node.
const RETRY: Duration = Duration::from_millis(500);
/// Highest number of attempts for a stopped instance. There is no limit for a running instance.
const ATTEMPTS: u32 = 20;
/// Failed attempts before the client gets a message. The move of an agent session needs fewer attempts.
const ATTEMPTS_BEFORE_GAP: u32 = 6;

/// Follows the output of a deployment.
pub(super) struct LogFollower {
    app: App,
    id: DeploymentId,
    query: LogQuery,
    seen: Cursors,
    resumed: bool,
    changes: Subscription,
    /// The next versions of the deployment.
    successors: Option<Successors>,
    followed: BTreeSet<InstanceId>,
    /// Instances with a running reader.
    reading: BTreeSet<InstanceId>,
    readers: JoinSet<InstanceId>,
    merge: Window,
    sender: mpsc::Sender<LogEvent>,
    events: mpsc::Receiver<LogEvent>,
    gaps: VecDeque<model::LogGap>,
}

/// A message of a reader.
enum LogEvent {
    Line(model::LogLine),
    Unreachable(InstanceId),
    /// The instance has been unreachable for so long that the client needs to know.
    Gap(model::LogGap),
}

/// All later versions of a worker.
struct Successors {
    namespace: Name,
    name: Name,
    since: Timestamp,
}

impl Successors {
    fn of(state: &State, id: DeploymentId) -> Option<Self> {
        let deployment = state.deployment(id).filter(|deployment| deployment.spec.kind == Kind::Worker)?;
        let (namespace, name) = (deployment.spec.namespace.clone(), deployment.spec.name.clone());
        Some(Self { namespace, name, since: deployment.created_at })
    }
}

impl LogFollower {
    pub(super) fn begin(app: &App, id: DeploymentId, query: LogQuery, seen: Option<Cursors>) -> Self {
        let mut changes = app.notifier.subscribe([Topic::Deployment(id)]);
        let successors = Successors::of(&app.store.local_state(), id);
        if let Some(successors) = &successors {
            changes.follow(Topic::Name(successors.namespace.clone(), successors.name.clone()));
        }
        let (sender, receiver) = mpsc::channel(QUEUE_SIZE);
        let mut follower = Self {
            app: app.clone(),
            id,
            query,
            resumed: seen.is_some(),
            seen: seen.unwrap_or_default(),
            successors,
            changes,
            followed: BTreeSet::new(),
            reading: BTreeSet::new(),
            readers: JoinSet::new(),
            merge: Window::default(),
            sender,
            events: receiver,
            gaps: VecDeque::new(),
        };
        follower.start_readers(true);
        follower
    }

    /// Starts readers for new instances. `tail` and `since` apply only to output from before the request.
    fn start_readers(&mut self, first: bool) {
        let (state, records) = self.follow_versions();
        let named = |i: &Instance| is_selected(i, &self.query);
        let instances = records.into_iter().flat_map(|id| state.instances_of(id));
        let new: Vec<_> = instances.filter(|i| named(i) && !self.followed.contains(&i.id)).cloned().collect();
        for instance in new {
            self.followed.insert(instance.id);
            self.reading.insert(instance.id);
            let cursor = if self.resumed { self.seen.start(instance.id) } else { None };
            let old = first && cursor.is_none();
            let reader = InstanceReader {
                app: self.app.clone(),
                tail: if old { self.query.tail.map(u64::from) } else { None },
                since_ms: self.query.since.map(|since| since.0),
                cursor: cursor.unwrap_or_default(),
                to: self.sender.clone(),
            };
            let id = instance.id;
            self.readers.spawn(async move {
                reader.run(id).await;
                id
            });
        }
    }

    /// The state, and all versions of the deployment. The caller must drop the state soon, because a stream would keep old rows
    /// in memory.
    fn follow_versions(&mut self) -> (State, Vec<DeploymentId>) {
        loop {
            let state = self.app.store.local_state();
            let records = self.records(&state);
            let mut is_complete = true;
            for id in &records {
                // Changes of a new version before its subscription are only in a later state.
                is_complete &= !self.changes.follow(Topic::Deployment(*id));
            }
            if is_complete {
                return (state, records);
            }
        }
    }

    /// The deployment and all its later versions.
    fn records(&self, state: &State) -> Vec<DeploymentId> {
        let named = self.successors.iter().flat_map(|s| {
            let later = |id: &DeploymentId, at: Timestamp| *id != self.id && at >= s.since;
            state.deployments_named(&s.namespace, &s.name).filter(move |d| later(&d.id, d.created_at)).map(|d| d.id)
        });
        std::iter::once(self.id).chain(named).collect()
    }

    /// Whether no instance can write more output.
    fn is_finished(&self) -> bool {
        let state = self.app.store.local_state();
        let is_job = state.deployment(self.id).is_some_and(|one| one.spec.kind == Kind::Job);
        // No later attempt has the id of this one.
        if is_job && self.query.container.is_some() {
            let mut selected = state.instances_of(self.id).filter(|one| is_selected(one, &self.query));
            if selected.all(|one| one.state >= InstanceState::Exited) {
                return true;
            }
        }
        let quiet = |id: DeploymentId| !state.instances_of(id).any(|i| i.state.is_live());
        let has_ended =
            |id: DeploymentId| state.deployment(id).is_none_or(|d| d.deleting || d.status.is_final() || d.spec.chain.is_some());
        self.records(&state).into_iter().all(|id| has_ended(id) && quiet(id))
    }
}

impl EventSource for LogFollower {
    async fn next(&mut self) -> StreamItem {
        loop {
            if let Some(line) = self.merge.pop(&self.reading, Instant::now()) {
                let at = line.timestamp.unwrap_or_default().0;
                self.seen.advance(line.instance, at, &line.line);
                return StreamItem::data(self.seen.encode(), &line);
            }
            if let Some(gap) = self.gaps.pop_front() {
                return StreamItem::named("incomplete", &gap);
            }
            let idle = self.readers.is_empty();
            let due = self.merge.due();
            if idle && self.is_finished() && self.events.is_empty() {
                if self.followed.is_empty() {
                    return StreamItem::End;
                }
                // A loss is known only with the exit status, which can arrive after the last line.
                let (state, followed) = (self.app.store.local_state(), std::mem::take(&mut self.followed));
                self.gaps
                    .extend(super::lost_output(&state, followed.iter().filter_map(|id| state.instance(*id)).map(AsRef::as_ref)));
                continue;
            }
            tokio::select! {
                biased;
                Some(event) = self.events.recv() => match event {
                    LogEvent::Line(line) => self.merge.push(line, Instant::now()),
                    LogEvent::Unreachable(id) => self.seen.mark_delayed(id),
                    LogEvent::Gap(gap) => self.gaps.push_back(gap),
                },
                Some(ended) = self.readers.join_next(), if !idle => {
                    if let Ok(id) = ended {
                        self.reading.remove(&id);
                    }
                }
                () = sleep_until_due(due), if due.is_some() => {}
                news = self.changes.next() => {
                    if news.is_none() {
                        return StreamItem::Stop;
                    }
                    self.start_readers(false);
                }
            }
        }
    }
}

/// Waits until the oldest line must be sent.
async fn sleep_until_due(due: Option<Instant>) {
    if let Some(due) = due {
        tokio::time::sleep_until(due.into()).await;
    }
}

/// Reads the output of one instance until its end, also after a change of the session or the control node.
struct InstanceReader {
    app: App,
    tail: Option<u64>,
    since_ms: Option<i64>,
    cursor: Cursor,
    to: mpsc::Sender<LogEvent>,
}

impl InstanceReader {
    async fn run(mut self, id: InstanceId) {
        let (mut attempts, mut failures) = (0, 0);
        while let Some((state, instance)) = self.wait_started(id).await {
            let before = self.cursor;
            match self.read(&state, &instance).await {
                Err(LogError::NotFound) if expects_output(&self.app.store.local_state(), id) => {
                    // A send fails only if the client has disconnected.
                    let _ = self.to.send(LogEvent::Gap(LogOrigin::new(&state, &instance).gap(&LogError::NotFound))).await;
                    return;
                }
                Ok(()) | Err(LogError::NotFound) => return,
                Err(_) if self.to.is_closed() => return,
                Err(error) => {
                    attempts = if instance.state == InstanceState::Running { 0 } else { attempts + 1 };
                    failures = if self.cursor == before { failures + 1 } else { 1 };
                    self.report_failure(failures, LogOrigin::new(&state, &instance).gap(&error)).await;
                    if attempts >= ATTEMPTS {
                        return;
                    }
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Reports an unreachable instance. `failures` is the number of failed attempts without a new line.
    async fn report_failure(&self, failures: u32, gap: model::LogGap) {
        // A send fails only if the client has disconnected.
        if failures == 1 {
            let _ = self.to.send(LogEvent::Unreachable(gap.instance)).await;
        }
        if failures == ATTEMPTS_BEFORE_GAP {
            let _ = self.to.send(LogEvent::Gap(gap)).await;
        }
    }

    /// Waits until the instance has started. Returns `None` if it never will.
    async fn wait_started(&self, id: InstanceId) -> Option<(State, std::sync::Arc<Instance>)> {
        let mut changes = self.app.notifier.subscribe([Topic::Instance(id)]);
        loop {
            let state = self.app.store.local_state();
            let instance = state.instance(id)?.clone();
            if instance.state >= InstanceState::Removed {
                return None;
            }
            if instance.state >= InstanceState::Running {
                let ran = instance.started_at.is_some() || instance.state != InstanceState::Exited;
                return ran.then_some((state, instance));
            }
            drop(state);
            changes.next().await?;
        }
    }

    async fn read(&mut self, state: &State, instance: &Instance) -> Result<(), LogError> {
        let has_cursor = self.cursor != Cursor::default();
        let request = LogRequest {
            instance: instance.id,
            tail: self.tail.filter(|_| !has_cursor),
            since_ms: if has_cursor { Some(self.cursor.at_ms) } else { self.since_ms },
            follow: true,
        };
        let mut stream = self.app.logs.open(instance.node, request).await?;
        let mut skip = DuplicateFilter::new(self.cursor);
        let origin = LogOrigin::new(state, instance);
        while let Some(next) = stream.next().await {
            let next = next?;
            if skip.is_duplicate(&next) {
                continue;
            }
            self.cursor.advance(next.at_ms, &next.line);
            if self.to.send(LogEvent::Line(origin.line(next))).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    }
}
