//! Changes the folder between passes.

use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use ring_folder_copy::{Receiver, Sender, measure};

use crate::common::{BLOCK, Folder, Move, assert_fails, has_special_files, without_root};

const HIDDEN_WRITE: &str = "touch -r program time; echo x | dd of=program conv=notrunc; touch -r time program; rm time";

fn check_changes(source: Folder) {
    let mut moving = Move::new(source);
    assert_eq!(moving.pass(false).sent, measure(moving.source.path()).unwrap().bytes);
    for (script, sent) in [
        (HIDDEN_WRITE, BLOCK),
        ("dd if=/dev/zero of=program bs=64K seek=1 count=1 conv=notrunc", BLOCK),
        ("fallocate -p -o 128K -l 64K program", 0),
        ("truncate -s 64K program; truncate -s 1M program", 0),
        ("mv 0* .ring-move-0; mv tail t; mv hole tail; mv t hole; ln hole fourth", 0),
        ("cp third t; mv t third", 2),
        ("chmod u+w locked locked/file; echo d >> locked/file; touch locked/new; chmod u-w locked locked/file", 4),
        ("chmod u+w locked; rm -rf locked link empty; ln -s a locked; mkdir empty; touch link; ln -sfn b broken", 0),
    ] {
        moving.source.run(script);
        assert_eq!(moving.pass(false).sent, sent, "{script}");
        assert_eq!(measure(moving.copy.path()).unwrap().bytes, measure(moving.source.path()).unwrap().bytes, "{script}");
    }
    rustix::fs::removexattr(moving.source.path(), "user.empty").unwrap();
    assert_eq!(moving.pass(true).sent, 0);
}

#[test]
fn a_pass_sends_only_changed_blocks() {
    check_changes(Folder::with_all_kinds());
    without_root(|| check_changes(Folder::with_ordinary_kinds()));
}

#[test]
fn a_move_keeps_devices_and_restores_capabilities_after_a_write() {
    fn assert_send<T: Send + Sync>() {}
    assert_send::<(Sender, Receiver, ring_folder_copy::Error)>();
    if has_special_files() {
        let mut moving = Move::new(Folder::with_all_kinds());
        moving.source.run("mknod character c 240 300; mknod block b 240 1");
        moving.pass(false);
        moving.source.run(HIDDEN_WRITE);
        moving.source.set_capability();
        moving.pass(true);
    }
}

/// Returns a function that makes a second write to a mapped page. Rust cannot map a file without unsafe code.
fn write_to_map(folder: &Folder) -> impl FnOnce() + use<> {
    let script = "import mmap; f = open('mapped', 'r+b'); m = mmap.mmap(f.fileno(), 0); m[0] = 1; print(); input(); m[0] = 2";
    let mut command = Command::new("python3");
    let mut child =
        command.args(["-uc", script]).current_dir(folder.path()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    move || {
        child.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
        assert!(child.wait().unwrap().success());
    }
}

#[test]
fn a_pass_skips_only_files_that_cannot_have_changed() {
    let folders = ["/dev/shm", env!("CARGO_TARGET_TMPDIR")].map(|dir| Folder(tempfile::tempdir_in(dir).unwrap()));
    let is_possible = !folders[1].run("python3 -V >&2 && stat -fc %T . | grep -E 'ext2|xfs|btrfs' || true").is_empty();
    if !is_possible {
        return ring_guard::skip("unchanged files need Python, and ext4, XFS or Btrfs");
    }
    let [(in_memory, mut memory), (on_disk, mut disk)] = folders.map(|folder| {
        folder.run("mkdir old; echo 1234567 > old/same; echo a > program; echo abc > mapped");
        (write_to_map(&folder), Move::new(folder))
    });
    let deadline = Instant::now() + Duration::from_mins(2);
    while disk.pass(false).read > 0 {
        assert!(Instant::now() < deadline);
    }
    memory.pass(false);
    in_memory();
    on_disk();
    for (mut moving, read) in [(memory, 14), (disk, 6)] {
        moving.source.run(&format!("{HIDDEN_WRITE}; mv old new"));
        let pass = moving.pass(true);
        assert_eq!((pass.sent, pass.read), (6, read));
    }
}

#[test]
fn a_damaged_stream_is_rejected() {
    let (mut moving, mut first, mut second) = (Move::new(Folder::with("echo abc > a")), Vec::new(), Vec::new());
    moving.sender.pass(&mut first, false).unwrap();
    moving.sender.pass(&mut second, true).unwrap();
    let receive = |stream: &[u8]| Receiver::new(Folder::new().path()).unwrap().pass(stream);
    assert_fails(receive(&second), "does not follow");
    for index in 0..first.len() {
        assert_fails(receive(&first[..index]), "truncated");
        first[index] ^= 2;
        assert_fails(receive(&first), if index == 8 { "version 3" } else { "" });
        first[index] ^= 2;
    }
}

#[test]
fn a_missing_or_replaced_folder_is_an_error() {
    for (script, error) in [("rmdir a", "no such file"), ("mv a b; mkdir a", "was replaced")] {
        let parent = Folder::with("mkdir a");
        let mut sender = Sender::new(&parent.path().join("a")).unwrap();
        parent.run(script);
        assert_fails(sender.pass(Vec::new(), true), error);
    }
}
