//! The conditions for a start, for restarts and for updates.

use ring_types::spec_limits::MAX_REPLICAS;
use ring_types::{DependencySpec, Name, Prerequisite, RestartOn, RestartPolicy, UpdateOrder, UpdatePolicy};

use super::release::CANARY;
use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Boolean, Either, Words};
use crate::manifest::table::shape::{DURATION, NAME, PERCENTAGE, integer};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, table, unless_default};

#[derive(Default)]
pub(crate) struct RestartFields {
    pub(super) on: RestartOn,
    pub(super) policy: RestartPolicy,
}

table! {
    RESTART: RestartFields = RestartFields { on, policy: RestartPolicy { max, backoff, max_backoff } },
    "Restart",
    "The texts `always` and `unless-stopped` mean the defaults. `no` means `max: 0`.";
    "on": Words(RestartOn::WORDS), "`always`",
        "Only for workers. The exits after which a replica starts again. With `failure` and `never`, exit code 0 completes it. \
         ring still replaces an instance that a drain or the failure of a host has ended.", on, write unless_default;
    "max": integer(0, RestartPolicy::UNLIMITED), "no limit",
        "Only for workers. Maximum number of restarts of one replica without a healthy period. Then it stays stopped.", max;
    "backoff": DURATION, "`1s`", "First delay. It doubles with each restart.", backoff;
    "max_backoff": DURATION, "`1m`", "Maximum delay.", max_backoff;
}

impl FromNode for RestartFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        RESTART.parse(Self::default(), reader, node, at)
    }
}

table! {
    UPDATE: UpdatePolicy = UpdatePolicy { parallelism, order, deadline, canary, stop_delay },
    "Update",
    "The pace of [rolling updates](workers.md#rolling-updates). A change of these fields replaces no instance.";
    "parallelism": Either(&[integer(1, MAX_REPLICAS), PERCENTAGE]), "1",
        "Maximum number of slots that are replaced at the same time. A percentage of the replicas is rounded up.", parallelism;
    "order": Words(UpdateOrder::WORDS), "`start_first`",
        "With `stop_first`, the old instance of a slot ends before the new one starts. Slots with data always stop first.", order;
    "deadline": DURATION, "the setting of the control node, `10m`",
        "The update fails if no further instance becomes ready within this time plus `start_period`.", deadline;
    "stop_delay": DURATION, "until it has no clients, up to `2s`",
        "Fixed time between the removal of an instance from routes and names, and its SIGTERM. At most `5m`.", stop_delay;
    "canary": CANARY.shape(), "none", "The update continues only after a trial of the new version.", canary;
}

impl FromNode for UpdatePolicy {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        UPDATE.parse(Self::default(), reader, node, at)
    }
}

table! {
    DEPENDENCY: DependencySpec = DependencySpec { deployment, condition, restart }, "Dependency", "";
    "deployment": NAME, REQUIRED, "Name of a deployment in the same namespace.", deployment, read name_as_text;
    "condition": Words(Prerequisite::WORDS), "`completed`",
        "Required state: a completed job, a ready instance, a started process that need not be ready, or a worker whose newest \
         version has replaced all others.",
        condition;
    "restart": Boolean, "`false`", "A worker restarts after each update and restart of the dependency.", restart, write unless_default;
}

impl FromNode for DependencySpec {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        DEPENDENCY.parse(Self { deployment: String::new(), condition: Prerequisite::default(), restart: false }, reader, node, at)
    }
}

/// Reads a name for a field that stores a text.
pub(super) fn name_as_text(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<String> {
    Name::from_node(reader, node, at).map(|name| name.as_str().to_owned())
}
