//! Runs the conformance suite of all runtimes.

use ring_runtime::conformance;

use super::world::{Boots, World, can_boot};

#[tokio::test(flavor = "multi_thread")]
async fn the_driver_passes_the_conformance_suite() {
    if !can_boot() {
        return;
    }
    let world = World::new(Boots::Init);
    let runtime = world.open().await;
    let make = |command: &[&str]| world.workload(command);
    conformance::check(&runtime, &make).await;
    conformance::stats::memory_limit(&runtime, &make).await;
    world.assert_no_process("");
}

/// Uses a simulated virtiofsd and the real init.
#[tokio::test(flavor = "multi_thread")]
async fn mounts_pass_the_conformance_suite() {
    if !can_boot() {
        return;
    }
    let world = World::new(Boots::Init);
    let runtime = world.open().await;
    let dir = world.dir.path().join("mounts");
    std::fs::create_dir(&dir).unwrap();
    conformance::mounts::check(&runtime, &|command| world.workload(command), &dir).await;
    world.assert_no_process("");
}
