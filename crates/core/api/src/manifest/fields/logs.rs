//! The places for the output of a deployment.

use ring_types::LogPolicy;

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::Boolean;
use crate::manifest::table::{FieldPath, FromNode, Reader, table};

table! {
    LOGS: LogPolicy = LogPolicy { archive, export, live },
    "Logs",
    "Switch the first two off for output that must not [outlive its instance](logs.md).";
    "archive": Boolean, "`true`", "The node keeps the output of removed instances.", archive;
    "export": Boolean, "`true`", "A node with `[server.telemetry.workload_logs]` sends the output to its collector.", export;
    "live": Boolean, "`false`", "`ring run` sets this. The job keeps pace with one reader of its [exact output](logs.md#exact-output).", live;
}

impl FromNode for LogPolicy {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        LOGS.parse(Self::default(), reader, node, at)
    }
}
