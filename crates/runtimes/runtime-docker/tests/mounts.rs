//! Tests of mounts with a real daemon, in addition to the conformance suite.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use crate::common::{Daemon, workload};
use ring_runtime::conformance::exec::run;
use ring_runtime::conformance::mounts::{check, volume, with_files};
use ring_runtime::conformance::{launch, outcome, printed};
use ring_runtime::{Observed, Runtime, RuntimeErrorKind};
use ring_types::{ExitOutcome, Permission, Span, StartFailure, VolumeDriver, VolumeKind};
use rustix::process::Signal;

const FOREVER: &str = "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done";

#[tokio::test(flavor = "multi_thread")]
async fn mounts_and_a_real_daemon() {
    let Some(mut daemon) = Daemon::get() else { return };
    let temp = tempfile::tempdir().unwrap();
    fs::set_permissions(temp.path(), fs::Permissions::from_mode(0o755)).unwrap();
    check(&daemon.runtime(), &workload, temp.path()).await;
    volumes_stay_or_go(&daemon).await;
    daemon.check_image_volumes().await;
    two_namespaces_that_spell_the_same_name(&daemon).await;
    external_volumes_keep_their_names(&daemon).await;
    a_file_server(&daemon).await;
    secrets_reach_no_disk_and_outlive_the_agent(&mut daemon).await;
}

async fn volumes_stay_or_go(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let count = || daemon.docker(&["volume", "ls", "--quiet"]).lines().count();
    let before = count();
    let mut job = workload(&["sh", "-c", "echo 1 > /named/a; echo 2 > /scratch/b"]);
    Arc::make_mut(&mut job.spec).volumes = vec![
        volume(VolumeKind::Volume, "stays", Path::new("/named"), Permission::ReadWrite),
        volume(VolumeKind::Volume, "", Path::new("/scratch"), Permission::ReadWrite),
    ];
    launch(&runtime, &job).await;
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
    assert_eq!(count(), before + 2);
    runtime.remove(job.instance).await.unwrap();
    assert_eq!(count(), before + 1, "only the anonymous volume must be deleted");
    let of = |format: &str| daemon.docker(&["volume", "inspect", "--format", format, "ring_shop_stays"]);
    assert_eq!(of("{{.Driver}} {{.Labels.ring_namespace}} {{.Labels.ring_volume}}"), "local shop stays");
}

async fn two_namespaces_that_spell_the_same_name(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let of = |namespace: &str, source: &str| {
        let mut job = workload(&["true"]);
        let spec = Arc::make_mut(&mut job.spec);
        spec.namespace = ring_types::Name::new(namespace).unwrap();
        spec.volumes = vec![volume(VolumeKind::Volume, source, Path::new("/data"), Permission::ReadWrite)];
        job
    };
    let (first, second) = (of("a_b", "c"), of("a", "b_c"));
    runtime.prepare(&first).await.unwrap();
    let refused = runtime.prepare(&second).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(refused.message.contains("namespace 'a_b'"), "{refused}");
    runtime.remove(first.instance).await.unwrap();
}

async fn external_volumes_keep_their_names(daemon: &Daemon) {
    let runtime = daemon.runtime_with(|config| config.external_volumes = vec!["shop/db-data".to_owned()]);
    let reader = |namespace: &str| {
        let mut job = workload(&["sh", "-c", "test -e /data/rows"]);
        let spec = Arc::make_mut(&mut job.spec);
        spec.namespace = ring_types::Name::new(namespace).unwrap();
        spec.volumes = vec![volume(VolumeKind::Volume, "db-data", Path::new("/data"), Permission::ReadWrite)];
        job
    };
    let job = reader("shop");
    let missing = runtime.prepare(&job).await.unwrap_err();
    assert!(missing.message.contains("the engine has no such volume"), "{missing}");
    daemon.docker(&["run", "--rm", "--network", "none", "-v", "db-data:/data", &job.spec.image, "sh", "-c", ": >/data/rows"]);
    let kept = runtime.delete_volume(&job.stored_volume(ring_types::Name::new("db-data").unwrap())).await.unwrap_err();
    assert!(kept.message.contains("docker volume rm db-data"), "{kept}");
    for (job, code) in [(job, 0), (reader("other"), 1)] {
        launch(&runtime, &job).await;
        assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(code), "only the listed namespace gets the data");
        runtime.remove(job.instance).await.unwrap();
    }
}

/// Checks only the request to the engine. Whether the mount succeeds depends on the kernel and the server.
async fn a_file_server(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let mut job = workload(&["true"]);
    let mut shared = volume(VolumeKind::Volume, "127.0.0.1:/export/shop", Path::new("/shared"), Permission::ReadWrite);
    shared.driver = VolumeDriver::Nfs;
    Arc::make_mut(&mut job.spec).volumes = vec![shared];
    runtime.prepare(&job).await.unwrap();
    let name = daemon.docker(&["volume", "ls", "--quiet", "--filter", "label=ring_volume=127.0.0.1:/export/shop"]);
    let options = daemon.docker(&["volume", "inspect", "--format", "{{json .Options}}", &name]);
    assert_eq!(options, r#"{"device":"127.0.0.1:/export/shop","o":"addr=127.0.0.1,rw,nfsvers=4","type":"nfs"}"#);
    if fs::read_to_string("/proc/filesystems").unwrap().contains("nfs") {
        ring_guard::not_applicable("the failing NFS mount, because this kernel supports NFS and would try it");
    } else {
        let refused = runtime.start(job.instance).await.unwrap_err();
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem), "{refused}");
    }
    runtime.remove(job.instance).await.unwrap();
}

async fn secrets_reach_no_disk_and_outlive_the_agent(daemon: &mut Daemon) {
    let files = tempfile::tempdir_in("/dev/shm").unwrap();
    let at = files.path().to_owned();
    let open = |daemon: &Daemon| daemon.runtime_with(|config| config.files = Some(at.clone()));
    let job = with_files(&workload, FOREVER, Path::new("/etc/app.conf"), Path::new("/run/key"));
    launch(&open(daemon), &job).await;
    printed(&open(daemon), job.instance, "ready").await;
    let next = open(daemon);
    assert_eq!(run(&next, job.instance, &["cat", "/run/key"]).await.0, "hunter-2\n");
    next.prepare(&job).await.unwrap();
    if let Some(data) = daemon.data() {
        let grep = std::process::Command::new("grep").args(["-rl", "hunter-2"]).arg(data).output().unwrap();
        assert_eq!(String::from_utf8(grep.stdout).unwrap(), "", "a secret is on the disk");
    }
    let kept = files.path().join(job.instance.to_string());
    assert_eq!(fs::metadata(&kept).unwrap().permissions().mode() & 0o777, 0o700);
    // Containers stop with the daemon. The driver can still inspect and remove them.
    if daemon.restart(Signal::TERM) {
        let next = open(daemon);
        assert!(matches!(next.inspect(job.instance).await.unwrap(), Observed::Exited { .. }));
        assert!(kept.exists());
    }
    let next = open(daemon);
    next.stop(job.instance, Span::seconds(10)).await.unwrap();
    next.remove(job.instance).await.unwrap();
    assert!(!kept.exists(), "the files of a removed instance must be deleted");
}
