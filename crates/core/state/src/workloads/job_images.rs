//! The jobs that a deployment waits for and that have its tag. They must run the same build, because a migration prepares the data
//! only for its own.

use std::collections::{BTreeSet, VecDeque};

use ring_types::image::without_tag;
use ring_types::{Kind, Name, NodeId, PullPolicy, ReleaseStatus};

use crate::{Deployment, Instance, State};

/// Length of `sha256:` and the twelve digits that Docker shows.
const SHORT_DIGEST: usize = 19;

impl State {
    /// The job whose digest the first instance of a deployment takes on this node.
    pub(crate) fn job_to_follow<'s>(&'s self, deployment: &'s Deployment, node: NodeId) -> Option<&'s Deployment> {
        if deployment.image_digest.is_some() || names_digest(deployment) {
            return None;
        }
        // Other nodes can have their own build of an image that no registry has.
        let is_available =
            |instance: &Instance| instance.image_digest.is_some() && (!instance.local_image || instance.node == node);
        // An older job, or one that accepts the image of its host, can have a build from before the last push of the user.
        let is_current = |job: &&Deployment| {
            job.created_at >= deployment.created_at
                && !names_digest(job)
                && tag_of(job) == tag_of(deployment)
                && job.spec.config.image_pull_policy == deployment.spec.config.image_pull_policy
        };
        // A job that was repeated or changed has the build that corrects the others.
        let jobs = self.jobs_with_image_of(deployment).into_iter().filter(is_current);
        let newest = jobs.max_by_key(|job| (job.created_at, self.instances_of(job.id).map(|one| one.created_at).min()))?;
        self.instances_of(newest.id).any(|instance| is_available(instance)).then_some(newest)
    }

    /// A warning for each job whose last run had another build than this deployment.
    pub fn build_warnings(&self, deployment: &Deployment) -> Vec<String> {
        let Some(own) = deployment.image_digest.as_deref().filter(|_| !deployment.deleting) else { return Vec::new() };
        let (tag, short) =
            (without_digest(&deployment.spec.image), |digest: &str| digest.chars().take(SHORT_DIGEST).collect::<String>());
        let warning = |job: &Deployment| {
            let other = job.image_digest.as_deref().filter(|other| *other != own && !self.is_version_before(deployment, job))?;
            let (name, other, own, step) = (&job.spec.name, short(other), short(own), self.next_step(deployment, job));
            Some(format!("its dependency '{name}' last ran with another build of {tag} ({other} instead of {own}); {step}"))
        };
        self.jobs_with_image_of(deployment).into_iter().filter_map(warning).collect()
    }

    /// The deployments that start when this name is done, also through other waiting ones.
    pub fn waiting_dependents(&self, namespace: &Name, name: &Name) -> Vec<&Deployment> {
        let (mut open, mut seen, mut waiting) = (vec![name], BTreeSet::new(), Vec::new());
        while let Some(next) = open.pop() {
            let dependents = self.dependents_of(namespace, next).filter_map(|id| self.deployment(id));
            for dependent in dependents.filter(|one| !one.released && !one.deleting && seen.insert(one.id)) {
                open.push(&dependent.spec.name);
                waiting.push(&**dependent);
            }
        }
        waiting
    }

    /// Whether the job belongs to a later version. A version must suit the data of the next one, both while it still serves and
    /// after a rollback.
    fn is_version_before(&self, deployment: &Deployment, job: &Deployment) -> bool {
        let releases = job.membership.release.iter().flat_map(|name| self.releases_named(&job.spec.namespace, name));
        let mut runs = releases.filter(|one| one.status == ReleaseStatus::Succeeded).filter_map(|one| one.member(&job.spec.name));
        if runs.any(|run| run.image_digest == deployment.image_digest) {
            return true;
        }
        if !self.instances_of(deployment.id).any(|instance| instance.created_at < job.created_at) {
            return had_build_of(job, deployment) && had_build_of(deployment, job);
        }
        let has_succeeded = self.instances_of(job.id).any(|instance| instance.exit.as_ref().is_some_and(|exit| exit.success()));
        had_build_of(job, deployment) || !has_succeeded || deployment.is_finished_job() || self.child_of(deployment).is_some()
    }

    /// A repetition helps only if it asks a registry.
    fn next_step(&self, deployment: &Deployment, job: &Deployment) -> String {
        let both = [job, deployment];
        if both.into_iter().any(names_digest) || tag_of(job) != tag_of(deployment) {
            return "if they need the same one, apply both together with the same image; with --images-from, first in the source"
                .to_owned();
        }
        if both.iter().any(|one| one.spec.config.image_pull_policy != PullPolicy::Always) {
            return "a node can keep an older build, so apply both with the pull policy Always, or with a new tag".to_owned();
        }
        if both.iter().any(|one| self.instances_of(one.id).any(|instance| instance.local_image)) {
            return "each node has its own build, so store one with `ring image push` and apply both with it".to_owned();
        }
        let repeat = |one: &Deployment| {
            let verb = if one.spec.kind == Kind::Job { "rerun" } else { "restart" };
            format!("ring deployment {verb} {}/{} --wait", one.spec.namespace, one.spec.name)
        };
        // The next run of a schedule resolves the tag anyway.
        let commands: Vec<_> = both.into_iter().filter(|one| one.run.is_none()).map(repeat).collect();
        format!("to give both the current one, run: {}", commands.join(" && "))
    }

    /// Includes indirect dependencies. Omits jobs that have not resolved the tag.
    fn jobs_with_image_of<'s>(&'s self, deployment: &'s Deployment) -> Vec<&'s Deployment> {
        let spec = &deployment.spec;
        let Some(tag) = tag_of(deployment).filter(|_| !spec.depends_on.is_empty()) else { return Vec::new() };
        let (mut open, mut seen, mut jobs) = (VecDeque::from([deployment]), BTreeSet::from([deployment.id]), Vec::new());
        while let Some(next) = open.pop_front() {
            let names = next.spec.depends_on.iter().map(|one| &one.deployment);
            let counted = names.filter(|name| !next.membership.skipped_dependencies.contains(name));
            let found = counted.filter_map(|name| self.deployment_named(&spec.namespace, &Name::new(name).ok()?));
            for dependency in found.filter(|dependency| seen.insert(dependency.id)) {
                open.push_back(dependency);
                let ends = dependency.spec.kind == Kind::Job || dependency.is_finished_worker();
                let is_related = || tag_of(dependency) == Some(tag) || self.share_builds(deployment, dependency);
                if ends && dependency.image_digest.is_some() && dependency.spec.runtime == spec.runtime && is_related() {
                    jobs.push(&**dependency);
                }
            }
        }
        jobs
    }

    /// `build` stores one image under the name of each service, so only a digest that both names have shows the relation. One apply
    /// that has given them different builds shows the opposite.
    fn share_builds(&self, deployment: &Deployment, job: &Deployment) -> bool {
        let Some((own, other)) = deployment.spec.stored_image().zip(job.spec.stored_image()) else { return false };
        let digests = |name| self.images_named(&job.spec.namespace, name).map(|image| &image.contents.digest);
        let others: BTreeSet<_> = digests(&other.name).collect();
        own.name != other.name && deployment.created_at != job.created_at && digests(&own.name).any(|one| others.contains(one))
    }
}

fn had_build_of(one: &Deployment, other: &Deployment) -> bool {
    one.previous.as_ref().is_some_and(|old| old.image_digest == other.image_digest)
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
