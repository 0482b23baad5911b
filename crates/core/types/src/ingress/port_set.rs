//! A set of TCP ports in the ingress settings.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

const MAX_RANGES: usize = 256;
const EMPTY: &str = "none";

/// Ports and ranges of ports. The text is a list such as `25,5000-5999`, or `none`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortSet(BTreeSet<(u16, u16)>);

impl PortSet {
    /// The ports from 1024. Services of the host, such as SSH, use the lower ones.
    pub fn unprivileged() -> Self {
        Self([(1024, u16::MAX)].into())
    }

    /// Whether the set has the port.
    pub fn contains(&self, port: u16) -> bool {
        self.0.iter().any(|&(first, last)| (first..=last).contains(&port))
    }
}

impl FromStr for PortSet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim() == EMPTY {
            return Ok(Self::default());
        }
        let range = |item: &str| {
            let (first, last) = item.split_once('-').unwrap_or((item, item));
            let ends = first.trim().parse::<u16>().ok().zip(last.trim().parse::<u16>().ok());
            ends.filter(|&(first, last)| 0 < first && first <= last).ok_or_else(|| {
                format!("'{item}' is invalid: write ports from 1 to 65535 and ranges, such as 25,5000-5999, or write {EMPTY}")
            })
        };
        let ranges = text.split(',').map(range).collect::<Result<BTreeSet<_>, _>>()?;
        if ranges.len() > MAX_RANGES {
            return Err(format!("the list has more than {MAX_RANGES} entries: combine them into ranges"));
        }
        Ok(Self(ranges))
    }
}

impl fmt::Display for PortSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let item = |&(first, last): &(u16, u16)| if first == last { first.to_string() } else { format!("{first}-{last}") };
        if self.0.is_empty() { f.write_str(EMPTY) } else { f.write_str(&self.0.iter().map(item).collect::<Vec<_>>().join(",")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_contains_the_ends_of_its_ranges() {
        let set: PortSet = "5000-5999, 25".parse().unwrap();
        assert_eq!([22, 25, 4999, 5000, 5999, 6000].map(|port| set.contains(port)), [false, true, false, true, true, false]);
        assert_eq!(set.to_string(), "25,5000-5999");
        assert_eq!(PortSet::default().to_string().parse(), Ok(PortSet::default()));
    }

    #[test]
    fn invalid_lists_are_rejected() {
        let many = (1..=MAX_RANGES + 1).map(|port| port.to_string()).collect::<Vec<_>>().join(",");
        for text in ["", "0", "65536", "9-8", "1-", "1-2-3", "ssh", "1,,2", "none,1", &many] {
            assert!(text.parse::<PortSet>().is_err(), "{text}");
        }
    }
}
