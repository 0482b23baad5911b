//! Options for tests. A micro-VM passes none.
//!
//! A test runs the init as a process on the test host. As root, it uses namespaces: `unshare --mount --pid --fork --kill-child
//! --uts --ipc --net`. Without root, the init uses the file system of the host and cannot mount anything.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

#[derive(Debug)]
pub(super) struct TestOptions {
    /// Unix socket of the host. It replaces vsock.
    pub(super) socket: PathBuf,
    /// Directory that replaces the root disk. The init does not change it.
    pub(super) root: PathBuf,
    /// Directories that replace virtiofs shares, by tag.
    pub(super) shares: BTreeMap<String, PathBuf>,
}

const SOCKET: &str = "--test-socket";
const ROOT: &str = "--test-root";
const SHARE: &str = "--test-share";

impl TestOptions {
    /// Returns None in a micro-VM. Other arguments are ignored, because the kernel passes unknown boot parameters to process 1.
    pub(super) fn parse(mut arguments: impl Iterator<Item = OsString>) -> Result<Option<Self>, String> {
        let mut test = Self { socket: PathBuf::new(), root: PathBuf::from("/"), shares: BTreeMap::new() };
        while let Some(name) = arguments.next() {
            let Some(name) = name.to_str().filter(|name| [SOCKET, ROOT, SHARE].contains(name)) else { continue };
            let value = arguments.next().ok_or_else(|| format!("{name} needs a value"))?;
            match name {
                SOCKET => test.socket = value.into(),
                ROOT => test.root = value.into(),
                _ => {
                    let share = value.to_str().and_then(|value| value.split_once('='));
                    let (tag, dir) = share.ok_or_else(|| format!("{SHARE} needs a value TAG=DIRECTORY"))?;
                    test.shares.insert(tag.to_owned(), dir.into());
                }
            }
        }
        let is_test = !test.socket.as_os_str().is_empty();
        if !is_test && !rustix::process::getpid().is_init() {
            return Err(format!("this program is the init of a micro-VM; to test it on a host, use {SOCKET}"));
        }
        Ok(is_test.then_some(test))
    }
}
