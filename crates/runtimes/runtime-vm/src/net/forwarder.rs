//! The process that serves the published ports and the DNS relay of one guest. It outlives the agent, as the guest does.
//!
//! The agent records the process before it sends the orders. A process without orders exits, so none holds a port unrecorded.

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use ring_runtime_host::proc::{self, ProcessId};
use ring_types::Port;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::{dns_relay, ports};
use crate::host::spawn;

/// Longest wait for a port that is still in use. A process that was just forked can hold it until it executes its program.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_millis(500);
const RECORD_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Orders {
    /// The process exits when this file is gone, so it never outlives its instance.
    pub(super) record: PathBuf,
    pub(super) guest: Ipv4Addr,
    pub(super) ports: Vec<Port>,
    /// The gateway of the guest, and the name server that gets the queries which arrive there.
    pub(super) dns: Option<(Ipv4Addr, Ipv4Addr)>,
    pub(super) udp_idle: Duration,
}

/// A warning about the DNS relay, or the reason why no port is bound.
type Report = Result<Option<String>, String>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Forwarder {
    /// Boot id of the host.
    boot: String,
    process: ProcessId,
}

impl Forwarder {
    /// Returns the process, and the channel for [`instruct`].
    pub(super) fn spawn(command: &[OsString]) -> io::Result<(Self, UnixStream)> {
        let (program, arguments) = command.split_first().ok_or_else(|| io::Error::other("no program forwards ports"))?;
        let (channel, theirs) = UnixStream::pair()?;
        let mut command = Command::new(program);
        command.args(arguments).stdout(OwnedFd::from(theirs.try_clone()?)).stderr(Stdio::null());
        let process = spawn::detached_with_input(command, OwnedFd::from(theirs).into())?;
        Ok((Self { boot: proc::boot_id(), process }, channel))
    }

    pub(super) fn is_alive(&self) -> bool {
        self.boot == proc::boot_id() && self.process.alive()
    }

    pub(super) async fn wait_exit(&self) {
        if self.is_alive() {
            proc::wait_exit(self.process).await;
        }
    }

    /// The ports are free when this returns.
    pub(super) async fn kill(&self) {
        if self.is_alive() {
            crate::vmm::kill_after(self.process, Duration::ZERO).await;
        }
    }
}

/// Returns when the ports are bound, with a warning about the DNS relay.
pub(super) async fn instruct(channel: UnixStream, orders: &Orders) -> io::Result<Option<String>> {
    channel.set_nonblocking(true)?;
    let (mut channel, mut line) = (BufReader::new(tokio::net::UnixStream::from_std(channel)?), String::new());
    channel.write_all(format!("{}\n", serde_json::to_string(orders)?).as_bytes()).await?;
    channel.read_line(&mut line).await?;
    let report: Report = serde_json::from_str(&line).map_err(|_| io::Error::other("the process for the ports has exited"))?;
    report.map_err(io::Error::other)
}

/// Runs a forwarder. `ring` calls this for a hidden subcommand.
pub fn forwarder_main() -> ExitCode {
    let run = || {
        let line = io::stdin().lines().next().ok_or(io::ErrorKind::UnexpectedEof)??;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(serve(serde_json::from_str(&line)?))
    };
    if run().is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn serve(orders: Orders) -> io::Result<()> {
    // Each connection needs two descriptors.
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let _ = rustix::process::setrlimit(
        rustix::process::Resource::Nofile,
        rustix::process::Rlimit { current: limit.maximum, ..limit },
    );
    // A disk that is mounted over the directory hides the record, but does not delete it.
    std::env::set_current_dir(orders.record.parent().unwrap_or(Path::new("/")))?;
    let record = Path::new(orders.record.file_name().unwrap_or_default());
    let report: Report = bind(&orders).await.map_err(|error| error.to_string());
    // The agent may have ended since its orders.
    let _ = writeln!(io::stdout(), "{}", serde_json::to_string(&report)?);
    while report.is_ok() && record.try_exists().unwrap_or(true) {
        sleep(RECORD_CHECK_INTERVAL).await;
    }
    Ok(())
}

async fn bind(orders: &Orders) -> io::Result<Option<String>> {
    let deadline = Instant::now() + PORT_RELEASE_TIMEOUT;
    while let Err(error) = ports::forward(&orders.ports, orders.guest, orders.udp_idle) {
        if error.kind() != io::ErrorKind::AddrInUse || Instant::now() >= deadline {
            return Err(error);
        }
        sleep(PORT_RELEASE_TIMEOUT / 25).await;
    }
    // If another service of the host uses the port, it gets the queries.
    let relayed = orders.dns.map(|(gateway, server)| dns_relay::relay(gateway, server, orders.udp_idle));
    Ok(relayed.and_then(Result::err).map(|error| error.to_string()))
}
