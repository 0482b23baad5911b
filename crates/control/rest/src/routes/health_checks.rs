//! Results of health checks. Only the node of an instance stores single probes, so the nodes are asked.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State as Shared;
use futures::{StreamExt as _, stream};
use ring_api::model::{self, HealthCheckStatus};
use ring_api::query::HealthCheckQuery;
use ring_dispatcher::AgentRequestError;
use ring_proto::agent::v1::ProbeResult;
use ring_state::{Deployment, Instance, State};
use ring_types::{DeploymentId, InstanceState, Span, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::error::Result;
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// Number of results without `limit`.
const LIMIT: u32 = 100;
/// Highest number of results.
const MAX_LIMIT: u32 = 10_000;
/// Highest number of concurrent requests to agents.
const MAX_CONCURRENT: usize = 64;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_health_checks)]
}

/// Results of the health checks of a deployment, newest first. The control node requests them from the nodes.
#[utoipa::path(get, path = "/deployments/{id}/health-checks", tag = "deployments",
    params(("id" = String, Path), ("latest" = Option<bool>, Query), ("limit" = Option<u32>, Query)),
    responses((status = 200, body = Vec<model::HealthCheckResult>)))]
async fn get_health_checks(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Json<Vec<model::HealthCheckResult>>> {
    let query = HealthCheckQuery::parse(&query)?;
    let deployment = find(&view.state, &caller, id)?;
    let limit = query.limit.unwrap_or(LIMIT).min(MAX_LIMIT);
    let requests = stream::iter(probed(&view.state, &deployment, query.latest)).map(|instance| {
        let (app, state, deployment) = (&app, &view.state, &deployment);
        async move {
            // A limit could exclude the last result of a check, so `latest` requests all results.
            let history_limit = if query.latest { 0 } else { limit };
            let probes = app.agents.health_history(instance.node, instance.id, history_limit).await;
            check_results(state, deployment, &instance, probes, query.latest)
        }
    });
    let mut found = requests.buffer_unordered(MAX_CONCURRENT).concat().await;
    // Unreachable instances come first, so that the limit never hides them.
    found.sort_by_key(|r| (r.status != HealthCheckStatus::Unreachable, std::cmp::Reverse(r.started_at), r.instance, r.check));
    let unreachable = found.iter().take_while(|r| r.status == HealthCheckStatus::Unreachable).count();
    found.truncate(unreachable + limit as usize);
    Ok(Json(found))
}

/// Instances that can have results. `latest` includes only running instances.
fn probed(state: &State, deployment: &Deployment, latest: bool) -> Vec<Arc<Instance>> {
    if deployment.spec.checks().next().is_none() {
        return Vec::new();
    }
    let until = if latest { InstanceState::Exited } else { InstanceState::Removed };
    let is_selected = |i: &&Arc<Instance>| (InstanceState::Running..until).contains(&i.state);
    state.instances_of(deployment.id).filter(is_selected).cloned().collect()
}

fn check_results(
    state: &State,
    deployment: &Deployment,
    instance: &Instance,
    probes: std::result::Result<Vec<ProbeResult>, AgentRequestError>,
    latest: bool,
) -> Vec<model::HealthCheckResult> {
    let blank = model::HealthCheckResult {
        id: instance.id.to_string(),
        deployment_id: deployment.id,
        instance: instance.id,
        node: state.node(instance.node).map_or_else(|| instance.node.to_string(), |node| node.name.to_string()),
        check: None,
        check_type: None,
        status: HealthCheckStatus::Unreachable,
        message: None,
        created_at: None,
        started_at: None,
        finished_at: None,
    };
    match probes {
        Ok(probes) => {
            let newest = probes.iter().rev();
            let mut seen = BTreeSet::new();
            let selected = newest.filter(|probe| !latest || seen.insert(probe.check));
            selected.map(|probe| check_result(deployment, blank.clone(), probe)).collect()
        }
        // The instance has ended, and its node has deleted the results.
        Err(AgentRequestError::NotFound) => Vec::new(),
        Err(error) => vec![model::HealthCheckResult { message: Some(error.to_string()), ..blank }],
    }
}

fn check_result(deployment: &Deployment, blank: model::HealthCheckResult, probe: &ProbeResult) -> model::HealthCheckResult {
    let started_at = Timestamp(probe.at_ms);
    let finished_at = started_at + Span(probe.took_ms);
    model::HealthCheckResult {
        id: format!("{}-{}-{}", blank.instance, probe.check, probe.at_ms),
        check: Some(probe.check),
        check_type: view::check_type(deployment, probe.check).map(str::to_owned),
        status: match (probe.healthy, probe.late) {
            (true, _) => HealthCheckStatus::Success,
            (false, true) => HealthCheckStatus::Timeout,
            (false, false) => HealthCheckStatus::Failed,
        },
        message: Some(probe.message.clone()).filter(|message| !message.is_empty()),
        created_at: Some(finished_at),
        started_at: Some(started_at),
        finished_at: Some(finished_at),
        ..blank
    }
}
