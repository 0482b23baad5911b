//! Numbers, durations and sizes as Compose reads them.

use super::item::{Data, Item};

/// The text that a program receives for a value without quotes. Compose reads it as a number or date first, so `1.10` becomes
/// `1.1`, and `022` becomes `18`.
pub(crate) fn respell(written: &str) -> String {
    let shape: String = written.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    match shape.as_str() {
        "0000-00-00" => return format!("{written} 00:00:00 +0000 UTC"),
        "0000-00-00T00:00:00Z" | "0000-00-00 00:00:00" => return format!("{} {} +0000 UTC", &written[..10], &written[11..19]),
        _ => {}
    }
    if !shape.starts_with(['0', '+', '-', '.']) {
        return written.to_owned();
    }
    let digits = written.replace('_', "");
    integer(&digits).map(|number| number.to_string()).or_else(|| float(&digits)).unwrap_or_else(|| written.to_owned())
}

fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_lowercase();
    let prefixed = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let (digits, radix) = prefixed.into_iter().find_map(|(prefix, radix)| Some((unsigned.strip_prefix(prefix)?, radix)))?;
    let amount = i128::from(u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?);
    Some(if text.starts_with('-') { -amount } else { amount })
}

fn float(text: &str) -> Option<String> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    let exponent: i32 = exponent.parse().ok()?;
    Some(if (-4..6).contains(&exponent) { number.to_string() } else { format!("{mantissa}e{exponent:+03}") })
}

/// File permissions: a number of YAML, or octal digits in quotes.
pub(crate) fn mode(item: &Item) -> Option<u32> {
    let mode = match &item.data {
        Data::Plain(text) => respell(text.as_str()).parse(),
        _ => u32::from_str_radix(item.as_str().trim_start_matches("0o"), 8),
    };
    mode.ok().filter(|mode| *mode <= 0o7777)
}

/// A duration such as `1m0.5s` in milliseconds, rounded up.
pub(crate) fn milliseconds(written: &str) -> Option<u64> {
    let (mut total, mut rest) = (0.0, if written == "0" { "" } else { written });
    while !rest.is_empty() {
        let (amount, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, tail) = tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        let nanoseconds = match unit {
            "ns" => 1.0,
            "us" | "µs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            "d" => 86_400e9,
            "w" => 604_800e9,
            _ => return None,
        };
        total += amount.parse::<f64>().ok().filter(|amount| *amount >= 0.0)? * nanoseconds;
        rest = tail;
    }
    Some((total.round() as u64).div_ceil(1_000_000))
}

/// A size such as `1.5gb` in bytes. All units of Compose are powers of 1024.
pub(crate) fn bytes(written: &str) -> Option<u64> {
    let lower = written.to_lowercase();
    let (amount, unit) = lower.split_at(lower.find(char::is_alphabetic).unwrap_or(lower.len()));
    let power = ["", "k", "m", "g", "t"].iter().position(|one| matches!(unit.strip_prefix(one), Some("" | "b" | "i" | "ib")))?;
    Some((amount.trim().parse::<f64>().ok()? * 1024f64.powi(power as i32)) as u64)
}
