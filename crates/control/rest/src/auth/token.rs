//! Creates and hashes tokens. Only the hash is stored.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring_ca::pki::SecretKey;
use ring_state::TrustRule;
use ring_types::{RequestId, Span, Timestamp};
use sha2::{Digest, Sha256};

use crate::oidc::Verified;

/// Lifetime of a login session.
pub(crate) const SESSION_LIFE: Span = Span::seconds(24 * 3600);

/// Creates the token of a login session.
pub(crate) fn new_session_token() -> String {
    format!("ring_ses_{}", random_text())
}

/// 256 random bits that need no escaping in a URL.
pub(crate) fn random_text() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Derives the token for an ID token, so that a repeated exchange writes nothing. After each half of the lifetime, the same ID token
/// gives a new token. So a command never starts with one that is about to expire.
pub(crate) fn derive_trust_token(key: &SecretKey, rule: &TrustRule, verified: &Verified, now: Timestamp) -> String {
    let period = u64::try_from(now.0 - verified.issued_at.0).unwrap_or(0) / (rule.ttl.0 / 2).max(1);
    let (version, period) = (rule.version.0.to_be_bytes(), period.to_be_bytes());
    let secret = key.derive(&[b"trust-token", rule.id.0.as_bytes(), &version, &verified.digest, &period]);
    format!("ring_ses_{}", URL_SAFE_NO_PAD.encode(secret))
}

/// Derives an API token. A repeated request gets the same token, so a client can retry after a lost reply.
pub(crate) fn derive_api_token(key: &SecretKey, request: RequestId) -> String {
    format!("ring_pat_{}", URL_SAFE_NO_PAD.encode(key.derive(&[b"api-token", request.0.as_bytes()])))
}

/// The stored hash of a token. The duration of a lookup only reveals data about hashes, which does not help to find a token. So
/// no constant-time comparison is needed.
pub(crate) fn hash_of(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}
