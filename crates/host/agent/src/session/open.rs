//! An open session, and the reasons for its end.

use std::sync::Arc;

use ring_proto::agent::v1::{AgentMessage, ControlMessage, Welcome};
use tokio::sync::mpsc;
use tonic::Streaming;

use crate::config::ControlConnector;

#[derive(Debug)]
pub(super) enum SessionEnd {
    /// The connection failed or was closed.
    Disconnected(String),
    /// The node was removed from the cluster, or belongs to another host.
    NodeRemoved(String),
}

/// A session after the welcome message.
pub(super) struct OpenSession {
    pub(super) inbound: Streaming<ControlMessage>,
    pub(super) outgoing: mpsc::Sender<AgentMessage>,
    pub(super) logs: mpsc::Sender<AgentMessage>,
    pub(super) welcome: Welcome,
    pub(super) connector: Arc<dyn ControlConnector>,
}
