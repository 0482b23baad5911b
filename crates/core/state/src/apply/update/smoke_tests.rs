//! Jobs with the condition `deployed`. Such a job says something only about the version that ran at its start, so an apply
//! repeats it for a newer one.

use ring_types::{Kind, Name, Prerequisite, Specification};

use crate::Deployment;
use crate::apply::Tx;

pub(super) fn tested_names(spec: &Specification) -> impl Iterator<Item = Name> {
    let tested = spec.depends_on.iter().filter(|one| spec.kind == Kind::Job && one.condition == Prerequisite::Deployed);
    tested.filter_map(|one| Name::new(&one.deployment).ok())
}

impl Tx<'_> {
    /// Whether a job has started before the current version of a worker that it tests.
    pub(in crate::apply) fn tests_older_version(&self, job: &Deployment) -> bool {
        let started_at = || self.state.instances_of(job.id).map(|instance| instance.created_at).min().unwrap_or(job.created_at);
        let mut tested = tested_names(&job.spec).filter_map(|name| self.state.deployment_named(&job.spec.namespace, &name));
        job.released && tested.any(|worker| worker.spec.kind == Kind::Worker && worker.created_at >= started_at())
    }
}
