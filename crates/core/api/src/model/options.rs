//! Optional fields of workers, jobs and containers.

use std::collections::BTreeMap;

use ring_types::ingress::RouteDefinition;
use ring_types::{Concurrency, Device, Memory, Schedule, Ulimit};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::schema_names::ManifestRoute;
use crate::manifest::list_json;

/// Optional fields of a deployment, in the form of a manifest. Fields without a value are absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeploymentOptions {
    /// The routes of the manifest, without those from labels.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "list_json")]
    #[schema(value_type = Vec<ManifestRoute>)]
    pub routes: Vec<RouteDefinition>,
    /// The times at which the job creates a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// Number of indexes of a parallel job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 10000)]
    pub completions: Option<u32>,
    /// Maximum number of active indexes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 10000)]
    pub parallelism: Option<u32>,
    /// No further index starts when more than this number have failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 10000)]
    pub max_failed: Option<u32>,
    /// Concurrency group and its limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// Number of GPUs for each instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 64)]
    pub gpus: Option<u32>,
    /// Devices of the host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<Device>,
    /// Additional capabilities.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cap_add: Vec<String>,
    /// Removed capabilities.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cap_drop: Vec<String>,
    /// Resource limits by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ulimits: BTreeMap<String, Ulimit>,
    /// Size of `/dev/shm`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shm_size: Option<Memory>,
    /// Kernel parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sysctls: BTreeMap<String, String>,
    /// Addresses for `/etc/hosts` by host name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extra_hosts: BTreeMap<String, String>,
    /// File systems in memory, as `PATH` or `PATH:OPTIONS`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tmpfs: Vec<String>,
    /// The root file system is read-only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
}
