//! Counts in messages.

use std::fmt::Display;

/// A number with its noun: `1 instance`, `2 log entries`. The noun must have a regular plural. Texts that the state machine stores
/// must not use this function, because its rules can change.
#[doc(hidden)]
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    match noun.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'o', 'u'])) {
        _ if count == "1" => format!("1 {noun}"),
        Some(stem) => format!("{count} {stem}ies"),
        None => format!("{count} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::counted;

    #[test]
    fn only_one_has_the_singular() {
        assert_eq!([0, 1, 11].map(|count| counted(count, "job")), ["0 jobs", "1 job", "11 jobs"]);
        assert_eq!(
            [counted(1, "log entry"), counted(2, "log entry"), counted(2, "key")],
            ["1 log entry", "2 log entries", "2 keys"]
        );
    }
}
