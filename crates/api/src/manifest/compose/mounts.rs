//! Volumes and bind mounts.

use std::path::{Component, Path, PathBuf};

use super::build::{Object, field, split_at_colons, text};
use super::converter::Converter;
use super::files;
use crate::manifest::compat::short_forms::is_path;
use crate::manifest::syntax::{Node, Value};

/// Reports the settings of top-level volumes that ring does not have.
pub(super) fn volumes(work: &mut Converter<'_>, definitions: &Node) {
    for entry in definitions.entries().unwrap_or_default() {
        let path = format!("volumes.{}", entry.key);
        if field(&entry.value, "external") == Some("true") {
            let reason = "the volume of ring is new and empty: to use existing data, see docs/how-to/volumes.md";
            work.note(&path, entry.line, reason);
        }
        let is_local = matches!(field(&entry.value, "driver"), None | Some("local"));
        if !is_local || (entry.value.get("driver_opts").is_some() && nfs_export(&entry.value).is_none()) {
            work.note(path, entry.line, "ring has only the drivers local and nfs: the volume is local");
        }
    }
}

/// The export of an NFS volume, as `server:/path`.
fn nfs_export(definition: &Node) -> Option<String> {
    let options = definition.get("driver_opts")?;
    if !field(options, "type")?.starts_with("nfs") {
        return None;
    }
    let server = field(options, "o")?.split(',').find_map(|option| option.strip_prefix("addr="))?;
    Some(format!("{server}:{}", field(options, "device")?.trim_start_matches(':')))
}

/// A mount of a service.
struct Mount {
    kind: String,
    source: String,
    destination: String,
    read_only: bool,
    line: u32,
}

pub(super) fn convert(work: &mut Converter<'_>, service: &str, path: &str, items: &Node) -> Vec<Value> {
    let Value::List(items) = &items.value else { return Vec::new() };
    let mut found = Vec::new();
    for item in items {
        if let Some(subpath) = item.get("volume").and_then(|options| field(options, "subpath")) {
            work.note(path, item.line, format!("ring mounts the complete volume, not only its folder {subpath}"));
        }
        match text(item).map_or_else(|| long_form(item), |text| short_form(text, item.line)) {
            Some(mount) => found.push(mount_value(work, service, path, &mount)),
            None => work.note(path, item.line, "the mount has no destination: write SOURCE:DESTINATION"),
        }
    }
    found
}

fn short_form(written: &str, line: u32) -> Option<Mount> {
    let parts = split_at_colons(written);
    let (source, destination, options) = match parts.as_slice() {
        [destination] => ("", *destination, ""),
        [source, destination] => (*source, *destination, ""),
        [source, destination, options] => (*source, *destination, *options),
        _ => return None,
    };
    let kind = if is_path(source) { "bind" } else { "volume" };
    let read_only = options.split(',').any(|option| option == "ro");
    Some(Mount { kind: kind.to_owned(), source: source.to_owned(), destination: destination.to_owned(), read_only, line })
}

fn long_form(mount: &Node) -> Option<Mount> {
    Some(Mount {
        kind: field(mount, "type").unwrap_or("volume").to_owned(),
        source: field(mount, "source").unwrap_or_default().to_owned(),
        destination: field(mount, "target")?.to_owned(),
        read_only: field(mount, "read_only") == Some("true"),
        line: mount.line,
    })
}

fn mount_value(work: &mut Converter<'_>, service: &str, path: &str, mount: &Mount) -> Value {
    let Mount { source, destination, line, .. } = mount;
    match mount.kind.as_str() {
        "bind" => bind(work, service, path, mount),
        "volume" if !source.is_empty() => {
            if let Some(export) = work.definition("volumes", source).and_then(nfs_export) {
                return nfs(&export, mount);
            }
            let name = if source.contains('$') { source.clone() } else { work.object_name("volumes", source) };
            joined(&name, mount)
        }
        "volume" => destination.as_str().into(),
        kind => {
            work.note(
                path,
                *line,
                format!("ring has no mounts of type {kind}: {destination} is a volume that is deleted with its instance"),
            );
            destination.as_str().into()
        }
    }
}

/// The short form of a mount.
fn joined(source: &str, mount: &Mount) -> Value {
    let permission = if mount.read_only { ":ro" } else { "" };
    format!("{source}:{}{permission}", mount.destination).into()
}

fn nfs(export: &str, mount: &Mount) -> Value {
    let mut long = Object::default();
    for (key, value) in [("type", "volume"), ("driver", "nfs"), ("source", export), ("destination", &*mount.destination)] {
        long.set(key, value);
    }
    if mount.read_only {
        long.set("permission", "ro");
    }
    long.into()
}

/// A path of the host. Files of the project become configs, because nodes do not have them.
fn bind(work: &mut Converter<'_>, service: &str, path: &str, mount: &Mount) -> Value {
    let source = mount.source.as_str();
    if source.starts_with('~') {
        work.note(path, mount.line, format!("write the absolute path on the node instead of {source}"));
        return joined(source, mount);
    }
    if source.starts_with(['/', '$']) {
        return joined(source, mount);
    }
    if !source.contains('$') && (work.project.read)(source).is_ok() {
        if !mount.read_only {
            work.note(path, mount.line, format!("{source} is now in a config, so the instance cannot write to it"));
        }
        return files::mount_file(work, service, source, &mount.destination);
    }
    let absolute = normalize(&work.project.folder.join(source)).display().to_string();
    let reason = format!("{absolute} is a path of this host: create it on each node, or use a volume");
    work.note(path, mount.line, reason);
    joined(&absolute, mount)
}

/// Removes `.` and `..` without access to the file system.
fn normalize(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => drop(out.pop()),
            other => out.push(other),
        }
    }
    out
}
