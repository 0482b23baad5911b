//! The conditions for a start and for restarts.

use ring_types::{Dependency, DependencyCondition, Name, RestartPolicy};

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::Words;
use crate::manifest::table::shape::{DURATION, NAME, integer};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, table};

table! {
    RESTART: RestartPolicy = RestartPolicy { max, backoff, max_backoff },
    "Restart",
    "The texts `always` and `unless-stopped` mean the defaults. `no` means `max: 0`.";
    "max": integer(0, RestartPolicy::UNLIMITED), "no limit",
        "Only for workers. Maximum number of restarts of one replica without a healthy period. Then it stays stopped.", max;
    "backoff": DURATION, "`1s`", "First delay. It doubles with each restart.", backoff;
    "max_backoff": DURATION, "`1m`", "Maximum delay.", max_backoff;
}

impl FromNode for RestartPolicy {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        RESTART.parse(Self::default(), reader, node, at)
    }
}

table! {
    DEPENDENCY: Dependency = Dependency { deployment, condition }, "Dependency", "";
    "deployment": NAME, REQUIRED, "Name of a deployment in the same namespace.", deployment, read name_as_text;
    "condition": Words(DependencyCondition::WORDS), "`completed`",
        "Required state: a completed job, or a running worker.", condition;
}

impl FromNode for Dependency {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        DEPENDENCY.parse(Self { deployment: String::new(), condition: DependencyCondition::default() }, reader, node, at)
    }
}

/// Reads a name for a field that stores a text.
fn name_as_text(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<String> {
    Name::from_node(reader, node, at).map(|name| name.as_str().to_owned())
}
