//! The cgroups that identify the sockets of processes. Each address of a subnet has one, so a start changes no rule.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_host_network::nft;
use ring_types::network::{Ipv4Net, instance_addresses};
use ring_types::{NodeId, RuntimeKind};
use rustix::fs::Access;

/// The depth of `ring/net-<node>/<address>`.
const LEVEL: u8 = 3;

pub(super) struct Cgroup {
    /// The nftables expression that matches sockets in and below the cgroup.
    pub(super) expression: String,
    pub(super) inode: u64,
}

pub(super) type Cgroups = BTreeMap<Ipv4Addr, Cgroup>;

/// The cgroup of a process address. None if the host has no cgroup v2.
pub(crate) fn process_cgroup(node: NodeId, address: Ipv4Addr) -> Option<PathBuf> {
    Some(node_directory(node)?.join(address.to_string()))
}

/// Whether ring can create cgroups, and both `nft` and the kernel can match them and track their flows in zones.
pub(crate) async fn supports_processes() -> bool {
    let Some(mount) = mount().filter(|mount| rustix::fs::access(mount.as_path(), Access::WRITE_OK).is_ok()) else { return false };
    // One rejected rule fails the whole table, so this has each statement of the real rules. A user namespace can forbid some.
    let statements = "ct original zone set 1 ct mark set 0x1 ip saddr set 127.0.0.1 accept";
    let rule = format!("socket wildcard 1 {} {statements}", expression(&mount));
    let script = format!("table ip ring_check {{\nchain output {{\ntype filter hook output priority 0;\n{rule}\n}}\n}}\n");
    nft::accepts(&script).await
}

/// Creates the missing cgroups of the subnets.
pub(super) fn create(node: NodeId, subnets: Vec<Ipv4Net>) -> io::Result<Cgroups> {
    let mut cgroups = Cgroups::new();
    let Some(directory) = subnets.first().and_then(|_| node_directory(node)) else { return Ok(cgroups) };
    for address in subnets.into_iter().flat_map(|subnet| instance_addresses(subnet, RuntimeKind::Process)) {
        let path = directory.join(address.to_string());
        let metadata = fs::create_dir_all(&path).and_then(|()| fs::metadata(&path)).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot create the cgroup {}: {error}; give ring write access", path.display()))
        })?;
        cgroups.insert(address, Cgroup { expression: expression(&path), inode: metadata.ino() });
    }
    Ok(cgroups)
}

/// Removes the other cgroups of the node. The kernel keeps those with processes or children.
pub(super) fn remove_unused(node: NodeId, used: &Cgroups) {
    let Some(directory) = node_directory(node) else { return };
    for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().parse::<Ipv4Addr>().is_ok_and(|address| !used.contains_key(&address)) {
            let _ = fs::remove_dir(entry.path());
        }
    }
    if used.is_empty() {
        let _ = fs::remove_dir(directory);
    }
}

/// `nft` resolves the path from `/sys/fs/cgroup`, wherever cgroup v2 is mounted.
fn expression(path: &Path) -> String {
    format!("socket cgroupv2 level {LEVEL} \"../../..{}\"", path.display())
}

fn node_directory(node: NodeId) -> Option<PathBuf> {
    Some(mount()?.join(format!("ring/net-{node}")))
}

/// A later mount can hide a listed one.
fn mount() -> Option<PathBuf> {
    let mounts = fs::read("/proc/self/mountinfo").ok()?;
    String::from_utf8_lossy(&mounts).lines().filter_map(mount_point).find(|path| path.join("cgroup.controllers").exists())
}

/// Accepts only a mount of the whole hierarchy, because [`LEVEL`] counts from its root.
fn mount_point(line: &str) -> Option<PathBuf> {
    let mut fields = line.split_once(" - cgroup2 ")?.0.split(' ').skip(3);
    let (root, path) = (fields.next()?, fields.next()?);
    (root == "/" && !path.contains(['"', '\\'])).then(|| PathBuf::from(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_hierarchy_of_version_2_is_used() {
        assert_eq!(mount_point("46 36 0:42 / /groups rw shared:4 - cgroup2 none rw"), Some(PathBuf::from("/groups")));
        assert_eq!(mount_point("46 36 0:42 /part /groups rw - cgroup2 none rw"), None);
        assert_eq!(mount_point("46 36 0:42 / /groups rw - cgroup cgroup rw,cpu"), None);
    }
}
