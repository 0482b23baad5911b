//! Stops a node after a signal. Its instances keep running, unless the host shuts down.

use std::time::Duration;

use anyhow::Context;
use ring_cli::NodeSettings;
use ring_types::Span;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::systemd;

/// systemd ends a shutdown by force after this time.
const LONGEST_SHUTDOWN: Duration = Duration::from_mins(30);
/// The time for the stop of the node after its drain.
const AFTER_DRAIN: Duration = Duration::from_mins(1);

/// The requests to stop this process.
#[derive(Clone, Debug, Default)]
pub(super) struct Stop {
    pub(super) requested: CancellationToken,
    /// Cancelled before `requested` if the host shuts down.
    pub(super) host: CancellationToken,
}

/// The signals that stop this process.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// Announces a shutdown of the host, also without systemd.
    power: Signal,
}

impl Signals {
    fn listen() -> anyhow::Result<Self> {
        let terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
        let interrupt = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
        let power = signal(SignalKind::from_raw(rustix::process::Signal::POWER.as_raw())).context("cannot handle SIGPWR")?;
        Ok(Self { terminate, interrupt, power })
    }

    /// Waits for a signal. Returns its name, and whether the host shuts down.
    async fn next(&mut self) -> (&'static str, bool) {
        tokio::select! {
            _ = self.terminate.recv() => ("SIGTERM", systemd::is_shutting_down().await),
            _ = self.interrupt.recv() => ("SIGINT", false),
            _ = self.power.recv() => ("SIGPWR", true),
        }
    }
}

/// Returns the tokens that the next signal cancels.
pub(super) fn listen(settings: &NodeSettings) -> anyhow::Result<Stop> {
    let (mut signals, stop) = (Signals::listen()?, Stop::default());
    let (tokens, drain) = (stop.clone(), settings.config.server.agent.drain_on_stop.map(Span::duration));
    tokio::spawn(async move {
        let (name, is_shutdown) = signals.next().await;
        if is_shutdown {
            tracing::info!("received {name}: the host shuts down; stopping the instances");
            systemd::extend_stop(LONGEST_SHUTDOWN, "stopping the instances");
            tokens.host.cancel();
        } else {
            tracing::info!("received {name}: stopping; instances keep running");
            if let Some(drain) = drain {
                systemd::extend_stop(drain + AFTER_DRAIN, "draining the node");
            }
        }
        tokens.requested.cancel();
    });
    Ok(stop)
}

/// Waits for a second signal, after the first one has cancelled `stop`.
pub(super) async fn second_signal(stop: &CancellationToken) {
    stop.cancelled().await;
    match Signals::listen() {
        Ok(mut signals) => {
            signals.next().await;
        }
        Err(_) => std::future::pending().await,
    }
}
