//! Makes an instance ask the DNS server of the cluster network, with mounts over the resolver files of the host.
//!
//! The C library can also ask systemd-resolved or nscd. Both would ignore the `resolv.conf` of the instance, so they are hidden.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use crate::layout::InstanceDir;
use crate::mounts::bind_mount;
use crate::prepare::make_dir;
use crate::record::{Mount, Record, Source};

const RESOLV_CONF: &str = "/etc/resolv.conf";
const NSSWITCH_CONF: &str = "/etc/nsswitch.conf";
const NSCD_SOCKET: &str = "/var/run/nscd/socket";

/// Interval of the search for files that the host has created.
const INTERVAL: Timespec = Timespec { tv_sec: 5, tv_nsec: 0 };

/// Mounts the files, and starts a thread that keeps them mounted. The caller must be in the mount namespace of the instance.
pub(crate) fn install(record: &Record, dir: &InstanceDir) -> io::Result<()> {
    let Some(network) = &record.network else { return Ok(()) };
    let settings = format!("nameserver {}\nsearch {}\n", network.dns, network.search.join(" "));
    let mut files = vec![(RESOLV_CONF, settings), (NSCD_SOCKET, String::new())];
    files.extend(with_dns(&fs::read_to_string(NSSWITCH_CONF).unwrap_or_default()).map(|text| (NSSWITCH_CONF, text)));
    // Mounts of the workload have priority.
    files.retain(|(path, _)| !record.mounts.iter().any(|mount| Path::new(path).starts_with(&mount.destination)));
    make_dir(&dir.resolver(), 0o700)?;
    let table = File::open("/proc/self/mounts")?;
    let mut mounts = Vec::new();
    for (number, (destination, content)) in files.into_iter().enumerate() {
        let source = dir.resolver().join(number.to_string());
        fs::write(&source, content)?;
        fs::set_permissions(&source, Permissions::from_mode(0o644))?;
        if destination == RESOLV_CONF || Path::new(destination).exists() {
            cover(&source, destination)?;
        }
        mounts.push((source, destination));
    }
    std::thread::Builder::new().spawn(move || keep_mounted(&table, &mounts)).map(drop)
}

fn cover(source: &Path, destination: &str) -> io::Result<()> {
    let mount = Mount { source: Source::Path(source.to_owned()), destination: destination.into(), read_only: true };
    bind_mount(source, &mount).map_err(|error| {
        io::Error::other(format!("cannot mount '{destination}' for the cluster network: {error}; check this file on the host"))
    })
}

/// The kernel removes a mount when the host replaces the file below it. DHCP clients replace `resolv.conf` regularly.
fn keep_mounted(table: &File, mounts: &[(PathBuf, &str)]) {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    while matches!(poll(&mut [PollFd::new(table, PollFlags::PRI)], Some(&INTERVAL)), Ok(_) | Err(Errno::INTR)) {
        // The kernel reports the change before the replacement is complete.
        std::thread::sleep(std::time::Duration::from_millis(5));
        for (source, destination) in mounts {
            if identity(Path::new(destination)).is_some_and(|found| Some(found) != identity(source.as_path())) {
                // The next round tries again.
                let _ = cover(source, destination);
            }
        }
    }
}

/// An `nsswitch.conf` that uses DNS instead of systemd-resolved. None if the file needs no change.
fn with_dns(text: &str) -> Option<String> {
    let line = text.lines().find(|line| line.trim_start().starts_with("hosts:"))?;
    let has = |service: &str| line.split([' ', '\t', ':', '[']).any(|word| word == service);
    // systemd-resolved also answers for the name of the host. The C library skips `myhostname` if it is not installed.
    (has("resolve") || !has("dns")).then(|| text.replace(line, "hosts: files dns myhostname"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_replaces_systemd_resolved() {
        let changed = with_dns("passwd: files sss\nhosts: resolve [!UNAVAIL=return] files dns\n");
        assert_eq!(changed.as_deref(), Some("passwd: files sss\nhosts: files dns myhostname\n"));
        assert_eq!(with_dns("# hosts: resolve\nhosts:\tfiles dns\n"), None);
    }
}
