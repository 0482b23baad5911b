//! Tests of interrupted merges.

use std::fs::{read_to_string, write};

use super::*;
use crate::upload::{Merge, MergeError, Policy, Unpacked, Version};

const OLD: [(&str, &str); 4] = [("a", "1"), ("b/c", "1"), ("d", "1"), ("gone", "1")];
const NEW: [(&str, &str); 4] = [("a", "2"), ("b", "2"), ("d/e", "2"), ("new", "2")];

fn merge(dir: &Path, digest: &str, files: &[(&str, &str)]) -> Merge {
    let (source, volume, upload) = (tempfile::tempdir().unwrap(), dir.join("volume"), Unpacked(dir.join(digest)));
    for (path, text) in files {
        std::fs::create_dir_all(source.path().join(path).parent().unwrap()).unwrap();
        write(source.path().join(path), text).unwrap();
    }
    let mut archive = Vec::new();
    crate::export(source.path(), &mut archive).unwrap();
    upload.fill([(&archive[..], archive.len() as u64)], &[]).unwrap();
    std::fs::create_dir_all(&volume).unwrap();
    let version = Version { name: "web".into(), id: digest.into(), digest: digest.into() };
    Merge { volume, upload, policy: Policy::Merge, version, current_uploads: BTreeSet::new() }
}

/// Stops an update from `OLD` to `NEW` after this number of steps.
fn interrupted(dir: &Path, steps: usize) -> Merge {
    merge(dir, "old", &OLD).apply().unwrap();
    let update = merge(dir, "new", &NEW);
    let (journal, mut volume) = (update.plan().unwrap().unwrap(), Tree::open(&update.volume).unwrap());
    let (stage, mut left) = (journal.stage(&volume, &update.upload.files()).unwrap(), 0..steps);
    for ((path, change), _) in journal.changes.iter().rev().filter(|(_, change)| needs_removal(change)).zip(&mut left) {
        assert!(remove(&mut volume, path, change).unwrap());
    }
    for ((number, (path, change)), _) in journal.changes.iter().enumerate().zip(left) {
        assert!(put(&mut volume, path, change, (&stage, &number.to_string())).unwrap());
    }
    update
}

fn assert_files(volume: &Path, files: &[(&str, &str)]) {
    for (path, text) in files {
        assert_eq!(read_to_string(volume.join(path)).unwrap(), *text, "{path}");
    }
    assert_eq!(volume.read_dir().unwrap().count(), files.len() + 1);
}

#[test]
fn a_crash_at_any_step_is_completed_without_the_upload() {
    // The update has four removals and seven changes.
    for steps in 0..=11 {
        let dir = tempfile::tempdir().unwrap();
        let update = interrupted(dir.path(), steps);
        update.upload.delete().unwrap();
        recover(&update.volume).unwrap();
        assert_files(&update.volume, &NEW);
        assert_eq!(update.apply().unwrap(), 0);
    }
}

#[test]
fn a_crash_before_the_journal_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let volume = interrupted(dir.path(), 0).volume;
    std::fs::remove_file(volume.join(STAGE).join(JOURNAL)).unwrap();
    recover(&volume).unwrap();
    assert_files(&volume, &OLD);
}

#[test]
fn files_that_an_instance_writes_during_a_merge_stay_and_become_conflicts() {
    let (dir, paths) = (tempfile::tempdir().unwrap(), ["a", "gone", "new"]);
    let update = interrupted(dir.path(), 0);
    for path in paths {
        write(update.volume.join(path), "mine").unwrap();
    }
    assert!(matches!(update.apply(), Err(MergeError::Conflict(found)) if found == paths.map(Vec::from).into()));
    assert_eq!(paths.map(|path| read_to_string(update.volume.join(path)).unwrap()), ["mine"; 3]);
}
