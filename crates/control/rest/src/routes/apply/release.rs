//! The options of an apply that concern its release.

use ring_api::manifest::Manifest;
use ring_api::model::AppliedRelease;
use ring_api::query::{self, QueryError};
use ring_state::{ReleaseTarget, State, limits};
use ring_types::{Name, OnReleaseFailure, ReleasePolicy, Span};

use crate::auth::{Caller, Resource, Verb};
use crate::error::Result;

const MAX_FILE_NAME: usize = 255;

/// The release of a manifest, completed by the request.
pub(super) struct ReleaseOptions {
    pub(super) target: ReleaseTarget,
    pub(super) on_failure: OnReleaseFailure,
    pub(super) author: String,
    pub(super) note: String,
    pub(super) prune: bool,
    pub(super) partial: bool,
    pub(super) files: Vec<String>,
    pub(super) spared: Vec<String>,
    pub(super) watch: Span,
}

impl ReleaseOptions {
    /// `None` for a manifest without a release. Its request must then have none of the options, because they would have no effect.
    pub(super) fn parse(query: &str, manifest: &Manifest, caller: &Caller) -> Result<Option<Self>> {
        let (note, prune) = (query::value(query, "note"), query::flag(query, "prune")?);
        let partial = query::flag(query, "partial")?;
        let if_release = query::parse_query_value(query, "if_release")?;
        let invalid = |key: &str, reason: String| Err(QueryError { key: key.to_owned(), reason }.into());
        let Some((policy, first)) = manifest.release.as_ref().zip(manifest.deployments.first()) else {
            let options =
                [("note", note.is_some()), ("prune", prune), ("partial", partial), ("if_release", if_release.is_some())];
            let Some((key, _)) = options.into_iter().find(|(_, is_set)| *is_set) else { return Ok(None) };
            return invalid(key, "the manifest has no release: add `release: NAME` to it, or omit the parameter".to_owned());
        };
        if partial && prune {
            return invalid(
                "prune",
                "a partial manifest does not show which deployments have left: omit the parameter".to_owned(),
            );
        }
        let note = note.unwrap_or_default();
        if note.len() > ReleasePolicy::MAX_NOTE {
            return invalid("note", format!("the note has more than {} bytes: shorten it", ReleasePolicy::MAX_NOTE));
        }
        let target = ReleaseTarget { namespace: first.spec.namespace.clone(), name: policy.name.clone(), if_release };
        let files = query::values(query, "file");
        if files.len() > limits::FILES_PER_RELEASE || files.iter().any(|name| name.len() > MAX_FILE_NAME) {
            let limit = limits::FILES_PER_RELEASE;
            return invalid(
                "file",
                format!("a release stores {limit} names of {MAX_FILE_NAME} bytes at most: omit the parameter"),
            );
        }
        let spared = query::values(query, "spare");
        if spared.len() > limits::DEPLOYMENTS_PER_APPLY || spared.iter().any(|name| Name::new(name).is_err()) {
            return invalid("spare", format!("write at most {} names of deployments", limits::DEPLOYMENTS_PER_APPLY));
        }
        Ok(Some(Self {
            target,
            on_failure: policy.on_failure,
            author: caller.author(),
            note,
            prune,
            partial,
            files,
            spared,
            watch: policy.watch.unwrap_or(ReleasePolicy::WATCH),
        }))
    }

    /// An automatic rollback writes the configs of the last successful release for the caller.
    pub(super) fn check_permissions(&self, caller: &Caller, state: &State) -> Result<()> {
        let fallback = state.last_succeeded_release(&self.target.namespace, &self.target.name);
        if self.on_failure == OnReleaseFailure::Rollback && fallback.is_some_and(|release| !release.configs.is_empty()) {
            caller.require(Verb::Write, Resource::Configs)?;
        }
        Ok(())
    }
}

/// The services that a partial manifest omits have not left it, even if no successful release has them.
pub(super) fn without_omitted(mut applied: AppliedRelease, is_partial: bool) -> AppliedRelease {
    applied.left.retain(|_| !is_partial);
    applied
}
