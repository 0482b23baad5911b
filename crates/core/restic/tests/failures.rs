//! No failure passes as a success.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;

use ring_guard::Need;
use ring_restic::{Repository, Target};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use crate::common::{Fixture, PASSWORD, PATH, assert_fails, describe, noise};

#[test]
fn no_repository_is_created_over_another() {
    let mut test = Fixture::new();
    let target = test.target.clone();
    let create = |password| Repository::open_or_create(&target, PATH, password, Arc::default());
    // An interrupted creation leaves only the key file.
    fs::remove_file(test.stored.join("config")).unwrap();
    create(PASSWORD).unwrap();
    test.back_up();
    assert_fails(create("wrong"), "secret key");
    fs::remove_file(test.stored.join("config")).unwrap();
    assert_fails(create(PASSWORD), "config file is missing");
    assert!(Repository::open(&target, "other", PASSWORD, Arc::default()).unwrap().is_none());
    assert_fails(target.folders("a/.."), "below the target");
    target.verify().unwrap();
    assert_fails(Target::Folder(test.volume.join("missing")).verify(), "mounted");
}

#[test]
fn a_damaged_pack_fails_and_a_lost_one_is_uploaded_again() {
    let mut test = Fixture::new();
    test.write("file", noise(100_000));
    let backup = test.back_up();
    let files = describe(&test.stored).into_keys().map(|path| test.stored.join(path));
    let pack = files.max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    File::options().write(true).open(&pack).unwrap().write_all(b"damage").unwrap();
    assert_fails(test.repository.restore(&backup.id, &test.empty_folder()), "wrong contents");
    assert_eq!((1..=3).filter(|part| test.repository.check(*part, 3).is_err()).count(), 1);
    fs::remove_file(pack).unwrap();
    assert_fails(test.repository.restore(&backup.id, &test.empty_folder()), "missing");
    assert_fails(test.repository.check(1, 9), "missing");
    let backup = test.back_up();
    test.assert_restores(&backup);
}

#[test]
fn a_bad_source_fails() {
    struct Panics;
    impl Read for Panics {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            panic!("expected")
        }
    }
    let mut test = Fixture::new();
    assert_fails(test.repository.store_folder(&test.volume.join("missing"), None), "cannot open");
    let broken = io::repeat(1).take(500_000).chain(File::open(&test.volume).unwrap());
    assert_fails(test.repository.store_stream("dump", broken), "cannot read the input");
    assert_fails(test.repository.store_stream("dump", Panics), "internal error");
    assert_fails(test.repository.store_stream("a/b", io::empty()), "invalid");
}

#[test]
fn missing_permissions_fail() {
    if !ring_guard::has(&[Need::Owners]) {
        return;
    }
    let mut test = Fixture::new();
    test.write("file", "a");
    std::os::unix::fs::chown(test.volume.join("file"), Some(70), None).unwrap();
    let backup = test.back_up();
    rustix::fs::chmod(test.volume.join("file"), rustix::fs::Mode::RUSR).unwrap();
    // Capabilities belong to a thread.
    let restricted = thread::spawn(move || {
        let mut sets = capabilities(None).unwrap();
        sets.effective = CapabilitySet::empty();
        set_capabilities(None, sets).unwrap();
        assert_fails(test.repository.store_folder(&test.volume, None), "file: permission denied");
        assert_fails(test.repository.restore(&backup.id, &test.empty_folder()), "owner");
    });
    restricted.join().unwrap();
}

#[test]
fn a_full_disk_fails_a_restore() {
    use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
    let mut test = Fixture::new();
    test.write("file", noise(200_000));
    let (backup, small) = (test.back_up(), test.empty_folder());
    if mount("tmpfs", &small, "tmpfs", MountFlags::empty(), c"size=64k").is_err() {
        return ring_guard::skip("the test needs root to mount a small disk");
    }
    let result = test.repository.restore(&backup.id, &small);
    unmount(&small, UnmountFlags::DETACH).unwrap();
    assert_fails(result, "free space");
}

#[test]
fn only_a_live_pass_accepts_changes() {
    let mut test = Fixture::new();
    let path = test.volume.join("entry");
    let pass = thread::spawn(move || {
        let first = test.repository.store_folder(&test.volume, None).unwrap();
        // The writer may get no processor time during a single pass.
        let second = (0..1000).try_for_each(|_| test.repository.store_folder(&test.volume, Some(&first)).map(drop));
        (second, test)
    });
    while !pass.is_finished() {
        fs::create_dir(&path).and_then(|()| fs::remove_dir(&path)).unwrap();
        std::os::unix::fs::symlink(".", &path).and_then(|()| fs::remove_file(&path)).unwrap();
    }
    assert_fails(pass.join().unwrap().0, "changed during the pause");
}

#[test]
fn a_cancellation_ends_the_wait_for_a_silent_stream() {
    let mut test = Fixture::new();
    let (reader, mut writer) = io::pipe().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| assert_fails(test.repository.store_stream("dump", reader), "cancelled"));
        // The data exceeds the buffer of the pipe, so the call has started afterwards.
        writer.write_all(&noise(200_000)).unwrap();
        test.progress.cancelled.store(true, Relaxed);
    });
    assert_fails(test.repository.list(), "cancelled");
}
