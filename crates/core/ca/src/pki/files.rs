//! The identity files of a host: keys, certificates and the record of its membership. Control nodes also have the secret key.
//! Only the owner can read the files, and each file is replaced atomically.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ring_support::files::replace;
use ring_types::{ClusterId, ClusterIncarnation, MemberId, NodeId, RequestId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{HostKey, PkiError, SecretKey};

/// Highest number of stored addresses of control nodes.
const MAX_ADDRESSES: usize = 16;
/// The file with the private key of the host.
pub(super) const KEY: &str = "host.key";

/// The identity of this host. A join writes this record last, so its existence means that the join is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRecord {
    /// The cluster of this host.
    pub cluster: ClusterId,
    /// The cluster incarnation at the time of the join. The state of a control node has the current one.
    #[serde(default)]
    pub generation: ClusterIncarnation,
    /// The name of the node, or of the control node if the host is no node.
    pub name: String,
    /// The id of this host as a node.
    pub node: Option<NodeId>,
    /// The identity of this host as a control node.
    pub member: Option<MemberRecord>,
    /// The last known cluster addresses of control nodes.
    pub control_addresses: Vec<String>,
    /// The labels from the join command.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

/// The identity and addresses of a control node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The id in the Raft group.
    pub id: MemberId,
    /// The name of the control node.
    pub name: String,
    /// The cluster address for other hosts.
    pub address: String,
    /// The address of the REST API for other hosts.
    pub api_address: String,
    /// The listener address of the REST API.
    pub api_listen: SocketAddr,
}

/// An unfinished join. A retry uses the same key and ids, so that a lost reply does not admit the host twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingJoin {
    /// The id of the join request.
    pub request: RequestId,
    /// The node id that this host has generated.
    pub node: NodeId,
    /// The id of the join token. A different token starts a new join.
    pub token: String,
}

/// The files of one data directory.
#[derive(Clone, Debug)]
pub struct HostFiles {
    data_dir: PathBuf,
}

impl HostFiles {
    /// Creates access to the files in `data_dir`. The directory need not exist yet.
    pub fn new(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned() }
    }

    /// The data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Creates the directories.
    ///
    /// # Errors
    /// When a directory cannot be created.
    pub fn create_dirs(&self) -> Result<(), PkiError> {
        let dir = self.data_dir.join("identity");
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        created.map_err(|source| PkiError::File { action: "create", path: dir, source })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.data_dir.join("identity").join(name)
    }

    /// Reads the record of this host. None means that the host has not joined a cluster.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn record(&self) -> Result<Option<HostRecord>, PkiError> {
        read_json(&self.path("host.json"), "the host record")
    }

    /// Writes the record of this host and completes a pending join.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write_record(&self, record: &HostRecord) -> Result<(), PkiError> {
        write_json(&self.path("host.json"), record)?;
        remove(&self.path("join.json"))
    }

    /// Stores the current addresses of the control nodes.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn write_addresses(&self, addresses: &[String]) -> Result<(), PkiError> {
        match self.record()? {
            Some(record) if record.control_addresses != addresses => {
                write_json(&self.path("host.json"), &HostRecord { control_addresses: addresses.to_vec(), ..record })
            }
            _ => Ok(()),
        }
    }

    /// Stores the address of a control node in the first place. Only the newest 16 are kept.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn add_address(&self, address: &str) -> Result<(), PkiError> {
        let Some(record) = self.record()? else { return Ok(()) };
        if record.control_addresses.iter().any(|known| known == address) {
            return Ok(());
        }
        let known = record.control_addresses.into_iter();
        let addresses: Vec<_> = std::iter::once(address.to_owned()).chain(known).take(MAX_ADDRESSES).collect();
        self.write_addresses(&addresses)
    }

    /// Reads an unfinished join.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn pending(&self) -> Result<Option<PendingJoin>, PkiError> {
        read_json(&self.path("join.json"), "the pending join")
    }

    /// Stores a join before its first request.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write_pending(&self, pending: &PendingJoin) -> Result<(), PkiError> {
        write_json(&self.path("join.json"), pending)
    }

    /// Returns the private key of the host. The first call generates it.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn key(&self) -> Result<HostKey, PkiError> {
        let path = self.path(KEY);
        if let Some(pem) = read(&path)? {
            return HostKey::from_pem(&pem);
        }
        let key = HostKey::generate()?;
        write(&path, Zeroizing::new(key.to_pem()).as_bytes())?;
        Ok(key)
    }

    /// Reads the certificate of the host and the certificates of the trusted authorities.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn certificates(&self) -> Result<(String, String), PkiError> {
        let own = self.required("host.crt")?;
        let authority = self.required("ca.crt")?;
        Ok((own, authority))
    }

    /// Replaces the certificate of the host and those of the trusted authorities.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn write_certificates(&self, own: &str, authority: &str) -> Result<(), PkiError> {
        write(&self.path("ca.crt"), authority.as_bytes())?;
        write(&self.path("host.crt"), own.as_bytes())
    }

    fn required(&self, name: &str) -> Result<String, PkiError> {
        let path = self.path(name);
        read(&path)?.ok_or_else(|| PkiError::File { action: "read", path, source: ErrorKind::NotFound.into() })
    }

    /// Reads the secret key from its file. None means that the file does not exist.
    ///
    /// # Errors
    /// When the file cannot be read or contains no valid key.
    pub fn secret_key(&self) -> Result<Option<SecretKey>, PkiError> {
        let text = read(&self.secret_key_path())?;
        Ok(text.map(|text| SecretKey::from_base64(&Zeroizing::new(text))).transpose()?)
    }

    /// Writes the secret key into its file.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write_secret_key(&self, key: &SecretKey) -> Result<(), PkiError> {
        write(&self.secret_key_path(), format!("{}\n", *key.to_base64()).as_bytes())
    }

    /// The path of the secret key file.
    pub fn secret_key_path(&self) -> PathBuf {
        self.data_dir.join("secret-key")
    }
}

fn read(path: &Path) -> Result<Option<String>, PkiError> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(source) if source.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(PkiError::File { action: "read", path: path.to_owned(), source }),
    }
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path, what: &'static str) -> Result<Option<T>, PkiError> {
    let text = read(path)?;
    text.map(|text| serde_json::from_str(&text).map_err(|e| PkiError::malformed(what, e))).transpose()
}

pub(super) fn write_json<T: Serialize>(path: &Path, value: &T) -> Result<(), PkiError> {
    let text = serde_json::to_vec_pretty(value).map_err(|e| PkiError::malformed("a record", e))?;
    write(path, &text)
}

fn remove(path: &Path) -> Result<(), PkiError> {
    match std::fs::remove_file(path) {
        Err(source) if source.kind() != ErrorKind::NotFound => {
            Err(PkiError::File { action: "remove", path: path.to_owned(), source })
        }
        _ => Ok(()),
    }
}

/// Replaces a file atomically: after a crash it has either the old or the new content.
fn write(path: &Path, content: &[u8]) -> Result<(), PkiError> {
    replace(path, content).map_err(|source| PkiError::File { action: "write", path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_key_is_created_once_and_readable_only_by_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let files = HostFiles::new(dir.path());
        files.create_dirs().unwrap();
        let first = files.key().unwrap().to_pem();
        assert_eq!(files.key().unwrap().to_pem(), first);
        let mode = std::fs::metadata(files.path("host.key")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn the_record_ends_a_pending_join() {
        let dir = tempfile::tempdir().unwrap();
        let files = HostFiles::new(dir.path());
        files.create_dirs().unwrap();
        assert_eq!(files.record().unwrap(), None);
        let id = uuid::Uuid::from_u128(1);
        let pending = PendingJoin { request: RequestId(id), node: NodeId(id), token: "t".into() };
        files.write_pending(&pending).unwrap();
        assert_eq!(files.pending().unwrap(), Some(pending));
        let record = HostRecord {
            generation: ClusterIncarnation::FIRST,
            cluster: ClusterId(id),
            name: "n1".into(),
            node: Some(NodeId(id)),
            member: None,
            control_addresses: vec!["10.0.0.1:3031".into()],
            labels: BTreeMap::new(),
        };
        files.write_record(&record).unwrap();
        assert_eq!((files.record().unwrap(), files.pending().unwrap()), (Some(record), None));
    }

    #[test]
    fn addresses_that_answered_are_kept_and_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let files = HostFiles::new(dir.path());
        files.create_dirs().unwrap();
        files.add_address("nobody has joined:1").unwrap();
        let id = uuid::Uuid::from_u128(1);
        let record = HostRecord {
            generation: ClusterIncarnation::FIRST,
            cluster: ClusterId(id),
            name: "n1".into(),
            node: Some(NodeId(id)),
            member: None,
            control_addresses: vec!["10.0.0.1:3031".into()],
            labels: BTreeMap::new(),
        };
        files.write_record(&record).unwrap();
        for n in 0..20 {
            files.add_address(&format!("10.0.0.2:{n}")).unwrap();
            files.add_address(&format!("10.0.0.2:{n}")).unwrap();
        }
        let kept = files.record().unwrap().unwrap().control_addresses;
        assert_eq!((kept.len(), kept[0].as_str()), (MAX_ADDRESSES, "10.0.0.2:19"));
    }

    #[test]
    fn the_secret_key_reads_back() {
        let dir = tempfile::tempdir().unwrap();
        let files = HostFiles::new(dir.path());
        assert_eq!(files.secret_key().unwrap(), None);
        let key = SecretKey::generate();
        files.write_secret_key(&key).unwrap();
        assert_eq!(files.secret_key().unwrap(), Some(key));
    }
}
