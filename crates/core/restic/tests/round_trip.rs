//! Data and metadata survive a backup.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Cursor;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;

use ring_guard::Need;
use ring_restic::Keep;
use rustix::fs::{XattrFlags, inotify, lsetxattr};

use crate::common::{Fixture, assert_fails, describe, noise};

/// Gives user 7 read access.
const ACL: &[u8] =
    b"\x02\0\0\0\x01\0\x07\0\0\0\0\0\x02\0\x04\0\x07\0\0\0\x04\0\x05\0\0\0\0\0\x10\0\x05\0\0\0\0\0\x20\0\0\0\0\0\0\0";

#[test]
fn all_kinds_of_files_survive_with_ring_and_restic() {
    if !ring_guard::has(&[Need::Owners, Need::SpecialFiles]) {
        return;
    }
    let mut test = Fixture::new();
    let script = "mkdir sub empty; echo a > sub/tool; ln sub/tool twin; ln -s sub/tool link; mkfifo fifo
        truncate -s 5M sparse; echo b >> sparse; truncate -s 6M sparse; touch -d '1960-01-01 00:00:00.25' old
        chown -h 70:71 . link fifo; chown 72:73 twin; chmod 6755 twin; chmod 1777 empty; chmod 750 .; chmod 0 old";
    assert!(Command::new("sh").args(["-ec", script]).current_dir(&test.volume).status().unwrap().success());
    test.write(OsStr::from_bytes(b"n\xff\"\\\n\x01"), noise(2_000_000));
    symlink(OsStr::from_bytes(b"t\xfe"), test.volume.join("raw")).unwrap();
    let set = |path, name, value: &[u8]| lsetxattr(test.volume.join(path), name, value, XattrFlags::empty()).unwrap();
    set("twin", "security.capability", b"\x01\0\0\x02\0\x04\0\0\0\0\0\0\0\0\0\0\0\0\0\0");
    set("sparse", "system.posix_acl_access", ACL);
    set("sub", "system.posix_acl_default", ACL);
    set(".", "user.note", b"\0\xff");
    set("old", "user.note", b"");
    set("raw", "trusted.note", b"link");
    UnixListener::bind(test.volume.join("socket")).unwrap();
    let backup = test.back_up();
    assert_eq!((backup.files, backup.bytes), (8, test.progress.total.load(Relaxed)));

    let (mut expected, by_ring, by_restic) = (describe(&test.volume), test.empty_folder(), test.empty_folder());
    expected.remove(Path::new("socket"));
    lsetxattr(&by_ring, "system.posix_acl_default", ACL, XattrFlags::empty()).unwrap();
    test.repository.restore(&backup.id, &by_ring).unwrap();
    assert_eq!(describe(&by_ring), expected);
    assert!(fs::metadata(by_ring.join("sparse")).unwrap().blocks() < 1000);

    let Some(version) = test.restic(&["version"]) else { return };
    test.restic(&["check", "--read-data"]);
    test.restic(&["restore", &backup.id, "--target", by_restic.to_str().unwrap()]);
    let mut found = describe(&by_restic.join("data"));
    // Older versions cannot restore a link target that is not UTF-8.
    if version.as_str() < "restic 0.17" {
        found.remove(Path::new("raw"));
        expected.remove(Path::new("raw"));
    }
    assert_eq!(found, expected);
}

#[test]
fn the_second_pass_finds_a_change_that_keeps_size_and_time() {
    let mut test = Fixture::new();
    test.write("file", "before");
    let path = test.volume.join("file");
    let events = inotify::init(inotify::CreateFlags::NONBLOCK).unwrap();
    inotify::add_watch(&events, &path, inotify::WatchFlags::ACCESS).unwrap();
    // Passes read the file again until it is old enough, and always on tmpfs.
    let reused = (0..200).any(|_| {
        test.back_up();
        rustix::io::read(&events, &mut [0; 4096]).is_err()
    });
    assert_eq!(reused, rustix::fs::statfs(&path).unwrap().f_type != 0x0102_1994);
    let (count, time) = (test.repository.list().unwrap().len(), fs::metadata(&path).unwrap().modified().unwrap());
    let first = test.repository.store_folder(&test.volume, None).unwrap();
    test.write("file", "after!");
    File::open(&path).unwrap().set_modified(time).unwrap();
    let second = test.repository.store_folder(&test.volume, Some(&first)).unwrap();
    assert_eq!(test.repository.list().unwrap().len(), count);
    let backup = test.repository.commit(second, &["mode=pause".into()]).unwrap();
    test.assert_restores(&backup);
    assert_eq!(test.repository.list().unwrap()[count].tags, ["mode=pause"]);
}

#[test]
fn a_shifted_stream_shares_most_chunks() {
    let (mut test, mut data) = (Fixture::new(), noise(21 << 20));
    test.repository.store_stream("dump", Cursor::new(data.clone())).unwrap();
    data.insert(9, 1);
    let draft = test.repository.store_stream("dump", Cursor::new(data.clone())).unwrap();
    let (backup, mut read) = (test.repository.commit(draft, &[]).unwrap(), Vec::new());
    assert!(backup.bytes == data.len() as u64 && backup.added < 16 << 20);
    test.repository.read_file(&backup.id, "dump", &mut read).unwrap();
    assert!(read == data);
    assert_fails(test.repository.read_file(&backup.id, "other", &mut read), "has no file");
    test.restic(&["check", "--read-data"]);
}

#[test]
fn a_prune_keeps_the_data_of_the_remaining_backups() {
    let mut test = Fixture::new();
    // This file has the same bytes as the tree of the empty folder.
    test.write("tree", "{\"nodes\":[]}\n");
    fs::create_dir(test.volume.join("empty")).unwrap();
    let versions = [noise(50_000), noise(50_000), noise(50_000)];
    for version in &versions {
        test.write("file", version);
        test.back_up();
    }
    let draft = test.repository.store_folder(&test.volume, None).unwrap();
    assert_eq!(test.repository.forget(|all| Keep::default().expired(all, |_| Some(()))).unwrap(), 0);
    assert_eq!(test.repository.forget(|all| Keep { last: 1, ..Keep::default() }.expired(all, |_| Some(()))).unwrap(), 2);
    assert_fails(test.repository.commit(draft, &[]), "pruned");
    test.assert_restores(&test.repository.list().unwrap()[0]);
    test.write("file", &versions[0]);
    assert!(test.back_up().added > 50_000, "a marked pack was reused");
    test.repository.check(1, 1).unwrap();
    test.restic(&["check", "--read-data"]);
}

#[test]
fn deep_folders_do_not_overflow_the_stack() {
    let mut test = Fixture::new();
    fs::create_dir_all(test.volume.join("d/".repeat(256))).unwrap();
    let backup = test.back_up();
    test.assert_restores(&backup);
    fs::create_dir(test.volume.join("d/".repeat(257))).unwrap();
    assert_fails(test.repository.store_folder(&test.volume, None), "nested");
}
