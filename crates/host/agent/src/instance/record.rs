//! Record of one instance in the ledger. It contains no specification and no environment, and therefore no secrets.

use ring_runtime::AnonymousVolumes;
use ring_types::{
    DeploymentId, ExitStatus, Generation, Health, InstanceState, Interruption, Obstacle, Revision, RuntimeKind, Span, Timestamp,
};
use serde::{Deserialize, Serialize};

/// Progress of an instance on this node. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The claim may have been requested. The instance was not started.
    Claiming,
    /// The claim is committed. The instance was not started.
    Claimed,
    /// The instance may have been started. From here on it is not prepared again.
    Starting,
    /// The runtime has reported the process.
    Started,
    /// The instance has exited or will never start. The exit status tells which.
    Exited,
    /// The instance is removed from this host.
    Removed,
}

/// The record of one instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::struct_excessive_bools, reason = "each is a field of the stored format")]
pub struct Record {
    /// Deployment of the instance.
    pub deployment: DeploymentId,
    /// Runtime of the instance.
    pub runtime: RuntimeKind,
    /// Newest received generation.
    pub generation: Generation,
    /// First revision that assigned the instance to this node. Older revisions cannot remove the assignment.
    pub revision: Revision,
    /// Time between SIGTERM and SIGKILL.
    pub stop_grace: Span,
    /// Progress on this node.
    pub phase: Phase,
    /// Boot id of the host at the start of the instance.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub host_boot: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_digest: Option<String>,
    /// Network address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Start time of the process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    /// Exit status. Set from [`Phase::Exited`] on, except for instances that were only found missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<ExitStatus>,
    /// Why the instance could not start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
    /// How the host has caused the exit. For a shutdown, it is on disk before the stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interruption: Option<Interruption>,
    /// Newest state that the cluster has committed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported: Option<InstanceState>,
    /// Last changed health. It stays valid until the health checks report a change, also after a restart of the agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// The host stops the instance after this time without contact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_on_disconnect: Option<Span>,
    /// The time without contact exceeded the limit. The instance has to stop even if contact returns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_off: bool,
    /// The job runs only for a client, whose connection ends with the agent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub attached: bool,
    /// The instance is known to be a job. False for workers, and in the records of releases without this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub job: bool,
    /// The instance is a worker that is not restarted after some of its own exits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_end: bool,
    /// The writable anonymous volumes of a worker.
    #[serde(default, skip_serializing_if = "AnonymousVolumes::is_empty")]
    pub volumes: AnonymousVolumes,
    /// The process of a worker: see [`ring_runtime::Runtime::process`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// See [`ring_state::InstanceReport::lost_files`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_files: Option<String>,
    /// See [`ring_state::InstanceReport::lost_output`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost_output: bool,
}

impl Record {
    /// The state to report for this phase. None when there is nothing to report.
    pub fn state(&self) -> Option<InstanceState> {
        match self.phase {
            Phase::Claiming | Phase::Claimed | Phase::Starting => None,
            Phase::Started => Some(InstanceState::Running),
            Phase::Exited => Some(InstanceState::Exited),
            Phase::Removed => Some(InstanceState::Removed),
        }
    }
}
