//! Allocates the addresses of guests.
//!
//! Each guest has a network of four addresses: the network, the host, the guest and the broadcast address. All systems support
//! this without additional routes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

use super::host::UsedNetwork;

/// Prefix length of the network of a guest.
pub(super) const PREFIX: u8 = 30;

/// Default ranges in order of preference. The first ones are not default ranges of container engines.
pub(super) const CANDIDATES: [&str; 4] = ["10.214.0.0/16", "10.87.0.0/16", "172.26.0.0/16", "192.168.208.0/20"];

/// Maximum number of guests on a host. The name of a tap has space for 16 bits.
const MAX_GUESTS: u32 = 1 << 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Addresses {
    /// Address of the host with the prefix length.
    pub(super) host: Ipv4Net,
    /// Address of the guest with the prefix length.
    pub(super) guest: Ipv4Net,
}

/// Returns the number of guests that a range can have.
pub(super) fn capacity(range: Ipv4Net) -> u32 {
    1_u32.checked_shl(u32::from(PREFIX.saturating_sub(range.prefix_len()))).unwrap_or(MAX_GUESTS).min(MAX_GUESTS)
}

/// Returns whether the range is private and has space for at least one guest.
pub(super) fn is_usable(range: Ipv4Net) -> bool {
    let first = range.network();
    range.prefix_len() <= PREFIX && range.prefix_len() >= 8 && first.is_private() && range.broadcast().is_private()
}

/// Returns the addresses of a slot.
pub(super) fn addresses(range: Ipv4Net, slot: u32) -> Option<Addresses> {
    let base = u32::from(range.network()).checked_add(slot.checked_mul(4)?)?;
    let net = |host: u32| Ipv4Net::new(Ipv4Addr::from(base + host), PREFIX).ok();
    (slot < capacity(range)).then_some(Addresses { host: net(1)?, guest: net(2)? })
}

/// Returns a network of the host that overlaps the range. The interfaces in `ours` do not count.
pub(super) fn conflict<'a>(range: Ipv4Net, used: &'a [UsedNetwork], ours: &BTreeSet<u32>) -> Option<&'a UsedNetwork> {
    used.iter().find(|one| {
        let own = one.interface.is_some_and(|index| ours.contains(&index)) || one.unreachable && one.network == range;
        !own && overlap(one.network, range)
    })
}

fn overlap(a: Ipv4Net, b: Ipv4Net) -> bool {
    a.contains(&b) || b.contains(&a)
}

/// Returns the next free slot after `after`, and continues at the beginning. So a released slot is not reused immediately.
pub(super) fn free_slot(range: Ipv4Net, used: &BTreeSet<u32>, after: u32, usable: impl Fn(Addresses) -> bool) -> Option<u32> {
    let slot_count = capacity(range);
    let fits = |slot: &u32| !used.contains(slot) && addresses(range, *slot).is_some_and(&usable);
    (1..=slot_count).map(|step| after.wrapping_add(step) % slot_count).find(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn net(text: &str) -> Ipv4Net {
        text.parse().expect("a network")
    }

    fn used(network: &str, interface: u32) -> UsedNetwork {
        UsedNetwork { network: net(network), interface: Some(interface), unreachable: false }
    }

    #[test]
    fn every_candidate_is_usable_and_public_or_tiny_ranges_are_not() {
        for range in CANDIDATES {
            assert!(is_usable(net(range)), "{range}");
        }
        for range in ["8.8.0.0/16", "10.0.0.0/31", "0.0.0.0/0", "172.16.0.0/11", "127.0.0.0/16"] {
            assert!(!is_usable(net(range)), "{range}");
        }
    }

    #[test]
    fn slots_do_not_overlap_and_stay_within_the_range() {
        let range = net("10.1.2.0/28");
        let all: Vec<_> = (0..capacity(range)).map(|slot| addresses(range, slot).unwrap()).collect();
        assert_eq!(all.len(), 4);
        assert_eq!((all[0].host, all[0].guest), (net("10.1.2.1/30"), net("10.1.2.2/30")));
        assert_eq!((all[3].host, all[3].guest), (net("10.1.2.13/30"), net("10.1.2.14/30")));
        assert_eq!(addresses(range, 4), None);
        assert_eq!(capacity(net("10.0.0.0/8")), MAX_GUESTS);
    }

    #[test]
    fn slots_are_allocated_round_robin_and_never_twice() {
        let range = net("10.1.2.0/28");
        let taken = BTreeSet::from([0, 2]);
        assert_eq!(free_slot(range, &taken, 0, |_| true), Some(1));
        assert_eq!(free_slot(range, &taken, 1, |_| true), Some(3));
        assert_eq!(free_slot(range, &taken, 3, |_| true), Some(1));
        assert_eq!(free_slot(range, &taken, 1, |one| one.guest != net("10.1.2.14/30")), Some(1));
        assert_eq!(free_slot(range, &BTreeSet::from([0, 1, 2, 3]), 0, |_| true), None);
    }

    #[test]
    fn host_networks_conflict_and_own_taps_do_not() {
        let range = net("10.214.0.0/16");
        let all = [used("192.0.2.0/24", 2), used("10.214.0.4/30", 7), used("10.0.0.0/8", 9)];
        assert_eq!(conflict(range, &all, &BTreeSet::from([7])), Some(&all[2]));
        assert_eq!(conflict(range, &all[..2], &BTreeSet::from([7])), None);
        assert_eq!(conflict(range, &all[..2], &BTreeSet::new()), Some(&all[1]));
        let reserved = [UsedNetwork { network: range, interface: None, unreachable: true }];
        assert_eq!(conflict(range, &reserved, &BTreeSet::new()), None);
        assert_eq!(conflict(net("10.214.1.0/24"), &reserved, &BTreeSet::new()), Some(&reserved[0]));
    }
}
