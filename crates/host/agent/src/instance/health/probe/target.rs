//! What all kinds of probes share: their target, their outcome and their texts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use ring_runtime::{Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, NetworkMode, RuntimeKind, Span, Specification, Timestamp, without_error_number};
use tokio::net::TcpStream;

use crate::instance::health::checks::CheckResult;

/// Characters of the instance's output that are kept.
pub(super) const MAX_OUTPUT_CHARS: usize = 200;

/// The instance to probe.
pub(crate) struct ProbeTarget {
    pub(crate) instance: InstanceId,
    pub(crate) spec: Arc<Specification>,
    pub(crate) runtime: Arc<dyn Runtime>,
    /// Network address of the instance, if it has its own.
    pub(crate) address: Option<String>,
    /// Start time of the process.
    pub(crate) started_at: Timestamp,
}

/// Result of one probe.
#[derive(Debug)]
pub(crate) struct ProbeOutcome {
    pub(crate) result: CheckResult,
    /// Output of the instance. It stays on this node.
    pub(crate) output: String,
    /// The probe timed out.
    pub(crate) timed_out: bool,
    /// False when the runtime failed, so that the result says nothing about the instance.
    pub(crate) conclusive: bool,
}

impl ProbeOutcome {
    pub(super) fn from_result(result: Result<String, String>) -> Self {
        let (healthy, message) = match result {
            Ok(message) => (true, message),
            Err(message) => (false, message),
        };
        Self { result: CheckResult { healthy, message }, output: String::new(), timed_out: false, conclusive: true }
    }

    pub(super) fn after_timeout(timeout: Span) -> Self {
        Self { timed_out: true, ..Self::from_result(Err(format!("no answer within {timeout}"))) }
    }

    /// The runtime could not run the probe. This does not count as a failure of the instance.
    pub(crate) fn inconclusive(message: String) -> Self {
        Self { conclusive: false, ..Self::from_result(Err(message)) }
    }

    /// The runtime did not respond.
    pub(crate) fn runtime_timeout(subject: &ProbeTarget, timeout: Span) -> Self {
        let message = format!("the {} runtime did not answer within {timeout}", subject.runtime.kind());
        Self { timed_out: true, ..Self::inconclusive(message) }
    }

    /// The runtime returned an error.
    pub(crate) fn runtime_error(error: RuntimeError) -> Self {
        match error.kind {
            RuntimeErrorKind::Unavailable | RuntimeErrorKind::NotFound => Self::inconclusive(error.message),
            RuntimeErrorKind::Start(_) | RuntimeErrorKind::Command(_) | RuntimeErrorKind::Other => {
                Self::from_result(Err(error.message))
            }
        }
    }

    /// The complete message for the history.
    pub(crate) fn text(&self) -> String {
        if self.output.is_empty() { self.result.message.clone() } else { format!("{}: {}", self.result.message, self.output) }
    }
}

pub(super) async fn connect(subject: &ProbeTarget, port: u16) -> Result<TcpStream, String> {
    let addresses = subject.addresses(port)?;
    TcpStream::connect(addresses.as_slice()).await.map_err(|error| format!("port {port}: {}", error_text(&error)))
}

impl ProbeTarget {
    /// Addresses of a port: at the instance's own address, or on loopback when the instance uses the host's network.
    pub(crate) fn addresses(&self, port: u16) -> Result<Vec<SocketAddr>, String> {
        let shares = self.spec.runtime == RuntimeKind::Process || self.spec.network == NetworkMode::Host;
        let address = self.address.as_deref().and_then(|address| address.parse::<IpAddr>().ok());
        if shares {
            // A process in the cluster network can listen on its own address alone.
            let all = address.into_iter().chain([Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]);
            return Ok(all.map(|ip| (ip, port).into()).collect());
        }
        let address = address.ok_or("the instance has no known network address")?;
        Ok(vec![(address, port).into()])
    }

    /// Converts a time of the system clock to an age of the instance.
    pub(crate) fn age(&self, at: Timestamp) -> Span {
        at.since(self.started_at)
    }
}

/// The system's error text without its number.
pub(super) fn error_text(error: &std::io::Error) -> String {
    without_error_number(&error.to_string()).to_lowercase()
}

/// The output of an instance as one line of limited length.
pub(super) fn single_line(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.chars().take(MAX_OUTPUT_CHARS).collect()
}
