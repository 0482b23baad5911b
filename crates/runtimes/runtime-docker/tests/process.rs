//! Tests of the options that only containers have, with real engines.

use std::path::Path;
use std::sync::Arc;

use ring_runtime::conformance::mounts::volume;
use ring_runtime::conformance::{finish, launch, running};
use ring_runtime::{Observed, Runtime, now};
use ring_types::{MountSpec, Name, Permission, RuntimeKind, VolumeKind};
use rustix::process::Signal;
use serde_json::json;

use crate::common::{Daemon, busybox, output_of, workload};

#[tokio::test(flavor = "multi_thread")]
async fn process_options_in_docker() {
    let Some(mut daemon) = Daemon::get() else { return };
    options_take_effect(&daemon).await;
    an_upload_hides_the_files_of_the_image(&daemon).await;
    an_alias_resolves(&daemon).await;
    a_restart_of_the_engine_is_detected(&mut daemon).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn process_options_in_podman() {
    let Some(daemon) = Daemon::podman() else { return };
    options_take_effect(&daemon).await;
    an_upload_hides_the_files_of_the_image(&daemon).await;
}

async fn options_take_effect(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let mut cases = vec![
        (json!({ "user": "5:6", "group_add": ["77"] }), "id -G | grep -qw 77"),
        (json!({ "working_dir": "/new/dir" }), "test $(pwd) = /new/dir"),
        (json!({ "host_pid": true }), "test $$ != 1"),
        (json!({ "stdin_open": true }), "test ! -c /proc/self/fd/0"),
        (json!({ "pids_limit": 55 }), "grep -qsx 55 /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max"),
        (json!({ "security_opt": ["no-new-privileges=true"] }), "grep -q 'NoNewPrivs:.1' /proc/self/status"),
        (json!({ "security_opt": ["systempaths=unconfined", "seccomp=unconfined"] }), "! grep -q ' /proc/sys ' /proc/mounts"),
    ];
    // The init of Podman is in a separate package.
    cases.extend((runtime.kind() == RuntimeKind::Docker).then(|| (json!({ "init": true }), "test $PPID = 1")));
    for (options, test) in cases {
        let mut job = workload(&["sh", "-c", &format!("{test} && echo yes")]);
        let spec = Arc::make_mut(&mut job.spec);
        (spec.runtime, spec.process) = (runtime.kind(), serde_json::from_value(options).unwrap());
        assert_eq!(output_of(&runtime, &job).await, ["yes"], "{test}");
    }
}

async fn an_upload_hides_the_files_of_the_image(daemon: &Daemon) {
    let mut job = workload(&["true"]);
    let upload =
        serde_json::from_value(json!({ "image": "ring.internal/upload/app", "file": false, "changes": "merge" })).unwrap();
    let mount = volume(VolumeKind::Volume, "uploaded", Path::new("/bin"), Permission::ReadWrite);
    Arc::make_mut(&mut job.spec).volumes.push(MountSpec { upload: Option::clone(&upload), ..mount });
    let runtime = daemon.runtime();
    runtime.prepare(&job).await.unwrap();
    let folder = runtime.volume_folder(&job.stored_volume(Name::new("uploaded").unwrap())).await.unwrap().unwrap();
    // The agent fills the volume before the start.
    std::fs::copy(busybox(), folder.path.join("true")).unwrap();
    runtime.start(job.instance).await.unwrap();
    assert_eq!(folder.path.read_dir().unwrap().count(), 1);
    finish(&runtime, &job).await;

    let mut job = workload(&["ls", "-A", "/etc"]);
    let mount = volume(VolumeKind::Volume, "empty", Path::new("/etc"), Permission::ReadWrite);
    Arc::make_mut(&mut job.spec).volumes.push(MountSpec { upload, ..mount });
    let files = output_of(&runtime, &job).await;
    assert!(files.contains(&"hosts".to_owned()) && !files.contains(&"image-tag".to_owned()), "{files:?}");
}

async fn an_alias_resolves(daemon: &Daemon) {
    let (runtime, mut server) = (daemon.runtime(), workload(&["sh", "-c", "trap exit TERM; sleep 600 & wait"]));
    Arc::make_mut(&mut server.spec).aliases.push("db.shop".to_owned());
    launch(&runtime, &server).await;
    let client = workload(&["sh", "-c", "busybox ping -c1 db.shop >/dev/null && echo yes"]);
    assert_eq!(output_of(&runtime, &client).await, ["yes"]);
    finish(&runtime, &server).await;
}

async fn a_restart_of_the_engine_is_detected(daemon: &mut Daemon) {
    let worker = running(&daemon.runtime(), &workload).await;
    assert!(!daemon.runtime().has_stopped_since(now()).await);
    if daemon.restart(Signal::TERM) {
        let runtime = daemon.runtime();
        let Observed::Exited { finished_at, .. } = runtime.inspect(worker.instance).await.unwrap() else { panic!("no exit") };
        assert!(runtime.has_stopped_since(finished_at).await);
    }
    finish(&daemon.runtime(), &worker).await;
}
