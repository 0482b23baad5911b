//! The limits of a manifest.

/// Maximum number of deployments in a manifest.
pub const MAX_DEPLOYMENTS: usize = 1000;
/// Maximum number of reported errors. The others are only counted.
pub const MAX_MISTAKES: usize = 100;
/// Maximum nesting of a manifest.
pub(crate) const MAX_DEPTH: usize = 64;
/// Maximum number of values in a manifest, and of values from aliases.
pub(crate) const MAX_NODES: usize = 100_000;
/// Maximum number of YAML documents in a manifest.
pub(crate) const MAX_DOCUMENTS: usize = 1000;
