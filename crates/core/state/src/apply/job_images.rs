//! Gives a deployment the build of the job that it has waited for, and the steps of a run one build.

use ring_types::DeploymentId;

use super::{EventSubject, Tx};
use crate::{Deployment, EventKind, EventLevel};

impl Tx<'_> {
    /// Runs before the first instance. An earlier copy of the digest would outlive a failed job that is repeated with a new build.
    pub(super) fn follow_job_image(&mut self, deployment: &Deployment) {
        if deployment.released {
            return;
        }
        let Some((job, digest)) = self.state.build_to_follow(deployment) else { return };
        let (message, digest) =
            (format!("uses a build with which its dependency '{}' has run: {digest}", job.spec.name), digest.to_owned());
        let job = job.id;
        self.pin_digest(deployment.id, &digest);
        self.record_member_digest(deployment.id);
        self.event(deployment.id, EventLevel::Info, EventKind::JobImage, EventSubject::NONE, message);
        self.share_build(deployment, job, &digest);
    }

    /// Two branches of a chain wait for no common job with their tag, so the first digest decides for both.
    pub(super) fn share_build_with_run(&mut self, id: DeploymentId) {
        let Some(job) = self.state.deployment(id).cloned() else { return };
        let Some(digest) = &job.image_digest else { return };
        for step in self.jobs_of_run(&job).iter().filter(|step| step.image_digest.is_none() && step.takes_build_of(&job)) {
            self.pin_digest(step.id, digest);
        }
    }
}
