//! The record files of an instance.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use ring_runtime::priority::Priority;
use ring_runtime_host::proc::ProcessId;
pub(crate) use ring_runtime_host::record::{read, reserve, write, write_new, write_reserved};
use ring_types::{Cpu, DeploymentId, ExitOutcome, Generation, Memory, Timestamp};
use serde::{Deserialize, Serialize};

/// The prepared workload. It has no environment and no private words of the command, because they must not reach a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) deployment: DeploymentId,
    pub(crate) generation: Generation,
    pub(crate) command: Vec<String>,
    pub(crate) user: Option<u32>,
    pub(crate) group: Option<u32>,
    /// None selects the directory `work` of the instance.
    pub(crate) working_dir: Option<PathBuf>,
    /// None selects SIGTERM.
    pub(crate) stop_signal: Option<i32>,
    /// Permission bits, in the order of the workload's files.
    #[serde(default)]
    pub(crate) file_modes: Vec<u32>,
    pub(crate) limits: Limits,
    #[serde(default)]
    pub(crate) priority: Priority,
    /// Mounts of the instance.
    #[serde(default)]
    pub(crate) mounts: Vec<Mount>,
    /// None if the instance is not in the cluster network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<Network>,
}

impl Record {
    /// Whether the instance has control groups for limits or requests.
    pub(crate) fn is_controlled(&self) -> bool {
        self.limits.any() || self.priority.cpu_weight.is_some() || self.priority.protected_memory.is_some()
    }

    pub(crate) fn has_mount_namespace(&self) -> bool {
        !self.mounts.is_empty() || self.network.is_some()
    }
}

/// The settings of an instance in the cluster network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Network {
    /// The control group of the address.
    pub(crate) cgroup: PathBuf,
    pub(crate) dns: Ipv4Addr,
    pub(crate) search: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mount {
    pub(crate) source: Source,
    pub(crate) destination: PathBuf,
    pub(crate) read_only: bool,
}

/// Source of a mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    /// A directory or file of the host.
    Path(PathBuf),
    /// Index of one of the workload's files.
    File(usize),
}

/// Limits that the control group enforces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Limits {
    /// Thousandths of a processor.
    pub(crate) cpu_milli: Option<u64>,
    /// Limit in bytes.
    pub(crate) memory: Option<u64>,
}

impl Limits {
    pub(crate) fn new(cpu: Option<Cpu>, memory: Option<Memory>) -> Self {
        Self { cpu_milli: cpu.map(|c| c.0).filter(|c| *c > 0), memory: memory.map(|m| m.0).filter(|m| *m > 0) }
    }

    pub(crate) fn any(self) -> bool {
        self.cpu_milli.is_some() || self.memory.is_some()
    }
}

/// Permission for the only execution. Only the shim that created this file may execute the instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Starting {
    pub(crate) boot: String,
    pub(crate) shim: ProcessId,
    pub(crate) at: Timestamp,
}

/// The started process. It leads its own process group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Started {
    pub(crate) process: ProcessId,
    pub(crate) at: Timestamp,
}

/// The exit status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Exit {
    pub(crate) outcome: ExitOutcome,
    pub(crate) started_at: Option<Timestamp>,
    pub(crate) finished_at: Timestamp,
    /// The shim received SIGTERM shortly before the exit, so the sender has probably signalled the instance too. None if no
    /// shim of this release has seen the exit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signalled: Option<bool>,
    /// The kernel has killed a process of the instance for lack of memory, and its own limit was never reached.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) host_memory: bool,
}

impl Exit {
    pub(crate) const fn new(outcome: ExitOutcome, started_at: Option<Timestamp>, finished_at: Timestamp) -> Self {
        Self { outcome, started_at, finished_at, signalled: None, host_memory: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_without_network_settings_loads() {
        let text = r#"{"deployment":"00000000-0000-0000-0000-000000000001","generation":1,"command":["true"],"limits":{}}"#;
        assert_eq!(serde_json::from_str::<Record>(text).unwrap().network, None);
    }
}
