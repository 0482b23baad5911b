//! Starts, replaces and removes the network process.

use std::io;
use std::time::Duration;

use ring_daemon::{Launch, program_version};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::directory::{Directory, LOG, PID, REMOVE, VIEW};
use crate::protocol::{self, Connection};
use crate::settings::{Identity, NetworkConfig};

const POLL: Duration = Duration::from_millis(20);
const START_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(15);

/// The identity of a current process.
pub(crate) fn identity(config: &NetworkConfig) -> io::Result<Value> {
    let program = program_version(&config.program)?;
    Ok(serde_json::to_value(Identity { program, settings: config.settings.clone() })?)
}

/// Connects to a current process, and starts one if necessary. An outdated process ends without a teardown.
pub(crate) async fn connect(config: &NetworkConfig) -> io::Result<Connection> {
    let (dir, wanted) = (Directory::create(&config.dir)?, identity(config)?);
    dir.delete(REMOVE)?;
    let (deadline, mut started) = (Instant::now() + START_TIMEOUT, false);
    while Instant::now() < deadline {
        if let Ok(mut connection) = protocol::open(&config.dir).await {
            if let Ok(found) = timeout_at(deadline, connection.receive::<Value>()).await? {
                if found == wanted {
                    return Ok(connection);
                }
                if let Some(pid) = connection.peer_pid() {
                    tracing::info!("replacing the network process, because the program or its settings changed");
                    kill_process(pid, Signal::TERM)?;
                    // The process closes the connection when it ends.
                    if timeout_at(deadline, connection.receive::<Value>()).await.is_err() {
                        kill_process(pid, Signal::KILL)?;
                    }
                }
            }
        } else if !started && !is_running(&dir)? {
            spawn(config)?;
            started = true;
        }
        sleep(POLL).await;
    }
    Err(io::ErrorKind::TimedOut.into())
}

fn is_running(dir: &Directory) -> io::Result<bool> {
    // Closing is not sufficient: a child that starts concurrently has a copy of the file.
    dir.lock()?.map_or(Ok(true), |file| file.unlock().map(|()| false))
}

/// Ends the network process, so that the disk of its directory can be unmounted. It keeps its view. No client may be active.
pub async fn stop(config: &NetworkConfig) -> io::Result<()> {
    let Ok(connection) = crate::protocol::open(&config.dir).await else { return Ok(()) };
    connection.signal(Signal::TERM)?;
    let dir = Directory::open(&config.dir)?;
    let ended = async {
        while is_running(&dir).unwrap_or(false) {
            sleep(POLL).await;
        }
    };
    Ok(timeout(REMOVE_TIMEOUT, ended).await?)
}

/// Kills the process that has the lock. It may hang before it opens its socket.
pub(crate) fn kill(config: &NetworkConfig) -> io::Result<()> {
    let dir = Directory::open(&config.dir)?;
    if is_running(&dir)?
        && let Some(pid) = dir.read::<i32>(PID).filter(|pid| *pid > 1).and_then(Pid::from_raw)
    {
        kill_process(pid, Signal::KILL)?;
    }
    Ok(())
}

fn spawn(config: &NetworkConfig) -> io::Result<()> {
    let identity = identity(config)?.to_string();
    let launch = Launch {
        program: &config.program,
        subcommand: &config.subcommand,
        dir: &config.dir,
        log: LOG,
        inherited: &["RING_NETWORK_RESOLV_CONF"],
        input: (Identity::VARIABLE, &identity),
    };
    launch.spawn().map(drop)
}

/// Removes the cluster network from this host, and ends the network process. No client may be active.
pub async fn remove(config: &NetworkConfig) -> io::Result<()> {
    let dir = match Directory::open(&config.dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    let running = is_running(&dir)?;
    if !running && !dir.has(VIEW) {
        return Ok(());
    }
    dir.append(REMOVE)?;
    if !running {
        spawn(config)?;
    }
    let removed = async {
        while dir.has(REMOVE) {
            sleep(POLL).await;
        }
    };
    Ok(timeout(REMOVE_TIMEOUT, removed).await?)
}
