//! Decides whether a node may start in its data directory. A host that had an identity never creates a cluster by accident.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use ring_cli::output::print_note;
use ring_config::{KnownNode, Paths};
use ring_server::pki::{HostFiles, HostRecord};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::data_dir::OpenDir;
use super::{ingress, systemd};

/// A service then fails and starts again, so that neither the boot nor `systemctl start` waits for ever.
const DISK_WAIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const ADDRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the held data directory of a host that belongs to a cluster, and None for a new host. A service waits for its disk.
pub(super) async fn open(paths: &Paths, stop: &CancellationToken) -> Result<Option<PathBuf>> {
    let file = KnownNode::file(paths);
    let known = if ingress::is_dev_node() { Ok(None) } else { KnownNode::load(paths) };
    let known = known
        .with_context(|| format!("cannot read {}; delete it if the disk of the data directory is mounted", file.display()))?;
    let (deadline, mut announced) = (Instant::now() + DISK_WAIT, String::new());
    loop {
        let problem = match examine(paths, known.as_ref())? {
            Found::New => return Ok(None),
            Found::Ready(dir, record) => {
                remember(paths, &record);
                return Ok(Some(dir.hold()?));
            }
            Found::Unusable(problem) => problem,
        };
        if !systemd::supervises() || Instant::now() >= deadline || stop.is_cancelled() {
            bail!(problem);
        }
        if problem != announced {
            tracing::warn!("waiting for the disk: {problem}");
            systemd::set_status(&format!("waiting for the disk: {problem}"));
            announced = problem;
        }
        sleep(POLL_INTERVAL).await;
    }
}

enum Found {
    New,
    Ready(OpenDir, Box<HostRecord>),
    /// The cause and the next step.
    Unusable(String),
}

fn examine(paths: &Paths, known: Option<&KnownNode>) -> Result<Found> {
    let (dir, file) = (paths.data_dir.display(), KnownNode::file(paths));
    let open = OpenDir::open(&paths.data_dir).ok();
    // The real path gives the better message for a directory that this user may not read.
    let record = HostFiles::new(&paths.data_dir).record()?;
    let Some((open, record)) = open.zip(record).filter(|(open, _)| ring_server::node::has_joined(&open.path()).unwrap_or(false))
    else {
        return Ok(match known.filter(|known| systemd::supervises() || !known.was_deleted(&paths.data_dir)) {
            None if systemd::supervises() => KnownNode::elsewhere(paths).map_or(Found::New, Found::Unusable),
            None => Found::New,
            Some(KnownNode { name, cluster, .. }) => Found::Unusable(format!(
                "{dir} lacks the data of '{name}' in cluster {cluster}: mount its disk; if the data is lost, join again or restore a \
                 snapshot, or delete {} to start as a new host",
                file.display()
            )),
        });
    };
    if rustix::fs::access(open.path(), rustix::fs::Access::WRITE_OK) == Err(rustix::io::Errno::ROFS) {
        return Ok(Found::Unusable(format!("{dir} is read-only: check its disk, and mount it with write access")));
    }
    // The mount point can contain the cluster that an earlier release has created there by accident.
    if let Some(problem) = known.filter(|_| systemd::supervises()).and_then(|known| known.other_cluster(paths, record.cluster)) {
        return Ok(Found::Unusable(problem));
    }
    Ok(Found::Ready(open, Box::new(record)))
}

/// Creates and holds the data directory for a command that gives the host an identity.
pub(super) fn create(paths: &Paths) -> Result<PathBuf> {
    if let Ok(Some(known)) = KnownNode::load(paths)
        && !known.was_deleted(&paths.data_dir)
        && !ring_server::node::has_joined(&paths.data_dir)?
    {
        let (dir, name, file) = (paths.data_dir.display(), known.name, KnownNode::file(paths));
        print_note(&format!(
            "warning: {dir} had the data of '{name}' before; if its disk is only not mounted, stop ring, mount it, and delete {}\n\
             then start the service and reboot, because the network process of this start keeps running",
            file.display()
        ));
    }
    hold(&paths.data_dir)
}

/// See [`ring_agent::HostProcess::second_mark`].
pub(super) fn second_mark(paths: &Paths) -> PathBuf {
    KnownNode::file(paths).with_extension("mark")
}

/// Creates and holds a directory.
pub(super) fn hold(dir: &Path) -> Result<PathBuf> {
    let held = std::fs::create_dir_all(dir).and_then(|()| OpenDir::open(dir)?.hold());
    held.with_context(|| format!("cannot use the directory {}", dir.display()))
}

/// Records the identity that the data directory has now, if it has one.
pub(super) fn remember_current(paths: &Paths) {
    if let Ok(Some(record)) = HostFiles::new(&paths.data_dir).record() {
        remember(paths, &record);
    }
}

/// A read-only configuration directory must not prevent the start.
fn remember(paths: &Paths, record: &HostRecord) {
    let address = record.member.as_ref().and_then(|member| member.address.parse::<SocketAddr>().ok()).map(|address| address.ip());
    if !ingress::is_dev_node()
        && let Err(error) = KnownNode::remember(paths, record.cluster, &record.name, address)
    {
        let file = KnownNode::file(paths);
        print_note(&format!(
            "warning: cannot write {}: {error}; without it, ring takes a missing disk for a new host",
            file.display()
        ));
    }
}

/// Logs each loss of the address of a control node. Never returns.
pub(super) async fn watch_address(paths: Paths) {
    let Ok(Some(known)) = KnownNode::load(&paths) else { return std::future::pending().await };
    let mut was_lost = false;
    loop {
        let problem = known.lost_address();
        if let Some(problem) = problem.as_ref().filter(|_| !was_lost) {
            tracing::error!("{problem}");
        }
        was_lost = problem.is_some();
        sleep(ADDRESS_INTERVAL).await;
    }
}
