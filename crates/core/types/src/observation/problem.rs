//! The kinds of problems, of their subjects, and of the entries of the timeline.

use std::fmt;
use std::str::FromStr;

use crate::outcome::status::words;

/// Declares [`ProblemKind`]. A row is `Variant = "code", is critical, seconds until the alert, source;`.
macro_rules! problems {
    ($($(#[$doc:meta])* $kind:ident = $code:literal, $critical:literal, $seconds:expr, $source:ident;)*) => {
        /// What is wrong.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ProblemKind {
            $($(#[$doc])* $kind,)*
        }

        words!(ProblemKind { $($kind = $code),* });

        impl ProblemKind {
            /// Requests fail, or data is out of reach.
            pub const fn is_critical(self) -> bool {
                [$($critical),*][self as usize]
            }

            /// The seconds for which the problem has to last until its alert. None if it is only listed.
            pub const fn alert_after(self) -> Option<u64> {
                [$($seconds),*][self as usize]
            }

            /// The data that shows the problem.
            pub const fn source(self) -> ProblemSource {
                [$(ProblemSource::$source),*][self as usize]
            }
        }
    };
}

problems! {
    /// A worker has no ready instance.
    WorkerDown = "worker_down", true, Some(30), State;
    /// A worker lacks instances, or some fail a check.
    WorkerDegraded = "worker_degraded", false, Some(900), State;
    /// A worker was killed for memory, or has crashed several times.
    WorkerCrashes = "worker_crashes", false, Some(30), State;
    /// An update outside a release has failed.
    UpdateFailed = "update_failed", false, Some(0), State;
    /// The newest release of a user has failed.
    ReleaseFailed = "release_failed", false, Some(0), State;
    /// The last run of a schedule has failed, or the schedule is invalid.
    RunFailed = "run_failed", false, Some(0), State;
    /// Another job has failed, or cannot start. Its client has seen that.
    JobFailed = "job_failed", false, None, State;
    /// A canary waits for its promotion.
    CanaryWaits = "canary_waits", false, None, State;
    /// Many requests of a route fail.
    RouteErrors = "route_errors", true, Some(35), Traffic;
    /// Some requests of a route take seconds, which can be intended.
    RouteSlow = "route_slow", false, None, Traffic;
    /// A route has a conflict, or lacks a secret.
    RouteBroken = "route_broken", false, Some(900), Survey;
    /// A host has no valid certificate.
    CertificateInvalid = "certificate_invalid", true, Some(120), Survey;
    /// A certificate needs a replacement, or its renewal has failed.
    CertificateExpiring = "certificate_expiring", false, Some(0), Survey;
    /// A node is unreachable or lost.
    NodeDown = "node_down", true, Some(40), State;
    /// A runtime of a node has stopped to answer.
    RuntimeDown = "runtime_down", true, Some(120), State;
    /// A runtime has never worked on a node.
    RuntimeUnusable = "runtime_unusable", false, None, State;
    /// A tunnel or a path of instances carries no packets.
    NetworkBlocked = "network_blocked", true, Some(120), State;
    /// A disk of a node is nearly full.
    DiskPressure = "disk_pressure", false, Some(0), State;
    /// A node fails to start instances, or has a clone.
    NodeFault = "node_fault", false, Some(900), State;
    /// A host uses nearly all its processors or memory.
    NodeOverloaded = "node_overloaded", false, Some(600), Load;
    /// A control node does not answer the leader.
    ControlNodeDown = "control_node_down", true, Some(40), Raft;
    /// An ingress node serves no requests, or a route has no ingress node.
    IngressDown = "ingress_down", true, Some(120), Survey;
    /// An ingress node reports a fault, such as an occupied port.
    IngressFault = "ingress_fault", false, Some(900), Survey;
    /// The data of a volume is lost or outdated.
    DataMissing = "data_missing", true, Some(120), State;
    /// A backup or a snapshot has failed, is late, or cannot run.
    BackupFailed = "backup_failed", false, Some(0), State;
    /// A backup makes no progress.
    BackupHung = "backup_hung", false, Some(0), State;
    /// A shorter retention will delete backups.
    RetentionShortens = "retention_shortens", false, Some(0), State;
    /// No reachable control node has a stored image, or a private image has no copy.
    ImageMissing = "image_missing", false, Some(900), Survey;
    /// A webhook accepts no deliveries.
    WebhookFailing = "webhook_failing", false, Some(0), State;
    /// The outside monitor accepts no heartbeats.
    HeartbeatFailing = "heartbeat_failing", false, Some(600), Heartbeat;
    /// The cluster is a drill.
    Drill = "drill", false, None, State;
    /// Counts the problems above the limit.
    TooMany = "too_many", false, Some(120), State;
    /// A running update has a fault, while the previous version serves.
    UpdateStuck = "update_stuck", false, None, State;
    /// Nothing shows that the last dump is complete.
    BackupUnverified = "backup_unverified", false, Some(0), State;
    /// The program of a node has another format than the cluster, so ring can neither see nor restart its instances.
    NodeFormat = "node_format", true, Some(120), State;
    /// Data has no backup, and none is scheduled.
    NoBackup = "no_backup", false, None, State;
    /// The control nodes have an older state than an agent has seen, so the cluster waits for a recovery.
    ClusterBehind = "cluster_behind", true, Some(0), State;
    /// A control node has another state than the leader, or has given one up.
    StatesDiffer = "states_differ", true, Some(0), Raft;
    /// No reachable instance passes the check `primary`. The delay covers a failover.
    NoPrimary = "no_primary", true, Some(40), State;
    /// Several reachable instances pass it.
    TwoPrimaries = "two_primaries", true, Some(0), State;
}

/// The data that shows a problem. Each control node has the state, and only the leader measures the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProblemSource {
    /// The replicated state.
    State,
    /// The counts of the ingress nodes.
    Traffic,
    /// The replies of the other control nodes.
    Raft,
    /// Periodic checks of routes, certificates, ingress nodes and images.
    Survey,
    /// The usage of the hosts.
    Load,
    /// The calls of outside monitors.
    Heartbeat,
}

/// The kind of object that has a problem or an entry in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SubjectKind {
    /// All versions and runs of a name.
    Deployment,
    /// All releases of a name.
    Release,
    /// A route.
    Route,
    /// The certificate of a host.
    Certificate,
    /// A named volume.
    Volume,
    /// A stored image.
    Image,
    /// A secret.
    Secret,
    /// A config.
    Config,
    /// A node.
    Node,
    /// A control node.
    ControlNode,
    /// A backup target.
    BackupTarget,
    /// A webhook.
    Webhook,
    /// The whole cluster.
    Cluster,
}

words!(SubjectKind {
    Deployment = "deployment",
    Release = "release",
    Route = "route",
    Certificate = "certificate",
    Volume = "volume",
    Image = "image",
    Secret = "secret",
    Config = "config",
    Node = "node",
    ControlNode = "control-node",
    BackupTarget = "backup-target",
    Webhook = "webhook",
    Cluster = "cluster",
});

/// What an entry of the timeline records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TimelineKind {
    /// A process has ended without a request, or a job has failed.
    Exit,
    /// The kernel has killed a process for memory.
    MemoryKill,
    /// An instance could not start.
    StartFailed,
    /// A health check has failed.
    CheckFailed,
    /// Another warning or change of a deployment, such as a failed update.
    Deployment,
    /// A release has started or ended.
    Release,
    /// A user has changed an object.
    Action,
    /// A node or the leader has changed.
    Cluster,
    /// A backup has failed or is late.
    Backup,
    /// A problem has begun.
    Problem,
    /// A problem has ended.
    Resolved,
}

words!(TimelineKind {
    Exit = "exit",
    MemoryKill = "memory_kill",
    StartFailed = "start_failed",
    CheckFailed = "check_failed",
    Deployment = "deployment",
    Release = "release",
    Action = "action",
    Cluster = "cluster",
    Backup = "backup",
    Problem = "problem",
    Resolved = "resolved",
});
