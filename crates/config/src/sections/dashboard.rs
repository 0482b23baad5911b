//! The configuration of the dashboard on a control node.

use serde::{Deserialize, Serialize};

/// `[server.dashboard]`
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DashboardSection {
    /// Whether the control node serves the dashboard.
    pub enabled: bool,
    /// A separate address for browsers. Any text is accepted, because an invalid address must not prevent the start.
    pub listen_address: Option<String>,
}

impl Default for DashboardSection {
    fn default() -> Self {
        Self { enabled: true, listen_address: None }
    }
}
