//! The public keys of an issuer.

use jsonwebtoken::{Algorithm, DecodingKey};
use serde::Deserialize;

use crate::oidc::claims::Claims;
use crate::oidc::id_token::IdToken;

pub(crate) struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    algorithm: Option<Algorithm>,
    public: DecodingKey,
}

impl KeySet {
    /// Skips the keys that cannot verify a signature, because issuers also publish keys for encryption and for newer algorithms.
    pub(crate) fn parse(json: &[u8]) -> Result<Self, &'static str> {
        #[derive(Deserialize)]
        struct Set {
            keys: Vec<Claims>,
        }
        let set: Set = serde_json::from_slice(json).map_err(|_| "is no JSON Web Key Set")?;
        if set.keys.iter().any(|key| key.get("d").is_some()) {
            return Err("contains a private key");
        }
        let keys: Vec<_> = set.keys.iter().filter_map(Key::parse).collect();
        if keys.is_empty() { Err("has no public key for signatures") } else { Ok(Self(keys)) }
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn verifies(&self, token: &IdToken<'_>) -> bool {
        self.0.iter().any(|key| {
            (token.key_id.is_none() || key.id.is_none() || key.id == token.key_id)
                && key.algorithm.is_none_or(|own| own == token.algorithm)
                && jsonwebtoken::crypto::verify(token.signature, token.signed.as_bytes(), &key.public, token.algorithm)
                    .unwrap_or(false)
        })
    }
}

impl Key {
    fn parse(fields: &Claims) -> Option<Self> {
        if fields.text("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        // Some issuers pad these numbers, against RFC 7515.
        let number = |name| fields.text(name).map(|text| text.trim_end_matches('=').to_owned());
        let public = match fields.text("kty")?.as_str() {
            "RSA" => DecodingKey::from_rsa_components(&number("n")?, &number("e")?),
            "EC" => DecodingKey::from_ec_components(&number("x")?, &number("y")?),
            "OKP" if fields.text("crv")? == "Ed25519" => DecodingKey::from_ed_components(&number("x")?),
            _ => return None,
        };
        let algorithm = fields.text("alg").map(|name| name.parse()).transpose().ok()?;
        Some(Self { id: fields.text("kid"), algorithm, public: public.ok()? })
    }
}
