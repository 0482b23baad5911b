//! Requests for the output of a namespace. The state does not know removed instances, so all nodes can have a part of it.

use std::collections::BTreeSet;

use axum::extract::State as Shared;
use axum::http::HeaderMap;
use axum::response::Response;
use futures::{StreamExt as _, stream};
use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::LogSearchQuery;
use ring_dispatcher::{check_pattern, namespace_key};
use ring_proto::agent::v1::{LogSearch, LogSelection};
use ring_state::{AuditObject, Deployment, Instance, State};
use ring_types::{DeploymentId, Epoch, InstanceId, InstanceState, Name, NodeId, NodeStatus};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::search::{SearchEvents, node_gap};
use super::{expects_output, matches_instance};
use crate::auth::{Caller, Verb};
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::routes::sse;
use crate::routes::stream_auth::StreamAuthorization;
use crate::state_view::{Query, StateView};
use crate::{App, audit};

/// Highest number of nodes that delete at the same time.
const MAX_DELETIONS: usize = 128;
/// Highest length of the list of deployments in an audit record.
const MAX_AUDITED: usize = 200;

pub(super) fn route() -> UtoipaMethodRouter<App> {
    routes!(search_namespace_logs, delete_namespace_logs)
}

/// Searches the output of a namespace, ordered by time.
///
/// The reply is a stream of server-sent events, each with a `LogSearchEvent`. A gap names each node that did not answer. The last
/// of them has `end`. An interrupted search cannot be continued, so `Last-Event-ID` gets the status 409.
///
/// `deployment` is a name or an id, and can be repeated. `all` includes the archived output of removed instances. `grep` is a
/// regular expression. `until` is exclusive. `tail` counts the selected lines of each instance. Unknown parameters are rejected.
#[utoipa::path(get, path = "/namespaces/{name}/logs", tag = "namespaces",
    params(("name" = String, Path), ("deployment" = Option<String>, Query), ("all" = Option<bool>, Query),
        ("since" = Option<String>, Query), ("until" = Option<String>, Query), ("grep" = Option<String>, Query),
        ("tail" = Option<u32>, Query), ("container" = Option<String>, Query), ("index" = Option<u32>, Query)),
    responses((status = 200, content(("text/event-stream"))), (status = 409, body = ring_api::problem::Problem)))]
async fn search_namespace_logs(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    headers: HeaderMap,
    request: RequestContext,
    Id(name): Id<Name>,
    Query(query): Query,
) -> Result<Response> {
    let query = LogSearchQuery::parse(&query)?;
    let selection = select(&view.state, &caller, &name, &query)?;
    if let Some(pattern) = &query.grep {
        check_pattern(pattern).map_err(ApiError::invalid_pattern)?;
    }
    if sse::last_id(&headers).is_some() {
        return Err(ApiError::new(ErrorCode::ObjectState, "the search was interrupted, so its result is incomplete")
            .hint("start the search again"));
    }
    let authorization = StreamAuthorization::new(&app, &caller, Verb::Read)?;
    app.audit.add(audit::allowed_record(&request.1, Some(&name), Some(audit_object(&name, &query))));
    let instances = started_instances(&view.state, &name, &query);
    let used: BTreeSet<NodeId> = instances.iter().map(|instance| instance.node).collect();
    let expected: BTreeSet<InstanceId> = instances.iter().map(|i| i.id).filter(|id| expects_output(&view.state, *id)).collect();
    let mut nodes = registered_nodes(&view.state);
    nodes.retain(|(id, _)| query.all || used.contains(id));
    let search = LogSearch {
        selection: Some(selection),
        archived: query.all,
        since_ms: query.since.map(|time| time.0),
        until_ms: query.until.map(|time| time.0),
        pattern: query.grep,
        tail: query.tail,
        instance: query.container,
        slot: query.index,
    };
    Ok(sse::respond(SearchEvents::new(&app, nodes, search, expected), authorization, app.stop.clone()))
}

/// Deletes the archived output of a namespace on all nodes.
///
/// `deployment` is a name or an id, and can be repeated. The output of existing instances stays. `gaps` names the nodes that did
/// not confirm the deletion. They keep their files until the request is repeated.
#[utoipa::path(delete, path = "/namespaces/{name}/logs", tag = "namespaces",
    params(("name" = String, Path), ("deployment" = Option<String>, Query)),
    responses((status = 200, body = model::DeletedLogs)))]
async fn delete_namespace_logs(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(name): Id<Name>,
    Query(query): Query,
) -> Result<Json<model::DeletedLogs>> {
    let query = LogSearchQuery::parse(&query)?;
    let selection = select(&view.state, &caller, &name, &query)?;
    let mut plain = LogSearchQuery::default();
    plain.deployments.clone_from(&query.deployments);
    if query != plain {
        return Err(ApiError::new(ErrorCode::RequestQuery, "a deletion accepts only the query parameter 'deployment'"));
    }
    app.record_audit(audit::allowed_record(&request.1, Some(&name), Some(audit_object(&name, &query)))).await?;
    let (agents, selection) = (&app.agents, &selection);
    // The view of a change is the local copy, which can lack a new node.
    let nodes = registered_nodes(&app.store.read().await?);
    let requests = stream::iter(nodes).map(|(id, node)| async move { (node, agents.delete_logs(id, selection.clone()).await) });
    let results: Vec<_> = requests.buffer_unordered(MAX_DELETIONS).collect().await;
    let mut reply = model::DeletedLogs::default();
    for (node, result) in results {
        match result {
            Ok(deleted) => {
                reply.instances = reply.instances.saturating_add(deleted.instances);
                reply.bytes = reply.bytes.saturating_add(deleted.bytes);
            }
            Err(error) => reply.gaps.push(node_gap(&node, error.to_string())),
        }
    }
    reply.gaps.sort_by(|a, b| a.node.cmp(&b.node));
    Ok(Json(reply))
}

/// Checks the access to the namespace.
fn select(state: &State, caller: &Caller, name: &Name, query: &LogSearchQuery) -> Result<LogSelection> {
    caller.require_namespace(name)?;
    let namespace = state.namespace(name).ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, name))?;
    let deployments = query.deployments.clone();
    Ok(LogSelection { namespace: name.to_string(), namespace_key: namespace_key(namespace), deployments })
}

fn audit_object(name: &Name, query: &LogSearchQuery) -> AuditObject {
    // The pattern is omitted, because it can be a secret.
    let outcome = query.deployments.join(", ").chars().take(MAX_AUDITED).collect();
    AuditObject { kind: "namespace".to_owned(), name: name.to_string(), id: String::new(), outcome }
}

/// The ids and names of the nodes that can have output.
fn registered_nodes(state: &State) -> Vec<(NodeId, String)> {
    let registered = state.nodes().filter(|node| node.status != NodeStatus::Joining || node.epoch != Epoch(0));
    registered.map(|node| (node.id, node.name.to_string())).collect()
}

/// The selected instances that still exist.
fn started_instances<'a>(state: &'a State, namespace: &'a Name, query: &LogSearchQuery) -> Vec<&'a Instance> {
    let mut found: Vec<&'a Instance> = Vec::new();
    for deployment in state.deployments_in(namespace) {
        if query.deployments.is_empty() || query.deployments.iter().any(|text| is_named(deployment, text)) {
            found.extend(state.instances_of(deployment.id).map(|instance| &**instance));
        }
    }
    found.retain(|instance| {
        (InstanceState::Starting..InstanceState::Removed).contains(&instance.state)
            && query.index.is_none_or(|index| index == instance.slot)
            && query.container.as_deref().is_none_or(|named| matches_instance(instance, named))
    });
    found
}

fn is_named(deployment: &Deployment, text: &str) -> bool {
    deployment.spec.name.as_str() == text
        || deployment.manifest_name().as_str() == text
        || text.parse::<DeploymentId>().is_ok_and(|id| id == deployment.id)
}
