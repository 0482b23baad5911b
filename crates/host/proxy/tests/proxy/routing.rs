//! Hosts, paths, local answers and header fields.

use rand::prelude::*;
use ring_types::ingress::{CHALLENGE_PATH, IngressKey, IngressUpdate, Route, RouteTls};

use crate::support::{GET, Instance, Lab, OK, root, route};

#[tokio::test]
async fn the_exact_host_and_the_longest_prefix_win() {
    let (lab, instance) = Lab::simple();
    instance.named("root");
    lab.serve(route("*.test", "/"), &[Instance::new().named("any")]);
    lab.serve(route("c.test", "/only"), &[]);
    lab.serve(Route { strip_path: true, ..route("a.test", "/api") }, &[Instance::new().named("api")]);
    for (host, path, body) in [
        ("A.Test.:80", "/apis", "root /apis"),
        ("a.test", "/api?q=/..", "api /?q=/.."),
        ("a.test", "/api/a%2Fb//c", "api /a%2Fb//c"),
        ("b.test", "/api", "any /api"),
        ("b.test", "http://a.test/x", "root /x"),
        ("b.test", "http://a.test?x", "root /?x"),
    ] {
        assert_eq!(lab.get(host, path).await.body, body);
    }
    for host in ["x.b.test", "test", "c.test", "[::1]:80"] {
        assert_eq!(lab.get(host, "/input").await.body, "no route matches this host and path\n");
    }
    assert_eq!(lab.get("c.test", "/only").await.word(), "503");
    let removed = vec![IngressKey::Route(route("c.test", "/only").key())];
    lab.proxy.apply(IngressUpdate { removed, ..IngressUpdate::default() });
    assert_eq!(lab.get("c.test", "/").await.body, "any /");
    lab.proxy.apply(IngressUpdate { complete: true, ..IngressUpdate::default() });
    assert_eq!(lab.get("a.test", "/").await.word(), "404");
}

#[tokio::test]
async fn a_null_byte_in_a_path_is_named() {
    let (lab, _instance) = Lab::simple();
    let response = lab.get("a.test", "/a%00.png").await;
    assert_eq!((response.word(), response.body.as_str()), ("400", "the path contains a null byte (%00)\n"));
}

/// One step with which a server can read a path.
fn read_path(path: &str, step: u8) -> String {
    match step {
        0 => path.replace("%2e", ".").replace("%2F", "/").replace("%61", "a").replace("%5c", "\\"),
        1 => path.replace('\\', "/"),
        2 => path.replace("//", "/"),
        3 => path.split('/').map(|segment| segment.split(';').next().unwrap()).collect::<Vec<_>>().join("/"),
        _ => {
            let mut kept = Vec::new();
            for segment in path.split('/').skip(1).filter(|segment| *segment != ".") {
                if segment == ".." {
                    kept.pop();
                } else {
                    kept.push(segment);
                }
            }
            format!("/{}", kept.join("/"))
        }
    }
}

#[tokio::test]
async fn no_reading_of_a_forwarded_path_belongs_to_another_route() {
    let (lab, _instance) = Lab::simple();
    for prefix in ["/", "/a", "/a/b"] {
        lab.serve(route("a.test", prefix), &[Instance::new().named(prefix)]);
    }
    let parts = ["/", "/", "a", "a/", "b", "/b", ".", "..", "%2e", "%2F", "%61", "%5c", "\\", ";"];
    let (mut random, mut forwarded) = (StdRng::seed_from_u64(20), 0);
    for _ in 0..1500 {
        let mut path = String::from("/");
        path.extend((0..random.random_range(1..7)).map(|_| *parts.choose(&mut random).unwrap()));
        let response = lab.get("a.test", &path).await;
        if response.word() == "400" {
            continue;
        }
        forwarded += 1;
        for _ in 0..20 {
            let seen = (0..5).fold(path.clone(), |path, _| read_path(&path, random.random_range(0..5))) + "/";
            let owner = ["/a/b", "/a"].into_iter().find(|prefix| seen.starts_with(&format!("{prefix}/"))).unwrap_or("/");
            assert_eq!(response.body, format!("{owner} {path}"), "read as {seen}");
        }
    }
    assert!(forwarded > 500, "{forwarded}");
}

#[tokio::test]
async fn redirects_and_challenges_need_no_instance() {
    let (mut lab, instance) = Lab::simple();
    instance.named("own");
    lab.options.acme_thumbprint = Some("print".into());
    lab.serve(Route { tls: RouteTls::Auto, ..route("s.test", "/app") }, &[]);
    lab.serve(Route { redirect: Some("https://new.test/".into()), ..route("a.test", "/old") }, &[]);
    let response = lab.get("s.test:80", "/app/x?y").await;
    assert_eq!((response.word(), &*response.field("location")), ("308", "https://s.test:8443/app/x?y"));
    assert_eq!(lab.get("a.test", "/old/x?y").await.field("location"), "https://new.test/x?y");
    let response = lab.get("s.test", &format!("{CHALLENGE_PATH}a-_9")).await;
    assert_eq!((&*response.body, &*response.field("content-type")), ("a-_9.print", "text/plain"));
    for token in ["", "a/b", "%3Cb%3E", &"a".repeat(257)] {
        assert_eq!(lab.get("s.test", &format!("{CHALLENGE_PATH}{token}")).await.word(), "404");
    }
    assert!(lab.get("a.test", &format!("{CHALLENGE_PATH}a")).await.body.starts_with("own"));
}

#[tokio::test]
async fn a_client_cannot_set_or_remove_forwarded_fields() {
    let (lab, instance) = Lab::simple();
    let names = ["x-forwarded-for", "x_forwarded-for", "x-forwarded-proto", "x_real_ip", "forwarded", "proxy", "te", "hop"];
    let fields = names.join(": false\r\n");
    let mut client =
        lab.send(format!("GET / HTTP/1.1\r\nhost: a.test\r\nconnection: hop, host, x-real-ip\r\n{fields}: false\r\n\r\n")).await;
    let (_wire, seen) = instance.answer("HTTP/1.1 204 OK\r\nconnection: hop\r\nhop: 1\r\nkeep-alive: hop\r\n\r\n").await;
    assert!(!seen.head.contains("false") && !seen.head.contains("connection"), "{seen:?}");
    let values = ["for", "proto", "host", "port"].map(|name| seen.field(&format!("x-forwarded-{name}")));
    assert_eq!(values, ["127.0.0.1", "http", "a.test", &lab.http.port().to_string()]);
    assert_eq!([seen.field("x-real-ip"), seen.field("host")], ["127.0.0.1", "a.test"]);
    assert!(!client.read().await.head.contains("hop"));
}

#[tokio::test]
async fn only_a_trusted_proxy_names_the_client_and_prevents_the_redirect() {
    let (mut lab, instance) = Lab::simple();
    let request = "GET / HTTP/1.1\r\nhost: a.test\r\nx-forwarded-for: 192.0.2.1, 192.0.2.2\r\nx-forwarded-proto: https\r\n\r\n";
    lab.serve(Route { tls: RouteTls::Auto, ..root() }, &[instance.address]);
    assert_eq!(lab.send(request).await.read().await.word(), "308");
    lab.options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    lab.serve(Route { tls: RouteTls::Auto, ..root() }, &[instance.address]);
    let _client = lab.send(request).await;
    let (_, seen) = instance.answer(OK).await;
    assert_eq!(seen.field("x-forwarded-for"), "192.0.2.1, 192.0.2.2, 127.0.0.1");
    assert_eq!([seen.field("x-real-ip"), seen.field("x-forwarded-port")], ["192.0.2.2", "443"]);
}

#[tokio::test]
async fn a_trusted_proxy_passes_on_only_the_named_fields() {
    let names = ["x-real-ip", "x-forwarded-host", "x-forwarded-prefix", "forwarded", "x-forwarded-user", "x-forwarded.for"];
    let fields = names.join(": chosen\r\n");
    let request = format!("GET / HTTP/1.1\r\nhost: a.test\r\nx-forwarded-for: 192.0.2.2:4711\r\n{fields}: chosen\r\n\r\n");
    for (proxies, named, expected) in [
        ("127.0.0.0/8", &names[..0], ["192.0.2.2", "a.test"]),
        ("127.0.0.0/8", &names[1..2], ["192.0.2.2", "chosen"]),
        ("127.0.0.0/8", &names[..2], ["chosen", "chosen"]),
        ("192.0.2.0/24", &names[..2], ["127.0.0.1", "a.test"]),
    ] {
        let (mut lab, instance) = Lab::simple();
        lab.options.trusted_proxies = vec![proxies.parse().unwrap()];
        lab.options.trusted_headers = named.iter().map(ToString::to_string).collect();
        lab.serve(root(), &[instance.address]);
        let _client = lab.send(request.as_str()).await;
        let (_, seen) = instance.answer(OK).await;
        assert_eq!([seen.field("x-real-ip"), seen.field("x-forwarded-host")], expected, "{named:?}");
        assert_eq!(seen.head.matches("chosen").count(), expected.concat().matches("chosen").count(), "{seen:?}");
    }
}

#[tokio::test]
async fn only_a_trusted_proxy_sends_a_proxy_header() {
    let (mut lab, instance) = Lab::simple();
    let v1 = b"PROXY TCP4 192.0.2.1 192.0.2.2 9 80\r\n".as_slice();
    let v2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x01\xc0\0\x02\x02\0\x09\0\x50".as_slice();
    lab.options.proxy_protocol = true;
    lab.serve(root(), &[instance.address]);
    assert_eq!(lab.send(v1).await.read().await.word(), "400");
    lab.options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    lab.serve(root(), &[instance.address]);
    assert_eq!(lab.send(GET).await.read().await.body, "the PROXY header is missing\n");
    for header in [v1, v2] {
        let mut client =
            lab.send([header, b"GET / HTTP/1.1\r\nhost: a.test\r\nx-forwarded-for: 192.0.2.9\r\n\r\n"].concat()).await;
        let (_, seen) = instance.answer(OK).await;
        assert_eq!([seen.field("x-forwarded-for"), seen.field("x-forwarded-port")], ["192.0.2.1", "80"]);
        assert_eq!(client.read().await.body, "ok");
    }
}
