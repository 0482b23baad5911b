//! Checks the login of a request.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT;
use http::HeaderValue;
use ring_types::ingress::Logins;
use sha2::{Digest as _, Sha256};

/// The encoded login, if the field has the scheme `Basic`.
pub(super) fn basic_token(field: &HeaderValue) -> Option<&[u8]> {
    let (scheme, token) = field.as_bytes().split_at_checked("basic ".len())?;
    scheme.eq_ignore_ascii_case(b"basic ").then(|| token.trim_ascii())
}

pub(super) fn is_in_all(encoded: &[u8], lists: &[Logins]) -> bool {
    let Ok(login) = STANDARD_PAD_INDIFFERENT.decode(encoded) else { return false };
    lists.iter().all(|list| {
        // A client does not know the salt, so the duration of this search tells it nothing about a user or a password.
        let digest: [u8; 32] = Sha256::new().chain_update(&list.salt).chain_update(&login).finalize().into();
        list.digests.binary_search(&digest).is_ok()
    })
}
