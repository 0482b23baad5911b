//! Decides which mounts of a specification contain user data.

use std::path::Path;

use crate::{Kind, MountSpec, OnNodeLoss, Permission, Specification, VolumeKind};

/// Folders of devices, kernel interfaces and sockets. Their contents do not survive a restart of the host.
const TRANSIENT: [&str; 6] = ["/dev", "/proc", "/sys", "/run", "/var/run", "/tmp/.X11-unix"];

/// Hosts mount real disks below these transient folders.
const MOUNTED_DISKS: [&str; 2] = ["/run/media", "/run/mnt"];

impl MountSpec {
    /// Both mounts write the same data at the same path, as the mounts of one program under two names do.
    pub fn takes_over(&self, old: &Self) -> bool {
        let is_data = self.is_data_folder() || (self.kind == VolumeKind::Volume && !self.source.is_empty());
        let both_write = self.permission == Permission::ReadWrite && old.permission == Permission::ReadWrite;
        is_data && both_write && (self.kind, &self.source, &self.destination) == (old.kind, &old.source, &old.destination)
    }

    /// A writable path of one host that is neither a socket nor a device. Only the name decides, because all control nodes need
    /// the same answer before any host has seen the path.
    pub fn is_data_folder(&self) -> bool {
        let path = Path::new(&self.source);
        let is_below = |folders: &[&str]| folders.iter().any(|folder| path.starts_with(folder));
        let is_socket = || path.extension().is_some_and(|extension| extension == "sock" || extension == "socket");
        let is_transient = || is_socket() || (is_below(&TRANSIENT) && !is_below(&MOUNTED_DISKS));
        self.kind == VolumeKind::Bind && self.permission == Permission::ReadWrite && !self.shared && !is_transient()
    }
}

impl Specification {
    /// The mounts of host folders with data.
    pub fn data_folders(&self) -> impl Iterator<Item = &MountSpec> {
        self.volumes.iter().filter(|mount| mount.is_data_folder())
    }

    /// Each slot has named volumes of its own, so the instances are members with an identity.
    pub fn has_replica_volumes(&self) -> bool {
        self.volumes.iter().any(|mount| mount.per_replica)
    }

    /// The host name `NAME-SLOT` of a member. A host name has one label of at most 63 bytes.
    pub fn member_hostname(&self, slot: u32) -> Option<String> {
        let name = || self.name.as_str().chars().take(56).collect::<String>().replace(['_', '.'], "-");
        self.has_replica_volumes().then(|| format!("{}-{slot}", name()))
    }

    /// Whether a slot stays on the node with its host folders and anonymous volumes. The indexes of a parallel job are meant for
    /// any node.
    pub fn stays_with_data(&self) -> bool {
        match self.kind {
            Kind::Worker => !self.reschedule_with_data,
            Kind::Job => self.on_node_loss != OnNodeLoss::Reschedule && self.parallel.is_none(),
        }
    }

    /// Clients reach the only replica through a port of its host, so another node would change its address.
    pub fn has_host_address(&self) -> bool {
        self.kind == Kind::Worker && self.most() <= 1 && !self.every_node && !self.ports.is_empty() && !self.reschedule_with_data
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::VolumeDriver;

    fn bind(source: &str) -> MountSpec {
        MountSpec {
            kind: VolumeKind::Bind,
            source: source.to_owned(),
            destination: "/data".to_owned(),
            key: None,
            driver: VolumeDriver::Local,
            permission: Permission::ReadWrite,
            rollout_on_change: false,
            shared: false,
            per_replica: false,
            mode: None,
            upload: None,
            create: false,
            backup: None,
        }
    }

    #[test]
    fn sockets_devices_read_only_and_shared_mounts_are_not_data() {
        for path in ["/srv/pg", "/srv/app.db", "/development", "/running/data", "/run/media/disk/pg", "/tmp/cache", "/"] {
            assert!(bind(path).is_data_folder(), "{path}");
        }
        for path in ["/var/run/docker.sock", "/srv/app.sock", "/dev/ttyUSB0", "/run/dbus", "/sys/fs/cgroup", "/proc"] {
            assert!(!bind(path).is_data_folder(), "{path}");
        }
        assert!(!MountSpec { permission: Permission::ReadOnly, ..bind("/srv/pg") }.is_data_folder());
        assert!(!MountSpec { shared: true, ..bind("/srv/pg") }.is_data_folder());
    }
}
