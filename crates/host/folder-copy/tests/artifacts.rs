//! Tests the archive of the artifacts of a job.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use ring_folder_copy::artifacts::{Limits, check, pack, unpack};

#[test]
fn a_dependent_can_read_each_file() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let long = format!("a/{}", "é".repeat(100));
    fs::create_dir(from.path().join("a")).unwrap();
    for (name, mode) in [(long.as_str(), 0o600), ("program", 0o4700)] {
        fs::write(from.path().join(name), name).unwrap();
        fs::set_permissions(from.path().join(name), fs::Permissions::from_mode(mode)).unwrap();
    }
    symlink("../program", from.path().join("a/link")).unwrap();
    let mut archive = Vec::new();
    pack(from.path(), &mut archive).unwrap();
    unpack(to.path(), &archive[..]).unwrap();
    for (name, content, mode) in [(long.as_str(), long.as_str(), 0o644), ("a/link", "program", 0o755)] {
        let path = to.path().join(name);
        assert_eq!(fs::read_to_string(&path).unwrap(), content);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o7777, mode);
    }
}

#[test]
fn no_link_leaves_the_folder() {
    for target in ["/etc/passwd", "../..", "../../a", "self/../..", "./../../a"] {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        symlink(target, dir.path().join("a/link")).unwrap();
        let error = pack(dir.path(), Vec::new()).unwrap_err().to_string();
        assert!(error.starts_with("\"a/link\": the link to"), "{error}");
    }
}

#[test]
fn holes_count_for_the_limit() {
    let dir = tempfile::tempdir().unwrap();
    fs::File::create(dir.path().join("sparse")).unwrap().set_len(1000).unwrap();
    let fits = |bytes, files| check(dir.path(), Limits { bytes, files }).is_ok();
    assert_eq!([fits(1000, 1), fits(999, 1), fits(1000, 0)], [true, false, false]);
}
