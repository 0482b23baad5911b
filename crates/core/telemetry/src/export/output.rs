//! Sends the output of instances. Unlike the other signals, it waits for the collector instead of dropping items.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use prost::Message;
use ring_types::output::{OutputBatch, OutputKind, OutputRecord, OutputSource};
use tokio::sync::{mpsc, oneshot};

use super::{Control, Note, Outages, RETRY, log_accepted, log_failure};
use crate::otlp::collector::logs::v1::ExportLogsServiceRequest;
use crate::otlp::common::v1::any_value::Value;
use crate::otlp::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use crate::otlp::logs::v1::{LogRecord, ResourceLogs, ScopeLogs, SeverityNumber};
use crate::otlp::resource::v1::Resource;
use crate::transport::{Identity, Transport};
use crate::values::{now, text};

/// Number of waiting batches. The agent limits their bytes.
const MAX_BATCHES: usize = 1024;
/// A request of this size gets no further batch. So it stays below 1 MiB, which is a common limit of proxies.
const REQUEST_BYTES: usize = 512 << 10;
/// A smaller first batch waits [`GATHER_DELAY`] for those of other instances.
const SMALL_BATCH: usize = 64 << 10;
const GATHER_DELAY: Duration = Duration::from_millis(100);

/// A batch, and the channel for its confirmation.
type Waiting = (OutputBatch, oneshot::Sender<()>);

/// Passes the output of instances to the export thread.
#[derive(Clone, Debug)]
pub struct OutputSender(mpsc::Sender<Waiting>);

impl OutputSender {
    /// Returns when the collector has accepted the batch, or has rejected its content. It waits as long as that takes.
    pub async fn send(&self, batch: OutputBatch) {
        let (confirm, confirmed) = oneshot::channel();
        if self.0.send((batch, confirm)).await.is_err() || confirmed.await.is_err() {
            // The process is ending, and its successor must send the batch again.
            std::future::pending::<()>().await;
        }
    }
}

pub(crate) struct OutputExporter {
    waiting: mpsc::Receiver<Waiting>,
    transport: Transport,
    /// Records that the collector has discarded from an accepted request.
    discarded: Note,
    /// Records of rejected requests.
    rejected: Note,
}

impl OutputExporter {
    pub(crate) fn new(transport: Transport) -> (OutputSender, Self) {
        let (sender, waiting) = mpsc::channel(MAX_BATCHES);
        (OutputSender(sender), Self { waiting, transport, discarded: Note::default(), rejected: Note::default() })
    }

    pub(super) async fn run(mut self, control: &Control, outages: &Outages) {
        control.begin.cancelled().await;
        while let Some(first) = self.waiting.recv().await {
            if first.0.size() < SMALL_BATCH {
                tokio::time::sleep(GATHER_DELAY).await;
            }
            let (mut message, mut confirmations, mut records) = (Vec::new(), Vec::new(), 0);
            let mut next = Some(first);
            while let Some((batch, confirm)) = next {
                records += batch.records.len() as u64;
                // Two encoded requests in sequence are one request with the resources of both.
                message.extend(self.request(control.identity.get(), batch).encode_to_vec());
                confirmations.push(confirm);
                next = if message.len() < REQUEST_BYTES { self.waiting.try_recv().ok() } else { None };
            }
            self.deliver(message, records, outages).await;
            for confirm in confirmations {
                // An agent that has restarted sends the batch again.
                let _ = confirm.send(());
            }
        }
    }

    /// Also repeats a request after a permanent error such as wrong credentials, because an administrator can correct those.
    async fn deliver(&mut self, message: Vec<u8>, records: u64, outages: &Outages) {
        let (settings, mut retry) = (&self.transport.settings, RETRY);
        loop {
            match self.transport.post(message.clone()).await {
                Ok(accepted) => return log_accepted(settings, outages, &accepted, &mut self.discarded),
                Err(failure) if failure.blames_content => {
                    if let Some(records) = self.rejected.add(records, Instant::now()) {
                        let reason = failure.reason;
                        tracing::warn!(
                            records,
                            "the collector has rejected workload_logs with {reason}; see its log for the reason"
                        );
                    }
                    return;
                }
                Err(failure) => {
                    log_failure(settings, outages, &failure);
                    tokio::time::sleep(retry.next_delay().max(failure.retry_after.unwrap_or_default())).await;
                }
            }
        }
    }

    fn request(&self, identity: Option<&Identity>, batch: OutputBatch) -> ExportLogsServiceRequest {
        let observed = now();
        let logs = ScopeLogs {
            scope: Some(InstrumentationScope { name: "ring.workload".to_owned(), ..InstrumentationScope::default() }),
            log_records: batch.records.into_iter().map(|record| log_record(record, observed)).collect(),
            ..ScopeLogs::default()
        };
        let resource = Some(resource(&batch.source, identity, &self.transport.settings.attributes));
        ExportLogsServiceRequest {
            resource_logs: vec![ResourceLogs { resource, scope_logs: vec![logs], ..ResourceLogs::default() }],
        }
    }
}

/// Of the configured attributes, only `service.name` replaces one of ring, because the others distinguish the instances.
fn resource(source: &OutputSource, identity: Option<&Identity>, configured: &BTreeMap<String, String>) -> Resource {
    let mut attributes: BTreeMap<&str, String> = configured.iter().map(|(key, value)| (key.as_str(), value.clone())).collect();
    attributes.entry("service.name").or_insert_with(|| source.schedule.as_ref().unwrap_or(&source.name).to_string());
    attributes.extend([
        ("service.namespace", source.namespace.to_string()),
        ("service.instance.id", source.instance.to_string()),
        ("ring.namespace", source.namespace.to_string()),
        ("ring.deployment.name", source.name.to_string()),
        ("ring.deployment.id", source.deployment.to_string()),
        ("ring.instance.id", source.instance.to_string()),
    ]);
    if let Some(Identity { cluster, node }) = identity {
        attributes.extend([("ring.cluster.id", cluster.clone()), ("ring.node.name", node.clone())]);
    }
    Resource { attributes: attributes.iter().map(|(key, value)| text(key, value)).collect(), ..Resource::default() }
}

fn log_record(record: OutputRecord, observed: u64) -> LogRecord {
    let (kind, severity) = match record.kind {
        OutputKind::Stdout => (text("log.iostream", "stdout"), SeverityNumber::Unspecified),
        OutputKind::Stderr => (text("log.iostream", "stderr"), SeverityNumber::Unspecified),
        OutputKind::Gap => (flag("ring.gap"), SeverityNumber::Warn),
    };
    // A string that is not UTF-8 would make the whole request invalid.
    let body = String::from_utf8(record.bytes).map_or_else(|error| Value::BytesValue(error.into_bytes()), Value::StringValue);
    LogRecord {
        time_unix_nano: u64::try_from(record.at.0).unwrap_or(0).saturating_mul(1_000_000),
        observed_time_unix_nano: observed,
        severity_number: severity as i32,
        body: Some(AnyValue { value: Some(body) }),
        attributes: std::iter::once(kind).chain(record.partial.then(|| flag("ring.partial"))).collect(),
        ..LogRecord::default()
    }
}

fn flag(key: &str) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(Value::BoolValue(true)) }), ..KeyValue::default() }
}
