//! The incarnation of a cluster.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How often a cluster was restored or recovered, with a random tag. The tag distinguishes independent restores of the same
/// snapshot. Control nodes of different incarnations reject each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct ClusterIncarnation(pub u64);

impl ClusterIncarnation {
    /// The incarnation of a cluster that was never restored or recovered.
    pub const FIRST: Self = Self(0);

    /// The number without the tag. It starts at 1.
    pub const fn number(self) -> u64 {
        (self.0 >> 32) + 1
    }

    /// The next incarnation. `tag` has to be random.
    #[must_use]
    pub const fn after(self, tag: u32) -> Self {
        Self((self.number() << 32) | tag as u64)
    }

    /// Checks that a node of this incarnation may obey a control node of the `offered` one.
    ///
    /// # Errors
    /// The reason and the next step, unless `offered` is the same incarnation or has a higher number.
    pub fn check_control_node(self, offered: Self) -> Result<(), String> {
        if offered == self || offered.number() > self.number() {
            return Ok(());
        }
        Err(format!(
            "the control node has generation {offered}, but the node follows {self}, from another restore or recovery; stop the \
             control node, and if it has the cluster that you want to keep, give it a higher generation with \
             `ring cluster recover`"
        ))
    }

    const fn tag(self) -> u64 {
        self.0 & 0xffff_ffff
    }
}

impl fmt::Display for ClusterIncarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::FIRST { f.write_str("1") } else { write!(f, "{}-{:08x}", self.number(), self.tag()) }
    }
}

/// The text is not a cluster incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a cluster generation: expected a value such as 1 or 2-0a1b2c3d")]
pub struct ClusterIncarnationError;

impl FromStr for ClusterIncarnation {
    type Err = ClusterIncarnationError;

    fn from_str(text: &str) -> Result<Self, ClusterIncarnationError> {
        if text == "1" {
            return Ok(Self::FIRST);
        }
        let (number, tag) = text.split_once('-').ok_or(ClusterIncarnationError)?;
        let (number, tag) = (number.parse::<u32>().ok(), u32::from_str_radix(tag, 16).ok());
        let (Some(number @ 2..), Some(tag)) = (number, tag) else { return Err(ClusterIncarnationError) };
        Ok(Self((u64::from(number - 1) << 32) | u64::from(tag)))
    }
}

impl From<ClusterIncarnation> for String {
    fn from(generation: ClusterIncarnation) -> Self {
        generation.to_string()
    }
}

impl TryFrom<String> for ClusterIncarnation {
    type Error = ClusterIncarnationError;

    fn try_from(text: String) -> Result<Self, ClusterIncarnationError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incarnations_are_numbered_and_round_trip() {
        let second = ClusterIncarnation::FIRST.after(0xa1b);
        assert_eq!((ClusterIncarnation::FIRST.number(), second.number(), second.after(7).number()), (1, 2, 3));
        assert!(ClusterIncarnation::FIRST < second && second < second.after(0));
        assert_eq!(second.to_string(), "2-00000a1b");
        for one in [ClusterIncarnation::FIRST, second, second.after(u32::MAX)] {
            assert_eq!(one.to_string().parse(), Ok(one));
        }
        for wrong in ["", "2", "1-00000000", "0-1", "2-xyz", "-1"] {
            assert!(wrong.parse::<ClusterIncarnation>().is_err(), "{wrong}");
        }
    }
}
