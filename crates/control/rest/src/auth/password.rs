//! Password hashes with argon2id. One hash needs 19 MiB and much processor time. So only a few are computed at the same time, and
//! outside the async threads.

use std::sync::{Arc, OnceLock};

use argon2::{Argon2, PasswordHash, PasswordHasher, PasswordVerifier};
use ring_types::Rule;
use tokio::sync::Semaphore;

use crate::error::{ApiError, Result};

/// Highest number of concurrent hashes.
const MAX_CONCURRENT: usize = 2;
/// Longest password in bytes.
const MAX: usize = 1024;

/// Computes and verifies password hashes.
pub(crate) struct Passwords {
    slots: Arc<Semaphore>,
    dummy_hash: Arc<OnceLock<String>>,
}

impl Default for Passwords {
    fn default() -> Self {
        Self { slots: Arc::new(Semaphore::new(MAX_CONCURRENT)), dummy_hash: Arc::default() }
    }
}

impl Passwords {
    /// Verifies a password. Without a hash, for an unknown user, a dummy hash is verified. So the response time does not reveal
    /// whether a user exists.
    pub(crate) async fn verify(&self, hash: Option<String>, password: String) -> Result<bool> {
        let (hash, dummy_hash) = (hash.filter(|hash| !hash.is_empty()), self.dummy_hash.clone());
        self.run(move || {
            let known = hash.is_some();
            let hash = hash_to_verify(hash, &dummy_hash);
            let parsed = PasswordHash::new(&hash).map_err(|e| ApiError::internal(format!("invalid password hash: {e}")))?;
            let right = Argon2::default().verify_password(&password.as_bytes()[..password.len().min(MAX)], &parsed).is_ok();
            Ok(right && known && password.len() <= MAX)
        })
        .await
    }

    /// Hashes a new password.
    pub(crate) async fn hash(&self, password: String) -> Result<String> {
        if let Err(why) = of_length(&password) {
            return Err(ApiError::violation("password", "user.password", Rule::Length, format!("password {why}")));
        }
        self.run(move || hash_password(&password).map_err(ApiError::internal)).await
    }

    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        let slot = self.slots.clone().acquire_owned().await.map_err(ApiError::internal)?;
        let done = tokio::task::spawn_blocking(move || {
            let result = work();
            drop(slot);
            result
        });
        done.await.map_err(ApiError::internal)?
    }
}

/// The stored hash, or a dummy hash for an unknown user. The first login of any user creates the dummy hash. Otherwise the first
/// login of an unknown user would take longer.
fn hash_to_verify(hash: Option<String>, dummy_hash: &OnceLock<String>) -> String {
    let dummy_hash = dummy_hash.get_or_init(|| hash_password("no user has this password").unwrap_or_default());
    hash.unwrap_or_else(|| dummy_hash.clone())
}

fn of_length(password: &str) -> std::result::Result<(), String> {
    if (1..=MAX).contains(&password.len()) { Ok(()) } else { Err(format!("must have 1 to {MAX} bytes")) }
}

/// Hashes with argon2id and a random salt. The result is a PHC string.
pub fn hash_password(password: &str) -> std::result::Result<String, String> {
    of_length(password)?;
    let hash = Argon2::default().hash_password(password.as_bytes()).map_err(|e| e.to_string())?;
    Ok(hash.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_right_password_of_a_known_user_passes() {
        let passwords = Passwords::default();
        let hash = passwords.hash("secret".into()).await.unwrap();
        assert!(hash.starts_with("$argon2id$"), "{hash}");
        assert!(passwords.verify(Some(hash.clone()), "secret".into()).await.unwrap());
        assert!(!passwords.verify(Some(hash), "Secret".into()).await.unwrap());
        assert!(!passwords.verify(None, "no user has this password".into()).await.unwrap());
    }

    /// The duration depends on the parameters of the verified hash.
    #[test]
    fn an_unknown_user_is_checked_with_the_same_work() {
        let work = |hash: &str| {
            let parsed = PasswordHash::new(hash).unwrap();
            let length = parsed.hash.map(|hash| hash.len());
            (parsed.algorithm.to_string(), parsed.version, parsed.params.to_string(), length)
        };
        let dummy_hash = OnceLock::new();
        let unknown = hash_to_verify(None, &dummy_hash);
        assert_eq!(work(&unknown), work(&hash_password("secret").unwrap()));
        assert_eq!(hash_to_verify(None, &dummy_hash), unknown, "the dummy hash must be created once");
        assert_eq!(hash_to_verify(Some("known".to_owned()), &dummy_hash), "known");
        let other = OnceLock::new();
        assert_eq!(hash_to_verify(Some("known".to_owned()), &other), "known");
        assert!(other.get().is_some(), "the login of a known user must also create the dummy hash");
    }

    #[tokio::test]
    async fn a_password_has_a_length() {
        assert!(Passwords::default().hash(String::new()).await.is_err());
        assert!(Passwords::default().hash("x".repeat(1025)).await.is_err());
    }
}
