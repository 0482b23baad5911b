//! The files of the client in a mount.

use ring_types::{Rule, Upload, UploadChanges};
use serde_json::Value as Json;

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Boolean, Words};
use crate::manifest::table::shape::{PATH, TEXT, list};
use crate::manifest::table::{FieldPath, FromNode, Reader, ToJson, table, unless_default};

/// The fields of an upload as they are written.
#[derive(Default)]
pub(crate) struct UploadFields {
    pub(crate) path: Option<String>,
    pub(crate) exclude: Vec<String>,
    pub(crate) changes: Option<UploadChanges>,
    pub(crate) image: Option<String>,
    pub(crate) file: bool,
}

table! {
    UPLOAD: UploadFields = UploadFields { path, exclude, changes, image, file },
    "Upload",
    "The short form is the value of `path`. `ring apply` stores the files in the cluster, and sends `image` and `file` instead of \
     `path` and `exclude`.";
    "path": PATH, "required, except with `image`", "A folder or file, relative to the manifest.", path;
    "exclude": list(&[PATH]), "none", "Omitted files and folders, relative to `path`.", exclude;
    "changes": Words(UploadChanges::WORDS), "`merge`, but `ignore` for the files of a database",
        "The effect of changed files on a named volume. `merge` fails if an instance has changed the same file, and `overwrite` \
         replaces that file. `ignore` only fills an empty volume.", changes;
    "image": TEXT, "none", "The stored image with the files, by digest.", image;
    "file": Boolean, "`false`", "The image contains one file.", file, write unless_default;
}

impl FromNode for Upload {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let read = if node.entries().is_some() {
            UPLOAD.parse(UploadFields::default(), reader, node, at)?
        } else {
            UploadFields::default()
        };
        let Some(image) = read.image.filter(|_| read.path.is_none() && read.exclude.is_empty()) else {
            reader.fail(
                at,
                node.line,
                Rule::NotInlined,
                "only the command line can read the files: write path, and use ring apply",
            );
            return None;
        };
        Some(Self { image, file: read.file, changes: read.changes.unwrap_or_default() })
    }
}

impl ToJson for Upload {
    fn to_json(&self) -> Json {
        let Self { image, file, changes } = self.clone();
        UploadFields { image: Some(image), file, changes: Some(changes), ..UploadFields::default() }.to_json()
    }
}
