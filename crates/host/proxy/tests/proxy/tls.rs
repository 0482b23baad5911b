//! Certificates and sessions.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use ring_guard::Need;
use ring_proxy::ListenerKind;
use ring_types::ingress::{
    CHALLENGE_PATH, IngressEntry, IngressKey, IngressUpdate, Route, RouteTls, ServedCertificate, ServedRoute,
};
use rustls::{ClientConfig, HandshakeKind, ProtocolVersion, RootCertStore, SupportedProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsConnector;

use crate::http2::{handshake, request};
use crate::support::{GET, Lab, OK, Wire, listen, root, route, served, soon};

#[tokio::test]
async fn the_server_name_selects_the_certificate_and_sessions_resume() {
    let (lab, instance) = Lab::simple();
    lab.serve(Route { tls: RouteTls::Auto, ..root() }, &[instance.address]);
    let (address, mut roots) = (listen(&lab.proxy, ListenerKind::Https), RootCertStore::empty());
    let put = |host: &str, pem| lab.put(IngressEntry::Certificate(ServedCertificate { host: host.into(), pem }));
    for host in ["a.test", "*.w.test"] {
        let made = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
        roots.add(made.cert.der().clone()).unwrap();
        put(host, made.cert.pem() + &made.signing_key.serialize_pem());
    }
    put("a.test", "invalid".into());
    assert!(lab.proxy.status().problems[0].contains("a.test"));
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots).with_no_client_auth();
    let connect = async |name: &'static str, protocol: &str| {
        let mut config = config.clone();
        config.alpn_protocols = vec![protocol.into()];
        soon(TlsConnector::from(Arc::new(config)).connect(name.try_into().unwrap(), Wire::connect(address).await.0)).await
    };
    assert!(connect("x.w.test", "h2").await.is_ok());
    lab.serve(route("*.w.test", "/"), &[]);
    lab.serve(route("own.w.test", "/"), &[]);
    let foreign = ServedRoute { namespace: "blog".parse().unwrap(), ..served(route("foreign.w.test", "/"), &[]) };
    lab.put(IngressEntry::Route(foreign));
    assert!(connect("own.w.test", "h2").await.is_ok() && connect("foreign.w.test", "h2").await.is_err());
    let (removed, empty) =
        (vec![IngressKey::Certificate("*.w.test".into())], ServedCertificate { host: "*.w.test".into(), pem: String::new() });
    lab.proxy.apply(IngressUpdate { removed, entries: vec![IngressEntry::Certificate(empty)], ..IngressUpdate::default() });
    assert!(connect("y.w.test", "h2").await.is_err(), "a host in another namespace does not keep its key");
    assert!(connect("b.test", "h2").await.unwrap_err().to_string().contains("alert"));

    let (mut stream, mut text) = (connect("a.test", "http/1.1").await.unwrap(), String::new());
    stream.write_all(GET.replace("1.1", "1.0").as_bytes()).await.unwrap();
    assert_eq!(instance.answer(OK).await.1.field("x-forwarded-proto"), "https");
    soon(stream.read_to_string(&mut text)).await.unwrap();
    assert!(text.ends_with("ok"));

    let stream = connect("a.test", "h2").await.unwrap();
    assert_eq!(stream.get_ref().1.handshake_kind(), Some(HandshakeKind::Resumed));
    instance.named("a");
    let mut client = handshake(stream).await;
    assert_eq!(soon(client.send_request(request("GET", &[]), true).unwrap().0).await.unwrap().status(), 200);
}

/// Opens an HTTPS port for `a.test`. Returns its address, and the settings of a client that trusts the certificate.
fn serve_https(lab: &Lab, instance: SocketAddr, version: &'static SupportedProtocolVersion) -> (SocketAddr, ClientConfig) {
    lab.serve(Route { tls: RouteTls::Auto, ..root() }, &[instance]);
    let (address, mut roots) = (listen(&lab.proxy, ListenerKind::Https), RootCertStore::empty());
    let made = rcgen::generate_simple_self_signed(["a.test".to_owned()]).unwrap();
    roots.add(made.cert.der().clone()).unwrap();
    let pem = made.cert.pem() + &made.signing_key.serialize_pem();
    lab.put(IngressEntry::Certificate(ServedCertificate { host: "a.test".into(), pem }));
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    (address, builder.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots).with_no_client_auth())
}

/// The proxy joins small frames, and passes on large ones directly. The largest responses also fill the socket.
#[tokio::test]
async fn concurrent_http2_responses_of_all_sizes_arrive_complete() {
    for size in [1, 1000, 16 * 1024, 200_000] {
        let (lab, instance) = Lab::simple();
        let name: String = ('a'..='z').cycle().take(size).collect();
        let (address, mut config) = serve_https(&lab, instance.named(&name), &rustls::version::TLS13);
        config.alpn_protocols = vec!["h2".into()];
        let connector = TlsConnector::from(Arc::new(config));
        let stream = soon(connector.connect("a.test".try_into().unwrap(), Wire::connect(address).await.0)).await.unwrap();
        let mut client = handshake(stream).await;
        let responses: Vec<_> = (0..90).map(|_| client.send_request(request("GET", &[]), true).unwrap().0).collect();
        for response in responses {
            let (mut body, mut received) = (soon(response).await.unwrap().into_body(), Vec::new());
            while let Some(data) = soon(body.data()).await.transpose().unwrap() {
                body.flow_control().release_capacity(data.len()).unwrap();
                received.extend(data);
            }
            assert!(received == format!("{name} /x").as_bytes(), "{} bytes for a name of {size}", received.len());
        }
        lab.active(0).await;
    }
}

#[tokio::test]
async fn a_client_with_tls_1_2_can_use_both_http_versions() {
    let (lab, instance) = Lab::simple();
    let (address, mut config) = serve_https(&lab, instance.named("a"), &rustls::version::TLS12);
    for protocol in ["http/1.1", "h2"] {
        config.alpn_protocols = vec![protocol.into()];
        let connector = TlsConnector::from(Arc::new(config.clone()));
        let mut stream = soon(connector.connect("a.test".try_into().unwrap(), Wire::connect(address).await.0)).await.unwrap();
        assert_eq!(stream.get_ref().1.protocol_version(), Some(ProtocolVersion::TLSv1_2));
        if protocol == "h2" {
            let mut client = handshake(stream).await;
            assert_eq!(soon(client.send_request(request("GET", &[]), true).unwrap().0).await.unwrap().status(), 200);
        } else {
            let mut start = [0; 12];
            soon(stream.write_all(GET.as_bytes())).await.unwrap();
            soon(stream.read_exact(&mut start)).await.unwrap();
            assert_eq!(&start, b"HTTP/1.1 200");
        }
    }
}

#[tokio::test]
async fn a_temporary_certificate_lets_the_first_challenge_pass() {
    if !ring_guard::has(&[Need::Program("curl")]) {
        return;
    }
    let (mut lab, _instance) = Lab::simple();
    lab.options.acme_thumbprint = Some("print".into());
    lab.serve(Route { tls: RouteTls::Auto, ..route("s.test", "/app") }, &[]);
    let address = listen(&lab.proxy, ListenerKind::Https);
    // Returns the body, followed by the certificate. curl sends no server name for an address.
    let get = |host: &str, path: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-q", "-sk", "--noproxy", "*", "-m", "20", "-w", "%{certs}", "--connect-to", &format!("::{address}")]);
        let output = curl.arg(format!("https://{host}{path}")).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    };
    let challenge = format!("{CHALLENGE_PATH}token");
    let first = get("s.test", &challenge).unwrap();
    assert!(first.starts_with("token.print") && first.contains("temporary") && first.contains("DNS:s.test"), "{first}");
    for host in ["a.test", "unknown.test", "127.0.0.1"] {
        assert_eq!(get(host, &challenge), None, "{host}");
    }
    lab.options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    lab.serve(Route { tls: RouteTls::Auto, ..route("s.test", "/app") }, &[]);
    assert_eq!(get("s.test", &challenge), Some(first));
    assert_eq!(get("unknown.test", &challenge), None);
    assert!(get("127.0.0.1", "/.well-known/ring/health").unwrap().starts_with("ok"));

    let made = rcgen::generate_simple_self_signed(["s.test".to_owned()]).unwrap();
    let pem = made.cert.pem() + &made.signing_key.serialize_pem();
    lab.put(IngressEntry::Certificate(ServedCertificate { host: "s.test".into(), pem }));
    assert!(get("s.test", &challenge).unwrap().contains(made.cert.pem().lines().nth(1).unwrap()));
}
