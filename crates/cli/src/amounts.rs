//! Sizes and counts for people.

use std::fmt::Display;

/// Formats bytes with one decimal, in the largest unit that does not exceed them.
pub(crate) fn format_bytes(bytes: u64) -> String {
    const UNITS: [(&str, u64); 4] = [("Ti", 1 << 40), ("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let unit = UNITS.iter().find(|(_, scale)| bytes >= *scale);
    unit.map_or_else(|| bytes.to_string(), |(name, scale)| format!("{}.{}{name}", bytes / scale, bytes % scale * 10 / scale))
}

/// A number with its noun: `1 instance`, `2 instances`. The plural of the noun must end in a plain `s`.
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_counts_are_readable() {
        assert_eq!([0, 1023, 1536, 24_681_188 << 10, 3 << 40].map(format_bytes), ["0", "1023", "1.5Ki", "23.5Gi", "3.0Ti"]);
        assert_eq!([0, 1, 11].map(|count| counted(count, "job")), ["0 jobs", "1 job", "11 jobs"]);
    }
}
