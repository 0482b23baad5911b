//! The host of a developer in a lab. It has its own Docker daemon and is not a node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::command::{Outcome, find_tool, run_within};
use crate::{Cluster, Host, Lab, RingCli, cli, report};

/// The name of the host. Add it to the Docker hosts of the lab.
pub const HOST: &str = "laptop";
/// One command can build, upload and start a whole project on a busy machine.
const DEADLINE: Duration = Duration::from_mins(5);

/// A shell of the administrator on [`HOST`].
#[derive(Debug)]
pub struct Workstation {
    /// The command line, with the Docker daemon of the workstation.
    pub ring: RingCli,
    host: Host,
}

impl Workstation {
    /// Uses the login of the administrator of `cluster`.
    pub fn new(lab: &Lab, cluster: &Cluster) -> Result<Self> {
        Self::with(lab, cluster.cli())
    }

    /// Uses the configuration of `ring`.
    pub fn with(lab: &Lab, ring: &RingCli) -> Result<Self> {
        let (host, binary) = (lab.host(HOST).clone(), cli::binary()?);
        let path = format!("{}:{}", binary.parent().context("ring is in no folder")?.display(), crate::lab::docker_path());
        let ring = (ring.clone().at(host.place()).deadline(DEADLINE))
            .env("PATH", path)
            .env("XDG_CACHE_HOME", host.dir().join("cache").display().to_string())
            .env("DOCKER_HOST", lab.docker(HOST).url())
            .env("DOCKER_CONTEXT", "")
            .env("DOCKER_CONFIG", lab.docker(HOST).client_config().display().to_string());
        Ok(Self { ring, host })
    }

    /// Creates a folder in the directory of the host.
    pub fn folder(&self, name: &str) -> Result<PathBuf> {
        let folder = self.host.dir().join(name);
        std::fs::create_dir_all(&folder)?;
        Ok(folder)
    }

    /// Runs a script that ends at its first error, and writes it with its output to the output of the test.
    pub fn shell(&self, folder: &Path, script: &str) -> Result<Outcome> {
        let bash = self.ring.clone().binary(Path::new("bash")).in_dir(folder);
        let outcome = run_within(bash.command(["-eo", "pipefail", "-c", script]), DEADLINE)?;
        let name = folder.strip_prefix(self.host.dir()).unwrap_or(folder).display();
        report::line(&format!("{name}$ {script}\n{}{}", outcome.stderr, outcome.stdout));
        Ok(outcome)
    }
}

/// Returns the program of Docker Compose. Without it, reports the comparison as skipped.
pub fn compose_or_skip() -> Option<PathBuf> {
    let program = find_tool("compose", "docker-compose", &["ls"], "--filter");
    if program.is_none() {
        ring_guard::skip("Docker Compose 2 is missing (scripts/setup --tests installs it)");
    }
    program
}
