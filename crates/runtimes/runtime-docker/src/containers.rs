//! Finds the containers of instances on an engine.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bollard::Docker;
use bollard::container::LogOutput;
use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum, ContainerSummary, ContainerSummaryStateEnum};
use bollard::query_parameters::{ListContainersOptions, LogsOptions};
use futures::StreamExt;
use futures::stream::BoxStream;
use ring_runtime::{FoundInstance, RuntimeError, RuntimeErrorKind, now};
use ring_support::lock;
use ring_support::locks::Locks;
use ring_types::{InstanceId, Timestamp};
use tokio::time::{Instant, sleep};

use crate::client::{Client, error_message, status};
use crate::config::DockerConfig;
use crate::network::Networks;
use crate::outages::SharedOutages;
use crate::probe::ProbeCache;
use crate::pulls::Pulls;
use crate::rotation::DuplicateFilter;
use crate::secret_files::SecretFiles;
use crate::state::{ObservationContext, observed};
use crate::{labels, terminal_log};

/// Maximum time that Podman needs to clean up after a process.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The containers on an engine that ring manages.
pub(crate) struct Containers {
    pub(crate) client: Arc<Client>,
    pub(crate) config: DockerConfig,
    /// Container ids, as a cache. The state of the engine has priority.
    ids: Mutex<ContainerIds>,
    /// Containers that this process created and has not started. No other process can have started them.
    unstarted: Mutex<HashMap<InstanceId, String>>,
    pub(crate) networks: Networks,
    pub(crate) probe_cache: ProbeCache,
    pub(crate) files: SecretFiles,
    pub(crate) pulls: Pulls,
    /// Held while a stored image is loaded, by its digest.
    pub(crate) loads: Locks<String>,
    pub(crate) outages: SharedOutages,
    /// See [`crate::process::group_pattern`].
    pub(crate) group_pattern: OnceLock<(String, String)>,
}

/// The ids in both directions, so that an event needs no search through all containers.
#[derive(Default)]
struct ContainerIds {
    by_instance: HashMap<InstanceId, String>,
    instances: HashMap<String, InstanceId>,
    /// The first process of each container at its last inspection.
    pids: HashMap<InstanceId, i64>,
}

impl ContainerIds {
    fn insert(&mut self, instance: InstanceId, id: String) {
        self.remove(instance);
        self.instances.insert(id.clone(), instance);
        self.by_instance.insert(instance, id);
    }

    fn set_pid(&mut self, instance: InstanceId, pid: Option<i64>) {
        // The container can be removed during its inspection.
        if self.by_instance.contains_key(&instance) {
            self.pids.insert(instance, pid.unwrap_or_default());
        }
    }

    fn remove(&mut self, instance: InstanceId) {
        self.pids.remove(&instance);
        if let Some(id) = self.by_instance.remove(&instance) {
            self.instances.remove(&id);
        }
    }
}

impl Containers {
    /// The engine does not have to run yet.
    pub(crate) fn new(config: DockerConfig) -> Self {
        Self {
            client: Arc::new(Client::new(config.clone())),
            ids: Mutex::default(),
            unstarted: Mutex::default(),
            group_pattern: OnceLock::new(),
            networks: Networks::default(),
            probe_cache: ProbeCache::default(),
            files: SecretFiles::new(config.files.clone()),
            pulls: Pulls::default(),
            loads: Locks::default(),
            outages: SharedOutages::default(),
            config,
        }
    }

    /// Inspects the container of an instance. None when it has no container.
    pub(crate) async fn inspect(&self, instance: InstanceId) -> Result<Option<ContainerInspectResponse>, RuntimeError> {
        // The cached id may be outdated. The second attempt finds the container by its label.
        for _ in 0..2 {
            let Some(id) = &self.id(instance).await? else { return Ok(None) };
            match self.inspect_container(id).await? {
                Ok(container) => {
                    lock(&self.ids).set_pid(instance, container.state.as_ref().and_then(|state| state.pid));
                    return Ok(Some(container));
                }
                Err(error) if status(&error) == Some(404) => self.forget(instance),
                Err(error) => return Err(self.failed(&format!("instance {instance}"), &error)),
            }
        }
        Ok(None)
    }

    /// Inspects a container by its id or name. Returns an outer error when the engine is unavailable.
    pub(crate) async fn inspect_container(&self, id: &str) -> Result<Result<ContainerInspectResponse, Error>, RuntimeError> {
        let is_stopped = |container: &ContainerInspectResponse| {
            container.state.as_ref().is_some_and(|state| state.status == Some(ContainerStateStatusEnum::STOPPED))
        };
        self.read_states(|docker| async move { docker.inspect_container(id, None).await }, is_stopped).await
    }

    /// Requests containers, and repeats the request while one of them is exiting. Podman calls that state `stopped`.
    async fn read_states<T, Answer>(
        &self,
        call: impl Fn(Docker) -> Answer,
        is_stopped: impl Fn(&T) -> bool,
    ) -> Result<Result<T, Error>, RuntimeError>
    where
        Answer: Future<Output = Result<T, Error>>,
    {
        let deadline = Instant::now() + CLEANUP_TIMEOUT;
        loop {
            let request = self.client.request(&call).await?;
            if !request.as_ref().map_or_else(is_exiting, &is_stopped) || Instant::now() >= deadline {
                return Ok(request);
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    pub(crate) async fn id(&self, instance: InstanceId) -> Result<Option<String>, RuntimeError> {
        let known = self.cached_id(instance);
        if known.is_some() {
            return Ok(known);
        }
        let found = self.list(labels::instance_filter(instance)).await?.into_iter().find_map(|container| container.id);
        if let Some(id) = &found {
            self.remember(instance, id.clone());
        }
        Ok(found)
    }

    pub(crate) async fn list(&self, filters: HashMap<String, Vec<String>>) -> Result<Vec<ContainerSummary>, RuntimeError> {
        self.list_at_most(filters, None).await
    }

    pub(crate) async fn list_at_most(
        &self,
        filters: HashMap<String, Vec<String>>,
        limit: Option<i32>,
    ) -> Result<Vec<ContainerSummary>, RuntimeError> {
        let options = &ListContainersOptions { all: true, limit, filters: Some(filters), ..ListContainersOptions::default() };
        let has_stopped =
            |all: &Vec<ContainerSummary>| all.iter().any(|one| one.state == Some(ContainerSummaryStateEnum::STOPPED));
        let listed =
            self.read_states(|docker| async move { docker.list_containers(Some(options.clone())).await }, has_stopped).await?;
        listed.map_err(|error| self.failed("the containers of this host", &error))
    }

    /// Inspects a listed container. None when it no longer exists or was not created by ring.
    pub(crate) async fn inspect_listed(&self, summary: ContainerSummary) -> Result<Option<FoundInstance>, RuntimeError> {
        let labels = summary.labels.unwrap_or_default();
        let (Some(instance), Some(deployment)) = (labels::instance(&labels), labels::deployment(&labels)) else {
            return Ok(None);
        };
        if let Some(id) = summary.id {
            self.remember(instance, id);
        }
        let runtime = self.config.engine.kind();
        let found = self.inspect(instance).await?;
        Ok(found.map(|c| FoundInstance { instance, deployment, runtime, observed: observed(&c, self.observation_context()) }))
    }

    pub(crate) fn remember(&self, instance: InstanceId, id: String) {
        lock(&self.ids).insert(instance, id);
    }

    /// Remembers a new container that was never started.
    pub(crate) fn remember_new(&self, instance: InstanceId, id: String) {
        self.remember(instance, id.clone());
        lock(&self.unstarted).insert(instance, id);
    }

    /// Takes the id of a container that this process created and has not started. The caller must start it.
    pub(crate) fn take_unstarted(&self, instance: InstanceId) -> Option<String> {
        lock(&self.unstarted).remove(&instance)
    }

    /// The instance of a container, if the driver has seen it.
    pub(crate) fn instance_of(&self, container: &str) -> Option<InstanceId> {
        let ids = lock(&self.ids);
        ids.instances.get(container).copied()
    }

    pub(crate) fn cached_id(&self, instance: InstanceId) -> Option<String> {
        lock(&self.ids).by_instance.get(&instance).cloned()
    }

    /// The id of a container, and its first process at the last inspection.
    pub(crate) fn last_process(&self, instance: InstanceId) -> Option<(String, i64)> {
        let ids = lock(&self.ids);
        ids.by_instance.get(&instance).cloned().zip(ids.pids.get(&instance).copied())
    }

    pub(crate) fn forget(&self, instance: InstanceId) {
        lock(&self.unstarted).remove(&instance);
        lock(&self.ids).remove(instance);
    }

    /// Opens the log stream of the engine.
    pub(crate) async fn output(
        &self,
        instance: InstanceId,
        options: LogsOptions,
    ) -> Result<BoxStream<'static, Result<LogOutput, Error>>, RuntimeError> {
        let container = self.inspect(instance).await?.ok_or_else(|| absent(instance))?;
        let (id, docker) = (container.id.as_deref().unwrap_or_default(), self.client.docker().await?);
        let mut repeats = options.follow.then(DuplicateFilter::default);
        let output = if has_terminal(&container) {
            terminal_log::open(&self.client, &docker, id, &options)
        } else {
            docker.logs(id, Some(options)).boxed()
        };
        let new = output.filter(move |output| {
            let repeated =
                output.as_ref().is_ok_and(|output| repeats.as_mut().is_some_and(|repeats| repeats.is_duplicate(output)));
            futures::future::ready(!repeated)
        });
        Ok(new.boxed())
    }

    /// Whether the engine runs on this host.
    pub(crate) fn is_local(&self) -> bool {
        self.config.is_local()
    }

    pub(crate) fn failed(&self, what: &str, error: &Error) -> RuntimeError {
        self.client.error(RuntimeErrorKind::Other, what, error)
    }

    pub(crate) fn observation_context(&self) -> ObservationContext {
        ObservationContext { now: now(), boot: self.is_local().then(boot_time).flatten(), outages: self.outages.snapshot() }
    }
}

/// Recognises the replies of Podman between the exit of a process and its cleanup. It reports a state that the client library does
/// not support, or fails to read `/proc/PID`.
fn is_exiting(error: &Error) -> bool {
    matches!(error, Error::JsonDataError { .. }) || (status(error) == Some(500) && error_message(error).contains(" /proc/"))
}

pub(crate) fn has_terminal(container: &ContainerInspectResponse) -> bool {
    container.config.as_ref().is_some_and(|config| config.tty == Some(true))
}

/// Boot time of this host.
fn boot_time() -> Option<Timestamp> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    let seconds: i64 = stat.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
    Some(Timestamp(seconds * 1000))
}

/// The error for an instance without a container.
pub(crate) fn absent(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} has no container"))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    use super::*;
    use crate::config::Engine;

    /// Reads an exit code from a Podman that sends the given reply first, and then an exited container.
    async fn exit_code_after(status: u16, body: &'static str) -> Result<Option<i64>, RuntimeError> {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("sock");
        let listener = UnixListener::bind(&socket).unwrap();
        tokio::spawn(async move {
            for (status, body) in [(200, "OK"), (status, body), (200, r#"{"State":{"Status":"exited","ExitCode":3}}"#)] {
                let (mut stream, _) = listener.accept().await.unwrap();
                assert_ne!(stream.read(&mut [0; 4096]).await.unwrap(), 0);
                let reply = format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                stream.write_all(reply.as_bytes()).await.unwrap();
            }
        });
        let host = Some(socket.display().to_string());
        let containers = Containers::new(DockerConfig { host, engine: Engine::Podman, ..DockerConfig::default() });
        let instance = "00000000-0000-0000-0000-000000000001".parse().unwrap();
        containers.remember(instance, "id".to_owned());
        Ok(containers.inspect(instance).await?.and_then(|container| container.state?.exit_code))
    }

    #[tokio::test]
    async fn an_inspection_during_an_exit_returns_the_exit_code() {
        for (status, body) in [
            (200, r#"{"State":{"Status":"stopped"}}"#),
            (500, r#"{"message":"read /proc/7/cgroup: no such process"}"#),
            (500, r#"{"message":"open /proc/7/cgroup: no such file or directory"}"#),
        ] {
            assert_eq!(exit_code_after(status, body).await.unwrap(), Some(3), "{body}");
        }
    }

    #[tokio::test]
    async fn other_errors_of_an_inspection_are_returned() {
        let error = exit_code_after(500, r#"{"message":"layer not known"}"#).await.unwrap_err();
        assert!(error.message.ends_with("layer not known"), "{error}");
    }
}
