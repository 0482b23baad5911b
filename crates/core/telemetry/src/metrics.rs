//! Encodes metrics for OTLP, with the names and labels of `/metrics`.

use ring_types::metrics::{MetricFamily, MetricKind, Sample, SampleValue};

use crate::otlp::metrics::v1::metric::Data;
use crate::otlp::metrics::v1::number_data_point::Value;
use crate::otlp::metrics::v1::{AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, Sum};
use crate::queue::Queue;
use crate::values::{now, text};

/// Samples in one message. A large family needs several batches.
const MAX_SAMPLES: usize = 500;

/// `start` is the time at which the counters were zero.
pub(crate) fn enqueue(queue: &Queue, families: &[MetricFamily], start: u64) {
    let time = now();
    for family in families {
        for samples in family.samples.chunks(MAX_SAMPLES) {
            let data = Some(data(family.kind, samples, start, time));
            queue.push(&Metric { name: family.name.to_owned(), description: family.help.to_owned(), data, ..Metric::default() });
        }
    }
}

fn data(kind: MetricKind, samples: &[Sample], start_time_unix_nano: u64, time_unix_nano: u64) -> Data {
    let (mut numbers, mut histograms) = (Vec::new(), Vec::new());
    for sample in samples {
        let attributes = sample.labels.iter().map(|(name, value)| text(name, value)).collect();
        match &sample.value {
            SampleValue::Number(value) => numbers.push(NumberDataPoint {
                attributes,
                start_time_unix_nano,
                time_unix_nano,
                value: Some(Value::AsDouble(*value)),
                ..NumberDataPoint::default()
            }),
            SampleValue::Histogram { bounds, counts, sum } => histograms.push(HistogramDataPoint {
                attributes,
                start_time_unix_nano,
                time_unix_nano,
                count: counts.iter().sum(),
                sum: Some(*sum),
                bucket_counts: counts.clone(),
                explicit_bounds: bounds.to_vec(),
                ..HistogramDataPoint::default()
            }),
        }
    }
    let aggregation_temporality = AggregationTemporality::Cumulative as i32;
    match kind {
        MetricKind::Gauge => Data::Gauge(Gauge { data_points: numbers }),
        MetricKind::Counter => Data::Sum(Sum { data_points: numbers, aggregation_temporality, is_monotonic: true }),
        MetricKind::Histogram => Data::Histogram(Histogram { data_points: histograms, aggregation_temporality }),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::signal::Signal;

    #[test]
    fn a_family_larger_than_a_batch_loses_no_sample() {
        let value = SampleValue::Histogram { bounds: &[1.0], counts: vec![2, 3], sum: 9.0 };
        let samples = vec![Sample { labels: vec![("deployment", "x".repeat(500))], value }; 10_000];
        let queue = Queue::new(Signal::Metrics);
        enqueue(&queue, &[MetricFamily { name: "ring_x", help: "", kind: MetricKind::Histogram, samples }], 1);
        let mut count = 0;
        while !queue.is_empty() {
            for item in queue.batch() {
                let Some(Data::Histogram(part)) = Metric::decode(item.as_slice()).unwrap().data else { panic!("no histogram") };
                count += part.data_points.iter().map(|point| point.count).sum::<u64>();
                queue.remove(1);
            }
        }
        assert_eq!(count, 50_000);
    }
}
