//! Reads the checked parts of a blob.

use std::sync::Arc;

use super::Disk;
use super::file::{Stamp, is_damage};
use crate::error::{Error, Result};
use crate::key::BlobKey;
use crate::part::Part;

impl Disk {
    /// Returns the stored parts from `offset` on, each with its uncompressed size. An incomplete blob ends early. A damaged part
    /// deletes the blob, and is the last item.
    pub fn read(self: &Arc<Self>, key: &BlobKey, mut offset: u64) -> Result<impl Iterator<Item = Result<(Part, u32)>> + use<>> {
        let shared = self.file(key).ok_or_else(|| key.missing())?;
        let (mut parts, end, stamp, path) = self.with_file(key, &shared, |file| {
            if file.progress.offset == 0 {
                return Err(key.missing());
            }
            Ok((file.open().map_err(Error::at(&file.path))?, file.progress.offset, file.stamp, file.path.clone()))
        })?;
        let (disk, key) = (self.clone(), key.clone());
        Ok(std::iter::from_fn(move || {
            let part = match (offset < end).then(|| parts.part_at(offset))? {
                Ok(part) => part.starting_at(offset).map(|part| (part, (parts.offset - offset) as u32)),
                Err(error) if is_damage(&error) => disk.discard(&key, stamp).and(Err(key.missing())),
                Err(error) => Err(Error::at(&path)(error)),
            };
            offset = if part.is_ok() { parts.offset } else { end };
            Some(part)
        }))
    }

    /// Another stamp means that a repair has already replaced the file.
    pub(super) fn discard(&self, key: &BlobKey, damaged: Stamp) -> Result<()> {
        let Some(file) = self.file(key) else { return Ok(()) };
        self.with_file(key, &file, |file| if file.stamp == damaged { self.delete_damaged(file) } else { Ok(()) })
    }
}
