//! Tests of mounts and commands in process instances, in addition to the conformance suite.

use crate::common;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use crate::common::{DEADLINE, launch, open, outcome, printed, shell, workload};
use ring_guard::Need;
use ring_runtime::conformance::exec::run;
use ring_runtime::conformance::mounts::{self, volume, with_files};
use ring_runtime::{Runtime, RuntimeErrorKind};
use ring_types::{Cpu, ExitOutcome, Memory, Permission, Span, StartFailure, VolumeDriver, VolumeKind};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;

const FOREVER: &str = "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done";

/// Affects only the thread of the test.
fn drop_mount_right() {
    let mut sets = capabilities(None).unwrap();
    sets.effective.remove(CapabilitySet::SYS_ADMIN);
    set_capabilities(None, sets).unwrap();
}

fn readable(dir: &Path) {
    fs::set_permissions(dir, fs::Permissions::from_mode(0o755)).unwrap();
}

#[tokio::test]
async fn mounts_pass_the_conformance_suite() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let temp = tempfile::tempdir().unwrap();
    readable(temp.path());
    let runtime = open(temp.path()).await;
    mounts::check(&runtime, &workload, temp.path()).await;
}

#[tokio::test]
async fn mounts_are_private_and_secrets_are_not_written_to_disk() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let temp = tempfile::tempdir().unwrap();
    let first = open(temp.path()).await;
    let (config, secret) = (temp.path().join("app.conf"), temp.path().join("key"));
    let job = with_files(&workload, FOREVER, &config, &secret);
    first.prepare(&job).await.unwrap();
    // A new agent starts the instance that this one prepared.
    drop(first);
    let runtime = open(temp.path()).await;
    runtime.start(job.instance).await.unwrap();
    printed(&runtime, job.instance, "ready").await;
    assert_eq!(run(&runtime, job.instance, &["cat", secret.to_str().unwrap()]).await.0, "hunter-2\n");
    assert_eq!(fs::read_to_string(&secret).unwrap(), "", "the host must see only the empty mount point");
    let grep = std::process::Command::new("grep").args(["-rl", "hunter-2"]).arg(temp.path()).output().unwrap();
    assert_eq!(String::from_utf8(grep.stdout).unwrap(), "");
    let mounts = fs::read_to_string("/proc/mounts").unwrap();
    assert!(!mounts.contains(&job.instance.to_string()), "the host must not see the mounts of an instance");
    drop_mount_right();
    let request = ring_runtime::ExecRequest { command: vec!["true".to_owned()], stdin: false, terminal: None, is_probe: false };
    assert!(runtime.exec(job.instance, request).await.is_err_and(|error| error.message.contains("lacks CAP_SYS_ADMIN")));
    runtime.stop(job.instance, Span::seconds(10)).await.unwrap();
    runtime.remove(job.instance).await.unwrap();
    assert!(!kept(&job.instance.to_string()), "the secret data must not outlive the instance");
}

/// Whether the tmpfs contains secret data of an instance.
fn kept(instance: &str) -> bool {
    let user = rustix::process::geteuid().as_raw();
    let dirs = ["/run/ring-env".to_owned(), format!("/dev/shm/ring-env-{user}")];
    dirs.iter().any(|dir| Path::new(dir).join(instance).exists())
}

#[tokio::test]
async fn named_volumes_are_retained_and_anonymous_ones_removed() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let temp = tempfile::tempdir().unwrap();
    readable(temp.path());
    let runtime = open(temp.path()).await;
    let (named, scratch) = (temp.path().join("named"), temp.path().join("scratch"));
    let mut job = shell(&format!("echo 1 > {}/a && echo 2 > {}/b && id -u", named.display(), scratch.display()));
    let spec = Arc::make_mut(&mut job.spec);
    spec.config.user.id = Some(65534);
    spec.volumes = vec![
        volume(VolumeKind::Volume, "pages", &named, Permission::ReadWrite),
        volume(VolumeKind::Volume, "", &scratch, Permission::ReadWrite),
    ];
    launch(&runtime, &job).await;
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
    assert!(temp.path().join("instances").join(job.instance.to_string()).join("volumes/1/b").exists());
    runtime.remove(job.instance).await.unwrap();
    assert_eq!(fs::read_to_string(temp.path().join("volumes/ns/pages/a")).unwrap(), "1\n");
    assert_eq!(fs::read_dir(temp.path().join("instances")).unwrap().count(), 0);
}

#[tokio::test]
async fn unsupported_mounts_are_reported() {
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    let refused = async |change: &dyn Fn(&mut ring_types::MountSpec)| {
        let mut job = shell("true");
        let mut one = volume(VolumeKind::Volume, "files:/export", &temp.path().join("at"), Permission::ReadWrite);
        change(&mut one);
        Arc::make_mut(&mut job.spec).volumes = vec![one];
        let refused = runtime.prepare(&job).await.unwrap_err();
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem), "{refused}");
        refused.message
    };
    assert!(refused(&|volume| volume.driver = VolumeDriver::Nfs).await.contains("cannot mount nfs"));
    assert!(refused(&|volume| volume.source = "../up".to_owned()).await.contains("'../up'"));
    let over = temp.path().display().to_string();
    let covering = |volume: &mut ring_types::MountSpec| {
        (volume.source, volume.destination) = ("pages".to_owned(), over.clone());
    };
    assert!(refused(&covering).await.contains("over"));
}

#[tokio::test]
async fn a_mount_that_fails_is_a_start_failure_and_can_be_retried() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    let (source, at) = (temp.path().join("source"), temp.path().join("at"));
    fs::write(&source, "here").unwrap();
    let mut job = shell(&format!("cat {}", at.display()));
    let mount = volume(VolumeKind::Bind, source.to_str().unwrap(), &at, Permission::ReadOnly);
    Arc::make_mut(&mut job.spec).volumes = vec![mount];
    runtime.prepare(&job).await.unwrap();
    fs::remove_file(&source).unwrap();
    let refused = runtime.start(job.instance).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(refused.message.contains(source.to_str().unwrap()), "{refused}");
    fs::write(&source, "here").unwrap();
    runtime.start(job.instance).await.unwrap();
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
}

#[tokio::test]
async fn an_agent_that_cannot_mount_says_so_before_the_start() {
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    drop_mount_right();
    assert!(runtime.probe().await.version.contains("no mounts") && !runtime.supports_cluster_network());
    let job = with_files(&workload, "true", &temp.path().join("app.conf"), &temp.path().join("key"));
    let refused = runtime.prepare(&job).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(refused.message.contains("as root with CAP_SYS_ADMIN"), "{refused}");
    let moved = runtime.fetch_image(&job).await.unwrap_err().message;
    assert!(moved.starts_with(&refused.message) && moved.contains("ring node cordon"), "{moved}");
}

#[tokio::test]
async fn an_identical_source_and_destination_need_no_mount() {
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    let mut job = shell("true");
    let same = &format!("{}/", temp.path().display());
    Arc::make_mut(&mut job.spec).volumes = vec![volume(VolumeKind::Bind, same, temp.path(), Permission::ReadWrite)];
    runtime.prepare(&job).await.unwrap();
    assert_eq!(common::record(temp.path(), job.instance, "record")["mounts"], serde_json::json!([]));
}

#[tokio::test]
async fn exec_uses_the_user_directory_group_and_environment_of_the_instance() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let temp = tempfile::tempdir().unwrap();
    readable(temp.path());
    let runtime = open(temp.path()).await;
    let mut job = shell(FOREVER);
    job.environment.insert("GREETING".to_owned(), "hello".to_owned());
    let spec = Arc::make_mut(&mut job.spec);
    (spec.config.user.id, spec.config.user.group) = (Some(65534), Some(65533));
    (spec.resources.limits.memory, spec.resources.limits.cpu) = (Some(Memory(64 << 20)), Some(Cpu(1000)));
    launch(&runtime, &job).await;
    printed(&runtime, job.instance, "ready").await;
    let (out, ..) = run(&runtime, job.instance, &["sh", "-c", "id -u; id -g; pwd; echo $GREETING; cat /proc/self/cgroup"]).await;
    let lines: Vec<&str> = out.lines().collect();
    let work = temp.path().join("instances").join(job.instance.to_string()).join("work");
    assert_eq!(lines[..4], ["65534", "65533", work.to_str().unwrap(), "hello"]);
    if runtime.probe().await.version.contains("cpu and memory limits") {
        assert!(out.contains(&job.instance.to_string()), "the command must be in the instance's control group: {out}");
    }
    // A new agent also has the environment.
    drop(runtime);
    let next = open(temp.path()).await;
    assert_eq!(run(&next, job.instance, &["sh", "-c", "echo $GREETING"]).await.0, "hello\n");
    next.stop(job.instance, Span::seconds(10)).await.unwrap();
}

/// Sends an order to a shim like an agent, and then closes the pipe like a killed agent.
#[tokio::test]
async fn a_command_does_not_outlive_the_agent_that_ran_it() {
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    let job = shell(FOREVER);
    launch(&runtime, &job).await;
    let order = serde_json::json!({
        "record": common::record(temp.path(), job.instance, "record"),
        "environment": {},
        "process": common::record(temp.path(), job.instance, "started")["process"],
        "command": ["sh", "-c", "trap '' TERM HUP; sleep 1000 & echo $$ $!; while :; do sleep 0.1; done"],
        "stdin": true,
        "terminal": null,
    });
    let order = serde_json::to_vec(&order).unwrap();
    let dir = temp.path().join("instances").join(job.instance.to_string());
    let mut parent = Command::new(env!("CARGO_BIN_EXE_ring-shim"))
        .arg(dir)
        .arg("exec")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut pipe = parent.stdin.take().unwrap();
    let frame = [&b"o"[..], &(order.len() as u32).to_be_bytes(), &order].concat();
    pipe.write_all(&frame).await.unwrap();
    let mut lines = BufReader::new(parent.stdout.take().unwrap()).lines();
    let pids = lines.next_line().await.unwrap().unwrap();
    drop(pipe);
    let status = tokio::time::timeout(DEADLINE, parent.wait()).await.expect("the shim did not exit").unwrap();
    assert_eq!(status.code(), Some(137));
    for pid in pids.split(' ') {
        assert!(!Path::new("/proc").join(pid).exists(), "{pid} of {pids} is still running");
    }
    runtime.stop(job.instance, Span::seconds(10)).await.unwrap();
}

#[tokio::test]
async fn a_command_ends_even_if_its_shim_is_stopped_during_the_start() {
    let temp = tempfile::tempdir().unwrap();
    let runtime = open(temp.path()).await;
    let job = shell(FOREVER);
    launch(&runtime, &job).await;
    for _ in 0..50 {
        let (.., code) = run(&runtime, job.instance, &["sh", "-c", "kill -TERM $PPID; exec sleep 30"]).await;
        assert_eq!(code, 137, "143 is the code of a shim that has left its command behind");
    }
    runtime.stop(job.instance, Span::seconds(10)).await.unwrap();
}
