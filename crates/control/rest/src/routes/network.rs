//! Requests for the cluster network.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{ConfigureNetwork, NetworkNamespace, NetworkStatus, ObjectReply, PathCheck, SetNamespaceNetwork, Tunnels};
use ring_api::query;
use ring_state::{Command, MemberState, State};
use ring_types::network::{AddressPlan, CheckTargets, Ipv4Net, PathResult};
use ring_types::{Name, NodeId, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::{Caller, Resource, Verb};
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(get_network, configure_network),
        routes!(set_namespace_network),
        routes!(get_node_tunnels),
        routes!(check_node_paths),
    ]
}

/// The cluster network with its nodes and the visible namespaces.
#[utoipa::path(get, path = "/network", tag = "cluster", responses((status = 200, body = NetworkStatus)))]
async fn get_network(caller: Caller, view: StateView) -> Json<NetworkStatus> {
    Json(view::network(&view.state, |name| caller.may_access_namespace(name)))
}

/// Enables or disables the cluster network. The range can change only while no instance has an address.
#[utoipa::path(put, path = "/network", tag = "cluster", request_body = ConfigureNetwork,
    responses((status = 200, body = NetworkStatus)))]
async fn configure_network(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<ConfigureNetwork>,
) -> Result<Json<ObjectReply<NetworkStatus>>> {
    let plan = requested_plan(&app.store.read().await?, &body)?;
    let (done, state) = app.commit_and_read(&request, Command::ConfigureNetwork { enabled: body.enabled, plan }).await?;
    Ok(Json(ObjectReply { object: view::network(&state, |name| caller.may_access_namespace(name)), revision: done.revision.0 }))
}

/// Completes the request with the current values. `None` keeps the plan.
fn requested_plan(state: &State, body: &ConfigureNetwork) -> Result<Option<AddressPlan>> {
    if body.range.is_none() && body.node_prefix.is_none() {
        return Ok(None);
    }
    let invalid = |message: &str| {
        let (field, reason) = message.split_once(": ").unwrap_or(("range", message));
        ApiError::violation(field, &format!("network.{field}"), Rule::Invalid, reason)
    };
    let current = state.address_plan();
    let range = match &body.range {
        Some(text) => text.parse::<Ipv4Net>().map_err(|_| invalid("range: write an IPv4 network such as 10.56.0.0/13"))?,
        None => current.map_or_else(|| default_range(state), |plan| plan.range),
    };
    let node_prefix = body.node_prefix.or(current.map(|plan| plan.node_prefix)).unwrap_or(AddressPlan::NODE_PREFIX);
    let plan = AddressPlan { range, node_prefix };
    plan.check(AddressPlan::DEFAULT_RANGES[0]).map_err(|message| invalid(&message))?;
    Ok(Some(plan))
}

/// The default range that overlaps the networks of the fewest nodes.
fn default_range(state: &State) -> Ipv4Net {
    let overlaps = |range: &Ipv4Net| state.nodes().filter_map(|node| node.info.network.as_ref()?.overlap(*range)).count();
    AddressPlan::DEFAULT_RANGES.into_iter().min_by_key(overlaps).unwrap_or(AddressPlan::DEFAULT_RANGES[0])
}

/// Enables or disables the cluster network for new instances of a namespace. Running instances do not change.
#[utoipa::path(put, path = "/namespaces/{name}/network", tag = "namespaces", params(("name" = String, Path)),
    request_body = SetNamespaceNetwork, responses((status = 200, body = NetworkNamespace)))]
async fn set_namespace_network(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(name): Id<Name>,
    Body(body): Body<SetNamespaceNetwork>,
) -> Result<Json<ObjectReply<NetworkNamespace>>> {
    let command = Command::SetNamespaceNetwork { name: name.clone(), enabled: body.enabled };
    let (done, state) = app.commit_and_read(&request, command).await?;
    let changed = state.namespace(&name).ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, &name))?;
    Ok(Json(ObjectReply { object: view::network_namespace(&state, changed), revision: done.revision.0 }))
}

/// The tunnels of a node. If the node has none or does not answer, `problem` contains the reason.
#[utoipa::path(get, path = "/nodes/{id}/tunnels", tag = "nodes",
    params(("id" = String, Path), ("test" = Option<bool>, Query, description = "Probe all peers first, also with large packets")),
    responses((status = 200, body = Tunnels)))]
async fn get_node_tunnels(
    Shared(app): Shared<App>,
    view: StateView,
    Id(id): Id<NodeId>,
    Query(query): Query,
) -> Result<Json<Tunnels>> {
    let test = query::flag(&query, "test")?;
    let node = view.state.node(id).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, id))?;
    let overlap = view.state.address_plan().zip(node.info.network.as_ref()).and_then(|(plan, host)| host.overlap(plan.range));
    let node = view::network_node(&view.state, node);
    if !node.has_tunnel() {
        let problem = node.problem.unwrap_or_else(|| "the node has no tunnel; see: ring network status".to_owned());
        return Ok(Json(Tunnels { problem: Some(problem), ..Tunnels::default() }));
    }
    let mut tunnels = match app.agents.tunnels(id, test).await {
        Ok(status) => Tunnels::new(&node.name, status),
        Err(error) => Tunnels { problem: Some(format!("{error}; check that its agent runs")), ..Tunnels::default() },
    };
    // The host can get a route into the range after it has got its block.
    if overlap.is_some() {
        tunnels.problem = tunnels.problem.or(node.problem);
    }
    if tunnels.device.is_none() && view.state.network_enabled() {
        tunnels.problem.get_or_insert_with(|| "the tunnel has not started; try again, or read the log of the agent".to_owned());
    }
    Ok(Json(tunnels))
}

/// Tests DNS and TCP from the network of the instances of a node. A node that does not answer has tested no path.
#[utoipa::path(get, path = "/nodes/{id}/paths", tag = "nodes",
    params(("id" = String, Path), ("target" = Option<String>, Query,
        description = "`HOST:PORT` for the test of outgoing traffic. Needs `nodes:write` and access to all namespaces")),
    responses((status = 200, body = Vec<PathCheck>), (status = 422, body = ring_api::problem::Problem)))]
async fn check_node_paths(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Id(id): Id<NodeId>,
    Query(query): Query,
) -> Result<Json<Vec<PathCheck>>> {
    let target = query::value(&query, "target");
    if let Some(target) = &target {
        // The result reveals the open ports of the networks behind the node.
        caller.require(Verb::Write, Resource::Nodes)?;
        caller.require_all_namespaces()?;
        CheckTargets::parse_target(target)
            .map_err(|reason| ApiError::violation("target", "network.target", Rule::Invalid, &reason))?;
    }
    let node = view.state.node(id).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, id))?;
    let results = if view::network_node(&view.state, node).has_tunnel() {
        let members = view.state.members().filter(|member| member.state != MemberState::Removed);
        let targets = CheckTargets { target, control_nodes: members.map(|member| member.address.clone()).collect() };
        app.agents.check_paths(id, &targets).await.unwrap_or_else(|error| PathResult::all_untested(&error.to_string()))
    } else {
        PathResult::all_untested("the node has no tunnel; see: ring network status")
    };
    Ok(Json(results.into_iter().map(|one| PathCheck::new(one.path, one.passed, one.detail, one.remedy)).collect()))
}
