//! The interface of the controllers to the store. Tests replace it by a cluster in memory.

use async_trait::async_trait;
use ring_state::{Command, State};
use ring_store::{Changes, Committed, Leadership, MemberError, ProposeError, Store, StoreStatus, Update};
use ring_types::{MemberId, RequestId, Timestamp};
use tokio::sync::watch;
use uuid::Uuid;

#[async_trait]
pub(crate) trait Cluster: Clone + Send + Sync + 'static {
    /// The stream of changes that [`Self::watch`] returns.
    type Changes: UpdateStream;

    /// Proposes a command and waits until it is committed.
    async fn propose(&self, command: Command) -> Result<Committed, ProposeError>;

    /// The time of the cluster, which all decisions use.
    fn now(&self) -> Timestamp;

    /// The local copy of the state.
    fn local(&self) -> State;

    /// The current state and a stream of all later changes.
    fn watch(&self) -> (State, Self::Changes);

    /// The members of the Raft group, as this member sees them.
    fn members(&self) -> StoreStatus;

    /// Removes a member from the Raft group.
    async fn remove_member(&self, id: MemberId) -> Result<(), MemberError>;

    /// Whether another member has led since the start of this one.
    fn has_followed(&self) -> bool;

    /// The current leader and term.
    fn leadership(&self) -> watch::Receiver<Leadership>;
}

#[async_trait]
pub(crate) trait UpdateStream: Send + 'static {
    /// The next update, or None after the store was shut down. A cancelled call loses no update.
    async fn next(&mut self) -> Option<Update>;
}

#[async_trait]
impl Cluster for Store {
    type Changes = Changes;

    async fn propose(&self, command: Command) -> Result<Committed, ProposeError> {
        // Each retry would add a refusal to the log. The recovery starts all controllers again.
        if self.local_state().halt_for(&command).is_some() {
            return std::future::pending().await;
        }
        // The state machine checks each command against the current state. Two commands still need a request id against a
        // second application. A late copy of a plan could restore a deleted instance, and a copy of a restart would restart
        // the worker twice.
        let request = match &command {
            Command::Plan { .. } | Command::RestartDeployment(_) => RequestId(Uuid::now_v7()),
            _ => RequestId::NONE,
        };
        Store::propose(self, request, command).await
    }

    fn now(&self) -> Timestamp {
        Store::now(self)
    }

    fn local(&self) -> State {
        Store::local_state(self)
    }

    fn watch(&self) -> (State, Changes) {
        let watch = Store::watch(self);
        (watch.state, watch.changes)
    }

    fn members(&self) -> StoreStatus {
        self.status()
    }

    async fn remove_member(&self, id: MemberId) -> Result<(), MemberError> {
        self.remove(id).await
    }

    fn has_followed(&self) -> bool {
        Store::has_followed(self)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        Store::leadership(self)
    }
}

#[async_trait]
impl UpdateStream for Changes {
    async fn next(&mut self) -> Option<Update> {
        Changes::next(self).await
    }
}
