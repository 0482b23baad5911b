//! Watches deployments during a wait.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_api::client::{Client, ClientError, Seen};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::DeploymentId;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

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
    /// All deployments of the list.
    All(Vec<Deployment>),
    /// No change.
    Unchanged,
}

type Answer = Result<ReadResult, ClientError>;

/// The current state of the watched deployments.
pub(super) struct DeploymentWatcher {
    /// The last known state. `None` if the deployment was deleted.
    known: BTreeMap<DeploymentId, Option<Deployment>>,
    answers: mpsc::Receiver<Answer>,
    readers: JoinSet<()>,
    single: BTreeMap<DeploymentId, AbortHandle>,
}

impl DeploymentWatcher {
    pub(super) fn start(client: &Client, open: &[WaitTarget]) -> Self {
        let (sender, answers) = mpsc::channel(QUEUE_SIZE);
        let (mut readers, mut single) = (JoinSet::new(), BTreeMap::new());
        if open.len() <= MAX_SINGLE_READERS {
            for (id, _) in open {
                let reader = Reader::new(client, ReadTarget::One(*id, None));
                single.insert(*id, readers.spawn(reader.follow(sender.clone())));
            }
        } else {
            let query = DeploymentQuery { namespaces: namespaces(open), ..DeploymentQuery::default() };
            readers.spawn(Reader::new(client, ReadTarget::List(query, None)).follow(sender));
        }
        Self { known: BTreeMap::new(), answers, readers, single }
    }

    /// Waits for the next answer and returns the current state of the open deployments. The result omits deleted deployments. A
    /// cancelled call loses no change.
    pub(super) async fn next(&mut self, open: &[WaitTarget]) -> Result<Vec<Deployment>, ClientError> {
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
            self.apply(answer?, open);
            while let Ok(answer) = self.answers.try_recv() {
                self.apply(answer?, open);
            }
            if open.iter().all(|(id, _)| self.known.contains_key(id)) {
                return Ok(open.iter().filter_map(|(id, _)| self.known.get(id)?.clone()).collect());
            }
        }
    }

    fn apply(&mut self, found: ReadResult, open: &[WaitTarget]) {
        match found {
            ReadResult::One(id, deployment) => {
                self.known.insert(id, deployment.map(|deployment| *deployment));
            }
            ReadResult::All(all) => {
                self.known = open.iter().map(|(id, _)| (*id, None)).collect();
                for deployment in all {
                    if let Some(known) = self.known.get_mut(&deployment.id) {
                        *known = Some(deployment);
                    }
                }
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

/// The target of a reader, with its last known state.
enum ReadTarget {
    One(DeploymentId, Option<Box<Deployment>>),
    List(DeploymentQuery, Option<Vec<Deployment>>),
}

struct Reader {
    client: Client,
    target: ReadTarget,
    seen: Seen,
}

impl Reader {
    fn new(client: &Client, target: ReadTarget) -> Self {
        Self { client: client.clone(), target, seen: Seen::default() }
    }

    /// Sends requests until the receiver is closed or the deployment is deleted. A control node answers after a change. Older
    /// ones answer immediately, so the pauses between unchanged answers grow.
    async fn follow(mut self, to: mpsc::Sender<Answer>) {
        let shortest = if matches!(self.target, ReadTarget::One(..)) { PAUSE } else { LIST_PAUSE };
        let mut pause = shortest;
        loop {
            let begin = Instant::now();
            let answer = self.read().await;
            let is_last = matches!(&answer, Ok(ReadResult::One(_, None))) || matches!(&answer, Err(error) if !error.retryable());
            let is_new = matches!(&answer, Ok(ReadResult::One(..) | ReadResult::All(_)));
            if to.send(answer).await.is_err() || is_last {
                return;
            }
            pause = if is_new { shortest } else { pause.mul_f32(1.5).min(MAX_PAUSE) };
            sleep_until(begin + pause).await;
        }
    }

    async fn read(&mut self) -> Answer {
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
            ReadTarget::List(query, last) => match self.client.changed_deployments(query, &mut self.seen).await? {
                Some(found) if last.as_ref() != Some(&found) => {
                    *last = Some(found.clone());
                    Ok(ReadResult::All(found))
                }
                _ => Ok(ReadResult::Unchanged),
            },
        }
    }
}
