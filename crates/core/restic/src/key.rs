//! Key files and encryption in the restic format.

use std::sync::Arc;

use aes256ctr_poly1305aes::Aes256CtrPoly1305Aes;
use aes256ctr_poly1305aes::aead::{Aead, AeadInPlace};
use rustic_core::repofile::{KeyFile, MasterKey, RepoFile};
use rustic_core::{FileType, Id};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::control::{Jobs, Progress};
use crate::error::{Error, Result, retry_damage};
use crate::objects::Objects;

const NONCE: usize = 16;
/// The first byte of a JSON file that is compressed with zstd.
const COMPRESSED: u8 = 2;

#[derive(Clone)]
pub(crate) struct Cipher(Aes256CtrPoly1305Aes);

impl Cipher {
    fn new(key: [u8; 64]) -> Self {
        Self(Aes256CtrPoly1305Aes::new(&key.into()))
    }

    fn from_password(password: &str, file: &KeyFile) -> Option<Self> {
        // Key files are not authenticated, so their parameters could exhaust the memory.
        if file.n.saturating_mul(file.r) > 1 << 20 || file.r > 64 || file.p > 64 {
            return None;
        }
        let parameters = scrypt::Params::new(file.n.checked_ilog2()? as u8, file.r, file.p).ok()?;
        let mut key = [0; 64];
        scrypt::scrypt(password.as_bytes(), &file.salt, &parameters, &mut key).ok()?;
        Some(Self::new(key))
    }

    /// Appends the nonce, the encrypted data and the tag, and returns their length.
    pub(crate) fn seal(&self, plain: &[u8], out: &mut Vec<u8>) -> Result<u32> {
        let (start, nonce) = (out.len(), rand::random::<[u8; NONCE]>());
        out.extend_from_slice(&nonce);
        out.extend_from_slice(plain);
        let tag = self.0.encrypt_in_place_detached(&nonce.into(), &[], &mut out[start + NONCE..]).map_err(Error::internal)?;
        out.extend_from_slice(&tag);
        Ok((out.len() - start) as u32)
    }

    pub(crate) fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_at_checked(NONCE)?;
        self.0.decrypt(nonce.into(), rest).ok()
    }
}

/// The files of a repository with the key that decrypts them.
pub(crate) struct Unlocked {
    pub(crate) objects: Objects,
    pub(crate) master: MasterKey,
    pub(crate) cipher: Cipher,
}

impl Unlocked {
    pub(crate) fn new(objects: Objects, password: &str) -> Result<Arc<Self>> {
        let mut error = Error::damaged("it has no valid key file");
        for id in objects.list(FileType::Key)?.keys() {
            let Ok(file) = serde_json::from_slice::<KeyFile>(&objects.read(FileType::Key, id, None)?) else { continue };
            let Some(cipher) = Cipher::from_password(password, &file) else { continue };
            if let Some(plain) = cipher.open(&file.data) {
                let corrupt = || objects.corrupt(FileType::Key, id);
                let master: MasterKey = serde_json::from_slice(&plain).map_err(|_| corrupt())?;
                let key = [&master.encrypt[..], &master.mac.k, &master.mac.r].concat().try_into().map_err(|_| corrupt())?;
                return Ok(Arc::new(Self { objects, master, cipher: Cipher::new(key) }));
            }
            error = Error::new("the secret key does not open the repository: use that of its cluster, or another prefix");
        }
        Err(error)
    }

    /// The same repository for work that continues after a cancellation, with a short patience.
    pub(crate) fn aside(&self) -> Arc<Self> {
        let objects = self.objects.with_progress(Progress::impatient().into());
        Arc::new(Self { objects, master: self.master.clone(), cipher: self.cipher.clone() })
    }

    pub(crate) fn seal(&self, file: &impl Serialize) -> Result<Vec<u8>> {
        let json = serde_json::to_vec(file).map_err(Error::internal)?;
        let (mut plain, mut sealed) = (vec![COMPRESSED], Vec::new());
        zstd::stream::copy_encode(&json[..], &mut plain, 1).map_err(Error::internal)?;
        self.cipher.seal(&plain, &mut sealed).map(|_| sealed)
    }

    pub(crate) fn open<F: DeserializeOwned>(&self, sealed: &[u8]) -> Option<F> {
        let plain = self.cipher.open(sealed)?;
        match plain.split_first() {
            Some((&COMPRESSED, rest)) => serde_json::from_slice(&zstd::decode_all(rest).ok()?).ok(),
            _ => serde_json::from_slice(&plain).ok(),
        }
    }

    pub(crate) fn save<F: RepoFile>(&self, file: &F) -> Result<Id> {
        self.objects.write(F::TYPE, self.seal(file)?.into())
    }

    pub(crate) fn load<F: RepoFile>(&self, id: &Id) -> Result<F> {
        retry_damage(|| self.open(&self.objects.read_once(F::TYPE, id, None)?).ok_or_else(|| self.objects.corrupt(F::TYPE, id)))
    }

    /// Starts again if the list changes after an error, because another host can prune at the same time.
    pub(crate) fn load_all<F: RepoFile>(self: &Arc<Self>) -> Result<Vec<(Id, F)>> {
        let mut ids = self.objects.list(F::TYPE)?;
        loop {
            let result = self.load_each(ids.keys().copied());
            if !result.as_ref().is_err_and(Error::is_damage) {
                return result;
            }
            if std::mem::replace(&mut ids, self.objects.list(F::TYPE)?) == ids {
                return result;
            }
        }
    }

    fn load_each<F: RepoFile>(self: &Arc<Self>, ids: impl Iterator<Item = Id>) -> Result<Vec<(Id, F)>> {
        let (mut jobs, mut files) = (Jobs::new(&self.objects.progress), Vec::new());
        for id in ids {
            let store = self.clone();
            files.extend(jobs.push(move || Ok((id, store.load(&id)?)))?);
        }
        while let Some(file) = jobs.pop()? {
            files.push(file);
        }
        Ok(files)
    }
}

/// Keeps the key of an interrupted creation, because restic uses the first key file that fits the password.
pub(crate) fn create_if_missing(objects: &Objects, password: &str) -> Result<()> {
    if !objects.list(FileType::Key)?.is_empty() {
        return Ok(());
    }
    let (kdf, salt) = ("scrypt".into(), rand::random::<[u8; 64]>().to_vec());
    // The password has 256 random bits, so an expensive derivation would add no protection.
    let mut file = KeyFile { hostname: None, username: None, created: None, kdf, n: 128, r: 1, p: 1, data: Vec::new(), salt };
    let cipher = Cipher::from_password(password, &file).ok_or_else(|| Error::internal("invalid scrypt parameters"))?;
    cipher.seal(&serde_json::to_vec(&MasterKey::new()).map_err(Error::internal)?, &mut file.data)?;
    let id = objects.write(FileType::Key, serde_json::to_vec(&file).map_err(Error::internal)?.into())?;
    if objects.list(FileType::Key)?.len() > 1 {
        objects.delete(FileType::Key, &id)?;
        return Err(Error::new("another backup creates the same repository: try again"));
    }
    Ok(())
}
