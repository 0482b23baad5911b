//! The settings of the network process.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use ring_types::NodeId;
use serde::{Deserialize, Serialize};

/// The implementation of the tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Device {
    /// The kernel if it has WireGuard, else the network process.
    Auto,
    /// WireGuard of the kernel.
    Kernel,
    /// WireGuard in the network process.
    Userspace,
}

/// The settings of one host. A change replaces the network process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The node of this host.
    pub node: NodeId,
    /// The address at which other hosts reach the node.
    pub address: Option<IpAddr>,
    /// The UDP port. None selects a free one.
    pub port: Option<u16>,
    /// The endpoint that peers try first. Port 0 means the port of the tunnel.
    pub endpoint: Option<SocketAddr>,
    /// The MTU of the tunnel. None derives it from the uplink.
    pub mtu: Option<u16>,
    /// The implementation of the tunnel.
    pub device: Device,
}

impl Settings {
    /// The default settings of a node without a known address.
    pub fn new(node: NodeId) -> Self {
        Self { node, address: None, port: None, endpoint: None, mtu: None, device: Device::Auto }
    }
}

/// The command and the settings of a network process.
#[derive(Clone, Debug)]
pub struct NetworkConfig {
    /// The directory of the process. Its parent must exist.
    pub dir: PathBuf,
    /// The path of a program that calls [`crate::process_main`].
    pub program: PathBuf,
    /// The argument before the directory.
    pub subcommand: String,
    /// The settings of this host.
    pub settings: Settings,
}

/// The input of a network process. The process also sends it on each connection, so that the agent detects an outdated process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// Inode, size and modification time of the program.
    pub(crate) program: String,
    pub(crate) settings: Settings,
}

impl Identity {
    /// The environment variable with the identity in JSON.
    pub(crate) const VARIABLE: &str = "RING_NETWORK_PROCESS";
}
