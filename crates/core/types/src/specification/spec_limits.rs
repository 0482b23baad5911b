//! The limits of specifications. The validation enforces them, and the manifest reference and the schemas show them.
//!
//! The first three belong to [`crate::validate`], whose results must never change.

/// A higher number in one deployment is usually a mistake.
pub const MAX_REPLICAS: u32 = 10_000;
/// The state keeps all attempts of a job and their output.
pub const MAX_RETRIES: u32 = 100;
/// A higher number is usually a mistake.
pub const MAX_DEPENDENCIES: usize = 100;

/// A higher limit of a concurrency group is usually a mistake.
pub const MAX_GROUP_LIMIT: u32 = 10_000;
/// Maximum number of GPUs of one instance.
pub const MAX_GPUS: u32 = 64;
/// Maximum number of entries in each list or map of the container options.
pub const MAX_CONTAINER_ENTRIES: usize = 100;
/// Maximum number of namespaces in `network.allow_from`.
pub const MAX_ALLOW_FROM: usize = 100;
/// Entries of `network.aliases`.
pub const MAX_ALIASES: usize = 100;
/// Entries of `network.join`, and of `network.join_internal`.
pub const MAX_NETWORKS: usize = 100;
