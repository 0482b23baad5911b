//! Starts a control node again within its process, after its store was replaced. The agent of the host keeps running.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_ca::pki::{HostFiles, HostRecord};
use ring_ca::tls::HostTls;
use ring_store::{Store, StoreError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::host::store_dir;
use super::{ControlNode, NodeError, Settings, StartOptions, StartingNode};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const OFFER_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a control node has to start again.
pub(super) enum Cause {
    /// [`StoreError::Diverged`] or [`StoreError::Superseded`].
    OtherHistory(StoreError),
    /// `ring cluster recover` needs the store.
    Recovery,
}

#[derive(Clone)]
pub(super) struct Restart {
    pub(super) data_dir: PathBuf,
    pub(super) settings: Settings,
    /// The agent shares it, and so gets each renewed certificate.
    pub(super) tls: Arc<HostTls>,
}

impl Restart {
    /// `store` is shut down.
    pub(super) async fn run(self, store: Store, cause: Cause) -> Result<ControlNode, NodeError> {
        let Self { data_dir, settings, tls } = self;
        match cause {
            Cause::OtherHistory(error) => {
                tracing::warn!("{error}; this control node takes the state of the others");
                spawn_blocking(move || store.set_aside())
                    .await
                    .map_err(|_| NodeError::TaskStopped("the saving of the state"))??;
                let files = HostFiles::new(&data_dir);
                if let (StoreError::Superseded { generation }, Some(record)) = (error, files.record()?) {
                    files.write_record(&HostRecord { generation, ..record })?;
                }
            }
            Cause::Recovery => {
                tracing::info!("this control node waits for the end of `ring cluster recover`");
                while RecoveryLock::is_held(&data_dir) {
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
        loop {
            let (data_dir, settings) = (data_dir.clone(), settings.clone());
            let options =
                StartOptions { data_dir, advertise: None, control_nodes: Vec::new(), api_listen: None, moved: false, settings };
            match async { StartingNode::prepare_with(options, Some(Arc::clone(&tls))).await?.start().await }.await {
                // A second command, such as the one after `--dry-run`, has taken the store first.
                Err(NodeError::Store(StoreError::Locked { .. })) => sleep(POLL_INTERVAL).await,
                started => return started,
            }
        }
    }
}

/// Shows that the process of a control node runs, also while its store is closed.
pub(super) struct Presence {
    _folder: Option<File>,
}

impl Presence {
    pub(super) fn announce(data_dir: &Path) -> Self {
        Self { _folder: File::open(store_dir(data_dir)).ok().filter(|folder| folder.lock_shared().is_ok()) }
    }

    pub(super) fn exists(data_dir: &Path) -> bool {
        File::open(store_dir(data_dir)).is_ok_and(|folder| matches!(folder.try_lock(), Err(TryLockError::WouldBlock)))
    }
}

/// While a command holds this lock, the control node of a halted cluster leaves its store to that command. However the command ends,
/// the control node then starts again.
pub(super) struct RecoveryLock {
    _file: File,
}

impl RecoveryLock {
    fn path(data_dir: &Path) -> PathBuf {
        data_dir.join("recovery.lock")
    }

    /// Fails unless the cluster has halted.
    pub(super) fn take(data_dir: &Path) -> io::Result<Self> {
        // Clients can see the halt before the control node has offered the lock.
        let deadline = Instant::now() + OFFER_TIMEOUT;
        while !Self::is_offered(data_dir) && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        let file = File::open(Self::path(data_dir))?;
        file.lock().map(|()| Self { _file: file })
    }

    pub(super) fn is_offered(data_dir: &Path) -> bool {
        Self::path(data_dir).exists()
    }

    fn is_held(data_dir: &Path) -> bool {
        File::open(Self::path(data_dir)).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// Offers the lock while the cluster is halted, and returns when a command has taken it.
    pub(super) async fn requested(store: Store, data_dir: PathBuf) {
        let path = Self::path(&data_dir);
        if store.local_state().halt().is_none() {
            let _ = tokio::fs::remove_file(&path).await;
        }
        while store.local_state().halt().is_none() {
            sleep(POLL_INTERVAL).await;
        }
        loop {
            // A full disk can prevent the file for a while.
            let _ = File::create_new(&path);
            if Self::is_held(&data_dir) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
