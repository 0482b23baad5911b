//! The start, the main loop and the end of an ingress process.

mod access_log;
mod foreign_ports;
mod handover;
mod listeners;
mod privileges;
mod server;
mod state;

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::num::NonZero;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_daemon::{Connection, Directory};
use ring_proxy::{Limits, Proxy, ProxyConfig};
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use crate::directory::{self, FOREIGN_PORTS, PID};
use crate::lock;
use crate::protocol::{STOP_DRAIN, WATCHDOG};
use crate::settings::Identity;
use access_log::AccessLog;
use foreign_ports::ForeignPorts;
use listeners::Listeners;
use state::State;

const ROUND: Duration = Duration::from_millis(250);
const MAX_LOG_BYTES: i64 = 8 * 1024 * 1024;

/// Runs the ingress process. The only argument is its directory. The process must not have other threads.
pub fn process_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    let Some((path, identity)) = args.next().map(PathBuf::from).zip(std::env::var(Identity::VARIABLE).ok()) else {
        tracing::error!("only an agent can start the ingress process: run `ring ingress enable NODE`");
        return ExitCode::FAILURE;
    };
    if let Err(error) = run(&path, identity) {
        tracing::error!("the ingress process in {} failed: {error}", path.display());
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// The files that the process cannot open without privileges.
struct Files {
    socket: UnixListener,
    predecessors: Vec<Connection>,
    writable_pid: File,
    pid: File,
    /// The files that the network process publishes.
    shared: Directory,
}

impl Files {
    async fn open(path: &Path, network_dir: &Path) -> io::Result<Self> {
        let network = Directory::create(network_dir)?;
        fs::create_dir_all(network.path("shared"))?;
        fs::set_permissions(network.path("shared"), Permissions::from_mode(0o755))?;
        let shared = Directory::open(&network.path("shared"))?;
        let dir = Directory::open(path)?;
        let (pid, writable_pid) = (File::open(dir.path(PID))?, File::options().write(true).open(dir.path(PID))?);
        // The lock orders concurrent starts.
        writable_pid.lock()?;
        let predecessors = directory::all(&dir).await?;
        let socket = directory::listen(&dir)?;
        writable_pid.unlock()?;
        Ok(Self { socket, predecessors, writable_pid, pid, shared })
    }
}

fn run(path: &Path, identity: String) -> io::Result<()> {
    let Identity { settings, network_dir, .. } = serde_json::from_str(&identity)?;
    let max_connections = privileges::raise_descriptor_limit();
    // This runtime starts no thread.
    let runtime = ring_support::threads::runtime(&mut tokio::runtime::Builder::new_current_thread())?;
    let files = runtime.block_on(Files::open(path, &network_dir))?;
    let logs = settings.access_log.then(|| privileges::own_directory(&path.join(crate::directory::LOGS))).transpose()?;
    let record = File::options().read(true).write(true).create(true).truncate(false).open(path.join(FOREIGN_PORTS))?;
    let foreign = ForeignPorts::read(record)?;
    privileges::restrict().map_err(|error| io::Error::other(format!("cannot drop privileges: {error}")))?;
    let proxy = Proxy::start(ProxyConfig {
        threads: settings.threads.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, NonZero::get)),
        https_port: settings.https_port,
        access_log: logs.map(|dir| Box::new(AccessLog::new(dir)) as Box<dyn Write + Send>),
        limits: Limits { max_connections, ..Limits::default() },
    })?;
    let state = Arc::new(Mutex::new(State::new(proxy, Listeners::new(settings, foreign), identity)));
    let result = runtime.block_on(serve(&state, files));
    // The proxy must end outside the runtime.
    drop(runtime);
    result
}

async fn serve(state: &Arc<Mutex<State>>, files: Files) -> io::Result<()> {
    let Files { socket, mut predecessors, writable_pid, pid, shared } = files;
    let mut terminate = signal(SignalKind::terminate())?;
    lock(state).read_unreachable(&shared);
    if let Some(newest) = predecessors.first_mut() {
        let (view, sockets) = WATCHDOG.limit(handover::take(newest)).await?;
        lock(state).take_over(view, sockets)?;
    }
    for (index, connection) in predecessors.into_iter().enumerate() {
        lock(state).add_predecessor(handover::retire(connection, index == 0));
    }
    write_pid(writable_pid);
    tokio::spawn(server::run(socket, state.clone()));
    loop {
        let stop = tokio::select! {
            _ = terminate.recv() => true,
            () = sleep(ROUND) => pid.metadata().is_ok_and(|file| file.nlink() == 0),
        };
        trim_log();
        let mut state = lock(state);
        if stop {
            state.drain(STOP_DRAIN);
        }
        if state.is_drained() {
            return Ok(());
        }
        state.read_unreachable(&shared);
        state.retry_ports();
    }
}

fn write_pid(file: File) {
    let text = std::process::id().to_string();
    if let Err(error) = file.write_all_at(text.as_bytes(), 0).and_then(|()| file.set_len(text.len() as u64)) {
        tracing::warn!("cannot write the process id: {error}");
    }
}

/// Empties a full log. The process has no permission to rename the file.
fn trim_log() {
    if rustix::fs::fstat(io::stderr()).is_ok_and(|log| log.st_size > MAX_LOG_BYTES) {
        let _ = rustix::fs::ftruncate(io::stderr(), 0);
    }
}
