//! Tests the volumes that an image declares.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::Path;
use std::time::{Duration, SystemTime};

use ring_guest::{Mount, Source, StartStep, ToGuest, Volumes, WorkloadSpec};

use crate::common::{Guest, Host, shell};

fn mount(tag: &str, destination: &str) -> Mount {
    Mount { tag: tag.to_owned(), destination: destination.to_owned(), ..Mount::default() }
}

fn add_database(root: &Path) {
    let db = root.join("var/db");
    fs::create_dir_all(db.join("sub")).unwrap();
    fs::write(db.join("sub/seed"), "seed\n").unwrap();
    fs::hard_link(db.join("sub/seed"), db.join("twin")).unwrap();
    symlink("sub/seed", db.join("link")).unwrap();
    symlink("var/db", root.join("alias")).unwrap();
    symlink("srv/absent", root.join("dangling")).unwrap();
    for (path, mode) in [("", 0o700), ("sub", 0o2750), ("sub/seed", 0o4750)] {
        let path = db.join(path);
        chown(&path, Some(1000), Some(100)).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        fs::File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(1234)).unwrap();
    }
}

/// Starts a guest whose image declares `path`. The share `user` is a new directory with one file.
fn launch(storage: &Path, path: &str, workload: WorkloadSpec) -> Option<(Guest, Host)> {
    let (volume, user) = (storage.join("volume"), storage.join("user"));
    for dir in [&volume, &user] {
        fs::create_dir_all(dir).unwrap();
    }
    fs::write(user.join("own"), "").unwrap();
    let guest = Guest::start_with_image(add_database, "true", &[("volume", &volume), ("user", &user)])?;
    let (mut host, _) = guest.talk(0);
    host.send(&ToGuest::StartWithVolumes {
        workload: Box::new(workload),
        volumes: Volumes { of_image: vec![mount("volume", path)], own: Vec::new() },
    });
    Some((guest, host))
}

fn printed(storage: &Path, path: &str, workload: WorkloadSpec) -> Option<String> {
    let (_guest, mut host) = launch(storage, path, workload)?;
    assert_eq!(host.code(), 0, "{}", host.text(Source::Stderr));
    Some(host.text(Source::Stdout))
}

fn as_ann(script: &str) -> WorkloadSpec {
    WorkloadSpec { user: "ann".to_owned(), ..shell(script) }
}

#[test]
fn a_new_volume_has_the_files_owners_modes_and_times_of_the_image() {
    let storage = tempfile::tempdir().unwrap();
    let script = "set -e; cd /var/db; ls -A; cat link; stat -c '%a %u %g %Y' . sub sub/seed; stat -c %h twin; stat -c %F link";
    let Some(told) = printed(storage.path(), "/var/db", as_ann(script)) else { return };
    assert_eq!(told, "link\nsub\ntwin\nseed\n700 1000 100 1234\n2750 1000 100 1234\n4750 1000 100 1234\n2\nsymbolic link\n");
}

#[test]
fn a_used_volume_is_never_filled_again() {
    let storage = tempfile::tempdir().unwrap();
    let run = |script| printed(storage.path(), "/var/db", as_ann(script));
    let Some(_) = run("cd /var/db && busybox rm -r link sub twin") else { return };
    assert_eq!(run("ls -A /var/db; echo row > /var/db/table").unwrap(), "");
    assert_eq!(run("ls -A /var/db; cat /var/db/table").unwrap(), "table\nrow\n");
}

#[test]
fn an_interrupted_copy_is_repeated() {
    let storage = tempfile::tempdir().unwrap();
    let half = storage.path().join("volume/incomplete");
    fs::create_dir_all(half.join("sub")).unwrap();
    fs::write(half.join("sub/seed"), "se").unwrap();
    let Some(told) = printed(storage.path(), "/var/db", shell("cat /var/db/sub/seed /var/db/twin")) else { return };
    assert_eq!(told, "seed\nseed\n");
    assert!(!half.exists());
}

#[test]
fn a_path_that_the_image_lacks_belongs_to_the_user() {
    for path in ["/srv/absent", "/dangling"] {
        let storage = tempfile::tempdir().unwrap();
        let script = "set -e; stat -c '%a %u %g' /srv/absent; echo row > /srv/absent/table";
        let Some(told) = printed(storage.path(), path, as_ann(script)) else { return };
        assert_eq!(told, "755 1000 100\n");
        assert_eq!(fs::read_to_string(storage.path().join("volume/data/table")).unwrap(), "row\n");
    }
}

#[test]
fn a_mount_of_the_user_is_neither_hidden_nor_copied() {
    for destination in ["/alias", "/var/db/sub"] {
        let storage = tempfile::tempdir().unwrap();
        let workload = WorkloadSpec { mounts: vec![mount("user", destination)], ..shell(&format!("ls {destination}/")) };
        let Some(told) = printed(storage.path(), "/var/db", workload) else { return };
        assert_eq!(told, "own\n");
        assert!(storage.path().join("volume/data/sub/seed").exists());
    }
}

#[test]
fn a_volume_over_a_file_fails_the_start() {
    let storage = tempfile::tempdir().unwrap();
    let Some((_guest, mut host)) = launch(storage.path(), "/etc/passwd", shell("true")) else { return };
    let failed = host.failed();
    assert_eq!(failed.step, StartStep::Mount);
    assert_eq!(failed.message, "cannot mount the VOLUME '/etc/passwd' of the image: the path is a file in the image");
}

#[test]
fn an_empty_volume_of_the_manifest_gets_the_files_and_the_owner_of_the_image() {
    let volume = tempfile::tempdir().unwrap();
    let Some(guest) = Guest::start_with_image(add_database, "true", &[("own", volume.path())]) else { return };
    let (mut host, _) = guest.talk(0);
    let workload =
        WorkloadSpec { mounts: vec![mount("own", "/alias")], ..as_ann("cd /var/db; : >new; ls -A; stat -c '%a %u' .") };
    let volumes = Volumes { of_image: Vec::new(), own: vec!["/alias".to_owned()] };
    host.send(&ToGuest::StartWithVolumes { workload: Box::new(workload), volumes });
    assert_eq!((host.code(), host.text(Source::Stdout).as_str()), (0, "link\nnew\nsub\ntwin\n700 1000\n"));
    assert!(volume.path().join("sub/seed").is_file());
}
