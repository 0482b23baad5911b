//! An open session, and the reasons for its end.

use std::sync::Arc;
use std::time::Duration;

use ring_proto::agent::v1::{AgentMessage, ControlMessage, Goodbye, Welcome};
use tokio::sync::mpsc;
use tokio::time::{Interval, MissedTickBehavior, interval};
use tonic::Streaming;

use super::marks::Marks;
use crate::config::ControlConnector;

/// Limits of the heartbeat interval that a control node may request.
const HEARTBEAT_LIMITS: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(30));

#[derive(Debug)]
pub(super) enum SessionEnd {
    /// The connection failed or was closed.
    Disconnected(String),
    /// The node was removed from the cluster, or belongs to another host.
    NodeRemoved(String),
}

impl From<Goodbye> for SessionEnd {
    fn from(goodbye: Goodbye) -> Self {
        if goodbye.fatal { Self::NodeRemoved(goodbye.reason) } else { Self::Disconnected(format!("goodbye: {}", goodbye.reason)) }
    }
}

/// A session after the welcome message.
pub(super) struct OpenSession {
    pub(super) inbound: Streaming<ControlMessage>,
    pub(super) outgoing: mpsc::Sender<AgentMessage>,
    pub(super) logs: mpsc::Sender<AgentMessage>,
    pub(super) welcome: Welcome,
    pub(super) connector: Arc<dyn ControlConnector>,
    pub(super) marks: Arc<Marks>,
}

impl OpenSession {
    pub(super) fn heartbeat_ticks(&self) -> Interval {
        let requested = Duration::from_millis(self.welcome.heartbeat_interval_ms);
        let mut ticks = interval(requested.clamp(HEARTBEAT_LIMITS.0, HEARTBEAT_LIMITS.1));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks
    }
}
