//! Builds, uploads and secrets. Placeholders stand for the images, so that the parser can check the rest before any build.

use std::path::{Component, Path};

use ring_types::image::PREFIX;
use ring_types::{Name, Rule, UploadChanges, Violation};

use super::edit::{add, deployments, take};
use crate::manifest::fields::{BuildFields, SecretEntry, UPLOAD, UploadFields, read_secret};
use crate::manifest::syntax::{Node, Value, documents};
use crate::manifest::table::{FieldPath, FromNode, Reader};

/// The place of a field, for errors that the caller finds later.
#[derive(Clone, Debug)]
pub struct Position {
    at: FieldPath,
    line: u32,
}

impl Position {
    pub fn violation(&self, message: &str) -> Violation {
        self.at.violation(self.line, Rule::Invalid, message)
    }
}

#[derive(Default)]
#[non_exhaustive]
pub struct ClientFields {
    pub builds: Vec<WrittenBuild>,
    pub uploads: Vec<WrittenUpload>,
    pub secrets: Vec<(SecretEntry, Position)>,
}

#[non_exhaustive]
pub struct WrittenBuild {
    /// Label of the deployment.
    pub label: String,
    /// The field `image` beside `build`.
    pub tag: Option<String>,
    pub fields: BuildFields,
    pub position: Position,
}

#[non_exhaustive]
pub struct WrittenUpload {
    /// Label of the deployment.
    pub label: String,
    /// Index in `volumes`.
    pub mount: usize,
    pub path: String,
    pub exclude: Vec<String>,
    pub changes: Option<UploadChanges>,
    pub position: Position,
}

/// A valid reference that no stored image has.
pub fn placeholder() -> String {
    format!("{PREFIX}pending@sha256:{:064}", 0)
}

/// Removes the fields and returns them with their violations. `namespace` is the default for secrets.
pub fn take_client_fields(tree: &mut Node, namespace: &Name) -> (ClientFields, Vec<Violation>) {
    let (mut reader, mut found) = (Reader::default(), ClientFields::default());
    if !documents::is_deployment(tree) {
        found.secrets = take_secrets(&mut reader, tree, namespace);
    }
    for (label, at, deployment) in deployments(tree) {
        found.builds.extend(take_build(&mut reader, &label, deployment, &at));
        let Some(Value::List(mounts)) = deployment.get_mut("volumes").map(|node| &mut node.value) else { continue };
        for (i, mount) in mounts.iter_mut().enumerate() {
            let Some(node) = mount.get_mut("upload") else { continue };
            let position = Position { at: at.field("volumes").index(i).field("upload"), line: node.line };
            if let Some(UploadFields { path: Some(path), exclude, changes, .. }) = take_upload(&mut reader, node, &position.at) {
                found.uploads.push(WrittenUpload { label: label.clone(), mount: i, path, exclude, changes, position });
            }
        }
    }
    (found, reader.into_violations())
}

fn take_secrets(reader: &mut Reader, tree: &mut Node, namespace: &Name) -> Vec<(SecretEntry, Position)> {
    let Some(node) = take(tree, "secrets") else { return Vec::new() };
    // A file can contain only secrets.
    if tree.get("deployments").is_none() {
        add(tree, "deployments", Value::Map(Vec::new()), node.line);
    }
    let at = FieldPath::new("secrets", "secret");
    let entries = reader.map(&node, &at).unwrap_or_default().iter();
    let secrets = entries.filter_map(|entry| {
        let at = at.key(&entry.key);
        Some((read_secret(reader, entry, &at, namespace)?, Position { at, line: entry.line }))
    });
    secrets.collect()
}

fn take_build(reader: &mut Reader, label: &str, deployment: &mut Node, at: &FieldPath) -> Option<WrittenBuild> {
    let node = take(deployment, "build")?;
    let tag = take(deployment, "image").and_then(|image| reader.text(&image, &at.field("image")));
    add(deployment, "image", Value::Text(placeholder()), node.line);
    let position = Position { at: at.field("build"), line: node.line };
    let fields = BuildFields::from_node(reader, &node, &position.at)?;
    Some(WrittenBuild { label: label.to_owned(), tag, fields, position })
}

fn take_upload(reader: &mut Reader, node: &mut Node, at: &FieldPath) -> Option<UploadFields> {
    let (line, is_stored) = (node.line, node.get("image").is_some() && node.get("path").is_none());
    if is_stored || node.value == Value::Null {
        return None;
    }
    let written = std::mem::replace(node, Node { value: Value::Map(Vec::new()), line });
    add(node, "image", Value::Text(placeholder()), line);
    let fields = match written.entries() {
        Some(_) => UPLOAD.parse(UploadFields::default(), reader, &written, at)?,
        None => UploadFields { path: Some(reader.text(&written, at)?), ..UploadFields::default() },
    };
    if let Some(changes) = fields.changes {
        add(node, "changes", Value::Text(changes.to_string()), line);
    }
    let is_inside =
        |path: &String| Path::new(path).components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    let (field, rule, message) = if fields.path.as_deref().is_none_or(str::is_empty) {
        ("path", Rule::Required, "an upload needs a path: name a folder or file, relative to the manifest")
    } else if fields.image.is_some() || fields.file {
        ("path", Rule::Invalid, "ring derives image and file from path: remove them")
    } else if !fields.exclude.iter().all(is_inside) {
        ("exclude", Rule::Invalid, "an excluded path is outside of the upload: write it relative to path, without '..'")
    } else {
        return Some(fields);
    };
    reader.fail(&at.field(field), line, rule, message);
    None
}
