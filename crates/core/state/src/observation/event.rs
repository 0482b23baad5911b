//! Events of deployments.

use ring_types::{DeploymentId, InstanceId, NodeId, Timestamp};

/// Severity of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventLevel {
    /// Normal operation.
    Info,
    /// A possible problem.
    Warning,
    /// A failure.
    Error,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventKind {
    /// The deployment was created.
    Created,
    /// The number of replicas changed.
    Scaled,
    /// Deletion was requested.
    Deleting,
    StatusChanged,
    /// An instance was placed on a node.
    InstanceAssigned,
    /// The process of an instance started.
    InstanceStarted,
    /// An instance ended.
    InstanceExited,
    /// The node of an instance was lost.
    InstanceLost,
    /// The real exit status of a lost instance arrived.
    ExitCorrected,
    /// The planner found no node.
    NotPlaced,
    /// A health check of an instance reached its failure threshold.
    HealthCheckFailed,
    /// All health checks of an instance pass again.
    HealthCheckRecovered,
    /// An instance passed its readiness checks.
    InstanceReady,
    /// A stop of an instance was requested.
    InstanceStopping,
    /// A rolling update started.
    RolloutStarted,
    /// A rolling update completed. The new version has replaced the old one.
    RolloutCompleted,
    /// A rolling update failed. The old version stays.
    RolloutFailed,
    /// A rolling update began with a canary.
    CanaryStarted,
    /// A canary became ready, is no longer ready, or was omitted.
    CanaryChanged,
    /// A user or the leader promoted a canary.
    CanaryPromoted,
    /// A restart was requested.
    RestartRequested,
    /// Autoscaling changed the number of replicas.
    Autoscaled,
    /// A job started another attempt.
    Retried,
    /// A scheduled job created a run.
    RunCreated,
    /// A scheduled job skipped runs.
    RunSkipped,
    /// The ACME service issued a certificate for a route.
    CertificateIssued,
    /// The leader could not get a certificate for a route.
    CertificateFailed,
    /// A deployment has the build of a job that it depends on, or another one of the same tag.
    JobImage,
}

/// An event of a deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Event number. It grows across the whole cluster.
    pub id: u64,
    pub deployment: DeploymentId,
    /// Time of the event.
    pub at: Timestamp,
    /// Severity.
    pub level: EventLevel,
    pub kind: EventKind,
    /// Text for users.
    pub message: String,
    /// The affected instance.
    pub instance: Option<InstanceId>,
    /// The affected node.
    pub node: Option<NodeId>,
}
