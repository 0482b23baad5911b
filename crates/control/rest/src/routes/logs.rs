//! The output of all instances of a deployment, and searches in a namespace.

mod cursor;
mod follower;
mod history;
mod indexed;
mod merge;
mod namespace;
mod reply;
mod search;
mod window;

use axum::extract::State as Shared;
use axum::http::{HeaderMap, header};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::LogQuery;
use ring_dispatcher::LogError;
use ring_proto::agent::v1::LogLine;
use ring_state::{AuditObject, Deployment, Instance, State};
use ring_types::{DeploymentId, Goal, InstanceId, InstanceState, RuntimeKind, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::sse;
use super::stream_auth::StreamAuthorization;
use crate::auth::{Caller, Verb};
use crate::body::Id;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, audit};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_deployment_logs), namespace::route()]
}

/// Output of the instances of a deployment, ordered by time.
///
/// With `Accept: text/event-stream`, all output comes as server-sent events. With `follow=true`, the stream continues with new
/// output. For a worker, it also contains the instances of the next versions. `Last-Event-ID` continues an interrupted stream.
///
/// Without this header, the reply is a JSON array of the newest 20,000 lines, at most 64 MiB. `gap` in the first line shows that
/// older lines are missing.
///
/// The header `Ring-Logs-Incomplete` contains the instances whose output is unavailable, as JSON:
/// `{"gaps": [LogGap], "more": N}`. The list has at most 100 instances, and `more` counts the others. A stream sends an event
/// `incomplete` with a `LogGap` for each instance. If no output is available, the status is 503, unless all of it was deleted on
/// its nodes.
///
/// The output of a parallel job is ordered by index, and `index` selects one. With `follow=true`, the stream reads 16 indexes at
/// a time. The output of a further index starts from its first line when one of them has ended.
#[utoipa::path(get, path = "/deployments/{id}/logs", tag = "deployments",
    params(("id" = String, Path), ("tail" = Option<u32>, Query), ("since" = Option<String>, Query),
        ("container" = Option<String>, Query), ("index" = Option<u32>, Query), ("follow" = Option<bool>, Query)),
    responses((status = 200, content((Vec<model::LogLine> = "application/json"), (String = "text/event-stream"))),
        (status = 409, body = ring_api::problem::Problem)))]
async fn get_deployment_logs(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    headers: HeaderMap,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Response> {
    let query = LogQuery::parse(&query)?;
    let deployment = find(&view.state, &caller, id)?;
    if let Some(container) = &query.container
        && !view.state.instances_of(id).any(|i| matches_instance(i, container))
    {
        return Err(ApiError::not_found(ErrorCode::InstanceNotFound, container));
    }
    let indexes = indexed::select(&view.state, &deployment, &query)?;
    app.audit.add(audit::allowed_record(&request.1, Some(&deployment.spec.namespace), Some(audit_object(&deployment))));
    let events = accepts_events(&headers);
    if let Some(indexes) = indexes {
        if !events && !query.follow {
            return reply::reply_of_indexes(&app, id, indexes, query).await;
        }
        let authorization = StreamAuthorization::new(&app, &caller, Verb::Read)?;
        let output = indexed::IndexedOutput::begin(&app, id, indexes, query, sse::last_id(&headers));
        return Ok(sse::respond(output, authorization, app.stop.clone()));
    }
    let seen = sse::last_id(&headers).map(cursor::Cursors::parse);
    if query.follow {
        let authorization = StreamAuthorization::new(&app, &caller, Verb::Read)?;
        return Ok(sse::respond(follower::LogFollower::begin(&app, id, query, seen), authorization, app.stop.clone()));
    }
    if !events {
        return reply::reply(&app, &view.state, id, &query).await;
    }
    let authorization = StreamAuthorization::new(&app, &caller, Verb::Read)?;
    let (history, gaps) = history::History::begin(&app, &view.state, id, &query, seen.as_ref()).await;
    if history.instances() == 0 && reply::any_unreachable(&gaps) {
        return Err(reply::unreachable(&gaps));
    }
    Ok(sse::respond(history::HistoryEvents::new(history, gaps, seen), authorization, app.stop.clone()))
}

/// Only clients that accept `text/event-stream` explicitly get a stream.
fn accepts_events(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepted.flat_map(|value| value.split(',')).any(|kind| kind.trim().starts_with("text/event-stream"))
}

pub(super) fn audit_object(deployment: &Deployment) -> AuditObject {
    let (kind, name, id) = ("deployment".to_owned(), deployment.spec.name.to_string(), deployment.id.to_string());
    AuditObject { kind, name, id, outcome: String::new() }
}

/// Shortest suffix of an id that selects an instance.
const MIN_SUFFIX: usize = 4;

/// Whether `named` is the id of an instance, its start, or its end. Output lines show the end of the id.
pub(super) fn matches_instance(instance: &Instance, named: &str) -> bool {
    let id = instance.id.to_string();
    !named.is_empty() && (id.starts_with(named) || (named.len() >= MIN_SUFFIX && id.ends_with(named)))
}

fn is_selected(instance: &Instance, query: &LogQuery) -> bool {
    query.container.as_deref().is_none_or(|named| matches_instance(instance, named))
        && query.index.is_none_or(|slot| slot == instance.slot)
}

/// The instance and node of an output line.
struct LogOrigin {
    instance: InstanceId,
    node: String,
    /// Whether the node has the runtime of the instance. Without it, the agent finds no output, although it may exist.
    has_runtime: bool,
    /// The agent has another data format, and gets no requests.
    is_paused: bool,
}

/// Whether the node should have output of an instance: its process has started, and ring does not remove it.
fn expects_output(state: &State, instance: InstanceId) -> bool {
    state
        .instance(instance)
        .is_some_and(|i| i.started_at.is_some() && i.goal != Goal::Remove && i.state != InstanceState::Removed)
}

/// The gaps of those instances whose logs were written to a full disk.
fn lost_output<'a>(state: &'a State, instances: impl Iterator<Item = &'a Instance>) -> impl Iterator<Item = model::LogGap> {
    instances.filter(|instance| instance.lost_output).map(|instance| {
        let is_vm = state.deployment(instance.deployment).is_some_and(|one| one.spec.runtime == RuntimeKind::CloudHypervisor);
        let overflow = if is_vm { ", or the buffer of the micro-VM" } else { "" };
        let (node, reason) =
            (LogOrigin::new(state, instance).node, format!("its disk was full during a part of the run{overflow}"));
        model::LogGap { instance: instance.id, node, reason, deleted: true }
    })
}

impl LogOrigin {
    fn new(state: &State, instance: &Instance) -> Self {
        let (node, deployment) = (state.node(instance.node), state.deployment(instance.deployment));
        let has_runtime = node.zip(deployment).is_none_or(|(node, deployment)| {
            node.info.runtimes.iter().any(|report| report.kind == deployment.spec.runtime && report.problem.is_none())
        });
        let is_paused = node.is_some_and(|node| node.has_other_format());
        let node = node.map_or_else(|| instance.node.to_string(), |node| node.name.to_string());
        Self { instance: instance.id, node, has_runtime, is_paused }
    }

    /// Describes that the output of the instance is unavailable.
    fn gap(&self, error: &LogError) -> model::LogGap {
        let deleted = matches!(error, LogError::NotFound) && self.has_runtime;
        let reason = match error {
            LogError::NotFound if deleted => "the output was deleted on the node, for example by docker system prune".to_owned(),
            LogError::NotFound => "the runtime of the instance is not available on the node".to_owned(),
            LogError::NotConnected if self.is_paused => "the node has another data format; run `ring host upgrade`".to_owned(),
            LogError::NotConnected | LogError::Interrupted(_) => error.to_string(),
        };
        model::LogGap { instance: self.instance, node: self.node.clone(), reason, deleted }
    }

    fn line(&self, line: LogLine) -> model::LogLine {
        let (text, bytes) = match String::from_utf8(line.line) {
            Ok(text) => (text, None),
            Err(error) => (String::from_utf8_lossy(error.as_bytes()).into_owned(), Some(STANDARD.encode(error.as_bytes()))),
        };
        model::LogLine {
            instance: self.instance,
            node: self.node.clone(),
            timestamp: Some(Timestamp(line.at_ms)),
            stream: if line.stderr { model::LogStream::Stderr } else { model::LogStream::Stdout },
            line: text,
            bytes,
            partial: line.partial,
            gap: line.gap,
            index: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_text_and_exact_bytes_for_binary_output() {
        let origin = LogOrigin {
            instance: InstanceId(uuid::Uuid::from_u128(1)),
            node: "a1".to_owned(),
            has_runtime: true,
            is_paused: false,
        };
        let line = |bytes: &[u8]| origin.line(LogLine { line: bytes.to_vec(), ..LogLine::default() });
        assert_eq!((line(b"ok").line.as_str(), line(b"ok").bytes), ("ok", None));
        let strange = line(&[b'a', 0xff, 0xe4]);
        assert_eq!((strange.line.as_str(), strange.bytes.as_deref()), ("a\u{fffd}\u{fffd}", Some("Yf/k")));
        assert!(!serde_json::to_string(&line(b"ok")).unwrap().contains("partial"), "default fields must not be sent");
    }

    #[test]
    fn event_streams_are_sent_only_on_request() {
        let accepts = |value: &str| accepts_events(&HeaderMap::from_iter([(header::ACCEPT, value.parse().unwrap())]));
        assert!(accepts("text/event-stream") && accepts("application/json, text/event-stream;q=0.5"));
        assert!(!accepts("*/*") && !accepts_events(&HeaderMap::new()));
    }
}
