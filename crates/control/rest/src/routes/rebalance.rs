//! Moves instances until they are spread evenly over the nodes.

use axum::extract::State as Shared;
use ring_api::model::{Move, MoveState, Rebalance, RebalanceRequest};
use ring_api::query;
use ring_planner::PlannedMove;
use ring_state::{Command, Instance, MigrationRequest, Rebalance as Wanted, State};
use ring_support::threads::compute;
use ring_types::{Goal, NodeId, Rule, Span};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::App;
use crate::auth::Caller;
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};

/// Time after which waiting migrations are cancelled, if the request contains no deadline.
const DEADLINE: Span = Span::seconds(3600);
const MAX_DEADLINE: Span = Span::seconds(24 * 3600);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(preview_rebalance, start_rebalance)]
}

/// The planned and running migrations of a rebalance, for visible deployments. With `under_way`, returns only the running ones,
/// which needs little computation.
#[utoipa::path(get, path = "/nodes/rebalance", tag = "nodes", params(("under_way" = Option<bool>, Query)),
    responses((status = 200, body = Rebalance)))]
async fn preview_rebalance(caller: Caller, view: StateView, Query(query): Query) -> Result<Json<Rebalance>> {
    let state = view.state;
    let planned = if query::flag(&query, "under_way")? { Vec::new() } else { plan(&state).await? };
    Ok(Json(rebalance_view(&state, &caller, &planned)))
}

/// Migrates instances until they are spread evenly over the nodes. Only one instance of each deployment migrates at a time, and
/// its replacement must be ready first.
#[utoipa::path(post, path = "/nodes/rebalance", tag = "nodes", request_body = RebalanceRequest, responses((status = 200, body = Rebalance)))]
async fn start_rebalance(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<RebalanceRequest>,
) -> Result<Json<Rebalance>> {
    let within = deadline(body)?;
    // The plan needs the current state.
    let planned = plan(&app.store.read().await?).await?;
    let moves = planned.iter().map(|one| MigrationRequest { instance: one.instance, to: one.to }).collect();
    let (done, state) = app.commit_and_read(&request, Command::Rebalance(Wanted { moves, within })).await?;
    Ok(Json(Rebalance { revision: done.revision.0, ..rebalance_view(&state, &caller, &planned) }))
}

fn deadline(body: RebalanceRequest) -> Result<Span> {
    let deadline = body.deadline.unwrap_or(DEADLINE);
    if deadline > MAX_DEADLINE {
        let message = format!("deadline must be at most {MAX_DEADLINE}, not {deadline}");
        return Err(ApiError::violation("deadline", "node.rebalance.deadline", Rule::Invalid, message));
    }
    Ok(deadline)
}

/// The plan checks all instances, so it must not block an async thread.
async fn plan(state: &State) -> Result<Vec<PlannedMove>> {
    let state = state.clone();
    let planning = compute(move || ring_planner::rebalance(&state));
    planning.await.map_err(|_| ApiError::internal("the planner failed to plan the migrations"))
}

fn rebalance_view(state: &State, caller: &Caller, planned: &[PlannedMove]) -> Rebalance {
    let one = |planned: &PlannedMove| {
        let instance = state.instance(planned.instance)?;
        Some(Move {
            why: Some(planned.reason.clone()),
            ..migration_view(state, caller, instance, planned.to, MoveState::Planned)?
        })
    };
    let mut migrations: Vec<_> =
        state.migrating_instances().filter_map(|instance| Some((instance.moving.as_deref()?, instance))).collect();
    migrations.sort_by_key(|(pending, _)| pending.order);
    let migrations = migrations.into_iter().filter_map(|(pending, instance)| {
        let phase = match (instance.goal, pending.begun) {
            (Goal::Run, false) => MoveState::Waiting,
            (Goal::Run, true) => MoveState::Starting,
            _ => MoveState::Ending,
        };
        migration_view(state, caller, instance, pending.to, phase)
    });
    Rebalance { moves: planned.iter().filter_map(one).collect(), under_way: migrations.collect(), revision: state.revision().0 }
}

/// Returns `None` if the caller may not access the deployment.
fn migration_view(state: &State, caller: &Caller, instance: &Instance, to: NodeId, phase: MoveState) -> Option<Move> {
    let deployment = state.deployment(instance.deployment).filter(|d| caller.may_access_namespace(&d.spec.namespace))?;
    let name = |node: NodeId| state.node(node).map_or_else(|| node.to_string(), |node| node.name.to_string());
    Some(Move {
        deployment: deployment.id,
        namespace: deployment.spec.namespace.to_string(),
        name: deployment.spec.name.to_string(),
        instance: instance.id,
        from: name(instance.node),
        to: name(to),
        state: phase,
        why: None,
    })
}
