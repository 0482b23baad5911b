//! Shares directories of the host with guests over virtiofs.
//!
//! Each volume and each bind mount has its own `virtiofsd`. The VMM connects to it over a Unix socket, and it ends with the VMM.
//! Configs and secrets are sent to the guest instead, and are never on disk.
//!
//! | mount | shared directory | after the removal of the instance |
//! |---|---|---|
//! | `bind` of a directory | this directory | remains |
//! | `bind` of a file | a directory with only this file, in the namespace of `virtiofsd` | remains |
//! | `volume` with a name | a directory of its own, see [`ring_runtime::StoredVolume::dir`] | remains |
//! | `volume` without a source | `volumes/NUMBER` of the instance | see [`ring_runtime_host::storage`] |
//! | `VOLUME` of the image | the same; the guest mounts its subdirectory `data` | the same |
//! | `volume` with driver `nfs` | rejected | |
//!
//! Each `virtiofsd` has its own mount namespace. A read-only share is a read-only mount in this namespace, so even a compromised
//! guest kernel cannot write to it. User and group ids are those of the host.
//!
//! Record files contain the process id and start time of each `virtiofsd`, see [`daemon`].

mod daemon;
mod plan;
mod version;

pub(crate) use daemon::ShareDaemon;
pub(crate) use plan::create_volume_dir;
pub use version::VersionCache;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_host_network::program::{find_program, is_program};
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, Specification, StartFailure, VolumeId};
use rustix::thread::{CapabilitySet, capabilities};
use serde::{Deserialize, Serialize};

/// Distributions install `virtiofsd` outside of `$PATH`.
const DEFAULT_SEARCH: [&str; 4] = ["virtiofsd", "/usr/libexec/virtiofsd", "/usr/lib/virtiofsd", "/usr/lib/qemu/virtiofsd"];

pub(crate) const INSTALL: &str = "install it with 'apt install virtiofsd' (Debian 13, Ubuntu 24.04) or 'cargo install virtiofsd', \
                                  or set server.runtime.cloud_hypervisor.virtiofsd_path";

/// Maximum length of the path of a Unix socket in bytes.
const MAX_SOCKET_PATH: usize = 107;

/// Configuration of volumes and bind mounts.
#[derive(Clone, Debug)]
pub struct SharesConfig {
    /// Path of `virtiofsd`. None uses the first entry of `search` that exists.
    pub program: Option<PathBuf>,
    /// Paths, and names to look up in `$PATH`.
    pub search: Vec<PathBuf>,
    /// Directory of the named volumes.
    pub volumes: PathBuf,
    /// Isolation of `virtiofsd`.
    pub sandbox: Sandbox,
    /// Longest wait until `virtiofsd` accepts connections.
    pub start_timeout: Duration,
    /// Cached version of the program.
    pub versions: VersionCache,
    /// The kernel of the guest is known to support ACLs over virtiofs.
    pub guest_has_acls: bool,
}

impl SharesConfig {
    /// Returns the default configuration with named volumes in `volumes`.
    pub fn new(volumes: PathBuf) -> Self {
        Self {
            program: None,
            search: DEFAULT_SEARCH.map(PathBuf::from).into(),
            volumes,
            sandbox: Sandbox::default(),
            start_timeout: Duration::from_secs(10),
            versions: VersionCache::default(),
            guest_has_acls: false,
        }
    }
}

/// Isolation of `virtiofsd` from the rest of the host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sandbox {
    /// Separate namespaces for mounts, processes and the network.
    #[default]
    Namespace,
    /// Only a separate root directory, for hosts without namespaces.
    Chroot,
}

impl Sandbox {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Namespace => "namespace",
            Self::Chroot => "chroot",
        }
    }
}

/// A running share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Name of the share in the guest.
    pub tag: String,
    /// Socket of `virtiofsd`.
    pub socket: PathBuf,
    /// Name of a single shared file. Empty for a directory.
    pub path: String,
    /// Absolute path in the guest.
    pub destination: String,
    /// The guest cannot write to the share.
    pub read_only: bool,
    /// Process id of `virtiofsd`.
    pub pid: i32,
}

impl From<&Share> for ring_guest::Mount {
    fn from(share: &Share) -> Self {
        Self {
            tag: share.tag.clone(),
            path: share.path.clone(),
            destination: share.destination.clone(),
            read_only: share.read_only,
        }
    }
}

/// Directories for the shares of an instance.
#[derive(Clone, Copy, Debug)]
pub struct ShareDirs<'a> {
    /// Directory of the instance. Contains records and logs in `shares/`, and anonymous volumes in `volumes/`.
    pub instance: &'a Path,
    /// Existing directory for sockets. Its path must be short enough for socket addresses.
    pub sockets: &'a Path,
}

/// Creates missing volumes of an instance, and starts a `virtiofsd` for each share. Processes of earlier attempts are stopped
/// first. `volume_ids` contains the volumes whose data is stored under their ids.
///
/// Waits until all processes accept connections. After an error, stops them all, and returns [`StartFailure::FileSystem`] with
/// the mount and a solution.
pub async fn start(
    config: &SharesConfig,
    places: ShareDirs<'_>,
    instance: InstanceId,
    (spec, volume_ids): (&Specification, &BTreeMap<String, VolumeId>),
) -> Result<Vec<Share>, RuntimeError> {
    stop(places, instance).await?;
    let plan = plan::plan(config, places, spec, volume_ids).map_err(|message| refuse_mounts(instance, spec, &message))?;
    if plan.is_empty() {
        return Ok(Vec::new());
    }
    let program = find_virtiofsd(config).map_err(|message| refuse(instance, &message))?;
    let started = daemon::start_all(config, &program, places, plan).await;
    if started.is_err() {
        stop(places, instance).await?;
    }
    started.map_err(|message| refuse(instance, &message))
}

/// Checks whether this host can share the mounts of an instance. Changes nothing.
///
/// Returns [`StartFailure::FileSystem`] with the mount and a solution.
pub fn check(
    config: &SharesConfig,
    places: ShareDirs<'_>,
    instance: InstanceId,
    spec: &Specification,
) -> Result<(), RuntimeError> {
    let possible = plan::check(config, places, spec);
    let served = possible.and_then(|()| if needs_virtiofsd(spec) { find_virtiofsd(config).map(drop) } else { Ok(()) });
    served.map_err(|message| refuse_mounts(instance, spec, &message))
}

/// Checks whether this host can share any directory. The error contains the next step.
pub(crate) async fn check_host(config: &SharesConfig) -> Result<(), String> {
    config.versions.get(&find_virtiofsd(config)?).await?;
    // Each process gets its own mount namespace.
    let may_mount = capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::SYS_ADMIN));
    if may_mount { Ok(()) } else { Err("volumes need the capability CAP_SYS_ADMIN; run the agent as root".to_owned()) }
}

/// Stops all `virtiofsd` processes of an instance, and deletes their sockets and records. Succeeds if there are none.
pub async fn stop(places: ShareDirs<'_>, instance: InstanceId) -> Result<(), RuntimeError> {
    daemon::stop_all(places)
        .await
        .map_err(|error| RuntimeError::other(format!("cannot remove the shares of instance {instance}: {error}")))
}

/// Returns the shares of an instance with running processes, for a restarted agent.
pub fn running(places: ShareDirs<'_>) -> Vec<Share> {
    daemon::running(places)
}

/// Returns the `virtiofsd` processes of an instance that were started since the last boot of the host.
pub(crate) fn daemons(places: ShareDirs<'_>) -> Vec<ShareDaemon> {
    daemon::daemons(places)
}

/// The error also has the first path that the host lacks.
fn refuse_mounts(instance: InstanceId, spec: &Specification, message: &str) -> RuntimeError {
    let mut binds = spec.volumes.iter().filter(|volume| volume.kind == ring_types::VolumeKind::Bind);
    let missing = binds.find(|volume| matches!(std::fs::exists(&volume.source), Ok(false)));
    RuntimeError { missing_path: missing.map(|volume| volume.source.clone()), ..refuse(instance, message) }
}

/// Returns whether a specification needs `virtiofsd`.
pub fn needs_virtiofsd(spec: &Specification) -> bool {
    plan::shared(spec).next().is_some()
}

/// Returns the path of `virtiofsd`, or an error with installation instructions.
fn find_virtiofsd(config: &SharesConfig) -> Result<PathBuf, String> {
    locate_virtiofsd(config).map_err(|problem| format!("volumes and bind mounts need virtiofsd, but {problem}; {INSTALL}"))
}

pub(crate) fn locate_virtiofsd(config: &SharesConfig) -> Result<PathBuf, String> {
    let locate = |path: &PathBuf| {
        let found = if path.components().count() > 1 { Some(path.clone()) } else { find_program(&path.to_string_lossy()) };
        found.filter(|path| is_program(path))
    };
    if let Some(path) = &config.program {
        return locate(path).ok_or_else(|| format!("the configured '{}' is not executable", path.display()));
    }
    let found = config.search.iter().find_map(locate);
    found.ok_or_else(|| "it is missing on this host".to_owned())
}

fn refuse(instance: InstanceId, message: &str) -> RuntimeError {
    let kind = RuntimeErrorKind::Start(StartFailure::FileSystem);
    RuntimeError::new(kind, format!("instance {instance}: {message}"))
}

/// A share that is about to start.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PlannedShare {
    tag: String,
    /// Directory or file of the host.
    source: PathBuf,
    destination: String,
    read_only: bool,
}

impl fmt::Debug for PlannedShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.source.display(), self.destination)
    }
}

impl PlannedShare {
    /// Returns the name of a single shared file.
    fn file_name(&self) -> Option<OsString> {
        self.source.is_file().then(|| self.source.file_name().map(std::ffi::OsStr::to_owned)).flatten()
    }
}

#[cfg(test)]
mod tests;
