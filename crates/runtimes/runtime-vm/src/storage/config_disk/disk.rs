//! Writes files to a FAT volume. All files are in the root directory, because some checkers reject other directories of this
//! library.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use fatfs::{FileSystem, FormatVolumeOptions, FsOptions};

/// Volume label that cloud-init searches.
const LABEL: [u8; 11] = *b"CIDATA     ";

/// Volume id. It is the same for all disks, because `meta-data` identifies the instance.
const ID: u32 = 0x5249_4e47;

/// Number of entries in the root directory, in addition to those of the files.
const ENTRIES: usize = 64;

/// Number of directory entries for a file with a long name.
const ENTRIES_OF_A_FILE: usize = 4;

/// Space for tables, directories and partial clusters, in addition to one percent of the content and one cluster for each file.
const METADATA_SIZE: u64 = 1 << 20;

/// Maximum cluster size for volumes of this size, in bytes.
const CLUSTER: u64 = 4096;

/// Writes a volume with these files. The volume gets its final name when it is complete.
pub(super) fn write(path: &Path, files: &[(String, Vec<u8>)]) -> io::Result<()> {
    let half = path.with_extension("half");
    let written = write_volume(&half, files).and_then(|()| fs::rename(&half, path));
    written.inspect_err(|_| drop(fs::remove_file(&half)))
}

fn write_volume(path: &Path, files: &[(String, Vec<u8>)]) -> io::Result<()> {
    let content: u64 = files.iter().map(|(_, content)| content.len() as u64 + CLUSTER).sum();
    let size = (content + content / 100 + METADATA_SIZE).next_multiple_of(1 << 20);
    let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.set_len(size)?;
    let entries = (ENTRIES + ENTRIES_OF_A_FILE * files.len()).next_multiple_of(ENTRIES);
    let entries = u16::try_from(entries).map_err(|_| io::Error::other("too many configs and secrets"))?;
    let options = FormatVolumeOptions::new().volume_label(LABEL).volume_id(ID).max_root_dir_entries(entries);
    fatfs::format_volume(&mut file, options)?;
    let volume = FileSystem::new(&mut file, FsOptions::new())?;
    for (name, content) in files {
        let mut file = volume.root_dir().create_file(name)?;
        file.write_all(content)?;
        file.flush()?;
    }
    volume.unmount()
}
