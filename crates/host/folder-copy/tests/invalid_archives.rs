//! Archives that an import must reject.

use std::io::Read;

use ring_folder_copy::import;
use tar::{EntryType, Header};

use crate::common::{Folder, assert_fails};

fn archive(entries: &[(EntryType, &str, &str)], size: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (kind, name, target) in entries {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_link_name_literal(target).unwrap();
        header.set_entry_type(*kind);
        header.set_size(size);
        header.set_mode(0o755);
        header.set_uid(rustix::process::geteuid().as_raw().into());
        header.set_gid(rustix::process::getegid().as_raw().into());
        header.set_device_major(1).and_then(|()| header.set_device_minor(3)).unwrap();
        header.set_cksum();
        bytes.extend(header.as_bytes());
    }
    [bytes, vec![0; 1024]].concat()
}

#[test]
fn entries_stay_inside_the_folder() {
    let outside = Folder::with("echo a > file");
    let (before, dir) = (outside.describe(), outside.path().to_str().unwrap());
    let (absolute, relative) = (format!("{dir}/file"), format!("../{}/file", dir.rsplit('/').next().unwrap()));
    let link = (EntryType::Symlink, "link", dir);
    for (entry, error) in [
        ((EntryType::Regular, &relative[..], ""), "\"..\""),
        ((EntryType::Link, "a", &relative[..]), "\"..\""),
        ((EntryType::Link, "a", &absolute[..]), "is missing"),
        ((EntryType::Regular, "link/file", ""), "through a link"),
        ((EntryType::Link, "a", "link/file"), "through a link"),
        ((EntryType::Symlink, ".", dir), "folder of the volume"),
        ((EntryType::Char, "a", ""), "device nodes"),
        ((EntryType::Block, "a", ""), "device nodes"),
    ] {
        assert_fails(Folder::imported(&archive(&[link, entry], 0)), error);
    }
    let replaced =
        [link, (EntryType::Directory, "link", ""), (EntryType::Symlink, "a", &absolute), (EntryType::Regular, "a", "")];
    Folder::imported(&archive(&replaced, 0)).unwrap();
    assert_eq!(outside.describe(), before);
}

#[test]
fn only_a_complete_archive_is_accepted() {
    let source = Folder::with("seq 300 > a; head -c 2048 /dev/zero > b; truncate -s 1M c");
    let mut archive = source.exported();
    for length in (256..archive.len()).step_by(256).chain([archive.len() - 1]) {
        assert_fails(Folder::imported(&archive[..length]), "truncated");
    }
    assert_fails(Folder::imported(b""), "empty");
    assert_fails(Folder::imported(&archive.repeat(2)), "after its end marker");
    let unreadable = std::fs::File::open(source.path()).unwrap();
    assert_fails(import(Folder::new().path(), archive.chain(unreadable)), "cannot read the archive");
    archive[1024] ^= 1;
    assert_fails(Folder::imported(&archive), "damaged header at byte 1024");
}

#[test]
fn the_error_names_the_compression() {
    assert_fails(Folder::imported(&Folder::new().run("seq 9999 > a; tar -cz a")), "with gzip");
    for (start, name) in
        [(&b"\x28\xb5\x2f\xfd"[..], "zstd"), (b"\xfd7zXZ\0", "xz"), (b"BZh9", "bzip2"), (b"PK\x03\x04", "with zip")]
    {
        assert_fails(Folder::imported(start), name);
    }
    Folder::imported(&archive(&[(EntryType::Regular, "BZh9", "")], 0)).unwrap();
}

#[test]
fn extension_headers_have_a_limit() {
    for kind in [EntryType::XHeader, EntryType::XGlobalHeader, EntryType::GNULongName, EntryType::GNULongLink] {
        assert_fails(Folder::imported(&archive(&[(kind, "a", "")], 1 << 40)), "too large");
    }
}
