//! The artifacts of jobs.

use ring_types::image::Blob;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The artifacts of one index of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobArtifacts {
    /// It is 0 for a job without indexes.
    pub index: u32,
    /// Digest and size of the tar archive. Null if the index has no artifacts.
    pub archive: Option<Blob>,
    /// Why the index has no artifacts.
    pub message: Option<String>,
}
