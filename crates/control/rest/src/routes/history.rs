//! Past usage and requests. Each node keeps its own, so a control node asks all of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State as Shared;
use futures::{StreamExt as _, stream};
use ring_api::errors::ErrorCode;
use ring_api::model::{self, FoundRequests, LoggedRequest, MissingNode, UsageHistory};
use ring_api::problem::Problem;
use ring_api::query::{HistoryQuery, StatusRange};
use ring_dispatcher::AgentRequestError;
use ring_proto::agent::v1::{RequestSearch, UsagePoint, UsageQuery};
use ring_state::{Node, State, Subject};
use ring_types::ingress::latency_quantile_micros;
use ring_types::{Name, NodeId, NodeStatus, Span, TimelineKind, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, audit};

const MINUTE: i64 = 60_000;
const KEPT: Span = Span::seconds(8 * 24 * 3600);
const MAX_POINTS: u64 = 300;
/// A table shows no steps. They only tell the instances that ran together on several nodes from those that have moved.
const POINTS_FOR_TOTALS: u64 = 24;
const MAX_CONCURRENT: usize = 64;
const DEFAULT_REQUESTS: u32 = 1_000;
const MAX_REQUESTS: u32 = 10_000;

/// Points by namespace and name, and by their time.
type Series = BTreeMap<(String, String), BTreeMap<i64, UsagePoint>>;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_usage), routes!(get_host_usage), routes!(search_requests)]
}

/// CPU, memory and requests of deployments in a period of the last week. Without `since`, it is the last minute.
#[utoipa::path(get, path = "/usage", tag = "deployments",
    params(("namespace" = Option<String>, Query), ("name" = Option<String>, Query), ("since" = Option<String>, Query),
        ("until" = Option<String>, Query), ("points" = Option<bool>, Query)),
    responses((status = 200, body = UsageHistory), (status = 400, body = Problem)))]
async fn get_usage(Shared(app): Shared<App>, caller: Caller, view: StateView, Query(query): Query) -> Result<Json<UsageHistory>> {
    caller.require_filtered_namespaces(&query)?;
    let query = HistoryQuery::parse(&query)?;
    let is_wanted =
        |name: &Name| caller.may_access_namespace(name) && query.namespace.as_ref().is_none_or(|one| one == name.as_str());
    let namespaces =
        view.state.namespaces().filter(|one| is_wanted(&one.name)).map(|one| (one.name.to_string(), one.created_at.0));
    let name = query.names.last().cloned().unwrap_or_default();
    let request = UsageQuery { namespaces: namespaces.collect(), name, ..period(&query, app.store.now()) };
    Ok(Json(collect_usage(&app, &view.state, &query, request).await))
}

/// CPU, memory and free disk of hosts in a period of the last week. Without `since`, it is the last minute.
#[utoipa::path(get, path = "/nodes/usage", tag = "nodes",
    params(("node" = Option<String>, Query), ("since" = Option<String>, Query), ("until" = Option<String>, Query),
        ("points" = Option<bool>, Query)),
    responses((status = 200, body = UsageHistory), (status = 400, body = Problem)))]
async fn get_host_usage(Shared(app): Shared<App>, view: StateView, Query(query): Query) -> Result<Json<UsageHistory>> {
    let query = HistoryQuery::parse(&query)?;
    let request = UsageQuery { host: true, ..period(&query, app.store.now()) };
    Ok(Json(collect_usage(&app, &view.state, &query, request).await))
}

/// Nodes keep whole minutes. The default end allows for a node whose clock is ahead.
fn period(query: &HistoryQuery, now: Timestamp) -> UsageQuery {
    let latest = now + Span::seconds(60);
    let since = query.since.unwrap_or(now - Span::seconds(60)).clamp(now - KEPT, now);
    let (since_ms, until_ms) = (since.0 - since.0.rem_euclid(MINUTE), query.until.unwrap_or(latest).clamp(since, latest).0);
    let points = if query.points { MAX_POINTS } else { POINTS_FOR_TOTALS };
    let minutes = until_ms.abs_diff(since_ms).div_ceil(points * MINUTE.unsigned_abs()).max(1);
    UsageQuery { since_ms, until_ms, step_ms: minutes.cast_signed() * MINUTE, ..UsageQuery::default() }
}

async fn collect_usage(app: &App, state: &State, query: &HistoryQuery, request: UsageQuery) -> UsageHistory {
    let is_asked =
        |node: &&Arc<Node>| node.status != NodeStatus::Joining && query.node.as_ref().is_none_or(|one| one == node.name.as_str());
    let nodes = state.nodes().filter(is_asked).cloned().collect();
    let (answers, mut missing) = ask_all(nodes, |node| app.agents.usage(node, request.clone())).await;
    let mut all = Series::new();
    for (node, record) in answers {
        missing.extend(record.gap.map(|gap| {
            let (mut missing, [since, until]) =
                (MissingNode::default(), [gap.since_ms, gap.until_ms].map(|at| Timestamp(at).whole_seconds()));
            (missing.node, missing.reason) = (node.clone(), format!("its agent has stored no values from {since} to {until}"));
            missing
        }));
        // A node must not add the names of other namespaces.
        for series in record.series.into_iter().filter(|one| request.host || request.namespaces.contains_key(&one.namespace)) {
            let key = if request.host { (String::new(), node.clone()) } else { (series.namespace, series.name) };
            let points = all.entry(key).or_default();
            for point in series.points {
                points
                    .entry(point.at_ms)
                    .or_insert_with(|| UsagePoint { at_ms: point.at_ms, ..UsagePoint::default() })
                    .add_node(&point);
            }
        }
    }
    // A program can crash before each sample.
    let crashes = crashes(state, &request);
    for key in crashes.keys() {
        all.entry(key.clone()).or_default();
    }
    let mut history = UsageHistory::default();
    (history.step_seconds, history.missing) = (request.step_ms.unsigned_abs() / 1000, missing);
    for ((namespace, name), points) in all {
        let mut total = UsagePoint { at_ms: request.since_ms, ..UsagePoint::default() };
        for one in points.values() {
            total.extend(one);
        }
        let mut series = model::UsageSeries::default();
        series.crashes = crashes.get(&(namespace.clone(), name.clone())).copied().unwrap_or_default();
        series.points = points.values().filter(|_| query.points).map(point).collect();
        (series.namespace, series.name, series.total) = ((!request.host).then_some(namespace), name, point(&total));
        history.series.push(series);
    }
    history
}

/// The exits and memory kills of the selected deployments, by namespace and name.
fn crashes(state: &State, query: &UsageQuery) -> BTreeMap<(String, String), u32> {
    let mut counts = BTreeMap::<_, u32>::new();
    for entry in state.timeline_since(Timestamp(query.since_ms)).filter(|entry| entry.at.0 < query.until_ms) {
        let Subject { namespace: Some(namespace), name, .. } = &entry.subject else { continue };
        let is_selected = query.namespaces.contains_key(namespace.as_str()) && (query.name.is_empty() || query.name == *name);
        if is_selected && matches!(entry.kind, TimelineKind::Exit | TimelineKind::MemoryKill) {
            let count = counts.entry((namespace.to_string(), name.clone())).or_default();
            *count =
                count.saturating_add(share_within(entry.count, (entry.at.0, entry.last_at.0), &(query.since_ms..query.until_ms)));
        }
    }
    counts
}

/// An entry has only the first and the last time of its repetitions, so they count as evenly spread.
fn share_within(count: u32, (first, last): (i64, i64), period: &std::ops::Range<i64>) -> u32 {
    let steps = i128::from(count.saturating_sub(1));
    let before = |time: i64| match time {
        _ if time <= first => 0,
        _ if time > last => count,
        _ => (i128::from(time - first - 1) * steps / i128::from(last - first)) as u32 + 1,
    };
    before(period.end).saturating_sub(before(period.start))
}

fn point(sum: &UsagePoint) -> model::UsagePoint {
    let buckets: Vec<_> = sum.latency.iter().map(|count| *count as f64).collect();
    let mut view = model::UsagePoint::default();
    (view.at, view.cpu_millis, view.cpu_peak_millis) =
        (Timestamp(sum.at_ms), sum.cpu_mean(), sum.cpu_mean().map(|_| sum.cpu_peak));
    (view.memory_peak_bytes, view.memory_limit_bytes, view.disk_free_bytes) = (sum.memory_peak, sum.memory_limit, sum.disk_free);
    // A request counts at its start, and its failure can fall into the next step.
    (view.requests, view.errors) = (sum.requests.max(sum.errors), sum.errors);
    (view.p50_micros, view.p99_micros) = (latency_quantile_micros(&buckets, 0.5), latency_quantile_micros(&buckets, 0.99));
    view
}

/// Searches the access logs of all ingress nodes for the requests of a namespace.
///
/// `name` is a deployment, and can be repeated. `status` is one such as `502`, a class such as `5xx`, or `failed` for 499 to
/// 599, cut responses and failed TCP connections. `slower` is a duration. `grep` is a regular expression for the text
/// `METHOD HOST/PATH CLIENT`. `limit` keeps the newest requests: by default 1,000, and at most 10,000.
#[utoipa::path(get, path = "/namespaces/{name}/requests", tag = "namespaces",
    params(("name" = String, Path), ("since" = Option<String>, Query), ("until" = Option<String>, Query),
        ("status" = Option<String>, Query), ("slower" = Option<String>, Query), ("grep" = Option<String>, Query),
        ("limit" = Option<u32>, Query)),
    responses((status = 200, body = FoundRequests), (status = 400, body = Problem), (status = 404, body = Problem)))]
async fn search_requests(
    Shared(app): Shared<App>,
    caller: Caller,
    StateView { state, .. }: StateView,
    request: RequestContext,
    Id(name): Id<Name>,
    Query(query): Query,
) -> Result<Json<FoundRequests>> {
    let query = HistoryQuery::parse(&query)?;
    if let Some(pattern) = &query.grep {
        ring_dispatcher::check_pattern(pattern).map_err(ApiError::invalid_pattern)?;
    }
    caller.require_namespace(&name)?;
    let namespace = state.namespace(&name).ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, &name))?;
    app.audit.add(audit::allowed_record(&request.1, Some(&name), None));
    // Earlier lines belong to a deleted namespace with this name.
    let since = query.since.map_or(namespace.created_at, |since| since.max(namespace.created_at));
    let (status, limit) = (query.status.map(StatusRange::bounds), query.limit.unwrap_or(DEFAULT_REQUESTS).min(MAX_REQUESTS));
    let search = RequestSearch {
        namespace: name.to_string(),
        deployments: query.names,
        since_ms: since.0,
        until_ms: query.until.map(|until| until.0),
        slower_ms: query.slower.unwrap_or_default().0,
        lowest_status: status.map(|(lowest, _)| lowest.into()),
        highest_status: status.map(|(_, highest)| highest.into()),
        or_broken: query.status == Some(StatusRange::FAILED),
        pattern: query.grep,
        limit,
    };
    let (answers, missing) =
        ask_all(state.ingress_nodes().cloned().collect(), |node| app.agents.requests(node, search.clone())).await;
    let mut found = FoundRequests::default();
    found.missing = missing;
    for (node, answer) in answers {
        found.matches = found.matches.saturating_add(answer.matches);
        found.kept_since = found.kept_since.max(answer.kept_since_ms.map(Timestamp).filter(|kept| *kept > since));
        for mut line in answer.lines.iter().filter_map(|line| serde_json::from_str::<LoggedRequest>(line).ok()) {
            line.node.clone_from(&node);
            found.requests.extend((line.namespace == name.as_str()).then_some(line));
        }
    }
    found.requests.sort_by_key(|line| line.time);
    found.requests.drain(..found.requests.len().saturating_sub(limit as usize));
    Ok(Json(found))
}

/// Returns the answers with the names of their nodes, and the nodes without an answer.
async fn ask_all<T, F>(nodes: Vec<Arc<Node>>, ask: impl Fn(NodeId) -> F) -> (Vec<(String, T)>, Vec<MissingNode>)
where
    F: Future<Output = std::result::Result<T, AgentRequestError>>,
{
    let mut calls = Vec::new();
    for node in nodes {
        let call = ask(node.id);
        calls.push(async move {
            let answer = if node.status == NodeStatus::Lost { Err(AgentRequestError::NotConnected) } else { call.await };
            (node.name.to_string(), answer)
        });
    }
    let (mut answers, mut missing) = (Vec::new(), Vec::new());
    let mut results = stream::iter(calls).buffer_unordered(MAX_CONCURRENT);
    while let Some((node, result)) = results.next().await {
        match result {
            Ok(answer) => answers.push((node, answer)),
            Err(error) => {
                let mut gap = MissingNode::default();
                (gap.node, gap.reason) = (node, error.to_string());
                missing.push(gap);
            }
        }
    }
    missing.sort_by(|a, b| a.node.cmp(&b.node));
    (answers, missing)
}

#[cfg(test)]
mod tests {
    use super::share_within;

    #[test]
    fn a_period_gets_only_its_part_of_a_series_of_crashes() {
        let periods = [0..100, 0..101, 100..300, 300..501, 500..900, 501..900, 0..900];
        assert_eq!(periods.map(|period| share_within(5, (100, 500), &period)), [0, 1, 2, 3, 1, 0, 5]);
        assert_eq!([0..100, 100..101].map(|period| share_within(1, (100, 100), &period)), [0, 1]);
    }
}
