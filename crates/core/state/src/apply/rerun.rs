//! Repeats a part of a job or of a run: the indexes or the steps that did not complete.

use ring_types::DeploymentStatus;

use super::runs::step_id;
use super::update::rollouts::check_not_scheduled;
use super::{CommandResult, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{ReplaceDeployment, Reply};

/// The steps of a chain that run again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Steps {
    /// The named step and those after it, which have used its former result.
    FromNamed,
    Failed,
}

impl Tx<'_> {
    pub(super) fn is_in_chain(&self, request: &ReplaceDeployment) -> bool {
        self.state.deployment(request.id).and_then(|job| self.state.whole_run_of(job)).is_some_and(|run| run.is_chain())
    }

    pub(super) fn rerun_steps(&mut self, request: &ReplaceDeployment, steps: Steps) -> CommandResult {
        let named = self.find_replaceable(request)?;
        let jobs = self.jobs_of_run(&named);
        if let Some(open) = jobs.iter().find(|job| !job.is_finished_job()) {
            return Err(reason!(JobNotEnded, deployment = name_of(&open.spec)));
        }
        let repeated: Vec<_> = match steps {
            Steps::FromNamed => self.state.whole_run_of(&named).map_or_default(|run| run.starting_with(&named)),
            Steps::Failed => jobs.iter().filter(|job| job.status != DeploymentStatus::Completed).collect(),
        }
        .into_iter()
        .cloned()
        .collect();
        if repeated.is_empty() {
            return Err(reason!(NoFailedStep, deployment = name_of(&named.spec)));
        }
        let mut outcomes = Vec::new();
        for job in repeated {
            let own = ReplaceDeployment { id: job.id, successor: step_id(request.successor, &job), ..*request };
            let keeps_indexes = steps == Steps::Failed && job.spec.parallel.is_some() && job.released && !job.is_replaced_run();
            let restart = if keeps_indexes { Self::rerun_failed } else { Self::restart_deployment };
            if let Reply::Deployments(restarted) = self.restart_member(&own, restart)? {
                outcomes.extend(restarted);
            }
            // The other steps have run this build.
            if let Some(digest) = &job.image_digest {
                self.pin_digest(own.successor, digest);
            }
        }
        // Each restart has made its job a run of its own.
        for job in &jobs {
            let current = self.state.deployment_named(&job.spec.namespace, &job.spec.name);
            if let Some((id, run)) = current.and_then(|current| Some((current.id, current.run.clone()?))) {
                self.set_run(id, run);
            }
        }
        Ok(Reply::Deployments(outcomes))
    }

    pub(super) fn rerun_failed(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let job = self.find_replaceable(request)?;
        let deployment = name_of(&job.spec);
        check_not_scheduled(&job)?;
        let progress = self.state.index_progress(job.id).ok_or_else(|| reason!(NotParallel, deployment))?;
        if job.status == DeploymentStatus::Completed {
            return Err(reason!(NoFailedIndex, deployment));
        }
        // A process can return 0 after the stop signal, without having done its work.
        if job.is_replaced_run() {
            return Err(reason!(RunWasReplaced, deployment));
        }
        let completed = progress.completed_bits();
        let reply = self.restart_deployment(request)?;
        if let Some(successor) = self.state.deployment(request.successor).cloned() {
            self.edit_deployment(&successor, |d| d.completed_before = completed);
        }
        self.keep_artifacts(&job, request.successor);
        // The completed indexes have run this build.
        if let Some(digest) = &job.image_digest {
            self.pin_digest(request.successor, digest);
        }
        Ok(reply)
    }
}
