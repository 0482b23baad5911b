//! Jobs with the image and the settings of a deployment.

use std::collections::BTreeMap;

use ring_types::{DeploymentId, Memory, Span};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST /deployments/{id}/run`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RunFrom {
    /// Name of the job. The default is that of the deployment, with a random end.
    pub name: Option<String>,
    /// Required without `entrypoint`.
    pub command: Vec<String>,
    /// Replaces the entrypoint of the deployment.
    pub entrypoint: Option<Vec<String>>,
    /// Adds variables, or replaces those of the deployment.
    pub environment: BTreeMap<String, String>,
    /// Replaces the working directory of the deployment.
    pub working_dir: Option<String>,
    /// Mounts as in a manifest. Each replaces the mount of the deployment at its destination.
    #[schema(value_type = Vec<Object>)]
    pub volumes: Vec<serde_json::Value>,
    /// Replaces the memory limit of the deployment.
    pub memory: Option<Memory>,
    /// The default is 24 hours.
    pub timeout: Option<Span>,
    /// Mounts the writable volumes and folders. Unless they are shared, the deployment must be stopped.
    pub with_data: bool,
    /// The job waits for `GET /deployments/{id}/attach`, and gets its input from there.
    pub stdin: bool,
    /// The job waits in the same way, and runs on a terminal.
    pub tty: bool,
    /// Sets `logs.live`, for a client that reads `GET /deployments/{id}/output`.
    pub live_output: bool,
}

/// Reply to `POST /deployments/{id}/run`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct OneOffJob {
    /// Id of the job.
    pub id: DeploymentId,
    /// Name of the job, in the namespace of its source.
    pub name: String,
    /// The number of the newest release with the version of the source.
    #[serde(default)]
    pub release: Option<u64>,
    /// The data that the job lacks.
    #[serde(flatten)]
    pub warnings: super::Warnings,
    /// Index of the log entry.
    pub revision: u64,
}

impl OneOffJob {
    /// A job without a release and without warnings.
    pub fn new(id: DeploymentId, name: String, revision: u64) -> Self {
        Self { id, name, release: None, warnings: super::Warnings::default(), revision }
    }
}
