//! Ends of a process that its host has caused.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;

/// Why a process ended, if neither its program nor a request of the cluster was the cause. The exit status stays the real one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Interruption {
    /// The host shut down or rebooted.
    HostShutdown,
    /// The container engine stopped or restarted.
    EngineRestart,
    /// Another program on the host sent a stop signal, such as `docker stop`.
    Signal,
    /// The kernel or the agent killed the process because the host had no free memory, and not because of its own limit.
    HostMemory,
    /// The client of an attached job has disconnected, so the program may have read only a part of its input.
    ClientLost,
}

words!(Interruption {
    HostShutdown = "host_shutdown",
    EngineRestart = "engine_restarted",
    Signal = "interrupted",
    HostMemory = "host_memory",
    ClientLost = "client_lost",
});

impl Interruption {
    /// The process was asked to stop. Many programs then exit with 0, so the code says nothing about their work.
    pub const fn is_stop(self) -> bool {
        !matches!(self, Self::HostMemory)
    }

    /// Says what happened to the process, for users.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::HostShutdown => "a shutdown of its host interrupted it",
            Self::EngineRestart => "a stop or restart of the container engine interrupted it",
            Self::Signal => "a stop signal from outside of ring interrupted it",
            Self::HostMemory => "its host ran out of memory",
            Self::ClientLost => "the connection to its client broke",
        }
    }
}
