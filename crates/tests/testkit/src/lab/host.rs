//! A host of the lab.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{self, JoinHandle};

use anyhow::{Context, Result, bail};

use crate::cleanup;
use crate::command::{Outcome, run};
use crate::place::Place;
use crate::process::Process;

/// A network namespace with an address, and a directory for the files of its processes.
#[derive(Debug, Clone)]
pub struct Host {
    name: String,
    ip: Ipv4Addr,
    place: Place,
    dir: PathBuf,
}

impl Host {
    pub(super) fn new(name: &str, ip: Ipv4Addr, namespace: &Path, dir: PathBuf) -> Self {
        Self { name: name.to_owned(), ip, place: Place::Network(namespace.to_owned()), dir }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the address. Other hosts and the test can reach it.
    pub fn ip(&self) -> Ipv4Addr {
        self.ip
    }

    /// Returns the network for other commands.
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// Returns the directory. It contains the logs, which are kept if the test fails.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Creates a command that runs on this host.
    pub fn command<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, program: &str, arguments: I) -> Command {
        let mut command = self.place.command(program);
        command.args(arguments);
        command
    }

    /// Runs a command on this host until it ends.
    pub fn exec<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, program: &str, arguments: I) -> Result<Outcome> {
        run(self.command(program, arguments))
    }

    /// Runs `work` on a thread in the network of this host, for example to open many connections.
    pub fn inside<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<Result<T>> {
        let place = self.place.clone();
        thread::spawn(move || {
            place.enter()?;
            Ok(work())
        })
    }

    /// Kills all processes in the network of this host.
    pub fn kill_processes(&self) -> Result<()> {
        let Place::Network(file) = &self.place else { bail!("the host {} has no network of its own", self.name) };
        let network = cleanup::namespace_id(file).with_context(|| format!("cannot read {}", file.display()))?;
        cleanup::kill_all(|pid| cleanup::in_networks(pid, &[network]))
    }

    /// Starts a command from [`Host::command`] and writes its output to `<dir>/<name>.log`.
    pub fn spawn(&self, name: &str, command: Command) -> Result<Process> {
        Process::spawn(&format!("{name}@{}", self.name), command, &self.dir.join(format!("{name}.log")))
    }
}
