//! Limits concurrent work, in total and for each client.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

/// The client of each permit.
type Holders = Arc<Mutex<Vec<IpAddr>>>;

pub(super) struct Quota {
    total: usize,
    each: usize,
    holders: Holders,
}

pub(super) struct Permit {
    client: IpAddr,
    holders: Holders,
}

impl Quota {
    pub(super) fn new(total: usize, each: usize) -> Self {
        Self { total, each, holders: Holders::default() }
    }

    pub(super) fn acquire(&self, client: IpAddr) -> Option<Permit> {
        let mut holders = self.holders.lock().unwrap_or_else(PoisonError::into_inner);
        if holders.len() >= self.total || holders.iter().filter(|holder| **holder == client).count() >= self.each {
            return None;
        }
        holders.push(client);
        Some(Permit { client, holders: self.holders.clone() })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut holders = self.holders.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = holders.iter().position(|holder| *holder == self.client) {
            holders.swap_remove(index);
        }
    }
}
