//! The places that hold repositories.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ring_types::{BackupLocation, BucketOptions};
use rusty_s3::{Credentials, UrlStyle};

use crate::bucket::{Account, Bucket};
use crate::control::{Patience, Progress, spawn};
use crate::error::{Error, Result, catch_panic};
use crate::folder::Folder;
use crate::storage::{Storage, folder_key};

const VERIFY_PATIENCE: Patience = Patience::short(Duration::from_secs(8));
const VERIFY_TIME: Duration = Duration::from_secs(14);

#[derive(Clone)]
pub enum Target {
    /// Must exist already. [`crate::KnownFolders`] notices an empty mount point.
    Folder(PathBuf),
    Bucket {
        endpoint: String,
        bucket: String,
        /// Can be empty.
        prefix: String,
        region: String,
        access_key: String,
        secret_key: String,
        /// Belongs to temporary keys.
        session_token: Option<String>,
        /// Certificates in PEM format, which are trusted in addition to those of the host.
        authority: Option<String>,
        /// Puts the name of the bucket into the host name instead of the path.
        virtual_hosts: bool,
    },
}

impl Target {
    /// A backup target of the cluster. A folder ignores the options and the keys.
    pub fn at(location: BackupLocation, options: BucketOptions, access_key: String, secret_key: String) -> Self {
        let (BucketOptions { authority, virtual_hosts }, session_token) = (options, None);
        match location {
            BackupLocation::Folder { path } => Self::Folder(path.into()),
            BackupLocation::Bucket { endpoint, bucket, prefix, region } => {
                Self::Bucket { endpoint, bucket, prefix, region, access_key, secret_key, session_token, authority, virtual_hosts }
            }
        }
    }

    /// Writes, reads, lists and deletes a small object, in less than 15 seconds.
    pub fn verify(&self) -> Result<()> {
        let target = self.clone();
        let result = spawn(move || probe(&*target.connect(Progress::with(VERIFY_PATIENCE).into())?))?;
        result.recv_timeout(VERIFY_TIME).map_err(|_| Error::new("the target does not reply in time: check its server"))?
    }

    /// The sorted names of the folders directly below `parent`. Retries end after about 30 seconds.
    pub fn folders(&self, parent: &str) -> Result<Vec<String>> {
        let mut names = catch_panic(|| self.connect(Progress::impatient().into())?.folders(&folder_key(parent)?))?;
        names.sort();
        names.dedup();
        Ok(names)
    }

    pub(crate) fn connect(&self, progress: Arc<Progress>) -> Result<Box<dyn Storage>> {
        match self {
            Self::Folder(root) => Ok(Box::new(Folder { root: root.clone(), progress })),
            Self::Bucket {
                endpoint,
                bucket,
                prefix,
                region,
                access_key,
                secret_key,
                session_token,
                authority,
                virtual_hosts,
            } => {
                let credentials = match session_token {
                    Some(token) => Credentials::new_with_token(access_key, secret_key, token),
                    None => Credentials::new(access_key, secret_key),
                };
                let style = if *virtual_hosts { UrlStyle::VirtualHost } else { UrlStyle::Path };
                let account = Account::new(endpoint, bucket, region, style, credentials)?;
                Ok(Box::new(Bucket::new(account, authority.as_deref(), folder_key(prefix)?, progress)?))
            }
        }
    }
}

fn probe(storage: &dyn Storage) -> Result<()> {
    const FOLDER: &str = ".verify/";
    let name = format!("{:x}", rand::random::<u128>());
    let (key, data) = (format!("{FOLDER}{name}"), Bytes::from(name.clone()));
    // Some servers create a missing bucket at the first write, which would hide a wrong name.
    storage.files(FOLDER)?;
    storage.put(&key, data.clone())?;
    let (read, listed, deleted) = (storage.get(&key, None), storage.files(FOLDER), storage.delete(&key));
    if read? != Some(data) || !listed?.iter().any(|file| file.0 == name) {
        return Err(Error::new("the target does not return a written object: check its server"));
    }
    deleted
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(root) => f.debug_tuple("Folder").field(root).finish(),
            Self::Bucket { bucket, prefix, .. } => {
                f.debug_struct("Bucket").field("bucket", bucket).field("prefix", prefix).finish_non_exhaustive()
            }
        }
    }
}
