//! The thread that sends the queues to their collectors.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::queue::Queue;
use crate::transport::{Failure, Transport};

/// Time in which items accumulate for a batch. It doubles after each failure.
const BATCH_DELAY: Duration = Duration::from_millis(250);
const MAX_DELAY: Duration = Duration::from_secs(8);
/// Shortest time between two notes about dropped items.
const DROP_NOTE_INTERVAL: Duration = Duration::from_mins(10);

thread_local! {
    static IS_EXPORT_THREAD: Cell<bool> = const { Cell::new(false) };
}

pub(crate) fn is_export_thread() -> bool {
    IS_EXPORT_THREAD.get()
}

/// The data that the process shares with the export thread.
#[derive(Default)]
pub(crate) struct Control {
    pub(crate) node: OnceLock<String>,
    /// Cancelled when the name of the node is known, or when the process ends.
    pub(crate) begin: CancellationToken,
    pub(crate) stop: CancellationToken,
}

/// The subject of the current warning of each signal. Signals with the same collector share one warning.
type Outages = RefCell<[Option<String>; 3]>;

/// Exports one signal.
pub(crate) struct Exporter {
    pub(crate) queue: Arc<Queue>,
    pub(crate) transport: Transport,
}

/// Starts the thread. The returned channel closes after the last export.
pub(crate) fn spawn(exporters: Vec<Exporter>, control: Arc<Control>) -> std::io::Result<mpsc::Receiver<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .max_blocking_threads(exporters.len())
        .on_thread_start(|| IS_EXPORT_THREAD.set(true))
        .enable_all()
        .build()?;
    let (running, ended) = mpsc::channel();
    std::thread::Builder::new().name("ring-telemetry".to_owned()).spawn(move || {
        IS_EXPORT_THREAD.set(true);
        let outages = Outages::default();
        runtime.block_on(futures::future::join_all(exporters.iter().map(|exporter| exporter.run(&control, &outages))));
        drop(running);
    })?;
    Ok(ended)
}

impl Exporter {
    async fn run(&self, control: &Control, outages: &Outages) {
        control.begin.cancelled().await;
        let (mut delay, mut next_note) = (BATCH_DELAY, Instant::now());
        loop {
            control.stop.run_until_cancelled(self.wait_batch(delay)).await;
            let batch = self.queue.batch();
            let count = batch.len();
            if count == 0 {
                return;
            }
            match self.transport.send(control.node.get().map(String::as_str), batch).await {
                Ok(()) => {
                    self.queue.remove(count);
                    self.log_success(outages, &mut next_note);
                    delay = BATCH_DELAY;
                }
                Err(_) if control.stop.is_cancelled() => return,
                Err(failure) => {
                    if !failure.is_temporary {
                        self.queue.remove(count);
                    }
                    self.log_failure(outages, &failure);
                    delay = (delay * 2).min(MAX_DELAY);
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

    fn log_success(&self, outages: &Outages, next_note: &mut Instant) {
        let signal = self.transport.settings.signal;
        if outages.borrow_mut()[signal as usize].take().is_some() {
            tracing::info!("the collector accepts {} again", signal.name());
        }
        let dropped = if Instant::now() < *next_note { 0 } else { self.queue.take_dropped() };
        if dropped > 0 {
            tracing::info!(dropped, "the export queue for {} was full", signal.name());
            *next_note = Instant::now() + DROP_NOTE_INTERVAL;
        }
    }

    fn log_failure(&self, outages: &Outages, failure: &Failure) {
        let settings = &self.transport.settings;
        let data = if failure.is_temporary { "telemetry" } else { settings.signal.name() };
        let subject = format!("{data} to {}", settings.url.origin().ascii_serialization());
        let mut outages = outages.borrow_mut();
        if !outages.iter().flatten().any(|known| *known == subject) {
            tracing::warn!("cannot export {subject}: {}; check the collector and [server.telemetry]", failure.reason);
        }
        outages[settings.signal as usize] = Some(subject);
    }
}
