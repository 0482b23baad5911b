//! Messages from the guest to the host.

use serde::{Deserialize, Serialize};

/// A message from the guest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToHost {
    /// The first message on a connection.
    Hello(Hello),
    /// The workload was executed. The guest repeats this on each connection until its exit is acknowledged.
    Started {
        /// Process id in the guest.
        pid: u32,
        /// Time of the guest clock in milliseconds since 1970.
        at: u64,
    },
    /// Output of the workload.
    Output {
        /// Standard output or standard error.
        source: Source,
        /// Total number of earlier output bytes from both sources.
        offset: u64,
        /// Between 1 and [`crate::MAX_CHUNK`] bytes.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// The workload has exited, and all output was sent. The guest repeats this until [`crate::ToGuest::ExitAck`].
    Ended(WorkloadExit),
    /// The workload was not executed and will not be retried. The guest repeats this until [`crate::ToGuest::ExitAck`].
    Failed(StartError),
    /// Resource usage. The guest sends it every few seconds and as a reply to [`crate::ToGuest::Measure`].
    Heartbeat(GuestStats),
    /// Output of a command.
    ExecOutput {
        /// Id of the command.
        id: u32,
        /// Standard output or standard error. A terminal has only [`Source::Stdout`].
        source: Source,
        /// Between 1 and [`crate::MAX_CHUNK`] bytes.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Acknowledges input of a command. The host may send this number of further bytes.
    ExecTaken {
        /// Id of the command.
        id: u32,
        /// Number of bytes.
        bytes: u32,
    },
    /// Exit code of a command: 128 plus the signal number if a signal killed it, and 127 or 126 if it could not be executed. This
    /// is the last message of the command. The host can reuse its id.
    ExecExited {
        /// Id of the command.
        id: u32,
        /// Exit code.
        code: i32,
    },
    /// The guest did not start a command, because the workload is not running or too many commands are. This is the last message
    /// of the command.
    ExecRefused {
        /// Id of the command.
        id: u32,
        /// Reason for users.
        message: String,
    },
    /// Reply to [`crate::ToGuest::Flush`].
    Flushed,
}

/// Version and state of the guest. Its encoding is the same in all protocol versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Protocol version of the guest.
    pub version: u32,
    /// Boot id. After a reboot, the host must not treat the guest as the one that started the workload.
    pub boot: String,
    /// Progress of the workload.
    pub state: WorkloadState,
}

/// Progress of the workload. Separate messages contain the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkloadState {
    /// The guest waits for [`crate::WorkloadSpec`].
    Waiting,
    /// The workload is starting or running.
    Started,
    /// The workload has exited.
    Ended,
    /// The workload was not executed and will not be retried.
    Failed,
}

/// Output of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Source {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// Exit status of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkloadExit {
    /// The process exited with a code.
    Exited {
        /// Exit code.
        code: i32,
        /// Time of the guest clock in milliseconds since 1970.
        at: u64,
    },
    /// A signal killed the process.
    Signaled {
        /// Signal number.
        signal: i32,
        /// Time in milliseconds since 1970.
        at: u64,
    },
    /// The kernel killed the process because of missing memory.
    OutOfMemory {
        /// Time in milliseconds since 1970.
        at: u64,
    },
    /// The exit status is unknown.
    Unknown {
        /// Time in milliseconds since 1970.
        at: u64,
    },
}

/// Error that prevented the start of a workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartError {
    /// The step that failed.
    pub step: StartStep,
    /// Message for users with the object and the cause.
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StartStep {
    /// Set up the root file system.
    Root,
    /// Mount a file system or create a directory.
    Mount,
    /// Write a config or secret.
    File,
    /// Configure the network.
    Network,
    /// Find the user and group in the image.
    User,
    /// Execute the program. The error is temporary, so a retry can succeed.
    Execute,
    /// The program does not exist. A shell returns 127.
    NotFound,
    /// The program exists but is not executable. A shell returns 126.
    NotExecutable,
}

/// Resource usage of a guest. Counters start at its boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuestStats {
    /// Milliseconds since boot.
    pub uptime: u64,
    /// Used memory in bytes, without memory that the kernel can reclaim.
    pub memory: u64,
    /// Total memory in bytes.
    pub memory_total: u64,
    /// Processor time of the workload and all commands, in microseconds.
    pub cpu: u64,
    /// Number of threads of the workload and all commands.
    pub threads: u64,
}
