//! Ends each phase of a certificate authority rotation when all hosts have confirmed it.

use std::time::Duration;

use async_trait::async_trait;
use ring_state::{CaStep, Command, State};
use ring_store::ProposeError;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::supervise::Controller;

/// Interval between two checks of the current phase.
const LOOK: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(crate) struct Phases;

fn over(state: &State) -> Option<CaStep> {
    let rotation = state.ca_rotation()?;
    let (members, nodes) = state.unconfirmed_hosts();
    let step = CaStep { rotation: rotation.id, phase: rotation.phase, force: false };
    (members.is_empty() && nodes.is_empty()).then_some(step)
}

#[async_trait]
impl<C: Cluster> Controller<C> for Phases {
    async fn run(self, cluster: C) {
        loop {
            if let Some(step) = over(&cluster.local()) {
                match cluster.propose(Command::StepCa(step)).await {
                    Ok(_) => tracing::info!(phase = ?step.phase, "certificate authority rotation: phase completed"),
                    Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                    Err(error) => tracing::warn!(%error, "could not complete a phase of the rotation; retrying"),
                }
            }
            sleep(LOOK).await;
        }
    }
}
