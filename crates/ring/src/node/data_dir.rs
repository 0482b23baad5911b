//! Holds the data directory of a running node. Its disk can be mounted, unmounted or replaced at any time.
//!
//! The node reaches the directory through a file descriptor, so no path leads into a directory that has taken its place. Other
//! processes need the real path, so the node also ends itself at such a change.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use ring_runtime::KnownDir;
use ring_support::lock;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, getpid, kill_process};

use ring_runtime::mounts;

/// A rename or a deletion causes no event in the mount table.
const CHECK_INTERVAL: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
/// The folders of ring in a data directory, which can have their own disks.
const FOLDERS: [&str; 4] = ["identity", "store", "blobs", "agent"];

/// The path through the descriptor, and the real one, of each held directory.
static NAMES: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());

/// An open directory.
#[derive(Debug)]
pub(super) struct OpenDir {
    file: File,
    known: KnownDir,
}

impl OpenDir {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self { known: KnownDir::of(path, &file.metadata()?)?, file })
    }

    /// The path of this very directory. It is valid only in this process.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }

    /// Keeps the directory open until the process ends, and watches it. Returns [`Self::path`].
    pub(super) fn hold(self) -> io::Result<PathBuf> {
        let path = self.path();
        lock(&NAMES).push((path.display().to_string(), self.known.path().display().to_string()));
        let (mut table, real) = (File::open("/proc/self/mountinfo")?, self.known.path().canonicalize()?);
        let first = own_mounts(&mut table, &real);
        std::thread::Builder::new().name("data-dir".to_owned()).spawn(move || {
            let cause = self.wait_replaced(&mut table, &real, &first);
            tracing::error!("{cause}; ring ends now to protect the data, and a service starts again by itself");
            // Closing the store would delete files by their paths. All data survives a kill at any moment.
            let _ = kill_process(getpid(), Signal::KILL);
        })?;
        Ok(path)
    }

    fn wait_replaced(&self, table: &mut File, real: &Path, first: &BTreeSet<PathBuf>) -> String {
        loop {
            let has_event = poll(&mut [PollFd::new(table, PollFlags::PRI)], Some(&CHECK_INTERVAL)).is_ok_and(|count| count > 0);
            if let Err(error) = self.known.check()
                && error.kind() == io::ErrorKind::StaleNetworkFileHandle
            {
                return error.to_string();
            }
            if has_event && let Some(folder) = own_mounts(table, real).symmetric_difference(first).next() {
                return format!("{} was mounted or unmounted while ring used it", folder.display());
            }
        }
    }
}

/// The mount points among the folders of ring and their direct subfolders.
fn own_mounts(table: &mut File, dir: &Path) -> BTreeSet<PathBuf> {
    let mut text = Vec::new();
    let _ = table.rewind().and_then(|()| table.read_to_end(&mut text));
    let is_own = |inner: &Path| inner.iter().count() <= 2 && FOLDERS.iter().any(|folder| inner.starts_with(folder));
    mounts::parse(&text).map(|mount| mount.path).filter(|path| path.strip_prefix(dir).is_ok_and(is_own)).collect()
}

/// Replaces the paths through descriptors in a message with the real ones.
pub(super) fn with_real_paths(text: &str) -> String {
    let mut text = text.to_owned();
    for (own, real) in lock(&NAMES).iter() {
        let mut parts = text.split(own.as_str());
        let mut replaced = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            // Descriptor 1 is a prefix of descriptor 12.
            replaced.push_str(if part.starts_with(|next: char| next.is_ascii_digit()) { own } else { real });
            replaced.push_str(part);
        }
        text = replaced;
    }
    text
}
