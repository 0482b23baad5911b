//! The interface of attempts to the store. Tests replace it by a state in memory.

use async_trait::async_trait;
use ring_state::{Command, IngressCommand, Reply, State};
use ring_store::Store;
use ring_types::Timestamp;

use crate::acme::failure::Failure;

#[async_trait]
pub(crate) trait Cluster: Send + Sync {
    fn state(&self) -> State;

    fn now(&self) -> Timestamp;

    /// Returns when the command is applied.
    async fn commit(&self, command: IngressCommand) -> Result<(), Failure>;
}

#[async_trait]
impl Cluster for Store {
    fn state(&self) -> State {
        self.local_state()
    }

    fn now(&self) -> Timestamp {
        Store::now(self)
    }

    async fn commit(&self, command: IngressCommand) -> Result<(), Failure> {
        let committed = self.propose(ring_ca::ids::random_request_id(), Command::Ingress(command)).await;
        match committed.map_err(Failure::internal)?.reply {
            Reply::Refused(refusal) => Err(Failure::internal(refusal)),
            _ => Ok(()),
        }
    }
}
