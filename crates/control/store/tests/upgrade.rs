//! Tests how members agree on the first state of a new format. The fixtures of the whole program test the migration itself.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_store::{Store, StoreError, Upgrade};
use ring_types::{DataFormat, RequestId};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::common::{Cluster, DEADLINE, Member, Plain, digest, has, namespace};

/// Gives a directory the identity file of a release before format 7.
pub(crate) fn mark_as_older(dir: &Path) {
    let path = dir.join("identity");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(path, text.replace(&format!("format = {}", DataFormat::CURRENT), "format = 1")).unwrap();
}

/// The files that the previous program reads.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let database = fs::read_dir(dir.join("db")).unwrap().map(|entry| entry.unwrap().path());
    let paths = database.chain(["identity", "synced"].map(|name| dir.join(name)));
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

async fn upgrade(member: &mut Member) {
    let upgrade = Upgrade::prepare(&member.config, Arc::new(Plain)).unwrap().unwrap();
    let incoming = TcpIncoming::from(TcpListener::bind(member.address).await.unwrap());
    let server = Server::builder().add_service(upgrade.service()).serve_with_incoming_shutdown(incoming, std::future::pending());
    tokio::select! {
        ended = server => panic!("{ended:?}"),
        done = timeout(DEADLINE, upgrade.run(Vec::new())) => done.unwrap().unwrap(),
    }
    member.restart().await.unwrap();
}

/// Three stopped members with old data. The third one lacks the namespace `late`.
async fn stopped_cluster() -> Cluster {
    let cluster = Cluster::of(3).await;
    cluster.members[0].store.propose(RequestId::NONE, namespace("early")).await.unwrap();
    cluster.members[2].sees(|state| has(state, "early")).await;
    cluster.members[2].stop().await;
    cluster.members[0].store.propose(RequestId::NONE, namespace("late")).await.unwrap();
    for member in &cluster.members[..2] {
        member.stop().await;
    }
    cluster.members.iter().for_each(|member| mark_as_older(&member.dir));
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_majority_keeps_the_acknowledged_writes_and_a_late_member_follows() {
    for late in 0..3 {
        let mut cluster = stopped_cluster().await;
        cluster.members.rotate_left(late);
        let [last, first, second] = &mut cluster.members[..] else { unreachable!() };
        tokio::join!(upgrade(first), upgrade(second));
        first.store.propose(RequestId::NONE, namespace("new")).await.unwrap();
        upgrade(last).await;
        let wanted = first.store.read().await.unwrap();
        assert!(["early", "late", "new"].iter().all(|name| has(&wanted, name)), "member {} was late", last.id);
        for member in &cluster.members {
            assert_eq!(digest(&member.sees(|state| state.revision() >= wanted.revision()).await), digest(&wanted));
            assert!(!Upgrade::is_needed(&member.dir).unwrap() && !member.dir.join("upgrade").exists());
        }
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_minority_leaves_the_data_for_the_previous_program() {
    let cluster = stopped_cluster().await;
    let member = &cluster.members[0];
    let before = files(&member.dir);
    let upgrade = Upgrade::prepare(&member.config, Arc::new(Plain)).unwrap().unwrap();
    assert!(has(upgrade.state(), "late"));
    assert!(timeout(std::time::Duration::from_secs(1), upgrade.run(Vec::new())).await.is_err());
    assert_eq!(files(&member.dir), before);
    let refused = Store::open(member.config.clone(), Arc::new(Plain)).await.err();
    assert!(matches!(refused, Some(StoreError::Migration { .. })), "{refused:?}");
}
