//! Starts and stops ingress processes.

use std::io;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use ring_daemon::{Connection, Directory, Launch};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{sleep, timeout};

use crate::directory::{self, LOG, PID};
use crate::protocol::{Hello, WATCHDOG};
use crate::settings::{Identity, IngressConfig};

const POLL: Duration = Duration::from_millis(20);
const KILL_WAIT: Duration = Duration::from_secs(2);

/// Starts a process, and waits until it has taken over.
pub(crate) async fn start(config: &IngressConfig, dir: &Directory) -> io::Result<()> {
    let identity = config.identity()?;
    dir.append(PID)?;
    let input = (Identity::VARIABLE, identity.as_str());
    let launch =
        Launch { program: &config.program, subcommand: &config.subcommand, dir: &config.dir, log: LOG, inherited: &[], input };
    let child = launch.spawn()?;
    let (pid, ended) = (child.pid, child.ended);
    let cause = tokio::select! {
        biased;
        status = ended => status??.to_string(),
        ready = WATCHDOG.limit(ready(dir, pid)) => {
            let Err(error) = ready else { return Ok(()) };
            if let Some(pid) = pid {
                kill_process(pid, Signal::KILL)?;
            }
            error.to_string()
        }
    };
    Err(io::Error::other(format!("{cause}; see {}", config.dir.join(LOG).display())))
}

async fn ready(dir: &Directory, pid: Option<Pid>) -> io::Result<()> {
    loop {
        if let Ok(Some(mut connection)) = directory::newest(dir).await
            && connection.peer_pid() == pid
            && connection.receive::<Hello>().await.is_ok()
        {
            return Ok(());
        }
        sleep(POLL).await;
    }
}

/// Stops all ingress processes in `dir`, and kills those that remain after `grace`. No client may be active.
pub async fn stop(dir: &Path, grace: Duration) {
    if let Err(error) = stop_all(dir, grace).await
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!("cannot stop the ingress process in {}: {error}; end it with `kill`", dir.display());
    }
}

async fn stop_all(path: &Path, grace: Duration) -> io::Result<()> {
    let dir = Directory::open(path)?;
    let deleted = dir.delete(PID);
    let processes = directory::all(&dir).await?;
    let results = join_all(processes.into_iter().map(|connection| stop_one(connection, grace))).await;
    results.into_iter().chain([deleted]).collect()
}

async fn stop_one(mut connection: Connection, grace: Duration) -> io::Result<()> {
    for (signal, limit) in [(Signal::TERM, grace), (Signal::KILL, KILL_WAIT)] {
        connection.signal(signal)?;
        let closed = async { while connection.receive::<Hello>().await.is_ok() {} };
        if timeout(limit, closed).await.is_ok() {
            return Ok(());
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}
