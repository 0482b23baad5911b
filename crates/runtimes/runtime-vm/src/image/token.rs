//! Requests the status of the token server of a registry.
//!
//! The client library hides the status of rejected token requests. So an overloaded server looks like a wrong login. After a
//! rejection, this module repeats the request to get the status.

use std::time::Duration;

use oci_client::Reference;
use oci_client::secrets::RegistryAuth;
use reqwest::header::WWW_AUTHENTICATE;
use reqwest::{Client, StatusCode};

/// Longest wait for a reply.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the status of a token request, or None if the registry needs no token. Fails if a server cannot be reached.
pub(super) async fn token_status(scheme: &str, image: &Reference, auth: &RegistryAuth) -> reqwest::Result<Option<StatusCode>> {
    // The request must take the way of those of `oci-client`, which has the defaults of reqwest for proxies and redirects.
    let client = Client::builder().timeout(REQUEST_TIMEOUT).user_agent(concat!("ring/", env!("CARGO_PKG_VERSION"))).build()?;
    let registry = client.get(format!("{scheme}://{}/v2/", image.resolve_registry())).send().await?;
    let challenge = registry.headers().get(WWW_AUTHENTICATE).and_then(|header| header.to_str().ok()).unwrap_or_default();
    let Some(realm) = parameter(challenge, "realm").filter(|_| is_bearer(challenge)) else { return Ok(None) };
    let scope = format!("repository:{}:pull", image.repository());
    let mut query = vec![("scope", scope.as_str())];
    query.extend(parameter(challenge, "service").map(|service| ("service", service)));
    let mut request = client.get(realm).query(&query);
    if let RegistryAuth::Basic(username, password) = auth {
        request = request.basic_auth(username, Some(password));
    }
    Ok(Some(request.send().await?.status()))
}

fn is_bearer(challenge: &str) -> bool {
    challenge.split_ascii_whitespace().next().is_some_and(|scheme| scheme.eq_ignore_ascii_case("bearer"))
}

/// Returns the value of `name="value"`.
fn parameter<'a>(challenge: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = challenge.split_once(&format!("{name}=\""))?;
    rest.split_once('"').map(|(value, _)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_names_the_server_of_tokens() {
        let challenge = r#"Bearer realm="https://auth.example/token",service="registry.example",scope="repository:a:pull""#;
        assert!(is_bearer(challenge) && !is_bearer(r#"Basic realm="x""#) && !is_bearer(""));
        assert_eq!(parameter(challenge, "realm"), Some("https://auth.example/token"));
        assert_eq!(parameter(challenge, "service"), Some("registry.example"));
        assert_eq!(parameter("Bearer realm=\"cut", "realm"), None);
    }
}
