//! The rollback and the abort of a release. Both restore a stored release, so they need the rights for an apply of its contents.

use axum::extract::State as Shared;
use ring_api::model::{self, ReleaseObject, ReleaseReply};
use ring_state::{AbortRelease, Release, ReleaseCommand, ReleaseMember, ReleasePreview, ReleaseTarget, RollbackRelease, State};
use ring_store::Committed;
use ring_types::{DeploymentId, ReleasePolicy, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::history::History;
use super::restored;
use crate::auth::{self, Caller, Resource, Verb};
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::routes::outlook::Outlook;
use crate::{App, clock};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(roll_back_release), routes!(abort_release)]
}

/// Starts a release with the images and configs of an earlier one, and runs no job. A target with configs needs `configs:write`.
/// The reply to a repeated request has no `changes`.
#[utoipa::path(post, path = "/releases/{namespace}/{name}/rollback", tag = "releases", request_body = model::RollbackRelease,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ReleaseReply)))]
async fn roll_back_release(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    history: History,
    Body(body): Body<model::RollbackRelease>,
) -> Result<Json<ReleaseReply>> {
    if body.note.len() > ReleasePolicy::MAX_NOTE {
        let message = format!("the note has more than {} bytes: shorten it", ReleasePolicy::MAX_NOTE);
        return Err(ApiError::violation("note", "release.note", Rule::Invalid, message));
    }
    let restore = Restore { state: app.store.read().await?, app, caller, request, history, dry_run: body.dry_run };
    let History { namespace, name } = &restore.history;
    let command = RollbackRelease {
        target: restore.target(body.if_release),
        // The default changes when a release ends, and the checks are valid for only one target.
        to: body.to.or_else(|| restore.state.default_rollback_target(namespace, name).map(|target| target.number)),
        author: restore.caller.author(),
        note: body.note,
        prune: body.prune,
        id_seed: restore.id_seed(),
        rollout_deadline: Some(restore.app.rollout_deadline),
    };
    restore.run(ReleaseCommand::Rollback(command)).await.map(Json)
}

/// Ends the running release, cancels its updates, and returns to the last successful release. A target with configs needs
/// `configs:write`. The reply to a repeated request has no `changes`.
#[utoipa::path(post, path = "/releases/{namespace}/{name}/abort", tag = "releases", request_body = model::AbortRelease,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ReleaseReply)))]
async fn abort_release(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    history: History,
    Body(body): Body<model::AbortRelease>,
) -> Result<Json<ReleaseReply>> {
    let restore = Restore { state: app.store.read().await?, app, caller, request, history, dry_run: body.dry_run };
    let author = restore.caller.author();
    let command = AbortRelease { target: restore.target(body.if_release), author, id_seed: restore.id_seed() };
    restore.run(ReleaseCommand::Abort(command)).await.map(Json)
}

/// One request, and the current state at its arrival.
struct Restore {
    app: App,
    caller: Caller,
    request: RequestContext,
    history: History,
    state: State,
    dry_run: bool,
}

impl Restore {
    /// Always names the newest release, because another one would make the checks and the changes outdated.
    fn target(&self, if_release: Option<u64>) -> ReleaseTarget {
        let newest = self.history.newest(&self.state).map_or(0, |release| release.number);
        self.history.target(Some(if_release.unwrap_or(newest)))
    }

    fn id_seed(&self) -> DeploymentId {
        DeploymentId(self.request.derive_id("versions").0)
    }

    async fn run(&self, command: ReleaseCommand) -> Result<ReleaseReply> {
        let Self { app, caller, request, history, state, dry_run } = self;
        // The first attempt has changed the history, so a preview of the repetition would describe another rollback.
        if let Some(past) = state.past_request(request.0).filter(|_| !dry_run) {
            return history.reply(app, state, Committed { revision: past.revision, reply: past.reply.clone() }).await;
        }
        let newest = history.newest(state)?;
        let preview = state.preview_release(command.clone(), clock::now())?;
        self.check(&command, &preview)?;
        let mut changes = restored::changes(state, newest, &preview, caller);
        let mut outlook = Outlook::of_change(app, caller, (state, &preview.after), &preview.outcome.deployments).await;
        for change in changes.iter_mut().filter(|one| one.object == ReleaseObject::Deployment) {
            change.warnings.extend(outlook.take_warnings(&change.name));
        }
        let mut reply = ReleaseReply::default();
        if *dry_run {
            (reply.from, reply.revision) = (newest.number, state.revision().0);
            reply.to = restored::release(&preview).and_then(|release| release.rollback_to);
        } else {
            request.check(state, &outlook.consequences)?;
            reply = history.reply(app, state, app.commit(request, command.into()).await?).await?;
        }
        reply.changes = changes;
        reply.consequences = outlook.consequences;
        Ok(reply)
    }

    fn check(&self, command: &ReleaseCommand, preview: &ReleasePreview) -> Result<()> {
        let Some(Release { configs, members, .. }) = restored::release(preview) else { return Ok(()) };
        if !configs.is_empty() {
            self.caller.require(Verb::Write, Resource::Configs)?;
        }
        // A stricter level must not prevent the end of a bad canary, so an abort may keep versions that exist.
        let is_kept = |member: &ReleaseMember| {
            matches!(command, ReleaseCommand::Abort(_)) && member.deployment.is_some_and(|id| self.state.deployment(id).is_some())
        };
        let started = members.iter().filter(|member| !member.runs_once() && !is_kept(member));
        auth::check_security_levels(
            &self.app,
            &self.caller,
            started.map(|member| (member.spec.name.as_str(), &*member.spec)),
            &self.state,
        )
    }
}
