//! The jobs that a deployment waits for and that have its tag. They must run the same build, because a migration prepares the data
//! only for its own.

use std::collections::{BTreeSet, VecDeque};

use ring_types::image::without_tag;
use ring_types::{Feature, Kind, Name, NodeId};

use crate::{Deployment, Instance, State};

/// Length of `sha256:` and the twelve digits that Docker shows.
const SHORT_DIGEST: usize = 19;

impl State {
    /// The job whose digest the first instance of a deployment takes on this node.
    pub(crate) fn job_to_follow<'s>(&'s self, deployment: &'s Deployment, node: NodeId) -> Option<&'s Deployment> {
        if deployment.released || deployment.image_digest.is_some() || !self.has(Feature::JobImages) {
            return None;
        }
        // Other nodes can have their own build of an image that no registry has.
        let is_available =
            |instance: &Instance| instance.image_digest.is_some() && (!instance.local_image || instance.node == node);
        // An older job, or one that accepts the image of its host, can have a build from before the last push of the user.
        let is_current = |job: &&Deployment| {
            job.created_at >= deployment.created_at
                && job.spec.config.image_pull_policy == deployment.spec.config.image_pull_policy
        };
        // A job that was repeated or changed has the build that corrects the others.
        let jobs = self.jobs_with_tag_of(deployment).into_iter().filter(is_current);
        let newest = jobs.max_by_key(|job| (job.created_at, self.instances_of(job.id).map(|one| one.created_at).min()))?;
        self.instances_of(newest.id).any(|instance| is_available(instance)).then_some(newest)
    }

    /// A warning for each job whose last run before the instances of this deployment had another build.
    pub fn build_warnings(&self, deployment: &Deployment) -> Vec<String> {
        let Some(own) = deployment.image_digest.as_deref().filter(|_| !deployment.deleting) else { return Vec::new() };
        let had =
            |one: &Deployment, digest: &str| one.previous.as_ref().is_some_and(|old| old.image_digest.as_deref() == Some(digest));
        let warning = |job: &Deployment| {
            let other = job.image_digest.as_deref().filter(|other| *other != own)?;
            // A version must suit the data of the next one, both while it still serves and after a rollback.
            let is_earlier = self.instances_of(deployment.id).any(|instance| instance.created_at < job.created_at);
            let is_rollback = had(job, own) && had(deployment, other);
            (!is_earlier && !is_rollback).then(|| other_build(deployment, job, own, other))
        };
        self.jobs_with_tag_of(deployment).into_iter().filter_map(warning).collect()
    }

    /// Includes indirect dependencies. Omits jobs that have not resolved the tag.
    fn jobs_with_tag_of<'s>(&'s self, deployment: &'s Deployment) -> Vec<&'s Deployment> {
        let spec = &deployment.spec;
        if spec.depends_on.is_empty() || spec.image.is_empty() || spec.image.contains('@') {
            return Vec::new();
        }
        let (mut open, mut seen, mut jobs) = (VecDeque::from([deployment]), BTreeSet::from([deployment.id]), Vec::new());
        while let Some(next) = open.pop_front() {
            let names = next.spec.depends_on.iter().map(|one| &one.deployment);
            let counted = names.filter(|name| !next.membership.skipped_dependencies.contains(name));
            let found = counted.filter_map(|name| self.deployment_named(&spec.namespace, &Name::new(name).ok()?));
            for dependency in found.filter(|dependency| seen.insert(dependency.id)) {
                open.push_back(dependency);
                let ends = dependency.spec.kind == Kind::Job || dependency.is_finished_worker();
                let has_tag = dependency.spec.runtime == spec.runtime && tagged(&dependency.spec.image) == tagged(&spec.image);
                if ends && has_tag && dependency.image_digest.is_some() {
                    jobs.push(&**dependency);
                }
            }
        }
        jobs
    }
}

/// The name and the tag of an image, without the parts that engines add by default.
fn tagged(image: &str) -> (&str, &str) {
    let image = image.strip_prefix("docker.io/").unwrap_or(image);
    let image = image.strip_prefix("library/").unwrap_or(image);
    let name = without_tag(image);
    (name, image[name.len()..].strip_prefix(':').unwrap_or("latest"))
}

fn other_build(deployment: &Deployment, job: &Deployment, own: &str, other: &str) -> String {
    let short = |digest: &str| digest.chars().take(SHORT_DIGEST).collect::<String>();
    let repeat = |one: &Deployment| {
        let verb = if one.spec.kind == Kind::Job { "rerun" } else { "restart" };
        format!("ring deployment {verb} {}/{} --wait", one.spec.namespace, one.spec.name)
    };
    format!(
        "its dependency '{}' last ran with another build of {} ({} instead of {}); to give both the current one, run: {} && {}",
        job.spec.name,
        deployment.spec.image,
        short(other),
        short(own),
        repeat(job),
        repeat(deployment),
    )
}
