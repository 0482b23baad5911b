//! Amounts of CPU and memory.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Thousandths of a processor. Written as `500m`, `1` or `0.5`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cpu(pub u64);

/// Bytes. Written as a number, with an optional unit: `Ki Mi Gi Ti` (powers of 1024) or `K M G T` (powers of 1000). Fractions
/// need a unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Memory(pub u64);

/// The text is not an amount.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// Not an amount of CPU.
    #[error("'{0}' is not an amount of cpu: write \"500m\", \"1\" or \"0.5\"")]
    Cpu(String),
    /// Not an amount of memory.
    #[error(
        "'{0}' is not an amount of memory: write bytes or a number with Ki, Mi, Gi, K, M or G, such as \"512Mi\" or \"0.5Gi\""
    )]
    Memory(String),
}

impl Cpu {
    /// A regular expression for the text form.
    pub const PATTERN: &str = r"^[0-9]+(m|\.[0-9]{1,3})?$";
}

impl Memory {
    /// A regular expression for the text form.
    pub const PATTERN: &str = r"^[0-9]+((\.[0-9]{1,9})? ?[KMGT]i?)?$";
    /// The smallest micro-VM with the kernel of a distribution, which needs more than half of it to boot.
    pub const MIN_GUEST: Self = Self(160 << 20);
}

impl FromStr for Cpu {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, QuantityError> {
        let fail = || QuantityError::Cpu(text.to_owned());
        let text_trimmed = text.trim();
        if let Some(millis) = text_trimmed.strip_suffix('m') {
            return millis.parse().map(Self).map_err(|_| fail());
        }
        let (whole, fraction) = text_trimmed.split_once('.').unwrap_or((text_trimmed, "0"));
        let digits = |s: &str| !s.is_empty() && s.bytes().all(|b| b.is_ascii_digit());
        if !digits(whole) || !digits(fraction) || fraction.len() > 3 {
            return Err(fail());
        }
        let thousandths: u64 = format!("{fraction:0<3}").parse().map_err(|_| fail())?;
        let whole: u64 = whole.parse().map_err(|_| fail())?;
        whole.checked_mul(1000).and_then(|w| w.checked_add(thousandths)).map(Self).ok_or_else(fail)
    }
}

impl fmt::Display for Cpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_multiple_of(1000) { write!(f, "{}", self.0 / 1000) } else { write!(f, "{}m", self.0) }
    }
}

const SUFFIXES: [(&str, u64); 8] = [
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
    ("Ti", 1 << 40),
    ("K", 1000),
    ("M", 1_000_000),
    ("G", 1_000_000_000),
    ("T", 1_000_000_000_000),
];

impl FromStr for Memory {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, QuantityError> {
        let fail = || QuantityError::Memory(text.to_owned());
        let trimmed = text.trim();
        let (number, scale) = SUFFIXES
            .iter()
            .find_map(|(suffix, scale)| trimmed.strip_suffix(suffix).map(|number| (number, *scale)))
            .unwrap_or((trimmed, 1));
        let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), "0"));
        let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
        let is_fraction = digits(fraction) && fraction.len() <= MAX_DECIMALS && (scale > 1 || !number.contains('.'));
        if !digits(whole) || !is_fraction {
            return Err(fail());
        }
        let whole: u64 = whole.parse().map_err(|_| fail())?;
        let fraction: u128 = format!("{fraction:0<MAX_DECIMALS$}").parse().map_err(|_| fail())?;
        let part = (fraction * u128::from(scale)).div_ceil(10u128.pow(MAX_DECIMALS as u32)) as u64;
        whole.checked_mul(scale).and_then(|bytes| bytes.checked_add(part)).map(Self).ok_or_else(fail)
    }
}

/// The maximum number of decimal places of an amount of memory.
const MAX_DECIMALS: usize = 9;

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = SUFFIXES[..4].iter().rev().find(|(_, scale)| self.0 >= *scale && self.0.is_multiple_of(*scale));
        match found {
            Some((suffix, scale)) => write!(f, "{}{suffix}", self.0 / scale),
            None => write!(f, "{}", self.0),
        }
    }
}

macro_rules! text_serde {
    ($($name:ident),*) => {$(
        impl Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    )*};
}

text_serde!(Cpu, Memory);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_reads_every_form() {
        for (text, millis) in [("500m", 500), ("1", 1000), ("0.5", 500), ("2", 2000), ("0.125", 125)] {
            assert_eq!(text.parse::<Cpu>().unwrap(), Cpu(millis), "{text}");
        }
        for bad in ["", "m", "1.", ".5", "-1", "1e3", "0.1234", "1 core"] {
            assert!(bad.parse::<Cpu>().is_err(), "{bad}");
        }
    }

    #[test]
    fn memory_reads_every_form() {
        for (text, bytes) in [("4Gi", 4 << 30), ("512Mi", 512 << 20), ("1024", 1024), ("1K", 1000), ("2G", 2_000_000_000)] {
            assert_eq!(text.parse::<Memory>().unwrap(), Memory(bytes), "{text}");
        }
        for (text, bytes) in [("0.5Gi", 512 << 20), ("1.5Mi", 3 << 19), ("0.1K", 100), ("0.3Ki", 308), ("2.0Gi", 2 << 30)] {
            assert_eq!(text.parse::<Memory>().unwrap(), Memory(bytes), "{text}");
        }
        for bad in ["", "Gi", ".5Gi", "1.Gi", "1.5", "1.0", "0.0000000001Gi", "+1", "-1", "4GB", "99999999999Ti"] {
            assert!(bad.parse::<Memory>().is_err(), "{bad}");
        }
        assert_eq!(Memory(4 << 30).to_string(), "4Gi");
    }
}
