//! Detects a daemon that hangs.

use std::io;
use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

/// The times for the checks of a daemon.
#[derive(Clone, Copy, Debug)]
pub struct Watchdog {
    /// The pause between two checks.
    pub period: Duration,
    /// The time for an answer.
    pub seconds: u32,
}

impl Watchdog {
    /// Limits the time of an operation. A pause of the whole host counts as one second, because the daemon could not answer.
    pub async fn limit<T>(self, operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let mut operation = pin!(operation);
        for _ in 0..self.seconds {
            if let Ok(result) = timeout(Duration::from_secs(1), operation.as_mut()).await {
                return result;
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}
