//! Starts and stops the `virtiofsd` processes.
//!
//! ```text
//! <instance>/shares/
//!     <tag>.json    record of the share and its process, written before the agent waits for it
//!     <tag>.log     log of the process
//!     <tag>/        empty directory; mount point for a single shared file in the namespace
//! <sockets>/
//!     <tag>         socket of the process
//!     <tag>.pid     lock of the process
//! ```

use std::ffi::OsString;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use ring_runtime_host::dir_watch::DirWatch;
use ring_runtime_host::proc::{self, ProcessId};
use ring_support::files::missing_ok;
use rustix::mount::{MountFlags, MountPropagationFlags, mount_bind_recursive, mount_change, mount_remount};
use rustix::process::Signal;
use rustix::thread::UnshareFlags;
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::{PlannedShare, Share, ShareDirs, SharesConfig};
use crate::host::files::remove_file;
use crate::host::spawn;
use crate::host::version::is_at_least;

/// Longest wait after SIGTERM.
const GRACE: Duration = Duration::from_secs(2);

/// Number of bytes from the end of a log for error messages.
const LOG_TAIL: usize = 500;

/// Record of a process.
#[derive(Debug, Serialize, Deserialize)]
struct ShareRecord {
    boot: String,
    process: ProcessId,
    share: Share,
}

pub(super) async fn start_all(
    config: &SharesConfig,
    program: &Path,
    places: ShareDirs<'_>,
    plan: Vec<PlannedShare>,
) -> Result<Vec<Share>, String> {
    let version = config.versions.get(program).await?;
    let dir = dir(places);
    let created = DirBuilder::new().mode(0o700).recursive(true).create(&dir);
    created.map_err(|error| format!("{}: {error}", dir.display()))?;
    // All processes start in parallel.
    let mut started = Vec::with_capacity(plan.len());
    for one in plan {
        let named = format!("share of '{}' at '{}'", one.source.display(), one.destination);
        let daemon = start(config, (program, &version), places, one).await.map_err(|error| format!("{named}: {error}"))?;
        started.push((named, daemon));
    }
    let mut shares = Vec::with_capacity(started.len());
    for (named, daemon) in started {
        let log = log(places, &daemon.share.tag);
        shares.push(
            daemon.wait_listening(config.start_timeout).await.map_err(|reason| format!("{named}: {reason}{}", log_tail(&log)))?,
        );
    }
    Ok(shares)
}

/// A started process that does not yet accept connections.
struct StartingDaemon {
    share: Share,
    process: ProcessId,
    notice: DirWatch,
}

async fn start(
    config: &SharesConfig,
    (program, version): (&Path, &str),
    places: ShareDirs<'_>,
    planned: PlannedShare,
) -> io::Result<StartingDaemon> {
    let socket = places.sockets.join(&planned.tag);
    if socket.as_os_str().len() > super::MAX_SOCKET_PATH {
        return Err(io::Error::other(format!("the path of the socket is too long: {}", socket.display())));
    }
    // The watch must exist before the process can create the socket.
    let notice = DirWatch::new([places.sockets]);
    let file = planned.file_name();
    let inside = dir(places).join(&planned.tag);
    if file.is_some() {
        DirBuilder::new().mode(0o700).recursive(true).create(&inside)?;
    }
    let log = OpenOptions::new().append(true).create(true).mode(0o600).open(log(places, &planned.tag))?;
    let mut command = Command::new(program);
    let shared = if file.is_some() { &inside } else { &planned.source };
    command.arg("--shared-dir").arg(shared).arg("--socket-path").arg(&socket);
    command.args(["--sandbox", config.sandbox.as_str(), "--cache", "auto", "--log-level", "warn"]);
    command.args(attribute_options(version, config.guest_has_acls, &planned.source));
    // Older versions rely on the read-only mount in their namespace.
    if planned.read_only && is_at_least(version, (1, 13)) {
        command.arg("--readonly");
    }
    command.stdout(Stdio::null()).stderr(log);
    let (source, read_only) = (planned.source.clone(), planned.read_only);
    let process =
        spawn_in_namespace(move || mount_source(&source, file.as_ref().map(|name| inside.join(name)), read_only), command)
            .await?;
    let share = Share {
        tag: planned.tag.clone(),
        socket,
        path: planned.file_name().map_or_default(|name| name.to_string_lossy().into_owned()),
        destination: planned.destination,
        read_only: planned.read_only,
        pid: process.pid,
    };
    let share_record = ShareRecord { boot: proc::boot_id(), process, share: share.clone() };
    if let Err(error) = crate::instance::record::write(&record(places, &planned.tag), &share_record) {
        terminate(process).await;
        return Err(error);
    }
    Ok(StartingDaemon { share, process, notice })
}

/// Enables extended attributes and ACLs. Versions before 1.14 refuse a guest that cannot use the requested ACLs.
pub(super) fn attribute_options(version: &str, guest_has_acls: bool, source: &Path) -> Vec<&'static str> {
    let acls = if is_at_least(version, (1, 14)) { Some("--posix-acl=auto") } else { guest_has_acls.then_some("--posix-acl") };
    // Without this option, the guest asks for the capabilities of a file before each write. It does not work on NFS.
    let is_local = rustix::fs::statfs(source).is_ok_and(|found| found.f_type != rustix::fs::NFS_SUPER_MAGIC);
    [Some("--xattr"), acls, is_local.then_some("--killpriv-v2")].into_iter().flatten().collect()
}

/// Starts a program in a new mount namespace, after `prepare` has changed the mounts. A child process inherits the namespace of
/// its thread.
async fn spawn_in_namespace(
    prepare: impl FnOnce() -> io::Result<()> + Send + 'static,
    command: Command,
) -> io::Result<ProcessId> {
    let runtime = tokio::runtime::Handle::current();
    let (give, result) = tokio::sync::oneshot::channel();
    // The thread must end afterwards, because it cannot return to the namespace of the host.
    std::thread::Builder::new().name("ring-share".to_owned()).spawn(move || {
        let _runtime_guard = runtime.enter();
        let done = unshare_mounts().and_then(|()| prepare()).and_then(|()| spawn::detached(command));
        let _ = give.send(done);
    })?;
    result.await.map_err(io::Error::other)?
}

#[expect(deprecated, reason = "the replacement is unsafe because of other flags")]
fn unshare_mounts() -> io::Result<()> {
    Ok(rustix::thread::unshare(UnshareFlags::NEWNS)?)
}

/// Bind-mounts the source: a file at `mount_point`, a directory over itself.
fn mount_source(source: &Path, mount_point: Option<PathBuf>, read_only: bool) -> io::Result<()> {
    // Later mounts of the host appear in this namespace, but not the other way round.
    mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
    if let Some(place) = &mount_point {
        OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(place)?;
    }
    let place = mount_point.as_deref().unwrap_or(source);
    mount_bind_recursive(source, place)?;
    if read_only {
        let found = rustix::fs::statvfs(place)?.f_flag;
        let preserved = [
            (rustix::fs::StatVfsMountFlags::NOSUID, MountFlags::NOSUID),
            (rustix::fs::StatVfsMountFlags::NODEV, MountFlags::NODEV),
            (rustix::fs::StatVfsMountFlags::NOEXEC, MountFlags::NOEXEC),
        ];
        // A remount replaces all flags, so the existing restrictions are added again.
        let preserved = preserved.into_iter().filter(|(flag, _)| found.contains(*flag)).map(|(_, flag)| flag);
        mount_remount(place, preserved.fold(MountFlags::BIND | MountFlags::RDONLY, |all, flag| all | flag), c"")?;
    }
    Ok(())
}

impl StartingDaemon {
    /// Waits for the socket.
    async fn wait_listening(self, time_limit: Duration) -> Result<Share, String> {
        let appeared = async {
            while !self.share.socket.exists() {
                self.notice.changed().await;
            }
        };
        tokio::select! {
            done = timeout(time_limit, appeared) => match done {
                Ok(()) if self.process.alive() => Ok(self.share),
                Ok(()) => Err("virtiofsd exited during its start".to_owned()),
                Err(_) => Err(format!("virtiofsd did not create its socket within {} seconds", time_limit.as_secs_f32())),
            },
            () = proc::wait_exit(self.process) => Err("virtiofsd exited during its start".to_owned()),
        }
    }
}

pub(super) async fn stop_all(places: ShareDirs<'_>) -> io::Result<()> {
    if !dir(places).try_exists()? {
        return Ok(());
    }
    for (path, record) in read_records(places) {
        // After a reboot of the host, the process id can belong to another process.
        if record.boot == proc::boot_id() {
            terminate(record.process).await;
        }
        for left in [record.share.socket.clone(), pid_file(&record.share.socket), path] {
            remove_file(&left)?;
        }
    }
    // A killed agent can leave processes without a record.
    for socket in tags_without_record(places).into_iter().map(|tag| places.sockets.join(tag)) {
        for stray in proc::with_argument(socket.as_os_str()) {
            terminate(stray).await;
        }
        remove_file(&socket)?;
        remove_file(&pid_file(&socket))?;
    }
    let dir = dir(places);
    spawn_blocking(move || missing_ok(fs::remove_dir_all(dir))).await.unwrap_or_else(|error| Err(io::Error::other(error)))
}

pub(super) fn running(places: ShareDirs<'_>) -> Vec<Share> {
    let boot = proc::boot_id();
    let is_alive = |record: &ShareRecord| record.boot == boot && record.process.alive();
    read_records(places).into_iter().map(|(_, record)| record).filter(is_alive).map(|record| record.share).collect()
}

/// A process that this agent or an earlier one has started.
#[derive(Debug)]
pub(crate) struct ShareDaemon {
    process: ProcessId,
    destination: String,
    log: PathBuf,
}

impl ShareDaemon {
    /// Waits until the process exits, and returns a message for users.
    pub(crate) async fn wait_exit(self) -> String {
        proc::wait_exit(self.process).await;
        format!("virtiofsd for the mount '{}' exited{}", self.destination, log_tail(&self.log))
    }
}

pub(super) fn daemons(places: ShareDirs<'_>) -> Vec<ShareDaemon> {
    let all = read_records(places).into_iter().map(|(_, record)| record);
    all.map(|ShareRecord { process, share, .. }| ShareDaemon {
        process,
        log: log(places, &share.tag),
        destination: share.destination,
    })
    .collect()
}

/// Sends SIGTERM, and SIGKILL after a timeout.
async fn terminate(process: ProcessId) {
    process.signal(Signal::TERM);
    if timeout(GRACE, proc::wait_exit(process)).await.is_err() {
        process.signal(Signal::KILL);
        proc::wait_exit(process).await;
    }
}

fn read_records(places: ShareDirs<'_>) -> Vec<(PathBuf, ShareRecord)> {
    let entries = fs::read_dir(dir(places)).into_iter().flatten().flatten().map(|entry| entry.path());
    let records = entries.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
    let read = |path: PathBuf| serde_json::from_slice(&fs::read(&path).ok()?).ok().map(|record| (path, record));
    let mut found: Vec<(PathBuf, ShareRecord)> = records.filter_map(read).collect();
    found.sort_by(|a, b| a.0.cmp(&b.0));
    found
}

/// Returns the tags that have a log but no record.
fn tags_without_record(places: ShareDirs<'_>) -> Vec<OsString> {
    let entries = fs::read_dir(dir(places)).into_iter().flatten().flatten().map(|entry| entry.path());
    let logs = entries.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    let without = logs.filter(|path| !path.with_extension("json").exists());
    without.filter_map(|path| path.file_stem().map(std::ffi::OsStr::to_owned)).collect()
}

fn dir(places: ShareDirs<'_>) -> PathBuf {
    places.instance.join("shares")
}

fn record(places: ShareDirs<'_>, tag: &str) -> PathBuf {
    dir(places).join(format!("{tag}.json"))
}

fn log(places: ShareDirs<'_>, tag: &str) -> PathBuf {
    dir(places).join(format!("{tag}.log"))
}

fn pid_file(socket: &Path) -> PathBuf {
    let mut name = OsString::from(socket);
    name.push(".pid");
    PathBuf::from(name)
}

/// Returns the end of a log for an error message.
fn log_tail(log: &Path) -> String {
    let text = fs::read(log).map_or_default(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let from = text.len().saturating_sub(LOG_TAIL);
    let from = (from..=text.len()).find(|at| text.is_char_boundary(*at)).unwrap_or(text.len());
    let end = text[from..].trim();
    if end.is_empty() { String::new() } else { format!("; last log output: {end}") }
}
