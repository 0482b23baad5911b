//! An issuer of ID tokens on loopback, with TLS. It signs without the crate that ring uses for the verification.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeySize, PublicKeyComponents};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::authority::Authority;
use crate::{Cluster, RingCli};

pub const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";
const RUNNER_TOKEN: &str = "secret-of-the-job";

pub enum Key {
    Rsa(RsaKeyPair),
    Ec(EcdsaKeyPair),
}

impl Key {
    pub fn rsa() -> Result<Self> {
        Ok(Self::Rsa(RsaKeyPair::generate(KeySize::Rsa2048)?))
    }

    pub fn ec() -> Result<Self> {
        Ok(Self::Ec(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING)?))
    }

    /// The public key. All keys of one type have the same id, as with an issuer that rotates in place.
    pub fn jwk(&self) -> Value {
        match self {
            Self::Rsa(pair) => {
                let PublicKeyComponents::<Vec<u8>> { n, e } = pair.public_key().into();
                json!({ "kid": "rsa", "kty": "RSA", "alg": "RS256", "n": BASE64.encode(n), "e": BASE64.encode(e) })
            }
            Self::Ec(pair) => {
                let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
                json!({ "kid": "ec", "kty": "EC", "alg": "ES256", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y) })
            }
        }
    }

    /// The header contains the public key, which a verifier must ignore.
    pub fn sign(&self, claims: &Value) -> Result<String> {
        let jwk = self.jwk();
        let text = unsigned(&json!({ "alg": jwk["alg"], "kid": jwk["kid"], "jwk": jwk }), claims);
        let signature = match self {
            Self::Rsa(pair) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), text.as_bytes(), &mut signature)?;
                signature
            }
            Self::Ec(pair) => pair.sign(&SystemRandom::new(), text.as_bytes())?.as_ref().to_vec(),
        };
        Ok(format!("{text}.{}", BASE64.encode(signature)))
    }
}

/// The first two parts of a token.
pub fn unsigned(header: &Value, claims: &Value) -> String {
    [header, claims].map(|part| BASE64.encode(part.to_string())).join(".")
}

/// The present time as in claims.
pub fn now() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// The behaviour of the issuer, which a test can change.
pub struct Script {
    pub key: Key,
    /// Closes each connection without an answer.
    pub is_down: bool,
    pub user_info: Value,
    /// The number of requests for each path.
    pub requests: BTreeMap<String, usize>,
}

/// It serves until the process ends.
pub struct Issuer {
    pub url: String,
    /// The certificate authority of `url`.
    pub ca: PathBuf,
    /// Delays the keys while a test holds it.
    pub keys_gate: Mutex<()>,
    script: Mutex<Script>,
}

impl Issuer {
    pub fn start(dir: &Path) -> Result<Arc<Self>> {
        let authority = Authority::new(dir)?;
        Self::with_certificate(&authority.issue("localhost")?, authority.root())
    }

    /// `pem` contains the certificate and its key.
    pub fn with_certificate(pem: &Path, ca: PathBuf) -> Result<Arc<Self>> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let tls = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![CertificateDer::from_pem_file(pem)?], PrivateKeyDer::from_pem_file(pem)?)?;
        let issuer = Arc::new(Self {
            url: format!("https://localhost:{}", listener.local_addr()?.port()),
            ca,
            keys_gate: Mutex::default(),
            script: Mutex::new(Script { key: Key::rsa()?, is_down: false, user_info: json!({}), requests: BTreeMap::new() }),
        });
        let (shared, tls) = (issuer.clone(), Arc::new(tls));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().filter(|_| !shared.script().is_down) {
                let (issuer, tls) = (shared.clone(), tls.clone());
                std::thread::spawn(move || issuer.serve(tls, stream));
            }
        });
        Ok(issuer)
    }

    pub fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn requests(&self, path: &str) -> usize {
        self.script().requests.get(path).copied().unwrap_or(0)
    }

    /// Creates a rule for the jobs of [`Self::claims`] without a fetch of the keys, and returns its audience.
    pub fn create_rule(&self, cluster: &Cluster, name: &str, changes: Value) -> Result<String> {
        let rule = json!({
            "name": name, "provider": "github", "issuer": self.url, "ca": std::fs::read_to_string(&self.ca)?,
            "claims": { "repository_id": ["74"], "ref": ["refs/heads/main"] }, "scopes": ["deployments:write"], "namespaces": ["test"],
        });
        let reply = cluster.post(0, "/trust-rules", &changed(rule, changes), &crate::work::new_key())?.json()?;
        Ok(reply["audience"].as_str().with_context(|| reply.to_string())?.to_owned())
    }

    /// The claims of a job of GitHub Actions. A change to null removes one.
    pub fn claims(&self, audience: &str, changes: Value) -> Value {
        let claims = json!({
            "iss": self.url, "aud": audience, "sub": "repo:acme/shop", "iat": now(), "exp": now() + 3600, "jti": crate::work::new_key(),
            "repository": "acme/shop", "repository_id": "74", "ref": "refs/heads/main", "event_name": "push", "sha": COMMIT,
            "actor": "builder", "run_id": "42",
        });
        changed(claims, changes)
    }

    pub fn token(&self, audience: &str, changes: Value) -> Result<String> {
        self.script().key.sign(&self.claims(audience, changes))
    }

    /// Adds the variables of a runner of GitHub Actions.
    pub fn in_runner(&self, cli: RingCli, audience: &str) -> RingCli {
        cli.env("ACTIONS_ID_TOKEN_REQUEST_URL", format!("{}/runner?api-version=2.0", self.url))
            .env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", RUNNER_TOKEN)
            .env("RING_AUDIENCE", audience)
            .env("SSL_CERT_FILE", self.ca.display().to_string())
            .env("NO_PROXY", "localhost,127.0.0.0/8")
    }

    fn serve(&self, tls: Arc<ServerConfig>, stream: TcpStream) -> Result<()> {
        let mut stream = BufReader::new(StreamOwned::new(ServerConnection::new(tls)?, stream));
        let head: Vec<_> = stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let mut body = vec![0; head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0)];
        stream.read_exact(&mut body)?;
        let target = head.first().and_then(|line| line.split(' ').nth(1)).context("no request")?;
        let mut url = reqwest::Url::parse(&self.url)?.join(target)?;
        if !body.is_empty() {
            url.set_query(Some(std::str::from_utf8(&body)?));
        }
        *self.script().requests.entry(url.path().to_owned()).or_default() += 1;
        let is_job = head.iter().any(|line| line.ends_with(RUNNER_TOKEN));
        let (status, reply) = self.answer(&url, is_job).map_or((403, String::new()), |reply| (200, reply.to_string()));
        let response = format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{reply}", reply.len());
        Ok(stream.get_mut().write_all(response.as_bytes())?)
    }

    fn answer(&self, url: &reqwest::Url, is_job: bool) -> Option<Value> {
        let parameter = |name: &str| url.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value);
        let at = |path: &str| format!("{}/{path}", self.url);
        Some(match url.path() {
            "/.well-known/openid-configuration" => json!({
                "issuer": self.url, "jwks_uri": at("keys"), "authorization_endpoint": at("login?tenant=1"),
                "token_endpoint": at("token"), "userinfo_endpoint": at("user"),
            }),
            "/keys" => {
                drop(self.keys_gate.lock());
                json!({ "keys": [{ "kty": "future" }, { "kty": "RSA", "use": "enc" }, self.script().key.jwk()] })
            }
            "/runner" if is_job => json!({ "value": self.token(&parameter("audience")?, json!({})).ok()? }),
            // The code is the ID token, so that a test controls its claims.
            "/token" => json!({ "id_token": parameter("code")?, "access_token": "access" }),
            "/user" => self.script().user_info.clone(),
            _ => return None,
        })
    }
}

fn changed(mut object: Value, changes: Value) -> Value {
    if let (Value::Object(fields), Value::Object(changes)) = (&mut object, changes) {
        fields.extend(changes);
        fields.retain(|_, value| !value.is_null());
    }
    object
}
