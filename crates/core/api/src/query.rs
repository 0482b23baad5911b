//! Query strings of the REST API: filters and options. The client and the server share these types, so that both interpret
//! repeated keys in the same way.

mod forward;
mod history;
mod output;

use ring_types::{DeploymentStatus, Kind, Timestamp};
use url::form_urlencoded;

pub use self::forward::ForwardQuery;
pub use self::history::{HistoryQuery, StatusRange};
pub use self::output::OutputQuery;
use crate::exec::{self, TerminalSize};
use crate::model::{AuditOutcome, EventLevel};

/// A query string with an invalid parameter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("query parameter '{key}': {reason}")]
pub struct QueryError {
    /// Name of the parameter.
    pub key: String,
    /// The problem with its value.
    pub reason: String,
}

/// Filters of `GET /deployments`. An empty list does not filter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeploymentQuery {
    /// One of these namespaces.
    pub namespaces: Vec<String>,
    /// One of these statuses.
    pub statuses: Vec<DeploymentStatus>,
    /// Only workers, or only jobs.
    pub kind: Option<Kind>,
    /// All of these labels.
    pub labels: Vec<(String, String)>,
    /// Name of a node that runs an instance.
    pub node: Option<String>,
    /// Name of the deployment.
    pub name: Option<String>,
}

/// Options of `GET /deployments/{id}/logs`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogQuery {
    /// Maximum number of lines for each instance, counted from the end.
    pub tail: Option<u32>,
    /// Only lines from this time on.
    pub since: Option<Timestamp>,
    /// Only this instance. The value is its id or the start of its id.
    pub container: Option<String>,
    /// Only this index of a parallel job.
    pub index: Option<u32>,
    /// Continue to send new lines.
    pub follow: bool,
}

/// Options of `GET /namespaces/{name}/logs`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogSearchQuery {
    /// Names or ids of deployments. The name of a scheduled job selects its runs. An empty list selects the whole namespace.
    pub deployments: Vec<String>,
    /// Also search the archived output of removed instances.
    pub all: bool,
    /// Only lines from this time on.
    pub since: Option<Timestamp>,
    /// Only lines before this time.
    pub until: Option<Timestamp>,
    /// Only lines that contain a match of this regular expression.
    pub grep: Option<String>,
    /// Maximum number of selected lines for each instance, counted from the end.
    pub tail: Option<u32>,
    /// Only this instance. The value is its id, or the start or end of its id.
    pub container: Option<String>,
    /// Only this index of a parallel job.
    pub index: Option<u32>,
}

/// Options of `GET /deployments/{id}/exec`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecQuery {
    /// Program and arguments.
    pub command: Vec<String>,
    /// The instance. The value is its id or the start of its id.
    pub container: Option<String>,
    /// The client will send input.
    pub stdin: bool,
    /// Size of the terminal. `None`: without a terminal.
    pub terminal: Option<TerminalSize>,
    /// Maximum number of output messages that the client has not confirmed. `None`: only the connection limits them.
    pub window: Option<u32>,
}

/// Options of `GET /deployments/{id}/health-checks`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthCheckQuery {
    /// Only the last probe of each check of each instance.
    pub latest: bool,
    /// Maximum number of probes, counted from the end.
    pub limit: Option<u32>,
}

/// Options of `GET /deployments/{id}/events`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventQuery {
    /// Only events with this level or a higher one.
    pub level: Option<EventLevel>,
    /// Maximum number of events, counted from the end.
    pub limit: Option<u32>,
    /// Continue to send new events.
    pub follow: bool,
}

/// Options of `GET /namespaces/{name}/audit` and `GET /cluster/audit`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditQuery {
    /// Maximum number of entries, counted from the end. It cannot exceed [`AuditQuery::MOST`].
    pub limit: Option<u32>,
    /// Only entries from this time on.
    pub since: Option<Timestamp>,
    /// Only actions of this user.
    pub user: Option<String>,
    /// Only this action, or all actions on a kind of object, such as `secret`.
    pub action: Option<String>,
    /// Only allowed actions, or only rejected ones.
    pub outcome: Option<AuditOutcome>,
}

impl AuditQuery {
    /// Maximum number of entries in one reply.
    pub const MOST: u32 = 1_000;

    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let mut found = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*key {
                "limit" => found.limit = Some(parse_bounded(&key, &value, Self::MOST)?),
                "since" => found.since = Some(parse_value(&key, &value)?),
                "user" => found.user = Some(value.into_owned()),
                "action" => found.action = Some(value.into_owned()),
                "outcome" => found.outcome = Some(parse_value(&key, &value)?),
                _ => {}
            }
        }
        Ok(found)
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        out.extend_pairs(self.limit.iter().map(|v| ("limit", v.to_string())));
        out.extend_pairs(self.since.iter().map(|v| ("since", v.to_string())));
        out.extend_pairs(self.user.iter().map(|v| ("user", v)));
        out.extend_pairs(self.action.iter().map(|v| ("action", v)));
        out.extend_pairs(self.outcome.iter().map(|v| ("outcome", v.to_string())));
        out.finish()
    }
}

impl DeploymentQuery {
    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let mut found = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match key.trim_end_matches("[]") {
                "namespace" => found.namespaces.push(value.into_owned()),
                "status" => found.statuses.push(parse_value(&key, &value)?),
                "kind" | "type" => found.kind = Some(parse_value(&key, &value)?),
                "label" => found.labels.push(parse_label(&key, &value)?),
                "node" => found.node = Some(value.into_owned()),
                "name" => found.name = Some(value.into_owned()),
                _ => {}
            }
        }
        Ok(found)
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        out.extend_pairs(self.namespaces.iter().map(|v| ("namespace[]", v)));
        out.extend_pairs(self.statuses.iter().map(|v| ("status[]", v.as_str())));
        out.extend_pairs(self.kind.iter().map(|v| ("kind", v.as_str())));
        out.extend_pairs(self.labels.iter().map(|(k, v)| ("label", format!("{k}={v}"))));
        out.extend_pairs(self.node.iter().map(|v| ("node", v)));
        out.extend_pairs(self.name.iter().map(|v| ("name", v)));
        out.finish()
    }
}

impl LogQuery {
    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let mut found = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*key {
                "index" => found.index = Some(parse_value(&key, &value)?),
                "tail" => found.tail = Some(parse_value(&key, &value)?),
                "since" => found.since = Some(parse_value(&key, &value)?),
                "container" => found.container = Some(value.into_owned()),
                "follow" => found.follow = parse_value(&key, &value)?,
                _ => {}
            }
        }
        Ok(found)
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        out.extend_pairs(self.index.iter().map(|v| ("index", v.to_string())));
        out.extend_pairs(self.tail.iter().map(|v| ("tail", v.to_string())));
        out.extend_pairs(self.since.iter().map(|v| ("since", v.to_string())));
        out.extend_pairs(self.container.iter().map(|v| ("container", v)));
        if self.follow {
            out.append_pair("follow", "true");
        }
        out.finish()
    }
}

impl LogSearchQuery {
    /// Parses a query string. An unknown key is an error, because an ignored filter would give a wrong result.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let mut found = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match key.trim_end_matches("[]") {
                "deployment" => found.deployments.push(value.into_owned()),
                "all" => found.all = value.is_empty() || parse_value(&key, &value)?,
                "since" => found.since = Some(parse_value(&key, &value)?),
                "until" => found.until = Some(parse_value(&key, &value)?),
                "grep" => found.grep = Some(value.into_owned()),
                "tail" => found.tail = Some(parse_value(&key, &value)?),
                "container" => found.container = Some(value.into_owned()),
                "index" => found.index = Some(parse_value(&key, &value)?),
                "consistency" => {}
                other => return Err(QueryError { key: other.to_owned(), reason: "the parameter is unknown".to_owned() }),
            }
        }
        Ok(found)
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        out.extend_pairs(self.deployments.iter().map(|v| ("deployment", v)));
        if self.all {
            out.append_pair("all", "true");
        }
        out.extend_pairs(self.since.iter().map(|v| ("since", v.to_string())));
        out.extend_pairs(self.until.iter().map(|v| ("until", v.to_string())));
        out.extend_pairs(self.grep.iter().map(|v| ("grep", v)));
        out.extend_pairs(self.tail.iter().map(|v| ("tail", v.to_string())));
        out.extend_pairs(self.container.iter().map(|v| ("container", v)));
        out.extend_pairs(self.index.iter().map(|v| ("index", v.to_string())));
        out.finish()
    }
}

impl ExecQuery {
    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let mut found = Self::default();
        let (mut tty, mut size) = (false, TerminalSize::USUAL);
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match key.trim_end_matches("[]") {
                "command" => found.command.push(value.into_owned()),
                "container" => found.container = Some(value.into_owned()),
                "stdin" => found.stdin = value.is_empty() || parse_value(&key, &value)?,
                "tty" => tty = value.is_empty() || parse_value(&key, &value)?,
                "rows" => size.rows = parse_bounded(&key, &value, u16::MAX.into())?,
                "columns" => size.columns = parse_bounded(&key, &value, u16::MAX.into())?,
                "window" => found.window = Some(parse_bounded(&key, &value, exec::WINDOW)?),
                _ => {}
            }
        }
        if found.command.first().is_none_or(String::is_empty) {
            let reason = "the command is missing: set 'command' to the program, and repeat it for each argument".to_owned();
            return Err(QueryError { key: "command".to_owned(), reason });
        }
        found.terminal = tty.then_some(size);
        Ok(found)
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        out.extend_pairs(self.command.iter().map(|v| ("command", v)));
        out.extend_pairs(self.container.iter().map(|v| ("container", v)));
        if self.stdin {
            out.append_pair("stdin", "true");
        }
        if let Some(TerminalSize { rows, columns }) = self.terminal {
            out.append_pair("tty", "true").append_pair("rows", &rows.to_string()).append_pair("columns", &columns.to_string());
        }
        out.extend_pairs(self.window.iter().map(|v| ("window", v.to_string())));
        out.finish()
    }
}

fn parse_bounded<T: TryFrom<u32>>(key: &str, value: &str, limit: u32) -> Result<T, QueryError> {
    let number: u32 = parse_value(key, value)?;
    let fits = (1..=limit).contains(&number).then(|| T::try_from(number).ok()).flatten();
    fits.ok_or_else(|| QueryError { key: key.to_owned(), reason: format!("{number} is not between 1 and {limit}") })
}

impl HealthCheckQuery {
    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let limit = value(query, "limit").map(|limit| parse_value("limit", &limit)).transpose()?;
        Ok(Self { latest: flag(query, "latest")?, limit })
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        if self.latest {
            out.append_pair("latest", "true");
        }
        out.extend_pairs(self.limit.iter().map(|v| ("limit", v.to_string())));
        out.finish()
    }
}

impl EventQuery {
    /// Parses a query string. Unknown keys are ignored.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        let mut found = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*key {
                "level" => found.level = Some(parse_value(&key, &value)?),
                "limit" => found.limit = Some(parse_value(&key, &value)?),
                "follow" => found.follow = parse_value(&key, &value)?,
                _ => {}
            }
        }
        Ok(found)
    }

    /// The query string.
    pub fn encode(&self) -> String {
        let mut out = form_urlencoded::Serializer::new(String::new());
        out.extend_pairs(self.level.iter().map(|v| ("level", v.as_str())));
        out.extend_pairs(self.limit.iter().map(|v| ("limit", v.to_string())));
        if self.follow {
            out.append_pair("follow", "true");
        }
        out.finish()
    }
}

/// The value of a flag such as `force`. It is false if the key is absent, and true if the key has no value.
pub fn flag(query: &str, name: &str) -> Result<bool, QueryError> {
    match value(query, name) {
        None => Ok(false),
        Some(text) if text.is_empty() => Ok(true),
        Some(text) => parse_value(name, &text),
    }
}

/// The slot that a request selects.
pub fn slot(query: &str) -> Result<Option<u32>, QueryError> {
    value(query, "slot").map(|text| parse_value("slot", &text)).transpose()
}

/// The last value of a key.
pub fn value(query: &str, name: &str) -> Option<String> {
    form_urlencoded::parse(query.as_bytes()).filter(|(k, _)| k == name).last().map(|(_, v)| v.into_owned())
}

/// All values of a key.
pub fn values(query: &str, name: &str) -> Vec<String> {
    form_urlencoded::parse(query.as_bytes()).filter(|(key, _)| key == name).map(|(_, value)| value.into_owned()).collect()
}

/// The values of all `namespace` and `namespace[]` keys. An empty list does not filter.
pub fn namespaces(query: &str) -> Vec<String> {
    let requested = form_urlencoded::parse(query.as_bytes()).filter(|(key, _)| key.trim_end_matches("[]") == "namespace");
    requested.map(|(_, value)| value.into_owned()).collect()
}

/// True for `?consistency=stale`: the control node reads its local state, regardless of its age.
pub fn stale(query: &str) -> Result<bool, QueryError> {
    match value(query, "consistency").as_deref() {
        None | Some("linearizable") => Ok(false),
        Some("stale") => Ok(true),
        Some(other) => {
            let reason = format!("'{other}' is not one of linearizable, stale");
            Err(QueryError { key: "consistency".to_owned(), reason })
        }
    }
}

/// The parsed value of a key. `None` if the key is absent.
pub fn parse_query_value<T: std::str::FromStr<Err: std::fmt::Display>>(query: &str, key: &str) -> Result<Option<T>, QueryError> {
    value(query, key).map(|text| parse_value(key, &text)).transpose()
}

fn parse_value<T: std::str::FromStr<Err: std::fmt::Display>>(key: &str, value: &str) -> Result<T, QueryError> {
    value.parse().map_err(|e: T::Err| QueryError { key: key.to_owned(), reason: e.to_string() })
}

fn parse_label(key: &str, value: &str) -> Result<(String, String), QueryError> {
    value
        .split_once('=')
        .map(|(k, v)| (k.to_owned(), v.to_owned()))
        .ok_or_else(|| QueryError { key: key.to_owned(), reason: format!("'{value}' is not key=value") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deployment_query_round_trips() {
        let query = DeploymentQuery {
            namespaces: vec!["a b".into(), "c&d".into()],
            statuses: vec![DeploymentStatus::Running, DeploymentStatus::CrashLoopBackOff],
            kind: Some(Kind::Job),
            labels: vec![("team".into(), "a=b".into())],
            node: Some("n1".into()),
            name: Some("web".into()),
        };
        assert_eq!(DeploymentQuery::parse(&query.encode()).unwrap(), query);
    }

    #[test]
    fn both_spellings_of_a_list_are_read() {
        let query = DeploymentQuery::parse("status=running&status[]=failed&other=1").unwrap();
        assert_eq!(query.statuses, [DeploymentStatus::Running, DeploymentStatus::Failed]);
    }

    #[test]
    fn a_bad_value_is_named() {
        let error = DeploymentQuery::parse("status=runing").unwrap_err();
        assert!(error.to_string().starts_with("query parameter 'status': 'runing' is not one of pending"), "{error}");
        assert!(LogQuery::parse("tail=x").is_err());
        assert!(stale("consistency=maybe").is_err());
    }

    #[test]
    fn log_and_event_queries_round_trip() {
        let logs =
            LogQuery { tail: Some(5), since: Some(Timestamp(1_000)), container: Some("ab".into()), index: Some(3), follow: true };
        assert_eq!(LogQuery::parse(&logs.encode()).unwrap(), logs);
        let events = EventQuery { level: Some(EventLevel::Warning), limit: Some(3), follow: false };
        assert_eq!(EventQuery::parse(&events.encode()).unwrap(), events);
        let (user, action) = (Some("a b".into()), Some("secret.*".into()));
        let outcome = Some(AuditOutcome::Refused);
        let audit = AuditQuery { limit: Some(7), since: Some(Timestamp(1_000)), user, action, outcome };
        assert_eq!(AuditQuery::parse(&audit.encode()).unwrap(), audit);
        assert!(AuditQuery::parse("limit=0").is_err() && AuditQuery::parse("limit=1001").is_err());
        let checks = HealthCheckQuery { latest: true, limit: Some(3) };
        assert_eq!(HealthCheckQuery::parse(&checks.encode()).unwrap(), checks);
        assert!(HealthCheckQuery::parse("limit=many").is_err());
    }

    #[test]
    fn a_search_round_trips_and_ignores_no_filter() {
        let text = "deployment=a&deployment=b&all=true&since=2026-01-01T00%3A00%3A00.000Z&until=2026-01-02T00%3A00%3A00.000Z\
                    &grep=a%2Bb&tail=3&container=1a2b&index=2";
        assert_eq!(LogSearchQuery::parse(text).unwrap().encode(), text);
        assert_eq!(LogSearchQuery::parse("follow=true").unwrap_err().key, "follow");
    }

    #[test]
    fn an_exec_query_round_trips() {
        let terminal = Some(TerminalSize { rows: 50, columns: 132 });
        let command = vec!["sh".to_owned(), "-c".to_owned(), "echo a&b; exit \"$1\"".to_owned(), String::new()];
        let query = ExecQuery { command, container: Some("ab".into()), stdin: true, terminal, window: Some(32) };
        assert_eq!(ExecQuery::parse(&query.encode()).unwrap(), query);
        let plain = ExecQuery::parse("command=ls&command[]=-l&tty&other=1").unwrap();
        assert_eq!((plain.command.len(), plain.terminal, plain.window), (2, Some(TerminalSize::USUAL), None));
        for bad in ["", "command=", "command=a&rows=0", "command=a&columns=70000", "command=a&window=65", "command=a&tty=maybe"] {
            assert!(ExecQuery::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_list_is_narrowed_to_namespaces_in_both_spellings() {
        assert_eq!(namespaces("namespace=a&x=1&namespace[]=b&namespace%5B%5D=c"), ["a", "b", "c"]);
        assert_eq!(namespaces("x=1"), Vec::<String>::new());
    }

    #[test]
    fn flags_may_be_bare() {
        assert_eq!(flag("force", "force"), Ok(true));
        assert_eq!(flag("force=false", "force"), Ok(false));
        assert_eq!(flag("", "force"), Ok(false));
    }
}
