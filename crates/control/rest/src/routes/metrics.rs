//! Resource usage of deployments and hosts. The control node requests it from the nodes.

use std::sync::Arc;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{DeploymentMetrics, InstanceMetrics, NodeUsage, NodeUsageSample, Usage};
use ring_proto::agent::v1::{HostSample, InstanceStats};
use ring_state::{Instance, State};
use ring_types::{DeploymentId, InstanceState, NodeId, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use crate::App;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::error::{ApiError, Result};
use crate::state_view::StateView;

/// Highest number of concurrent requests to agents.
const MAX_CONCURRENT: usize = 64;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_deployment_metrics), routes!(get_node_usage)]
}

/// CPU and memory usage of a host in the last hour. If the node does not answer, `problem` contains the reason.
#[utoipa::path(get, path = "/nodes/{id}/usage", tag = "nodes", params(("id" = String, Path)),
    responses((status = 200, body = NodeUsage), (status = 404, body = ring_api::problem::Problem)))]
async fn get_node_usage(Shared(app): Shared<App>, view: StateView, Id(id): Id<NodeId>) -> Result<Json<NodeUsage>> {
    let node = view.state.node(id).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, id))?;
    let sample = |sample: HostSample| NodeUsageSample {
        time: sample.at_ms / 1000,
        cpu_percent: f64::from(sample.cpu_permille) / 10.0,
        memory_bytes: sample.memory_bytes,
    };
    Ok(Json(match app.agents.host_history(id).await {
        Ok(host) => NodeUsage {
            cpus: host.cpus,
            memory_total_bytes: host.memory_total_bytes,
            samples: host.samples.into_iter().map(sample).collect(),
            problem: None,
        },
        Err(error) => {
            let problem = format!("{error}; check that the agent of '{}' runs and is up to date", node.name);
            NodeUsage { problem: Some(problem), ..NodeUsage::default() }
        }
    }))
}

/// Current resource usage of the instances of a deployment. The control node requests it from the nodes.
#[utoipa::path(get, path = "/deployments/{id}/metrics", tag = "deployments", params(("id" = String, Path)),
    responses((status = 200, body = DeploymentMetrics), (status = 404, body = ring_api::problem::Problem)))]
async fn get_deployment_metrics(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Id(id): Id<DeploymentId>,
) -> Result<Json<DeploymentMetrics>> {
    let found = find(&view.state, &caller, id)?;
    let mut running: Vec<_> = view.state.live_instances_of(id).filter(|i| i.state == InstanceState::Running).cloned().collect();
    running.sort_by_key(|instance| (instance.slot, instance.id));
    let mut instances = Vec::with_capacity(running.len());
    for part in running.chunks(MAX_CONCURRENT) {
        let requests = part.iter().map(|instance| measure(&app, &view.state, instance));
        instances.extend(futures::future::join_all(requests).await);
    }
    let sum = |of: fn(&Usage) -> u64| instances.iter().filter_map(|i| i.usage.as_ref()).map(of).sum();
    let (cpu_millis, memory_bytes) = (sum(|usage| usage.cpu_millis), sum(|usage| usage.memory_bytes));
    Ok(Json(DeploymentMetrics { deployment_id: found.id, cpu_millis, memory_bytes, instances }))
}

async fn measure(app: &App, state: &State, instance: &Arc<Instance>) -> InstanceMetrics {
    let node = state.node(instance.node).map_or_else(|| instance.node.to_string(), |n| n.name.to_string());
    let (usage, error) = match app.agents.stats(instance.node, instance.id).await {
        Ok(stats) => (Some(usage(&stats)), None),
        Err(error) => (None, Some(error.to_string())),
    };
    InstanceMetrics { instance: instance.id, node, slot: instance.slot, usage, error }
}

const fn usage(stats: &InstanceStats) -> Usage {
    Usage {
        at: Timestamp(stats.at_ms),
        cpu_millis: stats.cpu_millis,
        cpu_time_us: stats.cpu_time_us,
        memory_bytes: stats.memory_bytes,
        memory_limit_bytes: stats.memory_limit_bytes,
        network_received_bytes: stats.network_received,
        network_sent_bytes: stats.network_sent,
        block_read_bytes: stats.block_read,
        block_written_bytes: stats.block_written,
        processes: stats.processes,
    }
}
