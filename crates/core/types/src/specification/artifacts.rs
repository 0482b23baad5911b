//! The places and the limits of the files that a job passes on.

/// The limits apply to one attempt.
pub struct Artifacts;

impl Artifacts {
    /// A job finds the artifacts of each dependency in a folder below this one.
    pub const INPUT: &'static str = "/artifacts";
    pub const MAX_BYTES: u64 = 16 << 30;
    /// Files, folders and links.
    pub const MAX_FILES: u64 = 1_000_000;
    /// Each index has a row in the state, and a dependent downloads all.
    pub const MAX_COMPLETIONS: u32 = 1_000;
}
