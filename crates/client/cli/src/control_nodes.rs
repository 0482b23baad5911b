//! Requests the list of all control nodes from the cluster.
//!
//! `ring login` requests the list, and later commands refresh it.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use ring_api::client::{BY_HOST, Client, ClientError, ClientTimeouts, Hosts, Trust};
use ring_api::model::ClusterStatus;
use ring_api::{API_PORT, is_loopback};
use ring_types::Span;
use url::Url;

use crate::config::{ControlNodes, Credential};
use crate::context::{Context, Target, has_env_hosts, single_attempt};
use crate::error::CliError;
use crate::time::now;

/// Age at which a command refreshes the list.
const REFRESH_AFTER: Span = Span::seconds(3600);
/// A cluster with fewer than three control nodes is often just getting the others.
const REFRESH_SMALL_AFTER: Span = Span::seconds(30);

/// Timeouts for each control node while a command creates the list.
const TIMEOUTS: ClientTimeouts = single_attempt(Duration::from_secs(2));

/// Requests the control nodes from the cluster.
///
/// # Errors
/// An error of the API. Not every token has the permission.
pub(crate) async fn fetch(client: &Client, target: &Target) -> Result<ControlNodes, CliError> {
    let (status, named) = (client.cluster().await?, target.parse_hosts()?);
    let (found, authority) = candidates(&status, &named);
    let trust = match &authority {
        Some(fingerprint) => Trust::pinned(fingerprint).map_err(|error| CliError::Usage(error.to_string()))?,
        None => target.trust()?,
    };
    let answers = found.into_iter().map(async |url| {
        let client = Client::trusting(Hosts::parse(&url, BY_HOST, API_PORT).ok()?, None, TIMEOUTS, trust.clone()).ok()?;
        let answer = client.health().await;
        // An unreachable control node may be available later. An untrusted server, or one that is not ring, stays out.
        let usable = matches!(answer, Ok(_) | Err(ClientError::Unreachable(_) | ClientError::Problem(_)));
        usable.then_some(url)
    });
    let urls = join_all(answers).await.into_iter().flatten().collect();
    Ok(ControlNodes { named: named.to_string(), urls, authority, asked_at: now() })
}

/// Returns the URLs of the members. If the configured hosts use plain HTTP on loopback, it also returns the authority.
pub(crate) fn candidates(status: &ClusterStatus, named: &Hosts) -> (Vec<String>, Option<String>) {
    let Some(first) = named.urls().first() else { return (Vec::new(), None) };
    let from_loopback = is_loopback(first);
    let addresses = status.members.iter().filter_map(|member| member.api_address.parse::<SocketAddr>().ok());
    // A loopback address of a member is only valid if the request also used loopback.
    let usable: Vec<_> = addresses.filter(|address| from_loopback || !address.ip().is_loopback()).collect();
    // From loopback, remote members get a token only over TLS. Plain HTTP needs http:// before a remote address.
    let needs_tls = first.scheme() == "http" && from_loopback;
    let scheme = |address: &SocketAddr| if needs_tls && !address.ip().is_loopback() { "https" } else { first.scheme() };
    let authority = (needs_tls && !status.authority.is_empty()).then(|| status.authority.clone());
    let known = |address: &&SocketAddr| scheme(address) == "http" || !needs_tls || authority.is_some();
    // `Url` normalizes addresses. Otherwise a configured host would appear twice.
    let url = |address: &SocketAddr| Url::parse(&format!("{}://{address}", scheme(address))).ok().map(String::from);
    (usable.iter().filter(known).filter_map(url).collect(), authority)
}

/// Refreshes an old list. After a failure, the old list remains and the command still succeeds.
pub(crate) async fn refresh(context: &Context) {
    let Ok(target) = context.target() else { return };
    let Ok(named) = target.parse_hosts() else { return };
    // After a single sign-on without the list, each request for it would add a rejection to the audit log.
    let may_ask = |credential: &Credential| credential.control_nodes.is_some() || !credential.username.contains(':');
    let Some(Credential { control_nodes: before, .. }) = context.credential(&target).ok().flatten().filter(may_ask) else {
        return;
    };
    let life = |nodes: &ControlNodes| if matches!(nodes.urls.len(), 1 | 2) { REFRESH_SMALL_AFTER } else { REFRESH_AFTER };
    // With `RING_HOST`, commands use only the given hosts.
    let is_due = |nodes: &ControlNodes| !nodes.is_valid_for(&named) || now() - life(nodes) > nodes.asked_at;
    if !before.as_ref().is_none_or(is_due) || has_env_hosts() {
        return;
    }
    let Ok(client) = context.client() else { return };
    let found = fetch(&client.with_patience(TIMEOUTS), &target).await.ok();
    // A failure also gets the current time. Otherwise, each command of a token without the permission would ask again.
    let unchanged = before.filter(|nodes| nodes.is_valid_for(&named)).map(|nodes| ControlNodes { asked_at: now(), ..nodes });
    let nothing = || ControlNodes { named: named.to_string(), urls: Vec::new(), authority: None, asked_at: now() };
    let nodes = found.or(unchanged).unwrap_or_else(nothing);
    let _ = context.change_credential(&target, |stored| Some(Credential { control_nodes: Some(nodes), ..stored? }));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(addresses: &[&str]) -> ClusterStatus {
        let member = |address: &&str| serde_json::json!({ "id": 1, "name": "c", "address": "", "api_address": address, "role": "voter", "leader": false });
        let members: Vec<_> = addresses.iter().map(member).collect();
        serde_json::from_value(serde_json::json!({
            "id": "1a2b0000-0000-7000-8000-000000000001", "member": 1, "leader": 1, "members": members, "quorum": true,
            "nodes": { "total": 1, "ready": 1 }, "revision": 1, "state_digest": "", "authority": "ab"
        }))
        .unwrap()
    }

    fn found(named: &str, addresses: &[&str]) -> (Vec<String>, Option<String>) {
        candidates(&status(addresses), &Hosts::parse(named, "auto", 3030).unwrap())
    }

    #[test]
    fn discovered_nodes_use_the_scheme_of_the_configured_node() {
        let all = ["10.0.0.1:3030", "10.0.0.2:3030", "127.0.0.1:3030", "unknown"];
        let urls = |scheme: &str| vec![format!("{scheme}://10.0.0.1:3030/"), format!("{scheme}://10.0.0.2:3030/")];
        assert_eq!(found("10.0.0.1", &all), (urls("https"), None));
        assert_eq!(found("http://10.0.0.1:3030", &all), (urls("http"), None));
    }

    #[test]
    fn from_loopback_others_are_reached_over_tls_with_the_authority_pinned() {
        let (urls, authority) = found("127.0.0.1", &["127.0.0.1:3030", "10.0.0.2:3030"]);
        assert_eq!(urls, ["http://127.0.0.1:3030/", "https://10.0.0.2:3030/"]);
        assert_eq!(authority.as_deref(), Some("ab"));
    }
}
