//! The settings of an ingress process.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The configuration of a client.
#[derive(Clone, Debug)]
pub struct IngressConfig {
    /// The directory of the process. Its parent must exist.
    pub dir: PathBuf,
    /// The directory of the network process. Its parent must exist.
    pub network_dir: PathBuf,
    /// The program that calls [`crate::process_main`].
    pub program: PathBuf,
    /// The first argument of the program.
    pub subcommand: String,
    /// With invalid settings, no process starts. A running process still receives updates.
    pub settings: Result<Settings, String>,
}

/// The checked values of `[server.ingress]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// None selects all IPv4 and IPv6 addresses.
    pub address: Option<IpAddr>,
    pub http_port: u16,
    pub https_port: u16,
    /// Whether the process writes an access log.
    pub access_log: bool,
    /// None selects one thread for each core.
    pub threads: Option<usize>,
}

/// The input of a process. The agent replaces a process with a different input.
#[derive(Serialize, Deserialize)]
pub(crate) struct Identity {
    program: String,
    pub(crate) network_dir: PathBuf,
    pub(crate) settings: Settings,
}

impl Identity {
    /// The environment variable with the identity in JSON.
    pub(crate) const VARIABLE: &str = "RING_INGRESS_PROCESS";
}

impl IngressConfig {
    /// The identity of a current process, in JSON.
    pub(crate) fn identity(&self) -> io::Result<String> {
        Ok(serde_json::to_string(&Identity {
            program: ring_daemon::program_version(&self.program)?,
            network_dir: std::path::absolute(&self.network_dir)?,
            settings: self.settings.clone().map_err(io::Error::other)?,
        })?)
    }
}
