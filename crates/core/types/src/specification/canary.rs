//! The manifest field `update.canary`: a new version runs beside the complete old one until a decision.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Span, UpdateParallelism};

/// The trial of a new version of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryPolicy {
    /// Number of new instances before the promotion.
    pub replicas: UpdateParallelism,
    /// Percentage of the clients of routes that reach the new version before the promotion.
    pub weight: u32,
    /// Length of the observation. `None`: a user promotes.
    pub duration: Option<Span>,
    /// The canary fails if its share of errors exceeds that of the old version by more than this.
    pub max_error_rate: ErrorRate,
    /// Only for blue-green: the time for which the old instances stay after the promotion. `None`: [`Self::KEEP_PREVIOUS`].
    pub keep_previous: Option<Span>,
}

impl CanaryPolicy {
    pub const KEEP_PREVIOUS: Span = Span::seconds(300);

    /// The number of canary instances of a worker with this number of replicas.
    pub fn instances(self, replicas: u32) -> u32 {
        self.replicas.of(replicas).min(replicas)
    }

    /// Whether the promotion moves all requests at once. A count never does, so scaling a worker does not change its strategy.
    pub fn is_blue_green(self) -> bool {
        self.replicas == UpdateParallelism::Percent(100)
    }

    /// The time for which all old instances stay after the promotion.
    pub fn keeps_previous_for(self) -> Span {
        if self.is_blue_green() { self.keep_previous.unwrap_or(Self::KEEP_PREVIOUS) } else { Span::ZERO }
    }
}

impl Default for CanaryPolicy {
    fn default() -> Self {
        Self {
            replicas: UpdateParallelism::Count(1),
            weight: 10,
            duration: None,
            max_error_rate: ErrorRate(200),
            keep_previous: None,
        }
    }
}

/// A share of requests in hundredths of a percent, because the replicated state has no floating-point numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ErrorRate(pub u32);

impl ErrorRate {
    pub const ALL: Self = Self(10_000);
    pub const PATTERN: &str = r"^([0-9]{1,2}(\.[0-9]{1,2})?|100)%$";

    /// The share from 0 to 1.
    pub fn fraction(self) -> f64 {
        f64::from(self.0) / f64::from(Self::ALL.0)
    }
}

impl fmt::Display for ErrorRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0 / 100, self.0 % 100) {
            (whole, 0) => write!(f, "{whole}%"),
            (whole, rest) if rest % 10 == 0 => write!(f, "{whole}.{}%", rest / 10),
            (whole, rest) => write!(f, "{whole}.{rest:02}%"),
        }
    }
}

impl FromStr for ErrorRate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // The sign is required, because `0.02` could mean 2 % or 0.02 %.
        let parsed = text.trim().strip_suffix('%').and_then(|number| {
            let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
            let is_number =
                |part: &str, most: usize| (1..=most).contains(&part.len()) && part.bytes().all(|b| b.is_ascii_digit());
            let hundredths = format!("{whole}{decimals:0<2}").parse().ok();
            hundredths.filter(|_| is_number(whole, 3) && is_number(decimals, 2)).map(Self)
        });
        parsed
            .filter(|rate| *rate <= Self::ALL)
            .ok_or_else(|| format!("'{text}' is not a percentage from 0% to 100%, such as 2% or 0.25%"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_at_most_two_decimals_and_a_percent_sign() {
        for (text, hundredths) in [("0%", 0), ("0.05%", 5), ("0.5%", 50), ("2%", 200), ("12.34%", 1234), ("100%", 10_000)] {
            assert_eq!(text.parse(), Ok(ErrorRate(hundredths)));
            assert_eq!(ErrorRate(hundredths).to_string(), text);
        }
        for wrong in ["", "%", "2", "0.02", "-1%", "+1%", ".5%", "1.%", "0.001%", "100.01%", "1e1%"] {
            assert!(wrong.parse::<ErrorRate>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_blue_green_keeps_the_old_instances() {
        let policy = |replicas| CanaryPolicy { replicas, ..CanaryPolicy::default() };
        let (count, all) = (policy(UpdateParallelism::Count(3)), policy(UpdateParallelism::Percent(100)));
        assert_eq!([0, 2, 9].map(|replicas| (count.instances(replicas), all.instances(replicas))), [(0, 0), (2, 2), (3, 9)]);
        assert_eq!((count.keeps_previous_for(), all.keeps_previous_for()), (Span::ZERO, CanaryPolicy::KEEP_PREVIOUS));
    }
}
