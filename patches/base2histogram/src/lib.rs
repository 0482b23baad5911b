//! Histograms with one counter for each power of two. This crate replaces the published crate of the same name.
//!
//! openraft counts sizes and times in histograms. ring does not read them, because the feature `runtime-stats` is off. The
//! published crate creates large tables before it counts the first value, which need 20 MB in each control node. This crate has
//! 65 counters, and only the interface that openraft needs without this feature. See `docs/design/0014-a-small-histogram.md`.

use std::fmt;
use std::marker::PhantomData;

/// One counter for zero, and one for each position of the highest bit.
const BUCKETS: usize = 65;

/// Counts values by their highest bit. The published crate labels its slots with `T`. This crate has no slots.
pub struct Histogram<T = ()> {
    counts: [u64; BUCKETS],
    label: PhantomData<fn() -> T>,
}

/// Percentiles of the counted values. Each is the largest value with the same highest bit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PercentileStats {
    /// The number of values.
    pub samples: u64,
    /// The 0.1th percentile.
    pub p0_1: u64,
    /// The 1st percentile.
    pub p1: u64,
    /// The 5th percentile.
    pub p5: u64,
    /// The 10th percentile.
    pub p10: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p99_9: u64,
}

/// Prints several histograms as text, one on each line.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart(Vec<(String, Histogram)>);

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    #[must_use]
    pub const fn new() -> Self {
        Self { counts: [0; BUCKETS], label: PhantomData }
    }

    /// Counts a value.
    pub const fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Counts a value `n` times.
    pub const fn record_n(&mut self, value: u64, n: u64) {
        let bucket = (u64::BITS - value.leading_zeros()) as usize;
        self.counts[bucket] = self.counts[bucket].saturating_add(n);
    }

    /// Returns the number of counted values.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.counts.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Returns the percentiles.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        let of = |thousandths| self.below(thousandths);
        PercentileStats {
            samples: self.total(),
            p0_1: of(1),
            p1: of(10),
            p5: of(50),
            p10: of(100),
            p50: of(500),
            p90: of(900),
            p99: of(990),
            p99_9: of(999),
        }
    }

    /// Returns the largest value with the highest bit of this percentile, or 0 without values.
    fn below(&self, thousandths: u64) -> u64 {
        let wanted = (u128::from(self.total()) * u128::from(thousandths)).div_ceil(1000);
        let mut seen = 0;
        let reached = self.counts.iter().position(|count| {
            seen += u128::from(*count);
            seen >= wanted
        });
        reached.map_or(0, most)
    }
}

/// Returns the smallest value of a counter.
const fn least(bucket: usize) -> u64 {
    if bucket == 0 { 0 } else { 1 << (bucket - 1) }
}

/// Returns the largest value of a counter.
const fn most(bucket: usize) -> u64 {
    if bucket == 0 { 0 } else { u64::MAX >> (BUCKETS - 1 - bucket) }
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Clone for Histogram<T> {
    fn clone(&self) -> Self {
        Self { counts: self.counts, label: PhantomData }
    }
}

impl<T> PartialEq for Histogram<T> {
    fn eq(&self, other: &Self) -> bool {
        self.counts == other.counts
    }
}

impl<T> Eq for Histogram<T> {}

impl<T> fmt::Debug for Histogram<T> {
    /// Prints all counters that are not zero, with the smallest value of each.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counted = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        f.debug_map().entries(counted.map(|(bucket, count)| (least(bucket), count))).finish()
    }
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, p50, p90, p99, p99_9, .. } = self;
        write!(f, "n={samples} p50={p50} p90={p90} p99={p99} p99.9={p99_9}")
    }
}

impl AsciiChart {
    /// Creates a chart without histograms.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Adds a histogram below the others.
    #[must_use]
    #[allow(clippy::should_implement_trait, reason = "the published crate uses this name")]
    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.0.push((name.to_owned(), histogram));
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, histogram)| writeln!(f, "{name}: {histogram:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::{AsciiChart, Histogram, PercentileStats};

    #[test]
    fn every_value_is_counted_by_its_highest_bit() {
        let mut counted = Histogram::<()>::new();
        for value in [0, 1, 2, 3, 4, 7, 8, u64::MAX] {
            counted.record(value);
        }
        assert_eq!(counted.total(), 8);
        let shown = format!("{{0: 1, 1: 1, 2: 2, 4: 2, 8: 1, {}: 1}}", 1_u64 << 63);
        assert_eq!(format!("{:?}", counted.clone()), shown);
        assert_eq!(AsciiChart::new().add("sizes", counted).to_string(), format!("sizes: {shown}\n"));
    }

    #[test]
    fn percentiles_are_the_end_of_their_magnitude() {
        assert_eq!(Histogram::<()>::new().percentile_stats(), PercentileStats::default());
        let mut counted = Histogram::<()>::new();
        counted.record_n(5, 90);
        counted.record_n(1000, 9);
        counted.record(u64::MAX);
        let found = counted.percentile_stats();
        assert_eq!((found.samples, found.p0_1, found.p50, found.p90), (100, 7, 7, 7));
        assert_eq!((found.p99, found.p99_9), (1023, u64::MAX));
        assert_eq!(found.to_string(), format!("n=100 p50=7 p90=7 p99=1023 p99.9={}", u64::MAX));
    }

    #[test]
    fn the_histogram_is_small() {
        assert!(size_of::<Histogram>() <= 1024);
    }
}
