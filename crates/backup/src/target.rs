//! The places that hold repositories.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rusty_s3::{Credentials, UrlStyle};

use crate::bucket::Bucket;
use crate::control::{Progress, spawn};
use crate::error::{Error, Result, catch_panic};
use crate::folder::Folder;
use crate::storage::{Storage, folder_key};

pub(crate) const RETRY_TIME: Duration = Duration::from_secs(30);
/// Shorter, because a user waits for the result.
const VERIFY_RETRY_TIME: Duration = Duration::from_secs(8);
const VERIFY_TIME: Duration = Duration::from_secs(14);

#[derive(Clone)]
pub enum Target {
    /// Must exist already, so that a missing mount is an error.
    Folder(PathBuf),
    /// Uses path-style URLs. The prefix can be empty.
    Bucket { endpoint: String, bucket: String, prefix: String, region: String, access_key: String, secret_key: String },
}

impl Target {
    /// Writes, reads, lists and deletes a small object, in less than 15 seconds.
    pub fn verify(&self) -> Result<()> {
        let target = self.clone();
        let result = spawn(move || probe(&*target.connect(VERIFY_RETRY_TIME, Arc::default())?))?;
        result.recv_timeout(VERIFY_TIME).map_err(|_| Error::new("the target does not reply in time: check its server"))?
    }

    /// The sorted names of the folders directly below `parent`.
    pub fn folders(&self, parent: &str) -> Result<Vec<String>> {
        let mut names = catch_panic(|| self.connect(RETRY_TIME, Arc::default())?.folders(&folder_key(parent)?))?;
        names.sort();
        names.dedup();
        Ok(names)
    }

    pub(crate) fn connect(&self, patience: Duration, progress: Arc<Progress>) -> Result<Box<dyn Storage>> {
        match self {
            Self::Folder(root) => Ok(Box::new(Folder { root: root.clone(), progress })),
            Self::Bucket { endpoint, bucket, prefix, region, access_key, secret_key } => {
                let url = format!("{}/", endpoint.trim_end_matches('/')).parse().ok();
                let bucket = url
                    .and_then(|url| rusty_s3::Bucket::new(url, UrlStyle::Path, bucket.clone(), region.clone()).ok())
                    .ok_or_else(|| Error::new("the endpoint or the bucket name is invalid: use an endpoint like https://host"))?;
                let credentials = Credentials::new(access_key, secret_key);
                Ok(Box::new(Bucket::new(bucket, credentials, folder_key(prefix)?, patience, progress)?))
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
