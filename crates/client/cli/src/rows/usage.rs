//! Table rows of `ring top`.

use ring_api::model::{UsagePoint, UsageSeries};
use serde::Serialize;

use crate::amounts::format_bytes;
use crate::output::{Cell, Row};
use crate::time::format_time;

/// The whole period of a series, or one of its steps.
#[derive(Serialize)]
pub(crate) struct UsageRow<'a> {
    pub(crate) series: &'a UsageSeries,
    pub(crate) step: Option<&'a UsagePoint>,
}

impl Row for UsageRow<'_> {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Name", false),
        ("From", false),
        ("Cpu", false),
        ("Cpu peak", false),
        ("Memory peak", false),
        ("Free disk", false),
        ("Crashes", false),
        ("Requests", false),
        ("Errors", false),
        ("50 %", false),
        ("99 %", false),
    ];
    const OMIT_EMPTY: &'static [&'static str] = &["From", "Free disk", "Crashes", "Requests", "Errors", "50 %", "99 %"];

    fn cells(&self) -> Vec<Cell> {
        let (series, point) = (self.series, self.step.unwrap_or(&self.series.total));
        let cores = |millis: u64| format!("{:.2}", millis as f64 / 1000.0);
        let limit = point.memory_limit_bytes.map_or_default(|limit| format!("/{}", format_bytes(limit)));
        let has_requests = point.requests > 0;
        let texts = [
            Some(
                series.namespace.as_ref().map_or_else(|| series.name.clone(), |namespace| format!("{namespace}/{}", series.name)),
            ),
            self.step.map(|step| format_time(step.at)),
            point.cpu_millis.map(cores),
            point.cpu_peak_millis.map(cores),
            point.memory_peak_bytes.map(|bytes| format!("{}{limit}", format_bytes(bytes))),
            point.disk_free_bytes.map(format_bytes),
            (self.step.is_none() && series.crashes > 0).then(|| series.crashes.to_string()),
            has_requests.then(|| point.requests.to_string()),
            has_requests.then(|| format!("{:.1}%", point.errors as f64 * 100.0 / point.requests as f64)),
            point.p50_micros.map(|micros| latency(micros as f64 / 1000.0)),
            point.p99_micros.map(|micros| latency(micros as f64 / 1000.0)),
        ];
        texts.into_iter().map(|text| text.unwrap_or_default().into()).collect()
    }
}

pub(crate) fn latency(milliseconds: f64) -> String {
    if milliseconds < 1000.0 { format!("{milliseconds:.0}ms") } else { format!("{:.1}s", milliseconds / 1000.0) }
}
