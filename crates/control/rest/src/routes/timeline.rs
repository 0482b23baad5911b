//! `GET /events`: the timeline of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_api::model::TimelineEvent;
use ring_api::problem::Problem;
use ring_api::query::HistoryQuery;
use ring_state::{ListedRoute, State, Subject, TimelineEntry};
use ring_types::{Name, SubjectKind, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::App;
use crate::auth::Caller;
use crate::body::Json;
use crate::error::Result;
use crate::state_view::{Query, StateView};
use crate::view::problems as view;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_events)]
}

/// Lists what has happened to workloads and nodes, and what users have done, the oldest first.
///
/// `name` selects an object, also a deleted one. A deployment includes its release, routes, volumes, secrets and dependencies. `after` selects
/// the entries with a higher `version`. `limit` keeps the newest entries.
#[utoipa::path(get, path = "/events", tag = "cluster",
    params(("namespace" = Option<String>, Query), ("name" = Option<String>, Query), ("node" = Option<String>, Query),
        ("since" = Option<String>, Query), ("until" = Option<String>, Query), ("level" = Option<String>, Query),
        ("after" = Option<u64>, Query), ("limit" = Option<u32>, Query)),
    responses((status = 200, body = Vec<TimelineEvent>), (status = 400, body = Problem), (status = 409, body = Problem)))]
async fn list_events(
    caller: Caller,
    StateView { state, .. }: StateView,
    Query(query): Query,
) -> Result<Json<Vec<TimelineEvent>>> {
    caller.require_filtered_namespaces(&query)?;
    let query = HistoryQuery::parse(&query)?;
    let related = related(&state, &query);
    let is_wanted = |entry: &&Arc<TimelineEntry>| {
        let subject = &entry.subject;
        let is_on = |node: &String| {
            entry.node.as_ref().is_some_and(|own| own.as_str() == node) || (subject.namespace.is_none() && subject.name == *node)
        };
        is_in_namespace(subject, &query)
            && (query.names.is_empty() || query.names.contains(&subject.name) || related.contains(subject))
            && query.node.as_ref().is_none_or(is_on)
            && query.until.is_none_or(|until| entry.at < until)
            && query.after.is_none_or(|after| entry.version.0 > after)
            && view::may_read_entry(&caller, entry)
    };
    let selected = state.timeline_since(query.since.unwrap_or(Timestamp(i64::MIN))).rev().filter(is_wanted);
    let events = selected.map(|entry| view::event(entry, &caller)).filter(|event| Some(event.level) >= query.level);
    let mut found: Vec<_> = events.take(query.limit.map_or(usize::MAX, |limit| limit as usize)).collect();
    found.sort_by_key(|event| (event.at, event.id));
    Ok(Json(found))
}

/// The events of nodes belong to the story of each namespace.
fn is_in_namespace(subject: &Subject, query: &HistoryQuery) -> bool {
    match (&query.namespace, &subject.namespace) {
        (Some(wanted), Some(own)) => wanted == own.as_str(),
        (Some(_), None) => query.names.is_empty(),
        (None, _) => true,
    }
}

fn related(state: &State, query: &HistoryQuery) -> BTreeSet<Subject> {
    let mut found = BTreeSet::new();
    for one in state.deployments().filter(|one| query.names.iter().any(|name| name == one.spec.name.as_str())) {
        let mut add = |kind, name: String| found.insert(Subject::namespaced(kind, &one.spec.namespace, &name));
        let releases = one.membership.release.iter().map(|name| (SubjectKind::Release, name.to_string()));
        let routes =
            one.spec.routes.iter().flat_map(|route| {
                [(SubjectKind::Route, route.key().to_string()), (SubjectKind::Certificate, route.host.clone())]
            });
        let secrets = one.spec.secret_refs().into_iter().map(|name| (SubjectKind::Secret, name.to_string()));
        let configs = one.spec.config_refs().into_iter().map(|name| (SubjectKind::Config, name.to_string()));
        let volumes = state.local_volumes(one).map(|volume| (SubjectKind::Volume, volume.name.to_string()));
        let needed = one.spec.depends_on.iter().map(|other| (SubjectKind::Deployment, other.deployment.clone()));
        for (kind, name) in releases.chain(routes).chain(secrets).chain(configs).chain(volumes).chain(needed) {
            add(kind, name);
        }
    }
    found.extend(former_routes(state, query));
    found
}

/// A deleted deployment no longer says which routes it had, so it gets those of its namespace that are gone, or older than
/// their present worker.
fn former_routes(state: &State, query: &HistoryQuery) -> BTreeSet<Subject> {
    let entries = || state.timeline_since(Timestamp(i64::MIN));
    let is_deleted = |subject: &Subject| {
        let names = subject.namespace.as_ref().zip(Name::new(&subject.name).ok());
        names.is_some_and(|(namespace, name)| state.deployment_named(namespace, &name).is_none_or(|one| one.deleting))
    };
    let named = entries().filter(|one| one.subject.kind == SubjectKind::Deployment && query.names.contains(&one.subject.name));
    let namespaces: BTreeSet<_> = named.filter(|one| is_deleted(&one.subject)).map(|one| &one.subject.namespace).collect();
    if namespaces.is_empty() {
        return BTreeSet::new();
    }
    let first_entry = |route: &ListedRoute| {
        let owner = Subject::namespaced(SubjectKind::Deployment, &route.namespace, &route.deployment);
        state.timeline_of(&owner).map(|one| one.at).min()
    };
    let owned_since: BTreeMap<_, _> = state.route_list().iter().map(|route| (route.name.clone(), first_entry(route))).collect();
    let of_routes = entries().filter(|one| one.subject.kind == SubjectKind::Route && namespaces.contains(&one.subject.namespace));
    let had_other_owner =
        |one: &&Arc<TimelineEntry>| owned_since.get(&one.subject.name).is_none_or(|since| Some(one.at) < *since);
    of_routes.filter(had_other_owner).map(|one| one.subject.clone()).collect()
}
