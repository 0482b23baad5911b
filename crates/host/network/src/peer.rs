//! Decides whether a peer is reachable, and which of its endpoints to try.
//!
//! The decisions count rounds of probes, not seconds. So a stall of this process makes no peer unreachable.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ring_types::Span;

const DOWN_AFTER_ROUNDS: u32 = 5;
/// WireGuard repeats a handshake after 5 seconds, and each endpoint must receive one.
const ROUNDS_PER_ENDPOINT: u32 = 6;
const RECENT: Duration = Duration::from_secs(3);
/// The kernel of a peer answers probes, but a process sends them, and a busy host can stall it.
const LONGEST_STALL: Duration = Duration::from_secs(30);

/// The listeners for tests that a node has. Its probes carry these bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offer(pub(crate) u8);

impl Offer {
    pub(crate) const STAND_IN: Self = Self(1);
    /// The node has processes, whose packets pass the input hook. The listener is the name server.
    pub(crate) const PROCESSES: Self = Self(2);

    pub(crate) fn new(stand_in: bool, processes: bool) -> Self {
        Self((u8::from(stand_in) * Self::STAND_IN.0) | (u8::from(processes) * Self::PROCESSES.0))
    }

    pub(crate) const fn contains(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PeerState {
    pub(crate) offer: Offer,
    pub(crate) mtu: u16,
    /// Rounds since the last answer.
    pub(crate) missed: u32,
    pub(crate) answered: Option<Instant>,
    pub(crate) answered_large: Option<Instant>,
    /// The arrival of the last probe of the peer.
    pub(crate) heard: Option<Instant>,
    pub(crate) round_trip: Option<Duration>,
}

impl PeerState {
    pub(crate) fn is_down(&self) -> bool {
        // A new peer appears between two rounds, so its first round is shorter.
        self.missed >= DOWN_AFTER_ROUNDS + u32::from(self.answered.is_none())
    }

    pub(crate) fn outbound(&self) -> bool {
        self.answered.is_some() && !self.is_down()
    }

    pub(crate) fn inbound(&self) -> bool {
        self.heard.is_some_and(|at| at.elapsed() < if self.outbound() { LONGEST_STALL } else { RECENT })
    }

    /// Rounded up to milliseconds. A round trip in a local network would otherwise appear as zero.
    pub(crate) fn round_trip_span(&self) -> Option<Span> {
        self.round_trip.map(|time| Span::from(time + Duration::from_micros(999)))
    }

    /// The endpoint to try from this round. The last working endpoint stays a candidate: a peer behind NAT has no other one.
    pub(crate) fn next_endpoint(&self, learned: Option<SocketAddr>, candidates: &[SocketAddr]) -> Option<SocketAddr> {
        if self.missed == 0 || !self.missed.is_multiple_of(ROUNDS_PER_ENDPOINT) {
            return None;
        }
        let all: Vec<_> = learned.into_iter().chain(candidates.iter().copied().filter(|one| Some(*one) != learned)).collect();
        all.get(((self.missed / ROUNDS_PER_ENDPOINT) as usize).checked_rem(all.len())?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn silent(missed: u32) -> PeerState {
        PeerState { missed, ..PeerState::default() }
    }

    #[test]
    fn a_new_peer_is_up_for_five_complete_rounds() {
        assert_eq!((silent(5).is_down(), silent(5).outbound(), silent(6).is_down()), (false, false, true));
    }

    #[test]
    fn a_peer_that_answers_may_stall() {
        let heard = |missed, seconds| {
            let heard = Instant::now().checked_sub(Duration::from_secs(seconds));
            PeerState { heard, answered: Some(Instant::now()), ..silent(missed) }.inbound()
        };
        assert_eq!([heard(0, 10), heard(0, 31), heard(5, 10)], [true, false, false]);
    }

    #[test]
    fn a_short_round_trip_is_not_zero() {
        let shown = |micros| PeerState { round_trip: Some(Duration::from_micros(micros)), ..silent(0) }.round_trip_span();
        assert_eq!([150, 1000, 1001].map(|micros| shown(micros).unwrap().to_string()), ["1ms", "1ms", "2ms"]);
    }

    #[test]
    fn the_rotation_returns_to_the_learned_endpoint() {
        let [learned, first, second] = [1_u16, 2, 3].map(|port| SocketAddr::from(([192, 0, 2, 1], port)));
        let tried: Vec<_> = (0..20).filter_map(|round| silent(round).next_endpoint(Some(learned), &[first, second])).collect();
        assert_eq!(tried, [first, second, learned]);
        assert_eq!(silent(6).next_endpoint(None, &[]), None);
    }
}
