//! Restarts the workers of a manifest whose mounts have `on_change: rollout` in the log entry of the apply. The reply then names
//! the version with the new files, so a client waits for that one.

use ring_types::{Kind, Name, Span, VolumeKind};

use super::strategy::Pace;
use crate::apply::{CommandResult, Tx};
use crate::{ApplyDeployment, Deployment, DeploymentOutcome, RefusalReason, ReplaceDeployment, Reply, State, Strategy};

impl State {
    /// A live instance of this worker is older than a config that it mounts with `on_change: rollout`.
    pub fn has_old_files(&self, worker: &Deployment) -> bool {
        let spec = &worker.spec;
        let mounts = spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Config && mount.rollout_on_change);
        let names = mounts.filter(|mount| worker.follows_config(&mount.source)).filter_map(|mount| Name::new(&mount.source).ok());
        let changed = names.filter_map(|name| self.config_named(&spec.namespace, &name)).map(|config| config.updated_at).max();
        let has_older = |changed| self.instances_of(worker.id).any(|i| i.state.is_live() && i.created_at < changed);
        spec.kind == Kind::Worker && changed.is_some_and(has_older)
    }
}

impl Tx<'_> {
    /// Restarts the versions that the apply has kept although they have old files. `applied` is its reply.
    pub(in crate::apply) fn restart_for_configs(
        &mut self,
        requests: &[ApplyDeployment],
        applied: Reply,
        deadline: Span,
    ) -> CommandResult {
        match applied {
            Reply::Deployments(mut outcomes) => {
                for (request, outcome) in requests.iter().zip(&mut outcomes) {
                    *outcome = self.restart_kept(request, outcome.clone(), deadline)?;
                }
                Ok(Reply::Deployments(outcomes))
            }
            other => Ok(other),
        }
    }

    /// A kept version has left the id of the request unused, so the restart takes it.
    fn restart_kept(
        &mut self,
        request: &ApplyDeployment,
        applied: DeploymentOutcome,
        deadline: Span,
    ) -> Result<DeploymentOutcome, RefusalReason> {
        let kept = self.state.deployment(applied.id).filter(|kept| kept.id != request.id && self.state.has_old_files(kept));
        let Some(kept) = kept.cloned() else { return Ok(applied) };
        if kept.is_rolling_out() {
            // The update begins again with the same method. An undecided canary stays one, because its version is untested.
            let pace = if kept.has_strategy(Strategy::AtOnce) { Pace::Default } else { Pace::OneByOne };
            let outcome = self.replace_deployment(&kept, request, pace, deadline);
            if kept.is_canary() {
                self.start_canaries(std::slice::from_ref(&outcome))?;
            }
            return Ok(outcome);
        }
        let restart = ReplaceDeployment { id: kept.id, successor: request.id, rollout_deadline: Some(deadline) };
        match self.restart_member(&restart, Self::restart_deployment)? {
            Reply::Deployments(outcomes) => Ok(outcomes.into_iter().next().unwrap_or(applied)),
            _ => Ok(applied),
        }
    }
}
