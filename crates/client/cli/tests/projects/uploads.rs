//! Tests of local folders and the data in their volumes.

use std::os::unix::fs::PermissionsExt;

use ring_api::errors::ErrorCode;
use serde_json::Value;

use super::workstation::Workstation;

fn mount(station: &Workstation, mounts: &str) {
    station.write("shop/compose.yaml", &format!("services: {{a: {{image: i, volumes: [{mounts}]}}}}"));
}

fn project(files: &[(&str, &str)]) -> Workstation {
    let station = Workstation::with(files);
    mount(&station, "'./data:/data'");
    station
}

fn upload(station: &Workstation) -> Value {
    station.apply("shop").0["a"]["volumes"][0]["upload"].clone()
}

#[test]
fn a_folder_is_uploaded_while_it_has_content() {
    let station = project(&[]);
    assert!(upload(&station).is_null());
    station.write("shop/data/a", "1");
    let first = upload(&station);
    station.cluster().volumes.push("local-data");
    station.write("shop/data/a", "2");
    let second = upload(&station);
    assert!(first["changes"] == "merge" && second != first, "{first}");
    std::fs::remove_dir_all(station.path("shop/data")).unwrap();
    assert_eq!(upload(&station), second);
    station.write("shop/data/logs/.gitignore", "*");
    assert_eq!(upload(&station), second);
    std::fs::remove_dir_all(station.path("shop/data")).unwrap();
    station.cluster().rejects = Some(("/volumes", ErrorCode::Forbidden));
    assert_eq!(upload(&station), second);
}

#[test]
fn an_empty_folder_prepares_only_a_new_volume() {
    let station = project(&[("shop/data/.gitkeep", "")]);
    let empty = upload(&station);
    assert_eq!(empty["changes"], "ignore");
    std::fs::remove_file(station.path("shop/data/.gitkeep")).unwrap();
    assert_eq!(upload(&station), empty, "the placeholder is no part of the upload");
    station.cluster().volumes.push("local-data");
    std::fs::set_permissions(station.path("shop/data"), PermissionsExt::from_mode(0o700)).unwrap();
    assert_eq!(upload(&station), empty);
    station.write("shop/data/a", "1");
    assert_eq!(upload(&station)["changes"], "merge");

    let deployed = project(&[("shop/data/.gitkeep", "")]);
    deployed.cluster().volumes.push("local-data");
    assert!(upload(&deployed).is_null());
}

#[test]
fn a_database_is_copied_once_and_only_without_its_server() {
    let station = project(&[("shop/data/PG_VERSION", "15"), ("shop/data/postmaster.pid", "1")]);
    station.fails("apply shop", "postmaster.pid exists");
    std::fs::remove_file(station.path("shop/data/postmaster.pid")).unwrap();
    let first = upload(&station);
    assert_eq!(first["changes"], "ignore");
    station.cluster().volumes.push("local-data");
    station.write("shop/data/postmaster.pid", "1");
    assert_eq!(station.apply("shop").1.matches("is not used").count(), 1);
    std::fs::remove_file(station.path("shop/data/PG_VERSION")).unwrap();
    assert_eq!(upload(&station), first);
}

#[test]
fn a_missing_read_only_folder_is_empty_unless_it_is_deployed() {
    let station = Workstation::with(&[]);
    mount(&station, "'./conf:/conf:ro'");
    let empty = upload(&station);
    station.write("shop/conf/a", "1");
    let filled = upload(&station);
    assert!(empty["image"].is_string() && filled != empty, "{empty}");
    std::fs::remove_dir_all(station.path("shop/conf")).unwrap();
    assert_eq!(upload(&station), filled);
}

#[test]
fn a_locked_database_is_not_copied() {
    let station = project(&[("shop/data/app.db", "SQLite format 3\0")]);
    let file = std::fs::File::open(station.path("shop/data/app.db")).unwrap();
    rustix::fs::fcntl_lock(&file, rustix::fs::FlockOperation::LockShared).unwrap();
    station.fails("apply shop", "a process has locked");
    station.cluster().volumes.push("local-data");
    assert!(upload(&station).is_null());
}

#[test]
fn an_unreadable_folder_needs_a_volume_with_data() {
    let station = project(&[]);
    // Unlike a missing permission, a loop also stops root.
    std::os::unix::fs::symlink("data", station.path("shop/data")).unwrap();
    station.fails("apply shop", "a user who can read the files");
    station.cluster().volumes.push("local-data");
    assert!(station.apply("shop").1.contains("keeps its data"));
}

#[test]
fn changed_paths_do_not_hide_data() {
    let (outer, inner) = ("'./data:/data'", "'./data/pg:/data/pg'");
    let both = &*format!("{outer}, {inner}");
    for (before, volumes, after, expected) in [
        (outer, &["local-data"][..], both, "ring volume create local-data-pg"),
        (inner, &["local-data-pg"], outer, "ring volume create local-data "),
        (both, &["local-data", "local-data-pg"], outer, "ring rm shop/a"),
    ] {
        let station = Workstation::with(&[]);
        mount(&station, before);
        station.apply("shop");
        station.cluster().volumes.extend(volumes);
        mount(&station, after);
        assert_eq!(station.fails("apply shop", expected).code, 1);
        mount(&station, &format!("{before}, './data-old:/old'"));
        station.apply("shop");
    }
}

#[test]
fn a_large_read_only_path_of_a_manifest_becomes_an_upload() {
    let manifest = "deployments: {a: {image: i, volumes: ['./large:/large:ro']}}";
    let station = Workstation::with(&[("shop/ring.yaml", manifest), ("shop/large", &"x".repeat((1 << 20) + 1))]);
    assert_eq!(upload(&station)["file"], true);
}
