//! Small mechanisms that many crates need, and that are not pure enough for `ring-types`.

pub mod files;
pub mod http1;
pub mod input;
pub mod locks;
pub mod quota;
pub mod sockets;
pub mod threads;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ring_types::Timestamp;

/// Locks a mutex, also after a panic of its previous holder.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Shortens a delay by a random part of up to one half, so that nodes that failed together do not retry together.
pub fn jitter(delay: Duration) -> Duration {
    delay.mul_f64(rand::random_range(0.5..=1.0))
}

/// The time of this host.
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
