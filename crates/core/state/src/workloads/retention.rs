//! Which finished jobs the retention of a namespace deletes. `apply` uses these rules, so a change needs a new format.

use std::sync::Arc;

use ring_types::{DeploymentId, InstanceState, Name, Timestamp};

use crate::state::uuid_from;
use crate::{Deployment, Instance, State};

/// Why a finished job outlives the retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptFor {
    /// The job is a run, and `keep` of its schedule decides.
    Schedule,
    /// The next apply of an unchanged manifest would run the job again.
    Release,
    /// A restart or rollback of another deployment would wait for the job forever.
    Dependent,
    /// Only the job leads to the node of its host folders, or has the backup policy of a volume.
    Data,
    /// An instance may still run, and its node can still report the exit status.
    Instance,
}

impl KeptFor {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Schedule => "schedule",
            Self::Release => "release",
            Self::Dependent => "dependent",
            Self::Data => "data",
            Self::Instance => "instance",
        }
    }
}

impl Deployment {
    /// The keys of the index `rollback_dependents`: the dependencies of the previous version.
    pub(crate) fn rollback_dependency_keys(&self) -> impl Iterator<Item = (Name, String, DeploymentId)> {
        let dependencies = self.previous.iter().flat_map(|previous| &previous.spec.depends_on);
        dependencies.map(|one| (self.spec.namespace.clone(), one.deployment.clone(), self.id))
    }
}

impl State {
    /// None unless the deployment is a finished job in a namespace with a retention. A late exit status starts the time again.
    pub fn retention_end(&self, job: &Deployment) -> Option<Timestamp> {
        if job.deleting || !job.is_finished_job() {
            return None;
        }
        Some(job.updated_at + self.namespace(&job.spec.namespace)?.job_retention?)
    }

    /// The reason why no retention deletes this finished job.
    pub fn kept_for(&self, job: &Deployment) -> Option<KeptFor> {
        let may_report = |i: &Arc<Instance>| i.state <= InstanceState::Lost && self.node(i.node).is_some();
        if job.run.is_some() {
            Some(KeptFor::Schedule)
        } else if self.is_in_kept_release(job) {
            Some(KeptFor::Release)
        } else if self.has_dependent(&job.spec.namespace, &job.spec.name) {
            Some(KeptFor::Dependent)
        } else if self.guards_data(job) {
            Some(KeptFor::Data)
        } else {
            self.instances_of(job.id).any(may_report).then_some(KeptFor::Instance)
        }
    }

    fn is_in_kept_release(&self, job: &Deployment) -> bool {
        let mut history = job.membership.release.iter().flat_map(|name| self.releases_named(&job.spec.namespace, name));
        history.any(|release| release.member(&job.spec.name).is_some())
    }

    /// Includes the versions to which a rollback can return.
    fn has_dependent(&self, namespace: &Name, name: &Name) -> bool {
        let key = |bytes| (namespace.clone(), name.to_string(), DeploymentId(uuid_from(bytes)));
        let members = self.releases_in(namespace).flat_map(|release| &release.members);
        self.dependents_of(namespace, name).next().is_some()
            || self.rollback_dependents.range(key(0)..=key(u128::MAX)).next().is_some()
            || members.flat_map(|member| &member.spec.depends_on).any(|one| one.deployment == name.as_str())
    }

    fn guards_data(&self, job: &Deployment) -> bool {
        job.spec.volumes.iter().any(|mount| mount.backup.is_some())
            || self.homes_named(&job.spec.namespace, &job.spec.name).any(|home| home.used)
    }
}
