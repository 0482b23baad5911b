//! Checks whether the engine is available, and which limits it does not support.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use bollard::Docker;
use bollard::models::{SystemInfo, SystemInfoCgroupVersionEnum};
use ring_runtime::RuntimeError;
use ring_support::lock;
use ring_types::Timestamp;
use tokio::time::timeout;

use crate::client::Client;
use crate::config::Engine;

/// Timeout of the request for details. Some engines answer it slowly, and the details are optional.
const INFO_TIMEOUT: Duration = Duration::from_secs(2);

/// Only one of this many probes asks Podman for its version.
const PROBES_PER_VERSION: u32 = 60;

/// Default directory of a containerd that Docker did not start itself.
const CONTAINERD_ROOT: &str = "/var/lib/containerd";

const ROOTLESS: &str = "name=rootless";

/// Description of an engine and its host.
#[derive(Clone, Debug, Default)]
pub(crate) struct EngineFacts {
    version: String,
    /// The version and the unsupported features. None when the engine returned only its version in time.
    description: Option<String>,
    /// Number of processors of the host.
    pub(crate) processors: Option<i64>,
    /// Default log driver.
    pub(crate) log_driver: Option<String>,
    /// Data directories. The first one has the images, and the last one the logs.
    directories: Vec<PathBuf>,
}

impl EngineFacts {
    fn of(version: String, info: &SystemInfo) -> Self {
        let description = Some(describe(&version, info));
        Self {
            version,
            description,
            processors: info.ncpu,
            log_driver: info.logging_driver.clone(),
            directories: directories(info),
        }
    }
}

/// Cached facts about an engine. Read again after each start and for each new version of the engine.
#[derive(Default)]
pub(crate) struct ProbeCache {
    facts: Mutex<Option<EngineFacts>>,
    rootless: AtomicBool,
    probes: AtomicU32,
    /// Since when the engine is known to have the option `live-restore`.
    live_restore: Mutex<Option<Timestamp>>,
}

impl ProbeCache {
    /// The engine's version with its unsupported features.
    pub(crate) async fn probe(&self, client: &Client) -> Result<String, RuntimeError> {
        // Podman queries the package manager for each version request, which takes seconds on a busy host.
        let is_podman = client.engine() == Engine::Podman;
        let docker = if is_podman { client.docker().await? } else { client.connect().await? };
        let is_due = self.probes.fetch_add(1, Ordering::Relaxed).is_multiple_of(PROBES_PER_VERSION);
        let ask = async { docker.version().await.map(|answer| answer.version.unwrap_or_default()) };
        let version = match self.current() {
            Some(facts) if is_podman && !is_due && !facts.version.is_empty() => docker.ping().await.map(|_| facts.version),
            _ if is_podman => match timeout(INFO_TIMEOUT, ask).await {
                Ok(version) => version,
                Err(_) => return self.without_version(client, &docker).await,
            },
            _ => ask.await,
        };
        let version = version.map_err(|error| client.unavailable(&error))?;
        if let Some(description) = self.current().filter(|facts| facts.version == version).and_then(|facts| facts.description) {
            return Ok(description);
        }
        // The engine answered the first request, so it is usable even if the second one fails.
        let facts = match timeout(INFO_TIMEOUT, docker.info()).await {
            Ok(Ok(mut info)) => {
                // Podman 4.3 omits this option.
                if is_podman && is_user_socket(&client.address()) {
                    info.security_options.get_or_insert_default().push(ROOTLESS.to_owned());
                }
                self.rootless.store(is_rootless(&info), Ordering::Relaxed);
                let mut since = lock(&self.live_restore);
                *since = (info.live_restore_enabled == Some(true)).then(|| since.unwrap_or_else(ring_runtime::now));
                EngineFacts::of(version.clone(), &info)
            }
            _ => EngineFacts { version: version.clone(), ..EngineFacts::default() },
        };
        *lock(&self.facts) = Some(facts.clone());
        Ok(facts.description.unwrap_or(version))
    }

    /// A busy Podman still runs containers, so only a failed ping is a problem.
    async fn without_version(&self, client: &Client, docker: &Docker) -> Result<String, RuntimeError> {
        docker.ping().await.map_err(|error| client.unavailable(&error))?;
        let facts = lock(&self.facts).get_or_insert_default().clone();
        Ok(facts.description.unwrap_or(facts.version))
    }

    /// The cached facts. Reads them if they are missing.
    pub(crate) async fn facts(&self, client: &Client) -> EngineFacts {
        if let Some(facts) = self.current() {
            return facts;
        }
        // If the engine is unavailable, the next request fails anyway.
        let _ = self.probe(client).await;
        self.current().unwrap_or_default()
    }

    /// Clears the cache, because the engine was restarted and may have other settings.
    pub(crate) fn forget(&self) {
        *lock(&self.facts) = None;
    }

    /// Whether the engine ran without root when it last described itself.
    pub(crate) fn is_rootless(&self) -> bool {
        self.rootless.load(Ordering::Relaxed)
    }

    pub(crate) fn live_restore_since(&self) -> Option<Timestamp> {
        *lock(&self.live_restore)
    }

    /// The number of processors of the engine, if it has described itself.
    pub(crate) fn processors(&self) -> Option<u16> {
        self.current()?.processors?.try_into().ok()
    }

    /// The data directories of the engine, if it has described itself.
    pub(crate) fn directories(&self) -> Vec<PathBuf> {
        self.current().map_or_default(|facts| facts.directories)
    }

    fn current(&self) -> Option<EngineFacts> {
        lock(&self.facts).clone()
    }
}

fn directories(info: &SystemInfo) -> Vec<PathBuf> {
    let Some(root) = info.docker_root_dir.as_deref().map(Path::new) else { return Vec::new() };
    // With the image store of containerd, the directory of Docker has only volumes and logs. No request returns the other one.
    let uses_containerd = info.driver_status.iter().flatten().flatten().any(|text| text.starts_with("io.containerd.snapshotter"));
    let is_separate = uses_containerd && !is_rootless(info) && !root.join("containerd/daemon").exists();
    let images = Some(Path::new(CONTAINERD_ROOT)).filter(|path| is_separate && path.exists());
    images.into_iter().chain([root]).map(Path::to_owned).collect()
}

/// Whether the address is a local socket of another user than root.
pub(crate) fn is_user_socket(address: &str) -> bool {
    address.strip_prefix("unix://").is_some_and(|path| std::fs::metadata(path).is_ok_and(|socket| socket.uid() != 0))
}

fn is_rootless(info: &SystemInfo) -> bool {
    info.security_options.iter().flatten().any(|option| option.contains(ROOTLESS))
}

/// One line such as `20.10.24, cgroup v1; not supported: cpu limits`.
fn describe(version: &str, info: &SystemInfo) -> String {
    let groups = match info.cgroup_version {
        Some(SystemInfoCgroupVersionEnum::_1) => ", cgroup v1",
        Some(SystemInfoCgroupVersionEnum::_2) => ", cgroup v2",
        _ => "",
    };
    let rootless = is_rootless(info);
    // Podman reports what the kernel can do, but only cgroup v2 lets other users than root set limits.
    let ignores_limits = rootless && info.cgroup_version == Some(SystemInfoCgroupVersionEnum::_1);
    let ignores_memory = ignores_limits || info.memory_limit == Some(false);
    let missing = [
        ("memory limits", ignores_memory),
        ("memory limits without swap", info.swap_limit == Some(false) && !ignores_memory),
        ("cpu limits", ignores_limits || info.cpu_cfs_quota == Some(false)),
        ("pids_limit", ignores_limits || info.pids_limit == Some(false)),
        ("privileged containers with the host's devices (the engine runs without root)", rootless),
    ];
    let missing: Vec<_> = missing.into_iter().filter(|(_, missing)| *missing).map(|(what, _)| what).collect();
    let note = if missing.is_empty() { String::new() } else { format!("; not supported: {}", missing.join(", ")) };
    format!("{version}{groups}{note}")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    use super::*;
    use crate::config::DockerConfig;

    #[tokio::test]
    async fn a_podman_that_is_too_busy_for_its_version_is_available() {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(dir.path().join("sock")).unwrap();
        tokio::spawn(async move {
            let mut unanswered = Vec::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 4096];
                let length = stream.read(&mut request).await.unwrap();
                if String::from_utf8_lossy(&request[..length]).contains("/v1.41/_ping") {
                    stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\nOK").await.unwrap();
                } else {
                    unanswered.push(stream);
                }
            }
        });
        let host = Some(format!("unix://{}", dir.path().join("sock").display()));
        let client = Client::new(DockerConfig { host, engine: Engine::Podman, ..DockerConfig::default() });
        assert_eq!(ProbeCache::default().probe(&client).await.unwrap(), "");
    }

    #[test]
    fn missing_features_are_reported() {
        let whole = SystemInfo {
            memory_limit: Some(true),
            swap_limit: Some(true),
            cpu_cfs_quota: Some(true),
            cgroup_version: Some(SystemInfoCgroupVersionEnum::_2),
            ..SystemInfo::default()
        };
        assert_eq!(describe("27.0.1", &whole), "27.0.1, cgroup v2");
        let poor = SystemInfo {
            memory_limit: Some(false),
            swap_limit: Some(false),
            cpu_cfs_quota: Some(false),
            security_options: Some(vec!["name=rootless".to_owned()]),
            ..SystemInfo::default()
        };
        let podman = SystemInfo {
            cgroup_version: Some(SystemInfoCgroupVersionEnum::_1),
            security_options: poor.security_options.clone(),
            ..whole
        };
        assert!(describe("4.3.1", &podman).contains("not supported: memory limits, cpu limits, pids_limit"));
        let told = describe("20.10.24", &poor);
        assert!(told.starts_with("20.10.24; not supported: memory limits, cpu limits, privileged"), "{told}");
    }
}
