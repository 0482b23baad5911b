//! An upload on the disk of a node: its files and their list.

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use rustix::fs::FileType;
use serde::{Deserialize, Serialize};

use super::entry::{Access, Content, Entry, Files};
use super::stored;
use crate::archive::import::{normalise, unpack};
use crate::attributes::Attributes;
use crate::destination::Destination;
use crate::error::{Context, Error, Result, ensure};
use crate::tree::Tree;

/// The name of the only entry in the upload of a single file.
pub const SINGLE_FILE: &str = "file";
/// It is written last and deleted first, so it marks a complete upload.
const LISTING: &str = "listing";

/// The folder of one upload. It need not exist.
#[derive(Clone, Debug)]
pub struct Unpacked(pub PathBuf);

#[derive(Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) files: Files,
    /// A merge leaves these paths alone, also if an earlier upload had them.
    pub(super) excluded: Vec<Vec<u8>>,
}

impl Unpacked {
    /// The folder that an instance can mount.
    pub fn files(&self) -> PathBuf {
        self.0.join("files")
    }

    pub fn is_complete(&self) -> bool {
        self.0.join(LISTING).is_file()
    }

    /// Replaces the folder with the contents of untrusted tar archives, each with its size. All files get the current time.
    pub fn fill(&self, layers: impl IntoIterator<Item = (impl Read, u64)>, excluded: &[String]) -> Result<(), Error> {
        self.delete()?;
        let dir = self.files();
        let created = fs::create_dir_all(&dir).and_then(|()| fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)));
        created.cannot("create the folder of the upload")?;
        let (mut destination, mut bytes) = (Destination::open(&dir)?, 0_u64);
        for (layer, size) in layers {
            unpack(&mut destination, layer, set_access)?;
            bytes = bytes.saturating_add(size);
        }
        let excluded = excluded.iter().map(|path| normalise(path.as_bytes())).filter(|path| !path.is_empty()).collect();
        let listing = Listing { files: list(&Tree::open(&dir)?, bytes)?, excluded };
        destination.sync()?;
        stored::write(&Tree::open(&self.0)?.root, LISTING, &listing)
    }

    /// Succeeds if the folder does not exist.
    pub fn delete(&self) -> Result<(), Error> {
        if self.is_complete() {
            fs::remove_file(self.0.join(LISTING)).cannot("delete the upload")?;
            stored::sync(&Tree::open(&self.0)?.root)?;
        }
        if self.0.exists() { fs::remove_dir_all(&self.0).cannot("delete the upload") } else { Ok(()) }
    }

    pub(super) fn listing(&self) -> Result<Listing> {
        let damaged = || Error::new(format!("the unpacked upload is damaged: delete {}", self.0.display()));
        stored::read(&Tree::open(&self.0)?.root, LISTING)?.ok_or_else(damaged)
    }
}

fn set_access(destination: &mut Destination, path: &[u8], attributes: &Attributes) -> Result<()> {
    let inode = destination.existing(path)?;
    let is_plain = matches!(inode.file_type(), FileType::RegularFile | FileType::Directory | FileType::Symlink);
    ensure(is_plain, "an upload can contain only files, folders and symbolic links")?;
    Access { owner: (attributes.uid, attributes.gid), mode: attributes.mode }.apply(&inode)
}

fn list(tree: &Tree, mut bytes: u64) -> Result<Files> {
    let mut files = Files::new();
    tree.walk(|found| {
        // The export of a volume contains the reserved names, and a user can upload it again.
        let Some(inode) = found.open()?.filter(|_| !stored::is_reserved(found.path)) else { return Ok(()) };
        let entry = Entry::read(&inode, bytes)?;
        // A merge writes each byte, so holes and hard links would let a small upload fill the disk.
        ensure(entry.content != Content::Larger, "the files are larger than their archives")?;
        bytes = bytes.saturating_sub(entry.size());
        files.insert(found.path.to_vec(), entry);
        Ok(())
    })?;
    Ok(files)
}
