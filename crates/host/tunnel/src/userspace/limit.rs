//! Limits the processor time for handshakes of senders that are not yet authenticated.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use gotatun::noise::TunnResult;
use gotatun::noise::rate_limiter::RateLimiter;
use gotatun::packet::{Packet, WgKind, WgPacketType};
use gotatun::x25519::PublicKey;
use ring_support::lock;

/// Initiations in one tick from all senders. Further senders must prove their address with a cookie.
const MAX_WITHOUT_COOKIE: u32 = 500;
/// Further initiations in one tick from each proven address.
const MAX_PER_ADDRESS: u32 = 20;

pub(super) struct HandshakeLimit {
    pub(super) without_cookie: Arc<RateLimiter>,
    with_cookie: RateLimiter,
    counts: Mutex<Counts>,
}

#[derive(Default)]
struct Counts {
    without_cookie: u32,
    by_address: HashMap<IpAddr, u32>,
}

impl HandshakeLimit {
    pub(super) fn new(key: &PublicKey) -> Self {
        // The library counts for each source address, which a sender can forge. So this type decides when a cookie is required.
        Self {
            without_cookie: Arc::new(RateLimiter::new(key, u64::MAX)),
            with_cookie: RateLimiter::new(key, 0),
            counts: Mutex::default(),
        }
    }

    /// Parses a datagram. The error can contain a cookie reply for the sender.
    pub(super) fn admit(&self, source: SocketAddr, datagram: &[u8]) -> Result<WgKind, TunnResult> {
        let packet = Packet::copy_from(datagram);
        // Other messages are cheap unless they contain the random index of a session.
        if datagram.first() != Some(&WgPacketType::HandshakeInit.0) {
            return self.without_cookie.verify_packet(source, packet);
        }
        let mut counts = lock(&self.counts);
        if counts.without_cookie < MAX_WITHOUT_COOKIE {
            return self.without_cookie.verify_packet(source, packet).inspect(|_| counts.without_cookie += 1);
        }
        let message = self.with_cookie.verify_packet(source, packet)?;
        let count = counts.by_address.entry(source.ip()).or_default();
        *count += 1;
        if *count <= MAX_PER_ADDRESS { Ok(message) } else { Err(TunnResult::Done) }
    }

    pub(super) fn reset(&self) {
        *lock(&self.counts) = Counts::default();
        self.without_cookie.try_reset_count();
        self.with_cookie.try_reset_count();
    }
}

#[cfg(test)]
mod tests {
    use gotatun::noise::Tunn;
    use gotatun::noise::index_table::IndexTable;

    use super::*;

    #[test]
    fn many_initiations_need_a_cookie_and_stay_limited() {
        let key = crate::public_key(&[1; 32]).into();
        let limit = HandshakeLimit::new(&key);
        let mut sender = Tunn::new([2; 32].into(), key, None, None, IndexTable::from_os_rng(), Arc::clone(&limit.without_cookie));
        let source = "192.0.2.1:1".parse().unwrap();
        let admitted = |datagram: &[u8]| (0..1000).map(|_| u32::from(limit.admit(source, datagram).is_ok())).sum::<u32>();

        let first = sender.format_handshake_initiation(true).unwrap().into_bytes();
        assert_eq!(admitted(&first), MAX_WITHOUT_COOKIE);
        let Err(TunnResult::WriteToNetwork(cookie)) = limit.admit(source, &first) else { panic!("no cookie reply") };
        sender.handle_incoming_packet(cookie);
        assert_eq!(admitted(&sender.format_handshake_initiation(true).unwrap().into_bytes()), MAX_PER_ADDRESS);
        limit.reset();
        assert_eq!(admitted(&first), MAX_WITHOUT_COOKIE);
    }
}
