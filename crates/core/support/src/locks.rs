//! One lock for each key, which exists only while it is used.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex};

/// Serializes the operations on each object.
#[derive(Debug)]
pub struct Locks<Key, Lock = tokio::sync::Mutex<()>>(Mutex<HashMap<Key, Arc<Lock>>>);

/// Locks that readers share.
pub type RwLocks<Key> = Locks<Key, tokio::sync::RwLock<()>>;

impl<Key, Lock> Default for Locks<Key, Lock> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Key: Eq + Hash, Lock: Default> Locks<Key, Lock> {
    /// Returns the same lock for a key as long as any caller keeps it.
    pub fn get(&self, key: Key) -> Arc<Lock> {
        let mut locks = crate::lock(&self.0);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(key).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_one_lock_while_it_is_referenced() {
        let locks = Locks::<u8>::default();
        let held = locks.get(1).try_lock_owned().unwrap();
        assert!(locks.get(1).try_lock().is_err());
        assert!(locks.get(2).try_lock().is_ok());
        drop(held);
        assert!(locks.get(1).try_lock().is_ok());
        assert_eq!(locks.0.lock().unwrap().len(), 1, "unused locks must be removed");
    }
}
