//! Tests that a name leads to an ingress node. A wrong DNS record then uses no rate limit of the ACME service.

use std::net::IpAddr;

use ring_state::State;

use crate::acme::failure::{Failure, Kind};
use crate::acme::probe::{Answer, Ports, probe, resolve};

/// Further addresses of a name get no request.
const MAX_ADDRESSES: usize = 64;
/// Addresses of the name in a message.
const MAX_LISTED: usize = 8;

const CREATE_RECORD: &str =
    "create a DNS record (A or AAAA) for HOST that points to an ingress node; a private host needs `ring ingress dns-zone add`";
const FORWARD: &str = "point all DNS records (A and AAAA) of HOST to ingress nodes, or to a CDN or load balancer that forwards \
    /.well-known/acme-challenge/ to them with the original host and without a login; check `ring ingress status`";
const FORWARD_REDIRECTED: &str = "let the CDN or load balancer of HOST forward /.well-known/acme-challenge/ to ingress nodes, \
    also after its redirect; if it verifies their certificate, let it forward this path to port 80 without a redirect";
const KEEP_PATH: &str = "let the CDN or web server at this address forward /.well-known/acme-challenge/ to ingress nodes, or \
    redirect it once to the same path on port 443; if HOST has none, point its DNS records to ingress nodes";
const REPAIR_SILENT: &str = "start the ingress node or load balancer at the address without an answer, or delete its DNS record: \
    the leader then orders by itself; if only the control nodes cannot reach it, run `ring ingress configure --dns-check false`";
const OPEN_PORT: &str = "point the DNS records of HOST to ingress nodes or their load balancer, and open port 80; if only the \
    control nodes cannot reach the address, run `ring ingress configure --dns-check false`";

/// The addresses of the ingress nodes, sorted. The name of a node stands for an unknown address.
pub(crate) fn ingress_addresses(state: &State) -> Vec<String> {
    let mut found: Vec<_> = state
        .ingress_nodes()
        .map(|node| if node.info.address.is_empty() { node.name.to_string() } else { node.info.address.clone() })
        .collect();
    found.sort();
    found
}

/// Requests a random token from every address of `host`. An `urgent` order needs only one address that answers.
pub(crate) async fn check(state: &State, host: &str, urgent: bool) -> Result<(), Failure> {
    let account = state.acme_account().ok_or_else(|| Failure::internal("the ACME account has no key"))?;
    let mut probes = Vec::new();
    for address in resolve(host).await.into_iter().take(MAX_ADDRESSES) {
        probes.push(async move { (probe(address, Ports::STANDARD, host, &account.thumbprint).await, address) });
    }
    let answers = futures::future::join_all(probes).await;
    evaluate(host, answers, &ingress_addresses(state), urgent)
}

fn describe(answer: Answer) -> String {
    match answer {
        Answer::Wrong(status) => format!("wrong answer with status {status}"),
        Answer::WrongTarget(Some(status)) => format!("redirect, then a wrong answer with status {status}"),
        Answer::WrongTarget(None) => "redirect, then no answer".to_owned(),
        Answer::BadRedirect(reason) => format!("redirect {reason}"),
        Answer::Silent => "no answer on port 80".to_owned(),
        Answer::Skipped => "link-local or reserved, not contacted".to_owned(),
        Answer::Correct => "correct".to_owned(),
    }
}

/// Let's Encrypt tries one IPv6 and then one IPv4 address, so one silent address fails many orders. Silent IPv6 addresses beside
/// a correct IPv4 address do not, and the leader can lack IPv6.
pub(crate) fn evaluate(host: &str, mut answers: Vec<(Answer, IpAddr)>, ingress: &[String], urgent: bool) -> Result<(), Failure> {
    answers.sort_unstable();
    let correct: Vec<_> = answers.iter().filter(|(answer, _)| *answer == Answer::Correct).map(|(_, ip)| *ip).collect();
    let has_fallback = correct.iter().any(IpAddr::is_ipv4);
    let endangers = |(answer, ip): &(Answer, IpAddr)| *answer == Answer::Silent && (ip.is_ipv4() || !has_fallback);
    let next_step = match answers.first() {
        None => CREATE_RECORD,
        Some((Answer::Wrong(_), _)) => FORWARD,
        Some((Answer::WrongTarget(_), _)) => FORWARD_REDIRECTED,
        Some((Answer::BadRedirect(_), _)) => KEEP_PATH,
        Some(_) if correct.is_empty() => OPEN_PORT,
        Some(_) if !urgent && answers.iter().any(endangers) => REPAIR_SILENT,
        Some(_) => return Ok(()),
    };
    let listed: Vec<_> = answers.iter().take(MAX_LISTED).map(|(answer, ip)| format!("{ip} ({})", describe(*answer))).collect();
    let found = if listed.is_empty() { "no address".to_owned() } else { listed.join(", ") };
    let message = format!("{host} resolves to {found}; the ingress nodes are at {}", ingress.join(", "));
    Err(Failure::new(Kind::NameCheck, message, next_step))
}
