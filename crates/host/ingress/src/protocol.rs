//! The protocol on the socket of an ingress process.
//!
//! Different releases use it during an upgrade. So names must stay, and new fields need defaults, also in the view.

use std::time::Duration;

use ring_daemon::Watchdog;
use ring_types::ingress::IngressUpdate;
use serde::{Deserialize, Serialize};

pub(crate) const WATCHDOG: Watchdog = Watchdog { period: Duration::from_secs(1), seconds: 15 };
/// The longest drain without a successor.
pub(crate) const STOP_DRAIN: Duration = Duration::from_secs(30);

/// The first frame of each connection. A process sends it only after it has taken over.
#[derive(Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) identity: String,
    pub(crate) draining: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Has no answer.
    Update(IngressUpdate),
    /// The answer is `null`. A draining process closes the connection instead.
    Serving,
    /// The answer is an `IngressStatus`.
    Status,
    /// The answers are the view and the listening descriptors. The process continues to serve.
    Handover,
    /// A successor serves. The answer is `null`, and a repetition has no effect.
    Drain,
    /// The answer is a `TrafficReport`.
    Traffic,
    /// The answer is true if a route or a request uses one of the instances.
    Uses(Vec<ring_types::InstanceId>),
}
