//! Tests of replacements on a real file system.

use std::fs;

use super::*;

fn names(dir: &Path) -> Vec<OsString> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name()).collect()
}

#[test]
fn the_old_content_stays_until_the_commit_and_no_other_file_remains() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("state.json");
    for open in [NewFile::create, NewFile::unique] {
        fs::write(&target, "old").unwrap();
        drop(open(&target).unwrap().fill(b"half").unwrap());
        let new = open(&target).unwrap().fill(b"new").unwrap();
        assert_eq!(fs::read_to_string(&target).unwrap(), "old");
        new.commit().unwrap();
        assert_eq!((fs::read_to_string(&target).unwrap(), names(dir.path())), ("new".to_owned(), vec!["state.json".into()]));
        assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    fs::write(dir.path().join("state.new"), "the longer rest of a crash").unwrap();
    replace(&target, b"next").unwrap();
    assert_eq!((fs::read_to_string(&target).unwrap(), names(dir.path()).len()), ("next".to_owned(), 1));
}

#[test]
fn of_two_creators_the_first_one_wins() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("key");
    let [first, second] = [b"1", b"2"].map(|content| NewFile::unique(&target).unwrap().fill(content).unwrap());
    first.commit_new().unwrap();
    assert_eq!(second.commit_new().unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!((fs::read_to_string(&target).unwrap(), names(dir.path()).len()), ("1".to_owned(), 1));
}

#[test]
fn an_error_is_that_of_the_system_and_a_directory_without_sync_is_none() {
    let error = replace(Path::new("/proc/missing/file"), b"").unwrap_err();
    assert_eq!(error.to_string(), "No such file or directory (os error 2)");
    sync_dir(Path::new("/proc")).unwrap();
}
