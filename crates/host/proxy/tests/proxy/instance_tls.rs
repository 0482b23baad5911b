//! TLS to instances.

use std::net::SocketAddr;
use std::sync::Arc;

use rcgen::{BasicConstraints, Certificate, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use ring_proxy::Limits;
use ring_types::ingress::{BackendTls, IngressEntry, Route, RouteProtocol, ServedAuthority};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::support::{Instance, Lab, POST, SHORT, reserve, root, served};

struct Identity {
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate for `app.test`. Without an issuer it is marked as an authority, as `openssl req -x509` does.
fn identity(issuer: Option<&Identity>, last_year: i32) -> Identity {
    let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::new(["app.test".to_owned()]).unwrap());
    params.distinguished_name.push(DnType::CommonName, rand::random::<u64>().to_string());
    params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    params.is_ca = if issuer.is_some() { IsCa::NoCa } else { IsCa::Ca(BasicConstraints::Unconstrained) };
    let certificate = issuer.map_or_else(|| params.self_signed(&key), |issuer| params.signed_by(&key, &issuer.issuer)).unwrap();
    Identity { certificate, issuer: Issuer::new(params, key) }
}

fn listen(identity: &Identity, protocols: &[&str]) -> SocketAddr {
    listen_with(identity.certificate.der().to_vec(), identity.issuer.key(), protocols)
}

fn listen_with(certificate: Vec<u8>, key: &KeyPair, protocols: &[&str]) -> SocketAddr {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = provider.key_provider.load_private_key(PrivateKeyDer::Pkcs8(key.serialize_der().into())).unwrap();
    let resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![certificate.into()], key)));
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let mut config = builder.with_no_client_auth().with_cert_resolver(resolver);
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
    let (acceptor, listener) = (TlsAcceptor::from(Arc::new(config)), reserve([127, 0, 0, 1]).listen(16).unwrap());
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(stream) = acceptor.accept(stream).await {
                tokio::spawn(answer(stream));
            }
        }
    });
    address
}

/// Each response has the server name, the number of the request on its connection, and the target.
async fn answer(stream: TlsStream<TcpStream>) -> Option<()> {
    let name = stream.get_ref().1.server_name().unwrap_or("none").to_owned();
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        let mut connection = h2::server::handshake(stream).await.ok()?;
        loop {
            let (request, mut respond) = connection.accept().await?.ok()?;
            respond
                .send_response(http::Response::builder().header("target", request.uri().to_string()).body(()).ok()?, true)
                .ok()?;
        }
    }
    let mut stream = BufReader::new(stream);
    for number in 1.. {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|length| *length > 0)?;
        }
        if head.contains("websocket") {
            stream.write_all(b"HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n").await.ok()?;
            let (mut input, mut output) = tokio::io::split(stream);
            return tokio::io::copy(&mut input, &mut output).await.ok().map(drop);
        }
        let body = format!("{name} {number} {}", head.split(' ').nth(1)?);
        stream.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes()).await.ok()?;
    }
    None
}

fn serve(lab: &Lab, route: Route, addresses: &[SocketAddr], name: Option<&str>, pem: Option<String>) {
    let mut served = served(route, addresses);
    for backend in &mut served.backends {
        backend.tls = Some(BackendTls { server_name: name.map(Into::into), ca: pem.as_ref().map(|_| "ca".into()) });
    }
    served.authorities.extend(pem.map(|pem| ServedAuthority { name: "ca".into(), pem }));
    lab.put(IngressEntry::Route(served));
}

#[tokio::test]
async fn the_authority_and_the_name_decide_which_certificates_pass() {
    let lab = Lab::start(Limits::default(), 1, None);
    let (authority, other, old) = (identity(None, 4000), identity(None, 4000), identity(None, 2001));
    let (issued, expired) = (identity(Some(&authority), 4000), identity(Some(&authority), 2001));
    let app = Some("app.test");
    for (own, name, trusted, expected) in [
        (&old, None, None, "none 1 /"),
        (&other, Some("b.test"), None, "b.test 1 /"),
        (&issued, app, Some(&authority), "app.test 1 /"),
        (&issued, None, Some(&authority), "none 1 /"),
        (&issued, app, Some(&issued), "app.test 1 /"),
        (&other, app, Some(&other), "app.test 1 /"),
        (&issued, app, Some(&other), "not from the authority"),
        (&other, app, Some(&authority), "not from the authority"),
        (&issued, Some("b.test"), Some(&authority), "does not have the server name"),
        (&other, Some("b.test"), Some(&other), "does not have the server name"),
        (&expired, app, Some(&authority), "has expired"),
        (&old, app, Some(&old), "has expired"),
    ] {
        serve(&lab, root(), &[listen(own, &[])], name, trusted.map(|one| one.certificate.pem()));
        let response = lab.get("a.test", "/").await;
        assert!(response.body.contains(expected), "{expected}: {response:?}");
        assert_eq!(response.word(), if expected.ends_with('/') { "200" } else { "502" });
    }
}

#[tokio::test]
async fn a_certificate_of_version_1_gets_its_remedy() {
    let (lab, own) = (Lab::start(Limits::default(), 1, None), identity(None, 4000));
    let mut der = own.certificate.der().to_vec();
    // The first field of a certificate is its version, counted from zero.
    let field = der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
    der[field + 4] = 0;
    serve(&lab, root(), &[listen_with(der, own.issuer.key(), &[])], None, Some(own.certificate.pem()));
    let response = lab.get("a.test", "/").await;
    assert!(response.body.contains("not X.509 version 3; issue it with a subjectAltName"), "{response:?}");
}

#[tokio::test]
async fn connections_are_pooled_until_the_authority_changes() {
    let (lab, own) = (Lab::start(Limits { backend_wait: SHORT, ..Limits::default() }, 1, None), identity(None, 4000));
    let address = listen(&own, &["http/1.1"]);
    let trust = |pem| serve(&lab, root(), &[address], Some("app.test"), Some(pem));
    for number in 1..4 {
        trust(own.certificate.pem());
        assert_eq!(lab.get("a.test", "/?\"").await.body, format!("app.test {number} /?\""));
    }
    trust(identity(None, 4000).certificate.pem());
    assert_eq!(lab.get("a.test", "/").await.word(), "502");
    for pem in ["", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"] {
        trust(pem.into());
        assert_eq!(lab.get("a.test", "/").await.word(), "503");
        assert!(lab.proxy.status().problems[0].contains("a.test/ in shop get no requests: the secret 'ca'"));
    }
    trust(own.certificate.pem());
    assert_eq!(lab.get("a.test", "/").await.body, "app.test 1 /");
    assert_eq!(lab.proxy.status().problems, [""; 0]);
}

#[tokio::test]
async fn websockets_and_http2_work_over_tls() {
    let (lab, own) = (Lab::start(Limits::default(), 1, None), identity(None, 4000));
    let both = listen(&own, &["h2", "http/1.1"]);
    serve(&lab, root(), &[both], None, None);
    let mut client = lab.send("GET / HTTP/1.1\r\nhost: a.test\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n").await;
    assert_eq!(client.head().await.word(), "101");
    client.send("hello!").await;
    assert_eq!(client.through("!").await, "hello!");
    let http2 = Route { protocol: RouteProtocol::H2c, ..root() };
    serve(&lab, http2.clone(), &[both], None, None);
    assert_eq!(lab.get("a.test", "/x").await.field("target"), "https://a.test/x");
    for protocols in [&[][..], &["http/1.1"]] {
        serve(&lab, http2.clone(), &[listen(&own, protocols)], None, None);
        assert!(lab.get("a.test", "/").await.body.contains("does not offer the HTTP version"));
    }
}

#[tokio::test]
async fn a_failed_handshake_leads_to_another_instance_or_names_its_cause() {
    let lab = Lab::start(Limits { handshake_timeout: SHORT * 2, backend_wait: SHORT * 2, ..Limits::default() }, 1, None);
    let (good, bad) = (identity(None, 4000), identity(None, 4000));
    for _ in 0..8 {
        serve(&lab, root(), &[listen(&bad, &[]), listen(&good, &[])], None, Some(good.certificate.pem()));
        assert_eq!(lab.send(POST).await.read().await.word(), "200");
    }
    let plain = Instance::new();
    serve(&lab, root(), &[plain.address], None, None);
    let (mut client, mut wire) = (lab.send(POST).await, plain.accept().await);
    wire.send("HTTP/1.1 400 Bad Request\r\n\r\n").await;
    assert_eq!(client.read().await.body, "the instance does not use TLS on this port\n");
    assert_eq!(lab.get("a.test", "/").await.body, "the instance did not finish the TLS handshake in time\n");
}
