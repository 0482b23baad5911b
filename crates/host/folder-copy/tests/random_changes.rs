//! The copy equals the source after each pass of a random history.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use rustix::fs::{FallocateFlags, XattrFlags};

use crate::common::{BLOCK, Folder, Move};

/// `a.b` sorts between `a` and its files.
const PATHS: &[&str] = &["a", "a.b", "b", "c", "a/a", "a/b", "b/a", "a/a/a"];

fn change(root: &Path, (action, path, other, offset, length): (u8, &str, &str, u64, u64)) -> std::io::Result<()> {
    let (path, other) = (root.join(path), root.join(other));
    let open = || File::options().write(true).create(true).truncate(false).open(&path);
    match action {
        0..=2 => open()?.write_all_at(&vec![action; length as usize], offset),
        3 => open()?.set_len(offset),
        4 => Ok(rustix::fs::fallocate(open()?, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, offset, length)?),
        5 | 6 => fs::rename(path, other),
        7 | 8 => fs::hard_link(path, other),
        9 => fs::create_dir_all(path),
        10 => symlink(format!("missing/{offset}"), path),
        11 => fs::set_permissions(path, Permissions::from_mode(offset as u32 & 0o7777 | 0o500)),
        12 => Ok(rustix::fs::lsetxattr(path, "user.a", &offset.to_le_bytes(), XattrFlags::empty())?),
        _ => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
    }
}

pub(crate) fn config() -> ProptestConfig {
    let default = ProptestConfig::default();
    let rng_seed = if default.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { default.rng_seed };
    ProptestConfig { cases: default.cases / 4, rng_seed, failure_persistence: None, ..default }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn the_copy_follows_each_history(passes in vec(vec((0..15_u8, select(PATHS), select(PATHS), 0..4 * BLOCK, 1..2 * BLOCK), 0..25), 2..8)) {
        let mut moving = Move::new(Folder::new());
        for (index, changes) in passes.iter().enumerate() {
            for step in changes {
                // Many steps do not fit the current files, such as a write to a folder.
                let _ = change(moving.source.path(), *step);
            }
            moving.pass(index + 1 == passes.len());
        }
        Folder::imported(&moving.source.exported()).unwrap().assert_equals(&moving.source);
    }
}
