//! The files of a mount with a relative path.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Maximum number of files. Each file becomes a mount.
const MAX_FILES: usize = 100;
/// Maximum size of all files.
const MAX_BYTES: u64 = 1 << 20;

/// Lists the files of `source` in alphabetical order, relative to it. A single file has an empty path.
pub(super) fn list(folder: &Path, source: &str, warnings: &mut Vec<String>) -> Result<Vec<String>, String> {
    let root = folder.join(source).canonicalize();
    let root = root.map_err(|error| format!("cannot read '{source}': {error}: write the path relative to the manifest"))?;
    let (files, has_program) = walk(&root)
        .map_err(|error| format!("cannot upload '{source}': {error}: mount single files, or an absolute path on the node"))?;
    if has_program {
        warnings.push(format!("'{source}': uploaded files are not executable; start scripts with: sh FILE"));
    }
    Ok(files)
}

/// Returns the files, and whether one of them is executable.
fn walk(root: &Path) -> io::Result<(Vec<String>, bool)> {
    let (mut files, mut bytes, mut has_program) = (Vec::new(), 0, false);
    let mut open: Vec<PathBuf> = vec![root.to_owned()];
    while let Some(path) = open.pop() {
        if path.symlink_metadata()?.is_dir() {
            for entry in fs::read_dir(&path)? {
                open.push(entry?.path());
            }
            continue;
        }
        // A link must not publish a file that the manifest does not name.
        if !path.is_file() || !path.canonicalize()?.starts_with(root) {
            return Err(io::Error::other(format!("{} is not a regular file of this folder", path.display())));
        }
        let metadata = path.metadata()?;
        bytes += metadata.len();
        has_program |= metadata.permissions().mode() & 0o111 != 0;
        files.push(path.strip_prefix(root).map_err(io::Error::other)?.display().to_string());
        if files.len() > MAX_FILES || bytes > MAX_BYTES {
            return Err(io::Error::other(format!("the limit is {MAX_FILES} files and {MAX_BYTES} bytes")));
        }
    }
    if files.is_empty() {
        return Err(io::Error::other("the folder has no files"));
    }
    files.sort();
    Ok((files, has_program))
}
