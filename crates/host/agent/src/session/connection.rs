//! The state of the connection, as other parts of the agent see it.

use ring_types::Epoch;

/// Connection of the agent to the control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    /// Address of the control node of the current session.
    pub control_node: Option<String>,
    /// Name of this node, from the last welcome message.
    pub node_name: String,
    /// Epoch of the latest session.
    pub epoch: Option<Epoch>,
}
