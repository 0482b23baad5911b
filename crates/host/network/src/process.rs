//! The start, the main loop and the end of the network process.

mod state;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::check::Checker;
use crate::directory::{Directory, REMOVE, SOCKET};
use crate::server::Server;
use crate::settings::Identity;
use state::State;

const ROUND: Duration = Duration::from_secs(1);
/// The main loop applies up to this number of updates together.
const MAX_EVENTS: usize = 1024;

/// Runs the network process. The only argument is its directory.
pub fn process_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    let identity = std::env::var(Identity::VARIABLE).ok().and_then(|text| serde_json::from_str::<Identity>(&text).ok());
    let Some((path, identity)) = args.next().map(PathBuf::from).zip(identity) else {
        tracing::error!("only an agent can start the network process: run `ring agent start`");
        return ExitCode::FAILURE;
    };
    if let Err(error) = run(&path, identity) {
        tracing::error!("the network process in {} failed: {error}", path.display());
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run(path: &Path, identity: Identity) -> io::Result<()> {
    let dir = Arc::new(Directory::open(path)?);
    let mut pid = dir.lock()?.ok_or_else(|| io::Error::other("another network process uses the directory"))?;
    pid.set_len(0)?;
    if let Err(error) = write!(pid, "{}", std::process::id()) {
        tracing::warn!("cannot write the process id: {error}");
    }
    // Each forwarded DNS query needs a socket. The process also works with the lower limit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    // The main loop has its own thread, so its disk access does not delay DNS and probes.
    let runtime = ring_support::threads::runtime(tokio::runtime::Builder::new_multi_thread().worker_threads(1))?;
    let result = runtime.block_on(serve(path, dir, identity, &pid));
    // The next process needs the ports as soon as it has the lock.
    runtime.shutdown_timeout(ROUND);
    result.and(pid.set_len(0))
}

async fn serve(path: &Path, dir: Arc<Directory>, identity: Identity, pid: &File) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut state = State::restore(path, dir.clone(), identity.settings.clone()).await?;
    let (events, mut received) = mpsc::channel(MAX_EVENTS);
    dir.delete(SOCKET)?;
    let checker = Arc::new(Checker::new(state.subscribe(), dir.clone())?);
    tokio::spawn(checker.clone().monitor());
    tokio::spawn(Server { identity, events, checker, published: state.subscribe() }.run(UnixListener::bind(dir.path(SOCKET))?));
    let mut rounds = tokio::time::interval(ROUND);
    while !dir.has(REMOVE) && !pid.metadata().is_ok_and(|file| file.nlink() == 0) {
        let mut batch = Vec::new();
        tokio::select! {
            biased;
            _ = terminate.recv() => {
                state.save();
                return Ok(());
            }
            _ = rounds.tick() => {
                state.round().await;
                dir.trim_log();
                // Rounds never follow each other directly, even after a stall.
                rounds.reset();
            }
            _ = received.recv_many(&mut batch, MAX_EVENTS) => state.handle(batch).await,
        }
    }
    state.tear_down().await?;
    dir.delete(SOCKET)?;
    dir.delete(REMOVE)
}
