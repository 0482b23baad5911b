//! Tests that a name leads to an ingress node. A wrong DNS record then uses no rate limit of the ACME service.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use reqwest::{Client, StatusCode};
use ring_state::State;
use ring_types::ingress::CHALLENGE_PATH;

use crate::account_key::base64url;
use crate::failure::{Failure, Kind};
use crate::transport::read_body;

const HTTP_PORT: u16 = 80;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Further addresses of a name get no request.
const MAX_ADDRESSES: usize = 64;
/// Addresses of the name in a message.
const MAX_LISTED: usize = 8;
const MAX_BODY: usize = 1024;

/// Messages list the answers in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    Wrong,
    Silent,
    Skipped,
    Correct,
}

impl Answer {
    fn text(self) -> &'static str {
        match self {
            Self::Wrong => "wrong answer",
            Self::Silent => "no answer on port 80",
            Self::Skipped => "link-local or reserved, not contacted",
            Self::Correct => "correct",
        }
    }
}

/// The addresses of the ingress nodes, sorted. The name of a node stands for an unknown address.
pub(crate) fn ingress_addresses(state: &State) -> Vec<String> {
    let mut found: Vec<_> = state
        .ingress_nodes()
        .map(|node| if node.info.address.is_empty() { node.name.to_string() } else { node.info.address.clone() })
        .collect();
    found.sort();
    found
}

/// Requests a random token from every address of `host`.
pub(crate) async fn check(client: &Client, state: &State, host: &str) -> Result<(), Failure> {
    let account = state.acme_account().ok_or_else(|| Failure::internal("the ACME account has no key"))?;
    let mut probes = Vec::new();
    for address in resolve(host).await.into_iter().take(MAX_ADDRESSES) {
        probes
            .push(async move { (probe(client, SocketAddr::new(address, HTTP_PORT), host, &account.thumbprint).await, address) });
    }
    let answers = futures::future::join_all(probes).await;
    evaluate(host, answers, &ingress_addresses(state))
}

async fn resolve(host: &str) -> BTreeSet<IpAddr> {
    match tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host.to_owned(), HTTP_PORT))).await {
        Ok(Ok(found)) => found.map(|address| address.ip().to_canonical()).collect(),
        _ => BTreeSet::new(),
    }
}

/// Users choose the names, and cloud providers serve credentials at link-local addresses.
fn is_forbidden(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_unspecified() || v4.is_multicast() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local() || v6.is_unspecified() || v6.is_multicast(),
    }
}

async fn probe(client: &Client, address: SocketAddr, host: &str, thumbprint: &str) -> Answer {
    if is_forbidden(address.ip()) {
        return Answer::Skipped;
    }
    let token = base64url(rand::random::<[u8; 32]>());
    // The URL contains the address and not the name, so that no second lookup can lead to an unchecked address.
    let request = client.get(format!("http://{address}{CHALLENGE_PATH}{token}")).header("host", host);
    let Ok(response) = request.header("connection", "close").timeout(REQUEST_TIMEOUT).send().await else { return Answer::Silent };
    if response.status() != StatusCode::OK {
        return Answer::Wrong;
    }
    match read_body(response, MAX_BODY).await {
        Ok(Some(body)) if body.trim_ascii_end() == format!("{token}.{thumbprint}").as_bytes() => Answer::Correct,
        _ => Answer::Wrong,
    }
}

/// A silent address is tolerated: an ingress node can be down, and the leader can lack IPv6.
fn evaluate(host: &str, mut answers: Vec<(Answer, IpAddr)>, ingress: &[String]) -> Result<(), Failure> {
    answers.sort_unstable();
    let has = |wanted: Answer| answers.iter().any(|(answer, _)| *answer == wanted);
    let next_step = if answers.is_empty() {
        "create a DNS record (A or AAAA) for HOST that points to an ingress node"
    } else if has(Answer::Wrong) {
        "point all DNS records (A and AAAA) of HOST to ingress nodes, and check `ring ingress status`"
    } else if has(Answer::Correct) {
        return Ok(());
    } else {
        "point the DNS records of HOST to ingress nodes and open port 80; if only the control nodes cannot reach the \
         address, run `ring ingress configure --dns-check false`"
    };
    let listed: Vec<_> = answers.iter().take(MAX_LISTED).map(|(answer, ip)| format!("{ip} ({})", answer.text())).collect();
    let found = if listed.is_empty() { "no address".to_owned() } else { listed.join(", ") };
    let message = format!("{host} resolves to {found}; the ingress nodes are at {}", ingress.join(", "));
    Err(Failure::new(Kind::NameCheck, message, next_step))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;

    #[test]
    fn a_name_needs_one_correct_answer_and_no_wrong_one() {
        let (one, two) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let result = |answers| evaluate("a.test", answers, &["192.0.2.1".to_owned()]);
        assert_eq!(result(vec![(Answer::Correct, one), (Answer::Silent, two)]), Ok(()));
        assert!(result(vec![(Answer::Silent, one), (Answer::Skipped, two)]).is_err());
        assert!(result(Vec::new()).unwrap_err().message.contains("no address"));
        assert_eq!(
            result(vec![(Answer::Correct, one), (Answer::Wrong, two)]).unwrap_err().message,
            "a.test resolves to 192.0.2.2 (wrong answer), 192.0.2.1 (correct); the ingress nodes are at 192.0.2.1"
        );
    }

    #[test]
    fn link_local_addresses_are_forbidden() {
        for address in ["169.254.1.2", "::ffff:169.254.1.2", "fe80::1", "0.0.0.0"] {
            assert!(is_forbidden(address.parse().unwrap()), "{address}");
        }
        assert!(!is_forbidden(IpAddr::from([10, 0, 0, 1])));
    }

    #[tokio::test]
    async fn only_the_token_with_the_thumbprint_is_correct() {
        let client = crate::transport::client(None).unwrap();
        for (status, print, expected) in
            [(200, "own", Answer::Correct), (200, "other", Answer::Wrong), (302, "own", Answer::Wrong)]
        {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            tokio::spawn(async move {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let mut head = String::new();
                while stream.read_line(&mut head).await.unwrap() > 2 {}
                assert!(head.contains("host: a.test\r\n"));
                let token = head.split(' ').nth(1).unwrap().strip_prefix(CHALLENGE_PATH).unwrap();
                let response = format!("HTTP/1.1 {status} X\r\nlocation: /\r\n\r\n{token}.{print}");
                stream.write_all(response.as_bytes()).await.unwrap();
            });
            assert_eq!(probe(&client, address, "a.test", "own").await, expected);
        }
    }
}
