//! Converts mounts of relative paths to configs or uploads, because nodes do not have the files of the client.

use ring_types::{Rule, Violation};

use super::spellings::short_forms;
use super::syntax::{Entry, Node, Value, documents};
use super::table::{FieldPath, Reader};

/// End of the name of a generated config.
pub const LOCAL_FILES_SUFFIX: &str = "-local-files";

/// Replaces each read-only bind mount of a relative path with one config mount for each file, and returns the violations.
///
/// `list` returns the paths of the files relative to the given path, which is one empty path for a file. The manifest needs its
/// defaults. [`super::take_in_files_as_bytes`] reads the files afterwards.
pub fn convert_local_mounts(tree: &mut Node, mut list: impl FnMut(&str) -> Result<Vec<String>, String>) -> Vec<Violation> {
    convert_relative_mounts(tree, |source| list(source).map(Listing::Files))
}

/// The content of a relative path.
pub enum Listing {
    /// The paths of the files, relative to it.
    Files(Vec<String>),
    /// A config cannot hold the files.
    TooLarge,
}

/// As [`convert_local_mounts`], but a large path becomes an upload.
pub fn convert_relative_mounts(tree: &mut Node, mut list: impl FnMut(&str) -> Result<Listing, String>) -> Vec<Violation> {
    let mut reader = Reader::default();
    let mut configs = Vec::new();
    if documents::is_deployment(tree) {
        let label = documents::label(tree).to_owned();
        if let Some(config) = convert(&mut reader, &label, tree, &mut list) {
            configs.push(config);
            let deployment = entry(&label, tree.value.clone(), tree.line);
            tree.value = Value::Map(vec![entry("deployments", Value::Map(vec![deployment]), tree.line)]);
        }
    } else if let Some(Value::Map(deployments)) = tree.get_mut("deployments").map(|node| &mut node.value) {
        for deployment in deployments {
            configs.extend(convert(&mut reader, &deployment.key, &mut deployment.value, &mut list));
        }
    }
    for config in configs {
        add_config(&mut reader, tree, config);
    }
    reader.into_violations()
}

/// Converts the mounts of a deployment, and returns its config if it needs one.
fn convert(
    reader: &mut Reader,
    label: &str,
    deployment: &mut Node,
    list: &mut impl FnMut(&str) -> Result<Listing, String>,
) -> Option<Entry> {
    let name = format!("{}{LOCAL_FILES_SUFFIX}", text(deployment, "name").unwrap_or(label));
    let (namespace, line) = (deployment.get("namespace")?.value.clone(), deployment.line);
    let Value::List(mounts) = &mut deployment.get_mut("volumes")?.value else { return None };
    let (mut files, mut added) = (Vec::new(), Vec::new());
    for (i, mount) in mounts.iter_mut().enumerate() {
        let long = short_forms::long_mount(mount);
        let (Some(source), Some(destination)) = (relative_source(&long), text(&long, "destination")) else { continue };
        let at = FieldPath::new(format!("deployments.{label}.volumes[{i}].source"), "deployment.volumes.source");
        if text(&long, "permission") != Some("ro") {
            let message = "a relative path cannot be writable: add :ro to upload it, or use a volume with upload, or an absolute path on the node";
            reader.fail(&at, long.line, Rule::Absolute, message);
            continue;
        }
        let Some(listing) = reader.ok_or_fail(list(source), &long, &at) else { continue };
        let Listing::Files(paths) = listing else {
            *mount = replace_source(&long, &[("type", "volume"), ("upload", source)]);
            continue;
        };
        for (number, path) in paths.iter().enumerate() {
            // Destinations are unique in a deployment, so they are the keys.
            let key = join(destination, path);
            files.push(entry(&key, Value::Text(join(source, path)), long.line));
            let converted = replace_source(&long, &[("type", "config"), ("source", &name), ("key", &key), ("destination", &key)]);
            // The other mounts keep their positions for error messages.
            if number == 0 {
                *mount = converted;
            } else {
                added.push(converted);
            }
        }
    }
    mounts.extend(added);
    if files.is_empty() {
        return None;
    }
    let fields = [("name", Value::Text(name)), ("namespace", namespace), ("files", Value::Map(files))];
    let fields = fields.into_iter().map(|(key, value)| entry(key, value, line)).collect();
    Some(entry(&format!("{label}{LOCAL_FILES_SUFFIX}"), Value::Map(fields), line))
}

fn relative_source(mount: &Node) -> Option<&str> {
    let source = text(mount, "source")?;
    (text(mount, "type")? == "bind" && !source.is_empty() && !source.starts_with(['/', '~', '$'])).then_some(source)
}

/// A mount with these fields, and the remaining fields of the bind mount.
fn replace_source(bind: &Node, new: &[(&str, &str)]) -> Node {
    let mut fields = bind.entries().unwrap_or_default().to_vec();
    fields.retain(|field| field.key != "source");
    for &(key, value) in new {
        fields.retain(|field| field.key != key);
        fields.push(entry(key, Value::Text(value.to_owned()), bind.line));
    }
    Node { value: Value::Map(fields), line: bind.line }
}

fn add_config(reader: &mut Reader, tree: &mut Node, config: Entry) {
    let is_absent = tree.get("configs").is_none_or(|node| node.value == Value::Null);
    if is_absent && let Value::Map(fields) = &mut tree.value {
        fields.retain(|field| field.key != "configs");
        fields.push(entry("configs", Value::Map(Vec::new()), config.line));
    }
    let Some(Value::Map(configs)) = tree.get_mut("configs").map(|node| &mut node.value) else { return };
    if let Some(other) = configs.iter().find(|other| other.key == config.key || full_name(other) == full_name(&config)) {
        let at = FieldPath::new(format!("configs.{}.name", other.key), "config.name");
        reader.fail(&at, other.line, Rule::Duplicate, "the mounts of relative paths need this name: rename the config");
        return;
    }
    configs.push(config);
}

fn full_name(config: &Entry) -> (Option<&str>, &str) {
    (text(&config.value, "namespace"), text(&config.value, "name").unwrap_or(&config.key))
}

fn join(base: &str, path: &str) -> String {
    if path.is_empty() { base.to_owned() } else { format!("{}/{path}", base.trim_end_matches('/')) }
}

fn text<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    match &node.get(key)?.value {
        Value::Text(text) | Value::Number(text) => Some(text),
        _ => None,
    }
}

fn entry(key: &str, value: Value, line: u32) -> Entry {
    Entry { key: key.to_owned(), line, value: Node { value, line } }
}
