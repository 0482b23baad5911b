//! Watches deployments during a wait.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ring_api::client::{Client, ClientError, Seen};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentId, DeploymentStatus, Kind};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::old_instances::{self, OldByWorker};
use super::request::WaitTarget;
use crate::commands::poll::{MAX_PAUSE, PAUSE};

/// Maximum number of deployments that are requested separately. With more, one request returns the whole list.
const MAX_SINGLE_READERS: usize = 16;
/// Minimum time between two requests of a list. The list can contain many other deployments.
const LIST_PAUSE: Duration = Duration::from_millis(250);
/// Maximum number of answers in the queue.
const QUEUE_SIZE: usize = 16;

/// The result of a request.
enum ReadResult {
    /// One deployment. `None` if it was deleted.
    One(DeploymentId, Option<Box<Deployment>>),
    /// The ids of the watched deployments, and all deployments of the list.
    All(BTreeSet<DeploymentId>, Vec<Deployment>),
    /// No change.
    Unchanged,
}

type Answer = Result<ReadResult, ClientError>;

/// The current state of the watched deployments.
pub(crate) struct DeploymentWatcher {
    /// The last known state. `None` if the deployment was deleted.
    known: BTreeMap<DeploymentId, Option<Deployment>>,
    old: OldByWorker,
    with_old: bool,
    answers: mpsc::Receiver<Answer>,
    readers: JoinSet<()>,
    single: BTreeMap<DeploymentId, AbortHandle>,
}

impl DeploymentWatcher {
    /// With `with_old`, the watcher also reads the old versions of workers.
    pub(crate) fn start(client: &Client, open: &[WaitTarget], with_old: bool) -> Self {
        let (sender, answers) = mpsc::channel(QUEUE_SIZE);
        let (mut readers, mut single) = (JoinSet::new(), BTreeMap::new());
        if open.len() <= MAX_SINGLE_READERS {
            for (id, _) in open {
                let reader = Reader::new(client, ReadTarget::One(*id, None), with_old);
                single.insert(*id, readers.spawn(reader.follow(sender.clone())));
            }
        } else {
            let target = ReadTarget::List(open.iter().map(|(id, _)| *id).collect(), list_query(namespaces(open), with_old), None);
            readers.spawn(Reader::new(client, target, with_old).follow(sender));
        }
        Self { known: BTreeMap::new(), old: OldByWorker::new(), with_old, answers, readers, single }
    }

    /// The old instances at the time of the last result of [`Self::next`].
    pub(crate) fn old_instances(&self) -> &OldByWorker {
        &self.old
    }

    /// Waits for the next answer and returns the current state of the open deployments. The result omits deleted deployments. A
    /// cancelled call loses no change.
    pub(crate) async fn next(&mut self, open: &[WaitTarget]) -> Result<Vec<Deployment>, ClientError> {
        self.single.retain(|id, reader| {
            let is_open = open.iter().any(|(one, _)| one == id);
            if !is_open {
                reader.abort();
            }
            is_open
        });
        loop {
            let Some(answer) = self.answers.recv().await else {
                // All readers have ended, because all their deployments were deleted.
                return Ok(Vec::new());
            };
            self.apply(answer?);
            while let Ok(answer) = self.answers.try_recv() {
                self.apply(answer?);
            }
            if open.iter().all(|(id, _)| self.known.contains_key(id)) {
                return Ok(open.iter().filter_map(|(id, _)| self.known.get(id)?.clone()).collect());
            }
        }
    }

    fn apply(&mut self, found: ReadResult) {
        match found {
            ReadResult::One(id, deployment) => {
                self.known.insert(id, deployment.map(|deployment| *deployment));
            }
            ReadResult::All(ids, all) => {
                if self.with_old {
                    self.old.retain(|id, _| !ids.contains(id));
                    self.old.extend(old_instances::find(&all).into_iter().filter(|(id, _)| ids.contains(id)));
                }
                self.known.extend(ids.iter().map(|id| (*id, None)));
                let watched = all.into_iter().filter(|one| ids.contains(&one.id));
                self.known.extend(watched.map(|one| (one.id, Some(one))));
            }
            ReadResult::Unchanged => {}
        }
    }
}

impl Drop for DeploymentWatcher {
    fn drop(&mut self) {
        self.readers.abort_all();
    }
}

fn namespaces(open: &[WaitTarget]) -> Vec<String> {
    let mut namespaces: Vec<_> = open.iter().filter_map(|(_, name)| Some(name.split_once('/')?.0.to_owned())).collect();
    namespaces.sort_unstable();
    namespaces.dedup();
    namespaces
}

fn list_query(namespaces: Vec<String>, with_old: bool) -> DeploymentQuery {
    // A replaced version has the status `deleted`, which a list contains only if its filter names it.
    let statuses = if with_old { DeploymentStatus::ALL.to_vec() } else { Vec::new() };
    DeploymentQuery { namespaces, statuses, ..DeploymentQuery::default() }
}

/// The target of a reader, with its last known state.
enum ReadTarget {
    One(DeploymentId, Option<Box<Deployment>>),
    List(BTreeSet<DeploymentId>, DeploymentQuery, Option<Vec<Deployment>>),
}

struct Reader {
    client: Client,
    target: ReadTarget,
    with_old: bool,
    seen: Seen,
}

impl Reader {
    fn new(client: &Client, target: ReadTarget, with_old: bool) -> Self {
        Self { client: client.clone(), target, with_old, seen: Seen::default() }
    }

    /// Sends requests until the receiver is closed or the deployment is deleted. A control node answers after a change. Errors
    /// can arrive at once, so the pauses between answers without news grow.
    async fn follow(mut self, to: mpsc::Sender<Answer>) {
        let shortest = if matches!(self.target, ReadTarget::One(..)) { PAUSE } else { LIST_PAUSE };
        let mut pause = shortest;
        loop {
            let begin = Instant::now();
            let answer = self.read().await;
            let is_last = matches!(&answer, Ok(ReadResult::One(_, None))) || matches!(&answer, Err(error) if !error.retryable());
            let is_new = matches!(&answer, Ok(ReadResult::One(..) | ReadResult::All(..)));
            if to.send(answer).await.is_err() || is_last {
                return;
            }
            pause = if is_new { shortest } else { pause.mul_f32(1.5).min(MAX_PAUSE) };
            sleep_until(begin + pause).await;
        }
    }

    /// The reader of a worker changes to the list of its versions, so that one answer contains new and old instances.
    async fn read(&mut self) -> Answer {
        match self.read_target().await? {
            ReadResult::One(id, Some(worker)) if self.with_old && worker.kind == Kind::Worker => {
                let mut query = list_query(vec![worker.namespace.clone()], true);
                query.name = Some(worker.name.clone());
                self.target = ReadTarget::List(BTreeSet::from([id]), query, None);
                self.seen = Seen::default();
            }
            found => return Ok(found),
        }
        self.read_target().await
    }

    async fn read_target(&mut self) -> Answer {
        match &mut self.target {
            ReadTarget::One(id, last) => match self.client.changed_deployment(*id, &mut self.seen).await {
                Ok(Some(found)) if last.as_deref() != Some(&found) => {
                    *last = Some(Box::new(found));
                    Ok(ReadResult::One(*id, last.clone()))
                }
                Ok(_) => Ok(ReadResult::Unchanged),
                Err(error) if error.status() == Some(404) => Ok(ReadResult::One(*id, None)),
                Err(error) => Err(error),
            },
            ReadTarget::List(ids, query, last) => match self.client.changed_deployments(query, &mut self.seen).await? {
                Some(found) if last.as_ref() != Some(&found) => {
                    *last = Some(found.clone());
                    Ok(ReadResult::All(ids.clone(), found))
                }
                _ => Ok(ReadResult::Unchanged),
            },
        }
    }
}
