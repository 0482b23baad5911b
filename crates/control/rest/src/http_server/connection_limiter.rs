//! Limits of open connections, in total and for each client subnet.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use super::ConnectionLimits;
use crate::client_subnet::ClientSubnet;

/// Counts open connections and applies the limits. Clones share the counts.
#[derive(Clone)]
pub(super) struct ConnectionLimiter {
    limits: ConnectionLimits,
    taken: Arc<Mutex<OpenConnections>>,
}

#[derive(Default)]
struct OpenConnections {
    total: usize,
    by_subnet: HashMap<ClientSubnet, usize>,
}

/// The reached connection limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LimitReached {
    /// The limit of one client subnet.
    Subnet,
    /// The limit of the control node.
    Total,
}

/// The permission for one open connection. Drop releases it.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    subnet: ClientSubnet,
    taken: Arc<Mutex<OpenConnections>>,
}

impl std::fmt::Debug for OpenConnections {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OpenConnections").field("total", &self.total).finish_non_exhaustive()
    }
}

impl LimitReached {
    /// The reason for logs and for the client.
    pub(super) const fn reason(self) -> &'static str {
        match self {
            Self::Subnet => "the client address has reached the connection limit",
            Self::Total => "the control node has reached its connection limit",
        }
    }
}

impl ConnectionLimiter {
    pub(super) fn new(limits: ConnectionLimits) -> Self {
        Self { limits, taken: Arc::default() }
    }

    /// Counts a new connection of a subnet.
    pub(super) fn acquire(&self, origin: ClientSubnet) -> Result<ConnectionPermit, LimitReached> {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        if taken.total >= self.limits.connections {
            return Err(LimitReached::Total);
        }
        let count = taken.by_subnet.entry(origin).or_default();
        if *count >= self.limits.connections_per_address {
            return Err(LimitReached::Subnet);
        }
        *count += 1;
        taken.total += 1;
        Ok(ConnectionPermit { subnet: origin, taken: self.taken.clone() })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        taken.total -= 1;
        if let Some(count) = taken.by_subnet.get_mut(&self.subnet) {
            *count -= 1;
            if *count == 0 {
                taken.by_subnet.remove(&self.subnet);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(text: &str) -> ClientSubnet {
        ClientSubnet::from_ip(text.parse().unwrap())
    }

    #[test]
    fn permits_are_limited_in_total_and_per_address_and_are_released() {
        let limiter = ConnectionLimiter::new(ConnectionLimits {
            connections: 3,
            connections_per_address: 2,
            ..ConnectionLimits::default()
        });
        let (a, b) = (subnet("10.0.0.1"), subnet("10.0.0.2"));
        let first = limiter.acquire(a).unwrap();
        let second = limiter.acquire(a).unwrap();
        assert_eq!(limiter.acquire(a).unwrap_err(), LimitReached::Subnet);
        let third = limiter.acquire(b).unwrap();
        assert_eq!(limiter.acquire(b).unwrap_err(), LimitReached::Total);
        drop(first);
        let again = limiter.acquire(b).unwrap();
        assert_eq!(limiter.acquire(a).unwrap_err(), LimitReached::Total);
        drop((again, second, third));
        assert!(limiter.taken.lock().unwrap().by_subnet.is_empty(), "subnets without connections must be removed");
    }
}
