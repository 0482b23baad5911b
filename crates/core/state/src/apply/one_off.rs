//! Jobs with the settings of another deployment, and the exclusion between such a job and the other writer of its data.

use std::sync::Arc;

use ring_types::{DeploymentId, Specification};

use super::Tx;
use crate::commands::refusal::{name_of, reason};
use crate::update::release::mounted_by;
use crate::{ApplyDeployment, Deployment, RefusalReason, Table, may_run};

impl Tx<'_> {
    /// The job must neither replace a deployment nor outlive the values that it takes from its source.
    pub(super) fn check_source(&self, request: &ApplyDeployment) -> Result<(), RefusalReason> {
        let Some(source) = request.source else { return Ok(()) };
        self.state.deployment(source).ok_or_else(|| RefusalReason::not_found(Table::Deployment, source))?;
        let taken = self.state.deployment_named(&request.spec.namespace, &request.spec.name);
        taken.map_or(Ok(()), |_| Err(RefusalReason::exists(Table::Deployment, name_of(&request.spec))))
    }

    /// Gives a new job the image, the files and the values of secrets of a version, but not its release.
    pub(super) fn copy_contents(&mut self, source: DeploymentId, job: DeploymentId) {
        let Some((source, job)) = self.state.deployment(source).cloned().zip(self.state.deployment(job).cloned()) else { return };
        self.edit_deployment(&job, |job| {
            (job.image_digest, job.exact_image) = (source.image_digest.clone(), source.exact_image);
            job.membership.configs = mounted_by(&job.spec, &source.membership.configs);
            job.membership.secrets.clone_from(&source.membership.secrets);
        });
    }

    /// Rejects a start beside a job that has taken the data of this deployment, and such a job beside another writer.
    pub(super) fn check_data_is_free(&self, spec: &Specification) -> Result<(), RefusalReason> {
        let lender = |spec: &Specification| spec.one_off.as_ref().filter(|one| one.has_data).map(|one| one.source.clone());
        let own = lender(spec);
        if own.is_none() && !spec.volumes.iter().any(ring_types::MountSpec::is_writable_data) {
            return Ok(());
        }
        let owner = own.as_ref().unwrap_or(&spec.name);
        let mut others = self.state.deployments_in(&spec.namespace).filter(|other| other.spec.name != spec.name);
        if let Some(job) = others.find(|job| lender(&job.spec).as_ref() == Some(owner) && self.may_write(job)) {
            return Err(reason!(
                DataIsLent,
                deployment = crate::commands::refusal::full_name(&spec.namespace, owner),
                job = name_of(&job.spec)
            ));
        }
        let mut versions = own.iter().flat_map(|source| self.state.deployments_named(&spec.namespace, source));
        versions.find(|one| self.may_write(one)).map_or(Ok(()), |one| Err(reason!(SourceRuns, deployment = name_of(&one.spec))))
    }

    fn may_write(&self, one: &Arc<Deployment>) -> bool {
        let is_idle = one.deleting || one.stopped || one.is_finished_job() || one.has_failed_rollout() || one.spec.most() == 0;
        !is_idle || self.state.instances_of(one.id).any(|instance| may_run(instance))
    }
}
