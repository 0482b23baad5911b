//! The four routes of each resource: list, get, create and delete. They check the namespace of the caller, so no kind can omit that.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::routing;
use ring_api::model::{ObjectReply, RevisionReply};
use ring_api::resource::Resource;
use ring_state::{Command, NamedObject, State};
use ring_store::Committed;
use ring_types::Name;
use utoipa_axum::router::UtoipaMethodRouter;

use super::namespaced::namespace_filter;
use super::resource_openapi::{self, Descriptions};
use crate::App;
use crate::auth::{self, Caller, Verb};
use crate::body::{Body, Id, Json};
use crate::commit::{self, RequestContext};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};

/// The part of a [`Resource`] that only the server knows: its rows in the state, and its commands.
pub(super) trait Served: Resource {
    /// The stored form.
    type Row: NamedObject<Id = Self::Id>;

    const DESCRIPTIONS: Descriptions;
    /// The verb of `POST` in the operation id and in the audit log.
    const CREATE_VERB: &'static str = "create";

    /// The object in the form of the API.
    fn view(state: &State, row: &Self::Row) -> Self;

    /// The reply to `GET`, which can depend on the query.
    fn view_one(_: &Caller, state: &State, row: &Self::Row, _query: &str) -> Result<Self> {
        Ok(Self::view(state, row))
    }

    /// Checks the body and commits it. The names are already valid, and the caller may use the namespace.
    fn create(change: &Change, namespace: Name, name: Name, body: Self::Create)
    -> impl Future<Output = Result<Committed>> + Send;

    /// Commits the deletion. The caller may access the object, but a repeated request can find it already deleted.
    fn delete(change: &Change, id: Self::Id, query: &str) -> impl Future<Output = Result<Committed>> + Send;

    /// Routes in addition to the common four.
    fn own_routes() -> Vec<UtoipaMethodRouter<App>> {
        Vec::new()
    }
}

/// A request that changes an object.
pub(super) struct Change {
    pub(super) app: App,
    pub(super) caller: Caller,
    pub(super) request: RequestContext,
    /// The local copy, which can be outdated. The state machine checks each command again.
    pub(super) state: State,
}

impl FromRequestParts<App> for Change {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self> {
        Ok(Self {
            app: app.clone(),
            caller: Caller::from_request_parts(parts, app).await?,
            state: StateView::from_request_parts(parts, app).await?.state,
            request: RequestContext::from_request_parts(parts, app).await?,
        })
    }
}

impl Change {
    pub(super) async fn commit(&self, command: Command) -> Result<Committed> {
        self.app.commit(&self.request, command).await
    }

    /// Reads the object after its change. The name finds it, because the state machine can keep an earlier id.
    pub(super) async fn reply<T: Served>(&self, done: Committed, namespace: &Name, name: &Name) -> Result<Json<ObjectReply<T>>> {
        let state = self.app.wait_applied(&done).await?;
        let row = T::Row::by_name(&state, namespace, name).ok_or_else(|| not_found::<T>(name))?;
        Ok(Json(ObjectReply { object: T::view(&state, row), revision: done.revision.0 }))
    }
}

/// All routes of a kind with their descriptions, grouped by path.
pub(super) fn routes<T: Served>() -> Vec<UtoipaMethodRouter<App>> {
    let of_list = resource_openapi::of_list::<T>(&T::DESCRIPTIONS, T::CREATE_VERB);
    let of_object = resource_openapi::of_object::<T>(&T::DESCRIPTIONS);
    let mut routes = vec![
        (resource_openapi::schemas::<T>(), of_list, routing::get(list::<T>).post(create::<T>)),
        (Vec::new(), of_object, routing::get(get::<T>).delete(delete::<T>)),
    ];
    routes.extend(T::own_routes());
    routes
}

/// The name in the audit log, if the route belongs to this kind.
pub(super) fn action<T: Served>(path: &str, verb: &str) -> Option<String> {
    let verb = match path.strip_prefix(T::PATH)? {
        "" if verb == "create" => T::CREATE_VERB,
        rest if rest.is_empty() || rest.starts_with("/{id}") => verb,
        _ => return None,
    };
    Some(format!("{}.{verb}", T::NOUN.replace(' ', "-")))
}

/// Returns the row if the caller may access it. A row of another namespace looks like a missing one.
pub(super) fn find_visible<'a, T: Served>(state: &'a State, caller: &Caller, id: T::Id) -> Result<&'a T::Row> {
    let row: &T::Row = T::Row::by_id(state, id).ok_or_else(|| not_found::<T>(id))?;
    let (namespace, _) = row.names();
    if caller.may_access_namespace(namespace) { Ok(row) } else { Err(not_found::<T>(id).with_denied_namespace(namespace)) }
}

fn not_found<T: Resource>(reference: impl std::fmt::Display) -> ApiError {
    ApiError::new(T::NOT_FOUND, format!("{} '{reference}' not found", T::NOUN))
}

async fn list<T: Served>(caller: Caller, view: StateView, Query(query): Query) -> Json<Vec<T>> {
    let is_selected = namespace_filter(caller, &query);
    let mut rows: Vec<&T::Row> = T::Row::all(&view.state).map(|row| &**row).filter(|row| is_selected(row.names().0)).collect();
    rows.sort_by_key(|&row| row.names());
    Json(rows.into_iter().map(|row| T::view(&view.state, row)).collect())
}

async fn get<T: Served>(caller: Caller, view: StateView, Id(id): Id<T::Id>, Query(query): Query) -> Result<Json<T>> {
    T::view_one(&caller, &view.state, find_visible::<T>(&view.state, &caller, id)?, &query).map(Json)
}

async fn create<T: Served>(change: Change, Body(body): Body<T::Create>) -> Result<Json<ObjectReply<T>>> {
    let (namespace, name) = T::requested_names(&body);
    let (namespace, name) = (commit::parse_name("namespace", namespace)?, commit::parse_name("name", name)?);
    change.caller.require_namespace(&namespace)?;
    if change.state.namespace(&namespace).is_none() {
        // The command also creates the namespace.
        change.caller.require(Verb::Write, auth::Resource::Namespaces)?;
    }
    let done = T::create(&change, namespace.clone(), name.clone(), body).await?;
    change.reply(done, &namespace, &name).await
}

async fn delete<T: Served>(change: Change, Id(id): Id<T::Id>, Query(query): Query) -> Result<Json<RevisionReply>> {
    // A repeated request can find the object already deleted, and must get its first reply again. So the commit decides about a
    // missing object, unless the caller has limited namespaces: the object could be newer than the local copy, and foreign.
    if T::Row::by_id(&change.state, id).is_some() || !change.caller.token.namespaces.is_empty() {
        find_visible::<T>(&change.state, &change.caller, id)?;
    }
    let done = T::delete(&change, id, &query).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
