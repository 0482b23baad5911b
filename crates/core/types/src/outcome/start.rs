//! What an agent reports about an instance that has not started.

use serde::{Deserialize, Serialize};

/// The cause of a failed start, where it changes a decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// The node lacks the data that earlier instances have written.
    DataMissing,
    /// The image or the node does not have the user or its group.
    UnknownUser,
    /// An upload would overwrite or delete files that an instance has changed.
    UploadConflict,
    /// The version would look for its data at another path.
    DataMoved,
    /// A later attempt can succeed.
    #[default]
    #[serde(other)]
    Other,
}

impl Obstacle {
    /// Each further start of this version would fail in the same way.
    pub const fn is_permanent(self) -> bool {
        matches!(self, Self::UnknownUser | Self::UploadConflict | Self::DataMoved)
    }
}

/// The downloaded part of an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PullProgress {
    pub bytes: u64,
    /// The size of the layers whose download has begun. 0 while it is unknown.
    pub total: u64,
}
