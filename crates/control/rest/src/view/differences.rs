//! The fields that differ between two versions of a deployment or a config. Plans and releases show them in the same form.

use std::collections::BTreeMap;

use ring_api::manifest::to_manifest;
use ring_api::model::{FieldChange, NOT_SHOWN};
use ring_state::{Config, Deployment, RegistryPassword, State};
use ring_types::{MountSpec, Specification, VolumeKind, file_without_private};
use serde_json::{Value, json};

use super::field_changes::{Compared, changes};
use super::objects::base64;

/// The fields of a new deployment that do not have the default value of its kind.
pub(crate) fn new_fields(spec: &Specification) -> Vec<FieldChange> {
    let plain = Specification::new(spec.namespace.clone(), spec.name.clone(), spec.kind, spec.runtime, "");
    let new = |change: FieldChange| FieldChange { from: Value::Null, ..change };
    changes(&compared(&plain, to_manifest), &compared(spec, to_manifest)).into_iter().map(new).collect()
}

pub(crate) fn changed_fields(from: &Specification, to: &Specification) -> Vec<FieldChange> {
    // A manifest omits the default of `on_node_loss`, which would then appear as null.
    let fields = |spec: &Specification| {
        let mut fields = to_manifest(spec);
        fields["on_node_loss"] = spec.on_node_loss.as_str().into();
        fields
    };
    changes(&compared(from, fields), &compared(to, fields))
}

/// The origins of values are no change.
fn compared(spec: &Specification, fields: fn(&Specification) -> Value) -> Compared {
    let mut real = fields(spec);
    real["private"] = Value::Null;
    Compared { real, shown: fields(&spec.without_private()) }
}

/// Reports that the registry password changes, without its value.
pub(crate) fn changed_password(from: Option<&RegistryPassword>, to: Option<&RegistryPassword>) -> Option<FieldChange> {
    let masked = |password: Option<&RegistryPassword>| password.map_or(Value::Null, |_| NOT_SHOWN.into());
    let differs = from.map(|password| password.digest) != to.map(|password| password.digest);
    differs.then(|| FieldChange { path: "config.password".to_owned(), from: masked(from), to: masked(to) })
}

/// Names the mounts that get other files, because they explain a new version with an equal specification. It omits the contents,
/// since they need the permission for configs.
pub(crate) fn changed_files((before, old): (&State, &Deployment), (after, new): (&State, &Deployment)) -> Vec<FieldChange> {
    let differs = |mount: &MountSpec| {
        let key = mount.key.as_deref().unwrap_or_default();
        let configs = [before.mounted_config(old, &mount.source), after.mounted_config(new, &mount.source)];
        let [from, to] = configs.map(|config| config.and_then(|config| config.file(key)));
        from != to
    };
    let replaces = |mount: &MountSpec| new.id != old.id && (mount.rollout_on_change || new.membership.release.is_some());
    let kept = new.spec.volumes.iter().enumerate().filter(|(_, mount)| old.spec.volumes.contains(mount));
    kept.filter(|(_, mount)| mount.kind == VolumeKind::Config && replaces(mount) && differs(mount))
        .map(|(index, _)| FieldChange {
            path: format!("volumes[{index}].contents"),
            from: NOT_SHOWN.into(),
            to: NOT_SHOWN.into(),
        })
        .collect()
}

/// The contents of a config as in a manifest.
pub(crate) fn contents(
    data: &BTreeMap<String, String>,
    binary: &BTreeMap<String, Vec<u8>>,
    labels: &BTreeMap<String, String>,
    private: &[String],
) -> Compared {
    let binary = base64(binary);
    Compared {
        real: json!({ "data": data, "binary": binary, "labels": labels }),
        shown: json!({ "data": shown_files(data, private), "binary": shown_files(&binary, private), "labels": labels }),
    }
}

pub(crate) fn stored_contents(config: &Config) -> Compared {
    contents(&config.data, &config.binary, &config.labels, &config.private)
}

pub(crate) fn shown_files(files: &BTreeMap<String, String>, private: &[String]) -> BTreeMap<String, String> {
    files.iter().map(|(key, content)| (key.clone(), file_without_private(key, content, private))).collect()
}
