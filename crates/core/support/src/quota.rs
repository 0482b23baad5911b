//! Limits concurrent work, in total and for each client.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex};

use crate::lock;

/// Counts the permits of each client. Clones share the counts.
#[derive(Clone, Debug)]
pub struct Quota<Client> {
    total: usize,
    each: usize,
    counts: Arc<Mutex<Counts<Client>>>,
}

#[derive(Debug)]
struct Counts<Client> {
    total: usize,
    by_client: HashMap<Client, usize>,
}

/// The limit that refuses a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// The limit of one client.
    Client,
    /// The limit of all clients together.
    Total,
}

/// Counts until it is dropped.
#[derive(Debug)]
pub struct Permit<Client: Eq + Hash> {
    client: Client,
    counts: Arc<Mutex<Counts<Client>>>,
}

impl<Client: Copy + Eq + Hash> Quota<Client> {
    /// Allows `total` permits at a time, and `each` of them for one client.
    pub fn new(total: usize, each: usize) -> Self {
        Self { total, each, counts: Arc::new(Mutex::new(Counts { total: 0, by_client: HashMap::new() })) }
    }

    /// Never waits.
    pub fn acquire(&self, client: Client) -> Result<Permit<Client>, Reached> {
        let mut counts = lock(&self.counts);
        if counts.total >= self.total {
            return Err(Reached::Total);
        }
        if counts.by_client.get(&client).copied().unwrap_or(0) >= self.each {
            return Err(Reached::Client);
        }
        counts.total += 1;
        *counts.by_client.entry(client).or_default() += 1;
        Ok(Permit { client, counts: self.counts.clone() })
    }
}

impl<Client: Eq + Hash> Drop for Permit<Client> {
    fn drop(&mut self) {
        let mut counts = lock(&self.counts);
        counts.total -= 1;
        match counts.by_client.get_mut(&self.client) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(counts.by_client.remove(&self.client)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_are_limited_in_total_and_for_each_client_and_are_released() {
        let quota = Quota::new(3, 2);
        let (first, second) = (quota.acquire('a').unwrap(), quota.clone().acquire('a').unwrap());
        assert_eq!(quota.acquire('a').unwrap_err(), Reached::Client);
        let third = quota.acquire('b').unwrap();
        assert_eq!(quota.acquire('b').unwrap_err(), Reached::Total);
        drop(first);
        let again = quota.acquire('b').unwrap();
        assert_eq!(quota.acquire('a').unwrap_err(), Reached::Total);
        drop((again, second, third));
        assert!(lock(&quota.counts).by_client.is_empty(), "clients without permits must be removed");
    }

    #[test]
    fn a_refused_client_takes_no_memory() {
        let quota = Quota::new(1, 0);
        assert_eq!(quota.acquire('a').unwrap_err(), Reached::Client);
        assert!(lock(&quota.counts).by_client.is_empty());
    }
}
