//! Medians and percentiles of measured times.

use std::time::Duration;

/// Measured times in ascending order.
#[derive(Debug, Clone, Default)]
pub struct Times(Vec<Duration>);

impl Times {
    /// Sorts the measured times.
    pub fn new(mut times: Vec<Duration>) -> Self {
        times.sort_unstable();
        Self(times)
    }

    /// Number of measured times.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The smallest time that at least `percent` of all times do not exceed (nearest rank). Zero without any times.
    pub fn percentile(&self, percent: f64) -> Duration {
        let rank = (percent / 100.0 * self.0.len() as f64).ceil() as usize;
        self.0.get(rank.max(1) - 1).copied().unwrap_or_default()
    }

    /// The 50th percentile.
    pub fn median(&self) -> Duration {
        self.percentile(50.0)
    }

    /// The longest time.
    pub fn max(&self) -> Duration {
        self.0.last().copied().unwrap_or_default()
    }
}

/// The median of numbers. With an even count, the lower of the two middle values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_unstable_by(f64::total_cmp);
    if values.is_empty() { f64::NAN } else { values[(values.len() - 1) / 2] }
}

/// Two of the values that enclose the true median with a probability of at least 95 %, whatever their distribution is.
///
/// Fewer than six values have no such interval.
pub fn median_interval(values: impl IntoIterator<Item = f64>) -> Option<(f64, f64)> {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_unstable_by(f64::total_cmp);
    let count = values.len();
    // Each value is below the true median with probability 1/2, so the number of such values is binomial.
    let (mut exactly, mut at_most, mut interval) = (0.5_f64.powf(count as f64), 0.0, None);
    for below in 0..count / 2 {
        at_most += exactly;
        if at_most > 0.025 {
            break;
        }
        interval = Some((values[below], values[count - 1 - below]));
        exactly *= (count - below) as f64 / (below + 1) as f64;
    }
    interval
}

/// Formats milliseconds. Larger values have fewer decimals.
pub fn ms(time: Duration) -> String {
    let ms = time.as_secs_f64() * 1e3;
    let digits = match ms {
        ms if ms < 10.0 => 2,
        ms if ms < 100.0 => 1,
        _ => 0,
    };
    format!("{ms:.digits$} ms")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_nearest_ranks() {
        let times = Times::new((1..=200).rev().map(Duration::from_millis).collect());
        assert_eq!(times.median(), Duration::from_millis(100));
        assert_eq!(times.percentile(99.0), Duration::from_millis(198));
        assert_eq!(times.percentile(100.0), times.max());
        assert_eq!(Times::default().median(), Duration::ZERO);
    }

    #[test]
    fn medians_take_the_middle() {
        assert!((median([9.0, 1.0, 5.0]) - 5.0).abs() < f64::EPSILON);
        assert!(median([]).is_nan());
    }

    #[test]
    fn intervals_have_the_ranks_of_the_sign_test() {
        let ranks = |count: u32| median_interval((1..=count).rev().map(f64::from));
        assert_eq!([ranks(0), ranks(5), ranks(6)], [None, None, Some((1.0, 6.0))]);
        assert_eq!([ranks(30), ranks(100)], [Some((10.0, 21.0)), Some((40.0, 61.0))]);
    }
}
