//! Bytes, rate and remaining time of a transfer.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::print::print_note;
use super::progress_display::ProgressDisplay;
use crate::amounts::format_size;

/// Time between two lines of one phase in a file or pipe.
const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// The rate covers this period, so that it follows a change of speed.
const RATE_PERIOD: Duration = Duration::from_secs(20);
/// Below this number of bytes per second, a transfer waits for something else, and its rate predicts nothing.
const MIN_RATE: f64 = 4096.0;

#[derive(Default)]
pub(crate) struct TransferProgress {
    /// Times and bytes in the current phase, oldest first.
    samples: VecDeque<(Instant, u64)>,
    phase: String,
    printed_at: Option<Instant>,
}

impl TransferProgress {
    /// Adds a row on a terminal, and otherwise prints a line if one is due. `total` is 0 while it is unknown.
    pub(crate) fn show(&mut self, display: &mut ProgressDisplay, phase: &str, bytes: u64, total: u64) {
        let now = Instant::now();
        let row = self.row(now, phase, bytes, total);
        if display.is_visible() {
            display.add_row(row);
        } else if self.printed_at.is_none_or(|last| now - last >= LINE_INTERVAL) {
            self.printed_at = Some(now);
            print_note(&row);
        }
    }

    fn row(&mut self, now: Instant, phase: &str, bytes: u64, total: u64) -> String {
        if phase != self.phase {
            *self = Self { phase: phase.to_owned(), ..Self::default() };
        }
        // A repeated backup counts from 0 again.
        self.samples.retain(|(at, earlier)| now - *at <= RATE_PERIOD && *earlier <= bytes);
        self.samples.push_back((now, bytes));
        let mut parts = vec![phase.to_owned()];
        if total > bytes {
            parts.push(format!("{} of {}", format_size(bytes), format_size(total)));
        } else if bytes > 0 {
            parts.push(format_size(bytes));
        }
        let (since, earlier) = self.samples[0];
        let seconds = (now - since).as_secs_f64();
        let rate = (bytes - earlier) as f64 / seconds;
        if seconds >= 1.0 && rate >= MIN_RATE {
            parts.push(format!("{}/s", format_size(rate as u64)));
            parts.extend((total > bytes).then(|| remaining(((total - bytes) as f64 / rate).ceil() as u64)));
        }
        parts.join(", ")
    }
}

fn remaining(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds}s left"),
        120..3600 => format!("{}m left", seconds / 60),
        _ => format!("{}h{}m left", seconds / 3600, seconds % 3600 / 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_only_the_known_figures() {
        let (mut progress, start) = (TransferProgress::default(), Instant::now());
        for (second, phase, bytes, total, row) in [
            (0, "queued", 0, 0, "queued"),
            (9, "copying", 0, 100, "copying, 0B of 100.0MiB"),
            (11, "copying", 20, 100, "copying, 20.0MiB of 100.0MiB, 10.0MiB/s, 8s left"),
            (31, "copying", 120, 100, "copying, 120.0MiB, 5.0MiB/s"),
            (32, "copying", 1, 0, "copying, 1.0MiB"),
        ] {
            assert_eq!(progress.row(start + Duration::from_secs(second), phase, bytes << 20, total << 20), row);
        }
        assert_eq!(
            progress.row(start + Duration::from_secs(42), "copying", (1 << 20) + 3, 38 << 20),
            "copying, 1.0MiB of 38.0MiB"
        );
    }
}
