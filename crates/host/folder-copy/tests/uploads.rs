//! Unpacking and merging of uploads.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;

use ring_folder_copy::upload::{Merge, MergeError, MountPoint, Policy, Unpacked, Version, create_mount_points, link_file};
use tar::{EntryType, Header};
use tempfile::TempDir;

/// The text of a link is its target.
fn archive<'a>(entries: impl IntoIterator<Item = (&'a str, EntryType, &'a str)>) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, kind, text) in [("./", EntryType::Directory, "")].into_iter().chain(entries) {
        let (mut header, data) = (Header::new_gnu(), if kind.is_file() { text } else { "" });
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_link_name_literal(&text[data.len()..]).unwrap();
        header.set_entry_type(kind);
        header.set_mode(0o4755);
        header.set_uid(1000);
        header.set_gid(1000);
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

/// A volume, and a folder beside it that no merge may reach.
pub(crate) struct Site {
    dir: TempDir,
    pub(crate) volume: PathBuf,
    pub(crate) outside: PathBuf,
}

impl Site {
    pub(crate) fn new() -> Self {
        // Each merge syncs its whole file system, which is slow on a busy disk.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let [volume, outside] = ["volume", "outside"].map(|name| dir.path().join(name));
        fs::create_dir(&volume).and_then(|()| fs::create_dir(&outside)).unwrap();
        Self { dir, volume, outside }
    }

    pub(crate) fn upload(&self, digest: &str, files: &[(&str, &str)], excluded: &[String]) -> Merge {
        let upload = Unpacked(self.dir.path().join(digest));
        let layers: Vec<_> = files.iter().map(|(path, text)| archive([(*path, EntryType::Regular, *text)])).collect();
        upload.fill(layers.iter().map(|layer| (&layer[..], layer.len() as u64)), excluded).unwrap();
        let version = Version { name: "web".into(), id: digest.into(), digest: digest.into() };
        Merge { volume: self.volume.clone(), upload, policy: Policy::Merge, version, current_uploads: BTreeSet::new() }
    }

    fn with(files: &[(&str, &str)]) -> Self {
        let site = Self::new();
        site.upload("first", files, &[]).apply().unwrap();
        site
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.volume.join(path)).unwrap()
    }
}

#[test]
fn files_keep_the_execute_bit_and_get_neither_setuid_nor_the_time_of_the_archive() {
    let site = Site::with(&[("run", "1")]);
    for path in [site.volume.join("run"), site.dir.path().join("first/files/run")] {
        let metadata = path.metadata().unwrap();
        assert_eq!(metadata.mode() & 0o7777, 0o755);
        assert!(metadata.mtime() > 0);
        assert_eq!(metadata.uid(), site.volume.metadata().unwrap().uid());
    }
}

#[test]
fn a_mode_of_an_instance_is_no_conflict_and_unchanged_files_are_not_written() {
    let site = Site::with(&[("a", "1"), ("b", "1")]);
    fs::set_permissions(site.volume.join("a"), fs::Permissions::from_mode(0o660)).unwrap();
    assert_eq!(site.upload("2", &[("a", "2"), ("b", "1")], &[]).apply().unwrap(), 1);
    assert_eq!((&*site.read("a"), site.volume.join("a").metadata().unwrap().mode() & 0o777), ("2", 0o660));
}

#[test]
fn an_excluded_folder_keeps_all_files() {
    let site = Site::with(&[("db/version", "1"), ("db/rows", "1"), ("db2", "1")]);
    fs::write(site.volume.join("db/rows"), "mine").unwrap();
    site.upload("2", &[("a", "2")], &["./db/".into()]).apply().unwrap();
    assert_eq!([site.read("db/version"), site.read("db/rows")], ["1", "mine"]);
    assert!(!site.volume.join("db2").exists());
}

#[test]
fn ignore_fills_only_an_empty_volume_and_adds_no_file() {
    let site = Site::new();
    for text in ["1", "2"] {
        Merge { policy: Policy::Ignore, ..site.upload(text, &[("a", text)], &[]) }.apply().unwrap();
        assert_eq!((&*site.read("a"), site.volume.read_dir().unwrap().count()), ("1", 1));
    }
}

#[test]
fn the_base_travels_with_a_copy_and_its_loss_overwrites_nothing() {
    let (site, copy, mut exported) = (Site::with(&[("a", "1")]), Site::new(), Vec::new());
    ring_folder_copy::export(&site.volume, &mut exported).unwrap();
    ring_folder_copy::import(&copy.volume, &exported[..]).unwrap();
    assert_eq!(copy.upload("2", &[("a", "2")], &[]).apply().unwrap(), 1);
    fs::write(site.volume.join(".ring-upload"), "damaged").unwrap();
    assert!(matches!(site.upload("2", &[("a", "2")], &[]).apply(), Err(MergeError::Conflict(_))));
}

#[test]
fn a_restart_keeps_newer_files_and_a_rollback_reverts_them() {
    let site = Site::new();
    for (case, name, id, digest, current, expected) in [
        ("first start", "web", "w1", "1", "1", "1"),
        ("second deployment", "queue", "q1", "1", "1", "1"),
        ("update", "web", "w2", "2", "1", "2"),
        ("crash", "queue", "q1", "1", "2", "2"),
        ("restart command", "queue", "q2", "1", "2", "2"),
        ("run of an old schedule", "cron-7", "c7", "1", "2", "2"),
        ("old replica during the update", "web", "w1", "1", "2", "2"),
        ("rollback", "web", "w3", "1", "2", "1"),
        ("second update", "web", "w4", "3", "1", "3"),
        ("old version after the failed update", "web", "w3", "1", "1", "1"),
    ] {
        let version = Version { name: name.into(), id: id.into(), digest: digest.into() };
        Merge { version, current_uploads: [current.into()].into(), ..site.upload(digest, &[("a", digest)], &[]) }
            .apply()
            .unwrap();
        assert_eq!(site.read("a"), expected, "{case}");
    }
}

#[test]
fn invalid_archives_are_rejected() {
    let (site, large) = (Site::new(), "x".repeat(9000));
    let upload = Unpacked(site.dir.path().join("upload"));
    for (layer, cause) in [
        (archive([("../../outside/a", EntryType::Regular, "1")]), "must be relative"),
        (archive([("a", EntryType::Symlink, "../../outside"), ("a/b", EntryType::Regular, "1")]), "through a link"),
        (archive([("a", EntryType::Block, "")]), "device"),
        (archive([("a", EntryType::Fifo, "")]), "only files"),
        (archive([("a", EntryType::Regular, &*large), ("b", EntryType::Link, "a")]), "larger than"),
        (archive([("a", EntryType::Regular, "1")])[..1100].to_vec(), "truncated"),
    ] {
        let error = upload.fill([(&layer[..], layer.len() as u64)], &[]).unwrap_err().to_string();
        assert!(error.contains(cause) && !upload.is_complete(), "{error}");
        assert_eq!(site.outside.read_dir().unwrap().count(), 0);
    }
}

#[test]
fn links_in_the_volume_are_never_followed() {
    let site = Site::new();
    fs::write(site.outside.join("kept"), "host").unwrap();
    for (name, target) in
        [(".ring-upload", "kept"), (".ring-upload.tmp", "kept"), (".ring-upload.new", ""), ("file", "kept"), ("dir", "")]
    {
        symlink(site.outside.join(target), site.volume.join(name)).unwrap();
    }
    site.upload("1", &[("a", "1")], &[]).apply().unwrap();
    create_mount_points(&site.volume, &[MountPoint { path: "dir/new".into(), is_file: true }]).unwrap();
    assert!(link_file(&site.volume, &site.dir.path().join("link")).unwrap_err().to_string().contains("no regular file"));
    assert_eq!(site.outside.read_dir().unwrap().count(), 1);
    assert_eq!(fs::read_to_string(site.outside.join("kept")).unwrap(), "host");
}

#[test]
fn only_overwrite_and_a_rollback_let_another_folder_delete_most_files() {
    let files = |names: &'static str| names.split(' ').map(|name| (name, "1")).collect::<Vec<_>>();
    for (digest, names, policy, is_accepted) in [
        ("smaller", "a x", Policy::Merge, false),
        ("unrelated", ".keep u v w x y z", Policy::Merge, false),
        ("rebuilt", "a v w x y z", Policy::Merge, true),
        ("four deletions", ".keep a b", Policy::Merge, true),
        ("confirmed", "x", Policy::Overwrite, true),
        ("first", "a", Policy::Merge, true),
    ] {
        let site = Site::with(&files("a"));
        site.upload("data", &files(".keep a b c d e f"), &[]).apply().unwrap();
        let result = Merge { policy, ..site.upload(digest, &files(names), &[]) }.apply();
        assert_eq!(matches!(result, Err(MergeError::Deletion { total: 7, .. })), !is_accepted, "{digest}");
        assert_eq!(site.volume.join("f").exists(), !is_accepted, "{digest}");
    }
}
