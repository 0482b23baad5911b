//! Tests of the name check, with servers on the loopback address. The end-to-end tests cover redirects to HTTPS.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use reqwest::Url;
use ring_types::ingress::CHALLENGE_PATH;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::acme::name_check::evaluate;
use crate::acme::probe::{Answer, Ports, is_forbidden, may_redirect, probe, target};

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// Returns the port, and the number of requests. `{token}` and `{path}` in the response come from the request.
async fn serve(response: String) -> (u16, Arc<AtomicUsize>) {
    let (listener, requests) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(AtomicUsize::new(0)));
    let result = (listener.local_addr().unwrap().port(), requests.clone());
    tokio::spawn(async move {
        loop {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            assert!(head.contains("host: a.test:"));
            requests.fetch_add(1, Ordering::SeqCst);
            let path = head.split(' ').nth(1).unwrap();
            let text = response.replace("{token}", path.strip_prefix(CHALLENGE_PATH).unwrap()).replace("{path}", path);
            stream.write_all(format!("HTTP/1.1 {text}").as_bytes()).await.unwrap();
        }
    });
    result
}

fn redirect(location: &str) -> String {
    format!("301 X\r\nlocation: {location}\r\n\r\n")
}

#[tokio::test]
async fn only_the_token_with_the_thumbprint_is_correct() {
    for (response, direct, redirected) in [
        ("200 X\r\n\r\n{token}.own", Answer::Correct, Answer::Correct),
        ("200 X\r\n\r\n{token}.other", Answer::Wrong(200), Answer::WrongTarget(Some(200))),
        ("502 X\r\n\r\n{token}.own", Answer::Wrong(502), Answer::WrongTarget(Some(502))),
    ] {
        let (origin, _) = serve(response.to_owned()).await;
        let (front, _) = serve(redirect(&format!("http://a.test:{origin}{{path}}"))).await;
        assert_eq!(probe(ip("127.0.0.1"), Ports { http: origin, https: origin }, "a.test", "own").await, direct);
        assert_eq!(probe(ip("127.0.0.1"), Ports { http: front, https: origin }, "a.test", "own").await, redirected);
    }
}

#[tokio::test]
async fn redirects_are_limited_in_number_and_port() {
    let (looping, requests) = serve(redirect("{path}")).await;
    let check = async |http| probe(ip("127.0.0.1"), Ports { http, https: http }, "a.test", "own").await;
    assert_eq!(check(looping).await, Answer::BadRedirect("in a loop"));
    let (front, _) = serve(redirect(&format!("http://a.test:{looping}{{path}}"))).await;
    assert_eq!(check(front).await, Answer::BadRedirect("to another port than 80 and 443"));
    assert_eq!(requests.load(Ordering::SeqCst), 11);
}

#[test]
fn a_redirect_keeps_the_path_and_needs_a_name() {
    let from = Url::parse("http://a.test/token").unwrap();
    let follows = |location| target(&from, Some(location), Ports::STANDARD).is_ok();
    assert!(["https://a.test/token", "https://www.a.test:443/token", "//b.test/token"].into_iter().all(follows));
    for location in [
        "/admin",
        "/token?delete",
        "/token/../admin",
        "http://a.test:8080/token",
        "ftp://a.test:80/token",
        "http://192.0.2.1/token",
        "http://[2001:db8::1]/token",
        "https://user@a.test/token",
    ] {
        assert!(!follows(location), "{location}");
    }
}

#[test]
fn a_redirect_never_leads_inwards() {
    for address in ["169.254.1.2", "::ffff:169.254.1.2", "fe80::1", "0.0.0.0"] {
        assert!(is_forbidden(ip(address)) && !may_redirect(ip("127.0.0.1"), ip(address)), "{address}");
    }
    for address in ["10.0.0.1", "100.64.0.1", "fd00::1", "::ffff:192.168.0.1", "127.0.0.1"] {
        assert!(!may_redirect(ip("192.0.2.1"), ip(address)) && may_redirect(ip(address), ip("192.0.2.1")), "{address}");
    }
    assert!(may_redirect(ip("10.0.0.1"), ip("10.0.0.2")) && !may_redirect(ip("10.0.0.1"), ip("::1")));
}

#[test]
fn a_silent_address_delays_an_order_until_it_is_urgent() {
    let (one, two, six) = (ip("192.0.2.1"), ip("192.0.2.2"), ip("2001:db8::1"));
    let result = |answers: &[_], urgent| evaluate("a.test", answers.to_vec(), &["192.0.2.1".to_owned()], urgent);
    let silent = [(Answer::Correct, one), (Answer::Silent, two)];
    assert_eq!(
        result(&silent, false).unwrap_err().message,
        "a.test resolves to 192.0.2.2 (no answer on port 80), 192.0.2.1 (correct); the ingress nodes are at 192.0.2.1"
    );
    assert_eq!(result(&silent, true), Ok(()));
    assert_eq!(result(&[(Answer::Correct, one), (Answer::Silent, six)], false), Ok(()));
    assert!(result(&[(Answer::Correct, six), (Answer::Silent, ip("2001:db8::2"))], false).is_err());
    assert!(result(&[(Answer::Silent, one), (Answer::Skipped, two)], true).is_err());
    assert!(result(&[], true).unwrap_err().message.contains("no address"));
    for wrong in [Answer::Wrong(404), Answer::WrongTarget(None), Answer::BadRedirect("in a loop")] {
        assert!(result(&[(Answer::Correct, one), (wrong, two)], true).unwrap_err().next_step.contains("CDN"));
    }
}
