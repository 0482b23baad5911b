//! Decides which paths of the project hold data, and names their volumes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::mount::{LocalPath, Mount, Storage};

/// Leaves room in a name for a hash and for the number of a slot.
const MAX_READABLE: usize = 64;

/// The volume of a writable path, which is relative to the project or starts with `~`. `./data/pg` gives `local-data-pg`.
///
/// The name depends only on the path, because another name would give the program an empty volume.
pub fn local_volume_name(relative_path: &str) -> String {
    let (prefix, path) = relative_path.strip_prefix('~').map_or(("local", relative_path), |rest| ("home", rest));
    let parts: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    // A doubled hyphen separates `a-b` from `a/b`. At the edge of a part, it would be ambiguous.
    let is_simple = |part: &&str| part.chars().all(is_allowed) && part.trim_matches('-') == *part && !part.contains("..");
    let name = parts.iter().fold(prefix.to_owned(), |name, part| format!("{name}-{}", part.replace('-', "--")));
    if parts.iter().all(is_simple) && name.len() <= MAX_READABLE {
        return name;
    }
    let path = parts.join("/");
    let letters: String = path.chars().filter(char::is_ascii_alphanumeric).take(MAX_READABLE).collect();
    // FNV-1a, because the hashers of the standard library can change between releases.
    let hash = path.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
    format!("{prefix}_{letters}-{hash:016x}")
}

/// The paths that need a volume, because a service can write to them or to a path inside.
pub(super) struct DataPaths(BTreeMap<PathBuf, LocalPath>);

impl DataPaths {
    pub(super) fn new<'a>(mounts: impl Iterator<Item = &'a Mount>) -> Self {
        let local =
            |mount: &'a Mount| if let Storage::Local(path) = &mount.storage { Some((path, mount.read_only)) } else { None };
        let all: Vec<_> = mounts.filter_map(local).collect();
        let writable: Vec<_> = all.iter().filter(|(_, read_only)| !read_only).map(|(path, _)| *path).collect();
        let is_data = |path: &&LocalPath| writable.iter().any(|other| contains(other, path) || contains(path, other));
        Self(all.iter().map(|(path, _)| *path).filter(is_data).map(|path| (path.absolute.clone(), path.clone())).collect())
    }

    /// `None` if no service can change the path.
    pub(super) fn volume(&self, path: &LocalPath) -> Option<String> {
        self.0.get(&path.absolute).map(|known| local_volume_name(&known.portable))
    }

    pub(super) fn path_of(&self, volume: &str) -> Option<&str> {
        self.0.values().map(|path| path.portable.as_str()).find(|path| local_volume_name(path) == volume)
    }

    /// The volumes inside a folder, with their paths relative to it. A parent comes before its children.
    pub(super) fn below<'a>(&'a self, parent: &'a LocalPath) -> impl Iterator<Item = (&'a LocalPath, &'a Path)> {
        let others = self.0.values().filter(|child| child.absolute != parent.absolute);
        others.filter_map(|child| Some((child, child.absolute.strip_prefix(&parent.absolute).ok()?)))
    }
}

fn contains(outer: &LocalPath, inner: &LocalPath) -> bool {
    inner.absolute.starts_with(&outer.absolute)
}
