//! Starts, replaces and removes the network process.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;
use std::time::Duration;

use process_wrap::tokio::{CommandWrap, ProcessSession, ResetSigmask};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::directory::{Directory, LOG, REMOVE, VIEW};
use crate::protocol::Connection;
use crate::settings::{Identity, NetworkConfig};

const POLL: Duration = Duration::from_millis(20);
const START_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(15);
/// The process receives no other variables of the agent, because they can contain secrets.
const INHERITED: [&str; 4] = ["PATH", "RUST_LOG", "RING_LOG_FORMAT", "RING_NETWORK_RESOLV_CONF"];

/// The identity of a current process.
pub(crate) fn identity(config: &NetworkConfig) -> io::Result<Value> {
    let file = std::fs::metadata(&config.program)?;
    let program = format!("{}:{}:{}.{}", file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    Ok(serde_json::to_value(Identity { program, settings: config.settings.clone() })?)
}

/// Connects to a current process, and starts one if necessary. An outdated process ends without a teardown.
pub(crate) async fn connect(config: &NetworkConfig) -> io::Result<Connection> {
    let (dir, wanted) = (Directory::create(&config.dir)?, identity(config)?);
    dir.delete(REMOVE)?;
    let (deadline, mut started) = (Instant::now() + START_TIMEOUT, false);
    while Instant::now() < deadline {
        if let Ok(mut connection) = Connection::open(&config.dir).await {
            if let Ok(found) = timeout_at(deadline, connection.receive::<Value>()).await? {
                if found == wanted {
                    return Ok(connection);
                }
                if let Some(pid) = connection.peer_pid().and_then(Pid::from_raw) {
                    tracing::info!("replacing the network process, because the program or its settings changed");
                    kill_process(pid, Signal::TERM)?;
                    // The process closes the connection when it ends.
                    if timeout_at(deadline, connection.receive::<Value>()).await.is_err() {
                        kill_process(pid, Signal::KILL)?;
                    }
                }
            }
        } else if !started && !is_running(&dir)? {
            spawn(config, &dir)?;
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

fn spawn(config: &NetworkConfig, dir: &Directory) -> io::Result<()> {
    dir.trim_log();
    let mut command = Command::new(&config.program);
    command.arg0("ring").arg(&config.subcommand).arg(std::path::absolute(&config.dir)?).current_dir("/");
    command.env_clear().envs(INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    command.env(Identity::VARIABLE, identity(config)?.to_string());
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(dir.append(LOG)?);
    let mut child = CommandWrap::from(command).wrap(ProcessSession).wrap(ResetSigmask).spawn()?.into_inner();
    tokio::spawn(async move { child.wait().await });
    Ok(())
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
        spawn(config, &dir)?;
    }
    let removed = async {
        while dir.has(REMOVE) {
            sleep(POLL).await;
        }
    };
    Ok(timeout(REMOVE_TIMEOUT, removed).await?)
}
