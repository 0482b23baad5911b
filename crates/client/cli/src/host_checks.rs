//! Host checks that need the runtime drivers. The program `ring` provides them.

use std::fmt;
use std::path::Path;

use futures::future::BoxFuture;
use ring_config::{ConfigFile, RuntimeSection};
use ring_types::network::{PathResult, TunnelStatus};

/// The result of one host check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Short name, such as `/dev/kvm`.
    pub name: String,
    /// The detected state. Or the problem, its consequence and its solution.
    pub result: Result<String, String>,
    /// True if the runtime does not work without it. False if only some workloads need it.
    pub required: bool,
}

/// Host checks of the runtime drivers.
pub trait HostChecks: fmt::Debug + Sync {
    /// Checks the requirements of micro-VMs with this configuration and data directory. The results are in the order in which a
    /// user would fix them. The last check boots a guest, which takes up to a minute. They change nothing.
    fn micro_vms<'a>(&'a self, section: &'a RuntimeSection, data_dir: &'a Path) -> BoxFuture<'a, Vec<Finding>>;

    /// Whether a node with this configuration offers micro-VMs.
    fn uses_micro_vms(&self, _section: &RuntimeSection) -> bool {
        false
    }

    /// The problems that a node finds in this file at its start, beyond [`ConfigFile::invalid_values`]. The environment has no
    /// effect, because a service has its own.
    fn invalid_settings(&self, _file: &ConfigFile) -> Vec<String> {
        Vec::new()
    }

    /// Tests the tunnels of the node with this data directory. `None` if this host has no tunnel.
    fn tunnels(&self, _data_dir: &Path) -> Option<Result<TunnelStatus, String>> {
        None
    }

    /// Tests DNS and TCP from the network of the instances of the node with this data directory.
    fn paths(&self, _data_dir: &Path) -> Vec<PathResult> {
        Vec::new()
    }
}
