//! The contents and digests of uploads.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::time::SystemTime;

use ring_cli::push::{Error, Upload};
use tempfile::TempDir;

use crate::push::control_node::{Cluster, noise};

/// Creates files that contain their names.
fn folder(names: &[&str]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for name in names {
        fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
        fs::write(dir.path().join(name), name).unwrap();
    }
    dir
}

async fn scan(path: impl AsRef<Path>) -> Upload {
    Upload::scan(path.as_ref(), &[]).await.unwrap()
}

/// Returns the config, and name, mode and link target of each entry.
async fn contents(upload: &Upload) -> (String, Vec<String>) {
    let (cluster, owner) = (Cluster::start().await, folder(&[]).path().metadata().unwrap().uid());
    assert_eq!(upload.push(cluster.target()).await.unwrap().digest, upload.digest());
    let (node, mut lines) = (cluster.node(0), Vec::new());
    for layer in node.layers(upload.digest()) {
        for entry in tar::Archive::new(&node.blobs[&layer][..]).entries().unwrap().map(Result::unwrap) {
            assert_eq!(entry.header().uid().unwrap(), u64::from(owner));
            let (name, link) = (entry.path().unwrap(), entry.link_name().unwrap().unwrap_or_default());
            lines.push(format!("{} {:o} {}", name.display(), entry.header().mode().unwrap(), link.display()).trim().to_owned());
        }
    }
    (String::from_utf8(node.blobs[upload.digest()].clone()).unwrap(), lines)
}

#[tokio::test]
async fn an_upload_keeps_modes_links_and_empty_folders() {
    let (dir, long) = (folder(&["run", "var/cache/a", "__pycache__/a.pyc"]), "x".repeat(150));
    let path = |name: &str| dir.path().join(name);
    for (name, mode) in [("", 0o750), ("run", 0o755), ("var", 0o1777)] {
        fs::set_permissions(path(name), Permissions::from_mode(mode)).unwrap();
    }
    symlink(".//var/.", path("link")).unwrap();
    symlink(format!("../{long}"), path(&long)).unwrap();
    let _socket = UnixListener::bind(path("socket")).unwrap();
    let upload = Upload::scan(dir.path(), &["./var/cache/".into(), "absent".into()]).await.unwrap();
    let (config, entries) = contents(&upload).await;
    assert_eq!(entries, ["./ 750", "link 777 .//var/.", "run 755", "var 1777", &format!("{long} 777 ../{long}")]);
    assert!(config.ends_with(r#""exclude":["absent","var/cache"]}"#), "{config}");
    assert_eq!(upload.skipped(), [path("socket")]);

    symlink("run", path("root")).unwrap();
    let file = scan(path("root")).await;
    assert!(file.is_file() && !file.is_empty());
    assert_eq!(contents(&file).await.1, ["file 755"]);
}

#[tokio::test]
async fn the_digest_ignores_times_and_order_but_not_modes() {
    let (first, second) = (folder(&["a", "b/c", "d"]), folder(&["d", "b/c", "a", "b/__pycache__/c.pyc"]));
    let file = File::open(second.path().join("a")).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(scan(&first).await.digest(), scan(&second).await.digest());
    file.set_permissions(Permissions::from_mode(0o700)).unwrap();
    assert_ne!(scan(&first).await.digest(), scan(&second).await.digest());
}

#[tokio::test]
async fn one_changed_or_new_file_sends_one_small_layer() {
    let (cluster, dir) = (Cluster::start().await, folder(&[]));
    for number in 0..200 {
        fs::write(dir.path().join(number.to_string()), noise(if number < 4 { 600_000 } else { 10_000 })).unwrap();
    }
    let all = scan(&dir).await.push(cluster.target()).await.unwrap();
    for name in ["77", "new"] {
        fs::write(dir.path().join(name), "changed").unwrap();
        let change = scan(&dir).await.push(cluster.target()).await.unwrap();
        assert!(change.sent_layers == 1 && change.sent_bytes < all.sent_bytes / 15, "{change:?}");
    }
}

#[tokio::test]
async fn a_change_after_the_scan_fails_the_push() {
    for contents in [Some("same"), Some("data and more"), Some(""), None] {
        let (cluster, dir) = (Cluster::start().await, folder(&["data"]));
        let (upload, file) = (scan(&dir).await, dir.path().join("data"));
        contents.map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text)).unwrap();
        assert!(matches!(upload.push(cluster.target()).await, Err(Error::Changed(_))), "{contents:?}");
        assert_eq!(cluster.node(0).commits, 0);
    }
}

#[tokio::test]
async fn empty_missing_and_invalid_paths_differ() {
    let dir = folder(&["data/.gitkeep"]);
    assert!(scan(dir.path().join("data")).await.is_empty() && !scan(&dir).await.is_empty());
    assert!(matches!(Upload::scan(&dir.path().join("absent"), &[]).await, Err(Error::NoSuchPath(_))));
    for exclude in ["", ".", "/data", "a/../../b"] {
        assert!(matches!(Upload::scan(dir.path(), &[exclude.into()]).await, Err(Error::InvalidExclude(_))), "{exclude}");
    }
}
