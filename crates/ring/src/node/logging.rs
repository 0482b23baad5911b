//! Logging of a node to standard error: text, or JSON with `RING_LOG_FORMAT=json`. `RUST_LOG` selects the messages.

use std::io::{self, Write, stderr};

use ring_cli::output::stderr_has_colour;
use ring_cli::{JoinAs, NodeCommand, NodeSettings};
use ring_telemetry::{ExportGuard, Sources, Telemetry};
use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use super::options::variable;
use super::{data_dir, systemd};

/// The verifier of certificates also logs an error for one that ring then accepts. Its callers report the real failures.
/// On a host without a time zone, `jiff` would warn for each file of a backup.
const DEFAULT_FILTER: &str =
    "info,openraft=error,h2=warn,hyper=warn,rustls=warn,rustls_platform_verifier=off,tonic=warn,rustic_core=warn,jiff=error";

/// Crates whose messages a filter for `ring_server` selects too. They are parts of the control node.
const SERVER_PARTS: [&str; 4] = ["ring_ca", "ring_dispatcher", "ring_rest", "ring_webhooks"];

/// Starts logging and the configured telemetry. The export ends when the guard is dropped.
pub(super) fn start_with_telemetry(settings: &NodeSettings, command: &NodeCommand) -> Option<ExportGuard> {
    let is_control_node = match command {
        NodeCommand::AgentStart(_) => false,
        NodeCommand::ClusterJoin(args) => matches!(args.role, JoinAs::Control),
        _ => true,
    };
    let configured = |signal: &str, key: &str| settings.config.server.telemetry.text(signal, key);
    let (guard, warnings) = Telemetry::start(&Sources { configured: &configured, variable: &variable, is_control_node });
    start();
    for warning in warnings {
        tracing::warn!("{}", settings.config.locate(&warning));
    }
    guard
}

/// Starts logging.
pub(super) fn start() {
    let directives = std::env::var(EnvFilter::DEFAULT_ENV).ok().filter(|filter| !filter.is_empty());
    let filter = directives.and_then(|filter| EnvFilter::try_new(with_server_parts(&filter)).ok());
    let filter = filter.unwrap_or_else(|| EnvFilter::new(DEFAULT_FILTER));
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(Lines { has_priority: systemd::logs_to_journal() })
        .with_ansi(stderr_has_colour());
    let subscriber = tracing_subscriber::registry().with(filter).with(filter_fn(|line| !has_connection_content(line)));
    let subscriber = subscriber.with(Telemetry::current().map(Telemetry::log_layer));
    if is_json() { subscriber.with(lines.json()).init() } else { subscriber.with(lines).init() }
}

/// Writes log lines to standard error, for the journal with their priority.
struct Lines {
    has_priority: bool,
}

/// One log line, with its prefix.
struct Line(&'static str);

impl MakeWriter<'_> for Lines {
    type Writer = Line;

    fn make_writer(&self) -> Line {
        Line("")
    }

    fn make_writer_for(&self, line: &Metadata<'_>) -> Line {
        Line(match *line.level() {
            _ if !self.has_priority => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        })
    }
}

impl Write for Line {
    /// The formatter passes each line in one call.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = [self.0, &data_dir::with_real_paths(&String::from_utf8_lossy(bytes))].concat();
        stderr().write_all(line.as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives the next line on standard error the priority of an error, if it goes to the journal.
pub(super) fn begin_error() {
    if systemd::logs_to_journal() {
        let _ = stderr().write_all(b"<3>");
    }
}

/// Repeats each directive for `ring_server` for the other parts of a control node. Own directives of a part have priority.
fn with_server_parts(filter: &str) -> String {
    let server = filter.split(',').filter_map(|directive| directive.trim().strip_prefix("ring_server"));
    let levels: Vec<&str> = server.filter(|rest| rest.is_empty() || rest.starts_with('=')).collect();
    let parts = SERVER_PARTS.iter().filter(|part| !filter.contains(**part));
    let added: String = parts.flat_map(|part| levels.iter().map(move |level| format!("{part}{level},"))).collect();
    added + filter
}

/// Returns whether log lines are JSON for other programs.
pub(super) fn is_json() -> bool {
    std::env::var_os("RING_LOG_FORMAT").is_some_and(|format| format == "json")
}

/// Lines with the content of a connection: input and output of commands, which may be secret. They are never logged, regardless
/// of `RUST_LOG`.
fn has_connection_content(line: &Metadata<'_>) -> bool {
    *line.level() == Level::TRACE && line.target().starts_with("tungstenite")
}

#[cfg(test)]
mod tests {
    use super::with_server_parts;

    #[test]
    fn a_filter_for_the_server_selects_all_its_parts() {
        assert_eq!(with_server_parts("info"), "info");
        assert_eq!(
            with_server_parts("warn,ring_server=debug,ring_rest=info"),
            "ring_ca=debug,ring_dispatcher=debug,ring_webhooks=debug,warn,ring_server=debug,ring_rest=info"
        );
        assert_eq!(with_server_parts("ring_server::node=trace"), "ring_server::node=trace", "a module is no part");
    }

    #[test]
    fn a_backup_does_not_log_for_each_file() {
        let subscriber = tracing_subscriber::fmt().with_env_filter(super::DEFAULT_FILTER).finish();
        tracing::subscriber::with_default(subscriber, || {
            assert!(!tracing::enabled!(target: "jiff::tz::timezone", tracing::Level::WARN));
            assert!(!tracing::enabled!(target: "rustic_core::progress", tracing::Level::INFO));
            assert!(tracing::enabled!(target: "rustic_core::backend", tracing::Level::WARN));
        });
    }
}
