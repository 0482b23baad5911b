//! Runs moves, backups, restores and scheduled snapshots on the leader. Agents read and write the data, and the state machine
//! checks each step. `docs/design/data.md#transfers` gives the reasons.
//!
//! Moves and updates both fetch images before their instances exist, so that loop is here too.

// The futures of the store and of agent sessions have deeply nested types.
#![recursion_limit = "256"]

mod backups;
mod cluster;
mod image_copies;
mod images;
mod leader;
mod marks;
mod moves;
mod repository;
mod run;
mod snapshots;
mod stream;
mod target_folders;

pub use cluster::Cluster;
pub use images::fetch_ahead;
pub use leader::{IMPORT_REPORT_INTERVAL, run};
pub use repository::{BucketKeys, verify_target};
pub use stream::{new_data, stream_request, volume_data};
