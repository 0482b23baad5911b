//! Signals to this process, for commands that control a remote program.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// A signal to this process.
pub(crate) enum SignalEvent {
    /// The terminal has a new size.
    Resized,
    /// The process must stop, because of the signal with this number.
    Stop(u8),
}

/// Receives the signals to this process.
pub(crate) struct Signals {
    resized: Signal,
    interrupt: Signal,
    terminate: Signal,
    hang_up: Signal,
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            resized: signal(SignalKind::window_change())?,
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal that stops the process.
    pub(crate) async fn stop(&mut self) {
        while let SignalEvent::Resized = self.next().await {}
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> SignalEvent {
        let kind = tokio::select! {
            _ = self.resized.recv() => return SignalEvent::Resized,
            _ = self.interrupt.recv() => SignalKind::interrupt(),
            _ = self.terminate.recv() => SignalKind::terminate(),
            _ = self.hang_up.recv() => SignalKind::hangup(),
        };
        SignalEvent::Stop(u8::try_from(kind.as_raw_value()).unwrap_or_default())
    }
}
