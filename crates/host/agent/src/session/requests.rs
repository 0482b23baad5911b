//! Answers agent requests of the control plane. Each request has its own task, so that a slow one delays no other.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use ring_proto::Wire as _;
use ring_proto::agent::v1::question::About;
use ring_proto::agent::v1::{self as wire, AgentMessage, Answer, Question, agent_message::Message, answer};
use ring_runtime::{Runtime, RuntimeErrorKind};
use ring_types::InstanceId;
use ring_types::network::{CheckTargets, PathResult};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::context::{Context, NO_NETWORK};
use crate::data::{find_folders, volumes};
use crate::instance::health::ProbeResult;
use crate::instance::instances::Instances;
use crate::observation::stats::{self, Usage};

/// Maximum number of concurrent requests in one session.
const MAX_REQUESTS: usize = 64;
/// Timeout for the answer of a runtime.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(8);

/// The running requests of a session. They end with the session.
pub(super) struct AgentRequests {
    context: Arc<Context>,
    instances: Arc<Instances>,
    out: mpsc::Sender<AgentMessage>,
    open: BTreeMap<u64, AbortHandle>,
}

/// Why a request failed.
struct RequestError {
    error: String,
    not_found: bool,
}

impl AgentRequests {
    /// Creates the set. Answers go to `out`.
    pub(super) fn new(context: Arc<Context>, instances: Arc<Instances>, out: mpsc::Sender<AgentMessage>) -> Self {
        Self { context, instances, out, open: BTreeMap::new() }
    }

    /// Starts a request. Returns an answer only when the limit is reached.
    pub(super) fn start(&mut self, agent_request: Question) -> Option<Message> {
        self.open.retain(|_, task| !task.is_finished());
        let stream = agent_request.stream;
        if self.open.len() >= MAX_REQUESTS {
            let error = format!("limit reached: this node already answers {MAX_REQUESTS} requests");
            return Some(reply(stream, Err(RequestError { error, not_found: false })));
        }
        let (context, instances, out) = (Arc::clone(&self.context), Arc::clone(&self.instances), self.out.clone());
        let task = tokio::spawn(async move {
            let answering = AssertUnwindSafe(answer(&context, &instances, &agent_request)).catch_unwind().await;
            let failed = || Err(RequestError { error: "internal error of the agent".into(), not_found: false });
            let message = Some(reply(stream, answering.unwrap_or_else(|_| failed())));
            // This fails only when the session is closed.
            let _ = out.send(AgentMessage { message }).await;
        });
        self.open.insert(stream, task.abort_handle());
        None
    }

    /// Aborts a request, because its client is gone.
    pub(super) fn cancel(&mut self, stream: u64) {
        if let Some(task) = self.open.remove(&stream) {
            task.abort();
        }
    }
}

impl Drop for AgentRequests {
    fn drop(&mut self) {
        for task in self.open.values() {
            task.abort();
        }
    }
}

fn reply(stream: u64, answer: Result<answer::About, RequestError>) -> Message {
    Message::Answer(match answer {
        Ok(about) => Answer { stream, about: Some(about), ..Answer::default() },
        Err(RequestError { error, not_found }) => Answer { stream, error, not_found, about: None },
    })
}

/// None for a question that is neither about the cluster network nor about the ingress.
async fn answer_for_network(context: &Arc<Context>, question: &Question) -> Option<Result<answer::About, String>> {
    Some(match question.about.as_ref()? {
        About::Tunnels(request) => tunnels(context, request.test).await,
        About::CheckPaths(targets) => check_paths(context, targets.clone()).await,
        About::Removal(removal) => {
            super::removals::confirm(context, removal).await.map(|()| answer::About::Removal(wire::RemovalConfirmed {}))
        }
        About::Ingress(_) => context.ingress.status().await.map(|status| answer::About::Ingress(status.to_wire())),
        _ => return None,
    })
}

async fn answer(context: &Arc<Context>, instances: &Instances, agent_request: &Question) -> Result<answer::About, RequestError> {
    if let Some(result) = answer_for_volumes(context, agent_request).await {
        return result.map_err(|error| RequestError { error, not_found: false });
    }
    if let Some(result) = answer_for_network(context, agent_request).await {
        return result.map_err(|error| RequestError { error, not_found: false });
    }
    if let Some(About::Metrics(request)) = &agent_request.about {
        return Ok(answer::About::Metrics(crate::observation::metrics::collect(context, instances, request).await));
    }
    if let Some(About::HostHistory(_)) = &agent_request.about {
        return Ok(answer::About::HostHistory(context.host_usage.last(usize::MAX)));
    }
    if let Some(About::Disks(_)) = &agent_request.about {
        return Ok(answer::About::Disks(wire::DiskList { disks: context.disks.to_wire() }));
    }
    if let Some(About::PruneImages(request)) = &agent_request.about {
        let progress = context.disks.prune(request).await.map_err(|error| RequestError { error, not_found: false })?;
        return Ok(answer::About::PruneImages(progress));
    }
    if let Some(result) = answer_for_past(context, instances, agent_request).await {
        return result.map_err(|error| RequestError { error, not_found: false });
    }
    let not_found =
        || RequestError { error: format!("instance {} is not on this node", agent_request.instance_id), not_found: true };
    let instance = super::wire::instance(&agent_request.instance_id).map_err(|_| not_found())?;
    match &agent_request.about {
        Some(About::HealthHistory(request)) => {
            let history = instances.history_of(instance).ok_or_else(not_found)?;
            let results = history.last(request.limit as usize).into_iter().map(probe).collect();
            Ok(answer::About::Probes(wire::ProbeResults { results }))
        }
        Some(About::Stats(_)) => {
            let runtime = instances.runtime_of(instance).ok_or_else(not_found)?;
            Ok(answer::About::Stats(stats::to_wire(measure(context, &*runtime, instance).await?)))
        }
        Some(
            About::DeleteVolume(_)
            | About::MeasureVolumes(_)
            | About::MarkVolume(_)
            | About::ListMarks(_)
            | About::FindFolders(_)
            | About::Tunnels(_)
            | About::CheckPaths(_)
            | About::Ingress(_)
            | About::Removal(_)
            | About::Metrics(_)
            | About::HostHistory(_)
            | About::Disks(_)
            | About::PruneImages(_)
            | About::SearchLogs(_)
            | About::NextLogPage(_)
            | About::EndLogSearch(_)
            | About::Usage(_)
            | About::Requests(_)
            | About::DeleteLogs(_),
        )
        | None => Err(RequestError { error: "this agent does not support the request".into(), not_found: false }),
    }
}

/// None when the request is about something else.
async fn answer_for_past(context: &Context, instances: &Instances, request: &Question) -> Option<Result<answer::About, String>> {
    let (archive, searches) = (&context.disks.archive, &context.searches);
    Some(match request.about.as_ref()? {
        About::SearchLogs(search) => searches.start(archive, instances, search.clone()).await.map(answer::About::LogPage),
        About::NextLogPage(search) => searches.next_page(*search).await.map(answer::About::LogPage),
        About::EndLogSearch(search) => Ok(answer::About::LogPage(searches.end(*search))),
        About::Usage(query) => context.history.answer(query.clone()).await.map(answer::About::Usage),
        About::Requests(search) => context.ingress.search_requests(search.clone()).await.map(answer::About::Requests),
        About::DeleteLogs(selection) => archive.delete(selection.clone()).await.map(answer::About::LogsDeleted),
        _ => return None,
    })
}

/// None when the request is about something else.
async fn answer_for_volumes(context: &Arc<Context>, request: &Question) -> Option<Result<answer::About, String>> {
    let marks = match request.about.as_ref()? {
        About::DeleteVolume(volume) => return Some(delete_volume(context, volume).await),
        About::MeasureVolumes(wanted) => {
            return Some(Ok(answer::About::VolumeSizes(volumes::sizes::answer(context, &wanted.volumes).await)));
        }
        About::FindFolders(wanted) => {
            return Some(Ok(answer::About::Folders(wire::FoundFolders { paths: find_folders(context, &wanted.paths).await })));
        }
        About::MarkVolume(mark) => volumes::marks::write(context, mark).await,
        About::ListMarks(_) => volumes::marks::list(context).await,
        _ => return None,
    };
    Some(marks.map(answer::About::VolumeMarks).map_err(|error| error.to_string()))
}

async fn tunnels(context: &Context, test: bool) -> Result<answer::About, String> {
    let status = context.network.as_ref().ok_or(NO_NETWORK)?.status(test).await?;
    Ok(answer::About::Tunnels(status.to_wire()))
}

async fn check_paths(context: &Context, targets: ring_proto::state::v1::CheckTargets) -> Result<answer::About, String> {
    let targets = CheckTargets::from_wire(targets).map_err(|error| error.to_string())?;
    let results = context.network.as_ref().ok_or(NO_NETWORK)?.check_paths(targets).await?;
    Ok(answer::About::Paths(wire::PathResults { results: results.iter().map(PathResult::to_wire).collect() }))
}

/// Deletes the data of a volume in all runtimes, because each of them can have some.
async fn delete_volume(context: &Context, request: &wire::VolumeData) -> Result<answer::About, String> {
    let volume = volumes::stored(request)?;
    let _exclusive = context.volumes.lock_for_deletion(&volume)?;
    for runtime in context.runtimes.values() {
        let kind = runtime.kind();
        let deleted = timeout(RUNTIME_TIMEOUT, runtime.delete_volume(&volume)).await;
        let deleted = deleted.map_err(|_| format!("the {kind} runtime is still deleting the data; try again later"))?;
        deleted.map_err(|error| format!("{kind}: {}", error.message))?;
    }
    tracing::info!(%volume, id = ?volume.id, "deleted the data of a volume");
    Ok(answer::About::VolumeDeleted(wire::VolumeDeleted {}))
}

async fn measure(context: &Context, runtime: &dyn Runtime, instance: InstanceId) -> Result<Usage, RequestError> {
    let timeout_error = |_| RequestError { error: format!("the {} runtime does not answer", runtime.kind()), not_found: false };
    let measured = timeout(RUNTIME_TIMEOUT, context.stats.measure(runtime, instance)).await.map_err(timeout_error)?;
    measured.map_err(|error| RequestError { not_found: error.kind == RuntimeErrorKind::NotFound, error: error.message })
}

fn probe(result: ProbeResult) -> wire::ProbeResult {
    let ProbeResult { at, check, healthy, duration: took, message, timed_out: late } = result;
    wire::ProbeResult { at_ms: at.0, check, healthy, took_ms: took.0, message, late }
}
