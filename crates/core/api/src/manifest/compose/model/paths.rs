//! Resolves the paths of Compose files, and reads the files of a project.

use std::io;
use std::path::{Component, Path, PathBuf};

use super::item::Item;
use crate::MAX_BODY;
use crate::manifest::compose::project::Project;

/// Removes `.` and `..` without access to the file system, as Compose does.
pub(crate) fn clean(path: &Path) -> PathBuf {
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

/// The absolute path that an item means on the computer of the user.
pub(crate) fn resolve(item: &Item) -> PathBuf {
    let folder = item.file().map_or(Path::new("/"), |file| &file.folder);
    clean(&match (item.as_str().strip_prefix('~'), item.variable("HOME")) {
        (Some(rest), Some(home)) => Path::new(home.as_str()).join(rest.trim_start_matches('/')),
        _ => folder.join(item.as_str()),
    })
}

/// The path from `folder` to `path`. Both are absolute.
pub(crate) fn relative(folder: &Path, path: &Path) -> PathBuf {
    let folder = clean(folder);
    let common = folder.components().zip(path.components()).take_while(|(a, b)| a == b).count();
    folder.components().skip(common).map(|_| Component::ParentDir).chain(path.components().skip(common)).collect()
}

impl Project<'_> {
    /// A path as the manifest contains it: `.`, `./data` or `../data`.
    pub(crate) fn spell(&self, path: &Path) -> String {
        let relative = relative(self.folder, path);
        let prefix = if relative.starts_with("..") { "" } else { "./" };
        format!("{prefix}{}", relative.display()).trim_end_matches('/').to_owned()
    }

    /// The path of an item for the manifest. It does not depend on the location of the project.
    pub(crate) fn manifest_path(&self, item: &Item) -> Item {
        let path = resolve(item);
        match (item.as_str().strip_prefix('~'), item.variable("HOME")) {
            (Some(rest), Some(mut home)) => {
                home.append(&format!("/{}", rest.trim_start_matches('/')).as_str().into());
                item.with(home)
            }
            _ if item.as_str().starts_with('/') && !path.starts_with(clean(self.folder)) => item.clone(),
            _ => item.with(self.spell(&path)),
        }
    }

    pub(crate) fn read_bytes(&self, path: &Path) -> io::Result<Vec<u8>> {
        (self.read)(&path.strip_prefix(clean(self.folder)).unwrap_or(path).to_string_lossy())
    }

    pub(crate) fn exists(&self, path: &Path) -> bool {
        !self.read_bytes(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    pub(crate) fn read_text(&self, path: &Path) -> Result<String, String> {
        let bytes = self.read_bytes(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => format!("{} does not exist: create the file, or correct the path", self.spell(path)),
            _ => format!("cannot read {}: {error}", self.spell(path)),
        })?;
        if bytes.len() > MAX_BODY {
            return Err(format!("{} has more than {MAX_BODY} bytes: split the file", self.spell(path)));
        }
        decode(bytes).ok_or_else(|| format!("{} has an unknown encoding: save it as UTF-8", self.spell(path)))
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark.
fn decode(bytes: Vec<u8>) -> Option<String> {
    let unit = match bytes.get(..2) {
        Some([0xff, 0xfe]) => u16::from_le_bytes,
        Some([0xfe, 0xff]) => u16::from_be_bytes,
        _ => return String::from_utf8(bytes).ok(),
    };
    let units: Option<Vec<_>> = bytes[2..].chunks(2).map(|pair| pair.try_into().ok().map(unit)).collect();
    String::from_utf16(&units?).ok()
}
