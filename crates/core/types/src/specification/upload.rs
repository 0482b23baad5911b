//! Files of the client as the contents of a mount.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::MountSpec;
use crate::outcome::status::words;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The [stored image](crate::image::StoredRef) with the files. It always has a digest.
    pub image: String,
    /// The mount is one file, which is the entry `file` of the image.
    pub file: bool,
    pub changes: UploadChanges,
}

/// The effect of a changed upload on a named volume. Files that only instances have created always stay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UploadChanges {
    /// The volume gets the changes, unless an instance has changed one of these files too.
    #[default]
    Merge,
    /// The upload only fills an empty volume.
    Ignore,
    /// The upload wins each conflict.
    Overwrite,
}

words!(UploadChanges { Merge = "merge", Ignore = "ignore", Overwrite = "overwrite" });

impl MountSpec {
    /// Uploaded files without a volume. They are no data, because they are read-only and each node can get them.
    pub fn is_plain_upload(&self) -> bool {
        self.upload.is_some() && self.source.is_empty()
    }
}
