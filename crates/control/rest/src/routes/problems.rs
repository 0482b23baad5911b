//! Requests for problems and silences.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{OpenProblem, PutSilence, Silence};
use ring_api::problem::Problem;
use ring_state::{Command, ProblemCommand, State, Subject, Symptom};
use ring_support::threads::compute;
use ring_types::{Name, Rule, Span, SubjectKind};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::namespaced::namespace_filter;
use crate::auth::Caller;
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::view::problems as view;
use crate::{App, problems};

const MAX_SILENCE: Span = Span::seconds(30 * 24 * 3600);

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_problems), routes!(list_silences, put_silence)]
}

/// Lists the problems that the caller may see, the most urgent first. `namespace` keeps those without a namespace.
#[utoipa::path(get, path = "/problems", tag = "cluster", params(("namespace" = Option<String>, Query)),
    responses((status = 200, body = Vec<OpenProblem>)))]
async fn list_problems(
    Shared(app): Shared<App>,
    caller: Caller,
    StateView { state, .. }: StateView,
    Query(query): Query,
) -> Result<Json<Vec<OpenProblem>>> {
    caller.require_filtered_namespaces(&query)?;
    let is_wanted = namespace_filter(caller.clone(), &query);
    let list = compute(move || {
        let is_visible =
            |one: &Symptom| view::may_read(&caller, &one.subject) && one.subject.namespace.as_ref().is_none_or(&is_wanted);
        let now = app.store.now();
        let found = problems::current(&state, now, app.alerts, is_visible);
        found.into_iter().map(|symptom| view::problem(&state, symptom, &caller, now)).collect()
    });
    list.await.map(Json).map_err(ApiError::internal)
}

/// Lists the silences that have not expired.
#[utoipa::path(get, path = "/silences", tag = "webhooks", responses((status = 200, body = Vec<Silence>)))]
async fn list_silences(Shared(app): Shared<App>, view: StateView) -> Json<Vec<Silence>> {
    Json(view.state.silences(app.store.now()).map(|one| silence(one)).collect())
}

/// Holds back new alerts of a target for a time. Its problems stay in the list.
#[utoipa::path(put, path = "/silences", tag = "webhooks", request_body = PutSilence,
    responses((status = 200, body = Silence), (status = 404, body = Problem), (status = 422, body = Problem)))]
async fn put_silence(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<PutSilence>,
) -> Result<Json<Silence>> {
    if body.duration > MAX_SILENCE {
        return Err(ApiError::violation("duration", "silence.duration", Rule::Range, "a silence lasts at most 30 days"));
    }
    let (state, now) = (app.store.read().await?, app.store.now());
    let mut known = targets(&state);
    known.extend(state.silences(now).map(|one| one.target.clone()));
    // A mistyped target would silence nothing.
    let with_kinds = [SubjectKind::Deployment, SubjectKind::Node].map(|kind| format!("{kind}/{}", body.target));
    let target =
        std::iter::once(body.target.clone()).chain(with_kinds).find(|target| known.contains(target)).ok_or_else(|| {
            ApiError::new(ErrorCode::ObjectNotFound, format!("target '{}' not found", body.target)).hint(
                "write NAMESPACE/NAME for a deployment, or one such as node/h2, volume/shop/data, namespace/shop or cluster",
            )
        })?;
    let command = ProblemCommand::Silence { target: target.clone(), duration: body.duration, author: caller.actor() };
    app.commit(&request, Command::Problems(command)).await?;
    Ok(Json(silence(&ring_state::Silence { target, until: now + body.duration, author: caller.actor() })))
}

fn targets(state: &State) -> Vec<String> {
    let within = |kind, namespace: &Name, name: &dyn ToString| Subject::namespaced(kind, namespace, &name.to_string());
    let mut subjects = vec![Subject::CLUSTER];
    subjects.extend(state.problems().map(|one| one.symptom.subject.clone()));
    subjects.extend(state.deployments().map(|one| Subject::of(one)));
    subjects.extend(state.releases().map(|one| within(SubjectKind::Release, &one.namespace, &one.name)));
    subjects.extend(state.volumes().map(|one| within(SubjectKind::Volume, &one.namespace, &one.name)));
    subjects.extend(state.route_list().iter().map(|one| within(SubjectKind::Route, &one.namespace, &one.name)));
    subjects.extend(state.tls_hosts().iter().map(|one| within(SubjectKind::Certificate, &one.namespace, &one.host)));
    subjects.extend(state.nodes().map(|one| Subject::global(SubjectKind::Node, &one.name)));
    subjects.extend(state.members().map(|one| Subject::global(SubjectKind::ControlNode, &one.name)));
    subjects.extend(state.backup_targets().map(|one| Subject::global(SubjectKind::BackupTarget, &one.name)));
    subjects.iter().map(Subject::reference).chain(state.namespaces().map(|one| format!("namespace/{}", one.name))).collect()
}

fn silence(stored: &ring_state::Silence) -> Silence {
    let mut view = Silence::default();
    (view.target, view.until, view.author) = (stored.target.clone(), stored.until, stored.author.clone());
    view
}
