//! Recognises the files of databases. They are only valid together, and only while no server writes them.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use rustix::process::{Flock, FlockType, fcntl_getlk};

/// PostgreSQL 18 has its marker in `18/docker`.
const MAX_DEPTH: usize = 3;

const MARKERS: &[&str] = &[
    "PG_VERSION",
    "ibdata1",
    "aria_log_control",
    "WiredTiger",
    "WiredTiger.lock",
    "mongod.lock",
    "dump.rdb",
    "appendonlydir",
    "appendonly.aof",
    "node.lock",
    "influxd.bolt",
    "chunks_head",
    "store_lock",
    ".minio.sys",
    ".erlang.cookie",
    "recovery-point-offset-checkpoint",
];
/// PostgreSQL, InnoDB and MongoDB delete or empty these files in a clean shutdown.
const RUNNING_MARKERS: &[&str] = &["postmaster.pid", "ibtmp1", "mongod.lock"];
const SQLITE_EXTENSIONS: &[&str] = &["db", "db3", "sqlite", "sqlite3"];
const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";

const CODE_NAMES: &[&str] =
    &[".git", "Dockerfile", "package.json", "composer.json", "Gemfile", "go.mod", "Cargo.toml", "pom.xml"];
const CODE_EXTENSIONS: &[&str] = &["py", "js", "ts", "php", "rb", "go", "html"];

/// The database files in an upload.
pub(super) struct DatabaseFiles {
    markers: Vec<PathBuf>,
    has_code: bool,
}

impl DatabaseFiles {
    /// Skips unreadable folders, because the scan of the upload reports them.
    pub(super) fn find(root: &Path, exclude: &[String]) -> Self {
        let excluded: Vec<_> = exclude.iter().map(|path| root.join(path)).collect();
        let (mut found, mut open) = (Self { markers: Vec::new(), has_code: false }, vec![(root.to_owned(), 0)]);
        while let Some((path, depth)) = open.pop() {
            found.has_code |= depth == 1 && (has_name(&path, CODE_NAMES) || has_extension(&path, CODE_EXTENSIONS));
            if excluded.contains(&path) || (depth > 0 && path.is_symlink()) {
                continue;
            }
            if has_name(&path, MARKERS) || is_sqlite(&path) {
                found.markers.push(path);
            } else if depth < MAX_DEPTH {
                open.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| (entry.path(), depth + 1)));
            }
        }
        found
    }

    /// Source code with a database beside it is no database, because its changes have to reach the instances.
    pub(super) fn is_database(&self) -> bool {
        !self.markers.is_empty() && !self.has_code
    }

    /// The sign that a server uses the files.
    pub(super) fn running_server(&self) -> Option<String> {
        self.markers.iter().find_map(|marker| {
            let mut signs = RUNNING_MARKERS.iter().map(|name| marker.with_file_name(name));
            match signs.find(|sign| sign.metadata().is_ok_and(|file| file.len() > 0)) {
                Some(sign) => Some(format!("{} exists", sign.display())),
                None if is_locked(marker) => Some(format!("a process has locked {}", marker.display())),
                None => marker
                    .parent()
                    .filter(|folder| has_redis(folder))
                    .map(|folder| format!("a server runs in {}", folder.display())),
            }
        })
    }
}

fn has_name(path: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| path.ends_with(name))
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

/// Opening a pipe would block.
fn open_regular(path: &Path) -> Option<File> {
    path.is_file().then(|| File::open(path).ok()).flatten()
}

fn is_sqlite(path: &Path) -> bool {
    let mut header = [0; SQLITE_HEADER.len()];
    has_extension(path, SQLITE_EXTENSIONS)
        && open_regular(path).is_some_and(|mut file| file.read_exact(&mut header).is_ok())
        && &header == SQLITE_HEADER
}

fn is_locked(path: &Path) -> bool {
    open_regular(path).is_some_and(|file| matches!(fcntl_getlk(&file, &Flock::from(FlockType::WriteLock)), Ok(Some(_))))
}

/// Redis takes no lock, but its data folder is its working directory. Only Linux shows this, and only to root and the same user.
fn has_redis(folder: &Path) -> bool {
    let identity = |path: &Path| rustix::fs::stat(path).ok().map(|found| (found.st_dev, found.st_ino));
    let Some(wanted) = identity(folder) else { return false };
    fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path()).any(|process| {
        fs::read_to_string(process.join("comm")).is_ok_and(|name| matches!(name.trim(), "redis-server" | "valkey-server"))
            && identity(&process.join("cwd")) == Some(wanted)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn databases_and_their_servers_are_recognised() {
        for (files, is_database, runs) in [
            (&["18/docker/PG_VERSION"][..], true, false),
            (&["PG_VERSION", "postmaster.pid"], true, true),
            (&["ibdata1", "ibtmp1"], true, true),
            (&["appendonlydir/a"], true, false),
            (&["app.db", "avatars/1.png"], true, false),
            (&["db.sqlite3", "manage.py"], false, false),
            (&["package.json", "pg/PG_VERSION", "pg/postmaster.pid"], false, true),
            (&["excluded/PG_VERSION", "excluded/postmaster.pid"], false, false),
        ] {
            let root = tempfile::tempdir().unwrap();
            for path in files.iter().map(|file| root.path().join(file)) {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, SQLITE_HEADER).unwrap();
            }
            let found = DatabaseFiles::find(root.path(), &["./excluded/".to_owned()]);
            assert_eq!((found.is_database(), found.running_server().is_some()), (is_database, runs), "{files:?}");
        }
    }
}
