//! Starts and ends the process of a VMM.

pub(crate) mod api;
pub(crate) mod events;
pub(crate) mod machine_config;

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::time::timeout;

use crate::config::VmConfig;
use crate::host::files::remove_file;
use crate::host::spawn;
use crate::instance::layout::InstanceDir;
use crate::vmm::api::VmmApi;
use ring_runtime_host::proc::{self, ProcessId};

/// Longest wait for the exit of a VMM after a shutdown request.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Longest wait for the exit of a killed process. It can hang in the kernel.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Behaviour of a VMM after its guest is powered off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExitBehaviour {
    /// The VMM exits.
    End,
    /// The VMM keeps running. So ring can distinguish a shutdown of the guest from a killed VMM.
    Stay,
}

/// Starts a VMM without a VM. Deletes old sockets and events.
pub(crate) fn start(
    config: &VmConfig,
    program: &Path,
    dir: &InstanceDir,
    exit_behaviour: ExitBehaviour,
) -> io::Result<ProcessId> {
    for path in [dir.api(), dir.vsock(), dir.events()] {
        remove_file(&path)?;
    }
    let console = append(&dir.console())?;
    // Clears the output of an earlier failed attempt.
    console.set_len(0)?;
    let mut command = Command::new(program);
    command.arg("--api-socket").arg(api_argument(dir));
    command.arg("--event-monitor").arg(path_argument(&dir.events()));
    command.arg("--seccomp").arg(config.seccomp.to_string());
    if exit_behaviour == ExitBehaviour::Stay {
        command.arg("--no-shutdown");
    }
    command.stdout(console).stderr(append(&dir.vmm_log())?);
    spawn::detached(command)
}

fn append(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).mode(0o600).open(path)
}

fn path_argument(path: &Path) -> std::ffi::OsString {
    let mut argument = std::ffi::OsString::from("path=");
    argument.push(path);
    argument
}

fn api_argument(dir: &InstanceDir) -> std::ffi::OsString {
    path_argument(&dir.api())
}

/// Returns all VMM processes of this instance, including those without a record.
pub(crate) fn find(dir: &InstanceDir) -> Vec<ProcessId> {
    proc::with_argument(&api_argument(dir))
}

/// Ends a VMM: requests a shutdown, and kills it after a timeout. Returns whether it has exited.
pub(crate) async fn terminate(process: ProcessId, api: &VmmApi) -> bool {
    if !process.alive() {
        return true;
    }
    // A VMM that hangs or is exiting does not reply. The next step handles both.
    let _ = api.shutdown(SHUTDOWN_TIMEOUT).await;
    kill_after(process, SHUTDOWN_TIMEOUT).await
}

/// Waits for the exit of a process, and kills it after a timeout. Returns whether it has exited.
pub(crate) async fn kill_after(process: ProcessId, time_limit: Duration) -> bool {
    if timeout(time_limit, proc::wait_exit(process)).await.is_err() {
        process.signal(Signal::KILL);
    }
    timeout(KILL_TIMEOUT, proc::wait_exit(process)).await.is_ok()
}

/// Returns the last lines of the VMM log for an error message.
pub(crate) fn log_tail(dir: &InstanceDir) -> String {
    crate::logs::console::tail(&dir.vmm_log()).map_or_default(|tail| format!("; last log output of the VMM: {tail}"))
}
