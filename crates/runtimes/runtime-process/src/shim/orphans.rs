//! Kills the processes that remain after the main process of an instance has exited.

use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group};
use tokio::time::Instant;

use crate::cgroup::Cgroup;
use ring_runtime_host::proc;

/// Time limit for killed processes. A process that hangs in the kernel is left behind.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Kills and reaps all descendants of the main process.
pub(super) async fn kill_all(group: Pid, cgroup: Option<&Cgroup>, children: &mut tokio::signal::unix::Signal) {
    let deadline = Instant::now() + KILL_TIMEOUT;
    while reap_children() && Instant::now() < deadline {
        let _ = kill_process_group(group, Signal::KILL);
        let own = rustix::process::getpid().as_raw_nonzero().get();
        let adopted = proc::all().filter(|stat| stat.parent == own && !stat.zombie).map(|stat| stat.id.pid);
        for pid in adopted.chain(cgroup.map_or_default(Cgroup::processes)).filter(|pid| *pid != own) {
            let _ = Pid::from_raw(pid).map(|pid| kill_process(pid, Signal::KILL));
        }
        let _ = tokio::time::timeout(Duration::from_millis(50), children.recv()).await;
    }
}

/// Reaps exited processes. Returns whether children remain. Orphaned processes become children of the shim.
fn reap_children() -> bool {
    loop {
        match rustix::process::wait(WaitOptions::NOHANG) {
            Ok(Some(_)) | Err(rustix::io::Errno::INTR) => {}
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}
