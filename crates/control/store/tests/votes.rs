//! Tests which candidates get a vote during the lease of a leader.

use ring_proto::raft::v1::raft_service_server::RaftService;
use ring_proto::raft::v1::{LogId, Vote, VoteRequest};

use crate::common::{CLUSTER, Cluster, DEADLINE};
use crate::envelope::addressed;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_ends_the_lease_and_another_election_does_not() {
    // The lease outlasts the test, so it cannot be the time that grants the vote.
    let cluster = Cluster::with(3, |config| {
        config.timing.election_min = DEADLINE * 15;
        config.timing.election_max = DEADLINE * 20;
    })
    .await;
    let voter = &cluster.members[2];
    let term = voter.leadership(|known| known.leader.is_some()).await.term;
    let ask = async |transfer_from| {
        let vote = Some(Vote { term: term + 1, member: 2, committed: false });
        let request = VoteRequest { vote, last_log: Some(LogId { term, index: 1000 }), transfer_from };
        voter.store.raft_endpoint().vote(addressed(request, CLUSTER, 2, 3)).await.unwrap().into_inner().granted
    };
    let leader = Vote { term, member: 1, committed: true };
    assert!(!ask(None).await);
    assert!(!ask(Some(Vote { term: term - 1, ..leader })).await);
    assert!(ask(Some(leader)).await);
    cluster.stop().await;
}
