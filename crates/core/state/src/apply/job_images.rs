//! Gives a deployment the build of the job that it has waited for, or records that it has another one.

use ring_types::{DeploymentId, NodeId};

use super::{EventSubject, Tx};
use crate::{Deployment, EventKind, EventLevel};

impl Tx<'_> {
    /// Runs before the first instance. An earlier copy of the digest would outlive a failed job that is repeated with a new build.
    pub(super) fn follow_job_image(&mut self, deployment: &Deployment, node: NodeId) {
        if deployment.released {
            return;
        }
        let job = self.state.job_to_follow(deployment, node);
        if let Some((name, digest)) = job.and_then(|job| Some((job.spec.name.clone(), job.image_digest.clone()?))) {
            self.pin_digest(deployment.id, &digest);
            self.record_member_digest(deployment.id);
            let message = format!("uses the build of its dependency '{name}': {digest}");
            self.event(deployment.id, EventLevel::Info, EventKind::JobImage, EventSubject::NONE, message);
        }
        self.record_build_warnings(deployment.id);
    }

    pub(super) fn record_build_warnings(&mut self, id: DeploymentId) {
        let deployment = self.state.deployment(id);
        for message in deployment.map_or_default(|deployment| self.state.build_warnings(deployment)) {
            self.event(id, EventLevel::Warning, EventKind::JobImage, EventSubject::NONE, message);
        }
    }
}
