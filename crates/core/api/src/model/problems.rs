//! Problems, silences and the timeline.

use ring_types::{Span, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::EventLevel;

/// The object of a problem or an event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Subject {
    /// Such as `deployment`, `route`, `volume` or `node`. Later releases can add kinds.
    pub kind: String,
    /// Namespace, if the object has one.
    pub namespace: Option<String>,
    /// Name. Empty for the cluster.
    pub name: String,
    /// The text for people, such as `shop/web` or `node h2`.
    pub title: String,
}

/// Something that is wrong now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct OpenProblem {
    /// A stable code, such as `worker_down`. Later releases can add codes.
    pub kind: String,
    /// Requests fail, or data is out of reach.
    pub critical: bool,
    /// The affected object.
    pub subject: Subject,
    /// Completes a sentence that begins with the title of the subject.
    pub summary: String,
    /// The cause. Can be empty.
    pub cause: String,
    /// The command that shows more, or the remedy.
    pub next_step: String,
    /// Start. Null in the first seconds, until the leader has stored it.
    pub since: Option<Timestamp>,
    /// The last release in the namespace before the start.
    pub release: Option<PriorRelease>,
    /// The problem sends no alert before this time.
    pub silenced_until: Option<Timestamp>,
}

/// The release before a problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PriorRelease {
    /// Name.
    pub name: String,
    /// Number.
    pub number: u64,
    /// Its user. Empty for an automatic rollback.
    pub author: String,
    /// Start time.
    pub created_at: Timestamp,
}

/// Holds back the alerts of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Silence {
    /// Such as `node/h2`, `deployment/shop/web`, `namespace/shop`, or `cluster` for all.
    pub target: String,
    /// End time.
    pub until: Timestamp,
    /// Name of the user who created the silence.
    pub author: String,
}

/// Body of `PUT /silences`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PutSilence {
    /// As in a silence. `NAMESPACE/NAME` stands for a deployment.
    pub target: String,
    /// At most 30 days. Zero ends the silence.
    pub duration: Span,
}

/// An entry of the timeline: one event, or equal ones in a short time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TimelineEvent {
    /// Id. A repetition keeps it.
    pub id: u64,
    /// Time of the first occurrence.
    pub at: Timestamp,
    /// Time of the last occurrence.
    pub last_at: Timestamp,
    /// Number of occurrences.
    pub count: u32,
    /// Severity.
    pub level: EventLevel,
    /// A stable code, such as `exit`, `memory_kill`, `release`, `action` or `problem`. Later releases can add codes.
    pub kind: String,
    /// The affected object.
    pub subject: Subject,
    /// Description for people.
    pub message: String,
    /// Name of the node of the last occurrence.
    pub node: Option<String>,
    /// Revision of the last change.
    pub version: u64,
}
