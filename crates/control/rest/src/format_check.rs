//! Rejects the requests of ring's own client if it has another data format.

use axum::http::{HeaderMap, Method, header};
use ring_api::format::{USER_AGENT_PREFIX, mismatch, parse};
use ring_api::problem::Problem;
use ring_types::DataFormat;

/// The reads with which a newer client shows the cluster and prepares its upgrade. `{id}` stands for one segment.
const UPGRADE_READS: &[&str] = &[
    "/healthz",
    "/readyz",
    "/login/oidc",
    "/users/me",
    "/cluster",
    "/cluster/members",
    "/cluster/snapshot",
    "/deployments",
    "/nodes",
    "/nodes/{id}",
    "/problems",
];
const LOGINS: &[&str] = &["/login", "/login/oidc", "/login/oidc/start"];

/// The error for a request that this control node must not serve.
pub(crate) fn rejection(method: &Method, path: &str, headers: &HeaderMap) -> Option<Problem> {
    let agent = headers.get(header::USER_AGENT)?;
    if !agent.as_bytes().starts_with(USER_AGENT_PREFIX.as_bytes()) {
        return None;
    }
    let client = headers.get(ring_api::FORMAT_HEADER).and_then(|value| parse(value.as_bytes()));
    let own = Some(DataFormat::CURRENT);
    if client == own || (client > own && prepares_upgrade(method, path)) {
        return None;
    }
    Some(mismatch(client, own))
}

fn prepares_upgrade(method: &Method, path: &str) -> bool {
    let routes = match *method {
        Method::GET => UPGRADE_READS,
        Method::POST => LOGINS,
        _ => return false,
    };
    routes.iter().any(|route| match route.strip_suffix("{id}") {
        Some(parent) => path.strip_prefix(parent).is_some_and(|id| !id.contains('/')),
        None => *route == path,
    })
}

#[cfg(test)]
mod tests {
    use ring_api::errors::ErrorCode;

    use super::*;

    const NEWER: Option<u32> = Some(DataFormat::CURRENT.0 + 1);

    fn check(method: &Method, path: &str, agent: &str, format: Option<u32>) -> Option<Problem> {
        let mut headers = HeaderMap::new();
        headers.insert(header::USER_AGENT, agent.parse().unwrap());
        if let Some(format) = format {
            headers.insert(ring_api::FORMAT_HEADER, format.into());
        }
        rejection(method, path, &headers)
    }

    #[test]
    fn other_callers_and_equal_formats_are_served() {
        assert_eq!(rejection(&Method::POST, "/deployments", &HeaderMap::new()), None);
        for (agent, format) in [("curl/8.5", None), ("curl/8.5", NEWER), ("ring/0.1.0", Some(DataFormat::CURRENT.0))] {
            assert_eq!(check(&Method::POST, "/deployments", agent, format), None, "{agent}");
        }
    }

    #[test]
    fn an_older_client_gets_a_final_error_on_each_route() {
        for format in [None, Some(DataFormat::CURRENT.0 - 1)] {
            for (method, path) in [(Method::GET, "/cluster"), (Method::POST, "/login"), (Method::POST, "/deployments")] {
                let problem = check(&method, path, "ring/0.1.0", format).unwrap();
                assert!(problem.is(ErrorCode::FormatMismatch), "{problem:?}");
                // Clients repeat a request after 429 and 502 to 504, and give 400 to 409 and 422 a meaning of their own.
                assert_eq!(problem.status, 412);
                assert_eq!(problem.hint.unwrap(), "install the release of the cluster on this machine");
            }
        }
    }

    #[test]
    fn a_newer_client_can_only_prepare_an_upgrade() {
        let is_served = |method: Method, path: &str| check(&method, path, "ring/9.0.0", NEWER).is_none();
        assert!(is_served(Method::POST, "/login") && is_served(Method::GET, "/cluster/snapshot"));
        assert!(is_served(Method::GET, "/nodes/1") && is_served(Method::GET, "/problems"));
        assert!(!is_served(Method::GET, "/nodes/1/tunnels") && !is_served(Method::GET, "/secrets"));
        assert!(!is_served(Method::POST, "/deployments") && !is_served(Method::DELETE, "/nodes/1"));
    }
}
