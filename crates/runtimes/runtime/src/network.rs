//! The interface between the agent and the cluster network of its host, and the network settings of one instance.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use async_trait::async_trait;
use ring_types::network::{CheckTargets, DOMAIN, Ipv4Net, NetworkUpdate, NodeNetwork, PathResult, TunnelStatus};
use ring_types::{InstanceId, Name};

use crate::RuntimeError;

/// The cluster network of this host.
#[async_trait]
pub trait ClusterNetwork: Send + Sync + 'static {
    /// Describes the part of this host. `runtimes` lists all runtimes that the host configuration permits. It returns within
    /// 5 seconds.
    async fn describe(&self) -> NodeNetwork;

    /// Receives the next update of the view. The call does not wait, and no update is lost.
    fn update(&self, update: NetworkUpdate);

    /// Waits until routes, rules and names of a view with this instance are in effect.
    async fn attach(&self, instance: InstanceId, address: Ipv4Addr) -> Result<ClusterAttachment, RuntimeError>;

    /// Waits until no name and no virtual IP leads to the addresses, and no client of this host can still use an earlier answer.
    /// The caller limits the time.
    async fn wait_unused(&self, addresses: &[Ipv4Addr]) -> Result<(), String>;

    /// The state of the tunnels. With `test`, the host first probes all peers, for at most 5 seconds.
    async fn status(&self, test: bool) -> Result<TunnelStatus, String>;

    /// Tests DNS and TCP from the network of instances, for at most 9 seconds.
    async fn check_paths(&self, targets: CheckTargets) -> Result<Vec<PathResult>, String>;
}

/// The place of an instance in the cluster network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterAttachment {
    /// The address of the instance. Its subnet and gateway follow from it: see [`ring_types::network::subnet_of`].
    pub address: Ipv4Addr,
    /// All addresses of the cluster network.
    pub range: Ipv4Net,
    /// The name server.
    pub dns: Ipv4Addr,
    /// The search domains of the host.
    pub host_search: Vec<String>,
    /// The MTU of the tunnel.
    pub mtu: u16,
    /// Only for processes: an existing group of cgroup v2. Sockets that are created in or below it have the address.
    pub cgroup: Option<PathBuf>,
}

impl ClusterAttachment {
    /// The packet filter redirects queries from port 53 to this port. So other programs can use port 53 on all addresses.
    pub const DNS_PORT: u16 = 3029;

    /// The search domains of an instance. Its namespace comes first, so that no domain of the host hides a service.
    pub fn search(&self, namespace: &Name) -> Vec<String> {
        let is_domain = namespace.as_str().split('.').all(|label| (1..=63).contains(&label.len()));
        let own = if is_domain { format!("{namespace}.{DOMAIN}") } else { DOMAIN.to_owned() };
        std::iter::once(own).chain(self.host_search.iter().cloned()).collect()
    }
}
