//! The requests of one session that wait for their answers.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use ring_proto::agent::v1::{Answer, StreamEnd};
use tokio::sync::{Semaphore, oneshot};

/// Highest number of open requests for one agent. More requests wait, and their waiting time counts too.
const MAX_OPEN_REQUESTS: usize = 32;

/// The open requests of one agent session.
pub(super) struct PendingRequests {
    pub(super) permits: Arc<Semaphore>,
    pub(super) callers: Mutex<HashMap<u64, oneshot::Sender<Answer>>>,
}

impl Default for PendingRequests {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(MAX_OPEN_REQUESTS)), callers: Mutex::default() }
    }
}

impl PendingRequests {
    pub(super) fn callers(&self) -> MutexGuard<'_, HashMap<u64, oneshot::Sender<Answer>>> {
        ring_support::lock(&self.callers)
    }

    /// Delivers an answer of the agent. An answer without a waiting caller is dropped.
    pub(super) fn answer(&self, answer: Answer) {
        if let Some(asker) = self.callers().remove(&answer.stream) {
            let _ = asker.send(answer);
        }
    }

    /// Handles the end of a stream. An agent that does not know a request ends its stream. Returns true if the stream was a
    /// request.
    pub(super) fn end(&self, end: &StreamEnd) -> bool {
        let Some(asker) = self.callers().remove(&end.stream) else { return false };
        let answer = Answer { stream: end.stream, error: end.error.clone(), not_found: end.not_found, ..Answer::default() };
        let _ = asker.send(answer);
        true
    }
}
