//! The query string of a forwarded connection.

use url::form_urlencoded;

use super::{QueryError, parse_bounded};

/// Options of `GET /deployments/{id}/forward`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ForwardQuery {
    /// TCP port of the instance.
    pub port: u16,
    /// The id of an instance, or its start or end. `None`: a ready instance of any version of the deployment.
    pub container: Option<String>,
}

impl ForwardQuery {
    /// Selects a port, and optionally an instance.
    pub fn new(port: u16, container: Option<String>) -> Self {
        Self { port, container }
    }

    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let value = |name: &str| form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value);
        let port = value("port").ok_or_else(|| QueryError { key: "port".to_owned(), reason: "it is required".to_owned() })?;
        Ok(Self { port: parse_bounded("port", &port, u16::MAX.into())?, container: value("container").map(Into::into) })
    }
}
