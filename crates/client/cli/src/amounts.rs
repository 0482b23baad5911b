//! Sizes and counts for people.

use ring_types::Memory;
pub(crate) use ring_types::counted;

/// Formats bytes with one decimal, in the largest unit that does not exceed them.
pub(crate) fn format_bytes(bytes: u64) -> String {
    const UNITS: [(&str, u64); 4] = [("Ti", 1 << 40), ("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let unit = UNITS.iter().find(|(_, scale)| bytes >= *scale);
    unit.map_or_else(|| bytes.to_string(), |(name, scale)| format!("{}.{}{name}", bytes / scale, bytes % scale * 10 / scale))
}

/// As [`format_bytes`], for a sentence, in which a bare number would have no meaning.
pub(crate) fn format_size(bytes: u64) -> String {
    format!("{}B", format_bytes(bytes))
}

/// Formats an amount of memory so that a manifest reads the same bytes, with the largest unit that needs no fraction. The API
/// writes only whole binary units, so `500M` and `0.1Gi` arrive as bytes. A text that is no amount stays unchanged.
pub(crate) fn exact_memory(text: &str) -> String {
    const UNITS: [(&str, u64); 8] = [
        ("Ti", 1 << 40),
        ("T", 1_000_000_000_000),
        ("Gi", 1 << 30),
        ("G", 1_000_000_000),
        ("Mi", 1 << 20),
        ("M", 1_000_000),
        ("Ki", 1 << 10),
        ("K", 1000),
    ];
    let Ok(Memory(bytes @ 1..)) = text.parse::<Memory>() else { return text.to_owned() };
    let whole =
        UNITS.iter().filter(|(_, scale)| bytes.is_multiple_of(*scale)).map(|(unit, scale)| format!("{}{unit}", bytes / scale));
    // The parser rounds a fraction up to whole bytes, so rounding down finds the written digits.
    let fractions = UNITS.iter().map(|(unit, scale)| {
        let hundredths = format!("{:02}", bytes % scale * 100 / scale);
        format!("{}.{}{unit}", bytes / scale, hundredths.trim_end_matches('0'))
    });
    whole.chain(fractions).find(|form| form.parse::<Memory>() == Ok(Memory(bytes))).unwrap_or_else(|| text.to_owned())
}

/// Whether a field of a deployment with this path contains an amount of memory. `shm_size` is excluded, because a manifest reads all
/// its units as powers of 1024.
pub(crate) fn is_memory_field(path: &str) -> bool {
    matches!(path, "resources.limits.memory" | "resources.requests.memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_readable() {
        assert_eq!([0, 1023, 1536, 24_681_188 << 10, 3 << 40].map(format_bytes), ["0", "1023", "1.5Ki", "23.5Gi", "3.0Ti"]);
    }

    #[test]
    fn memory_has_the_largest_exact_unit() {
        for (written, shown) in [
            ("1.5Gi", "1536Mi"),
            ("0.5Gi", "512Mi"),
            ("2G", "2G"),
            ("1.5G", "1500M"),
            ("0.1Gi", "0.1Gi"),
            ("1.05Gi", "1.05Gi"),
            ("1234567", "1234567"),
            ("0", "0"),
        ] {
            assert_eq!(exact_memory(&written.parse::<Memory>().unwrap().to_string()), shown);
        }
    }
}
