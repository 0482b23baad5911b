//! Configuration of the driver.

use std::ffi::OsString;
use std::path::PathBuf;

use ring_runtime::registry::HostClient;
use ring_types::{Memory, Name, NodeId, RuntimeKind};

use crate::sockets::SocketSearch;

/// Type of the engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// Docker 20.10 or later.
    #[default]
    Docker,
    /// Podman, through its Docker-compatible API.
    Podman,
}

impl Engine {
    pub(crate) const fn kind(self) -> RuntimeKind {
        match self {
            Self::Docker => RuntimeKind::Docker,
            Self::Podman => RuntimeKind::Podman,
        }
    }

    /// The client whose stored registry logins apply on this host.
    pub(crate) const fn client(self) -> HostClient {
        match self {
            Self::Docker => HostClient::Docker,
            Self::Podman => HostClient::Podman,
        }
    }

    /// Default socket.
    const fn socket(self) -> &'static str {
        match self {
            Self::Docker => "unix:///var/run/docker.sock",
            Self::Podman => "unix:///run/podman/podman.sock",
        }
    }
}

/// Address of the engine, and settings for the containers.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// `unix:///path`, `/path`, `tcp://host:port` or `http://host:port`. None: one of `sockets`.
    pub host: Option<String>,
    /// Sockets to search while `host` is None. Without any, the default socket of the engine applies.
    pub sockets: SocketSearch,
    /// The host does not need the engine, so a missing socket is no problem.
    pub optional: bool,
    /// Type of the engine.
    pub engine: Engine,
    /// Id of this node. Containers get it as a label, and the driver manages only containers with this label. None: the driver
    /// manages all containers that ring created. That requires that no other agent uses the engine.
    pub node: Option<NodeId>,
    /// Directory for configs and secrets of instances. It must be on an in-memory file system that the engine sees at the same
    /// path. None: `/run/ring-files`, or the runtime directory of the user.
    pub files: Option<PathBuf>,
    /// Configuration file of the client that logged in to registries on this host. None: the default file of the engine's client.
    pub logins: Option<PathBuf>,
    /// Maximum size of one log file of a container before the engine starts the next one. Zero: the settings of the engine.
    pub log_max_size: Memory,
    /// Number of log files that the engine keeps for each container, at least one.
    pub log_max_files: u32,
    /// Volumes as `NAMESPACE/NAME` whose data is in the existing volume `NAME` of the engine.
    pub external_volumes: Vec<String>,
    /// The program and the first arguments of a process that calls [`crate::disk_guard_main`]. Empty for none.
    pub disk_guard_command: Vec<OsString>,
}

impl Default for DockerConfig {
    fn default() -> Self {
        Self {
            host: None,
            sockets: SocketSearch::default(),
            optional: false,
            engine: Engine::default(),
            node: None,
            files: None,
            logins: None,
            log_max_size: Memory(10 << 20),
            log_max_files: 3,
            external_volumes: Vec::new(),
            disk_guard_command: Vec::new(),
        }
    }
}

impl DockerConfig {
    /// Address with its scheme.
    pub(crate) fn address(&self) -> String {
        match self.host.as_deref() {
            None | Some("") => {
                self.sockets.socket().map_or_else(|| self.engine.socket().to_owned(), |path| format!("unix://{}", path.display()))
            }
            Some(path) if path.starts_with('/') => format!("unix://{path}"),
            Some(host) => host.to_owned(),
        }
    }

    /// Whether a volume is one of [`Self::external_volumes`].
    pub(crate) fn is_external_volume(&self, namespace: &Name, name: &str) -> bool {
        self.external_volumes.iter().any(|listed| listed.split_once('/') == Some((namespace.as_str(), name)))
    }

    /// Whether the engine runs on this host. Only then does the boot time of this host apply to its containers.
    pub(crate) fn is_local(&self) -> bool {
        self.address().starts_with("unix://")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_scheme() {
        let address = |host: Option<&str>| DockerConfig { host: host.map(str::to_owned), ..DockerConfig::default() }.address();
        assert_eq!(address(None), "unix:///var/run/docker.sock");
        assert_eq!(address(Some("/x/docker.sock")), "unix:///x/docker.sock");
        assert_eq!(address(Some("tcp://10.0.0.1:2375")), "tcp://10.0.0.1:2375");
        let podman = DockerConfig { engine: Engine::Podman, ..DockerConfig::default() };
        assert_eq!(podman.address(), "unix:///run/podman/podman.sock");
    }
}
