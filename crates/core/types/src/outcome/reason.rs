//! The cause of the status of a deployment.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{ExitOutcome, Interruption, StartFailure, UnknownExit};

/// Declares [`Reason`]. A row is `Variant = "word";`.
macro_rules! reasons {
    ($($(#[$doc:meta])* $reason:ident = $word:literal;)*) => {
        /// Why a deployment has its status. The API and the stored rows contain its word.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Reason {
            $($(#[$doc])* #[serde(rename = $word)] $reason,)*
        }

        words!(Reason { $($reason = $word),* });
    };
}

reasons! {
    // The end of a process.
    /// The process has returned an exit code other than 0.
    ExitCode = "exit_code";
    /// A signal has ended the process.
    Signal = "signal";
    /// The kernel has killed the process for lack of memory.
    OomKilled = "oom_killed";
    /// The job has exceeded its timeout.
    Timeout = "timeout";
    /// The cluster could not store the artifacts of the job.
    ArtifactsLost = "artifacts_lost";
    /// Too many indexes of a parallel job have failed.
    MaxFailed = "max_failed";
    /// A user has stopped the job, or the instance was stopped before its start.
    Cancelled = "cancelled";
    /// A later run of the schedule has stopped the job.
    Replaced = "replaced";
    /// The node was drained before the job ended.
    Drained = "drained";
    /// The agent has stopped the job because of `stop_on_disconnect`.
    Disconnected = "disconnected";
    /// A health check with the action `restart` has failed.
    Unhealthy = "unhealthy";
    /// A health check with the action `stop` has failed.
    StoppedByCheck = "stopped_by_check";

    // An interruption.
    /// The host has shut down.
    HostShutdown = "host_shutdown";
    /// The container engine has stopped or restarted.
    EngineRestarted = "engine_restarted";
    /// ring or another program has stopped the process before its end.
    Interrupted = "interrupted";
    /// The host had no free memory.
    HostMemory = "host_memory";
    /// The client of an attached job has disconnected.
    ClientLost = "client_lost";

    // An unknown end.
    /// The node has not returned within its grace period.
    NodeLost = "node_lost";
    /// The node was removed from the cluster.
    NodeRemoved = "node_removed";
    /// The ledger of the agent is missing.
    LedgerLost = "ledger_lost";
    /// The runtime has no record of the instance or of its end.
    InstanceVanished = "instance_vanished";
    /// The virtual machine has disappeared.
    VmLost = "vm_lost";
    /// The host went down while the instance ran.
    HostRestarted = "host_restarted";
    /// The cluster was restored before the start was confirmed.
    ClusterRestored = "cluster_restored";
    /// The node has removed the instance without an exit status.
    Unknown = "unknown";

    // A failed start.
    /// The image does not exist.
    ImageNotFound = "image_not_found";
    /// The image could not be pulled.
    ImagePull = "image_pull";
    /// The runtime could not create or start the instance.
    Create = "create";
    /// The network could not be created, or a port is in use.
    Network = "network";
    /// A secret, config, volume or credential is missing or unusable.
    Config = "config";
    /// A mount or the disk has failed.
    FileSystem = "file_system";
    /// The node was lost or removed before the start.
    NodeGone = "node_gone";
    /// The start has failed in another way.
    Other = "other";

    // A wait.
    /// No node accepts an instance at present.
    NotPlaced = "not_placed";
    /// No node could run an instance, even without other instances.
    InsufficientResources = "insufficient_resources";
    /// No node matches a worker with `replicas: all`.
    NoMatchingNode = "no_matching_node";
    /// The runtime of a node does not answer.
    RuntimeUnavailable = "runtime_unavailable";
    /// The deployment that this one replaces has not stopped yet.
    Replacing = "replacing";
    /// Earlier jobs of the same schedule or concurrency group have to end first.
    Queued = "queued";
    /// A dependency is not fulfilled yet.
    DependencyWaiting = "dependency_waiting";
    /// A dependency does not exist.
    DependencyMissing = "dependency_missing";
    /// A dependency has failed.
    DependencyFailed = "dependency_failed";
    /// A later copy has replaced a volume.
    VolumeOutdated = "volume_outdated";
    /// The cluster is a drill, and no user has started the deployment.
    Drill = "drill";
    /// The instances run, but nothing shows yet that they work.
    Unproven = "unproven";

    // A requested state.
    /// A user has stopped the worker.
    Stopped = "stopped";
    /// The worker has no replicas.
    ScaledToZero = "scaled_to_zero";
    /// A user has stopped some slots of the worker.
    SlotStopped = "slot_stopped";
    /// The job runs on its schedule.
    Scheduled = "scheduled";
    /// The schedule is suspended.
    Suspended = "suspended";
    /// The schedule is invalid.
    Schedule = "schedule";

    // An update.
    /// The deployment is the old or the new version of an update.
    RollingOut = "rolling_out";
    /// The canary waits for its promotion.
    CanaryWaiting = "canary_waiting";
    /// The leader observes the canary.
    CanaryObserving = "canary_observing";
    /// The previous version stays ready for a rollback.
    KeepingPrevious = "keeping_previous";

    // A failed update.
    /// The update has made no progress within its deadline.
    RolloutDeadline = "rollout_deadline";
    /// An ingress node has not moved a route to the new version.
    RouteNotMoved = "route_not_moved";
    /// Too many requests of the canary have failed.
    CanaryErrors = "canary_errors";
    /// The canary has received too few requests.
    CanaryUnobserved = "canary_unobserved";
    /// The new version crashes repeatedly.
    CrashLoopBackOff = "crash_loop_back_off";
    /// The runtime can never create an instance of the new version.
    CreateContainerError = "create_container_error";
    /// The configuration of the new version can never work.
    ConfigError = "config_error";
    /// A mount of the new version can never work.
    FileSystemError = "file_system_error";
}

impl From<StartFailure> for Reason {
    fn from(failure: StartFailure) -> Self {
        match failure {
            StartFailure::ImageNotFound => Self::ImageNotFound,
            StartFailure::ImagePull => Self::ImagePull,
            StartFailure::Create => Self::Create,
            StartFailure::Network => Self::Network,
            StartFailure::Config => Self::Config,
            StartFailure::FileSystem => Self::FileSystem,
            StartFailure::Cancelled => Self::Cancelled,
            StartFailure::NodeGone => Self::NodeGone,
            StartFailure::Other => Self::Other,
        }
    }
}

impl From<UnknownExit> for Reason {
    fn from(exit: UnknownExit) -> Self {
        match exit {
            UnknownExit::NodeLost => Self::NodeLost,
            UnknownExit::NodeRemoved => Self::NodeRemoved,
            UnknownExit::LedgerLost => Self::LedgerLost,
            UnknownExit::InstanceVanished => Self::InstanceVanished,
            UnknownExit::VmLost => Self::VmLost,
            UnknownExit::HostRestarted => Self::HostRestarted,
            UnknownExit::ClusterRestored => Self::ClusterRestored,
        }
    }
}

impl From<Interruption> for Reason {
    fn from(interruption: Interruption) -> Self {
        match interruption {
            Interruption::HostShutdown => Self::HostShutdown,
            Interruption::EngineRestart => Self::EngineRestarted,
            Interruption::Signal => Self::Interrupted,
            Interruption::HostMemory => Self::HostMemory,
            Interruption::ClientLost => Self::ClientLost,
        }
    }
}

impl Reason {
    /// The reason for an unsuccessful end.
    pub fn of_exit(outcome: &ExitOutcome) -> Self {
        match outcome {
            ExitOutcome::Code(_) | ExitOutcome::CommandError { .. } => Self::ExitCode,
            ExitOutcome::Signal { oom_killed: true, .. } => Self::OomKilled,
            ExitOutcome::Signal { .. } => Self::Signal,
            ExitOutcome::NotStarted { cause, .. } => (*cause).into(),
            ExitOutcome::Unknown(exit) => (*exit).into(),
        }
    }

    /// The word of a reason, or the empty text without one.
    pub fn word(reason: Option<Self>) -> &'static str {
        reason.map_or("", Self::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_has_its_own_word_in_text_and_json() {
        for reason in Reason::ALL {
            assert_eq!(reason.as_str().parse(), Ok(*reason));
            assert_eq!(serde_json::json!(reason), reason.as_str());
        }
    }

    #[test]
    fn a_failed_start_and_an_interruption_keep_their_word() {
        for failure in StartFailure::ALL {
            assert_eq!(Reason::from(*failure).as_str(), failure.as_str());
        }
        for interruption in Interruption::ALL {
            assert_eq!(Reason::from(*interruption).as_str(), interruption.as_str());
        }
    }
}
