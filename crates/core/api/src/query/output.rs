//! The query string of the live output of a job.

use ring_types::InstanceId;
use url::form_urlencoded;

use super::{QueryError, parse_value};

/// Options of `GET /deployments/{id}/output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutputQuery {
    /// An instance that has started.
    pub instance: InstanceId,
    /// The number of bytes of both streams that the client has.
    pub offset: u64,
}

impl OutputQuery {
    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let value = |name: &str| form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value);
        let missing = || QueryError { key: "instance".to_owned(), reason: "it is required".to_owned() };
        let instance = parse_value("instance", &value("instance").ok_or_else(missing)?)?;
        Ok(Self { instance, offset: value("offset").map_or(Ok(0), |offset| parse_value("offset", &offset))? })
    }
}
