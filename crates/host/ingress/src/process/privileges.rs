//! The user, the capabilities and the limits of the process.

use std::io;
use std::path::Path;

use ring_daemon::Directory;
use ring_proxy::Limits;
use rustix::process::{DumpableBehavior, Gid, Resource, Rlimit, Uid, geteuid, getrlimit, set_dumpable_behavior, setrlimit};
use rustix::thread::{self, CapabilitySet, CapabilitySets};

/// The user and group id. Debian and systemd do not assign it. Workloads often use 65534, and could then send signals.
const ID: u32 = 65_521;
const DESCRIPTORS: u64 = 262_144;
/// One for the client, one for the instance, and a reserve for idle connections to instances and for ports.
const DESCRIPTORS_PER_CONNECTION: u64 = 3;

/// Raises the limit as far as permitted, and returns the possible number of client connections.
pub(super) fn raise_descriptor_limit() -> usize {
    let permitted = getrlimit(Resource::Nofile).maximum.unwrap_or(DESCRIPTORS);
    let set = |limit: u64| setrlimit(Resource::Nofile, Rlimit { current: Some(limit), maximum: Some(limit) });
    if let Err(error) = set(DESCRIPTORS).or_else(|_| set(permitted)) {
        tracing::warn!("cannot raise the limit of open files: {error}");
    }
    max_connections(getrlimit(Resource::Nofile).current.unwrap_or(DESCRIPTORS))
}

fn max_connections(descriptors: u64) -> usize {
    Limits::default().max_connections.min((descriptors / DESCRIPTORS_PER_CONNECTION) as usize)
}

/// Whether only ingress processes have this user id.
pub(super) const fn is_ingress_user(user: u32) -> bool {
    user == ID
}

/// Creates a directory for the unprivileged user. Root must never open its files, because they can be links.
pub(super) fn own_directory(path: &Path) -> io::Result<Directory> {
    let dir = Directory::create(path)?;
    if geteuid().is_root() {
        std::os::unix::fs::chown(dir.path(""), Some(ID), Some(ID))?;
    }
    Ok(dir)
}

/// Drops all privileges except the permission for ports below 1024.
pub(super) fn restrict() -> io::Result<()> {
    // These calls change only this thread and its later threads.
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the process already has threads"));
    }
    let kept = thread::capabilities(None)?.permitted & CapabilitySet::NET_BIND_SERVICE;
    if geteuid().is_root() {
        let (user, group) = (Uid::from_raw(ID), Gid::from_raw(ID));
        thread::set_keep_capabilities(true)?;
        thread::set_thread_groups(&[])?;
        thread::set_thread_res_gid(group, group, group)?;
        thread::set_thread_res_uid(user, user, user)?;
        thread::set_keep_capabilities(false)?;
    }
    thread::set_capabilities(None, CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() })?;
    thread::set_no_new_privs(true)?;
    // A core dump would write the private keys to the disk.
    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_open_files_only_lowers_the_limit_of_connections() {
        assert_eq!([3000, DESCRIPTORS].map(max_connections), [1000, 50_000]);
    }
}
