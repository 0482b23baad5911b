//! The files that attempts of jobs leave. Each set is a stored image with one layer, so it needs no store of its own.

use std::sync::Arc;

use ring_types::{Artifacts, DeploymentId, DeploymentStatus, InstanceId, Kind, Name, Prerequisite};

use crate::{AttemptOutcome, Deployment, State, StoredImage};

/// No user can push a name with a colon.
const PREFIX: &str = ":artifacts/";

/// The start of the names of all artifacts of a job.
pub(crate) fn prefix_of(job: DeploymentId) -> String {
    format!("{PREFIX}{job}/")
}

/// The start of the names under which a job keeps the artifacts of its dependencies. The path in the instance follows.
pub(crate) fn input_prefix(job: DeploymentId) -> String {
    format!("{}input", prefix_of(job))
}

/// `attempt` is None for an index that has completed before a rerun.
pub(crate) fn image_name(job: DeploymentId, index: u32, attempt: Option<InstanceId>) -> String {
    format!("{}{index}/{}", prefix_of(job), attempt.map_or_default(|id| id.to_string()))
}

impl StoredImage {
    pub fn is_artifacts(&self) -> bool {
        self.name.starts_with(PREFIX)
    }
}

impl Deployment {
    pub fn index_count(&self) -> u32 {
        self.spec.parallel.map_or(1, |parallel| parallel.completions)
    }

    /// The dependencies whose end a job waits for.
    fn awaited_ends(&self) -> impl Iterator<Item = Name> {
        let awaits_end = |condition| matches!(condition, Prerequisite::Completed | Prerequisite::Deployed);
        let awaited = self.spec.depends_on.iter().filter(move |one| self.spec.kind == Kind::Job && awaits_end(one.condition));
        awaited.filter_map(|one| Name::new(&one.deployment).ok())
    }
}

impl State {
    /// The artifacts of the attempt that has the result of an index.
    pub fn artifacts_of(&self, job: &Deployment, index: u32) -> Option<&Arc<StoredImage>> {
        let attempt = self.deciding_instance(job, index).map(|instance| instance.id);
        self.images_named(&job.spec.namespace, &image_name(job.id, index, attempt)).next()
    }

    /// The artifacts of all attempts, and the inputs.
    pub(crate) fn all_artifacts_of<'s>(&'s self, job: &Deployment) -> impl Iterator<Item = &'s Arc<StoredImage>> + use<'s> {
        self.images_with_prefix(job, prefix_of(job.id))
    }

    /// The artifacts of the dependencies at the first attempt of a job, by their paths.
    pub(crate) fn kept_inputs<'s>(&'s self, job: &Deployment) -> impl Iterator<Item = (&'s str, &'s Arc<StoredImage>)> + use<'s> {
        let prefix = input_prefix(job.id);
        let length = prefix.len();
        self.images_with_prefix(job, prefix).map(move |image| (&image.name[length..], image))
    }

    fn images_with_prefix<'s>(
        &'s self,
        job: &Deployment,
        prefix: String,
    ) -> impl Iterator<Item = &'s Arc<StoredImage>> + use<'s> {
        self.images_from(job.spec.namespace.clone(), &prefix).take_while(move |image| image.name.starts_with(&prefix))
    }

    /// A plan for the first attempt is older than the deletion of a dependency with artifacts, so the job would lack them.
    pub(crate) fn loses_inputs(&self, job: &Deployment) -> bool {
        let namespace = &job.spec.namespace;
        let is_leaving = |name: Name| {
            self.deployment_named(namespace, &name).is_none()
                && self.deployments_named(namespace, &name).any(|source| source.spec.artifacts.is_some())
        };
        !job.released && job.awaited_ends().any(is_leaving)
    }

    /// The dependencies whose artifacts a job reads.
    pub(crate) fn artifact_sources<'s>(&'s self, job: &'s Deployment) -> impl Iterator<Item = &'s Arc<Deployment>> {
        let sources = job.awaited_ends().filter_map(|name| self.deployment_named(&job.spec.namespace, &name));
        sources.filter(|source| source.spec.artifacts.is_some())
    }

    /// The artifacts that an instance of a job mounts, by their paths.
    ///
    /// # Errors
    /// A dependency that lacks them.
    pub fn artifacts_for<'s>(&'s self, job: &'s Deployment) -> Result<Vec<(String, &'s Arc<StoredImage>)>, &'s Name> {
        let mut found: Vec<_> = self.kept_inputs(job).map(|(path, image)| (path.to_owned(), image)).collect();
        if !found.is_empty() {
            return Ok(found);
        }
        for source in self.artifact_sources(job) {
            let folder = format!("{}/{}", Artifacts::INPUT, source.manifest_name());
            for index in 0..source.index_count() {
                let image = self.artifacts_of(source, index).filter(|_| source.status == DeploymentStatus::Completed);
                let path = if source.spec.parallel.is_some() { format!("{folder}/{index}") } else { folder.clone() };
                found.push((path, image.ok_or(&source.spec.name)?));
            }
        }
        Ok(found)
    }

    /// Whether an index needs no further attempt.
    pub(crate) fn has_completed_index(&self, job: &Deployment, index: u32) -> bool {
        self.deciding_instance(job, index).is_none_or(|last| last.attempt_outcome(&job.spec) == Some(AttemptOutcome::Completed))
    }
}
