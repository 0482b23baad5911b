//! Divides entries into layers, and writes a layer as a tar file.
//!
//! The rules and bytes define the digest of an upload, so they must stay equal between releases.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;

use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

use super::tree::{Entry, Kind, read_error};
use crate::push::error::{Error, Result, reason};
use crate::push::section::BUFFER_BYTES;

/// Up to this size, one layer is faster than the requests for several.
const SINGLE_LAYER_BYTES: u64 = 2 << 20;
/// Larger files have their own layers, so a change of code does not send media files.
const SMALL_FILE_BYTES: u64 = 512 << 10;
const LAYERS_FOR_EACH_SIZE: u8 = 16;

/// The first layer has all folders and links. The name of a file selects its layer, so a new file moves no other one.
pub(super) fn divide(entries: &[Entry]) -> Vec<Vec<Entry>> {
    let is_small = entries.iter().map(|entry| entry.size).sum::<u64>() <= SINGLE_LAYER_BYTES;
    let mut layers: BTreeMap<_, Vec<Entry>> = BTreeMap::new();
    for entry in entries {
        let key = (entry.kind == Kind::File && !is_small).then(|| {
            (entry.size > SMALL_FILE_BYTES, Sha256::digest(entry.name.as_os_str().as_bytes())[0] % LAYERS_FOR_EACH_SIZE)
        });
        layers.entry(key).or_default().push(entry.clone());
    }
    layers.into_values().collect()
}

pub(super) fn write(entries: &[Entry], output: &mut dyn Write) -> Result<()> {
    let mut builder = Builder::new(output);
    for entry in entries {
        append(&mut builder, entry).map_err(|error| read_error(&entry.path, &error))?;
    }
    builder.finish().map_err(|error| Error::Interrupted(reason(&error)))
}

fn append(builder: &mut Builder<&mut dyn Write>, entry: &Entry) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_mode(entry.mode);
    header.set_uid(entry.uid.into());
    header.set_gid(entry.gid.into());
    header.set_size(entry.size);
    header.set_mtime(0);
    match &entry.kind {
        Kind::Folder => {
            header.set_entry_type(EntryType::Directory);
            builder.append_data(&mut header, &entry.name, io::empty())
        }
        Kind::File => {
            header.set_entry_type(EntryType::Regular);
            // One more byte changes the digest of a file that has grown since the listing.
            let contents = File::open(&entry.path)?.take(entry.size + 1);
            builder.append_data(&mut header, &entry.name, BufReader::with_capacity(BUFFER_BYTES, contents))
        }
        Kind::Link(target) => {
            header.set_entry_type(EntryType::Symlink);
            // `append_link` supports long targets, but normalizes short ones.
            match header.set_link_name_literal(target.as_os_str().as_bytes()) {
                Ok(()) => builder.append_data(&mut header, &entry.name, io::empty()),
                Err(_) => builder.append_link(&mut header, &entry.name, target),
            }
        }
    }
}
