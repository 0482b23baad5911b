//! The reasons why a request to an agent gets no answer.

use std::future::Future;
use std::time::Duration;

use tokio::time::timeout;
use tonic::Status;

/// Longest wait for an answer. An agent answers earlier, even when its runtime hangs.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgentRequestError {
    /// The node has no agent session with a reachable control node.
    #[error("the node is not connected")]
    NotConnected,
    /// The node no longer has the instance.
    #[error("the node no longer has the instance")]
    NotFound,
    /// The node rejected the request with this reason.
    #[error("the node rejected the request: {0}")]
    Refused(String),
    /// The connection failed. The same request can succeed later.
    #[error("the request to the node failed: {0}")]
    Interrupted(String),
    /// The node did not answer in time.
    #[error("the node did not answer within {} seconds", ANSWER_TIMEOUT.as_secs())]
    TimedOut,
}

impl From<Status> for AgentRequestError {
    fn from(status: Status) -> Self {
        match status.code() {
            tonic::Code::FailedPrecondition => Self::NotConnected,
            tonic::Code::NotFound => Self::NotFound,
            tonic::Code::Aborted => Self::Refused(status.message().to_owned()),
            tonic::Code::DeadlineExceeded => Self::TimedOut,
            _ => Self::Interrupted(status.message().to_owned()),
        }
    }
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    asking: impl Future<Output = Result<T, AgentRequestError>>,
) -> Result<T, AgentRequestError> {
    timeout(limit, asking).await.unwrap_or(Err(AgentRequestError::TimedOut))
}
