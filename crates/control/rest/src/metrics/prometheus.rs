//! Encodes metrics in the text format of Prometheus.

use std::fmt::{Display, Write};

use ring_types::metrics::{MetricFamily, MetricKind, Sample, SampleValue};

pub(super) fn encode(families: &[MetricFamily]) -> String {
    let mut out = String::new();
    for MetricFamily { name, help, kind, samples } in families {
        let kind = match kind {
            MetricKind::Gauge => "gauge",
            MetricKind::Counter => "counter",
            MetricKind::Histogram => "histogram",
        };
        // Writes to a string cannot fail.
        let _ = writeln!(out, "# HELP {name} {help}.\n# TYPE {name} {kind}");
        for sample in samples {
            write_sample(&mut out, name, sample);
        }
    }
    out
}

fn write_sample(out: &mut String, name: &str, sample: &Sample) {
    let labels = || sample.labels.iter().map(|(key, value)| (*key, value.as_str()));
    match &sample.value {
        SampleValue::Number(value) => write_line(out, name, labels(), value),
        SampleValue::Histogram { bounds, counts, sum } => {
            let (bucket, mut total) = (format!("{name}_bucket"), 0_u64);
            for (bound, count) in bounds.iter().map(ToString::to_string).chain(["+Inf".to_owned()]).zip(counts) {
                total = total.saturating_add(*count);
                let own = sample.labels.iter().map(|(key, value)| (*key, value.as_str()));
                write_line(out, &bucket, own.chain([("le", bound.as_str())]), total);
            }
            write_line(out, &format!("{name}_sum"), labels(), sum);
            write_line(out, &format!("{name}_count"), labels(), total);
        }
    }
}

fn write_line<'a>(out: &mut String, name: &str, labels: impl Iterator<Item = (&'static str, &'a str)>, value: impl Display) {
    out.push_str(name);
    let mut end = "";
    for (key, text) in labels {
        out.extend([if end.is_empty() { "{" } else { "," }, key, "=\""]);
        for character in text.chars() {
            match character {
                '\\' | '"' => out.extend(['\\', character]),
                '\n' => out.push_str("\\n"),
                _ => out.push(character),
            }
        }
        out.push('"');
        end = "}";
    }
    let _ = writeln!(out, "{end} {value}");
}
