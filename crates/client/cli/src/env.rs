//! Environment variables.

use std::ffi::OsStr;

/// Reads a non-empty environment variable, and removes the white space that files and pipes add.
pub(crate) fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

pub(crate) fn is_ci() -> bool {
    is_enabled(std::env::var_os("CI").as_deref())
}

fn is_enabled(variable: Option<&OsStr>) -> bool {
    variable.is_some_and(|value| !value.is_empty() && value != "0" && !value.eq_ignore_ascii_case("false"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ci_is_detected_from_the_environment() {
        for (value, ci) in [("true", true), ("1", true), ("woodpecker", true), ("", false), ("0", false), ("False", false)] {
            assert_eq!(is_enabled(Some(OsStr::new(value))), ci, "{value}");
        }
        assert!(!is_enabled(None));
    }
}
