//! The health of an instance. Only its changes are replicated; probe results stay on the node.

use serde::{Deserialize, Serialize};

/// The health of one instance, as its node reports it. Each report replaces the previous one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// All readiness checks have passed for their `min_healthy_time`. Without such checks, it says that nothing is unproven, and
    /// does not affect requests.
    pub ready: bool,
    /// Checks that failed `threshold` times in a row, in the order of the specification.
    pub failing: Vec<FailingCheck>,
    /// A check without `readiness` or a port of a route that has not passed yet, for people. No update and no wait counts the
    /// instance until then. The text is empty during a normal start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unproven: Option<String>,
    /// The instance passes the check `primary`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_primary: bool,
}

/// A health check that failed `threshold` times in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingCheck {
    /// Index of the check in the specification.
    pub check: u32,
    /// The result of the last failed probe, for people.
    pub message: String,
}

/// What the cluster knows about the TCP sockets of a worker without checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    /// The instances that this one replaces listen, so it is not ready before it does.
    Awaited,
    /// The instance has listened on an address that others can reach.
    Seen,
    /// The agent cannot see the sockets of the instance.
    Hidden,
}
