//! Restarts workers whose mounted configs have changed.

use std::time::Duration;

use async_trait::async_trait;
use ring_planner::outdated_workers;
use ring_state::{Command, ReplaceDeployment, Reply};
use ring_store::ProposeError;
use ring_types::{DeploymentId, Revision};
use tokio::time::sleep;
use uuid::Uuid;

use crate::ControllerOptions;
use crate::cluster::Cluster;
use crate::supervise::Controller;

/// Interval between two checks of the state.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct ConfigRestart {
    options: ControllerOptions,
}

impl ConfigRestart {
    pub(crate) fn new(options: ControllerOptions) -> Self {
        Self { options }
    }

    /// Restarts outdated workers if the state has changed since revision `seen`. Returns the checked revision.
    async fn restart_outdated<C: Cluster>(&self, cluster: &C, seen: Revision) -> Result<Revision, ProposeError> {
        let state = cluster.local();
        if state.revision() == seen {
            return Ok(seen);
        }
        for id in outdated_workers(&state) {
            let rollout_deadline = Some(self.options.rollout_deadline);
            let replacement = ReplaceDeployment { id, successor: DeploymentId(Uuid::now_v7()), rollout_deadline };
            let committed = cluster.propose(Command::RestartDeployment(replacement)).await?;
            if let Reply::Refused(refusal) = committed.reply {
                tracing::debug!(%id, %refusal, "cannot restart the deployment for a changed config");
            } else {
                tracing::info!(%id, "restarting the deployment because a mounted config changed");
            }
        }
        Ok(state.revision())
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for ConfigRestart {
    async fn run(self, cluster: C) {
        let mut seen = Revision(0);
        loop {
            match self.restart_outdated(&cluster, seen).await {
                Ok(revision) => seen = revision,
                Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                Err(error) => tracing::warn!(%error, "could not commit a restart for a changed config; retrying"),
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
