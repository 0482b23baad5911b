//! Runs the `ring` command line like a user or a CI script.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::command::{DEADLINE, Outcome, run_within};
use crate::place::Place;
use crate::process::Process;

/// Environment variables of the test that the tested `ring` must not inherit.
const INHERITED: [&str; 15] = [
    "CI",
    "RING_HOST",
    "RING_CA_FINGERPRINT",
    "RING_CA_FILE",
    "RING_TOKEN",
    "RING_TRUST",
    "ACTIONS_ID_TOKEN_REQUEST_URL",
    "RING_CONFIG_DIR",
    "RING_CONFIG_FILE",
    "RING_DATA_DIR",
    "RING_SECRET_KEY",
    "RING_ADMIN_PASSWORD",
    "RING_ADMIN_PASSWORD_FILE",
    "RING_LOG_FORMAT",
    "RING_ROLLOUT_DEADLINE",
];

/// The `ring` binary with its own environment.
#[derive(Debug, Clone)]
pub struct RingCli {
    binary: PathBuf,
    place: Place,
    dir: Option<PathBuf>,
    variables: BTreeMap<String, String>,
    deadline: Duration,
}

impl RingCli {
    /// Uses the built binary on this machine.
    pub fn new() -> Result<Self> {
        Ok(Self {
            binary: binary()?,
            place: Place::Here,
            dir: None,
            // The cluster network changes routes and packet filters, so only tests in a lab enable it.
            variables: [("NO_COLOR", "1"), ("RING_NETWORK", "false")]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into(),
            deadline: DEADLINE,
        })
    }

    /// Runs the command on another host.
    #[must_use]
    pub fn at(mut self, place: &Place) -> Self {
        self.place = place.clone();
        self
    }

    /// Uses another binary, such as one of another release.
    #[must_use]
    pub fn binary(mut self, binary: &Path) -> Self {
        binary.clone_into(&mut self.binary);
        self
    }

    /// Sets the working directory.
    #[must_use]
    pub fn in_dir(mut self, dir: &Path) -> Self {
        self.dir = Some(dir.to_owned());
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, name: &str, value: impl Into<String>) -> Self {
        self.variables.insert(name.to_owned(), value.into());
        self
    }

    /// Sets the time after which a command is killed.
    #[must_use]
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Returns the command without starting it.
    pub fn command<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Command {
        let mut command = self.place.command(&self.binary);
        command.args(arguments);
        for name in INHERITED {
            command.env_remove(name);
        }
        command.envs(&self.variables);
        if let Some(dir) = &self.dir {
            command.current_dir(dir);
        }
        command
    }

    /// Runs `ring ARGUMENTS…` until it ends.
    pub fn run<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Result<Outcome> {
        run_within(self.command(arguments), self.deadline)
    }

    /// Runs `ring LINE` until it ends. Spaces separate the arguments.
    pub fn line(&self, line: &str) -> Result<Outcome> {
        self.run(line.split(' '))
    }

    /// Runs the command and returns its standard output. Fails if the command fails.
    pub fn ok<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Result<String> {
        self.run(arguments)?.ok()
    }

    /// Runs the command and parses its standard output as JSON. The caller passes `-o json` where it is needed.
    pub fn json<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Result<Value> {
        self.run(arguments)?.json()
    }

    /// Starts the command and does not wait for its end.
    pub fn spawn<I>(&self, name: &str, log: &Path, arguments: I) -> Result<Process>
    where
        I: IntoIterator<Item: AsRef<std::ffi::OsStr>>,
    {
        Process::spawn(name, self.command(arguments), log)
    }
}

/// Returns the tested binary: `RING_BIN`, or the one from the build of the running test.
pub fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("RING_BIN") {
        let path = PathBuf::from(path);
        return path.canonicalize().with_context(|| format!("cannot find RING_BIN {}", path.display()));
    }
    let path = ring_guard::build_folder().join("ring");
    if !path.is_file() {
        bail!("{} is missing: run `cargo build`, or set RING_BIN", path.display());
    }
    Ok(path)
}
