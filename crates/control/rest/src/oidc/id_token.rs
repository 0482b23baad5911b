//! The parts of an ID token.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use ring_state::TrustedIdentity;
use ring_types::{Span, Timestamp};
use sha2::{Digest as _, Sha256};

use crate::oidc::claims::Claims;
use crate::oidc::{Error, printable};

const MAX_BYTES: usize = 256 << 10;
/// The tolerated difference between the clocks of an issuer and a control node.
pub(crate) const LEEWAY: Span = Span::seconds(60);
/// The end of the year 9999, in seconds. The limit keeps sums of times from overflowing.
const LATEST: f64 = 253_402_300_799.0;

/// A JSON Web Token whose signature is still unchecked. Keys and their addresses in its header are ignored.
pub(crate) struct IdToken<'a> {
    pub(crate) algorithm: Algorithm,
    pub(crate) key_id: Option<String>,
    pub(crate) claims: Claims,
    pub(crate) signed: &'a str,
    pub(crate) signature: &'a str,
}

/// An ID token that a rule accepts.
pub(crate) struct Verified {
    pub identity: TrustedIdentity,
    /// Identifies the token. It omits the signature, because anybody can turn a valid ECDSA signature into another one.
    pub digest: [u8; 32],
    pub issued_at: Timestamp,
}

impl<'a> IdToken<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, Error> {
        if text.len() > MAX_BYTES {
            return Err(Error::Rejected(format!("the ID token has more than {} KiB", MAX_BYTES >> 10)));
        }
        let malformed = || Error::Rejected("the ID token is no signed JSON Web Token".to_owned());
        let decode = |part: &str| serde_json::from_slice::<Claims>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        let (signed, signature) = text.trim().rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').and_then(|(a, b)| decode(a).zip(decode(b))).ok_or_else(malformed)?;
        if header.get("crit").is_some() {
            return Err(Error::Rejected("the ID token has a critical extension".to_owned()));
        }
        let name = header.text("alg").unwrap_or_default();
        // With HMAC, the public key of the issuer would be the secret.
        let algorithm = name.parse::<Algorithm>().ok().filter(|one| one.family() != AlgorithmFamily::Hmac).ok_or_else(|| {
            Error::Rejected(format!(
                "the algorithm '{}' is not supported; the issuer must sign with a private key",
                printable(&name, 20)
            ))
        })?;
        Ok(Self { algorithm, key_id: header.text("kid"), claims, signed, signature })
    }

    pub(crate) fn has_expired(&self, now: Timestamp) -> bool {
        self.time("exp").is_some_and(|end| end + LEEWAY <= now)
    }

    pub(crate) fn time(&self, claim: &str) -> Option<Timestamp> {
        Some(Timestamp((self.claims.get(claim)?.as_f64()?.clamp(0.0, LATEST) * 1000.0) as i64))
    }

    pub(crate) fn accepted_as(&self, identity: TrustedIdentity) -> Verified {
        Verified { identity, digest: Sha256::digest(self.signed).into(), issued_at: self.time("iat").unwrap_or(Timestamp(0)) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_expiry_is_compared_without_an_overflow(end in any::<i64>(), signature in "[^.]*") {
            let parts = [r#"{"alg":"ES256"}"#.to_owned(), format!(r#"{{"exp":{end}}}"#)].map(|part| URL_SAFE_NO_PAD.encode(part));
            let text = format!("{}.{signature}", parts.join("."));
            prop_assert_eq!(IdToken::parse(&text).unwrap().has_expired(Timestamp(1_060_000)), end <= 1000);
        }

        #[test]
        fn other_text_is_rejected(text in "(\\PC{0,12}\\.){0,5}") {
            prop_assert!(IdToken::parse(&text).is_err());
        }
    }
}
