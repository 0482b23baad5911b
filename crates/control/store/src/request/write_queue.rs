//! Batches the writes of the leader. Entries that arrive during a commit share the next append, sync and apply.
//!
//! Without this queue, openraft wakes for each entry, and most batches contain only one.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use openraft::errors::Fatal;
use openraft::raft::{WriteOption, WriteResult};
use tokio::sync::{mpsc, oneshot};

use crate::raft::types::{EncodedEntry, Raft, Types};

/// Maximum number of queued entries, and of entries in one batch. Further callers have to wait.
const QUEUE: usize = 1024;
/// Longest wait for the previous batch. With slow disks or networks, several batches are in progress.
const MAX_DELAY: Duration = Duration::from_millis(20);

type Outcome = Result<WriteResult<Types>, Fatal<Types>>;
type QueuedWrite = (EncodedEntry, oneshot::Sender<Outcome>);

/// The queue to openraft. Dropping it ends its task.
pub(crate) struct WriteQueue(mpsc::Sender<QueuedWrite>);

impl WriteQueue {
    pub(crate) fn start(raft: Raft) -> Self {
        let (sender, queue) = mpsc::channel(QUEUE);
        tokio::spawn(run(raft, queue));
        Self(sender)
    }

    /// Appends an entry and waits until it is applied. A cancelled call can still append the entry.
    pub(crate) async fn write(&self, entry: EncodedEntry) -> Outcome {
        let (reply, outcome) = oneshot::channel();
        self.0.send((entry, reply)).await.map_err(|_| Fatal::Stopped)?;
        outcome.await.unwrap_or(Err(Fatal::Stopped))
    }
}

async fn run(raft: Raft, mut queue: mpsc::Receiver<QueuedWrite>) {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, QUEUE).await > 0 {
        let (entries, replies): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
        let written = raft.client_write_many(entries, WriteOption::default()).await;
        let outcomes = written.unwrap_or_else(|fatal| stream::repeat(fatal).map(Err).boxed());
        // The task continues after the timeout.
        let _ = tokio::time::timeout(MAX_DELAY, tokio::spawn(send_replies(outcomes, replies))).await;
    }
}

async fn send_replies(mut outcomes: BoxStream<'static, Outcome>, replies: Vec<oneshot::Sender<Outcome>>) {
    for reply in replies {
        let Some(outcome) = outcomes.next().await else { return };
        // The caller may have stopped waiting.
        let _ = reply.send(outcome);
    }
}
