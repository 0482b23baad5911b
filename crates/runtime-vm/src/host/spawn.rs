//! Starts programs that outlive the agent.

use std::io;
use std::process::Stdio;

use process_wrap::tokio::{CommandWrap, ProcessSession, ResetSigmask};
use ring_runtime::priority::{leave_unit, set_oom_score};
use tokio::process::Command;

use ring_runtime_host::proc::ProcessId;

/// Starts a program in a new session, with empty standard input and environment. It continues when the agent stops. If it ends
/// earlier, the agent reaps it. It does not inherit the protection of the agent against a lack of memory.
/// The caller sets its outputs.
pub(crate) fn detached(mut command: Command) -> io::Result<ProcessId> {
    command.env_clear().current_dir("/").stdin(Stdio::null());
    let child = CommandWrap::from(command).wrap(ProcessSession).wrap(ResetSigmask).spawn()?;
    // Waiting for the whole session would need a thread.
    let mut child = child.into_inner();
    let pid = child.id().and_then(|pid| i32::try_from(pid).ok()).unwrap_or_default();
    // The process still exists in /proc even if it has exited, because it was not reaped.
    let id = ProcessId::from_pid(pid).ok_or_else(|| io::Error::other(format!("process {pid} is missing in /proc")));
    leave_unit(Some(pid), "machines");
    set_oom_score(Some(pid), 0);
    tokio::spawn(async move { child.wait().await });
    id
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use ring_runtime_host::proc;

    #[tokio::test]
    async fn the_child_leads_a_session_has_no_environment_and_is_reaped() {
        let dir = tempfile::tempdir().unwrap();
        let told = dir.path().join("told");
        let mut command = Command::new("/bin/sh");
        let script = "cut -d' ' -f1,6 /proc/$$/stat; /usr/bin/env | grep -c -E '^(CARGO|HOME)'; cat";
        command.args(["-c", script]).stdout(std::fs::File::create(&told).unwrap()).stderr(Stdio::null());
        let id = detached(command).unwrap();
        tokio::time::timeout(Duration::from_secs(30), proc::wait_exit(id)).await.unwrap();
        assert_eq!(std::fs::read_to_string(told).unwrap(), format!("{0} {0}\n0\n", id.pid));
    }
}
