//! Tests the layering of images, and that layers cannot write outside of their directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use proptest::prelude::*;
use ring_folder_copy::{Error, Layers};
use tar::EntryType;

/// Adds an entry without any validation, as a malicious image could contain it.
fn add(tar: &mut Vec<u8>, name: &str, kind: EntryType, content: &[u8], link: &str) {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(0o755);
    header.set_uid(7);
    header.set_gid(8);
    header.set_mtime(1_000_000_000);
    header.set_size(content.len() as u64);
    let fields = header.as_gnu_mut().unwrap();
    fields.name[..name.len()].copy_from_slice(name.as_bytes());
    fields.linkname[..link.len()].copy_from_slice(link.as_bytes());
    header.set_cksum();
    tar.extend_from_slice(header.as_bytes());
    tar.extend_from_slice(content);
    tar.resize(tar.len().next_multiple_of(512), 0);
}

fn layer(entries: &[(&str, EntryType, &str)]) -> Vec<u8> {
    let mut tar = Vec::new();
    for (name, kind, content) in entries {
        let is_link = matches!(kind, EntryType::Symlink | EntryType::Link);
        let (bytes, link) = if is_link { (&b""[..], *content) } else { (content.as_bytes(), "") };
        add(&mut tar, name, *kind, bytes, link);
    }
    tar.resize(tar.len() + 1024, 0);
    tar
}

const FILE: EntryType = EntryType::Regular;
const DIR: EntryType = EntryType::Directory;
const LINK: EntryType = EntryType::Symlink;
const SAME: EntryType = EntryType::Link;

struct UnpackDir {
    temp: tempfile::TempDir,
    tree: PathBuf,
}

impl UnpackDir {
    fn new() -> Self {
        let temp = tempfile::tempdir().unwrap();
        let tree = temp.path().join("tree");
        fs::create_dir(&tree).unwrap();
        fs::create_dir(temp.path().join("outside")).unwrap();
        fs::write(temp.path().join("outside/secret"), "secret").unwrap();
        Self { temp, tree }
    }

    fn unpack(&self, layers: &[Vec<u8>]) -> Result<(), Error> {
        let mut unpacked = Layers::new(&self.tree, 1 << 20)?;
        layers.iter().try_for_each(|layer| unpacked.add(layer.as_slice(), || false))
    }

    /// Returns all paths in the tree, sorted.
    fn names(&self) -> Vec<String> {
        let (mut names, mut open) = (Vec::new(), vec![self.tree.clone()]);
        while let Some(dir) = open.pop() {
            for entry in fs::read_dir(dir).unwrap() {
                let path = entry.unwrap().path();
                names.push(path.strip_prefix(&self.tree).unwrap().display().to_string());
                if fs::symlink_metadata(&path).unwrap().is_dir() {
                    open.push(path);
                }
            }
        }
        names.sort();
        names
    }

    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.tree.join(name)).unwrap()
    }

    fn outside_is_unchanged(&self) -> bool {
        let names: Vec<_> =
            fs::read_dir(self.temp.path().join("outside")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        let beside = fs::read_dir(self.temp.path()).unwrap().count();
        let secret = fs::metadata(self.temp.path().join("outside/secret")).unwrap();
        names == ["secret"] && beside == 2 && secret.nlink() == 1 && secret.len() == 6
    }
}

#[test]
fn a_whiteout_removes_files_of_lower_layers() {
    let place = UnpackDir::new();
    let lower = layer(&[
        ("a/x", FILE, "1"),
        ("a/y", FILE, "1"),
        ("a/dir/", DIR, ""),
        ("a/dir/z", FILE, "1"),
        ("b/old", FILE, "1"),
        ("b/sub/old", FILE, "1"),
        ("c", FILE, "1"),
    ]);
    let upper = layer(&[
        ("a/.wh.x", FILE, ""),
        ("a/.wh.dir", FILE, ""),
        // Entries of the same layer stay, before and after the marker.
        ("b/new", FILE, "2"),
        ("b/sub/new", FILE, "2"),
        ("b/.wh..wh..opq", FILE, ""),
        ("b/last", FILE, "2"),
        (".wh.c", FILE, ""),
        (".wh.nothing", FILE, ""),
        ("none/.wh..wh..opq", FILE, ""),
    ]);
    place.unpack(&[lower, upper]).unwrap();
    assert_eq!(place.names(), ["a", "a/y", "b", "b/last", "b/new", "b/sub", "b/sub/new"]);
}

#[test]
fn a_later_layer_replaces_earlier_files() {
    let place = UnpackDir::new();
    let lower = layer(&[
        ("file", FILE, "1"),
        ("dir/x", FILE, "1"),
        ("kept/x", FILE, "1"),
        ("link", LINK, "kept"),
        ("to-file", LINK, "file"),
    ]);
    let upper = layer(&[
        ("file", DIR, ""),
        ("file/y", FILE, "2"),
        ("dir", FILE, "2"),
        ("kept/", DIR, ""),
        ("link", DIR, ""),
        ("to-file", FILE, "2"),
    ]);
    place.unpack(&[lower, upper]).unwrap();
    assert_eq!(place.names(), ["dir", "file", "file/y", "kept", "kept/x", "link", "to-file"]);
    assert_eq!((place.text("dir"), place.text("to-file")), ("2".to_owned(), "2".to_owned()));
}

#[test]
fn attributes_are_those_of_the_image() {
    let place = UnpackDir::new();
    let mut tar = layer(&[]);
    tar.clear();
    add(&mut tar, "dir", DIR, b"", "");
    add(&mut tar, "dir/file", FILE, b"x", "");
    add(&mut tar, "dir/same", SAME, b"", "dir/file");
    add(&mut tar, "fifo", EntryType::Fifo, b"", "");
    add(&mut tar, "null", EntryType::Char, b"", "");
    add(&mut tar, "sda", EntryType::Block, b"", "");
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o4755);
    header.set_path("su").unwrap();
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(0);
    header.set_cksum();
    tar.extend_from_slice(header.as_bytes());
    tar.resize(tar.len() + 1024, 0);
    place.unpack(&[tar]).unwrap();
    assert_eq!(place.names(), ["dir", "dir/file", "dir/same", "fifo", "su"], "device nodes are skipped");
    let found = |name: &str| fs::symlink_metadata(place.tree.join(name)).unwrap();
    assert_eq!([found("su"), found("fifo")].map(|entry| entry.mode() & 0o7777), [0o4755, 0o755]);
    assert_eq!((found("dir/file").ino(), found("dir/file").nlink()), (found("dir/same").ino(), 2));
    assert_eq!((found("dir").mtime(), found("dir/file").mtime()), (1_000_000_000, 1_000_000_000));
    if rustix::process::geteuid().is_root() {
        assert_eq!((found("dir").uid(), found("dir/file").uid(), found("dir/file").gid()), (7, 7, 8));
    }
}

#[test]
fn paths_cannot_escape_the_root() {
    let refused = |layers: &[Vec<u8>]| {
        let place = UnpackDir::new();
        let error = place.unpack(layers).unwrap_err().to_string();
        assert!(place.outside_is_unchanged(), "{error}");
        error
    };
    assert!(refused(&[layer(&[("../outside/x", FILE, "x")])]).contains("\"../outside/x\""));
    assert!(refused(&[layer(&[("a/../../outside/x", FILE, "x")])]).contains("must not contain"));
    assert!(refused(&[layer(&[("same", SAME, "../outside/secret")])]).contains("must not contain"));
    assert!(refused(&[layer(&[("../.wh.outside", FILE, "")])]).contains("must not contain"));

    let place = UnpackDir::new();
    let outside = place.temp.path().join("outside").display().to_string();
    let links =
        layer(&[("up", LINK, "../../../../../../../.."), ("abs", LINK, &outside), ("to-file", LINK, "../outside/secret")]);
    // All these paths are in the tree, because the tree is the root for links.
    let inside = layer(&[
        (&format!("{}/here", &outside[1..]), FILE, "in the tree"),
        ("/absolute", FILE, "in the tree"),
        ("abs/.wh.secret", FILE, ""),
        ("abs/.wh..wh..opq", FILE, ""),
        ("up/file", FILE, "in the tree"),
        ("to-file", FILE, "replaced, not written through"),
    ]);
    place.unpack(&[links, inside]).unwrap();
    assert!(place.outside_is_unchanged());
    assert_eq!((place.text("file"), place.text("absolute")), ("in the tree".to_owned(), "in the tree".to_owned()));
    assert_eq!(place.text("to-file"), "replaced, not written through");
}

#[test]
fn unpacking_is_limited_and_cancellable() {
    let place = UnpackDir::new();
    let mut unpacked = Layers::new(&place.tree, 10).unwrap();
    unpacked.add(layer(&[("a", FILE, "123456")]).as_slice(), || false).unwrap();
    let error = unpacked.add(layer(&[("b", FILE, "123456")]).as_slice(), || false).unwrap_err();
    assert!(error.to_string().starts_with("\"b\": the image is too large"), "{error}");
    unpacked.add(layer(&[("c", FILE, "1")]).as_slice(), || true).unwrap_err();
    assert!(!place.names().contains(&"c".to_owned()));
    assert!(unpacked.add(b"this is no archive at all, but it is long enough".repeat(20).as_slice(), || false).is_err());
}

#[test]
fn a_layer_can_be_empty_or_lack_its_end_but_not_the_contents_of_a_file() {
    let whole = layer(&[("file", FILE, "12345")]);
    for length in [512 + 5, 1024, 1536] {
        let place = UnpackDir::new();
        place.unpack(&[Vec::new(), layer(&[]), whole[..length].to_vec()]).unwrap();
        assert_eq!(place.text("file"), "12345");
    }
    assert!(UnpackDir::new().unpack(&[whole[..512 + 4].to_vec()]).unwrap_err().to_string().contains("truncated"));
}

#[test]
fn empty_header_fields_and_records_for_other_hosts_are_no_errors() {
    let mut tar = Vec::new();
    add(&mut tar, "global", EntryType::XGlobalHeader, b"12 uid=1234\n", "");
    add(&mut tar, "local", EntryType::XHeader, b"32 SCHILY.acl.default=user::rwx\n11 mtime=x\n", "");
    let mut header = tar::Header::new_old();
    header.set_path("file").unwrap();
    header.set_size(0);
    header.as_old_mut().mtime.fill(0);
    header.set_cksum();
    tar.extend_from_slice(header.as_bytes());
    let place = UnpackDir::new();
    place.unpack(&[tar]).unwrap();
    let found = fs::metadata(place.tree.join("file")).unwrap();
    assert_eq!((found.uid(), found.mtime(), found.mode() & 0o7777), (rustix::process::geteuid().as_raw(), 0, 0));
}

#[test]
fn files_and_whiteouts_pass_the_links_of_the_image() {
    let place = UnpackDir::new();
    let lower =
        layer(&[("usr/lib/old", FILE, "1"), ("usr/lib64", LINK, "../lib"), ("lib", LINK, "usr/lib"), ("loop", LINK, "loop")]);
    let upper = layer(&[("usr/lib64/x/new", FILE, "2"), ("same", SAME, "lib/x/new"), ("lib/.wh..wh..opq", FILE, "ignored")]);
    let error = place.unpack(&[lower, upper, layer(&[("loop/x", FILE, "")])]).unwrap_err();
    assert!(error.to_string().contains("loop of symbolic links"), "{error}");
    assert_eq!(place.names(), ["lib", "loop", "same", "usr", "usr/lib", "usr/lib/x", "usr/lib/x/new", "usr/lib64"]);
    assert_eq!(place.text("same"), "2");
}

fn name() -> impl Strategy<Value = String> {
    let part = prop_oneof![
        3 => Just("a"), 3 => Just("b"), 1 => Just(".."), 1 => Just("outside"), 1 => Just(".wh.a"), 1 => Just(".wh..wh..opq"),
        1 => Just("."), 1 => Just("")
    ];
    proptest::collection::vec(part, 1..4).prop_map(|parts| parts.join("/"))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn no_image_changes_files_outside_the_root(
        entries in proptest::collection::vec((name(), 0..5_usize, name()), 1..12),
        split in any::<prop::sample::Index>(),
    ) {
        let place = UnpackDir::new();
        let kinds = [FILE, DIR, LINK, SAME, EntryType::Fifo];
        let entries: Vec<(&str, EntryType, &str)> =
            entries.iter().map(|(name, kind, link)| (name.as_str(), kinds[*kind], link.as_str())).collect();
        // Rejected entries do not matter here. The other layers are unpacked anyway.
        let (lower, upper) = entries.split_at(split.index(entries.len()));
        let mut unpacked = Layers::new(&place.tree, 1 << 20).unwrap();
        for entry in lower.iter().chain(upper) {
            let _ = unpacked.add(layer(std::slice::from_ref(entry)).as_slice(), || false);
        }
        prop_assert!(place.outside_is_unchanged());
    }
}
