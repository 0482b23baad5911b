//! Starts programs that outlive the agent.

use std::io;
use std::process::Stdio;
use std::sync::LazyLock;

use process_wrap::tokio::{CommandWrap, ResetSigmask};
use ring_runtime::priority::{leave_unit, set_oom_score};
use rustix::process::{Pid, getpriority_process, setpriority_pgrp};
use tokio::process::Command;

use ring_runtime_host::proc::ProcessId;

const NICENESS: i32 = 5;

/// The agent inherits its mask, and a VMM needs signals to stop its processors.
static HAS_BLOCKED_SIGNALS: LazyLock<bool> = LazyLock::new(|| {
    !std::fs::read_to_string("/proc/thread-self/status").is_ok_and(|text| text.contains("SigBlk:\t0000000000000000"))
});

/// Starts a program in a new process group, with empty standard input and environment. It continues when the agent stops. If it ends
/// earlier, the agent reaps it. It does not inherit the protection of the agent against a lack of memory.
/// The caller sets its outputs.
pub(crate) fn detached(command: Command) -> io::Result<ProcessId> {
    detached_with_input(command, Stdio::null())
}

pub(crate) fn detached_with_input(mut command: Command, input: Stdio) -> io::Result<ProcessId> {
    // A session would be a scheduling group of its own, so 50 busy guests would leave the agent 2 % of the processors.
    command.env_clear().current_dir("/").stdin(input).process_group(0);
    // Resetting the mask needs a fork, which copies the page tables of the agent.
    let mut child = if *HAS_BLOCKED_SIGNALS {
        CommandWrap::from(command).wrap(ResetSigmask).spawn()?
    } else {
        CommandWrap::from(command).spawn()?
    };
    let pid = child.id().and_then(|pid| i32::try_from(pid).ok()).unwrap_or_default();
    // The process still exists in /proc even if it has exited, because it was not reaped.
    let id = ProcessId::from_pid(pid).ok_or_else(|| io::Error::other(format!("process {pid} is missing in /proc")));
    leave_unit(Some(pid), "machines");
    if !std::path::Path::new("/run/systemd/system").is_dir() {
        // Without systemd, guests have no common group, so each would get as much time as the thread that starts and stops all others.
        let _ = Pid::from_raw(pid)
            .map(|group| setpriority_pgrp(Some(group), getpriority_process(None).unwrap_or_default() + NICENESS));
    }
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
    async fn the_child_leads_a_group_has_no_environment_and_is_reaped() {
        let dir = tempfile::tempdir().unwrap();
        let told = dir.path().join("told");
        let mut command = Command::new("/bin/sh");
        let script = "cut -d' ' -f1,5 /proc/$$/stat; /usr/bin/env | grep -c -E '^(CARGO|HOME)'; cat";
        command.args(["-c", script]).stdout(std::fs::File::create(&told).unwrap()).stderr(Stdio::null());
        let id = detached(command).unwrap();
        tokio::time::timeout(Duration::from_secs(30), proc::wait_exit(id)).await.unwrap();
        assert_eq!(std::fs::read_to_string(told).unwrap(), format!("{0} {0}\n0\n", id.pid));
    }
}
