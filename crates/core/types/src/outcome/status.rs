//! The status of deployments and instances.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

macro_rules! words {
    ($name:ident { $($variant:ident = $word:literal),* $(,)? }) => {
        impl $name {
            /// Every value, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The names of all values, in declaration order.
            pub const WORDS: &'static [&'static str] = &[$($word),*];

            /// The name of the value in the API, in manifests and in output.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $word),* }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                Self::ALL.iter().copied().find(|v| v.as_str() == text).ok_or_else(|| {
                    let known: Vec<_> = Self::ALL.iter().map(|v| v.as_str()).collect();
                    format!("'{text}' is not one of {}", known.join(", "))
                })
            }
        }
    };
}
pub(crate) use words;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeploymentStatus {
    /// Accepted. No instance is assigned to a node yet.
    #[default]
    Pending,
    /// An instance is assigned. Its node pulls the image, or creates or starts the instance.
    Creating,
    /// A process of the deployment is running.
    Running,
    /// A job that returned 0, or a worker that returned 0 and does not restart because of `restart.on`.
    Completed,
    /// A job that did not return 0, or a worker that was not ready in time.
    Failed,
    /// The deployment is being deleted.
    Deleted,
    /// A worker whose processes end repeatedly. ring does not restart it again.
    CrashLoopBackOff,
    /// The image cannot be pulled. ring retries with growing delays.
    ImagePullBackOff,
    /// The runtime could not create an instance.
    CreateContainerError,
    /// The network could not be created, or a port is in use.
    NetworkError,
    /// A referenced secret or config is missing.
    ConfigError,
    /// A volume or a disk failed.
    FileSystemError,
    /// No connected node could run an instance, even without other instances. Placement continues when a suitable node joins.
    InsufficientResources,
    /// Any other problem. The message describes it.
    Error,
    /// No instance of the worker runs, and ring restarts one that has crashed.
    Restarting,
}

words!(DeploymentStatus {
    Pending = "pending",
    Creating = "creating",
    Running = "running",
    Completed = "completed",
    Failed = "failed",
    Deleted = "deleted",
    CrashLoopBackOff = "crash_loop_back_off",
    ImagePullBackOff = "image_pull_back_off",
    CreateContainerError = "create_container_error",
    NetworkError = "network_error",
    ConfigError = "config_error",
    FileSystemError = "file_system_error",
    InsufficientResources = "insufficient_resources",
    Error = "error",
    Restarting = "restarting",
});

impl DeploymentStatus {
    /// True if instances run, or are going to without the removal of an obstacle.
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Pending | Self::Creating | Self::Restarting | Self::Running)
    }

    /// True if the status does not change without a request.
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::CrashLoopBackOff)
    }
}

/// The state of an instance. It only moves forward: reports of an earlier state are dropped. The numbers have gaps for states of
/// later releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[repr(u16)]
pub enum InstanceState {
    /// Assigned to a node, which has not claimed it.
    Assigned = 100,
    /// The claim of the node is committed. Only this node may run the instance.
    Claimed = 200,
    /// The node pulls the image and creates the container.
    Preparing = 300,
    /// The node starts the process.
    Starting = 400,
    /// The process is running.
    Running = 500,
    /// The node is lost. It can still report the real state later.
    Lost = 600,
    /// The instance ended or never started. Its exit status has the details.
    Exited = 700,
    /// The container, files and logs of the instance are deleted from the node.
    Removed = 800,
}

words!(InstanceState {
    Assigned = "assigned",
    Claimed = "claimed",
    Preparing = "preparing",
    Starting = "starting",
    Running = "running",
    Lost = "lost",
    Exited = "exited",
    Removed = "removed",
});

impl InstanceState {
    /// The stored number.
    pub const fn number(self) -> u16 {
        self as u16
    }

    /// The state with this number. `None` if this release does not know it.
    pub fn from_number(number: u16) -> Option<Self> {
        Self::ALL.iter().copied().find(|s| s.number() == number)
    }

    /// True if a process of the instance may exist now or later.
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Assigned | Self::Claimed | Self::Preparing | Self::Starting | Self::Running)
    }
}

/// The goal of an instance. It only moves forward.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Run it once.
    #[default]
    Run,
    /// Stop it: SIGTERM, then SIGKILL after the grace time. Its files and logs stay.
    Stop,
    /// Stop it and delete its container, files and logs.
    Remove,
}

words!(Goal { Run = "run", Stop = "stop", Remove = "remove" });

/// Why an instance was stopped. The cause is stored with the goal, so that every leader evaluates the exit in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StopCause {
    /// The number of instances was reduced.
    ScaledDown,
    /// A newer version replaced the deployment.
    Superseded,
    /// The deployment is being deleted.
    Deleted,
    /// A health check with the action `restart` failed. This counts as a crash.
    Unhealthy,
    /// A health check with the action `stop` failed. The slot stays empty.
    StoppedByCheck,
    /// The job exceeded its timeout.
    TimedOut,
    /// The node is being drained.
    Drained,
    /// The instance ended, or was lost and replaced. Its container, files and logs are being removed.
    Cleared,
    /// The exit status of a job is unknown, so another attempt runs elsewhere.
    Retried,
    /// A newer version replaces the deployment and cannot run beside it.
    MakesRoom,
    /// Another instance replaces it on another node, for an even spread.
    Rebalanced,
    /// The agent stopped the instance because of `stop_on_disconnect`. There was no request from a control node.
    Disconnected,
}

words!(StopCause {
    ScaledDown = "scaled_down",
    Superseded = "superseded",
    Deleted = "deleted",
    Unhealthy = "unhealthy",
    StoppedByCheck = "stopped_by_check",
    TimedOut = "timed_out",
    Drained = "drained",
    Cleared = "cleared",
    Retried = "retried",
    MakesRoom = "makes_room",
    Rebalanced = "rebalanced",
    Disconnected = "disconnected",
});

/// Additional information about the state of a deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    /// A node with an instance of the deployment is unreachable. The shown state is the last known one.
    NodeUnreachable,
    /// The planner could not place all instances.
    NotPlaced,
    /// An instance waits for its next start.
    BackingOff,
    /// An instance fails a health check.
    Unhealthy,
    /// A running instance has not passed its readiness checks.
    NotReady,
    /// The deployment is the old or the new version of a rollout.
    RollingOut,
    /// A dependency is not satisfied yet.
    Waiting,
}

words!(Condition {
    NodeUnreachable = "node_unreachable",
    NotPlaced = "not_placed",
    BackingOff = "backing_off",
    Unhealthy = "unhealthy",
    NotReady = "not_ready",
    RollingOut = "rolling_out",
    Waiting = "waiting",
});
