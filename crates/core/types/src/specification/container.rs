//! Devices, capabilities and other options that only Docker and Podman support.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Memory;

/// Options of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerOptions {
    /// Number of GPUs that each instance uses exclusively.
    pub gpus: u32,
    /// Devices of the host.
    pub devices: Vec<Device>,
    /// Additional capabilities, in upper case and without `CAP_`.
    pub cap_add: Vec<String>,
    /// Removed capabilities, in upper case and without `CAP_`.
    pub cap_drop: Vec<String>,
    /// Resource limits by name, such as `nofile`.
    pub ulimits: BTreeMap<String, Ulimit>,
    /// Size of `/dev/shm`.
    pub shm_size: Option<Memory>,
    /// Kernel parameters of the container.
    pub sysctls: BTreeMap<String, String>,
    /// Addresses for `/etc/hosts` by host name.
    pub extra_hosts: BTreeMap<String, String>,
    /// Mount options of file systems in memory, by path.
    pub tmpfs: BTreeMap<String, String>,
    /// The root file system is read-only.
    pub read_only: bool,
}

/// A device of the host in a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Device {
    /// Path on the host.
    pub source: String,
    /// Path in the container.
    pub destination: String,
    /// Letters for the allowed access: `r` (read), `w` (write) and `m` (create device files).
    pub permissions: String,
}

/// A resource limit of a process. -1 means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ulimit {
    /// The initial limit.
    #[schema(minimum = -1)]
    pub soft: i64,
    /// The highest limit that the process can set.
    #[schema(minimum = -1)]
    pub hard: i64,
}
