//! The mounts of a specification.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{BackupPolicy, Name, Upload};

/// The source type of a mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeKind {
    /// A path on the host.
    Bind,
    /// A named or anonymous volume.
    Volume,
    /// One key of a config.
    Config,
    /// A secret.
    Secret,
}

words!(VolumeKind { Bind = "bind", Volume = "volume", Config = "config", Secret = "secret" });

/// Access to a mount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Permission {
    /// `rw`: read and write.
    #[default]
    #[serde(rename = "rw")]
    ReadWrite,
    /// `ro`: read only.
    #[serde(rename = "ro")]
    ReadOnly,
}

words!(Permission { ReadWrite = "rw", ReadOnly = "ro" });

/// Where the data of a named volume is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeDriver {
    /// On one node.
    #[default]
    Local,
    /// On an NFS server.
    Nfs,
}

words!(VolumeDriver { Local = "local", Nfs = "nfs" });

/// A mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::struct_excessive_bools, reason = "each is a field of the manifest")]
pub struct MountSpec {
    /// Source type.
    #[serde(rename = "type")]
    pub kind: VolumeKind,
    /// Path, or name of the volume, config or secret. Empty for an anonymous volume.
    pub source: String,
    /// Absolute path in the instance.
    pub destination: String,
    /// The mounted key of a config.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Storage of a named volume.
    pub driver: VolumeDriver,
    /// Read-write or read-only.
    pub permission: Permission,
    /// With `on_change: rollout`, the deployment restarts when the mounted config changes.
    #[serde(default, rename = "on_change", skip_serializing_if = "std::ops::Not::not", with = "on_change")]
    pub rollout_on_change: bool,
    /// All nodes share this host folder, so it ties no slot to a node. Several replicas may write to such a named volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
    /// Slot N mounts the volume `SOURCE-N`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub per_replica: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<Box<BackupPolicy>>,
    /// The manifest has `backup: none`, so the data gets no default backups, and their lack is no problem.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_backup: bool,
    /// The permission bits of the file of a config or secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<Box<Upload>>,
    /// The node creates a missing host folder, unless the slot has used it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub create: bool,
}

/// The manifest values `ignore` and `rollout`.
pub(crate) mod on_change {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize, utoipa::ToSchema)]
    #[serde(rename_all = "snake_case")]
    pub(crate) enum OnChange {
        Ignore,
        Rollout,
    }

    #[allow(clippy::trivially_copy_pass_by_ref)] // serde requires this signature.
    pub(crate) fn serialize<S: Serializer>(rollout: &bool, serializer: S) -> Result<S::Ok, S::Error> {
        if *rollout { OnChange::Rollout } else { OnChange::Ignore }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
        OnChange::deserialize(deserializer).map(|value| matches!(value, OnChange::Rollout))
    }
}

impl MountSpec {
    /// A folder of the host, without further options.
    pub fn bind(source: &str, destination: &str, permission: Permission) -> Self {
        Self {
            kind: VolumeKind::Bind,
            source: source.to_owned(),
            destination: destination.to_owned(),
            key: None,
            driver: VolumeDriver::Local,
            permission,
            rollout_on_change: false,
            shared: false,
            per_replica: false,
            backup: None,
            mode: None,
            upload: None,
            create: false,
            no_backup: false,
        }
    }

    /// The NFS export `server:/path` if the mount names one directly.
    pub fn export(&self) -> Option<&str> {
        let direct = self.kind == VolumeKind::Volume && self.driver == VolumeDriver::Nfs && is_export(&self.source);
        direct.then_some(self.source.as_str())
    }

    /// The name of the volume that all slots mount. `None` for an anonymous volume, an NFS export and other mounts.
    pub fn object(&self) -> Option<Name> {
        let named = self.kind == VolumeKind::Volume && self.export().is_none() && !self.per_replica;
        named.then(|| Name::new(&self.source).ok()).flatten()
    }

    /// The name of the volume that one slot mounts: its own one, or [that of all slots](Self::object).
    pub fn volume_of_slot(&self, slot: u32) -> Option<Name> {
        if self.per_replica { Name::new(&format!("{}-{slot}", self.source)).ok() } else { self.object() }
    }

    /// The slot that has this volume for itself.
    pub fn slot_of_volume(&self, volume: &Name) -> Option<u32> {
        let number = volume.as_str().strip_prefix(&self.source).filter(|_| self.per_replica)?.strip_prefix('-')?;
        // `data-01` is not the volume of slot 1.
        number.parse().ok().filter(|slot: &u32| slot.to_string() == number)
    }

    /// Whether any slot would mount this volume.
    pub fn names(&self, volume: &Name) -> bool {
        (self.kind == VolumeKind::Volume && !self.per_replica && self.source == volume.as_str())
            || self.slot_of_volume(volume).is_some()
    }
}

/// True if the text is an NFS export: `server:/path`.
pub fn is_export(text: &str) -> bool {
    let parts = text.split_once(":/");
    parts.is_some_and(|(server, path)| {
        !server.is_empty() && !text.contains(|c: char| c.is_whitespace() || c.is_control() || c == ',') && !path.starts_with('/')
    })
}
