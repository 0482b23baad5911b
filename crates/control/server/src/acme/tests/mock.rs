//! An ACME service in memory, with one order at a time.

use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use rcgen::{CertificateParams, CertificateSigningRequestParams, Issuer, KeyPair};
use serde_json::{Value, json};

#[derive(Default)]
pub(super) struct Authority {
    /// The start and end of the renewal window.
    pub(super) window: Option<(&'static str, &'static str)>,
    /// The path that fails, with the status and the type of the error.
    pub(super) broken: Option<(&'static str, u16, &'static str)>,
    pub(super) fail_validation: bool,
    pub(super) orders: Vec<Value>,
    pub(super) account: Value,
    /// The `Retry-After` of all successful responses.
    pub(super) retry_after: Option<u32>,
    pub(super) status: &'static str,
    chain: String,
    posts: usize,
}

pub(super) fn decode(text: &Value) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(text.as_str().unwrap_or_default()).unwrap()
}

fn problem(name: &str) -> Value {
    json!({"type": format!("urn:ietf:params:acme:error:{name}"), "detail": "from the mock"})
}

impl Authority {
    fn respond(&mut self, path: &str, body: &[u8]) -> (u16, String) {
        let signed: Value = serde_json::from_slice(body).unwrap_or_default();
        self.posts += usize::from(!body.is_empty());
        if !body.is_empty() && self.posts % 4 == 1 {
            return (400, problem("badNonce").to_string());
        }
        match self.broken {
            Some((broken, status, name)) if broken == path => (status, problem(name).to_string()),
            _ if path == "/certificate" => (200, self.chain.clone()),
            _ => (200, self.resource(path, serde_json::from_slice(&decode(&signed["payload"])).unwrap_or_default()).to_string()),
        }
    }

    fn resource(&mut self, path: &str, payload: Value) -> Value {
        let error = (self.status == "invalid").then(|| problem("connection"));
        let challenge = json!({"type": "http-01", "url": "/challenge", "token": "t", "status": "pending", "error": error});
        match path {
            "/directory" => {
                let info = self.window.map(|_| "/window");
                return json!({"newNonce": "/nonce", "newAccount": "/account", "newOrder": "/new", "renewalInfo": info});
            }
            "/nonce" => return Value::Null,
            "/account" => {
                self.account = payload;
                return self.account.clone();
            }
            "/authorization" => {
                let challenges = json!([challenge, {"type": "dns-01", "url": "/challenge", "token": "d", "status": "pending"}]);
                return json!({"identifier": {"type": "dns", "value": "a.test"}, "status": "pending", "challenges": challenges});
            }
            "/challenge" => {
                self.status = if self.fail_validation { "invalid" } else { "ready" };
                return challenge;
            }
            "/new" => {
                self.orders.push(payload);
                self.status = "pending";
            }
            "/finalize" => {
                let mut request = CertificateSigningRequestParams::from_der(&decode(&payload["csr"]).into()).unwrap();
                request.params.use_authority_key_identifier_extension = true;
                let issuer = Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap());
                (self.chain, self.status) = (request.signed_by(&issuer).unwrap().pem(), "processing");
            }
            "/order" if self.status == "processing" => self.status = "valid",
            "/order" => {}
            _ => {
                assert!(path.starts_with("/window/"), "{path}");
                let (start, end) = self.window.unwrap();
                return json!({"suggestedWindow": {"start": start, "end": end}});
            }
        }
        json!({
            "status": self.status, "authorizations": ["/authorization"], "finalize": "/finalize",
            "certificate": "/certificate", "replaces": self.orders.last().unwrap()["replaces"],
        })
    }
}

pub(super) struct MockClient(pub(super) Arc<Mutex<Authority>>);

impl HttpClient for MockClient {
    fn request(&self, request: Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let authority = self.0.clone();
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            let (status, body) = authority.lock().unwrap().respond(parts.uri.path(), &body);
            let mut response = Response::builder().status(status).header("replay-nonce", "n").header("location", "/order");
            if status == 429 {
                response = response.header("retry-after", "7200");
            } else if let Some(seconds) = authority.lock().unwrap().retry_after.filter(|_| status == 200) {
                response = response.header("retry-after", seconds);
            }
            Ok(BytesResponse::from(response.body(Full::new(Bytes::from(body))).unwrap()))
        })
    }
}
