//! The process of the background node, and its record on disk.

use std::fs::{File, OpenOptions};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use ring_config::{DEV_NODE_VARIABLE, write_private};
use ring_support::files::missing_ok;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use super::files::Files;
use crate::error::{CliError, io_message};

/// The last started process of the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeProcess {
    /// Address of the REST API.
    pub(super) api: SocketAddr,
    /// Cluster address.
    cluster: SocketAddr,
    /// Process id.
    pub(super) id: u32,
    /// Start time in clock ticks since the boot. Another process can get the same id later, but not with this time.
    started: u64,
}

impl NodeProcess {
    /// Reads the record. `None` if the node was never started.
    pub(super) fn load(path: &Path) -> Result<Option<Self>, CliError> {
        let text = match std::fs::read_to_string(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(CliError::Read { path: path.to_owned(), source }),
        };
        let broken = |error: serde_json::Error| CliError::Config { path: path.to_owned(), message: error.to_string() };
        serde_json::from_str(&text).map(Some).map_err(broken)
    }

    /// Starts the node with the ports of the previous start or the default ports. If one is in use, the node gets another one.
    pub(super) fn start(files: &Files, previous: Option<&Self>) -> Result<Self, CliError> {
        let ports = previous.map_or((ring_api::API_PORT, ring_api::CLUSTER_PORT), |last| (last.api.port(), last.cluster.port()));
        let (api, cluster) = free_addresses(ports).map_err(CliError::Runtime)?;
        let log = create_log(&files.log()).map_err(|source| CliError::Write { path: files.log(), source })?;
        let mut command = Command::new(std::env::current_exe().map_err(CliError::Runtime)?);
        command.args(["server", "start", "--api-listen", &api.to_string(), "--advertise", &cluster.to_string()]);
        command.arg("--config").arg(files.config()).arg("--data-dir").arg(&files.0);
        command.arg("--admin-password-file").arg(files.password());
        command.env(DEV_NODE_VARIABLE, "1");
        // The node rejects a second password.
        command.env_remove("RING_ADMIN_PASSWORD").env_remove("RING_ADMIN_PASSWORD_FILE");
        // In its own process group, the node does not get Ctrl-C from the terminal.
        command.current_dir(&files.0).process_group(0).stdin(Stdio::null());
        command.stdout(log.try_clone().map_err(CliError::Runtime)?).stderr(log);
        let mut child = command.spawn().map_err(CliError::Runtime)?;
        let id = child.id();
        let process = Self { api, cluster, id, started: start_time(id).unwrap_or_default() };
        // Without this, a node that has stopped would remain as a zombie until this command ends.
        std::thread::spawn(move || child.wait());
        process.save(&files.process())?;
        Ok(process)
    }

    fn save(&self, path: &Path) -> Result<(), CliError> {
        let failed = |source| CliError::Write { path: path.to_owned(), source };
        let text = serde_json::to_string(self).map_err(|error| failed(error.into()))?;
        write_private(path, &text).map_err(failed)
    }

    pub(super) fn is_running(&self) -> bool {
        start_time(self.id) == Some(self.started)
    }

    /// Requests an orderly shutdown.
    pub(super) fn terminate(&self) -> Result<(), CliError> {
        let id = i32::try_from(self.id).ok().and_then(Pid::from_raw);
        let sent = id.map_or(Ok(()), |id| kill_process(id, Signal::TERM));
        match sent {
            Err(error) if error != rustix::io::Errno::SRCH => {
                let message = format!("cannot stop the node (process {}): {}", self.id, io_message(&error.into()));
                Err(CliError::Failed { message, details: Vec::new(), hint: None })
            }
            _ => Ok(()),
        }
    }
}

/// Loopback addresses with these ports, or with free ports if these are in use.
fn free_addresses((api, cluster): (u16, u16)) -> io::Result<(SocketAddr, SocketAddr)> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).or_else(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
    // Both ports are in use at the same time, so they differ.
    let (api, cluster) = (bind(api)?, bind(cluster)?);
    Ok((api.local_addr()?, cluster.local_addr()?))
}

/// Creates an empty log that only the user can read, and keeps the previous one.
fn create_log(path: &Path) -> io::Result<File> {
    missing_ok(std::fs::rename(path, path.with_extension("log.old")))?;
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// The start time of a running process. `None` if it has ended.
fn start_time(id: u32) -> Option<u64> {
    parse_start_time(&std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?)
}

/// Reads field 22 of `/proc/PID/stat`: see proc(5). Field 2 is the name of the program, which can contain spaces and parentheses.
fn parse_start_time(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(") ")?;
    let mut fields = rest.split(' ');
    let state = fields.next()?;
    let started = fields.nth(18)?;
    if matches!(state, "Z" | "X") { None } else { started.parse().ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_identified_by_its_id_and_start_time() {
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 1);
        let id = std::process::id();
        let this = NodeProcess { api: address, cluster: address, id, started: start_time(id).unwrap() };
        assert!(this.is_running());
        assert!(!NodeProcess { started: this.started + 1, ..this.clone() }.is_running());
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("process.json");
        assert_eq!(NodeProcess::load(&path).unwrap(), None);
        this.save(&path).unwrap();
        assert_eq!(NodeProcess::load(&path).unwrap(), Some(this));
    }

    #[test]
    fn a_port_in_use_is_replaced() {
        let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let used = other.local_addr().unwrap();
        let (api, cluster) = free_addresses((used.port(), used.port())).unwrap();
        assert!(api != used && cluster != used && api != cluster && api.ip().is_loopback());
    }

    #[test]
    fn a_zombie_has_ended() {
        let stat = |state: &str| format!("7 (a) b) {state} 1 7 7 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 4711 0 0\n");
        assert_eq!(parse_start_time(&stat("S")), Some(4711));
        assert_eq!(parse_start_time(&stat("Z")), None);
        assert_eq!(parse_start_time("7"), None);
    }

    #[test]
    fn the_previous_log_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.log");
        std::fs::write(&path, "before").unwrap();
        assert_eq!(create_log(&path).unwrap().metadata().unwrap().len(), 0);
        assert_eq!(std::fs::read_to_string(dir.path().join("node.log.old")).unwrap(), "before");
    }
}
