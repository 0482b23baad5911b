//! Tests guests that write more console output than is read.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ring_runtime::{Observed, Runtime, Workload};
use ring_runtime_host::dir_watch::DirWatch;
use ring_types::{ExitOutcome, Span};
use rustix::process::{Pid, Signal, kill_process};

use super::world::{Boots, FOLLOW, World, launch, outcome, printed, texts, within};

/// Maximum disk usage of a console in bytes: the retained data and the size of one hole.
const MAX_DISK_USAGE: u64 = (16 + 2) << 20;

/// Waits until a condition is true. Checks it after each change in a directory.
async fn wait_changed(dir: &Path, so: impl Fn() -> bool) {
    let notice = DirWatch::new([dir]);
    within(async {
        while !so() {
            notice.changed().await;
        }
    })
    .await;
}

/// Creates a disk image that waits for a file, writes 64 MiB to its console, and continues.
fn flood(world: &World) -> Workload {
    let script = "trap 'exit 0' TERM; echo up; while [ ! -e \"$0.go\" ]; do sleep 0.01; done; \
                  yes \"$(printf %01000d 7)\" | head -c 67108864; echo; echo done; : > \"$0.done\"; \
                  while :; do sleep 0.05; done";
    let path: PathBuf = world.dir.path().join("flood.raw");
    std::fs::write(&path, script).unwrap();
    let mut job = world.shell("is not run");
    std::sync::Arc::make_mut(&mut job.spec).image = path.display().to_string();
    job
}

fn disk_usage(path: &Path) -> u64 {
    std::fs::metadata(path).unwrap().blocks() * 512
}

/// Returns the log trimmers of a test host.
fn log_trimmers(world: &World) -> Vec<Pid> {
    let mark = world.dir.path().display().to_string();
    let all = std::fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok().and_then(Pid::from_raw)?;
        let line = String::from_utf8_lossy(&std::fs::read(entry.path().join("cmdline")).ok()?).into_owned();
        (line.contains("--standin-keeper") && line.contains(&mark)).then_some(pid)
    });
    all.collect()
}

/// The disk usage stays limited while no agent is running. The guest continues, and no new output is lost.
#[tokio::test(flavor = "multi_thread")]
async fn unread_console_output_is_bounded_and_does_not_block_the_guest() {
    let world = World::new(Boots::Nobody);
    let first = world.open().await;
    let job = flood(&world);
    launch(&first, &job).await;
    printed(&first, job.instance, "up").await;
    drop(first);
    let file = |name: &str| world.file(job.instance, name);
    std::fs::write(file("disk.raw.go"), "").unwrap();
    wait_changed(&file(""), || file("disk.raw.done").exists()).await;
    let console = file("run/console");
    wait_changed(&file("run"), || disk_usage(&console) <= MAX_DISK_USAGE).await;
    assert!(std::fs::metadata(&console).unwrap().len() > 64 << 20, "the output is incomplete");
    let second = world.open().await;
    assert!(matches!(second.inspect(job.instance).await.unwrap(), Observed::Running { .. }));
    printed(&second, job.instance, "done").await;
    second.stop(job.instance, Span::seconds(20)).await.unwrap();
    assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Code(0));
    let told = texts(&second, job.instance, FOLLOW).await;
    let missing = told.iter().position(|line| line.starts_with("[ring: ") && line.ends_with("bytes of output are missing]"));
    assert!(missing.is_some(), "the log does not mention missing output: {:?}", told.first());
    assert!(told.len() > 10_000, "only {} lines remain", told.len());
    world.assert_swept(job.instance);
    assert!(log_trimmers(&world).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_agent_replaces_a_killed_log_trimmer() {
    let world = World::new(Boots::Nobody);
    let first = world.open().await;
    let job = flood(&world);
    launch(&first, &job).await;
    printed(&first, job.instance, "up").await;
    let [keeper] = log_trimmers(&world)[..] else { panic!("expected one log trimmer") };
    kill_process(keeper, Signal::KILL).unwrap();
    world.assert_no_process("--standin-keeper");
    assert!(matches!(first.inspect(job.instance).await.unwrap(), Observed::Running { .. }), "the guest must continue");
    drop(first);
    let second = world.open().await;
    printed(&second, job.instance, "up").await;
    assert_eq!(log_trimmers(&world).len(), 1);
    drop(second);
    let third = world.open().await;
    printed(&third, job.instance, "up").await;
    assert_eq!(log_trimmers(&world).len(), 1, "expected one log trimmer");
    third.stop(job.instance, Span::seconds(20)).await.unwrap();
    world.assert_swept(job.instance);
}
