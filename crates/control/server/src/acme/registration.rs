//! Registers the account key. instant-acme sends contacts and an external account binding only for keys that it generates.
//! The key of a cluster exists earlier, because the name check needs its thumbprint.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use http::{Method, Request, response::Parts};
use instant_acme::{BodyWrapper, HttpClient};
use ring_ca::pki::SecretKey;
use ring_state::State;
use ring_types::Name;
use serde_json::{Value, json};
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::acme::account_key::{AccountKey, base64url};
use crate::acme::failure::{CHECK_BINDING, Failure, Kind};
use crate::acme::transport::Transport;

const NONCE_TRIES: usize = 5;

/// The credentials for external account binding.
pub(crate) struct Binding {
    id: String,
    key: Zeroizing<Vec<u8>>,
}

impl Binding {
    pub(crate) fn load(secret: &SecretKey, state: &State) -> Result<Option<Self>, Failure> {
        let settings = state.ingress_settings();
        let (Some(id), Some(path)) = (settings.acme_eab_key_id, settings.acme_eab_secret) else { return Ok(None) };
        let unusable = |why: &str| Failure::new(Kind::Transient, format!("acme_eab_secret '{path}': {why}"), CHECK_BINDING);
        let (namespace, name) = path.split_once('/').ok_or_else(|| unusable("the namespace is missing"))?;
        let namespace = Name::new(namespace).map_err(|error| unusable(&error.to_string()))?;
        let text = ring_ca::secrets::open(secret, state, &namespace, name).map(Zeroizing::new).map_err(|why| unusable(&why))?;
        let key = URL_SAFE_NO_PAD.decode(String::from_utf8_lossy(&text).trim().trim_end_matches('='));
        Ok(Some(Self { id, key: Zeroizing::new(key.map_err(|_| unusable("the value is not base64url"))?) }))
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Failure> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.key).map_err(Failure::internal)?;
        mac.update(message);
        Ok(mac.finalize().into_bytes().to_vec())
    }
}

pub(crate) struct Registration {
    pub(crate) url: String,
    /// The account has another contact than the requested one.
    pub(crate) contact_differs: bool,
}

/// Creates the account of `key`, or finds the existing one.
pub(crate) async fn register(
    transport: &Transport,
    directory: &str,
    key: &AccountKey,
    contact: Option<&str>,
    binding: Option<&Binding>,
) -> Result<Registration, Failure> {
    let (_, urls) = exchange(transport, Method::GET, directory, None).await?;
    let (Some(url), Some(nonce_url)) = (urls["newAccount"].as_str(), urls["newNonce"].as_str()) else {
        return Err(Failure::unusable_service(format!("{directory} is not an ACME directory")));
    };
    let mut payload = json!({"termsOfServiceAgreed": true, "contact": contact.as_slice()});
    if let Some(binding) = binding {
        let protected = json!({"alg": "HS256", "kid": binding.id, "url": url});
        payload["externalAccountBinding"] = signed(&protected, &key.jwk(), |message| binding.sign(message))?;
    }
    let needs_binding = binding.is_some() || urls["meta"]["externalAccountRequired"].as_bool() == Some(true);
    let (mut previous, _) = exchange(transport, Method::HEAD, nonce_url, None).await?;
    for _ in 0..NONCE_TRIES {
        let nonce = header(&previous, "replay-nonce")?;
        let protected = json!({"alg": "ES256", "jwk": key.jwk(), "nonce": nonce, "url": url});
        let body = signed(&protected, &payload, |message| key.sign(message))?;
        let (parts, account) =
            exchange(transport, Method::POST, url, Some(body)).await.map_err(|failure| explain(failure, needs_binding))?;
        if parts.status.is_success() {
            let contact_differs = parts.status == http::StatusCode::OK && account["contact"][0].as_str() != contact;
            return Ok(Registration { url: header(&parts, "location")?, contact_differs });
        }
        previous = parts;
    }
    Err(Failure::unusable_service("the service rejects its own nonces"))
}

/// Services reject accounts with the same error types as validations, but the next step differs.
fn explain(failure: Failure, needs_binding: bool) -> Failure {
    let next_step = match failure.kind {
        Kind::Rejected if needs_binding => {
            "check --acme-eab-key-id, --acme-eab-secret and --acme-email of `ring ingress configure`"
        }
        Kind::Rejected => "check --acme-email and --acme-directory of `ring ingress configure`",
        _ => return failure,
    };
    Failure { next_step: next_step.to_owned(), ..failure }
}

/// Builds a JSON web signature.
fn signed(protected: &Value, payload: &Value, sign: impl FnOnce(&[u8]) -> Result<Vec<u8>, Failure>) -> Result<Value, Failure> {
    let (protected, payload) = (base64url(protected.to_string()), base64url(payload.to_string()));
    let signature = base64url(sign(format!("{protected}.{payload}").as_bytes())?);
    Ok(json!({"protected": protected, "payload": payload, "signature": signature}))
}

async fn exchange(transport: &Transport, method: Method, url: &str, body: Option<Value>) -> Result<(Parts, Value), Failure> {
    let request = Request::builder().method(method).uri(url);
    let request = match body {
        Some(body) => {
            request.header("content-type", "application/jose+json").body(BodyWrapper::from(body.to_string().into_bytes()))
        }
        None => request.body(BodyWrapper::default()),
    };
    let request = request.map_err(Failure::unusable_service)?;
    let mut response = transport.request(request).await?;
    let body = response.body.into_bytes().await.map_err(Failure::unusable_service)?;
    Ok((response.parts, serde_json::from_slice(&body).unwrap_or_default()))
}

fn header(parts: &Parts, name: &str) -> Result<String, Failure> {
    let value = parts.headers.get(name).and_then(|value| value.to_str().ok());
    value.map(str::to_owned).ok_or_else(|| Failure::unusable_service(format!("the response has no header {name}")))
}
