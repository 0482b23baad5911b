//! Tests that a revocation is acknowledged only after all reachable members have applied it.

use crate::common::{Cluster, DEADLINE, Member, request};
use ring_state::{ApiToken, AuditContext, AuditedCommand, Command, State};
use ring_types::{RequestId, Revision, Timestamp, TokenId, UserId};
use uuid::Uuid;

fn id(n: u128) -> TokenId {
    TokenId(Uuid::from_u128(n))
}

fn token(n: u128) -> Command {
    let mut hash = [0; 32];
    hash[..16].copy_from_slice(&n.to_be_bytes());
    Command::CreateToken(ApiToken {
        id: id(n),
        user: UserId(Uuid::from_u128(9)),
        name: format!("t{n}"),
        hash,
        scopes: Vec::new(),
        namespaces: Vec::new(),
        created_at: Timestamp(0),
        expires_at: None,
        last_used_at: None,
        identity: None,
        version: Revision(0),
    })
}

/// A revocation with audit data, as the API sends it.
fn revoke(n: u128) -> Command {
    let note = AuditContext {
        user: "admin".into(),
        user_id: None,
        token: None,
        token_name: String::new(),
        address: "127.0.0.1".into(),
        served_by: "c1".into(),
        action: "token.revoke".into(),
    };
    Command::Audited(Box::new(AuditedCommand {
        author: None,
        accepted: None,
        note,
        command: Box::new(Command::RevokeTokens { ids: vec![id(n)] }),
    }))
}

fn knows(state: &State, n: u128) -> bool {
    state.tokens().any(|token| token.id == id(n))
}

/// Creates a token and waits until all members know it.
async fn known(cluster: &Cluster, n: u128) {
    cluster.members[0].store.propose(RequestId::NONE, token(n)).await.unwrap();
    for member in &cluster.members {
        member.sees(|state| knows(state, n)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acknowledged_revocation_applies_on_every_member() {
    let cluster = Cluster::of(3).await;
    for n in 1..=60 {
        known(&cluster, n).await;
        // Use the leader and, for other tokens, a follower.
        let at = &cluster.members[(n % 3) as usize].store;
        at.propose(request(n), revoke(n)).await.unwrap();
        let still: Vec<_> = cluster.members.iter().filter(|m| knows(&m.store.local_state(), n)).map(|m| m.id).collect();
        assert!(still.is_empty(), "the revoked token {n} is still valid at {still:?}");
    }
    cluster.stop().await;
}

/// Revokes a token while the third member does not respond.
async fn revoked_without(cluster: &Cluster, n: u128) {
    let revocation = cluster.members[0].store.propose(request(n), revoke(n));
    tokio::time::timeout(DEADLINE / 2, revocation).await.expect("the revocation must not wait for the third member").unwrap();
    let living: [&Member; 2] = [&cluster.members[0], &cluster.members[1]];
    assert!(living.iter().all(|m| !knows(&m.store.local_state(), n)), "token {n}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unresponsive_member_does_not_block_a_revocation() {
    let mut cluster = Cluster::of(3).await;
    known(&cluster, 1).await;
    known(&cluster, 2).await;
    cluster.members[2].stop().await;
    revoked_without(&cluster, 1).await;
    // A host that accepts connections but never responds.
    let silent = std::net::TcpListener::bind(cluster.members[2].address).unwrap();
    revoked_without(&cluster, 2).await;
    drop(silent);
    cluster.members[2].restart().await.unwrap();
    cluster.members[2].sees(|state| !knows(state, 1) && !knows(state, 2)).await;
    cluster.stop().await;
}
