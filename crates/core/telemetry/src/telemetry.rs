//! Starts and stops the telemetry of this process.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use ring_types::ClusterId;
use ring_types::metrics::MetricFamily;

use crate::export::{self, Control, Exporter, OutputExporter, OutputSender};
use crate::queue::Queue;
use crate::signal::Signal;
use crate::transport::{Identity, Transport};
use crate::{LogLayer, Sources, Tracer, metrics, values};

/// Longest wait for the last export.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

const SIGNALS: [Signal; 4] = [Signal::Traces, Signal::Metrics, Signal::Logs, Signal::WorkloadLogs];

static CURRENT: OnceLock<Telemetry> = OnceLock::new();

/// The enabled signals of this process.
#[derive(Default)]
pub struct Telemetry {
    control: Arc<Control>,
    tracer: Option<Tracer>,
    metrics: Option<(Arc<Queue>, Duration)>,
    logs: Option<Arc<Queue>>,
    output: Option<OutputSender>,
}

/// Dropping the guard sends the remaining items. This blocks for at most one second.
pub struct ExportGuard {
    control: Arc<Control>,
    ended: mpsc::Receiver<()>,
}

impl Drop for ExportGuard {
    fn drop(&mut self) {
        self.control.stop.cancel();
        self.control.begin.cancel();
        let _ = self.ended.recv_timeout(SHUTDOWN_TIMEOUT);
    }
}

fn disabled_warning(signal: Signal, reason: &str) -> String {
    format!("the export of {} is disabled: {reason}", signal.name())
}

impl Telemetry {
    /// The warnings of [`Self::start`] about invalid settings. The call starts nothing.
    pub fn invalid_settings(sources: &Sources<'_>) -> Vec<String> {
        let warning = |signal| sources.read(signal, &mut BTreeSet::new()).err().map(|reason| disabled_warning(signal, &reason));
        SIGNALS.into_iter().filter_map(warning).collect()
    }

    /// Starts the enabled signals, once for a process. Returns a warning for each signal that cannot start,
    /// and for each ignored variable.
    pub fn start(sources: &Sources<'_>) -> (Option<ExportGuard>, Vec<String>) {
        let (mut telemetry, mut exporters, mut warnings) = (Self::default(), Vec::new(), Vec::new());
        let (mut ignored, mut output) = (BTreeSet::new(), None);
        for signal in SIGNALS {
            match sources.read(signal, &mut ignored).and_then(|settings| settings.map(Transport::new).transpose()) {
                Ok(transport) if signal == Signal::WorkloadLogs => {
                    (telemetry.output, output) = transport.map(OutputExporter::new).unzip();
                }
                Ok(transport) => exporters.extend(transport.map(|transport| telemetry.add(transport))),
                Err(reason) => warnings.push(disabled_warning(signal, &reason)),
            }
        }
        warnings.extend(ignored);
        if exporters.is_empty() && output.is_none() {
            return (None, warnings);
        }
        let control = telemetry.control.clone();
        match export::spawn(exporters, output, control.clone()) {
            Ok(ended) => (CURRENT.set(telemetry).ok().and(Some(ExportGuard { control, ended })), warnings),
            Err(error) => (None, vec![format!("telemetry is disabled: cannot start its thread: {error}")]),
        }
    }

    fn add(&mut self, transport: Transport) -> Exporter {
        let settings = &transport.settings;
        let queue = Arc::new(Queue::new(settings.signal));
        match settings.signal {
            Signal::Traces => self.tracer = Some(Tracer::new(queue.clone(), settings.sampler)),
            Signal::Metrics => self.metrics = Some((queue.clone(), settings.interval)),
            Signal::Logs => self.logs = Some(queue.clone()),
            Signal::WorkloadLogs => {}
        }
        Exporter { queue, transport }
    }

    /// The telemetry of this process. `None` if all signals are disabled.
    pub fn current() -> Option<&'static Self> {
        CURRENT.get()
    }

    /// Names this host and its cluster. The export waits for this call, and only the first one counts.
    pub fn set_identity(&self, cluster: ClusterId, node: &str) {
        self.control.identity.get_or_init(|| Identity { cluster: cluster.to_string(), node: node.to_owned() });
        self.control.begin.cancel();
    }

    /// The tracer. `None` if traces are disabled.
    pub fn tracer(&self) -> Option<&Tracer> {
        self.tracer.as_ref()
    }

    /// The receiver for the output of instances. `None` if its export is disabled.
    pub fn output(&self) -> Option<OutputSender> {
        self.output.clone()
    }

    /// The layer for the log subscriber.
    pub fn log_layer(&self) -> LogLayer {
        LogLayer(self.logs.clone())
    }

    /// Exports the result of `collect` in each interval. Returns only if metrics are disabled.
    pub async fn export_metrics<F: Future<Output = Vec<MetricFamily>>>(&self, collect: impl Fn() -> F) {
        let Some((queue, interval)) = &self.metrics else { return };
        let start = values::now();
        loop {
            tokio::time::sleep(*interval).await;
            // The values are cumulative, so a skipped collection loses no counts.
            if queue.is_empty() {
                let (families, queue) = (collect().await, queue.clone());
                let _ = tokio::task::spawn_blocking(move || metrics::enqueue(&queue, &families, start)).await;
            }
        }
    }
}
