//! Health checks, idle connections and the client addresses of cloud load balancers.

use ring_proxy::Limits;

use crate::support::{GET, Lab, OK, SHORT, Wire, reserve, root};

const HEALTH: &str = "GET /.well-known/ring/health HTTP/1.1\r\nhost: 10.0.0.1:80\r\n\r\n";

#[tokio::test]
async fn the_health_path_needs_a_view_but_no_host_and_no_proxy_header() {
    let mut lab = Lab::start(Limits::default(), 1, None);
    assert_eq!(lab.send(HEALTH).await.read().await.word(), "503");
    lab.serve(root(), &[]);
    for request in [HEALTH, &HEALTH.replace("10.0.0.1", "a.test"), "GET /.well-known/ring/health?a HTTP/1.0\r\n\r\n"] {
        assert_eq!(lab.send(request).await.read().await.body, "ok\n");
    }
    lab.options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    lab.options.proxy_protocol = true;
    lab.serve(root(), &[]);
    for header in ["", "PROXY UNKNOWN\r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 9 80\r\n", "\r\n\r\n\0\r\nQUIT\n\x20\0\0\0"] {
        assert_eq!(lab.send([header, HEALTH].concat()).await.read().await.body, "ok\n", "{header:?}");
    }
    let mut client = lab.send([HEALTH, GET].concat()).await;
    assert_eq!([client.read().await.word(), client.read().await.word()], ["200", "400"]);
    let mut client = lab.send(HEALTH).await;
    client.read().await;
    lab.proxy.drain();
    client.send(HEALTH).await;
    assert_eq!(client.read().await.word(), "503");
}

#[tokio::test]
async fn a_trusted_proxy_keeps_its_idle_connection_until_a_drain() {
    assert!(Limits::default().proxy_idle_timeout.as_secs() > 900);
    let mut lab = Lab::start(Limits { idle_timeout: SHORT, ..Limits::default() }, 1, None);
    lab.options.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
    lab.serve(root(), &[]);
    let mut proxy = lab.send(HEALTH).await;
    proxy.read().await;
    let mut other = Wire(tokio::io::BufReader::new(reserve([127, 0, 0, 2]).connect(lab.http).await.unwrap()));
    other.send(HEALTH).await;
    assert!(other.rest().await.ends_with("ok\n"));
    proxy.send(HEALTH).await;
    assert_eq!(proxy.read().await.word(), "200");
    lab.proxy.drain();
    assert_eq!(proxy.rest().await, "");
}

#[tokio::test]
async fn each_form_of_forwarded_for_names_the_client() {
    let (mut lab, instance) = Lab::simple();
    lab.options.trusted_proxies = ["127.0.0.0/8", "203.0.113.1/32"].map(|block| block.parse().unwrap()).into();
    lab.serve(root(), &[instance.address]);
    for (value, client) in [
        ("198.51.100.6, 192.0.2.1", "192.0.2.1"),
        ("192.0.2.1:8080", "192.0.2.1"),
        ("[2001:db8::1]:8080", "2001:db8::1"),
        ("[2001:db8::1]", "2001:db8::1"),
        ("2001:db8::1", "2001:db8::1"),
        ("2001:db8::1:54321", "2001:db8::1"),
        ("::ffff:192.0.2.1:443", "192.0.2.1"),
        ("invented,192.0.2.1,203.0.113.1", "192.0.2.1"),
        ("198.51.100.6\r\nx-forwarded-for: 192.0.2.1", "192.0.2.1"),
        ("198.51.100.6, unknown", "127.0.0.1"),
    ] {
        let mut wire = lab.send(format!("GET / HTTP/1.1\r\nhost: a.test\r\nx-forwarded-for: {value}\r\n\r\n")).await;
        assert_eq!(instance.answer(OK).await.1.field("x-real-ip"), client, "{value}");
        wire.read().await;
    }
}
