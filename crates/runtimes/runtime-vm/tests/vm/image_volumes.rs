//! Tests the anonymous volumes that an image declares.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use ring_runtime::{AnonymousVolumes, Runtime, RuntimeErrorKind, Workload};
use ring_runtime_vm::VmRuntime;
use ring_types::{Kind, Span, StartFailure};

use super::world::{Boots, FOLLOW, FOREVER, World, can_boot, launch, outcome, printed, texts};

/// Creates a host whose image has a file in its volume `/db`.
fn world() -> World {
    let mut world = World::new(Boots::Init);
    world.image_volumes = Some(vec!["/db/".to_owned()]);
    fs::create_dir(world.dir.path().join("root/db")).unwrap();
    fs::write(world.dir.path().join("root/db/table"), "seed\n").unwrap();
    world
}

fn worker(world: &World, script: &str, slot_volumes: &AnonymousVolumes) -> Workload {
    let mut workload = world.shell(script);
    Arc::make_mut(&mut workload.spec).kind = Kind::Worker;
    workload.data.slot_volumes = slot_volumes.clone();
    workload
}

/// Runs one instance of a slot with the calls of the agent. Returns its output and its volumes.
async fn append_row(world: &World, runtime: &VmRuntime, slot_volumes: &AnonymousVolumes) -> (Vec<String>, AnonymousVolumes) {
    let workload = worker(world, "echo row >> /db/table; cat /db/table", slot_volumes);
    runtime.prepare(&workload).await.unwrap();
    let volumes = runtime.anonymous_volumes(workload.instance).await.unwrap();
    runtime.start(workload.instance).await.unwrap();
    outcome(runtime, workload.instance).await;
    let lines = texts(runtime, workload.instance, FOLLOW).await;
    runtime.remove_keeping_volumes(workload.instance).await.unwrap();
    (lines, volumes)
}

fn storage(world: &World) -> PathBuf {
    world.config.data_dir.join("instances/.volumes")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slot_keeps_the_volume_of_its_image_and_never_starts_without_it() {
    if !can_boot() {
        return;
    }
    let mut world = world();
    let runtime = world.open().await;
    let (lines, volumes) = append_row(&world, &runtime, &AnonymousVolumes::new()).await;
    assert_eq!(lines, ["seed", "row"]);
    assert_eq!(volumes.keys().collect::<Vec<_>>(), ["/db"]);
    let (lines, again) = append_row(&world, &runtime, &volumes).await;
    assert_eq!(lines, ["seed", "row", "row"]);
    assert_eq!(again, volumes);

    // The slot names its volume even if the cache of images does not.
    drop(runtime);
    world.image_volumes = None;
    let runtime = world.open().await;
    assert_eq!(append_row(&world, &runtime, &volumes).await.0, ["seed", "row", "row", "row"]);

    runtime.delete_storage(&volumes["/db"]).await.unwrap();
    assert_eq!(fs::read_dir(storage(&world)).unwrap().count(), 0);
    let refused = runtime.prepare(&worker(&world, "true", &volumes)).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(refused.message.contains("at '/db' is missing") && refused.message.contains("--empty"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_volume_of_a_job_is_deleted_with_it() {
    if !can_boot() {
        return;
    }
    let world = world();
    let runtime = world.open().await;
    let job = world.shell("echo row >> /db/table");
    launch(&runtime, &job).await;
    outcome(&runtime, job.instance).await;
    let table = world.file(job.instance, "volumes/0/data/table");
    assert_eq!(fs::read_to_string(&table).unwrap(), "seed\nrow\n");
    runtime.remove(job.instance).await.unwrap();
    assert!(!table.exists() && !storage(&world).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_with_the_record_of_an_earlier_release_is_adopted_unchanged() {
    if !can_boot() {
        return;
    }
    let mut world = World::new(Boots::Init);
    let runtime = world.open().await;
    let old = worker(&world, FOREVER, &AnonymousVolumes::new());
    launch(&runtime, &old).await;
    printed(&runtime, old.instance, "ready").await;
    let running = runtime.inspect(old.instance).await.unwrap();
    drop(runtime);
    let mut record = world.record(old.instance, "record");
    record.as_object_mut().unwrap().remove("image_volumes").unwrap();
    record["boot"]["image"].as_object_mut().unwrap().remove("volumes").unwrap();
    fs::write(world.file(old.instance, "record"), record.to_string()).unwrap();

    world.image_volumes = Some(vec!["/db".to_owned()]);
    let runtime = world.open().await;
    runtime.prepare(&old).await.unwrap();
    assert_eq!(runtime.inspect(old.instance).await.unwrap(), running);
    assert_eq!(runtime.anonymous_volumes(old.instance).await.unwrap(), AnonymousVolumes::new());
    assert_eq!(world.record(old.instance, "record"), record);
    runtime.stop(old.instance, Span::seconds(5)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn without_virtiofsd_a_worker_with_a_volume_does_not_start() {
    if !can_boot() {
        return;
    }
    let mut world = world();
    let (_, volumes) = append_row(&world, &world.open().await, &AnonymousVolumes::new()).await;
    (world.config.shares.program, world.config.shares.search) = (None, Vec::new());
    let runtime = world.open().await;
    for volumes in [AnonymousVolumes::new(), volumes] {
        let refused = runtime.prepare(&worker(&world, "true", &volumes)).await.unwrap_err();
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
        assert!(refused.message.contains("VOLUME /db") && refused.message.contains("install virtiofsd"), "{refused}");
    }
    let mut cache = worker(&world, "true", &AnonymousVolumes::new());
    std::sync::Arc::make_mut(&mut cache.spec).reschedule_with_data = true;
    runtime.prepare(&cache).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_configured_virtiofsd_fails_the_start() {
    if !ring_guard::has(&[ring_guard::Need::StaticBusybox]) {
        return;
    }
    let mut world = world();
    world.config.shares.program = Some(world.dir.path().join("absent"));
    let refused = world.open().await.prepare(&worker(&world, "true", &AnonymousVolumes::new())).await.unwrap_err();
    assert!(refused.message.contains("VOLUME /db") && refused.message.contains("is not executable"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_does_not_start_from_a_cached_image_with_unknown_volumes() {
    if !can_boot() {
        return;
    }
    let mut world = world();
    world.image_volumes = None;
    let refused = world.open().await.prepare(&worker(&world, "true", &AnonymousVolumes::new())).await.unwrap_err();
    assert!(refused.message.contains("has cached image 'test:1' without its list of volumes"), "{refused}");
}
