//! Searches for control nodes at other addresses while the cluster has no leader. This helps after all control nodes have
//! moved.

use std::time::Duration;

use futures::future::join_all;
use ring_store::Store;
use ring_types::MemberId;
use tokio::time::{sleep, timeout};

use ring_ca::pki::ExpectedMember;
use ring_ca::tls::Dialer;

/// Time without a leader before the search starts. A normal election is shorter.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between two rounds of the search.
const SEARCH_INTERVAL: Duration = Duration::from_secs(2);

/// Searches for the other voters while there is no leader. It tries the address in the state and all `addresses`. Certificates
/// prove the identity of each voter, so wrong addresses are harmless.
pub(super) async fn rediscover_peers(store: Store, dialer: Dialer, addresses: Vec<String>) {
    let mut leadership = store.leadership();
    while leadership.wait_for(|now| now.leader.is_none()).await.is_ok() {
        if timeout(LEADER_TIMEOUT, leadership.wait_for(|now| now.leader.is_some())).await.is_ok() {
            continue;
        }
        while leadership.borrow().leader.is_none() {
            search(&store, &dialer, &addresses).await;
            sleep(SEARCH_INTERVAL).await;
        }
    }
}

async fn search(store: &Store, dialer: &Dialer, addresses: &[String]) {
    let status = store.status();
    let others = status.peers.iter().filter(|peer| peer.voter && peer.id != status.id);
    join_all(others.map(async |peer| {
        let places = std::iter::once(&peer.address).chain(addresses.iter().filter(|address| **address != peer.address));
        for place in places {
            if is_reachable(dialer, place, peer.id).await {
                if *place != peer.address {
                    tracing::info!("found control node {} ({}) at {place}", peer.id, peer.name);
                    store.set_member_address(peer.id, place);
                }
                return;
            }
        }
    }))
    .await;
}

async fn is_reachable(dialer: &Dialer, address: &str, member: MemberId) -> bool {
    dialer.dial(address, ExpectedMember::Member(member)).await.is_ok()
}
