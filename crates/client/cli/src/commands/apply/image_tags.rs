//! Reports unchanged deployments whose image has a tag. They keep their digest, even if the registry has a newer image.

use std::collections::BTreeSet;

use ring_api::manifest::Manifest;
use ring_api::model::{Applied, ApplyOutcome};
use ring_types::{DeploymentId, Kind, PullPolicy, RuntimeKind};

use crate::text::first_names;

/// One message for all these deployments. It omits those that still get an image: the `unstarted` ones, and jobs with `rerun`.
pub(super) fn note(manifest: &Manifest, applied: &[Applied], unstarted: &BTreeSet<DeploymentId>, rerun: bool) -> Option<String> {
    let keeps_image = |one: &&Applied| one.outcome == ApplyOutcome::Unchanged && !unstarted.contains(&one.id);
    let unchanged: BTreeSet<_> = applied.iter().filter(keeps_image).map(|one| one.label.as_str()).collect();
    let (mut jobs, mut workers) = (Vec::new(), Vec::new());
    for entry in manifest.deployments.iter().filter(|entry| unchanged.contains(entry.label.as_str())) {
        let spec = &entry.spec;
        let runs_again = spec.kind == Kind::Job && (rerun || spec.schedule.is_some());
        // With another policy, a restart would not ask the registry either.
        let pulls = spec.runtime != RuntimeKind::Process && spec.config.image_pull_policy == PullPolicy::Always;
        if pulls && has_tag(&spec.image) && !runs_again {
            let list = if spec.kind == Kind::Job { &mut jobs } else { &mut workers };
            list.push(format!("{}/{}", spec.namespace, spec.name));
        }
    }
    message(&jobs, &workers)
}

/// A name without tag and digest has the tag `latest`. A path is the disk of a micro-VM, and `sha256:` starts the id of an image.
pub(crate) fn has_tag(image: &str) -> bool {
    !(image.contains('@') || image.starts_with('/') || image.starts_with("sha256:"))
}

fn message(jobs: &[String], workers: &[String]) -> Option<String> {
    let subject = match jobs.len() + workers.len() {
        0 => return None,
        1 => "tag",
        _ => "tags",
    };
    let command = |verb: &str, kind: &str, names: &[String]| match names {
        [] => None,
        [name] => Some(format!("ring deployment {verb} {name}")),
        _ => Some(format!("ring deployment {verb} NAME for each {kind}")),
    };
    let commands: Vec<_> = command("rerun", "job", jobs).into_iter().chain(command("restart", "worker", workers)).collect();
    Some(format!(
        "the image {subject} of {} may have moved, but an unchanged deployment keeps its image\n\
         hint: deploy the current image with: {}",
        first_names(jobs.iter().chain(workers).map(String::as_str)),
        commands.join("; ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_without_a_digest_can_move() {
        for image in ["app", "app:1", "registry:5000/team/app"] {
            assert!(has_tag(image), "{image}");
        }
        for image in ["app@sha256:ab", "app:1@sha256:ab", "sha256:ab", "/var/lib/images/debian.raw"] {
            assert!(!has_tag(image), "{image}");
        }
    }

    #[test]
    fn many_deployments_share_one_message() {
        let workers: Vec<_> = (0..1000).map(|n| format!("ci/w{n}")).collect();
        let expected = "the image tags of ci/migrate, ci/w0, ci/w1 and 998 more may have moved, but an unchanged deployment \
                        keeps its image\nhint: deploy the current image with: ring deployment rerun ci/migrate; \
                        ring deployment restart NAME for each worker";
        assert_eq!(message(&["ci/migrate".to_owned()], &workers).as_deref(), Some(expected));
        assert_eq!(message(&[], &[]), None);
    }
}
