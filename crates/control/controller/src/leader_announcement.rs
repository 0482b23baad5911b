//! Records a new leader in the state, so that webhooks report the change.

use async_trait::async_trait;
use ring_state::{Command, HookCommand};
use ring_store::ProposeError;
use tokio::time::sleep;

use crate::ControllerOptions;
use crate::cluster::Cluster;
use crate::supervise::Controller;

#[derive(Clone)]
pub(crate) struct LeaderAnnouncer(pub(crate) ControllerOptions);

#[async_trait]
impl<C: Cluster> Controller<C> for LeaderAnnouncer {
    async fn run(self, cluster: C) {
        let now = *cluster.leadership().borrow();
        if let Some(member) = now.leader {
            let known = |cluster: &C| cluster.local().leader().is_some_and(|leader| leader.member == member);
            while !known(&cluster) {
                match cluster.propose(Command::Hook(HookCommand::NoteLeader { member, term: now.term })).await {
                    Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                    Err(error) => {
                        tracing::warn!(%error, "could not record the new leader; retrying");
                        sleep(self.0.retry_delay).await;
                    }
                    Ok(_) => break,
                }
            }
        }
        // The leader does not change within a term.
        std::future::pending::<()>().await;
    }
}
