//! Connects the agent to the cluster network of its host. No failure of the network stops the agent.

mod join_test;
mod settings;

use std::path::Path;
use std::sync::Arc;

use ring_config::{ConfigFile, NetworkSection};
use ring_network::{NetworkClient, NetworkConfig, Settings, Unavailable};
use ring_runtime::ClusterNetwork;
use ring_server::node::AgentHost;
use ring_types::NodeId;
use ring_types::network::{PathResult, TunnelStatus};
use tokio::task::JoinSet;

use super::options::variable;

/// Directory of the network process, below the data directory of the agent.
pub(super) const DIR: &str = "network";

pub(super) fn invalid_setting(section: &NetworkSection) -> Option<String> {
    // The id of the node has no effect on the checks.
    settings::read(section, &|_| None, &mut Settings::new(NodeId(Default::default()))).err()
}

/// The cluster network of this host. The network process continues after a drop.
pub(super) struct HostNetwork {
    /// The interface for the agent.
    pub(super) network: Arc<dyn ClusterNetwork>,
    client: Option<Arc<NetworkClient>>,
    config: NetworkConfig,
    tasks: JoinSet<()>,
}

impl HostNetwork {
    /// Starts or removes the network in the background. With `joined`, the host also prints a connectivity test.
    pub(super) fn start(file: &ConfigFile, host: &AgentHost, joined: bool) -> Self {
        let mut config = default_config(host);
        let is_reachable = !host.address.is_empty() && config.settings.address.is_none_or(|address| !address.is_loopback());
        let mut tasks = JoinSet::new();
        let enabled = settings::read(&file.server.network, &variable, &mut config.settings);
        let is_silent = !is_reachable && enabled != Ok(Some(true));
        let client = match enabled {
            Ok(enabled) if !enabled.unwrap_or(is_reachable) => {
                tasks.spawn(remove(config.clone()));
                let cause = if enabled.is_some() { "on this host" } else { "on a host without an address for other hosts" };
                Err(format!("the cluster network is disabled {cause}: set server.network.enabled or RING_NETWORK to true"))
            }
            Ok(_) if !rustix::process::geteuid().is_root() => {
                Err("the cluster network needs root: start the agent as root".to_owned())
            }
            Ok(_) => Ok(Arc::new(NetworkClient::start(config.clone()))),
            Err(problem) => {
                tracing::warn!("{}", file.locate(&problem));
                Err(problem)
            }
        };
        let network: Arc<dyn ClusterNetwork> = match &client {
            Ok(client) => client.clone(),
            Err(problem) => Arc::new(Unavailable(problem.clone())),
        };
        if joined && !is_silent {
            tasks.spawn(join_test::print(network.clone(), host.name.clone()));
        }
        Self { network, client: client.ok(), config, tasks }
    }

    /// Ends the network process for a shutdown of the host.
    pub(super) async fn stop(mut self) {
        self.tasks.shutdown().await;
        if let Some(client) = &self.client {
            client.disconnect().await;
            if let Err(error) = ring_network::stop(&self.config).await {
                tracing::warn!("cannot stop the network process: {error}");
            }
        }
    }

    /// Removes the network from this host.
    pub(super) async fn remove(mut self) {
        self.tasks.shutdown().await;
        if let Some(client) = &self.client {
            client.disconnect().await;
        }
        remove(self.config).await;
    }
}

async fn remove(config: NetworkConfig) {
    if let Err(error) = ring_network::remove(&config).await {
        tracing::warn!("cannot remove the cluster network: {error}; see network.log in {}", config.dir.display());
    }
}

/// Removes the network of a host whose agent has already stopped.
pub(super) async fn remove_from(host: &AgentHost) {
    remove(default_config(host)).await;
}

fn default_config(host: &AgentHost) -> NetworkConfig {
    NetworkConfig {
        dir: host.data_dir.join(DIR),
        program: super::runtimes::SELF.into(),
        subcommand: super::NETWORK.to_owned(),
        settings: Settings { address: host.address.parse().ok(), ..Settings::new(host.node) },
    }
}

/// Tests the tunnels of the host with this data directory. None without a network process.
pub(super) fn test(data_dir: &Path) -> Option<Result<TunnelStatus, String>> {
    ring_network::test_tunnels(&data_dir.join(AgentHost::DIR).join(DIR))
}

pub(super) fn check_paths(data_dir: &Path) -> Vec<PathResult> {
    ring_network::check_paths(&data_dir.join(AgentHost::DIR).join(DIR))
}
