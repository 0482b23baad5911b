//! Anonymous volumes that slots keep, missing data, and one writer on a host.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{Assignments, KeptVolumes};
use ring_runtime::{AnonymousVolumes, FakeCall, FakeScript, Observed};
use ring_types::{
    ExitOutcome, Goal, InstanceId, InstanceState, Kind, MountSpec, Permission, Span, Specification, StartFailure, VolumeDriver,
    VolumeKind,
};

use crate::host::{Host, job};

pub(crate) fn worker(volumes: Vec<MountSpec>) -> Specification {
    Specification { kind: Kind::Worker, volumes, stop_grace: Span::seconds(600), ..job() }
}

pub(crate) fn mount(kind: VolumeKind, source: &str) -> MountSpec {
    MountSpec {
        kind,
        source: source.to_owned(),
        destination: "/data".to_owned(),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

fn folder(path: &Path) -> Specification {
    worker(vec![mount(VolumeKind::Bind, path.to_str().unwrap())])
}

/// A host whose image declares a volume.
async fn host_of(spec: Specification) -> Host {
    let mut host = Host::of(spec).await;
    host.runtime.script_default(FakeScript { image_volumes: vec!["/image".to_owned()], ..FakeScript::default() });
    host.start();
    host.plane.wait("the first session", |state| state.sessions > 0).await;
    host
}

async fn restart(host: &mut Host) {
    host.kill().await;
    let sessions = host.plane.state().sessions;
    host.start();
    host.plane.wait("a new session", |state| state.sessions > sessions).await;
}

async fn running(host: &Host, number: u128) -> InstanceId {
    let instance = host.plane.assign(number);
    host.plane.reaches(instance, InstanceState::Running).await;
    instance
}

async fn remove(host: &Host, instance: InstanceId) {
    host.plane.set_goal(instance, Goal::Remove);
    host.plane.reaches(instance, InstanceState::Removed).await;
    host.plane.forget(instance);
    host.forgets(instance).await;
}

/// The volumes in the last report of an instance.
fn reported(host: &Host, instance: InstanceId) -> AnonymousVolumes {
    host.plane.state().reports.iter().rfind(|report| report.instance == instance).unwrap().volumes.clone()
}

fn names(volumes: &AnonymousVolumes) -> BTreeSet<String> {
    volumes.values().cloned().collect()
}

fn keep(host: &Host, volumes: &AnonymousVolumes) {
    let mut state = host.plane.state();
    state.revision += 1;
    state.kept = volumes.values().cloned().collect();
    let kept_volumes = Some(KeptVolumes { names: state.kept.clone() });
    let message = Assignments { revision: state.revision, kept_volumes, ..Assignments::default() };
    drop(state);
    host.plane.push(Message::Assignments(message));
}

/// Runs and removes an instance whose volumes no slot keeps. Afterwards the agent has checked all storage.
async fn complete_a_clean_up(host: &Host, number: u128) {
    let instance = running(host, number).await;
    let unkept = names(&reported(host, instance));
    remove(host, instance).await;
    host.poll("the deletion of storage", || host.runtime.storage().is_disjoint(&unkept)).await;
}

/// Asserts that a new instance fails with the advice to start empty, and returns the message.
async fn blocked(host: &Host, number: u128) -> String {
    let instance = host.plane.assign(number);
    host.plane.reaches(instance, InstanceState::Running).await;
    let outcome = host.plane.known(instance).outcome;
    let Some(ExitOutcome::NotStarted { cause: StartFailure::FileSystem, message }) = outcome else { panic!("{outcome:?}") };
    assert!(message.contains("node 'node-1'") && message.contains("`ring start ns/job --empty`"), "{message}");
    message
}

async fn starts(host: &Host, number: u128) {
    let instance = running(host, number).await;
    assert_eq!(host.runtime.starts(instance), 1, "{:?}", host.plane.known(instance).outcome);
    remove(host, instance).await;
}

#[tokio::test]
async fn a_slot_keeps_its_anonymous_volumes_until_the_cluster_releases_them() {
    let mut host = host_of(worker(vec![mount(VolumeKind::Volume, "")])).await;
    let first = running(&host, 1).await;
    let volumes = reported(&host, first);
    assert_eq!(volumes.keys().collect::<Vec<_>>(), ["/data", "/image"]);
    keep(&host, &volumes);
    remove(&host, first).await;
    assert!(host.plane.state().reports.iter().all(|report| report.volumes == volumes));

    host.plane.state().claim.slot_volumes.clone_from(&volumes);
    let second = running(&host, 2).await;
    assert_eq!(reported(&host, second), volumes);
    remove(&host, second).await;
    host.plane.state().claim.slot_volumes.clear();
    complete_a_clean_up(&host, 3).await;
    assert_eq!(host.runtime.storage(), names(&volumes));

    host.kill().await;
    keep(&host, &AnonymousVolumes::new());
    host.start();
    host.poll("the deletion after a restart", || host.runtime.storage().is_empty()).await;
}

#[tokio::test]
async fn storage_stays_while_an_instance_has_it_or_the_list_is_outdated() {
    let mut host = host_of(worker(Vec::new())).await;
    let (first, second) = (running(&host, 1).await, running(&host, 2).await);
    let (kept, in_use) = (reported(&host, first), reported(&host, second));
    keep(&host, &kept);
    remove(&host, first).await;
    complete_a_clean_up(&host, 3).await;
    let all: BTreeSet<_> = &names(&kept) | &names(&in_use);
    assert_eq!(host.runtime.storage(), all);

    host.plane.state().faults.stale_complete_set = true;
    host.plane.state().kept.clear();
    restart(&mut host).await;
    let heartbeats = host.plane.state().heartbeats;
    host.plane.wait("more heartbeats", |state| state.heartbeats > heartbeats + 3).await;
    assert_eq!(host.runtime.storage(), all);
}

#[tokio::test]
async fn a_restored_cluster_gives_up_only_the_storage_that_it_has_known() {
    let mut host = host_of(worker(Vec::new())).await;
    let first = running(&host, 1).await;
    let volumes = reported(&host, first);
    keep(&host, &volumes);
    remove(&host, first).await;
    complete_a_clean_up(&host, 2).await;

    host.plane.state().incarnation = ring_types::ClusterIncarnation::FIRST.after(7).0;
    host.plane.state().kept.clear();
    restart(&mut host).await;
    complete_a_clean_up(&host, 3).await;
    assert_eq!(host.runtime.storage(), names(&volumes));

    keep(&host, &volumes);
    complete_a_clean_up(&host, 4).await;
    keep(&host, &AnonymousVolumes::new());
    host.poll("the deletion of known storage", || host.runtime.storage().is_empty()).await;
}

#[tokio::test]
async fn kept_storage_survives_the_loss_of_the_agents_files() {
    let mut host = host_of(worker(Vec::new())).await;
    let instance = running(&host, 1).await;
    let volumes = reported(&host, instance);
    keep(&host, &volumes);
    host.kill().await;
    host.plane.forget(instance);
    host.dir = tempfile::tempdir().unwrap();
    host.start();
    host.poll("the removal", || host.runtime.observed(instance) == Observed::Absent).await;
    complete_a_clean_up(&host, 2).await;
    assert_eq!(host.runtime.storage(), names(&volumes));
}

#[tokio::test]
async fn a_job_deletes_its_anonymous_volumes_with_the_instance() {
    let host = host_of(job()).await;
    let instance = running(&host, 1).await;
    assert_eq!(host.runtime.storage().len(), 1);
    assert!(reported(&host, instance).is_empty());
    host.plane.set_goal(instance, Goal::Remove);
    host.plane.reaches(instance, InstanceState::Removed).await;
    assert_eq!(host.runtime.storage(), BTreeSet::new());
}

#[tokio::test]
async fn an_upgrade_reports_the_volumes_of_running_and_exited_instances() {
    let mut host = host_of(worker(Vec::new())).await;
    let (runs, exits) = (running(&host, 1).await, running(&host, 2).await);
    host.stop().await;
    // The records of an older release have no volumes.
    let (ledger, records) = loop {
        match ring_agent::Ledger::open(host.dir.path(), crate::host::NODE) {
            Ok(opened) => break opened,
            Err(_) => tokio::task::yield_now().await,
        }
    };
    for (instance, record) in records {
        let old = ring_agent::Record { volumes: AnonymousVolumes::new(), ..record };
        ledger.write(instance, old, ring_agent::Durability::Fsync).await.unwrap();
    }
    drop(ledger);
    host.runtime.finish(exits, ExitOutcome::Code(1));
    host.plane.state().reports.clear();
    host.start();
    host.plane.reaches(exits, InstanceState::Exited).await;
    assert_eq!(reported(&host, exits).len(), 1);

    host.plane.wait("the volumes", |state| state.reports.iter().any(|one| one.instance == runs && !one.volumes.is_empty())).await;
    assert_eq!((reported(&host, runs).len(), host.runtime.starts(runs)), (1, 1));
    assert!(matches!(host.runtime.observed(runs), Observed::Running { .. }));
}

#[tokio::test]
async fn pruned_volumes_block_the_start() {
    let host = host_of(worker(vec![mount(VolumeKind::Volume, "pages")])).await;
    let first = running(&host, 1).await;
    let volumes = reported(&host, first);
    remove(&host, first).await;
    host.runtime.prune_volumes();
    host.plane.state().claim.used_data = vec!["/data".to_owned()];
    assert!(blocked(&host, 2).await.contains("volume 'pages'"));
    host.plane.state().claim.used_data.clear();
    host.plane.state().claim.slot_volumes = volumes;
    assert!(blocked(&host, 3).await.contains("'/image'"));
}

#[tokio::test]
async fn a_folder_without_its_disk_blocks_the_start_and_an_emptied_one_does_not() {
    let root = tempfile::tempdir().unwrap();
    let (path, disk) = (root.path().join("data"), root.path().join("disk"));
    fs::create_dir(&path).unwrap();
    let mut host = host_of(folder(&path)).await;
    starts(&host, 1).await;
    host.plane.state().claim.used_data = vec!["/data".to_owned()];
    starts(&host, 2).await;

    restart(&mut host).await;
    fs::rename(&path, &disk).unwrap();
    assert!(blocked(&host, 3).await.contains("does not exist"));
    fs::create_dir(&path).unwrap();
    for number in [4, 5] {
        assert!(blocked(&host, number).await.contains(path.to_str().unwrap()));
    }
    assert_eq!(fs::read_dir(&path).unwrap().count() + fs::read_dir(&disk).unwrap().count(), 0, "ring must write nothing there");

    fs::write(path.join("restored"), "").unwrap();
    starts(&host, 6).await;
    fs::remove_file(path.join("restored")).unwrap();
    starts(&host, 7).await;
}

#[tokio::test]
async fn an_instance_with_data_waits_for_the_instances_that_the_cluster_has_given_up() {
    let root = tempfile::tempdir().unwrap();
    for is_unassigned in [true, false] {
        let host = host_of(folder(root.path())).await;
        host.runtime.script_default(FakeScript { ignores_term: true, ..FakeScript::default() });
        let old = running(&host, 1).await;
        if is_unassigned {
            host.plane.forget(old);
        } else {
            host.plane.state().instances.get_mut(&old).unwrap().state = InstanceState::Lost;
            host.plane.set_goal(old, Goal::Stop);
        }
        let new = host.plane.assign(2);
        host.runtime.called(|call| *call == FakeCall::Prepare(new)).await;
        let heartbeats = host.plane.state().heartbeats;
        host.plane.wait("more heartbeats", |state| state.heartbeats > heartbeats + 10).await;
        assert_eq!(host.runtime.observed(new), Observed::Created);
        host.runtime.finish(old, ExitOutcome::Code(0));
        host.runtime.started(new).await;
    }
}

#[tokio::test]
async fn an_instance_without_data_does_not_wait() {
    let host = host_of(worker(Vec::new())).await;
    host.runtime.script_default(FakeScript { ignores_term: true, ..FakeScript::default() });
    let old = running(&host, 1).await;
    host.plane.forget(old);
    running(&host, 2).await;
    assert!(matches!(host.runtime.observed(old), Observed::Running { .. }));
}

#[tokio::test]
async fn a_host_folder_is_created_only_if_it_is_allowed_and_unused() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().canonicalize().unwrap();
    fs::create_dir(root.join("open")).and_then(|()| std::os::unix::fs::symlink(&root, root.join("open/out"))).unwrap();
    for (name, is_used, exists) in [("open/a/b", false, true), ("open/used", true, false), ("open/out/a", false, false)] {
        let mut spec = folder(&root.join(name));
        spec.volumes[0].create = true;
        let mut host = Host::of(spec).await;
        host.rules.paths = Some(ring_types::HostPaths::new(vec![root.join("open").display().to_string()]).unwrap());
        host.plane.state().claim.used_data.extend(is_used.then(|| "/data".to_owned()));
        host.start();
        let instance = host.plane.assign(1);
        host.plane.reaches(instance, InstanceState::Running).await;
        assert_eq!((root.join(name).is_dir(), host.runtime.starts(instance) == 1), (exists, exists), "{name}");
    }
}
