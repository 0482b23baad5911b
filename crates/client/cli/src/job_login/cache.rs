//! The token of a job, in a temporary file. A runner can keep the file for the jobs of other projects, so a secret of the job
//! encrypts it. Errors are ignored, because the next command then repeats the exchange.

use std::fs::OpenOptions;
use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring_support::files::NewFile;
use ring_types::Timestamp;
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::env::env_var;

const MAX_BYTES: u64 = 4096;

#[derive(Serialize, Deserialize)]
pub(super) struct Cached {
    pub(super) token: String,
    /// Later commands prefer a new token, because `exec` ends with the token that has started it.
    pub(super) renew_at: Timestamp,
    pub(super) expires_at: Timestamp,
}

pub(super) struct Cache {
    folder: PathBuf,
    name: String,
    key: [u8; 32],
}

impl Cache {
    pub(super) fn new(secrets: &[&str]) -> Self {
        let key = Sha256::digest(secrets.join("\0"));
        Self {
            folder: env_var("RUNNER_TEMP").map_or_else(std::env::temp_dir, PathBuf::from),
            name: format!("ring-job-{}", hex::encode(&Sha256::digest(key)[..16])),
            key: key.into(),
        }
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        UnboundKey::new(&CHACHA20_POLY1305, &self.key).ok().map(LessSafeKey::new)
    }

    pub(super) fn read(&self) -> Option<Cached> {
        // Another user can put a pipe or a link in place of the file.
        let flags = (OFlags::NONBLOCK | OFlags::NOFOLLOW).bits() as i32;
        let (file, mut bytes) =
            (OpenOptions::new().read(true).custom_flags(flags).open(self.folder.join(&self.name)), Vec::new());
        file.ok()?.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        serde_json::from_slice(self.cipher()?.open_in_place(Nonce::from(&*nonce), Aad::empty(), sealed).ok()?).ok()
    }

    pub(super) fn write(&self, cached: &Cached) {
        let nonce: [u8; NONCE_LEN] = rand::random();
        if let Ok(mut sealed) = serde_json::to_vec(cached)
            && let Some(cipher) = self.cipher()
            && cipher.seal_in_place_append_tag(Nonce::from(&nonce), Aad::empty(), &mut sealed).is_ok()
        {
            let new = NewFile::unique(&self.folder.join(&self.name));
            let _ = new.and_then(|new| new.fill(&nonce)?.fill(&sealed)?.commit_volatile());
        }
    }
}
