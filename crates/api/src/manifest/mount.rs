//! Mounts of a deployment.

use ring_types::{Permission, Rule, Volume, VolumeDriver, VolumeKind};

use super::explain::truncate;
use super::fields;
use super::reader::{FieldPath, Reader};
use super::table::FromNode;
use super::tree::Node;

/// The fields of a mount as they are written.
#[derive(Default)]
pub(super) struct MountFields {
    pub(super) kind: Option<VolumeKind>,
    pub(super) source: String,
    pub(super) destination: String,
    pub(super) key: Option<String>,
    pub(super) driver: VolumeDriver,
    pub(super) permission: Option<Permission>,
    /// True for `rollout`.
    pub(super) on_change: bool,
    pub(super) shared: bool,
}

impl FromNode for Volume {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut read = MountFields::default();
        let fields = fields::MOUNT.read(reader, node, at, &mut read)?;
        let kind = read.kind?;
        let read_only = matches!(kind, VolumeKind::Config | VolumeKind::Secret);
        if read_only && read.permission == Some(Permission::ReadWrite) {
            reader.warn(format!("{}: a {kind} is always mounted read-only, so permission: rw is ignored", at.path));
        }
        if read.key.is_some() && kind != VolumeKind::Config {
            reader.warn(format!("{}: only configs have keys, so key is ignored", at.path));
        }
        if let Some((node, at)) = fields.get("on_change").filter(|_| kind != VolumeKind::Config) {
            let message = format!("on_change is only for config mounts, but this is a {kind} mount: remove it");
            reader.fail(&at, node.line, Rule::NotOfType, message);
        }
        if let Some((node, at)) = fields.get("shared").filter(|_| read.shared && kind != VolumeKind::Bind) {
            let message = format!("shared is only for bind mounts, but this is a {kind} mount: remove it, or use driver nfs");
            reader.fail(&at, node.line, Rule::NotOfType, message);
        }
        let permission = if read_only { Permission::ReadOnly } else { read.permission.unwrap_or_default() };
        let MountFields { source, destination, key, driver, on_change, shared, .. } = read;
        Some(Self { kind, source, destination, key, driver, permission, rollout_on_change: on_change, shared })
    }
}

pub(super) fn on_change(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<bool> {
    let word = reader.text(node, at)?;
    let value = match word.as_str() {
        "rollout" => Ok(true),
        "ignore" => Ok(false),
        "live" => Err("ring does not change files of running instances: write rollout to restart them".to_owned()),
        other => Err(format!("'{}' is not one of ignore, rollout", truncate(other))),
    };
    reader.ok_or_fail(value, node, at)
}
