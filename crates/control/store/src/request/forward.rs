//! Forwarding of commands to the leader. Commands that arrive during a request are sent together in the next one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ring_proto::raft::v1 as wire;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::ProposeError;
use crate::lock::Mutex;
use crate::raft::types::Peer;
use crate::request::retry::AttemptError;
use crate::transport::peers::{Client, Peers};

/// Maximum number of queued commands for one member. Further callers have to wait.
const QUEUE: usize = 1024;
/// Maximum number of pending messages.
const MAX_PENDING: usize = 2;
/// Limits of one message: number of commands, and approximate size if there are several.
const MAX_COMMANDS: usize = 256;
const MAX_BYTES: usize = 4 << 20;

type Answer = Result<wire::ProposeReply, AttemptError<ProposeError>>;

/// A queued command.
struct ForwardedCommand {
    message: wire::ProposeRequest,
    deadline: Instant,
    answer: oneshot::Sender<Answer>,
}

/// The queues to all members that have been the leader.
pub(crate) struct Forwarder {
    peers: Arc<Peers>,
    queues: Mutex<BTreeMap<(u64, String), mpsc::Sender<ForwardedCommand>>>,
}

impl Forwarder {
    pub(crate) fn new(peers: Arc<Peers>) -> Self {
        Self { peers, queues: Mutex::default() }
    }

    /// Sends a command to the leader `id` and returns the reply.
    pub(crate) async fn send(&self, (id, peer): (u64, &Peer), message: wire::ProposeRequest, deadline: Instant) -> Answer {
        let queue = self.queue(id, peer);
        let (answer, answered) = oneshot::channel();
        // A command that never entered the queue was not sent.
        let queued = timeout_at(deadline, queue.send(ForwardedCommand { message, deadline, answer })).await;
        queued.map_err(|_| AttemptError::Retry)?.map_err(|_| AttemptError::Retry)?;
        let answered = timeout_at(deadline, answered).await;
        answered.map_err(|_| AttemptError::Uncertain)?.unwrap_or(Err(AttemptError::Uncertain))
    }

    /// Sends a command in a separate message before the queued ones. No other command waits for its reply.
    pub(crate) async fn send_alone(&self, leader: (u64, &Peer), message: wire::ProposeRequest, deadline: Instant) -> Answer {
        send_one(&self.peers, leader, message, deadline).await
    }

    fn queue(&self, id: u64, peer: &Peer) -> mpsc::Sender<ForwardedCommand> {
        let start = || {
            let (sender, queue) = mpsc::channel(QUEUE);
            tokio::spawn(run(Arc::clone(&self.peers), (id, peer.clone()), queue));
            sender
        };
        self.queues.lock().entry((id, peer.address.clone())).or_insert_with(start).clone()
    }
}

/// Sends the queued commands of one member until the queue is closed.
async fn run(peers: Arc<Peers>, to: (u64, Peer), mut queue: mpsc::Receiver<ForwardedCommand>) {
    let (open, to) = (Arc::new(Semaphore::new(MAX_PENDING)), Arc::new(to));
    let (mut waiting, mut came) = (VecDeque::new(), Vec::new());
    while let Ok(slot) = Arc::clone(&open).acquire_owned().await {
        if waiting.is_empty() && queue.recv_many(&mut came, MAX_COMMANDS).await == 0 {
            return;
        }
        waiting.extend(came.drain(..));
        let (batch, peers, to) = (next_batch(&mut waiting), Arc::clone(&peers), Arc::clone(&to));
        tokio::spawn(async move {
            send_batch(&peers, &to, batch).await;
            drop(slot);
        });
    }
}

/// The commands for the next message. Cancelled ones are skipped.
fn next_batch(waiting: &mut VecDeque<ForwardedCommand>) -> Vec<ForwardedCommand> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while let Some(next) = waiting.pop_front() {
        if next.answer.is_closed() {
            continue;
        }
        bytes += next.message.command.len();
        if bytes > MAX_BYTES && !batch.is_empty() {
            waiting.push_front(next);
            break;
        }
        batch.push(next);
    }
    batch
}

async fn send_batch(peers: &Peers, (id, peer): &(u64, Peer), batch: Vec<ForwardedCommand>) {
    let Some(deadline) = batch.iter().map(|forward| forward.deadline).max() else { return };
    let (messages, answers): (Vec<_>, Vec<_>) = batch.into_iter().map(|forward| (forward.message, forward.answer)).unzip();
    let mut replies = match call(peers, (*id, peer), messages, deadline).await {
        Ok(replies) => replies.into_iter().map(Ok).collect::<VecDeque<_>>(),
        Err(AttemptError::Retry) => answers.iter().map(|_| Err(AttemptError::Retry)).collect(),
        Err(AttemptError::Uncertain | AttemptError::Permanent(_)) => VecDeque::new(),
    };
    for answer in answers {
        // The caller may have stopped waiting.
        let _ = answer.send(replies.pop_front().unwrap_or(Err(AttemptError::Uncertain)));
    }
}

async fn call(
    peers: &Peers,
    leader: (u64, &Peer),
    mut messages: Vec<wire::ProposeRequest>,
    deadline: Instant,
) -> Result<Vec<wire::ProposeReply>, AttemptError<ProposeError>> {
    if messages.len() == 1
        && let Some(message) = messages.pop()
    {
        return send_one(peers, leader, message, deadline).await.map(|reply| vec![reply]);
    }
    let call = |mut client: Client, request| async move { client.propose_many(request).await };
    let message = wire::ProposeManyRequest { requests: messages };
    Ok(peers.call_leader(leader, message, deadline, call).await?.replies)
}

async fn send_one(peers: &Peers, leader: (u64, &Peer), message: wire::ProposeRequest, deadline: Instant) -> Answer {
    let call = |mut client: Client, request| async move { client.propose(request).await };
    peers.call_leader(leader, message, deadline, call).await
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn forward(size: usize) -> (ForwardedCommand, oneshot::Receiver<Answer>) {
        let (answer, answered) = oneshot::channel();
        let message = wire::ProposeRequest { request: Bytes::new(), command: vec![0; size].into(), hops: 1 };
        (ForwardedCommand { message, deadline: Instant::now(), answer }, answered)
    }

    #[test]
    fn message_size_is_limited() {
        let (forwards, _answered): (VecDeque<_>, Vec<_>) =
            [MAX_BYTES + 1, 10, MAX_BYTES, 10, 10].map(forward).into_iter().unzip();
        let mut waiting = forwards;
        let sizes: Vec<usize> = std::iter::from_fn(|| Some(next_batch(&mut waiting).len()).filter(|n| *n > 0)).collect();
        assert_eq!(sizes, [1, 1, 1, 2], "a message has at least one command, even above the limit");
    }

    #[test]
    fn cancelled_commands_are_not_sent() {
        let (forwards, mut answered): (VecDeque<_>, VecDeque<_>) = [1, 2, 3].map(forward).into_iter().unzip();
        let mut waiting = forwards;
        drop(answered.remove(1));
        let sizes: Vec<usize> = next_batch(&mut waiting).iter().map(|f| f.message.command.len()).collect();
        assert_eq!(sizes, [1, 3]);
    }
}
