//! The input and the result of a conversion.

use std::fmt;
use std::path::Path;

use crate::manifest::syntax::Node;

/// The surroundings of a Compose file.
pub struct Project<'a> {
    /// Absolute path of its folder.
    pub folder: &'a Path,
    /// Active profiles. Services with other profiles are not converted.
    pub profiles: &'a [String],
    /// Reads a file. The path is relative to the folder.
    pub read: &'a dyn Fn(&str) -> std::io::Result<Vec<u8>>,
}

/// A converted Compose file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conversion {
    /// The manifest.
    pub manifest: Node,
    /// The keys that have no equivalent, or need an action of the user.
    pub notes: Vec<Note>,
}

/// A key of a Compose file that is not converted completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Path of the key, such as `services.web.build`.
    pub path: String,
    /// Line number of the key, from 1.
    pub line: u32,
    /// The reason and the next step.
    pub reason: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} (line {})", self.path, self.reason, self.line)
    }
}
