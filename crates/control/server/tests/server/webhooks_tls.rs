//! Tests webhooks over HTTPS with valid and invalid certificates of the receiver.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::serve::Listener;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair};
use reqwest::Method;
use ring_server::node::{ControllerOptions, DeliveryOptions, Settings, WebhookOptions};
use ring_types::Span;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::server::TlsStream;

use crate::support::{Api, TestControlNode, eventually};

/// A certificate authority of the test.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
    der: CertificateDer<'static>,
}

impl Authority {
    fn new(name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap();
        Self { pem: certificate.pem(), der: certificate.der().clone(), issuer: Issuer::new(params, key) }
    }

    /// Starts a receiver with a certificate for `name`. With `ended`, the certificate expired this long ago.
    async fn receiver(&self, name: &str, ended: Option<Duration>) -> Receiver {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        if let Some(ended) = ended {
            let now = std::time::SystemTime::now();
            params.not_before = (now - ended - Duration::from_hours(1)).into();
            params.not_after = (now - ended).into();
        }
        let chain = vec![params.signed_by(&key, &self.issuer).unwrap().der().clone(), self.der.clone()];
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let config = builder.with_no_client_auth().with_single_cert(chain, key).unwrap();
        Receiver::new(TlsAcceptor::from(Arc::new(config))).await
    }
}

/// A receiver that accepts all requests over TLS.
struct Receiver {
    port: u16,
    seen: mpsc::UnboundedReceiver<()>,
}

impl Receiver {
    async fn new(acceptor: TlsAcceptor) -> Self {
        let (sender, seen) = mpsc::unbounded_channel();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let taken = move || {
            let _test_is_over = sender.send(());
            std::future::ready(StatusCode::NO_CONTENT)
        };
        let app = Router::new().fallback(taken);
        tokio::spawn(async move { axum::serve(Tls(listener, acceptor), app).await });
        Self { port, seen }
    }
}

struct Tls(TcpListener, TlsAcceptor);

impl Listener for Tls {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let Ok((connection, peer)) = self.0.accept().await else { continue };
            // A client that rejects the certificate closes the connection here.
            if let Ok(stream) = self.1.accept(connection).await {
                return (stream, peer);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn settings(trusted: &Authority) -> Settings {
    let deliveries = DeliveryOptions {
        max_attempts: 1,
        min_backoff: Span(50),
        max_backoff: Span(100),
        batch_delay: Duration::from_millis(10),
    };
    let mut webhooks = WebhookOptions { allow_local: true, ..WebhookOptions::default() };
    webhooks.trust(trusted.pem.as_bytes()).unwrap();
    Settings { controllers: ControllerOptions { deliveries, ..ControllerOptions::default() }, webhooks, ..Settings::default() }
}

/// Sends a test event to a receiver, and returns the path of the webhook.
async fn test(admin: &Api, receiver: &Receiver, scheme: &str) -> String {
    let url = format!("{scheme}://localhost:{}/ring", receiver.port);
    let made = admin.post("/webhooks", &json!({ "url": url, "events": ["node.*"] })).await.expect(200);
    let path = format!("/webhooks/{}", made["id"].as_str().unwrap());
    admin.send(Method::POST, &format!("{path}/test"), None, &[]).await.expect(200);
    eventually("the delivery has succeeded or failed", async || admin.get(&path).await.expect(200)["pending"] == 0).await;
    path
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_is_verified_by_authority_name_and_validity() {
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let control = TestControlNode::first_with(settings(&ours)).await;
    let admin = control.admin().await;

    let mut good = ours.receiver("localhost", None).await;
    let path = test(&admin, &good, "https").await;
    assert_eq!(admin.get(&path).await.expect(200)["delivered"], 1);
    assert!(good.seen.try_recv().is_ok());

    for (authority, name, ended, why) in [
        (&theirs, "localhost", None, "the authority of its certificate is not trusted"),
        (&ours, "other.test", None, "the certificate is not valid for this name or address, but for other.test"),
        (&ours, "localhost", Some(Duration::from_hours(1)), "its certificate has expired"),
    ] {
        let mut bad = authority.receiver(name, ended).await;
        let path = test(&admin, &bad, "https").await;
        let webhook = admin.get(&path).await.expect(200);
        assert_eq!((&webhook["delivered"], &webhook["dead"]), (&json!(0), &json!(1)), "{why}");
        let error = letter(&admin, &path).await;
        assert!(error.starts_with(why), "{error}");
        assert!(bad.seen.try_recv().is_err(), "an untrusted receiver must get no data: {why}");
    }
    // The error contains the fingerprint of the authority and the setting that adds it.
    let stranger = theirs.receiver("localhost", None).await;
    let error = letter(&admin, &test(&admin, &stranger, "https").await).await;
    let fingerprint = ring_server::pki::Fingerprint::of(&theirs.der).to_string();
    assert!(error.contains(&fingerprint) && error.ends_with("add it with `[server.webhooks] ca_file`"), "{error}");
    control.stop().await;
}

/// The error of the only dead letter of a webhook.
async fn letter(admin: &Api, path: &str) -> String {
    let letters = admin.get(&format!("{path}/deliveries?state=dead")).await.expect(200);
    let [letter] = letters.as_array().map_or(&[] as &[Value], Vec::as_slice) else { panic!("{letters}") };
    letter["error"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_without_tls_is_reported() {
    let ours = Authority::new("ours");
    let control = TestControlNode::first_with(settings(&ours)).await;
    let admin = control.admin().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move { axum::serve(listener, Router::new()).await });
    let plain = Receiver { port, seen: mpsc::unbounded_channel().1 };
    assert_eq!(letter(&admin, &test(&admin, &plain, "https").await).await, "the server does not use TLS");
    control.stop().await;
}

#[test]
fn a_ca_file_must_be_nonempty_and_valid() {
    let mut options = WebhookOptions::default();
    let (first, second) = (Authority::new("a").pem, Authority::new("b").pem);
    options.trust(format!("{first}\n{second}").as_bytes()).unwrap();
    assert_eq!(options.authorities.len(), 2);
    let damaged = first.replace("MII", "NII");
    for wrong in ["", "-----BEGIN CERTIFICATE-----", "no pem", &damaged, &format!("{second}{damaged}")] {
        assert!(options.trust(wrong.as_bytes()).is_err(), "{wrong}");
    }
    assert_eq!(options.authorities.len(), 2, "an invalid file must add no authority");
}
