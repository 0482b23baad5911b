//! Starts a container at most once.

mod turns;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::InstanceId;
use tokio::time::timeout;

use crate::client::{Client, error_message, status};
use crate::config::Engine;
use crate::containers::{Containers, absent};
use crate::create::{cause, obstacle};
use crate::state::{command_error, command_outcome, was_started};
use crate::{devices, network};
use turns::Turns;

/// Timeout for the caller. The request itself continues.
const CALLER_TIMEOUT: Duration = Duration::from_mins(1);

/// Timeout of the request itself. After this time, the engine must have failed.
const REQUEST_TIMEOUT: Duration = Duration::from_hours(1);

type Starting = Shared<BoxFuture<'static, Result<(), RuntimeError>>>;

/// Start requests in progress. A second call for an instance waits for the first request. The engine may still execute a request
/// after a timeout, so a second one could run a short workload twice.
#[derive(Default)]
pub(crate) struct Starts {
    requests: Mutex<HashMap<InstanceId, Starting>>,
    turns: OnceLock<Turns>,
}

impl Starts {
    /// Starts an instance, or waits for its start request in progress.
    pub(crate) async fn start(self: &Arc<Self>, containers: &Arc<Containers>, instance: InstanceId) -> Result<(), RuntimeError> {
        // The caller waits for the turn, not the task of the request. Otherwise a container could start after a timeout, when the
        // agent has already recorded it as never started.
        let request = self.request(containers, instance);
        match containers.probe_cache.processors().filter(|_| containers.config.engine == Engine::Docker) {
            Some(processors) => self.turns.get_or_init(|| Turns::new(processors)).run(request).await,
            None => request.await,
        }
    }

    async fn request(self: &Arc<Self>, containers: &Arc<Containers>, instance: InstanceId) -> Result<(), RuntimeError> {
        let starting = self.join_or_begin(containers, instance);
        timeout(CALLER_TIMEOUT, starting).await.unwrap_or_else(|_| {
            let message = format!("the engine did not answer the start request for instance {instance} in time");
            Err(RuntimeError::new(RuntimeErrorKind::Unavailable, message))
        })
    }

    fn join_or_begin(self: &Arc<Self>, containers: &Arc<Containers>, instance: InstanceId) -> Starting {
        let mut starts = ring_support::lock(&self.requests);
        let begin = || {
            let (starts, containers) = (Arc::clone(self), Arc::clone(containers));
            // A separate task, so that the request continues without a waiting caller.
            let task = tokio::spawn(async move {
                let done = start_once(&containers, instance).await;
                ring_support::lock(&starts.requests).remove(&instance);
                done
            });
            let lost = |error| Err(RuntimeError::other(format!("the start task failed: {error}")));
            async move { task.await.unwrap_or_else(lost) }.boxed().shared()
        };
        starts.entry(instance).or_insert_with(begin).clone()
    }
}

async fn start_once(containers: &Containers, instance: InstanceId) -> Result<(), RuntimeError> {
    let id = match containers.take_unstarted(instance) {
        Some(id) => Some(id),
        None => not_started(containers, instance).await?,
    };
    let Some(id) = id else { return Ok(()) };
    network::transition::before_start(containers, instance, &id).await?;
    let client: &Client = &containers.client;
    match client.request_within(REQUEST_TIMEOUT, |docker| async move { docker.start_container(&id, None).await }).await? {
        Ok(_) => Ok(()),
        Err(error) if status(&error) == Some(404) && error_message(&error).contains("No such container") => Err(absent(instance)),
        Err(error) => {
            // The state in the engine shows whether the process was started.
            let state = containers.inspect(instance).await?.and_then(|container| container.state).unwrap_or_default();
            if was_started(&state) || command_outcome(&state).is_some() {
                return Ok(());
            }
            let message = error_message(&error);
            if let Some(explained) = devices::start_error(&message) {
                return Err(explained);
            }
            // Podman stores no state for a command that it could not execute.
            let kind =
                command_error(&message).map_or_else(|| RuntimeErrorKind::Start(cause(&message)), RuntimeErrorKind::Command);
            Err(client.error(kind, "the engine cannot start the container", &error).with_obstacle(obstacle(&message)))
        }
    }
}

/// The container of an instance. None when it was already started.
async fn not_started(containers: &Containers, instance: InstanceId) -> Result<Option<String>, RuntimeError> {
    let container = containers.inspect(instance).await?.ok_or_else(|| absent(instance))?;
    let state = container.state.unwrap_or_default();
    Ok((!was_started(&state) && command_outcome(&state).is_none()).then(|| container.id.unwrap_or_default()))
}
