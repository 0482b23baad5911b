//! Environment variables.

/// Reads a non-empty environment variable, and removes the white space that files and pipes add.
pub(crate) fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}
