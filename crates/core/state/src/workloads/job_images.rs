//! The jobs that a deployment waits for and that have its tag. They must run the same build, because a migration prepares the data
//! only for its own.

use std::collections::BTreeSet;

use ring_types::image::without_tag;
use ring_types::{Kind, PullPolicy};

use super::dependencies::Dependency;
use crate::{Deployment, State};

impl State {
    /// The job that decides the build of a deployment. Among several, it is the one that ran first: a later one can have a build
    /// for which the others have not run.
    pub fn job_to_follow<'s>(&'s self, deployment: &'s Deployment) -> Option<&'s Deployment> {
        self.deciding_job(deployment).map(|job| job.version)
    }

    /// Whether a node would take its cached image for a new run, although a registry can have moved the tag.
    pub fn keeps_cached_image(&self, job: &Deployment) -> bool {
        let is_from_host = self.instances_of(job.id).any(|instance| instance.local_image);
        let is_pulled = job.spec.stored_image().is_none() && !names_digest(job) && !is_from_host;
        is_pulled && job.spec.config.image_pull_policy == PullPolicy::IfNotPresent
    }

    fn deciding_job<'s>(&'s self, deployment: &'s Deployment) -> Option<Dependency<'s>> {
        let first_start = |job: &Deployment| self.instances_of(job.id).map(|one| one.created_at).min();
        let jobs = self.jobs_with_tag_of(deployment).into_iter().filter(|_| !names_digest(deployment));
        jobs.min_by_key(|job| (!job.is_skipped, job.version.image_digest.is_none(), first_start(job.version)))
    }

    /// The digest that the first instance takes in place of the tag, with the job that is the reason.
    pub(crate) fn build_to_follow<'s>(&'s self, deployment: &'s Deployment) -> Option<(&'s Deployment, &'s str)> {
        let job = self.deciding_job(deployment).filter(|_| deployment.image_digest.is_none())?;
        // After a rollback, the job has the build that was undone.
        let digest = if job.is_skipped { &deployment.restarted_digest } else { &job.version.image_digest };
        Some((job.version, digest.as_deref()?))
    }

    /// The direct and indirect dependencies that end, and that have the tag of this deployment.
    pub(crate) fn jobs_with_tag_of<'s>(&'s self, deployment: &'s Deployment) -> Vec<Dependency<'s>> {
        let Some(tag) = tag_of(deployment) else { return Vec::new() };
        let mut jobs = self.jobs_before(deployment);
        jobs.retain(|job| tag_of(job.version) == Some(tag));
        jobs
    }

    fn jobs_before<'s>(&'s self, deployment: &'s Deployment) -> Vec<Dependency<'s>> {
        let mut jobs = self.all_dependencies(deployment);
        jobs.retain(|Dependency { version, .. }| {
            (version.spec.kind == Kind::Job || version.is_completed_worker()) && version.spec.runtime == deployment.spec.runtime
        });
        jobs
    }

    /// The jobs that should have run with the build that a new version names by its digest, and have not.
    pub(crate) fn jobs_without_build_of<'s>(&'s self, new: &'s Deployment) -> Vec<&'s Deployment> {
        let Some((_, digest)) = new.spec.image.split_once('@') else { return Vec::new() };
        let is_related = |job: &&Deployment| (tag_of(new).is_some() && tag_of(job) == tag_of(new)) || self.share_builds(new, job);
        let has_other = |job: &&Deployment| job.image_digest.is_some() && !self.has_run_build(job, digest);
        let jobs = self.jobs_before(new).into_iter().map(|job| job.version).filter(is_related).filter(has_other);
        if self.has_run_build(new, digest) { Vec::new() } else { jobs.collect() }
    }

    /// Whether this version or an earlier one had a build. A version must suit the data of the next one, so it may return.
    fn has_run_build(&self, version: &Deployment, digest: &str) -> bool {
        let releases = version.membership.release.iter().flat_map(|name| self.releases_named(&version.spec.namespace, name));
        let members = releases.filter_map(|release| release.member(&version.spec.name)).map(|member| &member.image_digest);
        let previous = version.previous.iter().map(|previous| &previous.image_digest);
        let own = [&version.image_digest, &version.restarted_digest];
        members.chain(previous).chain(own).any(|known| known.as_deref() == Some(digest))
    }

    /// `build` stores one image under the name of each service, so only a digest that both names have shows the relation.
    fn share_builds(&self, deployment: &Deployment, job: &Deployment) -> bool {
        let Some((own, other)) = deployment.spec.stored_image().zip(job.spec.stored_image()) else { return false };
        let digests = |name| self.images_named(&job.spec.namespace, name).map(|image| &image.contents.digest);
        let others: BTreeSet<_> = digests(&other.name).collect();
        own.name != other.name && digests(&own.name).any(|one| others.contains(one))
    }
}

impl Deployment {
    /// Whether it has the tag of this job, and no digest of its own choice.
    pub(crate) fn takes_build_of(&self, job: &Self) -> bool {
        self.spec.runtime == job.spec.runtime && !names_digest(self) && tag_of(self).is_some_and(|tag| tag_of(job) == Some(tag))
    }
}

fn names_digest(deployment: &Deployment) -> bool {
    deployment.spec.image.contains('@')
}

fn without_digest(image: &str) -> &str {
    image.split_once('@').map_or(image, |(tagged, _)| tagged)
}

/// The name and the tag of an image, without the parts that engines add by default. None if a user has chosen it only by its digest.
fn tag_of(deployment: &Deployment) -> Option<(&str, &str)> {
    let image = without_digest(&deployment.spec.image);
    let image = image.strip_prefix("docker.io/").unwrap_or(image);
    let image = image.strip_prefix("library/").unwrap_or(image);
    let name = without_tag(image);
    // An apply adds the digest to each stored image.
    let default = (!names_digest(deployment) || deployment.spec.stored_image().is_some()).then_some("latest");
    (!name.is_empty()).then_some((name, image[name.len()..].strip_prefix(':').or(default)?))
}
