//! How a process without a driver lets a frozen instance continue.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The steps have no effect on an instance that is not frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ThawPlan {
    /// An HTTP request without a body to a Unix socket.
    Request { socket: PathBuf, method: String, path: String },
    /// Thaws the control group, and continues all processes below the supervisors.
    Processes { group: Option<PathBuf>, supervisors: Vec<i32> },
}
