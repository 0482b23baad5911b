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
        self.holds_data() && old.permission == Permission::ReadWrite && self.is_same_place(old)
    }

    /// Both mounts show the same source at the same path.
    pub fn is_same_place(&self, other: &Self) -> bool {
        (self.kind, &self.source) == (other.kind, &other.source) && Path::new(&self.destination) == Path::new(&other.destination)
    }

    /// A named volume or a host folder that the instance writes.
    pub fn holds_data(&self) -> bool {
        let is_named = self.kind == VolumeKind::Volume && !self.source.is_empty();
        self.is_data_folder() || (is_named && self.permission == Permission::ReadWrite)
    }

    /// A [local folder](Self::is_local_folder) that the instance writes.
    pub fn is_data_folder(&self) -> bool {
        self.permission == Permission::ReadWrite && self.is_local_folder()
    }

    /// A path of one host that is neither a socket nor a device. Only the name decides, because all control nodes need the same
    /// answer before any host has seen the path.
    pub fn is_local_folder(&self) -> bool {
        let path = Path::new(&self.source);
        let is_below = |folders: &[&str]| folders.iter().any(|folder| path.starts_with(folder));
        let is_socket = || path.extension().is_some_and(|extension| extension == "sock" || extension == "socket");
        let is_transient = || is_socket() || (is_below(&TRANSIENT) && !is_below(&MOUNTED_DISKS));
        self.kind == VolumeKind::Bind && !self.shared && !is_transient()
    }
}

impl Specification {
    /// The mounts of host folders with data.
    pub fn data_folders(&self) -> impl Iterator<Item = &MountSpec> {
        self.volumes.iter().filter(|mount| mount.is_data_folder())
    }

    /// The host folders whose contents decide about the node. The node would create a missing one, or the program would fill it.
    pub fn placing_folders(&self) -> impl Iterator<Item = &str> {
        let needs_own_nodes = self.most() > 1 && (self.placement.max_per_node.is_some() || !self.ports.is_empty());
        let has_one_node = self.stays_with_data() && !self.every_node && !needs_own_nodes;
        let decides = move |mount: &&MountSpec| mount.is_data_folder() || (mount.create && mount.is_local_folder());
        self.volumes.iter().filter(move |_| has_one_node).filter(decides).map(|mount| mount.source.as_str())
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
            no_backup: false,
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
