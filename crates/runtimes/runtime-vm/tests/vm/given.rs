//! Tests the devices of a guest: shared directories, configuration disk and network. All are removed with the guest.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use ring_runtime::{MountedFile, Observed, Runtime, RuntimeErrorKind, Workload};
use ring_types::{
    ExitOutcome, MountSpec, Permission, Port, Protocol, Span, Specification, StartFailure, UnknownExit, VolumeDriver, VolumeKind,
};

use super::world::{Boots, FOLLOW, World, can_boot, launch, outcome, printed, swept, texts, until, within};
use crate::apart::{apart, taps};

/// Creates the same files as `virtiofsd`, and then waits forever.
const VIRTIOFSD_SCRIPT: &str = r#"#!/bin/sh
[ "$1" = --version ] && { echo 'virtiofsd 1.13.0'; exit; }
while [ $# -gt 0 ]; do case $1 in --socket-path) socket=$2;; esac; shift; done
: > "$socket"; mkfifo "$0.fifo" 2>/dev/null; read nothing < "$0.fifo"
"#;

fn world() -> World {
    let mut world = World::new(Boots::Nobody);
    let program = world.dir.path().join("virtiofsd");
    fs::write(&program, VIRTIOFSD_SCRIPT).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    world.config.shares.program = Some(program);
    let seeds = world.dir.path().join("seeds");
    fs::create_dir(&seeds).unwrap();
    world.config.config_disk_dir = Some(seeds);
    world
}

/// Creates a disk image that runs until it is stopped.
fn disk(world: &World, change: impl FnOnce(&mut Specification)) -> Workload {
    let path = world.dir.path().join("system.raw");
    fs::write(&path, "trap 'exit 0' TERM; echo up; while :; do sleep 0.05; done").unwrap();
    let mut workload = world.shell("is not run");
    let spec = Arc::make_mut(&mut workload.spec);
    spec.image = path.display().to_string();
    change(spec);
    workload
}

fn volume(kind: VolumeKind, source: &str, destination: &str) -> MountSpec {
    let (source, destination) = (source.to_owned(), destination.to_owned());
    MountSpec {
        kind,
        source,
        destination,
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadOnly,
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

fn read_config_disk(path: &Path, name: &str) -> String {
    let disk = fs::OpenOptions::new().read(true).write(true).open(path).unwrap();
    let volume = fatfs::FileSystem::new(disk, fatfs::FsOptions::new()).unwrap();
    let mut text = String::new();
    volume.root_dir().open_file(name).unwrap().read_to_string(&mut text).unwrap();
    text
}

/// Returns a file below this directory that contains the text.
fn find_text(dir: &Path, words: &str) -> Option<std::path::PathBuf> {
    fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path()).find_map(|path| {
        if path.is_dir() {
            return find_text(&path, words);
        }
        let content = if path.is_file() { fs::read(&path).unwrap() } else { Vec::new() };
        content.windows(words.len()).any(|window| window == words.as_bytes()).then_some(path)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_image_has_shares_and_a_seed_disk_while_it_runs() {
    if !can_boot() {
        return;
    }
    let world = world();
    let runtime = world.open().await;
    let mut job = disk(&world, |spec| {
        spec.volumes = vec![volume(VolumeKind::Bind, "/etc", "/host/etc"), volume(VolumeKind::Secret, "key", "/run/key")];
    });
    job.environment = BTreeMap::from([("TOKEN".to_owned(), "s3cr3t-of-the-environment".to_owned())]);
    job.files = vec![MountedFile { destination: "/run/key".to_owned(), content: "s3cr3t-of-a-file".into(), secret: true }];
    launch(&runtime, &job).await;
    let seed = world.dir.path().join("seeds").join(job.instance.to_string());
    assert_eq!(read_config_disk(&seed, "ring-environment"), "TOKEN=\"s3cr3t-of-the-environment\"\n");
    assert_eq!(read_config_disk(&seed, "ring-file-0"), "s3cr3t-of-a-file");
    assert!(read_config_disk(&seed, "ring-setup.sh").contains("share 'ring0' ro '/host/etc'\n"));
    assert_eq!(find_text(&world.config.data_dir, "s3cr3t"), None);
    assert!(world.socket(job.instance, "ring0").exists());
    within(runtime.stop(job.instance, Span::seconds(5))).await.unwrap();
    world.assert_swept(job.instance);
    assert!(!seed.exists() && !world.file(job.instance, "shares").exists());
    assert!(matches!(runtime.inspect(job.instance).await.unwrap(), Observed::Exited { .. }));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unavailable_share_is_reported_and_leaks_no_resources() {
    let world = world();
    let runtime = world.open().await;
    let place = world.dir.path().join("shown");
    let source = place.display().to_string();
    let job = disk(&world, |spec| spec.volumes = vec![volume(VolumeKind::Bind, &source, "/x")]);
    let told = |refused: ring_runtime::RuntimeError| {
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
        assert!(refused.message.contains(&source), "{refused}");
    };
    told(runtime.prepare(&job).await.unwrap_err());
    assert_eq!(runtime.inspect(job.instance).await.unwrap(), Observed::Absent);
    // The directory is removed after the check.
    fs::create_dir(&place).unwrap();
    runtime.prepare(&job).await.unwrap();
    fs::remove_dir(&place).unwrap();
    told(within(runtime.start(job.instance)).await.unwrap_err());
    world.assert_swept(job.instance);
    assert_eq!(runtime.inspect(job.instance).await.unwrap(), Observed::Created);
}

/// Kills the first `virtiofsd` of an instance.
fn kill_share(world: &World, job: &Workload) {
    let pid = world.record(job.instance, "shares/ring0.json")["process"]["pid"].as_i64().unwrap();
    let pid = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
}

/// The guest would block on the missing share. So the instance is lost, and its log contains the cause. This also applies if no
/// agent was running.
#[tokio::test(flavor = "multi_thread")]
async fn a_guest_whose_virtiofsd_dies_is_lost_with_a_reason() {
    if !can_boot() {
        return;
    }
    let world = World::new(Boots::Init);
    for agent_is_away in [false, true] {
        let mut runtime = world.open().await;
        let mut job = world.shell("echo ready; exec sleep 1000");
        Arc::make_mut(&mut job.spec).volumes = vec![volume(VolumeKind::Bind, "/etc", "/host/etc")];
        launch(&runtime, &job).await;
        printed(&runtime, job.instance, "ready").await;
        if agent_is_away {
            drop(runtime);
            kill_share(&world, &job);
            runtime = world.open().await;
        } else {
            kill_share(&world, &job);
        }
        assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Unknown(UnknownExit::VmLost));
        swept(&world, &runtime, job.instance).await;
        let told = texts(&runtime, job.instance, FOLLOW).await;
        let told = told.iter().find(|line| line.contains("virtiofsd")).unwrap_or_else(|| panic!("{told:?}"));
        assert!(told.contains("'/host/etc' exited") && told.contains("is unknown"), "{told}");
        runtime.remove(job.instance).await.unwrap();
    }
    world.assert_no_process("");
}

/// `virtiofsd` also ends when its VM shuts down. This is no error.
#[tokio::test(flavor = "multi_thread")]
async fn a_virtiofsd_that_ends_with_its_guest_is_no_loss() {
    if !can_boot() {
        return;
    }
    let world = world();
    let runtime = world.open().await;
    let go = world.dir.path().join("go");
    let job = disk(&world, |spec| spec.volumes = vec![volume(VolumeKind::Bind, "/etc", "/host/etc")]);
    fs::write(&job.spec.image, format!("while [ ! -e {0} ]; do sleep 0.01; done; kill -9 $(cat {0}); exit 0", go.display()))
        .unwrap();
    launch(&runtime, &job).await;
    let pid = world.record(job.instance, "shares/ring0.json")["process"]["pid"].to_string();
    fs::write(go.with_extension("new"), pid).unwrap();
    fs::rename(go.with_extension("new"), go).unwrap();
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
    swept(&world, &runtime, job.instance).await;
    runtime.remove(job.instance).await.unwrap();
}

fn is_free(port: u16) -> bool {
    std::net::TcpListener::bind(("127.0.0.1", port)).is_ok()
}

#[test]
fn the_network_survives_an_agent_restart_and_ends_with_the_instance() {
    apart(|| async {
        let mut world = world();
        world.config.network = Some(crate::net::world::config(world.dir.path()));
        let port = Port { published: 8080, target: 80, host_ip: "127.0.0.1".to_owned(), protocol: Protocol::Tcp };
        let job = disk(&world, |spec| spec.ports = vec![port.clone()]);
        let second = disk(&world, |spec| spec.ports = vec![port]);
        let runtime = world.open().await;
        launch(&runtime, &job).await;
        let Observed::Running { address: Some(address), .. } = runtime.inspect(job.instance).await.unwrap() else {
            panic!("the instance has no address")
        };
        assert_eq!(taps(), 1);
        runtime.prepare(&second).await.unwrap();
        let refused = within(runtime.start(second.instance)).await.unwrap_err();
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::Network));
        assert!(refused.message.contains("127.0.0.1:8080/tcp"), "{refused}");
        assert_eq!(taps(), 1, "the rejected instance left a tap");
        drop(runtime);
        assert!(!is_free(8080), "the port needs no agent");

        let runtime = world.open().await;
        until(&runtime, job.instance, |seen| matches!(seen, Observed::Running { .. })).await;
        let Observed::Running { address: same, .. } = runtime.inspect(job.instance).await.unwrap() else {
            panic!("the instance is not running")
        };
        assert_eq!(same, Some(address));
        within(runtime.stop(job.instance, Span::seconds(5))).await.unwrap();
        world.assert_swept(job.instance);
        assert_eq!((taps(), is_free(8080)), (0, true));
        assert_eq!(fs::read_dir(world.dir.path().join("net")).unwrap().count(), 0);
        for instance in [job.instance, second.instance] {
            runtime.remove(instance).await.unwrap();
        }
    });
}

/// Like in a rolling update, the next instance gets the port as soon as the previous one is stopped.
#[test]
fn a_port_goes_from_one_instance_to_the_next() {
    apart(|| async {
        let mut world = world();
        world.config.network = Some(crate::net::world::config(world.dir.path()));
        let ports: Vec<Port> = [(8080, Protocol::Tcp), (8053, Protocol::Udp)]
            .map(|(published, protocol)| Port { published, target: 80, host_ip: "127.0.0.1".to_owned(), protocol })
            .into();
        let runtime = world.open().await;
        let mut old = disk(&world, |spec| spec.ports.clone_from(&ports));
        launch(&runtime, &old).await;
        for _ in 0..5 {
            let new = disk(&world, |spec| spec.ports.clone_from(&ports));
            within(runtime.prepare(&new)).await.unwrap();
            assert!(!is_free(8080), "the old instance must keep its port while the new one is prepared");
            within(runtime.stop(old.instance, Span::seconds(5))).await.unwrap();
            within(runtime.start(new.instance)).await.unwrap();
            assert!(!is_free(8080), "the new instance must have the port");
            assert!(std::net::UdpSocket::bind("127.0.0.1:8053").is_err());
            assert_eq!(taps(), 1, "the old instance must not have a tap");
            within(runtime.remove(old.instance)).await.unwrap();
            old = new;
        }
        within(runtime.stop(old.instance, Span::seconds(5))).await.unwrap();
        assert!(is_free(8080));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn where_guests_have_no_network_nothing_is_published() {
    let world = world();
    let runtime = world.open().await;
    let port = Port { published: 8080, target: 80, host_ip: "127.0.0.1".to_owned(), protocol: Protocol::Tcp };
    let job = disk(&world, |spec| spec.ports = vec![port]);
    let refused = runtime.prepare(&job).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::Network));
    assert!(refused.message.contains("network.enabled"), "{refused}");
    assert_eq!(runtime.inspect(job.instance).await.unwrap(), Observed::Absent);
}
