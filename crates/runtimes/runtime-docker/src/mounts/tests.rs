//! Tests of the mounts of a container.

use std::sync::Arc;

use ring_runtime::{MountedFile, RuntimeErrorKind};

use super::*;
use crate::create::tests::workload;

fn volume(kind: VolumeKind, source: &str, destination: &str) -> MountSpec {
    MountSpec {
        kind,
        source: source.to_owned(),
        destination: destination.to_owned(),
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

fn with(volumes: Vec<MountSpec>) -> Workload {
    let mut workload = workload();
    Arc::make_mut(&mut workload.spec).volumes = volumes;
    workload
}

#[test]
fn each_kind_is_mounted_as_documented() {
    let mut workload = with(vec![
        volume(VolumeKind::Bind, "/srv", "/data"),
        volume(VolumeKind::Volume, "pages", "/pages"),
        volume(VolumeKind::Volume, "", "/scratch"),
        volume(VolumeKind::Secret, "key", "/run/key"),
    ]);
    Arc::make_mut(&mut workload.spec).volumes[2].permission = Permission::ReadWrite;
    workload.files = vec![MountedFile { destination: "/run/key".to_owned(), content: "k".into(), secret: true }];
    let made = mounts(&DockerConfig::default(), &workload, &["/run/ring-files/1/0".into()]).unwrap();
    let told: Vec<_> = made.iter().map(|m| (m.typ.unwrap(), m.source.as_deref(), m.read_only.unwrap())).collect();
    let expected = [
        (MountType::BIND, Some("/srv"), true),
        (MountType::VOLUME, Some("ring_shop_pages"), true),
        (MountType::VOLUME, None, false),
        (MountType::BIND, Some("/run/ring-files/1/0"), true),
    ];
    assert_eq!(told, expected);
}

#[test]
fn an_undelivered_file_is_a_missing_config() {
    let refused = mounts(&DockerConfig::default(), &with(vec![volume(VolumeKind::Config, "app", "/etc/app")]), &[]).unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::Config));
    assert!(refused.message.contains("config 'app'"), "{refused}");
}

#[test]
fn a_named_volume_has_owner_labels() {
    let request = request(&workload(), &volume(VolumeKind::Volume, "pages", "/pages")).unwrap().unwrap();
    let labels = request.labels.unwrap();
    assert_eq!((labels["ring_namespace"].as_str(), labels["ring_volume"].as_str()), ("shop", "pages"));
    assert_eq!((request.driver.as_deref(), request.name.as_deref()), (Some("local"), Some("ring_shop_pages")));
}

#[test]
fn data_is_stored_under_the_id_of_its_volume() {
    let mut workload = with(vec![volume(VolumeKind::Volume, "pages", "/pages")]);
    let id = "00000000-0000-0000-0000-000000000007";
    workload.volume_ids.insert("pages".to_owned(), id.parse().unwrap());
    let made = mounts(&DockerConfig::default(), &workload, &[]).unwrap();
    assert_eq!(made[0].source.as_deref(), Some(&*format!("ring_{id}")));
    let labels = request(&workload, &workload.spec.volumes[0]).unwrap().unwrap().labels.unwrap();
    assert_eq!((labels["ring_volume"].as_str(), labels["ring_volume_id"].as_str()), ("pages", id));
}

#[test]
fn a_path_of_a_file_server_is_mounted_by_the_engine() {
    let mut shared = volume(VolumeKind::Volume, "files.lan:/export/shop", "/shared");
    shared.driver = VolumeDriver::Nfs;
    let workload = workload();
    let reading = request(&workload, &shared).unwrap().unwrap();
    let options = reading.driver_opts.unwrap();
    assert_eq!(options["type"], "nfs");
    assert_eq!(options["o"], "addr=files.lan,ro,nfsvers=4");
    assert_eq!(options["device"], "files.lan:/export/shop");
    shared.permission = Permission::ReadWrite;
    let writing = request(&workload, &shared).unwrap().unwrap();
    assert_ne!(reading.name, writing.name);
    assert!(writing.name.unwrap().starts_with("ring_shop_nfs_"));
    shared.source = "[fd00::1]:/export".to_owned();
    let options = request(&workload, &shared).unwrap().unwrap().driver_opts.unwrap();
    assert_eq!((options["o"].as_str(), options["device"].as_str()), ("addr=fd00::1,rw,nfsvers=4", "[fd00::1]:/export"));
    for wrong in ["", "files", "files:export", ":/export"] {
        shared.source = wrong.to_owned();
        let refused = request(&workload, &shared).unwrap_err();
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem), "{wrong}");
    }
}

#[test]
fn a_missing_path_is_reported_with_its_node() {
    let workload = with(vec![volume(VolumeKind::Bind, "/srv", "/a"), volume(VolumeKind::Bind, "/srv/pages", "/b")]);
    let docker = "invalid mount config for type \"bind\": bind source path does not exist: /srv/pages";
    let told = missing_path(&workload, docker, "h1").unwrap().message;
    assert!(told.contains("'/srv/pages' at '/b'") && told.contains("node 'h1'"), "{told}");
    assert!(missing_path(&workload, "no space left on device", "h1").is_none());
}

#[test]
fn podman_gets_the_text_form_for_files_and_for_volumes_without_a_copy() {
    let mut workload = with(vec![
        volume(VolumeKind::Bind, "/srv", "/data"),
        volume(VolumeKind::Secret, "key", "/key"),
        MountSpec { mode: Some(0o555), ..volume(VolumeKind::Config, "run", "/run.sh") },
        volume(VolumeKind::Secret, "key", "/a:b"),
        MountSpec { driver: VolumeDriver::Nfs, ..volume(VolumeKind::Volume, "nas:/media", "/media") },
    ]);
    let file = |destination: &str| MountedFile { destination: destination.to_owned(), content: "k".into(), secret: true };
    workload.files = ["/key", "/run.sh", "/a:b"].map(file).into();
    let files = ["/f/0", "/f/1", "/f/2"].map(PathBuf::from);
    let mut host = HostConfig { mounts: mounts(&DockerConfig::default(), &workload, &files).ok(), ..HostConfig::default() };
    adapt_to_podman(&mut host, &workload.spec, &files);
    let texts = host.binds.unwrap();
    assert_eq!(texts[..2], ["/f/0:/key:ro,Z", "/f/1:/run.sh:ro,Z,exec"]);
    assert!(texts[2].ends_with(":/media:ro,nocopy"), "{texts:?}");
    assert_eq!(host.mounts.unwrap().into_iter().filter_map(|mount| mount.target).collect::<Vec<_>>(), ["/data", "/a:b"]);
}
