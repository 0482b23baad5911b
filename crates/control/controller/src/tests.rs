//! Tests of the controllers on a cluster in memory.

mod canaries;
pub(crate) mod fake;

use std::sync::Arc;
use std::time::Duration;

use ring_planner::{AutoscaleOptions, LeaseOptions};
use ring_state::{Command, NewDataKey, Reply, SealedValue, State};
use ring_types::{Autoscale, Cpu, DeploymentStatus, ExitOutcome, KeyId, Name, NodeId, NodeStatus, SecretId, Span};

use crate::clock::ClockSample;
use crate::{ControllerOptions, Controllers, Heartbeats, Rekeyer};
use fake::{FakeCluster, job, worker};
use ring_types::{Epoch, Timestamp};

fn start(fake: &FakeCluster) -> Controllers {
    let options = ControllerOptions { retry_delay: Duration::from_millis(5), ..ControllerOptions::default() };
    Controllers::start_without_webhooks(fake.clone(), Heartbeats::new(), Arc::new(FakeRekeyer), options)
}

/// Encrypts a value as the number of the data key. The value [`DAMAGED`] cannot be decrypted.
struct FakeRekeyer;

impl Rekeyer for FakeRekeyer {
    fn rekey(&self, state: &State, value: &SealedValue) -> Result<Vec<u8>, String> {
        match value {
            SealedValue::Secret { id, .. } if id.0.as_u128() == DAMAGED => Err("damaged".to_owned()),
            _ => Ok(vec![u8::try_from(state.current_key_id().0).unwrap_or(u8::MAX)]),
        }
    }
}

const DAMAGED: u128 = 3;

fn put_secret(fake: &FakeCluster, n: u128, sealed: u8, key: u64) -> Reply {
    let (namespace, name) = (Name::new("ns").unwrap(), Name::new(&format!("s{n}")).unwrap());
    let id = SecretId(uuid::Uuid::from_u128(n));
    fake.apply(Command::PutSecret { id, namespace, name, sealed: vec![sealed], key: KeyId(key), create: false })
}

fn rotate(fake: &FakeCluster, id: u64) {
    let reply = fake.apply(Command::RotateDataKey(NewDataKey { id: KeyId(id), sealed: Vec::new() }));
    assert_eq!(reply, Reply::Done);
}

fn is_rotated(state: &State, key: u64) -> bool {
    state.current_data_key().is_some_and(|current| current.id == KeyId(key) && current.settled)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_leader_completes_a_rotation() {
    let fake = FakeCluster::with_nodes(0);
    for n in 0..350 {
        put_secret(&fake, 1000 + n, 0, 0);
    }
    let controllers = start(&fake);
    fake.set_leader(true);
    rotate(&fake, 1);
    fake.wait_until(|state| state.values_with_old_keys().count() < 350).await;
    fake.set_leader(false);
    fake.set_leader(true);
    fake.wait_until(|state| is_rotated(state, 1)).await;
    assert!(fake.state().secrets().all(|secret| secret.key == KeyId(1) && secret.sealed == [1]));
    rotate(&fake, 2);
    rotate(&fake, 3);
    fake.wait_until(|state| is_rotated(state, 3)).await;
    assert!(fake.state().secrets().all(|secret| secret.sealed == [3]));
    controllers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undecryptable_value_retains_the_old_key_until_it_is_replaced() {
    let fake = FakeCluster::with_nodes(0);
    (1..=5).for_each(|n| drop(put_secret(&fake, n, 0, 0)));
    rotate(&fake, 1);
    let _controllers = start(&fake);
    fake.set_leader(true);
    fake.wait_until(|state| state.values_with_old_keys().count() == 1).await;
    let before = fake.proposals();
    fake.wait_idle().await;
    assert_eq!(fake.proposals(), before, "a damaged value alone causes no proposals");
    assert!(!is_rotated(&fake.state(), 1) && fake.state().accepts_key(KeyId(0)));
    put_secret(&fake, DAMAGED, 9, 1);
    fake.wait_until(|state| is_rotated(state, 1)).await;
}

fn status(state: &State) -> Option<DeploymentStatus> {
    state.deployments().next().map(|deployment| deployment.status)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_is_bound_and_its_end_recorded() {
    let fake = FakeCluster::with_nodes(2);
    let controllers = start(&fake);
    fake.set_leader(true);
    let id = fake.create(job("j"));
    fake.wait_until(|state| status(state) == Some(DeploymentStatus::Creating)).await;
    let instance = fake.start_instance(id);
    fake.wait_until(|state| status(state) == Some(DeploymentStatus::Running)).await;
    fake.exit_instance(instance, ExitOutcome::Code(3));
    fake.wait_until(|state| status(state) == Some(DeploymentStatus::Failed)).await;
    controllers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decisions_follow_changes_without_a_sweep_or_a_retry() {
    let fake = FakeCluster::with_nodes(2);
    let never = Duration::from_hours(1);
    let options = ControllerOptions { sweep_interval: never, retry_delay: never, ..ControllerOptions::default() };
    let _controllers = Controllers::start_without_webhooks(fake.clone(), Heartbeats::new(), Arc::new(FakeRekeyer), options);
    fake.set_leader(true);
    for n in 0..50 {
        let id = fake.create(job(&format!("j{n}")));
        fake.wait_until(|state| state.instances_of(id).next().is_some()).await;
        let instance = fake.start_instance(id);
        fake.wait_until(|state| state.deployment(id).unwrap().status == DeploymentStatus::Running).await;
        fake.exit_instance(instance, ExitOutcome::Code(0));
        fake.wait_until(|state| state.deployment(id).unwrap().status == DeploymentStatus::Completed).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_leader_acts() {
    let fake = FakeCluster::with_nodes(1);
    let _controllers = start(&fake);
    let id = fake.create(worker("w", 1));
    fake.set_leader(true);
    fake.wait_until(|state| state.instances_of(id).count() == 1).await;
    fake.set_leader(false);
    fake.wait_idle().await;
    let before = fake.proposals();
    let other = fake.create(worker("other", 1));
    fake.wait_idle().await;
    assert_eq!(fake.proposals(), before);
    assert_eq!(fake.state().instances_of(other).count(), 0);
    fake.set_leader(true);
    fake.wait_until(|state| state.instances_of(other).count() == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_proposal_is_retried() {
    let fake = FakeCluster::with_nodes(1);
    fake.fail_next(5);
    let _controllers = start(&fake);
    fake.set_leader(true);
    let id = fake.create(worker("w", 3));
    fake.wait_until(|state| state.instances_of(id).count() == 3).await;
    fake.wait_idle().await;
    assert_eq!(fake.state().instances_of(id).count(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missed_changes_trigger_a_full_scan() {
    let fake = FakeCluster::with_nodes(1);
    let _controllers = start(&fake);
    fake.set_leader(true);
    let first = fake.create(worker("first", 1));
    fake.wait_until(|state| state.instances_of(first).count() == 1).await;
    fake.wait_idle().await;
    let id = fake.create_unnotified(worker("missed", 1));
    fake.wait_idle().await;
    assert_eq!(fake.state().instances_of(id).count(), 0, "no notification reported the deployment");
    fake.send_lagged();
    fake.wait_until(|state| state.instances_of(id).count() == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sweep_finds_changes_without_notifications() {
    let fake = FakeCluster::with_nodes(1);
    let options = ControllerOptions { sweep_interval: Duration::from_millis(50), ..ControllerOptions::default() };
    let _controllers = Controllers::start_without_webhooks(fake.clone(), Heartbeats::new(), Arc::new(FakeRekeyer), options);
    fake.set_leader(true);
    fake.wait_idle().await;
    let id = fake.create_unnotified(worker("missed", 1));
    fake.wait_until(|state| state.instances_of(id).count() == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_follows_its_backoff() {
    let fake = FakeCluster::with_nodes(1);
    let _controllers = start(&fake);
    fake.set_leader(true);
    let mut spec = worker("w", 1);
    spec.restart.backoff = Span(50);
    let id = fake.create(spec);
    fake.wait_until(|state| state.instances_of(id).count() == 1).await;
    let instance = fake.start_instance(id);
    fake.exit_instance(instance, ExitOutcome::Code(1));
    fake.wait_until(|state| state.instances_of(id).any(|i| i.id != instance && i.state.is_live())).await;
    assert_eq!(fake.state().deployment(id).unwrap().restart_count, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_all_is_done_nothing_is_proposed() {
    let fake = FakeCluster::with_nodes(2);
    let _controllers = start(&fake);
    fake.set_leader(true);
    for n in 0..20 {
        let id = fake.create(worker(&format!("w{n}"), 2));
        fake.wait_until(|state| state.instances_of(id).count() == 2).await;
    }
    fake.wait_idle().await;
    let before = fake.proposals();
    fake.send_lagged();
    fake.wait_idle().await;
    assert_eq!(fake.proposals(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_that_panics_is_started_again() {
    let fake = FakeCluster::with_nodes(1);
    fake.panic_next();
    let _controllers = start(&fake);
    fake.set_leader(true);
    let id = fake.create(worker("w", 1));
    fake.wait_until(|state| state.instances_of(id).count() == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_become_unreachable_and_recover_with_heartbeats() {
    check_node_statuses(Span::ZERO).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leases_end_on_time_while_the_cluster_is_ahead_of_the_clock() {
    check_node_statuses(Span::seconds(3600)).await;
}

async fn check_node_statuses(ahead: Span) {
    let fake = FakeCluster::with_nodes(3);
    fake.set_ahead(ahead);
    let contacts = Heartbeats::new();
    let leases = LeaseOptions { unreachable_after: Span(200), lost_after: Span(700), max_lost_percent: 50 };
    let options = ControllerOptions { leases, ..ControllerOptions::default() };
    let _controllers = Controllers::start_without_webhooks(fake.clone(), contacts.clone(), Arc::new(FakeRekeyer), options);
    fake.set_leader(true);
    let nodes: Vec<_> = fake.state().nodes().map(|node| (node.id, node.epoch)).collect();
    let (silent, rest) = nodes.split_first().unwrap();
    let heard = Arc::new(rest.to_vec());
    let beating = contacts.clone();
    let beats = tokio::spawn(async move {
        loop {
            heard.iter().for_each(|(node, epoch)| beating.record(*node, *epoch, Span::ZERO));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
    let is = |wanted: NodeStatus| move |state: &State| state.node(silent.0).unwrap().status == wanted;
    fake.wait_until(is(NodeStatus::Unreachable)).await;
    // Both clocks are rounded to milliseconds.
    let last_heartbeat = ring_store::wall_clock() - Span(10);
    contacts.record(silent.0, silent.1, Span::ZERO);
    fake.wait_until(is(NodeStatus::Ready)).await;
    fake.wait_until(is(NodeStatus::Lost)).await;
    // An earlier time would start a replacement before `stop_on_disconnect` has stopped the instance.
    assert!(fake.state().node(silent.0).unwrap().unreachable_since() >= Some(last_heartbeat + ahead));
    assert!(fake.state().nodes().skip(1).all(|node| node.status == NodeStatus::Ready));
    beats.abort();
}

#[test]
fn heartbeats_keep_their_age_when_the_time_jumps_and_an_older_one_is_ignored() {
    let (contacts, state) = (Heartbeats::new(), FakeCluster::with_nodes(1).state());
    let (node, epoch) = state.nodes().map(|node| (node.id, node.epoch)).next().unwrap();
    let minutes = |count: u64| Span::seconds(60 * count);
    let age_in_minutes = |cluster: Timestamp| {
        let heartbeat = contacts.snapshot(&state, ClockSample::new(cluster))[&node];
        cluster.since(heartbeat.received_at).0 / minutes(1).0
    };
    let now = ring_store::wall_clock();
    contacts.record(node, epoch, minutes(10));
    contacts.record(node, epoch, minutes(20));
    contacts.record(node, Epoch(epoch.0 - 1), Span::ZERO);
    assert_eq!([now, now + minutes(5), now - minutes(5)].map(age_in_minutes), [10; 3]);
    contacts.record(node, Epoch(epoch.0 + 1), minutes(30));
    assert_eq!(age_in_minutes(now), 30);
    assert!(contacts.snapshot(&State::default(), ClockSample::new(now)).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_scales_up_with_measured_load() {
    let fake = FakeCluster::with_nodes(1);
    let contacts = Heartbeats::new();
    let autoscale = AutoscaleOptions { up_after: Span(0), samples: 2, ..AutoscaleOptions::default() };
    let options = ControllerOptions { autoscale, ..ControllerOptions::default() };
    let _controllers = Controllers::start_without_webhooks(fake.clone(), contacts.clone(), Arc::new(FakeRekeyer), options);
    fake.set_leader(true);
    let mut spec = worker("w", 1);
    spec.autoscale = Some(Autoscale { min: 1, max: 3, target_cpu: 50 });
    let id = fake.create(spec);
    fake.wait_until(|state| state.instances_of(id).count() == 1).await;
    let instance = fake.start_instance(id);
    let node = fake.state().instance(instance).unwrap().node;
    contacts.record_cpu(node, instance, Cpu(1000), Span(1000));
    contacts.record_cpu(NodeId(uuid::Uuid::nil()), instance, Cpu(0), Span::ZERO);
    contacts.record_cpu(node, instance, Cpu(1000), Span::ZERO);
    fake.wait_until(|state| state.instances_of(id).count() == 2).await;
    assert_eq!(fake.state().deployment(id).unwrap().desired_replicas(), 2);
}
