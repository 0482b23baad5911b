//! Metric values. The Prometheus encoder and the OTLP encoder both read them.

/// One metric with all its series.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricFamily {
    /// The name in Prometheus, such as `ring_nodes`.
    pub name: &'static str,
    /// A description in one line, without a final period.
    pub help: &'static str,
    /// The type of all samples.
    pub kind: MetricKind,
    /// One sample for each series. The list can be empty.
    pub samples: Vec<Sample>,
}

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that rises and falls.
    Gauge,
    /// A total that only rises, or starts again at zero.
    Counter,
    /// Total numbers of observations by size.
    Histogram,
}

/// The current value of one series.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// Names and unescaped values of the labels.
    pub labels: Vec<(&'static str, String)>,
    pub value: SampleValue,
}

#[derive(Clone, Debug, PartialEq)]
pub enum SampleValue {
    /// The value of a gauge or a counter.
    Number(f64),
    /// The value of a histogram.
    Histogram {
        /// Inclusive upper bounds of the buckets, ascending.
        bounds: &'static [f64],
        /// Observations in each bucket, not cumulative. One additional bucket counts those above the last bound.
        counts: Vec<u64>,
        /// The sum of all observations.
        sum: f64,
    },
}
