//! The query of the timeline, the usage and the access logs.

use std::fmt;
use std::str::FromStr;

use ring_types::{Span, Timestamp};

use super::{QueryError, flag, form_urlencoded, parse_query_value, value, values};
use crate::model::EventLevel;

/// Selects a part of the past. Each endpoint reads the fields that apply to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryQuery {
    /// Only this namespace.
    pub namespace: Option<String>,
    /// Only these names of deployments.
    pub names: Vec<String>,
    /// Only this node.
    pub node: Option<String>,
    /// Start of the period.
    pub since: Option<Timestamp>,
    /// End of the period, exclusive.
    pub until: Option<Timestamp>,
    /// Lowest level of events.
    pub level: Option<EventLevel>,
    /// Only events that have changed after this revision.
    pub after: Option<u64>,
    /// Number of newest events or requests.
    pub limit: Option<u32>,
    /// The usage contains its steps.
    pub points: bool,
    /// Only requests that took at least this time.
    pub slower: Option<Span>,
    /// Only requests with such a status.
    pub status: Option<StatusRange>,
    /// Only requests whose text `METHOD HOST/PATH CLIENT` contains a match of this regular expression.
    pub grep: Option<String>,
}

impl HistoryQuery {
    /// Reads a query string.
    ///
    /// # Errors
    /// [`QueryError`] for an invalid value, and for a period that ends before its start.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let parsed = Self {
            namespace: value(query, "namespace"),
            names: values(query, "name"),
            node: value(query, "node"),
            since: parse_query_value(query, "since")?,
            until: parse_query_value(query, "until")?,
            level: parse_query_value(query, "level")?,
            after: parse_query_value(query, "after")?,
            limit: parse_query_value(query, "limit")?,
            points: flag(query, "points")?,
            slower: parse_query_value(query, "slower")?,
            status: parse_query_value(query, "status")?,
            grep: value(query, "grep"),
        };
        if parsed.since.zip(parsed.until).is_some_and(|(since, until)| until <= since) {
            return Err(QueryError { key: "until".to_owned(), reason: "it must be later than since".to_owned() });
        }
        Ok(parsed)
    }

    /// Writes the query string.
    pub fn encode(&self) -> String {
        let single = [
            ("namespace", self.namespace.clone()),
            ("node", self.node.clone()),
            ("since", self.since.map(|time| time.to_string())),
            ("until", self.until.map(|time| time.to_string())),
            ("level", self.level.map(|level| level.to_string())),
            ("after", self.after.map(|revision| revision.to_string())),
            ("limit", self.limit.map(|limit| limit.to_string())),
            ("points", self.points.then(|| "true".to_owned())),
            ("slower", self.slower.map(|span| span.to_string())),
            ("status", self.status.map(|range| range.to_string())),
            ("grep", self.grep.clone()),
        ];
        let present = single.into_iter().filter_map(|(key, value)| Some((key, value?)));
        let names = self.names.iter().map(|name| ("name", name.clone()));
        form_urlencoded::Serializer::new(String::new()).extend_pairs(present.chain(names)).finish()
    }
}

/// One status such as `502`, a class such as `5xx`, or `failed` for `5xx` and the requests that their clients have left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusRange(u16, u16);

impl StatusRange {
    /// Also selects cut responses and failed TCP connections.
    pub const FAILED: Self = Self(499, 599);

    /// The lowest and the highest status.
    pub const fn bounds(self) -> (u16, u16) {
        (self.0, self.1)
    }
}

impl FromStr for StatusRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "failed" {
            return Ok(Self::FAILED);
        }
        let class = text.to_ascii_lowercase().strip_suffix("xx").and_then(|digit| digit.parse::<u8>().ok()).map(u16::from);
        let range =
            class.map(|class| Self(class * 100, class * 100 + 99)).or_else(|| text.parse().ok().map(|one| Self(one, one)));
        let valid = range.filter(|range| (100..600).contains(&range.0));
        valid.ok_or_else(|| format!("'{text}' is not a status: write one such as 502, a class such as 5xx, or failed"))
    }
}

impl fmt::Display for StatusRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::FAILED => f.write_str("failed"),
            Self(lowest, highest) if lowest == highest => write!(f, "{lowest}"),
            Self(lowest, _) => write!(f, "{}xx", lowest / 100),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_returns_unchanged_and_rejects_unknown_statuses() {
        let text = "namespace=a%26b&name=web&name=db&since=2027-01-01T00:00:00Z&slower=1500ms&status=5XX&points=true&level=error";
        let query = HistoryQuery::parse(text).unwrap();
        assert_eq!((query.status.unwrap().bounds(), query.namespace.as_deref()), ((500, 599), Some("a&b")));
        assert_eq!(HistoryQuery::parse(&query.encode()).unwrap(), query);
        assert_eq!(
            "failed".parse::<StatusRange>().map(|range| (range.bounds(), range.to_string())),
            Ok(((499, 599), "failed".into()))
        );
        for wrong in ["6xx", "99", "xx", "5x", "255xx", "error"] {
            assert!(wrong.parse::<StatusRange>().is_err(), "{wrong}");
        }
    }
}
