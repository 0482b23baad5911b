//! The thread that sends the queues to their collectors.

mod output;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

pub(crate) use self::output::OutputExporter;
pub use self::output::OutputSender;
use crate::queue::Queue;
use crate::response::{Accepted, Failure};
use crate::settings::Settings;
use crate::transport::{Identity, Transport};
use ring_types::Backoff;

/// Time in which items accumulate for a batch. It doubles after each failure.
const BATCH_DELAY: Duration = Duration::from_millis(250);
const RETRY: Backoff = Backoff::new(BATCH_DELAY.saturating_mul(2), Duration::from_secs(8));
/// Shortest time between two notes about lost items.
const NOTE_INTERVAL: Duration = Duration::from_mins(10);

thread_local! {
    static IS_EXPORT_THREAD: Cell<bool> = const { Cell::new(false) };
}

pub(crate) fn is_export_thread() -> bool {
    IS_EXPORT_THREAD.get()
}

/// The data that the process shares with the export thread.
#[derive(Default)]
pub(crate) struct Control {
    pub(crate) identity: OnceLock<Identity>,
    /// Cancelled when the name of the node is known, or when the process ends.
    pub(crate) begin: CancellationToken,
    pub(crate) stop: CancellationToken,
}

/// The subject of the current warning of each signal. Signals with the same collector share one warning.
type Outages = RefCell<[Option<String>; 4]>;

/// Sums up lost items, so that a lasting problem causes few log lines.
#[derive(Default)]
struct Note {
    count: u64,
    last: Option<Instant>,
}

impl Note {
    /// Returns the sum if a line is due.
    fn add(&mut self, count: u64, now: Instant) -> Option<u64> {
        self.count = self.count.saturating_add(count);
        if self.count == 0 || self.last.is_some_and(|last| now < last + NOTE_INTERVAL) {
            return None;
        }
        self.last = Some(now);
        Some(std::mem::take(&mut self.count))
    }
}

/// Exports one signal.
pub(crate) struct Exporter {
    pub(crate) queue: Arc<Queue>,
    pub(crate) transport: Transport,
}

/// Starts the thread. The returned channel closes after the last export.
pub(crate) fn spawn(
    exporters: Vec<Exporter>,
    output: Option<OutputExporter>,
    control: Arc<Control>,
) -> std::io::Result<mpsc::Receiver<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .max_blocking_threads(exporters.len() + 1)
        .on_thread_start(|| IS_EXPORT_THREAD.set(true))
        .enable_all()
        .build()?;
    let (running, ended) = mpsc::channel();
    std::thread::Builder::new().name("ring-telemetry".to_owned()).spawn(move || {
        IS_EXPORT_THREAD.set(true);
        let outages = Outages::default();
        let queues = futures::future::join_all(exporters.iter().map(|exporter| exporter.run(&control, &outages)));
        // Output needs no last export, because the next run of the agent continues at its cursors.
        let output = output.map(|output| control.stop.run_until_cancelled(output.run(&control, &outages)));
        runtime.block_on(futures::future::join(queues, futures::future::OptionFuture::from(output)));
        drop(running);
    })?;
    Ok(ended)
}

impl Exporter {
    async fn run(&self, control: &Control, outages: &Outages) {
        control.begin.cancelled().await;
        let (mut delay, mut retry, mut notes) = (BATCH_DELAY, RETRY, [Note::default(), Note::default()]);
        loop {
            control.stop.run_until_cancelled(self.wait_batch(delay)).await;
            let batch = self.queue.batch();
            let count = batch.len();
            if count == 0 {
                return;
            }
            match self.transport.send(control.identity.get(), batch).await {
                Ok(accepted) => {
                    self.queue.remove(count);
                    self.log_success(outages, &accepted, &mut notes);
                    (delay, retry) = (BATCH_DELAY, RETRY);
                }
                Err(_) if control.stop.is_cancelled() => return,
                Err(failure) => {
                    if !failure.is_temporary {
                        self.queue.remove(count);
                    }
                    log_failure(&self.transport.settings, outages, &failure);
                    delay = retry.next_delay().max(failure.retry_after.unwrap_or_default());
                }
            }
        }
    }

    async fn wait_batch(&self, delay: Duration) {
        self.queue.wait_filled().await;
        if delay > BATCH_DELAY || !self.queue.has_full_batch() {
            tokio::time::sleep(delay).await;
        }
    }

    fn log_success(&self, outages: &Outages, accepted: &Accepted, [drops, rejections]: &mut [Note; 2]) {
        let settings = &self.transport.settings;
        log_accepted(settings, outages, accepted, rejections);
        if let Some(dropped) = drops.add(self.queue.take_dropped(), Instant::now()) {
            tracing::info!(dropped, "the export queue for {} was full", settings.signal.name());
        }
    }
}

fn log_accepted(settings: &Settings, outages: &Outages, accepted: &Accepted, rejections: &mut Note) {
    let signal = settings.signal;
    if outages.borrow_mut()[signal as usize].take().is_some() {
        tracing::info!("the collector accepts {} again", signal.name());
    }
    if let Some(rejected) = rejections.add(accepted.rejected, Instant::now()) {
        let reason = accepted.reason(&settings.url, &settings.headers);
        let reason = reason.map_or_else(|| "; see its log for the reason".to_owned(), |reason| format!(": {reason}"));
        tracing::warn!(rejected, "the collector has rejected a part of the {}{reason}", signal.name());
    }
}

fn log_failure(settings: &Settings, outages: &Outages, failure: &Failure) {
    let data = if failure.is_temporary { "telemetry" } else { settings.signal.name() };
    let subject = format!("{data} to {}", settings.url.origin().ascii_serialization());
    let mut outages = outages.borrow_mut();
    if !outages.iter().flatten().any(|known| *known == subject) {
        tracing::warn!("cannot export {subject}: {}; check the collector and [server.telemetry]", failure.reason);
    }
    outages[settings.signal as usize] = Some(subject);
}
