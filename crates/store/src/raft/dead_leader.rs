//! Elections immediately after the process of the leader has ended.
//!
//! The kernel then closes all connections and refuses new ones. So followers do not have to wait for the election timeout. A
//! leader that only does not respond, for example because of a slow disk, keeps its full timeout. So does a leader that was never
//! reachable at its stored address, for example after its address has changed.

use std::collections::BTreeSet;
use std::io;
use std::sync::Weak;
use std::time::Duration;

use openraft::raft::TransferLeaderRequest;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::Leadership;
use crate::raft::replica::Replica;
use crate::raft::types::node_id;

/// An ending process closes its connections and its port at different times, so the port is tried several times.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_millis(20);
const CONNECT: Duration = Duration::from_millis(200);
/// Time for one candidate to win before the next one starts. Simultaneous candidates would split the votes.
const CANDIDATE_DELAY: Duration = Duration::from_millis(300);

/// Exists as long as the leader is connected to this member.
pub(crate) struct LeaderConnection(mpsc::Sender<()>);

impl LeaderConnection {
    pub(crate) fn new(closed: &mpsc::Sender<()>) -> Self {
        Self(closed.clone())
    }
}

impl Drop for LeaderConnection {
    fn drop(&mut self) {
        // The notification has no content. If the channel is full, another one is not necessary.
        let _ = self.0.try_send(());
    }
}

/// Checks the leader whenever it closes a connection, and replaces it if its process has ended. The task ends with the replica.
pub(crate) async fn run(replica: Weak<Replica>, mut closed: mpsc::Receiver<()>, mut leadership: watch::Receiver<Leadership>) {
    // The address at which the current leader has accepted a connection. At an outdated address, a closed port proves nothing.
    let mut reachable = None;
    loop {
        let has_closed = tokio::select! {
            biased;
            event = closed.recv() => event.is_some(),
            changed = leadership.changed() => match changed {
                Ok(()) => false,
                Err(_) => return,
            },
        };
        let Some(replica) = replica.upgrade() else { return };
        if has_closed {
            replica.replace_dead_leader(reachable.as_deref()).await;
        } else {
            reachable = replica.reachable_leader().await;
        }
    }
}

impl Replica {
    /// The address of another leader, if it accepts connections there.
    async fn reachable_leader(&self) -> Option<String> {
        let metrics = self.metrics();
        let leader = metrics.current_leader.filter(|leader| *leader != node_id(self.config.member))?;
        let address = self.peers.member_address(leader, &metrics.membership_config.get_node(&leader)?.address);
        let connected = timeout(CONNECT, TcpStream::connect(&address)).await;
        matches!(connected, Ok(Ok(_))).then_some(address)
    }

    async fn replace_dead_leader(&self, reachable: Option<&str>) -> Option<()> {
        let (me, metrics) = (node_id(self.config.member), self.metrics());
        let leader = metrics.current_leader.filter(|leader| *leader != me && !self.stopping())?;
        let membership = &metrics.membership_config;
        let candidates: BTreeSet<u64> = membership.voter_ids().filter(|id| *id != leader).collect();
        let rank = candidates.iter().position(|id| *id == me)?;
        let address = self.peers.member_address(leader, &membership.get_node(&leader)?.address);
        if reachable != Some(address.as_str()) || !is_port_closed(&address).await {
            return None;
        }
        sleep(CANDIDATE_DELAY * u32::try_from(rank).ok()?).await;
        // The request is rejected if this member has voted for another candidate since.
        let request = TransferLeaderRequest::new(metrics.vote, me, None);
        let begun = self.raft.handle_transfer_leader(request).await.ok()?;
        begun.ok().inspect(|()| tracing::info!("the leader, control node {leader}, has stopped: starting an election"))
    }
}

/// Whether the host refuses connections to this address, because no process listens there.
async fn is_port_closed(address: &str) -> bool {
    for _ in 0..ATTEMPTS {
        match timeout(CONNECT, TcpStream::connect(address)).await {
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => return true,
            Ok(Ok(_)) => sleep(PAUSE).await,
            _ => return false,
        }
    }
    false
}
