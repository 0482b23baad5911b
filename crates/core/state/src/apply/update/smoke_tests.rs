//! Jobs with the condition `deployed`. Such a job says something only about the version that ran at its start, so an apply
//! repeats it for a newer one.

use ring_types::{Kind, Name, Prerequisite, Specification};

use crate::apply::Tx;
use crate::{ApplyDeployment, Deployment};

/// The positions of the deployments of a manifest, in the order of their application. These jobs come last, because they depend
/// on the new versions of the others.
pub(in crate::apply) fn apply_order(requests: &[ApplyDeployment]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..requests.len()).collect();
    order.sort_by_key(|position| tested_names(&requests[*position].spec).next().is_some());
    order
}

fn tested_names(spec: &Specification) -> impl Iterator<Item = Name> {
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
