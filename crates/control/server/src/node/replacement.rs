//! The files of a host that continues as a former node. It gets a new identity, and keeps its volumes and instances.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ring_agent::{Ledger, LedgerError};
use ring_ca::pki::{HostFiles, PkiError};
use ring_support::files::sync_dir;
use ring_types::NodeId;

use super::host::store_dir;
use super::{AgentHost, NodeError};

/// The new identity waits here until the cluster has accepted it. So a rejected join changes nothing.
const STAGING: &str = "replacement";
/// Receives the previous identity and store.
const FORMER: &str = "former";

/// A data directory that no running agent or control node uses.
pub(super) struct Replacement {
    data_dir: PathBuf,
    _locks: Vec<File>,
}

impl Replacement {
    /// Locks the directory. If it has an identity, that has to be the one of `node`, which is a name or an id.
    pub(super) fn begin(data_dir: &Path, node: &str) -> Result<Self, NodeError> {
        if let Some(record) = HostFiles::new(data_dir).record()?
            && record.name != node
            && record.node.is_none_or(|id| id.to_string() != node)
        {
            return Err(NodeError::OtherNode { dir: data_dir.to_owned(), name: record.name, wanted: node.to_owned() });
        }
        let paths = [data_dir.join(AgentHost::DIR), store_dir(data_dir)].map(|dir| dir.join("lock"));
        let locks: Vec<_> = paths.iter().filter_map(|path| File::open(path).ok()).collect();
        if locks.iter().any(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock))) {
            return Err(NodeError::InUse(data_dir.to_owned()));
        }
        Ok(Self { data_dir: data_dir.to_owned(), _locks: locks })
    }

    /// The files that the join writes.
    pub(super) fn staged(&self) -> HostFiles {
        HostFiles::new(&self.data_dir.join(STAGING))
    }

    /// Makes the staged identity the one of the host. After an interruption, the same join command continues here.
    pub(super) fn install(self, node: Option<NodeId>) -> Result<(), NodeError> {
        let (root, staged) = (&self.data_dir, self.staged());
        let former = root.join(FORMER);
        for name in ["identity", "store", "secret-key"] {
            set_aside(&root.join(name), &former)?;
        }
        if let Some(node) = node {
            set_foreign_ledger_aside(root, node)?;
        }
        if let Some(key) = staged.secret_key()? {
            HostFiles::new(root).write_secret_key(&key)?;
        }
        let identity = staged.data_dir().join("identity");
        let moved = fs::rename(&identity, root.join("identity")).and_then(|()| sync_dir(root));
        moved.map_err(|source| failed("move", &identity, source))?;
        fs::remove_dir_all(staged.data_dir()).map_err(|source| failed("remove", staged.data_dir(), source))
    }
}

/// Removes the ledger of another node, with which the agent would not start. The ledger of `node` has exit statuses, and stays.
pub(super) fn set_foreign_ledger_aside(data_dir: &Path, node: NodeId) -> Result<(), NodeError> {
    match Ledger::peek(&data_dir.join(AgentHost::DIR), node) {
        Err(LedgerError::WrongNode { path, .. }) => set_aside(&path, &data_dir.join(FORMER)),
        _ => Ok(()),
    }
}

/// Moves a file or directory into `former`, where it replaces the one of an earlier replacement.
fn set_aside(path: &Path, former: &Path) -> Result<(), NodeError> {
    let Some(name) = path.file_name().filter(|_| path.exists()) else { return Ok(()) };
    let target = former.join(name);
    let moved = fs::create_dir_all(former).and_then(|()| match fs::remove_dir_all(&target) {
        Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Err(error),
        _ => fs::rename(path, &target),
    });
    moved.map_err(|source| failed("move", path, source))
}

fn failed(action: &'static str, path: &Path, source: io::Error) -> NodeError {
    PkiError::File { action, path: path.to_owned(), source }.into()
}
