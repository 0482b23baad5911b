//! Selects the network for a process: the network of this machine or that of a lab host.

use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The network of a command.
#[derive(Debug, Clone, Default)]
pub enum Place {
    /// The network of this machine.
    #[default]
    Here,
    /// A network namespace, as its file in `/var/run/netns`.
    Network(PathBuf),
}

impl Place {
    /// Moves the calling thread into this network.
    pub(crate) fn enter(&self) -> Result<()> {
        if let Self::Network(file) = self {
            let file = std::fs::File::open(file).with_context(|| format!("cannot open {}", file.display()))?;
            move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))?;
        }
        Ok(())
    }

    /// Creates a command that runs in this network.
    ///
    /// `nsenter` replaces itself with the program, so the child has the process id of the program. `ip netns exec` would also
    /// remount `/sys` and hide the cgroups.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        match self {
            Self::Here => Command::new(program),
            Self::Network(namespace) => {
                let mut command = Command::new("nsenter");
                command.arg(format!("--net={}", namespace.display())).arg(program);
                command
            }
        }
    }
}
