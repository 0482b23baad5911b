//! Tests with three replicating stores: writes, elections, forwarding, restarts, snapshots, reads and membership.

use crate::common;
use crate::common::{Cluster, DEADLINE, Member, compaction, digest, has, namespace, request};
use ring_state::{Command, Reply};
use ring_store::{MemberError, ProposeError, Store, StoreConfig, StoreError};
use ring_types::{KeyId, MemberId, RequestId, SecretId};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_keeps_its_state_over_a_restart() {
    let cluster = Cluster::of(1).await;
    let mut member = cluster.members.into_iter().next().unwrap();
    assert!(member.store.local_state().meta().is_some(), "the first log entry is applied");
    let committed = member.store.propose(request(1), namespace("one")).await.unwrap();
    assert_eq!(committed.reply, Reply::Done);
    let before = digest(&member.store.local_state());
    member.stop().await;
    assert_eq!(Store::owner(&member.dir).unwrap().unwrap().member, MemberId(1));
    member.restart().await.unwrap();
    assert_eq!(digest(&member.store.local_state()), before, "the rows are loaded");
    member.leads().await;
    assert!(has(&member.store.read().await.unwrap(), "one"));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_through_any_member_are_replicated() {
    let cluster = Cluster::of(3).await;
    for (n, member) in cluster.members.iter().enumerate() {
        let name = format!("from-{n}");
        let committed = member.store.propose(request(n as u128 + 1), namespace(&name)).await.unwrap();
        assert_eq!(committed.reply, Reply::Done);
        assert!(has(&member.store.local_state(), &name), "the proposing member reads its own write");
        for other in &cluster.members {
            other.sees(|state| has(state, &name)).await;
            assert!(has(&other.store.read().await.unwrap(), &name), "a read at any member returns it");
        }
    }
    let digests: Vec<_> = cluster.members.iter().map(|m| digest(&m.store.local_state())).collect();
    assert!(digests.iter().all(|d| *d == digests[0]));
    let status = cluster.members[0].store.status();
    assert_eq!((status.voters.len(), status.learners.len(), status.leader), (3, 0, Some(MemberId(1))));
    assert!(status.peers.iter().all(|p| p.voter && p.matched.is_some()), "{status:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_is_applied_once() {
    let cluster = Cluster::of(3).await;
    let first = cluster.members[1].store.propose(request(7), namespace("once")).await.unwrap();
    let again = cluster.members[2].store.propose(request(7), namespace("once")).await.unwrap();
    assert_eq!(again, first, "the reply and its revision are the same");
    let other = cluster.members[2].store.propose(request(8), namespace("once")).await.unwrap();
    assert!(matches!(other.reply, Reply::Refused(_)), "another request is rejected: {other:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_leader_is_replaced_and_comes_back() {
    let mut cluster = Cluster::of(3).await;
    cluster.members[0].store.propose(request(1), namespace("before")).await.unwrap();
    cluster.members[0].stop().await;
    // The write waits for the election.
    cluster.members[1].store.propose(request(2), namespace("after")).await.unwrap();
    let leader = cluster.leader_seen_by(1).await;
    assert_ne!(leader, 0);
    assert!(has(&cluster.members[2].store.read().await.unwrap(), "after"));
    cluster.members[0].restart().await.unwrap();
    let state = cluster.members[0].sees(|state| has(state, "after")).await;
    assert!(has(&state, "before"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_process_has_ended_is_replaced_before_the_election_timeout() {
    let patient = |config: &mut StoreConfig| {
        let hour = std::time::Duration::from_hours(1);
        (config.timing.election_min, config.timing.election_max) = (hour, hour * 2);
    };
    let cluster = Cluster::with(3, patient).await;
    cluster.members[0].store.propose(request(1), namespace("before")).await.unwrap();
    cluster.members[0].stop().await;
    let leadership = cluster.members[1].leadership(|l| l.leader.is_some_and(|id| id != MemberId(1))).await;
    cluster.members[2].leadership(|l| l.leader == leadership.leader).await;
    cluster.members[2].store.propose(request(2), namespace("after")).await.unwrap();
    assert!(has(&cluster.members[1].store.read().await.unwrap(), "before"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_error_lists_missing_members() {
    let cluster = Cluster::with(3, |config| config.retry_timeout = std::time::Duration::from_secs(4)).await;
    let leader = cluster.leader_seen_by(0).await;
    for (n, member) in cluster.members.iter().enumerate() {
        if n != leader {
            member.stop().await;
        }
    }
    let survivor = &cluster.members[leader];
    survivor.leadership(|l| l.leader.is_none() || l.is_me).await;
    // The lease of the leader has to expire first. Until then, an entry may still be committed.
    let mut outcomes = Vec::new();
    for n in 0..2 {
        outcomes.push(survivor.store.propose(request(n + 1), namespace("lost")).await.unwrap_err());
    }
    let Some(ProposeError::NoQuorum { missing }) = outcomes.last() else { panic!("{outcomes:?}") };
    let mut names: Vec<_> = missing.iter().map(|m| m.name.clone()).collect();
    names.sort();
    assert_eq!(names, ["c2", "c3"]);
    assert!(survivor.store.read().await.is_err(), "linearizable reads fail too");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_gets_a_snapshot() {
    let mut cluster = Cluster::with(1, compaction(50, 5)).await;
    for n in 0..200 {
        cluster.members[0].store.propose(RequestId::NONE, namespace(&format!("ns-{n}"))).await.unwrap();
    }
    let mut watch = cluster.members[0].store.watch();
    let purged = async {
        // The snapshot is built in the background, so check again after each entry.
        for n in 200.. {
            if cluster.members[0].store.status().snapshot > 150 {
                return;
            }
            cluster.members[0].store.propose(RequestId::NONE, namespace(&format!("ns-{n}"))).await.unwrap();
            watch.changes.next().await.unwrap();
        }
    };
    timeout(DEADLINE, purged).await.unwrap();
    let joiner = Member::start(2, cluster.dir("2"), compaction(50, 5)).await;
    cluster.members[0].store.add_learner(joiner.id, "c2", &joiner.config.address).await.unwrap();
    let revision = cluster.members[0].store.local_state().revision();
    joiner.sees(|state| state.revision() >= revision).await;
    assert!(joiner.store.status().snapshot > 100, "the state came from a snapshot: {:?}", joiner.store.status());
    assert_eq!(digest(&joiner.store.local_state()), digest(&cluster.members[0].store.local_state()));
    assert_eq!(cluster.members[0].store.status().learners, [MemberId(2)]);
    cluster.members.push(joiner);
    let before = digest(&cluster.members[1].store.local_state());
    cluster.members[1].stop().await;
    cluster.members[1].restart().await.unwrap();
    assert_eq!(digest(&cluster.members[1].store.local_state()), before, "an installed snapshot survives a restart");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred() {
    let cluster = Cluster::of(3).await;
    cluster.members[2].store.transfer_leader(MemberId(2)).await.unwrap();
    cluster.members[1].leads().await;
    cluster.members[0].store.propose(request(1), namespace("moved")).await.unwrap();
    let unknown = cluster.members[0].store.transfer_leader(MemberId(9)).await;
    assert!(matches!(unknown, Err(MemberError::NotMember(MemberId(9)))), "{unknown:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_never_offered_to_a_stopped_member() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader_seen_by(0).await;
    let [leader, dead, alive] = [0, 1, 2].map(|n| &cluster.members[(first + n) % 3]);
    dead.stop().await;
    for asked in [&leader.store, &alive.store] {
        let refused = asked.transfer_leader(dead.id).await;
        let Err(MemberError::Invalid(says)) = refused else { panic!("{refused:?}") };
        assert!(says.contains(&format!("'{}'", dead.config.name)) && says.contains("does not respond"), "{says}");
        assert_ne!(asked.status().successor().unwrap().id, dead.id);
    }
    leader.store.transfer_leader(alive.id).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_is_removed() {
    let cluster = Cluster::of(3).await;
    cluster.members[1].store.remove(MemberId(3)).await.unwrap();
    // openraft publishes its metrics after the reply.
    let wait_voters = async |expected: &[MemberId]| {
        let (start, voters) = (std::time::Instant::now(), || cluster.members[0].store.status().voters);
        while voters() != expected && start.elapsed().as_secs() < 30 {
            tokio::task::yield_now().await;
        }
        assert_eq!(voters(), expected);
    };
    wait_voters(&[MemberId(1), MemberId(2)]).await;
    cluster.members[2].stop().await;
    cluster.members[1].store.propose(request(1), namespace("two")).await.unwrap();
    cluster.members[0].store.remove(MemberId(2)).await.unwrap();
    wait_voters(&[MemberId(1)]).await;
    let last = cluster.members[0].store.remove(MemberId(1)).await;
    assert!(matches!(last, Err(MemberError::Invalid(_))), "{last:?}");
    cluster.members[0].store.propose(request(2), namespace("one")).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_would_lose_the_quorum_is_refused() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader_seen_by(0).await;
    let [store, alive, dead] = [0, 1, 2].map(|n| &cluster.members[(leader + n) % 3]);
    let store = &store.store;
    dead.stop().await;
    // The last response of the stopped member does not count.
    // The result does not depend on the member that receives the request.
    for asked in [store, &alive.store] {
        let refused = asked.remove(alive.id).await;
        let Err(MemberError::LosesQuorum(says)) = refused else { panic!("{refused:?}") };
        assert!(says.contains(&format!("No response from {} (", dead.config.name)), "{says}");
    }
    store.propose(request(1), namespace("still")).await.unwrap();
    assert_eq!(store.status().voters.len(), 3);
    store.remove(dead.id).await.unwrap();
    store.propose(request(2), namespace("two")).await.unwrap();
    store.remove(alive.id).await.unwrap();
    store.propose(request(3), namespace("one")).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_locked_or_foreign_directory_is_rejected() {
    let cluster = Cluster::of(1).await;
    let member = &cluster.members[0];
    let locked = Store::open(member.config.clone(), std::sync::Arc::new(common::Plain)).await.err();
    assert!(matches!(locked, Some(StoreError::Locked { .. })), "{locked:?}");
    member.stop().await;
    let mut stranger = member.config.clone();
    stranger.member = MemberId(5);
    let refused = Store::open(stranger, std::sync::Arc::new(common::Plain)).await.err();
    assert!(matches!(refused, Some(StoreError::WrongOwner { .. })), "{refused:?}");
    let again =
        Store::create(member.config.clone(), std::sync::Arc::new(common::Plain), common::bootstrap(member.address)).await.err();
    assert!(matches!(again, Some(StoreError::NotEmpty { .. })), "{again:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_requests_get_their_own_replies() {
    let cluster = Cluster::of(3).await;
    let proposals = (0..300_u128).map(|n| {
        let store = cluster.members[(n % 3) as usize].store.clone();
        async move { store.propose(request(n + 1), namespace(&format!("ns-{n}"))).await.unwrap() }
    });
    let mut revisions: Vec<_> = futures::future::join_all(proposals).await.into_iter().map(|c| c.revision).collect();
    revisions.sort();
    revisions.dedup();
    assert_eq!(revisions.len(), 300);
    let state = cluster.members[2].store.read().await.unwrap();
    assert!((0..300).all(|n| has(&state, &format!("ns-{n}"))));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_may_be_large_but_not_too_large() {
    let cluster = Cluster::of(2).await;
    let secret = |n: u128, size: usize| Command::PutSecret {
        id: SecretId(uuid::Uuid::from_u128(n)),
        namespace: "default".parse().unwrap(),
        name: format!("s{n}").parse().unwrap(),
        sealed: vec![7; size],
        key: KeyId(0),
        create: true,
    };
    for member in &cluster.members {
        let refused = member.store.propose(request(1), secret(1, 9 << 20)).await;
        assert!(matches!(refused, Err(ProposeError::TooLarge { .. })), "{refused:?}");
    }
    for (n, member) in (2..).zip(&cluster.members) {
        let committed = member.store.propose(request(n), secret(n, 7 << 20)).await.unwrap();
        assert!(!matches!(committed.reply, Reply::Refused(_)), "{committed:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_forwarded_to_a_lost_leader_are_applied_once() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader_seen_by(1).await;
    let follower = cluster.members.iter().position(|m| m.id != cluster.members[leader].id).unwrap();
    let store = &cluster.members[follower].store;
    let mut changes = store.watch();
    let proposals = (0..400_u128).map(|n| async move { store.propose(request(n + 1), namespace(&format!("ns-{n}"))).await });
    let killed = async {
        // Some writes are complete, and most are still pending.
        while !changes.changes.next().await.unwrap().state().namespaces().any(|ns| ns.name.as_str().starts_with("ns-")) {}
        cluster.members[leader].stop().await;
    };
    let (committed, ()) = futures::join!(futures::future::join_all(proposals), killed);
    let mut revisions: Vec<_> = committed.into_iter().map(|c| c.unwrap()).inspect(|c| assert_eq!(c.reply, Reply::Done)).collect();
    revisions.sort_by_key(|c| c.revision);
    revisions.dedup_by_key(|c| c.revision);
    assert_eq!(revisions.len(), 400, "each command has its own log entry and reply");
    let state = store.read().await.unwrap();
    assert!((0..400).all(|n| has(&state, &format!("ns-{n}"))));
    cluster.stop().await;
}
