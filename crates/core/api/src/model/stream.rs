//! Log lines and events.

use ring_types::{DeploymentId, InstanceId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The output stream of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LogStream {
    /// Standard output.
    #[default]
    Stdout,
    /// Standard error.
    Stderr,
}

words!(LogStream { Stdout = "stdout", Stderr = "stderr" });

/// A line of output. Lines longer than 16 KiB are split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogLine {
    /// Id of the instance.
    pub instance: InstanceId,
    /// Name of the node.
    #[serde(default)]
    pub node: String,
    /// Time of the line, as the runtime recorded it.
    #[serde(default)]
    pub timestamp: Option<Timestamp>,
    /// Output stream.
    #[serde(default)]
    pub stream: LogStream,
    /// The line without its line break. Bytes that are not UTF-8 are replaced by U+FFFD.
    pub line: String,
    /// The exact bytes in base64. Only if they are not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<String>,
    /// The line continues in the next one of the same instance and stream.
    #[serde(default, skip_serializing_if = "is_false")]
    pub partial: bool,
    /// Older output is missing, because the runtime has deleted it or the reply has reached its maximum size.
    #[serde(default, skip_serializing_if = "is_false")]
    pub gap: bool,
    /// Index of a parallel job. Absent if the request selects an instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u32>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it with a reference")]
const fn is_false(value: &bool) -> bool {
    !*value
}

/// An instance whose output is missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogGap {
    /// Id of the instance.
    pub instance: InstanceId,
    /// Name of the node.
    pub node: String,
    /// Why the output is missing.
    pub reason: String,
    /// The output no longer exists, so a later request cannot return it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
}

/// The instances whose output is missing from a reply. The header `Ring-Logs-Incomplete` contains them as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogGaps {
    /// At most 100 instances.
    pub gaps: Vec<LogGap>,
    /// Number of further instances.
    #[serde(default)]
    pub more: u32,
}

/// An item of a log stream.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Fields")]
pub enum LogItem {
    /// A line.
    Line(LogLine),
    /// The output of an instance is currently not available. ring continues to try.
    Gap(LogGap),
}

/// The fields of both variants. One pass takes half the time of trying each variant.
#[derive(Deserialize)]
struct Fields {
    instance: InstanceId,
    #[serde(default)]
    node: String,
    #[serde(default)]
    timestamp: Option<Timestamp>,
    #[serde(default)]
    stream: LogStream,
    #[serde(default)]
    line: Option<String>,
    #[serde(default)]
    bytes: Option<String>,
    #[serde(default)]
    partial: bool,
    #[serde(default)]
    gap: bool,
    #[serde(default)]
    index: Option<u32>,
    #[serde(default)]
    reason: Option<String>,
    #[serde(default)]
    deleted: bool,
}

impl TryFrom<Fields> for LogItem {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, Self::Error> {
        let Fields { instance, node, timestamp, stream, line, bytes, partial, gap, index, reason, deleted } = fields;
        match (line, reason) {
            (Some(line), _) => Ok(Self::Line(LogLine { instance, node, timestamp, stream, line, bytes, partial, gap, index })),
            (None, Some(reason)) => Ok(Self::Gap(LogGap { instance, node, reason, deleted })),
            (None, None) => Err("the item has neither a line nor a reason"),
        }
    }
}

/// The severity of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EventLevel {
    /// Normal operation.
    #[default]
    Info,
    /// A possible problem.
    Warning,
    /// A failure.
    Error,
}

words!(EventLevel { Info = "info", Warning = "warning", Error = "error" });

/// An event of a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeploymentEvent {
    /// Id. It increases with each event of the deployment.
    pub id: u64,
    /// Id of the deployment.
    pub deployment_id: DeploymentId,
    /// Time of the event.
    pub timestamp: Timestamp,
    /// Severity.
    #[serde(default)]
    pub level: EventLevel,
    /// Stable code of the event, such as `status_changed`, `placed` or `exited`.
    pub kind: String,
    /// Description for people.
    pub message: String,
    /// Id of the instance, if the event concerns one.
    #[serde(default)]
    pub instance: Option<InstanceId>,
    /// Name of the node, if the event concerns one.
    #[serde(default)]
    pub node: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSTANCE: &str = "00000000-0000-0000-0000-000000000001";

    #[test]
    fn a_line_without_marks_is_a_whole_line() {
        let text = format!(r#"{{"instance":"{INSTANCE}","line":"a"}}"#);
        let Ok(LogItem::Line(line)) = serde_json::from_str(&text) else { panic!("expected a line") };
        assert_eq!((line.line.as_str(), line.bytes, line.partial, line.gap), ("a", None, false, false));
    }

    #[test]
    fn an_entry_with_a_reason_and_no_line_is_a_gap() {
        let text = format!(r#"{{"instance":"{INSTANCE}","node":"a1","reason":"away"}}"#);
        assert!(matches!(serde_json::from_str(&text), Ok(LogItem::Gap(gap)) if gap.reason == "away"));
        assert!(serde_json::from_str::<LogItem>(&format!(r#"{{"instance":"{INSTANCE}"}}"#)).is_err());
    }
}
