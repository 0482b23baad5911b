//! Counts open connections, in total and for each client.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ring_support::lock;

use crate::limits::CLIENT_SHARE;
use crate::proxy::Shared;

/// Counts as one open connection.
pub(crate) struct Permit {
    shared: Arc<Shared>,
    client: IpAddr,
}

impl Permit {
    /// None if the proxy or the client has reached its limit. A trusted proxy has many clients, so it has no limit of its own.
    pub(crate) fn acquire(shared: &Arc<Shared>, peer: IpAddr) -> Option<Self> {
        let (peer, limit) = (peer.to_canonical(), shared.limits.max_connections);
        let client = client_of(peer);
        let total = shared.connections.fetch_add(1, Relaxed) + 1;
        let own = *lock(&shared.clients).entry(client).and_modify(|count| *count += 1).or_insert(1);
        let permit = Self { shared: shared.clone(), client };
        let has_room = own <= limit.div_ceil(CLIENT_SHARE) || shared.table.load().trusts(peer);
        (total <= limit && has_room).then_some(permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut clients = lock(&self.shared.clients);
        if let Some(count @ 2..) = clients.remove(&self.client) {
            clients.insert(self.client, count - 1);
        }
        self.shared.connections.fetch_sub(1, Relaxed);
    }
}

/// One IPv6 host can use all addresses of its /64 network.
pub(crate) fn client_of(peer: IpAddr) -> IpAddr {
    match peer {
        IpAddr::V4(_) => peer,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}
