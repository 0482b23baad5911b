//! The secret key: base64 of 32 bytes, in `RING_SECRET_KEY` or in the file `secret-key`.

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rand::TryRng;

use crate::private::create_private;

/// The reason why the secret key is not available.
#[derive(Debug, thiserror::Error)]
pub enum SecretKeyError {
    /// The value is not base64 of 32 bytes.
    #[error("the secret key in {0} is not base64 of 32 bytes")]
    Malformed(String),
    /// The file cannot be read or written.
    #[error("{path}: {source}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The system returned no random bytes.
    #[error("the system returned no random bytes: {0}")]
    Random(String),
}

/// Reads the key from `RING_SECRET_KEY`, else from the file. Returns `None` if neither exists.
///
/// # Errors
/// [`SecretKeyError`] if the key cannot be read or is malformed.
pub fn read_secret_key(path: &Path) -> Result<Option<[u8; 32]>, SecretKeyError> {
    if let Some(text) = std::env::var("RING_SECRET_KEY").ok().filter(|text| !text.is_empty()) {
        return decode(&text, "RING_SECRET_KEY").map(Some);
    }
    match std::fs::read_to_string(path) {
        Ok(text) => decode(&text, &path.display().to_string()).map(Some),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(SecretKeyError::File { path: path.to_owned(), source }),
    }
}

fn decode(text: &str, place: &str) -> Result<[u8; 32], SecretKeyError> {
    let malformed = || SecretKeyError::Malformed(place.to_owned());
    let bytes = STANDARD.decode(text.trim()).map_err(|_| malformed())?;
    bytes.try_into().map_err(|_| malformed())
}

/// Creates a key and writes it with mode 0600. An existing file is never replaced, because its secrets would be lost.
///
/// # Errors
/// [`SecretKeyError`] if the key cannot be created or written.
pub fn create_secret_key(path: &Path) -> Result<[u8; 32], SecretKeyError> {
    let mut key = [0; 32];
    rand::rngs::SysRng.try_fill_bytes(&mut key).map_err(|error| SecretKeyError::Random(error.to_string()))?;
    create_private(path, &format!("{}\n", STANDARD.encode(key)))
        .map_err(|source| SecretKeyError::File { path: path.to_owned(), source })?;
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_created_once_and_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret-key");
        let key = create_secret_key(&path).unwrap();
        assert_ne!(key, [0; 32]);
        assert!(create_secret_key(&path).is_err());
        assert_eq!(decode(&std::fs::read_to_string(&path).unwrap(), "file").unwrap(), key);
        assert!(decode("AAAA", "x").is_err());
    }

    #[test]
    fn only_one_of_several_simultaneous_keys_is_kept() {
        const WRITERS: usize = 8;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/secret-key");
        let start = std::sync::Barrier::new(WRITERS);
        let created: Vec<_> = std::thread::scope(|scope| {
            let create = || {
                start.wait();
                create_secret_key(&path)
            };
            let writers: Vec<_> = (0..WRITERS).map(|_| scope.spawn(create)).collect();
            writers.into_iter().map(|writer| writer.join().unwrap()).collect()
        });
        let keys: Vec<_> = created.iter().filter_map(|key| key.as_ref().ok()).collect();
        assert_eq!(keys.len(), 1, "{created:?}");
        assert_eq!(decode(&std::fs::read_to_string(&path).unwrap(), "file").unwrap(), *keys[0]);
        assert_eq!(std::fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "no temporary file remains");
    }
}
