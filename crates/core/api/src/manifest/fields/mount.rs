//! Mounts of a deployment.

use ring_types::{MountSpec, Permission, Rule, Upload, VolumeDriver, VolumeKind};
use serde_json::Value as Json;

use super::backup::{BACKUP, BackupField};
use super::upload::UPLOAD;
use crate::manifest::syntax::{Node, truncate};
use crate::manifest::table::Shape::{Boolean, Either, Words};
use crate::manifest::table::shape::{ABSOLUTE_PATH, FILE_MODE, PATH, TEXT};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, ToJson, table, unless_default};

/// The fields of a mount as they are written.
#[derive(Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a field of the manifest")]
pub(crate) struct MountFields {
    kind: Option<VolumeKind>,
    source: String,
    destination: String,
    key: Option<String>,
    driver: VolumeDriver,
    permission: Option<Permission>,
    /// True for `rollout`.
    on_change: Option<bool>,
    shared: bool,
    per_replica: bool,
    backup: Option<BackupField>,
    mode: Option<FileMode>,
    upload: Option<Upload>,
    create: bool,
}

struct FileMode(u32);

impl FromNode for FileMode {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let text = reader.text(node, at)?;
        let bits = u32::from_str_radix(text.trim_start_matches("0o"), 8).ok().filter(|bits| *bits <= 0o777);
        let invalid = || format!("'{}' is not a file mode: write three octal digits, such as 0755", truncate(&text));
        reader.ok_or_fail(bits.map(Self).ok_or_else(invalid), node, at)
    }
}

impl ToJson for FileMode {
    fn to_json(&self) -> Json {
        format!("{:04o}", self.0).into()
    }
}

table! {
    MOUNT: MountFields = MountFields {
        kind, source, destination, key, driver, permission, on_change, shared, per_replica, backup, mode, upload, create,
    },
    "Mount",
    "A file or directory in the instance. Each mount of a deployment needs its own destination. The short form is \
     `SOURCE:DESTINATION`, with `:ro` for read-only access. An absolute source is a path of the node. `ring apply` uploads a \
     relative, read-only source as a config: `./conf:/etc/app:ro`. Other sources are volumes: `data:/data`.";
    "type": Words(VolumeKind::WORDS), REQUIRED, "A path of the node, a volume, a key of a config, or a secret.", kind;
    "source": TEXT, "none",
        "Path, or name of the volume, config or secret. A `volume` without a source is anonymous: it belongs to one slot of \
         the deployment, and has no backups. With driver `nfs`, `server:/path` is also valid.", source;
    "destination": ABSOLUTE_PATH, REQUIRED,
        "Path in the instance. For `config` and `secret`, this is the path of the file.", destination;
    "key": TEXT, "none", "Only for `config`, which requires it: the key whose content is the file.", key;
    "driver": Words(VolumeDriver::WORDS), "`local`",
        "Only for `volume`. With `local`, the instances run on the node with the data. With `nfs`, they can run on any node.",
        driver;
    "permission": Words(Permission::WORDS), "`rw`", "`config` and `secret` are always read-only.", permission;
    "on_change": Words(&["ignore", "rollout"]), "`rollout`",
        "Only for `config`. With `rollout`, other contents are a new version. With `ignore`, only new instances get them.",
        on_change, read read_on_change, write write_on_change;
    "shared": Boolean, "`false`",
        "For `bind`: all nodes share this folder, and several versions may write to it. Otherwise a slot with a writable \
         folder stays on its node, and an update stops its old instance first. For a named `volume`: several replicas may \
         write to it.", shared, write unless_default;
    "per_replica": Boolean, "`false`",
        "Only for a named local `volume` of a worker. Slot N mounts its own volume `SOURCE-N`, and has the host name `NAME-N`.",
        per_replica, write unless_default;
    "backup": Either(&[BACKUP.shape(), Words(&["none"])]), "hourly, to the oldest target",
        "A policy is only for a named local `volume`. `none` says that the data of a `volume` or `bind` needs no backup. A change \
         replaces no instance.", backup;
    "mode": FILE_MODE, "readable for all users", "Only for `config` and `secret`. The permissions of the file.", mode;
    "upload": Either(&[UPLOAD.shape(), PATH]), "none",
        "Only for a local `volume`, which gets these files of the client. Without `source`, the mount must be read-only, and \
         any node can run it.", upload;
    "create": Boolean, "`false`",
        "Only for `bind`, and not with the runtime `process`. The node creates a missing folder, unless the slot has already used it.",
        create, write unless_default;
}

impl FromNode for MountSpec {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut read = MountFields::default();
        let fields = MOUNT.read(reader, node, at, &mut read)?;
        let kind = read.kind?;
        let read_only = matches!(kind, VolumeKind::Config | VolumeKind::Secret);
        if read_only && read.permission == Some(Permission::ReadWrite) {
            reader.warn(format!("{}: a {kind} is always mounted read-only, so permission: rw is ignored: remove it", at.path));
        }
        if read.key.is_some() && kind != VolumeKind::Config {
            let mounted =
                if kind == VolumeKind::Secret { "the file contains the whole secret" } else { "the whole source is mounted" };
            reader.warn(format!("{}: only configs have keys, so key is ignored and {mounted}: remove key", at.path));
        }
        if read.driver != VolumeDriver::Local && kind != VolumeKind::Volume {
            let driver = read.driver;
            reader.warn(format!(
                "{}: a {kind} mount has no driver, so driver: {driver} is ignored: remove it, or use type volume",
                at.path
            ));
        }
        if let Some((node, at)) = fields.get("on_change").filter(|_| kind != VolumeKind::Config) {
            let message = format!("on_change is only for config mounts, but this is a {kind} mount: remove it");
            reader.fail(&at, node.line, Rule::NotOfType, message);
        }
        let is_named_volume = kind == VolumeKind::Volume && !read.source.is_empty();
        if let Some((node, at)) = fields.get("shared").filter(|_| read.shared && kind != VolumeKind::Bind && !is_named_volume) {
            let message = "shared is only for bind mounts and named volumes: remove it";
            reader.fail(&at, node.line, Rule::NotOfType, message);
        }
        if let Some((node, at)) = fields.get("backup").filter(|_| read_only && matches!(read.backup, Some(BackupField::None))) {
            reader.fail(
                &at,
                node.line,
                Rule::NotOfType,
                format!("the snapshots of the cluster contain each {kind}: remove backup"),
            );
        }
        let permission = if read_only { Permission::ReadOnly } else { read.permission.unwrap_or_default() };
        let MountFields { source, destination, key, driver, on_change, shared, per_replica, backup, .. } = read;
        let no_backup = matches!(backup, Some(BackupField::None));
        let backup = backup.and_then(BackupField::into_policy);
        Some(Self {
            kind,
            source,
            destination,
            key,
            driver,
            permission,
            rollout_on_change: on_change.unwrap_or(kind == VolumeKind::Config),
            shared,
            per_replica,
            backup,
            no_backup,
            mode: read.mode.map(|mode| mode.0),
            upload: read.upload.map(Box::new),
            create: read.create,
        })
    }
}

impl ToJson for MountSpec {
    fn to_json(&self) -> Json {
        let Self {
            kind,
            source,
            destination,
            key,
            driver,
            permission,
            rollout_on_change: on_change,
            shared,
            per_replica,
            backup,
            no_backup,
            mode,
            upload,
            create,
        } = self.clone();
        let on_change = (kind == VolumeKind::Config && !on_change).then_some(false);
        let (kind, permission) = (Some(kind), Some(permission));
        let backup = backup.map(BackupField::Policy).or(no_backup.then_some(BackupField::None));
        let (mode, upload) = (mode.map(FileMode), upload.map(|upload| *upload));
        MountFields {
            kind,
            source,
            destination,
            key,
            driver,
            permission,
            on_change,
            shared,
            per_replica,
            backup,
            mode,
            upload,
            create,
        }
        .to_json()
    }
}

#[allow(clippy::ref_option, clippy::trivially_copy_pass_by_ref, reason = "the table passes a reference")]
fn write_on_change(rollout: &Option<bool>) -> Json {
    rollout.map(|rollout| if rollout { "rollout" } else { "ignore" }).into()
}

#[allow(clippy::option_option, reason = "the outer one is the result of the reader")]
fn read_on_change(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Option<bool>> {
    let word = reader.text(node, at)?;
    let value = match word.as_str() {
        "rollout" => Ok(true),
        "ignore" => Ok(false),
        "live" => Err("ring does not change files of running instances: write rollout to restart them".to_owned()),
        other => Err(format!("'{}' is not one of ignore, rollout", truncate(other))),
    };
    reader.ok_or_fail(value, node, at).map(Some)
}
