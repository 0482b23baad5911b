//! `allow`, `rate_limit`, `basic_auth` and `response_headers`.

use base64::Engine as _;
use ring_proxy::{Limits, ListenerKind};
use ring_types::Span;
use ring_types::ingress::{AllowList, IngressEntry, Logins, RateLimit, Route, RouteProtocol, RouteTls, ServedRoute, ServedRules};
use sha2::{Digest as _, Sha256};

use crate::support::{GET, Instance, Lab, Message, OK, Wire, listen, reserve, root, route, served};

fn allow(lists: &[&[&str]]) -> ServedRules {
    let list = |networks: &&[&str]| AllowList { networks: networks.iter().map(|one| one.parse().unwrap()).collect() };
    ServedRules { allow: lists.iter().map(list).collect(), ..ServedRules::default() }
}

fn logins(secret: &str, lines: &[&str]) -> Logins {
    let digests = lines.iter().map(|line| Sha256::digest([secret, line].concat()).into()).collect();
    Logins { namespace: "shop".parse().unwrap(), secret: secret.into(), salt: secret.into(), digests }
}

fn password() -> ServedRules {
    ServedRules { logins: vec![logins("users", &["ana:s3cret", "bo:ü:x"])], ..ServedRules::default() }
}

fn basic(login: &str) -> String {
    format!("authorization: Basic {}\r\n", base64::engine::general_purpose::STANDARD.encode(login))
}

fn from(address: &str) -> String {
    format!("x-forwarded-for: {address}\r\n")
}

/// A proxy behind a load balancer on loopback, and an instance that answers all requests.
fn lab() -> (Lab, std::net::SocketAddr) {
    let mut lab = Lab::start(Limits::default(), 2, None);
    lab.options.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
    (lab, Instance::new().named("web"))
}

pub(crate) fn protect(lab: &Lab, route: Route, address: std::net::SocketAddr, rules: ServedRules) {
    lab.put(IngressEntry::Route(ServedRoute { rules, ..served(route, &[address]) }));
}

async fn get(lab: &Lab, path: &str, fields: &str) -> Message {
    lab.send(format!("GET {path} HTTP/1.1\r\nhost: a.test\r\n{fields}\r\n")).await.read().await
}

#[tokio::test]
async fn a_client_must_be_in_the_list_of_each_version() {
    let (lab, web) = lab();
    let first: &[&str] = &["203.0.113.0/24", "203.0.113.8/29", "198.51.100.7/32", "2001:db8::/32"];
    protect(&lab, root(), web, allow(&[first, &["203.0.113.0/25", "192.0.2.0/24", "198.51.100.7/32", "2001:db8::/48"]]));
    for (client, status) in [
        ("203.0.113.100", "200"),
        ("::ffff:203.0.113.9", "200"),
        ("198.51.100.7", "200"),
        ("2001:db8::1", "200"),
        ("203.0.113.200", "403"),
        ("192.0.2.1", "403"),
        ("198.51.100.8", "403"),
        ("2001:db8:1::1", "403"),
        ("203.0.113.9, 192.0.2.1", "403"),
        ("unknown", "403"),
    ] {
        assert_eq!(get(&lab, "/", &from(client)).await.word(), status, "{client}");
    }
    let counts = lab.proxy.status().routes.remove(0);
    assert_eq!((counts.requests, counts.forwarded(), counts.forwarded_latency().iter().sum()), (10, 4, 4_u64));
}

#[tokio::test]
async fn only_a_trusted_proxy_names_the_client() {
    let (mut lab, web) = lab();
    lab.options.trusted_proxies.clear();
    protect(&lab, root(), web, allow(&[&["203.0.113.0/24"]]));
    let forged = [from("203.0.113.9"), "x-real-ip: 203.0.113.9\r\nforwarded: for=203.0.113.9\r\n".to_owned()].concat();
    assert_eq!(get(&lab, "/", &forged).await.word(), "403");
    protect(&lab, root(), web, allow(&[&["127.0.0.1/32"]]));
    assert_eq!(get(&lab, "/", &forged).await.word(), "200");
}

#[tokio::test]
async fn a_tcp_route_closes_the_connections_of_other_clients() {
    let (lab, web) = lab();
    let address = listen(&lab.proxy, ListenerKind::Tcp(5));
    for (network, passes) in [("192.0.2.0/24", false), ("127.0.0.0/8", true)] {
        protect(&lab, Route { listen: Some(5), protocol: RouteProtocol::Tcp, ..root() }, web, allow(&[&[network]]));
        let mut wire = Wire::connect(address).await;
        if passes {
            wire.send(GET).await;
            assert_eq!(wire.read().await.word(), "200");
        } else {
            assert_eq!(wire.rest().await, "");
        }
    }
}

#[tokio::test]
async fn the_instance_gets_only_requests_with_a_login_and_never_the_password() {
    let (lab, instance) = Lab::simple();
    protect(&lab, root(), instance.address, password());
    let wrong = ["ana:wrong", "ana:s3cret ", "bo:s3cret", "ana", ":", ""].map(basic);
    let others = ["", "authorization: Bearer x\r\n", "authorization: Basic !\r\n", "authorization: Basic\r\n"];
    for fields in wrong.iter().map(String::as_str).chain(others) {
        let reply = get(&lab, "/", fields).await;
        assert_eq!((reply.word(), reply.field("www-authenticate")), ("401", "Basic realm=\"a.test\", charset=\"UTF-8\"".into()));
    }
    for fields in [basic("ana:s3cret"), basic("bo:ü:x").replace("Basic ", "bASIC  ")] {
        let closing = OK.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        let (reply, (_, request)) = tokio::join!(get(&lab, "/in", &fields), instance.answer(&closing));
        assert_eq!((reply.word(), request.word(), request.field("authorization")), ("200", "/in", String::new()));
    }
}

#[tokio::test]
async fn a_login_must_be_in_each_secret_and_an_unusable_secret_closes_the_route() {
    let (lab, web) = lab();
    let with = |second| ServedRules { logins: vec![logins("old", &["ana:a", "bo:b"]), second], ..ServedRules::default() };
    protect(&lab, root(), web, with(logins("new", &["ana:a", "cy:c"])));
    for (login, status) in [("ana:a", "200"), ("bo:b", "401"), ("cy:c", "401")] {
        assert_eq!(get(&lab, "/", &basic(login)).await.word(), status, "{login}");
    }
    protect(&lab, root(), web, with(logins("new", &[])));
    assert_eq!(get(&lab, "/", &basic("ana:a")).await.word(), "503");
    assert!(lab.proxy.status().problems[0].contains("secret 'shop/new' is missing or unusable"));
}

#[tokio::test]
async fn wrong_passwords_block_only_their_client_and_also_its_right_one() {
    let (lab, web) = lab();
    protect(&lab, root(), web, password());
    let status = async |client: &str, login: &str| get(&lab, "/", &[from(client), basic(login)].concat()).await.word().to_owned();
    for _ in 0..50 {
        assert_eq!(get(&lab, "/", &from("192.0.2.1")).await.word(), "401", "a request without a login is no guess");
        assert_eq!(status("192.0.2.1", "ana:s3cret").await, "200");
    }
    let mut guesses = 0;
    // The bucket can gain a token between two requests.
    while status("192.0.2.1", "ana:guess").await == "401" || status("192.0.2.1", "ana:s3cret").await != "429" {
        guesses += 1;
        assert!(guesses < 100);
    }
    assert!(guesses >= 30);
    assert_eq!(status("192.0.2.2", "ana:s3cret").await, "200");
}

#[tokio::test]
async fn a_rate_limit_counts_each_client_across_threads_and_updates() {
    let (lab, web) = lab();
    let limit = RateLimit { requests: 1, per: Span::seconds(3600), burst: Some(3) };
    let mut statuses = Vec::new();
    for _ in 0..5 {
        protect(&lab, root(), web, ServedRules { rate_limit: Some(limit), ..ServedRules::default() });
        statuses.push(get(&lab, "/", &from("192.0.2.1")).await);
    }
    assert_eq!(statuses.iter().map(Message::word).collect::<Vec<_>>(), ["200", "200", "200", "429", "429"]);
    assert!((3000..=3600).contains(&statuses[4].field("retry-after").parse::<u32>().unwrap()));
    assert_eq!(get(&lab, "/", &from("192.0.2.2")).await.word(), "200");
}

#[tokio::test]
async fn the_rules_have_a_fixed_order_and_challenges_bypass_them() {
    let (mut lab, web) = lab();
    lab.options.acme_thumbprint = Some("print".into());
    let rate_limit = Some(RateLimit { requests: 2, per: Span::seconds(3600), burst: None });
    let rules = ServedRules { logins: password().logins, rate_limit, ..allow(&[&["192.0.2.0/24"]]) };
    protect(&lab, Route { tls: RouteTls::Auto, redirect: Some("https://b.test".into()), ..root() }, web, rules);
    assert_eq!(get(&lab, "/.well-known/acme-challenge/x", "").await.body, "x.print");
    assert_eq!(get(&lab, "/", "").await.word(), "403");
    assert_eq!(get(&lab, "/", &from("192.0.2.1")).await.field("location"), "https://a.test:8443/");
    let secure = from("192.0.2.1") + "x-forwarded-proto: https\r\n";
    assert_eq!(get(&lab, "/", &secure).await.word(), "401");
    assert_eq!(get(&lab, "/", &[secure.clone(), basic("ana:s3cret")].concat()).await.field("location"), "https://b.test/");
    assert_eq!(get(&lab, "/", &secure).await.word(), "429");
}

#[tokio::test]
async fn no_spelling_of_a_protected_path_reaches_the_public_route() {
    let (lab, web) = lab();
    lab.serve(root(), &[web]);
    protect(&lab, route("a.test", "/admin"), web, password());
    let paths = ["/admin", "/admin/x", "/admin?x", "//admin", "/%61dmin", "/admin;x", "/x/../admin", "/./admin", "/admin%2fx"];
    for path in paths.into_iter().chain(["/admin\\x", "/admin#x", "http://a.test/admin", "/ADMIN", "/Admin/x", "/%41dmin"]) {
        let reply = get(&lab, path, "").await;
        assert!(matches!(reply.word(), "400" | "401"), "{path}: {reply:?}");
    }
    for path in ["/x/../ADMIN", "/Admin;r=%2Fx", "/;r=%2F%41dmin", "/./ADMIN\\x"] {
        assert_eq!(get(&lab, path, "").await.word(), "400", "{path}");
    }
    for path in ["/administration", "/signin;next=%2Ftrack", "/a/../b", "/a/./b"] {
        assert_eq!(get(&lab, path, "").await.word(), "200", "{path}");
    }
}

#[tokio::test]
async fn a_protected_host_gets_all_paths_of_a_public_one() {
    let (lab, web) = lab();
    protect(&lab, root(), web, password());
    for path in ["/signin;next=%2Ftrack", "/a/../b"] {
        assert_eq!(get(&lab, path, &basic("ana:s3cret")).await.word(), "200", "{path}");
    }
}

#[tokio::test]
async fn a_waiting_request_does_not_skip_a_new_password() {
    let (lab, web) = lab();
    let refusing = reserve([127, 0, 0, 1]);
    lab.serve(root(), &[refusing.local_addr().unwrap()]);
    let mut waiting = lab.send(GET).await;
    lab.active(1).await;
    protect(&lab, root(), web, password());
    assert_eq!(waiting.read().await.word(), "503");
}

#[tokio::test]
async fn response_headers_replace_and_remove_fields_also_in_answers_of_the_proxy() {
    let (lab, instance) = Lab::simple();
    let response_headers = [("X-Frame-Options", "DENY"), ("Server", "")].map(|(name, value)| (name.into(), value.into())).into();
    protect(&lab, root(), instance.address, ServedRules { response_headers, ..password() });
    assert_eq!(get(&lab, "/", "").await.field("x-frame-options"), "DENY");
    let answer = "HTTP/1.1 200 OK\r\nx-frame-options: a\r\nx-frame-options: b\r\nserver: x\r\ncontent-length: 0\r\n\r\n";
    let login = basic("ana:s3cret");
    let (reply, _) = tokio::join!(get(&lab, "/", &login), instance.answer(answer));
    assert_eq!((reply.field("x-frame-options"), reply.head.contains("server:")), ("DENY".into(), false));
}
