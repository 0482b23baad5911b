//! Releases in the form of the API.

use ring_api::manifest::{release_to_manifest, to_manifest};
use ring_api::model;
use ring_state::{Config, Release, ReleaseMember, State};
use ring_types::ReleasePolicy;
use serde_json::{Map, Value};

use super::differences::stored_contents;
use crate::auth::{Caller, Resource, Verb};

pub(crate) fn release(stored: &Release) -> model::Release {
    let mut release = model::Release::default();
    release.namespace = stored.namespace.to_string();
    release.name = stored.name.to_string();
    release.number = stored.number;
    release.status = stored.status;
    release.message.clone_from(&stored.message);
    release.author.clone_from(&stored.author);
    release.note.clone_from(&stored.note);
    release.created_at = stored.created_at;
    release.ended_at = stored.ended_at;
    release.watched_until = stored.watched_until();
    release.failed_member = stored.failed_member.as_ref().map(ToString::to_string);
    release.files.clone_from(&stored.files);
    release.on_failure = stored.on_failure;
    release.rollback_to = stored.rollback_to;
    release.members = stored.members.iter().map(member).collect();
    release.configs = stored.configs.keys().cloned().collect();
    release
}

fn member(stored: &ReleaseMember) -> model::ReleaseMember {
    let mut member = model::ReleaseMember::new(stored.spec.name.as_str(), stored.spec.kind);
    member.id = stored.deployment;
    member.image.clone_from(&stored.spec.image);
    member.image_digest.clone_from(&stored.image_digest);
    member
}

/// The release with its manifest, which has the configs only if the caller may read them.
pub(crate) fn release_details(state: &State, stored: &Release, caller: &Caller) -> model::ReleaseDetails {
    let mut details = model::ReleaseDetails::default();
    details.release = release(stored);
    let deployments =
        stored.members.iter().map(|member| (member.spec.name.to_string(), to_manifest(&member.spec.without_private())));
    let watch = Some(stored.watch).filter(|watch| *watch != ReleasePolicy::WATCH && stored.rollback_to.is_none());
    let policy = ReleasePolicy { name: stored.name.clone(), on_failure: stored.on_failure, watch };
    details.manifest.insert("release".to_owned(), release_to_manifest(&policy));
    details.manifest.insert("deployments".to_owned(), deployments.collect());
    if !stored.configs.is_empty() && caller.has_permission(Verb::Read, Resource::Configs) {
        let configs: Map<_, _> = state.release_configs(stored).map(|one| (one.name.to_string(), config(one))).collect();
        details.manifest.insert("configs".to_owned(), configs.into());
    }
    details
}

fn config(stored: &Config) -> Value {
    let mut config = stored_contents(stored).shown;
    config["namespace"] = stored.namespace.as_str().into();
    config["name"] = stored.name.as_str().into();
    config
}
