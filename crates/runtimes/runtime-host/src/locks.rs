//! One lock for each instance or other key.

use std::collections::HashMap;
use std::fmt;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};

use ring_types::InstanceId;

/// Locks that serialize the operations on one object.
pub struct Locks<Key = InstanceId>(Mutex<HashMap<Key, Arc<tokio::sync::Mutex<()>>>>);

impl<Key> Default for Locks<Key> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Key: Eq + Hash> Locks<Key> {
    /// The lock of a key.
    pub fn get(&self, key: Key) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Drops unused locks.
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(key).or_default())
    }
}

impl<Key> fmt::Debug for Locks<Key> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Locks").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_has_one_lock_while_it_is_referenced() {
        let of = |text: &str| text.parse::<InstanceId>().unwrap();
        let (one, other) = (of("00000000-0000-0000-0000-000000000001"), of("00000000-0000-0000-0000-000000000002"));
        let locks = Locks::default();
        let first = locks.get(one);
        let held = first.try_lock().unwrap();
        assert!(locks.get(one).try_lock().is_err());
        assert!(locks.get(other).try_lock().is_ok());
        drop(held);
        drop(first);
        assert!(locks.get(one).try_lock().is_ok());
        assert_eq!(locks.0.lock().unwrap().len(), 1, "unused locks are dropped");
    }
}
